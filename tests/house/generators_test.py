"""generators.py notices each kind of gap in a copy of the project."""
import pathlib
import shutil
import tempfile
import unittest

import generators

ROOT = pathlib.Path(__file__).resolve().parents[2]


class Gaps(unittest.TestCase):
    def faults_after(self, file, old, new):
        copy = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for folder in 'include/sluice/engine', 'proptests':
            shutil.copytree(ROOT / folder, copy / folder)
        (copy / file).write_text((ROOT / file).read_text('utf-8').replace(old, new), 'utf-8')
        return [fault.partition(';')[0] for fault in generators.faults(copy)]

    def test_a_new_option(self):
        start = 'struct link_options {'
        for member in 'bool fresh = false;', 'std::function<void(int)> fresh{};', 'int fresh;', 'bytes fresh = {};':
            self.assertEqual(self.faults_after('include/sluice/engine/options.hpp', start, start + member),
                             ['link_options::fresh is not listed'])

    def test_a_renamed_command(self):
        self.assertEqual(self.faults_after('include/sluice/engine/receiver.hpp', 'void stop_drain();',
                                           'void fresh(bytes b = {}) { other(); } int getter() const;'),
                         ['receiver::fresh is not listed', 'receiver::stop_drain does not exist'])

    def test_a_generator_that_stops_drawing_an_option(self):
        self.assertEqual(self.faults_after('proptests/support/tuning.hpp', 'o.policy', 'o.other'),
                         ['support/tuning.hpp does not use session_options::policy'])
