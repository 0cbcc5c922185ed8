#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Deploys from the clones that pipelines make (docs/reference/deploys.md, "Deploys from a clone").

load ../lib/deploy
load ../lib/templates

export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1

commit() { git -C "$T/origin" add -A && git -C "$T/origin" -c user.name=test -c user.email=test@example.org commit -qm next; }
from() { q deploy -w 20 --private db.pass "${@:2}" "$T/$1/app" /config/app; }

# Makes the developer's clone, with a public, a private and an ignored file, and deploys it to web1.
begin()
{
    umask 022
    cd "$T" || return 1
    git init -q origin
    mkdir -p origin/app/html origin/docs
    printf '%s\n' .env '*.swp' >origin/.gitignore
    echo 0 | tee origin/docs/index origin/app/{conf,html/index,db.pass} >/dev/null
    echo sesame >origin/app/.env
    commit
    from origin --no-hosts --private .env
    settle web1
}

# clone KIND: makes $T/ci.
clone()
{
    rm -rf ci
    git -C origin worktree prune
    case $1 in
    fresh) git clone -q origin ci ;;
    shallow) git clone -q --depth 1 "file://$T/origin" ci ;;
    worktree) git -C origin worktree add -q --detach ../ci ;;
    cone) git clone -q --sparse origin ci && git -C ci sparse-checkout set --sparse-index app ;;
    sparse) git clone -q --sparse origin ci && git -C ci sparse-checkout set --no-cone /app/ ;;
    partial) git clone -q --sparse origin ci && git -C ci sparse-checkout set --no-cone /app/ '!/app/html/' ;;
    esac
}

host_has()
{
    prints "755 755 644 644 600 600 $1 $1 $1 sesame" xargs < <(
        cd web1 && stat -c %a . html conf html/index db.pass .env && cat conf html/index db.pass .env
    )
    prints '.env conf db.pass html' xargs < <(LC_ALL=C ls -A web1)
}

# attempt STATUS PATTERN OPTION...: deploys $VERSION from the clone. A failure changes nothing.
attempt()
{
    local before
    before=$(newest)
    echo "$KIND, umask $MASK: ${*:3}"
    fails "$1" "$2" from ci "${@:3}"
    [[ $output != *--no-git* ]]
    if [ "$1" = 0 ]; then
        RUNNING=$VERSION
    else
        prints "$before" newest
    fi
    host_has "$RUNNING"
}

# cross UMASK KIND...: follows the advice of each refusal, until the deploy succeeds.
cross()
{
    MASK=$1 VERSION=0 RUNNING=0
    begin
    for KIND in "${@:2}"; do
        VERSION=$((VERSION + 1))
        echo "$VERSION" | tee origin/app/{conf,html/index,db.pass} >/dev/null
        commit
        (umask "$MASK" && clone "$KIND")
        if [ "$KIND" = partial ]; then
            attempt 1 '*sparse checkout lacks html/index;*sparse-checkout disable*--exclude*' --exclude .env
            (umask "$MASK" && git -C ci sparse-checkout disable)
        fi
        attempt 1 "*lose the private file .env,*--exclude*quorumctl rm*" --private .env
        (umask "$MASK" && echo other >ci/app/.env)
        attempt 1 '*git ignores .env;*'
        echo sesame >ci/app/.env
        if [ "$MASK" != 002 ] && [ "$MASK" != 022 ]; then
            attempt 1 '*closed to others*conf and 2 more names*chmod*--private*--modes*' --private .env
            chmod -R go+rX ci/app
        fi
        attempt 0 '*' --private .env
        rm ci/app/.env
        attempt 0 '*Nothing*' --exclude .env
    done
}

@test "a deploy from a sparse clone with the umask 027 fails before any change, or leaves the host right" {
    cross 027 sparse
}

# bats file_tags=large

@test "a deploy from any clone fails before any change, or leaves the host right: umask 002" {
    cross 002 fresh shallow worktree cone sparse partial
}

@test "a deploy from any clone fails before any change, or leaves the host right: umask 027" {
    cross 027 fresh shallow worktree cone partial
}

@test "a deploy from any clone fails before any change, or leaves the host right: umask 077" {
    cross 077 fresh shallow worktree cone sparse partial
}

@test "a sparse checkout fails for a name that the tree lacks too, and --exclude lifts that" {
    begin
    clone partial
    fails 1 '*sparse checkout lacks html/index;*' q deploy --no-hosts ci/app /config/other
    from ci --exclude html --exclude .env
    host_has 0
}

@test "a clone removes public ignored files, tracked private ones, and any from a source that is ignored as a whole" {
    begin
    mkdir -m 700 origin/app/ssl
    echo x | tee origin/app/ssl/.env origin/app/html/.env
    from origin --private /.env --public .env
    git -C origin rm -q app/db.pass
    commit
    clone fresh
    fails 1 '*private file .env and 1 more file,*' from ci --dry-run
    q rm /config/app/.env
    fails 1 '*private file ssl/.env,*' from ci
    q rm /config/app/ssl/.env
    from ci
    prints 'conf html index' xargs < <(q ls /config/app && q ls /config/app/html)
    echo build/ >>ci/.gitignore
    mkdir -p ci/build/app
    echo x | tee ci/build/app/{conf,db.pass}
    from ci/build
    rm ci/build/app/db.pass
    from ci/build
    prints conf q ls /config/app
}

@test "a clone inside the source keeps its private ignored files too" {
    begin
    git init -q origin/app/module
    echo token >origin/app/module/.gitignore
    echo x >origin/app/module/token
    from origin --private .env --private token
    rm origin/app/module/token
    fails 1 '*private file module/token,*' from origin --private .env
}

@test "a pointer of git-lfs and the ciphertext of git-crypt fail a deploy, also outside a clone" {
    printf 'version https://git-lfs.github.com/spec/v1\noid sha256:%064d\nsize 9\n' 0 >"$T/new/geo.map"
    printf '\0GITCRYPT\0abcdefghijklmnop' >"$T/new/.qsecrets"
    fails 1 "*.qsecrets is encrypted by git-crypt*git-crypt unlock*--exclude*" send --no-hosts
    fails 1 "*geo.map is a pointer of git-lfs*git lfs pull*--exclude*" send --no-hosts --no-git --exclude .qsecrets
    fails 1 '*this file is a pointer*' q deploy --no-hosts "$T/new/geo.map" /config/app/conf
    send --no-hosts --exclude .qsecrets --exclude '*.map'
    prints conf q ls /config/app
}

@test "a deploy leaves out the swap and lock files of editors, and removes them from the tree" {
    begin
    q create --mode 600 /config/app/.old.swp sesame
    echo sesame | tee origin/app/{.env.swp,.env.swo,'#.env#',html/.index.swp}
    ln -s user@host.1 origin/app/.#.env
    from origin --private .env
    prints '.env conf db.pass html index' xargs < <(q ls /config/app | LC_ALL=C sort && q ls /config/app/html)
}

@test "a backup of a private, excluded or secret file is closed, and other backups keep their mode" {
    umask 022
    mkdir -p "$T/app/sub" && cd "$T/app"
    has_mode() { for name in "${@:2}"; do prints "0$1" field mode q --json stat "/config/app/$name" || return; done; }
    backups=(.env{\~,.~2~,.save,.save.1,.bak,.bak~,.orig,.old} ..env.un~ sub/.env~ .db.pass.un~ db.pass~ .qsecrets~ vault.json~)
    others=(.env.example conf conf~ conf.orig)
    echo sesame | tee .env db.pass "${backups[@]}" "${others[@]}"
    echo '{"a": "sesame"}' >vault.json
    q create --mode 644 /config/app/.env~ sesame
    options=(--no-hosts --private .env --exclude db.pass --secrets vault.json)
    run -0 q deploy "${options[@]}" --public sub/ . /config/app
    matches "$output" '*.env.bak: it gets the mode 600*backup*--public*'
    has_mode 600 "${backups[@]}"
    has_mode 644 "${others[@]}"
    q deploy "${options[@]}" --modes --public db.pass~ --public '.env*' . /config/app
    has_mode 644 db.pass~
    has_mode 600 .env~
    public=$(field azxid q --json stat /config/app/db.pass~)
    q rm /config/app/db.pass~
    q deploy --no-hosts --exclude db.pass --at "$public" /config/app
    has_mode 600 db.pass~
    q put -r --exclude conf . /config/app/put
    has_mode 600 put/.qsecrets~
    has_mode 644 put/conf~
}

@test "a closed source creates no closed name unasked, and --modes opens the top but never closes it" {
    umask 022
    stage=$(mktemp -d "$T/stage.XXXXXX")
    staged() { q deploy --no-hosts "$@" "$stage" /config/staged; }
    has_mode() { prints "0$2" field mode q --json stat "/config/staged$1"; }
    echo x >"$stage/conf"
    fails 1 '*closed to others (mode 700)*the path itself*chmod*--private*--modes*nothing was changed*' staged
    staged --modes
    has_mode '' 700
    chmod 777 "$stage"
    staged
    has_mode '' 700
    staged --modes
    has_mode '' 755
    chmod 700 "$stage"
    fails 0 '*target stays open*' staged --modes
    has_mode '' 755
    install -D -m 640 /dev/null "$stage/ssl/key"
    chmod 750 "$stage/ssl"
    fails 1 '*ssl and 1 more name*' staged --dry-run
    staged --private ssl
    has_mode /ssl/key 600
    chmod 600 "$stage/conf"
    fails 1 '*closed to others (mode 600)*' q deploy --no-hosts "$stage/conf" /config/staged/conf
    q deploy --no-hosts "$stage/conf" /config/single
    chmod 640 "$stage/conf"
    staged --private ssl --modes
    chmod 600 "$stage/conf"
    fails 1 '*so conf would be closed*' staged --private ssl
}

@test "a narrower mode reaches the files that the agent has created, and not those of the host" {
    umask 022
    mkdir "$T/web1"
    for name in created private changed own; do
        install -m 666 /dev/null "$T/new/$name"
    done
    install -m 666 /dev/null "$T/web1/own"
    send --no-hosts
    settle web1
    chmod 664 web1/changed
    chmod 644 new/*
    send --private private
    prints '644 600 664 666 ' stat --printf '%a ' web1/{created,private,changed,own}
    kill "$AGENT"
    wait "$AGENT" || true
    settle web1
    send --modes
    prints '644 644 664 666 ' stat --printf '%a ' web1/{created,private,changed,own}
}
