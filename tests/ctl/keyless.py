# SPDX-License-Identifier: Apache-2.0
"""Compares quorumctl without the key with the kernel, on a random tree and for random callers. See keyless.bats.

    keyless.py SEED             builds the tree, changes it, and starts a probe for each caller and mount
    keyless.py ROOT ZXID        the probe: compares the paths that standard input lists, and prints its counts
"""
import collections
import ctypes
import json
import os
import random
import struct
import subprocess
import sys

from callers import GROUPS, USERS, Caller, T, random_acl

ROOTS = (f'{T}/a/team/top', f'{T}/sub', f'{T}/bind')  # They all show the same directory.
COUNTS = collections.Counter()


# ---- the probe ----

def ours(*command):
    """Returns the JSON of a command, or None if it has printed an error instead."""
    done = subprocess.run([f'{T}/quorumctl', '--json', '--timeout', '60', *command], capture_output=True, check=False)
    result = json.loads(done.stdout)
    if isinstance(result, dict) and 'error' in result:
        assert result['error'] in ('ACCESS', 'ACCESS_NOW', 'NO_NODE'), (command, result)
        return None
    return result


def kernel(function, path):
    try:
        return function(path)
    except (PermissionError, FileNotFoundError):
        return None


def read(path):
    with open(path, encoding='ascii') as file:
        return file.read()


def compare(command, pick, wanted):
    result = ours(*command)
    found = None if result is None else pick(result)
    assert found == wanted, f'{command} shows {found}, and the kernel {wanted}'
    COUNTS['refused' if wanted is None else 'shown'] += 1


def compare_node(path, seen, options):
    """`seen` is the path at which the kernel shows the state that `options` select."""
    stat = kernel(os.lstat, seen)
    compare(('stat', *options, path), lambda r: int(r['mode'], 8), stat and stat.st_mode & 0o7777)
    if os.path.basename(path).startswith('f'):
        compare(('get', *options, path), lambda r: r['data'], kernel(read, seen))
    else:
        compare(('ls', *options, path), lambda r: {entry['name'] for entry in r}, kernel(lambda p: set(os.listdir(p)), seen))


def names_below(root):
    return {name for _, dirs, files in os.walk(root) for name in dirs + files}


def compare_walks(root, zxid):
    """A command that walks the tree may name only what the caller can list, and the log has all of the newest names."""
    top = os.path.basename(root)
    now = names_below(root) | {top}
    assert {os.path.basename(row['path']) for row in ours('du', '-d', '9', root)} <= now
    then = names_below(f'{root}/.quorumfs/at/{zxid}')
    assert {os.path.basename(row['path']) for row in ours('diff', '--at', zxid, root) or ()} <= now | then
    logged = {os.path.basename(change['path']) for change in ours('log', '-n', '1000', root)['changes']}
    assert {name for name in logged if 'late' in name} == {name for name in now if 'late' in name}, (logged, now)


def drop_capabilities():
    """The kernel lets root of a user namespace override the modes of its own files, and the relay does not (fs/mount/base/caller.h).
    quorumctl gets the capabilities again at its start."""
    version_3 = 0x20080522
    assert ctypes.CDLL(None).capset(struct.pack('Ii', version_3, 0), bytes(24)) == 0


def has_other_names(path):
    return os.path.isfile(path) and os.stat(path).st_nlink > 1


def probe(root, zxid):
    drop_capabilities()
    for name in json.load(sys.stdin):
        path = f'{root}/{name}'
        compare_node(path, path, ())
        compare_node(path, f'{root}/.quorumfs/at/{zxid}/{name}', ('--at', zxid))
        is_readable = kernel(lambda p: os.close(os.open(p, os.O_RDONLY)) or True, path)
        compare(('locks', path), bool, is_readable)
        if not has_other_names(path):  # The attribute cannot tell which name was used (acl_effective.c).
            compare(('acl', path), lambda r: r['acl'].encode(), kernel(lambda p: os.getxattr(p, 'user.znode.acl'), path))
        compare(('quota', path), bool, kernel(os.stat, path) and True)
    compare_walks(root, zxid)
    print(json.dumps(COUNTS))


# ---- the tree ----

def write(path, text):
    with open(path, 'w', encoding='ascii') as file:
        file.write(text)


def set_rights(rng, path):
    mode = rng.randrange(0o1000)
    if os.path.isdir(path):  # Most callers should get past most directories.
        mode |= rng.choice((0, 0o111, 0o555))
    os.chown(path, rng.choice(USERS), rng.choice(GROUPS))
    os.chmod(path, mode)
    if rng.randrange(2):
        os.setxattr(path, 'system.posix_acl_access', random_acl(rng, mode))


def fill(rng):
    """Fills the working directory. Returns the directories, the files, and paths through symbolic links."""
    dirs, files, linked = ['.'], [], []
    for number in range(4):
        dirs.append(f'{rng.choice(dirs)}/d{number}')
        os.mkdir(dirs[-1])
    for number in range(6):
        files.append(f'{rng.choice(dirs)}/f{number}')
        write(files[-1], f'old {number}')
    for number, target in enumerate(rng.sample(files, 2)):
        place = rng.choice(dirs)
        os.symlink(os.path.relpath(os.path.dirname(target), place), f'{place}/link{number}')
        linked.append(f'{place}/link{number}/{os.path.basename(target)}')
        files.append(f'{rng.choice(dirs)}/f-hard{number}')
        os.link(target, files[-1])
    return dirs[1:], files, linked


def settle():
    subprocess.run(['sync', *ROOTS], check=True)
    return str(ours('--mount', ROOTS[0], 'sync')['zxid'])


def build(rng):
    """Returns the paths to compare, and the zxid of an earlier state."""
    dirs, files, linked = fill(rng)
    for path in dirs + files:
        set_rights(rng, path)
    zxid = settle()
    for path in rng.sample(dirs + files, 6):
        set_rights(rng, path)
    for path in rng.sample(files, 4):
        write(path, 'new')
    os.unlink(rng.choice(files))
    for number, path in enumerate(dirs):
        write(f'{path}/f-late{number}', 'late')
    settle()
    return dirs + files + linked, zxid


def main(seed):
    rng = random.Random(seed)
    os.mkdir(f'{ROOTS[0]}/{seed}')
    os.chdir(f'{ROOTS[0]}/{seed}')
    paths, zxid = build(rng)
    for root in ROOTS:
        for caller in Caller(rng, rng.choice(USERS)), Caller(rng, rng.choice(USERS[1:]), has_namespace=True):
            print(root, caller.name, flush=True)
            done = subprocess.run([*caller.command, sys.executable, '-S', f'{T}/keyless.py', f'{root}/{seed}', zxid],
                                  input=json.dumps(paths), text=True, stdout=subprocess.PIPE, check=True)
            COUNTS.update(json.loads(done.stdout))
    print(dict(COUNTS))
    assert COUNTS['shown'] and COUNTS['refused']


if __name__ == '__main__':
    (main if len(sys.argv) == 2 else probe)(*sys.argv[1:])
