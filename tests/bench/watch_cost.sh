#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# Counts what the deploy of one changed line costs each host. Part of `make bench`.
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash
PATH=$QUORUMFS_BIN:$PATH

start_ensemble 1
ctl 1 create --dir /config >/dev/null
wait_for 10 ctl 1 history --keep 1d /config
for shape in '1000 50 1000' '1000 400 1000' '200 10 100000' '4 1 5000000'; do
    read -r files directories size <<<"$shape"
    read -r trips bytes < <(python3 tests/bench/watch_cost.py "$T/1/sock" "$files" "$directories" "$size")
    echo "one changed line beside $files files of $size bytes in $directories directories: $trips round trips, $bytes bytes"
done
