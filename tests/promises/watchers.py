# SPDX-License-Identifier: Apache-2.0
"""A change on one host wakes inotify on the others, so that a picture that is kept by events alone equals the tree."""
import os
import select
import stat
import struct
import time
from errno import EEXIST, ENOENT

from program import Program
from world import LIBC, PATIENCE, append, read, write

MODIFY, ATTRIB, CLOSE_WRITE, MOVED_FROM, MOVED_TO, CREATE, DELETE = 0x2, 0x4, 0x8, 0x40, 0x80, 0x100, 0x200
EVENTS = MODIFY | ATTRIB | CLOSE_WRITE | MOVED_FROM | MOVED_TO | CREATE | DELETE
# Only the host of that name changes `near` and `far`. Both change `both`.
DIRECTORIES = ['near', 'far', 'both']
OLD_FILES = 20


def prepare(directory):
    for name in DIRECTORIES:
        os.mkdir(f'{directory}/{name}')
        write(f'{directory}/{name}/conf', b'0\n')
        for number in range(OLD_FILES):
            write(f'{directory}/{name}/old{number}', b'old')


def look_at(path):
    """Returns the mode and the content, or None if the name is missing."""
    try:
        mode = os.lstat(path).st_mode
        return mode, read(path) if stat.S_ISREG(mode) else os.readlink(path) if stat.S_ISLNK(mode) else None
    except FileNotFoundError:
        return None


def events_of(fd):
    """Yields the watch, the mask and the name of each event that inotify has queued."""
    while select.select([fd], [], [], 0)[0]:
        data, at = os.read(fd, 1 << 16), 0
        while at < len(data):
            watch, mask, _, length = struct.unpack_from('iIII', data, at)
            yield watch, mask, data[at + 16:at + 16 + length].rstrip(b'\0').decode()
            at += 16 + length


class Editor(Program):
    hosts = ('near', 'far')

    def start(self):
        self.untouched = [f'old{number}' for number in range(self.place, OLD_FILES, 2)]

    def change_one_once(self, directory):
        if self.untouched:
            path = f'{directory}/{self.untouched.pop()}'
            self.random.choice([os.unlink, lambda path: os.chmod(path, 0o600), lambda path: write(path, b'new')])(path)

    def step(self):
        directory = self.random.choice([self.host.name, 'both'])
        file, other = (self.path(f'{directory}/f{self.random.randrange(5)}') for _ in range(2))
        text = str(self.random.randrange(10**6))
        if self.random.random() < 0.1:
            self.shell(f'sed -i s/.*/{text}/ {self.host.name}/conf')
            return
        errors, *call = self.random.choice([
            ([], write, file, text.encode()),
            ([], append, file, text.encode()),
            # No later event makes up for a lost one of these names.
            ([], write, f'{file}.{text}', text.encode()),
            ([ENOENT], os.rename, file, f'{file}.{text}'),
            ([], self.change_one_once, self.path(directory)),
            ([ENOENT], os.unlink, file),
            ([ENOENT], os.rename, file, other),
            ([ENOENT], os.chmod, file, self.random.choice([0o600, 0o640, 0o644])),
            ([EEXIST], os.mkdir, f'{file}.d'),
            ([ENOENT], os.rmdir, f'{file}.d'),
            ([EEXIST], os.symlink, text, f'{file}.link'),
            ([ENOENT], os.unlink, f'{file}.link'),
        ])
        self.call(*call, may_fail=errors)


class Watcher(Program):
    """Looks at a name only after an event for it, and at a whole directory only after ATTRIB for the directory.

    If one host alone changes a directory, the kinds of the events must also tell which names exist.
    """

    hosts = ('near', 'far')

    def start(self):
        self.fd = LIBC.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
        self.watched = {LIBC.inotify_add_watch(self.fd, self.path(name).encode(), EVENTS): name for name in DIRECTORIES}
        assert -1 not in self.watched
        self.picture = {name: self.scan(name) for name in DIRECTORIES}

    def scan(self, directory):
        looks = {name: look_at(self.path(f'{directory}/{name}')) for name in os.listdir(self.path(directory))}
        return {name: look for name, look in looks.items() if look is not None}

    def step(self):
        for watch, mask, name in events_of(self.fd):
            directory = self.watched[watch]
            self.note(f'event {mask:#x} {directory}/{name}')
            if not name:
                self.picture[directory] = self.scan(directory)
                continue
            is_gone = mask & (DELETE | MOVED_FROM) and directory != 'both'
            assert not (is_gone and name == 'conf'), f'{directory}/conf was replaced, and is reported as removed'
            self.picture[directory][name] = None if is_gone else look_at(self.path(f'{directory}/{name}'))

    def differences(self):
        self.step()
        found = {}
        for directory, names in self.picture.items():
            tree = self.scan(directory)
            found |= {f'{directory}/{name}': (names.get(name), tree.get(name))
                      for name in {*names, *tree} if names.get(name) != tree.get(name)}
        return found

    def check(self):
        # Events follow the changes that they report.
        end = time.monotonic() + PATIENCE
        while different := self.differences():
            has_event = select.select([self.fd], [], [], max(0, end - time.monotonic()))[0]
            assert has_event, f'no event came for these names (picture, tree): {different}'
