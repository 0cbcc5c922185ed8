#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# Runs the README's examples, a short tests/promises and renamed_lookups.bats with the static programs on Debian 11's
# real kernel 5.10, in qemu with software emulation. A stage of `make soak`.
# Unlike user-mode Linux, this kernel has /proc/PID/syscall.
#
# The guest reads this machine's files, writes only to its own memory, and has no network.
set -eu
cd "$(dirname "$0")/../.."

[ "$(uname -m)" = x86_64 ] || { echo "debian11.sh: needs amd64" && exit 77; }
kernel=/usr/local/lib/quorumfs-tests/linux-5.10
[ -e "$kernel" ] || packaging/unpack.sh bullseye amd64 "$kernel" linux-image-amd64 busybox-static
version=$(ls "$kernel/lib/modules")
[ -e "$kernel/lib/modules/$version/modules.dep" ] || depmod -b "$kernel" "$version"
make -j "$(nproc)" static build/release/tests/cluster/free_ports

work=$(mktemp -d "${TMPDIR:-/tmp}/quorumfs-kernel.XXXXXX")
trap 'rm -rf "$work"' EXIT
mkdir -p "$work/initrd/root"
cp "$kernel/bin/busybox" "$work/initrd"
number=10 # The names keep the order of loading.
while read -r module; do
    cp "$module" "$work/initrd/$((number++)).ko"
done < <(modprobe -d "$kernel" -S "$version" -aD virtio_pci 9pnet_virtio 9p fuse | awk '!seen[$2]++ { print $2 }')

cat >"$work/initrd/init" <<INIT
#!/busybox sh
for module in /*.ko; do /busybox insmod \$module; done
/busybox mount -t 9p -o ro,trans=virtio,cache=loose,msize=262144 host /root
exec /busybox switch_root /root /bin/bash $work/guest
INIT
cat >"$work/guest" <<GUEST
export PATH=/usr/sbin:/usr/bin HOME=/mnt TMPDIR=/mnt SLOWNESS=10 PROMISE_SECONDS=${PROMISE_SECONDS:-60} NAME_CACHE=${NAME_CACHE:-}
export QUORUMFS_BIN="$PWD/build/static/bin" QUORUMFS_TESTS="$PWD/build/release/tests"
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
cd "$PWD"
uname -r
tests/bats.bash -f '^each example|^programs get the promises' -t '!large' tests/packaging/demo.bats tests/promises/promises.bats </dev/null &&
    tests/bats.bash tests/mount/renamed_lookups.bats </dev/null
echo "status \$?"
echo o >/proc/sysrq-trigger
sleep 1000
GUEST
chmod +x "$work/initrd/init"
(cd "$work/initrd" && find . | cpio --quiet -o -H newc) >"$work/initrd.cpio"
timeout 1800 qemu-system-x86_64 -accel tcg -m 2048 -nodefaults -display none -serial stdio -no-reboot \
    -kernel "$kernel/boot/vmlinuz-$version" -initrd "$work/initrd.cpio" -append 'console=ttyS0 quiet panic=-1 mitigations=off' \
    -virtfs local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap </dev/null | tee "$work/console"
grep -q '^status 0' "$work/console"
