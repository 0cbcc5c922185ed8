#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016 # commands for other shells
#
# What the agent does to the host's own files and permissions (docs/reference/agent.md).

load ../lib/deploy

# configure LINE...: writes a watch file with these further lines. Each one names another host, which has no report yet.
configure()
{
    cd "$T" || return 1
    NAME=web$((++STARTS))
    printf '%s\n' "server = unix:$T/1/sock" "path = ${WATCHED:-/config/app}" "install = $T/${PLACE:-etc}" \
        "state = $T/state" "name = $NAME" 'debounce = 0' 'health-interval = 100ms' "$@" >watch.conf
}

start()
{
    [ -z "${AGENT:-}" ] || end_process "$AGENT"
    configure "$@"
    # shellcheck disable=SC2086 # several words
    in_background ${AS:-} quorumctl watch --file watch.conf >>log 2>&1
    AGENT=$!
}

reports() { wait_for 60 gives ".hosts[] | select(.host == \"$NAME\") | $1" q --json rollout status --long /config; }
settle() { start "$@" && reports '.state == "applied"'; }
upload() { q put -r --delete --modes "$T/new" /config/app; }
send() { upload && q rollout wait -w 20 /config/app; }
has() { prints "$1" stat -c '%a %u:%g' "$T/etc/$2"; }

# own NAME OPTION...: gives the host a file, with the options of install(1).
own() { echo mine | install -D "${@:2}" /dev/stdin "$T/etc/$1"; }

@test "by default, names keep their permissions, also in the check and after a removal" {
    needs_root
    mkdir "$T/new/db"
    touch "$T"/new/db/{hba,fresh}
    chown -R 1000:1000 "$T/new"
    upload
    install -d -m 2750 -o 12 -g 34 "$T/etc/db"
    own db/hba -m 640 -o 56 -g 78
    setfacl -m u:90:r "$T/etc/db/hba"
    before=$(getfacl -pn "$T"/etc/{,db,db/hba})
    settle "check = getfacl -pn $T/etc/ $T/etc/db $T/etc/db/hba >seen; true"
    prints "$before" cat seen
    has '644 12:34' db/fresh
    mv new/db .
    send
    [ ! -e etc/db ]
    grep "removed $T/etc/db/hba; .*state/watch/replaced/db/hba" log
    mv db new
    send
    prints "$before" getfacl -pn "$T"/etc/{,db,db/hba}
}

# bats test_tags=large
@test "in a random life, no file of the host is lost or exposed" {
    for permissions in host tree; do
        python3 "$BATS_TEST_DIRNAME/host_life.py" "$T/1/sock" "$T" "$permissions" "${LIFE_SEED:-1}" "${LIVES:-1}"
    done
}

# bats test_tags=large
@test "owner takes local names, and only a chmod that would be overwritten is an edit" {
    needs_root
    own conf -m 644
    own other -m 644
    install -m 600 /dev/null "$T/new/key"
    upload
    for line in 'owner = no-such-user' 'owner = root:no-such-group' 'owner = :' 'permissions = hosts' 'exclude = !a' \
        $'permissions = tree\nowner = root'; do
        configure "$line"
        fails 2 '*watch.conf:*' quorumctl watch --file watch.conf
    done
    settle 'owner = nobody:34'
    has "644 $(id -u nobody):34" conf
    has '644 0:0' other
    has '755 0:0' .
    chmod 664 etc/{conf,key}
    reports ".edited and .output == \"$T/etc/key\""
}

# bats test_tags=large
@test "permissions = tree warns, follows a chgrp, and keeps attributes and a rendered secret" {
    needs_namespaces
    own conf -m 600
    own secret -m 640 -g 34
    setfattr -n user.note -v kept "$T/etc/conf"
    settle 'permissions = tree' 'check = cd "$QUORUMFS_DIR" && cat conf >next && mv next secret' 'exec = ! grep bad etc/conf'
    grep "warning: $T/etc/conf .*600 -> 644.*permissions = host" log
    run -3 deploy bad
    echo v2 >new/conf
    chgrp 56 new/conf
    send
    has '644 0:56' conf
    has '640 0:34' secret
    prints v2 cat etc/secret
    prints kept getfattr --only-values -n user.note etc/conf
    settle
    prints mine cat etc/secret
}

# bats test_tags=large
@test "the dry run names each change beside a running agent, and exclude leaves installed names alone" {
    mkdir "$T/new/keys"
    touch "$T"/new/{dropped,keys/host.key}
    upload
    own conf -m 600
    own other
    configure 'permissions = tree' 'check = touch ran'
    prints "*replace $T/etc/conf; the host's own; mode 600 -> 644; 'permissions = host' would keep the host's*create *leave   $T/etc/other*" \
        quorumctl watch --file watch.conf --dry-run
    gives '.files | length == 6' quorumctl --json watch --file watch.conf --dry-run
    prints '' find . -name state -o -name ran -o -path ./etc/dropped
    gives '.hosts == []' quorumctl --server "unix:$T/1/sock" --json rollout status --long /config
    settle
    kill -STOP "$AGENT"
    rm -r new/{dropped,keys}
    upload
    prints "*remove  $T/etc/dropped*keys/host.key; excluded*" \
        quorumctl watch --file watch.conf --dry-run --exclude '*.key' --exclude other --delete
    kill -KILL "$AGENT"
    settle 'delete = true' 'exclude = **/*.key' 'exclude = /other' 'check = test -e etc/keys/host.key'
    prints 'conf, keys, other' ls -m etc
}

# bats test_tags=large
@test "a new path without files removes nothing, but a deploy with --allow-empty does" {
    settle
    q create --dir /config/next
    for deletes in true false; do
        WATCHED=/config/next start "delete = $deletes"
        reports '.state == "refused" and (.output | test("has no files"))'
        [ -e etc/conf ]
    done
    q deploy -w 20 new /config/next
    rm new/conf
    q deploy -w 20 --allow-empty new /config/next
    [ ! -e etc/conf ]
}

@test "only the check sees a new place, beside the host's other names, and a table that it compiles there stays" {
    needs_namespaces
    own sub/other -m 644
    ln -s sub/other "$T/etc/link"
    chmod 751 "$T/etc"
    for place in conf deep/conf; do
        WATCHED=/config/app/conf PLACE=etc/$place settle "check = cat etc/$place etc/link >etc/$place.db &&$(
            ) stat -c %a etc >>etc/$place.db && test ! -e /proc/\$PPID/root$T/etc/${place%/*}"
        prints $'v1\nmine\n751' cat "etc/$place.db"
        prints v1 cat "etc/$place"
    done
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "a check sees a new place in the root directory" {
    needs_namespaces
    place=/quorumfs-test-$$
    cd "$T"
    in_background quorumctl --server "unix:$T/1/sock" watch /config/app --install $place --state state \
        --check "cat $place/conf >>$T/seen; false"
    wait_for 20 grep v1 seen
    [ ! -e $place ]
}

@test "a file replaces a dangling link after its check, and a directory waits for the link's target" {
    needs_namespaces
    mkdir "$T/etc"
    ln -s ../missing "$T/etc/conf"
    ln -s ../volume "$T/etc/dir"
    WATCHED=/config/app/conf PLACE=etc/conf settle 'check = grep v1 etc/conf'
    prints 'regular file' stat -c %F etc/conf
    [ ! -e missing ]
    PLACE=etc/dir start 'check = grep v1 etc/dir/conf'
    wait_for 20 grep "link to a missing directory.*trying again" log
    mkdir volume
    wait_for 20 grep v1 volume/conf
}

@test "a failed check changes no file of the host, however large, and what a good one writes is installed" {
    needs_namespaces
    for name in large uploads/{large,deep/small,deep/opened,removed} sockets/small; do
        own "$name" -m 644
    done
    truncate -s 5M "$T"/etc/{large,uploads/large}
    mkfifo "$T/etc/sockets/fifo"
    before=$(cd "$T" && find etc -type f -exec cksum {} + | sort)
    writes='cd etc && test -p sockets/fifo && sed -i s/mine/ours/ large uploads/large && rm -f uploads/removed'
    writes+=' && echo new | tee large uploads/deep/small sockets/small && : >>uploads/deep/opened'
    start "check = $writes && echo written && false"
    reports '.state == "refused" and (.output | test("written"))'
    prints "$before" eval 'find etc -type f -exec cksum {} + | sort'
    settle "check = $writes"
    prints $'new\nnew\nnew\nmine' cat etc/{large,uploads/deep/small,sockets/small,uploads/removed}
    [ ! -e state/watch/replaced/uploads/deep/opened ]
}

@test "a check can write a large excluded file, but the host's stays the same" {
    needs_namespaces
    own app.log -m 644
    truncate -s 5M "$T/etc/app.log"
    before=$(cksum "$T/etc/app.log")
    start 'exclude = *.log' 'check = grep -q mine etc/app.log && echo new >etc/app.log && echo written && false'
    reports '.state == "refused" and (.output | test("written"))'
    prints "$before" cksum "$T/etc/app.log"
    settle 'exclude = *.log' 'check = echo new >>etc/app.log'
    prints "$before" cksum "$T/etc/app.log"
}

@test "a large directory that cannot have an overlay is read-only for the check, with the mounts in it" {
    needs_namespaces
    own uploads/large -m 644
    truncate -s 5M "$T/etc/uploads/large"
    mkdir "$T"/{volume,etc/uploads/volume}
    echo mine >"$T/volume/file"
    printf '%s\n' 'mount --bind volume etc/uploads/volume && exec "$@"' >"$T/with_volume"
    AS='unshare --mount sh with_volume' start \
        'check = cd etc/uploads && grep -q mine volume/file && ! touch large && ! rm volume/file && echo denied && false'
    reports '.state == "refused" and (.output | test("denied") and test("Read-only"))'
    prints mine cat volume/file
}

# Asserts a row of docs/known-faults.md. Once the check passes, expect "applied" and delete that row.
@test "known fault: a check cannot rename a file over one that lies beside a missing place" {
    needs_namespaces
    own conf.db -m 644
    WATCHED=/config/app/conf PLACE=etc/conf start 'check = cp etc/conf etc/conf.tmp && mv etc/conf.tmp etc/conf.db'
    reports '.state == "refused" and (.output | test("busy"))'
    prints mine cat etc/conf.db
}

@test "a command in quotes gets a hint, and a missing program gets none" {
    for key in check exec health; do
        start "$key = \"echo x\"" 'retry = 0'
        reports '.output // "" | test("remove the quotes")'
    done
    start 'check = "/no/program" x'
    reports '.state == "refused" and (.output | test("quotes") | not)'
}

@test "a report names the files that are edited now" {
    echo v1 >"$T/new/other"
    upload
    settle
    echo edited >etc/conf
    reports ".edited and .output == \"$T/etc/conf\""
    echo edited >etc/other
    reports '.edited and (.output | test("etc/conf") and test("etc/other"))'
}

@test "a failed rotation goes back to the earlier files, not to another zxid" {
    echo '{{ word }}' >"$T/new/own.qtmpl"
    echo 'word = good' >"$T/values"
    upload
    settle "values = $T/values" 'exec = grep good etc/own'
    echo 'word = bad' >values
    kill -HUP "$AGENT"
    reports '.state == "refused"'
    grep 'going back to the previous files' log
    prints good cat etc/own
}

@test "a check that fails or is killed leaves no directory on the host" {
    needs_namespaces
    for path in /config/app{,/conf}; do
        WATCHED=$path PLACE=etc/deep/name start 'check = kill -KILL $(ps -o ppid= -p $PPID)'
        wait "$AGENT" || true
        WATCHED=$path PLACE=etc/deep/name start 'check = false'
        reports '.state == "refused"'
        end_process "$AGENT"
        [ ! -e etc ]
    done
    start 'exec = false'
    reports '.state == "refused"'
    wait_for 20 test ! -e etc # The agent tries again, and each try makes the directory for a moment.
}

@test "an agent that may neither mount nor change others' files keeps permissions and default ACLs" {
    needs_root
    own conf -m 440 -o 12 -g 34
    setfacl -d -m u:56:r,o::- "$T/etc"
    AS='setpriv --bounding-set -fowner,-sys_admin' settle 'permissions = host' 'check = grep v etc/conf'
    mkdir new/sub
    touch new/sub/fresh
    ln -s conf new/link
    echo v2 >new/conf
    chown -hR 1000 new
    send
    has '440 12:34' conf
    has '777 0:0' link
    cp new/sub/fresh etc/copied
    prints "$(getfacl -cn etc/copied)" getfacl -cn etc/sub/fresh
}

# The archive has the `etc` and `state` of an agent of 0.4.0 that installed at /tmp/etc. Its second version took `key` over
# from the host, and it was killed during the reload of its third.
@test "a state directory of 0.4.0 with an open transaction rolls back, and knows the host's original" {
    needs_root
    tar -C "$T" -xf "$BATS_TEST_DIRNAME/../cluster/compat/agent-0.4.0.tar.xz"
    LC_ALL=C sed -i "s|/tmp/etc|$T/etc|" "$T"/state/watch/{installed,pending}
    prints v3 cat "$T/etc/conf"
    echo v2 | tee "$T"/new/{conf,key}
    upload
    settle 'exec = cat etc/conf >>web'
    installed web v2 v2
    prints 'conf, key' ls -m etc
    [ ! -e state/watch/replaced/conf ]
    rm new/key
    send
    prints mine cat etc/key
    has '600 0:0' key
}

@test "a file that replaces a symlink of the host is no wider than the link's target" {
    needs_namespaces
    own ../secret -m 600 -o 12 -g 34
    mkdir -p "$T/etc"
    ln -s ../secret "$T/etc/rendered"
    upload
    settle 'check = rm -f "$QUORUMFS_DIR/rendered"; date +%N >"$QUORUMFS_DIR/rendered"'
    has '600 12:34' rendered
    echo next >new/conf
    send
    has '600 12:34' rendered
    ln -s ../secret etc/key
    settle 'permissions = host'
    for round in 1 2; do
        echo "$round" >new/key
        send
        has '600 12:34' key
    done
}

# Gives the agent a systemctl whose unit is active, crashes once on reloading a bad file, and is active again immediately.
mock_unit()
{
    install -D /dev/stdin "$T/bin/systemctl" <<'SCRIPT'
#!/bin/sh
[ "$1" != is-system-running ] || exec echo starting
[ "$1" != list-jobs ] || exec cat jobs
case $2 in
show) printf '%s\n' LoadState=loaded ActiveState=active "CanReload=${CAN_RELOAD:-yes}" "NRestarts=$(wc -l <crashes)" ;;
reload | restart) echo "$2 $(cat etc/conf)" >>calls && { grep bad etc/conf >>crashes || true; } ;;
esac
SCRIPT
    touch "$T/crashes" "$T/jobs"
    PATH=$T/bin:$PATH
}

@test "a unit that is reloaded without a check gets one warning, also in the dry run" {
    mock_unit
    settle 'service = app'
    echo next >new/conf
    send
    prints 1 grep -c 'app is reloaded without a check' log
    run -0 quorumctl watch --file watch.conf --dry-run
    matches "$output" '*app is reloaded without a check*'
    for option in --check=true --exec=true; do
        run -0 quorumctl watch --file watch.conf --dry-run "$option"
        [[ $output != *'without a check'* ]]
    done
    run -0 env CAN_RELOAD=no quorumctl watch --file watch.conf --dry-run
    [[ $output != *'without a check'* ]]
}

@test "a unit that has just crashed is restarted, and one that has recovered is reloaded" {
    mock_unit
    settle 'service = app' 'health = echo >>probes'
    echo bad >new/conf
    run -3 send
    prints $'reload bad\nrestart v1' tail -n 2 calls
    echo >>crashes
    rm probes
    # The first of these probes may have begun before the crash.
    wait_for 20 awk 'END { exit NR < 2 }' probes
    echo next >new/conf
    send
    prints 'reload next' tail -n 1 calls
}

@test "a service that ends in a shutdown is not unhealthy, although an old systemd says starting" {
    mock_unit
    settle 'service = app' 'health = echo >>probes; [ ! -e down ]'
    echo '7 shutdown.target start waiting' >"$T/jobs"
    touch down
    rm -f probes
    wait_for 20 awk 'END { exit NR < 10 }' probes
    run -1 grep unhealthy log
    : >"$T/jobs"
    wait_for 20 grep unhealthy log
}

@test "the rollback of a deploy replaces a local edit with which the service does not start" {
    echo good >"$T/new/conf"
    upload
    settle 'exec = cp etc/conf loaded' 'health = grep -x good loaded' 'retry = 1'
    echo mistyped >etc/conf
    echo deadly >new/conf
    run -3 q deploy -w 30 new /config/app
    prints good cat loaded
    grep -r mistyped state/watch/replaced
}

# bare PLACE OPTION...: starts an agent that names no state, and waits until it has installed the tree.
bare()
{
    # shellcheck disable=SC2086 # several words
    in_background ${AS:-} quorumctl --server "unix:$T/1/sock" watch --name "$1" --install "$T/$1" "${@:2}" /config/app 2>>"$T/$1.log"
    wait_for 20 cmp "$T/new/conf" "$T/$1/conf"
    q rollout wait -w 20 /config/app
}

@test "an agent that names no state keeps the originals, and remembers what it has installed" {
    own conf
    touch "$T/new/dropped"
    upload
    bare other
    bare etc
    end_process $!
    prints mine cat "$(sed -n 's/.*saved as //p' "$T/etc.log")"
    rm "$T/new/dropped"
    echo v2 >"$T/new/conf"
    upload
    prints "*remove  $T/etc/dropped*" q watch --dry-run --install "$T/etc" /config/app
    bare etc
    wait_for 20 test ! -e "$T/etc/dropped"
}

@test "a user's default state is in the home directory, and without one the agent replaces nothing" {
    needs_root
    local user='setpriv --reuid 54321 --regid 54321 --clear-groups env -u XDG_STATE_HOME'
    own conf
    install -d -o 54321 "$T/home" "$T/etc"
    chown 54321 "$T/etc/conf"
    chmod 755 "$T" "$T/1"
    cp "$QUORUMFS_BIN/quorumctl" "$T"
    # shellcheck disable=SC2086 # several words
    as_user() { $user "$@" "$T/quorumctl" --server "unix:$T/1/sock" watch --install "$T/etc" /config/app; }
    fails 2 '*no home directory*--state*' as_user -u HOME
    fails 1 "*cannot use the directory /none/.local/state/*'state'*" as_user HOME=/none
    prints mine cat "$T/etc/conf"
    AS="$user HOME=$T/home PATH=$T:/usr/bin" bare etc
    prints mine cat "$T"/home/.local/state/quorumfs-watch/etc-*/watch/replaced/conf
}

# Does all that vim, Emacs and git do to a directory without changing one of its files.
look_around()
{
    local top=${WATCHED:-/config/app}
    for name in .conf.swp .conf.swx '#conf#' .git/refs/tags/v1 sub/.hg/store sub/.x.swo "$@"; do
        q create -p "$top/$name" "$RANDOM"
    done
    ln -s me@host.1 "$T/a$top/.#conf"
    q mv "$top/.conf.swx" "$top/.conf.swo"
    q rm "$top/.conf.swo"
}

# recorder NAME OPTION...: starts an agent that appends a line to $T/NAME.runs for each command.
recorder()
{
    start_ctl 1 watch -d 0 --name "$1" --check "echo check >>$T/$1.runs; ! grep -rs bad \"\$QUORUMFS_DIR\"" \
        --exec "ls -A \"\$QUORUMFS_DIR\" 2>&- | xargs echo exec >>$T/$1.runs" "${@:2}" "${WATCHED:-/config/app}"
    wait_for 20 grep exec "$T/$1.runs"
}

has_run() { prints "$2" grep -c . "$T/$1.runs"; }

@test "editors, version control and excluded names cause no command, but a report" {
    mount_tree a 1
    q create --dir /config/app/sub
    recorder install --install "$T/etc" --exclude '*.log' --exclude /cache/
    recorder copy -r
    recorder no-copy -r --no-copy
    recorder children
    q rollout wait -w 20 -n 4 /config/app
    look_around
    q rollout wait -w 20 -n 4 /config/app
    for name in install copy no-copy children; do
        has_run $name 2
    done
    q create -p /config/app/cache/x.qtmpl 1
    q create /config/app/sub/error.log 1
    wait_for 20 gives ".hosts[] | select(.host == \"install\").running_zxid >= $(newest)" q --json rollout status --long /config/app
    has_run install 2
    q set /config/app/conf v2
    wait_for 20 has_run install 4
    prints 'exec conf sub' tail -n 1 "$T/install.runs"
    prints "$T/etc/conf" find "$T/etc" ! -type d
}

@test "a swap file gets a refused version no further try" {
    mount_tree a 1
    q create --dir /config/app/sub
    recorder web --install "$T/etc" --exclude '*.log'
    q set /config/app/conf bad
    run -3 q rollout wait -w 20 /config/app
    before=$(<"$T/web.runs")
    look_around error.log
    run -3 q rollout wait -w 20 /config/app
    prints "$before" cat "$T/web.runs"
}

@test "without a history, and with --once, only a change of the agent's own files counts" {
    mount_tree a 1
    WATCHED=/plain
    q create -p /plain/sub/conf v1
    recorder web -r
    start_ctl 1 watch --once -r -d 0 --since "$(field czxid q --json stat /plain/sub/conf)" \
        --exec "ls \$QUORUMFS_DIR >$T/once" /plain
    once=$!
    look_around
    q mv /plain/.conf.swp /plain/recovered
    wait "$once"
    prints 'recovered*' cat "$T/once"
    wait_for 20 grep recovered "$T/web.runs"
    prints $'check\nexec sub\ncheck\nexec recovered sub' cat "$T/web.runs"
}

@test "excluded values still reach the templates, and a mode that the host ignores causes no reload" {
    echo 'port = 1' >"$T/new/.qvalues"
    echo '{{ port }}' >"$T/new/site.qtmpl"
    upload
    recorder web --install "$T/etc" --exclude '.*'
    echo 'port = 2' | q set /config/app/.qvalues -
    q rollout wait -w 20 /config/app
    prints 2 cat "$T/etc/site"
    chmod 664 "$T/new/conf"
    echo 'port = 2' >"$T/new/.qvalues"
    send
    prints 2 grep -c exec "$T/web.runs"
}
