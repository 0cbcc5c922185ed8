#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# `tests/bench/pauses.sh` measures the longest read of an unchanged file, without and with the name cache. It needs root.
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash

start_ensemble 3
mount_tree a
OPTIONS='-o no_name_cache' mount_tree plain
OPTIONS='-o name_cache' mount_tree cached
python3 -S tests/bench/pauses.py "$T" "${MOUNT_PIDS[plain]} ${MOUNT_PIDS[cached]}" "${PIDS[*]}" "${PIDS[$(leader)]}"
