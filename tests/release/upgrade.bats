#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The packages of this build replace those of the last release, by the steps of the manual; a stage of `make soak`.
# Machines 1 to 3 have a replica and a mount, and 4 has only a mount, with a key and a mirror, and a watch. All of them
# keep writing. Meanwhile a job holds a lock, and the last release's deploy of a template with a secret bakes. Machine 5 has a script
# with a mkdir lock. Before that, all machines try the new packages at the old feature level, and go back.
# Meanwhile a log stays open, locks are held, a job of `once` runs, an agent installs files, a service is registered, a leader
# has a floating address, and a queue has jobs. Machine 6 gets its packages while it is cut off, and its job is paused.
# A ZooKeeper client keeps one session through all of this.
#
# OLD_DEBS and NEW_DEBS name directories with existing packages.

load ../lib/cluster
load ../lib/packages
load ../lib/podman
load ../lib/machines

LAST_RELEASE=$(<"$BATS_TEST_DIRNAME/../last_release")
MACHINES=(1 2 3 4)

build_last_release()
{
    mkdir "$T/old"
    git -C "$BATS_TEST_DIRNAME/../.." archive "$LAST_RELEASE" | tar -C "$T/old" -x
    env -i PATH="$PATH" make -s -C "$T/old" PGO= deb
    OLD_DEBS=$T/old/build/deb
}

setup()
{
    ensemble_setup
    [ -n "${OLD_DEBS:-}" ] || build_last_release
    if [ -z "${NEW_DEBS:-}" ]; then
        build_packages
        NEW_DEBS=$DEBS
    fi
    DEBS=$OLD_DEBS start_machine_host
}

teardown()
{
    local i
    if [ -z "${BATS_TEST_COMPLETED:-}" ]; then
        for i in "${MACHINES[@]}"; do
            at "$i" sh -c 'tail /root/errors /root/said /root/*.errors; journalctl -n 30 -t quorumd -t quorumfs' || true
        done
    fi
    [ -z "${CONTAINER_HOST_PID:-}" ] || end_container_host
    ensemble_teardown
}

start_site()
{
    local i
    for i in 1 2 3; do
        new_machine "$i" --cap-add NET_ADMIN,NET_RAW
        on_disk "$i" <<SCRIPT
(umask 077; echo "the key of this test" >/etc/quorumfs/peer.key)
printf '%s\n' 'id = $i' 'listen = 0.0.0.0:2181' 'data = /var/lib/quorumfs' 'key_file = /etc/quorumfs/peer.key' \
    'plain = loopback' '[members]' '1 = 10.78.0.1:2888' '2 = 10.78.0.2:2888' '3 = 10.78.0.3:2888' >/etc/quorumfs/quorumd.conf
mkdir /mnt/q
echo 'unix:/run/quorumfs/quorumd.sock /mnt/q quorumfs _netdev,bg 0 0' >/etc/fstab
systemctl enable quorumd
SCRIPT
    done
    boot 1 2 3
    wait_for 120 at 1 quorumctl key ls
    add_host 4 mirror=/var/lib/quorumfs-mirror/q
    all_have_mounted
}

# add_host N OPTIONS
add_host()
{
    new_machine "$1" --cap-add NET_ADMIN,NET_RAW,SYS_PTRACE
    on_disk "$1" <<SCRIPT
(umask 077; echo '$(at 1 quorumctl key add "m$1")' >/etc/quorumfs/mount.key)
mkdir -p /mnt/q /etc/quorumfs/mounts
printf '%s\n' SERVERS=10.78.0.1,10.78.0.2,10.78.0.3 MOUNTPOINT=/mnt/q \
    OPTIONS=key=/etc/quorumfs/mount.key,$2 >/etc/quorumfs/mounts/q
systemctl enable quorumfs@q
SCRIPT
    boot "$1"
}

start_script()
{
    add_host 5 stop_jobs,session_timeout=60
    wait_for 120 at 5 mountpoint /mnt/q
    at 1 quorumctl create --dir --lifetime lock /locks
    at 5 systemd-run --unit script sh -c 'mkdir /mnt/q/locks/script && sleep 1000'
    wait_for 120 at 1 test -d /mnt/q/locks/script
}

# Its mount switches to the new program only when the lock has ended.
script_has_lasted()
{
    at 5 systemctl is-active script
    run ! at 1 mkdir /mnt/q/locks/script
    run ! runs_installed 5 quorumfs
    at 5 systemctl stop script
    wait_for 120 runs_installed 5 quorumfs
    at 5 setsid -w mkdir /mnt/q/locks/next
    at 1 mkdir /mnt/q/locks/script
}

start_watch()
{
    at 1 sh -ec 'mkdir -p /mnt/q/config/app /root/app; quorumctl history --keep 1d /config'
    at 4 sh -e <<'SCRIPT'
mkdir -p /etc/quorumfs/watches
printf '%s\n' 'mount = /mnt/q' 'path = /config/app' 'recursive = true' \
    'exec = cp -aT "$QUORUMFS_DIR" /root/app' >/etc/quorumfs/watches/app.conf
systemctl enable --now quorumfs-watch@app
SCRIPT
    at 3 sh -e <<'SCRIPT'
mkdir -p /etc/quorumfs/watches
printf '%s\n' 'path = /config/app' 'install = /etc/app' 'permissions = host' >/etc/quorumfs/watches/app.conf
systemctl enable --now quorumfs-watch@app
SCRIPT
}

start_lock_and_bake()
{
    at 1 mkdir /mnt/q/config/baked
    at 4 sh -e <<'SCRIPT'
printf '%s\n' 'mount = /mnt/q' 'path = /config/baked' 'install = /etc/baked' 'health = true' \
    'values = /etc/baked.values' >/etc/quorumfs/watches/baked.conf
(umask 077; echo 'secret = own' >/etc/baked.values)
systemctl enable --now quorumfs-watch@baked
quorumctl --mount /mnt/q rollout wait --hosts 1 -w 120 /config/baked
mkdir /root/baked
echo '{{ word }} {{ secret }}' >/root/baked/conf.qtmpl
echo 'word = new' >/root/secrets
systemd-run --unit job quorumctl --mount /mnt/q lock /held -- sleep 1000
systemd-run --unit bake sh -c 'quorumctl --mount /mnt/q deploy --bake 4m --secrets /root/secrets /root/baked /config/baked >/root/said 2>&1; echo $? >/root/baked.status'
SCRIPT
    wait_for 120 at 4 test -e /etc/baked/conf
}

lock_and_bake_have_lasted()
{
    wait_for 600 at 4 test -s /root/baked.status
    prints $'0\nnew own' at 4 cat /root/baked.status /etc/baked/conf
    at 4 systemctl is-active job
    at 4 systemctl restart quorumfs-watch@baked
    at 1 quorumctl rollout wait --hosts 1 -w 60 /config/baked
    at 4 sh -ec 'echo "word = secret" | quorumctl --mount /mnt/q deploy -w 60 --batch 1 --secrets - /root/baked /config/baked'
    prints 'secret own' at 4 cat /etc/baked/conf
}

a_deploy_arrives()
{
    wait_for 120 at 1 quorumctl rollout status --hosts 2 /config/app
    at 1 sh -ec 'date +%s%N >/root/app/conf; quorumctl deploy -w 60 /root/app /config/app'
    prints "$(at 1 cat /root/app/conf)" at 4 cat /root/app/conf
    prints "$output" at 3 cat /etc/app/conf
}

all_have_mounted()
{
    local i
    for i in "${MACHINES[@]}"; do
        wait_for 120 at "$i" mountpoint /mnt/q
        wait_for 120 at "$i" sync /mnt/q
    done
}

# Each round appends to a log that stays open, makes a file by a rename, and raises a common counter under a lock. The
# number of a finished round goes to /root/rounds. The first error ends the writer.
start_writer()
{
    at "$1" tee /root/writer >/dev/null <<'SCRIPT'
trap 'echo $? >/root/status' EXIT
mkdir "/mnt/q/$HOSTNAME"
cd "/mnt/q/$HOSTNAME"
exec 5>>log
for ((round = 1; ; round++)); do
    echo "$round" >&5
    sync log
    echo "$round" >new
    mv new "file$round"
    flock ../lock sh -ec 'read -r count <../counter; echo $((count + 1)) >../counter'
    echo "$round" >>/root/rounds
    [ ! -e /root/enough ] || break
    sleep 0.05 # a mount switches to a new program only while it holds no lock
done
SCRIPT
    at "$1" sh -c ': >/root/rounds; setsid -f bash -e /root/writer >/root/errors 2>&1 </dev/null'
}

rounds() { at "$1" cat /root/rounds | wc -l; }
has_rounds() { [ "$(rounds "$1")" -ge "$2" ]; }

all_go_on()
{
    local i
    for i in "${MACHINES[@]}"; do
        wait_for 120 has_rounds "$i" $(($(rounds "$i") + 10))
    done
    client_goes_on
    a_deploy_arrives
}

end_writer()
{
    at "$1" touch /root/enough
    wait_for 120 at "$1" test -s /root/status
    prints 0 at "$1" cat /root/status /root/errors
}

# runs_installed N PROGRAM: the process of this name runs the installed file, not one that has been replaced.
runs_installed()
{
    local pid
    pid=$(at "$1" pgrep -x "$2") && [[ $(at "$1" readlink "/proc/$pid/exe") == */"$2" ]]
}

# copy_packages N DIRECTORY
copy_packages()
{
    at "$1" sh -c 'rm -rf /root/debs; mkdir /root/debs'
    on_host cp "$2"/quorumfs{,-server}_*.deb "/mnt/$1/root/debs"
}

# unpack_packages N DIRECTORY: puts their programs into /root/unpacked/usr, as the manual does with an archive.
unpack_packages()
{
    copy_packages "$@"
    at "$1" find /root/debs -name '*.deb' -exec dpkg --extract {} /root/unpacked ';'
}

unpacked() { at "$1" env PATH=/root/unpacked/usr/bin:/root/unpacked/usr/sbin "${@:2}"; }

# install_packages N DIRECTORY
install_packages()
{
    copy_packages "$@"
    at "$1" sh -c 'DEBIAN_FRONTEND=noninteractive dpkg --force-unsafe-io --no-triggers -i /root/debs/*.deb'
}

install_new_packages()
{
    install_packages "$1" "$NEW_DEBS"
    wait_for 120 runs_installed "$1" quorumfs
}

restart_replica()
{
    at "$1" systemctl restart quorumd
    runs_installed "$1" quorumd
    wait_for 120 is_healthy "$1"
}

remote() { echo quorumctl --server 10.78.0.1,10.78.0.2,10.78.0.3 --key /etc/quorumfs/mount.key "$@"; }
queue() { at 4 sh /usr/share/doc/quorumfs/examples/work-queue.sh "$1" /mnt/q/queue "${@:2}"; }

# A new session or a new term would show in these.
registration_and_leader()
{
    at 1 sh -ec 'quorumctl --json stat /services/m4; quorumctl --json stat /services/10.78.0.2:80; quorumctl elect /leader'
}

# stand_for_address N [OPTION...]: the candidate runs a copy of the script that is installed now.
stand_for_address()
{
    at "$1" install /usr/share/doc/quorumfs/examples/floating-address.sh /usr/local/bin
    at "$1" systemd-run --collect --unit address quorumctl "${@:2}" elect /leader -- floating-address.sh 10.78.0.10/24 eth0
}

has_address() { [ -n "$(at "$1" ip -o address show to 10.78.0.10)" ]; }

start_client()
{
    at 1 quorumctl create --plain /zk
    at 1 quorumctl acl --set world:anyone:cdrwa /zk
    on_host cp "$BATS_TEST_DIRNAME/zookeeper_client.py" /mnt/1/root
    at 1 systemd-run --unit client --remain-after-exit -p StandardOutput=file:/root/counted -p StandardError=file:/root/client.errors \
        /usr/bin/python3 /root/zookeeper_client.py /root/client.stop
    wait_for 60 at 1 test -s /root/counted
}

counted() { at 1 tail -n 1 /root/counted; }
has_counted() { [ "$(counted)" -gt "$1" ]; }
client_goes_on() { wait_for 60 has_counted "$(counted)"; }

# has_succeeded N UNIT: for a unit with --remain-after-exit.
has_succeeded() { prints exited at "$1" systemctl show --value -p SubState "$2"; }

end_client()
{
    client_goes_on
    at 1 touch /root/client.stop
    wait_for 60 has_succeeded 1 client
    prints "$(counted)" at 2 quorumctl get /zk/counter
}

# start_job N NAME COMMAND...: the command runs a job that appends to /mnt/q/NAME.log until end_job.
start_job()
{
    # shellcheck disable=SC2016 # for the inner shell
    at "$1" tee /root/job >/dev/null <<<'i=0
until [ -e "/root/$1.stop" ]; do echo $((i += 1)) >>"/mnt/q/$1.log"; sleep 0.2; done # pace
echo $i >"/root/$1.lines"'
    at "$1" systemd-run --unit "$2" --remain-after-exit -p "StandardError=file:/root/$2.errors" "${@:3}" sh -e /root/job "$2"
    wait_for 60 at 1 test -s "/mnt/q/$2.log"
}

# end_job N NAME: the job has not been stopped, and another host has all its lines.
end_job()
{
    at "$1" touch "/root/$2.stop"
    wait_for 60 has_succeeded "$1" "$2"
    at "$1" sync /mnt/q
    at 1 sync /mnt/q
    at 1 cat "/mnt/q/$2.log" | cmp - <(seq "$(at "$1" cat "/root/$2.lines")")
}

# The log is on a mount of fstab, and always has unpublished lines.
open_log()
{
    # shellcheck disable=SC2016 # for the inner shell
    at 2 systemd-run --unit open-log -p StandardOutput=truncate:/mnt/q/open.log \
        sh -c 'i=0; until [ -e /root/close ]; do echo $((i += 1)) || exit; sleep 0.1; done; echo $i >/root/lines' # pace
}

# The mount switches to the new program only then.
close_log()
{
    run ! runs_installed 2 quorumfs
    at 2 touch /root/close
    wait_for 60 at 2 test -s /root/lines
    seq "$(at 2 cat /root/lines)" >"$T/lines"
    wait_for 60 has_open_log
    wait_for 120 runs_installed 2 quorumfs
}

has_open_log() { at 4 cat /mnt/q/open.log | cmp - "$T/lines"; }

start_services()
{
    at 1 mkdir /mnt/q/services
    at 4 systemd-run --unit listed sh -c "exec $(remote run --register /services/m4=10.78.0.4:80 -- sleep infinity)"
    at 4 systemd-run --unit holder sh -c "exec $(remote lock /kept -- sleep infinity)"
    at 2 sh -e <<'SCRIPT'
mkdir -p /etc/quorumfs/services
printf '%s\n' DIRECTORY=/services ADDRESS=10.78.0.2:80 HEALTH=true >/etc/quorumfs/services/app
systemctl start quorumfs-register@app
SCRIPT
    stand_for_address 4 --server 10.78.0.1,10.78.0.2,10.78.0.3 --key /etc/quorumfs/mount.key
    wait_for 60 has_address 4
    wait_for 60 registration_and_leader
    registration_and_leader >"$T/services"
    open_log
    start_job 2 old-flock flock /mnt/q/old.lock
    start_job 2 old-once quorumctl once --per 1d /mnt/q/old-once.runs --
    start_client
    queue put old
    DAY=$(date +%F)
    prints ran at 4 quorumctl once --per 1d /mnt/q/old.runs -- echo ran
}

# skips_today RECORD
skips_today()
{
    at 4 quorumctl once --check 2d "$1"
    run at 4 quorumctl once --per 1d "$1" -- echo ran
    [[ $status == 75 && -z $output ]] || [ "$(date +%F)" != "$DAY" ]
}

use_services_with_new_programs()
{
    stand_for_address 1
    wait_for 60 at 1 sh -c 'quorumctl locks /leader | grep m1'
    prints old queue work cat
    queue put new
    skips_today /mnt/q/old.runs
    prints ran at 4 quorumctl once --per 1d /mnt/q/new.runs -c 'echo ran'
    has_address 4
    at 1 systemctl stop address
    run -1 at 1 flock -n /mnt/q/old.lock true
    end_job 2 old-flock
    end_job 2 old-once
    skips_today /mnt/q/old-once.runs
    end_job 2 on-old-mount
    end_job 4 on-new-mount
    close_log
}

services_have_lasted()
{
    registration_and_leader | diff "$T/services" -
    has_address 4
    has_open_log
    run -122 at 1 quorumctl lock --nowait /kept -- true
    prints new queue work cat
    skips_today /mnt/q/old.runs
    skips_today /mnt/q/new.runs
}

mount_has_logged() { at "$1" journalctl -t quorumfs | grep "event=$2"; }

# The lease of this mount ends 45 s before its session. That is the time for the installation.
start_job_to_pause()
{
    add_host 6 session_timeout=180
    wait_for 120 at 6 mountpoint /mnt/q
    start_job 6 paused flock /mnt/q/paused.lock
}

install_beside_paused_job()
{
    at 6 ip route add blackhole 10.78.0.0/30
    wait_for 180 mount_has_logged 6 job_paused
    install_packages 6 "$NEW_DEBS"
    run -1 at 1 flock -n /mnt/q/paused.lock true
    run ! mount_has_logged 6 job_resumed
    at 6 ip route del blackhole 10.78.0.0/30
    wait_for 60 mount_has_logged 6 job_resumed
    run ! runs_installed 6 quorumfs
    end_job 6 paused
    wait_for 120 runs_installed 6 quorumfs
    shut_down 6
}

# prepare_way_back N: the checks of the manual.
prepare_way_back()
{
    unpack_packages "$1" "$OLD_DEBS"
    [ "$1" = 4 ] || prints 'configuration is good*' unpacked "$1" quorumd --config /etc/quorumfs/quorumd.conf --check
    [ "$1" != 3 ] || unpacked 3 quorumctl watch --file /etc/quorumfs/watches/app.conf --dry-run
}

# docs/using/upgrading.md
try_and_go_back()
{
    local i level version
    level=$(at 1 quorumctl --json status | jq .feature_level)
    version=$(at 1 quorumd --version)
    start_services
    start_job_to_pause
    a_deploy_arrives
    unpack_packages 1 "$NEW_DEBS"
    unpacked 1 quorumctl hosts --check-upgrade
    at 1 quorumctl snapshot save --with-keys /root/before.snapshot
    at 3 sed -i "1i feature_level = $level" /etc/quorumfs/quorumd.conf
    install_packages 2 "$NEW_DEBS"
    install_new_packages 1
    install_new_packages 3
    install_new_packages 4
    start_job 2 on-old-mount quorumctl once --per 1d /mnt/q/on-old-mount.runs --
    start_job 4 on-new-mount quorumctl once --per 1d /mnt/q/on-new-mount.runs --
    for i in 1 2 3; do
        restart_replica "$i"
        client_goes_on
    done
    install_beside_paused_job
    a_deploy_arrives
    at 3 systemctl restart quorumfs-watch@app
    at 4 systemctl restart quorumfs-watch@app
    a_deploy_arrives
    at 1 sh -ec 'cat >/mnt/q/large' <"$T/large"
    use_services_with_new_programs
    prints "$level" at 1 sh -c 'quorumctl --json status | jq .feature_level'

    prepare_way_back 4
    install_packages 4 "$OLD_DEBS"
    at 4 systemctl restart quorumfs@q quorumfs-watch@app
    at 3 sed -i /^feature_level/d /etc/quorumfs/quorumd.conf
    for i in 1 2 3; do
        prepare_way_back "$i"
        install_packages "$i" "$OLD_DEBS"
        # In a container, an unmount does not reach the replica's mount namespace. So the replica starts without the mount.
        at "$i" systemctl stop mnt-q.mount
        restart_replica "$i"
        at "$i" systemctl start mnt-q.mount
        prints "$version" at "$i" quorumd --version
        client_goes_on
    done
    at 3 systemctl restart quorumfs-watch@app
    all_have_mounted
    a_deploy_arrives
    at 4 cat /mnt/q/large | cmp - "$T/large"
    services_have_lasted
}

is_healthy() { at "$1" quorumctl --json status | jq -en 'input.health.state == "works"'; }
has_newest_level() { at "$1" quorumctl --json status | jq -en 'input | .feature_level == .feature_level_known'; }

# has_everything N: the mount of this machine shows each round of each writer exactly once, and the older file.
has_everything()
{
    local i total=0
    at "$1" sync /mnt/q
    for i in "${MACHINES[@]}"; do
        at "$i" cat /root/rounds >"$T/rounds"
        at "$1" cat "/mnt/q/m$i/log" | cmp - "$T/rounds"
        at "$1" sh -c "cat /mnt/q/m$i/file*" | sort -n | cmp - "$T/rounds"
        total=$((total + $(wc -l <"$T/rounds")))
    done
    prints "$total" at "$1" cat /mnt/q/counter
    at "$1" cat /mnt/q/large | cmp - "$T/large"
    echo "# machine $1 has all $total rounds" >&3
}

@test "new packages replace those of the last release while all hosts write, and nothing fails or is lost" {
    local i
    start_site
    start_watch
    head -c 5000000 /dev/urandom >"$T/large"
    try_and_go_back
    at 1 sh -ec 'echo 0 >/mnt/q/counter; touch /mnt/q/lock'
    start_script
    for i in "${MACHINES[@]}"; do
        start_writer "$i"
    done
    start_lock_and_bake
    all_go_on

    for i in "${MACHINES[@]}"; do
        install_new_packages "$i"
        all_go_on
    done
    install_packages 5 "$NEW_DEBS"
    for i in 1 2 3; do
        run ! runs_installed "$i" quorumd
        restart_replica "$i"
        all_go_on
    done
    for i in 1 2 3; do
        wait_for 60 has_newest_level "$i"
    done
    at 4 test ! -e /root/baked.status # The bake spans the whole upgrade.
    all_go_on
    at 3 systemctl restart quorumfs-watch@app
    at 4 systemctl restart quorumfs-watch@app
    all_go_on
    end_client

    for i in "${MACHINES[@]}"; do
        end_writer "$i"
    done
    lock_and_bake_have_lasted
    script_has_lasted
    registration_and_leader | diff "$T/services" -
    stand_for_address 1
    at 4 systemctl stop address
    wait_for 60 has_address 1
    run ! has_address 4
    skips_today /mnt/q/old.runs
    for i in "${MACHINES[@]}"; do
        has_everything "$i"
        at "$i" journalctl -t quorumd -t quorumfs >"$T/journal"
        grep -q event=mounted "$T/journal"
        run ! grep -E 'level=error|event=lost_write' "$T/journal"
    done

    cut_power "${MACHINES[@]}"
    boot "${MACHINES[@]}"
    all_have_mounted
    for i in "${MACHINES[@]}"; do
        has_everything "$i"
    done
}
