#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016,SC1003 # commands for other shells
#
# A watch that installs files and reports health. services.bats has the tests with systemd.

load ../lib/deploy

# start LINE...: starts a watch whose file has these further lines. The words of $PROGRAM replace quorumctl.
start()
{
    cd "$T" || return 1
    printf '%s\n' "server = unix:$T/1/sock" 'path = /config/app' "install = $T/etc" "state = $T/state" 'name = web1' \
        'debounce = 0' 'health-interval = 100ms' "$@" >watch.conf
    # shellcheck disable=SC2086 # several words
    in_background ${PROGRAM:-quorumctl} watch --file watch.conf >>web1.log 2>&1
    WATCH=$!
}

reports() { wait_for 20 gives ".hosts[-1] | $1" q --json rollout status --long /config/app; }
settle() { start "$@" && reports '.state == "applied"'; }
in_place() { prints "$1" cat "$T/etc/${2:-conf}"; }

rejects()
{
    printf '%s\n' "${@:2}" >"$T/bad.conf"
    fails 2 "*bad.conf:$1*" q watch --file "$T/bad.conf"
}

@test "an error in a watch file names its line" {
    rejects "2: unknown key 'exce' (did you mean 'exec'?)" 'path = /a' 'exce = true'
    rejects '2: *nothing to do' 'path = /a' 'check = true'
    rejects '2: *no value' 'path = /a' 'exec ='
    rejects '2: *twice' 'exec = a' 'exec = b'
    rejects '1: *soon' 'retry = soon' 'exec = b'
    rejects '1: *true or false' 'delete = perhaps'
    rejects '1: *path = ' 'exec = true'
}

@test "a command takes the rest of its line, also with CRLF" {
    settle 'exec = printf %s "a ;b #c" \\ >said; : \' $'check = echo >checked\r'
    prints "a ;b #c\\" cat said
    [ -e checked ]
}

@test "install touches only changed files, removes only its own, and follows no link" {
    mkdir "$T"/{etc,elsewhere,new/sub}
    echo mine | tee "$T"/etc/{conf,own}
    ln -s ../elsewhere "$T/etc/sub"
    echo secret | install -m 600 /dev/stdin "$T/new/sub/key"
    touch "$T/new/dropped"
    q put -r "$T/new" /config/app
    settle
    prints '' ls elsewhere
    prints 600 stat -c %a etc/sub/key
    prints mine cat state/watch/replaced/conf
    before=$(stat -c '%i %z' etc/sub/key)
    end_process "$WATCH"
    settle
    rm new/dropped
    deploy v2
    in_place v2
    prints "$before" stat -c '%i %z' etc/sub/key
    prints 'conf, own, sub' ls -Am etc
    end_process "$WATCH"
    start 'delete = true'
    wait_for 10 prints 'conf, sub' ls -Am etc
    prints mine cat state/watch/replaced/own
}

@test "the check sees the future directory, with the host's own files" {
    needs_root
    touch "$T/new/dropped"
    settle 'check = echo $(ls etc) $(cat etc/conf) >>seen; ! grep bad etc/conf'
    deploy v2
    touch etc/own
    rm new/dropped
    run -3 deploy bad
    grep -x 'conf own bad' seen
    in_place v2
}

# bats test_tags=large
@test "a check that rewrites all files of its copy leaves the host's own files alone" {
    needs_root
    mkdir -p "$T/etc/sub"
    echo mine | tee "$T"/etc/{own,sub/own}
    truncate -s 5M "$T/etc/large"
    cp -a "$T/etc" "$T/expected"
    settle 'check = find "$QUORUMFS_DIR" -type f -exec touch {} + ! -name large -exec sed -i s/@HOST@/web1/ {} +'
    for version in v2 v3; do
        deploy "$version @HOST@"
        echo "$version web1" >expected/conf
        diff -r expected etc
    done
}

# bats test_tags=large
@test "a large directory of the host keeps its rights if the check renders a file into it" {
    needs_namespaces
    install -d -m 750 -o 12 -g 34 "$T/etc/private"
    truncate -s 5M "$T/etc/private/large"
    settle 'check = cd "$QUORUMFS_DIR" && cp conf private/rendered'
    in_place v1 private/rendered
    prints '750 12 34' stat -c '%a %u %g' etc/private
}

@test "a private directory with files of the host stays private, and the others follow the tree" {
    mkdir -m 700 "$T"/{etc,etc/{keys,empty},new/closed}
    mkdir -m 755 "$T"/{etc/closed,new/{keys,empty}}
    touch "$T"/etc/{keys,closed}/own
    q put -r "$T/new" /config/app
    settle 'permissions = tree' 'exec = ! grep bad etc/conf || { chmod 710 etc/keys; false; }'
    prints '700 700 700 755 ' stat --printf '%a ' etc etc/{keys,closed,empty}
    chmod 755 new/closed
    deploy v2
    echo bad >new/last
    run -3 deploy bad
    in_place v2
    prints 'closed, conf, empty, keys' ls -Am etc
    prints '700 710 700 ' stat --printf '%a ' etc etc/{keys,closed}
    run -1 grep -e 'cannot go back' -e edited web1.log
    rm -r new/{keys,last}
    deploy v3
    [ -e etc/keys/own ]
}

@test "going back needs no ensemble, and restores rendered files with new times" {
    settle 'check = cp "$QUORUMFS_DIR/conf" "$QUORUMFS_DIR/rendered"' \
        'exec = while [ -e web1.slow ]; do sleep 0.05; done; ! grep bad etc/conf'
    touch web1.slow
    q set /config/app/conf bad
    wait_for 10 in_place bad rendered
    touch mark
    end_process "${PIDS[1]}"
    rm web1.slow
    wait_for 10 in_place v1 rendered
    [ etc/rendered -nt mark ]
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "files, directories and links take each other's places, and back" {
    settle 'check = true' 'exec = ! grep bad etc/conf'
    mkdir -p new/a/deep
    touch new/a/deep/file new/b
    ln -s a new/c
    deploy v2
    mv new former
    mkdir -p new/{b,c}
    touch new/a new/{b,c}/file
    run -3 deploy bad
    diff -r --no-dereference former etc
    deploy v3
    diff -r --no-dereference new etc
}

@test "going back replaces a new directory in which the service has left files" {
    touch "$T/new/a"
    settle 'exec = ! grep bad etc/conf || { mkdir etc/a/cache; echo left >etc/a/cache/file; false; }'
    deploy v2
    mv new former
    mkdir -p new/a
    touch new/a/file
    run -3 deploy bad
    diff -r former etc
    prints left cat state/watch/replaced/a/cache/file
}

@test "a refused first state gives the host its own files back" {
    mkdir "$T/etc"
    echo mine | tee "$T"/etc/{conf,own}
    start 'delete = true' 'health = grep mine etc/conf' 'retry = 1'
    reports '.state == "refused"'
    in_place mine
    in_place mine own
}

@test "a watch that is killed between two renames takes the change back without the ensemble" {
    echo v1 >"$T/new/second"
    q put -r "$T/new" /config/app
    settle
    end_process "$WATCH"
    echo v2 | tee new/{conf,second}
    q put -r new /config/app
    PROGRAM="env UV_THREADPOOL_SIZE=1 strace -f -o trace -P $T/etc -e inject=/renameat:signal=KILL:when=2 quorumctl" start
    wait_for 20 grep 'killed by SIGKILL' trace
    in_place v2
    in_place v1 second
    end_process "${PIDS[1]}"
    start
    wait_for 10 in_place v1
    wait_for 10 prints 'conf, second' ls -Am etc
}

@test "after a crash, the former files return although the mount is missing" {
    settle 'exec = ! grep bad etc/conf || kill -KILL $(ps -o ppid= -p $PPID)'
    q set /config/app/conf bad
    wait "$WATCH" || true
    in_place bad
    sed -i "s|^server.*|mount = $T/missing|" watch.conf
    run -1 quorumctl watch --file watch.conf
    in_place v1
}

@test "the way back and the new file are synced before the rename, and the directory before the commit" {
    mkdir "$T/etc"
    echo mine >"$T/etc/conf"
    PROGRAM='strace -D -f -y -o trace -e /sync|rename quorumctl' settle
    prints '*sync(*/undo/conf>*rename*pending*sync(*/watch>*sync(*/etc/.*/0>*rename*"conf"*sync(*/etc>*"installed"*' cat trace
}

@test "a full disk changes no file, and the change arrives when there is room" {
    needs_namespaces
    mkdir "$T/etc"
    echo 'mount -t tmpfs -o size=256k tmpfs etc && exec quorumctl "$@"' >"$T/small"
    PROGRAM='unshare --mount sh small' settle
    etc=/proc/$WATCH/root$T/etc
    head -c 200k /dev/zero | tee "$etc/filler" >new/large
    echo v2 >new/conf
    q put -r new /config/app
    reports '.reason | test("No space")'
    prints v1 cat "$etc/conf"
    rm "$etc/filler"
    reports '.state == "applied"'
    diff -r new "$etc"
}

@test "a check that fails on a full disk refuses the version, which arrives when there is room" {
    needs_namespaces
    mkdir "$T/disk"
    echo 'mount -t tmpfs -o size=1m tmpfs disk && TMPDIR=$PWD/disk exec quorumctl "$@"' >"$T/small"
    PROGRAM='unshare --mount sh small' settle 'check = echo >>checks; head -c 100k /dev/zero >disk/x 2>&1; s=$?; rm disk/x; exit $s'
    head -c 990k /dev/zero >"/proc/$WATCH/root$T/disk/filler"
    q set /config/app/conf v2
    reports '.state == "refused"'
    : >checks
    wait_for 20 awk 'END { exit NR < 3 }' checks
    run -3 q rollout wait /config/app
    rm "/proc/$WATCH/root$T/disk/filler"
    reports '.state == "applied"'
    in_place v2
}

@test "so it is if only the check's output tells of a full disk" {
    settle 'check = test ! -e full || cp watch.conf /dev/full'
    touch full
    q set /config/app/conf v2
    reports '.state == "refused"'
    rm full
    reports '.state == "applied"'
}

@test "rollout wait gives the result of a secret's rotation" {
    echo 'password = old' >"$T/values"
    q create /config/app/login.qtmpl '{{ password }}'
    settle "values = $T/values" 'check = while [ -e held ]; do sleep 0.05; done; ! grep bad "$QUORUMFS_DIR/login"'
    for result in bad:3 new:0; do
        echo "password = ${result%:*}" >values
        touch held
        kill -HUP "$WATCH"
        reports '.state == "waiting"'
        rm held
        run "-${result#*:}" q rollout wait -w 20 /config/app
    done
    in_place new login
}

@test "an agent that stops in the round after a SIGHUP is not lost, and one that goes on keeps its last result" {
    settle 'check = while [ -e held ]; do sleep 0.05; done'
    before=$(q --json rollout status --long /config/app | jq .hosts[0].zxid)
    touch held
    kill -HUP "$WATCH"
    reports ".state == \"waiting\" and .zxid == $before"
    kill "$WATCH"
    rm held
    wait "$WATCH"
    reports '.state == "away"'
}

@test "a watch without -r is not stuck in the round after a SIGHUP" {
    cd "$T"
    in_background quorumctl --server "unix:$T/1/sock" watch /config/app --health true --exec 'while [ -e held ]; do sleep 0.05; done'
    reports '.state == "applied"'
    touch held
    kill -HUP $!
    reports '.state == "waiting" and .stuck == null'
    rm held
    reports '.state == "applied"'
}

@test "the log indents the further lines of a service's output" {
    settle 'health = ! cat trouble 2>/dev/null'
    printf 'one\ntwo\033\n' >next
    mv next trouble
    reports '.health == "unhealthy"'
    prints $'*the service is unhealthy: one\n    two\\x1b*' cat web1.log
}

@test "a host counts as waiting while a full disk holds up the rotation of a secret" {
    needs_namespaces
    mkdir "$T/etc"
    echo 'mount -t tmpfs -o size=256k tmpfs etc && exec quorumctl "$@"' >"$T/small"
    echo 'password = old' >"$T/values"
    q create /config/app/login.qtmpl '{{ password }}'
    PROGRAM='unshare --mount sh small' settle "values = $T/values"
    etc=/proc/$WATCH/root$T/etc
    echo 'password = new' >values
    run -1 cp /dev/zero "$etc/filler"
    kill -HUP "$WATCH"
    reports '.state == "waiting" and (.reason | test("No space"))'
    rm "$etc/filler"
    reports '.state == "applied"'
    prints new cat "$etc/login"
}

@test "a host rolls a change back although the disk has filled up meanwhile" {
    needs_namespaces
    mkdir "$T/disk"
    cat >"$T/small" <<'SCRIPT'
mount -t tmpfs -o size=1m tmpfs disk && mkdir disk/etc || exit
sed -i -E "s,^(install|state) = $PWD,&/disk," watch.conf && exec quorumctl "$@"
SCRIPT
    PROGRAM='unshare --mount sh small' settle 'check = true' 'exec = cat disk/etc/conf >>loaded; grep -q v1 disk/etc/conf || cat /dev/zero >disk/log'
    etc=/proc/$WATCH/root$T/disk/etc
    before=$(stat -c '%a %u %g' "$etc/conf")
    q set /config/app/conf v2
    reports '.state == "refused"'
    prints v1 cat "$etc/conf"
    prints "$before" stat -c '%a %u %g' "$etc/conf"
    prints '*v2*v1' cat loaded
    prints conf ls -A "$etc"
}

@test "two failed probes make a host unhealthy, and only a change of health costs a log entry" {
    settle 'health = echo >>probes; ! rm once && test ! -e sick'
    before=$(q --json set /config/app/conf v2 >/dev/null && q rollout wait /config/app >/dev/null && q sync)
    rm probes
    touch once
    wait_for 10 awk 'END { exit NR < 5 }' probes
    prints "$before" q sync
    touch sick
    reports '.health == "unhealthy"'
    in_place v2
    rm sick
    reports '.health == "well"'
}

@test "a sick host that finds its files in place runs exec, and is unhealthy without a refusal" {
    cp -a "$T/new" "$T/etc"
    settle 'exec = touch ran' 'health = test -e well' 'retry = 1'
    reports '.health == "unhealthy"'
    [ -e ran ]
    touch well
    reports '.health == "well"'
}

@test "a host that was sick before a change tries it once more when it has recovered" {
    settle 'exec = cat etc/conf >>web1; test ! -e sick && ! grep bad etc/conf' 'health = echo >>probes; test ! -e sick' \
        'retry = 0'
    for text in v2 bad; do
        touch sick
        reports '.health == "unhealthy"'
        q set /config/app/conf "$text"$'\n'
        reports '.state == "refused"'
        rm sick
        [ "$text" = bad ] || reports '.state == "applied"'
    done
    wait_for 20 installed web1 v1 v2 v1 v2 bad v2 bad v2
    rm probes
    wait_for 20 awk 'END { exit NR < 5 }' probes
    installed web1 v1 v2 v1 v2 bad v2 bad v2
}

@test "an edit is reported, and stays until SIGHUP" {
    settle
    echo edited >etc/conf
    reports .edited
    in_place edited
    kill -HUP "$WATCH"
    reports '.edited | not'
    in_place v1
}

@test "a command that changes its copy does not spoil the kept downloads" {
    echo same >"$T/new/other"
    settle 'check = echo more >>"$QUORUMFS_DIR/other"'
    deploy v2
    deploy v3
    in_place $'same\nmore' other
}

@test "a pin costs no copy, but a new name, a new mode and an ephemeral node arrive" {
    PROGRAM='strace -D -f -o trace -e /mkdir quorumctl' settle
    before=$(q sync)
    q rollout only web1 /config/app
    reports ".zxid > $before"
    q rollout all /config/app
    deploy v2
    prints 2 grep -c '/copy"' trace
    q mv /config/app/{conf,moved}
    wait_for 10 in_place v2 moved
    mv new/{conf,moved}
    chmod 600 new/moved
    q put -r new /config/app
    wait_for 10 prints 600 stat -c %a etc/moved
    start_ctl 1 run --register /config/app/member -- sleep 1000
    wait_for 10 test -e etc/member
    end_process $!
    wait_for 20 test ! -e etc/member
}

@test "a host outside a stage sends no report and downloads nothing" {
    settle
    host web2
    q rollout wait -w 20 -n 2 /config/app
    before=$(q --json session ls | jq '.[] | select(.host == "web1") | .changes')
    stall web2 v2 --canary web2
    gives ".[] | select(.host == \"web1\") | .changes == $before" q --json session ls
    run -1 grep -rx v2 state etc
    rm web2.slow
    ends_with 0 v2 '*2 hosts run*'
}

@test "with the system calls of RHEL 7, a watch installs, ends a hanging command and goes back" {
    needs_namespaces
    program=${QUORUMFS_STATIC:-}/quorumctl
    [ -x "$program" ] || program=$QUORUMFS_BIN/quorumctl
    PROGRAM="$QUORUMFS_TESTS/mount/older_kernel rhel7 $program" settle 'command-timeout = 5' 'check = true' \
        'exec = if grep bad etc/conf; then flock held tail -f /dev/null; fi'
    deploy v2
    fails 3 '*--command-timeout*' deploy bad
    in_place v2
    flock -n held true
}

# bats test_tags=timed
@test "install refuses a directory above the limits of a copy" {
    fill_tree 65600 --folder /config/app/many
    start
    reports '.output | test("more than 65537 nodes")'
    [ ! -e etc ]
}

# A pause of 0.1 s counts as a round trip.
# bats test_tags=timed
@test "one changed line costs at most 30 round trips, and no unchanged data" {
    for shape in '1000 400 1000' '2 1 3000000'; do
        # shellcheck disable=SC2086 # three arguments
        read -r trips bytes < <(python3 "$BATS_TEST_DIRNAME/../bench/watch_cost.py" "$T/1/sock" $shape)
        echo "$shape: $trips round trips, $bytes bytes"
        [ "$trips" -le 30 ]
        [ "$bytes" -le 600000 ] # the listings, which a slow deploy can make the watch read twice
    done
}

@test "an agent that may not mount takes a broken file back before the reload, and lets a fix through" {
    needs_root
    PROGRAM='setpriv --bounding-set -sys_admin quorumctl' settle 'exec = cat etc/made >>web1' \
        'check = cat etc/conf >>seen; grep v etc/conf && cd "$QUORUMFS_DIR" && ! grep x conf && cat conf >>made'
    run -3 deploy broken
    in_place v1
    run -3 deploy vx
    run -1 grep vx seen
    deploy v2
    echo edited >etc/conf
    deploy v3
    installed web1 v1 v2 v3
}

@test "no table keeps a version whose check has failed or hung, or whose reload has failed" {
    settle 'check = cp "$QUORUMFS_DIR/conf" table; ! grep hang table || flock held tail -f /dev/null; ! grep wrong table' \
        'exec = cat table >>web1; ! grep bad table'
    run -3 deploy wrong
    prints v1 cat table
    run -3 deploy bad
    q set /config/app/conf hang
    wait_for 20 test -e held
    q set /config/app/conf $'v1\n'
    q rollout wait -w 30 /config/app
    prints v1 cat table
    flock -n held true
    installed web1 v1 bad v1
}

@test "an unhealthy host keeps a new version, which counts once the health check has passed" {
    settle 'health = test ! -e outage' 'retry = 1'
    touch outage
    q set /config/app/conf v2
    wait_for 20 grep "installed zxid $(newest) " web1.log
    run -4 q rollout wait -w 1 /config/app
    rm outage
    q rollout wait -w 20 /config/app
    in_place v2
}

@test "the thread of the event loop writes and removes no file during a change" {
    PROGRAM='strace -D -o trace -e /mkdir|unlink|rmdir|rename|sync|open quorumctl' settle 'check = true' 'exec = ! grep bad etc/conf'
    before=$(wc -l <trace)
    deploy v2
    run -3 deploy bad
    grep -q "$T/state" trace
    run -1 grep -e "$T" -e unlink -e sync <(sed "1,${before}d" trace)
}

@test "a file with underscores and blanks works, and its agent logs lost and regained contact" {
    cd "$T"
    printf '%s\n' "server = unix:$T/none , unix:$T/1/sock" 'path = /config/app' 'exec = true' 'health_interval = 2' >watch.conf
    in_background quorumctl watch --file watch.conf 2>web1.log
    reports '.state == "applied"'
    kill -STOP "${PIDS[1]}"
    wait_for 60 grep 'lost contact' web1.log
    kill -CONT "${PIDS[1]}"
    wait_for 60 grep 'regained contact' web1.log
}

# The host had the files conf and own. Release 0.4.0 has installed conf and dropped as "old" in /PLACE, and was killed in
# the reload of conf and added as "crashed".
@test "a state of 0.4.0 with an open transaction is rolled back, and its files are still known" {
    needs_root
    tar -C "$T" -xf "$BATS_TEST_DIRNAME/../cluster/compat/agent-0.4.0-exec.tar.xz"
    LC_ALL=C sed -i "s|/PLACE|$T/etc|" "$T"/state/watch/{installed,pending}
    settle 'exec = echo $(ls etc) $(cat etc/conf "$QUORUMFS_DIR/conf") >>web1'
    prints $'conf dropped own old old\nconf own v1 v1' cat web1
    grep -rx mine state/watch/replaced
}
