#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# node.sh ROOT KUBERNETES CONTAINERD: the first process in the node's new namespaces. Makes ROOT the root directory, and
# starts the cluster of ROOT/k/cluster.sh.
set -euo pipefail

mount --make-rprivate /
mount --bind "$1" "$1"
cd "$1"
mkdir -p usr opt/{kubernetes,containerd} etc/ssl dev proc sys run tmp var/{lib,log} mnt old
ln -s usr/{bin,sbin,lib,lib64} .
ln -s /run var/run
mount --bind -o ro /usr usr
mount --bind -o ro "$2" opt/kubernetes
mount --bind -o ro "$3" opt/containerd

cp -a /etc/{passwd,group,nsswitch.conf,ld.so.cache,alternatives,os-release,protocols,services} etc
cp /etc/ssl/openssl.cnf etc/ssl
printf '%s localhost\n' 127.0.0.1 ::1 >etc/hosts
: >etc/resolv.conf
openssl rand -hex 16 >etc/machine-id

mount -t tmpfs -o mode=755 tmpfs run
mount -t tmpfs -o mode=755 tmpfs dev
cp -a /dev/{null,zero,full,random,urandom,tty,fuse} dev
cp -a /dev/null dev/kmsg
mkdir dev/{pts,shm}
ln -s pts/ptmx /proc/self/fd dev
ln -s fd/0 dev/stdin
ln -s fd/1 dev/stdout
ln -s fd/2 dev/stderr
mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
mount -t proc proc proc
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup

# These settings belong to the whole machine, and a kubelet would change them. So they are read-only here, and the
# kubelet sees plain files with the values that it wants.
for folder in vm kernel fs; do
    mount --bind -o ro "proc/sys/$folder" "proc/sys/$folder"
done
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    copy=$(mktemp run/sysctl.XXXXXX)
    echo "${setting#*=}" >"$copy"
    [ ! -e "proc/sys/${setting%=*}" ] || mount --bind "$copy" "proc/sys/${setting%=*}"
done

pivot_root . old
export PATH=/opt/kubernetes/bin:/opt/containerd/usr/bin:/usr/sbin:/usr/bin KUBECONFIG=/k/config HOME=/tmp TMPDIR=/tmp
umount -l /old
mount --make-rshared /
hostname node1
/k/cluster.sh
: >/k/ready
exec catatonit -P
