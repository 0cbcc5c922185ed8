# SPDX-License-Identifier: Apache-2.0
"""The scenes of memory.bats. STEP=1 tries each allocation in the slow ones too."""
import collections
import contextlib
import errno
import itertools
import json
import os
import re
import subprocess
import sys

from waiting import wait_until

T = os.environ['T']
STEP = int(os.environ.get('STEP', 4))
SERVER, ARMED, SOURCE = f'unix:{T}/1/sock', f'{T}/armed', f'{T}/source'
CTL = ['quorumctl', '--server', SERVER]
SHORT = dict(os.environ, LD_PRELOAD=f'{T}/no_memory.so', NO_MEMORY=ARMED)


def ctl(*words, env=None):
    return subprocess.run([*CTL, *words], env=env, capture_output=True, text=True, timeout=120)


def must(*words):
    result = ctl(*words)
    assert result.returncode == 0, result
    return result.stdout


def write(path, text):
    with open(path, 'w') as file:
        file.write(text)


def read(path):
    with open(path) as file:
        return file.read()


def put(files):
    os.makedirs(SOURCE, exist_ok=True)
    for name, text in files.items():
        write(f'{SOURCE}/{name}', text)


def each_allocation(scene, step=1):
    """Calls scene(arm, nth) until it has fewer than `nth` allocations after its call of arm()."""
    for nth in itertools.count(1, step):
        scene(lambda: os.symlink(str(nth), ARMED), nth)
        if os.path.islink(ARMED):
            os.unlink(ARMED)
            assert nth > 10, 'hardly any allocation has failed'
            return


def names_the_cause(result):
    return result.returncode > 0 and 'out of memory' in result.stderr


FIRST = {'a.qtmpl': 'port={{ port }}\n', '.qvalues': 'port = 1\n', 'b': '1\n'}
SECOND = {**FIRST, '.qvalues': 'port = 2\n', 'b': '2\n', 'new': 'x\n'}


def deploy(files, path):
    put(files)
    must('deploy', '--no-hosts', SOURCE, path)


def reading():
    must('history', '--create', '/c')
    deploy(FIRST, '/c')
    first = re.search(r'mzxid +(\d+)', must('stat', '/c/b'))[1]
    deploy(SECOND, '/c')
    put({'.qvalues': '[db1]\nport = 1\n[db*]\nport = 2\n'})  # A deploy must refuse this order.
    for command in ('ls /c', '--json ls /c', f'--json diff --at {first} /c', f'diff --at {first} /c',
                    f'restore -n --at {first} /c', f'deploy -n --no-hosts {SOURCE} /c'):
        right = ctl(*command.split())

        def scene(arm, nth):
            arm()
            result = ctl(*command.split(), env=SHORT)
            if os.path.islink(ARMED):
                assert (result.returncode, result.stdout) == (right.returncode, right.stdout), (nth, result)
                return
            assert names_the_cause(result), (nth, result)
            has_read_options = result.stderr != 'quorumctl: out of memory\n'
            if command.startswith('--json') and has_read_options:
                assert json.loads(result.stdout[result.stdout.rindex('{'):])['error'] == 'MEMORY', (nth, result)

        each_allocation(scene)


def deploying():
    def scene(arm, nth):
        path = f'/d{nth}'  # The session of a dead deploy keeps its path locked for a while.
        must('history', '--create', path)
        must('set', must('create', f'{path}/b').strip(), FIRST['b'])
        arm()
        result = ctl('deploy', '--no-hosts', SOURCE, path, env=SHORT)
        assert result.returncode == 0 or names_the_cause(result), (nth, result)
        found = {name: must('get', f'{path}/{name}') for name in must('ls', path).split()}
        assert found == SECOND or (result.returncode != 0 and found == {'b': FIRST['b']}), (nth, result, found)

    put(SECOND)
    each_allocation(scene, STEP)


def is_running(pid):
    try:
        return read(f'/proc/{pid}/stat').rpartition(') ')[2][0] != 'Z'
    except (FileNotFoundError, ProcessLookupError):
        return False


def locking():
    def scene(arm, nth):
        arm()
        guard = subprocess.Popen([*CTL, 'lock', f'/l{nth}', '--', 'sh', '-c', 'echo $$; exec sleep 1000'],
                                 env=SHORT, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        job = guard.stdout.readline().strip()
        if job and os.path.islink(ARMED):
            guard.terminate()  # The remaining allocations are those of the end.
        errors = guard.communicate(timeout=60)[1]
        assert os.path.islink(ARMED) or 'out of memory' in errors, (nth, errors)
        wait_until(lambda: not job or not is_running(job))

    each_allocation(scene)


def holds_device(pid):
    """Until then, an end of the serving process is a failed start."""
    for entry in list(os.scandir(f'/proc/{pid}/fd')):
        with contextlib.suppress(FileNotFoundError):  # A starting program closes descriptors.
            if os.readlink(entry.path) == '/dev/fuse':
                return True
    return False


def mounting():
    outcomes = collections.Counter()
    at = f'{T}/mount'
    old, new = 'old\n' * 2000, 'new\n' * 3000

    def work(name):
        """Returns the errno of the first call that fails, or 0."""
        try:
            assert os.listdir(name) == ['f'] and read(f'{name}/f') == old
            with open(f'{name}/next', 'w') as file:
                file.write(new)
                file.flush()
                os.fsync(file.fileno())
            os.rename(f'{name}/next', f'{name}/f')
            assert os.listdir(name) == ['f'] and read(f'{name}/f') == new
        except OSError as error:
            return error.errno
        return 0

    def scene(arm, nth):
        must('create', '--dir', f'/m{nth}')
        must('create', f'/m{nth}/f', old)
        # Each round has its own mount, because a supervisor waits longer after each crash.
        with open(f'{T}/mount.log', 'w') as log:
            supervisor = subprocess.Popen(['quorumfs', '-f', SERVER, at], env=SHORT, stderr=log)
        try:
            wait_until(lambda: holds_device(supervisor.pid) and os.path.exists(f'{at}/m{nth}'))
            arm()
            error = work(f'{at}/m{nth}')
            has_restarted = 'event=out_of_memory' in read(log.name)
            assert error in (0, errno.ENOMEM) or has_restarted, (nth, error)
            stored = must('get', f'/m{nth}/f')
            assert stored == new or (error != 0 and stored == old), (nth, error)
            outcomes[has_restarted, error] += 1
            assert 'f' in os.listdir(f'{at}/m{nth}')
        finally:
            # A mount that came after a failure would outlive its replica, and the teardown would wait for it for ever.
            if subprocess.run(['umount', '--lazy', at]).returncode != 0:
                supervisor.terminate()
            supervisor.wait(timeout=60)

    os.mkdir(at)
    each_allocation(scene, STEP)
    print(outcomes)
    assert outcomes[True, 0] > 0


globals()[sys.argv[1]]()
