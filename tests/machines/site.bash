# shellcheck shell=bash disable=SC2016,SC2034,SC2154 # commands for other shells, variables of the libraries
# SPDX-License-Identifier: Apache-2.0
#
# The four hosts of the first hour, as emulated machines: `load site`. setup_file installs them once, and saves them. Each scene
# begins with copies of those that it needs, so it depends on no other scene.

load ../lib/first_hour
load vm

export SLOWNESS=5 # for wait_for

SYSTEMS=(quorumfs NFS)
declare -gA MOUNT=([quorumfs]=/mnt/q [NFS]=/mnt/nfs) AT_SERVER=([quorumfs]=/mnt/q [NFS]=/srv/nfs)

type_at() { at "${NAMES[$1]}" "$2"; }

# note TEXT: prints a figure, also if the scene passes.
note() { echo "# $*" >&3; }

# ---- the first hour ----

# Step 1 runs on this machine, which stands for the reader's own.
install_archive()
(
    mkdir -p "$VMS/clone/build/static/dist"
    cp "$ARCHIVE" "$VMS/clone/build/static/dist"
    cd "$VMS/clone" || exit
    # shellcheck disable=SC2317 # the page calls it
    ssh() { ssh_to "192.0.2.${NUMBER[${1#root@}]}" "${@:2}"; }
    eval "$(route 1 | cut -d ' ' -f 2-)"
)

walk_the_first_hour()
{
    local machine
    for machine in "${NAMES[@]:1}"; do new_disk "$machine" raw "$IMAGE/disk"; done
    boot "${NAMES[@]:1}"
    at web1 'systemctl enable --now nginx'
    install_archive
    start_the_replicas
    walk 345678
    await prints hello page 8081/
    await at host2 'grep " ok  *host[123]$" /mnt/q/cron/job.runs'
    # The scenes need no cron job, but a web1 that writes.
    for machine in host1 host2 host3; do at "$machine" 'rm /etc/cron.d/job'; done
    guide 1 key-widen
    guide 1 key-widen-finish
    for machine in "${NAMES[@]:1}"; do
        prints "${KERNEL[$machine]}.*" at "$machine" 'sync; echo "$(uname -r), $(quorumctl --version | sed 1q)"'
        note "$machine: Linux $output"
    done
}

setup_file()
{
    T=$BATS_FILE_TMPDIR VMS=$BATS_FILE_TMPDIR
    SITE=$(realpath -m "${SITE:-$BATS_FILE_TMPDIR/site}")
    make_network
    [ ! -e "$SITE/web1.disk" ] || return 0
    walk_the_first_hour
    mkdir -p "$SITE"
    save "$SITE" "${NAMES[@]:1}"
    note "the first hour took $SECONDS s"
}

# ---- a scene ----

setup() { VMS=$BATS_TEST_TMPDIR; }

teardown()
{
    local machine
    for machine in $(machines_that_are_on); do
        if [ -z "${BATS_TEST_COMPLETED:-}" ]; then
            echo "---- $machine"
            tail -n 15 "$VMS/$machine".{console,log}
            thaw "$machine"
            # A slow machine logs so many stalls that they would hide the cause.
            PATIENCE=60 at "$machine" 'journalctl --quiet --no-pager --lines 1000 | grep -v event=stalled | tail -n 30' || true
        fi
        cut_power "$machine"
        reconnect "$machine"
    done
    rm -f "$VMS"/*.disk
}

# begin MACHINE...: the other machines are off. The programs of guest/ are on the PATH, and each mount takes writes.
begin()
{
    local machine
    restore "$SITE" "$@"
    for machine; do tar c -C "$BATS_TEST_DIRNAME/guest" . | at "$machine" 'tar x --no-overwrite-dir -C /usr/local/bin; sync -f /'; done
    for machine; do await at "$machine" 'touch /mnt/q/cron'; done
}

# start MACHINE UNIT TEXT: runs the text as a service whose unit does not name any mount.
start() { at "$1" "systemd-run --quiet --unit $2 --property After=network.target bash -c ${3@Q}"; }

# log_of MACHINE: prints the whole lines that its programs have written to /dev/ttyS1.
log_of() { sed -n 's/\r$//p' "$VMS/$1.log"; }
has_said() { log_of "$1" | grep -x "$2"; }

# page PORT/PATH: asks web1's nginx.
page() { curl --noproxy '*' --fail --silent --show-error --max-time 20 "http://192.0.2.${NUMBER[web1]}:$1"; }

# mount_nfs MACHINE...: they get host1's /srv/nfs at /mnt/nfs, with the default options, also after a boot.
mount_nfs()
{
    local machine
    at host1 'mkdir /srv/nfs; echo "/srv/nfs 192.0.2.0/24(rw,sync,no_subtree_check,no_root_squash)" >>/etc/exports
        systemctl enable --no-reload nfs-server; systemctl start nfs-server; sync -f /'
    for machine; do
        at "$machine" 'mkdir /mnt/nfs; echo "host1:/srv/nfs /mnt/nfs nfs4 defaults 0 0" >>/etc/fstab; systemctl daemon-reload
            systemctl start mnt-nfs.mount; touch /mnt/nfs/mounted; grep -q "/mnt/nfs .*vers=4.2" /proc/mounts; sync -f /'
    done
}

# stored quorumfs|NFS FILE: prints the file as host1 has it, which is not the writer's host.
stored()
{
    case $1 in
    quorumfs) at host1 "sync -d /mnt/q; cat /mnt/q/$2" ;;
    NFS) at host1 "cat /srv/nfs/$2" ;;
    esac
}

# start_docker MACHINE: also at each boot. Its image `busybox` has the programs of guest/.
start_docker()
{
    at "$1" 'systemctl enable --now docker
        mkdir -p image/bin; cp /bin/busybox /usr/local/bin/*.sh image/bin; ln -s busybox image/bin/sh
        tar c -C image . | docker import - busybox'
}

# start_container MACHINE NAME DIRECTORY: it runs saver.sh, and gets the directory by a plain bind.
start_container()
{
    at "$1" "docker run --detach --restart always --stop-timeout 60 --network none --security-opt apparmor=unconfined \
        --device /dev/ttyS1 --volume $3:/data busybox saver.sh $2 /data 25"
    await has_said "$1" "$2 runs"
}
