# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Tests the bash completion of the programs and scripts. The completion parses their --help, so it needs no list of options.
#
# bats file_tags=large

load ../lib/ensemble

setup()
{
    cd "$BATS_TEST_DIRNAME/../.." || return 1
    # shellcheck source=packaging/completion/quorumfs.bash
    . packaging/completion/quorumfs.bash
}

# offers LINE: prints the completions of LINE, one per line, sorted.
offers()
{
    local words
    read -ra words <<<"$1x"
    words=("${words[0]}" "${words[-1]%x}")
    COMP_LINE=$1 COMP_POINT=${#1}
    # Readline splits words at : and =.
    _quorumfs "$QUORUMFS_BIN/${words[0]}" "${words[1]##*[:=]}"
    printf '%s\n' "${COMPREPLY[@]}" | sort
}

# Prints the long options that start a line of the help text on standard input.
long_options() { sed -nE 's/^ +(-., )?(--[a-z-]+).*/\2/p' | sort; }

@test "all commands and their options are offered, and no others" {
    local command commands
    commands=$("$QUORUMFS_BIN/quorumctl" --help | sed -n 's/^  \([a-z][a-z]*\) .*/\1/p')
    [ "$(wc -l <<<"$commands")" -ge 19 ]
    [ "$(offers "quorumctl ")" = "$(sort <<<"$commands")" ]
    for command in $commands; do
        diff <(offers "quorumctl --timeout 5 $command --") \
            <("$QUORUMFS_BIN/quorumctl" "$command" --help | long_options)
    done
    for command in quorumctl quorumd quorumfs; do
        diff <(offers "$command --") <("$QUORUMFS_BIN/$command" --help | long_options)
    done
}

@test "help is followed by a command" {
    [ "$(offers "quorumctl help rol")" = rollout ]
}

@test "every mount option that is offered is accepted" {
    needs_fuse
    local option options
    ln -s "$QUORUMFS_BIN/quorumfs" "$BATS_TEST_TMPDIR/mount.quorumfs"
    options=$(offers "quorumfs -o ")
    [ "$(wc -l <<<"$options")" -ge 30 ]
    for option in $options; do
        case $option in
        subtree= | mirror=) option+=/a ;;
        offline_max=) option+=30d ;;
        mirror_private) option+=,mirror=/a ;;
        retry= | publish_after=) option+=5 ;;
        *=) option+=10000000 ;; # valid as a number and as a name
        esac
        [ "$option" != umask=10000000 ] || option=umask=022
        [ "$option" != timeo=10000000 ] || option=timeo=5
        [ "$option" != session_timeout=10000000 ] || option=session_timeout=5
        "$BATS_TEST_TMPDIR/mount.quorumfs" -f 127.0.0.1 "$BATS_TEST_TMPDIR" -o "$option"
    done
}

@test "the right words are offered after an option, a command or a comma" {
    [ "$(offers "quorumctl members pro")" = promote ]
    [ "$(QUORUMFS_BIN=packaging/watches offers "quorumfs-backends ha")" = haproxy ]
    [ "$(offers "quorumctl session ")" = "$(printf 'kill\nls')" ]
    [ "$(offers "quorumctl --server 127.0.0.1:2181 mem")" = members ]
    [ -z "$(offers "quorumctl members --wait ")" ]
    [ "$(offers "quorumfs -o sync,consistency=l")" = linearizable ]
    [ "$(offers "quorumfs -o sync,noex")" = sync,noexec ]
    [ "$(offers "quorumctl lock /a -- bas" | grep -x -m 1 bash)" = bash ]
}

@test "the scripts of the queue and of the floating address are completed" {
    local QUORUMFS_BIN=packaging/examples
    [ "$(offers "work-queue.sh ")" = "$(printf 'put\nserve\nwork')" ]
    [ "$(offers "work-queue.sh serve /mnt/q/queue bas" | grep -x -m 1 bash)" = bash ]
    [ -z "$(offers "work-queue.sh put /mnt/q/queue bas")" ]
    [ "$(offers "floating-address.sh 192.0.2.10/24 l" | grep -x lo)" = lo ]
    [ -z "$(offers "floating-address.sh l")" ]
    "$QUORUMFS_BIN/floating-address.sh" --help | grep '^Usage: '
}
