"""scripts/packages.sh on made-up systems, whose PATH has only stand-ins and a few text tools."""
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
APT_CACHE = '''case $1 in
    pkgnames) printf '%s\\n' $OFFERED ;;
    depends)  printf '  Depends: %s\\n' $DEFAULTS ;;
    policy)   case " $OFFERED " in *" $2 "*) echo '  Candidate: 1.0' ;; esac ;;
esac'''
APT = {'apt-cache': APT_CACHE, 'apt-get': 'echo "apt-get $*"', 'dpkg-query': 'exit 1', 'id': 'echo 0'}


def run(command, programs, **variables):
    with tempfile.TemporaryDirectory() as folder:
        for name in ('bash', 'dirname', 'env', 'grep', 'nproc', 'sed', 'sort'):
            Path(folder, name).symlink_to(shutil.which(name))
        for name, text in programs.items():
            Path(folder, name).write_text(f'#!/bin/sh\n{text}\n')
            Path(folder, name).chmod(0o755)
        script = f'say() {{ echo "$*"; }}; die() {{ echo "$*"; exit 1; }}; source scripts/packages.sh; {command}'
        return subprocess.run(['bash', '-euo', 'pipefail', '-c', script], cwd=ROOT, env={'PATH': folder, **variables},
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)


def chosen(offered, defaults):
    return run('package_for boost; package_for jdk', APT, OFFERED=offered, DEFAULTS=defaults).stdout.split()


class Packages(unittest.TestCase):
    OFFERED = ('libboost1.74-dev libboost1.88-dev libboost1.81-dev '
               'openjdk-17-jdk-headless openjdk-27-jdk-headless openjdk-25-jdk-headless')

    def test_recent_defaults_are_used(self):
        defaults = 'libboost1.88-dev openjdk-27-jdk-headless'
        self.assertEqual(chosen(self.OFFERED, defaults), defaults.split())

    def test_old_defaults_give_way_to_the_lowest_suitable_version(self):
        self.assertEqual(chosen(self.OFFERED, 'libboost1.74-dev openjdk-17-jdk-headless'),
                         ['libboost1.81-dev', 'openjdk-25-jdk-headless'])

    def test_nothing_is_installed_if_a_requirement_is_not_offered(self):
        done = run('need make boost', APT, OFFERED='make libboost1.74-dev')
        self.assertEqual(done.returncode, 1)
        self.assertIn('Boost 1.81 or later', done.stdout)
        self.assertNotIn('apt-get install', done.stdout)

    def test_an_optional_package_need_not_be_offered(self):
        done = run('need make chromium', {**APT, 'make': ''}, OFFERED='make')
        self.assertEqual(done.returncode, 0)
        self.assertRegex(done.stdout, r'(?s)apt-get install .* make\n.*skipped:\n  chromium\n')

    def test_without_root_only_unusable_requirements_stop_the_build(self):
        programs = {**APT, 'id': 'echo 1000', 'ninja': ''}
        self.assertEqual(run('need ninja-build ccache', programs, OFFERED='ninja-build ccache').returncode, 0)
        self.assertIn('Boost 1.81 or later', run('need boost', programs).stdout)

    def test_a_failed_installation_matters_only_for_what_is_required(self):
        for name, status in ('ccache', 0), ('make', 1):
            self.assertEqual(run(f'need {name}', {**APT, 'apt-get': 'exit 100'}, OFFERED=name).returncode, status)

    def test_no_package_is_removed(self):
        self.assertIn('--no-remove', run('need make', APT, OFFERED='make').stdout)

    def test_an_optional_package_that_is_not_offered_needs_no_update(self):
        self.assertNotIn('apt-get', run('need chromium', APT, OFFERED='libboost-dev').stdout)

    def test_a_compiler_that_is_too_old_after_the_installation_is_named(self):
        done = run('need g++', {**APT, 'g++': 'echo 15'}, OFFERED='g++')
        self.assertEqual(done.returncode, 1)
        self.assertIn('g++ 16 or later', done.stdout)

    def test_an_old_toolchain_is_named_and_not_installed_again(self):
        for name, program, old, new, text in (('maven', 'mvn', 'Apache Maven 3.8.7', 'Apache Maven 3.10.3', 'Maven 3.10'),
                                              ('golang-go', 'go', 'go version go1.19.8', 'go version go1.27.5', 'Go 1.27'),
                                              ('nodejs', 'node', 'v18.20.4', 'v26.1.0', 'Node.js 26'),
                                              ('cmake', 'cmake', 'cmake version 3.25.1', 'cmake version 4.4.0', 'CMake 4.4'),
                                              ('python3', 'python3', 'Python 3.11.2', 'Python 3.15.0', 'Python 3.15'),
                                              ('g++', 'g++', '12', '16.2.0', 'g++ 16')):
            done = run(f'need {name}', {**APT, program: f'echo {old}'}, OFFERED=name, DEFAULTS='g++-12')
            self.assertEqual(done.returncode, 1)
            self.assertIn(f'{text} or later', done.stdout)
            self.assertNotIn('apt-get install', done.stdout)
            self.assertEqual(run(f'need {name}', {**APT, program: f'echo {new}'}).returncode, 0)

    def test_nothing_is_installed_if_java_home_would_hide_it(self):
        done = run('need make jdk', APT, OFFERED=f'make {self.OFFERED}', JAVA_HOME='/missing')
        self.assertEqual(done.returncode, 1)
        self.assertIn('JAVA_HOME', done.stdout)
        self.assertNotIn('apt-get install', done.stdout)

    def test_nothing_is_installed_if_the_offered_compiler_is_too_old(self):
        done = run('need make g++', APT, OFFERED='make g++', DEFAULTS='g++-15')
        self.assertEqual(done.returncode, 1)
        self.assertIn('g++ 16 or later', done.stdout)
        self.assertNotIn('apt-get install', done.stdout)
        self.assertIn('apt-get install', run('need g++', APT, OFFERED='g++', DEFAULTS='g++-16').stdout)

    def test_without_apt_everything_missing_is_named_before_the_build(self):
        done = run('./dev test all', {'cmake': 'echo cmake version 3.25.1', 'ninja': '', 'javac': 'echo javac 11.0.2'})
        self.assertEqual(done.returncode, 1)
        for name in ('CMake 4.4', 'g++ 16', 'Boost 1.81', 'JDK, 25', 'librapidcheck-dev', 'Go 1.27', 'Python 3.15'):
            self.assertIn(name, done.stdout)
        self.assertNotRegex(done.stdout, 'ninja|build release')

    def test_the_demo_needs_nothing_of_the_command_or_the_tests(self):
        output = run('./dev demo', {}).stdout
        self.assertIn('libcli11-dev', output)
        self.assertNotRegex(output, 'pcap|redis|zlib|Python|JDK|clang')

    def test_one_broker_needs_no_browser_benchmark_or_other_server(self):
        output = run('./dev interop broker-j', {}).stdout
        self.assertIn('JDK', output)
        self.assertNotRegex(output, '(?i)chromium|golang|rabbitmq|redis|benchmark|clang|doxygen')

    def test_the_engines_properties_need_no_network_library(self):
        for folder in 'engine', 'proptests/engine/':
            output = run(f'./dev proptest --cases 5 {folder}', {}).stdout
            self.assertIn('librapidcheck-dev', output)
            self.assertNotRegex(output, 'Boost|ssl|redis|JDK|proton')

    def test_bad_arguments_are_refused_before_anything_is_installed(self):
        for arguments, cause in (('interop brokerj', "no broker 'brokerj'"), ('interop artemis activemq', 'one broker'),
                                 ('interop --version=9.2.0', 'needs an external broker'),
                                 ('interop artemis --verbose', 'no option'), ('proptest engine codec', 'one folder')):
            done = run(f'./dev {arguments}', APT)
            self.assertEqual(done.returncode, 1)
            self.assertIn(cause, done.stdout)
            self.assertNotIn('apt-get', done.stdout)
