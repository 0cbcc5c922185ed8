#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# Compares the agent's CPU time for templates with that for the same files without templates. Part of `make bench`.
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash
PATH=$QUORUMFS_BIN:$PATH

start_ensemble 1
ctl 1 create --dir /config >/dev/null
wait_for 10 ctl 1 history --keep 1d /config
python3 tests/bench/templates.py "$T/1/sock" "${FILES:-10000}" "${ROUNDS:-5}"
