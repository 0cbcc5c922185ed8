# SPDX-License-Identifier: Apache-2.0
"""page_batches.py URL FOLDER PID: checks in Chromium what the status page shows of the deploy with batches of page.bats.

If SHOTS names a folder, screenshots are saved there.
"""
import os
import re
import signal
import sys

sys.path.insert(0, os.path.join(os.path.dirname(__file__), '..', 'lib'))
from browser import Browser

URL, FOLDER, DEPLOY = sys.argv[1:]
NOTE = re.escape(f'9c0de41 {os.environ["HTML"]}')


def check_click(path):
    page.value(f"scrollTo(0, 0), [...document.querySelectorAll('#rollouts button')].find((b) => b.textContent === '{path}').click()")
    page.text('#way', path.rsplit('/', 1)[1])
    page.wait("document.getElementById('children').getBoundingClientRect().top / innerHeight", lambda place: 0 < place < 0.5)


with Browser(f'{FOLDER}/chromium') as page:
    page.call('Page.navigate', url=URL)
    page.text('#deploys', r'stage 2 of 2, waiting for batch 2 \(1 host at a time\)')
    os.kill(int(DEPLOY), signal.SIGTERM)
    page.text('#deploys', '(?s)/config/app has stopped.*batches of 1.*--pause, repeat')
    page.text('#versions', rf'(?s)/config/app\s+2\s.*{NOTE}.*it was interrupted.*/config/app\s+3\s.*3f2a1bc.*/config/db.*not public')
    page.text('#histories', NOTE)
    page.wait("[...document.querySelectorAll('#rollouts tr:last-child .bar span')].map((part) => part.title)",
              lambda parts: parts == ['unhealthy: 1'])
    assert page.value("document.querySelectorAll('img').length") == 0
    for width, path in (360, '/config/app'), (1280, '/config/db'):
        if 'SHOTS' in os.environ:
            page.screenshot(f'{os.environ["SHOTS"]}/batches-{width}.png', width)
        page.resize(width)
        page.wait('document.documentElement.scrollWidth', lambda used: used <= width)
        check_click(path)
    assert not page.problems, page.problems
