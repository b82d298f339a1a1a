#!/usr/bin/env python3
"""Runs the probe guide's recipe for CI as printed, twice in one folder: ci_recipe_test.py SLUICE BROKER_J_URL"""
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import unittest
from xml.etree import ElementTree

SLUICE, URL = sys.argv[1:]
GUIDE = pathlib.Path(__file__).resolve().parents[2] / 'docs' / 'guides' / 'probe.md'


class Recipe(unittest.TestCase):
    def test_an_unchanged_broker_passes_twice_with_the_same_tests(self):
        recipe = re.search(r'## Use in CI\n.*?```sh\n(.*?)```', GUIDE.read_text(encoding='utf-8'), re.S)[1]
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        path = f'{pathlib.Path(SLUICE).resolve().parent}{os.pathsep}{os.environ["PATH"]}'
        names = []
        for _ in range(2):
            subprocess.run(['sh', '-ec', recipe], cwd=folder, env=os.environ | {'PATH': path, 'BROKER_URL': URL}, check=True)
            report = ElementTree.parse(folder / 'probe.xml')
            self.assertEqual(report.findall('.//failure') + report.findall('.//error'), [])
            self.assertTrue(report.findall('.//skipped'), 'no known failure occurred')
            names.append([case.get('name') for case in report.iter('testcase')])
        self.assertEqual(*names)


if __name__ == '__main__':
    unittest.main(argv=sys.argv[:1])
