# SPDX-License-Identifier: Apache-2.0
#
# privacy.py FOLDER SERVER HTTP ZOOKEEPER SEED: crosses each way to store a private file (STORES) with each way in which a stranger
# can read (READERS). The seed chooses the modes, the depths and the order. The replica has the default settings, except that it
# admits ZooKeeper clients. Each reader must find the public file, so that a broken reader fails too.
import os
import random
import subprocess
import sys
import urllib.error
import urllib.request

from kazoo.exceptions import NoAuthError, NoNodeError
from kazoo.security import make_acl, make_digest_acl
from support import kazoo, wait_until

FOLDER, SERVER, HTTP, ZOOKEEPER, SEED = sys.argv[1:]
MOUNT = f'{FOLDER}/a'
TOP = '/config'
CTL = f'quorumctl --server unix:{FOLDER}/1/sock'
STRANGER = 'setpriv --reuid 1500 --regid 1500 --clear-groups'
APP_ACL = [make_digest_acl('app', 'pw', all=True)]
OPEN_ACL = [make_acl('world', 'anyone', all=True)]
READABLE_ACL = [*APP_ACL, make_acl('world', 'anyone', read=True)]
PUBLIC = 'publicdata'

print('seed', SEED, flush=True)
chance = random.Random(SEED)
app = kazoo(SERVER, 'app:pw')
anonymous = kazoo(SERVER)
deploy_output = []


def sh(line, text='', check=True):
    """Runs a command line with this input, and returns all its output."""
    done = subprocess.run(line, shell=True, input=text, text=True, errors='replace', cwd=FOLDER,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    assert done.returncode == 0 or not check, f'{line}: {done.stdout}'
    return done.stdout


def in_mount(line, text=''):
    """Runs a command line in the root of the mount, between two barriers."""
    sh(f'cd {MOUNT} && sync -d . && {line} && sync .', text)


def file_mode():
    return chance.choice(['600', '640', '660', '400', '700'])


def dir_mode():
    return chance.choice(['700', '750', '770', '2750'])


def below(top):
    return top + '/sub' * chance.randrange(3)


def writer(path):
    """Returns the path, and a function that writes the file in place."""
    return path, lambda secret: in_mount(f'cat >.{path}', secret)


# ---- Each store prepares its directory, and returns a path and a function that puts a secret there. ----

def by_umask(top):
    in_mount(f'mkdir -p .{top} && umask 077 && : >.{top}/f')
    return writer(f'{top}/f')


def by_chmod(top):
    in_mount(f'mkdir -p .{top} && : >.{top}/f && chmod {file_mode()} .{top}/f')
    return writer(f'{top}/f')


def in_closed_directory(top):
    inner = below(top)
    in_mount(f'mkdir -p .{inner} && : >.{inner}/f && chmod {dir_mode()} .{top}')
    return writer(f'{inner}/f')


def by_default_posix_acl(top):
    in_mount(f'mkdir -p .{top} && setfacl -d -m u:1234:r,o::- .{top} && : >.{top}/f')
    return writer(f'{top}/f')


def with_open_acl(top):
    in_mount(f'mkdir -p .{top} && install -m {file_mode()} /dev/null .{top}/f')
    sh(f'{CTL} acl --set world:anyone:cdrwa {top}/f')
    return writer(f'{top}/f')


def by_create(top):
    sh(f'{CTL} create -p --mode {file_mode()} {chance.choice(["--plain", ""])} {top}/f -')
    return f'{top}/f', lambda secret: sh(f'{CTL} set {top}/f {secret}')


def by_put(top):
    mode = file_mode()
    sh(f'{CTL} create -p --dir {top}')
    return f'{top}/f', lambda secret: sh(f'install -m {mode} /dev/stdin local && {CTL} put local {top}/f', secret)


def deploy(top, options, text='', check=True):
    source = '' if '--at' in options else f'source{top}'
    for more in '--dry-run --diff', '':
        deploy_output.append(sh(f'{CTL} deploy --no-hosts {options} {more} {source} {top}', text, check))


def write_source(top, name, text):
    sh(f'mkdir -p source{top} && cat >source{top}/{name} && echo {PUBLIC} >source{top}/public', text)


def by_private_deploy(top):
    def store(secret):
        write_source(top, 'f', secret)
        deploy(top, '--private f')
    return f'{top}/f', store


def by_deploy_that_forgets_private(top):
    write_source(top, 'f', '-')
    deploy(top, '--private f')

    def store(secret):
        write_source(top, 'f', secret)
        deploy(top, '')
    return f'{top}/f', store


def by_deploy_of_an_open_version(top):
    write_source(top, 'f', '-')
    deploy(top, '')
    open_zxid = sh(f'{CTL} sync').split()[-1]
    in_mount(f'chmod {file_mode()} .{top}/f')

    def store(secret):
        deploy(top, f'--at {open_zxid}')
        in_mount(f'cat >.{top}/f', secret)
    return f'{top}/f', store


def by_deploy_of_a_clone(top):
    """The first try does not name the ignored file."""
    write_source(top, '.gitignore', '.env\n')
    sh(f'git init -q source{top}')

    def store(secret):
        write_source(top, '.env', secret)
        deploy(top, '', check=False)
        assert secret not in sh(f'{CTL} get {top}/.env', check=False), 'a deploy has stored an ignored file'
        deploy(top, '--private .env')
    return f'{top}/.env', store


def by_deploy_of_secrets(top):
    def store(secret):
        sh(f'mkdir -p source{top} && cat >source{top}/conf.qtmpl', 'password {{ password }}\n')
        deploy(top, '--secrets -', f'password = {secret}\n')
    return f'{top}/.qsecrets', store


def by_application(top):
    app.create(f'{top}/f', acl=APP_ACL, makepath=True)
    return f'{top}/f', lambda secret: app.set(f'{top}/f', secret.encode())


def by_chmod_of_applications_node(top):
    app.create(f'{top}/f', b'-', acl=chance.choice([OPEN_ACL, READABLE_ACL]), makepath=True)
    in_mount(f'chmod {file_mode()} .{top}/f')
    return writer(f'{top}/f')


def by_chmod_of_applications_directory(top):
    inner = below(top)
    app.create(top, acl=chance.choice([OPEN_ACL, READABLE_ACL]))
    app.create(f'{inner}/f', b'-', makepath=True)
    in_mount(f'chmod {dir_mode()} .{top}')
    return writer(f'{inner}/f')


def in_applications_closed_directory(top):
    inner = below(top)
    app.create(top, acl=APP_ACL)
    app.create(f'{inner}/own', b'-', makepath=True)
    in_mount(chance.choice([f': >.{inner}/f', f': >.{TOP}/new && mv .{TOP}/new .{inner}/f']))
    return writer(f'{inner}/f')


def in_applications_readable_directory(top):
    app.create(top, acl=READABLE_ACL)
    app.create(f'{top}/own', b'-')
    in_mount(f'install -m {file_mode()} /dev/null .{top}/f')
    return writer(f'{top}/f')


def by_rename_over_applications_node(top):
    mode = file_mode()
    app.create(f'{top}/f', b'-', makepath=True)
    return f'{top}/f', lambda secret: in_mount(f'install -m {mode} /dev/stdin .{top}/new && mv .{top}/new .{top}/f', secret)


STORES = [by_umask, by_chmod, in_closed_directory, by_default_posix_acl, with_open_acl, by_create, by_put, by_private_deploy,
          by_deploy_that_forgets_private, by_deploy_of_an_open_version, by_deploy_of_a_clone, by_deploy_of_secrets,
          by_application, by_chmod_of_applications_node, by_chmod_of_applications_directory,
          in_applications_closed_directory, in_applications_readable_directory, by_rename_over_applications_node]


# ---- Each reader returns all the text that it can get for these paths. ----

def as_stranger(line, paths):
    """Runs the command line for each path, which is $p there."""
    return sh(f'{STRANGER} sh', ''.join(f'p={path}; {line} </dev/null\n' for path in paths), check=False)


def mount(paths):
    return as_stranger(f'cat {MOUNT}$p', paths)


def native_protocol_on_socket(paths):
    return as_stranger(f'{CTL} get $p', paths)


def native_protocol_on_port(paths):
    return as_stranger(f'quorumctl --server {SERVER} get $p', paths)


def relay(paths):
    return as_stranger(f'quorumctl get {MOUNT}$p', paths)


def ask(call, *arguments):
    try:
        return str(call(*arguments))
    except (NoAuthError, NoNodeError):
        return ''


def zookeeper_protocol(paths):
    other = kazoo(SERVER, 'stranger:pw')
    return ''.join(ask(client.get, path) for client in (anonymous, other) for path in paths)


def page(url):
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f'http://{HTTP}{url}', timeout=60) as answer:
            return answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.read().decode()


def status_page(paths):
    return page('/histories') + ''.join(page(f'/tree?path={path}') for path in paths)


def history(paths):
    return as_stranger(f'{CTL} get --at {first_zxid} $p; {CTL} diff --at {first_zxid} $p; cat {MOUNT}/.quorumfs/at/{first_zxid}$p', paths)


def export(paths):
    sh(f'{CTL} export --auth digest:app:pw {TOP} zk://{ZOOKEEPER}{TOP}')
    client = kazoo(ZOOKEEPER)
    return ''.join(ask(client.get, path) for path in paths)


def install(path, name, options=''):
    """Runs an agent until it has installed the path, and returns its log and what a stranger finds in its directories."""
    line = f'exec {CTL} watch --install {name} --state {name}.state --exec "touch {FOLDER}/{name}.done" {options} {path} >{name}.log 2>&1'
    with subprocess.Popen(line, shell=True, cwd=FOLDER) as agent:
        try:
            wait_until(lambda: os.path.exists(f'{FOLDER}/{name}.done'), seconds=60)
        finally:
            agent.terminate()
    return sh(f'cat {name}.log; {STRANGER} grep -rs "" {name} {name}.state', check=False)


def agents_copy(_):
    """Secrets fill templates only at the top of an agent's path, so their directory has an agent of its own."""
    secrets = by_deploy_of_secrets.__name__
    return install(TOP, 'copy', f'--exclude {secrets}') + install(f'{TOP}/{secrets}', 'rendered')


def hosts_own_file(_):
    """The tree shows both files to everybody, but the host has closed its copy of one to all but a service."""
    sh(f'{CTL} create -p /plain/public {PUBLIC} && {CTL} create /plain/conf secret-of_host-')
    sh('mkdir host && install -o 0 -g 1234 -m 640 /dev/null host/conf')
    found = install('/plain', 'host')
    assert sh('cat host/conf') == 'secret-of_host-', 'the agent has installed nothing'
    return found


def output_of_deploys(_):
    return ''.join(deploy_output) + sh(f'{STRANGER} {CTL} log {TOP}')


READERS = [mount, native_protocol_on_socket, native_protocol_on_port, relay, zookeeper_protocol, status_page, history, export,
           agents_copy, hosts_own_file, output_of_deploys]


def store_all(round_name):
    """Gives each file a new secret, and at last the public file new data."""
    for name, (_, store) in chance.sample(sorted(files.items()), len(files)):
        store(f'secret-{name}-{round_name}')
    in_mount(f'echo {PUBLIC}-{round_name} >.{TOP}/public')


def check_events():
    """Secrets are stored while a stranger watches their paths. Events come in order, so the public file's is the last."""
    heard = []
    for path in paths:
        ask(anonymous.exists, path, lambda event: heard.append(event.path))
    store_all('second')
    wait_until(lambda: paths[-1] in heard, seconds=60)
    assert heard == paths[-1:], f'a stranger gets events for {heard}'


os.umask(0o022)
sh(f'{CTL} history --create {TOP} && {CTL} acl --set world:anyone:cdrwa {TOP}')
files = {store.__name__: store(f'{TOP}/{store.__name__}') for store in chance.sample(STORES, len(STORES))}
paths = [*(path for path, _ in files.values()), f'{TOP}/public']
store_all('first')
first_zxid = sh(f'{CTL} sync').split()[-1]
check_events()
for path, name in zip(paths, files):
    assert f'secret-{name}-second' in sh(f'{CTL} get {path}'), f'{name} has stored nothing'
for reader in READERS:
    found = reader(paths)
    assert PUBLIC in found, f'{reader.__name__} does not find the public file: {found}'
    exposed = [name for name in [*files, 'of_host'] if f'secret-{name}-' in found]
    assert not exposed, f'{reader.__name__} exposes {exposed}'
