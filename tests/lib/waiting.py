# SPDX-License-Identifier: Apache-2.0
"""Waits for a condition. A group of tests with another limit or interval binds its own with functools.partial."""
import os
import time

PATIENCE = 20 * int(os.environ.get('SLOWNESS', 1))  # seconds


def wait_until(condition, what=None, *, seconds=PATIENCE, interval=None):
    """Calls `condition` until it is true, and fails after `seconds`. Without an `interval` in seconds, the sleeps between
    the calls grow from 1 ms to 50 ms."""
    end, growing = time.monotonic() + seconds, 0.001
    while not condition():
        assert time.monotonic() < end, f'timed out after {seconds} s waiting until {what or condition}'
        time.sleep(interval or growing)  # poll
        growing = min(growing * 1.2, 0.05)
