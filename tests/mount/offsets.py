# SPDX-License-Identifier: Apache-2.0
"""Scenarios of offsets.bats. SEED chooses the run; with SOAK it is random."""
import ctypes
import os
import signal
import struct
from random import Random

from mounts import A, ARGS, B, T, libc, read, sync, wait_until, write

SEED = int(os.environ.get('SEED', Random().randrange(1 << 30) if os.environ.get('SOAK') else 1))
INT32_MAX = 2**31 - 1
# The cookies of each two of these names agree in their upper half.
COLLIDING = [f'n{number}' for number in (
    6848, 16623, 8846, 24466, 17061, 34178, 40057, 66615, 37367, 81128, 53675, 91763, 76913, 95370, 95719, 116767,
    66355, 120138, 3776, 120457, 37450, 132256, 42945, 143289, 23712, 148429, 113835, 154641, 170850, 178843)]


def fill(directory, names):
    """Makes empty files, many in one commit."""
    os.makedirs(f'{A}/{directory}', exist_ok=True)
    for first in range(0, len(names), 100):
        write(f'{A}/.quorumfs/ctl', ''.join(f'create /{directory}/{name}\n' for name in names[first:first + 100]))
    sync(A, B)


def read_some(fd, size):
    """Returns the name, the offset and the inode number of each entry of one getdents64."""
    buffer = ctypes.create_string_buffer(size)
    length = libc('getdents64', fd, buffer, size)
    data, entries = buffer.raw[:length], []
    while data:
        ino, offset, length = struct.unpack_from('QqH', data)
        entries.append((data[19:length].split(b'\0')[0].decode(), offset, ino))
        data = data[length:]
    return entries


def read_all(path):
    fd, entries = os.open(path, os.O_RDONLY), []
    while more := read_some(fd, 32768):
        entries += more
    os.close(fd)
    return entries


def short():
    """A 32-bit program without large-file support fails at the first larger offset or inode number."""
    for count in 0, 1, 30, 1500:
        fill(count, [f'file-{number}' for number in range(count)])
        for _ in 'from the mount', 'from the kernel':
            entries = read_all(f'{B}/{count}')
            assert len(entries) == count + 2
            assert all(offset <= INT32_MAX and ino <= INT32_MAX for _, offset, ino in entries)


def disturbed_listing(mount, directory, names):
    """Lists with random buffers. Meanwhile it seeks back, removes and adds names, and lets another reader list."""
    fd = os.open(f'{mount}/{directory}', os.O_RDONLY)
    found, present, has_changes = [], set(names), chance.random() < 0.7
    while more := read_some(fd, chance.choice([32, 32, 64, 200, 4096])):
        found += more
        step = chance.random()
        if step < 0.2:
            del found[len(found) - chance.randrange(min(len(found), 30)):]
            os.lseek(fd, found[-1][1], os.SEEK_SET)
        elif step < 0.5 and has_changes:
            name = chance.choice([more[-1][0], chance.choice(COLLIDING), chance.choice(names)])
            if name in present:
                present.remove(name)
                os.unlink(f'{chance.choice([A, mount])}/{directory}/{name}')
                sync(mount)
        elif step < 0.55 and has_changes:
            os.mknod(f'{A}/{directory}/a{chance.getrandbits(36)}')  # The name must fit the smallest buffer.
        elif step > 0.97:
            read_all(f'{mount}/{directory}')
    os.close(fd)
    listed = [name for name, _, _ in found]
    assert len(listed) == len(set(listed)), 'a name is repeated'
    assert not present - set(listed), f'skipped: {present - set(listed)}'
    fill(directory, sorted(set(names) - present))


def disturbed(rounds, *mounts):
    for directory, others in ('few', 0), ('many', 1200):
        names = COLLIDING + [f'm{number}' for number in range(others)]
        fill(directory, names)
        assert sum(offset > INT32_MAX for _, offset, _ in read_all(f'{B}/{directory}')) == len(COLLIDING) // 2
        for mount in mounts * int(rounds):
            sync(mount)
            disturbed_listing(mount, directory, names)


def reload(holder):
    """$T/c is reloaded while many listings are under way, one of them after each colliding name."""
    def server():
        return read(f'/proc/{holder}/task/{holder}/children').split()[:1]

    names = COLLIDING + [f'm{number}' for number in range(1200)]
    fill('d', names)
    sync(f'{T}/c')
    entries = read_all(f'{T}/c/d')
    readers = []
    for index, (name, offset, _) in enumerate(entries):
        if name in COLLIDING or index % 200 == 0 or index == len(entries) - 1:
            readers.append((os.open(f'{T}/c/d', os.O_RDONLY), index))
            os.lseek(readers[-1][0], offset, os.SEEK_SET)
    old = server()
    os.kill(int(holder), signal.SIGHUP)
    wait_until(lambda: server() not in ([], old))
    for fd, index in chance.sample(readers, len(readers)):
        found = entries[:index + 1]
        while more := read_some(fd, chance.choice([32, 4096])):
            found = found + more
        assert [entry[0] for entry in found] == [entry[0] for entry in entries], f'after {entries[index]}'
    assert len(entries) == len(names) + 2


print(f'SEED={SEED}', flush=True)
chance = Random(SEED)
globals()[ARGS[0]](*ARGS[1:])
