# SPDX-License-Identifier: Apache-2.0
#
#   slow_disk.py fresh LEADER FOLLOWER LINK   reads on the follower show each write through the leader
#   slow_disk.py hung LEADER FOLLOWER LINK    a read on the follower gives up waiting for its disk
#   slow_disk.py resume ADDRESS LINK...       resumes a session while all disks hang beyond its timeout; prints its id
#
# A LINK sets how long the syncs of a replica take (tests/lib/slow_sync.bash).
import os
import socket
import struct
import sys
import time

from support import kazoo

HANG = -1


def set_syncs(ms, *links):
    for link in links:
        os.symlink(str(ms), link + '.new')
        os.replace(link + '.new', link)


def fresh(leader, follower, link):
    writer, reader = kazoo(leader, timeout=40), kazoo(follower, timeout=40)
    reader.create('/peer')
    set_syncs(400, link)
    old = 0
    for number in range(8):
        writer.set('/peer', b'%d' % number)
        time.sleep(0.02)  # duration: of the leader's message to the follower
        # A write that is sent behind the read must not overtake it.
        read, write = reader.get_async('/peer'), reader.set_async('/peer', b'later')
        assert read.get()[0] != b'later' or read.get()[1].mzxid < write.get().mzxid
        old += read.get()[0] != b'%d' % number
        write.get()
    assert old <= 2, f'{old} of 8 reads were old'  # On a busy machine, a read can overtake that message.


def hung(leader, follower, link):
    writer, reader = kazoo(leader, timeout=40), kazoo(follower, timeout=4)
    reader.create('/peer', b'old')
    states = []
    reader.add_listener(states.append)
    set_syncs(HANG, link)
    writer.set('/peer', b'new')
    time.sleep(0.3)  # duration: of the leader's message to the follower
    began = time.monotonic()
    assert reader.get('/peer')[0] == b'old'
    assert time.monotonic() - began > 0.99
    set_syncs(0, link)
    assert reader.get('/peer')[0] == b'new'
    assert not states, states


def connect(address, session=bytes(8), password=bytes(16)):
    host, _, port = address.rpartition(':')
    connection = socket.create_connection((host, int(port)), 30)
    connection.sendall(struct.pack('>iiqi8si16sx', 45, 0, 0, 4000, session, 16, password))
    return connection


def granted(connection):
    """Returns the session and its password."""
    answer = connection.makefile('rb').read(41)
    return answer[12:20], answer[24:40]


def resume(address, *links):
    first = connect(address)
    session = granted(first)
    set_syncs(HANG, *links)
    first.close()
    second = connect(address, *session)
    time.sleep(6)  # duration: longer than the session's timeout
    set_syncs(0, *links)
    granted(second)
    assert granted(connect(address, *session)) == session
    print(int.from_bytes(session[0], 'big'))


{'fresh': fresh, 'hung': hung, 'resume': resume}[sys.argv[1]](*sys.argv[2:])
