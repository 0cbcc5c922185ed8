# SPDX-License-Identifier: Apache-2.0
"""The parts of jobs.sh. "cpu" in a row is the processor time of servers and mounts for one job."""
import os
import re
import statistics
import subprocess
import sys
import time

from jobs_clients import (CLOSE, EPHEMERAL, ETCD, LIBC, OURS, SEQUENTIAL, SYSTEMS, ZK_SYSTEMS, Etcd, T, Zk, b64, children,
                          cpu_of, create, etcdctl, mount, multi, quorumctl, row, run, running, sync_mounts, wait_until)
from jobs_events import IN_CLOSE_WRITE, by_etcd_watch, by_inotify, by_zookeeper_watch, new_file, rename_over, rewrite
from jobs_locks import command, contend, etcd_lock, flock, mkdir, recipe, run_contenders, wear
from jobs_readers import compare_builds, compare_readers, compare_writers, mounted

AGE = int(os.environ.get('AGE', 1000000))
WATCHES = 50


def timed(system, job, step, count=5, pause_s=0.3):
    times, before = [], system.cpu()
    for number in range(count):
        time.sleep(pause_s)  # pace
        begin = time.monotonic()
        step(number)
        times.append(time.monotonic() - begin)
    return row(system, job, f'median {statistics.median(times) * 1e3:8.3f} ms', (system.cpu() - before) / count)


def make_folder(name, files):
    for number in range(files):
        path = T / f'{name}/{number // 10}/{number}'
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text('x' * 500)


def resident_mib(pid):
    with open(f'/proc/{pid}/status') as status:
        return int(re.search(r'VmRSS:\s*(\d+)', status.read())[1]) / 1024


def idle():
    """Resident MiB with a nearly empty tree, after 30 quiet seconds; a server's is the median of three"""
    def show(system, what, mib):
        print(f'  {system.name:<10} {what:<40} {mib:5.1f}')

    key = T / 'host.key'
    run(*quorumctl(0), 'key', 'add', '--output', key, 'host')
    watch = 'quorumctl', '--server', OURS.addresses, '--key', key, 'watch', '--install', T / 'installed', '/config/site'
    with running([watch]) as (agent,), mounted('idle', 'quorumfs', '-f', '-o', f'key={key}', OURS.addresses) as mount_pids:
        time.sleep(30)  # duration
        for system in SYSTEMS.values():
            show(system, 'server', statistics.median(map(resident_mib, system.pids[:3])))
        show(OURS, 'mount with a key, both processes', sum(map(resident_mib, mount_pids)))
        show(OURS, 'agent with a key', resident_mib(agent.pid))


def locks():
    """A lock between running programs on three hosts"""
    contend(OURS, 'flock(2)', flock)
    contend(OURS, 'mkdir(2), again after 1 ms', mkdir)
    for system in ZK_SYSTEMS:
        contend(system, "ZooKeeper's recipe", recipe(system, '/recipe'))
    if ETCD:
        contend(ETCD, 'lock service', etcd_lock)


def commands():
    """A lock between scripts, which start a command each time"""
    loop = 'until mkdir "$0" 2>/dev/null; do sleep 0.01; done; rmdir "$0"'
    contend(OURS, 'flock FILE true', command(lambda host: ('flock', mount(host) / 'locks/file', 'true')))
    contend(OURS, 'mkdir, again after 10 ms', command(lambda host: ('sh', '-c', loop, mount(host) / 'locks/dir')))
    contend(OURS, 'quorumctl lock', command(lambda host: (*quorumctl(host), 'lock', '/locks/ctl', '--', 'true')))
    if ETCD:
        contend(ETCD, 'etcdctl lock', command(lambda host: (*etcdctl(host), 'lock', 'ctl', 'true')))


def events():
    """From the start of a write until a watcher on another host has the new value"""
    for change in rewrite, rename_over, new_file:
        by_inotify(change)
    for system in ZK_SYSTEMS:
        by_zookeeper_watch(system)
    if ETCD:
        by_etcd_watch()


def deploy(*options):
    (T / 'site/0/0').write_text(str(time.time()))
    run(*quorumctl(0), 'deploy', '-w', '60', *options, T / 'site', '/config/site')


def site_watch(host, script):
    return *quorumctl(host), 'watch', '-r', '-d', '0', '/config/site', '--name', f'host{host}', '--exec', script


def spread(system, job, watch_on, change):
    """Measures a change until each watch has run its script, which it also does at its start."""
    ran = T / 'ran'

    def step(number):
        ran.write_text('')
        change(number)
        wait_until(lambda: ran.stat().st_size >= WATCHES)

    ran.write_text('')
    with running(watch_on(host, f'echo >>"{ran}"') for host in range(WATCHES)):
        wait_until(lambda: ran.stat().st_size >= WATCHES)
        return timed(system, job, step)


def deploys():
    """One change until 50 watches have run a command; only a deploy also copies files and collects results"""
    spread(OURS, 'deploy, 20 files', site_watch, lambda _: deploy())
    spread(OURS, 'deploy --canary', site_watch, lambda _: deploy('--canary', 'host0'))
    run(*quorumctl(0), 'create', '/site', '0')
    spread(OURS, 'quorumctl set, quorumctl watch',
           lambda host, script: (*quorumctl(host), 'watch', '-d', '0', '/site', '--exec', script),
           lambda number: run(*quorumctl(0), 'set', '/site', str(number + 1)))
    if ETCD:
        first = Etcd(0).ask('kv/put', key=b64('site'))['header']['revision']
        spread(ETCD, 'etcdctl put, etcdctl watch',
               lambda host, script: (*etcdctl(host), 'watch', f'--rev={first}', 'site', '--', 'sh', '-c', script),
               lambda number: run(*etcdctl(0), 'put', 'site', str(number)))


def transactions():
    """1,000 new files of 500 bytes in one transaction; only put -r starts a program and reads files"""
    make_folder('many', 1000)
    timed(OURS, 'quorumctl put -r', lambda n: run(*quorumctl(n), 'put', '-r', T / 'many', f'/put{n}'))
    for system in ZK_SYSTEMS:
        timed(system, "ZooKeeper's multi", lambda n: Zk(system, n).ask(
            multi([create(f'/multi{n}'), *(create(f'/multi{n}/{i}', 'x' * 500) for i in range(1000))])))
    if ETCD:
        timed(ETCD, 'txn', lambda n: Etcd(n).ask('kv/txn', success=[
            {'request_put': {'key': b64(f'{n}/{i}'), 'value': b64('x' * 500)}} for i in range(1000)]))


def worn():
    """ZooKeeper's recipe after 40,000 earlier holders"""
    for system in ZK_SYSTEMS:
        wear(system, '/worn', 40000)
        contend(system, "ZooKeeper's recipe", recipe(system, '/worn'))


def saves():
    """The mounts' processor time for saving a file, by the writer's inotify watches on another filesystem"""
    fd = LIBC.inotify_init()
    for watches in 0, 10000:
        for number in range(watches):
            (path := T / f'watched{number}').touch()
            assert LIBC.inotify_add_watch(fd, bytes(path), IN_CLOSE_WRITE) >= 0
        before = cpu_of(OURS.pids[3:])
        for _ in range(200):
            (mount(0) / 'saved').write_text('x')
        row(OURS, f'{watches} watches', '', (cpu_of(OURS.pids[3:]) - before) / 200)
    os.close(fd)


def readers():
    """Programs that read cached files of another user; CPU time of the program and the filesystem"""
    compare_readers()


def writers():
    """Changes on mounts without and with name_cache; medians of rounds that alternate"""
    compare_writers()


def builds():
    """The readers and writers on the mount program OTHER_QUORUMFS and on this one; medians of ROUNDS that alternate"""
    compare_builds()


def wear_sessions(count):
    """Opens so many sessions, each of which makes an ephemeral node and ends."""
    for done in range(0, count, 300):
        clients = [Zk(OURS, host, waits=False) for host in range(min(300, count - done))]
        for zk in clients:
            zk.packet()
            zk.send(create('/members/member-', flags=EPHEMERAL | SEQUENTIAL), CLOSE)
        for zk in clients:
            zk.answer()
            zk.answer()


def listing(path):
    zk = Zk(OURS, 0)
    return timed(OURS, f'listing of {path}', lambda _: zk.ask(children(path)), count=2000, pause_s=0.001)


AGED_JOBS = {'recipe': lambda: contend(OURS, "ZooKeeper's recipe", recipe(OURS, '/recipe')),
             'flock': lambda: contend(OURS, 'flock(2)', flock),
             'mkdir': lambda: contend(OURS, 'mkdir(2), again after 1 ms', mkdir),
             'queue': lambda: listing('/queue'),
             'members': lambda: listing('/members'),
             'session': lambda: timed(OURS, 'a session with a node', lambda _: wear_sessions(1), count=500, pause_s=0),
             'event': lambda: by_inotify(rewrite),
             'deploy': lambda: spread(OURS, 'deploy, 20 files', site_watch, lambda _: deploy())}


def warm_up():
    for top in '/queue', '/members':
        wear(OURS, top, 1)
    for job in AGED_JOBS.values():
        job()


def list_on_all_mounts():
    """A mount hears of the changes in a directory that it has cached, or prefetched. Both ensembles must pay alike for that."""
    for host in range(3):
        for name in 'recipe', 'queue', 'members':
            os.listdir(mount(host) / name)


def print_size():
    memory = round(resident_mib(OURS.pids[0]))
    store, log = subprocess.check_output(['du', '-sm', 'store', 'log'], cwd=T / '1/data', text=True).split()[::2]
    print(f'  MiB of one replica: memory {memory}, store {store}, log {log}')


def young():
    """The new ensemble of `aged`, which names a job in each line of input"""
    warm_up()
    list_on_all_mounts()
    for line in sys.stdin:
        print('cost', AGED_JOBS[line.strip()]())
    print_size()


def cost_of_young(process, job):
    print(job, file=process.stdin, flush=True)
    while not (line := process.stdout.readline()).startswith('cost '):
        assert line, 'the new ensemble has ended'
        print(line, end='')
    return float(line.split()[1])


def wear_all():
    wear_sessions(AGE)
    with running([site_watch(0, 'true')]):
        for _ in range(AGE // 1000):
            deploy('--no-hosts')
    flocks = 0
    while flocks < AGE // 50:
        flocks += run_contenders(flock, 1)[0]
    wear(OURS, '/queue', AGE, backlog=AGE * 2 // 5, flags=0)
    wear(OURS, '/recipe', AGE)
    print(f'After {AGE:,} holders, queue items and sessions, {flocks:,} handovers of flock and {AGE // 1000:,} deploys')


def aged():
    """Each job on a new ensemble and on one after long use, in turn, because the machine's speed drifts"""
    warm_up()
    wear_all()
    list_on_all_mounts()
    ratios = {}
    with subprocess.Popen(['tests/bench/jobs.sh', 'young'], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                          env={**os.environ, 'PEERS': ''}) as process:
        for name, job in AGED_JOBS.items():
            rounds = [(cost_of_young(process, name), job()) for _ in range(5)]
            ratios[name] = statistics.median(old / new for new, old in rounds)
        print(process.communicate()[0], end='')
    print_size()
    print('Multiples of the processor time, median of 5:', ', '.join(f'{name} {ratio:.2f}' for name, ratio in ratios.items()))


def prepare():
    for name in 'locks', 'conf', 'config':
        (mount(0) / name).mkdir()
    (mount(0) / 'locks/file').touch()
    rewrite(mount(0) / 'conf', '0')
    sync_mounts()
    run(*quorumctl(0), 'history', '--keep', '1d', '/config')
    make_folder('site', 20)
    deploy('--no-hosts')


def warm_zookeeper():
    if zookeeper := SYSTEMS.get('zookeeper'):  # A cold Java is half as fast.
        wear(zookeeper, '/warm', 60000)
        run_contenders(recipe(zookeeper, '/warm'), 20)


def main(names):
    usual = [locks, commands, events, deploys, transactions, worn, saves, readers, writers]
    parts = {part.__name__: part for part in [*usual, idle, aged, young, builds]}
    if not set(names) <= set(parts):
        sys.exit(f'jobs.sh: the parts are {", ".join(parts)}')
    prepare()
    if names != ['idle']:
        warm_zookeeper()
    for part in [parts[name] for name in names] or usual:
        print(part.__doc__)
        part()


main(sys.argv[1:])
