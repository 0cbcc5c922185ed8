# SPDX-License-Identifier: Apache-2.0
#
# watched.py LOCAL [CASE]: changes made through mount A must cause the same inotify events on mount B as the same
# operations cause in the local directory LOCAL. Before each operation, B's kernel drops all unused dentries. This
# matters because an inotify watch pins only the watched inode, not the directories above it.
#
# Cases that watch a file run twice more, with the operations on A and on B, while programs read all files. In these
# runs, the name of a changed file refers to a different kernel inode than the watched one.
import select

from mounts import *

LOCAL, ONLY = (ARGS + [''])[:2]

NAMES = {0x2: 'MODIFY', 0x4: 'ATTRIB', 0x8: 'CLOSE_WRITE', 0x40: 'MOVED_FROM', 0x80: 'MOVED_TO', 0x100: 'CREATE',
         0x200: 'DELETE', 0x400: 'DELETE_SELF', 0x800: 'MOVE_SELF'}
MASK = sum(NAMES)

# The watched paths and the operations, each as (name, arguments of a function below).
DIR = 'a/b/c'
FILE = 'a/b/c/f'
CASES = {
    'new files': ([DIR], ['write a/b/c/new 1', 'mkdir a/b/c/sub', 'symlink a/b/c/link']),
    'changes': ([DIR], ['write a/b/c/f 2', 'append a/b/c/f 3', 'chmod a/b/c/f 600', 'truncate a/b/c/f 1']),
    'the end of names': ([DIR], ['rename a/b/c/f a/b/c/g', 'rename a/b/c/g x/g', 'rename x/g a/b/c/f', 'unlink a/b/c/f']),
    'a file': ([FILE], ['write a/b/c/f 2', 'append a/b/c/f 3', 'chmod a/b/c/f 600', 'unlink a/b/c/f']),
    'a file that moves': ([FILE], ['rename a/b/c/f a/b/g', 'write a/b/g 2', 'rename a/b/g x/g', 'write x/g 3']),
    'a file that is replaced': ([FILE], ['write a/b/new 2', 'rename a/b/new a/b/c/f']),
    'a file with names': ([FILE], ['link a/b/c/f x/second', 'write x/second 2', 'unlink a/b/c/f', 'write x/second 3',
                                   'unlink x/second']),
    'a directory and a file': ([DIR, FILE], ['write a/b/c/f 2', 'rename a/b/c/f a/b/c/g', 'write a/b/c/g 3',
                                             'unlink a/b/c/g']),
    'the directory above moves': ([DIR, FILE], ['rename a/b x/b', 'write x/b/c/f 2', 'write x/b/c/new 1',
                                                'rename x y', 'write y/b/c/f 3', 'mkdir y/b/c/sub']),
    'several above move': ([DIR], ['mkdir n', 'rename a n/a', 'rename n/a/b n/b', 'rename n/b/c c', 'write c/f 2',
                                   'rename c n/a/c', 'write n/a/c/f 3']),
    'the directory itself': ([DIR], ['chmod a/b/c 700', 'rename a/b/c a/c', 'unlink a/c/f', 'rmdir a/c']),
    'directories change places': ([DIR, 'x/y'], ['exchange a/b x', 'write x/c/f 2', 'write a/b/y/new 1',
                                                 'exchange x/c a/b/y', 'write a/b/y/f 3', 'write x/c/new2 1']),
    'empty files': ([DIR], ['empty a/b/c/new', 'touch a/b/c/new', 'touch a/b/c/f']),
    'a program': ([DIR, FILE], ['chmod a/b/c/f 755', 'write a/b/c/f 2', 'touch a/b/c/f', 'write a/b/c/f 3']),
    'it is made again': ([DIR], ['unlink a/b/c/f', 'rmdir a/b/c', 'mkdir a/b/c', 'write a/b/c/f 1']),
}


def does(root, line):
    verb, path, argument = (line.split() + [None])[:3]
    path = f'{root}/{path}'
    if verb in ('write', 'append'):
        write(path, argument, verb[0])
    elif verb == 'empty':
        os.close(os.open(path, O_WRONLY | O_CREAT, 0o644))
    elif verb == 'touch':
        fd = os.open(path, O_WRONLY)
        os.utime(fd)
        os.close(fd)
    elif verb == 'chmod':
        os.chmod(path, int(argument, 8))
    elif verb == 'truncate':
        with open(path, 'r+b') as file:
            file.truncate(int(argument))
    elif verb == 'symlink':
        os.symlink('-', path)
    elif argument:
        {'exchange': exchange, 'rename': os.rename, 'link': os.link}[verb](path, f'{root}/{argument}')
    else:
        getattr(os, verb)(path)


def prepare(root):
    os.makedirs(f'{root}/a/b/c')
    os.makedirs(f'{root}/x/y')
    write(f'{root}/a/b/c/f', '1')


class Watcher:
    def __init__(self, root, paths):
        self.fd = libc('inotify_init1', os.O_NONBLOCK)
        self.paths = {libc('inotify_add_watch', self.fd, f'{root}/{path}', MASK): path for path in paths}

    # Returns the pending events. Several changes that one operation makes to one file count as one event.
    def events(self):
        found = []
        while select.select([self.fd], [], [], 0)[0]:
            data, at = os.read(self.fd, 1 << 16), 0
            while at < len(data):
                wd, mask, _, name_len = struct.unpack_from('iIII', data, at)
                name = data[at + 16:at + 16 + name_len].rstrip(b'\0').decode()
                at += 16 + name_len
                event = ' '.join([NAMES.get(mask & MASK, 'IGNORED'), self.paths[wd], name]).strip()
                if mask & (0x2 | 0x4 | 0x8) == 0 or event not in found:
                    found.append(event)
        return found


def forget():
    """A remount drops all names that are not in use."""
    MS_NOSUID, MS_NODEV, MS_REMOUNT = 2, 4, 32
    libc('mount', None, B, None, MS_REMOUNT | MS_NOSUID | MS_NODEV, None)


def wait_for_replays():
    sync(B)
    wait_until(lambda: figure(B, 'replay_waiting') == 0)


def open_all(root):
    return [open(f'{folder}/{name}') for folder, _, names in os.walk(root) for name in names]


def compare(number, case, host, with_readers):
    paths, lines = CASES[case]
    local, changed, watched = (f'{root}/{number}' for root in (LOCAL, host, B))
    prepare(local)
    prepare(f'{A}/{number}')
    wait_for_replays()
    expected, found = Watcher(local, paths), Watcher(watched, paths)
    readers, is_same = [], True
    for line in lines:
        forget()
        readers += open_all(local) + open_all(watched) if with_readers else []
        does(local, line)
        does(changed, line)
        wait_for_replays()
        right, events = expected.events(), found.events()
        if line == lines[-1]:  # DELETE_SELF comes with the last close.
            for reader in readers:
                reader.close()
            wait_for_replays()
            right, events = right + expected.events(), events + found.events()
        end = time.monotonic() + 20  # The close of an empty file is reported after it has returned.
        while len(events) < len(right) and time.monotonic() < end and select.select([found.fd], [], [], 5)[0]:
            events += found.events()
        if sorted(right) != sorted(events) if with_readers else right != events:
            is_same = False
            print(f'{case} (on {host}, readers: {with_readers}): {line}\n  expected {right}\n  found    {events}')
    return is_same


runs = [(case, A, False) for case in CASES]
runs += [(case, host, True) for case in CASES if FILE in CASES[case][0] for host in (A, B)]
sys.exit(not all([compare(number, *run) for number, run in enumerate(runs) if ONLY in run[0]]))
