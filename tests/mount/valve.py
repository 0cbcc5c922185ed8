# SPDX-License-Identifier: Apache-2.0
"""A link between a mount and a replica that counts and holds up the replica's bytes. Files in $T control it:

    valve.sock   the mount connects here
    valve.to     a link to the socket of the replica for the next connection
    valve.bytes  three numbers of 64 bits: the bytes that have passed, the number at which they stop, and a number
                 whose change breaks the connection at its next bytes
"""
import contextlib
import os
import socket
import threading
import time

from mounts import T, mmap


def counters() -> memoryview:
    fd = os.open(f'{T}/valve.bytes', os.O_RDWR | os.O_CREAT)
    os.ftruncate(fd, 24)
    return memoryview(mmap.mmap(fd, 24)).cast('q')


def copy(source: socket.socket, sink: socket.socket, count: memoryview | None) -> None:
    breaks = count[2] if count is not None else 0
    with contextlib.suppress(OSError):
        while data := source.recv(65536):
            if count is not None:
                while 0 < count[1] <= count[0] and count[2] == breaks:
                    time.sleep(0.005)  # poll
                if count[2] != breaks:
                    break
                count[0] += len(data)
            sink.sendall(data)
    with contextlib.suppress(OSError):
        sink.shutdown(socket.SHUT_RDWR)


def main() -> None:
    count = counters()
    listener = socket.create_server(f'{T}/valve.sock', family=socket.AF_UNIX)
    while True:
        mount, replica = listener.accept()[0], socket.socket(socket.AF_UNIX)
        if replica.connect_ex(f'{T}/valve.to') != 0:
            mount.close()
            continue
        for arguments in (mount, replica, None), (replica, mount, count):
            threading.Thread(target=copy, args=arguments, daemon=True).start()


if __name__ == '__main__':
    main()
