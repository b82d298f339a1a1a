#!/usr/bin/env python3
"""Makes FOLDER a copy of the sources with one fault, for `./dev proptest --mutant`: mutated_copy.py NAME FOLDER"""
import pathlib
import sys

import mutant
from workshop import BuildFailed, Workshop

HERE = pathlib.Path(__file__).resolve().parent


def main(name: str, folder: str) -> None:
    try:
        chosen = mutant.load(HERE).get(name)
        if not chosen:
            sys.exit(f'Error: there is no file tests/mutants/{name}.mutant')
        shop = Workshop(HERE.parents[1], folder, jobs=1)
        shop.copy_sources()
        shop.change(chosen.apply(shop.tree))
    except (mutant.Unusable, BuildFailed) as reason:
        sys.exit(f'Error: {reason}')
    print(f'Testing a copy in which {chosen.wrong}', file=sys.stderr)


if __name__ == '__main__':
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
