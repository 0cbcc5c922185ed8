#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""screenshot.py FILE: saves the demo's status page as a PNG, while a deploy to eight agents bakes its first stage.

Implements `make screenshot`. Starts a demo of its own in a temporary directory, with QUORUMFS_BIN and PORT as for `make up`.
"""
import contextlib
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).parent / 'lib'))
from browser import Browser

DEMO = Path(__file__).resolve().parent.parent / 'packaging' / 'demo'
PATH = '/fleet/nginx'
HOSTS = [f'web{number}' for number in range(1, 9)]
PAGE_PORT = int(os.environ['PORT']) + 711


@contextlib.contextmanager
def demo() -> Iterator[Path]:
    with tempfile.TemporaryDirectory() as run:
        environment = {**os.environ, 'RUN': run}
        subprocess.run([DEMO / 'up.sh'], env=environment, check=True, stdout=subprocess.DEVNULL)
        try:
            yield Path(run)
        finally:
            subprocess.run([DEMO / 'down.sh'], env=environment, check=True, stdout=subprocess.DEVNULL)


@contextlib.contextmanager
def in_background(command: list[str]) -> Iterator[None]:
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.kill()


def start_deploy(run: Path, cleanup: contextlib.ExitStack) -> None:
    ctl = [f'{run}/bin/quorumctl', '--server', f'unix:{run}/1/sock']
    checkout = run / 'nginx'
    checkout.mkdir()
    (checkout / 'nginx.conf').write_text('worker_processes 2;\n')
    subprocess.run([*ctl, 'deploy', '--no-hosts', checkout, PATH], check=True, stdout=subprocess.DEVNULL)
    for host in HOSTS:
        cleanup.enter_context(in_background([*ctl, 'watch', '--name', host, '--install', f'{run}/{host}', '--state', f'{run}/{host}.state',
                                             '--health', 'true', PATH]))
    subprocess.run([*ctl, 'rollout', 'wait', '-w', '60', '--hosts', str(len(HOSTS)), PATH], check=True, stdout=subprocess.DEVNULL)
    (checkout / 'nginx.conf').write_text('worker_processes 4;\n')
    cleanup.enter_context(in_background(
        [*ctl, 'deploy', '--canary', 'web1,web2', '--stages', '50%', '--bake', '10m', '-m', 'more workers', str(checkout), PATH]))


def main(file: str) -> None:
    with demo() as run, contextlib.ExitStack() as cleanup, Browser(f'{run}/chromium') as page:
        start_deploy(run, cleanup)
        page.call('Page.navigate', url=f'http://127.0.0.1:{PAGE_PORT}/')
        page.text('#deploys', r'baking, .* left\s+2 applied, 6 held back')
        page.text('#state', 'the replicas work')
        page.call('Emulation.setScrollbarsHidden', hidden=True)
        page.screenshot(file, 1280, height=640)


if __name__ == '__main__':
    main(*sys.argv[1:])
