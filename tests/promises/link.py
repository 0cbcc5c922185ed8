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

    def deafen(self):
        """Holds up only the bytes from the replicas until `heal`."""
        self.order('deafen')

    def break_connections(self):
        """Closes all connections, and drops the bytes that are under way."""
        self.order('break_connections')

    def heal(self):
        self.order('heal')


class Carrier:
    """The link, as its own process sees it."""

    def __init__(self):
        self.to_replica, self.from_replica = threading.Event(), threading.Event()
        self.heal()
        self.connections, self.lock = weakref.WeakSet(), threading.Lock()

    def delay(self, seconds):
        self.seconds = seconds

    def stall(self):
        self.to_replica.clear()
        self.from_replica.clear()

    def deafen(self):
        self.from_replica.clear()

    def break_connections(self):
        with self.lock:
            for connection in self.connections:
                connection.break_off()

    def heal(self):
        self.seconds = 0
        self.to_replica.set()
        self.from_replica.set()

    def gate(self, connection, piece):
        with self.lock:
            self.connections.add(connection)
        if (rest := piece.arrived + self.seconds - time.monotonic()) > 0:
            time.sleep(rest)  # duration: the delay of the link
        (self.from_replica if piece.is_from_replica else self.to_replica).wait()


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
