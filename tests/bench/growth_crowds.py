# SPDX-License-Identifier: Apache-2.0
"""growth_crowds.py JOB: prints the CPU time that many hosts, calls, locks, sections or levels cost, at a usual size and at ten times that.

$T has one new replica, whose status page is at $PAGE and whose client port is at $SERVER, and a mount.
The job `lapses` needs an idle machine, because one process plays all hosts, and must renew their sessions in time.
"""
import contextlib
import ctypes
import fcntl
import json
import os
import pathlib
import resource
import signal
import subprocess
import sys
import time
import urllib.request

T = pathlib.Path(os.environ['T'])
CTL = ['quorumctl', '--timeout', '60', '--server', f'unix:{T}/1/sock']
REPLICA, MOUNT = int(os.environ['REPLICA_PID']), int(os.environ['MOUNT_PID'])
COSTS = {}  # by description: the milliseconds of the replica, the mount and the ended children, for each size


def ctl(*command, check=True):
    return subprocess.run([*CTL, *command], check=check, stdout=subprocess.PIPE, text=True).stdout


def fetch(path):
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f'http://{os.environ["PAGE"]}/{path}') as answer:
        return answer.read().decode()


def cpu_s(pid):
    clock = ctypes.c_int()
    assert ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)) == 0
    return time.clock_gettime(clock.value)


@contextlib.contextmanager
def measured(description):
    def used():
        return cpu_s(REPLICA), cpu_s(MOUNT), sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])

    before = used()
    yield
    COSTS.setdefault(description, []).append([1000 * (now - then) for now, then in zip(used(), before)])


def wait_until(is_done):
    deadline = time.monotonic() + 120
    while not is_done():
        assert time.monotonic() < deadline
        time.sleep(0.25)  # poll


def lapses(scale):
    """1,000 and 10,000 hosts with a lock each"""
    count, key = 1000 * scale, T / f'fleet{scale}.key'
    key.touch(0o600)
    key.write_text(ctl('key', 'add', key.stem))
    with subprocess.Popen([f'{os.environ["QUORUMFS_TESTS"]}/bench/bench_mounts', '--server', ','.join([os.environ['SERVER']] * 3), '--key', key,
                           '--mounts', str(count), '--lapse-after', '15000'], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as hosts:
        try:
            with measured('they connect and lock'):
                assert hosts.stdout.readline().startswith(b'open ')
            with measured('their sessions lapse together'):
                hosts.send_signal(signal.SIGSTOP)
                wait_until(lambda: f'\nquorumfs_lapsed_sessions {count}\n' in fetch('metrics'))
            with measured('/status meanwhile'):
                fetch('status')
            with measured('locks -r meanwhile'):
                assert ctl('locks', '-r', '/').count('(lapsed)') == count
            with measured('they return'):
                hosts.send_signal(signal.SIGCONT)
                os.write(hosts.stdin.fileno(), b'\n')
                assert hosts.stdout.readline().endswith(b' sessions_lost=0 locks_lost=0\n')
        finally:
            hosts.kill()
    ctl('key', 'rm', key.stem)
    ctl('rm', '/file-0', *(f'/locks-{number}' for number in range(0, count, 100)))
    wait_until(lambda: len(json.loads(ctl('--json', 'session', 'ls'))) < 10)


@contextlib.contextmanager
def locked(paths):
    with contextlib.ExitStack() as files:
        for path in paths:
            fcntl.flock(files.enter_context(open(path, 'a')), fcntl.LOCK_EX)
        yield


def waits(scale):
    """200 and 2,000 calls that wait, each for another file"""
    paths = [T / f'mount/awaited{scale}-{number}' for number in range(200 * scale)]

    def listed():
        status = json.loads(ctl('--json', 'status'))
        return sum(row['count'] for row in status['waiting']) + status['waiting_more']

    with locked(paths):
        waiters = [subprocess.Popen(['flock', path, 'true']) for path in paths]
        wait_until(lambda: listed() == len(paths))
        for command in 'status', 'status --json', 'status --check':
            with measured(command):
                assert ctl(*command.split(), check=False)
    assert all(waiter.wait() == 0 for waiter in waiters)


def page(scale):
    """2,000 and 20,000 files in one directory, a tenth of them locked"""
    name, count = f'page{scale}', 2000 * scale
    (T / name).mkdir()
    for number in range(count):
        (T / name / str(number)).touch()
    ctl('put', '-r', T / name, f'/{name}')
    with locked(T / f'mount/{name}/{number}' for number in range(0, count, 10)):
        with measured('/status'):
            assert json.loads(fetch('status'))['locks'][0]['path'].startswith(f'/{name}/')
        with measured("the page's listing"):
            pages = [json.loads(fetch(f'tree?path=/{name}'))]
            while 'after' in pages[-1]:
                pages.append(json.loads(fetch(f'tree?path=/{name}&after={pages[-1]["after"]}')))
        assert sum(len(each['children']) for each in pages) == count
        with measured('locks -r'):
            assert ctl('locks', '-r', f'/{name}').count(' holds ') == count // 10


def sections(scale):
    """500 and 5,000 sections of values"""
    for name, ending in ('names', ''), ('patterns', '-*'):
        top = T / f'{name}{scale}'
        top.mkdir()
        (top / '.qvalues').write_text(''.join(f'[rack{number}{ending}]\na = {number}\nb = {number}\n' for number in range(500 * scale)))
        (top / 'conf.qtmpl').write_text('{{a}} {{b}}\n')
        ctl('history', '--create', f'/{top.name}')
        with measured(f'deploy with {name}'):
            ctl('deploy', '--no-hosts', top, f'/{top.name}')


def depth(scale):
    """50 and 500 levels of directories"""
    top, below = f'/deep{scale}', '/d' * 50 * scale
    subprocess.run(['mkdir', '-p', f'{T}{top}{below}'], check=True)
    ctl('history', '--create', top)
    ctl('put', '-r', f'{T}{top}', top)
    zxid = str(json.loads(ctl('--json', 'status'))['applied_index'])
    with measured('rm -r'):
        ctl('rm', '-r', f'{top}/d')
    with measured('restore --missing --at'):
        ctl('restore', '--missing', '--at', zxid, top)
    ctl('stat', top + below)


resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
job = globals()[sys.argv[1]]
job(1)
job(10)
print(f'{job.__name__}: milliseconds of CPU time for {job.__doc__}')
for description, (few, many) in COSTS.items():
    figures = (f'{who} {usual:>5.0f} {tenfold:>5.0f}' for who, usual, tenfold in zip(('replica', 'mount', 'quorumctl'), few, many))
    print(f'  {description:<32}', '   '.join(figures))
