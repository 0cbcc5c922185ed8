#!/usr/bin/python3 -S
# SPDX-License-Identifier: Apache-2.0
"""halt_install.py PID DIRECTORY

Stops the agent PID when it has replaced a third of the directory's files, and logs how many it has replaced.
"""
import os
import signal
import sys
import time


def files():
    return {(entry.name, entry.inode()) for entry in os.scandir(sys.argv[2]) if not entry.name.startswith('.')}


log = os.open('/dev/ttyS1', os.O_WRONLY)
os.nice(-20)
before = files()
os.write(log, b'watching\n')
while len(files() - before) < len(before) / 3:
    time.sleep(0.02)  # poll
os.kill(int(sys.argv[1]), signal.SIGSTOP)
os.write(log, b'replaced %d\n' % len(files() - before))
