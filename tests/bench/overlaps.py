# SPDX-License-Identifier: Apache-2.0
"""Runs the same job under three kinds of lock, while a successor on another host waits for each lock.

A job writes the time to a local file ten times a second. It overlaps if it does so after its successor has begun. Each
system has one server, and its default options, which give sessions of 60 s. In an outage no host can take a lock, so a stop is needless there.
"""
import multiprocessing
import os
import signal
import subprocess
import time

from data import family_of
from jobs import send
from link import Link
from world import T, World, read, start_daemon, wait_until, write

JOBS, TROUBLE_SECONDS, AFTER_SECONDS = 5, 75, 15
TOOLS = 'flock', 'quorumctl', 'etcdctl'
BEAT = 'exec 5<> <(:); while :; do echo $EPOCHREALTIME >>$0; read -t 0.1 -u 5; done'
OPTIONS = 'rw'


class Job:
    def __init__(self, tool, host, lock):
        self.log = f'{T}/{lock}.{host.name}'
        command = {'flock': ['flock', f'{host.root}/{lock}'],
                   'quorumctl': ['quorumctl', '--server', host.servers, 'lock', f'/{lock}', '--'],
                   'etcdctl': ['etcdctl', '--endpoints', f'unix://{host.name}:0', 'lock', lock, '--']}[tool]
        write(self.log, b'')
        self.process = subprocess.Popen([*command, 'bash', '-c', BEAT, self.log], stdin=subprocess.DEVNULL,
                                        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True)

    def beats(self):
        return [float(line) for line in read(self.log).split()]

    def runs(self):
        return any(beat > time.time() - 2 for beat in self.beats())


class Site:
    """The host `far` has the troubles, and `near` the successors."""

    def __init__(self):
        self.world = World()
        del self.world.replicas[1:]
        self.start_servers()
        self.near = self.world.near = self.world.host('near', 1, OPTIONS)
        self.far = self.world.host('far', 1, OPTIONS, is_remote=True)
        self.links = self.far.link, Link({f'{T}/far:0': f'{T}/near:0'}, lambda: None)

    def start_servers(self):
        self.etcd = start_daemon(f'{T}/etcd.log', 'etcd', '--listen-client-urls=unix://near:0', '--advertise-client-urls=unix://near:0',
                                 '--listen-peer-urls=unix://peer:0', '--initial-advertise-peer-urls=unix://peer:0',
                                 '--initial-cluster=default=unix://peer:0')
        self.world.heal()
        health = ['etcdctl', '--endpoints', 'unix://near:0', 'endpoint', 'health']
        wait_until(lambda: subprocess.run(health, capture_output=True).returncode == 0, 'etcd serves')


# ---- troubles; each sleep is a duration: the length of the trouble ----

def cut(site, _):
    for link in site.links:
        link.stall()
    time.sleep(TROUBLE_SECONDS)
    for link in site.links:
        link.heal()


def pause(site, jobs):
    pids = [pid for top in [site.far.holder, *(job.process for job in jobs)] for pid in family_of(top.pid)]
    send(signal.SIGSTOP, *pids)
    time.sleep(TROUBLE_SECONDS)
    send(signal.SIGCONT, *reversed(pids))  # A parent would take a stopped child for a ^Z.


def kill(_, jobs):
    for job in jobs:
        job.process.kill()


def outage(site, _):
    site.world.replicas[0].end()
    site.etcd.kill()
    time.sleep(TROUBLE_SECONDS)
    site.start_servers()


def report(trouble, tool, pairs):
    beside = [sum(beat > later.beats()[0] for beat in first.beats()) for first, later in pairs if later.beats()]
    print(f'trouble={trouble} lock={tool} jobs={len(pairs)} overlaps={sum(count > 0 for count in beside)}',
          f'beats_beside_max={max(beside, default=0)} stopped={sum(not first.runs() for first, _ in pairs)} successors={len(beside)}')


def measure_trouble(site, trouble):
    locks = [(tool, f'{trouble.__name__}-{tool}-{number}') for tool in TOOLS for number in range(JOBS)]
    firsts = [Job(tool, site.far, lock) for tool, lock in locks]
    wait_until(lambda: all(job.beats() for job in firsts), 'all jobs run')
    pids = [pid for job in firsts for pid in family_of(job.process.pid)]
    laters = [Job(tool, site.near, lock) for tool, lock in locks]
    time.sleep(3)  # duration: the successors join the queues
    trouble(site, firsts)
    time.sleep(AFTER_SECONDS)  # duration: the hosts reconnect
    for tool in TOOLS:
        report(trouble.__name__, tool, [pair for lock, *pair in zip(locks, firsts, laters) if lock[0] == tool])
    send(signal.SIGKILL, *(pid for job in laters for pid in family_of(job.process.pid)), *pids)


def main():
    multiprocessing.set_start_method('fork')
    os.environ['LC_ALL'] = 'C'
    os.chdir(T)
    site = Site()
    for trouble in cut, pause, kill, outage:
        measure_trouble(site, trouble)


main()
