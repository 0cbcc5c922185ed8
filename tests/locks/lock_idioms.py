# SPDX-License-Identifier: Apache-2.0
"""lock_idioms.py FAILURE [COMMAND...]: runs the usual forms of a mkdir lock on the mounts a, b and c.

Each form has its own lock. Host a takes them all, and then suffers FAILURE; COMMAND causes those of the ensemble.
"""
import contextlib
import os
import signal
import subprocess
import sys

from mounts import A, B, T, error_of, sync, wait_until

C = f'{T}/c'

# `work` lasts until standard input ends. `is_stale` is wrong for the processes of another host.
FUNCTIONS = """
work() { sh -c 'echo works; read -r line; true'; }
take() { mkdir "$L" || exit 75; }
is_stale() { pid=$(cat "$L/pid") && [ -n "$pid" ] && ! kill -0 "$pid"; }
sign() { echo $$ >"$L/pid"; echo "$HOST" >"$L/host"; }
drop() { rm -rf "$L"; }
aside() { mv "$L" "$L.$ID" && rm -rf "$L.$ID"; }
break_after() { [ -z "$(find "$L" -maxdepth 0 -mmin "+$1")" ] || rmdir "$L"; }
is_local() { [ "$(cat "$L/host")" = "$HOST" ]; }
"""
IDIOMS = {
    'plain': 'take; work; exit',
    'rmdir': 'take; work; rmdir "$L"',
    'trap': 'take; trap drop EXIT; work',
    'subshell': '(take) || exit; sign; trap "drop; exit" INT TERM EXIT; work',
    'stale_pid': 'is_stale && drop; take; sign; trap drop EXIT; work',
    'pid_as_name': 'for pid in $(ls "$L"); do kill -0 $pid || drop; done; take; touch "$L/$$"; trap drop EXIT; work',
    'move_aside': 'is_stale && aside; take; sign; trap aside EXIT; work',
    'young': 'break_after 60; take; trap "rmdir $L" EXIT; work',
    'old': 'break_after 60; take; touch -d yesterday "$L"; trap "rmdir $L" EXIT; work',
    'early_trap': 'trap drop EXIT; take; work',
    'host_and_pid': 'is_local && is_stale && drop; take; sign; trap "is_local && drop" EXIT; work',
    'parent': 'mkdir -p "$L"; L=$L/lock; take; trap "rmdir $L" EXIT; work',
    'move_in': 'mkdir "$L.$ID" && touch "$L.$ID/$ID" && mv -T "$L.$ID" "$L" || exit 75; '
               'trap "rm $L/$ID && rmdir $L" EXIT; work',
    'substitution': '[ "$(take; echo yes)" = yes ] || exit 75; trap "rmdir $L" EXIT; work',
}
started = []


def start(mount, wins):
    """Starts all idioms as cron would. A loser has its own pids, as on another host."""
    sync(mount)
    jobs = {}
    for name, script in IDIOMS.items():
        jobs[name] = subprocess.Popen(
            [*([] if wins else ['unshare', '-pf']), 'sh', '-c', FUNCTIONS + script], start_new_session=True,
            env={**os.environ, 'L': f'{mount}/locks/{name}', 'HOST': mount, 'ID': str(len(started))},
            stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        started.append(jobs[name])
    for name, job in jobs.items():
        assert (job.stdout.readline() == b'works\n') == wins, (name, mount, wins)
        assert wins or job.wait() == 75, name
    return list(jobs.values())


def finish(jobs):
    for job in jobs:
        job.stdin.close()
    for job in jobs:
        job.wait()


def await_free():
    wait_until(lambda: not os.listdir(f'{B}/locks'))


def run(failure, command):
    first = start(A, wins=True)
    start(B, wins=False)
    if failure in ('SIGTERM', 'SIGKILL'):
        for job in first:
            os.killpg(job.pid, signal.Signals[failure])
    elif failure == 'cut':
        os.kill(int(os.environ['MOUNT_PID']), signal.SIGSTOP)
        subprocess.run(command, check=True)
    else:
        if failure == 'group-leader':
            for job in first:
                job.kill()
                job.wait()
        elif failure == 'raft-leader':
            subprocess.run(command, check=True)
        start(A, wins=False)
        start(C, wins=False)
        finish(first)
    await_free()
    second = start(B, wins=True)
    if failure == 'cut':
        os.kill(int(os.environ['MOUNT_PID']), signal.SIGCONT)
        wait_until(lambda: not error_of(os.utime, A))  # The mount has its next session.
    finish(first)
    start(C, wins=False)
    finish(second)
    await_free()


try:
    run(sys.argv[1], sys.argv[2:])
finally:
    for process in started:
        with contextlib.suppress(ProcessLookupError):
            if process.returncode is None:
                os.killpg(process.pid, signal.SIGKILL)
