# SPDX-License-Identifier: Apache-2.0
"""bad_disk.py FOLDER KIND I TEXT FILE...: damages the first of these files of replica I that has the text, at that place.

`rot` flips a bit in the image of the replica's small disk, and leaves the page cache intact. The other kinds make reads fail
(tests/lib/bad_disk.bash).
"""
import fcntl
import os
import struct
import sys
from pathlib import Path

FIBMAP, FIGETBSZ = 1, 2
KINDS = {'unreadable': 1, 'unreadable-once': 2, 'early-end': 3}


def ask(file, request, number=0):
    return struct.unpack('i', fcntl.ioctl(file, request, struct.pack('i', number)))[0]


def rot(folder, i, file, at):
    os.fsync(file.fileno())
    size = ask(file, FIGETBSZ)
    block = ask(file, FIBMAP, at // size)
    assert block != 0, 'the place is a hole'
    with open(folder / f'image{i}', 'r+b') as image:
        image.seek(block * size + at % size)
        image.write(bytes([os.pread(file.fileno(), 1, at)[0] ^ 4]))


def fail_reads(folder, i, file, at, kind):
    inode = os.fstat(file.fileno()).st_ino
    # A second name keeps a new file from getting this inode.
    kept = Path(file.name.split('/data/')[0]) / f'kept-{inode}'
    if not kept.exists():
        os.link(file.name, kept)
    with open(folder / f'{i}/sector', 'r+b') as sector:
        sector.write(struct.pack('3l', inode, at - at % 4096, KINDS[kind]))


def damage(folder, kind, i, file, at):
    if kind == 'rot':
        rot(folder, i, file, at)
    else:
        fail_reads(folder, i, file, at, kind)


def main(folder, kind, i, text, *names):
    for name in names:
        with open(name, 'rb') as file:
            if (at := file.read().find(text.encode())) >= 0:
                return damage(Path(folder), kind, i, file, at)
    sys.exit(f'no file has {text}')


if __name__ == '__main__':
    main(*sys.argv[1:])
