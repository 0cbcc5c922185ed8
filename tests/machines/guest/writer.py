#!/usr/bin/python3 -S
# SPDX-License-Identifier: Apache-2.0
"""writer.py DIRECTORY

Writes in three ways at once, without a rest, and logs `stored WAY NUMBER` after each write that was acknowledged.
"""
import itertools
import os
import sys
import threading


def write_and_sync(path, flags, number):
    file = os.open(path, os.O_WRONLY | os.O_CREAT | flags)
    try:
        os.write(file, b'%d\n' % number)
        os.fsync(file)
    finally:
        os.close(file)


def append(number):
    write_and_sync('append/log', os.O_APPEND, number)


def mkdir(number):
    os.mkdir(f'mkdir/{number}')


def rename(number):
    write_and_sync('rename/.new', os.O_TRUNC, number)
    os.rename('rename/.new', f'rename/{number}')


def repeat(way):
    for number in itertools.count(1):
        try:
            way(number)
            os.write(log, f'stored {way.__name__} {number}\n'.encode())
        except OSError:
            threading.Event().wait(1)  # pace: a long outage refuses each write at once


log = os.open('/dev/ttyS1', os.O_WRONLY)
os.chdir(sys.argv[1])
for way in append, mkdir, rename:
    os.mkdir(way.__name__)
    threading.Thread(target=repeat, args=[way]).start()
