#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016,SC2034 # commands for other shells; ends_with reads DEPLOY
#
# Old secrets do not come back by accident (docs/using/templates.md, "The file of secrets").

load ../lib/deploy
load ../lib/templates

rotate() { send --secrets - "${@:2}" <<<"password = $1"; }
stores() { prints "password = $1" q get "${2:-/config/app}/.qsecrets"; }
hosts_have() { prints "$1" cat web1/conf && prints "$2" cat web2/conf; }

# Starts two hosts with the password "old". web2 refuses every version while $T/refuses exists.
old_fleet()
{
    version conf.qtmpl '{{ password }}'
    rotate old --no-hosts
    OLD=$(newest)
    settle web1
    settle web2 'check = while test -e slow; do sleep 0.05; done; test ! -e refuses'
}

stop_rotation()
{
    touch refuses
    fails 3 '*stopped*' rotate new --batch 1 --canary web1
    rm refuses
    hosts_have new old
}

@test "after a stopped rotation, only a deploy with secrets goes on" {
    old_fleet
    stop_rotation
    stopped=$(newest)
    echo other >new/readme
    fails 1 '*unfinished deploy has changed .qsecrets*--secrets*--abort*nothing was changed*' send
    fails 1 '*old secrets*' send --dry-run
    fails 1 '*old secrets*' send --exclude .qsecrets
    fails 1 '*old secrets*' q deploy -w 20 --at "$OLD" /config/app
    prints "$stopped" newest
    hosts_have new old
    echo 'password = new' >new/.qsecrets
    send
    hosts_have new new
}

# bats test_tags=large
@test "a rotation stays unfinished although a failed deploy has taken it out of the tree, until an abort" {
    old_fleet
    stop_rotation
    printf -- '-----BEGIN %s KEY-----\nZmlyc3Qta2V5\n-----END %s KEY-----\n' PRIVATE PRIVATE >new/site.key
    fails 1 '*private key*' rotate new
    stores old
    rm new/site.key
    fails 1 '*old secrets*' send
    hosts_have new old
    q deploy --abort -w 20 /config/app
    hosts_have old old
    send
}

# bats test_tags=large
@test "a deploy that has waited for a rotation fails if that dies" {
    old_fleet
    echo 'password = new' >secrets
    touch slow
    start_ctl 1 deploy --canary web1 --secrets secrets new /config/app
    rotation=$!
    wait_for 20 prints new cat web1/conf
    session=$(q --json session ls | jq '[.[] | select(.host | test("^web") | not)][0].id')
    start_deploy waiting
    DEPLOY=$!
    wait_for 20 grep -i waiting waiting.log
    signal_ours KILL "$rotation"
    rm slow
    q session kill "$session"
    ends_with 1 waiting '*old secrets*'
    stores new
}

# bats test_tags=large
@test "a stopped deploy that has left the secrets alone needs none in the next one" {
    old_fleet
    version conf.qtmpl 'a {{ password }}'
    touch refuses
    fails 3 '*stopped*' rotate old --batch 1 --canary web1
    rm refuses
    send
    hosts_have 'a old' 'a old'
}

@test "restore --at leaves existing secrets alone and says so, unless it names the file" {
    version conf 1 .qsecrets 'password = old' gone/.qsecrets 'password = gone'
    send --no-hosts
    old=$(newest)
    run -0 q restore --at "$old" /config/app
    [[ $output != *secrets* ]]
    version conf 2 .qsecrets 'password = new' later/.qsecrets 'password = later' later/conf 2
    send --no-hosts
    fails 0 '*secrets in /config/app/.qsecrets stay*later/.qsecrets stay*brings /config/app/gone/.qsecrets back*later/ *stays: it contains secrets*' \
        q restore --at "$old" /config
    prints 1 q get /config/app/conf
    prints .qsecrets q ls /config/app/later
    stores new
    stores gone /config/app/gone
    q mv /config/app /config/moved
    q restore --at "$old" /config
    stores new
    q restore --at "$old" /config/app/.qsecrets
    stores old
}

# bats test_tags=large
@test "put --delete leaves existing secrets alone and says so, unless its source has that file" {
    version conf 1 .qsecrets 'password = old' sub/.qsecrets 'password = sub' sub/conf 1
    send --no-hosts
    version conf 2
    run -0 q put -r "$T/new" /config/app
    [[ $output != *secrets* ]]
    fails 0 '*secrets in /config/app/.qsecrets stay*sub/.qsecrets stay*' q put -r --delete "$T/new" /config/app
    stores old
    prints .qsecrets q ls /config/app/sub
    version conf 2 .qsecrets 'password = new'
    q put -r --delete "$T/new" /config/app
    stores new
}

# bats test_tags=large
@test "the restore of a snapshot leaves existing secrets alone, unless it names the file" {
    version conf 1 .qsecrets 'password = old' sub/conf 1
    send --no-hosts
    q snapshot save "$T/saved"
    version conf 2 .qsecrets 'password = new' sub/.qsecrets 'password = sub' later/.qsecrets 'password = later'
    send --no-hosts
    fails 0 '*secrets in /config/app/.qsecrets stay*' q restore --replace "$T/saved" /config/app
    prints 1 q get /config/app/conf
    stores new
    stores sub /config/app/sub
    q restore --replace "$T/saved" /config/app/.qsecrets
    stores old
}

# bats test_tags=large
@test "the restore of a snapshot also keeps secrets in a plain node, as an import creates it" {
    q create --plain --mode 600 /config/app/.qsecrets 'password = old'
    q snapshot save "$T/saved"
    q set /config/app/.qsecrets 'password = new'
    fails 0 '*secrets in /config/app/.qsecrets stay*' q restore --replace "$T/saved" /config/app
    stores new
}

# bats test_tags=large
@test "rollout wait --undo brings no old secrets back" {
    version conf.qtmpl '{{ password }}'
    rotate old --no-hosts
    settle web1 'check = ! grep bad "$QUORUMFS_DIR/conf"'
    version conf.qtmpl 'bad {{ password }}' .qsecrets 'password = new'
    q put -r new /config/app
    fails 3 '*secrets in /config/app/.qsecrets stay*' q rollout wait --undo -w 20 /config/app
    wait_for 20 prints new cat web1/conf
}
