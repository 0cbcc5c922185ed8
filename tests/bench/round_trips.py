# SPDX-License-Identifier: Apache-2.0
#
# round_trips.py LISTEN REPLICA CLIENT...: runs CLIENT, and passes its connection from the Unix socket LISTEN on to
# REPLICA. Holds back the answers until both sides are silent, and prints how often that happened. A program on a slow
# network would wait as often.
#
# A side that waits for a CPU or a disk is not silent. Pongs pass at once, or the client would take the replica for dead.
import contextlib
import os
import pathlib
import select
import socket
import struct
import subprocess
import sys
import time

SILENCE_S = float(os.environ.get('SILENCE_S', 0.1))
HEADER_BYTES = 24  # see common/wire/frame.h
PING_TAG = 4 << 3 | 2  # ToReplica.ping
PONG_TAG = 5 << 3 | 2  # ToClient.pong


def take_frames(data):
    """Removes the whole frames from the bytes, and yields them."""
    while len(data) >= HEADER_BYTES and len(data) >= (end := HEADER_BYTES + sum(struct.unpack_from('>II', data, 4))):
        yield data[:end]
        del data[:end]


def is_working(peer):
    """True if a thread of the process at the other end runs, or waits for a CPU or a disk."""
    pid = struct.unpack('3i', peer.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[0]
    with contextlib.suppress(OSError):  # A thread can end meanwhile.
        return any(stat.read_text().rpartition(') ')[2][0] in 'RD' for stat in pathlib.Path(f'/proc/{pid}').glob('task/*/stat'))
    return True


def relay(client, server):
    """Returns the round trips of one connection."""
    received = {client: bytearray(), server: bytearray()}
    answers, due = bytearray(), bytearray()  # the answers that are held back, and those to send now
    sources = [client, server]
    count, heard_s = 0, 0
    while client in sources and (server in sources or answers or due):
        ready, has_room, _ = select.select(sources, [client] if due else [], [], SILENCE_S / 2)
        if has_room:
            try:
                del due[:client.send(due, socket.MSG_DONTWAIT)]
            except (BrokenPipeError, ConnectionResetError):
                due.clear()
            heard_s = time.monotonic() if due else heard_s
        for source in ready:
            data = b''
            with contextlib.suppress(ConnectionResetError):  # A client may end before it has read the answer to a ping.
                data = source.recv(1 << 20)
            if not data:
                sources.remove(source)
            received[source] += data
        for frame in take_frames(received[client]):
            server.sendall(frame)
            heard_s = heard_s if frame[HEADER_BYTES] == PING_TAG else time.monotonic()
        for frame in take_frames(received[server]):
            if frame[HEADER_BYTES] == PONG_TAG:
                due += frame
            else:
                answers += frame
                heard_s = time.monotonic()
        is_silent = not ready and not has_room and time.monotonic() >= heard_s + SILENCE_S
        if answers and is_silent and not any(map(is_working, sources)):
            due += answers
            answers.clear()
            count += 1
    return count


listen, replica = sys.argv[1:3]
with socket.socket(socket.AF_UNIX) as listener:
    listener.bind(listen)
    listener.listen()
    process = subprocess.Popen(sys.argv[3:], stdout=subprocess.DEVNULL)
    round_trips = 0
    # On a very busy machine, the client can take the replica for dead, and connect again.
    while process.poll() is None:
        if select.select([listener], [], [], SILENCE_S)[0]:
            with listener.accept()[0] as client, socket.socket(socket.AF_UNIX) as server:
                server.connect(replica)
                round_trips += relay(client, server)
print(round_trips)
sys.exit(process.returncode)
