#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""nfs.py PORT COUNT

Writes and removes COUNT new files of 1 KiB over NFS 4, as the client of a kernel does: create, write, commit, close.
The server exports /q. Prints lines of key=value, in microseconds per operation.
"""
import ctypes
import os
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(__file__), '..', 'mount'))
from nfs_client import call, connect

port, count = int(sys.argv[1]), int(sys.argv[2])


def write(path):
    file = ctypes.c_void_p()
    call('nfs_open2', path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o644, ctypes.byref(file))
    call('nfs_pwrite', file, ctypes.c_uint64(0), ctypes.c_uint64(1024), b'x' * 1024)
    call('nfs_fsync', file)
    call('nfs_close', file)


def measure(key, run):
    begin = time.monotonic()
    for i in range(count):
        run(b'/new-%d' % i)
    print(f'{key}={(time.monotonic() - begin) / count * 1e6:.1f}')


connect(port)
measure('create_us', write)
measure('unlink_us', lambda path: call('nfs_unlink', path))
