# SPDX-License-Identifier: Apache-2.0
"""The scenarios that known_faults.bats runs as `known_faults.py NAME [ARGUMENT]...`. B is behind valve.py."""
import ctypes
import mmap
import os
import signal
import sys

from mounts import B, fork, write

PAGE = mmap.PAGESIZE


def map_appended_bytes():
    def map_and_append(is_synced):
        reader = os.open(f'{B}/log', os.O_RDONLY)
        call = ctypes.CDLL(None).mmap  # Python's own mmap would ask for the length.
        call.restype = ctypes.c_void_p
        pages = call(None, 2 * PAGE, mmap.PROT_READ, mmap.MAP_SHARED, reader, ctypes.c_long(0))
        write(f'{B}/log', 'rewritten')
        write(f'{B}/log', 'in place', 'a')
        assert os.read(reader, PAGE) == b'rewrittenin place'
        log = os.open(f'{B}/log', os.O_WRONLY | os.O_APPEND)
        os.write(log, b'a' * PAGE)
        if is_synced:
            os.fsync(log)
        assert ctypes.string_at(pages + PAGE, 1) == b'a'

    def exit_code(is_synced):
        write(f'{B}/log', 'first')
        return os.waitstatus_to_exitcode(os.waitpid(fork(map_and_append, is_synced), 0)[1])

    assert exit_code(True) == 0
    codes = {exit_code(False) for _ in range(5)}  # On a busy machine, the publish can come first.
    assert -signal.SIGBUS not in codes, 'SIGBUS in bytes that this host has appended'
    assert codes == {0}


if __name__ == '__main__':
    globals()[sys.argv[1]](*sys.argv[2:])
