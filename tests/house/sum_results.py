#!/usr/bin/env python3
"""Adds up the test results of several presets and prints the verdict of `./dev test`.

    sum_results.py [--no-skips] PRESET-build=STATUS PRESET-test=STATUS NAME-command=STATUS ...

STATUS is the exit status of that step; results are read from build/PRESET/junit.xml, as ctest writes it. A step that
failed without a failed test to show for it (a build, a ctest that could not run) counts as one failure.
The last line is exactly `N passed, N failed, N skipped`; the exit status is 1 if anything failed or, with
--no-skips, was skipped.
"""
import pathlib
import re
import sys
import xml.etree.ElementTree as ET


# What tells why: the project's own programs, GoogleTest, sanitizers, libFuzzer, Python.
TELLING = re.compile(r'^WRONG |^FAILED |is not what was seen|ERROR: |SUMMARY: |WARNING: ThreadSanitizer|: Failure$|Falsifiable'
                     r'|^C\+\+ exception |Error: |(?<!-)[Ee]rror: |^dev: |TimeoutExpired: ')


def reason(case, most=4):
    """The lines of a failed test's output that tell why, or its last ones."""
    lines = [line.strip()[:200] for line in (case.findtext('system-out') or '').splitlines() if line.strip()]
    return [line for line in lines if TELLING.search(line)][:most] or lines[-most:]


def skip_cause(case):
    """What a skipped test says that it lacks. Empty if it names nothing, or only a fixture that was skipped."""
    found = re.search(r'(?:\bskipped(?: the rest)?: |: Skipped\n)([^\[\n].*)', case.findtext('system-out') or '')
    return found[1].strip()[:200] if found and not found[1].endswith('was not started') else ''


def skip_summary(names, causes):
    """One line for each cause."""
    groups = {}
    for name in names:
        groups.setdefault(causes.get(name, ''), []).append(name)
    return ['%s (%s%s)' % (cause or 'no cause given, or a fixture was skipped', tests[0],
                           ' and %d more' % (len(tests) - 1) if tests[1:] else '')
            for cause, tests in sorted(groups.items(), key=lambda group: not group[0])]


def read(path):
    """The names of the tests by what became of them, and what those that failed say."""
    found = {'passed': [], 'failed': [], 'skipped': [], 'reasons': {}}
    for case in ET.parse(path).getroot().iter('testcase'):
        status, skipped = case.get('status'), case.find('skipped')
        if status == 'run':
            found['passed'].append(case.get('name'))
        elif status == 'disabled':
            found['skipped'].append(case.get('name'))
        elif skipped is not None and (skipped.get('message') or '').startswith('SKIP_'):
            found['reasons'][case.get('name')] = skip_cause(case)
            found['skipped'].append(case.get('name'))
        else:  # failed, or not run because its program or what it needs is missing
            found['failed'].append(case.get('name'))
            found['reasons'][case.get('name')] = reason(case)
    return found


def main(arguments, build=pathlib.Path('build')):
    total = {'passed': 0, 'failed': 0, 'skipped': 0}
    for argument in arguments:
        if argument == '--no-skips':
            continue
        step, status = argument.rsplit('=', 1)
        preset, kind = step.rsplit('-', 1)
        if kind != 'test':
            if status != '0':
                print('FAILED  %s: %s' % (preset, kind))
                total['failed'] += 1
            continue
        try:
            found = read(build / preset / 'junit.xml')
        except (OSError, ET.ParseError) as problem:
            print('FAILED  %s: no test results (%s)' % (preset, problem))
            total['failed'] += 1
            continue
        for name in found['failed']:
            print('FAILED  %s: %s' % (preset, name))
            for line in found['reasons'][name]:
                print('        %s' % line)
        for line in skip_summary(found['skipped'], found['reasons']):
            print('skipped %s: %s' % (preset, line))
        if status != '0' and not found['failed']:
            print('FAILED  %s: ctest ended with %s' % (preset, status))
            total['failed'] += 1
        print('%-7s %d passed, %d failed, %d skipped'
              % (preset, len(found['passed']), len(found['failed']), len(found['skipped'])))
        for key in total:
            total[key] += len(found[key])
    incomplete = total['skipped'] and '--no-skips' in arguments
    if incomplete:
        print('FAILED  every test must run in CI, but some were skipped')
    print('%(passed)d passed, %(failed)d failed, %(skipped)d skipped' % total)
    return 1 if total['failed'] or incomplete else 0


if __name__ == '__main__':
    sys.exit(main(sys.argv[1:]))
