"""The frozen programs: the released examples that frozen.txt lists, and the files of examples/promises/."""
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
FIRST_RELEASE = '2d71830'


@dataclass(frozen=True)
class Released:
    """A file of examples/ as it was in a commit."""
    commit: str
    path: PurePosixPath

    @property
    def stem(self) -> str:
        return self.path.stem

    @property
    def program(self) -> str:
        """Such as 272a66e.hello. The names of the first release have no commit."""
        name = '.'.join(self.path.with_suffix('').parts)
        return name if self.commit == FIRST_RELEASE else f'{self.commit}.{name}'

    def read_bytes(self) -> bytes:
        return subprocess.check_output(['git', '-C', ROOT, 'cat-file', 'blob', f'{self.commit}:examples/{self.path}'])

    def is_unchanged(self) -> bool:
        today = ROOT / 'examples' / self.path
        return today.exists() and today.read_bytes() == self.read_bytes()


def released_files() -> list[Released]:
    rows = (line.split() for line in (HERE / 'frozen.txt').read_text().splitlines() if not line.startswith('#'))
    return [Released(commit, PurePosixPath(path)) for commit, path in rows]


def plugin_files() -> list[Released]:
    return [file for file in released_files() if file.path.parts[0] == 'plugin']


def programs() -> dict[str, Released | Path]:
    """The source of each program, by name. The plugin is not among them."""
    plugin = plugin_files()
    found: dict[str, Released | Path] = {file.program: file for file in released_files() if file not in plugin}
    found |= {f'promises.{path.stem}': path for path in HERE.glob('examples/promises/*.cpp')}
    return dict(sorted(found.items()))


def require_history() -> None:
    """Ends the test as skipped in a source archive or a shallow clone."""
    for commit in sorted({file.commit for file in released_files()}):
        has_commit = ['git', '-C', str(ROOT), 'cat-file', '-e', f'{commit}^{{commit}}']
        if not shutil.which('git') or subprocess.run(has_commit, capture_output=True, check=False).returncode != 0:
            print(f'skipped: the frozen examples need git and commit {commit}; in a shallow clone, run git fetch --unshallow')
            sys.exit(77)
