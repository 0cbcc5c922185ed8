# SPDX-License-Identifier: Apache-2.0
"""run.py SEED SECONDS [SUBJECT...]: checks the promises of docs/guarantees.md on real mounts.

The test runs in rounds. Each round has a new directory, and three phases:

1. Programs work on all hosts at once, while troubles.py disturbs links, replicas and mounts.
2. The troubles end, all hosts pass a barrier, and each program checks the result of its work.
3. Scenes run, one at a time. A scene is a trouble so severe that the manual allows errors, such as an outage.

A subject is a file that is named in SUBJECTS, or data.py or holders.py, which take minutes and so run only by name. It may define:

    prepare(directory)        fills the subject's directory, through the host `near`
    subclasses of Program     see program.py
    SCENES                    a list of functions (world, path, random); `path` is the directory within the tree
    NEEDS_SMALL_DISK          true if a scene calls world.full_disk

The seed decides what programs and troubles do, but not their timing. So a seed repeats a failure often, not always.
"""
import importlib
import multiprocessing
import os
import random
import shutil
import signal
import sys
import time
import traceback

import journal
import troubles
from program import Crowd, Program
from world import PUBLISH_AFTER, World, sync

SUBJECTS = [
    'durability',
    'order',
    'whole_files',
    'versions',
    'names',
    'missing',
    'paths',
    'watchers',
    'locks',
    'jobs',
    'once',
    'outage',
    'kept',
    'arrivals',
    'mirror',
] + ['open_files'] * bool(PUBLISH_AFTER)
ROUND_SECONDS = 4 + int(PUBLISH_AFTER or 0)
SCENE_CHANCE = 0.2  # of each scene, in each round but the first


def programs_of(subject):
    return [value for value in vars(subject).values()
            if isinstance(value, type) and issubclass(value, Program) and value.hosts]


def play_round(world, subjects, seed, number):
    choices = random.Random(f'{seed} {number}')
    paths = {subject: f'{number}/{subject.__name__}' for subject in subjects}
    journal.begin(f'round {number}')
    for subject, path in paths.items():
        os.makedirs(f'{world.near.root}/{path}')
        if hasattr(subject, 'prepare'):
            subject.prepare(f'{world.near.root}/{path}')
    world.settle()

    programs = [kind(world.hosts[host], path, place, f'{seed} {number}')
                for subject, path in paths.items()
                for kind in programs_of(subject)
                for place, host in enumerate(kind.hosts)]
    with Crowd(programs) as crowd:
        end = time.monotonic() + ROUND_SECONDS
        while time.monotonic() < end and crowd.is_well():
            troubles.cause_one(world, choices)
        world.heal()
        crowd.stop()
        world.settle()
        crowd.check()

    for subject, path in paths.items():
        for scene in getattr(subject, 'SCENES', []):
            if choices.random() < SCENE_CHANCE or number == 0:
                journal.note('scene', f'{subject.__name__}.{scene.__name__}')
                scene(world, path, choices)
                world.heal()
                world.settle()
    shutil.rmtree(f'{world.near.root}/{number}')
    sync(world.near.root)
    for host in world.hosts.values():
        host.expect_no_crash()


def main(seed, seconds, *names):
    multiprocessing.set_start_method('fork')
    signal.signal(signal.SIGTERM, lambda *_: sys.exit('ended by SIGTERM'))
    subjects = [importlib.import_module(name) for name in names or SUBJECTS]
    os.umask(0)  # The programs of the host `user` share the files.
    rounds = 0
    with World() as world:
        try:
            if any(getattr(subject, 'NEEDS_SMALL_DISK', False) for subject in subjects):
                world.use_small_disk()
            world.start()
            end = time.monotonic() + float(seconds)
            while time.monotonic() < end:
                play_round(world, subjects, seed, rounds)
                rounds += 1
        except Exception as error:
            print(f'SEED={seed} fails in round {rounds}: {error}\n{"".join(traceback.format_tb(error.__traceback__))}')
            print(journal.last_lines())
            return 1
    print(f'SEED={seed}: {rounds} rounds, {world.counts()}')
    return 0


if __name__ == '__main__':
    sys.exit(main(*sys.argv[1:]))
