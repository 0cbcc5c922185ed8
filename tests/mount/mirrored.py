# SPDX-License-Identifier: Apache-2.0
"""Random changes in and around a mirrored subtree, and a description of a subtree for comparing two mounts.

mirrored.py change SEED COUNT ROOT...    makes COUNT changes, each below one of the roots
mirrored.py show ROOT                    prints all names, attributes, extended attributes and data
"""
import os
import random
import stat
import sys
import zlib
from errno import EEXIST, EINVAL, EISDIR, ENOENT, ENOTDIR, ENOTEMPTY, EPERM, EXDEV

from mounts import exchange, may_fail, read, sync, write

REFUSALS = (EEXIST, EINVAL, EISDIR, ENOENT, ENOTDIR, ENOTEMPTY, EPERM, EXDEV)


def paths(root):
    """Returns the directories, beginning with the root, and the other paths."""
    dirs, others = [root], []
    for folder in dirs:
        for entry in sorted(os.scandir(folder), key=lambda entry: entry.name):
            (dirs if entry.is_dir(follow_symlinks=False) else others).append(entry.path)
    return dirs, others


def change(root):
    sync(root)
    dirs, others = paths(root)
    files = [path for path in others if not os.path.islink(path)]

    def new():
        return f'{random.choice(dirs)}/{random.choice("abcdef")}'

    def file():
        return random.choice(files) if files else new()

    def node():
        # The directory `etc` is the root of the mirror, and stays.
        return random.choice([path for path in dirs[1:] + others if not path.endswith('/etc')] or [new()])

    def data():
        return random.randbytes(random.choice([1, 30, 1500, 4096, 4097, 70000]))

    def create():
        path = new()
        if not os.path.islink(path):
            write(path, data())

    random.choice([
        create, create, create,
        lambda: write(file(), data()),
        lambda: write(file(), data(), 'a'),
        lambda: os.truncate(file(), random.choice([0, 10, 5000])),
        lambda: os.mkdir(new()),
        lambda: os.mkdir(new()),
        lambda: os.symlink('nowhere/x', new()),
        lambda: os.link(file(), new()),
        lambda: os.unlink(file()),
        lambda: os.rmdir(node()),
        lambda: os.rename(node(), new()),
        lambda: os.rename(node(), new()),
        lambda: exchange(node(), node()),
        lambda: os.chmod(file(), random.choice([0o644, 0o600])),
        lambda: os.setxattr(random.choice(dirs + files), 'user.note', random.randbytes(4)),
    ])()


def show(root):
    dirs, others = paths(root)
    for path in dirs + others:
        info = os.lstat(path)
        content = os.readlink(path) if stat.S_ISLNK(info.st_mode) else None
        if stat.S_ISREG(info.st_mode) and info.st_size > 0:  # The open of an empty file asks the leader.
            content = zlib.crc32(read(path))
        names = os.listxattr(path, follow_symlinks=False)
        print(path[len(root):], oct(info.st_mode), info.st_nlink, info.st_size, info.st_mtime_ns, info.st_ctime_ns,
              content, [(name, os.getxattr(path, name)) for name in names])


if sys.argv[1] == 'show':
    show(sys.argv[2])
else:
    random.seed(sys.argv[2])
    for _ in range(int(sys.argv[3])):
        may_fail(REFUSALS, change, random.choice(sys.argv[4:]))
