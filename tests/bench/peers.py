# SPDX-License-Identifier: Apache-2.0
#
# The jobs of peers.sh and its table. "Cold" means a new mount and warm servers.
import contextlib
import os
import statistics
import sys
import time

from peers_systems import SERVER, WORK, Ceph, Gluster, Moosefs, Quorumfs, read, sh, together, wait_until, write

FILES = 1000
LARGE_MIB = 50
REPEATS = 5  # The table shows medians.
SOURCE = f'{WORK}/source'


def make_sources():
    for n in range(FILES):
        folder = f'{SOURCE}/tree/site{n // 200}/part{n // 20}'
        os.makedirs(folder, exist_ok=True)
        write(f'{folder}/file{n}.conf', os.urandom(500).hex()[:999] + '\n')
    write(f'{SOURCE}/large', os.urandom(LARGE_MIB << 20))
    sh(f'tar cf {SOURCE}/tree.tar -C {SOURCE}/tree .')


def expect(found, wanted):
    if found != wanted:
        raise RuntimeError('a filesystem has returned wrong content')


def ms_of(job):
    begin = time.perf_counter()
    job()
    return (time.perf_counter() - begin) * 1000


class Jobs:
    """The jobs of one system. `figures` maps the rows of the table to their samples."""

    def __init__(self, system):
        self.system, self.A, self.B, self.figures = system, system.A, system.B, {}

    def note(self, row, figure):
        self.figures.setdefault(row, []).append(figure)

    def ms(self, row, job, cold=False):
        if cold:
            self.system.remount()
        self.note(f'ms nearby: {row}', ms_of(job))

    def trips(self, row, job, cold=False):
        if cold:
            self.system.remount()
        before = self.system.round_trips()
        job()
        self.note(f'round trips: {row}', self.system.round_trips() - before)

    def grep(self):
        expect(int(sh(f'grep -rl . {self.A}/tree | wc -l', 300)), FILES)

    def grep_with_acls(self):
        expect(int(sh(f'grep -rl . {self.A}/shared | wc -l', 300)), FILES // 5)

    def list(self):
        expect(int(sh(f'ls -lR {self.A}/tree | grep -c conf$', 300)), FILES)

    def show_new_file(self, path):
        def content():
            with contextlib.suppress(FileNotFoundError):
                return read(f'{self.B}/{path}')
        content()
        self.ms('a new file is read on another host', lambda: (
            write(f'{self.A}/{path}', 'text'), wait_until(lambda: content() == b'text', seconds=5, interval=0.0002)))

    def small_files(self):
        self.ms(f'`tar x`, {FILES:,} files', lambda: sh(f'mkdir {self.A}/tree && tar xf {SOURCE}/tree.tar -C {self.A}/tree'))
        self.ms('cold `grep -r`', self.grep, cold=True)
        self.ms('`grep -r` again', self.grep)
        # The kernel asks for no ACL on behalf of the owner. A peer that is mounted without ACLs gets none.
        sh(f'cp -r {SOURCE}/tree/site0 {self.A}/shared && chown -R 1000 {self.A}/shared')
        sh(f'setfacl -R -m u:1001:rX {self.A}/shared 2>/dev/null || [ {self.system.name} != quorumfs ]')
        write(f'{self.A}/conf', 'value\n')
        for n in range(REPEATS):
            self.ms('`echo > f`', lambda: write(f'{self.A}/conf', f'value {n}\n'))
            time.sleep(0.1)
            self.show_new_file(f'new{n}')

    def large_file(self, n):
        path, wanted = f'{self.A}/large{n}', read(f'{SOURCE}/large')
        processor_ms = self.system.processor_ms('S')
        self.ms(f'write and fsync {LARGE_MIB} MiB', lambda: sh(f'dd if={SOURCE}/large of={path} bs=1M conv=fsync'))
        time.sleep(1)  # Work that the servers have put off counts too.
        self.note('ms of processor time of the servers for that', self.system.processor_ms('S') - processor_ms)
        self.ms(f'cold `head` of {LARGE_MIB} MiB', lambda: sh(f'head -c 100 {path} | wc -c'), cold=True)
        self.ms(f'cold read of {LARGE_MIB} MiB', lambda: expect(read(path), wanted), cold=True)
        if n == 0:
            self.note('MiB of the servers after that file', self.system.memory_mib('S'))

    def far_away(self):
        self.system.route('far')
        self.system.remount('B')
        self.trips(f'cold `grep -r`, {FILES:,} files', self.grep, cold=True)
        self.trips(f'cold `ls -lR`, {FILES:,} files', self.list, cold=True)
        self.trips(f'cold `grep -r`, {FILES // 5} files with ACLs', self.grep_with_acls, cold=True)
        for n in range(REPEATS):
            self.trips('`sed -i`', lambda: sh(f'sed -i s/^/{n}/ {self.A}/conf'))
            self.trips('`echo > new`', lambda: write(f'{self.A}/far{n}', 'value\n'))
        read(f'{self.A}/large0')
        # The caches of some peers are stale for a second. Round trips in the background count during that time.
        self.trips(f'`tail` after a line was appended to {LARGE_MIB} MiB', lambda: expect(
            sh(f'echo line >>{self.B}/large0; sleep 1.1; tail -c 5 {self.A}/large0'), 'line\n'))
        os.listdir(self.A)
        for n in range(REPEATS):
            self.trips('`sed -i` and `cat` in a listed directory', lambda: sh(f'sed -i s/^/{n}/ {self.A}/conf && cat {self.A}/conf'))


def set_up(system):
    system.make_network()
    system.start_servers()
    system.mount('A')
    system.mount('B')
    system.mounted()


def print_table(all_jobs):
    print('| |', ' | '.join(jobs.system.name for jobs in all_jobs), '|')
    print('|---' * (len(all_jobs) + 1) + '|')
    for row in all_jobs[0].figures:
        medians = [statistics.median(jobs.figures[row]) for jobs in all_jobs]
        print(f'| {row} |', ' | '.join(f'{x:,.0f}' if x >= 10 else f'{x:.2g}' for x in medians), '|')
    for jobs in all_jobs:
        print(f'{jobs.system.name}: {jobs.system.promise}')


def main():
    sh('mount -t tmpfs tmpfs /run && ip link set lo up && hostname bench')
    write(f'{WORK}/hosts', f'127.0.0.1 localhost\n{SERVER} bench\n')
    sh(f'mount --bind {WORK}/hosts /etc/hosts')
    kinds = {kind.name: kind for kind in (Quorumfs, Gluster, Ceph, Moosefs)}
    systems = [kinds[name]() for name in sys.argv[1:] or kinds]
    make_sources()
    try:
        together(set_up, systems)
        all_jobs = [Jobs(system) for system in systems]
        # Nearby the systems take turns, because they compete for the processors and the disk. Far away they mostly wait.
        for jobs in all_jobs:
            jobs.small_files()
        for n in range(REPEATS):
            for jobs in all_jobs:
                jobs.large_file(n)
        together(Jobs.far_away, all_jobs)
        print_table(all_jobs)
    finally:
        for system in systems:
            system.stop()


main()
