"""Compares the public headers with the shared library.

    interface.py INCLUDE_FOLDER LIBRARY [--record]

Fails if a public function is missing from the library, or if the ABI differs from abi.txt while the soname is the same.
"""
import collections
import hashlib
import re
import sys
from pathlib import Path

from processes import run

try:
    from clang import cindex
except ImportError:
    print('skipped: requires the Python bindings of libclang (python3-clang)')
    sys.exit(77)

HERE = Path(__file__).resolve().parent
Kind = cindex.CursorKind
CLASSES = (Kind.CLASS_DECL, Kind.STRUCT_DECL, Kind.CLASS_TEMPLATE, Kind.CLASS_TEMPLATE_PARTIAL_SPECIALIZATION)
FUNCTIONS = (Kind.FUNCTION_DECL, Kind.CXX_METHOD, Kind.CONSTRUCTOR, Kind.DESTRUCTOR, Kind.CONVERSION_FUNCTION)


def kind_of(cursor):
    try:
        return cursor.kind
    except ValueError:  # the bindings lack some kinds
        return None


def is_member(function):
    return kind_of(function.semantic_parent) in CLASSES


def parse(include):
    headers = [path for path in sorted(include.rglob('*.hpp')) if path.parent.name != 'detail']
    source = ''.join(f'#include <{path.relative_to(include)}>\n' for path in headers)
    library = Path(run('g++', '-print-libgcc-file-name')).parent
    options = ['-std=c++23', f'--gcc-install-dir={library}', f'-I{include}']
    try:
        unit = cindex.Index.create().parse('all.cpp', options, [('all.cpp', source)])
    except cindex.TranslationUnitLoadError:
        sys.exit('Error: libclang refused its options. Replace older Python bindings with python3-clang-22')
    errors = [str(one) for one in unit.diagnostics if one.severity >= cindex.Diagnostic.Error]
    assert not errors, errors
    return [one for one in unit.cursor.get_children() if kind_of(one) == Kind.NAMESPACE and one.spelling == 'sluice']


def ends_with_default(function):
    """libclang recognises `= default` on members only, not on friends."""
    end = function.extent.end
    around = Path(end.file.name).read_bytes()[end.offset - len('default'):]
    return function.is_default_method() or around.partition(b';')[0].endswith(b'default')


class Interface:
    def __init__(self, include):
        self.symbols = {}  # of the public functions that the library must define
        self.layouts = collections.defaultdict(list)
        for namespace in parse(include):
            self.visit(namespace, '', True)

    def visit(self, cursor, scope, public):
        kind, name = kind_of(cursor), f'{scope}::{cursor.spelling}'.lstrip(':')
        public &= cursor.spelling != 'detail' and cursor.access_specifier != cindex.AccessSpecifier.PRIVATE
        if kind in (Kind.FIELD_DECL, Kind.CXX_BASE_SPECIFIER) or kind in FUNCTIONS and cursor.is_virtual_method():
            member = f'{cursor.type.get_canonical().spelling} {cursor.spelling}'
            member = member.replace('less<void>', 'less<>')  # the spelling depends on the version of clang
            self.layouts[scope].append(re.sub(r' at .*?:\d+:\d+', '', member))  # unnamed types include their location
        if kind in (Kind.NAMESPACE, Kind.ENUM_DECL, *CLASSES):
            for child in cursor.get_children():
                self.visit(child, scope if cursor.is_anonymous() else name, public)
        elif kind == Kind.FRIEND_DECL:
            for child in cursor.get_children():
                self.visit(child, scope, public)
        elif not public or kind in FUNCTIONS and cursor.lexical_parent != cursor.semantic_parent and is_member(cursor):
            return
        elif kind in FUNCTIONS and cursor.availability != cindex.AvailabilityKind.NOT_AVAILABLE:
            inline = cursor.get_definition() is not None or ends_with_default(cursor)
            if not inline and not cursor.is_pure_virtual_method():
                self.symbols[cursor.mangled_name] = name

    def abi(self):
        parts = [*self.layouts.items(), *((name, symbol) for symbol, name in self.symbols.items())]
        return {f'{name} {hashlib.sha256(str(part).encode()).hexdigest()[:8]}' for name, part in parts}


def main():
    include, library = Path(sys.argv[1]).resolve(), sys.argv[2]
    interface = Interface(include)
    exported = set(re.findall(r' (_Z\w+)', run('nm', '--dynamic', '--defined-only', library)))
    soname = re.search(r'SONAME.*\[(.*)\]', run('readelf', '-d', library))[1]
    released_soname, *released_abi = (HERE / 'abi.txt').read_text().splitlines()
    errors = []
    if soname == released_soname:
        errors += [f'the ABI of {line[:-9]} changed: increment SLUICE_ABI_VERSION'
                   for line in sorted(set(released_abi) - interface.abi())]
    if '--record' in sys.argv and not errors:
        (HERE / 'abi.txt').write_text('\n'.join([soname, *sorted(interface.abi())]) + '\n')
    # The optional Redis component may not have been built.
    absent = () if any(symbol.startswith('_ZN6sluice5redis') for symbol in exported) else ('sluice::redis::',)
    errors += [f'{name} is not in the shared library: add SLUICE_EXPORT' for symbol, name in interface.symbols.items()
               if symbol not in exported and not name.startswith(absent)]
    if errors:
        sys.exit('\n'.join(f'Error: {error}' for error in errors))


if __name__ == '__main__':
    main()
