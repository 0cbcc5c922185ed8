# SPDX-License-Identifier: Apache-2.0
"""growth_mount.py [JOB...]: like growth.py, for the memory of a mount and for its locks.

$T has one replica, and a mount that has done no work yet. $MOUNT_PID is its serving process, and $SUPERVISOR_PID the parent of that.
"""
import ctypes
import os
import pathlib
import subprocess
import sys
import time

MOUNT = pathlib.Path(os.environ['T'], 'mount')
SERVER, SUPERVISOR = int(os.environ['MOUNT_PID']), int(os.environ['SUPERVISOR_PID'])


def show(name, figure, description):
    print(f'{name:<16} {figure:>6}  {description}')


def status_mib(key):
    return int(pathlib.Path(f'/proc/{SERVER}/status').read_text().split(f'{key}:')[1].split()[0]) / 1024


def memory():
    data, path, before = os.urandom(48 << 20), MOUNT / 'large', status_mib('VmRSS')
    path.write_bytes(data)
    show('peak_memory', round(status_mib('VmHWM') - before, 1), "MiB by which the mount's peak memory grows for writing 48 MiB")
    assert path.read_bytes() == data
    path.unlink()


def cpu_s(pid):
    clock = ctypes.c_int()
    assert ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)) == 0
    return time.clock_gettime(clock.value)


def compare(name, work, description):
    def cost(count):
        before = cpu_s(SUPERVISOR), cpu_s(SERVER)
        work(count)
        return cpu_s(SUPERVISOR) - before[0], cpu_s(SERVER) - before[1]

    for process, few, many in zip(('supervisor', 'serving process'), cost(200), cost(2000)):
        show(f'{name}_{process[:3]}', round(many, 2), f'seconds of CPU time in the {process} for 2,000 {description}; {few:.2f} for 200')


def start_job(*arguments, **streams):
    """Each job has a session of its own, as under cron."""
    return subprocess.Popen(['flock', *arguments], start_new_session=True, **streams)


def await_search():
    time.sleep(1)  # duration: the supervisor searches for the processes of its jobs twice a second


def queue(count):
    """The holder's script ends and leaves the lock to a program in the background, which the supervisor must find among the waiters."""
    path = MOUNT / f'queue{count}'
    with start_job(path, 'sh', '-c', 'echo; read line; exec 9<&0; cat <&9 &', stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        holder.stdout.readline()
        waiters = [start_job(path, 'true') for _ in range(count)]
        for waiter in waiters:
            while pathlib.Path(f'/proc/{waiter.pid}/wchan').read_text() != 'request_wait_answer':
                assert waiter.poll() is None
                time.sleep(0.01)  # pace
        os.write(holder.stdin.fileno(), b'\n')
        await_search()
    assert all(waiter.wait() == 0 for waiter in waiters)


def hold(count):
    (until, end), (reports, report) = os.pipe(), os.pipe()
    holders = [start_job('--shared', MOUNT / f'shared{count}', 'sh', '-c', 'echo; read line || :', stdin=until, stdout=report)
               for _ in range(count)]
    os.close(until)
    os.close(report)
    with open(reports, 'rb') as lines:
        assert len(lines.read(count)) == count
    await_search()
    os.close(end)
    if failed := sum(holder.wait() != 0 for holder in holders):
        show('holding_failed', failed, f'of {count} jobs; a supervisor that falls too far behind loses them to its watchdog')


def waiting():
    compare('waiting', queue, 'waiting flock')


def holding():
    compare('holding', hold, 'flock that hold a lock')


for job in [globals()[name] for name in sys.argv[1:]] or (memory, waiting, holding):
    job()
