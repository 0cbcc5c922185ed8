#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The mount with a libfuse that behaves differently from the installed one. tests/libfuse.sh uses a real newer one.

load ../lib/mounts

: "${REPLICAS:=1}"

# replace_functions SOURCE: makes $T/program, which runs quorumfs with these C functions in place of libfuse's.
replace_functions()
{
    cc -shared -fPIC -o "$T/libfuse.so" -x c - <<<"$1"
    printf '#!/bin/sh\nLD_PRELOAD=%s exec %s "$@"\n' "$T/libfuse.so" "$QUORUMFS_BIN/quorumfs" >"$T/program"
    chmod +x "$T/program"
}

@test "the mount and its takeover need no custom I/O, which libfuse 3.18.3 refuses" {
    local server
    # The name depends on the headers that the program was built with.
    replace_functions "$(printf 'int fuse_session_custom_io%s(void) { return -95; }\n' '' _30 _317)"
    PROGRAM=$T/program mount_with c "$(servers)"
    exec 7>>"$T/c/log"
    echo before >&7
    read -r server <"/proc/${HOLDERS[c]}/task/${HOLDERS[c]}/children" || true
    kill -9 "$server"
    wait_for 10 grep -qx before "$T/c/log"
    echo after >&7
    exec 7>&-
    sync "$B"
    has "$B/log" before after
}

@test "the mount refuses a libfuse whose replies it cannot see" {
    replace_functions 'void fuse_session_process_buf(void) {}'
    mkdir "$T/c"
    fails_with "install another version of libfuse" timeout 20 "$T/program" "$(servers)" "$T/c"
    is_unmounted() { ! grep -qF " $T/c " /proc/self/mounts; }
    wait_for 10 is_unmounted
}
