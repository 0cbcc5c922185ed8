# SPDX-License-Identifier: Apache-2.0
#
# templates.py SOCKET FILES ROUNDS: lets new agents install FILES plain files, and as many templates with equal results.
# Then each agent takes a change of one other file. Prints the medians of their CPU time, in user and kernel mode.
import ctypes
import os
import pathlib
import shutil
import statistics
import subprocess
import sys
import tempfile
import time

TEMPLATE = 'listen {{ address }}\nname {{ host }}\npassword {{ password }}\n' + 'option value\n' * 70
VALUES = {'address': '192.0.2.1', 'host': 'web1', 'password': 'k7Qz0pLw'}
FILES_IN_DIRECTORY = 200

ctl = ['quorumctl', '--server', f'unix:{sys.argv[1]}']
files, rounds = map(int, sys.argv[2:])


def run(*arguments):
    subprocess.run(ctl + list(arguments), check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def cpu_s(pid):
    clock = ctypes.c_int()
    assert ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)) == 0
    return time.clock_gettime(clock.value)


def make_version(site, kind):
    text = TEMPLATE
    if kind == 'plain':
        for name, value in VALUES.items():
            text = text.replace('{{ %s }}' % name, value)
    for i in range(files):
        file = site / str(i // FILES_IN_DIRECTORY) / (str(i) if kind == 'plain' else f'{i}.qtmpl')
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f'# {i}\n{text}')
        file.chmod(0o640 if kind == 'plain' else 0o644)
    if kind != 'plain':
        (site / '.qvalues').write_text(f'[web*]\naddress = {VALUES["address"]}\n')


def measure(folder, site, path):
    """Returns the CPU time of the first install, and that of the change."""
    run('put', '-r', site, path)
    agent = subprocess.Popen(ctl + ['watch', path, '--install', folder / 'etc', '--state', folder / 'state', '--name', 'web1',
                                    '--values', folder / 'values', '--health-interval', '1h'], stderr=subprocess.DEVNULL)
    try:
        run('rollout', 'wait', '-n', '1', '-w', '600', path)
        first = cpu_s(agent.pid)
        run('create', f'{path}/port', '80')
        run('rollout', 'wait', '-n', '1', '-w', '600', path)
        assert VALUES['password'] in (folder / 'etc/0/0').read_text() and (folder / 'etc/port').exists()
        return first, cpu_s(agent.pid) - first
    finally:
        agent.terminate()
        agent.wait()
        shutil.rmtree(folder / 'etc')
        shutil.rmtree(folder / 'state')


# In memory, because the work of a disk's filesystem would hide the difference.
with tempfile.TemporaryDirectory(dir='/dev/shm') as name:
    folder = pathlib.Path(name)
    (folder / 'values').write_text(f'password = {VALUES["password"]}\n')
    os.chmod(folder / 'values', 0o600)
    times = {'plain': [], 'templates': []}
    for kind in times:
        make_version(folder / kind, kind)
    for i in range(rounds):
        for kind, results in times.items():
            results.append(measure(folder, folder / kind, f'/config/{kind}{i}'))
    for column, step in enumerate(('the first install', 'a change of one other file')):
        plain, templates = (statistics.median(result[column] for result in results) for results in times.values())
        print(f'{files} files, {step}: {plain:.2f} s of CPU, and {templates:.2f} s as templates ({templates / plain - 1:+.0%})')
