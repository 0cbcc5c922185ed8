# SPDX-License-Identifier: Apache-2.0
"""Programs for jobs.py that read many files, as a user who does not own them, and what name_cache costs writers."""
import contextlib
import itertools
import os
import resource
import shutil
import socket
import statistics
import subprocess
import sys
import time
from pathlib import Path
from typing import NamedTuple

from jobs_clients import OURS, T, cpu_of, mount, run, running, wait_until

NOBODY = 'setpriv', '--reuid=65534', '--regid=65534', '--clear-groups'
PACKAGES = 'asyncio', 'email', 'http', 'json', 'logging', 'unittest', 'xml'
CHANGED_FILES = 50  # in one round
ARRIVALS = 10  # likewise
QUIET_S = 3.5  # name_cache caches no younger name
ROUND_S = float(os.environ.get('ROUND', 3))
daemons = []  # the processes behind the filesystem that is being measured


class Cost(NamedTuple):
    cpu_s: float
    elapsed_s: float

    def __truediv__(self, count):
        return Cost(self.cpu_s / count, self.elapsed_s / count)


def make_files(top):
    for package in PACKAGES:
        shutil.copytree(f'{os.path.dirname(os.__file__)}/{package}', top / 'python' / package)
    (top / 'site/src').mkdir(parents=True)
    (top / 'site/index.html').write_text('x' * 4000)
    for number in range(300):
        (top / f'site/src/C{number}.php').write_text(f'<?php class C{number} {{}}')
    (top / 'site/page.php').write_text('''<?php
        spl_autoload_register(function ($name) { if (file_exists($file = __DIR__ . "/src/$name.php")) require $file; });
        for ($i = 0; $i < 300; $i++) new ("C$i");''')


def cost(job, own_cpu):
    """Returns the cost of one job for the program and the filesystem, with warm caches. A round outlasts a loan."""
    job()
    job()
    count, before, begin = 0, own_cpu() + cpu_of(daemons), time.monotonic()
    while count == 0 or time.monotonic() < begin + ROUND_S:
        job()
        count += 1
    return Cost(own_cpu() + cpu_of(daemons) - before, time.monotonic() - begin) / count


def command_cost(*command, env=None):
    return cost(lambda: subprocess.run([*NOBODY, *command], env=env, cwd='/', stdout=subprocess.DEVNULL, check=True),
                lambda: sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]))


def stat(top, calls=30000):
    return command_cost('perl', '-e', f'stat $ARGV[0] or die for 1 .. {calls}', top / 'site/src/C0.php') / calls


def missing(top, calls=30000):
    return command_cost('perl', '-e', f'stat $ARGV[0] and die for 1 .. {calls}', top / 'site/src/missing.php') / calls


def long_listing(top, calls=30):
    return command_cost('ls', '-l', *[top / 'site/src'] * calls) / calls


def cat(top, calls=10000):
    return command_cost('cat', *[top / 'site/src/C0.php'] * calls) / calls


def imports(top):
    return command_cost(sys.executable, '-Bc', 'import asyncio, email.parser, http.server, json, unittest, xml.dom.minidom',
                        env={'PYTHONPATH': top / 'python'})


def serve(command_for, page):
    with socket.create_server(('127.0.0.1', 0)) as probe:
        address = probe.getsockname()

    def fetch():
        with socket.create_connection(address) as connection:
            connection.sendall(f'GET /{page} HTTP/1.0\r\n\r\n'.encode())
            assert connection.makefile('rb').read().split()[1] == b'200'
        return True

    def is_up():
        with contextlib.suppress(ConnectionRefusedError):
            return fetch()

    with running([(*NOBODY, *command_for('%s:%d' % address))]) as (server,):
        wait_until(is_up)
        return cost(fetch, lambda: cpu_of([server.pid]))


def nginx(top, page='index.html', settings=''):
    def command(address):
        folder = T / 'nginx'
        folder.mkdir(exist_ok=True)
        shutil.chown(folder, 65534)
        temporary = ''.join(f'{kind}_temp_path {folder};' for kind in ('client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'))
        (folder / 'conf').write_text(f'daemon off; master_process off; pid {folder}/pid; events {{}} http {{ {temporary} '
                                     f'access_log off; server {{ listen {address}; root {top}/site; {settings} }} }}')
        return 'nginx', '-e', 'stderr', '-c', folder / 'conf'
    return serve(command, page)


def try_files(top):
    return nginx(top, 'route', 'try_files $uri $uri/ $uri.html /index.html =404;')


def php(top):
    return serve(lambda address: ('php', '-d', 'opcache.file_update_protection=0', '-qS', address, '-t', top / 'site'), 'page.php')


READERS = {'stat': stat, 'a missing name': missing, 'cat': cat, 'ls -l of 300 files': long_listing,
           "Python's imports": imports, 'nginx, a file of 4 KB': nginx,
           'nginx with try_files': try_files, 'PHP, a page of 300 classes': php}
CHANGES = {'create': lambda path: path.with_suffix('.new').write_text('y'), 'rewrite': lambda path: path.write_text('y'),
           'rename': lambda path: path.rename(path.with_suffix('.new')), 'unlink': Path.unlink}


@contextlib.contextmanager
def mounted(name, *command):
    """Runs a FUSE program in the foreground for T/name, and yields its processes."""
    (T / name).mkdir(exist_ok=True)
    with running([(*command, T / name)]) as (process,):
        wait_until((T / name).is_mount)
        try:
            yield [process.pid, *Path(f'/proc/{process.pid}/task/{process.pid}/children').read_text().split()]
        finally:
            run('umount', '--lazy', T / name)


def ours(name, options, program='quorumfs'):
    return mounted(name, program, '-f', '-o', options, f'unix:{T}/1/sock')


def requests_of_stats(top, status):
    """Returns the requests that the mount with this status file gets for 2,000 calls of stat."""
    def count():
        return int(dict(line.split(' ', 1) for line in status.read_text().splitlines())['requests'])

    def stats():
        run(*NOBODY, 'perl', '-e', 'stat $ARGV[0] or die for 1 .. 2000', top / 'site/src/C0.php')

    stats()
    count()
    first, before = count(), count()
    stats()
    return count() - before - (before - first)


def compare_readers():
    """With OTHER_QUORUMFS, a column has that mount program."""
    T.chmod(0o755)
    make_files(T / 'local/read')
    make_files(mount(0) / 'read')
    mounts = {'mount': ours('mount', 'name_cache'), 'no-cache': ours('no-cache', 'no_name_cache')}
    if 'OTHER_QUORUMFS' in os.environ:
        mounts['other'] = ours('other', 'name_cache', program=os.environ['OTHER_QUORUMFS'])
    with contextlib.ExitStack() as stack:
        systems = {'local': [], 'bindfs': stack.enter_context(mounted('bindfs', 'bindfs', '-f', T / 'local'))}
        systems.update({name: stack.enter_context(each) + OURS.pids[:3] for name, each in mounts.items()})
        time.sleep(QUIET_S)  # pace
        disk = subprocess.check_output(['findmnt', '-no', 'FSTYPE', '-T', T], text=True).split()[-1]
        print(f'  {"":<28}', *(f'{title:>12}' for title in (f'{disk}, us', 'bindfs', *mounts)))
        for job, reader in READERS.items():
            costs = []
            for name, pids in systems.items():
                daemons[:] = pids
                costs.append(reader(T / name / 'read').cpu_s)
            print(f'  {job:<28} {costs[0] * 1e6:12.1f}', *(f'{each / costs[0]:11.1f}x' for each in costs[1:]))
        counts = [requests_of_stats(T / name / 'read', T / name / '.quorumfs/status') for name in mounts]
        print(f'  {"requests for 2,000 stat":<54}', *(f'{count:12}' for count in counts))


def make_changed_files(top, rounds):
    for job in CHANGES:
        for number in range(rounds):
            (top / f'{job}/{number}').mkdir(parents=True)
            for i in range(CHANGED_FILES):
                (top / f'{job}/{number}/{i}').write_text('x')


def change_cost(top, job, number):
    """Each change meets a file that is quiet and was just read, which is the worst case for the cache."""
    paths = [top / f'{job}/{number}/{i}' for i in range(CHANGED_FILES)]
    for path in 2 * paths:
        path.read_text()
    before, begin = cpu_of(daemons), time.monotonic()
    for path in paths:
        CHANGES[job](path)
    return Cost(cpu_of(daemons) - before, time.monotonic() - begin) / len(paths)


def compare_writers():
    rounds = 2 * max(1, int(4 * ROUND_S))
    make_changed_files(mount(0) / 'write', rounds)
    daemons.clear()
    with ours('plain', 'no_name_cache'), ours('cached', 'name_cache'):
        time.sleep(QUIET_S)  # pace
        for job in CHANGES:
            times = [change_cost(T / ('plain', 'cached')[number % 2] / 'write', job, number).elapsed_s for number in range(rounds)]
            plain, cached = statistics.median(times[0::2]), statistics.median(times[1::2])
            print(f'  {job:<10} {plain * 1e3:8.3f} ms, with name_cache {cached * 1e3:8.3f} ms ({cached / plain - 1:+.0%})')


def arrival_s(top, number):
    """Returns the time from another host's create until a busy prober finds the file, in a directory that was quiet."""
    times = []
    script = r'$| = 1; while (<STDIN>) { chomp; print "probes\n"; 1 until -e; print "found\n" }'
    with subprocess.Popen([*NOBODY, 'perl', '-e', script], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, cwd='/') as prober:
        for i in range(ARRIVALS):
            print(top / f'arrival/{number}/{i}/flag', file=prober.stdin, flush=True)
            prober.stdout.readline()
            time.sleep(0.02)  # pace
            begin = time.monotonic()
            (mount(1) / top.name / f'arrival/{number}/{i}/flag').touch()
            assert prober.stdout.readline() == 'found\n'
            times.append(time.monotonic() - begin)
    return statistics.median(times)


def print_pairs(row, pids, measure, rounds):
    """Calls measure(SIDE, NUMBER) for both sides in turn. Prints the median ratio, and the range of the middle half."""
    costs = {side: [] for side in pids}
    for number in range(2 * rounds):
        side = ('other', 'this', 'this', 'other')[number % 4]
        daemons[:] = pids[side]
        costs[side].append(measure(side, number))
    cells = []
    for field in range(len(Cost._fields)):
        ratios = [this[field] / other[field] for this, other in zip(costs['this'], costs['other'])]
        low, median, high = statistics.quantiles(ratios, method='inclusive')
        cells.append(f'{statistics.median(each[field] for each in costs["other"]) * 1e6:10.1f} us {median:5.2f}x ({low:.2f}-{high:.2f})')
    print(f'  {row:<42}', *cells)


def compare_builds():
    programs = {'other': os.environ['OTHER_QUORUMFS'], 'this': 'quorumfs'}
    rounds = int(os.environ.get('ROUNDS', 6))
    readers = READERS | {'stat': lambda top: stat(top, 2000), 'a missing name': lambda top: missing(top, 2000),
                         'cat': lambda top: cat(top, 500)}  # for short rounds
    T.chmod(0o755)
    make_files(mount(0) / 'builds')
    print(f'  {"":<42} {"CPU time: the other, and this":>32} {"elapsed time":>32}')
    for option in 'name_cache', 'no_name_cache':
        make_changed_files(mount(0) / option, 2 * rounds)
        for number, i in itertools.product(range(2 * rounds), range(ARRIVALS)):
            (mount(0) / option / f'arrival/{number}/{i}').mkdir(parents=True)
        with contextlib.ExitStack() as stack:
            pids = {side: stack.enter_context(ours(side, option, program=program)) + OURS.pids[:3] for side, program in programs.items()}
            time.sleep(QUIET_S)  # pace
            for job, reader in readers.items():
                print_pairs(f'{job}, {option}', pids, lambda side, _: reader(T / side / 'builds'), rounds)
            for job in CHANGES:
                print_pairs(f'{job}, {option}', pids, lambda side, number: change_cost(T / side / option, job, number), rounds)
            times = {side: [] for side in programs}
            for number, side in zip(range(2 * rounds), itertools.cycle(programs)):
                times[side].append(arrival_s(T / side / option, number))
            print(f'  a new file beside a prober, {option}:', *(f'{side} {statistics.median(each) * 1e3:.2f} ms' for side, each in times.items()))
