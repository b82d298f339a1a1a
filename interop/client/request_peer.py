#!/usr/bin/env python3
"""Runs another library's request-reply program: request_peer.py CLIENTS python|javascript|java ARGUMENT...

CLIENTS is the folder in which clients/build.py has built that language.
"""
import os
import sys
from pathlib import Path

SOURCES = Path(__file__).resolve().parents[1] / 'clients'


def main(clients: str, language: str, *arguments: str) -> None:
    built = Path(clients, language)
    command = {
        'python': [f'{built}/bin/python', '-B', f'{SOURCES}/python/request_reply.py'],
        'javascript': ['node', f'{built}/request_reply.js'],
        'java': ['java', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-Dslf4j.internal.verbosity=ERROR',
                 '-cp', f'{built}:{built}/lib/*', 'Requests'],
    }[language]
    os.execvp(command[0], [*command, *arguments])


if __name__ == '__main__':
    main(*sys.argv[1:])
