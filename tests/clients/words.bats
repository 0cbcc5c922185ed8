# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Four-letter words, compared with Apache ZooKeeper, and the limits of connections and packets.
bats_require_minimum_version 1.5.0
load ../lib/ensemble
load ../lib/zookeeper

setup() { ensemble_setup; }
teardown() { ensemble_teardown; }

WORDS=$BATS_TEST_DIRNAME/words.py
words() { timeout 60 "$PYTHON" "$WORDS" "$@"; }
address() { echo "127.0.0.1:${CLIENT_PORTS[$1]}"; }

# with_lines N LINE...: N replicas with these lines in their configuration.
with_lines()
{
    local line n=$1
    shift
    write_configs "$n"
    for line in "$@"; do
        sed -i "1i $line" "$T"/*/conf
    done
    start_replicas
}

@test "four-letter words have the same format as on a standalone ZooKeeper" {
    with_lines 1 'zk_words = *' 'zk_connections_max = 0'
    start_zookeeper 1
    words compare "$(address 1)" "$ZOOKEEPER"
}

# row I KEY: the value of a key in what replica I answers to mntr.
row() { four_letters "$(address "$1")" mntr | sed -n "s/^zk_$2\t//p"; }

# first_of MODE ADDRESS...: prints the first address whose server is in this mode.
first_of()
{
    local mode=$1 address
    shift
    for address in "$@"; do
        if four_letters "$address" srvr | grep -qx "Mode: $mode"; then
            echo "$address"
            return
        fi
    done
}

# Long election timeouts keep the leader while other tests use the processors.
STEADY=('election_min_ms = 1500' 'election_max_ms = 3000')

@test "four-letter words have the same format as on a ZooKeeper leader and follower" {
    local mode theirs
    with_lines 3 'zk_words = *' 'zk_connections_max = 0' "${STEADY[@]}"
    start_zookeeper 3
    IFS=, read -ra theirs <<<"$ZOOKEEPER"
    for mode in leader follower; do
        words compare "$(first_of $mode "$(address 1)" "$(address 2)" "$(address 3)")" \
            "$(first_of $mode "${theirs[@]}")"
    done
}

@test "without a leader a replica says that it does not serve" {
    with_lines 3 'zk_words = *'
    local word
    [ "$(four_letters "$(address 3)" isro)" = rw ]
    kill_replica 1
    kill_replica 2
    says_so() { [ "$(four_letters "$(address 3)" isro)" = null ]; }
    wait_for 20 says_so
    for word in srvr stat mntr conf cons dump wchs; do
        [ "$(four_letters "$(address 3)" $word)" = \
            'This ZooKeeper instance is not currently serving requests' ]
    done
    [ "$(four_letters "$(address 3)" ruok)" = imok ]
    start_replica 2
    wait_for 20 eval '[ "$(four_letters "$(address 3)" isro)" = rw ]'
}

@test "mntr distinguishes the leader from the followers" {
    local replica leads keys
    with_lines 3 'zk_words = mntr' "${STEADY[@]}"
    for replica in 1 2 3; do
        keys=$(words keys "$(address "$replica")")
        [[ $keys == *zk_znode_count* && $keys == *zk_approximate_data_size* ]]
        if [ "$(row "$replica" server_state)" = leader ]; then
            leads=$replica
            [[ $keys == *zk_synced_followers* ]]
        else
            [ "$(row "$replica" server_state)" = follower ]
            [[ $keys != *zk_synced_followers* ]]
        fi
    done
    both_follow() { [ "$(row "$leads" synced_followers)" = 2 ]; }
    wait_for 20 both_follow
}

@test "only srvr is answered unless the configuration says more" {
    with_lines 1
    four_letters "$(address 1)" srvr | grep '^Mode: standalone$'
    [ "$(four_letters "$(address 1)" ruok)" = \
        "ruok is not executed because it is not in the whitelist." ]
    [ -z "$(four_letters "$(address 1)" abcd)" ]
}

@test "connections from one address are limited by zk_connections_max; other clients are still served" {
    local before after
    with_lines 1 'zk_words = mntr' 'zk_connections_max = 5'
    mkfifo "$T/end"
    "$PYTHON" "$WORDS" hold "$(address 1)" 8 <"$T/end" >"$T/held" 3>&- 8>&- &
    OTHERS+=($!)
    exec 7>"$T/end"
    wait_for 20 grep -q . "$T/held"
    [ "$(cat "$T/held")" = 5 ]
    four_letters "$(address 1)" mntr | grep -P '^zk_connection_rejected\t3$'
    ctl 1 create /a x
    grep 'reason="too many connections from its address" max=5' "$T/1/log"
    exec 7>&-
    all_gone() { [ "$(four_letters "$(address 1)" mntr | sed -n 's/^zk_num_alive_connections\t//p')" = 1 ]; }
    wait_for 20 all_gone
}

@test "an answer that takes several turns is whole" {
    with_lines 1 'zk_words = cons' 'zk_connections_max = 0'
    ulimit -n 4096
    mkfifo "$T/end"
    "$PYTHON" "$WORDS" hold "$(address 1)" 1500 <"$T/end" >"$T/held" 3>&- 8>&- &
    OTHERS+=($!)
    exec 7>"$T/end"
    wait_for 60 grep -qx 1500 "$T/held"
    [ "$(four_letters "$(address 1)" cons | grep -c queued)" -eq 1501 ]
    exec 7>&-
}

# The prefix that start_replica puts before the daemon.
with_few_files() { echo prlimit --nofile=700:700; }

@test "silent connections do not keep other clients out" {
    PREFIX=with_few_files with_lines 1 'zk_words = mntr'
    mkfifo "$T/end"
    "$PYTHON" "$WORDS" silent "$(address 1)" 900 <"$T/end" >"$T/held" 3>&- 8>&- &
    OTHERS+=($!)
    exec 7>"$T/end"
    wait_for 20 grep -q 900 "$T/held"
    # Silent connections are closed only after 10 s, so these requests must succeed sooner.
    timeout 9 "$QUORUMFS_BIN/quorumctl" --server "$(address 1)" --timeout 8 stat /
    four_letters "$(address 1)" mntr | grep '^zk_version'
    exec 7>&-
}

@test "a packet above jute.maxbuffer closes the connection, and the log says why" {
    with_lines 1 'zk_words = mntr'
    run -0 "$PYTHON" - "${CLIENT_PORTS[1]}" <<'PYTHON'
import socket, struct, sys
def closed(length, seconds):
    s = socket.create_connection(('127.0.0.1', int(sys.argv[1])), timeout=10)
    s.sendall(struct.pack('>i', length) + bytes(100))
    s.settimeout(seconds)
    try:
        return s.recv(1) == b''
    except ConnectionResetError:
        return True
    except TimeoutError:
        return False
print(closed(0x100000, 20), closed(0xfffff, 0.5))
PYTHON
    [ "$output" = "True False" ]
    grep 'reason="a packet is too large" bytes=1048576 bytes_max=1048575' "$T/1/log"
    four_letters "$(address 1)" mntr | grep -P '^zk_large_requests_rejected\t1$'
}

@test "a listing larger than a packet is complete, consistent, and not held in memory" {
    with_lines 1 'file_bytes_max = 1M'
    run -0 timeout 120 "$PYTHON" "$BATS_TEST_DIRNAME/listing.py" "${CLIENT_PORTS[1]}" "${PIDS[1]}" \
        30000
}
