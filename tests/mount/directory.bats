# SPDX-License-Identifier: Apache-2.0
#
# A directory of any size is listed in pages, and is renamed with one log entry. For a long run, set ENTRIES=1000000.

load ../lib/mounts
own_replicas

: "${ENTRIES:=30000}"

children() { ctl 1 --json stat "$1" | sed -n 's/.*"children": *\([0-9]*\).*/\1/p'; }

# kilobytes PID FIELD: prints a memory figure from /proc/PID/status.
kilobytes() { awk -v field="$2:" '$1 == field { print $2 }' "/proc/$1/status"; }

# bats test_tags=large
@test "a directory of very many entries is listed whole in bounded memory, and renamed as a whole" {
    start_ensemble 1
    mount_tree a
    mkdir "$A/d"
    LOAD_STEADY=1 in_background "$QUORUMFS_TESTS/cluster/write_load" "$(servers)" /d n 256 >"$T/made"
    has_enough() { [ "$(children /d)" -ge "$ENTRIES" ]; }
    wait_for $((ENTRIES / 250)) has_enough
    kill $!
    wait $!
    entries=$(children /d)
    [ "$(wc -l <"$T/made")" -eq "$entries" ]
    before=$(kilobytes "${MOUNT_PIDS[a]}" VmHWM)
    ls -f "$A/d" >"$T/listed"
    [ "$(sort -u "$T/listed" | wc -l)" -eq $((entries + 2)) ]
    after=$(kilobytes "${MOUNT_PIDS[a]}" VmHWM)
    [ $((after - before)) -lt 65536 ] # a few pages, not the whole directory
    cut -d ' ' -f 1 "$T/made" | sort >"$T/expected"
    grep -v '^\.\.*$' "$T/listed" | sort | diff -q "$T/expected" - >/dev/null
    mkdir "$A/e"
    index=$(applied 1)
    mv "$A/d" "$A/e/f"
    [ $(($(applied 1) - index)) -le 5 ] # The replica makes a few entries of its own.
    [ "$(find "$A/e/f" -maxdepth 1 -name 'n-77-*' | wc -l)" -eq 1 ]
    echo "entries $entries, mount: $before kB before the listing, $after kB after it" >&8
}
