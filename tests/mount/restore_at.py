# SPDX-License-Identifier: Apache-2.0
#
# restore_at.py DIRECTORY SEED ROUNDS QUORUMCTL...: makes random changes in DIRECTORY, which is on a mount and has a
# history. After each round it restores the state of a random earlier moment. Names, data, permissions, attributes and
# hard links must then match that moment, and a second restore must find nothing to do. Runs as root or as an ordinary
# user.
import errno
import json
import os
import random
import stat
import struct
import subprocess
import sys

top, seed, rounds, quorumctl = sys.argv[1], int(sys.argv[2]), int(sys.argv[3]), sys.argv[4:]
rng = random.Random(seed)
NAMES = ['a', 'b', 'c', 'a.b']
IS_ROOT = os.geteuid() == 0
EXPECTED = {errno.EEXIST, errno.ENOTEMPTY, errno.EISDIR, errno.ENOTDIR, errno.EINVAL, errno.EPERM, errno.EACCES,
            errno.ENODATA}


def ctl(*words):
    done = subprocess.run([*quorumctl, '--json', *words], capture_output=True, text=True, check=False)
    if done.returncode != 0:
        sys.exit(f'seed {seed}: {words}: {done.stderr}')
    return json.loads(done.stdout)


def paths():
    found = []
    for folder, dirs, files in os.walk(top):
        found += [os.path.join(folder, name) for name in dirs + files]
    return sorted(found)


def state():
    nodes, first_names = {}, {}
    for path in [top] + paths():
        status = os.lstat(path)
        content = None
        if stat.S_ISREG(status.st_mode):
            with open(path, 'rb') as file:
                content = file.read()
        elif stat.S_ISLNK(status.st_mode):
            content = os.readlink(path)
        names = [name for name in os.listxattr(path, follow_symlinks=False) if not name.startswith('user.znode')]
        nodes[path] = (oct(status.st_mode), status.st_uid, status.st_gid, first_names.setdefault(status.st_ino, path),
                       {name: os.getxattr(path, name) for name in names}, content)
    return nodes


def acl():
    entries = [(1, 7, -1), (2, rng.choice([4, 6]), rng.choice([7, 8])), (4, 5, -1), (0x10, 7, -1), (0x20, 4, -1)]
    return struct.pack('<I', 2) + b''.join(struct.pack('<HHi', *entry) for entry in entries)


def write(path, mode):
    with open(path, mode) as file:
        file.write(rng.randbytes(rng.choice([0, 3, 3, 3, 3000])))


def change():
    existing = paths()
    plain = [path for path in existing if not os.path.islink(path)]
    dirs = [top] + [path for path in plain if os.path.isdir(path)]
    files = [path for path in plain if os.path.isfile(path)]
    new = os.path.join(rng.choice(dirs), rng.choice(NAMES))
    steps = [lambda: os.mkdir(new)] * 3 + [lambda: write(new, 'xb')] * 3
    steps += [lambda: os.symlink(rng.choice(['x', 'y']), new), lambda: os.mkfifo(new)]
    node = rng.choice(dirs + files)
    steps += [
        lambda: os.chmod(node, rng.choice([0o755, 0o700, 0o555, 0o2775, 0o4755])),
        lambda: os.setxattr(node, rng.choice(['user.p', 'user.q']), rng.randbytes(1)),
        lambda: os.removexattr(node, 'user.p'),
        lambda: os.setxattr(node, 'system.posix_acl_access', acl()),
        lambda: os.setxattr(rng.choice(dirs), 'system.posix_acl_default', acl()),
    ]
    if IS_ROOT:
        steps += [lambda: os.chown(node, rng.choice([0, 7]), rng.choice([0, 8]))]
    if existing:
        old = rng.choice(existing)
        steps += [lambda: os.rename(old, new)] * 5
        steps += [lambda: os.rmdir(old) if old in dirs else os.unlink(old)] * 3
    if files:
        steps += [lambda: write(rng.choice(files), rng.choice(['wb', 'ab'])), lambda: os.link(rng.choice(files), new)] * 2
    try:
        rng.choice(steps)()
    except OSError as error:
        if error.errno not in EXPECTED:
            raise


def sync():
    folder = os.open(top, os.O_RDONLY)
    os.fsync(folder)
    os.close(folder)


def newest_zxid():
    sync()
    log = ctl('log', '--all', '-n', '1', top)
    return log['changes'][-1]['zxid'] if log['changes'] else log['since_zxid']


moments = [(newest_zxid(), state())]
for _ in range(rounds):
    for _ in range(2):
        for _ in range(rng.randint(1, 12)):
            change()
        moments.append((newest_zxid(), state()))
    zxid, wanted = rng.choice(moments[-6:] if rng.random() < 0.8 else moments)
    done = ctl('restore', '--at', str(zxid), top)
    sync()
    found = state()
    for path in sorted(wanted.keys() | found.keys()):
        if wanted.get(path) != found.get(path):
            sys.exit(f'seed {seed}, zxid {zxid}: {path} is {found.get(path)!s:.300}, not {wanted.get(path)!s:.300}\n{done}')
    again = ctl('restore', '--at', str(zxid), top)
    if again['zxid'] != 0 or again['changes']:
        sys.exit(f'seed {seed}, zxid {zxid}: a second restore changes {again}')
print(f'seed {seed}: {rounds} restores, at most {max(len(nodes) for _, nodes in moments)} names')
