#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# Measures the CPU time of `work-queue.sh serve` for each job, beside the same script on a local disk; the log entries of idle
# workers, beside the same script without getfattr, which tries the lock of each running job; and the time from
# the failure of a registered service to the proxy's new list, beside the time that its two probes take.
#
# Defaults: BACKLOGS='500 5000', WORKERS='5 50', ROUNDS=5.
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash

write_configs 3
T=$T PATH=$QUORUMFS_BIN:$PWD/packaging/examples:$PWD/packaging/watches:$PATH PYTHONPATH=tests/promises:tests/lib \
    python3 -Bu tests/bench/services.py
