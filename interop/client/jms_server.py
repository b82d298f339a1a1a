#!/usr/bin/env python3
"""Runs JmsServer.java with Qpid JMS: jms_server.py BUILD_FOLDER URL QUEUE"""
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / 'node'))
import jms

if __name__ == '__main__':
    class_path = jms.build(Path(sys.argv[1]).resolve())
    sys.exit(subprocess.call(['java', *jms.QUICK_JVM, '-Dslf4j.internal.verbosity=ERROR', '-cp', class_path,
                              str(HERE / 'JmsServer.java'), *sys.argv[2:]]))
