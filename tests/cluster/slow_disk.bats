#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# A slow disk delays only the clients that read from it.
#
# bats file_tags=large

load ../lib/cluster
load ../lib/zookeeper # four_letters, PYTHON

# Builds a library that simulates a slow disk: once $T/reads exists, each page of the tree is first read from the disk.
# That file gets a line for each such read: `loop` if the event loop has made it, else `thread`. The reads of threads
# last as long as $T/hangs exists.
write_slow_library()
{
    cc -shared -fPIC -o "$T/slow.so" -x c - <<'SOURCE'
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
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
    return access(getenv("READS"), F_OK) == 0 && readlink(link, path, sizeof path - 1) > 0 && strstr(path, ".sst") &&
           !*place(fd, at);
}

ssize_t pread64(int fd, void *bytes, size_t len, off_t at)
{
    if (is_slow(fd, at)) {
        int reads = open64(getenv("READS"), O_WRONLY | O_APPEND);
        dprintf(reads, gettid() == getpid() ? "loop\n" : "thread\n");
        close(reads);
        while (gettid() != getpid() && access(getenv("HANGS"), F_OK) == 0) {
            usleep(20000); /* poll */
        }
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
with_slow_disk() { echo "env LD_PRELOAD=$T/slow.so READS=$T/reads HANGS=$T/hangs"; }

# Starts a replica whose rows are all on the disk.
setup()
{
    ensemble_setup
    [ -z "${QUORUMFS_SAN:-}" ] || skip "the library of the test must come first"
    write_slow_library
    PREFIX=with_slow_disk
    SETTINGS="cache_bytes_max = 1M" start_ensemble 1
    "$QUORUMFS_TESTS/bench/bench_zookeeper" --server "127.0.0.1:${CLIENT_PORTS[1]}" --nodes 5000 --bytes 3000 fill
    for i in {1..50}; do
        ctl 1 create -p "/few/$i" >/dev/null
    done
    restart_replica 1
}

# others_are_served_during COMMAND...: the replica answers others while the disk does not answer the command's read.
others_are_served_during()
{
    touch "$T/hangs" "$T/reads"
    in_background "$@" >"$T/output"
    wait_for 20 grep -qx thread "$T/reads"
    prints '*Zxid*' four_letters "127.0.0.1:${CLIENT_PORTS[1]}" srvr
    ctl 1 status
    not has_ended $!
    rm "$T/hangs"
    wait $!
    sort "$T/reads" | uniq -c
}

reads_of() { grep -cx "$1" "$T/reads"; }

@test "while one client reads from a slow disk, others are served" {
    read_many()
    {
        PYTHONPATH=$BATS_TEST_DIRNAME/../clients "$PYTHON" -SB - "127.0.0.1:${CLIENT_PORTS[1]}" <<'PYTHON'
import jute, sys
session = jute.Session(sys.argv[1], timeout_ms=40000)
for number in range(1000, 5000, 100):
    assert len(session.ask('getData', f'/bench/n{number}', False)['data']) == 3000
PYTHON
    }
    others_are_served_during read_many
    [ "$(reads_of thread)" -ge 20 ]
    [ "$(reads_of loop)" -le 2 ] # The first row shows the replica that the disk is needed.
}

@test "while a mount reads from a slow disk, others are served" {
    mount_tree m 1
    read_some() { ls "$T/m/few" && cat "$T/m/bench/n1000" "$T/m/bench/n3000"; }
    others_are_served_during read_some
    [ "$(stat -c %s "$T/output")" -eq 6141 ]
    [ "$(reads_of thread)" -ge 3 ]
    [ "$(reads_of loop)" -eq 0 ]
}
