#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# Runs name_cache.bats and a short tests/promises on Debian's kernel 7.0, in qemu with software emulation. That kernel does not
# invalidate names thoroughly (fs/mount/kernel/inval_trial.h). A stage of `make soak`.
#
#   linux7.sh ARGUMENT...    runs tests/bats.bash with these arguments instead
#
# The guest has no modules, and so no disk, network or overlayfs. Its files are copies of this machine's.
set -eu
cd "$(dirname "$0")/../.."

PACKAGES="bash coreutils util-linux mount procps grep sed findutils diffutils iproute2 inotify-tools jq attr acl fuse3"
PROGRAMS="/usr/bin/python3 /usr/bin/awk /usr/bin/sh /usr/bin/getconf /usr/bin/getent"

[ "$(uname -m)" = x86_64 ] || { echo "linux7.sh: needs amd64" && exit 77; }
kernel=/usr/local/lib/quorumfs-tests/linux-7.0
[ -e "$kernel" ] || packaging/unpack.sh --alone trixie-backports amd64 "$kernel" linux-binary-7.0.13+deb13-amd64
make all build/release/tests/cluster/free_ports

tests="tests/bats.bash -t '!overlay' tests/mount/name_cache.bats &&
    SUBJECTS='order whole_files versions names missing paths watchers' tests/bats.bash -f '^they hold with the option name_cache' tests/promises/promises.bats"
[ $# -eq 0 ] || tests="tests/bats.bash $(printf '%q ' "$@")"

work=$(mktemp -d "${TMPDIR:-/tmp}/quorumfs-kernel.XXXXXX")
trap 'rm -rf "$work"' EXIT
root=$work/root
mkdir -p "$root"/{usr/{bin,sbin,lib,lib64},etc,proc,sys,dev,mnt,run,tmp,src/build/release/{bin,tests/cluster}}
ln -s usr/{bin,sbin,lib,lib64} "$root"
cp /etc/{passwd,group,hosts} "$root/etc"
cp -r tests "$root/src"
for program in build/release/{bin/quorum{d,fs,ctl},tests/cluster/free_ports}; do
    strip -o "$root/src/$program" "$program"
done
# shellcheck disable=SC2086 # the words are wanted
{ dpkg --listfiles $PACKAGES | grep -E '^(/usr)?/s?bin/.' && printf '%s\n' $PROGRAMS; } | xargs -n 1 cp -L -t "$root/usr/bin"
cp -a --parents "$(/usr/bin/python3 -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')" "$root"
find "$root/usr" "$root/src/build" -type f \( -perm -u+x -o -name '*.so' \) -exec ldd {} + 2>/dev/null |
    sed -nE 's|^\t(.* => )?(/[^ ]*) \(.*|\2|p' | sed 's|^/lib|/usr/lib|' | sort -u | xargs cp -L --parents -t "$root"

install /dev/stdin "$root/init" <<GUEST
#!/bin/bash
export PATH=/usr/bin HOME=/mnt TMPDIR=/mnt SLOWNESS=10 PROMISE_SECONDS=${PROMISE_SECONDS:-60}
export QUORUMFS_BIN=/src/build/release/bin QUORUMFS_TESTS=/src/build/release/tests
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
mkdir -p /dev/shm
for folder in /mnt /run /dev/shm; do mount -t tmpfs tmpfs \$folder; done
ln -s /proc/self/fd /dev/fd
ln -s fd/0 /dev/stdin
ln -s fd/1 /dev/stdout
ln -s fd/2 /dev/stderr
mount -t fusectl fusectl /sys/fs/fuse/connections
ip link set lo up
cd /src
uname -r
{ $tests; } </dev/null
echo "status \$?"
echo o >/proc/sysrq-trigger
sleep 1000
GUEST
(cd "$root" && find . | cpio --quiet -o -H newc) >"$work/initrd"
timeout 1800 qemu-system-x86_64 -accel tcg -cpu Westmere -m 2048 -nodefaults -display none -serial stdio -no-reboot \
    -kernel "$kernel"/boot/vmlinuz-* -initrd "$work/initrd" \
    -append 'console=ttyS0 quiet panic=-1 mitigations=off norandmaps nokaslr cryptomgr.notests' </dev/null | tee "$work/console"
grep -q '^status 0' "$work/console"
