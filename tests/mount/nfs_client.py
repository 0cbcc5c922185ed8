# SPDX-License-Identifier: Apache-2.0
"""A client of the NFS server that exports the tree as /q at a port of this host: connect(), then call() for functions
of libnfs.
"""
import ctypes

lib = ctypes.CDLL('libnfs.so')
lib.nfs_init_context.restype = ctypes.c_void_p
lib.nfs_parse_url_dir.restype = ctypes.c_void_p
lib.nfs_get_error.restype = ctypes.c_char_p
nfs = ctypes.c_void_p(lib.nfs_init_context())


def call(name, *arguments):
    result = getattr(lib, name)(nfs, *arguments)
    assert result >= 0, (name, lib.nfs_get_error(nfs))
    return result


def connect(port):
    assert lib.nfs_parse_url_dir(nfs, f'nfs://127.0.0.1/q?version=4&nfsport={port}'.encode())
    call('nfs_mount', b'127.0.0.1', b'/q')
