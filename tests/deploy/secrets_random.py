# SPDX-License-Identifier: Apache-2.0
"""secrets_random.py FOLDER QUORUMCTL...: sends random strings through JSON to the agent web1 of secrets.bats.

Its check prints each file, and fails while FOLDER/refuses exists. SEED and ROUNDS choose other strings.
"""
import json
import os
import random
import subprocess
import sys
from pathlib import Path

FOLDER = Path(sys.argv[1])
SEED = int(os.environ.get('SEED', 1))
NAMES = [f's{i:02}' for i in range(40)]
PIECES = [*'\'"`#;=:[]{}\\ \t\n\r\v\f\x01\x1b\x7f$%\xa0\ufeff\u2028\u202eé😀QZ79', '\r\n', '"""', "'''", ' #', '\\x41', '\\n', '{{ Q }}', '\nQ = ']


def ctl(*words, given=b''):
    return subprocess.run([*sys.argv[2:], *words], input=given, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=60)


def deploy(status):
    """Returns the secrets, and the output of the deploy."""
    secrets = {name: ''.join(random.choices(PIECES, k=random.randrange(12))) for name in NAMES}
    text = json.dumps(random.choice([secrets, {'web*': secrets}]), ensure_ascii=random.random() < 0.5, indent=random.choice([None, 2]))
    job = ctl('deploy', '--secrets', '-', FOLDER / 'new', '/config/app', given=text.encode(random.choice(['utf-8', 'utf-8-sig'])))
    assert job.returncode == status, job.stdout
    return {name: value.encode() for name, value in secrets.items()}, job.stdout


def check_masked(secrets, output, names):
    for name in names:
        if len(secrets[name]) >= 4:
            shown = output.partition(f'<{name}>'.encode())[2].partition(b'</>')[0]
            assert shown and not shown.strip(b'*'), (name, secrets[name], shown)


print('seed', SEED)
random.seed(SEED)
for name in NAMES:
    (FOLDER / 'new' / f'{name}.qtmpl').write_text('{{ %s }}' % name)
with open(FOLDER / 'web1.log', 'rb') as log:
    for _ in range(int(os.environ.get('ROUNDS', 5))):
        log.read()
        secrets, _ = deploy(0)
        assert {name: (FOLDER / 'web1' / name).read_bytes() for name in NAMES} == secrets
        check_masked(secrets, log.read(), NAMES)
(FOLDER / 'refuses').touch()
check_masked(*deploy(3), NAMES[-5:])
