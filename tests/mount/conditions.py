#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""conditions.py MOUNT OTHER: writers with and without user.znode.if-version at the same file, most of them on one host.
The condition applies only to the program that set it, and no program's change becomes part of another's.
"""
import errno
import os
import subprocess
import sys
import threading

HERE, THERE = sys.argv[1:]
FILE, FAR_FILE = HERE + '/file', THERE + '/file'
IF_VERSION = 'user.znode.if-version'


def sync():
    for mount in HERE, THERE:
        barrier = os.open(mount, os.O_RDONLY)
        os.fsync(barrier)
        os.close(barrier)


def put(text, path=FILE):
    with open(path, 'w') as file:
        file.write(text)


def get(path=FILE):
    with open(path) as file:
        return file.read()


def version():
    return os.getxattr(FILE, 'user.znode.version')


def look():
    """Sets if-version to the current version, so that the next write fails if another program writes first."""
    os.setxattr(FILE, IF_VERSION, version())


def write(text, flags=os.O_TRUNC):
    file = os.open(FILE, os.O_WRONLY | flags)
    try:
        os.write(file, text.encode())
    except OSError:
        fails(os.close, file)
        raise
    os.close(file)


def fails(function, *arguments, number=errno.ESTALE):
    try:
        function(*arguments)
    except OSError as error:
        assert error.errno == number, (function, arguments, error)
    else:
        raise AssertionError((function, arguments))


def in_thread(function, *arguments):
    thread = threading.Thread(target=function, args=arguments)
    thread.start()
    thread.join()


def in_process(script):
    return subprocess.run([sys.executable, '-c', f'import os\nfile = {FILE!r}\n{script}'], check=False)


def overtaken():
    """The condition fails after any kind of change by another program."""
    def replace(path):
        put('other', path + '.new')
        os.rename(path + '.new', path)
        sync()

    def by_ctl():
        with open(HERE + '/.quorumfs/ctl', 'r+b', buffering=0) as ctl:
            ctl.write(b'set -v %s /file other\n' % version())

    for other in (lambda: in_thread(put, 'other'),
                  lambda: in_process('open(file, "w").write("other")'),
                  lambda: subprocess.run(['sh', '-c', 'printf other >"$1"', '-', FILE], check=True),
                  lambda: put('other', FAR_FILE), by_ctl,
                  lambda: replace(FILE), lambda: replace(FAR_FILE)):
        look()
        other()
        fails(write, 'mine')
        sync()
        assert get() == get(FAR_FILE) == 'other'
        write('used up')


def overtaken_while_open():
    look()
    file = os.open(FILE, os.O_RDWR | os.O_TRUNC)
    os.write(file, b'mine')
    assert os.pread(file, 9, 0) == b'mine' and os.fstat(file).st_size == 4
    assert get() == 'start' # Nobody else sees it before it is decided.
    in_thread(put, 'other')
    fails(os.write, file, b'more')
    fails(os.ftruncate, file, 0)
    fails(os.close, file)
    assert get() == 'other'


def heard_by_its_writer_alone():
    """A program that only opens or syncs the file gets no error for the failed changes of others."""
    done = []

    def watch():
        while not done:
            file = os.open(FILE, os.O_RDWR)
            os.fsync(file)
            os.close(file)
    thread = threading.Thread(target=watch)
    failed = []
    threading.excepthook = lambda hook: failed.append(hook.exc_value)
    thread.start()
    for _ in range(30):
        look()
        put('other', FAR_FILE)
        fails(write, 'mine')
        sync()
    done.append(True)
    thread.join()
    threading.excepthook = threading.__excepthook__
    assert not failed, failed


def too_late():
    """The condition fails if another program has unpublished changes."""
    file = os.open(FILE, os.O_WRONLY | os.O_TRUNC)
    os.write(file, b'other')
    look()
    fails(write, 'mine')
    os.close(file)
    assert get() == 'other'


def by_descriptor():
    file = os.open(FILE, os.O_WRONLY)
    os.setxattr(file, IF_VERSION, version())
    put('other', FAR_FILE)
    os.ftruncate(file, 0)
    os.write(file, b'mine')
    fails(os.close, file)
    sync()
    assert get() == 'other'


def by_path():
    """The kernel repeats truncate(2) after ESTALE, and the second one must not get through."""
    look()
    put('other', FAR_FILE)
    fails(os.truncate, FILE, 0, number=errno.EBUSY)
    sync()
    assert get() == 'other'


def by_shell():
    def shell(script):
        return subprocess.run(['bash', '-c', script, '-', FILE, FAR_FILE], capture_output=True, check=False)
    look_at = 'setfattr -n user.znode.if-version -v "$(getfattr --only-values -n user.znode.version "$1")" "$1"\n'
    for change in 'echo mine >"$1"', 'cat /etc/hostname >"$1"', 'cp /etc/hostname "$1"', 'echo mine >>"$1"':
        shell(look_at + 'printf other >"$2"\n' + change)
        sync()
        assert get() == 'other', (change, get())
    shell(look_at + 'echo mine >"$1"; echo again >"$1"')
    assert get() == 'again\n'


def writers_that_die():
    for script in 'os._exit(0)', 'os.kill(os.getpid(), 9)', \
                  'fd = os.open(file, os.O_WRONLY | os.O_TRUNC); os.kill(os.getpid(), 9)', \
                  'fd = os.open(file, os.O_WRONLY | os.O_TRUNC); os.write(fd, b"x"); os.kill(os.getpid(), 9)':
        in_process(f'os.setxattr(file, "{IF_VERSION}", {version()!r})\n{script}')
        assert get() == 'start'
        look()
        write('one')
        write('start')


def race(count, writer):
    """Exactly one of several writers that have seen the same version wins."""
    for _ in range(20):
        put('0')
        seen, gate, winners = version(), threading.Barrier(count), []

        def run(name):
            gate.wait()
            try:
                writer(seen, name)
                winners.append(name)
            except OSError as error:
                assert error.errno == errno.ESTALE, error
        threads = [threading.Thread(target=run, args=(str(i),)) for i in range(1, count + 1)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert len(winners) == 1 and get() in (winners[0], '0' + winners[0]), (winners, get())


def races():
    def by_name(seen, text):
        os.setxattr(FILE, IF_VERSION, seen)
        put(text)

    def append(seen, text):
        os.setxattr(FILE, IF_VERSION, seen)
        write(text, os.O_APPEND)

    def open_first(seen, text):
        file = os.open(FILE, os.O_WRONLY | os.O_TRUNC)
        try:
            os.setxattr(file, IF_VERSION, seen)
            os.write(file, text.encode())
        except OSError:
            try:
                os.close(file)
            except OSError:
                pass
            raise
        os.close(file)

    def by_ctl(seen, text):
        with open(HERE + '/.quorumfs/ctl', 'r+b', buffering=0) as ctl:
            ctl.write(b'set -v %s /file %s\n' % (seen, text.encode()))
    for writer in by_name, append, open_first, by_ctl:
        race(2, writer)
        race(5, writer)


for case in (overtaken, overtaken_while_open, heard_by_its_writer_alone, too_late, by_descriptor, by_path,
             by_shell, writers_that_die, races):
    put('start')
    sync()
    try:
        case()
    except Exception:
        print('case:', case.__name__, file=sys.stderr)
        raise
