#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# What a deploy takes from its directory (docs/reference/deploys.md, "What is left out"), and the key of a pipeline.

load ../lib/deploy

send() { q deploy --no-hosts "$@" "$T/new" /config/app; }

# files NAME:MODE...: makes these local files, or changes their modes.
files()
{
    local each
    for each; do
        echo x >"$T/new/${each%:*}"
        chmod "${each#*:}" "$T/new/${each%:*}"
    done
}

# have_modes NAME:MODE...: the files in the tree have these modes.
have_modes()
{
    local each
    for each; do
        q stat "/config/app/${each%:*}" | grep -E "^mode +0?${each#*:}" || return 1
    done
}

@test "from a git work tree, files gain no right but x, and new ones are not writable for others" {
    files key:600 script:640 wide:644
    send
    git init -q "$T"
    files key:666 script:777 wide:600 fresh:666 new.pem:644
    mkdir -m 777 "$T/new/dir"
    fails 0 '*wide: its mode narrows from 644 to 600*' send --private '*.pem'
    have_modes key:600 script:750 wide:600 fresh:644 dir:755 new.pem:600
    send --modes
    have_modes key:666 script:777 dir:777
}

@test "from another directory, only --modes opens an existing name, and the output names what stays closed" {
    files key:600 script:640 becomes-dir:600
    mkdir -m 700 "$T/new/"{dir,becomes-file}
    send
    rm -r "$T/new/"becomes-*
    files key:644 script:755 fresh:666 becomes-file:644
    chmod 755 "$T/new/dir"
    mkdir -m 755 "$T/new/becomes-dir"
    fails 0 '*key: it stays closed, with the mode 600 instead of 644; only --modes*' send --dry-run
    fails 0 '*becomes-dir: it stays*becomes-file: it stays*dir: it stays*key: it stays*script: it stays*' send
    have_modes key:600 script:750 fresh:666 dir:700 becomes-dir:700 becomes-file:600
    fails 0 '*key: it stays closed*' q deploy --no-hosts "$T/new/key" /config/app/key
    have_modes key:600
    send --modes
    have_modes key:644 script:755 dir:755
}

# bats test_tags=large
@test "a local ACL may close an existing name, but opens it only with --modes" {
    needs_root
    chmod 755 "$T"
    reads() { setpriv --reuid 1500 --regid 1500 --clear-groups quorumctl --server "unix:$T/1/sock" get "/config/app/$1"; }
    files key:600 public:644
    send
    setfacl -m u:1500:r "$T/new/key"
    setfacl -m u:1500:- "$T/new/public"
    fails 0 '*key: it stays closed, without the ACL of the source*' send
    fails 1 '*ACCESS*' reads key
    fails 1 '*ACCESS*' reads public
    closed=$(newest)
    send --modes
    reads key
    open=$(newest)
    q deploy --no-hosts --at "$closed" /config/app
    fails 0 '*key: it stays closed*' q deploy --no-hosts --at "$open" /config/app
    fails 1 '*ACCESS*' reads key
}

@test "--at opens a name only with --modes, be it by its mode, its owner or an ACL that has gone" {
    needs_root
    chmod 755 "$T"
    reads() { setpriv --reuid 1500 --regid 1500 --clear-groups quorumctl --server "unix:$T/1/sock" get "/config/app/$1"; }
    files mode:644 owner:600 group:640 acl:644
    chown 1500 "$T/new/owner"
    chgrp 1500 "$T/new/group"
    q put -r "$T/new" /config/app
    open=$(newest)
    chown 0:0 "$T/new/"*
    chmod 600 "$T/new/mode"
    setfacl -m u:1500:- "$T/new/acl"
    echo next | tee "$T/new/"*
    q put -r --modes "$T/new" /config/app
    fails 0 '*acl: it stays*group: it stays*mode: it stays*owner: it stays*' q deploy --no-hosts --at "$open" /config/app
    for name in mode owner group acl; do
        prints x q get "/config/app/$name"
        fails 1 '*ACCESS*' reads "$name"
    done
    q deploy --no-hosts --at "$open" --modes /config/app
    for name in mode owner group acl; do
        reads "$name"
    done
}

# bats test_tags=large
@test "--at brings back no revoked ZooKeeper ACL and no default ACL without --modes, but an ACL that closes" {
    mount_tree a 1
    files revoked:600 bare:644 widened:600
    send
    q acl --set sasl:old:r /config/app/revoked
    q acl --set sasl:app:r /config/app/widened
    earlier=$(newest)
    q acl --set sasl:app:r /config/app/revoked
    q acl --set sasl:app:r /config/app/bare
    q acl --set sasl:app:rw,sasl:other:r /config/app/widened
    setfacl -d -m o::- "$T/a/config/app"
    fails 0 '*app: it stays closed, with its default ACL*bare: it stays closed, with its ZooKeeper ACL*revoked: it stays*' \
        q deploy --no-hosts --at "$earlier" /config/app
    for name in revoked bare widened; do
        prints sasl:app:r q acl "/config/app/$name"
    done
    sync -d "$T/a"
    getfacl -d "$T/a/config/app" | grep -x other::---
    q deploy --no-hosts --at "$earlier" --modes /config/app
    prints sasl:old:r q acl /config/app/revoked
    prints world:anyone:r q acl /config/app/bare
    sync -d "$T/a"
    prints '' getfacl -cdp "$T/a/config/app"
}

# bats test_tags=large
@test "a file that a deploy closes keeps its ZooKeeper ACL, and gains none from its directory" {
    files plain:644 named:644
    send
    q acl --set sasl:other:r /config/app/named
    q acl --set sasl:app:cdrwa,sasl:other:r /config/app
    echo secret | tee "$T/new/plain" "$T/new/named"
    send --private plain --private named
    prints world:anyone: q acl /config/app/plain
    prints sasl:other:r q acl /config/app/named
}

# bats test_tags=large
@test "a name that a stopped deploy has closed stays closed in the next one" {
    two_hosts
    files old:644
    send
    files fresh:644
    echo v2 >"$T/new/conf"
    : >"$T/web1.slow"
    start_ctl 1 deploy --batch 1 --canary web1 --private old --private fresh "$T/new" /config/app
    DEPLOY=$!
    wait_for 20 grep -x v2 "$T/web1"
    end_process "$DEPLOY"
    rm "$T/web1.slow"
    fails 0 '*fresh: it stays closed*old: it stays closed*' send --dry-run
    send
    have_modes old:600 fresh:600
}

@test "a mistyped --private publishes and prints no secret, but a pattern may match nothing" {
    mkdir "$T/new/ssl"
    echo top-secret >"$T/new/ssl/site.key"
    for pattern in '*.kye' '*.KEY' "'*.key'" 'sls/*' stie.key /site.key sie.key ssl/site.keyy sl/; do
        fails 1 '*nearly matches ssl/site.key*correct or remove*' send --private "$pattern"
    done
    fails 1 '*nearly matches site.key*' q deploy --no-hosts --private sie.key "$T/new/ssl/site.key" /config/site.key
    run -1 send --dry-run --diff --private '*.kye'
    [[ $output != *top-secret* ]]
    run -0 send --dry-run --diff --private '*.pem'
    [[ $output == *'No lines are shown'* && $output != *top-secret* ]]
    run -1 q stat /config/app/ssl
    send --private '*.kye' --private '*.key'
    have_modes ssl/site.key:600
    send --modes
    open=$(newest)
    fails 0 "*warning: --private*matches no file*" send --private '*.kye'
    send --private '*.key'
    fails 1 '*nearly matches*' q deploy --no-hosts --at "$open" --modes --private '*.kye' /config/app
    have_modes ssl/site.key:600
}

@test "a --private that is meant for other directories may resemble a public file" {
    mkdir "$T/new/sql"
    files sql/schema:644 config.yml:644 example.env:644 env:644 ca.crl:644 app.pom:644
    send --private 'ssl/*' --private secrets/config.yml --private .env --private '*.crt' --private '*.pem' --private ssl --private ca.crt
}

@test "a note may begin with the name of an option" {
    files fresh:644
    send -m '--wait=60 is now the default'
    prints '*--wait=60 is now the default*' q log /config/app
}

@test "a directory without files needs --allow-empty" {
    rm "$T/new/conf"
    fails 1 '*remove all files*--allow-empty*' send
    mkdir "$T/new/dir"
    touch "$T/new/.gitkeep"
    fails 1 '*remove all files*' send --dry-run
    prints v1 q get /config/app/conf
    send --allow-empty
    fails 1 '*(NO_NODE)' q get /config/app/conf
}

@test "a deploy warns of a dropped group that had rights, and of a link that leaves the directory" {
    needs_root
    files passwords:640 private:600
    chgrp 33 "$T/new/"{passwords,private}
    ln -s ../elsewhere "$T/new/out"
    ln -s conf "$T/new/in"
    run -0 send
    prints '* out: this relative link leaves* passwords: the local file gives access to the group 33*owner = USER:GROUP*in a mount' grep warning <<<"$output"
    [ ${#lines[@]} -eq 2 ]
    echo next | tee "$T/new/"{conf,passwords}
    run -0 send
    [[ $output != *'has permissions'* ]]
}

@test "--diff prints the changed lines, but none of a file that is private before or after, or lies in a private directory" {
    cd "$T/new"
    mkdir -m 700 closed
    echo old-secret | tee closes opens removed.key closed/file
    echo gone | tee removed same
    chmod 600 opens removed.key
    send
    before=$(newest)
    echo new-secret | tee closes opens closed/file new.key
    echo v2 >conf
    echo added >added
    ln -s conf link
    rm removed removed.key
    chmod 640 closes
    chmod 644 opens
    run -0 send --dry-run --diff --modes --private '*.key'
    matches "$output" $'*--- /dev/null\tcurrent\n+++ /config/app/added\tnew\n*\n+added\n*/closed/file is private*\n-v1\n+v2\n*\n+conf\n*\n-gone\n*'
    [[ $output != *-secret* && $output != *same* ]]
    prints v1 q get /config/app/conf
    send --private '*.key'
    run -0 q deploy --no-hosts --dry-run --diff --at "$before" /config/app
    matches "$output" $'*\n-v2\n+v1\n*\n+gone\n*\n-added\n*'
    [[ $output != *-secret* ]]
    fails 2 '*--diff needs --dry-run*' send --diff
    echo v3 >conf
    fails 1 '*cannot run diff*' env PATH=/none "$QUORUMFS_BIN/quorumctl" --server "unix:$T/1/sock" deploy --no-hosts -n --diff . /config/app
    q create --dir --mode 700 /config/closed
    fails 0 '*/config/closed/app/conf is private*' q deploy --no-hosts -n --diff . /config/closed/app
}

@test "an undo works after the history has dropped the change that the hosts run" {
    two_hosts
    running=$(newest)
    q create /config/other
    q history --force --keep 1s /config
    wait_for 90 not q get --at "$running" /config/app/conf
    q history --keep 1d /config
    q set /config/app/conf bad
    run -3 q rollout wait --undo -w 20 /config/app
    prints v1 q get /config/app/conf
}

@test "key add --output can be repeated, and a second --path gives a warning" {
    q key add ci --path /config --output "$T/ci.key"
    cp "$T/ci.key" "$T/first"
    q key add ci --path /config --output "$T/ci.key"
    fails 1 '*exists with other limits*' q key add ci --output "$T/ci.key"
    cmp "$T/first" "$T/ci.key"
    prints 600 stat -c %a "$T/ci.key"
    prints v1 remote --key "$T/ci.key" get /config/app/conf
    fails 1 '*cannot be shown again*' q key add ci --path /config --output "$T/other.key"
    [ ! -e "$T/other.key" ]
    fails 0 '*only the last --path counts*' q key add two --path /config --path /config/app
}

# bats test_tags=large
@test "--private takes two stars, and refuses a list before anything changes" {
    mkdir -p "$T/new/ssl/shop"
    files {top,ssl/a,ssl/shop/b}.key:644 a,b:644
    fails 1 '*once for each pattern*' send --private '*.key,*.pem'
    fails 1 '*empty pattern*' send --private ''
    fails 0 '*warning: --exclude has an empty pattern*' send --dry-run --exclude ''
    run -1 q stat /config/app/top.key
    send --private '**/*.key' --private a,b
    have_modes {top,ssl/a,ssl/shop/b}.key:600 a,b:600
}

# bats test_tags=large
@test "the key in use and its copies stay behind" {
    q key add ci --output "$T/ci.key"
    q key add cj --output "$T/new/other.key"
    cp "$T/ci.key" "$T/new/copy"
    ln "$T/ci.key" "$T/new"
    QUORUMFS_KEY=$T/ci.key fails 0 '*ci.key is not copied*' send
    prints $'conf\nother.key' q ls /config/app
}

# bats test_tags=large
@test "a submodule that is not checked out removes no files without --allow-empty" {
    mkdir "$T"/new/{rules,rule}
    printf '[submodule "r"]\r\n\tpath = "new/rules"\r\n' >"$T/.gitmodules"
    send
    files {rules,rule}/deny:644
    send
    rm "$T/new/rule/deny"
    send
    rm "$T/new/rules/deny"
    fails 1 '*submodule rules is not checked out*' send
    rmdir "$T/new/rules"
    fails 1 '*submodule rules is not checked out*' send
    mkdir "$T/new/rules"
    send --exclude rules
    prints deny q ls /config/app/rules
    send --allow-empty
    prints '' q ls /config/app/rules
}
