#!/usr/bin/env python3
"""Proves that the tests can fail: builds the library with a fault in it and expects them to notice.

    run.py [NAME...] [--cases N] [--seed S]                    the seeded mutants (*.mutant), or those named
    run.py --mechanical [PLACE...] [--sample N] [--seed S]     changed operators and deleted statements
    run.py --probe [NAME...]                                   does `sluice probe` find those in on_the_wire.txt?
    run.py --switches [NAME...]                                does a test need each switch? uses build/quick
    run.py --check                                             do all mutants still apply? builds nothing

Works on a copy in build/mutants/. Exit status: 0 if each was caught, 1 if one survived, 2 if it could not run.
"""
import argparse
import collections
import pathlib
import random
import runpy
import sys
import time

sys.dont_write_bytecode = True

import mechanical
import mechanical_trials
import mutant as mutants_of
import on_the_wire
import switch_trials
import switches as switch_table
from mutant import Unusable
from workshop import BuildFailed, Workshop

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
# The share of a sample that may survive. survivors.txt explains only some of the mutants that have no effect.
SAMPLE_SURVIVORS_MAX = 0.25


def say(text):
    print(text, flush=True)


def cases_for(tests: str, asked: int | None) -> int:
    """A property that must catch a mutant gets as many cases as ./dev proptest gives it."""
    return asked or int(runpy.run_path(str(ROOT / 'proptests/run.py'))['usual_cases'](tests))


def expect_clean(shop, runs, cases, seed):
    """Without a mutant nothing may fail, or a failure would prove nothing. This also times each run."""
    for program, tests in runs:
        run = shop.run_clean(program, tests, seed, cases_for(tests, cases))
        if run.failed or run.ended != 'well':
            raise BuildFailed('without any mutant %s of %s fails (%s); see %s/%s.log'
                              % (', '.join(run.failed[:5]), program, run.ended, shop.build_folder, program))


def required_runs(mutant: mutants_of.Mutant) -> list[tuple[str, str]]:
    """The programs and filters that must each catch the mutant."""
    return [(program, pattern) for program, patterns in mutant.catchers for pattern in patterns.split(':')]


def try_mutant(shop, mutant, cases, seed):
    """What the required runs say to one mutant."""
    required = required_runs(mutant)
    shop.change(mutant.apply(shop.tree))
    try:
        shop.build(sorted({program for program, _ in required}))
        result = {'caught': {}, 'missed': [], 'ended': {}}
        for program, tests in required:
            run = shop.run(program, tests, seed, cases_for(tests, cases))
            result['ended'][program] = run.ended
            result['caught'].setdefault(program, []).extend(run.failed)
            if not run.failed:
                result['missed'].append('%s %s' % (program, tests))
        return result
    finally:
        shop.restore()


def run_seeded(names, cases, seed, jobs, sample):
    all_mutants = mutants_of.load(HERE)
    for name in names:
        if name not in all_mutants:
            raise Unusable('no mutant is called %s; there are: %s' % (name, ' '.join(all_mutants)))
    chosen = [all_mutants[name] for name in names or all_mutants]
    if sample:
        chosen = random.Random(seed).sample(chosen, min(sample, len(chosen)))
    wrong = mutants_of.check(ROOT, {one.name: one for one in chosen})
    if wrong:
        raise Unusable('\n'.join(wrong))
    runs = sorted({run for one in chosen for run in required_runs(one)})
    shop = Workshop(ROOT, ROOT / 'build' / 'mutants' / 'tree', jobs)
    say('building the copy, and testing it without a mutant; seed %d' % seed)
    shop.prepare({change.file for one in all_mutants.values() for change in one.changes})
    shop.build(sorted({program for program, _ in runs}))
    expect_clean(shop, runs, cases, seed)

    survivors = []
    for number, one in enumerate(chosen, 1):
        begin = time.monotonic()
        try:
            result = try_mutant(shop, one, cases, seed)
        except BuildFailed as reason:
            say('%s: %s' % (one.name, reason))
            survivors.append(one.name)
            continue
        first = next((found[0] for found in result['caught'].values() if found), 'nothing')
        others = sum(len(found) for found in result['caught'].values()) - 1
        text = 'SURVIVED: not noticed by ' + ', '.join(result['missed']) if result['missed'] else \
            'caught by %s%s' % (first, ' and %d more' % others if others > 0 else '')
        text += ''.join('; %s: %s' % end for end in result['ended'].items() if end[1] != 'well')
        say('[%d/%d] %-44s %s  (%.0f s)' % (number, len(chosen), one.name, text, time.monotonic() - begin))
        if result['missed']:
            survivors.append(one.name)
    say('%d mutants, %d survived%s' % (len(chosen), len(survivors), ': ' + ' '.join(survivors) if survivors else ''))
    return 1 if survivors else 0


def run_mechanical(names: list[str], cases: int | None, seed: int, jobs: int, sample: int | None) -> int:
    layers = {layer: mechanical.planted(ROOT, layer) for layer in mechanical.LAYERS}
    chosen = [one for switches, _ in layers.values() for one in switches if not names or any(map(one.is_named, names))]
    for name in names:
        if not any(one.is_named(name) for one in chosen):
            raise Unusable('%s has no mechanical mutant; name a folder, FILE or FILE:LINE in src/engine or src/dispatch' % name)
    if sample:
        say('drawing %d of %d mutants' % (min(sample, len(chosen)), len(chosen)))
        chosen = random.Random(seed).sample(chosen, min(sample, len(chosen)))
    known = mechanical.read_survivors(HERE / 'survivors.txt')
    verdicts: collections.Counter[str] = collections.Counter()
    for layer, (_, texts) in layers.items():
        if not (of_layer := [one for one in chosen if mutants_of.layer_of(one.file) == layer]):
            continue
        say('building a copy with the mutants of %s, and testing it without one; seed %d' % (layer, seed))
        shop = Workshop(ROOT, ROOT / 'build' / 'mutants' / layer, jobs, 'quick')
        trials = mechanical_trials.Trials(shop, layer, texts, seed, cases or 300)
        for one in of_layer:
            begin = time.monotonic()
            run = trials.first_failure(one, units_only=one.key() in known)
            if run:
                verdicts['caught by unit tests' if run.program == layer else 'caught by properties'] += 1
                text = 'caught by %s%s' % (run.failed[0], '' if run.ended == 'well' else ' (%s)' % run.ended)
                text += '; take it off survivors.txt' if one.key() in known else ''
            else:
                verdicts['explained' if one.key() in known else 'survived'] += 1
                text = 'has no effect' if one.key() in known else 'SURVIVED%s: %s' % (
                    '' if trials.is_reached(one) else ', and no test reaches it', one.key())
            say('[%d/%d] %s:%d [%s] %s  (%.0f s)' % (verdicts.total(), len(chosen), one.file, one.line_number, one.what, text,
                                                     time.monotonic() - begin))
    say('%d mutants: %d caught by unit tests, %d by properties, %d survive and are explained, %d survive'
        % (len(chosen), verdicts['caught by unit tests'], verdicts['caught by properties'], verdicts['explained'],
           verdicts['survived']))
    return 1 if verdicts['survived'] > (len(chosen) * SAMPLE_SURVIVORS_MAX if sample else 0) else 0


def run_switches(names: list[str]) -> int:
    try:
        rows = switch_table.select(ROOT, names)
    except LookupError as reason:
        raise Unusable(str(reason)) from None
    return switch_trials.run(switch_trials.Trials(ROOT, ROOT / 'build' / 'quick'), rows)


def run_check():
    mutants = mutants_of.load(HERE)
    wrong = mutants_of.check(ROOT, mutants) + mechanical.check(ROOT, HERE / 'survivors.txt') + on_the_wire.check(mutants)
    wrong += switch_table.check(ROOT)
    for line in wrong:
        say(line)
    return 1 if wrong else 0


def main():
    parser = argparse.ArgumentParser(prog='./dev mutants', description='The tests against a library with faults.')
    parser.add_argument('names', nargs='*', help='mutants (with --mechanical: folders, files or FILE:LINE); all of them if none is named')
    parser.add_argument('--mechanical', action='store_true', help='changed operators and deleted statements')
    parser.add_argument('--sample', metavar='N', type=int, help='try only N of the mutants, which the seed chooses')
    parser.add_argument('--probe', action='store_true', help='test mutated nodes and clients with `sluice probe`')
    parser.add_argument('--switches', action='store_true', help='turn off each switch for a broker, or those named')
    parser.add_argument('--cases', type=int,
                        help='cases of each property (default: proptests/cases.txt for those that a mutant names, else 300)')
    parser.add_argument('--seed', type=int, help='of the sample and the properties; otherwise one is picked and shown')
    parser.add_argument('--jobs', type=int, default=2, help='compile jobs')
    parser.add_argument('--check', action='store_true', help='only whether the mutants fit the sources')
    options = parser.parse_args()
    if options.sample is not None and (options.sample < 1 or options.switches or options.probe):
        parser.error('--sample takes a positive number, and applies to seeded and mechanical mutants')
    seed = options.seed if options.seed is not None else random.randrange(1, 1 << 31)
    try:
        if options.check:
            return run_check()
        if options.switches:
            if options.mechanical or options.probe or options.seed is not None:
                parser.error('--switches takes only names')
            return run_switches(options.names)
        if options.probe:
            if options.mechanical or options.seed is not None:
                parser.error('--probe takes only names and --jobs')
            shop = Workshop(ROOT, ROOT / 'build' / 'mutants' / 'probe', options.jobs)
            return on_the_wire.run(shop, mutants_of.load(HERE), options.names)
        settings = (options.names, options.cases, seed, options.jobs, options.sample)
        return run_mechanical(*settings) if options.mechanical else run_seeded(*settings)
    except (Unusable, BuildFailed) as reason:
        print('mutants: %s' % reason, file=sys.stderr)
        return 2


if __name__ == '__main__':
    sys.exit(main())
