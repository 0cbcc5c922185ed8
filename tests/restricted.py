#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Usage: restricted.py SETTING COMMAND...

Runs the command with the rights of a newcomer. It must be started by root, with all rights. The settings:

    docker        root in a container with Docker's defaults
    docker-fuse   the same with --device /dev/fuse --cap-add SYS_ADMIN
    user          the user nobody, without /dev/fuse
    user-fuse     that user, with /dev/fuse
"""
import ctypes
import errno
import os
import stat
import subprocess
import sys

SETTINGS = ('docker', 'docker-fuse', 'user', 'user-fuse')
USER = 65534  # fusermount3 refuses a user without a name.
DOCKER_CAPABILITIES = ['audit_write', 'chown', 'dac_override', 'fowner', 'fsetid', 'kill', 'mknod', 'net_bind_service',
                       'net_raw', 'setfcap', 'setgid', 'setpcap', 'setuid', 'sys_chroot']
# Docker's filter refuses these calls, although the kernel would allow them without a capability.
DOCKER_REFUSES = ['add_key', 'io_uring_setup', 'kcmp', 'keyctl', 'pidfd_getfd', 'userfaultfd']
ONLY_WITH_SYS_ADMIN = ['fanotify_init', 'setns', 'unshare']
CLONE_NEWNS = 0x20000
SCMP_ACT_ALLOW, SCMP_ACT_ERRNO, SCMP_FLTATR_CTL_NNP = 0x7fff0000, 0x50000, 3


def mount(*arguments: str) -> None:
    subprocess.run(['mount', *arguments], check=True)


def replace_devices(has_fuse: bool) -> None:
    names = ['full', 'null', 'random', 'tty', 'urandom', 'zero'] + (['fuse'] if has_fuse else [])
    numbers = {name: os.stat(f'/dev/{name}').st_rdev for name in names}
    shm = os.open('/dev/shm', os.O_PATH)  # It may hold the clone or TMPDIR.
    mount('-t', 'tmpfs', '-o', 'mode=755', 'dev', '/dev')
    for name, number in numbers.items():
        os.mknod(f'/dev/{name}', stat.S_IFCHR, number)
        os.chmod(f'/dev/{name}', 0o666)
    for name, target in ('fd', '/proc/self/fd'), ('stdin', 'fd/0'), ('stdout', 'fd/1'), ('stderr', 'fd/2'), ('ptmx', 'pts/ptmx'):
        os.symlink(target, f'/dev/{name}')
    mount('--mkdir', '-t', 'devpts', '-o', 'ptmxmode=666', 'devpts', '/dev/pts')
    mount('--mkdir', '--no-canonicalize', '--rbind', f'/proc/{os.getpid()}/fd/{shm}', '/dev/shm')


def refuse_calls(names: list[str]) -> None:
    seccomp = ctypes.CDLL('libseccomp.so.2')
    seccomp.seccomp_init.restype = ctypes.c_void_p
    rules = ctypes.c_void_p(seccomp.seccomp_init(SCMP_ACT_ALLOW))
    assert seccomp.seccomp_attr_set(rules, SCMP_FLTATR_CTL_NNP, 0) == 0  # Setuid programs work in Docker.
    for name in names:
        number = seccomp.seccomp_syscall_resolve_name(name.encode())
        assert seccomp.seccomp_rule_add(rules, SCMP_ACT_ERRNO | errno.EPERM, number, 0) == 0, name
    assert seccomp.seccomp_load(rules) == 0


def enter_container(has_sys_admin: bool) -> list[str]:
    """Returns the options of setpriv that take away the remaining rights."""
    mount('--bind', '-o', 'ro', '/proc/sys', '/proc/sys')
    mount('--bind', '-o', 'ro', '/sys', '/sys')
    refuse_calls(DOCKER_REFUSES + ([] if has_sys_admin else ONLY_WITH_SYS_ADMIN))
    capabilities = DOCKER_CAPABILITIES + (['sys_admin'] if has_sys_admin else [])
    return ['--inh-caps=-all', '--bounding-set=' + ',+'.join(['-all', *capabilities])]


def main() -> None:
    if len(sys.argv) < 3 or sys.argv[1] not in SETTINGS:
        sys.exit(__doc__)
    setting, *command = sys.argv[1:]
    if ctypes.CDLL(None).unshare(CLONE_NEWNS) != 0:
        sys.exit('restricted.py: cannot make a mount namespace; run it as root, with all rights')
    mount('--make-rslave', '/')
    has_fuse = setting.endswith('-fuse')
    replace_devices(has_fuse)
    if setting.startswith('docker'):
        options = enter_container(has_sys_admin=has_fuse)
    else:
        options = [f'--reuid={USER}', f'--regid={USER}', '--clear-groups']
    os.environ.pop('CI', None)  # Skips are expected here.
    # Python ignores these signals, and the command would inherit that.
    os.execvp('setpriv', ['setpriv', *options, 'env', '--default-signal=PIPE,XFSZ', *command])


if __name__ == '__main__':
    main()
