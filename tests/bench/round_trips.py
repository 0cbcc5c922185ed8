# SPDX-License-Identifier: Apache-2.0
#
# round_trips.py LISTEN REPLICA CLIENT...: runs CLIENT, and passes its connection from the Unix socket LISTEN on to
# REPLICA. Holds back the answers until both sides are silent, and prints how often that happened. A program on a slow
# network would wait as often.
import contextlib
import os
import select
import socket
import subprocess
import sys

SILENCE_S = float(os.environ.get('SILENCE_S', 0.1))


def relay(client, server):
    """Returns the round trips of one connection."""
    answers = bytearray()
    sources = [client, server]
    count = 0
    while client in sources and (server in sources or answers):
        ready = select.select(sources, [], [], SILENCE_S)[0]
        if not ready and answers:
            with contextlib.suppress(BrokenPipeError):
                client.sendall(answers)
            answers.clear()
            count += 1
        for source in ready:
            data = b''
            with contextlib.suppress(ConnectionResetError):  # A client may end before it has read the answer to a ping.
                data = source.recv(1 << 20)
            if not data:
                sources.remove(source)
            elif source is client:
                server.sendall(data)
            else:
                answers += data
    return count


listen, replica = sys.argv[1:3]
with socket.socket(socket.AF_UNIX) as listener:
    listener.bind(listen)
    listener.listen()
    process = subprocess.Popen(sys.argv[3:], stdout=subprocess.DEVNULL)
    round_trips = 0
    # If large answers are held back for long, the client takes the replica for dead, and connects again.
    while process.poll() is None:
        if select.select([listener], [], [], SILENCE_S)[0]:
            with listener.accept()[0] as client, socket.socket(socket.AF_UNIX) as server:
                server.connect(replica)
                round_trips += relay(client, server)
print(round_trips)
sys.exit(process.returncode)
