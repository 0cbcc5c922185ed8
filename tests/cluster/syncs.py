# SPDX-License-Identifier: Apache-2.0
"""syncs.py FOLDER...: checks the order of the calls that strace has recorded in FOLDER/calls.TID for FOLDER/data.

A file is unsynced after a write, and a folder after a change of its names. RocksDB answers for the inside of data/store.
"""
import collections
import glob
import os
import re
import sys

Call = collections.namedtuple('Call', 'time thread kind paths')
KINDS = {'sync': 'f(data)?sync', 'write': 'p?write', 'rename': 'rename', 'remove': 'unlink|rmdir', 'create': 'openat|mkdir|link'}

# A call, and the paths that must not be unsynced at that moment.
BEFORE = {
    r'rename data/identity.new .*': r'\.|data/identity.new',
    r'rename data/log/vote.tmp .*': r'data/log/vote.tmp',
    r'rename data/log/segment.tmp .*': r'data/log/(segment.tmp|\d+.log)',
    r'write data/log/end': r'data/log/\d+.log',
    r'rename data/checkpoint.tmp .*': r'data/checkpoint.tmp.*',
    r'create data/incoming.complete': r'data|data/incoming(/.*)?',
    r'remove data/store.dropped/.*': r'data',
}
# A call, and the path that its thread must sync before it does anything else.
AFTER = {
    r'rename .* data/identity': 'data',
    r'rename .* data/log/vote': 'data/log',
    r'write data/log/vote': 'data/log/vote',
    r'rename .* data/log/\d+.log': 'data/log',
    r'remove data/log/\d+.log': 'data/log',
    r'create data/store': 'data',
    r'rename .* data/checkpoint': 'data',
    r'create data/incoming.complete': 'data',
    r'rename data/incoming data/store': 'data',
    r'remove data/incoming.complete': 'data',
    r'rename data/store data/store.dropped': 'data',
    r'remove data/store.dropped': 'data',
}
# Calls that nothing waits for, but that must happen.
SOMETIME = ['sync data/log/end']


def parse(folder, thread, line):
    match = re.match(r'([\d.]+) (\w+)\((.*)\) += \d', line)
    if not match or (match[2] == 'openat' and 'O_CREAT' not in line):
        return None
    kind = next(kind for kind, names in KINDS.items() if re.match(names, match[2]))
    # A path is a descriptor, a descriptor and a name, or a name.
    paths = [os.path.join(*parts) for parts in re.findall(r'<([^>]*)>(?:, "([^"]+)")?|"(/[^"]*)"', match[3])]
    paths = [os.path.relpath(path, folder) for path in (paths[-1:] if kind == 'create' else paths)]
    is_ours = re.fullmatch(r'\.|data(/.*)?', paths[0]) and not re.match(r'data/(store/|hosts)', paths[0])
    return Call(float(match[1]), thread, kind, paths) if is_ours else None


def read_calls(folder):
    calls = []
    for name in glob.glob(f'{folder}/calls.*'):
        with open(name) as file:
            calls += filter(None, (parse(folder, name, line) for line in file))
    return sorted(calls, key=lambda call: call.time)


def note(call, unsynced):
    if call.kind == 'sync':
        unsynced.discard(call.paths[0])
    elif call.kind == 'write':
        unsynced.add(call.paths[0])
    else:
        unsynced.discard(call.paths[0])
        unsynced.update(os.path.dirname(path) or '.' for path in call.paths)


def check(folder, unused):
    unsynced, owed = set(), {}
    for call in read_calls(folder):
        text = ' '.join([call.kind, *call.paths])
        cause, path = owed.pop(call.thread, (text, None))
        assert text in (cause, f'sync {path}'), f'"{cause}" is followed by "{text}", and not by a sync of {path}'
        for rule in (rule for rule in [*BEFORE, *AFTER, *SOMETIME] if re.fullmatch(rule, text)):
            unused.discard(rule)
            late = [path for path in unsynced if re.fullmatch(BEFORE.get(rule, ''), path)]
            assert not late, f'"{text}" comes before the sync of {late}'
            if rule in AFTER:
                owed[call.thread] = text, AFTER[rule]
        note(call, unsynced)
    assert not owed, f'threads have ended without their syncs: {owed}'


unused_rules = {*BEFORE, *AFTER, *SOMETIME}
for replica in sys.argv[1:]:
    check(replica, unused_rules)
assert not unused_rules, f'no replica has made these calls: {unused_rules}'
