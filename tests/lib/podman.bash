# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# A host for containers: `load ../lib/podman` after ensemble.bash. It has its own processes, network, /run and /mnt, and
# keeps its images in memory. All of that ends with it, and it needs no registry.
#
#   start_container_host;  make_base_image base PACKAGE...;  podman run base true;  on_host ls /mnt

start_container_host()
{
    needs_machine
    needs_network
    local files processes
    files=$(ulimit -n) processes=$(ulimit -u)
    processes=${processes/unlimited/-1}
    cat >"$T/containers.conf" <<CONF
[containers]
# The limits of this process may be lower than podman's defaults.
default_ulimits = ["nofile=$files:$files", "nproc=$processes:$processes"]
[network]
network_backend = "netavark"
[engine]
# crun refuses machines that mix both versions of cgroups.
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "none"
lock_type = "file"
CONF
    printf '[storage]\ndriver = "overlay"\ngraphroot = "/run/storage/images"\nrunroot = "/run/storage/run"\n' >"$T/storage.conf"
    export CONTAINERS_CONF=$T/containers.conf CONTAINERS_STORAGE_CONF=$T/storage.conf
    # shellcheck disable=SC2016 # to be expanded by the inner shell
    in_background unshare --mount --net --pid --fork --kill-child --mount-proc bash -ec '
        mkdir -p /var/lib/containers /etc/containers/networks
        for folder in /run /mnt /var/lib/containers /etc/containers/networks; do
            mount -t tmpfs -o mode=755 tmpfs $folder
        done
        mount --make-shared /mnt
        ip link set lo up
        # Names of containers that have ended are unknown at once, as in a real network.
        echo "nameserver 127.0.0.1" >/run/resolv.conf
        mount --bind /run/resolv.conf /etc/resolv.conf
        dnsmasq --conf-file=/dev/null --no-resolv --local=/#/ --listen-address=127.0.0.1 --bind-interfaces
        : >"$1"
        exec catatonit -P' - "$T/host-runs"
    wait_for 10 test -e "$T/host-runs"
    read -r CONTAINER_HOST_PID <"/proc/$!/task/$!/children" || true # `read` fails because the line has no newline
    export CONTAINER_HOST_PID
}

end_container_host()
{
    podman rm --all --force --time 0 >/dev/null # removes their cgroups, too
    kill -9 "$CONTAINER_HOST_PID"
}

on_host() { timeout 900 nsenter --target "$CONTAINER_HOST_PID" --mount --net --pid --wdns="$PWD" "$@" 3>&- 8>&-; }

podman() { on_host podman "$@"; }

# pin_bridge_address NETWORK: call it when the first container of the network runs. netavark 1.4
# lets the bridge take the lowest MAC address of its ports. After each change, running containers
# cannot reach the name server on the bridge until their ARP entry expires.
pin_bridge_address()
{
    local bridge address
    bridge=$(podman network inspect -f '{{.NetworkInterface}}' "$1")
    read -r _ _ address _ < <(on_host ip -brief link show "$bridge")
    on_host ip link set "$bridge" address "$address"
}

# make_base_image NAME PACKAGE...: a small Debian of the files of this machine, with apt and these packages.
make_base_image()
{
    local packages essential more=$T/base
    essential=$(dpkg-query -W -f '${Essential} ${Package}\n' | sed -n 's/^yes //p')
    # Without sources apt reads only the list of installed packages, which is a second faster.
    # shellcheck disable=SC2016,SC2086 # the dollars are dpkg-query's, and words are wanted
    packages=$(apt-cache -o{Dir::Etc::Source{List,Parts}=/dev/null,Dir::Cache::{,src}pkgcache=} \
        depends --recurse --important --installed $essential apt passwd "${@:2}" | grep '^[a-z0-9]' |
        xargs dpkg-query -W -f '${db:Status-Status} ${binary:Package}\n' 2>/dev/null | sed -n 's/^installed //p')
    # shellcheck disable=SC2086
    {
        printf '%s\n' /bin /sbin /lib /lib64 /etc/ld.so.cache /var/lib/dpkg/info/format
        printf '/var/lib/dpkg/info/%s.list\n' $packages
        dpkg-query --listfiles $packages | grep '^/.' | sed -E 's,^/(s?bin|lib|lib64)/,/usr&,' |
            grep -vE '^/(usr/share/(doc|man|info|locale|i18n)/|usr/lib/[^/]*/gconv/|(\.|proc|sys|dev|run)(/|$))'
    } | sort -u >"$T/base-files"
    mkdir -p "$more"/etc "$more"/var/lib/dpkg
    cp /usr/share/base-passwd/passwd.master "$more/etc/passwd"
    cp /usr/share/base-passwd/group.master "$more/etc/group"
    # Omit the dependencies: some are virtual packages and not in the list.
    # shellcheck disable=SC2086
    dpkg-query --status $packages | grep -vE '^(Pre-)?Depends:' >"$more/var/lib/dpkg/status"
    tar -c --no-recursion --ignore-failed-read -T "$T/base-files" -C "$more" etc/{passwd,group} var/lib/dpkg/status 2>/dev/null |
        podman import --quiet - "$1"
}
