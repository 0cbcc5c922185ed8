# SPDX-License-Identifier: Apache-2.0
"""page_deploy.py URL FOLDER PID: checks in Chromium what the status page shows of the deploy PID of page.bats."""
import os
import signal
import sys

sys.path.insert(0, os.path.join(os.path.dirname(__file__), '..', 'lib'))
from browser import Browser

URL, FOLDER, DEPLOY = sys.argv[1:]

with Browser(f'{FOLDER}/chromium') as page:
    page.call('Page.navigate', url=URL)
    page.text('#deploys', r'Deploying /config/nginx . stage 1 of 3, baking, .* left\s+2 applied, 6 held back')
    page.text('#deploys', f'Started by .*pid {DEPLOY}: keep <title> short')
    page.text('#state', 'the replicas work')
    open(f'{FOLDER}/sick', 'w').close()
    page.text('#refusals', 'db.*1 is unhealthy with /config/nginx')
    assert '\u202e' not in page.text('body', 'unhealthy')
    os.kill(int(DEPLOY), signal.SIGKILL)
    page.text('#deploys', 'A deploy of /config/nginx has died')
    page.text('#deploys', 'quorumctl deploy --abort /config/nginx')
    assert not page.problems, page.problems
