# SPDX-License-Identifier: Apache-2.0
"""Compares every way into the tree with ext4, for random rights and random callers. See callers.bats.

    callers.py SEED     builds one tree on the local disk and in the ensemble, and starts a probe for each caller
    callers.py          the probe: tries the ways that standard input lists, and prints what was allowed

A way may never allow more than the local disk. It must allow as much, unless `is_exact` says otherwise.
ext4 has no uid= and umask=, so with these options the reference is the kernel's answer on that mount.
"""
import errno
import json
import os
import random
import struct
import subprocess
import sys

T = os.environ['T']
QUORUMCTL = [f'{T}/quorumctl', '--server', f'unix:{T}/1/sock']
TOP = '/up/top'  # All mounts but `a` show this directory.
USERS, GROUPS = (0, 1001, 1002, 1003), (0, 2001, 2002, 2003)
CAPABILITIES = ('dac_override', 'dac_read_search', 'fowner', 'fsetid')
DIRS = ('a', 'b', 'a/c')
FILES = tuple(f'{folder}/{name}' for folder in DIRS for name in 'xyz')


# ---- the probe ----

def succeeds(function, *arguments):
    try:
        function(*arguments)
    except PermissionError:
        return False
    return True


def on_files(root, action, path):
    path = f'{root}/{path}'
    if action == 'delete':  # A rename needs the same permissions, and can be undone.
        return succeeds(os.rename, path, path + '~') and succeeds(os.rename, path + '~', path)
    if action == 'create':
        return os.access(path, os.W_OK | os.X_OK, effective_ids=True)
    return succeeds(lambda: os.close(os.open(path, os.O_RDONLY if action == 'read' else os.O_WRONLY)))


def on_ctl(root, action, path):
    """The last line of the transaction always fails, so nothing changes."""
    line = {'write': f'set /{path} x', 'create': f'create /{path}/new', 'delete': f'delete /{path}'}[action]
    fd = os.open(f'{root}/.quorumfs/ctl', os.O_RDWR)
    try:
        os.write(fd, f'multi\n{line}\ncheck -v 999999 /\ncommit\n'.encode())
    except OSError as error:
        assert error.errno in (errno.ESTALE, errno.EACCES, errno.EPERM), error
        return error.errno == errno.ESTALE
    finally:
        os.close(fd)
    raise AssertionError('the transaction has succeeded')


def is_permitted(*command):
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0 or 'ermission denied' in done.stderr, (command, done.stderr)
    return done.returncode == 0


def on_relay(root, _, path):
    return is_permitted(QUORUMCTL[0], 'lock', '--shared', f'{root}/{path}', '--', 'true')


def on_socket(root, action, path):
    return is_permitted(*QUORUMCTL, *(('get', f'{root}/{path}') if action == 'read' else ('set', f'{root}/{path}', 'x')))


def probe():
    print(json.dumps([globals()[function](*arguments) for function, *arguments in json.load(sys.stdin)]))


# ---- the tree and the callers ----

def random_acl(rng, mode):
    def named(tag, ids):
        return [(tag, rng.randrange(8), each) for each in sorted(rng.sample(ids, rng.randrange(3)))]
    entries = [(1, mode >> 6 & 7, -1), *named(2, USERS), (4, rng.randrange(8), -1), *named(8, GROUPS),
               (16, mode >> 3 & 7, -1), (32, mode & 7, -1)]
    return struct.pack('<I', 2) + b''.join(struct.pack('<HHi', *entry) for entry in entries)


def set_owners(rng, roots):
    for path in FILES + DIRS:
        uid, gid = rng.choice(USERS), rng.choice(GROUPS)
        for root in roots:
            os.chown(f'{root}/{path}', uid, gid)


def set_rights(rng, roots):
    for path in FILES + DIRS:
        mode = rng.randrange(0o1000)
        if path in DIRS:  # Most callers should get past most directories.
            mode |= rng.randrange(0o2000) | rng.choice((0, 0o111))
        acl = random_acl(rng, mode) if rng.randrange(2) else None
        for root in roots:
            os.chmod(f'{root}/{path}', mode)
            if acl:
                os.setxattr(f'{root}/{path}', 'system.posix_acl_access', acl)


def fill(root):
    """Everybody may read these files at first, so only their later rights protect their past."""
    for path in DIRS:
        os.mkdir(f'{root}/{path}', 0o755)
    for path in FILES:
        with open(f'{root}/{path}', 'w', encoding='ascii') as file:
            file.write('x')


class Caller:
    def __init__(self, rng, uid, capabilities=(), has_namespace=False, more_groups=0):
        self.uid, self.capabilities, self.has_namespace = uid, capabilities, has_namespace
        gid, *groups = rng.sample(GROUPS, rng.randrange(1, 4))
        self.name = f'uid {uid}, groups {gid} {groups}, {capabilities}' + ', in a namespace' * has_namespace
        listed = '-all' + ''.join(f',+{each}' for each in capabilities)
        self.command = ['setpriv', f'--reuid={uid}', f'--regid={gid}', f'--inh-caps={listed}', f'--ambient-caps={listed}',
                        '--groups=' + ','.join(map(str, [*range(100, 100 + more_groups), gid, *groups]))]
        self.command += ['unshare', '--map-root-user'] if has_namespace else [f'--bounding-set={listed}']

    def tries(self, steps):
        done = subprocess.run([*self.command, sys.executable, '-S', __file__], input=json.dumps(steps), text=True,
                              stdout=subprocess.PIPE, check=True)
        return json.loads(done.stdout)

    def owns_part_of(self, path):
        return any(os.stat(f'{T}/local/{each}').st_uid == self.uid
                   for each in DIRS + FILES if f'{path}/'.startswith(f'{each}/'))


def random_callers(rng):
    def some():
        return tuple(rng.sample(CAPABILITIES, rng.randrange(1, 4)))
    return [Caller(rng, 0), Caller(rng, 0, some()), Caller(rng, 0, CAPABILITIES), Caller(rng, 1001),
            Caller(rng, 1002, more_groups=700), Caller(rng, 1003), Caller(rng, 1003, some()),
            Caller(rng, 1001, has_namespace=True)]


# ---- the comparison ----

def is_exact(way, caller):
    """The ways beside the kernel see no capabilities in a user namespace, and a socket shows none at all."""
    if way == 'copy without ACLs':
        return False
    return not caller.has_namespace and not (way == 'socket' and caller.capabilities)


def is_compared(way, caller, path):
    if way == 'socket':
        return caller.uid != 0  # On the socket, root manages the ensemble (docs/using/security.md).
    return not (way.startswith('copy') and caller.owns_part_of(path))  # An owner may always read the watch's copy.


def compare(callers, ways):
    """Returns the differences. A way is (name, function, root, root of the reference, actions)."""
    differences, seen = [], set()
    for caller in callers:
        cases = [(way, function, root, reference, action, path) for way, function, root, reference, actions in ways
                 for action in actions for path in (DIRS if action == 'create' else FILES)
                 if is_compared(way, caller, path)]
        results = caller.tries([step for _, function, root, reference, action, path in cases
                                for step in (('on_files', reference, action, path), (function, root, action, path))])
        for (way, *_, action, path), wanted, got in zip(cases, results[::2], results[1::2]):
            seen.add(wanted)
            if got > wanted or (got < wanted and is_exact(way, caller)):
                differences.append(f'{way} {"allows" if got else "refuses"} {action} of {path}: {caller.name}')
    assert seen == {True, False}, 'the tree tells no callers apart'
    return differences


def quorumctl(*words):
    return subprocess.run([*QUORUMCTL, *words], stdout=subprocess.PIPE, text=True, check=True).stdout


def sync():
    subprocess.run(['sync', *(f'{T}/{name}' for name in ('a', 'sub', 'ids', 'umask', 'mirror'))], check=True)
    return quorumctl('sync').split()[-1]


def copy_by_watch(folder, to):
    command = f'cp -a "$QUORUMFS_DIR" {to}; echo'
    with subprocess.Popen([*QUORUMCTL, 'watch', '-r', TOP, '--exec', command], env={**os.environ, 'TMPDIR': folder},
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as watch:
        while watch.stdout.readline().strip():
            pass
        watch.terminate()


def main(seed):
    rng = random.Random(seed)
    local, tree, sub, ids, umask = (f'{T}/{name}' for name in ('local', f'a{TOP}', 'sub', 'ids', 'umask'))
    everything, changes = ('read', 'write', 'create', 'delete'), ('write', 'create', 'delete')
    os.mkdir(local)
    fill(local)
    fill(tree)
    set_owners(rng, (local, tree))
    public = sync()
    set_rights(rng, (local, tree))
    quorumctl('put', '-r', local, '/put')
    copy_by_watch(T, f'{T}/copy')
    copy_by_watch(f'{T}/ramfs', f'{T}/narrow')
    os.chmod(f'{T}/a/up', 0o700)  # The users of a subtree need no permission above it.
    now = sync()
    callers = random_callers(rng)
    differences = compare(callers, [
        ('past when public', 'on_files', f'{sub}/.quorumfs/at/{public}', local, ['read']),
        ('past', 'on_files', f'{sub}/.quorumfs/at/{now}', local, ['read']),
        ('past with uid=', 'on_files', f'{ids}/.quorumfs/at/{public}', ids, ['read']),
        ('past with umask=', 'on_files', f'{umask}/.quorumfs/at/{public}', umask, ['read']),
        ('ctl', 'on_ctl', sub, local, changes),
        ('ctl with uid=', 'on_ctl', ids, ids, changes),
        ('ctl with umask=', 'on_ctl', umask, umask, changes),
        ('relay', 'on_relay', sub, local, ['read']),
        ('mount', 'on_files', sub, local, everything),
        ('mirror', 'on_files', f'{T}/mirror', local, ['read', 'write']),
        ('put', 'on_files', f'{T}/a/put', local, ['read', 'write']),
        ('copy', 'on_files', f'{T}/copy', local, ['read', 'write']),
        ('copy without ACLs', 'on_files', f'{T}/narrow', local, ['read', 'write'])])
    os.chmod(f'{T}/a/up', 0o755)
    differences += compare([each for each in callers if each.uid], [('socket', 'on_socket', TOP, local, ['read', 'write'])])
    sys.exit('\n'.join(sorted(differences)) or None)


if __name__ == '__main__':
    if len(sys.argv) > 1:
        main(int(sys.argv[1]))
    else:
        probe()
