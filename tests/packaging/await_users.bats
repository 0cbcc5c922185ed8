#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# `quorumfs-generator --await-users` with a stand-in for systemctl, for hosts that shutdown.bats cannot afford or boot.

load ../lib/cluster

GENERATOR=$BATS_TEST_DIRNAME/../../packaging/quorumfs-generator

# disk.service stops after the mount, so a wait for it would never end. app.service stops when its job has been listed ten times.
setup()
{
    ensemble_setup
    export T
    mkdir "$T/bin"
    printf '%s\n' '1 shutdown.target start waiting' '2 quorumfs@q.service stop waiting' '3 disk.service stop waiting' >"$T/jobs"
    install /dev/stdin "$T/bin/systemctl" <<'SCRIPT'
#!/bin/sh
case $* in
is-system-running) cat "$T/state" ;;
list-jobs*)
    cat "$T/jobs"
    echo >>"$T/listings"
    [ "$(wc -l <"$T/listings")" -gt 10 ] || echo '4 app.service stop running'
    ;;
*'After -- quorumfs-users@q.service') echo quorumfs@q.service ;;
*'After -- quorumfs@q.service') echo disk.service ;;
esac
SCRIPT
}

teardown() { ensemble_teardown; }

waits_only_for_the_application()
{
    PATH=$T/bin:$PATH timeout 100 sh "$GENERATOR" --await-users q mnt-q.mount 2>"$T/errors"
    prints '' cat "$T/errors"
    [ "$(wc -l <"$T/listings")" -gt 10 ]
}

# bats file_tags=large

@test "a shutdown with more units than one argument holds waits only for the users of the tree" {
    echo stopping >"$T/state"
    seq -f '9 var-lib-kubelet-pods-%0120.0f.mount stop waiting' 1100 >>"$T/jobs"
    waits_only_for_the_application
}

@test "so does a shutdown that an old systemd calls starting" {
    echo starting >"$T/state"
    waits_only_for_the_application
}
