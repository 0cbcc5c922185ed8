# SPDX-License-Identifier: Apache-2.0
"""Writes random lines to `.quorumfs/ctl` of a mounted part of a tree, and checks that nothing outside changes, whatever
the lines say.

    ctl_lines.py PART WHOLE NAME SEED COUNT     PART shows WHOLE/NAME
"""
import random

from mounts import *

part, whole, name, seed, count = *sys.argv[1:4], int(sys.argv[4]), int(sys.argv[5])
chance = random.Random(seed)
NAMES = ['', '.', '..', 'a', 'b', 'd', name, 'outside', '\\x2e\\x2e', '\\x2f', '\\x00', '\\xff', '\\q',
         '.quorumfs', '.znode-data', '%s/../..' % name, 'n' * 255, 'n' * 256, 'x' * 4200]


def path():
    words = [chance.choice(NAMES) for _ in range(chance.choice([0, 1, 1, 1, 2, 2, 3]))]
    return chance.choice(['/', '/', '/', '/', '//', '', './', '\\x2f']) + '/'.join(words)


def line():
    verb = chance.choice(['create'] * 5 + ['set', 'set', 'delete', 'delete', 'check', 'multi', 'commit', 'abort'])
    if verb in ('multi', 'commit', 'abort'):
        return verb
    options = ['-s', '-e', '-d'] if verb == 'create' else ['-v 0', '-v 1'] if chance.random() < 0.2 else []
    words = [verb, *(o for o in options if chance.random() < 0.4), path()]
    if verb in ('create', 'set'):
        words.append(chance.choice(['', 'text', '\\n', '\\']))
    return ' '.join(words)


def seen():
    """Returns all names outside the subtree, with their metadata."""
    found = {whole: os.lstat(whole).st_mtime_ns}
    for folder, folders, files in os.walk(whole):
        if folder == whole and name in folders:
            folders.remove(name)
        for entry in folders + files:
            at = os.path.join(folder, entry)
            s = os.lstat(at)
            data = read(at) if stat.S_ISREG(s.st_mode) else b''
            found[at] = (s.st_ino, s.st_mode, s.st_uid, s.st_mtime_ns, data)
    return found


sync(whole)
before = seen()
done = 0
ctl = os.open(part + '/.quorumfs/ctl', os.O_RDWR)
for i in range(count):
    text = '\n'.join(line() for _ in range(chance.choice([1, 1, 1, 4])))
    error = error_of(os.write, ctl, text.encode() + b'\n')
    assert error not in (ENOTCONN, ECONNABORTED, EIO), (seed, i, text, error)
    done += error == 0
    answer = os.read(ctl, 65536)
    assert answer, (seed, i, text)
    if chance.random() < 0.05:
        os.close(ctl)
        ctl = os.open(part + '/.quorumfs/ctl', os.O_RDWR)
os.close(ctl)
sync(whole)
assert seen() == before, 'seed %d: something outside has changed' % seed
assert done > count // 20, 'seed %d: only %d lines of %d did something' % (seed, done, count)
print(done, 'of', count)
