# SPDX-License-Identifier: Apache-2.0
"""Drives headless Chromium through its DevTools protocol, over a pipe. CHROMIUM names another program."""
import base64
import json
import os
import re
import subprocess
import time

FLAGS = ['--headless', '--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking',
         '--disable-component-update', '--disable-sync', '--disable-extensions', '--disable-dev-shm-usage',
         '--no-proxy-server', '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1', '--remote-debugging-pipe']
WAIT_S = 90


class Browser:
    """One tab. `problems` collects the page's exceptions and dialogs."""

    def __init__(self, folder):
        flags = FLAGS + [f'--user-data-dir={folder}'] + (['--no-sandbox'] if os.geteuid() == 0 else [])
        # Chromium reads descriptor 3 and writes descriptor 4.
        self.process = subprocess.Popen(
            ['sh', '-c', 'exec "$@" 3<&0 4>&1 </dev/null >&2', 'sh', os.environ.get('CHROMIUM', 'chromium'), *flags, 'about:blank'],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=open(f'{folder}.log', 'w'),
            env={**os.environ, 'HOME': folder})
        self.received = b''
        self.calls = 0
        self.problems = []
        self.session = {}
        tab = self.call('Target.createTarget', url='about:blank')
        self.session = self.call('Target.attachToTarget', flatten=True, **tab)
        self.call('Runtime.enable')
        self.call('Page.enable')

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.stdin.close()  # Chromium ends with its pipe.
        try:
            self.process.wait(WAIT_S)
        finally:
            self.process.kill()

    def receive(self):
        while b'\0' not in self.received:
            more = self.process.stdout.read1()
            assert more, 'Chromium has ended'
            self.received += more
        message, self.received = self.received.split(b'\0', 1)
        return json.loads(message)

    def call(self, method, **params):
        self.calls += 1
        self.process.stdin.write(json.dumps({'id': self.calls, 'method': method, 'params': params, **self.session}).encode() + b'\0')
        self.process.stdin.flush()
        while (message := self.receive()).get('id') != self.calls:
            if message.get('method') in ('Runtime.exceptionThrown', 'Page.javascriptDialogOpening'):
                self.problems.append(message['params'])
        assert 'error' not in message, message
        return message['result']

    def value(self, script):
        """The value of a JavaScript expression, or None if it throws."""
        return self.call('Runtime.evaluate', expression=script, returnByValue=True)['result'].get('value')

    def wait(self, script, is_right):
        """Waits until is_right() accepts the value of the expression, and returns the value."""
        end = time.monotonic() + WAIT_S
        while (value := self.value(script)) is None or not is_right(value):
            assert time.monotonic() < end, f'{script} is still {value!r}; {self.problems}'
            time.sleep(0.1)  # poll
        return value

    def text(self, selector, pattern):
        """Waits until the element's text matches."""
        return self.wait(f'document.querySelector({json.dumps(selector)}).innerText', lambda value: re.search(pattern, value))

    def resize(self, width, height=900):
        self.call('Emulation.setDeviceMetricsOverride', width=width, height=height, deviceScaleFactor=1, mobile=False)

    def screenshot(self, path, width, height=None):
        self.resize(width)
        self.resize(width, height or self.value('document.documentElement.scrollHeight'))
        with open(path, 'wb') as file:
            file.write(base64.b64decode(self.call('Page.captureScreenshot')['data']))
