# SPDX-License-Identifier: Apache-2.0
"""descriptors.py HOSTS STEPS

Several processes hold several descriptors and mappings of a few files. Each random call is made on a local disk and on
a mount, and must give the same result. The only exception is the old content that a reader keeps when a file is
replaced (docs/reference/filesystem.md, "Files that change while they are open"); the classes File and Descriptor are the model of those rules.

With HOSTS=2 the processes use two mounts, and a barrier follows each change. SEED chooses the run; with SOAK it is random.
"""
import ctypes
import fcntl
import os
import pickle
import sys
import time
from fcntl import LOCK_EX, LOCK_NB, LOCK_SH, LOCK_UN
from os import O_APPEND, O_CREAT, O_RDONLY, O_RDWR, O_TRUNC, O_WRONLY
from random import Random

from mounts import A, B, T, fork, kill, libc, read, sync

HOSTS, STEPS = map(int, sys.argv[1:])
SEED = int(os.environ.get('SEED', Random().randrange(1 << 30) if os.environ.get('SOAK') else 1))
PROCESSES, DESCRIPTORS_MAX, MAPPED_BYTES = 4, 10, 1 << 16
PR_SET_PDEATHSIG = 1
CURRENT = None  # among the contents that a descriptor may show: the content of the local disk

LIBC = ctypes.CDLL(None)
LIBC.mmap.restype = ctypes.c_void_p
LIBC.mmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int, ctypes.c_int, ctypes.c_int, ctypes.c_long]


class Side:
    """The open files of one process in one directory. Mappings are longer than their files, as those of LMDB are."""

    def __init__(self, root):
        self.root, self.fds, self.maps = root, {}, {}

    def open(self, key, name, flags):
        self.fds[key] = os.open(f'{self.root}/{name}', flags | O_CREAT * (flags != O_RDONLY))
        if flags & 3 != O_WRONLY:
            self.maps[key] = LIBC.mmap(None, MAPPED_BYTES, 3 if flags & O_RDWR else 1, 1, self.fds[key], 0)

    def close(self, key):
        if key in self.maps:
            LIBC.munmap(ctypes.c_void_p(self.maps.pop(key)), MAPPED_BYTES)
        os.close(self.fds.pop(key))

    def call(self, key, name, *arguments):
        return getattr(fcntl if name == 'flock' else os, name)(self.fds[key], *arguments)

    def size(self, key):
        return os.fstat(self.fds[key]).st_size

    def peek(self, key, length, offset):
        return ctypes.string_at(self.maps[key] + offset, length)

    def poke(self, key, data, offset):
        ctypes.memmove(self.maps[key] + offset, data, len(data))

    def truncate(self, name, length):
        os.truncate(f'{self.root}/{name}', length)

    def rename(self, name, to):
        os.rename(f'{self.root}/{name}', f'{self.root}/{to}')


class Process:
    """A child that makes each call on both sides."""

    def __init__(self, host):
        self.host = host
        (calls, self.calls), (self.results, results) = ((open(r, 'rb'), open(w, 'wb')) for r, w in (os.pipe(), os.pipe()))
        self.pid = fork(self.serve, calls, results)
        calls.close()
        results.close()

    def serve(self, calls, results):
        libc('prctl', PR_SET_PDEATHSIG, 9)

        def attempt(side, name, *arguments):
            try:
                return getattr(side, name)(*arguments)
            except OSError as error:
                return error.strerror
        sides = Side(f'{T}/local'), Side(self.host)
        while True:
            names, call = pickle.load(calls)
            pickle.dump([attempt(sides[name], *call) for name in names], results)
            results.flush()

    def calls_on(self, sides, *call):
        trace.append((processes.index(self), *(len(word) if isinstance(word, bytes) else word for word in call)))
        pickle.dump((sides, call), self.calls)
        self.calls.flush()
        return pickle.load(self.results)

    def does(self, *call):
        local, mounted = self.calls_on((0, 1), *call)
        assert local == mounted, (local, mounted)
        return local


class File:
    def __init__(self, name):
        self.name, self.data = name, b''
        self.may_be_replaced = name != 'database'
        self.replaced = None  # while a replacement is unpublished, the content from before it
        self.has_content = set()  # the hosts that have read the file since its last change in place
        self.first_fstat = {}  # for each host, the time of the first fstat of an old content

    def descriptors(self, host=None):
        return [each for each in descriptors if each.file is self and host in (None, each.process.host)]

    def changed_in_place(self):
        for descriptor in self.descriptors():
            descriptor.shows, descriptor.is_unread = {CURRENT}, False

    def emptied(self):
        """Readers keep the content, unless they share a kernel inode with a writer or their host has nothing to keep."""
        if not self.data:
            return
        if HOSTS == 2:  # On a host that lacks a change in place, readers may keep the content from before it.
            assert read(f'{A}/{self.name}') == read(f'{B}/{self.name}') == self.data
        for reader in self.descriptors():
            host = reader.process.host
            if reader.flags == O_RDONLY and CURRENT in reader.shows:
                reader.shows.add(self.data)
                if host in self.has_content and all(each.flags == O_RDONLY for each in self.descriptors(host)):
                    reader.shows.remove(CURRENT)
        self.replaced = self.data if self.replaced is None else self.replaced

    def changed(self):
        """Call after the change was made on the local disk."""
        with open(f'{T}/local/{self.name}', 'rb') as file:
            self.data = file.read()
        self.has_content.clear()
        if self.replaced is None:
            self.changed_in_place()

    def published(self):
        if not self.data:
            self.changed_in_place()
        self.replaced = None
        for descriptor in self.descriptors():
            descriptor.is_dirty = descriptor.has_written = False


class Descriptor:
    def __init__(self, process, file, flags):
        self.key, self.process, self.file, self.flags = len(trace), process, file, flags
        self.shows = {CURRENT}  # the contents that the rules allow
        self.is_dirty = self.has_written = self.is_unread = False

    def call(self, *call):
        return self.process.does('call', self.key, *call)

    def contents(self):
        return [self.file.data if content is CURRENT else content for content in self.shows]

    def observes(self, expected_of, *call):
        """The result must fit one of the allowed contents. The contents that it does not fit are ruled out."""
        found, = self.process.calls_on((1,), *call)
        fitting = {content for content, data in zip(self.shows, self.contents()) if expected_of(data) == found}
        assert fitting, (str(found)[:99], [(len(data), str(expected_of(data))[:99]) for data in self.contents()])
        counts['old'] += CURRENT not in self.shows
        self.shows = fitting
        return found

    def before_use(self):
        """A reader that opened an emptied file and has not used it moves on once the file has new content."""
        if self.is_unread and (self.file.replaced is None or any(each.has_written for each in self.file.descriptors())):
            self.shows, self.is_unread = {CURRENT}, False
        elif self.is_unread:
            self.shows.add(CURRENT)


def some_data():
    return chance.randbytes(chance.choice([1, 10, 100, 4096, 5000]))


def publish(descriptor):
    descriptor.call('fsync')
    descriptor.file.published()


def after_write(descriptor):
    descriptor.is_dirty = descriptor.has_written = True
    descriptor.file.changed()
    if HOSTS == 2:
        publish(descriptor)
        sync(A, B)


def do_open():
    process, file = chance.choice(processes), chance.choice(list(files.values()))
    flags = chance.choice([O_RDONLY] * 6 + [O_RDWR, O_WRONLY, O_WRONLY | O_APPEND] +
                          ([O_WRONLY | O_TRUNC] * 5 + [O_RDWR | O_TRUNC]) * file.may_be_replaced)
    writers = [each for each in file.descriptors() if each.has_written]
    if flags == O_RDONLY and file.replaced is not None and writers:
        process = writers[0].process  # Any other process would wait half a second.
    descriptor = Descriptor(process, file, flags)
    if flags & O_TRUNC:
        file.emptied()
    process.does('open', descriptor.key, file.name, flags)
    descriptors.append(descriptor)
    if flags & O_TRUNC:
        descriptor.is_dirty = True
        file.changed()
        if HOSTS == 2:
            descriptor.call('write', some_data() * chance.choice([0, 1, 1, 1]))
            after_write(descriptor)
        if chance.random() < 0.8:
            if HOSTS == 1:
                do_write(descriptor)
            do_close(descriptor)
    elif flags == O_RDONLY and file.replaced is not None:
        # Appends are published by a timer, so the mount may or may not count the file as only emptied.
        if not any(each.flags & O_APPEND == 0 for each in writers):
            descriptor.shows = {file.replaced} | ({CURRENT} if writers else set())
            descriptor.is_unread = True
    elif flags == O_RDONLY:
        file.has_content.add(process.host)


def do_close(descriptor):
    descriptor.call('flock', LOCK_UN) if descriptor.key in locks else None
    descriptor.process.does('close', descriptor.key)
    descriptors.remove(descriptor)
    if descriptor.is_dirty:
        descriptor.file.published()


def do_read(descriptor):
    length, offset = chance.choice([(MAPPED_BYTES, 0), (chance.randrange(1, 6000), chance.randrange(9000))])
    descriptor.before_use()
    descriptor.is_unread = False
    found = descriptor.observes(lambda data: data[offset:offset + length], 'call', descriptor.key, 'pread', length, offset)
    if found and descriptor.shows == {CURRENT} and descriptor.file.replaced is None:
        descriptor.file.has_content.add(descriptor.process.host)


def do_peek(descriptor):
    for each in descriptor.file.descriptors():
        if each.flags & O_APPEND and each.is_dirty and each.file.may_be_replaced:
            publish(each)  # A known fault: other kernel inodes get the length of an append only at its publish.
    length = min(*map(len, descriptor.contents()), MAPPED_BYTES)  # Any more could raise SIGBUS.
    if length > 0 and not descriptor.is_unread:
        descriptor.observes(lambda data: data[:length], 'peek', descriptor.key, length, 0)


def do_fstat(descriptor):
    file, host = descriptor.file, descriptor.process.host
    descriptor.before_use()
    if descriptor.shows != {CURRENT} and time.monotonic() - file.first_fstat.setdefault(host, time.monotonic()) > 0.5:
        for each in file.descriptors(host):
            each.shows.add(CURRENT)
    descriptor.observes(len, 'size', descriptor.key)


def do_write(descriptor):
    offset = chance.choice([0, len(descriptor.file.data), chance.randrange(len(descriptor.file.data) + 100)])
    if descriptor.flags & O_APPEND:
        descriptor.call('write', some_data())
    else:
        descriptor.call('pwrite', some_data(), offset % 20000)
    after_write(descriptor)


def do_poke(descriptor):
    file = descriptor.file
    if descriptor.flags & O_RDWR and file.data:
        offset = chance.randrange(min(len(file.data), MAPPED_BYTES - 5000))
        descriptor.process.does('poke', descriptor.key, some_data()[:len(file.data) - offset], offset)
        after_write(descriptor)
        if file.may_be_replaced:
            publish(descriptor)  # Other kernel inodes see a mapped page when it is written back.


def do_ftruncate(descriptor):
    file = descriptor.file
    length = chance.choice([0] * file.may_be_replaced + [chance.randrange(1, 9000)] * 2)
    if length == 0:
        file.emptied()
    descriptor.call('ftruncate', length)
    after_write(descriptor)


def publish_all():
    for descriptor in descriptors:
        if descriptor.is_dirty:
            publish(descriptor)


def do_truncate():
    file = chance.choice(list(files.values()))
    publish_all()
    chance.choice(processes).does('truncate', file.name, chance.choice([0] * file.may_be_replaced + [5000]))
    file.changed()
    sync(A, B)


def do_lock(descriptor):
    publish_all()  # An unlock publishes, too.
    if descriptor.call('flock', chance.choice([LOCK_SH, LOCK_EX]) | LOCK_NB) is not None:
        return
    moved = [each for each in descriptors if each.process is descriptor.process]
    for each in moved:
        for sharer in each.file.descriptors(each.process.host):
            sharer.shows |= {CURRENT} if sharer.shows & each.shows else set()
    for each in moved:
        each.shows = {CURRENT}
    locks.add(descriptor.key)


def do_unlock(descriptor):
    publish_all()
    descriptor.call('flock', LOCK_UN)
    locks.discard(descriptor.key)


def do_rename():
    """Renames a file to a free name, or over a file that only readers have open."""
    name, to = chance.choice([name for name in files if name != 'database']), chance.choice('abc')
    if to in files and (len(files) == 3 or any(each.flags != O_RDONLY for each in files[to].descriptors())):
        return
    publish_all()
    chance.choice(processes).does('rename', name, to)
    files[to] = files.pop(name)
    files[to].name = to
    sync(A, B)


def create(name):
    files[name] = File(name)
    processes[0].does('open', -1, name, O_WRONLY)
    processes[0].does('close', -1)
    sync(A, B)


def step():
    if len(descriptors) > DESCRIPTORS_MAX:
        publish_all()
        return do_close(chance.choice(descriptors))
    if not descriptors or chance.random() < 0.2:
        return do_open()
    if chance.random() < 0.03:
        free = sorted(set('abc') - set(files))
        return create(free[0]) if free and chance.random() < 0.3 else chance.choice([do_truncate, do_rename])()
    descriptor = chance.choice(descriptors)
    reads, writes = [do_read] * 4 + [do_peek] * 3, [do_write] * 3 + [do_poke, do_ftruncate] + [do_close] * 3
    actions = {O_RDONLY: reads, O_WRONLY: writes, O_RDWR: reads + writes}[descriptor.flags & 3]
    action = chance.choice(actions * 2 + [do_fstat, do_fstat, do_close, do_close, do_lock, do_unlock])
    if action is do_close and descriptor.key in locks:
        publish_all()
    return action(descriptor)


print(f'SEED={SEED}', flush=True)
os.mkdir(f'{T}/local')
chance, trace, descriptors, files, locks, counts = Random(SEED), [], [], {}, set(), {'old': 0}
processes = [Process([A, B][i % HOSTS]) for i in range(PROCESSES)]
try:
    for each in 'database', 'a', 'b':
        create(each)
    while len(trace) < STEPS or counts['old'] == 0:
        assert len(trace) < STEPS + 5000, 'no reader ever had to keep an old content'
        step()
except BaseException:
    print(*trace[-60:], sep='\n')
    raise
finally:
    kill(*(each.pid for each in processes))
print(f'{len(trace)} calls; {counts["old"]} had to show an old content')
