# SPDX-License-Identifier: Apache-2.0
"""deploy_storm.py FOLDER SEED DEPLOYS: runs overlapping deploys while deployers, hosts and replicas are killed.

FOLDER/1 to FOLDER/3 have the configurations of three replicas. The seed chooses the folders and the faults. A folder is
good, bad for the canary, or bad for one other host. Each host logs what it installs and what it accepts. Invariants:

  1. If a deploy exits with 0, each host that ran all the while has accepted its folder, and so has the canary.
  2. No other host installs a state that the canary has not accepted before.
  3. If a deploy fails and says that all hosts are back, the tree does not have its folder.
  4. After the faults, one more deploy succeeds and leaves no pin.

One agent is that of an earlier release if OLD_BIN names its programs.
"""
import json
import os
import random
import signal
import subprocess
import sys
import time

from waiting import PATIENCE, wait_until

FOLDER, SEED, DEPLOYS = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
CTL = ['quorumctl', '--timeout', '60', '--server', ','.join(f'unix:{FOLDER}/{i}/sock' for i in (1, 2, 3))]
CANARY, HOSTS = 'web1', ('web1', 'web2', 'web3')
OLD_HOST = 'web2'
# Both files of a directory name it, so a mixture is an unknown state. All hosts append to one log, which orders the events.
COMMAND = f'''cd "$QUORUMFS_DIR"; read -r a <a; read -r b <b; [ "$a" = "$b" ] || a=mixture
echo "$QUORUMFS_HOST installs $a" >>{FOLDER}/events
case $a in *bad-$QUORUMFS_HOST) exit 1 ;; esac
echo "$QUORUMFS_HOST accepts $a" >>{FOLDER}/events'''

dice = random.Random(SEED)
replicas, hosts = {}, {}
running = []  # the deploys


def ctl(*words):
    return subprocess.run([*CTL, *words], stdout=subprocess.PIPE, text=True, check=True, timeout=120).stdout


def start(log, *words, **options):
    with open(f'{FOLDER}/{log}', 'a') as file:
        return subprocess.Popen(words, **{'stdout': file, **options}, stderr=file, start_new_session=True,
                                env={**os.environ, 'TMPDIR': FOLDER})


def kill(process):
    os.killpg(process.pid, signal.SIGKILL)
    process.wait()


def start_replica(i):
    replicas[i] = start(f'{i}/log', 'quorumd', '--config', f'{FOLDER}/{i}/conf')


def start_host(name):
    program = os.path.join(os.environ.get('OLD_BIN', '') if name == OLD_HOST else '', 'quorumctl')
    hosts[name] = start(f'{name}.log', program, *CTL[1:], 'watch', '-r', '-d', '0', '--name', name, '/config/app',
                        '--exec', COMMAND)


def end_sessions(name):
    """Ends the sessions of a killed program, which saves their timeout."""
    for session in json.loads(ctl('--json', 'session', 'ls')):
        if session['host'] == name:
            subprocess.run([*CTL, 'session', 'kill', str(session['id'])], capture_output=True, timeout=120)


def make_folder(name):
    os.mkdir(f'{FOLDER}/{name}')
    for file in 'ab':
        with open(f'{FOLDER}/{name}/{file}', 'w') as f:
            print(name, file=f)
    return f'{FOLDER}/{name}'


def events():
    with open(f'{FOLDER}/events') as f:
        return [tuple(line.split()) for line in f]


class Deploy:
    def __init__(self, name):
        self.name, self.steady_hosts = name, set(HOSTS)
        # A host name of its own tells its session from the others.
        self.process = start('deploy.log', 'unshare', '--user', '--map-current-user', '--keep-caps', '--uts', 'sh', '-c',
                             'hostname "$0" && exec "$@"', name, *CTL, '--json', 'deploy', '--canary', CANARY, '-w', '60',
                             *dice.choice([[], ['--stages', '2']]), make_folder(name), '/config/app', stdout=subprocess.PIPE)
        running.append(self)

    def finish(self):
        output = self.process.communicate(timeout=300)[0]
        status = self.process.returncode
        running.remove(self)
        print(self.name, 'exits with', status, flush=True)
        if status == 0:
            for host in self.steady_hosts | {CANARY}:
                assert (host, 'accepts', self.name) in events(), f'{host} has not run {self.name}'
        elif status > 0 and json.loads(output).get('undo', {}).get('result') == 'done':
            ctl('sync')
            assert ctl('get', '/config/app/a').strip() != self.name, 'not undone'
        return status


def signal_deploy():
    dice.choice(running).process.send_signal(signal.SIGTERM)


def kill_deploy():
    deploy = dice.choice(running)
    deploy.process.kill()
    deploy.finish()
    end_sessions(deploy.name)


def expire_deploy():
    end_sessions(dice.choice(running).name)


def kill_host():
    name = dice.choice(HOSTS)
    for deploy in running:
        deploy.steady_hosts.discard(name)
    kill(hosts[name])
    end_sessions(name)
    start_host(name)
    await_hosts()


def kill_replica():
    i = dice.randint(1, 3)
    kill(replicas[i])
    start_replica(i)
    subprocess.run(['quorumctl', '--timeout', '60', '--server', f'unix:{FOLDER}/{i}/sock', 'sync'], check=True,
                   stdout=subprocess.DEVNULL)


def reports():
    status = subprocess.run([*CTL, '--json', 'rollout', 'status', '-l', '/config/app'], stdout=subprocess.PIPE)
    return json.loads(status.stdout).get('hosts', [])


def are_hosts_running():
    return (sorted(r['host'] for r in reports() if r['state'] != 'away' and 'stuck' not in r) == [*HOSTS] and
            {session['host'] for session in json.loads(ctl('--json', 'session', 'ls'))} >= set(HOSTS))


def await_hosts():
    """Waits until the ensemble knows all hosts as running."""
    try:
        wait_until(are_hosts_running, seconds=4 * PATIENCE, interval=0.05)
    except AssertionError:
        print(reports())
        raise


def storm():
    faults = signal_deploy, kill_deploy, expire_deploy, kill_host, kill_replica
    for number in range(DEPLOYS):
        Deploy(f'd{number}' + dice.choice(['', '', f'-bad-{CANARY}', f'-bad-{CANARY}', '-bad-web3']))
        time.sleep(dice.uniform(0, 0.4))  # duration: chooses the step at which the fault strikes
        fault = dice.choice(faults + (None, None))
        if fault is not None:
            print(fault.__name__, flush=True)
            fault()
        while len(running) > 2:
            running[0].finish()
    while running:
        running[0].finish()


def check_events():
    accepted = {'first'}
    for host, what, state in events():
        if (host, what) == (CANARY, 'accepts'):
            accepted.add(state)
        assert state != 'mixture' and (host == CANARY or state in accepted), f'{host} {what} the untested {state}'


def main():
    print('SEED', SEED, flush=True)
    for i in 1, 2, 3:
        start_replica(i)
    ctl('create', '--dir', '/config')
    ctl('history', '--keep', '1d', '/config')
    ctl('put', '-r', make_folder('first'), '/config/app')
    for name in HOSTS:
        start_host(name)
    ctl('rollout', 'wait', '-n', '3', '/config/app')
    storm()
    assert Deploy('last').finish() == 0
    assert 'pin' not in json.loads(ctl('--json', 'rollout', 'status', '/config/app'))['paths'][0]
    check_events()


try:
    main()
finally:
    for process in [*(deploy.process for deploy in running), *hosts.values(), *replicas.values()]:
        if process.poll() is None:
            kill(process)
