# shellcheck shell=bats disable=SC2119
# SPDX-License-Identifier: Apache-2.0
#
# What a host can read, interrupt and see in an outage (docs/reference/filesystem.md, "Outages").

load ../lib/mounts

own_replicas

JOINED=session_timeout=60

start_script() { in_background python3 -S "$BATS_TEST_DIRNAME/outage.py" "$@"; }

has_waiters() { [ "$(ctl 1 locks /lock | grep -c wait)" -eq "$1" ]; }

start_timer() { TIMER_US=${EPOCHREALTIME/./}; }
took_at_most() { [ $(((${EPOCHREALTIME/./} - TIMER_US) / 1000)) -le $(($1 + BUSY_MS)) ]; }

# exits_with STATUS PID
exits_with()
{
    local status=0
    wait_for 20 has_ended "$2"
    wait "$2" || status=$?
    equals "$status" "$1"
}

# $A holds both kinds of lock on the file `lock`, in the process $holder.
hold_lock()
{
    start_ensemble "$1"
    OPTIONS="-o $JOINED" mount_tree a 1
    OPTIONS="-o $JOINED" mount_tree b 1
    start_script hold "$A/lock"
    holder=$!
    wait_for 20 test -e "$T/held"
    sync "$B"
}

# end_outage_with_late_grant WAITERS: lets the holder go while $B is frozen, so that the grants come before its cancels.
end_outage_with_late_grant()
{
    kill -STOP "${MOUNT_PIDS[b]}"
    start_replica 1
    end_process "$holder"
    wait_for 20 has_waiters "$1"
    kill -CONT "${MOUNT_PIDS[b]}"
}

@test "a host caches only the log that it has read, and can read its newest lines in an outage" {
    start_ensemble 1
    mount_both
    run_script outage.py unread_logs
    cp "$A/log9" "$T/wanted"
    sleep 2 # duration: a changed file is fetched within a second
    sync "$B"
    kill_replica 1
    cmp "$B/log9" "$T/wanted"
}

# The outage must begin within the timeout of flock.
# bats test_tags=large,timed
@test "without a majority, a queued flock ends at its timeout or when it is killed" {
    hold_lock 2
    in_background flock "$B/lock" true
    killed=$!
    wait_for 20 has_waiters 1
    limit_s=$((5 * ${SLOWNESS:-1}))
    in_background flock -w "$limit_s" "$B/lock" true
    timed=$!
    wait_for 20 has_waiters 2
    kill_replica 2
    start_timer
    kill -9 "$killed"
    exits_with 137 "$killed"
    took_at_most 2000
    exits_with 1 "$timed"
    took_at_most $((limit_s * 1000 + 2000))
    start_replica 2 # Otherwise the teardown waits for the unlock.
}

# bats file_tags=large

@test "busy readers do not keep a mount with little CPU time from its replica" {
    start_ensemble 1
    OPTIONS='-o session_timeout=20,timeo=20' mount_tree a
    echo text >"$A/file"
    # Each reply takes half a second, so 64 in a row outlast both timeouts.
    in_background strace -o "$T/replies" -p "${MOUNT_PIDS[a]}" -e trace=writev -e inject=writev:delay_exit=500000
    tracer=$!
    start_script keep_reading "$A/file"
    reader=$!
    wait_for 20 test -s "$T/replies"
    mkdir "$A/new"
    end_process "$tracer"
    end_process "$reader"
    run ! contains "$T/a.log" session_lost
}

# The mount must give up within 2 s.
# bats test_tags=timed
@test "an flock that is sent to a frozen replica ends at its timeout, and leaves no lock" {
    hold_lock 1
    exec {fd}>>"$B/free"
    kill -STOP "${PIDS[1]}"
    start_timer
    run flock -w 3 "$fd"
    kill -CONT "${PIDS[1]}"
    equals "$status" 1
    took_at_most 5000
    mkdir "$B/later"
    flock -w 20 "$A/free" true
    exec {fd}>&-
}

@test "a grant to a waiter that has left is undone, and a waiter that asks again gets its lock" {
    hold_lock 1
    waiters=()
    for after_signal in stays again exits; do
        for call in flock lockf; do
            start_script lock "$call" "$B/lock" "$after_signal"
            waiters+=($!)
        done
        wait_for 20 has_waiters ${#waiters[@]}
    done
    kill_replica 1
    kill -USR1 "${waiters[@]}"
    wait_for 10 ls "$T"/{flock,lockf}.{stays,again}.left
    exits_with 0 "${waiters[4]}"
    exits_with 0 "${waiters[5]}"
    end_outage_with_late_grant 4
    wait_for 20 ls "$T"/{flock,lockf}.granted
    is_locked "$A/lock"
    run -11 run_script outage.py is_range_free "$A/lock"
    kill "${waiters[@]:2:2}"
    flock -w 20 "$A/lock" true
    wait_for 20 run_script outage.py is_range_free "$A/lock"
}

# dies_and_leaves_no_range PID
dies_and_leaves_no_range()
{
    kill -9 "$1"
    exits_with 137 "$1"
    end_outage_with_late_grant 0
    wait_for 20 run_script outage.py is_range_free "$A/lock"
}

@test "kill ends a waiter that has asked again in an outage" {
    hold_lock 1
    start_script lock lockf "$B/lock" again
    waiter=$!
    wait_for 20 has_waiters 1
    kill_replica 1
    kill -USR1 "$waiter"
    wait_for 20 test -e "$T/lockf.again.left"
    wait_for 20 is_blocked "$waiter"
    dies_and_leaves_no_range "$waiter"
}

@test "kill ends a waiter that has unlocked its earlier range before an outage" {
    hold_lock 1
    start_script relock "$B/lock"
    waiter=$!
    wait_for 20 has_waiters 1
    kill_replica 1
    dies_and_leaves_no_range "$waiter"
}

@test "a signal in an outage does not cost a waiter the range that it holds" {
    hold_lock 1
    start_script widen "$B/lock"
    waiter=$!
    wait_for 20 has_waiters 1
    kill_replica 1
    kill -USR1 "$waiter"
    sleep 2 # duration: a waiter without a lock would leave after a second
    end_outage_with_late_grant 0
    wait_for 20 test -e "$T/interrupted"
    mkdir "$B/later" "$B/after_any_unlock"
    run -11 run_script outage.py is_range_free "$A/lock"
}

@test "a grant that arrives after timeo does not cost a waiter the range that it holds" {
    JOINED=session_timeout=60,timeo=10 hold_lock 1
    start_script widen "$B/lock"
    waiter=$!
    wait_for 20 has_waiters 1
    kill_replica 1
    kill -USR1 "$waiter"
    wait_for 30 test -e "$T/interrupted"
    end_outage_with_late_grant 0
    wait_for 20 mkdir "$B/later"
    mkdir "$B/after_any_unlock"
    run -11 run_script outage.py is_range_free "$A/lock"
    kill "$waiter"
    wait_for 20 run_script outage.py is_range_free "$A/lock"
}

# The keeper must give up within 12 s.
# bats test_tags=timed
@test "signals make quorumctl lock give up a release that nobody answers" {
    start_ensemble 1
    # shellcheck disable=SC2016
    in_background "$QUORUMFS_BIN/quorumctl" --server "$(servers)" lock --session-timeout 120 /lock -- \
        sh -c 'kill -9 "$0"; echo $$ >"$1"; exit 7' "${PIDS[1]}" "$T/job"
    locker=$!
    wait_for 20 test -s "$T/job"
    wait_for 20 test ! -e "/proc/$(<"$T/job")"
    start_timer
    ends_by_signal() { signal_ours TERM "$locker" && has_ended "$locker"; }
    wait_for 30 ends_by_signal
    took_at_most 12000
    exits_with 7 "$locker"
}

# shows TEXT: the last status that the mount's main process has sent to systemd begins with the text.
shows() { [[ $(tail -n 1 "$T/notified") == "${HOLDERS[a]} STATUS=$1"* ]]; }

# A stall of 5 s would be a second outage.
# bats test_tags=timed
@test "an outage gives one warning, a status for systemd, and one line with its duration" {
    start_ensemble 2
    start_script systemd >"$T/notified"
    wait_for 20 test -S "$T/notify"
    NOTIFY_SOCKET=$T/notify OPTIONS="-o $JOINED" mount_tree a 1
    wait_for 20 shows 'Connected to unix:'
    kill_replica 2
    wait_for 30 shows 'Outage: no leader'
    kill_replica 1
    wait_for 20 shows 'Outage: no replica answers'
    start_replicas
    wait_for 30 shows 'Connected to unix:'
    wait_for 20 contains "$T/a.log" outage_ended
    prints 1 grep -c 'level=warn .*event=outage ' "$T/a.log"
    prints 1 grep -cE 'event=outage_ended .*seconds=([5-9]|[1-9][0-9])$' "$T/a.log"
}

# The election must take less than the 5 s after which a mount warns.
# bats test_tags=timed
@test "an election is no outage" {
    start_ensemble 3
    mount_tree a
    change_leader
    mkdir "$A/after"
    sleep 6 # duration: of that limit
    run -1 contains "$T/a.log" event=outage
}

@test "nginx answers from a second mount with ro and mirror, while a writer of its host waits in three kinds of outage" {
    start_ensemble 2
    OPTIONS="-o $JOINED" mount_tree a 1
    mkdir "$A/web" "$T/nginx"
    seq 10000 >"$A/web/page"
    mount_with b -o "ro,mirror=$T/copy,timeo=600" "unix:$T/1/sock,/web"
    wait_for 20 is_figure "$B" mirror_health whole
    read -r port < <(free_ports 1)
    cat >"$T/nginx/conf" <<CONF
daemon off; master_process off; pid $T/nginx/pid; events {}
http {
    $(printf "%s_temp_path $T/nginx; " client_body proxy fastcgi uwsgi scgi)
    access_log off; log_not_found off;
    server { listen 127.0.0.1:$port; root $B; autoindex on; }
}
CONF
    in_background nginx -e "$T/nginx.log" -c "$T/nginx/conf"
    wait_for 20 test -s "$T/nginx/pid"
    kill_replica 2
    in_background touch "$A/web/new"
    writer=$!
    wait_for 20 is_blocked "$writer"
    run_script outage.py browse "$port" "$writer"
    kill -STOP "${PIDS[1]}"
    run_script outage.py browse "$port" "$writer"
    kill_replica 1
    run_script outage.py browse "$port" "$writer"
    start_replicas
    wait "$writer"
    wait_for 20 test -e "$B/new"
}
