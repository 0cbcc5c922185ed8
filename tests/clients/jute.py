# SPDX-License-Identifier: Apache-2.0
#
# ZooKeeper's client protocol (3.8) by hand: enough to send any request, right or wrong, and to take every answer apart.
# It trusts neither side: bytes after the fields of an answer are kept as `rest`, so that a comparison sees it.
#
# A record is described by a list of (name, type); a type is 'int', 'long', 'bool', 'buffer',
# 'string', 'ustring', [type] for a vector, or the list of a record.
import socket
import struct

# ---- numbers of the protocol ----

OPS = {
    'create': 1, 'delete': 2, 'exists': 3, 'getData': 4, 'setData': 5, 'getACL': 6, 'setACL': 7,
    'getChildren': 8, 'sync': 9, 'ping': 11, 'getChildren2': 12, 'check': 13, 'multi': 14,
    'create2': 15, 'reconfig': 16, 'checkWatches': 17, 'removeWatches': 18,
    'createContainer': 19, 'deleteContainer': 20, 'createTTL': 21, 'multiRead': 22, 'auth': 100,
    'setWatches': 101, 'sasl': 102, 'getEphemerals': 103, 'getAllChildrenNumber': 104,
    'setWatches2': 105, 'addWatch': 106, 'whoAmI': 107, 'createSession': -10, 'close': -11,
}
ERRORS = {
    0: 'ok', -1: 'SYSTEMERROR', -2: 'RUNTIMEINCONSISTENCY', -3: 'DATAINCONSISTENCY',
    -4: 'CONNECTIONLOSS', -5: 'MARSHALLINGERROR', -6: 'UNIMPLEMENTED', -7: 'OPERATIONTIMEOUT',
    -8: 'BADARGUMENTS', -13: 'NEWCONFIGNOQUORUM', -14: 'RECONFIGINPROGRESS', -100: 'APIERROR',
    -101: 'NONODE', -102: 'NOAUTH', -103: 'BADVERSION', -108: 'NOCHILDRENFOREPHEMERALS',
    -110: 'NODEEXISTS', -111: 'NOTEMPTY', -112: 'SESSIONEXPIRED', -113: 'INVALIDCALLBACK',
    -114: 'INVALIDACL', -115: 'AUTHFAILED', -118: 'SESSIONMOVED', -119: 'NOTREADONLY',
    -120: 'EPHEMERALONLOCALSESSION', -121: 'NOWATCHER', -122: 'REQUESTTIMEOUT',
    -123: 'RECONFIGDISABLED', -124: 'SESSIONCLOSEDREQUIRESASL', -125: 'QUOTAEXCEEDED',
    -127: 'THROTTLEDOP',
}
XID_EVENT, XID_PING, XID_AUTH, XID_SETWATCHES = -1, -2, -4, -8
EVENT_TYPES = {-1: 'None', 1: 'NodeCreated', 2: 'NodeDeleted', 3: 'NodeDataChanged',
               4: 'NodeChildrenChanged', 5: 'DataWatchRemoved', 6: 'ChildWatchRemoved',
               7: 'PersistentWatchRemoved'}
READ, WRITE, CREATE, DELETE, ADMIN, ALL = 1, 2, 4, 8, 16, 31
WORLD = [(ALL, 'world', 'anyone')]

# ---- records ----

ID = [('scheme', 'ustring'), ('id', 'ustring')]
ACL = [('perms', 'int'), ('scheme', 'ustring'), ('id', 'ustring')]
STAT = [('czxid', 'long'), ('mzxid', 'long'), ('ctime', 'long'), ('mtime', 'long'),
        ('version', 'int'), ('cversion', 'int'), ('aversion', 'int'), ('ephemeralOwner', 'long'),
        ('dataLength', 'int'), ('numChildren', 'int'), ('pzxid', 'long')]
PATH = [('path', 'ustring')]
PATH_WATCH = PATH + [('watch', 'bool')]
CREATE_REQUEST = PATH + [('data', 'buffer'), ('acl', [ACL]), ('flags', 'int')]
SET_WATCHES = [('relativeZxid', 'long'), ('data', ['ustring']), ('exist', ['ustring']),
               ('child', ['ustring'])]
WATCHES = PATH + [('mode', 'int')]
REQUESTS = {
    'create': CREATE_REQUEST, 'create2': CREATE_REQUEST, 'createContainer': CREATE_REQUEST,
    'createTTL': CREATE_REQUEST + [('ttl', 'long')],
    'delete': PATH + [('version', 'int')], 'check': PATH + [('version', 'int')],
    'exists': PATH_WATCH, 'getData': PATH_WATCH, 'getChildren': PATH_WATCH,
    'getChildren2': PATH_WATCH, 'getACL': PATH, 'sync': PATH, 'getEphemerals': PATH,
    'getAllChildrenNumber': PATH, 'deleteContainer': PATH,
    'setData': PATH + [('data', 'buffer'), ('version', 'int')],
    'setACL': PATH + [('acl', [ACL]), ('version', 'int')],
    'ping': [], 'whoAmI': [], 'close': [], 'createSession': [('timeout', 'int')],
    'auth': [('type', 'int'), ('scheme', 'ustring'), ('auth', 'buffer')],
    'setWatches': SET_WATCHES,
    'setWatches2': SET_WATCHES + [('persistent', ['ustring']), ('recursive', ['ustring'])],
    'addWatch': WATCHES, 'removeWatches': WATCHES, 'checkWatches': WATCHES,
    'sasl': [('token', 'buffer')],
    'reconfig': [('joining', 'ustring'), ('leaving', 'ustring'), ('members', 'ustring'),
                 ('config', 'long')],
}
STAT_ANSWER = [('stat', STAT)]
CREATED = PATH + STAT_ANSWER
ANSWERS = {
    'create': PATH, 'create2': CREATED, 'createContainer': CREATED, 'createTTL': CREATED,
    'exists': STAT_ANSWER, 'setData': STAT_ANSWER, 'setACL': STAT_ANSWER,
    'getData': [('data', 'buffer')] + STAT_ANSWER, 'reconfig': [('data', 'buffer')] + STAT_ANSWER,
    'getACL': [('acl', [ACL])] + STAT_ANSWER, 'getChildren': [('children', ['ustring'])],
    'getChildren2': [('children', ['ustring'])] + STAT_ANSWER, 'sync': PATH,
    'getEphemerals': [('paths', ['ustring'])], 'getAllChildrenNumber': [('number', 'int')],
    'whoAmI': [('ids', [ID])],
}
CONNECT = [('protocol', 'int'), ('zxid', 'long'), ('timeout', 'int'), ('session', 'long'),
           ('password', 'buffer')]
CONNECTED = [('protocol', 'int'), ('timeout', 'int'), ('session', 'long'), ('password', 'buffer'),
             ('readOnly', 'bool')]
EVENT = [('type', 'int'), ('state', 'int'), ('path', 'ustring')]
REPLY_HEADER = [('xid', 'int'), ('zxid', 'long'), ('err', 'int')]
MULTI_HEADER = [('type', 'int'), ('done', 'bool'), ('err', 'int')]
NUMBERS = {'int': '>i', 'long': '>q', 'bool': '>?'}


def encode(kind, value):
    """The bytes of a value. A record is given as a dict or as a tuple in the order of its fields."""
    if isinstance(kind, str) and kind in NUMBERS:
        return struct.pack(NUMBERS[kind], value)
    if kind in ('buffer', 'ustring'):
        if value is None:
            return struct.pack('>i', -1)
        data = value if isinstance(value, bytes) else value.encode('utf-8', 'surrogateescape')
        return struct.pack('>i', len(data)) + data
    if len(kind) == 1 and not isinstance(kind[0], tuple):
        if value is None:
            return struct.pack('>i', -1)
        return struct.pack('>i', len(value)) + b''.join(encode(kind[0], v) for v in value)
    values = [value[name] for name, _ in kind] if isinstance(value, dict) else value
    return b''.join(encode(k, v) for (_, k), v in zip(kind, values, strict=True))


class Short(Exception):
    """An answer that ends within a field."""


class Decoder:
    def __init__(self, data):
        self.data, self.at = data, 0

    def take(self, size):
        if size < 0 or self.at + size > len(self.data):
            raise Short(f'{size} bytes wanted at {self.at} of {len(self.data)}')
        self.at += size
        return self.data[self.at - size:self.at]

    def get(self, kind):
        if isinstance(kind, str) and kind in NUMBERS:
            return struct.unpack(NUMBERS[kind], self.take(struct.calcsize(NUMBERS[kind])))[0]
        if kind in ('buffer', 'ustring'):
            size = self.get('int')
            data = None if size == -1 else self.take(size)
            return data if kind == 'buffer' or data is None else data.decode('utf-8', 'replace')
        if len(kind) == 1 and not isinstance(kind[0], tuple):
            count = self.get('int')
            return None if count == -1 else [self.get(kind[0]) for _ in range(count)]
        return {name: self.get(k) for name, k in kind}

    def rest(self):
        return self.data[self.at:]


def multi_request(parts):
    """parts: a list of (operation, fields)."""
    return b''.join(encode(MULTI_HEADER, (OPS.get(op, op), False, -1)) + encode(REQUESTS.get(op, []), fields)
                    for op, fields in parts) + encode(MULTI_HEADER, (-1, True, -1))


NAMES = {number: name for name, number in OPS.items()}
MULTI_ANSWERS = {**ANSWERS, 'delete': [], 'check': []}


def multi_answer(decoder):
    """A list of results, each its kind and fields."""
    results = []
    while True:
        header = decoder.get(MULTI_HEADER)
        if header['done']:
            return results
        name = NAMES.get(header['type'], header['type'])
        if header['type'] == -1:
            results.append({'op': 'error', 'header': header['err'], 'err': decoder.get('int')})
        else:
            results.append({'op': name, 'header': header['err'], **decoder.get(MULTI_ANSWERS[name])})


def error_name(number):
    return ERRORS.get(number, number)


def answer(op, body):
    """The fields of the body after the header of a successful reply."""
    decoder = Decoder(body)
    try:
        fields = {'results': multi_answer(decoder)} if op in ('multi', 'multiRead') \
            else decoder.get(ANSWERS.get(op, []))
    except (Short, KeyError) as e:
        return {'undecodable': repr(e), 'rest': body}
    if decoder.rest():
        fields['rest'] = decoder.rest()
    return fields


# ---- connections ----

class Closed(Exception):
    """The server has closed the connection."""


class Connection:
    """One TCP connection: frames out and in, nothing remembered of a session."""

    def __init__(self, address, timeout_s=20):
        host, port = address.rsplit(':', 1)
        self.socket = socket.create_connection((host, int(port)), timeout_s)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.buffer = bytearray()

    def send_raw(self, data):
        try:
            self.socket.sendall(data)
        except OSError as e:
            raise Closed from e

    def send_frame(self, data):
        self.send_raw(struct.pack('>i', len(data)) + data)

    def fill(self, size):
        while len(self.buffer) < size:
            try:
                data = self.socket.recv(65536)
            except TimeoutError:
                raise
            except OSError as e:
                raise Closed from e
            if not data:
                raise Closed
            self.buffer += data

    def frame(self):
        self.fill(4)
        size = struct.unpack('>i', self.buffer[:4])[0]
        self.fill(4 + size)
        data = bytes(self.buffer[4:4 + size])
        del self.buffer[:4 + size]
        return data

    def connect(self, zxid=0, timeout_ms=10000, session=0, password=bytes(16), read_only=False):
        """The answer to the first frame; read_only None leaves the flag out, as 3.3 did."""
        data = encode(CONNECT, (0, zxid, timeout_ms, session, password))
        if read_only is not None:
            data += encode('bool', read_only)
        self.send_frame(data)
        decoder = Decoder(self.frame())
        fields = decoder.get(CONNECTED[:-1])
        fields['readOnly'] = decoder.get('bool') if decoder.rest() else None
        fields['rest'] = decoder.rest()
        return fields

    def send(self, xid, op, body):
        """op: a name or a number; body: the encoded request."""
        self.send_frame(encode('int', xid) + encode('int', OPS.get(op, op)) + body)

    def receive(self):
        """(header, body) of the next reply or event."""
        decoder = Decoder(self.frame())
        return decoder.get(REPLY_HEADER), decoder.rest()

    def close(self):
        self.socket.close()


def send(connection, xid, op, *fields):
    connection.send(xid, op, encode(REQUESTS[op], fields))


def ask(connection, op, *fields):
    """The number of the error, 0 for none."""
    send(connection, 1, op, *fields)
    header, _ = connection.receive()
    return header['err']
