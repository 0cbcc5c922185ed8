# SPDX-License-Identifier: Apache-2.0
"""A change arrives once and in order: no marker passes the data of a program that has exited with 0, and no change of a name runs twice.

Each scene has a host of its own, and causes one trouble. ARRIVAL_TROUBLES=all plays every trouble in turn, and ARRIVAL_TROUBLES=NAME one.
"""
import ctypes
import errno
import multiprocessing
import os
import subprocess
import sys
import time

import journal
from world import LIBC, PATIENCE, SLOWNESS, T, error_of, read, sync, wait_until, write

TIMEO = SLOWNESS  # seconds
OPTIONS = f'timeo={TIMEO},session_timeout=600'


# ---- troubles: each begins with a link that holds bytes up ----

def cut(*_):
    pass


def kill_session(world, host):
    world.replicas[0].ctl('session', 'kill', host.status('session'))


def kill_replicas(world, _):
    for replica in world.replicas:
        replica.end()


def crash_mount(_, host):
    with host.crashed():
        host.link.break_connections()
        host.link.heal()


TROUBLES = [cut, kill_session, kill_replicas, crash_mount]


def each_trouble(world, path, random):
    """Yields a trouble, its host, and a new directory as that host and `near` see it."""
    wanted = os.environ.get('ARRIVAL_TROUBLES') or random.choice(TROUBLES).__name__
    for trouble in TROUBLES:
        if wanted in ('all', trouble.__name__):
            journal.note('scene', trouble.__name__)
            os.makedirs(near := f'{world.near.root}/{path}/{trouble.__name__}')
            host = world.host('arrivals', random.randint(1, 3), OPTIONS, is_remote=True)
            sync(host.root)
            yield trouble, host, near.replace(world.near.root, host.root, 1), near
            host.expect_no_crash()
            host.unmount()


def mend(world, host):
    host.link.break_connections()
    world.heal()


# ---- exits ----

# Leaves its output to the exit. With threads, any of them can be the one that closes it.
GENERATE = f'''
import os, sys, threading, time
name, size, threads = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
for _ in range(threads):
    threading.Thread(target=time.sleep, args=[1000]).start()
os.write(1, b"x" * (size - 1))
open(f"{T}/exits/{{name}}.ready", "w")
while not os.path.exists("{T}/exits/go"):
    time.sleep(0.02)
os.write(1, b"x")
os._exit(0)
'''
EXITS = {  # the shell's redirection, the bytes of output, and the further threads
    'small': ('>', 10, 0),
    'large': ('>', 3 << 20, 0),
    'threads': ('>', 10, 4),
    'append': ('>>', 10, 0),
}


def start_script(directory, name, trouble):
    """A crash loses unpublished data, so that script has a safe form. The local marker shows when it has gone on."""
    redirection, size, threads = EXITS[name]
    check = f'sync -d {name} &&' if trouble is crash_mount else ''
    script = (f'cd {directory} && {sys.executable} -IS -c "$0" {name} {size} {threads} {redirection}{name} && {check} '
              f'touch {T}/exits/{name}.done {name}.done')
    return subprocess.Popen(['bash', '-c', script, GENERATE], stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def expect_data_before_markers(near):
    for name, (_, size, _) in EXITS.items():
        if os.path.exists(f'{near}/{name}.done'):
            assert read(f'{near}/{name}') == b'x' * size, f'the marker of {name} has passed its data'


def programs_exit(world, path, random):
    for trouble, host, directory, near in each_trouble(world, f'{path}/exits', random):
        subprocess.run(['rm', '-rf', f'{T}/exits'], check=True)
        os.mkdir(f'{T}/exits')
        scripts = {name: start_script(directory, name, trouble) for name in EXITS}
        wait_until(lambda: all(os.path.exists(f'{T}/exits/{name}.ready') for name in EXITS), 'all programs have written')
        host.link.stall()
        write(f'{T}/exits/go', b'')
        time.sleep(TIMEO + 1)  # duration: an exit that gives up has done so
        for name in EXITS:
            assert not os.path.exists(f'{T}/exits/{name}.done'), f'the marker of {name} has passed its data'
        trouble(world, host)
        mend(world, host)
        wait_until(lambda: expect_data_before_markers(near) or all(script.poll() is not None for script in scripts.values()),
                   'all scripts have ended')
        sync(near)
        expect_data_before_markers(near)
        for name, script in scripts.items():
            assert script.returncode == 0 or trouble is crash_mount, f'the script of {name} has ended with {script.returncode}'


# ---- names ----

def exchange():
    at_cwd, flag = -100, 2
    if LIBC.renameat2(at_cwd, b'file', at_cwd, b'other', flag) != 0:
        raise OSError(ctypes.get_errno(), 'renameat2')


def remove_new():
    os.unlink('new')


CHANGES = {  # a change in the working directory, and what another host does to take it back
    'mkdir': (lambda: os.mkdir('new'), lambda: os.rmdir('new')),
    'mknod': (lambda: os.mkfifo('new'), remove_new),
    'symlink': (lambda: os.symlink('file', 'new'), remove_new),
    'link': (lambda: os.link('file', 'new'), remove_new),
    'create': (lambda: os.open('new', os.O_RDONLY | os.O_CREAT | os.O_EXCL), remove_new),
    'unlink': (lambda: os.unlink('file'), lambda: write('file', b'')),
    'rmdir': (lambda: os.rmdir('dir'), lambda: os.mkdir('dir')),
    'rename': (lambda: os.rename('file', 'new'), lambda: os.rename('new', 'file')),
    'exchange': (exchange, exchange),
}


def names_in(directory):
    return {entry.name: entry.inode() for entry in os.scandir(directory)}


def change_name(directory, change, ready, go):
    """Exits with the errno of the change. The mount has cached what it needs before that."""
    os.chdir(directory)
    for name in 'file', 'other', 'dir', 'new':
        os.path.lexists(name)
    ready.set()
    go.wait()
    os._exit(error_of(change))


def take_back(directory, before, undo):
    """Returns the names of the directory afterwards."""
    wait_until(lambda: names_in(directory) != before, f'the change in {directory} has arrived without an answer')
    os.chdir(directory)
    undo()
    os.chdir('/')
    return names_in(directory)


def answers_are_lost(world, path, random):
    for trouble, host, directory, near in each_trouble(world, f'{path}/names', random):
        for name in CHANGES:
            os.makedirs(f'{near}/{name}/dir')
            write(f'{near}/{name}/file', b'')
            write(f'{near}/{name}/other', b'')
        before = {name: names_in(f'{near}/{name}') for name in CHANGES}
        sync(host.root)
        go, programs = multiprocessing.Event(), {}
        for name, (change, _) in CHANGES.items():
            ready = multiprocessing.Event()
            programs[name] = multiprocessing.Process(target=change_name, args=(f'{directory}/{name}', change, ready, go), daemon=True)
            programs[name].start()
            assert ready.wait(PATIENCE)
        host.link.deafen()
        go.set()
        wanted = {name: take_back(f'{near}/{name}', before[name], undo) for name, (_, undo) in CHANGES.items()}
        trouble(world, host)
        mend(world, host)
        for program in programs.values():
            program.join(PATIENCE)
        sync(near)
        for name in CHANGES:
            assert names_in(f'{near}/{name}') == wanted[name], f'one {name} has run twice'
        # Before Linux 6.9, a crash ends the connection to the kernel.
        allowed = (errno.ETIMEDOUT, errno.ECONNABORTED, errno.ENOTCONN) if trouble is crash_mount else (0,)
        for name, program in programs.items():
            assert program.exitcode in allowed, f'{name} has given the errno {program.exitcode}'


SCENES = [programs_exit, answers_are_lost]
