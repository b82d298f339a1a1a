#!/usr/bin/env python3
"""Checks the relative links and anchors of the project's Markdown pages, and the pages that source files and excuses name.

    links.py PROJECT_FOLDER

Prints `file:line: what is wrong` for each fault and exits with 1 if there is one.
"""
import collections
import pathlib
import re
import sys
from collections.abc import Iterator

FOLDERS = ('bench', 'cmake', 'docs', 'examples', 'fuzz', 'include', 'interop', 'proptests', 'src', 'tests', 'tools')
PRODUCT_FOLDERS = ('cmake', 'examples', 'include', 'src', 'tools')
SOURCE_SUFFIXES = ('.cmake', '.cpp', '.hpp', '.lua')
CODE_BLOCK = re.compile(r'^ *```.*?^ *```$', re.S | re.M)
CODE_SPAN = re.compile(r'`[^`\n]*`')
LINK = re.compile(r'\]\((?![a-z]+:)([^)#\s]*)(?:#([^)\s]+))?\)')
PAGE_NAME = re.compile(r"(?<!Proton's )\bdocs/[\w/-]+\.md")
EXCUSE_TABLES = 'tests/support/overlap'
EXCUSE_SOURCES = re.compile(r'^ *SLUICE_EXCUSE\([^")]*"([^"]*)"', re.M)


def prose(page: pathlib.Path) -> str:
    """The page with its code blocks emptied. Line numbers stay the same."""
    return CODE_BLOCK.sub(lambda block: '\n' * block[0].count('\n'), page.read_text('utf-8'))


def anchors(page: pathlib.Path) -> set[str]:
    """The anchors that GitHub gives the page's headings."""
    found = set()
    seen: collections.Counter[str] = collections.Counter()
    for heading in re.findall(r'^#+ +(.+)$', prose(page), re.M):
        name = re.sub(r'[^\w -]', '', heading.lower()).replace(' ', '-')
        found.add(f'{name}-{seen[name]}' if seen[name] else name)
        seen[name] += 1
    return found


def broken_link(page: pathlib.Path, path: str, anchor: str) -> Iterator[str]:
    target = page.parent / path if path else page
    if not target.exists():
        yield f'there is no {path}'
    elif anchor and target.suffix == '.md' and anchor not in anchors(target):
        yield f'{target.name} has no heading #{anchor}'


def broken_links(page: pathlib.Path) -> Iterator[tuple[int, str]]:
    for number, line in enumerate(prose(page).splitlines(), 1):
        for path, anchor in LINK.findall(CODE_SPAN.sub('', line)):
            yield from ((number, what) for what in broken_link(page, path, anchor))


def broken_excuses(project: pathlib.Path, table: pathlib.Path) -> Iterator[tuple[int, str]]:
    """Each row names the pages in docs/ that allow it, separated by commas."""
    text = table.read_text('utf-8')
    for row in EXCUSE_SOURCES.finditer(text):
        number = text.count('\n', 0, row.start()) + 1
        for source in row[1].split(','):
            path, _, anchor = source.strip().partition('#')
            if not path.endswith('.md'):
                yield number, 'an excuse must name a page of the manual'
            else:
                yield from ((number, what) for what in broken_link(project / 'docs/README.md', path, anchor))


def missing_pages(project: pathlib.Path, source: pathlib.Path) -> Iterator[tuple[int, str]]:
    for number, line in enumerate(source.read_text('utf-8').splitlines(), 1):
        for name in PAGE_NAME.findall(line):
            if not (project / name).exists():
                yield number, f'there is no {name}'


def check(project: pathlib.Path) -> list[str]:
    pages = list(project.glob('*.md'))
    pages += [page for folder in FOLDERS for page in (project / folder).rglob('*.md') if 'node_modules' not in page.parts]
    sources = [path for folder in PRODUCT_FOLDERS for path in (project / folder).rglob('*') if path.suffix in SOURCE_SUFFIXES]
    faults = [(page, *fault) for page in pages for fault in broken_links(page)]
    faults += [(source, *fault) for source in sources for fault in missing_pages(project, source)]
    tables = (project / EXCUSE_TABLES).glob('*.?pp')
    faults += [(table, *fault) for table in tables for fault in broken_excuses(project, table)]
    return [f'{path.relative_to(project)}:{number}: {what}' for path, number, what in sorted(faults)]


if __name__ == '__main__':
    result = check(pathlib.Path(sys.argv[1]))
    print('\n'.join(result) or 'no link is broken')
    sys.exit(1 if result else 0)
