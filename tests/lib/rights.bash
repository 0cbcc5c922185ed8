# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Each function skips the test, or from setup_file the whole file, if a right is missing. Its reason says how to get that
# right. The helpers that mount or make a network call these themselves, so a test asks only for what it does directly.

# For chown and for acting as another user, which root may do in any container.
needs_root() { [ "$EUID" -eq 0 ] || skip 'needs root; use sudo'; }

# has_capability NAME
has_capability()
{
    local -A bits=([DAC_READ_SEARCH]=2 [LINUX_IMMUTABLE]=9 [NET_ADMIN]=12 [SYS_PTRACE]=19 [SYS_ADMIN]=21)
    local status_lines pattern='CapEff:.([0-9a-f]+)'
    mapfile -t status_lines </proc/self/status
    [[ ${status_lines[*]} =~ $pattern ]] && ((0x${BASH_REMATCH[1]} >> ${bits[$1]:?} & 1))
}

# needs_capability NAME
needs_capability()
{
    needs_root
    has_capability "$1" || skip "needs CAP_$1; give a container --cap-add $1"
}

# For mount(8) and for namespaces. A security module can forbid them despite the capability, so run.sh tries it.
needs_namespaces()
{
    needs_capability SYS_ADMIN
    [ -z "${CANNOT_MOUNT:-}" ] || skip 'may not mount; give a container --security-opt apparmor=unconfined'
}

needs_fuse()
{
    [ "$EUID" -eq 0 ] || skip 'needs root and /dev/fuse; use sudo'
    if [ ! -c /dev/fuse ] || ! true 2>/dev/null <>/dev/fuse || ! has_capability SYS_ADMIN; then
        skip 'needs FUSE; give a container --device /dev/fuse --cap-add SYS_ADMIN'
    fi
    needs_namespaces
}

needs_network()
{
    needs_namespaces
    needs_capability NET_ADMIN
}

needs_loop_device()
{
    needs_root
    [ -b "$(losetup --find 2>/dev/null)" ] || skip 'needs a loop device; give a container --privileged'
    needs_namespaces
}

# For the kernel's caches, cgroups and containers.
needs_machine()
{
    needs_root
    [ -w /proc/sys/vm/drop_caches ] || skip "needs the machine's settings; give a container --privileged"
    needs_namespaces
}
