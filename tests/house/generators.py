"""Checks that proptests/engine/drawn.toml accounts for every option and command of the engine.

    generators.py PROJECT_FOLDER

A command is a public member function that is not const. Prints each fault and exits with 1 if there is one.
"""
import pathlib
import re
import sys
import tomllib
from collections.abc import Iterator

TABLE = 'proptests/engine/drawn.toml'
TYPE = re.compile(r'^(struct|class) (?:SLUICE_EXPORT )?(\w+_options|connection|session|link|sender|receiver)\b'
                  r'[^;{]*\{(.*?)^\};', re.S | re.M)


def code(path: pathlib.Path) -> str:
    return re.sub(r'//.*', '', path.read_text('utf-8'))


def members(kind: str, owner: str, body: str) -> Iterator[str]:
    while (flatter := re.sub(r'\{[^{}]*\}', ';', re.sub(r'\([^()]*\)', '@', body))) != body:
        body = flatter  # A parameter list becomes @, and braces end a declaration.
    if kind == 'struct':
        yield from re.findall(r'(\w+)\s*(?:=[^;]*)?;', body)
        return
    public = ''.join(re.findall(r'public:(.*?)(?=private:|protected:|$)', body, re.S))
    for declaration in public.split(';'):
        found = re.search(r'(\w+)@(?!\s*const\b)', declaration)
        if found and found[1] != owner and 'static ' not in declaration:
            yield found[1]


def faults(root: pathlib.Path) -> Iterator[str]:
    declared = {f'{owner}::{name}' for header in (root / 'include/sluice/engine').glob('*.hpp')
                for kind, owner, body in TYPE.findall(code(header)) for name in members(kind, owner, body)}
    table = tomllib.loads((root / TABLE).read_text('utf-8'))
    listed = {name for part in ('drawn', 'exempt') for names in table[part].values() for name in names.split()}
    for name in sorted(declared - listed):
        yield f'{name} is not listed; draw it in a generator, or give a reason'
    for name in sorted(listed - declared):
        yield f'{name} does not exist'
    for file, names in table['drawn'].items():
        generator = code(root / 'proptests' / file)
        for name in names.split():
            if not re.search(rf'(\.|->){name.rpartition(":")[2]}\b', generator):
                yield f'{file} does not use {name}'


if __name__ == '__main__':
    sys.exit('\n'.join(f'{TABLE}: {fault}' for fault in faults(pathlib.Path(sys.argv[1]))) or 0)
