# SPDX-License-Identifier: Apache-2.0
"""The case of bystanders.bats. Each program can `hold` a lock in the mount, and says whether it still `serves`."""
import glob
import multiprocessing
import os
import pty
import re
import socket
import struct
import subprocess
import sys

from world import PATIENCE, T, World, read, wait_until, write

ROOT = f'{T}/servers'


def start(*command, **more):
    with open(f'{T}/programs.log', 'a') as log:
        return subprocess.Popen(command, **{'stdin': subprocess.DEVNULL, 'stdout': log, 'stderr': log, **more}, cwd='/',
                                start_new_session=True)


def wait_for_file(path):
    wait_until(lambda: os.path.exists(path), f'{path} exists')


def connect(path):
    wait_for_file(path)
    client = socket.socket(socket.AF_UNIX)
    client.settimeout(PATIENCE)
    client.connect(path)
    return client


class Php:
    """A worker locks the file of its session, which is empty at first."""

    def __init__(self):
        write(f'{T}/fpm.conf', f'[global]\nerror_log = {T}/fpm.log\n[www]\nuser = root\nlisten = {T}/fpm.sock\n'
                               'pm = static\npm.max_children = 3\n'.encode())
        write(f'{T}/page.php', b'<?php session_start(); if ($_GET["hold"]) { touch($_GET["hold"]); sleep(1000); } echo "served";')
        self.process = start(glob.glob('/usr/sbin/php-fpm*')[0], '-F', '-R', '-n', '-y', f'{T}/fpm.conf',
                             '-d', f'session.save_path={ROOT}', '-d', 'session.gc_probability=0')
        self.clients = []

    def request(self, hold):
        """Sends the records of a FastCGI request, each with its type."""
        pairs = {'SCRIPT_FILENAME': f'{T}/page.php', 'REQUEST_METHOD': 'GET', 'QUERY_STRING': f'hold={hold}'}
        params = b''.join(struct.pack('!II', len(name) | 1 << 31, len(value) | 1 << 31) + (name + value).encode()
                          for name, value in pairs.items())
        self.clients.append(connect(f'{T}/fpm.sock'))
        for kind, body in (1, struct.pack('!H6x', 1)), (4, params), (4, b''), (5, b''):
            self.clients[-1].sendall(struct.pack('!BBHH2x', 1, kind, 1, len(body)) + body)
        return self.clients[-1]

    def hold(self, name):
        self.request(f'{T}/php-{name}')
        wait_for_file(f'{T}/php-{name}')

    def serves(self, _):
        with self.request('') as client:  # The worker is busy until the close.
            return b'served' in client.makefile('rb').read()


class Postfix:
    """virtual(8) locks the mailbox, which is empty at first. The programs of the package lie over /usr, in this mount namespace."""

    def __init__(self):
        package, = glob.glob('/usr/local/lib/quorumfs-tests/postfix/*.deb')
        subprocess.run(['dpkg', '-x', package, f'{T}/postfix'], check=True)
        subprocess.run(['mount', '-t', 'overlay', '-o', f'lowerdir={T}/postfix/usr/lib:/usr/lib', 'none', '/usr/lib'], check=True)
        self.folder = f'{T}/mail'
        for name in 'pid', 'private', 'public', 'incoming', 'active', 'deferred', 'defer', 'bounce', 'hold', 'corrupt', 'flush', 'data':
            os.makedirs(f'{self.folder}/{name}')
        subprocess.run(['chown', '-R', 'mail', self.folder], check=True)
        settings = {'compatibility_level': 3.6, 'queue_directory': self.folder, 'data_directory': f'{self.folder}/data',
                    'meta_directory': self.folder, 'mail_owner': 'mail', 'setgid_group': 'news', 'myhostname': 'host.test',
                    'inet_protocols': 'ipv4', 'inet_interfaces': '127.0.0.1', 'alias_maps': '', 'mydestination': '',
                    'virtual_mailbox_domains': 'box.test', 'virtual_mailbox_base': ROOT, 'virtual_mailbox_lock': 'fcntl',
                    'virtual_mailbox_maps': 'inline:{cut@box.test=cut.box, after-cut@box.test=after-cut.box, '
                                            'restart@box.test=restart.box, after-restart@box.test=after-restart.box}',
                    'virtual_uid_maps': 'static:1000', 'virtual_gid_maps': 'static:1000', 'smtpd_peername_lookup': 'no',
                    'smtpd_client_connection_count_limit': 0, 'service_throttle_time': '1s', 'transport_retry_time': '1s',
                    'queue_run_delay': '1s', 'minimal_backoff_time': '1s', 'maillog_file': '/dev/stdout'}
        write(f'{self.folder}/main.cf', ''.join(f'{name} = {value}\n' for name, value in settings.items()).encode())
        services = ['smtp unix n - n - - smtpd', 'cleanup unix n - n - 0 cleanup', 'qmgr unix n - n 300 1 qmgr',
                    'rewrite unix - - n - - trivial-rewrite', 'bounce unix - - n - 0 bounce', 'defer unix - - n - 0 bounce',
                    'retry unix - - n - - error', 'flush unix n - n - 0 flush',
                    'proxymap unix - - n - - proxymap', 'virtual unix - n n - - virtual', 'postlog unix-dgram n - n - 1 postlogd']
        write(f'{self.folder}/master.cf', ''.join(f'{line}\n' for line in services).encode())
        for name in 'main.cf', 'master.cf':
            os.utime(f'{self.folder}/{name}', (0, 0))  # Each program would wait until the file is a second old.
        self.process = start('/usr/lib/postfix/sbin/master', '-c', self.folder, '-s', '-d')

    def send(self, name):
        talk = connect(f'{self.folder}/public/smtp').makefile('rw', newline='')
        assert talk.readline().startswith('220')
        for line in 'HELO host.test', 'MAIL FROM:<>', f'RCPT TO:<{name}@box.test>', 'DATA', 'Subject: hello\r\n\r\n.':
            print(line, end='\r\n', file=talk, flush=True)
            answer = talk.readline()
            assert answer[0] in '23', answer

    def hold(self, name):
        """Call on a slow link, so that the delivery lasts."""
        self.send(name)

    def serves(self, name):
        self.send(f'after-{name}')
        box = f'{ROOT}/after-{name}.box'
        wait_until(lambda: os.path.exists(box) and b'hello' in read(box), 'the mail is delivered')
        return True


class Talker:
    """A program that runs the lines of its standard input."""

    def ask(self, line, word):
        os.write(self.input, f'{line.replace("WORD", f"{T}/{type(self).__name__}-{word}")}\n'.encode())
        wait_for_file(f'{T}/{type(self).__name__}-{word}')
        return True

    def start(self, *command):
        self.process = start(*command, stdin=subprocess.PIPE)
        self.input = self.process.stdin.fileno()


class Scheduler(Talker):
    """Its tasks share its process group. logrotate locks its state file, which is empty at first."""

    def __init__(self):
        self.start('sh')

    def hold(self, name):
        write(f'{T}/{name}.log', b'line\n')
        write(f'{T}/{name}.conf', f'{T}/{name}.log {{\nprerotate\ntouch {T}/rotates-{name}; sleep 1000\nendscript\n}}\n'.encode())
        os.chmod(f'{T}/{name}.conf', 0o644)
        self.ask(f'logrotate -f -s {ROOT}/{name}.state {T}/{name}.conf & touch WORD', name)
        wait_for_file(f'{T}/rotates-{name}')

    def serves(self, name):
        return self.ask(f'logrotate -s {ROOT}/after-{name}.state /dev/null; touch WORD', f'after-{name}')


class Sqlite(Talker):
    def __init__(self):
        self.start('sqlite3', '-interactive')

    def hold(self, name):
        self.ask(f'.open {ROOT}/{name}.db\nbegin immediate; create table t(x);\n.shell touch WORD', name)

    def serves(self, name):
        self.ask(f'.open {ROOT}/after-{name}.db\ncreate table t(x);\n.shell touch WORD', f'after-{name}')
        return os.path.getsize(f'{ROOT}/after-{name}.db') > 0


class Shell(Talker):
    def __init__(self):
        self.input, terminal = pty.openpty()
        self.process = start('setsid', '--ctty', '--wait', 'bash', '--login', '--noprofile', '-i', stdin=terminal, stdout=terminal,
                             stderr=terminal, env={**os.environ, 'HISTFILE': ''})

    def hold(self, name):
        self.ask(f'exec 9>{ROOT}/{name}.lock; flock 9 && touch WORD', name)

    def serves(self, name):
        return self.ask(f'exec 9>&-; flock {ROOT}/{name}.lock touch WORD', f'after-{name}')


def cut(world, host):
    session = host.status('session').strip()
    world.replicas[0].ctl('session', 'kill', session)
    host.link.heal()
    wait_until(lambda: host.status('lost_sessions') == '1', 'the mount knows of the loss')


def restart(world, host):
    host.holder.terminate()
    wait_until(lambda: b'event=stops_with_lock' in read(f'{host.root}.log'), 'the mount stops')
    host.link.heal()
    assert host.holder.wait(PATIENCE) == 0
    host.mount()


def servers_survive(world):
    host = world.host('servers', 1, 'session_timeout=12', is_remote=True)
    os.chmod(ROOT, 0o777)
    *others, mail = programs = Php(), Scheduler(), Sqlite(), Shell(), Postfix()
    for trouble in cut, restart:
        name = trouble.__name__
        for program in others:
            program.hold(name)
        host.link.delay(0.3)
        mail.hold(name)
        wait_until(lambda: b'fcntl' in world.replicas[0].ctl('locks', '-r', '/').partition(f'{name}.box'.encode())[2], 'the delivery has its lock')
        host.link.stall()
        trouble(world, host)
        for program in programs:
            assert program.process.poll() is None and program.serves(name), f'{program} after the {name}'
    log = read(f'{host.root}.log')
    assert re.search(rb'event=job_unguarded .*interactive shell', log) and not re.search(rb'event=job_(stopped|killed)', log)


def main(case):
    multiprocessing.set_start_method('fork')
    world = World()  # Its processes and mounts end with the namespaces.
    del world.replicas[1:]
    world.heal()
    globals()[case](world)
    for host in world.hosts.values():
        host.expect_no_crash()


main(*sys.argv[1:])
