# SPDX-License-Identifier: Apache-2.0
"""The scenarios that known_faults.bats runs as `known_faults.py NAME [ARGUMENT]...`. B is behind valve.py."""
import ctypes
import mmap
import os
import signal
import sys

from mounts import A, B, exchange, fork, join, libc, read, sync, wait_until, write
from paths import deaf, has_f, make_dirs, start_blocked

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


def crash_while_waiting(server_of_a, server_of_b):
    """A listing holds the lock of `live` without a request to B: its buffer is a page that the stopped A must supply."""
    def list_into_page():
        libc('getdents64', directory, ctypes.byref(ctypes.c_char.from_buffer(page)), PAGE)

    make_dirs('live', 'next')
    write(f'{A}/page', bytes(PAGE))
    file = os.open(f'{A}/page', os.O_RDONLY)
    page = mmap.mmap(file, PAGE, mmap.MAP_PRIVATE)
    directory = os.open(f'{B}/live', os.O_RDONLY)
    for _ in range(2):
        os.listdir(f'{B}/live')
    try:
        with deaf():
            exchange(f'{A}/live', f'{A}/next')
            os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
            os.kill(int(server_of_a), signal.SIGSTOP)
            listing = fork(list_into_page)
            wait_until(lambda: b') D' in read(f'/proc/{listing}/stat'))
            result = start_blocked(os.unlink, f'{B}/live/f')
        os.kill(int(server_of_b), signal.SIGKILL)
        wait_until(lambda: not os.path.exists(f'/proc/{server_of_b}'))
    finally:
        os.kill(int(server_of_a), signal.SIGCONT)
    join(listing)
    assert result() == 0
    sync(B)
    assert has_f('live', 'next') == [False, True], 'the unlink reached the replaced directory'


if __name__ == '__main__':
    globals()[sys.argv[1]](*sys.argv[2:])
