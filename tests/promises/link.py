# SPDX-License-Identifier: Apache-2.0
"""A network between one host and the sockets of the replicas, in a process of its own."""
import asyncio
import contextlib
import multiprocessing
import os
import socket
import time


class Link:
    def __init__(self, sockets, at_start):
        """`sockets` maps each path that the link listens on to the socket of a replica."""
        self.orders, theirs = multiprocessing.Pipe()
        listeners = {socket.create_server(path, family=socket.AF_UNIX): to for path, to in sockets.items()}
        self.process = multiprocessing.Process(target=carry, args=(listeners, theirs, at_start), daemon=True)
        self.process.start()
        for listener in listeners:
            listener.close()

    def order(self, *words):
        self.orders.send(words)
        self.orders.recv()

    def delay(self, seconds):
        """Sets the delay of each direction."""
        self.order('delay', seconds)

    def stall(self):
        """Holds up all bytes until `heal`."""
        self.order('stall')

    def break_connections(self):
        """Closes all connections, and drops the bytes that are under way."""
        self.order('break_connections')

    def heal(self):
        self.order('heal')


class Carrier:
    """The link, as its own process sees it."""

    def __init__(self):
        self.seconds = 0
        self.is_open = asyncio.Event()
        self.is_open.set()
        self.connections = set()

    def delay(self, seconds):
        self.seconds = seconds

    def stall(self):
        self.is_open.clear()

    def break_connections(self):
        for connection in self.connections:
            connection.cancel()

    def heal(self):
        self.seconds = 0
        self.is_open.set()

    def obey(self, orders):
        name, *arguments = orders.recv()
        getattr(self, name)(*arguments)
        orders.send(None)

    async def take(self, reader, line):
        with contextlib.suppress(ConnectionError):
            while data := await reader.read(1 << 16):
                await line.put((time.monotonic() + self.seconds, data))
        await line.put((time.monotonic() + self.seconds, b''))

    async def give(self, line, writer):
        with contextlib.suppress(ConnectionError):
            while True:
                due, data = await line.get()
                await asyncio.sleep(due - time.monotonic())
                await self.is_open.wait()
                if not data:
                    return
                writer.write(data)
                await writer.drain()

    async def connect(self, host, path):
        try:
            replica = await asyncio.open_unix_connection(path)
        except (ConnectionError, FileNotFoundError):  # The replica is down.
            host[1].close()
            return
        takers, givers = [], []
        for (reader, _), (_, writer) in (host, replica), (replica, host):
            line = asyncio.Queue(64)
            takers.append(asyncio.create_task(self.take(reader, line)))
            givers.append(asyncio.create_task(self.give(line, writer)))
        self.connections.update(givers)
        await asyncio.wait(givers, return_when=asyncio.FIRST_COMPLETED)
        self.connections.difference_update(givers)
        for task in takers + givers:
            task.cancel()
        for _, writer in host, replica:
            writer.transport.abort()

    async def serve(self, listeners, orders):
        for listener, path in listeners.items():
            await asyncio.start_unix_server(lambda *host, path=path: self.connect(host, path), sock=listener)
        asyncio.get_running_loop().add_reader(orders, self.obey, orders)
        await asyncio.Event().wait()


def carry(listeners, orders, at_start):
    at_start()
    try:
        asyncio.run(Carrier().serve(listeners, orders))
    finally:
        os._exit(1)
