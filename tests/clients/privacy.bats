# shellcheck shell=bash disable=SC2034
# SPDX-License-Identifier: Apache-2.0
#
# Private files stay private with the default settings (privacy.py). SEED repeats a run.

load ../lib/clients

@test "no stranger gets a byte of a private file, however it is stored and read" {
    needs_root
    chmod 711 "$T"
    HTTP=(none "127.0.0.1:$(free_ports 1)")
    start_with 1
    mount_tree a 1
    start_zookeeper 1
    cp "$QUORUMFS_BIN/quorumctl" "$T" # The stranger may have no access to the build folder.
    PATH=$T:$PATH py privacy "$T" "$SERVERS" "${HTTP[1]}" "$ZOOKEEPER" "${SEED:-$RANDOM}"
}

@test "an export fills directories that nobody may change, and leaves only the ACLs that follow from the modes" {
    start_with 1
    ctl 1 create -p --sequential /app/queue/job- x
    ctl 1 create --dir --mode 700 /app/closed
    ctl 1 create /app/closed/file x
    ctl 1 create --dir /app/empty
    ctl 1 rm "$(ctl 1 create --sequential /app/empty/gone-)"
    start_zookeeper 1
    SERVERS=$ZOOKEEPER zk 'zk.create("/to")'
    run -0 ctl 1 export /app "zk://$ZOOKEEPER/to"
    [[ $output != *'sequence number'* ]]
    ctl 1 export /app/closed/file "zk://$ZOOKEEPER/alone"
    SERVERS=$ZOOKEEPER zk '
for path in "/to", "/to/queue", "/to/queue/job-0000000000", "/to/empty": assert acl(path) == "world:anyone:1", path
for path in "/to/closed", "/to/closed/file", "/alone": denied(zk.get, path)'
    run -1 ctl 1 export --merge /app "zk://$ZOOKEEPER/to"
    says 'an ACL at the target forbids it: use --auth'
}
