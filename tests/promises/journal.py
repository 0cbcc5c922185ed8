# SPDX-License-Identifier: Apache-2.0
"""The operations and troubles of the current round, in one file that all processes append to."""
import os
import time

PATH = f'{os.environ["T"]}/journal'
FD = os.open(PATH, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
START = time.monotonic()


def note(author, text):
    os.write(FD, f'{time.monotonic() - START:9.3f} {author}: {text}\n'.encode())


def begin(title):
    os.ftruncate(FD, 0)
    note('test', title)


def last_lines(author='', count=15):
    """Returns the last lines of the authors whose names begin like this, mixed with the last troubles."""
    with open(PATH) as file:
        lines = file.read().splitlines()
    troubles = [line for line in lines if line.split()[1] in ('trouble:', 'scene:')]
    own = [line for line in lines if line.split()[1].startswith(author)]
    return '\n'.join(sorted({*troubles[-count:], *own[-count:]}))
