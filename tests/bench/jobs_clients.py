# SPDX-License-Identifier: Apache-2.0
"""The systems that jobs.sh has started, and a minimal client for each. Host number i is a client of server i modulo 3."""
import base64
import contextlib
import ctypes
import functools
import http.client
import json
import os
import socket
import struct
import subprocess
import sys
import time
from pathlib import Path

sys.path.append(os.path.join(os.path.dirname(__file__), '..', 'lib'))
import waiting  # noqa: E402

T = Path(os.environ['T'])
LIBC = ctypes.CDLL(None)
EPHEMERAL, SEQUENTIAL = 1, 2
ANY_VERSION = struct.pack('>i', -1)

wait_until = functools.partial(waiting.wait_until, seconds=120, interval=0.002)


class System:
    def __init__(self, line):
        self.name, self.addresses, *self.pids = line.split()

    def address(self, host):
        name, port = self.addresses.split(',')[host % 3].split(':')
        return name, int(port)

    def cpu(self):
        """Seconds of processor time of its servers and mounts."""
        return cpu_of(self.pids)


SYSTEMS = {system.name: system for system in map(System, (T / 'systems').read_text().splitlines())}
OURS, ETCD = SYSTEMS['quorumfs'], SYSTEMS.get('etcd')
ZK_SYSTEMS = [system for system in SYSTEMS.values() if system is not ETCD]


def cpu_of(pids):
    total, clock = 0, ctypes.c_int()
    for pid in pids:
        assert LIBC.clock_getcpuclockid(int(pid), ctypes.byref(clock)) == 0, f'process {pid} has ended'
        total += time.clock_gettime(clock.value)
    return total


def row(system, job, result, cpu_s):
    """Prints a result with the processor time for one job, and returns that time."""
    print(f'  {system.name:<10} {job:<40} {result:<46} cpu {cpu_s * 1e3:8.3f} ms')
    return cpu_s


def mount(host):
    return T / f'mount{host % 3 + 1}'


def sync_mounts():
    run('sync', *map(mount, range(3)))


def quorumctl(host):
    return 'quorumctl', '--server', f'unix:{T}/{host % 3 + 1}/sock'


def etcdctl(host):
    return 'etcdctl', '--endpoints', '%s:%d' % ETCD.address(host)


def run(*command):
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


@contextlib.contextmanager
def running(commands):
    with open(T / 'jobs.log', 'a') as log:
        processes = [subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log) for command in commands]
    try:
        yield processes
    finally:
        for process in processes:
            process.terminate()
        for process in processes:
            process.wait()


# ---- ZooKeeper's protocol: a request is its type and its body ----

def text(value):
    value = value.encode() if isinstance(value, str) else value
    return struct.pack('>i', len(value)) + value


OPEN_ACL = struct.pack('>ii', 1, 31) + text('world') + text('anyone')
CLOSE = -11, b''


def create(path, data='', flags=0):
    return 1, text(path) + text(data) + OPEN_ACL + struct.pack('>i', flags)


def delete(path):
    return 2, text(path) + ANY_VERSION


def get_and_watch(path):
    return 4, text(path) + b'\1'


def set_data(path, data):
    return 5, text(path) + text(data) + ANY_VERSION


def children(path):
    return 8, text(path) + b'\0'


def sync(path):
    return 9, text(path)


def multi(parts):
    return 14, b''.join(struct.pack('>i?i', kind, 0, -1) + body for kind, body in parts) + struct.pack('>i?i', -1, 1, -1)


class Zk:
    def __init__(self, system, host, waits=True):
        """Without `waits`, the caller receives the packet that opens the session."""
        self.socket = socket.create_connection(system.address(host), 60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        # A million connections in TIME_WAIT would use up the ports.
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0))
        self.stream = self.socket.makefile('rb')
        self.socket.sendall(text(struct.pack('>iqiq', 0, 0, 40000, 0) + text(bytes(16))))
        if waits:
            self.packet()

    def packet(self):
        return self.stream.read(struct.unpack('>i', self.stream.read(4))[0])

    def send(self, *requests):
        self.socket.sendall(b''.join(text(struct.pack('>ii', 1, kind) + body) for kind, body in requests))

    def answer(self, may_fail=False):
        """Returns the body, or None for an error."""
        packet = self.packet()
        error, = struct.unpack('>i', packet[12:16])
        assert may_fail or error == 0, error
        return None if error else packet[16:]

    def ask(self, request, may_fail=False):
        self.send(request)
        return self.answer(may_fail)

    def ask_all(self, requests):
        answers = []
        for at in range(0, len(requests), 500):
            some = requests[at:at + 500]
            self.send(*some)
            answers += [self.answer() for _ in some]
        return answers


# ---- etcd, through its JSON gateway ----

def b64(value):
    return base64.b64encode(value.encode()).decode()


class Etcd:
    def __init__(self, host):
        self.connection = http.client.HTTPConnection(*ETCD.address(host), timeout=60)

    def send(self, method, **body):
        self.connection.request('POST', f'/v3/{method}', json.dumps(body).encode())
        answer = self.connection.getresponse()
        assert answer.status == 200, answer.read()
        return answer

    def ask(self, method, **body):
        return json.load(self.send(method, **body))
