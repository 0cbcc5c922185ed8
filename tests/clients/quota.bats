# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Quotas that ZooKeeper clients set also count and refuse the changes of mounts. The counts are files, and every replica
# has them. differential.bats and zkcli.bats compare the clients' view with Apache ZooKeeper.

load ../lib/clients

STATS=zookeeper/quota/q/zookeeper_stats

setup()
{
    ensemble_setup
    ENFORCE_QUOTA=true
    start_servers 3
    mount_tree a 1
    mount_tree b 2
    A=$T/a
    B=$T/b
}

has_counts() { [ "$(ctl "$1" get "/$STATS")" = "$2" ]; }

# counts TEXT: checks that all replicas and both mounts report the quota counts TEXT.
counts()
{
    local i
    for i in 1 2 3; do
        wait_for 10 has_counts "$i" "$1"
    done
    sync "$A" "$B"
    [ "$(<"$A/$STATS") $(<"$B/$STATS") $(stat -c %s "$B/$STATS")" = "$1 $1 ${#1}" ]
}

# fails TEXT COMMAND...: checks that the command fails and prints TEXT.
fails()
{
    run ! env LC_ALL=C "${@:2}"
    says "$1"
}

@test "changes through mounts are counted on every replica, also after restarts" {
    local i
    mkdir "$A/q"
    zkcli "$SERVERS" setquota -n 100 /q
    counts count=1,bytes=0
    printf 12345 >"$A/q/f"
    mkdir "$B/q/d"
    counts count=3,bytes=5
    printf 678 >>"$B/q/f"
    ln -s to "$A/q/l"
    counts count=4,bytes=10
    ctl 3 run --register /q/d/e -- true
    counts count=4,bytes=10 # the registered node was removed with its session
    rm "$B/q/l"
    # A change of the counts fires no ZooKeeper watch, but does fire an inotify watch.
    in_background inotifywait -t 20 -e modify "$B/$STATS" >"$T/modified" 2>"$T/watching"
    i=$!
    wait_for 10 grep -q established "$T/watching"
    : >"$A/q/g"
    wait "$i"
    grep -q MODIFY "$T/modified"
    # A file can be renamed out of a quota. A directory cannot, so mv(1) copies it.
    mkdir "$A/p"
    mv "$A/q/f" "$A/p/f"
    counts count=3,bytes=0
    printf x >"$B/q/d/x"
    fails "Invalid cross-device link" "$PYTHON" -c 'import os, sys; os.rename(*sys.argv[1:])' "$B/q/d" "$B/p/d"
    mv "$B/q/d" "$B/p/d"
    sync "$A"
    [ "$(cat "$A/p/d/x")" = x ]
    counts count=2,bytes=0
    mv "$A/p/d" "$A/q/d"
    counts count=4,bytes=1
    end_replicas
    start_replicas
    counts count=4,bytes=1
    rm -r "$A/q/d"
    counts count=2,bytes=0
    rm -r "$A/q"
    counts count=0,bytes=0
    mkdir "$B/q"
    counts count=1,bytes=0
    zkcli "$SERVERS" delquota /q
    sync "$A"
    [ -z "$(ls -A "$A/zookeeper/quota")" ]
}

@test "hard limits refuse writes of mounts, and the leader logs exceeded soft limits" {
    mkdir -m 777 "$A/q"
    zkcli "$SERVERS" setquota -N 3 /q
    zkcli "$SERVERS" setquota -B 8 /q
    printf 12345 >"$A/q/f"
    : >"$B/q/g"
    fails "Disk quota exceeded" touch "$B/q/h"
    fails "Disk quota exceeded" dd if=/dev/zero of="$A/q/f" bs=9 count=1 conv=notrunc,fsync status=none
    : >"$A/out"
    fails "Disk quota exceeded" "$PYTHON" -c 'import os, sys; os.rename(*sys.argv[1:])' "$A/out" "$A/q/out"
    counts count=3,bytes=5
    run zkcli "$SERVERS" create /q/h x
    says "Quota has exceeded : /q/h"
    zkcli "$SERVERS" setquota -n 2 /q
    zkcli "$SERVERS" delquota -N /q
    grep -h 'event=quota_exceeded' "$T"/*/log | grep 'limits=/zookeeper/quota/q/zookeeper_limits' |
        grep 'what=nodes kind=hard max=3 wanted=4'
    : >"$B/q/h"
    wait_for 10 grep -q 'event=quota_exceeded .*what=nodes kind=soft max=2 wanted=4' "$T"/*/log
    [ "$(cat "$T"/*/log | grep -c role=leader)" -gt 1 ] || [ "$(grep -l 'event=quota_exceeded' "$T"/*/log)" = "$T/$(leader)/log" ]
}
