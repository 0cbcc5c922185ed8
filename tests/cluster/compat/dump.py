# SPDX-License-Identifier: Apache-2.0
#
# dump.py MOUNT [extended]: prints all user data, a block for each node, in the order of the names.
# `extended` adds links, devices, POSIX ACLs and the attributes of root.
import hashlib
import os
import re
import stat
import subprocess
import sys
import time

# The paths below /deep are too long for Linux, and the fences below /lapsed end with their locks.
LEFT_OUT = ('./zookeeper', './deep', './lapsed')


def time_of(status):
    seconds, rest = divmod(status.st_mtime_ns, 10**9)
    return time.strftime('%Y-%m-%d %H:%M:%S', time.gmtime(seconds)) + f'.{rest:09d} +0000'


def attributes(path, prefix):
    names = [name for name in os.listxattr(path, follow_symlinks=False) if name.startswith(prefix)]
    for name in names:
        yield f'{name}="{os.getxattr(path, name).decode()}"'
    if names:
        yield ''


def blocks(path):
    status = os.lstat(path)
    is_dir = stat.S_ISDIR(status.st_mode)
    kind, size = ('dir', '') if is_dir else (f'{status.st_mode:x}', status.st_size)
    yield f'{path}|{kind}|{status.st_uid}:{status.st_gid}|{size}|{time_of(status)}'
    if stat.S_ISLNK(status.st_mode):
        yield os.readlink(path)
        return
    if stat.S_ISREG(status.st_mode):
        with open(path, 'rb') as file:
            yield hashlib.sha1(file.read()).hexdigest() + '  -'
    elif not is_dir:
        return
    for line in os.getxattr(path, 'user.znode').decode().splitlines():
        if line.startswith('acl.stored '):
            yield line.replace('.stored', '', 1)
        elif not line.startswith(('holder', 'acl ')):
            yield line
    yield from attributes(path, 'user.')


def extended(path):
    status = os.lstat(path)
    if status.st_nlink != 1 or status.st_rdev != 0:
        yield f'links {status.st_nlink} dev {os.major(status.st_rdev):x}:{os.minor(status.st_rdev):x}'
    if any(name.startswith('system.posix_acl') for name in os.listxattr(path, follow_symlinks=False)):
        acl = subprocess.run(['getfacl', '-ncp', path], capture_output=True, text=True, check=True).stdout
        yield from (line for line in acl.splitlines() if re.search(':.+:', line))
    yield from attributes(path, 'trusted.')


def main():
    os.chdir(sys.argv[1])
    paths = ['.']
    for folder, folders, files in os.walk('.'):
        folders[:] = [name for name in folders if f'{folder}/{name}' not in LEFT_OUT]
        paths += [f'{folder}/{name}' for name in folders + files]
    for path in sorted(paths, key=os.fsencode):
        print(*blocks(path), *(extended(path) if sys.argv[2:] == ['extended'] else ()), sep='\n')


main()
