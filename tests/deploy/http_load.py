# SPDX-License-Identifier: Apache-2.0
"""http_load.py RATE: asks 127.0.0.1:80 for / until SIGTERM, and prints the time and the body of each answer."""
import signal
import socket
import sys
import time

stopped = []


def ask():
    with socket.create_connection(('127.0.0.1', 80), timeout=10) as connection:
        connection.sendall(b'GET / HTTP/1.0\r\n\r\n')
        head, _, body = connection.makefile('rb').read().partition(b'\r\n\r\n')
    return body.decode() if head.startswith(b'HTTP/1.1 200 ') else f'FAILED {head[:30]!r}'


signal.signal(signal.SIGTERM, lambda *_: stopped.append(True))
due = time.monotonic()
while not stopped:
    try:
        answer = ask()
    except OSError as error:
        answer = f'FAILED {error}'
    print(f'{time.monotonic():.3f}', answer, flush=True)
    due += 1 / int(sys.argv[1])
    time.sleep(max(0, due - time.monotonic()))  # pace
