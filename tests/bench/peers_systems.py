# SPDX-License-Identifier: Apache-2.0
#
# Starts and mounts the filesystems that peers.py compares. Runs in the namespaces that peers.sh makes.
import concurrent.futures
import contextlib
import mmap
import os
import random
import re
import signal
import struct
import subprocess
import sys
import time
import uuid

sys.path.append(os.path.join(os.path.dirname(__file__), '..', 'lib'))
from waiting import wait_until  # noqa: E402

BIN, WORK = os.environ['QUORUMFS_BIN'], os.environ['WORK']
SLOW_NET = os.environ['QUORUMFS_TESTS'] + '/cluster/slow_net'
RTT_MS = 20
SERVERS = ['10.77.0.1', '10.77.0.2', '10.77.0.3']
SERVER = SERVERS[0]


def sh(command, timeout=60):
    child = subprocess.Popen(command, shell=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                             stderr=subprocess.PIPE, errors='replace', start_new_session=True)
    try:
        out, err = child.communicate(timeout=timeout)
    except subprocess.TimeoutExpired:
        os.killpg(child.pid, signal.SIGKILL)
        raise TimeoutError(command) from None
    if child.returncode != 0:
        raise RuntimeError(f'{command}: {(err or out).strip()[-300:]}')
    return out


def write(path, data):
    with open(path, 'wb', buffering=0) as file:
        file.write(data if isinstance(data, bytes) else data.encode())


def read(path):
    with open(path, 'rb', buffering=0) as file:
        return file.read()


def together(function, items):
    with concurrent.futures.ThreadPoolExecutor(len(items)) as pool:
        list(pool.map(function, items))


class System:
    """Servers in the network namespace S, and one mount in each of the namespaces A and B."""
    exit_seconds = 5  # how long an unmounted client may take to end its session

    def __init__(self):
        self.dir = f'{WORK}/{self.name}'
        self.A, self.B = f'{self.dir}/A', f'{self.dir}/B'
        self.clients, self.clocks, self.cables = {}, {}, []
        os.makedirs(self.A)
        os.makedirs(self.B)

    def netns(self, where):
        return f'/run/netns/{self.name}{where}'

    def run(self, where, command, timeout=60):
        return sh(f'nsenter --net={self.netns(where)} {command}', timeout)

    def works(self, where, command):
        try:
            return self.run(where, command) or True
        except RuntimeError:
            return False

    def start(self, where, command):
        with open(f'{self.dir}/{where}.log', 'a') as log:
            return subprocess.Popen(f'exec nsenter --net={self.netns(where)} {command}', shell=True,
                                    stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=self.dir)

    def ip(self, where, *lines):
        subprocess.run(['nsenter', f'--net={self.netns(where)}', 'ip', '-batch', '-'], input='\n'.join(lines) + '\n',
                       text=True, check=True)

    def make_network(self):
        """Each host has two cables to the servers: a veth pair (near) and slow_net.c (far)."""
        for where in 'SAB':
            sh(f'ip netns add {self.name}{where}')
        self.ip('S', 'link set lo up', *(f'addr add {address}/32 dev lo' for address in SERVERS))
        for number, host in enumerate('AB', 1):
            clock = f'{self.dir}/{host}.clock'
            write(clock, bytes(8))
            with open(clock, 'r+b') as file:
                self.clocks[host] = mmap.mmap(file.fileno(), 8)
            cable = subprocess.Popen([SLOW_NET, '--count', clock, self.netns(host), 'far', self.netns('S'), f'far{host}'],
                                     stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
            self.cables.append(cable)  # It exits when its input is closed.
            cable.stdin.write(f'{RTT_MS * 500} 0\n'.encode())
            cable.stdout.readline()
            up = 'mtu 9000 txqueuelen 20000 up'
            self.ip('S', f'link add near{host} type veth peer name near netns {self.name}{host}',
                    f'link set near{host} {up}', f'link set far{host} {up}')
            self.ip(host, 'link set lo up', f'addr add 10.77.{number}.1/32 dev lo', f'link set near {up}',
                    f'link set far {up}')
        self.route('near')

    def route(self, cable):
        # CUBIC is the default of most distributions. BBR sometimes stays at a low rate when the machine is busy.
        for number, host in enumerate('AB', 1):
            self.ip(host, f'route replace 10.77.0.0/24 dev {cable} src 10.77.{number}.1 congctl cubic')
            self.ip('S', f'route replace 10.77.{number}.1/32 dev {cable}{host} src {SERVER} congctl cubic')

    def mount(self, host):
        path = getattr(self, host)
        self.clients[host] = self.start(host, self.mount_command(host, path))
        wait_until(lambda: f' {path} '.encode() in read('/proc/self/mounts'), f'{path} is mounted', seconds=30, interval=0.01)
        sh(f'stat {path}; stat -f {path}', 30)

    def unmount(self, host):
        client = self.clients.pop(host)
        try:
            sh(f'umount {getattr(self, host)}', 10)
            client.wait(self.exit_seconds)
        except (RuntimeError, TimeoutError, subprocess.TimeoutExpired):
            client.kill()
            sh(f'umount -l {getattr(self, host)} || true')

    def remount(self, host='A'):
        """Makes the host's caches cold. Those of the servers stay warm."""
        self.unmount(host)
        self.mount(host)

    def pids(self, where):
        wanted, found = os.stat(self.netns(where)).st_ino, []
        for pid in map(int, filter(str.isdigit, os.listdir('/proc'))):
            try:
                if os.stat(f'/proc/{pid}/ns/net').st_ino == wanted:
                    found.append(pid)
            except OSError:
                pass
        return found

    def processor_ms(self, where):
        total = 0
        for pid in self.pids(where):
            try:
                total += time.clock_gettime(~pid << 3 | 2) * 1000  # the processor clock of that process
            except OSError:
                pass
        return total

    def memory_mib(self, where):
        """Private memory of the processes. Libraries and the kernel's page cache do not count."""
        return sum(int(kib) for pid in self.pids(where)
                   for kib in re.findall(rb'Pss_(?:Anon|Shmem):\s+(\d+)', read(f'/proc/{pid}/smaps_rollup'))) / 1024

    def round_trips(self):
        return struct.unpack('Q', self.clocks['A'])[0]

    def stop(self):
        # Only this script's processes are visible in its process namespace.
        for pid in [pid for where in 'ABS' for pid in self.pids(where)]:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    def mounted(self):
        """Returns when the mounted filesystem is ready."""


class Quorumfs(System):
    name = 'quorumfs'
    promise = 'three replicas; every change is synced on two before it returns; caches are invalidated; TLS'

    def start_servers(self):
        key = f'{self.dir}/key'
        write(key, os.urandom(32).hex())
        os.chmod(key, 0o600)
        members = ''.join(f'{n} = {address}:2888\n' for n, address in enumerate(SERVERS, 1))
        for n, address in enumerate(SERVERS, 1):
            write(f'{self.dir}/{n}.conf', f'id = {n}\ndata = {self.dir}/{n}\nlisten = {address}:2181\n'
                  f'socket = /run/quorumd{n}.sock\nhttp = 127.0.0.1:808{n}\nkey_file = {key}\n[members]\n{members}')
            self.start('S', f'{BIN}/quorumd --config {self.dir}/{n}.conf')
        for host in 'AB':
            add = f'{BIN}/quorumctl --server unix:/run/quorumd1.sock key add {host} >{self.dir}/{host}.key'
            wait_until(lambda: self.works('S', add), 'a key is added', seconds=40, interval=0.05)
            os.chmod(f'{self.dir}/{host}.key', 0o600)

    def mount_command(self, host, path):
        servers = ','.join(f'{address}:2181' for address in SERVERS)
        return f'{BIN}/quorumfs -f -o key={self.dir}/{host}.key,name={host} {servers} {path}'


class Gluster(System):
    name = 'gluster'
    exit_seconds = 0.05
    promise = 'replica 3, defaults; not synced without fsync; caches are stale for 1 s'

    def start_servers(self):
        for path in '/var/lib/glusterd', '/var/log/glusterfs':
            own = self.dir + path
            os.makedirs(own)
            sh(f'mount --bind {own} {path}')
        self.start('S', 'glusterd --no-daemon')
        wait_until(lambda: self.works('S', 'gluster --mode=script volume list'), 'glusterd answers', seconds=40, interval=0.3)
        bricks = ' '.join(f'{SERVER}:{self.dir}/brick{n}' for n in range(3))
        self.run('S', f'gluster --mode=script volume create v replica 3 {bricks} force')
        self.run('S', 'gluster --mode=script volume start v')

    def mount_command(self, host, path):
        return f'glusterfs --no-daemon --volfile-server={SERVER} --volfile-id=v -l {self.dir}/{host}.client {path}'


class Moosefs(System):
    name = 'moosefs'
    exit_seconds = 0.05
    promise = 'ONE master, three copies of data; by default not synced even by fsync; caches are stale for 1 s'

    def start_servers(self):
        common = 'WORKING_USER = root\nWORKING_GROUP = root\nNICE_LEVEL = 0\n'
        os.makedirs(f'{self.dir}/master')
        write(f'{self.dir}/master/metadata.mfs', 'MFSM NEW')
        write(f'{self.dir}/exports', '10.77.0.0/16 / rw,alldirs,admin,maproot=0:0\n')
        write(f'{self.dir}/master.cfg', f'{common}DATA_PATH = {self.dir}/master\n'
              f'EXPORTS_FILENAME = {self.dir}/exports\nTOPOLOGY_FILENAME = /dev/null\n')
        self.start('S', f'mfsmaster -f -c {self.dir}/master.cfg')
        wait_until(lambda: ':9420' in self.run('S', 'ss -ltn'), 'mfsmaster listens', seconds=30, interval=0.05)
        for n, address in enumerate(SERVERS):
            os.makedirs(f'{self.dir}/{n}/chunks')
            write(f'{self.dir}/{n}/disks', f'{self.dir}/{n}/chunks\n')
            write(f'{self.dir}/{n}/cfg', f'{common}DATA_PATH = {self.dir}/{n}\nMASTER_HOST = {SERVER}\n'
                  f'HDD_CONF_FILENAME = {self.dir}/{n}/disks\nBIND_HOST = {address}\nCSSERV_LISTEN_HOST = {address}\n')
            self.start('S', f'mfschunkserver -f -c {self.dir}/{n}/cfg')

    def mount_command(self, host, path):
        return f'mfsmount -f -H {SERVER} -o mfsnice=0 {path}'

    def mounted(self):
        self.run('A', f'mfssetgoal 3 {self.A}')

        def has_three_copies():
            path = f'{self.A}/probe{random.getrandbits(32)}'
            write(path, 'x')
            return self.run('A', f'mfsfileinfo {path}').count('VALID') == 3
        wait_until(has_three_copies, 'three chunk servers work', seconds=40, interval=0.5)


class Ceph(System):
    name = 'ceph'
    promise = 'ceph-fuse, three OSDs, one MDS and monitor; only fsync waits for the disks; caches are coherent'

    def start_servers(self):
        d, fsid = self.dir, uuid.uuid4()
        self.conf = f'-c {d}/ceph.conf'
        settings = dict(
            fsid=fsid, mon_host=f'v2:{SERVER}:3300', ms_bind_msgr1='false', auth_cluster_required='none',
            auth_service_required='none', auth_client_required='none', run_dir='/run', crash_dir=d,
            log_file=f'{d}/$name.log', mon_cluster_log_file=f'{d}/cluster.log', mon_data=f'{d}/mon',
            osd_data=f'{d}/osd$id', mds_data=d, mon_data_avail_crit=1, osd_crush_chooseleaf_type=0,
            osd_pool_default_size=3, osd_pool_default_pg_autoscale_mode='off', bluestore_block_size=2 << 30,
            paxos_propose_interval=0.05, client_die_on_failed_dentry_invalidate='false')
        write(f'{d}/ceph.conf', '[global]\n' + ''.join(f'{k} = {v}\n' for k, v in settings.items()) +
              ''.join(f'[{kind}]\npublic_addr = {SERVER}\n' for kind in ('osd', 'mds')))
        sh(f'monmaptool {self.conf} --create --fsid {fsid} --addv a [v2:{SERVER}:3300] {d}/monmap')
        self.run('S', f'ceph-mon {self.conf} --mkfs -i a --monmap {d}/monmap')
        self.start('S', f'ceph-mon {self.conf} -f -i a')

        def ceph(*commands):
            write(f'{d}/commands', '\n'.join(commands) + '\n')
            self.run('S', f'ceph {self.conf} <{d}/commands', 90)

        ids = [uuid.uuid4() for _ in range(3)]
        ceph(*(f'osd new {osd} {n}' for n, osd in enumerate(ids)))

        def start_osd(n):
            os.makedirs(f'{d}/osd{n}')
            self.run('S', f'ceph-osd {self.conf} -i {n} --mkfs --osd-uuid {ids[n]} --no-mon-config', 120)
            self.start('S', f'ceph-osd {self.conf} -f -i {n}')
        together(start_osd, range(3))
        wait_until(lambda: '3 up' in self.run('S', f'ceph {self.conf} osd stat'), 'three OSDs are up', seconds=90, interval=1)
        ceph('osd pool create meta 8', 'osd pool create data 8', 'fs new fs meta data')
        self.start('S', f'ceph-mds {self.conf} -f -i a')
        wait_until(lambda: 'up:active' in self.run('S', f'ceph {self.conf} mds stat'), 'the MDS is active', seconds=90, interval=1)

    def mount_command(self, host, path):
        return f'ceph-fuse {self.conf} -f {path}'
