#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Deploys from a clone (docs/reference/deploys.md, "Files that git ignores"). All secrets begin with "sesame".

load ../lib/deploy

send() { q deploy --no-hosts "$@" "$T/new" /config/app; }
as_user() { setpriv --reuid 1500 --regid 1500 --clear-groups "$@"; }
with() { env "$@" "$QUORUMFS_BIN/quorumctl" --server "unix:$T/1/sock" deploy --no-hosts "$T/new" /config/app; }

# clone DIR LINE...: makes the directory a clone with this .gitignore, and enters it.
clone()
{
    git init -q "$1"
    cd "$1" || return 1
    printf '%s\n' "${@:2}" >.gitignore
}

secret() { echo sesame | install -D -m 644 /dev/stdin "$1"; }

@test "an ignored file fails a deploy before any change or diff, unless a pattern names it" {
    clone "$T/new" .env 'build/' .qsecrets
    echo 'a = 1' >.qsecrets
    send
    before=$(newest)
    secret .env
    secret $'build/odd\nname'
    fails 1 '*git ignores .env and 1 more file;*--exclude*--private*--public*nothing was changed*' send
    run -1 send --dry-run --diff
    [[ $output != *sesame* ]]
    fails 1 '*git ignores build/odd\x0aname;*' send --private .env
    prints "$before" newest
    send --exclude .env --public build/
    fails 1 '*NO_NODE*' q stat /config/app/.env
    send --private .env --exclude build
    prints '*0600*' q stat /config/app/.env
    send --no-git
}

# bats file_tags=large

@test "git decides what is ignored, also below the top of a clone and in each clone inside the source" {
    clone "$T" '*.local' '/1/'
    secret new/sub/kept.local
    secret new/added.local
    echo '!kept.local' >new/sub/.gitignore
    git add -f new/added.local
    send
    echo token >>.git/info/exclude
    secret new/token
    fails 1 '*git ignores token;*' send
    rm new/token
    clone "$T/new/module" .env
    git add .
    git -c user.name=test -c user.email=test@example.org commit -qm first
    git -C "$T" submodule -q add ./new/module new/module
    git -C "$T" submodule -q absorbgitdirs
    send
    secret .env
    fails 1 '*git ignores module/.env;*' send
    clone "$T/new/whole.local"
    fails 1 '*git ignores whole.local/.gitignore;*' send --exclude .env
}

@test "an ignored name may look like a pattern for a tracked one, or begin with a colon" {
    clone "$T/new" 'con\?' ':x'
    git add .
    secret 'con?'
    secret :x
    fails 1 '*git ignores :x and 1 more file;*' send
}

@test "a source that is ignored as a whole passes, but not one that only has ignored files" {
    clone "$T/clone" build/ .env
    secret build/app/.env
    secret only/.env
    q deploy --no-hosts build /config/build
    q deploy --no-hosts build/app /config/build-app
    q deploy --no-hosts only/.env /config/single
    fails 1 '*git ignores .env;*' q deploy --no-hosts only /config/only
    printf '%s\n' '*' '!conf' '!.gitignore' >only/.gitignore
    echo 1 >only/conf
    fails 1 '*git ignores .env;*' q deploy --no-hosts only /config/only
}

@test "a rule for all names in a directory ignores it as a whole, unless a file is an exception" {
    clone "$T/clone" 'build/*' 'out/**' '!kept'
    mkdir dist
    echo '*' >dist/.gitignore
    for dir in build out dist; do
        secret "$dir/.env"
        secret "$dir/a[1]"
        q deploy --no-hosts --private .env "$dir" "/config/$dir"
        rm "$dir/.env"
        q deploy --no-hosts "$dir" "/config/$dir"
        run -1 q get "/config/$dir/.env"
    done
    echo 1 >build/kept
    fails 1 '*git ignores a[1];*' q deploy --no-hosts build /config/build
    git add -f dist/.gitignore
    fails 1 '*git ignores a[1];*' q deploy --no-hosts dist /config/dist
    clone "$T/new" '*'
    fails 1 '*git ignores *' send
}

@test "a directory of ignored files that --public names admits no private key" {
    clone "$T/new" 'build/*.css' '*.key'
    secret build/site.css
    for name in site.key site.pem; do
        printf -- '-----BEGIN %s KEY-----\nZmlyc3Qta2V5\n-----END %s KEY-----\n' PRIVATE PRIVATE >"build/$name"
        for pattern in build build/ 'build/*' 'build/**' '*'; do
            fails 1 "*private key in build/$name*" send --public "$pattern"
        done
        send --dry-run --public build/ --public "$name"
        rm "build/$name"
    done
}

@test "a deploy fails with git, and the variables of a hook lead git nowhere else" {
    git init -q "$T/other"
    clone "$T/new" .env
    fails 1 '*cannot run git*' with PATH=/none
    [[ $output != *--no-git* ]]
    secret .env
    cp .env "$T/other"
    git -C "$T/other" add .env
    fails 1 '*git ignores .env;*' with GIT_DIR="$T/other/.git" GIT_INDEX_FILE="$T/other/.git/index"
    echo damaged >.git/index
    fails 1 '*cannot tell which files git ignores: *index*git status*' send
    send --no-git
    rm -r .git
    with PATH=/none
}

@test "the configuration of a clone runs no command" {
    clone "$T/new" .env
    git add .
    git config core.fsmonitor "touch $T/ran; false"
    send
    [ ! -e "$T/ran" ]
    git ls-files --others --ignored --exclude-standard
    [ -e "$T/ran" ]
}

@test "root asks git as the owner of the clone, who gets none of its environment" {
    needs_root
    chmod 755 "$T"
    clone "$T/new" .env
    secret closed/.env
    chown -R 1500:1500 .
    mkdir -m 777 "$T/bin"
    printf '%s\n' '#!/bin/sh' "{ id -u; id -G; env; } >$T/bin/seen" "exec $(command -v git) \"\$@\"" >"$T/bin/git"
    chmod 755 "$T/bin/git"
    fails 1 '*git ignores closed/.env;*' with PATH="$T/bin:$PATH" SECRETS=sesame
    prints $'1500\n*GIT_ALLOW_PROTOCOL=*' cat "$T/bin/seen"
    run -1 grep -e sesame -e '^0\b' -e ' 0\b' <(head -n 2 "$T/bin/seen" && grep SECRETS "$T/bin/seen")
    chown 0 closed
    chmod 700 closed
    fails 1 '*cannot tell which files git ignores: *closed*' send
}

@test "git refuses the clone of another user, and so does the deploy" {
    needs_root
    chmod 755 "$T"
    clone "$T/new" .env
    fails 1 '*cannot tell which files git ignores: *dubious ownership*' \
        as_user env HOME=/none LC_ALL=C GIT_CONFIG_NOSYSTEM=1 quorumctl --server "unix:$T/1/sock" deploy --no-hosts -n . /config/app
}
