# SPDX-License-Identifier: Apache-2.0
"""The holder of a lock goes on after an outage, and after a cut in which nobody wants its lock. It does nothing beside a rival.

Each program counts under a lock, on a host of its own. A scene stops all of them somewhere under their locks, causes one trouble, and
lets them go on at some moment of it. A rival is the same program on another host. In the end no number was committed twice, each
commit is stored, and the databases are intact.
"""
import collections
import contextlib
import fcntl
import itertools
import json
import mmap
import multiprocessing
import os
import re
import sqlite3
import time
from random import Random

import journal
from world import PATIENCE, SLOWNESS, T, read, sync, wait_until, write

SESSION = 6 * SLOWNESS  # seconds
INSIDE = None

Setup = collections.namedtuple('Setup', 'path name waits synchronous')


# ---- programs: each yields INSIDE between the steps under its lock, and then the number that it has committed ----

def count_in_database(setup):
    """The small cache makes SQLite write pages before the commit."""
    database = sqlite3.connect(setup.path, isolation_level=None, timeout=PATIENCE if setup.waits else 0)
    database.executescript(f'pragma cache_size=2; pragma wal_autocheckpoint=20; pragma synchronous={setup.synchronous}')
    with contextlib.closing(database):
        while True:
            database.execute('begin immediate')
            yield INSIDE
            number = database.execute('select count(*) + 1 from commits').fetchone()[0]
            database.execute('insert into commits values(?, ?, randomblob(30000))', (number, setup.name))
            yield INSIDE
            database.execute('update commits set pad = null where number = ?', (number - 3,))
            database.execute('commit')
            yield number


def lock(fd, setup):
    fcntl.lockf(fd, fcntl.LOCK_EX | (0 if setup.waits else fcntl.LOCK_NB), 8)


def count_in_file(setup):
    fd = os.open(setup.path, os.O_RDWR)
    while True:
        lock(fd, setup)
        yield INSIDE
        number = int(os.pread(fd, 8, 0)) + 1
        yield INSIDE
        os.pwrite(fd, b'%08d' % number, 0)
        yield INSIDE
        os.fsync(fd)
        fcntl.lockf(fd, fcntl.LOCK_UN, 8)
        yield number


def count_in_mapping(setup):
    fd = os.open(setup.path, os.O_RDWR)
    pages = mmap.mmap(fd, 0)
    while True:
        lock(fd, setup)
        yield INSIDE
        number = int(pages[:8]) + 1
        yield INSIDE
        pages[:8] = b'%08d' % number
        yield INSIDE
        fcntl.lockf(fd, fcntl.LOCK_UN, 8)
        yield number


def count_as_daemon(setup):
    fd = os.open(f'{setup.path}.pid', os.O_RDWR | os.O_CREAT)
    lock(fd, setup)
    os.ftruncate(fd, 0)
    os.write(fd, b'%d\n' % os.getpid())
    while True:
        yield INSIDE
        number = int(read(setup.path)) + 1
        yield INSIDE
        write(f'{setup.path}.{setup.name}', b'%08d' % number)
        os.rename(f'{setup.path}.{setup.name}', setup.path)
        yield number


DATABASES = ['delete', 'wal']  # journal modes
PROGRAMS = {**dict.fromkeys(DATABASES, count_in_database), 'file': count_in_file, 'mapping': count_in_mapping, 'daemon': count_as_daemon}
NUMBERS = itertools.count()


class Holder:
    """A program in a process of its own. It shares no semaphore with the scene, because it may be paused or killed."""

    def __init__(self, kind, directory, random, waits=True, synchronous='full'):
        self.kind, self.name = kind, f'{kind}-{next(NUMBERS)}'
        self.log = f'{T}/{self.name}.steps'
        self.is_held, self.is_inside, self.is_stopped = (multiprocessing.RawValue('b') for _ in range(3))
        write(self.log, b'')
        setup = Setup(f'{directory}/{kind}', self.name, waits, synchronous)
        self.process = multiprocessing.Process(target=self.run, args=(setup, Random(random.random())), daemon=True)
        self.process.start()

    def run(self, setup, random):
        os.dup2(os.open(f'{self.log}.errors', os.O_WRONLY | os.O_CREAT), 2)
        for number in PROGRAMS[self.kind](setup):
            write(self.log, b'%d\n' % (number or 0), 'ab')
            if number is not INSIDE and self.is_stopped.value:
                return
            self.is_inside.value = number is INSIDE and self.is_held.value and random.random() < 0.5
            while self.is_inside.value and self.is_held.value:
                time.sleep(0.02)  # poll
            time.sleep(0.02)  # pace

    def steps(self):
        """Returns the number or 0 for each step that has succeeded."""
        return [int(line) for line in read(self.log).split()]

    def commits(self):
        return [number for number in self.steps() if number]

    def progress(self):
        """SQLite has a cache of its own, so only its commits need the file."""
        return self.commits() if self.kind in DATABASES else self.steps()

    def end(self):
        self.is_stopped.value = True
        self.process.join(PATIENCE)
        assert self.process.exitcode is not None, f'{self.name} hangs'

    def expect_success(self):
        assert self.process.exitcode == 0, f'{self.name} has ended with {self.process.exitcode}: {read(f"{self.log}.errors")[-200:]}'


class Scene:
    def __init__(self, world, path, random, has_rivals):
        self.world, self.path, self.random = world, path, random
        self.near = f'{world.near.root}/{path}'
        self.prepare()
        self.host = world.host('holders', random.randint(1, 3), f'session_timeout={SESSION}', is_remote=True)
        self.log_start = len(read(f'{self.host.root}.log'))
        # Without syncs, SQLite promises nothing for a lost session, as for a loss of power.
        synchronous = 'full' if has_rivals else random.choice(['off', 'full'])
        self.holders = [Holder(kind, f'{self.host.root}/{path}', random, synchronous=synchronous) for kind in PROGRAMS]
        self.rivals = []
        self.last_progress = {}  # of the holders that were under their locks when a rival had committed
        wait_until(lambda: all(holder.commits() for holder in self.holders), 'all programs are at work')
        for holder in self.holders:
            holder.is_held.value = True
        wait_until(lambda: all(holder.is_inside.value for holder in self.holders), 'all programs are under their locks')

    def prepare(self):
        os.mkdir(self.near)
        for mode in DATABASES:
            with contextlib.closing(sqlite3.connect(f'{self.near}/{mode}')) as database:
                database.executescript(f'pragma journal_mode={mode}; create table commits(number primary key, holder, pad)')
        for kind in PROGRAMS.keys() - DATABASES:
            write(f'{self.near}/{kind}', b'0' * 8)

    def go_on(self, chance=1):
        for holder in self.holders:
            if self.random.random() < chance:
                holder.is_held.value = False

    def cut(self):
        if self.random.random() < 0.3:
            self.host.link.deafen()
            self.go_on(0.2)
            time.sleep(self.random.random())  # duration: requests arrive without an answer
        self.host.link.stall()
        self.go_on(0.3)

    def await_lapse(self):
        def has_lapsed():
            locks = json.loads(self.world.replicas[0].ctl('--json', 'locks', f'/{self.path}/daemon.pid'))['locks']
            assert locks, 'a session has ended although nobody wanted its locks'
            return locks[0].get('lapsed')
        wait_until(has_lapsed, 'the session has lapsed')

    def restart_leader(self):
        self.world.replicas[int(self.world.near.status('leader')) - 1].end()
        for replica in self.world.replicas:
            replica.start()
        for replica in self.world.replicas:
            replica.ctl('sync')

    def let_rivals_commit(self, waits):
        """The daemon holds its lock for certain, so its rival ends the session."""
        for kind in sorted({'daemon', *self.random.sample(list(PROGRAMS), self.random.choice([1, len(PROGRAMS)]))}):
            self.rivals.append(Holder(kind, self.near, self.random, waits))
        for rival in self.rivals:
            rival.end()
            assert rival.commits(), f'a rival has not got the lock of a silent host: {read(f"{rival.log}.errors")[-200:]}'
            rival.expect_success()
        self.last_progress = {holder: holder.progress() for holder in self.holders if holder.is_held.value}
        self.go_on()
        time.sleep(0.3)  # duration: a step that did not wait would succeed

    def has_missed_pause(self):
        """The short session leaves under a second for the pause. A mount that gets too little CPU in it must kill its jobs."""
        return re.search(rb'event=job_killed .*reason=(frozen|no_leader) ', read(f'{self.host.root}.log')[self.log_start:])

    def check_holders(self):
        if not self.rivals:
            for holder in self.holders:
                if holder.kind != 'daemon' or not self.has_missed_pause():
                    holder.expect_success()
            assert self.host.status('lost_sessions') == '0'
            return
        for holder, progress in self.last_progress.items():
            assert holder.progress() == progress, f'{holder.name} has used its file beside a rival'
        assert self.host.status('lost_sessions') == '1', 'a session has outlived one of its locks'

    def check_commits(self, kind):
        commits = [(number, holder.name) for holder in self.holders + self.rivals if holder.kind == kind for number in holder.commits()]
        assert len(dict(commits)) == len(commits), f'two holders have committed the same number: {commits[-8:]}'
        if kind not in DATABASES:
            assert int(read(f'{self.near}/{kind}')) >= max(dict(commits)), f'{kind} has lost a commit'
            return
        with contextlib.closing(sqlite3.connect(f'{self.near}/{kind}', timeout=PATIENCE)) as database:
            assert database.execute('pragma integrity_check').fetchall() == [('ok',)], f'{kind} is damaged'
            stored = database.execute('select number, holder from commits order by number').fetchall()
        assert [number for number, _ in stored] == list(range(1, len(stored) + 1)), f'{kind} has gaps'
        assert set(commits) <= set(stored), f'{kind} has lost a commit'


# ---- troubles ----

def outage(scene):
    for replica in scene.random.sample(scene.world.replicas, scene.random.choice([2, 3])):
        replica.end()
    scene.go_on(0.3)
    time.sleep(SESSION)  # duration: the lease ends
    scene.go_on()
    time.sleep(scene.random.uniform(0.3, SESSION / 2))  # duration: the rest of the outage


def cut_without_rival(scene):
    scene.cut()
    scene.await_lapse()
    if scene.random.random() < 0.5:
        scene.restart_leader()
    scene.go_on()
    time.sleep(scene.random.uniform(0.3, 1))  # duration: the rest of the cut


def cut_around_timeout(scene):
    """The host returns at about the moment at which its session lapses."""
    scene.cut()
    time.sleep(scene.random.uniform(0.7, 1.2) * SESSION)  # duration: of the cut


def cut_with_early_rival(scene):
    scene.cut()
    scene.let_rivals_commit(waits=True)


def cut_with_late_rival(scene):
    scene.cut()
    scene.await_lapse()
    if scene.random.random() < 0.5:
        scene.restart_leader()
    scene.let_rivals_commit(waits=False)


RIVALRIES = [cut_with_late_rival, cut_with_early_rival]
TROUBLES = [*RIVALRIES, outage, cut_without_rival, cut_around_timeout]


def try_holders(world, path, trouble, random):
    journal.note('scene', trouble.__name__)
    scene = Scene(world, f'{path}/{trouble.__name__}', random, trouble in RIVALRIES)
    trouble(scene)
    if random.random() < 0.5:
        scene.host.link.break_connections()
    world.heal()
    scene.go_on()
    for holder in scene.holders:
        holder.end()
    sync(scene.host.root)
    sync(world.near.root)
    scene.check_holders()
    for kind in PROGRAMS:
        scene.check_commits(kind)
    world.troubles[trouble.__name__] += 1
    scene.host.expect_no_crash()
    scene.host.unmount()


def holders_meet_trouble(world, path, random):
    for trouble in TROUBLES:
        try_holders(world, path, trouble, random)


SCENES = [holders_meet_trouble]
