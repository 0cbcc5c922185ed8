# SPDX-License-Identifier: Apache-2.0
#
# events.py ADDRESS MOUNT: a client that watches the whole tree gets only the events of nodes that it may read.
import os
import sys

from jute import Session

watcher, marker = Session(sys.argv[1]), Session(sys.argv[1])
os.chdir(sys.argv[2])


def write(path, mode=0o644):
    with open(os.open(path, os.O_WRONLY | os.O_CREAT, mode), 'wb') as file:
        file.write(b'x')


def expect(*events):
    """The watcher must have got exactly these events."""
    marker.create('/mark')
    marker.ask('delete', '/mark', -1)
    found = list(iter(watcher.event, 'NodeDeleted /mark'))
    assert found == [*events, 'NodeCreated /mark'], found


os.mkdir('seen')
os.mkdir('closed', 0o700)
watcher.ask('addWatch', '/', 1)  # recursive
write('closed/a')
write('seen/secret', 0o600)
expect()
write('seen/a')
expect('NodeCreated /seen/a', 'NodeDataChanged /seen/a')
os.rename('seen/a', 'closed/b')
expect('NodeDeleted /seen/a')
os.unlink('closed/b')
write('seen/b', 0o600)
write('seen/c')
expect('NodeCreated /seen/c', 'NodeDataChanged /seen/c')
os.rename('seen/c', 'seen/b')
expect('NodeDeleted /seen/c', 'NodeDataChanged /seen/b')
os.chmod('seen', 0o700)
os.unlink('seen/b')
expect()
