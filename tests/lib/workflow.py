# SPDX-License-Identifier: Apache-2.0
"""workflow.py FILE JOB FOLDER [OPTION]...: plays a job of a GitHub workflow, and fails with its first step that does.

The `run` steps are the workflow's own. This program stands in for the runner and for the actions. The workspace is
FOLDER/JOB, the artifacts are in FOLDER/artifacts, and a checkout clones FOLDER/repository. The GITHUB_ variables come
from the environment.

The job has its own users, mounts and processes. So its mounts, and the emulators that it registers, end with it.
"""
import argparse
import ctypes
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import yaml

LIBC = ctypes.CDLL(None, use_errno=True)
CLONE_NEWNS, CLONE_NEWUSER, CLONE_NEWPID = 0x20000, 0x10000000, 0x20000000
CONTEXT = {'github.token': 'GITHUB_TOKEN', 'github.repository': 'GITHUB_REPOSITORY'}


def run(*command, **options):
    """A failure prints no traceback, because a test shows only the last lines."""
    if subprocess.run(command, stdin=subprocess.DEVNULL, **options).returncode != 0:
        sys.exit(f'workflow.py: failed: {command[-1]}')


def exit_like(child):
    os._exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) != 0)


def enter_namespaces():
    """Returns in process 1 of the new namespaces. Only a process outside can map all user ids."""
    has_unshared, is_mapped = os.pipe(), os.pipe()
    if child := os.fork():
        os.close(has_unshared[1])
        if os.read(has_unshared[0], 1):
            for name in 'uid_map', 'gid_map':
                ranges = map(str.split, Path(f'/proc/self/{name}').read_text().splitlines())
                Path(f'/proc/{child}/{name}').write_text(''.join(f'{first} {first} {count}\n' for first, _, count in ranges))
            os.write(is_mapped[1], b'x')
        exit_like(child)
    os.close(is_mapped[1])
    assert LIBC.unshare(CLONE_NEWUSER | CLONE_NEWNS | CLONE_NEWPID) == 0, os.strerror(ctypes.get_errno())
    os.write(has_unshared[1], b'x')
    assert os.read(is_mapped[0], 1)
    if child := os.fork():
        exit_like(child)
    run('mount', '--make-rprivate', '/')
    run('mount', '-t', 'proc', 'proc', '/proc')


def mount_container(image, folder, job):
    """Returns the root of a container on an overlay, as Docker makes it. `folder` has the same path inside."""
    upper, work, root = (folder / f'{job}.{name}' for name in ('upper', 'work', 'root'))
    for each in upper, work, root:
        each.mkdir()
    run('mount', '-t', 'overlay', '-o', f'userxattr,lowerdir={image},upperdir={upper},workdir={work}', 'overlay', root)
    for name in 'dev', 'sys', 'proc':
        run('mount', '--rbind', f'/{name}', root / name)
    for name in 'dev/shm', 'run':
        run('mount', '-t', 'tmpfs', '-o', 'mode=755', 'tmpfs', root / name)
    for name in 'etc/hosts', 'etc/resolv.conf':
        (root / name).write_bytes(Path('/', name).read_bytes())
    for name in job, 'home':
        inside = root / (folder / name).relative_to('/')
        inside.mkdir(parents=True)
        run('mount', '--bind', folder / name, inside)
    return root


def use_action(step, folder, workspace):
    action, inputs = step['uses'].partition('@')[0], step.get('with', {})
    artifact = folder / 'artifacts' / inputs.get('name', '')
    if action == 'actions/checkout':
        run('git', 'clone', '--quiet', '--depth=1', '--branch', os.environ['GITHUB_REF_NAME'], f'file://{folder}/repository',
            workspace)
    elif action == 'actions/upload-artifact':
        paths = [workspace / path for path in inputs['path'].split()]
        top = os.path.commonpath(paths)
        artifact.mkdir(parents=True)
        run('cp', '-r', '--parents', *(path.relative_to(top) for path in paths), artifact, cwd=top)
    elif action == 'actions/download-artifact':
        shutil.copytree(artifact, workspace, dirs_exist_ok=True)
    else:
        sys.exit(f'workflow.py: no stand-in for {action}')


def expand(text):
    return re.sub(r'\$\{\{ *(.*?) *\}\}', lambda found: os.environ[CONTEXT[found[1]]], str(text))


def run_step(step, job, root, workspace, variables):
    """A job in a container has sh as its shell, and any other has bash."""
    command = 'sh' if 'container' in job else 'bash', '-ec', expand(step['run'])
    enter = ('nsenter', f'--root={root}', f'--wd={root}') if root else ()
    environment = {'PATH': '/usr/sbin:/usr/bin', 'CI': 'true',
                   **{name: value for name, value in os.environ.items() if name.startswith('GITHUB_')},
                   **{name: expand(value) for name, value in {**job.get('env', {}), **step.get('env', {})}.items()}, **variables}
    del environment['GITHUB_TOKEN']  # A step gets it only through the context.
    run(*enter, 'env', f'--chdir={workspace}', *command, env=environment)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument('file', type=Path)
    parser.add_argument('job')
    parser.add_argument('folder', type=Path)
    parser.add_argument('--image', help='the root directory of the image, for a job in a container')
    parser.add_argument('--set', action='append', default=[], help='NAME=VALUE; overrides the variable of the job')
    parser.add_argument('--only', help='runs only the steps whose name has this text')
    options = parser.parse_args()
    job = yaml.safe_load(options.file.read_text())['jobs'][options.job]
    steps = [step for step in job['steps'] if options.only is None or options.only in step.get('name', '')]
    assert steps, 'no step has that name'
    workspace, home = options.folder / options.job, options.folder / 'home'
    for each in workspace, home:
        each.mkdir(exist_ok=True)
    variables = {'HOME': str(home), **dict(each.split('=', 1) for each in options.set)}
    enter_namespaces()
    root = mount_container(options.image, options.folder, options.job) if options.image else None
    for step in steps:
        print('==', step.get('name') or step.get('uses') or step['run'], flush=True)
        if 'uses' in step:
            use_action(step, options.folder, workspace)
        else:
            run_step(step, job, root, workspace, variables)


main()
