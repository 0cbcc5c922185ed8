# SPDX-License-Identifier: Apache-2.0
"""What a host has read stays readable in an outage, however it was changed since (docs/reference/filesystem.md, "Outages").

    edits.py REPLICA_PID COUNT|pairs|moves

Each case has a directory of its own. It crosses a change, the host that makes it, the reader, and the kind of attributes.
$A reads all cases, the changes are made, $A settles, the replica is killed, and $A reads again. COUNT cases are chosen,
or all for 0. SEED chooses them, their sizes and their order, and an earlier change for some; with SOAK it is random.
`pairs` crosses each change with an earlier one by $B instead, on a file whose data is too large for an event.
In `moves`, $A renames each directory while it repeats a change of $B for inotify.
"""
import errno
import itertools
import os
import struct
import subprocess
import time
from random import Random

from mounts import A, ARGS, B, T, exchange, fork, give_name, join, read, sync, write

SEED = int(os.environ.get('SEED', Random().randrange(1 << 30) if os.environ.get('SOAK') else 1))
OWNER, OTHER, THIRD, GROUP = 1500, 1600, 1700, 1800
ACCESS, DEFAULT = 'system.posix_acl_access', 'system.posix_acl_default'


def acl(users, others=5):
    """Returns an ACL that gives these users these permissions."""
    nobody = 0xffffffff
    entries = [(1, 7, nobody), *((2, may, uid) for uid, may in sorted(users.items())), (4, 5, nobody), (16, 7, nobody),
               (32, others, nobody)]
    return struct.pack('I', 2) + b''.join(struct.pack('HHI', *entry) for entry in entries)


def run(*command):
    subprocess.run(command, check=True)


class Case:
    """The reader opens TOP/DIR/NAME. That is the file FILE, or a symlink to it."""

    def __init__(self, number, change, host, reader, attributes):
        self.top, self.change, self.host, self.reader, self.attributes = f'case{number}', change, host, reader, attributes
        self.dir, self.name = 'dir', 'link' if change in LINK_CHANGES else 'file'
        self.data = b'old' + b'.' * chance.choice([0, 100, 9000])
        self.earlier, self.earlier_host = chance.choice([None, None, *IN_PLACE]), host
        self.mount = B

    def __str__(self):
        return (f'{self.change.__name__} after {self.earlier and self.earlier.__name__} by {os.path.basename(self.host)}, '
                f'read by {self.reader}, with {self.attributes}, {len(self.data)} bytes')

    def at(self, name=''):
        return f'{self.mount}/{self.top}/{self.dir}/{name}'

    def make_file(self, path):
        write(path, self.data)
        os.chown(path, OWNER, GROUP)
        self.mark(path)

    def mark(self, path):
        if self.attributes == 'acl':
            os.setxattr(path, ACCESS, acl({OTHER: 5}, others=0))
        elif self.attributes == 'user':
            os.setxattr(path, 'user.note', b'x')
        elif self.attributes == 'large':
            os.setxattr(path, 'user.note', b'x' * 9000)

    def make(self):
        os.makedirs(self.at())
        os.chown(self.at(), OWNER, GROUP)
        self.mark(self.at())
        if self.attributes == 'default':
            for name in ACCESS, DEFAULT:
                os.setxattr(self.at(), name, acl({OTHER: 5}, others=0))
        self.make_file(self.at('file'))
        self.make_file(self.at('second'))
        if self.name == 'link':
            os.symlink('file', self.at('link'))

    def new_file(self, name='new'):
        self.data = b'new' + self.data[3:]
        self.make_file(self.at(name))
        return self.at(name)

    def result(self, name):
        """Returns what $A reads, or the errno."""
        try:
            return read(f'{A}/{self.top}/{self.dir}/{name}')
        except OSError as error:
            return errno.errorcode[error.errno]


# ---- changes that leave the file readable ----

def rewrite(case):
    case.data = b'new' + case.data[3:]
    write(case.at('file'), case.data)


def append(case):
    case.data += b'more'
    write(case.at('file'), b'more', 'a')


def truncate(case):
    case.data = case.data[:3]
    os.truncate(case.at('file'), 3)


def touch(case):
    os.utime(case.at('file'))
    os.utime(case.at())


def chmod(case):
    os.chmod(case.at('file'), 0o775)


def chmod_dir(case):
    os.chmod(case.at(), 0o775)


def setfattr(case):
    for path in case.at('file'), case.at():
        os.setxattr(path, 'user.other', b'y')


def setfacl(case):
    for path in case.at('file'), case.at():
        os.setxattr(path, ACCESS, acl({OWNER: 5, OTHER: 5, THIRD: 7}))


def chown(case):
    setfacl(case)
    for path in case.at('file'), case.at():
        os.chown(path, THIRD, THIRD)


def add_neighbour(case):
    write(case.at('notes'), 'x')


def remove_neighbour(case):
    os.unlink(case.at('second'))


def sed(case):
    case.data = case.data.replace(b'old', b'new')
    run('sed', '-i', 's/old/new/', case.at('file'))


def rsync(case):
    case.data = b'new' + case.data[3:]
    write(f'{T}/source', case.data)
    run('rsync', '--ignore-times', '--perms', f'{T}/source', case.at('file'))


def replace(case):
    os.rename(case.new_file(), case.at('file'))


def replace_by_unread(case):
    """The other host has written the new file."""
    mount, case.mount = case.mount, B
    case.new_file()
    case.mount = mount
    sync(mount)
    os.rename(case.at('new'), case.at('file'))


def replace_from_elsewhere(case):
    os.rename(case.new_file('../new'), case.at('file'))


def replace_with_backup(case):
    os.rename(case.at('file'), case.at('file~'))
    case.new_file('file')


def remove_and_create(case):
    os.unlink(case.at('file'))
    case.new_file('file')


def remove_and_link(case):
    os.unlink(case.at('file'))
    os.link(case.new_file(), case.at('file'))


def link_unnamed(case):
    fd = os.open(case.at(), os.O_TMPFILE | os.O_WRONLY, 0o644)
    case.data = b'new' + case.data[3:]
    os.write(fd, case.data)
    os.fchown(fd, OWNER, GROUP)
    give_name(fd, case.at('new'))
    os.close(fd)
    os.rename(case.at('new'), case.at('file'))


def swap(case):
    exchange(case.new_file(), case.at('file'))


def add_hard_link(case):
    os.link(case.at('file'), case.at('also'))


def rename(case):
    os.rename(case.at('file'), case.at('renamed'))
    case.name = 'renamed'


def rename_twice(case):
    os.rename(case.at('file'), case.at('away'))
    os.rename(case.at('away'), case.at('renamed'))
    case.name = 'renamed'


def rename_and_back(case):
    os.rename(case.at('file'), case.at('away'))
    os.rename(case.at('away'), case.at('file'))


def rename_dir(case):
    os.rename(case.at(), case.at('../moved'))
    case.dir = 'moved'


def switch_link(case):
    run('ln', '-sfn', 'second', case.at('link'))
    case.data = case.second


def remake_link(case):
    os.unlink(case.at('link'))
    os.symlink('./file', case.at('link'))


# ---- changes that shut OTHER out ----

def close(case):
    os.chmod(case.at('file'), 0o600)


def close_dir(case):
    os.chmod(case.at(), 0o700)


def ban(case):
    os.setxattr(case.at('file'), ACCESS, acl({OTHER: 0}))


def ban_from_dir(case):
    os.setxattr(case.at(), ACCESS, acl({OTHER: 0}))


def remove_acl(case):
    """Only the ACL lets OTHER in, so the mode stays the same."""
    os.removexattr(case.at('file'), ACCESS)


def replace_by_closed(case):
    os.setxattr(case.new_file(), ACCESS, acl({OTHER: 0}))
    os.rename(case.at('new'), case.at('file'))


IN_PLACE = [rewrite, append, touch, add_neighbour, setfattr]
LINK_CHANGES = [switch_link, remake_link]
CHANGES = [*IN_PLACE, *LINK_CHANGES, truncate, chmod, chmod_dir, setfacl, chown, remove_neighbour, sed, rsync, replace,
           replace_by_unread, replace_from_elsewhere, replace_with_backup, remove_and_create, remove_and_link, link_unnamed,
           swap, add_hard_link, rename, rename_twice, rename_and_back, rename_dir]
REVOCATIONS = [close, close_dir, ban, ban_from_dir, remove_acl, replace_by_closed]
ATTRIBUTES = 'nothing', 'acl', 'default', 'user', 'large'


def all_pairs():
    pairs = []
    for earlier, change, host in itertools.product([rewrite, append, setfacl, replace, remove_and_create], CHANGES, (A, B)):
        if change in (rename, rename_twice) and earlier in (replace, remove_and_create):
            continue  # $A has read neither that file nor that name.
        case = Case(len(pairs), change, host, OTHER, chance.choice(ATTRIBUTES))
        case.earlier, case.earlier_host, case.data = earlier, B, b'old' + b'.' * 9000
        pairs.append(case)
    return pairs


def moves():
    cases = [Case(number, rename_dir, A, OTHER, 'nothing') for number in range(800)]
    for case in cases:
        case.earlier, case.earlier_host = chance.choice([remove_and_create, chmod_dir]), B
    return cases


def check(cases, is_right):
    """Calls is_right(case) as the reader of each case."""
    def as_reader(uid):
        os.setgroups([])
        os.setgid(uid)
        os.setuid(uid)
        wrong = [f'{case}: {case.result(case.name)[:20]}' for case in cases if case.reader == uid and not is_right(case)]
        print(*sorted(wrong), sep='\n', flush=True)
        assert not wrong, f'{len(wrong)} of {len(cases)} cases'
    join(fork(as_reader, OWNER), fork(as_reader, OTHER))


def make_changes(cases):
    for case in cases:
        if case.earlier:
            case.mount = case.earlier_host
            case.earlier(case)
        if case.earlier_host != case.host:
            sync(case.host)
        case.mount = case.host
        case.change(case)
    sync(B, A)


def settle():
    """A name is fetched again at most once a second. Its data and its ACL each follow after an answer and a tick."""
    for seconds in 1.2, 0.2, 0.2, 0.2, 0.2:
        time.sleep(seconds)  # duration: the timer of refill.c
        sync(A)


def is_right_in_outage(case):
    found = case.result(case.name)
    if case in late:
        return found in ('EACCES', 'ETIMEDOUT')
    return found == ('EACCES' if case.change in REVOCATIONS else case.data)


print(f'SEED={SEED}', flush=True)
chance = Random(SEED)
os.umask(0o022)
kinds = [*itertools.product(CHANGES, (A, B), (OWNER, OTHER), ATTRIBUTES),
         *2 * [*itertools.product(REVOCATIONS, (A, B), [OTHER], ATTRIBUTES)]]
kinds = [kind for kind in kinds if kind[0] is not remove_acl or kind[3] in ('acl', 'default')]
if ARGS[1] == 'pairs':
    cases = all_pairs()
elif ARGS[1] == 'moves':
    cases = moves()
else:
    cases = [Case(number, *kind) for number, kind in enumerate(chance.sample(kinds, int(ARGS[1]) or len(kinds)))]
# The mount gets no time to fetch anything after these.
late = [case for case in cases if case.change in REVOCATIONS and chance.random() < 0.5]
for case in cases:
    case.make()
    case.second = case.data
sync(A)
check(cases, lambda case: case.result(case.name) == case.data and (case.name == 'file' or case.result('second') == case.data))
make_changes([case for case in cases if case not in late])
settle()
make_changes(late)
os.kill(int(ARGS[0]), 9)
check(cases, is_right_in_outage)
