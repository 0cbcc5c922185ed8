# SPDX-License-Identifier: Apache-2.0
"""Passes the connections of a Unix socket on to a replica, and lets a test hold up their bytes or break them."""
import contextlib
import queue
import socket
import threading
import time
from collections.abc import Callable
from typing import NamedTuple


class Piece(NamedTuple):
    data: bytes  # empty at the end of the stream
    is_from_replica: bool
    arrived: float  # time.monotonic()


# Is called before each piece is passed on, on the thread of its direction. It may wait, or break the connection.
Gate = Callable[['Connection', Piece], None]


def in_thread(function: Callable[..., None], *arguments: object) -> None:
    threading.Thread(target=function, args=arguments, daemon=True).start()


class Connection:
    def __init__(self, client: socket.socket, replica: socket.socket, gate: Gate, pieces_max: int):
        self.ends, self.gate, self.is_broken = (client, replica), gate, False
        for source, sink in (client, replica), (replica, client):
            line: queue.Queue[Piece] = queue.Queue(pieces_max)
            in_thread(self.take, source, line)
            in_thread(self.give, line, sink)

    def break_off(self) -> None:
        """Closes both ends, and drops the bytes that are under way."""
        self.is_broken = True
        for end in self.ends:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)

    def take(self, source: socket.socket, line: queue.Queue) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                line.put(Piece(data, source is self.ends[1], time.monotonic()))
        line.put(Piece(b'', source is self.ends[1], time.monotonic()))

    def give(self, line: queue.Queue, sink: socket.socket) -> None:
        while (piece := line.get()).data:
            if not self.is_broken:
                self.gate(self, piece)
            with contextlib.suppress(OSError):  # The other direction passes that end on.
                sink.sendall(piece.data)
        self.gate(self, piece)
        self.break_off()


def listen(path: str) -> socket.socket:
    return socket.create_server(path, family=socket.AF_UNIX)


def serve(listener: socket.socket, replica_path: str, gate: Gate, pieces_max: int = 1) -> None:
    """Never returns. Each direction reads `pieces_max` pieces of up to 64 KiB ahead of its gate."""
    while True:
        client, replica = listener.accept()[0], socket.socket(socket.AF_UNIX)
        if replica.connect_ex(replica_path) == 0:
            Connection(client, replica, gate, pieces_max)
        else:
            client.close()
