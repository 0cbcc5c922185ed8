# SPDX-License-Identifier: Apache-2.0
"""Without a majority, reads continue. With `soft`, writes fail with EROFS until the majority is back."""
import errno
import faulthandler
import mmap
import os

from program import Program
from world import PATIENCE, error_of, read, sync, wait_until, write

FILES = {f'conf{number}': f'value {number}\n'.encode() for number in range(4)}
LARGE = bytes(range(256)) * 12_000


def prepare(directory):
    for name, data in {**FILES, 'large': LARGE}.items():
        write(f'{directory}/{name}', data)


def expect_files(directory):
    assert sorted(os.listdir(directory)) == sorted([*FILES, 'large'])
    for name, data in FILES.items():
        assert read(f'{directory}/{name}') == data, name


class Service(Program):
    """Reads its configuration once, so that its host has cached it before all the traffic of the round."""

    hosts = ('near', 'far')
    pause = 1

    def start(self):
        expect_files(self.directory)

    def step(self):
        pass


def majority_is_lost(world, path, random):
    hasty = world.host('hasty', 1, 'soft,timeo=2')
    sync(hasty.root)
    for replica in random.sample(world.replicas, 2):
        replica.end()
    for host in world.near, world.far, hasty:
        expect_files(f'{host.root}/{path}')

    # The first write may reach a leader that has not yet noticed its loss, so its outcome can be unknown.
    first = error_of(os.chmod, f'{hasty.root}/{path}', 0o755)
    assert first in (errno.EROFS, errno.ETIMEDOUT), f'the first write gives {first}'
    wait_until(lambda: hasty.status('leader') == '0', 'the replica has noticed that it has no leader')
    refused = error_of(os.mkdir, f'{hasty.root}/{path}/refused')
    assert refused == errno.EROFS, f'mkdir gives {refused}'

    world.heal()
    wait_until(lambda: hasty.status('leader') != '0', 'the mount knows the new leader')
    os.mkdir(f'{hasty.root}/{path}/refused')
    os.rmdir(f'{hasty.root}/{path}/refused')
    hasty.unmount()


def all_replicas_are_lost(world, path, _):
    for host in world.near, world.far:
        wait_until(host.has_reloaded, f'{host.name} has no reload pending, which would empty its cache')
        wait_until(lambda host=host: host.status('replay_waiting') == '0', f'{host.name} has no replay pending, which would drop the listing')
        expect_files(f'{host.root}/{path}')
    world.far.link.delay(0.02)
    faulthandler.dump_traceback_later(PATIENCE, exit=True)  # A read that the cache cannot answer would wait for ever.
    with open(f'{world.far.root}/{path}/large', 'rb') as large:
        for replica in world.replicas:
            replica.end()
        for host in world.near, world.far:
            expect_files(f'{host.root}/{path}')
        assert large.read() == LARGE, 'a file that was open before the outage'
        with mmap.mmap(large.fileno(), 0, prot=mmap.PROT_READ) as mapping:
            assert mapping[:] == LARGE
    faulthandler.cancel_dump_traceback_later()


SCENES = [majority_is_lost, all_replicas_are_lost]
