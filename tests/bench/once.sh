#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# Measures one tick of `quorumctl once` with a full record: the log entries, and the CPU time of the callers and of three
# replicas. All callers start together. `quorumctl lock` with the same callers is the comparison.
#
# Defaults: CALLERS='20 200', ROUNDS=5.
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash

start_ensemble 3
PYTHONPATH=tests/lib python3 -Bu tests/bench/once.py "$(servers)" "${PIDS[@]}"
