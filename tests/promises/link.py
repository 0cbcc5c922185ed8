# SPDX-License-Identifier: Apache-2.0
"""A network between one host and the sockets of the replicas, in a process of its own."""
import multiprocessing
import os
import threading
import time
import weakref

import proxy


class Link:
    def __init__(self, sockets, at_start):
        """`sockets` maps each path that the link listens on to the socket of a replica."""
        self.orders, theirs = multiprocessing.Pipe()
        listeners = {proxy.listen(path): to for path, to in sockets.items()}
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
        self.is_open = threading.Event()
        self.is_open.set()
        self.connections, self.lock = weakref.WeakSet(), threading.Lock()

    def delay(self, seconds):
        self.seconds = seconds

    def stall(self):
        self.is_open.clear()

    def break_connections(self):
        with self.lock:
            for connection in self.connections:
                connection.break_off()

    def heal(self):
        self.seconds = 0
        self.is_open.set()

    def gate(self, connection, piece):
        with self.lock:
            self.connections.add(connection)
        if (rest := piece.arrived + self.seconds - time.monotonic()) > 0:
            time.sleep(rest)  # duration: the delay of the link
        self.is_open.wait()


def carry(listeners, orders, at_start):
    at_start()
    carrier = Carrier()
    try:
        for listener, path in listeners.items():
            proxy.in_thread(proxy.serve, listener, path, carrier.gate, 64)
        while True:
            name, *arguments = orders.recv()
            getattr(carrier, name)(*arguments)
            orders.send(None)
    finally:
        os._exit(1)
