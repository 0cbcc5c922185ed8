# SPDX-License-Identifier: Apache-2.0
#
# plant.py TRANSCRIPT DIFFERENCES: changes a transcript of differential.py as a faulty server would, one fault at a
# time. The comparison must find exactly that difference.
import contextlib
import io
import pickle
import sys

from differential import compare, load


def first(transcript, fits):
    """Finds the first output in the second half that fits. Returns the outputs of its step, and its position."""
    for step in transcript[len(transcript) // 2:]:
        for at, output in enumerate(step['outputs']):
            if not step['unordered'] and fits(step['outputs'], at, *output):
                return step['outputs'], at
    sys.exit('nothing to change')


def version(transcript):
    outputs, at = first(transcript, lambda _, __, ___, kind, f: kind == 'setData' and f['err'] == 'ok')
    outputs[at][2]['stat']['version'] += 1


def zxid(transcript):
    outputs, at = first(transcript, lambda _, __, ___, kind, f: kind == 'exists' and f['err'] == 'ok')
    outputs[at][2]['stat']['pzxid'] = 'change 0.1'


def error(transcript):
    outputs, at = first(transcript, lambda _, __, ___, kind, f: kind == 'delete' and f['err'] == 'NONODE')
    outputs[at][2]['err'] = 'NOTEMPTY'


def child(transcript):
    outputs, at = first(transcript, lambda _, __, ___, kind, f: f.get('children'))
    outputs[at][2]['children'].pop()


def swap(transcript):
    """An event comes after the answer that it should precede."""
    outputs, at = first(transcript, lambda outputs, at, session, kind, _: kind == 'event'
                        and at + 1 < len(outputs) and outputs[at + 1][0] == session
                        and outputs[at + 1][1] != 'event')
    outputs[at:at + 2] = [outputs[at + 1], outputs[at]]


def lost(transcript):
    """An event that does not come, the last of its step."""
    outputs, at = first(transcript, lambda outputs, at, session, kind, _: kind == 'event'
                        and all(o[0] != session for o in outputs[at + 1:]))
    del outputs[at]


def more(transcript):
    """An event that comes twice."""
    outputs, at = first(transcript, lambda outputs, at, session, kind, _: kind == 'event'
                        and all(o[0] != session for o in outputs[at + 1:]))
    outputs.append(outputs[at])


def closed(transcript):
    outputs, at = first(transcript, lambda outputs, at, *_: at + 1 == len(outputs))
    outputs.append([outputs[at][0], 'closed', {}])


# A path of each application in applications.py.
APPLICATIONS = ('/dubbo', '/hbase', '/controller', '/solr', '/hadoop-ha', '/curator')


def applications(transcript):
    """One wrong answer to each application."""
    for path in APPLICATIONS:
        answers = [output for step in transcript if f"'{path}" in step['step'] for output in step['outputs']
                   if output[2].get('err') == 'ok']
        answers[len(answers) // 2][2]['err'] = 'NOAUTH'


def expect(count, plant, transcript, *allowed):
    changed = pickle.loads(pickle.dumps(transcript))
    plant(changed)
    with contextlib.redirect_stdout(io.StringIO()) as output:
        status = compare(transcript, changed, *allowed)
    assert status == (count > 0) and output.getvalue().endswith(f' {count} differences, 0 allowed\n'), \
        f'{plant.__name__}: {output.getvalue()}'


whole = load(sys.argv[1])
expect(0, lambda transcript: None, whole)
for fault in version, zxid, error, child, swap, lost, more, closed:
    expect(1, fault, whole[-600:])
# The list of allowed differences must not hide a wrong answer to an application's request.
expect(len(APPLICATIONS), applications, whole, sys.argv[2])
