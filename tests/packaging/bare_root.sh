#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
# The main job, in a root that has only busybox and the unpacked archive in /archive. static.bats runs it.
# shellcheck disable=SC2016 # the watch's shell expands its command
set -eux

soon()
{
    for _ in $(seq 300); do
        ! "$@" || return 0
        sleep 0.1 # poll
    done
    false
}

ip link set lo up
# The programs must neither load these modules nor read this configuration.
printf 'passwd: compat sss files systemd\nhosts: myhostname files dns\n' >/etc/nsswitch.conf
mkdir -p /etc/ssl /usr/lib/ssl
printf 'openssl_conf = a\nconfig_diagnostics = 1\n[a]\nproviders = b\n[b]\nnone = c\n[c]\nactivate = 1\n' |
    tee /etc/ssl/openssl.cnf >/usr/lib/ssl/openssl.cnf
echo '127.0.0.1 localhost one' >/etc/hosts
echo 'nameserver 127.0.0.1' >/etc/resolv.conf
echo 'root:x:0:0::/:/bin/sh' >/etc/passwd

cd /tmp
/archive/demo.sh
/archive/install.sh
echo v1 >run/a/file
sync run/b
[ "$(cat run/b/file)" = v1 ]
mkdir run/a/lock
if mkdir run/b/lock; then exit 1; fi
wget -qO- http://127.0.0.1:2892/metrics | grep -q quorum
quorumctl --timeout 1 --server nobody.invalid ls / || [ $? -lt 128 ]

# A host with a key, which finds its replica by name.
ctl() { quorumctl --server unix:/tmp/run/2/sock "$@"; }
(umask 077 && ctl key add web >web.key)
mkdir remote site installed run/a/etc
quorumfs -f -o key=/tmp/web.key one:2182 remote 2>remote.log &
holder=$!
soon grep v1 remote/file

# A deploy to a host without a mount.
ctl history --keep 1d /etc
echo 1 >site/conf
ctl deploy --no-hosts site /etc/site
quorumctl --server one:2183 --key web.key watch -r /etc/site --name web --exec 'cp "$QUORUMFS_DIR/conf" /tmp/installed' &
soon grep 1 installed/conf
ctl rollout wait /etc/site
echo 2 >site/conf
ctl deploy --canary web site /etc/site
grep 2 installed/conf

# An upgrade switches the running mount to the new program, and removes the files that only the old version had.
touch /usr/local/share/quorumfs/old-file
echo share/quorumfs/old-file >>/usr/local/share/quorumfs/installed-files
exec 3<remote/file
/archive/install.sh
[ ! -e /usr/local/share/quorumfs/old-file ]
soon grep event=renewed remote.log
[ "$(cat <&3)" = v1 ]
exec 3<&-
sync remote # waits for the new process

kill -9 "$(tr -d " " <"/proc/$holder/task/$holder/children")"
soon grep mount_again remote.log
soon grep v1 remote/file

kill -9 "$(cat run/1/pid)"
echo v2 >run/a/file
sync run/b
[ "$(cat run/b/file)" = v2 ]

# A mount is busy while it injects an event (docs/using/troubleshooting.md), so the holder unmounts it.
kill "$holder"
wait "$holder"
[ ! -e remote/file ]
/archive/demo.sh down
/archive/install.sh uninstall
[ -z "$(find /usr/local /sbin -name '*quorum*')" ]
