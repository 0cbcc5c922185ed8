# SPDX-License-Identifier: Apache-2.0
#
# The differential test: the same sequence of requests (steps.py, applications.py) on two servers, every
# answer and every event compared.
#
#   differential.py record ADDRESS[,ADDRESS...] SEED COUNT >TRANSCRIPT
#   differential.py compare PEER OURS [DIFFERENCES]
#
# `record` runs the sequence and writes one line of JSON per step: the messages of each session, in order of arrival.
# After each step the sessions that may get an event send a barrier, so that each event is recorded with its step. The
# barrier is a ping, or a sync if there are several servers, which may lag. Values that must differ between two runs are
# replaced: zxids by the position of their change in the sequence, session ids by names, and times by descriptions.
#
# `compare` prints every difference between two transcripts that no line of DIFFERENCES allows (see differences.txt). A
# line that allows nothing is an error too.
import bisect
import itertools
import fnmatch
import json
import sys
import time

import applications
import jute
import steps
from jute import Closed, Connection

SILENT_S = 10       # a later answer counts as missing
SILENCES_MAX = 10    # then the server is given up
SHOWN_KINDS = 150    # of differences
SHOWN_WHOLE = 5      # so many steps with differences are shown in full
SESSION_MS = 40000   # the maximum: on a busy machine a step may take long
IDLE_S = 5           # after this a session sends a ping
GONE_S = 30          # a container, a node with a time to live or a silent session must be gone by then
CHANGES = ('create', 'create2', 'createContainer', 'createTTL', 'delete', 'setData', 'setACL', 'multi',
           'close')
READS = ('exists', 'getData', 'getChildren', 'getChildren2', 'getACL', 'getAllChildrenNumber', 'getEphemerals',
         'multiRead', 'check', 'ping', 'sync', 'auth', 'whoAmI', 'addWatch', 'removeWatches', 'checkWatches',
         'setWatches', 'setWatches2')
ZXIDS = ('zxid', 'czxid', 'mzxid', 'pzxid')
VARYING = {*ZXIDS, 'ephemeralOwner', 'session', 'ctime', 'mtime'}  # numbers that differ between two runs


# ---- record ----

class Session:
    def __init__(self, name):
        self.name, self.connection = name, None
        self.id, self.password, self.xid = 0, bytes(16), 0
        self.zxid = self.zxid_at_drop = 0
        self.sent_s = 0.0  # when it last sent a request
        self.hears = False  # the server may send it an event, or close it

    def disconnect(self):
        if self.connection:
            self.connection.close()
            self.connection = None


class Run:
    """One sequence on one server."""

    def __init__(self, addresses):
        self.addresses = addresses
        self.barrier = 'sync' if len(addresses) > 1 else 'ping'
        self.connects = self.silences = self.index = self.changes_of_step = 0
        self.sessions = {}
        self.names = {}    # of session ids
        self.created = []  # paths of sequential creates, the last first
        self.zxids = {}    # of changes: where in the sequence they were made
        self.outputs = []  # of the current step

    # -- connections --

    def connection(self):
        self.connects += 1
        return Connection(self.addresses[self.connects % len(self.addresses)], SILENT_S)

    def output(self, session, kind, /, **fields):
        self.outputs.append([session, kind, fields])

    def end(self, session, kind):
        """Closes the connection; `kind` says how it ended."""
        session.disconnect()
        self.output(session.name, kind)
        if kind == 'silent':
            self.silences += 1
            if self.silences > SILENCES_MAX:
                sys.exit(f'{self.addresses}: gives no answers')

    def handshake(self, session, tries=100, /, **arguments):
        session.connection = self.connection()
        try:
            fields = session.connection.connect(**{'timeout_ms': SESSION_MS, **arguments})
        except Closed:
            if tries and len(self.addresses) > 1 and 0 < arguments.get('zxid', 0) < steps.AHEAD:
                session.connection.close()
                time.sleep(0.01)  # poll
                return self.handshake(session, tries - 1, **arguments)  # this server lags; try the next
            return self.end(session, 'closed')
        except TimeoutError:
            return self.end(session, 'silent')
        if fields['session']:
            session.id, session.password = fields['session'], fields['password']
            self.names.setdefault(session.id, f'{session.name} of step {self.index}')
        self.output(session.name, 'connected', **fields)
        if not fields['session']:
            self.read_to_end(session)
        return None

    def read_to_end(self, session):
        try:
            while True:
                self.take(session, *session.connection.receive(), {})
        except Closed:
            self.end(session, 'closed')
        except TimeoutError:
            self.end(session, 'silent')

    def step_open(self, step):
        if step.session in self.sessions:
            self.sessions[step.session].disconnect()
        session = self.sessions[step.session] = Session(step.session)
        self.handshake(session, **step.args)

    def step_attach(self, step):
        session = self.sessions[step.session]
        old, session.connection = session.connection, None
        arguments = {'zxid': session.zxid_at_drop, 'session': session.id,
                     'password': session.password, **step.args}
        arguments = {name: self.resolve(value, session) for name, value in arguments.items()}
        self.handshake(session, **arguments)
        if old:
            taken_over = Session(session.name + "'s older connection")
            taken_over.connection = old
            self.read_to_end(taken_over)

    def step_drop(self, step):
        session = self.sessions[step.session]
        session.zxid_at_drop = session.zxid
        session.disconnect()

    def step_close(self, step):
        session = self.sessions[step.session]
        if session.connection:
            self.exchange(session, [('close', ())])
        if session.connection:
            self.read_to_end(session)

    def step_raw(self, step):
        session = Session('raw')
        session.connection = self.connection()
        try:
            session.connection.send_raw(step.args)
            session.connection.socket.shutdown(1)
        except (Closed, OSError):
            pass
        received = 0
        try:
            while True:
                session.connection.fill(1)
                received += len(session.connection.buffer)
                session.connection.buffer.clear()
        except Closed:
            self.output('raw', 'closed', received=received > 0)
        except TimeoutError:
            self.end(session, 'silent')
        session.connection.close()

    # -- requests --

    def step_ask(self, step):
        session = self.sessions[step.session]
        # The server may have closed the connection because of an earlier request.
        if not session.connection:
            self.handshake(session, zxid=session.zxid, session=session.id, password=session.password)
        if not session.connection:
            self.step_open(steps.Step('open', session.name, {}))
        if session.connection:
            self.exchange(session, step.args)

    def resolve(self, value, session):
        """Replaces each Ref by its value on this server."""
        if isinstance(value, steps.Ref):
            if value.what == 'created':
                path = self.created[value.number] if value.number < len(self.created) else '/none'
                return path + value.more
            return session.zxid_at_drop if value.what == 'zxid at drop' else session.zxid
        if isinstance(value, (tuple, list)):
            return [self.resolve(v, session) if isinstance(v, (tuple, list)) else v for v in value]
        return value

    def exchange(self, session, requests):
        """Sends all, then reads until each has its answer."""
        self.collect(session, self.send(session, requests))

    def send(self, session, requests):
        """Returns the requests that await an answer, by xid."""
        sent = {}
        frames = b''
        session.sent_s = time.monotonic()
        for op, fields in requests:
            fields = self.resolve(fields, session)
            session.hears = session.hears or op == 'close' or 'Watch' in str(op) or True in fields
            session.xid += op not in jute.XIDS
            xid = jute.XIDS.get(op, session.xid)
            sent.setdefault(xid, []).append((op, fields))
            frames += jute.frame(jute.request(xid, op, fields))
        try:
            session.connection.send_raw(frames)
        except Closed:
            pass  # earlier answers must still be read
        return sent

    def collect(self, session, sent):
        missing = sum(len(waiting) for waiting in sent.values())
        try:
            while missing:
                header, body = session.connection.receive()
                self.take(session, header, body, sent)
                missing -= header['xid'] != jute.XID_EVENT
        except Closed:
            self.end(session, 'closed')
        except TimeoutError:
            self.end(session, 'silent')

    def take(self, session, header, body, sent):
        """Records a reply or an event."""
        if header['xid'] == jute.XID_EVENT:
            event = jute.Decoder(body)
            fields = event.get(jute.EVENT)
            self.output(session.name, 'event', type=jute.EVENT_TYPES.get(fields['type'], fields['type']),
                        state=fields['state'], path=fields['path'], zxid=header['zxid'],
                        rest=event.rest())
            return
        waiting = sent.get(header['xid'])
        op, request = waiting.pop(0) if waiting else ('nothing', None)
        fields = {'zxid': header['zxid'], 'err': jute.ERRORS.get(header['err'], header['err'])}
        if header['xid'] > 0:
            session.zxid = max(session.zxid, header['zxid'])
            fields['xid'] = header['xid']
        if header['err'] == 0:
            fields.update(jute.answer(op, body))
            self.remember(op, request, fields)
        elif body:
            fields['rest'] = body
        self.output(session.name, op, **fields)

    def remember(self, op, request, fields):
        failed = any(result['op'] == 'error' for result in fields.get('results', []))
        if op in CHANGES and not failed and fields['zxid'] not in self.zxids:
            self.changes_of_step += 1
            self.zxids[fields['zxid']] = f'{self.index}.{self.changes_of_step}'
        if op in ('create', 'create2') and request[0] != fields.get('path'):
            self.created.insert(0, fields.get('path', '/none'))
            del self.created[8:]

    def may_hear(self, session, step):
        """True if the session needs a barrier. Reads cause no events. A change causes events for sessions with watches,
        and with several servers all must have applied it before the next request."""
        changes = step.kind != 'ask' or any(op not in READS for op, _ in step.args)
        if (len(self.addresses) > 1 and changes) or time.monotonic() - session.sent_s > IDLE_S:
            return True
        return session.hears and (changes or session.name == step.session)

    def barriers(self, step):
        """Sends the barriers, so that the sessions receive their pending events."""
        asked = []
        for session in self.sessions.values():
            if session.connection and session.name != steps.BREAKING and self.may_hear(session, step):
                xid, zxid = session.xid, session.zxid
                sent = self.send(session, [(self.barrier, ('/',) if self.barrier == 'sync' else ())])
                asked.append((session, xid, zxid, sent))
        for session, xid, zxid, sent in asked:
            before = len(self.outputs)
            self.collect(session, sent)
            session.xid, session.zxid = xid, zxid
            if self.outputs[-1][1] == self.barrier and len(self.outputs) > before:
                self.outputs.pop()

    # -- waiting --

    def until_gone(self, session, path):
        """Polls until the node is gone; earlier answers are ignored."""
        end = time.monotonic() + GONE_S
        while session.connection and time.monotonic() < end:
            before, xid = len(self.outputs), session.xid
            self.exchange(session, [('exists', (path, False))])
            session.xid = xid  # the number of polls varies
            answers = [o for o in self.outputs[before:] if o[1] != 'event']
            self.outputs[before:] = [o for o in self.outputs[before:] if o[1] == 'event']
            if not answers or answers[-1][2].get('err') != 'ok':
                self.output(session.name, 'gone', err=answers and answers[-1][2].get('err'))
                return
            time.sleep(0.05)  # poll
        self.output(session.name, 'still there')

    def step_gone(self, step):
        self.until_gone(self.sessions[step.session], step.args)

    def step_expire(self, step):
        """The client falls silent, and another session sees its node disappear."""
        self.step_drop(step)
        observer, path = step.args
        self.until_gone(self.sessions[observer], path)

    def step_tree(self, step):
        """Reads the data, the children and the ACL of every node."""
        session, paths = self.sessions[step.session], ['/']
        self.exchange(session, [('auth', (0, 'digest', steps.SUPER))])
        while paths and session.connection:
            path = paths.pop(0)
            self.exchange(session, steps.look(path))
            children = [o[2].get('children') for o in self.outputs[-3:] if o[1] == 'getChildren2']
            for child in sorted(children[0] or [] if children else []):
                paths.append(path.rstrip('/') + '/' + child)

    # -- the whole --

    def run(self, sequence):
        transcript = []
        for self.index, step in enumerate(sequence):
            self.outputs, self.changes_of_step = [], 0
            try:
                getattr(self, 'step_' + step.kind)(step)
                self.barriers(step)
            except Exception:
                print(f'step {self.index}: {describe(step)}', file=sys.stderr)
                raise
            transcript.append({'index': self.index, 'step': describe(step), 'unordered': step.unordered,
                               'outputs': self.outputs})
        return transcript


def describe(step):
    what = step.args
    if step.kind == 'ask':
        what = '; '.join(f'{op} {describe_value(fields)}' for op, fields in step.args)
    return f'{step.session or ""} {step.kind} {what or ""}'.strip()


def describe_value(value):
    text = repr(value)
    return text if len(text) < 200 else text[:200] + '...'


class Normal:
    """Replaces the values that differ between any two runs."""

    def __init__(self, run):
        self.names = run.names
        self.changes = run.zxids
        self.zxids = sorted(run.zxids)

    def value(self, name, value, fields):
        if isinstance(value, int) and name not in VARYING:
            return value
        if isinstance(value, dict):
            return {n: self.value(n, v, value) for n, v in value.items()}
        if isinstance(value, bytes):
            if name == 'password':
                return len(value)
            return value.decode('latin-1') if len(value) < 100 else f'{len(value)} bytes {value[:20]!r}'
        if name in ('children', 'paths') and value is not None:
            return sorted(value)
        if name == 'ids':  # the peer keeps them in a hash table
            return sorted(value, key=lambda i: (i['scheme'], i['id']))
        if name == 'acl' and value is not None:  # so the ids that `auth` expands to are in hash order
            runs = itertools.groupby(value, key=lambda i: (i['perms'], i['scheme']))
            return [line for _, run in runs for line in sorted(run, key=lambda i: i['id'])]
        if isinstance(value, list):
            return [self.value('', v, {}) for v in value]
        if name in ZXIDS and value > 0:
            return self.change(name, value)
        if name in ('ephemeralOwner', 'session'):
            return self.names.get(value, value)
        if name in ('ctime', 'mtime'):
            return self.time(name, value, fields)
        return value

    def change(self, name, zxid):
        """Returns the change that this zxid belongs to. The peer also gives failed requests a zxid, which only their
        own answer shows, so the header of an answer is mapped to the last change before it."""
        at = bisect.bisect_right(self.zxids, zxid)
        last = self.changes[self.zxids[at - 1]] if at else 'none'
        exact = name == 'zxid' or (at and self.zxids[at - 1] == zxid)
        return f'change {last}' if exact else f'after change {last}'

    @staticmethod
    def time(name, value, fields):
        if value == 0:
            return 0
        if name == 'mtime' and value < fields.get('ctime', 0):
            return 'before ctime'
        return 'now' if abs(time.time() * 1000 - value) < 3600 * 1000 else 'strange'


def record(addresses, seed, count):
    run = Run(addresses)
    transcript = run.run(itertools.chain(steps.sequence(seed, count), applications.sequence()))
    normal = Normal(run)
    for step in transcript:
        step['outputs'] = [[session, kind, normal.value('', fields, {})] for session, kind, fields in step['outputs']]
        print(json.dumps(step))


# ---- compare ----

def by_session(step):
    """The outputs of a step for each session, in order."""
    sessions = {}
    for session, kind, fields in step['outputs']:
        sessions.setdefault(session, []).append((kind, fields))
    if step['unordered']:
        for outputs in sessions.values():
            outputs.sort(key=lambda o: (o[0] != 'event', json.dumps(o) if o[0] == 'event' else ''))
    return sessions


def field_differences(name, a, b):
    """(name of the field, one side, other side) of every leaf that differs."""
    if isinstance(a, dict) and isinstance(b, dict):
        # If the error codes differ, report only that difference.
        if 'err' in a and 'err' in b and a['err'] != b['err']:
            yield (f'{name}err', a['err'], b['err'])
            return
        for key in list(a) + [k for k in b if k not in a]:
            yield from field_differences(f'{name}{key}.', a.get(key, 'missing'), b.get(key, 'missing'))
    elif isinstance(a, list) and isinstance(b, list) and len(a) == len(b) and name != 'children.':
        for i, (x, y) in enumerate(zip(a, b)):
            yield from field_differences(f'{name}{i}.', x, y)
    elif a != b:
        yield (name.rstrip('.'), a, b)


def step_differences(peer, ours):
    """Lines `operation field: peer | ours` of one step."""
    if peer['outputs'] == ours['outputs']:
        return
    one, other = by_session(peer), by_session(ours)
    for session in sorted(one.keys() | other.keys()):
        a, b = one.get(session, []), other.get(session, [])
        for (kind_a, fields_a), (kind_b, fields_b) in zip(a, b):
            if kind_a != kind_b:
                yield f'{session} order: {brief(kind_a, fields_a)} | {brief(kind_b, fields_b)}'
                break  # the later outputs are shifted
            for field, x, y in field_differences('', fields_a, fields_b):
                yield f'{session} {kind_a} {field}: {x!r} | {y!r}'
        else:
            for kind, fields in a[len(b):]:
                yield f'{session} missing: {brief(kind, fields)} | nothing'
            for kind, fields in b[len(a):]:
                yield f'{session} more: nothing | {brief(kind, fields)}'


def brief(kind, fields):
    if kind == 'event':
        return f"event {fields['type']} {fields['path']}"
    return f"{kind} {fields.get('err', '')}".strip()


def read_allowed(path):
    """[pattern of the step, pattern of the difference, times used]: see differences.txt."""
    allowed, reason = [], ''
    with open(path, encoding='utf-8') as f:
        for number, line in enumerate(f, 1):
            line = line.rstrip('\n')
            if line.startswith('#'):
                reason += line[1:]
            elif not line:
                reason = ''
            else:
                step, arrow, difference = line.partition(' => ')
                if not arrow or not reason.strip():
                    sys.exit(f'{path}:{number}: not `STEP => DIFFERENCE` below a reason')
                allowed.append([step, difference, 0])
    return allowed


def matches(pattern, text):
    """Only * is special: paths and answers are full of brackets."""
    return fnmatch.fnmatchcase(text, pattern.replace('[', '[[]').replace('?', '[?]'))


def is_allowed(allowed, step, difference):
    for entry in allowed:
        if matches(entry[0], step) and matches(entry[1], difference):
            entry[2] += 1
            return True
    return False


def outline(step):
    lines = [f'      {session} {kind} {json.dumps(fields)}'[:600] for session, kind, fields in step['outputs']]
    return '\n'.join(lines) or '      nothing'


def load(path):
    with open(path, encoding='utf-8') as f:
        return [json.loads(line) for line in f]


def compare(peer, ours, allowed_path=None):
    allowed = read_allowed(allowed_path) if allowed_path else []
    if len(peer) != len(ours) or not peer:
        sys.exit(f'{len(peer)} and {len(ours)} steps')
    kinds = {}  # of differences, without the session: [how many, the first step]
    steps_shown = 0
    for one, other in zip(peer, ours):
        different = [d for d in step_differences(one, other)
                     if not is_allowed(allowed, one['step'], d)]
        for line in different:
            kinds.setdefault(line.partition(' ')[2], [0, one['index']])[0] += 1
        if different and steps_shown < SHOWN_WHOLE:
            steps_shown += 1
            print(f"step {one['index']}: {one['step']}", *different, sep='\n    ')
            print(f'    peer:\n{outline(one)}\n    ours:\n{outline(other)}')
    if kinds:
        print('differences, each with the first step and how often:')
    for line, (count, first) in list(kinds.items())[:SHOWN_KINDS]:
        print(f'  {first:5} {count:5} x {line}'[:240])
    unused = [f'{entry[0]} => {entry[1]}' for entry in allowed if not entry[2]]
    for line in unused:
        print(f'allowed but never seen: {line}')
    print(f"{len(peer)} steps, {sum(len(step['outputs']) for step in peer)} answers and events, "
          f'{sum(count for count, _ in kinds.values())} differences, '
          f'{sum(entry[2] for entry in allowed)} allowed')
    return 1 if kinds or unused else 0


if __name__ == '__main__':
    if len(sys.argv) == 5 and sys.argv[1] == 'record':
        record(sys.argv[2].split(','), int(sys.argv[3]), int(sys.argv[4]))
    elif len(sys.argv) in (4, 5) and sys.argv[1] == 'compare':
        sys.exit(compare(load(sys.argv[2]), load(sys.argv[3]), *sys.argv[4:]))
    else:
        sys.exit('usage: differential.py record ADDRESS SEED COUNT | compare PEER OURS [DIFFERENCES]')
