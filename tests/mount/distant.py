# SPDX-License-Identifier: Apache-2.0
#
# distant.py LISTEN REPLICA CONTROL: passes connections from the Unix socket LISTEN on to REPLICA, and counts round trips.
#
# A client of the Unix socket CONTROL sends a line of shell that starts no further process. While that command runs, the
# replica's answers are held back until the command, the mount and the replica all sleep. A distant host would wait
# as often, and a busy machine hardly changes the number. The client gets the exit status and that number.
#
# It must know that no byte is under way, so it has one thread, and does not use proxy.py.
import glob
import select
import socket
import struct
import subprocess
import sys


def listener(path):
    made = socket.socket(socket.AF_UNIX)
    made.bind(path)
    made.listen()
    return made


def peer_of(connection):
    return struct.unpack('3i', connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[0]


def read(path):
    try:
        with open(path, 'rb', buffering=0) as file:
            return file.read()
    except OSError:  # The thread has ended.
        return b''


def is_asleep(pid):
    return all(b') S ' in read(path) for path in glob.glob(f'/proc/{pid}/task/*/stat'))


def sleeps_of(pid):
    return read(f'/proc/{pid}/status').partition(b'\nvoluntary_ctxt_switches')[2]


class Link:
    def __init__(self, mount, replica_path):
        self.mount = mount
        self.replica = socket.socket(socket.AF_UNIX)
        self.replica.connect(replica_path)
        self.ends = [self.mount, self.replica]
        self.held = bytearray()

    def receive(self, seconds):
        """Returns True if anything has arrived."""
        ready = select.select(self.ends, [], [], seconds)[0]
        for end in ready:
            data = end.recv(1 << 20)
            if not data:
                raise ConnectionError
            if end is self.mount:
                self.replica.sendall(data)
            else:
                self.held += data
        return bool(ready)

    def release(self):
        if self.held:
            self.mount.sendall(self.held)
            self.held.clear()

    def is_waiting(self, pid):
        """True if the process sleeps while neither the mount nor the replica has anything left to do."""
        sleeps = sleeps_of(pid)
        for other in pid, *map(peer_of, self.ends):
            if not is_asleep(other) or self.receive(0):
                return False
        return is_asleep(pid) and sleeps_of(pid) == sleeps

    def count(self, line):
        command = subprocess.Popen(['sh', '-c', line], stdout=subprocess.DEVNULL)
        round_trips = 0
        while command.poll() is None:
            if not self.receive(0.005) and self.held and self.is_waiting(command.pid):
                self.release()
                round_trips += 1
        return f'{command.returncode} {round_trips}'


def serve(link, control):
    while True:
        if control in select.select([control, *link.ends], [], [])[0]:
            with control.accept()[0] as client:
                client.sendall(link.count(client.recv(4096)).encode())
        link.receive(0)
        link.release()


def main():
    control, mounts = listener(sys.argv[3]), listener(sys.argv[1])
    while True:
        link = Link(mounts.accept()[0], sys.argv[2])
        with link.mount, link.replica:
            try:
                serve(link, control)
            except ConnectionError:
                pass


main()
