# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Machines with their own kernels, disks and clocks, in qemu with software emulation: `load vm`. They boot $IMAGE of image.sh, and
# have their files in $VMS. The caller needs a network namespace of its own.
#
#   make_network;  new_disk web1 raw "$IMAGE/disk";  boot web1;  at web1 uname -r;  cut_power web1
#
# A machine has 192.0.2.NUMBER on eth0, and gets the test's commands on eth1. What its programs write to /dev/ttyS1 leaves the
# machine at once, so it survives a power cut, and reading it costs the machine nothing.

declare -gA NUMBER=([host1]=1 [host2]=2 [host3]=3 [web1]=11)
declare -gA KERNEL=([host1]=6.1 [host2]=6.1 [host3]=6.12 [web1]=6.12)
MEMORY_MIB=512
PATIENCE=600 # seconds for a boot or any other step

# These words only save CPU time. With norandmaps, qemu reuses translated libraries, which halves the cost of starting a program.
CHEAP_BOOT="norandmaps nokaslr mitigations=off cryptomgr.notests no_timer_check tsc=reliable nowatchdog init_on_alloc=0 i8042.nokbd \
i8042.noaux 8250.nr_uarts=2 initcall_blacklist=tracer_init_tracefs,init_kprobe_trace,trace_eval_init \
modprobe.blacklist=floppy,ata_piix,ata_generic,pcspkr,i2c_piix4,psmouse,serio_raw,qemu_fw_cfg,aesni_intel,ghash_clmulni_intel,\
crct10dif_pclmul,crc32_pclmul,sha1_ssse3,sha256_ssse3,sha512_ssse3"

# await COMMAND...: like wait_for, but it tries only every other second, because a command in a machine is expensive.
await()
{
    local end=$((SECONDS + PATIENCE))
    until "$@" >"$VMS/last-try" 2>&1; do
        ((SECONDS < end)) || { echo "timed out waiting for: $*" && cat "$VMS/last-try" && return 1; }
        sleep 2 # poll
    done
}

# ---- network ----

make_network()
{
    local machine
    ip link set lo up
    ip link add lan address 52:54:00:00:00:fe up type bridge
    ip link add control address 52:54:00:00:01:fe up type bridge
    ip address add 192.0.2.254/24 dev lan
    ip address add 198.51.100.254/24 dev control
    for machine in "${!NUMBER[@]}"; do
        ip tuntap add "lan-$machine" mode tap
        ip tuntap add "control-$machine" mode tap
        ip link set "lan-$machine" master lan up
        ip link set "control-$machine" master control up
    done
}

# The packets of eth0 are lost, but it keeps its carrier.
cut_off() { ip link set "lan-$1" nomaster; }
reconnect() { ip link set "lan-$1" master lan; }

# ssh_to ADDRESS ARGUMENT...
ssh_to()
{
    command ssh -F /dev/null -i "$IMAGE/key" -o BatchMode=yes -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null \
        -o LogLevel=ERROR -o ConnectTimeout=60 -o KexAlgorithms=curve25519-sha256 -l root "$@"
}

control() { ssh_to "198.51.100.${NUMBER[$1]}" -p 2222 -o ControlPath="$VMS/$1.ssh" "${@:2}"; }
hang_up() { control "$1" -O exit 2>/dev/null || true; rm -f "$VMS/$1.ssh"; }

# at MACHINE TEXT: runs the text in root's shell, which ends at the first error. It belongs to no login session or unit of its own.
# All commands share one connection, because a new one takes seconds.
at()
{
    [ -S "$VMS/$1.ssh" ] || control "$1" -fNM </dev/null >/dev/null 2>&1 3>&- || return
    control "$1" -- "exec timeout -k 10 $PATIENCE bash -eo pipefail -c ${2@Q}"
}

# ---- power ----

monitor() { socat -t 5 - "UNIX-CONNECT:$VMS/$1.monitor" <<<"$2"; }
monitor_shows() { monitor "$1" "$2" | grep -a "$3"; }

# new_disk MACHINE FORMAT FILE: the disk begins as a copy of the file.
new_disk() { qemu-img create -q -f qcow2 -F "$2" -b "$3" "$VMS/$1.disk"; }

# switch_on MACHINE [QEMU-OPTION...]: with cache=unsafe, a flush of the guest still reaches the file, and so survives qemu.
switch_on()
{
    local files=$VMS/$1 mac
    printf -v mac %02d "${NUMBER[$1]}"
    qemu-system-x86_64 -accel tcg,tb-size=256 -cpu Westmere -m "$MEMORY_MIB" -nodefaults -display none -daemonize \
        -pidfile "$files.pid" -monitor "unix:$files.monitor,server,nowait" -device virtio-rng-pci \
        -chardev "file,id=console,path=$files.console,append=on" -serial chardev:console \
        -chardev "file,id=log,path=$files.log,append=on" -serial chardev:log \
        -drive "file=$files.disk,if=virtio,cache=unsafe" \
        -netdev "tap,id=lan,ifname=lan-$1,script=no,downscript=no" \
        -device "virtio-net-pci,netdev=lan,romfile=,mac=52:54:00:00:00:$mac" \
        -netdev "tap,id=control,ifname=control-$1,script=no,downscript=no" \
        -device "virtio-net-pci,netdev=control,romfile=,mac=52:54:00:00:01:$mac" \
        -kernel "$IMAGE/kernel-${KERNEL[$1]}" -initrd "$IMAGE/initrd-${KERNEL[$1]}" \
        -append "root=/dev/vda ro console=ttyS0 quiet systemd.show_status=1 systemd.log_color=0 net.ifnames=0 $CHEAP_BOOT \
systemd.hostname=$1 machine_number=${NUMBER[$1]}" "${@:2}" </dev/null 3>&-
}

has_booted() { [[ $(at "$1" 'systemctl is-system-running --wait' </dev/null) =~ running|degraded ]]; }

# boot MACHINE...: returns when systemd has finished.
boot()
{
    local machine
    for machine; do switch_on "$machine"; done
    for machine; do await has_booted "$machine"; done
}

# reboot MACHINE...: once for each machine of a scene.
reboot()
{
    local machine
    for machine; do
        at "$machine" 'systemctl reboot'
        hang_up "$machine"
    done
    for machine; do await grep -a 'reboot: Restarting' "$VMS/$machine.console"; done
    for machine; do await has_booted "$machine"; done
}

# cut_power MACHINE...: all at the same moment. Their page caches are lost, but what a disk has got stays, flushed or not.
cut_power()
{
    local machine pid pids=()
    for machine; do pids+=("$(<"$VMS/$machine.pid")"); done
    kill -9 "${pids[@]}"
    for pid in "${pids[@]}"; do wait_for 60 test ! -e "/proc/$pid"; done
    for machine; do
        hang_up "$machine"
        rm "$VMS/$machine.pid"
        echo >>"$VMS/$machine.log" # Half a line would spoil the first one of the next boot.
    done
}

machines_that_are_on() { find "$VMS" -name '*.pid' -printf '%f\n' | sed 's/.pid$//' | sort; }

# A paused machine notices nothing, because its clocks stand still too.
freeze() { monitor "$1" stop >/dev/null; }
thaw() { monitor "$1" cont >/dev/null; }

# ---- saved machines ----

# save FOLDER MACHINE...: moves the memory and disks of one moment into the folder.
save()
{
    local machine
    for machine in "${@:2}"; do hang_up "$machine"; done
    for machine in "${@:2}"; do freeze "$machine"; done
    for machine in "${@:2}"; do
        monitor "$machine" "migrate -d \"exec:cat >'$1/$machine.memory'\"" >/dev/null
        await monitor_shows "$machine" 'info migrate' 'status: completed'
        cut_power "$machine"
        mv "$VMS/$machine.disk" "$1"
    done
}

# restore FOLDER MACHINE...: copies of the saved machines run on. That takes a tenth of a boot's CPU time.
restore()
{
    local machine
    for machine in "${@:2}"; do
        new_disk "$machine" qcow2 "$1/$machine.disk"
        switch_on "$machine" -incoming "exec:cat '$1/$machine.memory'"
    done
    for machine in "${@:2}"; do await monitor_shows "$machine" 'info status' $'paused\r'; done
    for machine in "${@:2}"; do thaw "$machine"; done
    for machine in "${@:2}"; do at "$machine" "date -s @$EPOCHREALTIME" >/dev/null; done
}
