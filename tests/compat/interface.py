"""Compares the public headers and the shared library with the released interface.

    interface.py INCLUDE_FOLDER LIBRARY [--record]

Fails if a declaration in api.txt is gone, if a function in functions.txt has another type or a new overload, if a
public function is missing from the library, or if the ABI differs from abi.txt while the soname is the same.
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
NAMES = (Kind.FIELD_DECL, Kind.VAR_DECL, Kind.TYPE_ALIAS_DECL, Kind.TYPE_ALIAS_TEMPLATE_DECL, Kind.FUNCTION_TEMPLATE)
OVERLOADS = (Kind.FUNCTION_DECL, Kind.CXX_METHOD, Kind.FUNCTION_TEMPLATE, Kind.USING_DECLARATION)
OLD_API = 'SLUICE_API_VERSION=10300'


def kind_of(cursor):
    try:
        return cursor.kind
    except ValueError:  # the bindings lack some C++20 kinds
        return None


def is_member(function):
    return kind_of(function.semantic_parent) in CLASSES


def parse(include, flags, options):
    headers = [path for path in sorted(include.rglob('*.hpp')) if path.parent.name != 'detail']
    source = ''.join(f'#include <{path.relative_to(include)}>\n' for path in headers)
    unit = cindex.Index.create().parse('all.cpp', ['-std=c++20', f'-I{include}', *flags], [('all.cpp', source)],
                                       options)
    errors = [str(one) for one in unit.diagnostics if one.severity >= cindex.Diagnostic.Error]
    assert not errors, errors
    return [one for one in unit.cursor.get_children() if kind_of(one) == Kind.NAMESPACE and one.spelling == 'sluice']


def call_forms(function):
    """The parameter lists by which a function can be called, so that adding a defaulted parameter is compatible."""
    types = []
    for parameter in function.get_arguments():
        if any(token.spelling == '=' for token in parameter.get_tokens()):
            yield ', '.join(types)
        types.append(re.sub(r'\w+::|const | &$', '', parameter.type.spelling))
    yield ', '.join(types)


def ends_with_default(function):
    """libclang recognises `= default` on members only, not on friends."""
    end = function.extent.end
    around = Path(end.file.name).read_bytes()[end.offset - len('default'):]
    return function.is_default_method() or around.partition(b';')[0].endswith(b'default')


def pointer_type(function):
    """Types are compared as written, because their canonical names depend on the compiler and on Boost."""
    if kind_of(function) == Kind.FUNCTION_TEMPLATE:
        return 'a template'
    return ('static ' if function.is_static_method() else '') + re.sub(r'\w+::', '', function.type.spelling)


def is_rvalue_twin(function: cindex.Cursor, released: cindex.Cursor) -> bool:
    """A template for rvalues that no pointer to `released` can name: it takes a value where that takes a type."""
    def first_parameter(template: cindex.Cursor) -> cindex.CursorKind:
        return kind_of(next(template.get_children()))

    return (kind_of(function) == kind_of(released) == Kind.FUNCTION_TEMPLATE
            and function.type.get_ref_qualifier() == cindex.RefQualifierKind.RVALUE
            and first_parameter(function) == Kind.TEMPLATE_NON_TYPE_PARAMETER
            and first_parameter(released) == Kind.TEMPLATE_TYPE_PARAMETER)


class Interface:
    def __init__(self, include, *flags, options=0):
        self.overloads = collections.defaultdict(dict)  # private and deleted ones too: they make &NAME ambiguous
        self.public_functions = set()
        self.api = set()
        self.symbols = {}  # of the public functions that the library must define
        self.layouts = collections.defaultdict(list)
        for namespace in parse(include, flags, options):
            self.visit(namespace, '', True)

    def visit(self, cursor, scope, public):
        kind, name = kind_of(cursor), f'{scope}::{cursor.spelling}'.lstrip(':')
        public &= cursor.spelling != 'detail' and cursor.access_specifier != cindex.AccessSpecifier.PRIVATE
        if kind in (Kind.FIELD_DECL, Kind.CXX_BASE_SPECIFIER) or kind in FUNCTIONS and cursor.is_virtual_method():
            member = f'{cursor.type.get_canonical().spelling} {cursor.spelling}'
            member = member.replace('less<void>', 'less<>')  # the spelling depends on the version of clang
            self.layouts[scope].append(re.sub(r' at .*?:\d+:\d+', '', member))  # unnamed types include their location
        if kind in OVERLOADS:
            self.add_overload(cursor, name, public)
        if kind in (Kind.NAMESPACE, Kind.ENUM_DECL, *CLASSES):
            for child in cursor.get_children():
                self.visit(child, scope if cursor.is_anonymous() else name, public)
        elif kind == Kind.FRIEND_DECL:
            for child in cursor.get_children():
                self.visit(child, scope, public)
        elif not public or kind in FUNCTIONS and cursor.lexical_parent != cursor.semantic_parent and is_member(cursor):
            return
        elif kind == Kind.ENUM_CONSTANT_DECL:
            self.api.add(f'{name} = {cursor.enum_value}' if scope == 'sluice::error' else name)
        elif kind in NAMES:
            self.api.add(name)
        elif kind in FUNCTIONS and cursor.availability != cindex.AvailabilityKind.NOT_AVAILABLE:
            self.api.update(f'{name}({form})' for form in call_forms(cursor) if kind != Kind.DESTRUCTOR)
            inline = cursor.get_definition() is not None or ends_with_default(cursor)
            if not inline and not cursor.is_pure_virtual_method():
                self.symbols[cursor.mangled_name] = name

    def add_overload(self, cursor, name, public):
        """Omits operators, constructors, deduction guides, friends and out-of-class definitions."""
        parent = cursor.semantic_parent
        if not cursor.spelling.isidentifier() or cursor.spelling == parent.spelling or cursor.lexical_parent != parent:
            return
        self.overloads[name].setdefault(str(cursor.canonical.location), cursor)
        if public and kind_of(cursor) != Kind.USING_DECLARATION:
            self.public_functions.add(name)

    def functions(self):
        """Omits free functions that are overloaded already, such as to_string: new types may add to those."""
        for name in self.public_functions:
            first, *others = self.overloads[name].values()
            others = [other for other in others if not is_rvalue_twin(other, first)]
            if not others:
                yield f'{name}: {pointer_type(first)}'
            elif is_member(first):
                yield f'{name}: {1 + len(others)} overloads'

    def abi(self):
        parts = [*self.layouts.items(), *((name, symbol) for symbol, name in self.symbols.items())]
        return {f'{name} {hashlib.sha256(str(part).encode()).hexdigest()[:8]}' for name, part in parts}


def function_record(include, interface):
    current = set(interface.functions())
    old = Interface(include, f'-D{OLD_API}', options=cindex.TranslationUnit.PARSE_SKIP_FUNCTION_BODIES)
    return current | {f'{OLD_API} {line}' for line in set(old.functions()) - current}


def main():
    include, library = Path(sys.argv[1]).resolve(), sys.argv[2]
    interface = Interface(include)
    exported = set(re.findall(r' (_Z\w+)', run('nm', '--dynamic', '--defined-only', library)))
    soname = re.search(r'SONAME.*\[(.*)\]', run('readelf', '-d', library))[1]
    released_api = (HERE / 'api.txt').read_text().splitlines()
    released_soname, *released_abi = (HERE / 'abi.txt').read_text().splitlines()
    errors = [f'removed or changed: {line}' for line in released_api if line not in interface.api]
    functions = function_record(include, interface)
    errors += [f'a released function changed its type or gained an overload; it was {line}'
               for line in (HERE / 'functions.txt').read_text().splitlines() if line not in functions]
    if soname == released_soname:
        errors += [f'the ABI of {line[:-9]} changed: increment SLUICE_ABI_VERSION'
                   for line in sorted(set(released_abi) - interface.abi())]
    if '--record' in sys.argv and not errors:
        (HERE / 'api.txt').write_text('\n'.join(sorted(interface.api)) + '\n')
        (HERE / 'functions.txt').write_text('\n'.join(sorted(functions)) + '\n')
        (HERE / 'abi.txt').write_text('\n'.join([soname, *sorted(interface.abi())]) + '\n')
    # The optional Redis component may not have been built.
    absent = () if any(symbol.startswith('_ZN6sluice5redis') for symbol in exported) else ('sluice::redis::',)
    errors += [f'{name} is not in the shared library: add SLUICE_EXPORT' for symbol, name in interface.symbols.items()
               if symbol not in exported and not name.startswith(absent)]
    if errors:
        sys.exit('\n'.join(f'Error: {error}' for error in errors))


if __name__ == '__main__':
    main()
