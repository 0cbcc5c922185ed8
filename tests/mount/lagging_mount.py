#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Stands in for $REAL_QUORUMFS. A mount at a directory named `b` hears its replicas late, so a missing barrier shows."""
import os
import select
import sys
import time

sys.dont_write_bytecode = True
sys.path.append(os.path.dirname(os.path.realpath(__file__)) + '/../lib')
import proxy

LAG_SECONDS = 0.1


def delay(_: proxy.Connection, piece: proxy.Piece) -> None:
    if piece.is_from_replica:
        time.sleep(max(0, piece.arrived + LAG_SECONDS - time.monotonic()))  # duration: the lag


def start_link(server: str) -> str:
    """Returns an address that leads to `server`, until this process ends."""
    replica_path = server.removeprefix('unix:')
    path = f'{replica_path}.{os.getpid()}'
    listener, mount = proxy.listen(path), os.pidfd_open(os.getpid())
    if os.fork() == 0:
        if os.fork() == 0:  # The tests take the holder's only child for the serving process.
            proxy.in_thread(proxy.serve, listener, replica_path, delay, 1000)
            select.select([mount], [], [])
        os._exit(0)
    os.wait()
    return f'unix:{path}'


if sys.argv[-1].endswith('/b'):
    sys.argv[-2] = ','.join(start_link(server) for server in sys.argv[-2].split(','))
os.execv(os.environ['REAL_QUORUMFS'], [os.environ['REAL_QUORUMFS'], *sys.argv[1:]])
