#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# quorumd --check, run by root on a file in /etc/quorumfs, finds what would work for root but not for the service.
#
# shellcheck disable=SC2016 # the inner shell expands these

load ../lib/cluster

SERVICE_UID=64123

# $ROOT holds the files that the packages install, and a disk at /srv. The configuration is good.
setup()
{
    ensemble_setup
    needs_network
    umask 022
    ROOT=$T/root UNIT=systemd/system/quorumd.service
    mkdir -p "$ROOT"/{etc/quorumfs,"usr/lib/$UNIT.d",var/lib,run/{quorumfs,user/0},srv/data} "$T/changes"
    touch "$ROOT/usr/lib/$UNIT"{,.d/user.conf}
    printf '%s\n' root:x:0:0::/:/bin/sh "quorumfs:x:$SERVICE_UID:$SERVICE_UID::/:/bin/false" >"$ROOT/etc/passwd"
    printf '%s\n' root:x:0: "quorumfs:x:$SERVICE_UID:" certificates:x:64124:quorumfs >"$ROOT/etc/group"
    (umask 077 && echo "the key of this test, $RANDOM" | tee "$ROOT/srv/key" >"$ROOT/etc/quorumfs/key")
    printf '%s\n' 'id = 1' 'data = /srv/data' 'socket = /run/quorumfs/sock' 'key_file = /etc/quorumfs/key' \
        'listen = none' 'http = none' '[members]' '1 = 127.0.0.1:2888' >"$T/good"
}

# check [LINE [FILE]]: checks the good configuration with this line, saved as FILE, on a host that has the files of $ROOT.
check()
{
    local file=${2:-/etc/quorumfs/quorumd.conf}
    { echo "${1:-}" && grep -v "^${1%% *} " "$T/good"; } >"$ROOT$file"
    unshare --mount --net sh -ec '
        ip link set lo up
        mount -n -t tmpfs none "$0/changes"
        for folder in etc usr var/lib; do
            mkdir -p "$0/changes/$folder/upper" "$0/changes/$folder/work"
            mount -n -t overlay none "/$folder" \
                -o "lowerdir=$0/root/$folder:/$folder,upperdir=$0/changes/$folder/upper,workdir=$0/changes/$folder/work"
        done
        mount -n --bind "$0/root/srv" /srv
        mount -n --bind "$0/root/run" /run
        cd /etc
        exec quorumd --check --config "$1"' "$T" "${file#/etc/}"
}

accepts() { prints 'configuration is good' check "$@"; }

# finds LINE MESSAGE
finds() { refuses 1 "quorumd: $2" check "$1"; }

@test "--check accepts root's files if the service takes them over at its start" {
    accepts
    accepts 'data = /var/lib/quorumfs'
    accepts 'socket = /srv/data/sock'
}

@test "--check names the directories and ports that the unit denies to the service" {
    local hidden='the service cannot see /run/user: choose another directory'
    finds 'data = /run/user/0' "data = /run/user/0: $hidden"
    ln -s /run/user/0 "$ROOT/srv/to-hidden"
    finds 'data = /srv/to-hidden' "data = /srv/to-hidden: $hidden"
    ln -s /srv/data "$ROOT/run/user/0/to-visible"
    finds 'data = /run/user/0/to-visible' "data = /run/user/0/to-visible: $hidden"
    finds 'data = /usr/data' 'data = /usr/data: the service cannot write below /usr: choose another directory'
    finds 'socket = /etc/sock' 'socket = /etc/sock: the service cannot write below /etc: choose another directory'
    finds 'http = 127.0.0.1:1023' 'http: the service may not listen on port 1023: choose port 1024 or higher'
    accepts 'http = 127.0.0.1:1024'
    mkdir "$ROOT/run/users"
    accepts 'data = /run/users'
}

@test "--check names the files that the service's user cannot use, and its remedies work" {
    local user="the service's user quorumfs" chown='Permission denied; change its owner or mode, or those of the directories above it'
    finds 'data = /srv/new' \
        "data: $user cannot write in /srv: Permission denied; mount the disk of the data directory, or create the directory"
    mkdir "$ROOT/srv/new"
    accepts 'data = /srv/new'
    touch "$ROOT/srv/new/letter" # The service does not take over a folder with other files.
    finds 'data = /srv/new' "data: $user cannot write in /srv/new: $chown"
    finds 'socket = /srv/new/sockets/sock' "socket: $user cannot write in /srv/new: $chown"
    chown "$SERVICE_UID" "$ROOT/srv/new"
    accepts 'socket = /srv/new/sockets/sock'
    finds 'key_file = /srv/key' "key_file: $user cannot read /srv/key: $chown"
    chown "$SERVICE_UID" "$ROOT/srv/key"
    accepts 'key_file = /srv/key'
    chmod 600 "$ROOT/etc/quorumfs/quorumd.conf"
    finds '' "the configuration: $user cannot read /etc/quorumfs/quorumd.conf: $chown"
    chown :64124 "$ROOT/etc/quorumfs/quorumd.conf"
    chmod 640 "$ROOT/etc/quorumfs/quorumd.conf"
    accepts
}

@test "--check leaves out what it cannot know: another file, a changed unit, a service without a user" {
    accepts 'data = /usr/data' /srv/other.conf
    mkdir -p "$ROOT/etc/$UNIT.d"
    accepts 'data = /run/user/0'
    finds 'key_file = /srv/key' "key_file: the service's user quorumfs cannot read *"
    rm -r "$ROOT/"{etc,usr/lib}"/$UNIT.d"
    accepts 'key_file = /srv/key'
    finds 'data = /run/user/0' '*the service cannot see /run/user*'
}
