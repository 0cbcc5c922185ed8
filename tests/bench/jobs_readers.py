# SPDX-License-Identifier: Apache-2.0
"""Programs for jobs.py that read many files, as a user who does not own them."""
import contextlib
import os
import shutil
import socket
import subprocess
import sys

from jobs_clients import OURS, T, cpu_of, mount, row, running, wait_until

NOBODY = 'setpriv', '--reuid=65534', '--regid=65534', '--clear-groups'
PACKAGES = 'asyncio', 'email', 'http', 'json', 'logging', 'unittest', 'xml'


def make_files(top):
    for package in PACKAGES:
        shutil.copytree(f'{os.path.dirname(os.__file__)}/{package}', top / 'python' / package)
    (top / 'site/src').mkdir(parents=True)
    (top / 'site/index.html').write_text('x' * 4000)
    for number in range(300):
        (top / f'site/src/C{number}.php').write_text(f'<?php class C{number} {{}}')
    (top / 'site/page.php').write_text('''<?php
        spl_autoload_register(function ($name) { if (file_exists($file = __DIR__ . "/src/$name.php")) require $file; });
        for ($i = 0; $i < 300; $i++) new ("C$i");''')


def cost(job, count, own_cpu):
    """Returns the processor time of the program and of quorumfs for one job, with warm caches."""
    job()
    before = own_cpu() + OURS.cpu()
    for _ in range(count):
        job()
    return (own_cpu() + OURS.cpu() - before) / count


def imports(top):
    command = *NOBODY, sys.executable, '-Bc', 'import asyncio, email.parser, http.server, json, unittest, xml.dom.minidom'
    return cost(lambda: subprocess.run(command, env={'PYTHONPATH': top / 'python'}, cwd='/', check=True), 20,
                lambda: os.times().children_user + os.times().children_system)


def serve(command_for, page, count):
    with socket.create_server(('127.0.0.1', 0)) as probe:
        address = probe.getsockname()

    def fetch():
        with socket.create_connection(address) as connection:
            connection.sendall(f'GET /{page} HTTP/1.0\r\n\r\n'.encode())
            assert connection.makefile('rb').read().split()[1] == b'200'
        return True

    def is_up():
        with contextlib.suppress(ConnectionRefusedError):
            return fetch()

    with running([(*NOBODY, *command_for('%s:%d' % address))]) as (server,):
        wait_until(is_up)
        return cost(fetch, count, lambda: cpu_of([server.pid]))


def nginx(top):
    def command(address):
        folder = T / 'nginx'
        folder.mkdir(exist_ok=True)
        shutil.chown(folder, 65534)
        temporary = ''.join(f'{kind}_temp_path {folder};' for kind in ('client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'))
        (folder / 'conf').write_text(f'daemon off; master_process off; pid {folder}/pid; events {{}} http {{ {temporary} '
                                     f'access_log off; server {{ listen {address}; root {top}/site; }} }}')
        return 'nginx', '-e', 'stderr', '-c', folder / 'conf'
    return serve(command, 'index.html', 3000)


def php(top):
    return serve(lambda address: ('php', '-d', 'opcache.file_update_protection=0', '-qS', address, '-t', top / 'site'), 'page.php', 50)


def compare_readers():
    T.chmod(0o755)
    make_files(T / 'read')
    make_files(mount(0) / 'read')
    for job, reader in ("Python's imports", imports), ('nginx, a file of 4 KB', nginx), ('PHP, a page of 300 classes', php):
        local, ours = reader(T / 'read'), reader(mount(0) / 'read')
        row(OURS, job, f'{ours / local:.1f} times the {local * 1e3:.3f} ms of the local disk', ours)
