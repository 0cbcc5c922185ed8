# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Stand-ins for GitHub's services, for the release workflow: `load ../lib/github` after podman.bash and repository.bash.
# The release is the directory $T/release (gh.sh). The registry listens on the loopback of the container host, which has no
# other network.
#
#   use_github 1.2.3;  start_container_host;  start_registry;  run_job publish

WORKFLOW=$SOURCES/.github/workflows/release.yml
REGISTRY=127.0.0.1:5000
IMAGE_NAME=some-owner/quorumfs

# use_github VERSION: sets the variables that the push of this version's tag gives a job.
use_github()
{
    export GITHUB_REF_NAME=v$1 GITHUB_REPOSITORY=Some-Owner/quorumfs GITHUB_SERVER_URL=https://github.example
    export GITHUB_ACTOR=actor GITHUB_TOKEN=token
    mkdir -p "$T/bin"
    ln -s "$SOURCES/tests/lib/gh.sh" "$T/bin/gh"
}

# registry_config NAME ADDRESS: prints the configuration of a registry that keeps its images in $T/NAME.
registry_config()
{
    printf 'version: 0.1\nstorage: {filesystem: {rootdirectory: %s}}\nhttp: {addr: "%s"}\n' "$T/$1" "$2"
}

# ask_registry PATH [OPTION...]
ask_registry() { on_host curl --silent --fail --user actor:token "${@:2}" "http://$REGISTRY/v2/$1"; }

start_registry()
{
    htpasswd -Bbc "$T/users" actor token 2>/dev/null
    registry_config registry "$REGISTRY" >"$T/registry.yml"
    echo "auth: {htpasswd: {realm: test, path: $T/users}}" >>"$T/registry.yml"
    in_background nsenter --target "$CONTAINER_HOST_PID" --net docker-registry serve "$T/registry.yml" >"$T/registry.log" 2>&1
    wait_for 30 ask_registry ''
}

# run_job JOB [OPTION...]: runs a job with workflow.py, on a new runner that has the programs of this machine. Its /var/lib is an
# overlay, as in a container, if ON_OVERLAY is set.
run_job()
{
    # shellcheck disable=SC2016 # to be expanded by the inner shell
    on_host unshare --mount bash -ec '
        cp -r /etc/containers /mnt/etc
        mount -t tmpfs tmpfs /etc/containers
        mv /mnt/etc/* /etc/containers
        rmdir /mnt/etc
        rm -f /etc/containers/storage.conf
        printf "[[registry]]\nlocation = \"%s\"\ninsecure = true\n" "$1" >/etc/containers/registries.conf
        for folder in /run /dev/shm /var/lib; do
            mount -t tmpfs -o mode=755 tmpfs $folder
        done
        mkdir /run/{lower,upper,work}
        [ -z "${ON_OVERLAY:-}" ] || mount -t overlay -o lowerdir=/run/lower,upperdir=/run/upper,workdir=/run/work overlay /var/lib
        exec python3 -B "${@:2}"' - "$REGISTRY" "$SOURCES/tests/lib/workflow.py" "$WORKFLOW" "$1" "$T" \
        --set "REGISTRY=$REGISTRY" --set "PATH=$T/bin:/usr/sbin:/usr/bin" --set "RELEASE_DIR=$T/release" "${@:2}"
}

# Prints the architecture of each image that the registry has under the version. Its configuration must name the same one.
pushed_architectures()
{
    local accept=(--header 'Accept: application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json'
        --header 'Accept: application/vnd.docker.distribution.manifest.list.v2+json'
        --header 'Accept: application/vnd.docker.distribution.manifest.v2+json')
    local architecture digest
    ask_registry "$IMAGE_NAME/manifests/${GITHUB_REF_NAME#v}" "${accept[@]}" |
        jq -r '.manifests[] | "\(.platform.architecture) \(.digest)"' | while read -r architecture digest; do
        digest=$(ask_registry "$IMAGE_NAME/manifests/$digest" "${accept[@]}" | jq -r .config.digest)
        ask_registry "$IMAGE_NAME/blobs/$digest" | jq -r --arg listed "$architecture" '.architecture | select(. == $listed)'
    done | paste -s -d ' '
}

# The release is public, and has the notes and the files of the job `build`.
is_published()
{
    [ "$(<"$T/release/state")" = public ]
    cmp "$T/release/notes" "$T/artifacts/release/notes.md"
    diff -r "$T/release/files" "$T/artifacts/release/dist"
    prints 'amd64 arm64' pushed_architectures
}
