#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The audit log (docs/using/audit.md). clients/login has that of ZooKeeper clients.
# bats file_tags=large
# shellcheck disable=SC2034 # recipes.bash reads PAGE and A

load ../lib/cluster
load ../lib/recipes

# audited I: prints the audit lines of replica I, from their event on.
audited() { sed -n 's/^ts=[^ ]* level=info at=audit event=//p' "$T/$1/log"; }

# leaves PATTERN COMMAND...: the audit lines that replica 1 writes for the command match. No wait is needed, because a line
# is written before the answer.
leaves()
{
    local before
    before=$(audited 1 | wc -l)
    "${@:2}" >/dev/null || true
    matches "$(audited 1 | tail -n "+$((before + 1))")" "$1"
}

# one_line PATTERN COMMAND...: like `leaves`, for exactly one line.
one_line()
{
    local before
    before=$(audited 1 | wc -l)
    leaves "$@" && matches "$(audited 1 | wc -l)" $((before + 1))
}

metric() { curl -sS "http://${HTTP[$1]}/metrics" | sed -n "s/^quorumfs_$2 //p"; }
has_metric() { [ "$(metric "$1" "$2")" -ge "$3" ]; }
add_key() { ctl 1 key add "$@" --output "$T/$1.key"; }

@test "each administrative request leaves one line at the replica of its client, whatever the log level is" {
    SETTINGS='log_level = error' start_ensemble 3
    one_line "key_add key=- login=- client=unix host=$(uname -n) uid=$EUID name=boss path=/ admin=1 result=OK zxid=*" \
        add_key boss --admin
    one_line 'key_add key=boss login=- client=127.0.0.1:* name=web path=/ read_only=1 result=OK *' \
        remote --key "$T/boss.key" key add --read-only web
    one_line 'key_replace * name=web result=OK *' ctl 1 key replace web
    one_line 'key_retire * name=web result=OK *' ctl 1 key retire web
    one_line 'key_rm * name=web result=OK *' ctl 1 key rm web
    one_line 'key_rm * name=web result=KEY_NONE *' ctl 1 key rm web
    leaves '' ctl 1 create --dir /app
    leaves '' ctl 1 create /app/conf 'secret data'
    one_line 'history_keep * path=/app keep_ms=86400000 result=OK *' ctl 1 history --keep 1d /app
    one_line 'history_forget * path=/app result=OK *' ctl 1 history --forget /app
    one_line 'quota * path=/app nodes=50 result=OK *' ctl 1 quota --nodes 50 /app
    one_line 'acl * path=/app/conf result=OK *' ctl 1 acl --set digest:bob:c2VjcmV0IGRpZ2VzdA==:r /app/conf
    one_line 'snapshot_save * with_keys=1 result=OK *' ctl 1 snapshot save --with-keys "$T/snapshot"
    leaves '*restore * path=/copy result=OK *' ctl 1 restore "$T/snapshot" /app /copy
    before=$(applied 1)
    ctl 1 set /app/conf other
    leaves '*restore * path=/app result=OK *' ctl 1 restore --at "$before" /app
    leaves 'members_change * demote=3 result=OK zxid=0' ctl 1 members demote 3
    prints '' audited 2
    prints '' audited 3
    not grep -F -e 'secret data' -e c2VjcmV0 -e "$(grep -oE '[^ :=]{32,}' "$T/boss.key")" "$T/1/log"
}

@test "a deploy, a killed session and a broken lock leave lines, and a lock that ends by itself leaves none" {
    start_ensemble 1
    mkdir "$T/files"
    echo x >"$T/files/conf"
    ctl 1 create --dir /app
    ctl 1 history --keep 1d /app
    start_ctl 1 watch -r /app --exec true
    wait_for 20 ctl 1 rollout wait -n 1 /app
    leaves 'deploy * path=/app *result=OK *deploy_end * path=/app *result=OK *' ctl 1 deploy --bake 0 "$T/files" /app
    ctl 1 create --lifetime lock /locks
    mount_tree a 1
    leaves '' sh -c "mkdir $T/a/locks/own && rmdir $T/a/locks/own && flock $T/a/own rm $T/a/own"
    mkdir "$T/a/locks/job"
    one_line 'remove * path=/locks/job breaks_lock_of=* result=OK *' ctl 1 rm -r /locks/job
    start_ctl 1 lock /file -- sh -c "touch $T/held; exec sleep 1000"
    wait_for 20 test -e "$T/held"
    one_line 'remove * path=/file breaks_lock_of=* result=OK *' ctl 1 rm /file
    session=$(audited 1 | sed -n '$s/.*breaks_lock_of=\([0-9]*\).*/\1/p')
    one_line "session_kill * session=$session result=OK *" ctl 1 session kill "$session"
}

@test "the manual's setting and command tell who has deleted a file, and no name can forge a field" {
    needs_fuse
    A=
    SETTINGS=$(recipe audit-paths) start_ensemble 1
    add_key web1
    mkdir "$T/a"
    chmod 755 "$T"
    in_background quorumfs -f -o "key=$T/web1.key,name=web1" "127.0.0.1:${CLIENT_PORTS[1]}" "$T/a" 2>"$T/a.log"
    mount_comes a $!
    leaves '' mkdir "$T/a/payroll-old" "$T/a/other"
    mkdir -m 777 "$T/a/payroll"
    leaves 'create key=web1 *write * path=/payroll/2026.csv *' dd if="$T/key" of="$T/a/payroll/2026.csv" conv=fsync
    one_line 'setattr * path=/payroll/2026.csv *' chmod 666 "$T/a/payroll/2026.csv"
    setpriv --reuid 1000 --regid 1000 --clear-groups rm "$T/a/payroll/2026.csv"
    journalctl() { cat "$T/1/log"; }
    prints "*event=remove key=web1 login=- client=127.0.0.1:* host=web1 uid=1000 path=/payroll/2026.csv result=OK zxid=$(applied 1)" \
        follow audit-search
    one_line 'rename * path=/other to=/config result=OK *' mv "$T/a/other" "$T/a/config"
    one_line 'create * path=/config/a\x20uid=0\x0ats=\x22\x5c\x1b\xff result=OK *' \
        mkdir "$T/a/config/"$'a uid=0\nts="\\\e\xff'
}

@test "a transaction has a line for each path up to the limit, and a rename above a path has one" {
    SETTINGS='audit_path = /top/app/' start_ensemble 1
    mkdir "$T/files"
    touch "$T/files/"{1..1200}
    leaves '' ctl 1 create --dir /top
    ctl 1 create --dir /top/app
    leaves 'create *more_changes * count=* result=OK *' ctl 1 put -r "$T/files" /top/app
    prints 1000 grep -c " path=.* zxid=$(audited 1 | sed -n '$s/.*zxid=//p')\$" "$T/1/log"
    one_line 'rename * path=/top to=/moved *' ctl 1 mv /top /moved
    configure 1 audit_path config
    refuses 2 '*audit_path = config: must be an absolute path*' daemon 1 --check
}

@test "refusals are all counted, and logged up to a limit" {
    give_http_ports 1
    start_ensemble 1
    add_key reader --read-only
    ctl 1 create --mode 600 /private x
    one_line 'read key=- * uid=65534 path=/private result=ACCESS *' remote get /private
    one_line 'remove key=reader * path=/private result=KEY_READ_ONLY *' remote --key "$T/reader.key" rm /private
    one_line 'key_rm key=- * name=reader result=NOT_ADMIN *' remote key rm reader
    one_line 'members_change key=- * result=ACCESS *' remote members remove 1
    prints 4 metric 1 refused_requests_total
    ctl 1 key rm reader
    not remote --timeout 5 --key "$T/reader.key" ls /
    logs 1 "at=audit event=login .* reason=\"unknown key 'reader'\" result=ACCESS"
    has_metric 1 refused_logins_total 1
    for _ in {1..210}; do
        not remote get /private 2>/dev/null
    done
    prints 214 metric 1 refused_requests_total
    [ "$(audited 1 | grep -vc result=OK)" -le $((100 * (SECONDS / 60 + 1))) ]
    one_line 'key_add * result=OK *' add_key late
}

@test "a replica whose log nobody reads goes on, keeps room for the lines of keys, and reports the loss" {
    give_http_ports 1
    SETTINGS='audit_path = /' write_configs 1
    mkfifo "$T/pipe"
    exec 7<>"$T/pipe"
    ln -s "$T/pipe" "$T/1/log"
    start_replicas 7>&-
    rm "$T/1/log"
    # Each line has 4 KB, so that few changes fill the queue.
    deep=$(printf '/%0250d' {1..15})
    mkdir -p "$T/files$deep"
    (cd "$T/files$deep" && touch {1..900})
    for round in 1 2 3; do
        ctl 1 put -r "$T/files" "/$round"
    done
    has_metric 1 lost_log_lines_total 1
    add_key visitor
    in_background cat "$T/pipe" >"$T/1/log"
    logs 1 "level=error .*event=lines_lost lines=$(metric 1 lost_log_lines_total) "
    has_logged 1 'event=key_add .* name=visitor '
    not grep -v '^ts=[^ ]* level=' "$T/1/log"
    exec 7>&-
}

@test "all replicas keep the time of the last saved snapshot, and a failed save does not count" {
    give_http_ports 3
    start_ensemble 3
    not ctl 1 snapshot save /dev/full
    prints 0 metric 1 last_snapshot_seconds
    ctl 1 snapshot save "$T/snapshot"
    saved=$(metric 1 last_snapshot_seconds)
    [ "$saved" -ge $((EPOCHSECONDS - SECONDS - 1)) ]
    wait_for 20 has_metric 2 last_snapshot_seconds "$saved"
    end_replicas
    start_replica 2
    wait_for 20 has_metric 2 last_snapshot_seconds "$saved"
    prints "$saved" metric 2 last_snapshot_seconds
}

@test "an audit_path that is written as a list or a pattern gets a warning" {
    SETTINGS=$(printf 'audit_path = %s\n' '/a, /b' '/a /b' '/a/*' '/my files' /config) start_ensemble 1
    prints $'/a, /b\n/a /b\n/a/*' sed -n 's/.*level=warn .*audit_path_unlikely path="\([^"]*\)".*/\1/p' "$T/1/log"
}
