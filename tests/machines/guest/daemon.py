#!/usr/bin/python3 -S
# SPDX-License-Identifier: Apache-2.0
"""daemon.py NAME PID-FILE LOG

Locks its pid file as cron does, and exits if the lock is taken. Then it becomes a server.py that appends to LOG.
"""
import fcntl
import os
import sys

name, pid_path, output_path = sys.argv[1:]
log = os.open('/dev/ttyS1', os.O_WRONLY)
pid_file = os.open(pid_path, os.O_RDWR | os.O_CREAT)
try:
    fcntl.flock(pid_file, fcntl.LOCK_EX | fcntl.LOCK_NB)
except BlockingIOError:
    os.write(log, f'{name} has found a running copy\n'.encode())
    sys.exit(1)
os.ftruncate(pid_file, 0)
os.write(pid_file, b'%d\n' % os.getpid())
os.write(log, f'{name} has its lock\n'.encode())
os.set_inheritable(pid_file, True)
os.dup2(os.open(output_path, os.O_WRONLY | os.O_CREAT | os.O_APPEND), 1)
os.execvp('server.py', ['server.py', name])
