# SPDX-License-Identifier: Apache-2.0
"""exits.py CASE: the cases of exits.bats. They use the hosts of tests/promises."""
import contextlib
import os
import signal
import subprocess
import sys
import time

from jobs import serving_process
from stale_writes import await_word, cut_host, lose_session, main, newest, python, start, tell, wait_for_word
from world import BIN, PATIENCE, T, is_blocked, read, wait_until, write

HASTY = 'timeo=1,session_timeout=600'
THREADS = 'import threading\nfor _ in range(4): threading.Thread(target=time.sleep, args=[1000]).start()'
# A thread that blocks a signal takes it into its exit, as does one that is killed by the exit of another.
PENDING = 'import signal; signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM]); os.kill(os.getpid(), signal.SIGTERM)'


def rewrites(name):
    return f'os.write(os.open("{name}", os.O_WRONLY | os.O_CREAT | os.O_TRUNC), b"new")'


def takes_range(name):
    return f'fcntl.lockf(os.open("{name}", os.O_RDWR | os.O_CREAT), fcntl.LOCK_EX, 1, 100)'


def prepared(host, name, *lines, ending='os._exit(0)'):
    """Returns a program that has run the lines, and ends at the word `go`."""
    program = start(host, python(*lines, tell(name), await_word('go'), ending))
    wait_for_word(name)
    return program


def step(name):
    """Returns a command that prints `new`, and exits at the word `go`."""
    write(f'{T}/{name}.sh', python('os.write(1, b"new")', tell(name), await_word('go'), 'os._exit(0)').encode())
    return f'sh {T}/{name}.sh'


def outlast_timeo():
    time.sleep(2.5)  # duration: an exit that gives up has done so


@contextlib.contextmanager
def outage(world):
    world.replicas[0].end()
    yield
    world.heal()


def full_disk(world):
    return world.known_full_disk(f'{world.near.root}/probe')


def normal_exits(world, trouble):
    host = world.host('host', 1, f'{HASTY},stop_jobs')
    programs = {'plain': prepared(host, 'plain', rewrites('plain')),
                'failing': prepared(host, 'failing', rewrites('failing'), ending='os._exit(3)'),
                'threads': prepared(host, 'threads', THREADS, rewrites('threads')),
                'pending': prepared(host, 'pending', PENDING, rewrites('pending')),
                'ranges': prepared(host, 'ranges', takes_range('a.lock'), takes_range('b.lock'), rewrites('ranges'))}
    for name, lock in ('flock', 'flock c.lock'), ('lock', f'{BIN}/quorumctl lock d.lock --'):
        programs[name] = start(host, f'{lock} bash -c "{step(name)} >{name}"')
        wait_for_word(name)
    with trouble(world):
        write(f'{T}/go', b'')
        outlast_timeo()
        programs['plain'].kill()
        outlast_timeo()
        assert not [name for name, program in programs.items() if program.poll() is not None]
    for name, program in programs.items():
        assert program.wait(PATIENCE) == (3 if name == 'failing' else 0) and newest(world, name) == b'new', name
    assert b'lost_write' not in read(f'{host.root}.log')


def in_outage(world):
    normal_exits(world, outage)


def on_full_disk(world):
    normal_exits(world, full_disk)


def only_unlock(world):
    host = world.host('host', 1, HASTY)
    program = prepared(host, 'holder', *(takes_range(f'{number}.lock') for number in range(40)))
    with outage(world):
        write(f'{T}/go', b'')
        assert program.wait(PATIENCE) == 0  # One timeo for each lock would be too long.


def killed_with_threads(world):
    host = world.host('host', 1, HASTY)
    program = prepared(host, 'writer', THREADS, rewrites('f'))
    with outage(world):
        program.terminate()
        assert program.wait(PATIENCE) == -signal.SIGTERM
    wait_until(lambda: newest(world, 'f') == b'new', 'the file is stored')


def soft(world):
    host = world.host('host', 1, f'{HASTY},soft')
    program = prepared(host, 'writer', rewrites('f'))
    with outage(world):
        write(f'{T}/go', b'')
        assert program.wait(PATIENCE) == 0


def line_of_ctl(world):
    host = world.host('host', 1, HASTY)
    write(f'{host.root}/f', b'old')
    program = prepared(host, 'writer', 'os.write(os.open(".quorumfs/ctl", os.O_WRONLY), b"set /f first\\nset /f new")')
    with outage(world):
        write(f'{T}/go', b'')
        outlast_timeo()
        assert program.poll() is None
    assert program.wait(PATIENCE) == 0 and newest(world, 'f').strip() == b'new'


def stop_of_mount(world):
    host = world.host('host', 1, HASTY)
    program = prepared(host, 'writer', rewrites('f'))
    with full_disk(world):
        write(f'{T}/go', b'')
        wait_until(lambda: is_blocked(program.pid), 'the exit waits')
        host.holder.terminate()
        assert program.wait(PATIENCE) == 0
        host.holder.wait(PATIENCE)


def shutdown(world):
    write(f'{T}/systemctl', f'#!/bin/sh\ncat {T}/state\n'.encode())
    os.chmod(f'{T}/systemctl', 0o755)
    for line in 'mount -t tmpfs none /run', 'mkdir -p /run/systemd/system', f'mount --bind {T}/systemctl /bin/systemctl':
        subprocess.run(line.split(), check=True)
    write(f'{T}/state', b'running\n')
    host = world.host('host', 1, HASTY)
    programs = [prepared(host, 'exits', *(rewrites(number) for number in range(40))),
                prepared(host, 'closes', 'fd = os.open("f", os.O_WRONLY | os.O_CREAT); os.write(fd, b"new")', ending='os.close(fd)')]
    with full_disk(world):
        write(f'{T}/go', b'')
        outlast_timeo()
        assert [program.poll() for program in programs] == [None, None]
        write(f'{T}/state', b'stopping\n')
        assert [program.wait(PATIENCE) for program in programs] == [0, 1]  # One timeo for each file would be too long.


def fence(world):
    host = cut_host(world, f'{HASTY},stop_jobs')
    write(f'{host.root}/f', b'old')
    job = start(host, f'flock lock bash -c "{step("step")} >f && touch {T}/next"')
    wait_for_word('step')
    host.link.stall()
    write(f'{T}/go', b'')
    outlast_timeo()
    lose_session(host)
    assert job.wait(PATIENCE) != 0
    wait_until(lambda: host.status('unpublished') == '0', 'the queue is empty')
    assert newest(world, 'f') == b'old' and not os.path.exists(f'{T}/next')


def pause(world):
    host = world.host('host', 1, 'timeo=1,session_timeout=6,stop_jobs')
    job = start(host, f'flock lock bash -c "{step("step")} >f && touch done"')
    wait_for_word('step')
    with outage(world):
        write(f'{T}/go', b'')
        wait_until(lambda: b'event=job_paused' in read(f'{host.root}.log'), 'the job is paused')
        time.sleep(3)  # duration: a job that cannot be paused has been killed
    assert job.wait(PATIENCE) == 0 and newest(world, 'f') == b'new' and newest(world, 'done') == b''


def crowd(world):
    """Counts the mount's system calls that read, most of which read /proc."""
    host = world.host('host', 1, HASTY)

    def reads():
        return int(read(f'/proc/{serving_process(host)}/io').split(b'syscr:')[1].split()[0])

    def cost(name, count):
        others = [start(host, f'exec sleep 1000 >>{name}') for _ in range(count)]
        wait_until(lambda: all(read(f'/proc/{other.pid}/comm') == b'sleep\n' for other in others), 'all have the file open')
        before = reads()
        assert start(host, f'for run in 1 2 3 4 5; do echo up >{name}; done').wait(PATIENCE) == 0
        return reads() - before

    few, many = cost('few', 20), cost('many', 100)
    assert many < 2 * few and newest(world, 'many') == b'up\n', (few, many)


main(globals()[sys.argv[1]])
