# shellcheck shell=bash disable=SC2034 # troubles.bash reads KIND
# SPDX-License-Identifier: Apache-2.0
#
# The story that Spark and Flink go through in tests/applications.sh: `load ../lib/applications`. An application has
# two masters, named master1 and master2, and a job. Nothing restarts a program that exits. Its file defines:
#
#   active_master       prints the number of the one that leads
#   start_clients       starts all programs that use ZooKeeper; stop_clients stops them
#   progress            prints a number that grows while the job works
#   disruptions         prints a number that grows when the application notices a lost connection

load ../lib/troubles

declare -gA PROGRAMS=() # pids by name
PATIENCE=400            # seconds; the JVMs start slowly on a busy machine

# installed PATH: prints the directory below APPLICATIONS whose name ends with PATH.
installed()
{
    find -H "$APPLICATIONS" -type d -path "*/$1" -print -quit | grep . || { echo "$APPLICATIONS has no $1" >&2 && false; }
}

# start_program NAME COMMAND...: starts it on the host of the clients.
start_program()
{
    # shellcheck disable=SC2046 # words are wanted
    in_background $(in_netns 4) "${@:2}" >>"$T/$1.log" 2>&1
    PROGRAMS[$1]=$!
}

# stop_program NAME [SIGNAL]
stop_program()
{
    kill "-${2:-TERM}" "${PROGRAMS[$1]}"
    wait_for "$PATIENCE" has_ended "${PROGRAMS[$1]}"
}

# Stops the standby first, so that it does not take over.
stop_masters()
{
    local active
    active=$(active_master)
    stop_program "master$((3 - active))"
    stop_program "master$active"
}

# build_job CLASS DIRECTORY: makes job.jar, with the jars of that directory.
build_job()
{
    compile_java "$(printf '%s:' "$2"/*.jar)" "$T/classes" "$BATS_TEST_DIRNAME/$1.java"
    (cd "$T/classes" && zip -qr ../job.jar .)
}

# start_on_zookeeper PACKAGE: the application has its copy of ZooKeeper's client in that Java package. Sets LOGIN, the
# options with which its JVMs log in.
start_on_zookeeper()
{
    local module=server.auth.DigestLoginModule
    cd "$T" || return
    (umask 077 && echo 'app = secret' >users)
    echo "Client { $1.$module required username=\"app\" password=\"secret\"; };
          Server { org.apache.zookeeper.$module required user_app=\"secret\"; };" >jaas
    LOGIN=(-Djava.security.auth.login.config="$T/jaas" -Dzookeeper.fips-mode=false)
    ZOOKEEPER_OPTIONS+=("${LOGIN[@]}" -Dzookeeper.authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider)
    prepare_hosts 'plain = login' "zk_sasl_users = $T/users"
    KIND=zookeeper
    servers_start
    start_clients
}

is_beyond() { [ "$(progress)" -gt "$1" ]; }
is_active() { [ "$(active_master)" = "$1" ]; }

job_works()
{
    local name
    wait_for "$PATIENCE" is_beyond $(($(progress) + 3))
    for name in "${!PROGRAMS[@]}"; do
        ! has_ended "${PROGRAMS[$name]}" || { echo "$name has exited" && return 1; }
    done
}

# Follows docs/using/migration.md, "Moving to new addresses".
move_to_quorumfs()
{
    local i follower import=("$QUORUMFS_BIN/quorumctl" --server "unix:$T/1/sock" import --auth digest:super:secret)
    import+=("zk://$(connect_string)/")
    KIND=quorumfs
    servers_start
    at_host 1 "${import[@]}" --dry-run
    # shellcheck disable=SC2046 # words are wanted
    in_background $(in_netns 1) "${import[@]}" --follow >"$T/import.log" 2>&1
    follower=$!
    job_works
    kill -0 "$follower"
    stop_clients
    wait_for "$PATIENCE" has_ended "$follower"
    wait "$follower"
    for i in 1 2 3; do
        KIND=zookeeper server_stop "$i" KILL
    done
    start_clients
    wait_for "$PATIENCE" active_master
    job_works
}

# The killed master stays away, so that at most two programs use the three replicas afterwards.
standby_takes_over()
{
    local old
    old=$(active_master)
    stop_program "master$old" KILL
    unset "PROGRAMS[master$old]"
    wait_for "$PATIENCE" is_active $((3 - old))
    job_works
}

# rides_out TROUBLE SECONDS I...
rides_out()
{
    local before
    before=$(disruptions)
    "trouble_$1" "${@:2}"
    wait_for 60 read_roles
    job_works
    [ "$(disruptions)" = "$before" ]
}

has_clients() { at_host 4 ss -Htn state established dst "10.77.0.$1" | grep -q .; }

# The clients of a killed server lose their connection in any system. So the leader is one that has none.
rides_out_leader_kill()
{
    local i
    for i in 1 2 3; do
        has_clients "$i" || break
    done
    wait_for 60 takes_lead "$i"
    rides_out kill 1 "$i"
}

play_story()
{
    job_works
    move_to_quorumfs
    rides_out cut 3 1 2 3
    standby_takes_over
    rides_out_leader_kill
    grep -q 'event=login .*user="app"' "$T"/[123]/log
}
