#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A seeded life of one host: no file of the host is lost or exposed.

Usage: host_life.py SOCKET DIRECTORY host|tree FIRST-SEED SEEDS

Each install is a run of the agent of its own, so all that it knows has been through its state directory. The model
predicts the exact content of the host from the rules of docs/reference/agent.md.
"""
import os
import random
import shutil
import signal
import subprocess
import sys
from pathlib import Path

DIRECTORIES = ['ssl', 'ssl/old', 'ssl.d']
NAMES = [os.path.join(directory, name) for directory in ['', *DIRECTORIES] for name in 'xy']
STEPS = 30
CHECK = '! grep -q fails-check "$QUORUMFS_DIR/conf"'
RELOAD = 'if grep -q crashes etc/conf; then kill -KILL $(ps -o ppid= -p $PPID); fi; ! grep -q fails-reload etc/conf'


def contents(top):
    return {str(path.relative_to(top)): path.read_text() for path in top.rglob('*') if path.is_file()}


class Life:
    def __init__(self, socket, top, permissions, seed):
        self.random = random.Random(seed)
        self.ctl = ['quorumctl', '--server', f'unix:{socket}']
        self.path = f'/config/{permissions}{seed}'
        self.top = Path(top, f'{permissions}{seed}')
        self.etc = self.top / 'etc'
        self.etc.mkdir(parents=True)
        self.permissions = permissions
        self.count = 0
        self.ran = []  # the versions, each a dict from names to texts
        self.expected = {}
        self.originals = {}  # name: (text, the index in `ran` of the version that took it over)
        self.written = set()
        self.secrets = set()
        self.private_directories = set()

    def text(self, word):
        self.count += 1
        return f'{word} {self.count}'

    def is_public(self, name):
        return ((self.etc / name).stat().st_mode & 0o004
                and all((self.etc / parent).stat().st_mode & 0o001 for parent in Path(name).parents))

    def host_writes(self):
        name = self.random.choice(NAMES)
        text = self.text('host')
        for parent in reversed(Path(name).parents):
            if not (self.etc / parent).exists():
                mode = self.random.choice([0o700, 0o755])
                (self.etc / parent).mkdir(mode)
                if mode == 0o700:
                    self.private_directories.add(parent)
        mode = self.random.choice([0o600, 0o644])
        (self.etc / name).write_text(text)
        (self.etc / name).chmod(mode)
        print(f'host writes {name} {mode:o}: {text}')
        self.written.discard(self.expected.get(name))
        self.written.add(text)
        self.expected[name] = text
        if not self.ran or name not in self.ran[-1]:
            self.originals.pop(name, None)
            if mode == 0o600 or self.private_directories & set(Path(name).parents):
                self.secrets.add(text)

    def run_agent(self, version):
        source = self.top / 'source'
        shutil.rmtree(source, ignore_errors=True)
        for name, text in version.items():
            (source / name).parent.mkdir(parents=True, exist_ok=True)
            (source / name).write_text(text)
        closed = [name for name in DIRECTORIES + NAMES if (source / name).exists() and self.random.random() < 0.2]
        for name in closed:
            (source / name).chmod(0o700)
        print(f'version {version}, closed {closed}', flush=True)
        subprocess.run([*self.ctl, 'put', '-r', '--delete', '--modes', source, self.path], check=True, stdout=subprocess.DEVNULL)
        with subprocess.Popen([*self.ctl, 'watch', self.path, '--install', 'etc', '--state', 'state', '--debounce', '0',
                               '--permissions', self.permissions, '--check', CHECK, '--exec', RELOAD, '--name', 'web'],
                              cwd=self.top) as agent:
            try:
                self.await_agent(agent, version)
            finally:
                agent.terminate()
        return closed

    def await_agent(self, agent, version):
        if 'crashes' in version['conf']:
            assert agent.wait(60) == -signal.SIGKILL
            return
        wait = subprocess.run([*self.ctl, 'rollout', 'wait', '-n', '1', '-w', '60', self.path], capture_output=True, check=False)
        assert wait.returncode == (3 if 'fails' in version['conf'] else 0), wait

    def install(self, version):
        closed = self.run_agent(version)
        assert not any((self.etc / name).stat().st_mode & 0o007 for name in closed)
        previous = self.ran[-1] if self.ran else {}
        for name in previous.keys() - version.keys():
            del self.expected[name]
        for name, (text, taken) in list(self.originals.items()):
            if name not in version and (version in self.ran[:taken] or 0 < taken == len(self.ran) - 1):
                self.expected[name] = text
                del self.originals[name]
        for name in (version.keys() - previous.keys()) & self.expected.keys():
            self.originals[name] = (self.expected[name], len(self.ran))
        self.expected.update(version)
        self.ran.append(version)

    def next_version(self, word):
        version = {**(self.ran[-1] if self.ran else {}), 'conf': self.text(word)}
        for name in self.random.sample(NAMES, 3):
            if version.pop(name, None) is None or self.random.random() < 0.2:
                version[name] = self.text('tree')
        return version

    def deploy(self):
        self.install(self.next_version('good'))

    def roll_back(self):
        earlier = [version for version in self.ran if version != self.ran[-1]]
        self.install(self.random.choice(earlier or [self.next_version('good')]))

    def fail(self):
        self.run_agent(self.next_version(self.random.choice(['fails-check', 'fails-reload'])))

    def crash(self):
        self.run_agent(self.next_version('crashes'))
        self.roll_back()

    def verify(self):
        found = contents(self.etc)
        assert found == self.expected, f'wrong files: {found.items() ^ self.expected.items()}'
        lost = self.written - {*found.values(), *contents(self.top / 'state/watch/replaced').values()}
        assert not lost, f'lost: {lost}'
        exposed = [name for name, text in found.items() if text in self.secrets and self.is_public(name)]
        assert not exposed, f'exposed: {exposed}'
        # With `permissions = tree`, a directory that the tree has had is the tree's to open.
        self.private_directories = {
            path for path in self.private_directories if (self.etc / path).exists()
            and (self.permissions == 'host' or not any(name.startswith(f'{path}/') for name in self.ran[-1]))}

    def live(self):
        self.host_writes()
        self.host_writes()
        steps = [self.deploy, self.host_writes, self.roll_back, self.fail, self.crash]
        for step in [self.deploy, *self.random.choices(steps, [4, 3, 2, 1, 1], k=STEPS)]:
            step()
            self.verify()


def main(socket, top, permissions, first, count):
    os.umask(0o022)
    for seed in range(int(first), int(first) + int(count)):
        print(f'seed {seed}')
        Life(socket, top, permissions, seed).live()


if __name__ == '__main__':
    main(*sys.argv[1:])
