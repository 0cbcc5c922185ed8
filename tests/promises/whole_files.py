# SPDX-License-Identifier: Apache-2.0
"""Readers see whole files: they keep the old content of a file that is written anew, and never see it half written."""
import contextlib
import mmap
import os

from program import Program
from world import PATIENT, read, sync, write

SIZES = [100] * 10 + [9000] * 10 + [200_000] * 3 + [2_500_000]
FILES = 2  # of each writer


def content(letter, size):
    """Each content says its own length, so that a part of it is no content."""
    return f'{size:9}\n'.encode() + bytes([letter]) * (size - 11) + b'\n'


def expect_whole(data):
    is_whole = len(data) > 10 and data == content(data[10], len(data))
    assert is_whole, f'{len(data)} bytes, from {data[:20]} to {data[-10:]}, with the bytes {bytes(sorted(set(data)))}'


def prepare(directory):
    for place in range(2):
        for number in range(FILES):
            write(f'{directory}/{place}-{number}', content(ord('a'), 100))


class Writer(Program):
    hosts = ('near', 'far')
    pause = 0.1

    def step(self):
        name = f'{self.place}-{self.random.randrange(FILES)}'
        data = content(self.random.randrange(ord('a'), ord('z')), self.random.choice(SIZES))
        self.random.choice([self.in_pieces, self.in_pieces, self.with_programs])(name, data)
        assert self.call(read, self.path(name)) == data, 'the writer does not read its own write'

    def in_pieces(self, name, data):
        self.note(f'writes {len(data)} bytes into {name}')
        cut = self.random.randrange(len(data))
        with open(self.path(name), 'wb', buffering=0) as file:
            file.write(data[:cut])
            file.write(data[cut:])

    def with_programs(self, name, data):
        source = f'{self.host.root}.source'
        write(source, data)
        self.shell(self.random.choice([
            f'cp {source} {name}',
            f'{{ head -c 50 {source}; tail -c +51 {source}; }} >{name}',
            f'cp {source} {name}.new; mv {name}.new {name}',
            f'cp {source} {name}; sed -i s/z/z/ {name}',
        ]))


class Reader(Program):
    """Reads the files of the other host's Writer. A slow reader has a file open over several steps."""

    hosts = ('far', 'far', 'near')

    def start(self):
        self.slow_file = None

    def step(self):
        name = f'{self.hosts[self.place] == "near":d}-{self.random.randrange(FILES)}'
        self.random.choices([self.at_once, self.mapped, self.slowly, self.with_cat], [4, 2, 2, 1])[0](name)

    def at_once(self, name):
        expect_whole(self.call(read, self.path(name)))

    def mapped(self, name):
        self.note(f'maps {name}')
        with open(self.path(name), 'rb') as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapping:
            expect_whole(mapping[:])

    def slowly(self, name):
        # Python's own files call fstat, and a second fstat after a second asks for the newest content.
        if self.slow_file is not None:
            fd, data = self.slow_file
            while more := self.call(os.read, fd, 1 << 20):
                data += more
            os.close(fd)
            expect_whole(data)
        fd = self.call(os.open, self.path(name), os.O_RDONLY)
        self.slow_file = fd, os.read(fd, 30)

    def with_cat(self, name):
        expect_whole(self.shell(f'cat {name}'))


def change_is_replaced_before_it_arrives(world, path, random):
    near, far = (f'{host.root}/{path}/changed' for host in (world.near, world.far))
    old, added = content(ord('a'), random.choice(SIZES[-4:])), content(ord('b'), random.choice(SIZES[-4:]))
    write(near, old)
    sync(world.far.root)
    with open(far, 'rb', buffering=0) as reader, open(near, 'ab', buffering=0) as appender:
        start = reader.read(30)
        world.far.link.stall()
        appender.write(added)
        os.fsync(appender.fileno())
        write(near, content(ord('c'), 9000))
        if random.random() < 0.5:
            world.far.link.break_connections()
        world.far.link.heal()
        sync(world.far.root)
        assert start + reader.read() in (old, old + added), 'the reader gets a mixture'


def mount_crashes_while_files_change(world, path, random):
    host = world.host('crashing', 3, PATIENT)
    old = {name: content(ord('a'), random.choice(SIZES[-14:])) for name in 'abcdef'}

    def change_files():
        for name in random.choices(list(old), k=len(old)):
            file = f'{world.near.root}/{path}/{name}'
            new = random.choice([file, f'{file}.new'])
            write(new, content(random.randrange(ord('b'), ord('z')), random.choice(SIZES[-14:])))
            os.rename(new, file)

    for name, data in old.items():
        write(f'{world.near.root}/{path}/{name}', data)
    sync(host.root)
    with contextlib.ExitStack() as files:
        readers = {name: files.enter_context(open(f'{host.root}/{path}/{name}', 'rb', buffering=0)) for name in old}
        starts = {name: reader.read(30) for name, reader in readers.items()}
        with host.crashed():
            change_files()
            change_files()
        for name, reader in readers.items():
            with contextlib.suppress(OSError), reader:  # Before Linux 6.9 a crash ends open files, so `close` fails too.
                assert starts[name] + reader.read() == old[name], f'the reader of {name} gets a mixture'
    host.unmount()


SCENES = [change_is_replaced_before_it_arrives, mount_crashes_while_files_change]
