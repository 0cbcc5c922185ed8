#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The image, the compose file and the pods of packaging/container, run by podman as docs/using/containers.md says.
#
# bats file_tags=large

load ../lib/cluster
load ../lib/packages
load ../lib/podman
load ../lib/recipes

FILES=$BATS_TEST_DIRNAME/../../packaging/container
IMAGE=localhost/quorumfs

setup_file()
{
    [ -z "${QUORUMFS_SAN:-}" ] || skip "packages hold no sanitizers"
    needs_machine
    ensemble_setup
    start_container_host
    build_packages
    make_base_image localhost/base git libsasl2-modules \
        $(for deb in "$DEBS"/*.deb; do dpkg-deb -f "$deb" Depends; done | tr , '\n' | awk '{ print $1 }')
    BASE=localhost/base ENGINE=podman on_host "$FILES/image.sh" "$DEBS"
}

teardown_file()
{
    [ -n "${T:-}" ] || return 0
    [ -z "${CONTAINER_HOST_PID:-}" ] || end_container_host
    ensemble_teardown
}

setup() { cd "$BATS_TEST_TMPDIR" || return 1; }

teardown()
{
    local name
    if [ -z "${BATS_TEST_COMPLETED:-}" ]; then
        for name in $(podman ps --all --format '{{.Names}}'); do
            echo "== $name" && podman logs --tail 8 "$name"
        done
    fi
    podman rm --all --force --time 0 >/dev/null
    on_host umount -l /mnt/quorumfs/tree 2>/dev/null || true
}

compose() { on_host podman-compose --project-name q "$@" &>>"$T/compose.log"; }

# Starts the mount's container with the arguments of the guide.
compose_mount()
{
    local arguments
    read -ra arguments < <(block_text compose | sed -n '/ mount$/s/^podman-compose //p')
    compose "${arguments[@]}"
}

# Starts an unprivileged application container that bind-mounts the parent of the mount point.
start_application() { podman run -d --name app --network none -v /mnt/quorumfs:/q:rslave "$IMAGE" sleep infinity; }

in_application() { podman exec app sh -ec "$1"; }

application_reads() { [ "$(in_application "cat /q/tree/$1")" = "$2" ]; }

has_logged() { podman logs "$1" 2>&1 | grep -F "$2"; }

# job_stops_in_a_cut REPLICA...: a locked job in a container of its own is paused when these replicas stop answering, and TERM
# then kills it. The default session is too long for a test, so the caller has shortened it.
job_stops_in_a_cut()
{
    podman exec "$1" quorumctl create --lifetime lock /locks
    in_application 'sync /q/tree'
    podman run -d --name job --network none -v /mnt/quorumfs:/q:rslave "$IMAGE" flock /q/tree/locks/job \
        sh -c 'echo works; sleep 1000 & wait'
    wait_for 30 has_logged job works
    not in_application 'flock -n /q/tree/locks/job true'
    podman kill --signal STOP "$@"
    wait_for 60 on_host grep 'tracing stop' "/proc/$(podman inspect -f '{{.State.Pid}}' job)/status"
    podman kill --signal TERM job
    prints 137 podman wait job
}

shorten_session()
{
    # shellcheck disable=SC2016 # Kubernetes expands it
    sed 's/name=$(NODE)/&,session_timeout=12/; s/^\( *\)QUORUMFS_SERVERS: .*/&\n\1QUORUMFS_OPTIONS: session_timeout=12/' "$1"
}

@test "compose: another container uses the mount, also after the mount's container or a replica was replaced; a cut stops a locked job" {
    shorten_session "$FILES/compose.yaml" >compose.yaml
    head -c 32 /dev/urandom | base64 >peer.key
    chmod 440 peer.key
    compose up -d replica1
    pin_bridge_address q_default
    compose up -d replica2 replica3
    wait_for 30 podman exec quorumfs-1 quorumctl --timeout 20 status
    podman top quorumfs-1 user comm | grep -E '^quorumfs +quorumd'
    on_host curl -fsS http://127.0.0.1:8080/ready
    podman exec quorumfs-1 quorumctl key add host >mount.key
    on_host mkdir -p /mnt/quorumfs/tree/too-early
    start_application
    compose_mount
    in_application "$(block_text container-wait)"
    in_application 'test -d /q/tree.local-*/too-early'
    in_application 'echo v1 >/q/tree/conf'
    [ "$(podman exec quorumfs-2 quorumctl get /conf)" = v1 ]

    # The mount either stops cleanly, or is killed and leaves a dead mount behind.
    for seconds in 20 0; do
        podman rm --force --time "$seconds" quorumfs-mount
        not in_application 'cat /q/tree/conf'
        not in_application 'echo 1 >/q/tree/heartbeat'
        not in_application "$(block_text container-wait | sed 's/timeout 60/timeout 1/')"
        compose_mount
        wait_for 30 application_reads conf v1
    done
    [ "$(on_host grep -c ' /mnt/quorumfs/tree ' /proc/mounts)" = 1 ]

    # The new replica has another address, and is needed for the majority.
    podman rm --force quorumfs-3
    compose up -d replica3
    podman kill quorumfs-1
    wait_for 30 in_application 'echo v2 >/q/tree/conf; sync /q/tree/conf'
    [ "$(podman exec quorumfs-3 quorumctl get /conf)" = v2 ]
    job_stops_in_a_cut quorumfs-2 quorumfs-3
}

# start_pod MANIFEST NAME: runs a container with the options that the Kubernetes manifest specifies.
start_pod()
{
    local options
    shorten_session "$FILES/kubernetes/$1.yaml" >manifest.yaml
    mapfile -d '' options < <(python3 "$BATS_TEST_DIRNAME/pod.py" manifest.yaml options "$2")
    on_host install -d -g 2181 -m 2775 "/run/$2/"{run,data,data/lost+found}
    podman run -d --network pods "${options[@]}"
}

probe_of() { python3 "$BATS_TEST_DIRNAME/pod.py" "$FILES/kubernetes/$1.yaml" "$2Probe"; }

# answers PORT/PATH: the pod at $ADDRESS answers this probe.
answers() { on_host curl -fsS "$ADDRESS:$1"; }

# make_secret NAME FILE GROUP: stores standard input as a secret, in the layout that the kubelet uses.
make_secret()
{
    on_host sh -ec 'mkdir -p "/run/$1/..data"; cd "/run/$1"; cat >"..data/$2"; ln -s "..data/$2" .
        chgrp "$3" "$2"; chmod 440 "$2"' - "$@"
}

@test "kubernetes: a replica that waits for the others is alive but not ready; the pods form an ensemble and mount it; a cut stops a locked job" {
    ready=$(probe_of replicas readiness)
    podman network create pods
    head -c 32 /dev/urandom | base64 | make_secret quorumfs-peer peer.key 2181
    start_pod replicas quorumfs-0
    pin_bridge_address pods
    ADDRESS=$(podman inspect -f '{{.NetworkSettings.Networks.pods.IPAddress}}' quorumfs-0)
    wait_for 30 answers "$(probe_of replicas startup)"
    answers "$(probe_of replicas liveness)" >/dev/null
    run -22 answers "$ready"
    start_pod replicas quorumfs-1
    start_pod replicas quorumfs-2
    wait_for 30 answers "$ready"

    podman exec quorumfs-0 quorumctl key add nodes | make_secret quorumfs-mount mount.key 0
    on_host mkdir -p /mnt/quorumfs
    start_pod mounts mount
    wait_for 30 podman exec mount sh -c "$(probe_of mounts readiness)"
    start_application
    in_application 'echo v1 >/q/tree/f'
    [[ $(on_host getfattr --only-values -n user.znode.writer /mnt/quorumfs/tree/f) == *" node1 "* ]]
    [ "$(podman exec quorumfs-2 quorumctl get /f)" = v1 ]

    # A node ends with a process of another container.
    in_application 'mkdir /q/tree/services'
    on_host setfattr -n user.znode.lifetime -v process /mnt/quorumfs/tree/services
    in_application ': >/q/tree/services/web; test -e /q/tree/services/web'
    wait_for 10 in_application 'test -d /q/tree/services; test ! -e /q/tree/services/web'
    job_stops_in_a_cut quorumfs-0 quorumfs-1 quorumfs-2
}

# answer_in CONTAINER ADDRESS PATH: prints the answer of the container's own HTTP port.
answer_in() { podman exec "$1" bash -ec "exec 3<>/dev/tcp/$2/8080; printf 'GET $3 HTTP/1.0\r\n\r\n' >&3; cat <&3"; }

@test "a replica listens on IPv4 and IPv6, keeps the tree off its page, and reads renewed secrets" {
    mkdir secrets
    echo 'the first key of the replicas' >secrets/peer.key
    podman run -d --name one --network none -e QUORUMFS_MEMBERS='[::1]:2999' -e QUORUMFS_ID=1 \
        -v "$PWD/secrets:/run/secrets:ro" "$IMAGE"
    wait_for 30 has_logged one event=serving
    podman exec one bash -ec 'for at in {127.0.0.1,::1}/{2181,2999,8080}; do : <>"/dev/tcp/$at"; done'
    matches "$(answer_in one ::1 '/tree?path=/')" '* 403 *http_tree*'

    # quorumd refuses this key only if the container has copied it, named it in the configuration and sent SIGHUP.
    echo short >secrets/old-peer.key
    wait_for 30 has_logged one 'old_key_file'
    echo 'the previous key of the replicas' >secrets/old-peer.key
    wait_for 30 has_logged one event=reloaded
}

# cannot_mount TEXT OPTION...: a mount beside the container `one` exits with 1, and its last line contains TEXT.
cannot_mount()
{
    run -1 podman run --rm --network container:one -e QUORUMFS_SERVERS=127.0.0.1:2200 "${@:2}" "$IMAGE" mount
    matches "${lines[-1]}" "*$1*"
}

@test "a container that cannot mount says why" {
    podman run -d --name one --network none -e QUORUMFS_SETTINGS=$'listen = 127.0.0.1:2200\r\n' "$IMAGE"
    cannot_mount "there is no /dev/fuse" --cap-add SYS_ADMIN
    cannot_mount "lacks the capability SYS_ADMIN" --device /dev/fuse
    cannot_mount "something is already mounted" --privileged -v "$FILES:/mnt/quorumfs/tree:ro"
}

@test "a container with a wrong environment says what to correct" {
    podman run -d --name idle --network none --hostname b "$IMAGE" sleep infinity
    podman exec -i idle bash -e <<'SCRIPT'
refuses()
{
    said=$(env "${@:3}" timeout 20 quorumfs-entry "$1" 2>&1 </dev/null; echo "status $?")
    echo "$said"
    [[ $said == *"$2"*"status 2" ]]
}
refuses mount "QUORUMFS_SERVERS is not set"
refuses replica "QUORUMFS_ID needs QUORUMFS_MEMBERS" QUORUMFS_ID=2
refuses replica "set QUORUMFS_MEMBERS" ZOO_SERVERS=$'server.1=a:2888:3888;2181\nserver.2=b:2888:3888;2181'
refuses replica "ZOO_SERVERS names 3 servers" ZOO_SERVERS="a:2888:3888,b:2888:3888 c:2888:3888"
refuses replica "ZOOKEEPER_SERVERS names 2 servers" ZOOKEEPER_SERVERS="a:2888:3888;b:2888:3888"
refuses replica "no_such_key" QUORUMFS_SETTINGS="no_such_key = 1" ZOO_SERVERS=" server.1=a:2888:3888;2181 "
refuses replica "host name 'b': set QUORUMFS_ID" QUORUMFS_MEMBERS=a,bb,c
refuses replica "2 of QUORUMFS_MEMBERS have the host name" QUORUMFS_MEMBERS=b.x,b.y,c
refuses replica "has only the ids 1 7 8" QUORUMFS_MEMBERS="a, 7=b c" QUORUMFS_ID=2
refuses replica "two members have the id 2" QUORUMFS_MEMBERS=a,b,2=c
refuses replica "'x=b' is not [ID=]HOST[:PORT]" QUORUMFS_MEMBERS=a,x=b
refuses replica "/run/secrets/peer.key is missing" QUORUMFS_MEMBERS=a,b:2999,c
refuses replica "no_such_key" QUORUMFS_SETTINGS="no_such_key = 1"
SCRIPT
}
