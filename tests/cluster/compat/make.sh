#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# Implements `make compat-folder`, as root: writes levelN.tar.xz, two snapshots and levelN.listing.xz for the feature level of this
# build (compat.bats). The replica restarts once and is killed at the end, so that some nodes are in its store and
# others only in its log. When a release stores something new, add an example of it here.
set -euo pipefail
umask 022
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/lib/ensemble.bash
. tests/lib/ensemble.bash
# shellcheck source=tests/lib/compat.bash
. tests/lib/compat.bash
# shellcheck source=tests/lib/cut.bash
. tests/lib/cut.bash

# bytes COUNT: prints bytes that compress well, but differ from chunk to chunk.
bytes() { python3 -c "print(''.join(f'{n:04999}\n' for n in range($1 // 5000)), end='')"; }

make_files()
(
    cd "$T/a"
    mkdir -p etc/app linked 'name with space' acl quota jobs locks
    setfattr -n user.znode.lifetime -v lock locks
    setsid -w flock locks/flock true
    setfattr -n user.znode.lifetime -v job jobs
    echo v1 >etc/app/conf
    chown 1000:100 etc/app/conf
    chmod 640 etc/app/conf
    setfattr -n user.note -v kept etc/app/conf
    setfattr -n trusted.mark -v 1 etc/app/conf
    echo text >'name with space/ümlaut'
    touch -d '1999-12-31 23:59:59.123456789 UTC' empty
    ctl 1 create "/$(printf 'l%.0s' {1..300})" '' >/dev/null
    bytes 1000000 >large1
    bytes 5000000 >large5
    chmod 4755 large1
    cp large5 copied5
    ln -s etc/app/conf link
    mkfifo pipe
    mknod device c 1 3
    echo one >linked/one
    ln linked/one linked/two
    ln linked/one etc/three
    setfacl -m u:1000:rwx,d:g:100:rw acl
    echo x >acl/heir
)

make_nodes()
{
    ctl 1 quota --nodes 100 --bytes 1000000 /quota
    ctl 1 create --plain /zk 'data and children'
    ctl 1 create --plain --sequential /zk/s-
    ctl 1 create --plain /zk/private x
    ctl 1 acl --set ip:10.0.0.0/8:cdrwa /zk/private
    ctl 1 create --container /container
    ctl 1 create --ttl 10000d /container/ttl x
    ctl 1 key add web1 --path /etc --read-only
    ctl 1 create --dir /past
    ctl 1 history --keep 3650d /past
}

# Leaves the sessions of a move that has finished, of which one has a myid above 127, with their nodes and zxids.
move_sessions()
{
    python3 tests/lib/zk_files.py "$T/zookeeper" 0x300000020 0x100000012340000=600000 0xff00000012340000=600000 \
        /moved /moved/one=0x100000012340000 /moved/high=0xff00000012340000
    ctl 1 import --stale --files "$T/zookeeper" /
}

# leave_open NAME: leaves a file of which a timed publish has stored a part.
leave_open()
{
    # shellcheck disable=SC2016 # for the inner shell
    in_background sh -c 'exec >"$0"; echo part; exec sleep 1000' "$T/timed/$1"
    wait_for 20 grep part "$T/a/$1"
}

# deploy TEXT: deploys a directory to the watch of web1.
deploy()
{
    mkdir -p "$T/service"
    echo "$1" >"$T/service/conf"
    ln -sf conf "$T/service/link"
    ctl 1 deploy --no-hosts --wait 60 --message "deploy $1" "$T/service" /past/service
}

# Leaves a deploy that waits for a hung host to take its rollback, and forgets another host.
begin_rollback()
{
    local program=("$QUORUMFS_BIN/quorumctl" --server "$(servers)") pid
    ctl 1 create --dir /returning
    ctl 1 history --keep 3650d /returning
    ctl 1 create /returning/conf v1
    in_background "${program[@]}" watch --name retired --exec true /returning/conf
    pid=$!
    wait_for 20 ctl 1 rollout status /returning
    end_process "$pid"
    ctl 1 rollout forget retired /returning
    # shellcheck disable=SC2016 # for the agent's shell
    in_background "${program[@]}" watch --name hung --exec 'grep v1 "$QUORUMFS_FILE" || exec tail --pid=$PPID -f /dev/null' /returning/conf
    wait_for 20 ctl 1 rollout status /returning
    echo v2 >"$T/conf"
    in_background "${program[@]}" deploy --wait 1h "$T/conf" /returning/conf
    pid=$!
    wait_for 30 rollout_shows /returning '.hosts[0].reason != null'
    kill -INT "$pid"
    wait_for 20 rollout_shows /returning '.paths[0].pin.zxid > .paths[0].zxid'
}

# Leaves secrets, one with escapes, and an agent that has reported the name of its own value.
deploy_secrets()
{
    mkdir "$T/templates"
    echo '{{ password }} {{ address }}' >"$T/templates/conf.qtmpl"
    echo 'address = own' | install -m 600 /dev/stdin "$T/values"
    ctl 1 create --dir /secret
    ctl 1 history --keep 3650d /secret
    printf '%s\n' "server = $(servers)" 'path = /secret' "install = $T/installed" "state = $T/state" 'name = keeper' \
        "values = $T/values" >"$T/keeper.conf"
    in_background "$QUORUMFS_BIN/quorumctl" watch --file "$T/keeper.conf"
    wait_for 20 ctl 1 rollout status --hosts 1 /secret
    printf '%s\n' '{"password": "sesame", "escaped": "a\r\u0001"}' | ctl 1 deploy --wait 60 --secrets - "$T/templates" /secret
}

# Leaves an agent that has reported the step at which it failed.
refuse_change()
{
    ctl 1 create --dir /refused
    ctl 1 history --keep 3650d /refused
    ctl 1 create /refused/conf v1
    in_background "$QUORUMFS_BIN/quorumctl" --server "$(servers)" watch --name strict --check false --exec true /refused/conf
    wait_for 20 rollout_shows /refused '.hosts[0].failed_step == "check"'
}

# Leaves the pin of a deploy with batches, which holds one host at its change, and the cause of its stop.
stop_batches()
{
    local name
    ctl 1 history --create --keep 3650d /batches
    ctl 1 create /batches/conf v1
    for name in moved stays; do
        in_background "$QUORUMFS_BIN/quorumctl" --server "$(servers)" watch --name $name --exec true \
            --check "[ $name = moved ] || grep v1 \"\$QUORUMFS_FILE\"" /batches/conf
    done
    wait_for 20 ctl 1 rollout status --hosts 2 /batches
    echo v2 >"$T/conf"
    ctl 1 deploy --batch 1 --canary moved --message second "$T/conf" /batches/conf || [ $? = 3 ]
}

# expire_session NAME: leaves the answers of an expired session in the tree, and its id and password in /kept/NAME.session.
expire_session()
{
    touch "$T/a/kept/$1"
    first_try "/kept/$1" >"$T/session"
    tail -n 1 "$T/session" >"$T/a/kept/$1.session"
    wait_for 30 grep "event=session_expired session=$(cut -d ' ' -f 1 "$T/a/kept/$1.session") " "$T/1/log"
}

# Leaves a directory that exceeds its quota, a file that has inherited an ACL, and a private file.
make_limited_files()
{
    ctl 1 create --dir /exceeded
    ctl 1 quota --bytes 1000 /exceeded
    {
        printf '%0800d' 0
        ctl 1 create /exceeded/first "$(printf '%0800d' 0)" >/dev/null
    } >"$T/a/exceeded/accepted"
    ctl 1 create --dir /application
    ctl 1 acl --set ip:127.0.0.0/8:cdrwa /application
    echo inherited | install -m 600 /dev/stdin "$T/a/application/file"
    echo private | install -m 600 /dev/stdin "$T/a/private"
}

# Leaves the report of an agent whose user may only read.
watch_as_bystander()
{
    chmod 755 "$T"
    ctl 1 history --create --keep 3650d /read
    ctl 1 create /read/conf v1
    in_background setpriv --reuid 1500 --regid 1500 --clear-groups "$QUORUMFS_BIN/quorumctl" --server "$(servers)" \
        watch --name reader --exec true /read/conf
    wait_for 20 ctl 1 rollout status --hosts 1 /read
}

# lapse_session NAME: leaves the lapsed session of a host whose mount has died, with its locks on /lapsed/NAME.
lapse_session()
{
    local processes
    OPTIONS="-o session_timeout=5,name=$1" mount_tree "$1" 1
    mkdir -p "$T/$1/lapsed"
    hold "$T/$1/lapsed/$1"
    mapfile -t processes < <(pgrep -P "${HOLDERS[$1]}")
    kill -KILL "${HOLDERS[$1]}" "${processes[@]}"
    wait_for 30 locks_are "/lapsed/$1" lapsed
}

# Leaves a file of O_EXCL that a lock has made persistent, and a path above PATH_MAX.
make_kept_files()
{
    # shellcheck disable=SC2016 # for the inner shell
    setsid -w sh -Cec 'exec 3>"$0"; flock 3' "$T/a/locks/kept"
    ctl 1 create --parents "$(deep_path)" deep
}

# rollout_shows PATH FILTER
rollout_shows() { { ctl 1 --json rollout status "$1" || true; } | jq -en "input | $2"; }

change_files()
(
    cd "$T/a"
    echo v2 >etc/app/new
    mv etc/app/new etc/app/renamed
    echo appended >>etc/app/conf
    sed -i s/text/edited/ 'name with space/ümlaut'
    echo changed | dd of=large5 bs=1 seek=3000000 conv=notrunc status=none
    bytes 2000000 >past/big
    echo small >past/big
    echo gone >past/gone
    rm past/gone
)

ensemble_setup
trap ensemble_teardown EXIT
start_ensemble 1
level=$(ctl 1 --json status | jq .feature_level_known)
name=tests/cluster/compat/level$level
if [ -e "$name.tar.xz" ]; then
    echo "make.sh: $name.tar.xz exists; remove it first, but only if its level has not been released" >&2
    exit 1
fi
move_sessions >/dev/null
mount_tree a 1
OPTIONS='-o publish_after=1' mount_tree timed 1
leave_open open-in-store
make_files
make_nodes >/dev/null
mkdir "$T/a/kept"
expire_session in-store
lapse_session in-store
deploy v1 >/dev/null
ctl 1 verify >/dev/null
stop_replica 1
start_replicas

in_background "$QUORUMFS_BIN/quorumctl" --server "$(servers)" watch --name web1 -r --exec true --health true /past/service
wait_for 20 ctl 1 rollout status --hosts 1 /past/service
deploy v2 >/dev/null
ctl 1 rollout only 'web1,db?' /past >/dev/null
deploy_secrets >/dev/null
refuse_change >/dev/null
stop_batches >/dev/null
ctl 1 once /nightly.runs -- true
begin_rollback >/dev/null
change_files
leave_open open-in-log
make_limited_files >/dev/null
watch_as_bystander >/dev/null
make_kept_files >/dev/null
expire_session in-log
lapse_session in-log
sync "$T/a"
dump_tree extended >"$T/listing"
ctl 1 snapshot save --with-keys - >"$name.snapshot"
ctl 1 snapshot save - >"$name-no-keys.snapshot"
kill_replica 1

xz -9e <"$T/listing" >"$name.listing.xz"
tar -C "$T/1" -c --sparse data | xz -9e >"$name.tar.xz"
BATS_TEST_COMPLETED=1
echo "Wrote $name.tar.xz with its snapshots and its listing. Add a test to tests/cluster/compat.bats."
