# SPDX-License-Identifier: Apache-2.0
#
# ZooKeeper's client protocol (3.8), written by hand. It can send any request, valid or not, and decodes every answer.
# Bytes after the fields of an answer are kept as `rest`, so that a comparison sees them.
#
# A record is described by a list of (name, type). A type is 'int', 'long', 'bool', 'buffer', 'ustring', [type] for a
# vector, or the list of a record.
import collections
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
XIDS = {'ping': XID_PING, 'auth': XID_AUTH, 'setWatches': XID_SETWATCHES, 'setWatches2': XID_SETWATCHES}
EVENT_TYPES = {-1: 'None', 1: 'NodeCreated', 2: 'NodeDeleted', 3: 'NodeDataChanged',
               4: 'NodeChildrenChanged', 5: 'DataWatchRemoved', 6: 'ChildWatchRemoved',
               7: 'PersistentWatchRemoved'}
READ, WRITE, CREATE, DELETE, ADMIN, ALL = 1, 2, 4, 8, 16, 31
WORLD = [(ALL, 'world', 'anyone')]
PERSISTENT, EPHEMERAL, SEQUENTIAL, EPHEMERAL_SEQUENTIAL, CONTAINER, TTL, TTL_SEQUENTIAL = range(7)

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
    'whoAmI': [('ids', [ID])], 'addWatch': [('error', 'int')],
}
RESULTS = {**ANSWERS, 'delete': [], 'check': [], 'error': [('err', 'int')]}  # of the parts of a multi
CONNECT = [('protocol', 'int'), ('zxid', 'long'), ('timeout', 'int'), ('session', 'long'),
           ('password', 'buffer')]
CONNECTED = [('protocol', 'int'), ('timeout', 'int'), ('session', 'long'), ('password', 'buffer')]
EVENT = [('type', 'int'), ('state', 'int'), ('path', 'ustring')]
MULTI_HEADER = [('type', 'int'), ('done', 'bool'), ('err', 'int')]
NAMES = {number: name for name, number in OPS.items()}
INT = struct.Struct('>i')
NUMBERS = {'int': INT, 'long': struct.Struct('>q'), 'bool': struct.Struct('>?')}


def encode(kind, value):
    """Returns the bytes of a value. A record is a tuple in the order of its fields."""
    if isinstance(kind, str):
        if kind in NUMBERS:
            return NUMBERS[kind].pack(value)
        data = value.encode('utf-8', 'surrogateescape') if isinstance(value, str) else value
        return INT.pack(-1) if data is None else frame(data)
    if kind and not isinstance(kind[0], tuple):
        return INT.pack(-1) if value is None else INT.pack(len(value)) + b''.join([encode(kind[0], v) for v in value])
    assert len(kind) == len(value)
    return b''.join([encode(k, v) for (_, k), v in zip(kind, value)])


def frame(data):
    return INT.pack(len(data)) + data


def multi_request(parts):
    """Encodes a list of (operation, fields)."""
    return b''.join([struct.pack('>i?i', OPS.get(op, op), False, -1) + encode(REQUESTS.get(op, []), fields)
                     for op, fields in parts]) + encode(MULTI_HEADER, (-1, True, -1))


def request(xid, op, fields):
    """Encodes a request without its length. `op` is a name or a number; `fields` may be encoded already."""
    if not isinstance(fields, bytes):
        fields = multi_request(fields) if op in ('multi', 'multiRead') else encode(REQUESTS[op], fields)
    return struct.pack('>ii', xid, OPS.get(op, op)) + fields


def create(path, data=b'', acl=None, flags=PERSISTENT, op='create'):
    return (op, (path, data, acl or WORLD, flags))


class Short(Exception):
    """An answer ends within a field."""


class Decoder:
    def __init__(self, data):
        self.data, self.at = data, 0

    def take(self, size):
        start, self.at = self.at, self.at + size
        if not start <= self.at <= len(self.data):
            raise Short(f'{size} bytes wanted at {start} of {len(self.data)}')
        return self.data[start:self.at]

    def get(self, kind):
        if isinstance(kind, str):
            if number := NUMBERS.get(kind):
                return number.unpack(self.take(number.size))[0]
            size, = INT.unpack(self.take(4))
            data = None if size == -1 else self.take(size)
            return data if kind == 'buffer' or data is None else data.decode('utf-8', 'replace')
        if kind and not isinstance(kind[0], tuple):
            count = self.get('int')
            if count == -1:
                return None
            return self.strings(count) if kind == ['ustring'] else [self.get(kind[0]) for _ in range(count)]
        return {name: self.get(k) for name, k in kind}

    def strings(self, count):
        """Is three times as fast as get(), which matters for large listings."""
        data, end, found = self.data, self.at, []
        for _ in range(count):
            start = end + 4
            end = start + int.from_bytes(data[end:start], 'big')
            found.append(data[start:end].decode('utf-8', 'replace'))
        self.take(end - self.at)
        return found

    def results(self):
        """Yields the operation and the fields of each result of a multi."""
        while not (header := self.get(MULTI_HEADER))['done']:
            op = 'error' if header['type'] == -1 else NAMES[header['type']]
            yield {'op': op, 'header': header['err'], **self.get(RESULTS[op])}

    def rest(self):
        return self.data[self.at:]


def answer(op, body):
    """Decodes the body of a successful reply."""
    decoder = Decoder(body)
    try:
        is_multi = op in ('multi', 'multiRead')
        fields = {'results': list(decoder.results())} if is_multi else decoder.get(ANSWERS.get(op, []))
    except (Short, KeyError) as e:
        return {'undecodable': repr(e), 'rest': body}
    if decoder.rest():
        fields['rest'] = decoder.rest()
    return fields


def event(body):
    """Returns an event as a text, such as `NodeCreated /a`."""
    fields = Decoder(body).get(EVENT)
    return f"{EVENT_TYPES[fields['type']]} {fields['path']}"


# ---- connections ----

class Closed(Exception):
    """The server has closed the connection."""


def open_socket(address, timeout_s=20):
    return socket.create_connection(address.rsplit(':', 1), timeout_s)


class Connection:
    """A TCP connection that sends and receives frames, and remembers nothing about its session."""

    def __init__(self, address, timeout_s=20):
        self.socket = open_socket(address, timeout_s)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.buffer = bytearray()

    def send_raw(self, data):
        try:
            self.socket.sendall(data)
        except OSError as e:
            raise Closed from e

    def send_frame(self, data):
        self.send_raw(frame(data))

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
        end = 4 + INT.unpack_from(self.buffer)[0]
        self.fill(end)
        data = bytes(self.buffer[4:end])
        del self.buffer[:end]
        return data

    def connect(self, zxid=0, timeout_ms=10000, session=0, password=bytes(16), read_only=False):
        """Returns the answer to the first frame. read_only=None leaves the flag out, as ZooKeeper 3.3 did."""
        flag = b'' if read_only is None else encode('bool', read_only)
        self.send_frame(encode(CONNECT, (0, zxid, timeout_ms, session, password)) + flag)
        decoder = Decoder(self.frame())
        fields = decoder.get(CONNECTED)
        return {**fields, 'readOnly': decoder.get('bool') if decoder.rest() else None, 'rest': decoder.rest()}

    def send(self, xid, op, fields):
        self.send_frame(request(xid, op, fields))

    def receive(self):
        """Returns the header and the body of the next reply or event."""
        data = self.frame()
        xid, zxid, err = struct.unpack_from('>iqi', data)
        return {'xid': xid, 'zxid': zxid, 'err': err}, data[16:]

    def close(self):
        self.socket.close()


class Session:
    """A session whose answers must come in the order of its requests. It neither pings nor renews its watches."""

    def __init__(self, address, timeout_ms=40000, zxid=0):
        self.id, self.password, self.xid, self.timeout_ms, self.connection = 0, bytes(16), 0, timeout_ms, None
        self.attach(address, zxid)

    def attach(self, address, zxid=0):
        """Moves the session to a new connection."""
        if self.connection:
            self.connection.close()
        self.connection, self.pending = Connection(address, 60), collections.deque()
        fields = self.connection.connect(zxid, self.timeout_ms, self.id, self.password)
        assert fields['session'] != 0 and fields['timeout'] == self.timeout_ms, fields
        self.id, self.password = fields['session'], fields['password']

    def send(self, *requests):
        """Sends requests, each (operation, fields), in one write."""
        frames = []
        for op, fields in requests:
            self.xid += 1
            self.pending.append((XIDS.get(op, self.xid), op))
            frames.append(frame(request(*self.pending[-1], fields)))
        self.connection.send_raw(b''.join(frames))

    def reply(self):
        """Returns the fields of the next answer, with its `err`, its `zxid` and the `events` that came before it."""
        events = []
        header, body = self.connection.receive()
        while header['xid'] == XID_EVENT:
            events.append(event(body))
            header, body = self.connection.receive()
        xid, op = self.pending.popleft()
        assert header['xid'] == xid, (op, xid, header)
        fields = answer(op, body) if header['err'] == 0 else {}
        assert 'rest' not in fields, (op, fields)
        return {**fields, 'err': ERRORS[header['err']], 'zxid': header['zxid'], 'events': events}

    def success(self):
        """Like reply(), but the request must have succeeded, and no event may come before its answer."""
        fields = self.reply()
        assert fields['err'] == 'ok' and not fields['events'], fields
        assert all(result['op'] != 'error' for result in fields.get('results', [])), fields
        return fields

    def call(self, op, *fields):
        self.send((op, fields))
        return self.reply()

    def ask(self, op, *fields):
        self.send((op, fields))
        return self.success()

    def ask_all(self, requests):
        """Sends the requests many at a time, and returns their answers. All must succeed."""
        requests, answers = list(requests), []
        while batch := requests[len(answers):len(answers) + 500]:
            self.send(*batch)
            answers += [self.success() for _ in batch]
        return answers

    def create(self, *arguments, **options):
        return self.ask_all([create(*arguments, **options)])[0]

    def event(self):
        """Returns the next message, which must be an event."""
        header, body = self.connection.receive()
        assert header['xid'] == XID_EVENT, header
        return event(body)
