# SPDX-License-Identifier: Apache-2.0
"""export.py PORT THERE SERVER

A client of the NFS server at this port, which exports the tree as /q. THERE is the same tree at another host.
SERVER is the process of the exported mount; it is killed meanwhile.
"""
import ctypes

from mounts import *
from nfs_client import call, connect, lib, nfs

port, there, server = sys.argv[1], sys.argv[2], int(sys.argv[3])
LOCK, UNLOCK = 1, 2  # enum nfs4_lock_op of libnfs: F_TLOCK, F_ULOCK
LEN = ctypes.c_uint64(10)


def opened(path, flags):
    file = ctypes.c_void_p()
    call('nfs_open', path, flags, ctypes.byref(file))
    return file


def text(file):
    room = ctypes.create_string_buffer(100)
    size = call('nfs_pread', file, ctypes.c_uint64(0), ctypes.c_uint64(100), room)
    return room.raw[:size]


connect(port)
file = ctypes.c_void_p()
call('nfs_open2', b'/new', os.O_RDWR | os.O_CREAT, 0o666, ctypes.byref(file))
call('nfs_pwrite', file, ctypes.c_uint64(0), ctypes.c_uint64(4), b'text')
call('nfs_close', file)
call('nfs_rename', b'/new', b'/f')
sync(there)
with open(f'{there}/f', 'r+', encoding='utf-8') as other:
    assert other.read() == 'text'
    file = opened(b'/f', os.O_RDWR)
    call('nfs_lockf', file, LOCK, LEN)
    fails(EAGAIN, fcntl.lockf, other, LOCK_EX | LOCK_NB)
    call('nfs_lockf', file, UNLOCK, LEN)
    fcntl.lockf(other, fcntl.LOCK_EX)
    other.write(' of another host')
    other.flush()
    os.fsync(other.fileno())
    os.kill(server, 9)
    assert text(file) == b'text of another host', text(file)
    assert lib.nfs_lockf(nfs, file, LOCK, LEN) < 0, 'both have the lock'
