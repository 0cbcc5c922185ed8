#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# The first process of a container (docs/using/containers.md, "The image").
#
#   replica [OPTION]...   writes a configuration from the environment and executes quorumd
#   mount [OPTION]...     executes quorumfs, with the tree at /mnt/quorumfs/tree
#   COMMAND...            executes any other program, such as quorumctl
set -euo pipefail

secrets=${QUORUMFS_SECRETS:-/run/secrets}
run=/run/quorumfs

fail()
{
    echo "quorumfs-entry: $*" >&2
    exit 2
}

# Copies the secrets with mode 600. Container tools make secrets readable by a group or by everybody, and quorumfs
# refuses such keys.
copy_secrets()
{
    local file
    mkdir -p "$run" 2>/dev/null || true
    [ -w "$run" ] || fail "user $UID cannot write $run: mount a tmpfs or an emptyDir there"
    for file in "$secrets"/*; do
        [ -f "$file" ] || continue
        [ -r "$file" ] || fail "user $UID cannot read $file: give the secret to its group (fsGroup)"
        install -m 600 "$file" "$run"
    done
}

# Fills `members`, by id, from QUORUMFS_MEMBERS: [ID=]HOST[:PORT], ... An entry without an id gets the next one.
read_members()
{
    local entries entry id=0
    read -r -d '' -a entries <<<"${QUORUMFS_MEMBERS//,/ }" || true
    for entry in "${entries[@]}"; do
        id=$((id + 1))
        if [[ $entry == *=* ]]; then
            id=${entry%%=*}
            [[ $id =~ ^[1-9][0-9]{0,4}$ && $entry != *= ]] || fail "QUORUMFS_MEMBERS: '$entry' is not [ID=]HOST[:PORT]"
        fi
        [ -z "${members[id]:-}" ] || fail "QUORUMFS_MEMBERS: two members have the id $id"
        members[id]=${entry#*=}
    done
}

# Prints the id of this replica: QUORUMFS_ID, or that of the member whose name begins with the host name.
own_id()
{
    local id found=()
    for id in "${!members[@]}"; do
        if [ -n "${QUORUMFS_ID:-}" ]; then
            [ "$id" != "$QUORUMFS_ID" ] || found+=("$id")
        elif [[ ${members[id]}. == "$HOSTNAME"[.:]* ]]; then
            found+=("$id")
        fi
    done
    if [ ${#found[@]} -eq 1 ]; then
        echo "${found[0]}"
    elif [ -n "${QUORUMFS_ID:-}" ]; then
        fail "QUORUMFS_ID=$QUORUMFS_ID: QUORUMFS_MEMBERS has only the ids ${!members[*]}"
    else
        fail "${#found[@]} of QUORUMFS_MEMBERS have the host name '$HOSTNAME': set QUORUMFS_ID"
    fi
}

# default KEY VALUE: prints "KEY = VALUE", unless QUORUMFS_SETTINGS already sets KEY.
default()
{
    grep -qiE "^[[:space:]]*$1[[:space:]]*=" <<<"${QUORUMFS_SETTINGS:-}" || echo "$1 = $2"
}

# configuration ID: prints the configuration of replica ID. QUORUMFS_SETTINGS comes first, so that the line numbers in
# quorumd's errors match its lines.
configuration()
{
    local id host=${members[$1]} port=2888
    if [[ $host =~ ^(.*[^:]):([0-9]+)$ ]]; then
        host=${BASH_REMATCH[1]} port=${BASH_REMATCH[2]}
    fi
    echo "${QUORUMFS_SETTINGS:-}"
    echo "id = $1"
    default data /var/lib/quorumfs/data # Use a subdirectory, because the root of a volume may contain lost+found.
    default listen 0.0.0.0:2181
    default http 0.0.0.0:8080
    if [ -n "${QUORUMFS_MEMBERS:-}" ]; then
        default advertise "$host" # Advertise the name, because a container's address can change.
        default peer_listen "0.0.0.0:$port" # the name may not resolve yet
        default key_file "$run/peer.key"
    fi
    echo "[members]"
    for id in "${!members[@]}"; do
        echo "$id = ${members[id]}"
    done
}

run_replica()
{
    local id=1 members=()
    if [ -z "${QUORUMFS_MEMBERS:-}" ]; then
        [ -z "${QUORUMFS_ID:-}" ] || fail "QUORUMFS_ID needs QUORUMFS_MEMBERS"
        members[1]=127.0.0.1
    else
        read_members
        id=$(own_id)
        [ -z "$(default key_file -)" ] || [ -f "$secrets/peer.key" ] ||
            fail "the secret $secrets/peer.key is missing; make one for all replicas: head -c 32 /dev/urandom | base64"
    fi
    copy_secrets
    configuration "$id" >"$run/quorumd.conf"
    local command=(quorumd --config "$run/quorumd.conf")
    if [ "$UID" -eq 0 ]; then
        chown -R quorumfs: "$run"
        chown quorumfs: /var/lib/quorumfs
        "${command[@]}" --give-to quorumfs
        command=(setpriv --reuid quorumfs --regid quorumfs --clear-groups --no-new-privs "${command[@]}")
    fi
    exec "${command[@]}" "$@"
}

run_mount()
{
    local tree=/mnt/quorumfs/tree options=()
    [ -n "${QUORUMFS_SERVERS:-}" ] || fail "QUORUMFS_SERVERS is not set: name the replicas, as in host1,host2,host3"
    copy_secrets
    [ ! -f "$secrets/mount.key" ] || options+=(-o "key=$run/mount.key")
    [ -z "${QUORUMFS_OPTIONS:-}" ] || options+=(-o "$QUORUMFS_OPTIONS")
    # mkdir fails if a killed container has left a dead mount here. quorumfs removes that mount.
    mkdir -p "$tree" 2>/dev/null || true
    exec quorumfs --foreground "${options[@]}" "$@" "$QUORUMFS_SERVERS" "$tree"
}

case ${1:-replica} in
replica) run_replica "${@:2}" ;;
mount) run_mount "${@:2}" ;;
*) exec "$@" ;;
esac
