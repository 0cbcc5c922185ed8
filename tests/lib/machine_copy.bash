# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016 # inner shells expand these
#
# Runs a script in a private copy of this machine: `load ../lib/machine_copy`. $T is the directory of the test. The copy sees
# the directory $OFFERED as /mnt/debs.

load ../lib/rights

# Timeout for one test machine, in seconds. It only catches hangs: dpkg alone may take more than a minute while other
# tests run.
export MACHINE_SECONDS=600

# Runs in new namespaces, and leaves the shell in $T/machine, a private copy of this machine without quorumfs. Its
# temporary directories start empty, or systemd would spend seconds on cleaning them.
prepare_machine()
{
    local folder
    mount -t tmpfs tmpfs "$T/changes"
    mkdir "$T/changes/files" "$T/changes/work"
    mount -t overlay -o "lowerdir=/,upperdir=$T/changes/files,workdir=$T/changes/work" overlay "$T/machine"
    cd "$T/machine" || return 1
    # systemd adds names to /dev, and changes owners there.
    mount -t tmpfs -o mode=755 tmpfs dev
    find /dev -maxdepth 1 ! -type d -exec cp -a -t dev {} +
    mkdir dev/pts dev/shm
    mount -t devpts -o ptmxmode=666 devpts dev/pts
    mount -t tmpfs tmpfs dev/shm
    mount -t proc proc proc
    for folder in run mnt tmp var/tmp; do
        mount -t tmpfs tmpfs "$folder"
    done
    mkdir mnt/debs mnt/out mnt/q mnt/old
    mount --bind "$OFFERED" mnt/debs
    mount --bind "$T/out" mnt/out
    rm -rf usr/sbin/policy-rc.d etc/quorumfs var/lib/quorumfs usr/local/*/quorum* etc/systemd/system/*.wants
    ip link set lo up
}
export -f prepare_machine

# Saves standard input as the script of a test machine, which finds it in /mnt/out.
save_script()
{
    mkdir "$T/machine" "$T/changes" "$T/out"
    cat - /dev/fd/4 4<&0 >"$T/out/script" <<'SCRIPT'
export PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive PS4='+ ${SECONDS}s ' TMPDIR=/tmp
dpkg() { command dpkg --force-unsafe-io --no-triggers "$@"; }
not() { ! "$@"; }
SCRIPT
}

# Runs the script on standard input in a private copy of this machine. The script's files, mounts and processes are gone
# when it ends. A stand-in for systemctl records its arguments.
on_a_new_machine()
{
    needs_machine
    needs_network
    save_script
    unshare --mount --pid --net --fork --kill-child bash -e -c '
        prepare_machine
        mkdir -p run/systemd/system
        printf "#!/bin/sh\necho \"\$*\" >>/run/told\n" >usr/bin/systemctl
        exec chroot . timeout "$MACHINE_SECONDS" bash -ex /mnt/out/script' </dev/null
}

# in_own_cgroup COMMAND...: runs the command in a new cgroup, and removes that afterwards. A systemd that exits removes all
# empty cgroups below its own. In the cgroup of the tests, it would hit those of the services that other containers are
# just starting.
in_own_cgroup()
{
    mkdir "$T/cgroups"
    unshare --mount bash -ec '
        mount -t cgroup2 cgroup2 "$T/cgroups"
        own=$(mktemp -d "$T/cgroups$(sed -n "s/^0:://p" /proc/self/cgroup)/quorumfs-test.XXXXXX")
        (echo 0 >"$own/cgroup.procs" && exec "$@") || true
        timeout 20 sh -c "while grep -q \"populated 1\" \"\$0\"; do sleep 0.05; done" "$own/cgroup.events"
        find "$own" -depth -type d -delete' - "$@"
}

# Like on_a_new_machine, but boots systemd, so that the packages act on real units. Prints the script's output and fails
# if the script fails.
on_a_booted_machine()
{
    needs_machine
    needs_network
    save_script
    : >"$T/console"
    cat >"$T/script.service" <<UNIT
[Unit]
After=basic.target
SuccessAction=exit-force
FailureAction=exit-force
[Service]
Type=oneshot
ExecStart=bash -ex /mnt/out/script
ExecStopPost=sh -c 'echo \$EXIT_STATUS >/mnt/out/status'
StandardOutput=file:/mnt/out/said
StandardError=file:/mnt/out/said
UNIT
    in_own_cgroup timeout -s KILL "$MACHINE_SECONDS" unshare --mount --pid --net --cgroup --uts --ipc --fork --kill-child bash -e -c '
        prepare_machine
        mount --bind "$T/console" dev/console
        mount --bind -o ro proc/sys proc/sys # systemd would change the sysctls of the real machine
        mount -t sysfs sysfs sys
        mount -t cgroup2 cgroup2 sys/fs/cgroup
        cp "$T/script.service" etc/systemd/system
        pivot_root . mnt/old
        umount -l /mnt/old
        exec env -i container=other /lib/systemd/systemd --system --unit=script.service' </dev/null >"$T/log" 2>&1
    cat "$T/log" "$T/out/said"
    [ "$(cat "$T/out/status")" = 0 ]
}
