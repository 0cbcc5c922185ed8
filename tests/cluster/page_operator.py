# SPDX-License-Identifier: Apache-2.0
"""page_operator.py URL FOLDER COUNT: does an operator's tasks on the status page of page.bats, in Chromium.

The directory /many has COUNT files. If SHOTS names a folder, screenshots are saved there.
"""
import json
import os
import re
import sys

sys.path.insert(0, os.path.join(os.path.dirname(__file__), '..', 'lib'))
from browser import Browser

URL, FOLDER, COUNT = sys.argv[1], sys.argv[2], int(sys.argv[3])

# The contrast of each text with the backgrounds behind it, as WCAG 2 defines it.
WEAK_TEXTS = '''(() => {
  const parse = (color) => color.match(/[\\d.]+/g).map(Number);
  const over = ([r, g, b, alpha = 1], below) => [r, g, b].map((value, i) => value * alpha + below[i] * (1 - alpha));
  const probe = document.body.appendChild(document.createElement('i'));
  probe.style.color = 'Canvas';
  const canvas = parse(getComputedStyle(probe).color);
  probe.remove();
  const behind = (element) => element ? over(parse(getComputedStyle(element).backgroundColor), behind(element.parentElement)) : canvas;
  const light = (color) => color.map((value) => value / 255).map((value) => value <= 0.04045 ? value / 12.92 : ((value + 0.055) / 1.055) ** 2.4)
    .reduce((sum, value, i) => sum + value * [0.2126, 0.7152, 0.0722][i], 0.05);
  const contrast = (element) => {
    const ratio = light(parse(getComputedStyle(element).color).slice(0, 3)) / light(behind(element));
    return Math.max(ratio, 1 / ratio);
  };
  return [...document.body.querySelectorAll('*')].filter((element) => [...element.childNodes].some((node) => node.data?.trim()))
    .filter((element) => contrast(element) < 4.5).map((element) => [element.textContent, contrast(element)]);
})()'''


def rows(selector, is_right):
    """Waits until is_right() accepts the table, as a list of {title: text}."""
    return page.wait(f'''[...document.querySelectorAll({json.dumps(selector + ' tr:not(:first-child)')})].map((row) =>
        Object.fromEntries([...row.cells].map((cell) => [cell.dataset.title, cell.textContent])))''', is_right)


def click(selector, label):
    assert page.value(f'''[...document.querySelectorAll({json.dumps(selector + ' button')})]
        .find((button) => button.textContent === {json.dumps(label)}).click(), true'''), (selector, label)


def load(fragment):
    """Opens the page anew, and waits until the tree is in view."""
    page.call('Page.navigate', url='about:blank')
    page.call('Page.navigate', url=URL + fragment)
    page.wait("document.getElementById('node').innerText && document.getElementById('node').getBoundingClientRect().bottom < innerHeight", bool)


def refresh():
    page.call('Runtime.evaluate', expression='refresh()', awaitPromise=True)


def check_locks():
    locks = rows('#locks', lambda locks: locks and locks[0]['node'] == '/wanted')
    facts = [(lock['node'], lock['state'], lock['type'], lock['host'], lock['user id'], lock['program']) for lock in locks[:2]]
    assert facts == [('/wanted', 'holds', 'exclusive', 'web1', '0', 'flock sleep'), ('/wanted', 'waits', 'shared', 'web2', '0', 'flock cat')], facts
    assert re.match(r'20\d\d-', locks[0]['since (UTC)']) and int(locks[0]['process']) > 1, locks
    page.text('#locks', r'(?s)10 of 16 are shown.*Not public: the locks of 3 nodes')
    click('#locks', 'Show 6 more')
    locks = {lock['node']: lock for lock in rows('#locks', lambda locks: len(locks) == 16 and any('lapsed' in lock['state'] for lock in locks))}
    assert (locks['/locks/job']['state'], locks['/locks/job']['host'], locks['/locks/job']['program']) == ('made', 'web2', 'nightly'), locks
    assert (locks['/idle']['state'], locks['/idle']['host']) == ('holds (lapsed)', 'web3'), locks


def check_history_and_versions():
    changes = rows('#histories > :first-child', bool)
    assert len(changes) == 8 and changes[0]['path'] == '/edits/file9', changes
    page.text('#histories', 'Older changes are not shown. Run quorumctl log /edits')
    runs = re.search(r'still runs zxid (\d+)', page.text('#refusals', 'still runs'))[1]
    assert [version['zxid'] for version in rows('#versions', bool)] == [runs]


def check_focus_and_selection():
    page.value("getSelection().selectAllChildren(document.querySelector('#locks tr:nth-child(2)'))")
    selected = page.value('getSelection().toString()')
    refresh()
    assert '/wanted' in selected and page.value('getSelection().toString()') == selected
    page.value("document.querySelector('#rollouts button').focus()")
    for _ in range(40):
        for kind in 'keyDown', 'keyUp':
            page.call('Input.dispatchKeyEvent', type=kind, key='Tab', code='Tab', windowsVirtualKeyCode=9)
        page.value('window.focused = document.activeElement, true')
        refresh()
        assert page.value('document.activeElement === window.focused && focused !== document.body')
        if page.value("document.getElementById('way').contains(focused)"):
            return
    raise AssertionError('Tab has not reached the tree')


def check_contrast():
    for scheme in 'light', 'dark':
        page.call('Emulation.setEmulatedMedia', features=[{'name': 'prefers-color-scheme', 'value': scheme}])
        weak = page.value(WEAK_TEXTS)
        assert weak == [], (scheme, weak)
        if 'SHOTS' in os.environ:
            page.screenshot(f'{os.environ["SHOTS"]}/operator-{scheme}.png', 1280)
    page.resize(1280)


def check_large_directory():
    load('#/many/')
    page.text('#children', f'10 of {COUNT:,} are shown')
    assert [child['name'] for child in rows('#children', bool)] == [f'file{i}' for i in range(10)]
    click('#children', f'Show {min(COUNT - 10, 2000):,} more')
    page.wait("document.querySelectorAll('#children tr').length - 1", lambda count: count == min(COUNT, 2010))
    page.value("document.getElementById('child-filter').focus()")
    page.call('Input.insertText', text=f'file{COUNT - 1}')
    rows('#children', lambda children: [child['name'] for child in children] == [f'file{COUNT - 1}'])


def check_link_and_time():
    load('#%2Fedits%2Flink')
    assert page.value("document.getElementById('data').hidden")
    page.text('#node', r'link to\s\.\./old')
    click('#node', '../old')
    page.text('#node', r'modified\s2001-02-03 04:05:06 UTC')


with Browser(f'{FOLDER}/chromium') as page:
    page.resize(1280)
    page.call('Page.navigate', url=URL)
    check_locks()
    check_history_and_versions()
    check_focus_and_selection()
    check_contrast()
    check_large_directory()
    check_link_and_time()
    assert not page.problems, page.problems
