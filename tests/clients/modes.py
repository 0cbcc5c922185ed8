# SPDX-License-Identifier: Apache-2.0
#
# modes.py HOSTS MOUNT [all|few]: a ZooKeeper client may do exactly what the user `nobody` may do in the mount. The test
# varies the modes of a file, its directory and the directory above. By default it tries all permissions for each of
# owner, group and others; `all` tries all modes, and `few` only a few. It runs several processes, because most of the
# time is spent waiting for the disk.
import os
import sys

from kazoo.exceptions import NoAuthError
from support import kazoo

HOSTS, MOUNT = sys.argv[1:3]
NOBODY = 65534
WORKERS = 8
WORKER = next((i for i in range(1, WORKERS) if os.fork() == 0), 0)
TOP = f'/modes-{WORKER}'
DIR = TOP + '/dir'
FILE = DIR + '/file'
OTHER = DIR + '/other'
MODES = [mode for mode in range(WORKER * 64, (WORKER + 1) * 64)
         if sys.argv[3:] == ['all'] or mode // 8 % 8 == WORKERS - 1 - WORKER]
if sys.argv[3:] == ['few']:
    MODES = MODES[::3]
STICKY = [0o1000 | mode for mode in (0o755, 0o757, 0o775, 0o777)]


def may(call, *arguments):
    """True if the user nobody may do this in the mount."""
    os.setegid(NOBODY)
    os.seteuid(NOBODY)
    try:
        call(*arguments)
        return True
    except PermissionError:
        return False
    finally:
        os.seteuid(0)
        os.setegid(0)


def open_and_close(path, flags):
    os.close(os.open(path, flags, 0o666))


# Each operation as a pair: a system call on the mount, and a ZooKeeper request. Both start from the same state.
OPERATIONS = {
    'stat': (lambda at: os.stat(at + FILE), lambda zk: zk.exists_async(FILE)),
    'read': (lambda at: open_and_close(at + FILE, os.O_RDONLY), lambda zk: zk.get_async(FILE)),
    'write': (lambda at: open_and_close(at + FILE, os.O_WRONLY), lambda zk: zk.set_async(FILE, b'x')),
    'list': (lambda at: os.listdir(at + DIR), lambda zk: zk.get_children_async(DIR)),
    'read data': (lambda at: open_and_close(at + DIR + '/.znode-data', os.O_RDONLY), lambda zk: zk.get_async(DIR)),
    'write data': (lambda at: open_and_close(at + DIR + '/.znode-data', os.O_WRONLY),
                   lambda zk: zk.set_async(DIR, b'data')),
    'remove': (lambda at: os.unlink(at + OTHER), lambda zk: zk.delete_async(OTHER)),
    'make': (lambda at: open_and_close(at + OTHER, os.O_WRONLY | os.O_CREAT | os.O_EXCL),
             lambda zk: zk.create_async(OTHER, b'')),
}
CHANGES = 'write', 'write data', 'remove', 'make'


def follow():
    """Waits until the mount has the client's changes."""
    mount = os.open(MOUNT, os.O_RDONLY)
    os.fsync(mount)
    os.close(mount)


def ensure_other(is_there):
    if is_there and not os.path.lexists(MOUNT + OTHER):
        open_and_close(MOUNT + OTHER, os.O_WRONLY | os.O_CREAT)
    elif not is_there and os.path.lexists(MOUNT + OTHER):
        (os.rmdir if os.path.isdir(MOUNT + OTHER) else os.unlink)(MOUNT + OTHER)


def granted(result):
    try:
        result.get(timeout=60)
        return True
    except NoAuthError:
        return False


def compare(zk, path, mode, operations):
    os.chmod(MOUNT + path, mode)
    for operation in operations:
        in_mount, by_client = OPERATIONS[operation]
        ensure_other(operation == 'remove')
        expected = may(in_mount, MOUNT)
        ensure_other(operation == 'remove')
        found = granted(by_client(zk))
        if found and operation in CHANGES:
            follow()
        assert found == expected, f'{operation}, {path} of mode {mode:04o}: mount {expected}, client {found}'


def main():
    os.umask(0)
    os.setgroups([])
    for path in TOP, DIR:
        os.mkdir(MOUNT + path)
    for path in FILE, DIR + '/.znode-data':
        with open(MOUNT + path, 'w', encoding='ascii') as file:
            file.write('data')
    zk = kazoo(HOSTS)
    for mode in MODES:
        compare(zk, FILE, mode, ['stat', 'read', 'write'])
    os.chmod(MOUNT + FILE, 0o666)
    for mode in [*MODES, *STICKY]:
        compare(zk, DIR, mode, OPERATIONS)
    os.chmod(MOUNT + DIR, 0o777)
    for mode in MODES:
        compare(zk, TOP, mode, ['read'])
    zk.stop()
    zk.close()


main()
if WORKER == 0:
    statuses = [os.wait()[1] for _ in range(1, WORKERS)]
    assert not any(statuses), statuses
