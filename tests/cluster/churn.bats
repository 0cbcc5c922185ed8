#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The store keeps no tombstone for a row that never reached RocksDB. A wrong guess would bring a removed node back.
#
# bats file_tags=large

load ../lib/cluster

# Makes the same random changes in the mount and in a local directory.
churn()
{
    python3 -IS - "$RANDOM" "$T/a" "$T/model" <<'PYTHON'
import pathlib, random, sys
dice = random.Random(sys.argv[1])
for step in range(150):
    name, removes = str(dice.randrange(60)), dice.randrange(2)
    for path in (pathlib.Path(top, name) for top in sys.argv[2:]):
        path.write_text(f'{sys.argv[1]} {step}')
        if removes:
            path.unlink()
PYTHON
}

@test "files that come and go equal those of a local directory after flushes, kills and a full disk" {
    echo "SEED=${SEED:=$RANDOM}"
    RANDOM=$SEED
    write_configs 1
    on_small_disk 64 1
    start_replicas
    mount_tree a 1
    mkdir "$T/model"
    for trouble in stop kill full stop full kill; do
        churn
        [ $trouble != full ] || fill_folder "$T/disk1"
        if [ $trouble = kill ]; then
            kill_replica 1
        else
            end_process "${PIDS[1]}" # A stop flushes the store, if there is room.
        fi
        rm -f "$T/disk1/filler"
        revive 1
        sync "$T/a"
        diff -r "$T/model" "$T/a"
        diff <(ls "$T/model") <(ctl 1 ls / | sort)
    done
}
