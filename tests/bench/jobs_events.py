# SPDX-License-Identifier: Apache-2.0
"""Watchers for jobs.py. A watcher is a generator that yields when it is ready, and then each new value."""
import base64
import itertools
import json
import multiprocessing
import os
import statistics
import time

from jobs_clients import ETCD, LIBC, OURS, Etcd, Zk, b64, create, get_and_watch, mount, row, set_data, sync

IN_CLOSE_WRITE, IN_MOVED_TO = 0x8, 0x80
STAT_BYTES = 68
VALUES = itertools.count(1)


def delays(write, watcher):
    """Yields the milliseconds from each write until the watcher has its value."""
    ours, theirs = multiprocessing.Pipe()

    def watch():
        for value in watcher:
            theirs.send((time.monotonic(), int(value)))

    def heard():
        assert ours.poll(10), 'no event'
        return ours.recv()

    process = multiprocessing.Process(target=watch, daemon=True)
    process.start()
    heard()
    for value in itertools.islice(VALUES, 50):
        time.sleep(0.005)  # pace
        begin = time.monotonic()
        write(str(value))
        while (event := heard())[1] != value:
            pass
        yield (event[0] - begin) * 1e3
    process.kill()
    process.join()


def notice(system, job, writer_on, watcher_on):
    """Each server has each role once."""
    before = system.cpu()
    times = sorted(ms for host in range(3) for ms in delays(writer_on(host), watcher_on(host + 1)))
    result = f'median {statistics.median(times):6.2f} ms, p90 {times[len(times) * 9 // 10]:6.2f} ms'
    return row(system, job, result, (system.cpu() - before) / len(times))


def rewrite(folder, value):
    (folder / 'file').write_text(value)


def rename_over(folder, value):
    (folder / 'tmp').write_text(value)
    (folder / 'tmp').rename(folder / 'file')


def new_file(folder, value):
    (folder / value).write_text(value)


def by_inotify(change):
    def watcher(host):
        folder, fd = mount(host) / 'conf', LIBC.inotify_init()
        assert LIBC.inotify_add_watch(fd, bytes(folder), IN_CLOSE_WRITE | IN_MOVED_TO) >= 0
        yield 0
        while True:
            name = os.read(fd, 32)[16:].rstrip(b'\0').decode()
            if name != 'tmp':
                yield (folder / name).read_text()

    return notice(OURS, f'inotify: {change.__name__.replace("_", " ")}',
                  lambda host: lambda value: change(mount(host) / 'conf', value), watcher)


def by_zookeeper_watch(system):
    def writer(host):
        zk = Zk(system, host)
        return lambda value: zk.ask(set_data('/value', value))

    def watcher(host):
        zk = Zk(system, host)
        zk.ask(sync('/value'))
        while True:
            yield zk.ask(get_and_watch('/value'))[4:-STAT_BYTES]
            zk.packet()

    Zk(system, 0).ask(create('/value', '0'), may_fail=True)
    return notice(system, "ZooKeeper's watch", writer, watcher)


def by_etcd_watch():
    def writer(host):
        etcd = Etcd(host)
        return lambda value: etcd.ask('kv/put', key=b64('value'), value=b64(value))

    def watcher(host):
        etcd = Etcd(host)
        lines = etcd.send('watch', create_request={'key': b64('value')})
        lines.readline()
        yield 0
        for line in lines:
            yield base64.b64decode(json.loads(line)['result']['events'][-1]['kv']['value'])

    return notice(ETCD, 'watch', writer, watcher)
