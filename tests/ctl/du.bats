#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# quorumctl du, and sizes and times with units.

load ../lib/cluster

@test "du adds up directories, now and in the past, and names the directories that it may not list" {
    needs_root
    start_ensemble 1
    ctl 1 create --dir /app
    ctl 1 history --keep 1.5d --bytes 10GiB /app
    ctl 1 quota --bytes 1.5MB /app
    ctl 1 create --dir --mode 700 /app/secret
    ctl 1 create /app/secret/key 12345
    ctl 1 create -p $'/app/conf/deep/a\nb' 123
    local before
    before=$(applied 1)
    head -c 3072 /dev/zero | ctl 1 create /app/conf/large -
    diff - <(ctl 1 --timeout 1m du /app) <<'TEXT'
      DATA     NODES  PATH
     3 KiB         3  /app/conf
       5 B         1  /app/secret
     3 KiB         6  /app
TEXT
    prints $'*nodes  6 of any number\nbytes  3080 of 1572864' ctl 1 quota /app
    ctl 1 --json du -d 0 /app | is_true '. == [{path: "/app", nodes: 6, bytes: 3080}]'
    ctl 1 --json du -d 9 --at "$before" /app | is_true 'map(.bytes) == [3, 3, 5, 8]'
    prints $'*\n    3072 B         0  /app/conf/large' ctl 1 du -b /app/conf/large
    fails 1 '*du /app/secret: not counted: permission denied*         5  /app' remote du /app
    fails 1 '*(NO_NODE)' ctl 1 du /missing
}

@test "a wait can be a fraction of a second" {
    start_ensemble 1
    fails 122 '*timed out after 0.25 s*' ctl 1 lock --session-timeout 0.5m /l -- \
        quorumctl --server "$(servers)" lock --wait 250ms /l -- true
}
