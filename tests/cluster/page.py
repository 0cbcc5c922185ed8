# SPDX-License-Identifier: Apache-2.0
"""page.py URL FOLDER COUNT COMMAND...: checks in Chromium what the status page shows of the ensemble of page.bats.

COMMAND connects COUNT more hosts. If SHOTS names a folder, screenshots are saved there.
"""
import json
import os
import re
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(__file__), '..', 'lib'))
from browser import Browser

URL, FOLDER, COUNT, *COMMAND = sys.argv[1:]
HTML = os.environ['HTML']
PHONE, DESK = 360, 1280


def rows(selector, is_right):
    """Waits until is_right() accepts the table, as a list of {title: text}."""
    return page.wait(f'''[...document.querySelectorAll({json.dumps(selector + ' tr:not(:first-child)')})].map((row) =>
        Object.fromEntries([...row.cells].map((cell) => [cell.dataset.title, cell.textContent.replaceAll('\\u00a0', ' ')])))''', is_right)


def click(selector, label):
    assert page.value(f'''[...document.querySelectorAll({json.dumps(selector + ' button')})]
        .find((button) => button.textContent === {json.dumps(label)}).click(), true'''), (selector, label)


def search(words):
    page.value("document.getElementById('host-filter').select()")
    page.call('Input.insertText', text=words)


def look(name):
    """Names have made no element, and nothing is wider than the screen."""
    assert page.value("document.querySelectorAll('img').length") == 0
    for width in PHONE, DESK:
        page.resize(width)
        page.wait('document.documentElement.scrollWidth', lambda used: used <= width)
        if 'SHOTS' in os.environ:
            page.screenshot(f'{os.environ["SHOTS"]}/{name}-{width}.png', width)


def check_ensemble():
    down = rows('#members', lambda members: members and 'unreachable since' in members[2]['state'])[2]
    assert (down['role'], down['lag']) == ('', ''), down
    page.text('#state', 'at risk')
    labels = page.value("[...document.querySelectorAll('#time .scale')].map((label) => label.textContent)")
    assert len(set(labels)) == 3 and labels[0] == '0', labels


def check_hosts():
    away, marked, web = rows('#hosts', lambda hosts: [host['state'][:4] for host in hosts] == ['away', 'conn', 'conn'])
    assert away['host'] == 'db1' and re.match(r'away since \d{4}-', away['state']), away
    assert (marked['host'], marked['key'], marked['watches']) == (HTML, '', '1'), marked
    assert (web['host'], web['key'], web['mounts'], web['watches']) == ('web1', 'web1', '1', '1'), web
    assert re.match(r'\d+\.\d+\.\d+', web['version']), web
    assert 'spare' in [key['key'] for key in rows('#unused-keys', bool)]
    page.text('#host-notes', 'Member 3 is unreachable')
    page.text('#missing', '/config, away: db1')
    page.text('#refusals', re.escape(HTML + ' refused /config'))


def check_tree():
    saves = [(change['change'], change['path']) for change in rows('#histories', bool) if change['program'] == 'sed']
    assert saves == [('replaced', '/config/app.conf')], saves
    top = {child['name']: child for child in rows('#children', bool)}
    assert (top['data']['size'], top['data']['nodes']) == ('3.0 KiB', '3'), top
    assert top['team']['quota'] == '50 % of 2.0 KiB', top
    assert top['private']['size'] == 'unknown', top
    page.text('#node', r'size\s≥')
    click('#children', 'config')
    rows('#children', lambda children: HTML in [child['name'] for child in children])
    click('#children', HTML)
    page.text('#data', re.escape(HTML))
    page.text('#difference', 'gave the file its name')
    assert page.value("document.querySelectorAll('img').length") == 0
    click('#histories', '/config/app.conf')
    page.text('#node', r'(?s)owner\s0:0.*mode\s0644.*version\s\d.*last writer\ssed on web1, user 0')
    changed = page.value("[...document.querySelectorAll('#difference :is(.added, .removed)')].map((line) => line.textContent)")
    assert changed == ['- option 4\n', f'+ {HTML}\n', '- option 18\n'], changed
    assert 'option 11' not in page.text('#difference', 'option 5')


def check_many_hosts():
    count = int(COUNT) + 3
    page.text('#host-counts', f'^{count - 1:,} connected, 1 away')
    assert rows('#hosts', lambda hosts: len(hosts) == 10)[0]['host'] == 'db1'
    page.text('#rollouts', f'(?s)/config/main.*{int(COUNT):,}')
    click('#way', '/')
    page.text('#children', 'team')
    look(f'{count}-hosts')
    click('#hosts', f'Show {count - 10:,} more')
    rows('#hosts', lambda hosts: len({(host['host'], host['key']) for host in hosts}) == len(hosts) == count)
    search('away')
    rows('#hosts', lambda hosts: [host['host'] for host in hosts] == ['db1'])


with Browser(f'{FOLDER}/chromium') as page:
    page.resize(DESK)
    page.call('Page.navigate', url=URL)
    check_ensemble()
    check_hosts()
    check_tree()
    look('3-hosts')
    with subprocess.Popen(COMMAND, stdout=subprocess.DEVNULL) as hosts:
        try:
            check_many_hosts()
        finally:
            hosts.kill()
    assert not page.problems, page.problems
