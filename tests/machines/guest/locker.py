#!/usr/bin/python3 -S
# SPDX-License-Identifier: Apache-2.0
"""locker.py descriptor|sqlite FILE [NAME]

Stores a number every other second under a lock of its own, which makes no job, and logs as server.py does. Without a name, it
prints the numbers that the file has.
"""
import fcntl
import os
import sys

from server import serve


def descriptor(path, name=None):
    if name is None:
        with open(path) as file:
            print(file.read(), end='')
        return
    file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_SYNC)
    fcntl.lockf(file, fcntl.LOCK_EX)
    serve(name, lambda number: os.write(file, b'%d\n' % number), seconds=2)


def sqlite(path, name=None):
    import sqlite3  # It takes seconds to load.
    database = sqlite3.connect(path, isolation_level=None, timeout=60)
    if name is None:
        assert database.execute('pragma integrity_check').fetchall() == [('ok',)]
        for number, in database.execute('select number from numbers'):
            print(number)
        return
    # In this mode, a connection keeps a lock and a shared mapping between its transactions.
    assert database.execute('pragma journal_mode = wal').fetchall() == [('wal',)]
    database.execute('create table numbers (number)')
    serve(name, lambda number: database.execute('insert into numbers values (?)', [number]), sqlite3.Error, seconds=2)


{'descriptor': descriptor, 'sqlite': sqlite}[sys.argv[1]](*sys.argv[2:])
