# SPDX-License-Identifier: Apache-2.0
#
# Helpers for the Python tests in this folder.
import functools
import os
import sys
import threading

sys.path.append(os.path.join(os.path.dirname(__file__), '..', 'lib'))
import waiting  # noqa: E402

WAIT_S = 15
wait_until = functools.partial(waiting.wait_until, seconds=WAIT_S, interval=0.01)


def kazoo(hosts, auth=None, timeout=10, **options):
    """Returns a connected kazoo client, authenticated as `auth` (USER:PASSWORD)."""
    from kazoo.client import KazooClient  # the import is slow, and many tests need no kazoo
    client = KazooClient(hosts, timeout, auth_data=[('digest', auth)] if auth else None, **options)
    client.start(60)
    return client


def refused(error, call, *arguments, **options):
    """Fails unless the call raises this error."""
    try:
        call(*arguments, **options)
    except error:
        return
    raise AssertionError(f'{call.__name__}{arguments} did not raise {error.__name__}'[:300])


def in_parallel(*functions):
    """Runs each function in a thread, and returns their results. Fails if one of them has raised an exception."""
    results = {}
    threads = [threading.Thread(target=lambda f=f: results.update({f: f()})) for f in functions]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(results) == len(functions), 'a thread has failed'
    return [results[f] for f in functions]


def memory_of(pid):
    """Returns the resident bytes of a process."""
    with open(f'/proc/{pid}/status', encoding='ascii') as status:
        return next(int(line.split()[1]) << 10 for line in status if line.startswith('VmRSS'))
