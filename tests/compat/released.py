"""Builds a released commit once, and runs today's frozen programs, interruption cells and overlapping calls against it."""
import argparse
import json
import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
AGENT = ROOT / 'interop/interruptions'
OVERLAP = (ROOT / 'interop/model/overlap.cpp', ROOT / 'tests/support/relay.cpp')
BROKERS = ('broker-j', 'artemis', 'activemq', 'sluice')


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog='./dev released', description=__doc__)
    parser.add_argument('commit', help='such as ff0e6567, which is 1.6.0')
    parser.add_argument('--preset', default='quick', help="take this preset's compiler and flags (default: quick)")
    parser.add_argument('--broker', action='append', choices=BROKERS, help='may be repeated (default: all)')
    parser.add_argument('--programs', metavar='REGEX', default='',
                        help=r'only the frozen programs whose names match, such as promises or 272a66e\.hello')
    parser.add_argument('--cells', metavar='ARGUMENTS', action='append',
                        help='arguments of interop/interruptions/run.py, such as --cells="--endings 2"; '
                        'may be repeated (default: the cells of ./dev test all, without restarts)')
    parser.add_argument('--overlap-only', action='store_true',
                        help='only the generated programs whose calls overlap; SLUICE_SEED and SLUICE_RUNS select them')
    parser.add_argument('--build-only', action='store_true', help='run nothing')
    return parser.parse_args()


def output_of(*command: object) -> str:
    return subprocess.run(list(map(str, command)), check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def succeeds(*command: object) -> bool:
    print(f'\n== {shlex.join(map(str, command))}', flush=True)
    return subprocess.run(list(map(str, command)), check=False).returncode == 0


def compiler_settings(name: str) -> dict[str, str]:
    """The variables of a preset that decide the compiler's command lines."""
    presets = json.loads((ROOT / 'CMakePresets.json').read_text())['configurePresets']
    preset = next((preset for preset in presets if preset['name'] == name), None)
    if not preset:
        sys.exit(f'there is no preset {name}')
    inherited = compiler_settings(preset['inherits']) if 'inherits' in preset else {}
    return inherited | {key: value.replace('${sourceDir}', str(ROOT)) for key, value in preset['cacheVariables'].items()
                        if key.startswith(('CMAKE_CXX', 'CMAKE_BUILD', 'CMAKE_TOOLCHAIN', 'SLUICE_UNIT'))}


def install(commit: str, preset: str, folder: Path) -> Path:
    """Returns the build folder. It lies where the preset puts it, so that ccache finds what a checkout has compiled."""
    source = folder / 'source'
    build = source / 'build' / preset
    if (folder / 'installed').exists():
        return build
    settings = compiler_settings(preset) | dict.fromkeys(('SLUICE_SHARED', 'SLUICE_TOOLS', 'SLUICE_REDIS'), 'ON')
    settings |= {'SLUICE_WERROR': os.environ.get('SLUICE_WERROR', 'OFF'), 'CMAKE_INSTALL_PREFIX': str(folder / 'prefix')}
    source.mkdir(parents=True, exist_ok=True)
    output_of('git', '-C', ROOT, 'archive', '-o', folder / 'source.tar', commit)
    output_of('tar', '-xf', folder / 'source.tar', '-C', source)
    (folder / 'source.tar').unlink()
    if not (succeeds('cmake', '-G', 'Ninja', '-S', source, '-B', build, *(f'-D{key}={value}' for key, value in settings.items()))
            and succeeds('env', f'CCACHE_BASEDIR={source}', 'cmake', '--build', build, '-j', os.environ.get('SLUICE_JOBS', 2))):
        sys.exit(f'{commit} does not build')
    output_of('cmake', '--install', build)
    (folder / 'installed').touch()
    return build


def build_program(folder: Path, name: str, sources: Iterable[Path], *more_libraries: str) -> Path:
    packages = next((folder / 'prefix').rglob('sluice.pc')).parent
    flags = shlex.split(output_of('pkg-config', f'--with-path={packages}', '--cflags', 'sluice'))
    libraries = shlex.split(output_of('pkg-config', f'--with-path={packages}', '--libs', 'sluice'))
    compiler = ['ccache', 'g++'] if shutil.which('ccache') else ['g++']
    objects = {source: folder / f'{name}.{source.stem}.o' for source in sources}
    for source, file in objects.items():
        output_of(*compiler, '-std=c++20', '-DSLUICE_HAVE_REDIS=1', *flags, '-I', ROOT / 'tests', '-c', source, '-o', file)
    output_of('g++', *objects.values(), *libraries, *more_libraries, f'-Wl,-rpath,{packages.parent}', '-o', folder / name)
    return folder / name


def main() -> int:
    options = parse_arguments()
    commit = output_of('git', '-C', ROOT, 'rev-parse', '--verify', f'{options.commit}^{{commit}}')
    cache = Path(os.environ.get('XDG_CACHE_HOME') or Path.home() / '.cache') / 'sluice/released'
    folder = cache / f'{commit[:8]}-{options.preset}'
    build = install(commit, options.preset, folder)
    os.environ |= {'SLUICE': str(folder / 'prefix/bin/sluice'), 'SLUICE_FROZEN_PROGRAMS': options.programs}
    brokers = () if options.build_only else options.broker or BROKERS
    overlap = build_program(folder, 'overlap', OVERLAP, '-lgtest_main', '-lgmock', '-lgtest')
    results = {f'overlapping calls on {broker}':
               succeeds(ROOT / 'interop/with-broker', broker, '--', overlap, '--gtest_filter=OverlappingCalls.*')
               for broker in brokers}
    if not options.overlap_only:
        agent = build_program(folder, 'interruption_agent', AGENT.glob('*.cpp'))
        examples = [sys.executable, '-B', ROOT / 'tests/compat/examples.py', build]
        results['the frozen programs build'] = succeeds(*examples, 'build', 'cmake', 'g++')
        if not options.build_only:
            results['the frozen programs run'] = succeeds(*examples, 'run')
        for broker in brokers:
            results |= run_on(broker, examples, agent, options.cells or ['', '--endings 1'])
    print(f'\n== {commit[:8]} is installed in {folder / "prefix"}')
    for name, passed in results.items():
        print('passed' if passed else 'FAILED', name)
    return 0 if all(results.values()) else 1


def run_on(broker: str, examples: list[object], agent: Path, selections: list[str]) -> dict[str, bool]:
    wrapper, record = [ROOT / 'interop/with-broker', broker], agent.parent / f'{broker}.{os.getpid()}.shared'
    if not succeeds(*wrapper, '--share', record):
        return {f'{broker} starts': False}
    try:
        beside = [*wrapper, '--shared', record, '--']
        results = {f'the frozen programs for {broker}': succeeds(*beside, *examples, 'broker', '{port}')}
        for selection in selections:
            results[f'the cells of {broker} {selection}'] = succeeds(
                *beside, sys.executable, '-B', AGENT / 'run.py', '--agent', agent, '--clients', agent.parents[1] / 'clients',
                *shlex.split(selection))
        return results
    finally:
        succeeds(*wrapper, '--unshare', record)


if __name__ == '__main__':
    try:
        sys.exit(main())
    except subprocess.CalledProcessError as failure:
        sys.exit(f'failed: {shlex.join(failure.cmd)}')
