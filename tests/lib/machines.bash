# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Containers that boot systemd and have the packages installed: `load ../lib/machines` after packages.bash and
# podman.bash. Each is a private copy of this machine. Its disk survives a boot, and machine N has the address 10.78.0.N.
# With FAMILY=6 it has only fd78::N.
#
#   start_machine_host;  new_machine 1;  on_disk 1 <<<'systemctl enable nginx';  boot 1;  at 1 ls;  cut_power 1

# in_copy FOLDER: runs the script on standard input in a copy of the machine that is not booted.
in_copy() { on_host chroot "$1" env -i PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive bash -e; }

# mount_copy NAME LOWER: mounts a writable copy of LOWER at /mnt/NAME.
mount_copy()
{
    on_host mkdir -p "/mnt/$1" "/mnt/$1.files" "/mnt/$1.work"
    on_host mount -t overlay -o "lowerdir=$2,upperdir=/mnt/$1.files,workdir=/mnt/$1.work" overlay "/mnt/$1"
}

address_of_machine() { if [ "${FAMILY:-4}" = 6 ]; then echo "fd78::$1"; else echo "10.78.0.$1"; fi; }

# The machines get the packages in $DEBS, by default those of this build. With DEBS=none they get none.
start_machine_host()
{
    start_container_host
    [ -n "${DEBS:-}" ] || build_packages
    podman network create --internal --disable-dns --subnet "$(address_of_machine 0)/$((${FAMILY:-4} == 6 ? 64 : 24))" \
        --gateway "$(address_of_machine 254)" site
    # These directories start empty, because podman would copy their content at each boot.
    on_host mkdir -p /mnt/base.files/{tmp,run,mnt,var/tmp,var/log/journal}
    on_host setfattr -n trusted.overlay.opaque -v y /mnt/base.files/{tmp,run,mnt,var/tmp,var/log/journal}
    mount_copy base /
    on_host mkdir /mnt/base/debs
    [ "$DEBS" = none ] || on_host cp "$DEBS"/quorumfs*_*.deb /mnt/base/debs
    # No unit of this machine may start. The masked ones only cost time.
    in_copy /mnt/base <<'SCRIPT'
rm -rf /etc/quorumfs /var/lib/quorumfs* /usr/local/{bin,sbin,share}/quorum* /etc/systemd/system/*.wants
mount -t proc proc /proc
# The tests install their own Postfix, with users of their choice.
dpkg --force-depends --no-triggers --purge postfix
! getent passwd postfix || userdel --force postfix
! getent group postfix || groupdel postfix
find /debs -name '*.deb' -exec dpkg --force-unsafe-io --no-triggers -i {} +
umount /proc
: >/etc/fstab
echo 0123456789abcdef0123456789abcdef >/etc/machine-id
systemctl mask systemd-{tmpfiles-setup,sysusers,logind,binfmt,journal-catalog-update,update-utmp}.service \
    ldconfig.service getty.target timers.target dbus.{service,socket}
systemctl set-default multi-user.target
systemctl enable remote-fs.target
SCRIPT
    on_host umount /mnt/base
}

# These two are for setup_file and teardown_file.
machines_setup()
{
    [ -z "${QUORUMFS_SAN:-}" ] || skip "packages hold no sanitizers"
    needs_machine
    ensemble_setup
    export T
    start_machine_host
}

machines_teardown()
{
    [ -n "${T:-}" ] || return 0
    [ -z "${CONTAINER_HOST_PID:-}" ] || end_container_host
    ensemble_teardown
}

# new_machine N [PODMAN-OPTION...]: each machine has a cgroup at the top. Below podman's own, the machines of all test files
# together would get as much CPU time as one process.
new_machine()
{
    mount_copy "$1" /mnt/base.files:/
    podman create --name "m$1" --hostname "m$1" --network site --ip "$(address_of_machine "$1")" --mac-address "02:00:00:00:00:0$1" \
        --cgroup-parent / --cgroups no-conmon --systemd always --device /dev/fuse --cap-add SYS_ADMIN,LINUX_IMMUTABLE,AUDIT_WRITE \
        --security-opt apparmor=unconfined --security-opt seccomp=unconfined "${@:2}" --rootfs "/mnt/$1" /lib/systemd/systemd
}

# on_disk N: runs the script on standard input on the disk of a machine that is off.
on_disk() { in_copy "/mnt/$1"; }

# at N COMMAND...: runs the command in the machine. `podman exec` would take ten times as long.
at()
{
    # shellcheck disable=SC2016 # to be expanded by the inner shell
    on_host sh -c 'read -r pid <"$0"; exec nsenter --target "$pid" --mount --net --pid --uts --root --wd "$@"' \
        "/mnt/$1.pid" env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin "${@:2}"
}

# boot N...: starts the machines, and does not wait for their services.
boot()
{
    local name pid
    podman start "${@/#/m}"
    podman inspect --format '{{.Name}} {{.State.Pid}}' "${@/#/m}" | while read -r name pid; do
        on_host tee "/mnt/${name#m}.pid" <<<"$pid"
    done
}

# boot_with_replica [LINE...]: starts machines 1 to 3. The first has the only replica, with these further settings, and /config has a history.
boot_with_replica()
{
    printf '%s\n' 'id = 1' 'listen = 0.0.0.0:2181' 'data = /var/lib/quorumfs' "$@" '[members]' '1 = 10.78.0.1:2888' |
        on_host tee /mnt/1/etc/quorumfs/quorumd.conf
    on_disk 1 <<<'systemctl enable quorumd'
    boot 1 2 3
    wait_for 120 at 1 quorumctl create --dir /config
    wait_for 20 at 1 quorumctl history --keep 30d /config
}

has_booted() { at "$1" systemctl is-active multi-user.target; }

cut_power()
{
    podman kill "${@/#/m}"
    podman wait "${@/#/m}"
}

shut_down() { podman stop --time 200 "${@/#/m}"; }
