# SPDX-License-Identifier: Apache-2.0
"""growth.py [JOB...]: prints a line `JOB FIGURE DESCRIPTION` for these jobs, or for all. $T has one replica, and a mount."""
import contextlib
import itertools
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time

T = pathlib.Path(os.environ['T'])
CTL = ['quorumctl', '--timeout', '60', '--server', f'unix:{T}/1/sock']
NUMBERS = itertools.count()
PIECE_BYTES = 32768


def ctl(*command):
    return subprocess.run([*CTL, *command], check=True, capture_output=True, text=True).stdout


def round_trips(*command, status=0):
    link = T / f'link{next(NUMBERS)}'
    done = subprocess.run([sys.executable, pathlib.Path(__file__).with_name('round_trips.py'), link, T / '1/sock',
                           'quorumctl', '--timeout', '60', '--server', f'unix:{link}', *command], capture_output=True, text=True)
    assert done.returncode == status, done.stderr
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


def failed_deploy():
    """round trips of a failed deploy of 200 files, with its rollback"""
    path, _ = with_history(folder(200, 'old'))
    # In memory, because the deploy polls while the host waits for its disk.
    with (tempfile.TemporaryDirectory(dir='/dev/shm') as host,
          running('watch', path, '--install', f'{host}/etc', '--state', f'{host}/state', '--exec', f'grep -q old {host}/etc/0/0.conf',
                  stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)):
        ctl('rollout', 'wait', '-n', '1', '-w', '60', path)
        trips = round_trips('deploy', folder(200, 'new'), path, status=3)
    assert ctl('get', f'{path}/0/0.conf') == 'server = old\n'
    return trips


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


def du():
    """round trips of du for 155 directories in three levels"""
    return round_trips('du', nested_directories())


def locks():
    """round trips of locks -r for the same"""
    return round_trips('locks', '-r', nested_directories())


# ---- CPU time ----

def cpu_s(variable, work):
    """The least CPU time of a process's event loop in three tries."""
    def used():
        return int(pathlib.Path(f'/proc/{os.environ[variable]}/schedstat').read_text().split()[0]) / 1e9

    costs = []
    for _ in range(3):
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


JOBS = deploy, deploy_at, review, failed_deploy, restore_at, diff, du, locks, earlier_version, swapped_writes, backward_writes
for job in [globals()[name] for name in sys.argv[1:]] or JOBS:
    print(f'{job.__name__:<16} {round(job(), 1):>6}  {job.__doc__}')
