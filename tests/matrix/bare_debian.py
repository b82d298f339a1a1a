"""A minimal Debian from debootstrap, in which an ordinary user with sudo runs commands in a copy of the project."""
import os
import subprocess
from pathlib import Path

from toolchains import CACHE, JOBS, run

AS_ROOT = [] if os.geteuid() == 0 else ['sudo']
BUNDLE = '/etc/ssl/certs/ca-certificates.crt'
# The mounts and processes live in namespaces, so they end with the command. A chroot forbids user namespaces,
# hence pivot_root. The shell stays process 1 and reaps orphans.
ENTER = '''mount --bind "$1" "$1"; cd "$1"
mount -t proc proc proc; mount --rbind /dev dev; mount --rbind /sys sys; mount --bind "$2" var/cache/ccache
pivot_root . mnt; cd /; umount -l /mnt; shift 2
"$@"; exit'''


class BareDebian:
    def __init__(self, suite: str) -> None:
        self.suite = suite
        self.root = CACHE / suite
        self.compiler_cache = CACHE / f'{suite}-ccache'  # all that is kept from an earlier run

    def install(self) -> None:
        self.compiler_cache.mkdir(parents=True, exist_ok=True)
        run(*AS_ROOT, 'rm', '-rf', '--one-file-system', self.root)
        run(*AS_ROOT, 'debootstrap', '--variant=minbase', '--include=sudo,ca-certificates', self.suite, self.root)
        self.prepare()

    def prepare(self) -> None:
        run(*AS_ROOT, 'mkdir', self.root / 'var/cache/ccache')
        # Downloads use the host's network, and so need its names and certificate authorities.
        run(*AS_ROOT, 'cp', '-rL', '--parents', '/etc/hosts', '/usr/local/share/ca-certificates', self.root)
        subprocess.run(self.command('''update-ca-certificates
            printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d
            useradd -m user; chown user /var/cache/ccache
            printf 'Defaults !fqdn\\nuser ALL=(ALL) NOPASSWD: ALL\\n' >/etc/sudoers.d/user''', 'root'), check=True)

    def copy(self, project: Path) -> None:
        """The files that git does not ignore, committed or not, and the history."""
        names = subprocess.check_output(['git', 'ls-files', '-z', '-co', '--exclude-standard'], cwd=project)
        archive = subprocess.check_output(['tar', '-c', '--ignore-failed-read', '--null', '-T-', '.git'],
                                          input=names, cwd=project)
        subprocess.run(self.command('mkdir -p ~/sluice; tar -xC ~/sluice'), input=archive, check=True)

    def command(self, script: str, user: str = 'user') -> list[str]:
        variables = ['LANG=C.UTF-8', f'SLUICE_JOBS={JOBS}', 'CCACHE_DIR=/var/cache/ccache', f'PIP_CERT={BUNDLE}',
                     f'NODE_EXTRA_CA_CERTS={BUNDLE}']
        return [*AS_ROOT, 'unshare', '--mount', '--pid', '--kill-child', 'bash', '-ec', ENTER, 'enter', str(self.root),
                str(self.compiler_cache), 'setpriv', f'--reuid={user}', f'--regid={user}', '--init-groups',
                '--reset-env', 'env', *variables, 'bash', '-ec', script]

    def run(self, script: str) -> None:
        subprocess.run(self.command(f'cd ~/sluice; {script}'), stdin=subprocess.DEVNULL, check=True)

    def output(self, script: str) -> str:
        return subprocess.check_output(self.command(script), stdin=subprocess.DEVNULL, text=True).strip()
