# SPDX-License-Identifier: Apache-2.0
#
# Completion of the programs of quorumfs for bash: commands, options, mount options, and paths of
# the tree. Commands and options come from the --help of the installed program, so this file needs no list of them.

# _quorumfs_help PROGRAM [COMMAND]: prints the items in the first column of the help, one per line: "-w SECONDS",
# "--wait SECONDS", "add", "timeo=".
_quorumfs_help()
{
    "$@" --help 2>/dev/null | awk -F '  +' '
        match($0, /^ +/) && RLENGTH <= 6 && $2 ~ /^(-|\[no\]|[a-z])/ {
            count = split($2, pieces, /,? /)
            value = pieces[count] ~ /^-/ ? "" : pieces[count]
            for (i = 1; i <= count; i++) {
                piece = pieces[i]
                if (piece ~ /^-/) {
                    print piece, value
                } else if (sub(/^\[no\]/, "", piece)) {
                    print piece "\nno" piece
                } else if (piece ~ /[|]/) { # inotify=full|off
                    name = substr(piece, 1, index(piece, "="))
                    gsub(/[|]/, "\n" name, piece)
                    print piece
                } else if (piece ~ /^[a-z]/) {
                    sub(/=.*/, "=", piece)
                    print piece
                }
            }
        }'
}

# _quorumfs_paths TYPED QUORUMCTL...: completes TYPED as a path in the tree.
_quorumfs_paths()
{
    local typed=$1 folder=${1%/*} name
    shift
    while IFS= read -r name; do
        [[ $folder/$name != "$typed"* ]] || printf '%q\n' "$folder/$name"
    done < <("$@" --timeout 1 ls -- "${folder:-/}" 2>/dev/null)
}

_quorumfs()
{
    local words word help value='' command='' arguments=0 last i
    local ask=("$1")

    # Do not use COMP_WORDS, because bash also splits it at the : and = in addresses and mount options.
    # shellcheck disable=SC2162 # a backslash before a space is shell quoting
    read -a words <<<"${COMP_LINE:0:COMP_POINT}x"
    last=$((${#words[@]} - 1))
    words[last]=${words[last]%x}
    help=$(_quorumfs_help "$1")
    for ((i = 1; i < last; i++)); do
        word=${words[i]}
        if [ -n "$value" ]; then
            value= # This word was the option's value.
        elif [ "$word" = -- ] && [ -n "$command" ]; then
            value=CMD # A program and its arguments follow.
            break
        elif [[ $word == -* ]]; then
            value=$(awk -v name="$word" '$1 == name { print $2; exit }' <<<"$help")
            [[ $word != --server && $word != --mount ]] || ask+=("$word" "${words[i + 1]}")
        elif [[ $1 == *quorumctl && -z $command ]]; then
            command=$word
            help=$(_quorumfs_help "$1" "$command")
        else
            arguments=$((arguments + 1))
        fi
    done

    word=${words[last]}
    COMPREPLY=()
    case $value:$word in
    OPTION*) # a list: complete its last item
        compopt -o nospace 2>/dev/null
        mapfile -t COMPREPLY < <(compgen -W "$(grep -v '^-' <<<"$help")" -- "${word##*,}")
        COMPREPLY=("${COMPREPLY[@]/#/${word%"${word##*,}"}}")
        ;;
    CMD:*) mapfile -t COMPREPLY < <(compgen -c -- "$word") ;;
    :-*) mapfile -t COMPREPLY < <(compgen -W "$(sed -n 's/^\(-[^ ]*\).*/\1/p' <<<"$help")" -- "$word") ;;
    :/* | PATH[[]*:/*)
        if [[ -n $command && $command:$arguments != put:0 ]]; then # The first path of put is local.
            compopt -o nospace 2>/dev/null
            mapfile -t COMPREPLY < <(_quorumfs_paths "$word" "${ask[@]}")
        fi
        ;;
    :*)
        case $1:$arguments in
        *quorumctl:0 | *quorumfs-backends:0 | *work-queue.sh:0)
            [ "$command" != help ] || help=$(_quorumfs_help "$1")
            mapfile -t COMPREPLY < <(compgen -W "$(grep -v '^-' <<<"$help")" -- "$word")
            ;;
        *work-queue.sh:2) [ "${words[1]}" = put ] || mapfile -t COMPREPLY < <(compgen -c -- "$word") ;;
        *floating-address.sh:1) mapfile -t COMPREPLY < <(cd /sys/class/net 2>/dev/null && compgen -d -- "$word") ;;
        esac
        ;;
    esac
    if [ "${#COMPREPLY[@]}" -gt 0 ]; then
        # Readline keeps the text before the last : or =, and $2 is the rest.
        COMPREPLY=("${COMPREPLY[@]#"${word%"$2"}"}")
    elif [[ $value =~ ^(FILE|CMD|PATH.*)?$ ]]; then
        compopt -o default 2>/dev/null # file names
    fi
}

complete -F _quorumfs quorumctl quorumd quorumfs quorumfs-backends work-queue.sh floating-address.sh
