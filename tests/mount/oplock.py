# SPDX-License-Identifier: Apache-2.0
"""Prints the level of the oplock that a Samba server on loopback grants for a file of the share [q]; 0 is none.

    oplock.py PORT NAME

smbclient asks for no oplock. So this relays its messages, and asks for a batch oplock in its CREATE, as Windows does.
"""
import socket
import subprocess
import sys

CREATE, BATCH, HEADER_BYTES = 5, 9, 64  # of [MS-SMB2]


def receive(peer):
    head = peer.recv(4, socket.MSG_WAITALL)
    return bytearray(peer.recv(int.from_bytes(head, 'big'), socket.MSG_WAITALL))


def send(peer, message):
    peer.sendall(len(message).to_bytes(4, 'big') + message)


port, name = sys.argv[1:]
listener = socket.create_server(('127.0.0.1', 0))
command = ['smbclient', '-s', '/dev/null', '-U', '%', '-m', 'SMB2_10', '-p', str(listener.getsockname()[1]), '//127.0.0.1/q']
with subprocess.Popen(command + ['-c', f'open {name}'], stdout=sys.stderr), listener.accept()[0] as client:
    server = socket.create_connection(('127.0.0.1', int(port)))
    while request := receive(client):
        opens = request[12] == CREATE and name.encode('utf-16-le') in request
        if opens:
            request[HEADER_BYTES + 3] = BATCH
        send(server, request)
        answer = receive(server)
        if opens and answer[8:12] == bytes(4):
            print(answer[HEADER_BYTES + 2])
        send(client, answer)
