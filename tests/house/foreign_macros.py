"""Compiles every public header after the common macros of Qt, Xlib and windows.h, which must survive that.

    foreign_macros.py COMPILER [OPTION...]

Other libraries' headers come before the macros, because only Sluice's are under test.
"""
import re
import subprocess
import sys
from pathlib import Path

INCLUDE = Path(__file__).resolve().parents[2] / 'include'

QT = {'emit': '', 'slots': '', 'signals': 'public', 'forever': 'for (;;)', 'foreach(a, b)': 'for (a : b)'}
XLIB = {'Bool': 'int', 'Status': 'int'} | dict.fromkeys(
    'None True False Success Always Above Below Complex Convex Unsorted Expose KeyPress FocusIn CurrentTime '
    'BadValue BadRequest DestroyAll'.split(), '0')
WINDOWS = {
    'min(a, b)': '(((a) < (b)) ? (a) : (b))', 'max(a, b)': '(((a) > (b)) ? (a) : (b))', 'Yield()': '',
    'small': 'char', 'hyper': 'long long', 'interface': 'struct', 'CONST': 'const', 'VOID': 'void',
    'exception_code': '0', 'exception_info': '0', 'GetMessage': 'GetMessageA', 'SendMessage': 'SendMessageA',
} | dict.fromkeys('near far pascal cdecl IN OUT OPTIONAL'.split(), '') | dict.fromkeys(
    'ERROR DELETE IGNORE INFINITE NO_ERROR TRUE FALSE'.split(), '0')


def program():
    headers = sorted(INCLUDE.rglob('*.hpp'))
    foreign = {name for header in headers for name in re.findall(r'^#include <(?!sluice/)(.+?)>', header.read_text(), re.M)}
    macros = QT | XLIB | WINDOWS
    lines = [f'#include <{name}>' for name in sorted(foreign)]
    lines += ['#define TEXT_OF(...) #__VA_ARGS__', '#define EXPANDED(...) std::string_view{TEXT_OF(__VA_ARGS__)}']
    lines += [f'#define {name} {text}' for name, text in macros.items()]
    lines += [f'#include <{header.relative_to(INCLUDE).as_posix()}>' for header in headers]
    lines += [f'static_assert(EXPANDED({name}) == "{text}");' for name, text in macros.items()]
    return '\n'.join(lines)


if __name__ == '__main__':
    command = [*sys.argv[1:], '-std=c++23', '-fsyntax-only', f'-I{INCLUDE}', '-x', 'c++', '-']
    sys.exit(subprocess.run(command, input=program(), text=True, check=False).returncode)
