#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# Implements `make bench`: measures three replicas and a mount on this machine. Each figure is printed beside a
# competitor's figure or a lower bound from the same run. For docs/performance.md.
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash

# Measures one fdatasync of 4 KiB, which limits the rate of single writes.
sync_us()
{
    python3 - "$T" <<'PYTHON'
import os, sys, time
fd = os.open(sys.argv[1] + '/sync', os.O_WRONLY | os.O_CREAT)
os.write(fd, b'\0' * 4096 * 600)
os.fdatasync(fd)
begin = time.time()
for i in range(500):
    os.pwrite(fd, b'x' * 4096, 4096 * i)
    os.fdatasync(fd)
print(round((time.time() - begin) / 500 * 1e6, 1))
PYTHON
}

echo "$(nproc) processors ($(sed -n 's/^model name.*: //p' /proc/cpuinfo | head -n 1)), Linux $(uname -r)"
start_ensemble 3
limit=$(sync_us)
echo "one fdatasync of 4 KiB on this disk: $limit us"
echo
echo "native protocol, three replicas, nodes of 100 bytes"
printf '%-8s %12s %12s %12s %12s\n' what "in flight" "per second" "p50 us" "p99 us"
for what in set get create; do
    nodes=1000
    [ $what = create ] && nodes=20000
    for outstanding in 1 64 256; do
        line=$(native $what --server "$(servers 1)" \
            --outstanding $outstanding --seconds 3 --folder "/$what-$outstanding" \
            --nodes "$nodes" | tail -n 1)
        printf '%-8s %12s %12s %12s %12s\n' "$what" "$outstanding" "$(value ops_per_s <<<"$line")" \
            "$(value p50_us <<<"$line")" "$(value p99_us <<<"$line")"
        if [ $what$outstanding = set1 ]; then
            one=$(value p50_us <<<"$line")
        fi
    done
done
echo "one set at a time is $(ratio "$one" "$limit") times an fdatasync"
echo

echo
start_over
for script in jobs.sh mount.sh inotify.sh failover.sh catchup.sh zookeeper.sh sweep.sh encrypted.sh \
    mounts.sh mirror.sh follow.sh logs.sh fair.sh; do
    tests/bench/$script
    echo
done
tests/bench/jobs.sh idle
tests/bench/jobs.sh aged
tests/bench/history.sh writes
tests/bench/history.sh versions
for script in stop_jobs.sh once.sh services.sh overlaps.sh rollout.sh agents.sh watch_cost.sh templates.sh growth.sh move.sh gap.sh snapshot.sh herd.sh; do
    echo
    tests/bench/$script
done
