"""Mechanical mutants: a comparison flipped, `&&` and `||` swapped, or a statement deleted.

All mutants of a layer are compiled into one program, and a number in its environment chooses one. The sources are not
parsed; the patterns rely on the project's layout, which puts spaces around binary operators.
"""
import dataclasses
import pathlib
import re
from collections.abc import Iterator

LAYERS = ('engine', 'dispatch')
SWAPPED = {'==': '!=', '!=': '==', '<': '<=', '<=': '<', '>': '>=', '>=': '>', '&&': '||', '||': '&&'}
OPERATOR = re.compile(r'(?<=\s)(==|!=|<=|>=|<|>|&&|\|\|)(?=\s)')
LITERAL_OR_COMMENT = re.compile(r"""//[^\n]*|/\*.*?\*/|"(?:\\.|[^"\\])*"|(?<!\w)'(?:\\.|[^'\\])+'""", re.S)
LEFT_ALONE = re.compile(r'^[ \t]*(?:#|template\b|requires\b)[^\n]*|(?:\b(?:static_)?assert\(|\[\[maybe_unused\]\] auto )[^;]*', re.M)
# What binds less tightly than `||`.
BOUNDARY = re.compile(r'[;,?]|(?<!:):(?!:)|(?<![=!<>])=(?!=)|\b(?:co_)?return\b')
BEFORE_STATEMENT = re.compile(r'[;{}]|\belse\b|likely\]\]|\b(?:if|for|while) \(|\b(?:case [\w:]+|default):(?!:)')
# An assignment, increment or call, with the content of its brackets left out.
OPERAND = r'\**(?:\w+|\(\))(?:\s*(?:\.|->|::)\w+|\(\)|\[\]|<>|\{\})*'
STATEMENT = re.compile(rf'(?:\+\+|--){OPERAND}|{OPERAND}(?:\+\+|--|(?<=\))|\s+[-+*/|&]?=\s(?!default|delete).*)', re.S)

SWITCH_FILE = 'sluice_mutation.hpp'
SWITCH_HEADER = '''#pragma once
#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <type_traits>
#include <fcntl.h>
#include <unistd.h>
namespace sluice::mutation {
inline int const chosen = std::getenv("SLUICE_MUTANT") ? std::atoi(std::getenv("SLUICE_MUTANT")) : 0;
inline std::atomic<bool> reached[1 << 14];
// It allocates nothing, because some tests count allocations.
[[gnu::noinline, gnu::cold]] inline void record(int number)
{
    reached[number] = true;
    int const file = ::open(std::getenv("SLUICE_MUTANTS_REACHED"), O_WRONLY | O_APPEND);
    char line[16];
    (void)!::write(file, line, static_cast<std::size_t>(std::snprintf(line, sizeof line, "%d\\n", number)));
    ::close(file);
}
// The number -1 chooses no mutant, and records those that the program reaches.
[[gnu::always_inline]] constexpr bool on(int number)
{
    if (std::is_constant_evaluated())
        return false;
    if (chosen < 0 && !reached[number].load(std::memory_order_relaxed))
        record(number);
    return chosen == number;
}
}
'''


@dataclasses.dataclass
class Switch:
    number: int
    file: str
    line: str   # as it stands in the source, without its indentation
    what: str
    place: int  # which of those in the file that have the same line and change
    line_number: int

    def key(self):
        return '%s: %s [%s%s]' % (self.file, self.line, self.what, ' #%d' % self.place if self.place > 1 else '')

    def is_named(self, name: str) -> bool:
        """`name` is a folder, a file, or FILE:LINE."""
        return name == f'{self.file}:{self.line_number}' or pathlib.PurePath(self.file).is_relative_to(name)


def blank(match: re.Match[str]) -> str:
    return re.sub(r'[^\n]', ' ', match[0])


class Code:
    """The text of a file. Each form of it has the same length, so positions apply to all."""

    def __init__(self, text: str) -> None:
        self.uncommented = LITERAL_OR_COMMENT.sub(lambda found: blank(found) if found[0][0] == '/' else found[0], text)
        self.bare = LEFT_ALONE.sub(blank, LITERAL_OR_COMMENT.sub(lambda found: '0' * len(found[0]), self.uncommented))
        self.closer: dict[int, int] = {}
        self.opener: list[int] = []  # of the innermost brackets around each position, or -1
        opened = [-1]
        for at, character in enumerate(self.bare):
            before, after = self.bare[at - 1], self.bare[at + 1:at + 2]
            ends_template = character == '>' and before != '-' and opened[-1] >= 0 and self.bare[opened[-1]] == '<'
            if (character in ')]}' or ends_template) and opened[-1] >= 0:
                self.closer[opened.pop()] = at
            self.opener.append(opened[-1])
            begins_template = character == '<' and re.match(r'\w', before) and after not in '<='
            if character in '([{' or (begins_template and not self.bare.endswith('operator', 0, at)):
                opened.append(at)

    def expression_around(self, at: int) -> tuple[int, int]:
        """The widest expression of comparisons, `&&` and `||` that has the operator at this position."""
        opener = self.opener[at]
        start, stop = opener + 1, self.closer.get(opener, len(self.bare))
        for boundary in BOUNDARY.finditer(self.bare, start, stop):
            if self.opener[boundary.start()] == opener:
                if boundary.start() > at:
                    stop = boundary.start()
                    break
                start = boundary.end()
        for before in BEFORE_STATEMENT.finditer(self.bare, start, at):  # The expression may begin a statement.
            if self.opener[before.start()] == opener and before[0] not in '{}':
                start = self.end_of(before)
        return start, stop

    def end_of(self, before: re.Match[str]) -> int:
        return self.closer[before.end() - 1] + 1 if before[0].endswith('(') else before.end()

    def statements(self) -> Iterator[tuple[int, int]]:
        """Each assignment, increment and call that is a statement, without its semicolon."""
        types = set(re.findall(r'\b(?:class|struct) (\w+)', self.bare))  # A constructor's declaration resembles a call.
        for before in BEFORE_STATEMENT.finditer(self.bare):
            start = self.end_of(before)
            while self.bare[start:start + 1].isspace():
                start += 1
            if start == len(self.bare) or self.opener[start] < 0 or self.bare[self.opener[start]] != '{':
                continue
            stop, outline = start, ''
            while self.bare[stop] not in ';}':
                outline += self.bare[stop] + (self.bare[self.closer[stop]] if stop in self.closer else '')
                stop = self.closer.get(stop, stop) + 1
            if self.bare[stop] == ';' and STATEMENT.fullmatch(outline) and outline.partition('(')[0] not in types:
                yield start, stop


def switches_of(file: str, text: str, first: int) -> tuple[list[Switch], str]:
    """All switches of a file, numbered from `first`, and the text with them in it."""
    code = Code(text)
    changes = []  # position, description, and the range that gets the switch with the text that replaces it
    for start, stop in code.statements():
        changes.append((start, 'without ' + code.uncommented[start:stop].partition('\n')[0].strip(), start, stop, ''))
    for found in OPERATOR.finditer(code.bare):
        start, stop = code.expression_around(found.start())
        changed = code.uncommented[start:found.start()] + SWAPPED[found[0]] + code.uncommented[found.end():stop]
        changes.append((found.start(), f'{found[0]} -> {SWAPPED[found[0]]}', start, stop, changed.replace('\n', ' ')))
    switches: list[Switch] = []
    insertions = []
    lines = text.split('\n')
    for at, what, start, stop, changed in sorted(changes):
        line_number = text.count('\n', 0, at) + 1
        line = lines[line_number - 1].strip()
        place = 1 + sum((other.line, other.what) == (line, what) for other in switches)
        switches.append(Switch(first + len(switches), file, line, what, place, line_number))
        # An expression, because an `if` would capture an `else` that follows.
        choice = f'({changed}) : (' if changed else 'void() : static_cast<void>('
        insertions += [(start, -stop, f' (::sluice::mutation::on({switches[-1].number}) ? {choice}'), (stop, 0, '))')]
    for at, _, insertion in sorted(insertions, reverse=True):
        text = text[:at] + insertion + text[at:]
    return switches, f'#include "{SWITCH_FILE}"\n{text}' if switches else text


def planted(root: pathlib.Path, layer: str) -> tuple[list[Switch], dict[str, str]]:
    """The switches of a layer, and the files that put them into a copy of the sources."""
    switches: list[Switch] = []
    texts = {f'include/{SWITCH_FILE}': SWITCH_HEADER}
    for path in sorted((root / 'src' / layer).rglob('*.[ch]pp')):
        file = path.relative_to(root).as_posix()
        found, texts[file] = switches_of(file, path.read_text(encoding='utf-8'), len(switches) + 1)
        switches += found
    return switches, texts


def read_survivors(path):
    """{key: reason}: a line that starts a survivor, then its reason, indented."""
    known, key = {}, None
    for line in path.read_text(encoding='utf-8').splitlines() if path.is_file() else []:
        if line.startswith('#') or not line.strip():
            continue
        if line.startswith(' '):
            known[key] = (known[key] + ' ' + line.strip()).strip()
        else:
            key = line.strip()
            known[key] = ''
    return known


def keys(root):
    """Of all mutants of the sources as they are."""
    return {one.key() for layer in LAYERS for one in planted(root, layer)[0]}


def check(root, path):
    """What the list of survivors says of lines that are not there any more."""
    survivors, wrong = read_survivors(path), []
    files = {file for key in survivors if (root / (file := key.partition(':')[0])).is_file()}
    here = {one.key() for file in files for one in switches_of(file, (root / file).read_text(encoding='utf-8'), 1)[0]}
    for key, reason in survivors.items():
        if key not in here:
            wrong.append('survivors.txt: no mechanical mutant is "%s" any more; take it off or adapt it' % key)
        if not reason:
            wrong.append('survivors.txt: "%s" has no reason' % key)
    return wrong
