"""The interop test of the testing guide, as it is printed there. Usage: recipe.py SLUICE [TEST...], beside Broker-J"""

import re
import shlex
import sys
import uuid

from ci import ROOT, ScriptTest
from traffic import run_tests

RACING_CLIENT = f'''
import sys, uuid
sys.path.insert(0, {str(ROOT / 'interop/probe')!r})
from racing_client import Client
Client(int(sys.argv[1].rpartition(':')[2]), True, f'test.{{uuid.uuid4()}}').run(2)
'''
RACES_MAX = 40


class Recipe(ScriptTest):
    def setUp(self):
        super().setUp()
        for name, target in ('interop', ROOT / 'interop'), ('examples', ROOT / 'examples'), ('build/library/tools/sluice', self.sluice):
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).symlink_to(target)
        guide = (ROOT / 'docs/guides/testing.md').read_text('utf-8')
        self.recipe = re.search(r'## Your client against Broker-J\n.*?```sh\n(.*?)```', guide, re.DOTALL)[1]

    def run_recipe(self, *program):
        return self.status_of('sh', '-c', self.recipe.replace('PROGRAM', shlex.join(program)))

    def test_a_correct_client_with_large_messages_passes(self):
        queue = f'"$0/test.{uuid.uuid4()}"'
        # Depending on timing, Broker-J exceeds this receiver's session window.
        client = f'''"$SLUICE" send {queue} --size 200k --count 20
                     "$SLUICE" send {queue} --size 3M
                     "$SLUICE" recv {queue} --count 21 --format json >/dev/null'''
        self.assertEqual(self.run_recipe('sh', '-ec', client), 0)
        self.assertLessEqual(set(self.not_passed()), {'stalls'})  # which a busy machine can cause

    def test_the_racing_client_fails(self):
        # The race can need several runs, so they use the broker that is already running.
        self.recipe = self.recipe.replace('interop/with-broker broker-j --', '')
        statuses = (self.run_recipe(sys.executable, '-Bc', RACING_CLIENT) for _ in range(RACES_MAX))
        self.assertEqual(next(filter(None, statuses), 0), 1)
        self.assertEqual(self.not_passed()['conformance'], 'failure')
        self.assertRegex(''.join(self.suite[0].itertext()), 'client->server.*next-outgoing-id')


if __name__ == '__main__':
    sys.exit(run_tests())
