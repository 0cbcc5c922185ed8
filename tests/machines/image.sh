#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
#   image.sh FOLDER
#
# Makes what vm.bash needs to boot a Debian 12: a disk, the kernels 6.1 and 6.12 with their initramfs, and a new key for ssh.
# It does nothing if this version of the script has made FOLDER already. Needs root.
set -euo pipefail
PATH=$PATH:/usr/sbin:/sbin
folder=$(realpath -m "$1")
new=$folder.new root=$folder.new/root
! cmp -s "$0" "$folder/image.sh" || exit 0

PACKAGES="linux-image-amd64 linux-image-6.12-amd64 initramfs-tools lz4 systemd-sysv udev dbus libpam-systemd ifupdown iproute2
    netbase e2fsprogs procps openssh-server cron nginx-light curl fuse3 python3 inotify-tools nfs-kernel-server docker.io busybox-static"

install_debian()
{
    # The initramfs has only the modules for the root disk, because each further one slows an emulated boot.
    # shellcheck disable=SC2016 # to be expanded by the hook
    mmdebstrap --quiet --variant=apt --include="${PACKAGES//$'\n'/}" --dpkgopt=force-unsafe-io --dpkgopt=force-confold \
        --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
        --aptopt="$(apt-config dump Acquire::Check-Valid-Until Acquire::Check-Date; echo 'Acquire::Languages "none";')" \
        --essential-hook='mkdir -p "$1/etc/initramfs-tools/conf.d"
            printf "%s\n" MODULES=list COMPRESS=lz4 RESUME=none FSTYPE=ext4 BUSYBOX=n >"$1/etc/initramfs-tools/conf.d/small"
            printf "%s\n" virtio_pci virtio_blk ext4 crc32c_generic >"$1/etc/initramfs-tools/modules"
            echo "LABEL=root / ext4 errors=remount-ro 0 1" >"$1/etc/fstab"' bookworm "$root"
}

# take_kernel SERIES: qemu starts a plain kernel directly, so the guest need not decompress it. The offsets are those of
# Linux's x86 boot protocol: setup_sects, payload_offset and payload_length.
take_kernel()
{
    local image sectors offset length
    image=$(echo "$root/boot/vmlinuz-$1".*)
    cp "${image/vmlinuz/initrd.img}" "$new/initrd-$1"
    sectors=$(od -An -tu1 -j 497 -N 1 "$image")
    read -r offset length < <(od -An -tu4 -j 584 -N 8 "$image")
    dd if="$image" of="$new/packed" iflag=skip_bytes,count_bytes skip=$(((sectors + 1) * 512 + offset)) count=$((length - 4)) \
        bs=1M status=none
    xz -dc <"$new/packed" >"$new/kernel-$1" 2>/dev/null || zstd -dc <"$new/packed" >"$new/kernel-$1"
    rm "$new/packed"
}

# One key opens all machines, also from each other.
make_key()
{
    ssh-keygen -q -t ed25519 -N '' -C machines -f "$new/key"
    install -d -m 700 "$root/root/.ssh"
    cp "$new/key" "$root/root/.ssh/id_ed25519"
    cp "$new/key.pub" "$root/root/.ssh/authorized_keys"
    echo 'KexAlgorithms curve25519-sha256' >"$root/root/.ssh/config" # The default takes seconds.
    echo "* $(cut -d ' ' -f 1,2 "$root/etc/ssh/ssh_host_ed25519_key.pub")" >"$root/root/.ssh/known_hosts"
    rm "$root"/etc/ssh/ssh_host_{rsa,ecdsa}_key*
}

forget_identity()
{
    rm -f "$root/etc/hostname" "$root/var/lib/dbus/machine-id"
    : >"$root/etc/machine-id"
    : >"$root/etc/resolv.conf"
    printf '%s\n' '127.0.0.1 localhost' '::1 localhost' 192.0.2.{'1 host1','2 host2','3 host3','11 web1'} >"$root/etc/hosts"
}

# The test's commands come through an sshd of their own on eth1. It has no place in systemd's order, and so neither delays
# nor reorders a boot or a shutdown. The kernel's command line has the machine's number and name.
add_control()
{
    install /dev/stdin "$root/usr/local/sbin/control" <<'GUEST'
#!/bin/sh
for word in $(cat /proc/cmdline); do
    case $word in
    machine_number=*) number=${word#*=} ;;
    systemd.hostname=*) name=${word#*=} ;;
    esac
done
if [ "$1" = name ]; then
    printf '%s\n' 'auto lo eth0' 'iface lo inet loopback' 'iface eth0 inet static' "address 192.0.2.$number/24" >/etc/network/interfaces
    echo "$name" >/etc/hostname
    exec sync
fi
modprobe virtio_net
ip address replace "198.51.100.$number/24" dev eth1
ip link set eth1 up
mkdir -p /run/sshd
exec /usr/sbin/sshd -D -f /dev/null -o "ListenAddress=198.51.100.$number:2222" -o PidFile=none -o MaxSessions=100 \
    -o PasswordAuthentication=no -o HostKey=/etc/ssh/ssh_host_ed25519_key
GUEST
    local units=$root/etc/systemd/system
    printf '%s\n' '[Unit]' DefaultDependencies=no 'ConditionPathExists=!/etc/hostname' After=systemd-remount-fs.service \
        'Before=networking.service control.service' '[Service]' Type=oneshot 'ExecStart=/usr/local/sbin/control name' \
        '[Install]' WantedBy=sysinit.target >"$units/control-name.service"
    printf '%s\n' '[Unit]' DefaultDependencies=no IgnoreOnIsolate=yes '[Service]' 'ExecStart=/usr/local/sbin/control serve' \
        Restart=always KillMode=process OOMPolicy=continue '[Install]' WantedBy=sysinit.target >"$units/control.service"
    mkdir -p "$units/ssh.service.d"
    printf '%s\n' '[Service]' RuntimeDirectoryPreserve=yes >"$units/ssh.service.d/control.conf"
    systemctl -q --root "$root" enable control-name control
}

# A scene starts the services that it needs.
make_boot_cheap()
{
    mkdir -p "$root/etc/systemd/journald.conf.d"
    printf '%s\n' '[Journal]' Compress=no SystemMaxFileSize=16M >"$root/etc/systemd/journald.conf.d/cheap.conf"
    systemctl -q --root "$root" disable nginx docker.{service,socket} containerd nfs-{server,blkmap} nfs-client.target \
        rpcbind.{service,socket}
    systemctl -q --root "$root" mask {apt-daily,apt-daily-upgrade,dpkg-db-backup,e2scrub_all,fstrim}.timer \
        {e2scrub_reap,getty@tty1,getty-static,serial-getty@ttyS0,ifupdown-pre}.service \
        systemd-{pstore,binfmt,update-utmp,update-utmp-runlevel}.service modprobe@{drm,dm_mod,loop,efi_pstore,configfs}.service \
        {dev-hugepages,dev-mqueue,sys-kernel-{debug,tracing,config}}.mount
}

echo "image.sh: installing Debian 12 in $folder" >&2
rm -rf --one-file-system "$folder" "$new"
mkdir -p "$new"
install_debian
take_kernel 6.1
take_kernel 6.12
make_key
forget_identity
add_control
make_boot_cheap
mke2fs -q -t ext4 -L root -E lazy_itable_init=0,lazy_journal_init=0 -d "$root" "$new/disk" 4G
rm -rf --one-file-system "$root"
cp "$0" "$new/image.sh"
mv "$new" "$folder"
