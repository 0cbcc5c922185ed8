# SPDX-License-Identifier: Apache-2.0
"""Writers with and without user.znode.if-version at the same file, most of them on one host.
The condition applies only to the program that set it, and no program's change becomes part of another's.
"""
import signal
import subprocess
import threading

from mounts import *

FILE, REMOTE_FILE = A + '/file', B + '/file'
IF_VERSION = 'user.znode.if-version'


def put(text, path=FILE):
    write(path, text)


def get(path=FILE):
    return read(path).decode()


def version():
    return os.getxattr(FILE, 'user.znode.version')


def expect_version():
    """Sets if-version to the current version, so that the next write fails if another program writes first."""
    os.setxattr(FILE, IF_VERSION, version())


def change(text, flags=O_TRUNC):
    file = os.open(FILE, O_WRONLY | flags)
    try:
        os.write(file, text.encode())
    except OSError:
        fails(ESTALE, os.close, file)
        raise
    os.close(file)


def in_thread(function, *arguments):
    thread = threading.Thread(target=function, args=arguments)
    thread.start()
    thread.join()


def in_process(script):
    _, status = os.waitpid(fork(exec, script, {**globals(), 'file': FILE}), 0)
    assert status in (0, signal.SIGKILL), status


def overtaken():
    """The condition fails after any kind of change by another program."""
    def replace(path):
        put('other', path + '.new')
        os.rename(path + '.new', path)
        sync(A, B)

    def by_ctl():
        with open(A + '/.quorumfs/ctl', 'r+b', buffering=0) as ctl:
            ctl.write(b'set -v %s /file other\n' % version())

    for other in (lambda: in_thread(put, 'other'),
                  lambda: in_process('with open(file, "w") as other: other.write("other")'),
                  lambda: subprocess.run(['sh', '-c', 'printf other >"$1"', '-', FILE], check=True),
                  lambda: put('other', REMOTE_FILE), by_ctl,
                  lambda: replace(FILE), lambda: replace(REMOTE_FILE)):
        expect_version()
        other()
        fails(ESTALE, change, 'mine')
        sync(A, B)
        assert get() == get(REMOTE_FILE) == 'other'
        change('used up')


def overtaken_while_open():
    expect_version()
    file = os.open(FILE, O_RDWR | O_TRUNC)
    os.write(file, b'mine')
    assert os.pread(file, 9, 0) == b'mine' and os.fstat(file).st_size == 4
    assert get() == 'start' # Others do not see the write before the version condition is checked.
    in_thread(put, 'other')
    fails(ESTALE, os.write, file, b'more')
    fails(ESTALE, os.ftruncate, file, 0)
    fails(ESTALE, os.close, file)
    assert get() == 'other'


def only_the_writer_fails():
    """A program that only opens or syncs the file gets no error for the failed changes of others."""
    done = []

    def watch():
        while not done:
            file = os.open(FILE, O_RDWR)
            os.fsync(file)
            os.close(file)
    thread = threading.Thread(target=watch)
    failed = []
    threading.excepthook = lambda hook: failed.append(hook.exc_value)
    thread.start()
    for _ in range(30):
        expect_version()
        put('other', REMOTE_FILE)
        fails(ESTALE, change, 'mine')
        sync(A, B)
    done.append(True)
    thread.join()
    threading.excepthook = threading.__excepthook__
    assert not failed, failed


def too_late():
    """The condition fails if another program has unpublished changes."""
    file = os.open(FILE, O_WRONLY | O_TRUNC)
    os.write(file, b'other')
    expect_version()
    fails(ESTALE, change, 'mine')
    os.close(file)
    assert get() == 'other'


def by_descriptor():
    file = os.open(FILE, O_WRONLY)
    os.setxattr(file, IF_VERSION, version())
    put('other', REMOTE_FILE)
    os.ftruncate(file, 0)
    os.write(file, b'mine')
    fails(ESTALE, os.close, file)
    sync(A, B)
    assert get() == 'other'


def by_path():
    """The kernel repeats truncate(2) after ESTALE, and the second one must not get through."""
    expect_version()
    put('other', REMOTE_FILE)
    fails(EBUSY, os.truncate, FILE, 0)
    sync(A, B)
    assert get() == 'other'


def by_shell():
    def shell(script):
        return subprocess.run(['bash', '-c', script, '-', FILE, REMOTE_FILE], capture_output=True, check=False)
    look_at = 'setfattr -n user.znode.if-version -v "$(getfattr --only-values -n user.znode.version "$1")" "$1"\n'
    for command in 'echo mine >"$1"', 'cat /etc/hostname >"$1"', 'cp /etc/hostname "$1"', 'echo mine >>"$1"':
        shell(look_at + 'printf other >"$2"\n' + command)
        sync(A, B)
        assert get() == 'other', (command, get())
    shell(look_at + 'echo mine >"$1"; echo again >"$1"')
    assert get() == 'again\n'


def writers_that_die():
    for script in 'os._exit(0)', 'os.kill(os.getpid(), 9)', \
                  'fd = os.open(file, O_WRONLY | O_TRUNC); os.kill(os.getpid(), 9)', \
                  'fd = os.open(file, O_WRONLY | O_TRUNC); os.write(fd, b"x"); os.kill(os.getpid(), 9)':
        in_process(f'os.setxattr(file, "{IF_VERSION}", {version()!r})\n{script}')
        assert get() == 'start'
        expect_version()
        change('one')
        change('start')


def race(count, writer):
    """Exactly one of several writers that have seen the same version wins."""
    for _ in range(10):
        put('0')
        seen, gate, winners = version(), threading.Barrier(count), []

        def run(name):
            gate.wait()
            try:
                writer(seen, name)
                winners.append(name)
            except OSError as error:
                assert error.errno == ESTALE, error
        threads = [threading.Thread(target=run, args=(str(i),)) for i in range(1, count + 1)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert len(winners) == 1 and get() in (winners[0], '0' + winners[0]), (winners, get())


def open_and_lose(mode):
    """Returns a descriptor whose change of four bytes has failed."""
    expect_version()
    file = os.open(FILE, mode | O_TRUNC)
    os.write(file, b'lost')
    put('start', REMOTE_FILE)
    fails(ESTALE, os.fsync, file)
    sync(A, B)
    return file


def beside_a_loser():
    """Another program's descriptor at the same position does not make the close of a copy publish half a change."""
    def lose(mode):
        open_and_lose(mode)
        os.kill(os.getpid(), signal.SIGSTOP)

    for mode in O_WRONLY, O_RDWR:
        loser = fork(lose, mode)
        assert os.WIFSTOPPED(os.waitpid(loser, os.WUNTRACED)[1])
        try:
            expect_version()
            file = os.open(FILE, mode | O_TRUNC)
            os.write(file, b'half')
            os.close(os.dup(file))
            sync(B)
            assert get(REMOTE_FILE) == 'start', get(REMOTE_FILE)
            os.write(file, b' and half')
            put('other', REMOTE_FILE)
            fails(ESTALE, os.close, file)
        finally:
            kill(loser)


def beside_an_inherited_loser():
    """A program's own or inherited descriptor is not taken for a copy, so the close still reports the conflict."""
    def conflict():
        expect_version()
        file = os.open(FILE, O_WRONLY | O_TRUNC)
        os.write(file, b'mine')
        put('other', REMOTE_FILE)
        fails(ESTALE, os.close, file)
        sync(A, B)

    lost = open_and_lose(O_WRONLY)
    conflict()
    join(fork(conflict))
    result, result_end = os.pipe()

    def as_orphan(parent):
        wait_until(lambda: os.getppid() != parent)
        conflict()
        os.write(result_end, b'ok')

    join(fork(lambda: fork(as_orphan, os.getpid())))
    os.close(result_end)
    with open(result, 'rb') as pipe:
        assert pipe.read() == b'ok'
    error_of(os.close, lost)


def races():
    def by_name(seen, text):
        os.setxattr(FILE, IF_VERSION, seen)
        put(text)

    def append(seen, text):
        os.setxattr(FILE, IF_VERSION, seen)
        change(text, O_APPEND)

    def open_first(seen, text):
        file = os.open(FILE, O_WRONLY | O_TRUNC)
        try:
            os.setxattr(file, IF_VERSION, seen)
            os.write(file, text.encode())
        except OSError:
            error_of(os.close, file)
            raise
        os.close(file)

    def by_ctl(seen, text):
        with open(A + '/.quorumfs/ctl', 'r+b', buffering=0) as ctl:
            ctl.write(b'set -v %s /file %s\n' % (seen, text.encode()))
    for writer in by_name, append, open_first, by_ctl:
        race(2, writer)
        race(5, writer)


for case in (overtaken, overtaken_while_open, only_the_writer_fails, too_late, by_descriptor, by_path,
             by_shell, writers_that_die, beside_a_loser, beside_an_inherited_loser, races):
    put('start')
    sync(A, B)
    print(case.__name__, flush=True)
    case()
