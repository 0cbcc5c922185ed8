# SPDX-License-Identifier: Apache-2.0
"""
wal.py SECONDS PROCESSES: SQLite in WAL mode on two mounts. It keeps its index of the log in a shared
mapping and trusts locks to bring it up to date. Processes of both hosts insert rows; each that was committed
must be there at the end, on both hosts, and every reader sees all rows that were committed before it began.
"""
import sqlite3

from mounts import *

SECONDS, PROCESSES = float(ARGS[0]), int(ARGS[1])
# The number of rows that each process has committed.
COUNTS = mmap.mmap(-1, 8 * (PROCESSES * 2))


def connect(directory):
    return sqlite3.connect(f'{directory}/db', timeout=60, isolation_level=None)


def committed():
    return sum(struct.unpack(f'={PROCESSES * 2}q', COUNTS[:]))


def work(number):
    base = connect((A, B)[number % 2])
    base.execute('PRAGMA wal_autocheckpoint = 20')
    end, count = time.monotonic() + SECONDS, 0
    while time.monotonic() < end:
        base.execute('BEGIN IMMEDIATE')
        base.execute('INSERT INTO t VALUES (?, ?, ?)', (number, count, 'x' * (count % 3000)))
        base.execute('COMMIT')
        count += 1
        struct.pack_into('=q', COUNTS, 8 * number, count)
        before = committed()
        found = base.execute('SELECT count(*) FROM t').fetchone()[0]
        assert found >= before, f'process {number} sees {found} rows of {before}'
    base.close()


base = connect(A)
assert base.execute('PRAGMA journal_mode = WAL').fetchone() == ('wal',)
base.execute('CREATE TABLE t (process INTEGER, row INTEGER, text TEXT)')
base.close()
sync(B)
join(*[fork(work, number) for number in range(PROCESSES * 2)])
for mount in A, B:
    sync(mount)
    base = connect(mount)
    assert base.execute('SELECT count(*) FROM t').fetchone() == (committed(),), mount
    assert base.execute('PRAGMA integrity_check').fetchone() == ('ok',), mount
    base.close()
