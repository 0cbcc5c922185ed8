# SPDX-License-Identifier: Apache-2.0
"""Chooses the tick of `quorumctl once --per 1h`, without waiting for it and without a false clock."""
import os


def in_tick(start_s: int) -> dict:
    """Returns an environment whose time zone begins an hour at `start_s`, which must lie in the last hour."""
    return {**os.environ, 'TZ': f'XXX0:{start_s // 60 % 60}:{start_s % 60}'}
