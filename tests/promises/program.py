# SPDX-License-Identifier: Apache-2.0
"""Programs that work on the mounts, each in a process of its own."""
import errno
import multiprocessing
import multiprocessing.connection
import os
import random
import subprocess
import time
import traceback

import journal
from world import PATIENCE


class Program:
    """A subclass defines `step`, and perhaps `start` and `check`. Every exception is a broken promise."""

    hosts = ()  # one process runs for each entry
    pause = 0.03  # mean seconds between two steps

    def __init__(self, host, path, place, seed):
        self.host = host
        self.directory = f'{host.root}/{path}'
        self.place = place  # in `hosts`
        self.subject = type(self).__module__
        self.name = f'{self.subject}.{type(self).__name__}.{place}@{host.name}'
        self.random = random.Random(f'{seed} {self.name}')

    def start(self):
        """Runs before any program takes a step."""

    def step(self):
        raise NotImplementedError

    def check(self):
        """Runs when all programs have stopped, and all hosts show all changes."""

    def path(self, name):
        return f'{self.directory}/{name}'

    def note(self, text):
        journal.note(self.name, text.replace(f'{self.directory}/', ''))

    def call(self, function, *arguments, may_fail=()):
        """Notes the call and returns its result. Returns None after an errno of `may_fail`.

        `may_fail` names the errors that a local disk can give for the same call beside the same programs.
        """
        self.note(f'{function.__name__} {" ".join(repr(argument)[-100:] for argument in arguments)}')
        try:
            return function(*arguments)
        except OSError as error:
            if error.errno not in may_fail:
                raise
            self.note(errno.errorcode[error.errno])
            return None

    def shell(self, line):
        """Runs a command line in the program's directory, and returns its output. It must not fail or complain."""
        self.note(line)
        result = subprocess.run(['sh', '-ec', f'cd "$0"; {line}', self.directory], capture_output=True)
        assert result.returncode == 0 and not result.stderr, (line, result.returncode, result.stderr)
        return result.stdout


def live(program, pipe):
    """Takes a program through its phases. Answers None after each of them, or the text of a failure."""
    program.host.enter()
    try:
        program.start()
        pipe.send(None)
        pipe.recv()
        while not pipe.poll(program.random.uniform(0, 2 * program.pause)):
            program.step()
        pipe.recv()
        pipe.send(None)
        pipe.recv()
        program.check()
        pipe.send(None)
    except Exception:
        pipe.send(f'{traceback.format_exc()}\n{journal.last_lines(program.subject, 30)}')
    os._exit(0)


class Crowd:
    """The running programs of one round."""

    def __init__(self, programs):
        self.programs = programs
        self.processes = []
        self.pipes = {}

    def __enter__(self):
        for program in self.programs:
            ours, theirs = multiprocessing.Pipe()
            self.pipes[ours] = program
            self.processes.append(multiprocessing.Process(target=live, args=(program, theirs), daemon=True))
            self.processes[-1].start()
            theirs.close()
        self.wait_for_all()
        self.begin_phase()
        return self

    def __exit__(self, *_):
        for process in self.processes:
            process.kill()
        for process in self.processes:
            process.join(1)  # A process that hangs in a mount ends with that mount.

    def is_well(self):
        return not multiprocessing.connection.wait(self.pipes, 0)

    def stop(self):
        self.begin_phase()
        self.wait_for_all()

    def check(self):
        self.begin_phase()
        self.wait_for_all()

    def begin_phase(self):
        for pipe in self.pipes:
            if not pipe.poll():  # A program that has failed reads no more.
                pipe.send(None)

    def wait_for_all(self):
        end = time.monotonic() + 2 * PATIENCE
        failures = []
        for pipe, program in self.pipes.items():
            if not pipe.poll(max(0, end - time.monotonic())):
                failures.append(f'{program.name} hangs:\n{journal.last_lines(program.name)}')
            elif failure := pipe.recv():
                failures.append(f'{program.name} fails:\n{failure}')
        assert not failures, '\n'.join(['', *failures])
