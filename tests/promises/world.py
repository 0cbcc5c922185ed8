# SPDX-License-Identifier: Apache-2.0
"""Three replicas, and the hosts that mount their tree. promises.bats has written the configurations into $T."""
import collections
import contextlib
import ctypes
import errno
import functools
import json
import os
import re
import signal
import subprocess

import waiting
from link import Link

T, BIN = os.environ['T'], os.environ['QUORUMFS_BIN']
ON_KERNEL = [f'{os.environ["QUORUMFS_TESTS"]}/mount/older_kernel', os.environ['KERNEL']] if 'KERNEL' in os.environ else []
SLOWNESS = int(os.environ.get('SLOWNESS', 1))
PATIENCE = 30 * SLOWNESS  # seconds
PUBLISH_AFTER = os.environ.get('PUBLISH_AFTER')  # seconds, for all mounts
NOBODY = 65534
SMALL_DISK = f'{T}/disk'
LIBC = ctypes.CDLL(None, use_errno=True)
# The default options. No trouble lasts for their `timeo`, so programs on such a host may get only the errors of a local disk.
PATIENT = 'rw' if SLOWNESS == 1 else f'timeo={10 * SLOWNESS}'

# At the exit of quorumctl's keeper, LeakSanitizer waits for a child. It hangs if the mount kills that child as a part of the job.
# So only the daemons are checked for leaks.
DAEMON_VARIABLES = {'LSAN_OPTIONS': os.environ.get('LSAN_OPTIONS', '')}
os.environ['LSAN_OPTIONS'] = 'detect_leaks=0'

wait_until = functools.partial(waiting.wait_until, seconds=PATIENCE, interval=0.02)


def read(path):
    with open(path, 'rb') as file:
        return file.read()


def write(path, data, mode='wb'):
    with open(path, mode) as file:
        file.write(data)


def write_and_sync(path, data):
    """On a full disk, fsync fails where close would wait."""
    with open(path, 'wb', 0) as file:
        file.write(data)
        os.fsync(file.fileno())


def append(path, data):
    write(path, data, 'ab')


def sync(path):
    fd = os.open(path, os.O_RDONLY)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)


def error_of(function, *arguments):
    """Returns the errno of a call, or 0 if it succeeds."""
    try:
        function(*arguments)
    except OSError as error:
        return error.errno
    return 0


def is_blocked(pid):
    """True if the process waits in a system call for the answer of a mount."""
    place = read(f'/proc/{pid}/wchan')
    return b'fuse' in place or b'wait_answer' in place


def die_with_parent():
    PR_SET_PDEATHSIG = 1
    LIBC.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


def start_daemon(log, *command):
    with open(log, 'a') as file:
        return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=file, stderr=file, env=os.environ | DAEMON_VARIABLES,
                                preexec_fn=die_with_parent)


class Replica:
    def __init__(self, number):
        self.number = number
        self.socket = f'{T}/{number}/sock'
        self.process = None

    def start(self):
        if self.process is None:
            folder = f'{T}/{self.number}'
            self.process = start_daemon(f'{folder}/log', f'{BIN}/quorumd', '--config', f'{folder}/conf')

    def end(self, how=signal.SIGKILL):
        if self.process is not None:
            process, self.process = self.process, None
            process.send_signal(how)
            status = process.wait(PATIENCE)
            assert status in (0, -how), f'replica {self.number} has ended with status {status}'

    def ctl(self, *command, check=True):
        line = [f'{BIN}/quorumctl', '--timeout', str(PATIENCE), '--server', f'unix:{self.socket}', *command]
        return subprocess.run(line, stdout=subprocess.PIPE, check=check).stdout


class Host:
    """A mount at `root`. It tries replica `first` first, and has a `link` if it is remote.

    `under` is a command that starts the mount program. With a `uid`, the replicas take the mount for that user's.
    """

    def __init__(self, name, replicas, first, options, is_remote, under=(), uid=0):
        self.under, self.uid = under, uid
        self.name, self.root, self.options = name, f'{T}/{name}', options
        sockets = [replica.socket for replica in replicas[first - 1:] + replicas[:first - 1]]
        self.link = None
        if is_remote:
            ends = {f'{self.root}.{place}.sock': to for place, to in enumerate(sockets)}
            self.link, sockets = Link(ends, self.enter), list(ends)
        self.servers = ','.join(f'unix:{path}' for path in sockets)
        self.holder = None
        os.mkdir(self.root)

    def enter(self):
        """Makes this process a program of the host."""
        os.setresgid(self.uid, self.uid, 0)
        os.setresuid(self.uid, self.uid, 0)
        die_with_parent()

    def mount(self):
        self.holder = start_daemon(f'{self.root}.log', *self.under, *ON_KERNEL, f'{BIN}/quorumfs', '-f', '-o', self.options,
                                   self.servers, self.root)
        wait_until(lambda: os.path.ismount(self.root), f'{self.name} is mounted')

    def unmount(self):
        if self.holder is not None:
            holder, self.holder = self.holder, None
            subprocess.run(['umount', '--lazy', '--no-canonicalize', self.root], stderr=subprocess.DEVNULL)
            holder.terminate()
            try:
                holder.wait(PATIENCE)
            finally:
                holder.kill()

    def reload(self):
        self.holder.send_signal(signal.SIGHUP)

    def has_reloaded(self):
        log = read(f'{self.root}.log')
        return log.rfind(b'event=mounted ') > log.rfind(b'event=signal number=1\n')

    @contextlib.contextmanager
    def crashed(self):
        """Kills the serving process. Its successor starts after the block."""
        pid = self.holder.pid
        self.holder.send_signal(signal.SIGSTOP)
        try:
            os.kill(int(read(f'/proc/{pid}/task/{pid}/children').split()[0]), signal.SIGKILL)
            yield
        finally:
            self.holder.send_signal(signal.SIGCONT)
        wait_until(lambda: error_of(sync, self.root) == 0, f'{self.name} works again')

    def expect_no_crash(self):
        """Programs may not notice a crash, because the holder starts another process. Only the test sends SIGKILL."""
        crash = re.search(rb'^.*(at=check|Sanitizer|runtime error|event=mount_again(?!.*signal=9$)).*',
                          read(f'{self.root}.log'), re.MULTILINE)
        assert crash is None, f'{self.name} has crashed: {crash[0].decode()}'

    def status(self, name):
        lines = read(f'{self.root}/.quorumfs/status').decode().splitlines()
        return dict(line.partition(' ')[::2] for line in lines)[name]


class World:
    def __init__(self):
        self.replicas = [Replica(number) for number in (1, 2, 3)]
        self.hosts = {}
        self.troubles = collections.Counter()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for host in self.hosts.values():
            if host.link is not None:
                host.link.heal()
            host.unmount()
        for replica in self.replicas:
            replica.end()

    def use_small_disk(self):
        """Puts the data of all replicas on a disk that full_disk can fill. It needs a mount namespace of its own."""
        os.mkdir(SMALL_DISK)
        subprocess.run(['mount', '-t', 'tmpfs', '-o', 'size=700m', 'small', SMALL_DISK], check=True)
        for replica in self.replicas:
            conf = f'{T}/{replica.number}/conf'
            write(conf, read(conf).replace(f'{T}/{replica.number}/data'.encode(), f'{SMALL_DISK}/{replica.number}'.encode()))

    @contextlib.contextmanager
    def full_disk(self):
        """Leaves the replicas too little room for clients' writes."""
        room = os.statvfs(SMALL_DISK)
        with open(f'{SMALL_DISK}/filler', 'wb') as filler:
            os.unlink(filler.name)
            os.posix_fallocate(filler.fileno(), 0, room.f_bavail * room.f_frsize - (20 << 20))
            yield

    def least_free_bytes(self) -> int:
        """The smallest free space that any replica believes any member to have."""
        # With full disks, the command reports bad health by its exit status.
        statuses = [json.loads(replica.ctl('--json', 'status', check=False)) for replica in self.replicas]
        return min((member['disk_free_bytes'] for status in statuses for member in status['members'] if member['disk_free_bytes']), default=0)

    @contextlib.contextmanager
    def known_full_disk(self, probe: str):
        """Like full_disk, but begins when all replicas know of it. Before that, ENOSPC comes and goes: the leader's log
        can notice the shortage a second before the disks are next measured, and a measurement can meet a half-filled disk."""
        def warnings(replica):
            return read(f'{T}/{replica.number}/log').count(b'event=tree_fills_disks')

        # A replica warns again only after it has seen room.
        wait_until(lambda: self.least_free_bytes() > 100 << 20, 'all replicas know of the room')
        before = {replica: warnings(replica) for replica in self.replicas}
        with self.full_disk():
            wait_until(lambda: all(warnings(replica) > count for replica, count in before.items()), 'no replica has room')
            wait_until(lambda: error_of(write_and_sync, probe, b'x') == errno.ENOSPC, 'the disks are full')
            yield

    def start(self):
        self.heal()
        self.near = self.host('near', 1, PATIENT)
        mirror = f',mirror={T}/far-copy,mirror_private' if os.environ.get('MIRROR') else ''
        self.far = self.host('far', 2, PATIENT + mirror, is_remote=True)
        # On an old kernel, a mount needs a /proc of its own pid namespace.
        self.host('container', 3, PATIENT, is_remote=True, under=[] if ON_KERNEL else ['unshare', '--pid', '--fork', '--kill-child'])
        self.host('user', 1, PATIENT, is_remote=True, under=['setpriv', '--bounding-set', '-sys_ptrace'], uid=NOBODY)

    def host(self, name, first, options, is_remote=False, **limits):
        """Returns the host of this name, mounted. A scene that needs a host of its own unmounts it at its end."""
        if PUBLISH_AFTER and 'publish_after' not in options:
            options += f',publish_after={PUBLISH_AFTER}'
        if name not in self.hosts:
            self.hosts[name] = Host(name, self.replicas, first, options, is_remote, **limits)
        if self.hosts[name].holder is None:
            self.hosts[name].options = options
            self.hosts[name].mount()
        return self.hosts[name]

    def heal(self):
        """Ends all troubles, and waits until every replica serves."""
        for host in self.hosts.values():
            if host.link is not None:
                host.link.heal()
        for replica in self.replicas:
            replica.start()
        for replica in self.replicas:
            replica.ctl('sync')

    def settle(self):
        """Waits until every host shows all changes."""
        for host in self.hosts.values():
            if host.holder is not None:
                sync(host.root)

    def counts(self):
        return ', '.join(f'{count} {name}' for name, count in sorted(self.troubles.items()))
