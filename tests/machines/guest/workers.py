#!/usr/bin/python3 -S
# SPDX-License-Identifier: Apache-2.0
"""Starts workers of 10 MiB, one after another, until three of them have been killed. Then all end."""
import os

end_reader, end_writer = os.pipe()
killed = 0
while killed < 3:
    ready_reader, ready_writer = os.pipe()
    if os.fork() == 0:
        os.close(end_writer)
        memory = b'x' * (10 << 20)
        os.close(ready_writer)
        os.read(end_reader, 1)
        os._exit(0)
    os.close(ready_writer)
    os.read(ready_reader, 1)
    os.close(ready_reader)
    if os.waitpid(-1, os.WNOHANG)[0] != 0:
        killed += 1
