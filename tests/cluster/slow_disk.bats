#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# A slow disk delays only the clients that read from it.

load ../lib/cluster

# Builds a library that simulates a slow disk: once $T/slow exists, the first read of each page of the tree takes 0.5 s.
write_slow_library()
{
    cc -shared -fPIC -o "$T/slow.so" -x c - <<'SOURCE'
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#define NEXT(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

static _Atomic char known[1 << 20];

static _Atomic char *place(int fd, off_t at) { return &known[(fd * 7919 + at / 4096) % sizeof known]; }

static int is_slow(int fd, off_t at)
{
    char link[64], path[512] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return access(getenv("SLOW"), F_OK) == 0 && readlink(link, path, sizeof path - 1) > 0 && strstr(path, ".sst") &&
           !*place(fd, at);
}

ssize_t pread64(int fd, void *bytes, size_t len, off_t at)
{
    if (is_slow(fd, at)) {
        usleep(500000);
        *place(fd, at) = 1;
    }
    return NEXT(pread64)(fd, bytes, len, at);
}

ssize_t pread(int fd, void *bytes, size_t len, off_t at) { return pread64(fd, bytes, len, at); }

ssize_t preadv2(int fd, const struct iovec *to, int count, off_t at, int flags)
{
    if (is_slow(fd, at)) {
        errno = EAGAIN;
        return -1;
    }
    return NEXT(preadv2)(fd, to, count, at, flags);
}
SOURCE
}
with_slow_disk() { echo "env LD_PRELOAD=$T/slow.so SLOW=$T/slow"; }

start_on_slow_disk()
{
    [ -z "${QUORUMFS_SAN:-}" ] || skip "the library of the test must come first"
    write_slow_library
    PREFIX=with_slow_disk
    SETTINGS="cache_bytes_max = 1M" start_ensemble 1
    ADDRESS=127.0.0.1:${CLIENT_PORTS[1]}
}

# others_are_served COUNT: at least COUNT of six requests are answered before the disk has read a page.
others_are_served()
{
    local i quick=0 took
    for ((i = 0; i < 6; i++)); do
        start_timer
        exec 4<>"/dev/tcp/127.0.0.1/${CLIENT_PORTS[1]}"
        printf srvr >&4
        grep -q Zxid <&4
        exec 4>&-
        took=$(timer_ms)
        echo "answered after $took ms"
        [ "$took" -ge 400 ] || quick=$((quick + 1))
        sleep 0.2
    done
    [ "$quick" -ge "$1" ]
}

# bats test_tags=timed
@test "while one client reads from a slow disk, others are served" {
    start_on_slow_disk
    "$QUORUMFS_TESTS/bench/bench_zookeeper" --server "$ADDRESS" --nodes 100000 fill
    "$QUORUMFS_TESTS/bench/bench_zookeeper" --server "$ADDRESS" --nodes 100000 --sessions 4 --seconds 4 get >"$T/load" &
    load=$!
    sleep 1
    touch "$T/slow"
    others_are_served 4 # the first disk read may block the event loop
    wait "$load"
    cat "$T/load"
}

# bats test_tags=timed
@test "while a mount reads from a slow disk, others are served" {
    start_on_slow_disk
    "$QUORUMFS_TESTS/bench/bench_zookeeper" --server "$ADDRESS" --nodes 5000 --bytes 3000 fill
    mount_tree a 1
    mkdir "$T/a/few"
    touch "$T/a/few/"{1..50}
    umount "$T/a"
    stop_replica 1 # flushes all rows to disk
    start_replica 1
    wait_for 20 takes_changes 1
    mount_tree m 1
    touch "$T/slow"
    begin=${EPOCHREALTIME/./}
    { ls "$T/m/few" && cat "$T/m/bench/n1000" "$T/m/bench/n3000"; } >"$T/read" &
    reads=$!
    others_are_served 6
    wait "$reads"
    [ "$(stat -c %s "$T/read")" -eq 6141 ]
    [ $((${EPOCHREALTIME/./} - begin)) -ge 1500000 ] # proves that the disk was slow
}
