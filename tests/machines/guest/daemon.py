#!/usr/bin/python3 -S
# SPDX-License-Identifier: Apache-2.0
"""daemon.py PID-FILE LOG

Locks its pid file as cron does, and exits if the lock is taken. Then it becomes a server.py that appends to LOG.
"""
import fcntl
import os
import sys

log = os.open('/dev/ttyS1', os.O_WRONLY)
pid_file = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)
try:
    fcntl.flock(pid_file, fcntl.LOCK_EX | fcntl.LOCK_NB)
except BlockingIOError:
    os.write(log, b'daemon has found a running copy\n')
    sys.exit(1)
os.ftruncate(pid_file, 0)
os.write(pid_file, b'%d\n' % os.getpid())
os.write(log, b'daemon has its lock\n')
os.set_inheritable(pid_file, True)
os.dup2(os.open(sys.argv[2], os.O_WRONLY | os.O_CREAT | os.O_APPEND), 1)
os.execvp('server.py', ['server.py', 'daemon'])
