# SPDX-License-Identifier: Apache-2.0
"""growth.py [JOB...]: prints a line `JOB FIGURE DESCRIPTION` for these jobs, or for all. $T has one replica, and a mount."""
import contextlib
import ctypes
import itertools
import json
import os
import pathlib
import shutil
import statistics
import subprocess
import sys
import tempfile
import time

T = pathlib.Path(os.environ['T'])
CTL = ['quorumctl', '--timeout', '60', '--server', f'unix:{T}/1/sock']
NUMBERS = itertools.count()
PIECE_BYTES = 32768
RESTORE_ROUNDS = 5


def ctl(*command):
    return subprocess.run([*CTL, *command], check=True, capture_output=True, text=True).stdout


def round_trips(*command, status=0):
    link = T / f'link{next(NUMBERS)}'
    done = subprocess.run([sys.executable, pathlib.Path(__file__).with_name('round_trips.py'), link, T / '1/sock',
                           'quorumctl', '--timeout', '60', '--server', f'unix:{link}', *command], capture_output=True, text=True)
    assert done.returncode == status and done.stdout, done.stderr
    return int(done.stdout)


def folder(files, text, suffix='.conf', directories=10):
    top = T / f'folder{next(NUMBERS)}'
    for number in range(files):
        path = top / f'{number % directories}/{number}{suffix}'
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f'server = {text}\n')
    return top


def with_history(*folders):
    """Puts these folders in turn. Returns the path, and the zxid of the first version."""
    path, zxids = f'/app{next(NUMBERS)}', []
    ctl('history', '--create', path)
    for each in folders:
        ctl('put', '-r', '--delete', each, path)
        zxids.append(str(json.loads(ctl('--json', 'status'))['applied_index']))
    return path, zxids[0]


def two_versions(files, **shape):
    """The files keep their size, so only their data tells them apart."""
    return with_history(folder(files, 'old', **shape), folder(files, 'new', **shape))


def large(text):
    """The text, filled up to 300 KiB."""
    return text + '\n# a line that stays the same' * (300 * 1024 // 29)


def two_large_versions():
    return with_history(folder(100, large('old')), folder(100, large('new')))


def nested_directories():
    top = T / f'folder{next(NUMBERS)}'
    for names in itertools.product('abcde', repeat=3):
        top.joinpath(*names).mkdir(parents=True)
        top.joinpath(*names, 'file').touch()
    return with_history(top)[0]


@contextlib.contextmanager
def running(*command, **streams):
    with subprocess.Popen([*CTL, *command], **streams) as process:
        try:
            yield process
        finally:
            process.terminate()


# ---- round trips ----

def deploy():
    """round trips of a deploy of 300 files"""
    path, _ = two_versions(300)
    return round_trips('deploy', '--no-hosts', folder(300, 'now'), path)


def deploy_at():
    """round trips of deploy --at for 300 files"""
    path, zxid = two_versions(300)
    trips = round_trips('deploy', '--no-hosts', '--at', zxid, path)
    assert ctl('get', f'{path}/7/297.conf') == 'server = old\n'
    return trips


def review():
    """round trips of deploy -n --diff --at for 100 templates"""
    path, zxid = two_versions(100, suffix='.qtmpl')
    return round_trips('deploy', '-n', '--diff', '--no-hosts', '--at', zxid, path)


def fail_deploy(files, old, new):
    path, _ = with_history(folder(files, old))
    # In memory, because the deploy polls while the host waits for its disk.
    with (tempfile.TemporaryDirectory(dir='/dev/shm') as host,
          running('watch', path, '--install', f'{host}/etc', '--state', f'{host}/state', '--exec', f'grep -q old {host}/etc/0/0.conf',
                  stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)):
        ctl('rollout', 'wait', '-n', '1', '-w', '60', path)
        trips = round_trips('deploy', folder(files, new), path, status=3)
    assert ctl('get', f'{path}/0/0.conf') == f'server = {old}\n'
    return trips


def failed_deploy():
    """round trips of a failed deploy of 200 files, with its rollback"""
    return fail_deploy(200, 'old', 'new')


def restore_at():
    """round trips of restore --at for 150 edited files"""
    path, zxid = two_versions(150)
    trips = round_trips('restore', '--at', zxid, path)
    assert ctl('get', f'{path}/9/149.conf') == 'server = old\n'
    return trips


def diff():
    """round trips of diff -q for 300 files"""
    path, zxid = two_versions(300)
    return round_trips('diff', '-q', '--at', zxid, path, status=1)


def large_restore():
    """round trips of restore --at for 100 edited files of 300 KiB"""
    path, zxid = two_large_versions()
    trips = round_trips('restore', '--at', zxid, path)
    assert ctl('get', f'{path}/9/99.conf') == f'server = {large("old")}\n'
    return trips


def large_deploy_at():
    """the same for deploy --at"""
    path, zxid = two_large_versions()
    trips = round_trips('deploy', '--no-hosts', '--at', zxid, path)
    assert ctl('get', f'{path}/9/99.conf') == f'server = {large("old")}\n'
    return trips


def large_failure():
    """the same for a failed deploy, with its upload and its rollback"""
    return fail_deploy(100, large('old'), large('new'))


def large_diff():
    """the same for diff"""
    path, zxid = two_large_versions()
    return round_trips('diff', '--at', zxid, path, status=1)


def rm():
    """round trips of rm with 300 files"""
    path, _ = with_history(folder(300, 'old'))
    trips = round_trips('rm', *(f'{path}/{number % 10}/{number}.conf' for number in range(300)))
    assert ctl('ls', f'{path}/9') == ''
    return trips


def rm_links():
    """the same through a link, with each of 100 directories after its two files"""
    top = folder(0, '')
    top.mkdir()
    folder(200, 'old', directories=100).rename(top / 'v1')
    (top / 'current').symlink_to('v1')
    path, _ = with_history(top)
    names = (name for number in range(100) for name in (f'{number}/{number}.conf', f'{number}/{number + 100}.conf', number))
    trips = round_trips('rm', *(f'{path}/current/{name}' for name in names))
    assert ctl('ls', f'{path}/v1') == ''
    return trips


def rm_recursive():
    """round trips of rm -r with 300 directories of two files"""
    path, _ = with_history(folder(600, 'old', directories=300))
    trips = round_trips('rm', '-r', *(f'{path}/{number}' for number in range(300)))
    assert ctl('ls', path) == ''
    return trips


def du():
    """round trips of du for 155 directories in three levels"""
    return round_trips('du', nested_directories())


def locks():
    """round trips of locks -r for the same"""
    return round_trips('locks', '-r', nested_directories())


# ---- processes ----

def runs_of_diff(*command, status):
    wrapper = T / f'bin{next(NUMBERS)}/diff'
    wrapper.parent.mkdir()
    wrapper.write_text(f'#!/bin/sh\necho >>"$0.runs"\nexec {shutil.which("diff")} "$@"\n')
    wrapper.chmod(0o755)
    done = subprocess.run([*CTL, *command], env={**os.environ, 'PATH': f'{wrapper.parent}:{os.environ["PATH"]}'},
                          capture_output=True, text=True)
    assert (done.returncode, done.stdout.count('\n@@ ')) == (status, 300), done.stderr
    return len(wrapper.with_suffix('.runs').read_text())


def diff_processes():
    """processes that diff starts for 300 changed files"""
    path, zxid = two_versions(300)
    return runs_of_diff('diff', '--at', zxid, path, status=1)


def review_processes():
    """the same for deploy -n --diff"""
    path, _ = with_history(folder(300, 'old'))
    return runs_of_diff('deploy', '-n', '--diff', '--no-hosts', folder(300, 'new'), path, status=0)


# ---- CPU time ----

def cpu_s(variable, work, prepare=lambda: None):
    """The least CPU time of a process's event loop in three tries."""
    def used():
        return int(pathlib.Path(f'/proc/{os.environ[variable]}/schedstat').read_text().split()[0]) / 1e9

    costs = []
    for _ in range(3):
        prepare()
        before = used()
        work()
        time.sleep(0.05)  # pace: the kernel counts when the process sleeps
        costs.append(used() - before)
    return min(costs)


def earlier_version():
    """CPU time of listing a version of 7,200 replaced names, in times that of 900"""
    def cost(files):
        path, zxid = with_history(*(folder(files, 'old', suffix, files // 20) for suffix in ('.a', '.b')))
        return cpu_s('REPLICA_PID', lambda: ctl('du', '--at', zxid, path))

    return cost(7200) / cost(900)


def process_cpu_s(variable):
    """The CPU time of all threads of a process so far."""
    clock = ctypes.c_int()
    assert ctypes.CDLL(None).clock_getcpuclockid(int(os.environ[variable]), ctypes.byref(clock)) == 0
    return time.clock_gettime(clock.value)


def removable(files, copies):
    """Returns so many histories, each with a directory `dir` of so many files."""
    top = folder(0, '')
    top.mkdir()
    folder(files, 'old').rename(top / 'dir')
    return [with_history(top) for _ in range(copies)]


def restore_cost(histories, options):
    """The replica's mean CPU time for bringing back a removed directory."""
    ctl('rm', '-r', *(f'{path}/dir' for path, _ in histories))
    before = process_cpu_s('REPLICA_PID')
    for path, zxid in histories:
        ctl('restore', *options, '--at', zxid, path)
    return (process_cpu_s('REPLICA_PID') - before) / len(histories)


def restore_ratio(*options):
    """A read costs more in a store with more tables, and a flush is due after so many bytes. So both sizes take turns in
    one store, and restore as many files in each turn."""
    small, big = removable(1100, copies=10), removable(11000, copies=1)
    rounds = [(restore_cost(small, options), restore_cost(big, options)) for _ in range(RESTORE_ROUNDS)]
    return statistics.median(big_s / small_s for small_s, big_s in rounds)


def restore_growth():
    """CPU time of restore --at for 11,000 removed files, in times that of 1,100"""
    return restore_ratio()


def missing_growth():
    """the same with --missing"""
    return restore_ratio('--missing')


def write_cost(order):
    data = os.urandom(24 << 20)
    count = len(data) // PIECE_BYTES

    def write(numbers):
        path = T / f'mount/file{next(NUMBERS)}'
        with path.open('wb') as file:
            for offset in (number * PIECE_BYTES for number in numbers):
                os.pwrite(file.fileno(), data[offset:offset + PIECE_BYTES], offset)
        path.unlink()

    return cpu_s('MOUNT_PID', lambda: write(order(count))) / cpu_s('MOUNT_PID', lambda: write(range(count)))


def swapped_writes():
    """CPU time of writing 24 MiB with each second piece early, in times that of writing in order"""
    return write_cost(lambda count: (number ^ 1 for number in range(count)))


def backward_writes():
    """the same from the last piece to the first"""
    return write_cost(lambda count: reversed(range(count)))


JOBS = (deploy, deploy_at, review, failed_deploy, restore_at, diff, du, locks,
        large_restore, large_deploy_at, large_failure, large_diff,
        rm, rm_links, rm_recursive,
        diff_processes, review_processes,
        earlier_version, restore_growth, missing_growth, swapped_writes, backward_writes)
for job in [globals()[name] for name in sys.argv[1:]] or JOBS:
    print(f'{job.__name__:<16} {round(job(), 1):>6}  {job.__doc__}')
