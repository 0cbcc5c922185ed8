#!/usr/bin/python3 -S
# SPDX-License-Identifier: Apache-2.0
"""messenger.py fetch
messenger.py send HOST DIRECTORY plain|sync

The sender writes and closes a file, and then tells the fetcher on HOST to read it. With `sync`, the fetcher first does what
`sync -d` does on the parent of DIRECTORY. The sender prints how many of 30 new files, and of 30 rewrites, the fetcher has missed.
"""
import os
import socket
import sys

PORT = 7000


def has_content(path, content, way):
    if way == 'sync':
        directory = os.open(os.path.dirname(os.path.dirname(path)), os.O_RDONLY)
        os.fdatasync(directory)
        os.close(directory)
    try:
        with open(path) as file:
            return file.read() == content
    except FileNotFoundError:
        return False


def fetch():
    listener = socket.create_server(('', PORT))
    os.write(os.open('/dev/ttyS1', os.O_WRONLY), b'fetcher listens\n')
    while True:
        with listener.accept()[0] as sender:
            for line in sender.makefile():
                sender.send(b'y' if has_content(*line.split()) else b'n')


def send(host, directory, way):
    def is_missed(name, number):
        with open(f'{directory}/{name}', 'w') as file:
            file.write(str(number))
        fetcher.sendall(f'{directory}/{name} {number} {way}\n'.encode())
        return {b'y': False, b'n': True}[fetcher.recv(1)]

    os.mkdir(directory)
    fetcher = socket.create_connection((host, PORT))
    new = sum(is_missed(number, number) for number in range(30))
    rewritten = sum(is_missed(0, number) for number in range(30, 60))
    print(f'{new} of 30 new files and {rewritten} of 30 rewrites')


{'fetch': fetch, 'send': send}[sys.argv[1]](*sys.argv[2:])
