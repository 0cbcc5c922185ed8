#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
#   kubernetes.sh [-f WORD]
#
# Runs the manifests of packaging/container/kubernetes on a real kubelet, as root. The cluster has one node and only
# IPv6, in namespaces of its own with no route out. The cases are in tests/kubernetes/cases.bats.
#
#   KUBERNETES   a directory whose bin/ has kubectl, kubelet, the four kube-* servers, etcd and coredns. Debian lacks them:
#                    micromamba create -p /opt/kubernetes -c conda-forge kubernetes-{server,node,client}=1.34 etcd coredns
#   CONTAINERD   a directory with Debian 12's containerd and CNI plugins; the script unpacks them there if it is missing
#   QUORUMFS_BIN the programs to test; by default the script builds them
set -euo pipefail
cd "$(dirname "$0")/.."

: "${KUBERNETES:=/opt/kubernetes}" "${CONTAINERD:=/usr/local/lib/quorumfs-tests/containerd}"

skip()
{
    echo "kubernetes.sh: SKIPPED, because $1 (see the head of tests/kubernetes.sh)"
    exit 77
}

# Prints the settings of the whole machine that Kubernetes changes on a node.
machine_settings()
{
    sysctl --ignore vm.{overcommit_memory,panic_on_oom} kernel.panic{,_on_oops} kernel.keys.root_max{keys,bytes} \
        net.netfilter.nf_conntrack_{max,buckets}
}

# Ends the node with all its processes and mounts.
finish()
{
    local status=$?
    [ -e "$WORK/root/k/ready" ] || tail -n 5 "$WORK"/node.log "$WORK"/root/k/*.log 2>/dev/null || true
    [ -z "${NODE_PID:-}" ] || kill -9 "$NODE_PID" 2>/dev/null || true
    wait
    find "$cgroup" -depth -type d -delete || status=1
    find "$WORK/root/mnt" -type d -name tree -exec chattr -i {} + 2>/dev/null || true
    rm -rf --one-file-system "$WORK"
    if [ "$(machine_settings)" != "$settings" ]; then
        printf 'kubernetes.sh: settings of this machine have changed; they were:\n%s\n' "$settings" >&2
        status=1
    fi
    exit "$status"
}

start_node()
{
    (
        echo "$BASHPID" >"$cgroup/cgroup.procs"
        exec unshare --mount --net --pid --uts --ipc --cgroup --fork --kill-child \
            tests/kubernetes/node.sh "$WORK/root" "$KUBERNETES" "$CONTAINERD"
    ) >"$WORK/node.log" 2>&1 </dev/null &
    NODE_PID=$! # unshare; its end kills the node
    until [ -e "$WORK/root/k/ready" ]; do
        kill -0 "$NODE_PID"
        sleep 0.5
    done
    NODE_PID=$(pgrep -P "$NODE_PID")
    export NODE_PID
}

for program in kube{ctl,let,-apiserver,-controller-manager,-scheduler,-proxy} etcd coredns; do
    [ -x "$KUBERNETES/bin/$program" ] || skip "$KUBERNETES/bin/$program is not installed"
done
[ "$UID" -eq 0 ] || skip "a kubelet needs root"
cgroups=$(findmnt --first-only --noheadings --types cgroup2 --output TARGET) || skip "no cgroup2 is mounted"
if [ -z "${QUORUMFS_BIN:-}" ]; then
    packaging/deps.sh test
    make --no-print-directory -j"$(nproc)" all
    export QUORUMFS_BIN=$PWD/build/release/bin
fi
# Debian's package would remove the containerd of Docker, so it is only unpacked.
[ -d "$CONTAINERD" ] ||
    packaging/unpack.sh --alone bookworm "$(dpkg --print-architecture)" "$CONTAINERD" containerd containernetworking-plugins

settings=$(machine_settings)
WORK=$(mktemp -d "${TMPDIR:-/tmp}/quorumfs-kubernetes.XXXXXX")
cgroup=$cgroups/${WORK##*/}
trap finish EXIT
mkdir -p "$cgroup" "$WORK/root/k"
tests/kubernetes/image.sh "$QUORUMFS_BIN" "$WORK/root/k/image.tar"
cp -r packaging/container/kubernetes "$WORK/root/k/shipped"
cp tests/kubernetes/{cluster.sh,kustomization.yaml} "$WORK/root/k"
start_node
tests/bats.bash "$@" tests/kubernetes/cases.bats
