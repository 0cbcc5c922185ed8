# SPDX-License-Identifier: Apache-2.0
"""parts.py CASE: the cases of parts.bats. They use the hosts of tests/promises."""
import collections
import contextlib
import ctypes
import errno
import itertools
import mmap
import os
import random
import signal
import subprocess
import sys
import threading
import time

from scripts import close_gate
from stale_writes import PATIENT, cut_host, lose_session, main, newest, sends, start
from watchers import events_of
from world import BIN, LIBC, PATIENCE, T, error_of, read, sync, wait_until, write

SOFT = f'soft,{PATIENT}'  # A close on a full disk fails, which is a simple way to lose a write.
TIMED = f'{PATIENT},publish_after=1'
LETTERS = {0x2: 'M', 0x8: 'C', 0x100: 'N'}  # MODIFY, CLOSE_WRITE, and CREATE for a new file
MARKS = itertools.count()


class Watcher:
    """Collects the events of the directory `in` on one host, as a string of LETTERS for each name."""

    def __init__(self, world, host):
        self.world, self.host, self.seen = world, host, collections.defaultdict(str)
        self.fd = LIBC.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
        self.names = {}
        self.add('')

    def add(self, name):
        """Also watches the file itself. Its events are those of `NAME itself`."""
        sync(self.host.root)
        watch = LIBC.inotify_add_watch(self.fd, f'{self.host.root}/in/{name}'.encode(), sum(LETTERS))
        assert watch >= 0
        self.names[watch] = f'{name} itself'

    def poll(self):
        for watch, mask, name in events_of(self.fd):
            name, letter = name or self.names[watch], LETTERS.get(mask, '')
            if letter != 'M' or not self.seen[name].endswith('M'):
                self.seen[name] += letter
        return self.seen

    def expect(self, wanted):
        """Compares the events since the last call. Successive Ms count as one."""
        wait_until(lambda: all(len(self.poll()[name]) >= len(events) for name, events in wanted.items()),
                   f'{self.host.name} has the events {wanted}')
        mark = f'mark{next(MARKS)}'  # Events of one directory come in order.
        self.world.replicas[0].ctl('create', f'/in/{mark}', 'x')
        wait_until(lambda: self.poll()[mark], f'{self.host.name} has all events')
        seen = {name: events for name, events in self.seen.items() if events and not name.startswith('mark')}
        assert seen == wanted, (self.host.name, seen, wanted)
        self.seen.clear()


def watch(world, **more):
    """Returns the watchers of a plain mount and of a mirror."""
    os.makedirs(f'{world.near.root}/in', exist_ok=True)
    hosts = [world.host('plain', 1, PATIENT, **more), world.host('mirror', 1, f'{PATIENT},ro,mirror={T}/copy', **more)]
    return [Watcher(world, host) for host in hosts]


def expect(watchers, **wanted):
    for watcher in watchers:
        watcher.expect(wanted)


def create(host, name, flags=os.O_TRUNC):
    return os.open(f'{host.root}/in/{name}', os.O_WRONLY | os.O_CREAT | flags, 0o666)


def await_content(world, name, content):
    wait_until(lambda: os.path.exists(f'{world.near.root}/in/{name}') and newest(world, f'in/{name}') == content, f'{name} is published')


def begin(world, host, *names):
    """Returns new open files, of which the time limit has published a part."""
    files = [create(host, name) for name in names]
    for fd in files:
        os.write(fd, b'one')
    for name in names:
        await_content(world, name, b'one')
    return files


def begin_watched(world, host, watchers, *names):
    files = begin(world, host, *names)
    expect(watchers, **dict.fromkeys(names, 'NM'))
    return files


def reload(host):
    host.reload()
    wait_until(lambda: b'event=signal' in read(f'{host.root}.log') and host.has_reloaded(), 'the mount has reloaded')


def crash(host):
    with host.crashed():
        pass


def takeovers_of_kernel():
    """Before Linux 6.9, a crash ends the open files."""
    return [reload, crash] if tuple(map(int, os.uname().release.split('.')[:2])) >= (6, 9) else [reload]


@contextlib.contextmanager
def full_disk(world):
    with world.known_full_disk(f'{world.near.root}/probe'):
        yield
    wait_until(lambda: error_of(write, f'{world.near.root}/probe', b'x') == 0, 'the disk has room')


@contextlib.contextmanager
def full_quota(world, path='in'):
    os.setxattr(f'{world.near.root}/{path}', 'user.znode.quota.bytes', b'1')
    yield
    os.removexattr(f'{world.near.root}/{path}', 'user.znode.quota.bytes')


# ---- events ----

def last_close(world):
    watchers, host = watch(world), world.host('writer', 1, TIMED)
    job = start(host, 'exec >in/killed; printf one; exec sleep 1000')
    await_content(world, 'killed', b'one')
    expect(watchers, killed='NM')
    rest, idle, copied = begin_watched(world, host, watchers, 'rest', 'idle', 'copied')
    os.write(idle, b'two')
    os.fsync(idle)
    os.write(copied, b'two')
    subprocess.run(['flock', f'{host.root}/lock', 'true'], check=True)
    copy = os.dup(copied)
    os.close(copied)
    expect(watchers, idle='M', copied='M')
    os.write(rest, b'two')
    for fd in rest, idle, copy:
        os.close(fd)
    job.kill()
    expect(watchers, rest='MC', idle='C', copied='C', killed='C')
    write(f'{host.root}/in/idle', b'whole')
    expect(watchers, idle='MC')

    os.mkdir(f'{host.root}/in/dir')
    inner = Watcher(world, watchers[0].host)
    inner.add('dir')
    data, = begin(world, host, 'dir/.znode-data')
    wait_until(lambda: inner.poll()['.znode-data'] == 'NM', 'the data of a directory gives MODIFY')
    os.close(data)
    wait_until(lambda: inner.poll()['.znode-data'] == 'NMC', 'and then CLOSE_WRITE')


def other_events(world):
    watchers, host = watch(world), world.host('writer', 1, f'{PATIENT},publish_after=600')
    timed = world.host('timed', 1, TIMED)
    log, synced = create(timed, 'log', os.O_APPEND), create(host, 'synced')
    expect(watchers, log='N', synced='N')
    for _ in range(2):
        for fd in log, synced:
            os.write(fd, b'line')
        os.fsync(synced)
        expect(watchers, log='MC', synced='MC')
    with full_disk(world):
        os.write(log, b'kept')
        time.sleep(1.5)  # duration: the append grows older than the limit
    expect(watchers, log='MC')
    for fd in log, synced:
        os.close(fd)
    expect(watchers)


def takeovers(world):
    watchers, host = watch(world), world.host('writer', 1, f'{PATIENT},publish_after=3')
    for take_over in takeovers_of_kernel():
        idle, busy = begin(world, host, 'idle', 'busy')
        young, unused = create(host, 'young'), os.open(f'{host.root}/in/idle', os.O_WRONLY)
        expect(watchers, idle='NM', busy='NM', young='N')
        take_over(host)
        os.close(unused)
        os.utime(idle)
        for fd in busy, young:
            os.write(fd, b'two')
            os.fsync(fd)
        expect(watchers, busy='M', young='MC')
        for fd in idle, busy, young:
            os.close(fd)
        expect(watchers, idle='C', busy='C')
        for name in 'idle', 'busy', 'young':
            os.unlink(f'{host.root}/in/{name}')


def late_close(world):
    watchers, host, other = watch(world), cut_host(world, TIMED), world.host('other', 1, TIMED)
    reconnect, expired, taken, later = begin_watched(world, host, watchers, 'reconnect', 'expired', 'taken', 'later')
    host.link.stall()
    sends(host, os.close, reconnect)
    host.link.break_connections()
    host.link.heal()
    expect(watchers, reconnect='C')

    host.link.stall()
    for fd in expired, taken:
        sends(host, os.close, fd)
    successor = create(other, 'taken')
    os.write(successor, b'next')
    await_content(world, 'taken', b'next')
    lose_session(host)
    os.close(later)
    expect(watchers, expired='C', later='C', taken='M')
    os.close(successor)
    expect(watchers, taken='C')

    if crash in takeovers_of_kernel():
        crashed, = begin_watched(world, host, watchers, 'crashed')
        host.link.stall()
        sends(host, os.close, crashed)
        with host.crashed():
            host.link.break_connections()
            host.link.heal()
        expect(watchers, crashed='C')
    full, = begin_watched(world, host, watchers, 'full')
    with full_disk(world):
        sends(host, os.close, full)
    expect(watchers, full='C')


def lost_end(world):
    watchers, host = watch(world), world.host('writer', 1, f'{SOFT},publish_after=2')
    dropped, refused, retried = begin_watched(world, host, watchers, 'dropped', 'refused', 'retried')
    with full_disk(world):
        os.write(dropped, b'two')
        assert error_of(os.close, dropped) == errno.ENOSPC
    with full_quota(world):
        sync(host.root)
        assert [error_of(os.write, fd, b'two') for fd in (refused, retried)] == [errno.EDQUOT] * 2
    reload(host)
    os.write(retried, b'two')
    for fd in refused, retried:
        os.close(fd)
    expect(watchers, retried='MC')

    stopped, = begin_watched(world, host, watchers, 'stopped')
    os.write(stopped, b'two')
    host.unmount()
    expect(watchers, stopped='M')
    dying = cut_host(world, TIMED)
    begin_watched(world, dying, watchers, 'dead')
    dying.link.stall()
    dying.killer.communicate(b'\n')
    expect(watchers)


def whole_files(world):
    watchers, host = watch(world), world.host('writer', 1, PATIENT)
    write(f'{host.root}/big', FIRST)
    copied, refused = create(host, 'copied'), create(host, 'refused')
    mapped = os.open(f'{host.root}/in/mapped', os.O_RDWR | os.O_CREAT)
    expect(watchers, copied='N', refused='N', mapped='N')
    with open(f'{host.root}/big') as big:
        assert os.copy_file_range(big.fileno(), copied, len(FIRST)) == len(FIRST)
    os.ftruncate(mapped, 4)
    LIBC.mmap.restype = ctypes.c_void_p  # Python's own mapping would keep a copy of the descriptor.
    pages = LIBC.mmap(None, ctypes.c_size_t(4), mmap.PROT_WRITE, mmap.MAP_SHARED, mapped, ctypes.c_long(0))
    os.close(mapped)
    with full_quota(world):
        sync(host.root)
        assert error_of(os.write, refused, b'two') == errno.EDQUOT
    os.close(refused)
    expect(watchers, copied='M', mapped='M')
    os.write(copied, REST)
    os.close(copied)
    ctypes.memmove(pages, b'full', 4)
    LIBC.munmap(ctypes.c_void_p(pages), ctypes.c_size_t(4))
    expect(watchers, copied='MC', mapped='MC')
    assert [newest(world, f'in/{name}') for name in ('copied', 'mapped')] == [FIRST + REST, b'full']


def stop(world):
    watchers, host = watch(world), world.host('writer', 1, PATIENT)
    quick, slow = create(host, 'quick'), create(host, 'slow')
    expect(watchers, quick='N', slow='N')
    for fd in quick, slow:
        os.write(fd, b'one')
    host.holder.terminate()
    wait_until(lambda: b'event=signal' in read(f'{host.root}.log'), 'the mount stops')
    os.write(quick, b'two')
    os.close(quick)
    host.holder.wait(PATIENCE)
    expect(watchers, quick='MC', slow='M')
    assert (newest(world, 'in/quick'), newest(world, 'in/slow')) == (b'onetwo', b'one')


def missed(world):
    watchers, host = watch(world, is_remote=True), world.host('writer', 1, TIMED)

    def while_away(function, restarts):
        for watcher in watchers:
            watcher.host.link.stall()
        result = function()
        sync(host.root)
        if restarts:
            world.replicas[0].end(signal.SIGTERM)
            world.replicas[0].start()
            world.replicas[0].ctl('sync')
        for watcher in watchers:
            watcher.host.link.break_connections()
            watcher.host.link.heal()
        return result

    def go_on(closed, grown):
        os.close(closed)
        os.write(grown, b'two')
        os.fsync(grown)

    files = while_away(lambda: begin(world, host, 'closed', 'grown'), restarts=False)
    expect(watchers, closed='NM', grown='NM')
    while_away(lambda: go_on(*files), restarts=False)
    expect(watchers, closed='C', grown='M')

    plain, mirror = watchers
    files = while_away(lambda: begin(world, host, 'a', 'b'), restarts=True)
    mirror.expect({'a': 'NM', 'b': 'NM'})
    wait_until(lambda: b'events_missed' in read(f'{plain.host.root}.log'), 'the plain mount has given up')
    plain.expect({})
    for name, fd in zip('ab', files):
        plain.add(name)
        os.write(fd, b'more')
        os.fsync(fd)
    mirror.expect({'a': 'M', 'b': 'M'})
    plain.expect({'a': 'M', 'b': 'M', 'a itself': 'M', 'b itself': 'M'})
    while_away(lambda: go_on(*files), restarts=True)
    mirror.expect({'a': 'C', 'b': 'M'})
    plain.expect({'a itself': 'C', 'b itself': 'M'})


def follower(world):
    watch(world)
    host, reader = world.host('writer', 1, TIMED), world.hosts['plain']
    log, = begin(world, host, 'log')
    sync(reader.root)
    line, rounds = b'x' * 99 + b'\n', int(os.environ.get('ROUNDS', 1000))

    def produce():
        for _ in range(rounds):
            os.write(log, line)
            os.fsync(log)
    with open(f'{reader.root}/in/log', 'rb', buffering=0) as file:
        threading.Thread(target=produce, daemon=True).start()
        data, end = b'', time.monotonic() + 2 * PATIENCE
        while len(data) < 3 + rounds * len(line) and time.monotonic() < end:
            data += file.read(1 << 16)
    assert data == b'one' + line * rounds, f'{data.count(0)} zeros in {len(data)} bytes'


# ---- renames ----

def lose_by_disk(world, _, files):
    with full_disk(world):
        for fd in files:
            assert errno.ENOSPC in (error_of(os.write, fd, b'two'), error_of(os.close, fd))


def lose_by_refusal(world, host, files):
    """The accepted bytes around the refused ones are published afterwards."""
    for fd in files:
        os.write(fd, b'two')
    with full_quota(world):
        sync(host.root)
        assert {error_of(os.write, fd, b'x' * 100000) for fd in files} == {errno.EDQUOT}
    for fd in files:
        error_of(os.write, fd, b'end')
        error_of(os.close, fd)


def lose_by_crash(_, host, files):
    for fd in files:
        os.write(fd, b'two')  # A first write may ask the leader.
    host.link.stall()  # Appends would be published soon.
    for fd in files:
        os.write(fd, b'two')
    with host.crashed():
        host.link.break_connections()
        host.link.heal()
    for fd in files:
        assert error_of(os.close, fd) == errno.EIO


def renames(world):
    os.mkdir(f'{world.near.root}/in')
    host = world.host('writer', 1, SOFT, is_remote=True)
    os.chdir(f'{host.root}/in')
    takeovers = takeovers_of_kernel()
    losses = [lose_by_disk, lose_by_refusal] + [lose_by_crash] * (crash in takeovers)
    for lose, take_over in itertools.product(losses, [None, *takeovers]):
        for name in 'replaced', 'emptied', 'place', 'log':
            write(name, b'old content')
        halves = {'new': create(host, 'new', os.O_EXCL), 'replaced': create(host, 'replaced'), 'emptied': create(host, 'emptied', 0)}
        wholes = {'log': create(host, 'log', os.O_APPEND), 'new log': create(host, 'new log', os.O_APPEND), 'place': create(host, 'place', 0)}
        os.ftruncate(halves['emptied'], 0)
        files = halves | wholes
        for fd in files.values():
            os.write(fd, b'one')
            os.fsync(fd)
        if take_over is not None:
            mounts = read(f'{host.root}.log').count(b'event=mounted ')
            take_over(host)
            wait_until(lambda: read(f'{host.root}.log').count(b'event=mounted ') > mounts, 'the next process serves')
        lose(world, host, files.values())
        for name in files:
            results = [error_of(os.rename, name, 'moved') for _ in range(2)]
            assert results == ([errno.EIO, 0] if name in halves else [0, errno.ENOENT]), (name, lose, take_over, results)


def crash_on_old_kernel(world):
    os.environ['QUORUMFS_KERNEL'] = '6.1'
    os.mkdir(f'{world.near.root}/in')
    host = world.host('writer', 1, PATIENT)
    write(f'{host.root}/in/old', b'old')
    half, old = create(host, 'half'), create(host, 'old')
    os.write(half, b'one')
    os.fsync(half)
    for fd in half, old:
        os.write(fd, b'two')
    crash(host)
    wait_until(lambda: read(f'{host.root}.log').count(b'event=mounted ') == 2, 'the mount is back')
    os.chdir(f'{host.root}/in')
    assert [error_of(os.rename, name, 'moved') for name in ('half', 'old')] == [errno.EIO, 0]


# ---- the safe forms ----

GOOD, FIRST, REST = b'good\n', b'first ' * 12000, b'rest\n'  # The replicas copy a file of this size by themselves.
FORMS = ['report > f && sync -d f', 'rm -f f.new && report > f.new && mv f.new f', "quorumctl lock L -- sh -c 'report > f'"]
EARLY_WAYS = {
    'timed': 'cat $T/first',
    'fsync': 'dd if=$T/first conv=fsync status=none',
    'append': 'dd if=$T/first oflag=append conv=notrunc status=none',
    'copy': 'cat ../first',
    'flock': 'printf %s "$(cat $T/first)" && flock lock true',
    'rmdir': 'printf %s "$(cat $T/first)" && mkdir $ROOT/locks/$$ && rmdir $ROOT/locks/$$',
    'rename': 'cat $T/first && f=$(readlink /proc/$$/fd/1) && mv $f away && mv away $f',
}
# Like most programs, it checks its writes, and exits without closing its output.
REPORT = '''#!/bin/sh
at() { : >$WAITS.$1; flock -s $T/gates/$1 true; }
eval "$EARLY" || exit
at part
[ $PHASE = late ] || at trouble
echo rest || exit
[ $PHASE = early ] || at trouble
'''


class Script:
    """Its trouble begins before the rest is written in the phase `early`, and afterwards in the phase `late`."""

    def __init__(self, host, path, form, way, phase, shell):
        self.path, self.form, self.way, self.waits = path, form, way, f'{T}/gates/{path.replace("/", ".")}'
        self.text = f'`{form}` in {path} ({shell}, {way}, {phase})'
        os.mkdir(f'{host.root}/{path}')
        if way != 'copy' or 'mv' in form:  # The replicas copy only into an empty file.
            write(f'{host.root}/{path}/f', GOOD)
        variables = {'EARLY': EARLY_WAYS[way], 'PHASE': phase, 'WAITS': self.waits, 'ROOT': host.root,
                     'PATH': f'{T}/commands:{BIN}:{os.environ["PATH"]}'}
        self.process = subprocess.Popen([shell, '-c', form], cwd=f'{host.root}/{path}', env=os.environ | variables,
                                        stderr=subprocess.DEVNULL, start_new_session=True)

    def await_gate(self, name):
        wait_until(lambda: os.path.exists(f'{self.waits}.{name}'), f'{self.text} is at the gate {name}')

    def await_part(self, world):
        name = 'f.new' if 'mv' in self.form else 'f'
        self.await_gate('part')
        wait_until(lambda: FIRST.startswith(newest(world, f'{self.path}/{name}') or b'?'), f'{self.text} has published a part')

    def is_right(self, world):
        found = newest(world, f'{self.path}/f')
        if self.process.returncode == 0:
            return found == FIRST + REST
        return 'mv' not in self.form or found in (GOOD, FIRST + REST)


@contextlib.contextmanager
def by_quota(world, hosts, path):
    with full_quota(world, path):
        yield True


@contextlib.contextmanager
def by_disk(world, *_):
    with full_disk(world):
        yield True


@contextlib.contextmanager
def by_session(world, hosts, _):
    sessions = [host.status('session') for host in hosts]
    for host in hosts:
        host.link.stall()
    yield False
    time.sleep(1)  # duration: the outage, in which the scripts close their files
    for host, session in zip(hosts, sessions):
        world.replicas[0].ctl('session', 'kill', session)
        host.link.break_connections()
        host.link.heal()


@contextlib.contextmanager
def by_crash(_, hosts, __):
    for host in hosts:
        crash(host)
    yield True


def cross(world, hosts, trouble, choices):
    """A trouble yields True if the scripts can end while it lasts."""
    path = trouble.__name__
    os.mkdir(f'{world.near.root}/{path}')
    write(f'{world.near.root}/{path}/first', FIRST)
    world.settle()
    cases = list(itertools.product(FORMS, EARLY_WAYS, ['early', 'late']))
    with close_gate('part') as part, close_gate('trouble') as troubled:
        scripts = [Script(hosts[way == 'timed'], f'{path}/{number}', form, way, phase, choices.choice(['dash', 'bash']))
                   for number, (form, way, phase) in enumerate(choices.sample(cases, len(cases)))]
        for script in scripts:
            script.await_part(world)
        part.close()
        for script in scripts:
            script.await_gate('trouble')
        with trouble(world, hosts, path) as awaits_scripts:
            troubled.close()
            for script in scripts * awaits_scripts:
                script.process.wait(PATIENCE)
    statuses = [script.process.wait(PATIENCE) for script in scripts]
    for host in hosts:
        wait_until(lambda: host.status('unpublished') == '0' and host.status('state') == 'ok', f'{host.name} is at rest')
    faults = [f'{script.text} exits with {script.process.returncode}' for script in scripts if not script.is_right(world)]
    assert any(statuses) and not faults, '\n'.join([f'SEED={os.environ["SEED"]}: the data is wrong {path}:', *faults])


def safe_forms(world):
    for folder in 'commands', 'gates':
        os.mkdir(f'{T}/{folder}')
    write(f'{T}/first', FIRST)
    write(f'{T}/commands/report', REPORT.encode())
    os.chmod(f'{T}/commands/report', 0o755)
    hosts = [world.host(name, 1, options, is_remote=True) for name, options in (('untimed', SOFT), ('timed', f'{SOFT},publish_after=2'))]
    choices = random.Random(os.environ['SEED'])
    troubles = [by_quota, by_disk, by_session] + [by_crash] * (crash in takeovers_of_kernel())
    for trouble in choices.sample(troubles, len(troubles)):
        cross(world, hosts, trouble, choices)


main(globals()[sys.argv[1]])
