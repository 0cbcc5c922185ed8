# SPDX-License-Identifier: Apache-2.0
"""top_screen.py COMMAND...: runs `quorumctl top` on a pseudo-terminal, and checks its screens.

The ensemble has three idle sessions: one with a lock, one with one ephemeral node, and one with two.
"""
import os
import signal
import subprocess
import sys
import termios

CLEAR = b'\033[H\033[J'
LOCKS, EPHEMERALS = 2, 3  # columns


class Top:
    def __init__(self, rows, columns):
        self.keyboard, self.terminal = os.openpty()
        self.resize(rows, columns)
        self.settings = termios.tcgetattr(self.terminal)
        self.process = subprocess.Popen(sys.argv[1:], stdin=self.terminal, stdout=self.terminal)
        self.unread = b''

    def resize(self, rows, columns):
        termios.tcsetwinsize(self.terminal, (rows, columns))

    def screen(self):
        """Returns the lines of the next screen, which is whole when the one after it begins."""
        while self.unread.count(CLEAR) < 2:
            self.unread += os.read(self.keyboard, 4096)
        before, screen, rest = self.unread.split(CLEAR, 2)
        assert before == b'', before
        self.unread = CLEAR + rest
        return screen.decode().splitlines()

    def screen_where(self, is_wanted):
        while not is_wanted(lines := self.screen()):
            pass
        print(*lines, sep='\n')
        return lines

    def sort(self, order):
        os.write(self.keyboard, order[0].encode())
        return self.screen_where(lambda lines: f'By {order}' in lines[0])

    def check_end(self):
        assert self.process.wait() == 0
        assert termios.tcgetattr(self.terminal) == self.settings


def column(lines, number):
    return [line.split()[number] for line in lines[2:]]


signal.alarm(60)
top = Top(24, 200)
lines = top.screen()
assert lines[0].startswith('3 sessions, 0 changes/s, ') and 'By total' in lines[0] and lines[0].endswith('q=end'), lines
assert lines[1].split() == 'CHANGES/S READS/S LOCKS EPHEMERALS NODES/S BYTES/S DIRECTORY CLIENT'.split(), lines
assert not termios.tcgetattr(top.terminal)[3] & (termios.ECHO | termios.ICANON)
assert column(top.sort('ephemerals'), EPHEMERALS) == ['2', '1', '0']
os.write(top.keyboard, b'?')  # An unknown key changes nothing.
assert column(top.sort('locks'), LOCKS) == ['1', '0', '0']

# Two lines for the head and one for the cursor leave room for one session.
top.resize(4, 200)
lines = top.screen_where(lambda lines: len(lines) < 5)
assert lines[0].startswith('3 sessions') and column(lines, LOCKS) == ['1']
os.write(top.keyboard, b'q')
top.check_end()

# Each line wraps once, and the busiest sessions must not scroll out of sight.
top = Top(9, 80)
lines = top.screen()
assert len(lines) == 4 and sum(len(line) // 80 + 1 for line in lines) < 9, lines
top.process.send_signal(signal.SIGINT)
top.check_end()
