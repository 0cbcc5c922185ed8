#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Paths beyond PATH_MAX, which a program makes by relative names. LEVELS=8100 makes them as deep as they can be.
#
# bats file_tags=large

load ../lib/mounts

own_replicas

# make_deep NAME COUNT: nests so many directories below /top, puts the file `f` into the last, and sets DEEP to its path.
make_deep()
{
    DEEP=$(python "$1" "$2" <<'PYTHON'
os.chdir(f'{A}/top')
for _ in range(int(sys.argv[2])):
    os.mkdir(sys.argv[1])
    os.chdir(sys.argv[1])
write('f', b'deep')
print('/top' + f'/{sys.argv[1]}' * int(sys.argv[2]) + '/f')
PYTHON
    )
}

commands_cope()
{
    start_ensemble 1
    mount_tree a
    ctl 1 create --dir /top
    ctl 1 history --keep 1d /top
    sync "$A"
    make_deep "$@"
    ((${#DEEP} > 16000))
    prints deep ctl 1 get "$DEEP"
    ctl 1 stat "$DEEP" >/dev/null
    ctl 1 du /top >/dev/null
    ctl 1 locks -r /top
    ctl 1 log "$DEEP" | grep -cF "${DEEP#/top/}"
    zxid=$(ctl 1 --json stat "$DEEP" | jq .mzxid)
    ctl 1 export --files "$T/export" /top
    ctl 1 import --stale --files "$T/export" /top /imp
    prints deep ctl 1 get "/imp${DEEP#/top}"
    ctl 1 set "$DEEP" new
    fails_with +new ctl 1 diff --at "$zxid" /top
    ctl 1 restore --at "$zxid" /top
    prints deep ctl 1 get "$DEEP"
    ctl 1 snapshot save "$T/snapshot"
    ctl 1 rm -r /imp
    ctl 1 restore "$T/snapshot" /imp
    prints deep ctl 1 get "/imp${DEEP#/top}"
}

@test "the commands cope with the longest path" {
    commands_cope "$(printf "%0$((16200 / ${LEVELS:-81} - 1))d" 0)" "${LEVELS:-81}"
}

@test "a path above 4,096 bytes needs its feature level" {
    SETTINGS='feature_level = 24' start_ensemble 1
    mount_tree a
    mkdir "$A/top"
    make_deep "$(printf %0199d 0)" 20
    longer=${DEEP%f}$(printf %0199d 0)
    fails_with 'too long' ctl 1 create "$longer"
    fails_with 'too long' env -C "$A/top" mkdir -p "${longer#/top/}"
    stop_replica 1
    sed -i /^feature_level/d "$T/1/conf"
    start_replicas
    wait_for 20 ctl 1 create "$longer"
}
