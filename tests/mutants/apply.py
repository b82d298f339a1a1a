#!/usr/bin/env python3
"""Writes the source file that a mutant changes, as it is with the change: apply.py NAME OUTPUT"""
import pathlib
import sys

import mutant

HERE = pathlib.Path(__file__).resolve().parent

if __name__ == '__main__':
    name, output = sys.argv[1:]
    text, = mutant.load(HERE)[name].apply(HERE.parent.parent).values()
    pathlib.Path(output).write_text(text, encoding='utf-8')
