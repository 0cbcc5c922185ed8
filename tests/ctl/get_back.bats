#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# quorumctl restore --missing, from a history and from a snapshot, and restore --into.

load ../lib/cluster

# Prints the names, metadata and contents of a tree.
tree_of()
(
    cd "$1" || exit
    find . -printf '%P %y %m %U %G %T@ %l\n' -type f -printf '%P %n links\n' | sort
    find . -type f -exec cksum {} + | sort
    find . -print0 | sort -z | xargs -0 getfattr -hd -m '^user.color|posix_acl'
)

# Fills /d, and saves it in $T/snapshot and as the zxid BEFORE.
start()
{
    needs_root
    SETTINGS='file_bytes_max = 4M' start_ensemble 1
    q history --create /d
    mount_tree a 1
    D=$T/a/d
    mkdir -p "$D/gone/sub/empty" "$D/kept" "$D/blocked"
    echo old | tee "$D"/{edited,kept/one,kept/moved,gone/file,blocked/file} >/dev/null
    head -c 2500000 /dev/urandom >"$D/gone/large"
    ln "$D/kept/one" "$D/gone/sub/same"
    ln -s nowhere "$D/gone/link"
    mkfifo "$D/gone/fifo"
    chown 7:8 "$D/gone/file"
    setfacl -m u:9:r "$D/gone/file"
    setfattr -n user.color -v blue "$D/gone/file"
    chmod 4750 "$D/gone/large"
    chmod 555 "$D/gone/sub"
    q set /d/gone/sub/empty 'of the directory'
    sync "$T/a"
    touch -h -d '2001-02-03 04:05:06.789' "$D"/gone/{file,link,sub} "$D/gone"
    sync "$T/a"
    tree_of "$D/gone" >"$T/gone"
    BEFORE=$(applied 1)
    q snapshot save "$T/snapshot"
}

# undoes_only_removals SOURCE...
undoes_only_removals()
{
    rm -r "$D/gone" "$D/kept/one" "$D/blocked"
    mv "$D/kept/moved" "$D/kept/renamed"
    echo new | tee "$D"/{edited,kept/added,blocked} >/dev/null
    chmod 700 "$D/kept"
    sync "$T/a"
    prints '*gone/*Nothing was changed.' q restore --missing --dry-run "$@" /d
    not q stat /d/gone
    fails 0 '*blocked*in the way*' q restore --missing "$@" /d
    sync "$T/a"
    tree_of "$D/gone" | diff "$T/gone" -
    [ "$D/kept/one" -ef "$D/gone/sub/same" ]
    [ "$(cat "$D"/{edited,blocked,kept/{added,one,moved,renamed}} | xargs)" = 'new new new old old old' ]
    [ "$(stat -c %a "$D/kept")" = 700 ]
    prints $'blocked\nedited\ngone\nkept' q ls /d
    tree_of "$D" >"$T/whole"
    q restore --missing "$@" /d
    q restore --missing "$@" /d/edited
    sync "$T/a"
    tree_of "$D" | diff "$T/whole" -
    q restore --missing "$@" /d/gone /d/kept
    prints old q get /d/kept/file
}

@test "--missing brings back removed files from a history, with their dates, and changes no other" {
    start
    undoes_only_removals --at "$BEFORE"
}

# bats test_tags=large
@test "--missing brings back removed files from a snapshot, with their dates, and changes no other" {
    start
    undoes_only_removals "$T/snapshot"
}

# bats test_tags=large
@test "--missing names a directory with its own history, which it does not search" {
    start_ensemble 1
    q history --create /d
    q history --create /d/own
    q create /d/own/file 1
    before=$(applied 1)
    q rm /d/own/file
    prints $'own/  not searched: *\nNothing else is missing*' q restore --missing --at "$before" /d
    q restore --missing --at "$before" /d/own
    prints 1 q get /d/own/file
}

# bats test_tags=large
@test "--missing fills the whole tree from a snapshot, across histories and quotas" {
    start_ensemble 1
    q history --create /past
    q create -p /past/limited/file 1
    q quota --nodes 10 /past/limited
    q create /past/file 2
    q create /file 3
    q snapshot save "$T/snapshot"
    for path in /past/limited/file /past/file /file; do
        q rm "$path"
    done
    gives '.nodes == 3' q --json restore --missing "$T/snapshot" /
    [ "$(q get /past/limited/file)$(q get /past/file)$(q get /file)" = 123 ]
}

# bats test_tags=large
@test "a directory that is restored from a snapshot gets its history settings back" {
    start_ensemble 1
    q history --create --keep 14d --bytes 5M /site/shared
    q create --dir /site/shared/spool
    q history --none /site/shared/spool
    q history --create /site/exists
    q snapshot save "$T/snapshot"
    q restore "$T/snapshot" /site /copy
    q create -p --dir /other/exists
    fails 0 '*/other/exists*had a history*' q restore --missing "$T/snapshot" /site /other
    for top in /copy /other; do
        prints "$top/shared keeps 14 days, at most 5.0 MiB*" q history $top/shared
        prints "$top/shared/spool is set to keep no history" q history $top/shared/spool
    done
    prints '/other/exists has no history' q history /other/exists
}

# bats test_tags=large
@test "--missing --at brings each file back as it was before its removal" {
    start
    echo edited >>"$D/gone/file"
    chown 11:12 "$D/gone/file"
    setfacl --set u::rw,u:10:r,g::-,o::- "$D/gone/file"
    echo tail >>"$D/gone/large"
    ln -sfn elsewhere "$D/gone/link"
    chmod 700 "$D/gone/sub"
    sed -i s/old/replaced/ "$D/edited"
    mv "$D/kept/moved" "$D/kept/renamed"
    echo renamed >"$D/kept/renamed"
    sync "$T/a"
    tree_of "$D/gone" | grep -v '^ d ' >"$T/gone"
    rm -r "$D/gone" "$D/edited" "$D/kept/renamed"
    sync "$T/a"
    prints '*gone/sub/same  *hard link*' q restore --missing --at "$BEFORE" /d
    sync "$T/a"
    tree_of "$D/gone" | grep -v '^ d ' | diff "$T/gone" -
    [ "$D/kept/one" -ef "$D/gone/sub/same" ]
    [ "$(cat "$D"/{edited,kept/moved} | xargs)" = 'replaced old' ]

    # The other name lies outside the restored directory.
    rm -r "$D/gone"
    sync "$T/a"
    q restore --missing --at "$BEFORE" /d/gone
    sync "$T/a"
    [ "$D/kept/one" -ef "$D/gone/sub/same" ]
}

# bats test_tags=large
@test "--missing --at shows nothing that was written after a name had ended, in place or at a target" {
    start
    cd "$D"
    mkdir -m 700 closed
    mkdir open moved swapped next
    echo draft | tee open/{a,t,linked,first,acl} moved/{f,early} swapped/f >/dev/null
    ln open/linked closed/linked
    ln open/first closed/second
    ln open/acl closed/acl
    sync "$T/a"
    before=$(applied 1)
    rm open/{linked,first,acl} moved/early
    echo edit | tee {moved,swapped}/f open/t >/dev/null
    chmod 600 {moved,swapped}/f open/t
    sync "$T/a"
    mv open/{a,t} moved swapped closed
    mv next swapped
    mkdir moved
    mv moved closed/again
    echo SECRET | tee -a closed/{a,t,linked,second,moved/f,swapped/f} >/dev/null
    setfacl -m u:9:r closed/acl
    sync "$T/a"
    rm closed/second
    sync "$T/a"
    q restore --missing --at "$before" /d /copy
    q restore --missing --at "$before" /d/swapped
    q restore --missing --at "$before" /d/moved/f /f
    q restore --missing --at "$before" /d
    sync "$T/a"
    prints edit q get /f
    for top in "$D" "$T/a/copy"; do
        cd "$top"
        [ "$(cat open/{a,linked,first} moved/early | xargs)" = 'draft draft draft draft' ]
        [ "$(cat open/t {moved,swapped}/f closed/second | xargs)" = 'edit edit edit draft SECRET' ]
        [ "$(stat -c %a open/t {moved,swapped}/f | xargs)" = '600 600 600' ]
        [ -z "$(getfacl -s open/acl)" ]
    done
    cd /
}

# bats test_tags=large
@test "--missing --at links only names that a file has had at the same time" {
    start
    cd "$D"
    mkdir app
    echo old | tee app/{conf,other,one} >/dev/null
    echo new | tee app/{conf,other}.new >/dev/null
    ln app/one app/two
    ln app/other.new app/backup
    sync "$T/a"
    before=$(applied 1)
    mv app/conf.new app/conf
    mv app/other.new app/other
    sync "$T/a"
    for name in one two backup other conf; do
        rm app/$name
        sync "$T/a"
    done
    q restore --missing --at "$before" /d
    sync "$T/a"
    [ "$(cat app/conf{,.new} | xargs)" = 'new new' ]
    [ ! app/conf -ef app/conf.new ]
    [ ! app/other -ef app/other.new ]
    [ app/one -ef app/two ]
    cd /
}

# bats test_tags=large
@test "--missing --at needs no lookup for each directory above a removed name" {
    reads() { curl -sSf "http://${HTTP[1]}/metrics" | sed -n 's/^quorumfs_reads_total //p'; }
    give_http_ports 1
    start_ensemble 1
    local path='' names=()
    for _ in {1..50}; do
        path+=/sub
        mkdir -p "$T/local$path"
        echo old >"$T/local$path/file"
        names=("/d$path/file" "/d$path" "${names[@]}")
    done
    q history --create /d
    q put -r "$T/local" /d >/dev/null
    before=$(applied 1)
    q set "${names[0]}" new
    q rm "${names[@]}"
    count=$(reads)
    q restore --missing --at "$before" /d >/dev/null
    count=$(($(reads) - count))
    echo "$count reads for ${#names[@]} names"
    [ "$count" -gt 0 ]
    [ "$count" -le $((5 * ${#names[@]})) ]
    prints new q get "${names[0]}"
}

# bats test_tags=large
@test "log shows an rm -r as one line, whose point restores it" {
    start
    rm -r "$D/gone"
    sync "$T/a"
    prints '*WHAT'$'\n''* rm  gone/  removed, with 8 names in it; restore --missing --at *' q log -n 1 /d
    q restore --missing --at "${output##* }" /d
    sync "$T/a"
    tree_of "$D/gone" | diff "$T/gone" -
    [ "$(q log --all /d | grep -c 'removed$')" = 8 ]
    gives '[.changes[] | select(.what == "removed")] | length == 8' q --json log /d
}

@test "--into writes a path of a snapshot to a local directory without a replica, and overwrites nothing" {
    start
    q create --plain /zk data
    q create --plain /zk/child leaf
    q snapshot save "$T/snapshot"
    kill_mount a
    stop_replica 1
    q restore --into "$T/out" "$T/snapshot" /
    tree_of "$T/out/d/gone" | diff "$T/gone" -
    [ "$(cat "$T/out/zk"/{.znode-data,child}) $(stat -c %a "$T/out")" = 'dataleaf 700' ]
    ln -s "$T/elsewhere" "$T/out/edited"
    fails 1 "*'$T/out/edited': File exists*" q restore --into "$T/out" "$T/snapshot" /d/edited
    [ ! -e "$T/elsewhere" ]
    fails 1 '*not in the snapshot*' q restore --into "$T/none" "$T/snapshot" /typo
    [ ! -e "$T/none" ]

    install -d -o 1234 "$T/user"
    install -d -m 1777 "$T/public"
    for shared in user public; do
        fails 1 '*other users can write*name a new directory*' q restore --into "$T/$shared" "$T/snapshot" /d/gone
        [ ! -e "$T/$shared/gone" ]
        q restore --into "$T/$shared/new" "$T/snapshot" /d/gone
    done
    install -o 1234 "$T/snapshot" "$QUORUMFS_BIN/quorumctl" "$T/user"
    chmod 755 "$T"
    fails 0 '*left out*owners*' setpriv --reuid 1234 --regid 1234 --clear-groups \
        "$T/user/quorumctl" --server "unix:$T/1/sock" restore --into "$T/user" "$T/user/snapshot" /d/gone
    [ "$(stat -c '%a %u %s' "$T/user/gone/large")" = '750 1234 2500000' ]
}
