# SPDX-License-Identifier: Apache-2.0
#
# overtake.py LISTEN REPLICA TEXT CLIENT...: runs CLIENT, and passes its connection from the Unix socket LISTEN on to REPLICA.
# The first request with TEXT is a lookup. The second is overtaken by the next request. Exits with the status of CLIENT, or
# with an error if no request was overtaken.
import contextlib
import socket
import struct
import subprocess
import sys
import threading

HEADER_BYTES = 24  # see common/wire/frame.h
REQUEST_TAG = 3 << 3 | 2  # ToReplica.request

listen, replica, text = sys.argv[1:4]
was_overtaken = threading.Event()


def frames(source):
    with source.makefile('rb') as stream:
        while header := stream.read(HEADER_BYTES):
            yield header + stream.read(sum(struct.unpack_from('>II', header, 4)))


def pass_answers(server, client):
    with contextlib.suppress(OSError):
        for frame in frames(server):
            client.sendall(frame)


def pass_requests(listener):
    with listener.accept()[0] as client, socket.socket(socket.AF_UNIX) as server, contextlib.suppress(OSError):
        server.connect(replica)
        threading.Thread(target=pass_answers, args=(server, client), daemon=True).start()
        matches, held = 0, b''
        for frame in frames(client):
            matches += text.encode() in frame
            if matches == 2 and text.encode() in frame:
                held = frame
            elif held and frame[HEADER_BYTES] == REQUEST_TAG:
                was_overtaken.set()
                server.sendall(frame + held)
                held = b''
            else:
                server.sendall(frame)


threading.Thread(target=pass_requests, args=(socket.create_server(listen, family=socket.AF_UNIX),), daemon=True).start()
status = subprocess.call(sys.argv[4:])
sys.exit(status if was_overtaken.is_set() else 'no request was overtaken')
