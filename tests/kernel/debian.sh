#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# Runs a selection of the tests on Debian 12's own kernel 6.1, which Debian also builds as a program (user-mode Linux):
# it needs no virtual machine. The mount must work without the features of newer kernels.
#
#   debian.sh               the tests with the tag `uml`; writes TAP, as all test files do
#   debian.sh FILE...       all tests of these files
#   debian.sh -f WORD FILE  those whose name has the word
#
# Inside, this machine's files are readable, and writes are discarded at the end. The kernel has one slow processor, so
# ensembles have one replica.
set -eu
cd "$(dirname "$0")/../.."

: "${QUORUMFS_BIN:?run by make check}"
# Tests are ten times slower here, so those with the tag `uml_long` run only in `make soak`.
case_step=1 crowd_reads=1000 steps=700 share=false
if [ $# -eq 0 ]; then
    tags=uml share=true
    if [ -z "${SOAK:-}" ]; then
        tags='uml,!uml_long'
        case_step=5 # this subset still covers every way to read, pair of lengths and kind of change
        crowd_reads=300 steps=200
    fi
    mapfile -t files < <(grep -l '^# bats .*_tags=.*uml' tests/*/*.bats)
    set -- -t "$tags" "${files[@]}"
fi

# Debian 12 has this kernel installed. On other releases packaging/deps.sh unpacks it.
unpacked=/usr/local/lib/quorumfs-tests/linux-6.1
[ -e "$unpacked" ] || unpacked=
kernel=$unpacked/usr/bin/linux.uml
[ -x "$kernel" ] || { echo "linux.uml is not installed: packaging/deps.sh" >&2 && exit 1; }

# Avoid /dev, where run.sh puts its directories, because the guest kernel has its own /dev.
case ${TMPDIR:-} in
"" | /dev/*) TMPDIR=/tmp ;;
esac
work=$(mktemp -d "$TMPDIR/quorumfs-kernel.XXXXXX")
trap 'rm -rf "$work"' EXIT
printf '%q ' "$@" >"$work/arguments"

# The init script of the guest. It powers off through /proc/sysrq-trigger, even if processes are still running.
cat >"$work/init" <<INIT
#!/bin/bash
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /mnt
mkdir -p /run/out /dev/shm /dev/pts
# The newer system calls for mounting take no directory as an option.
LIBMOUNT_FORCE_MOUNT2=always mount -t hostfs -o "$work" none /run/out
exec >/run/out/tap 2>/run/out/errors </dev/null
mount -t tmpfs shm /dev/shm
mount -t devpts pts /dev/pts
ln -sfn /proc/self/fd /dev/fd
ln -sf /proc/self/fd/{0,1,2} /run
ln -sf fd/0 /dev/stdin
ip link set lo up
insmod $unpacked/usr/lib/uml/modules/*/kernel/fs/fuse/fuse.ko
insmod $unpacked/usr/lib/uml/modules/*/kernel/fs/overlayfs/overlay.ko
mount -t fusectl fusectl /sys/fs/fuse/connections
export CASE_STEP=$case_step READS=3 CROWD_READS=$crowd_reads STEPS=$steps EVENTS=10 REPLICAS=1 NAME_CACHE=${NAME_CACHE:-}
$(export -p | grep -E ' (DATA_[A-Z_]+|SEED|SLOWNESS)=' || true)
export PATH=$PATH HOME=/mnt TMPDIR=/mnt QUORUMFS_BIN=$QUORUMFS_BIN QUORUMFS_TESTS=${QUORUMFS_TESTS:-}
cd "$PWD"
# The tagged tests share one replica, whose start takes seconds here.
if $share; then
    load() { . "tests/mount/\$1.bash"; }
    load ../lib/shared
    share_ensemble 1
    export IDLE
fi
tests/bats.bash $(cat "$work/arguments")
echo \$? >/run/out/status
echo o >/proc/sysrq-trigger
INIT
chmod +x "$work/init"
mkdir "$work/tmp"
touch "$work/tap" "$work/errors" # A kernel that does not boot writes neither.
gcc -std=gnu11 -D_GNU_SOURCE -O2 -Wall -Wextra -Werror -shared -fPIC -o "$work/registers.so" tests/kernel/registers.c
# Each system call inside switches between two processes outside, which is cheaper if both use the same processor.
processor=$(cut -d ' ' -f 39 /proc/self/stat)
TMPDIR=$work/tmp HOME=$work LD_PRELOAD=$work/registers.so taskset -c "$processor" "$kernel" mem=2G rootfstype=hostfs rootflags=/ ro \
    init="$work/init" con=null con0=null,fd:1 ssl=null quiet </dev/null >"$work/console" 2>&1 &
machine=$!
trap 'kill "$machine" 2>/dev/null || true; rm -rf "$work"' EXIT
trap 'exit 1' INT TERM
wait "$machine" || true
cat "$work/tap"
cat "$work/errors" >&2
if [ ! -s "$work/status" ]; then
    echo "debian.sh: the kernel has ended before the tests; its console said:" >&2
    tail -n 100 "$work/console" >&2
    exit 1
fi
exit "$(cat "$work/status")"
