# SPDX-License-Identifier: Apache-2.0
"""A link between a mount and a replica that counts and holds up the replica's bytes. Files in $T control it:

    valve.sock   the mount connects here
    valve.to     a link to the socket of the replica for the next connection
    valve.bytes  three numbers of 64 bits: the bytes that have passed, the number at which they stop, and a number
                 whose change breaks the connection at its next bytes
"""
import os
import time
import weakref

import proxy
from mounts import T, mmap


def counters() -> memoryview:
    fd = os.open(f'{T}/valve.bytes', os.O_RDWR | os.O_CREAT)
    os.ftruncate(fd, 24)
    return memoryview(mmap.mmap(fd, 24)).cast('q')


def main() -> None:
    count = counters()
    breaks_at_start: weakref.WeakKeyDictionary[proxy.Connection, int] = weakref.WeakKeyDictionary()

    def gate(connection: proxy.Connection, piece: proxy.Piece) -> None:
        breaks = breaks_at_start.setdefault(connection, count[2])
        if not piece.is_from_replica or not piece.data:
            return
        while 0 < count[1] <= count[0] and count[2] == breaks:
            time.sleep(0.005)  # poll
        if count[2] == breaks:
            count[0] += len(piece.data)
        else:
            connection.break_off()

    proxy.serve(proxy.listen(f'{T}/valve.sock'), f'{T}/valve.to', gate)


if __name__ == '__main__':
    main()
