#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# image.sh BIN ARCHIVE: makes the images localhost/quorumfs and localhost/pause of this machine's files, so that the
# test needs no registry. packaging/containers.bats tests the real image.
set -euo pipefail
PATH=/usr/sbin:/usr/bin
entry=$(realpath "$(dirname "$0")/../../packaging/container/entry.sh")
mapfile -t programs < <(which bash sh cat chown date flock getent grep install ls mkdir mountpoint mv setpriv sleep stat test true)
programs+=("$(realpath "$1")"/quorum{d,fs,ctl})
archive=$(realpath "$2")

work=$(mktemp -d "$archive.XXXXXX")
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir -p root/{etc,usr/{bin,lib,lib64},run/quorumfs,var/lib/quorumfs}
ln -s usr/{bin,lib,lib64} root
cp "${programs[@]}" root/usr/bin
cp "$entry" root/usr/bin/quorumfs-entry
ldd "${programs[@]}" | grep -o '/[^ ]* (0x' | cut -d ' ' -f 1 | sort -u | while read -r library; do
    install -D "$library" "root$library"
done
echo 'hosts: files dns' >root/etc/nsswitch.conf
chmod -R a+rX root
tar -C root -cf layer.tar .
read -r digest _ < <(sha256sum layer.tar)

# describe NAME ENTRYPOINT COMMAND
describe()
{
    cat >"$1.json" <<JSON
{"architecture": "$(dpkg --print-architecture)", "os": "linux", "rootfs": {"type": "layers", "diff_ids": ["sha256:$digest"]},
 "config": {"Entrypoint": ["$2"], "Cmd": ["$3"], "Env": ["PATH=/usr/bin"]}}
JSON
    echo "{\"Config\": \"$1.json\", \"RepoTags\": [\"localhost/$1:latest\"], \"Layers\": [\"layer.tar\"]}"
}
echo "[$(describe quorumfs quorumfs-entry replica), $(describe pause sleep infinity)]" >manifest.json
tar -cf "$archive" layer.tar ./*.json
