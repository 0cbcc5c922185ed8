# SPDX-License-Identifier: Apache-2.0
"""Locks for jobs.py. A lock is a generator that takes it on one host while more() is true, and yields while it holds it."""
import fcntl
import multiprocessing
import os
import time

from jobs_clients import EPHEMERAL, SEQUENTIAL, Etcd, Zk, b64, children, create, delete, get_and_watch, mount, row, run

ROUND_S = float(os.environ.get('ROUND', 3))
CONTENDERS = int(os.environ.get('CONTENDERS', 6))
NAME_BYTES = len('lock-0000000000')


def run_contenders(lock, seconds):
    """Returns the changes of the holder, how often each contender has held the lock, and the duration."""
    holds = multiprocessing.RawArray('q', CONTENDERS)
    holder, handovers = multiprocessing.RawValue('q'), multiprocessing.RawValue('q')
    begin = time.monotonic() + 0.2

    def contender(host):
        time.sleep(max(0, begin - time.monotonic()))  # pace: all start together
        for _ in lock(host, lambda: time.monotonic() < begin + seconds):
            holds[host] += 1
            handovers.value += holder.value != host
            holder.value = host

    processes = [multiprocessing.Process(target=contender, args=[host], daemon=True) for host in range(CONTENDERS)]
    for process in processes:
        process.start()
    for process in processes:
        process.join(seconds + 60)
        assert process.exitcode == 0, 'a contender has failed'
    return handovers.value, holds, time.monotonic() - begin


def contend(system, job, lock):
    before = system.cpu()
    handovers, holds, seconds = run_contenders(lock, ROUND_S)
    result = f'{handovers / seconds:5.0f} handovers/s, smallest share {100 * min(holds) / sum(holds):2.0f} %'
    return row(system, job, result, (system.cpu() - before) / sum(holds))


def flock(host, more):
    with open(mount(host) / 'locks/file') as file:
        while more():
            fcntl.flock(file, fcntl.LOCK_EX)
            yield
            fcntl.flock(file, fcntl.LOCK_UN)


def mkdir(host, more):
    path = mount(host) / 'locks/dir'
    while more():
        time.sleep(0.001)  # poll
        try:
            path.mkdir()
        except FileExistsError:
            continue
        yield
        path.rmdir()


def recipe(system, top):
    """ZooKeeper's recipe: each waiter watches the node before its own."""
    Zk(system, 0).ask(create(top), may_fail=True)

    def ahead_of(zk, mine):
        listing = zk.ask(children(top))
        names = (listing[at:at + NAME_BYTES] for at in range(8, len(listing), 4 + NAME_BYTES))
        return max((name for name in names if name < mine[-NAME_BYTES:]), default=None)

    def lock(host, more):
        zk = Zk(system, host)
        while more():
            mine = zk.ask(create(f'{top}/lock-', flags=EPHEMERAL | SEQUENTIAL))[4:]
            while ahead := ahead_of(zk, mine):
                if zk.ask(get_and_watch(mine[:-NAME_BYTES] + ahead), may_fail=True):
                    zk.packet()
            yield
            zk.ask(delete(mine))
    return lock


def etcd_lock(host, more):
    etcd = Etcd(host)
    lease = etcd.ask('lease/grant', TTL=60)['ID']
    while more():
        key = etcd.ask('lock/lock', name=b64('lock'), lease=lease)['key']
        yield
        etcd.ask('lock/unlock', key=key)


def command(words_of):
    """A command that takes the lock and frees it. The ends of the commands stand for the order of the holders."""
    def lock(host, more):
        while more():
            run(*words_of(host))
            yield
    return lock


def wear(system, top, count, backlog=250, flags=EPHEMERAL):
    """Makes and removes so many children of a directory, of which up to `backlog` exist at a time."""
    zk = Zk(system, 0)
    zk.ask(create(top), may_fail=True)
    for done in range(0, count, backlog):
        names = zk.ask_all([create(f'{top}/lock-', flags=flags | SEQUENTIAL)] * min(backlog, count - done))
        zk.ask_all([delete(name[4:]) for name in names])
