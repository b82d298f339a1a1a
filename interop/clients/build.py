#!/usr/bin/env python3
"""Builds one of these clients: build.py LANGUAGE FOLDER. Prints the command that runs it, a word a line.

Nothing is written beside the sources. Versions are pinned; what is missing is fetched from its registry.
"""
import fcntl
import os
import shutil
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
LANGUAGES = ('c', 'cpp', 'python', 'javascript', 'go', 'protonj2', 'java', 'rust', 'pyamqp', 'pika', 'native_jms')


def run(*command, cwd=None, **environment):
    done = subprocess.run(command, cwd=cwd, env={**os.environ, **environment}, text=True, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT)
    if done.returncode != 0:
        sys.exit('build.py: %s failed with %d:\n%s' % (' '.join(command), done.returncode, done.stdout))


def copy(language, folder):
    os.makedirs(folder, exist_ok=True)
    for name in os.listdir(os.path.join(HERE, language)):
        shutil.copy(os.path.join(HERE, language, name), folder)


def newer(made, *sources):
    return os.path.exists(made) and all(os.path.getmtime(made) > os.path.getmtime(s) for s in sources)


def agent(language, folder):
    """The command of the agent in the same folder, once it is built."""
    if language == 'python':
        return build(language, folder)[:1] + ['-B', os.path.join(HERE, 'python', 'agent.py')]
    if language == 'protonj2':
        return build(language, folder)[:-1] + ['Agent']
    return {'cpp': [os.path.join(folder, 'agent')],
            'javascript': ['node', os.path.join(folder, 'agent.js')],
            'go': [os.path.join(folder, 'client'), 'agent']}[language]


def build(language, folder):
    """The command, as a list. Tests that run in parallel take turns."""
    os.makedirs(folder, exist_ok=True)
    with open(os.path.join(folder, 'build.lock'), 'w') as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        return build_alone(language, folder)


def build_alone(language, folder):
    program = os.path.join(folder, 'client')
    if language == 'c':
        # Debian has no development name for the library of the proactor.
        run('cc', '-O1', '-Wall', '-Wextra', '-Werror', '-o', program, os.path.join(HERE, 'c', 'client.c'),
            '-l:libqpid-proton-core.so.10', '-l:libqpid-proton-proactor.so.1')
        return [program]
    if language == 'cpp':
        for name in ('client', 'agent', 'listener'):
            source, made = os.path.join(HERE, 'cpp', name + '.cpp'), os.path.join(folder, name)
            if not newer(made, source):
                run('c++', '-O1', '-std=c++23', '-Wall', '-Wextra', '-o', made, source, '-lqpid-proton-cpp')
        return [program]
    if language in ('python', 'pyamqp', 'pika'):
        requirements = os.path.join(HERE, '../azure' if language == 'pyamqp' else language, 'requirements.txt')
        installed = os.path.join(folder, 'installed')
        if not newer(installed, requirements):  # pip compiles Proton-C, which is quicker without optimisation
            run(sys.executable, '-m', 'venv', folder)
            run(os.path.join(folder, 'bin', 'pip'), 'install', '--quiet', '-r', requirements, CFLAGS='-O0')
            shutil.copy(requirements, installed)
        if language == 'pika':  # Its tests run in this interpreter.
            return [os.path.join(folder, 'bin', 'python')]
        return [os.path.join(folder, 'bin', 'python'), os.path.join(HERE, language, 'client.py')]
    if language in ('protonj2', 'java', 'native_jms'):
        main = 'NativeAgent' if language == 'native_jms' else 'Transfer'
        names = os.listdir(os.path.join(HERE, language))
        if not newer(os.path.join(folder, main + '.class'), *(os.path.join(HERE, language, name) for name in names)):
            copy(language, folder)
            shutil.rmtree(os.path.join(folder, 'lib'), ignore_errors=True)
            run('mvn', '-B', '-q', 'org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies',
                '-DoutputDirectory=lib', cwd=folder)
            run('javac', '-cp', 'lib/*', *(name for name in names if name.endswith('.java')), cwd=folder)
        # Without the two permissions, the JVM writes warnings about Netty into the client's output.
        return ['java', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-Dslf4j.internal.verbosity=ERROR',
                '--sun-misc-unsafe-memory-access=allow', '--enable-native-access=ALL-UNNAMED',
                '-cp', '%s:%s/lib/*' % (folder, folder), main]
    if language == 'javascript':
        copy(language, folder)
        run('npm', 'ci', '--no-audit', '--no-fund', '--no-update-notifier', cwd=folder)
        return ['node', os.path.join(folder, 'client.js')]
    if language == 'go':
        copy('go', folder)
        run('go', 'build', '-o', 'client', '.', cwd=folder, GOFLAGS='-mod=readonly')
        return [program]
    if language == 'rust':
        program = os.path.join(folder, 'target', 'debug', 'client')
        if not shutil.which('cargo'):
            sys.exit('build.py: the Rust client needs cargo; install Rust 1.100 or later')
        run('cargo', 'build', '--locked', '--target-dir', os.path.join(folder, 'target'), cwd=os.path.join(HERE, 'rust'))
        return [program]
    sys.exit('build.py: no client in %s; there are %s' % (language, ', '.join(LANGUAGES)))


if __name__ == '__main__':
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    print('\n'.join(build(sys.argv[1], os.path.abspath(sys.argv[2]))))
