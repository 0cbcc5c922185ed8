# SPDX-License-Identifier: Apache-2.0
#
# Names that are longer than other filesystems allow. A mount shows names of up to 1,024 bytes as they are, and shortens
# longer ones.

load ../lib/mounts

: "${REPLICAS:=1}"

# name_of LENGTH LETTER: prints a name of LENGTH characters that ends in LETTER.
name_of() { printf '%*s%s' $(($1 - 1)) '' "$2" | tr ' ' x; }

@test "programs use names of 1,024 bytes like others" {
    local long longest
    long=$(name_of 400 a)
    longest=$(name_of 1024 b)
    wait_for 10 test "$(getconf NAME_MAX "$A")" = 1024
    [ "$(stat -f -c %l "$A")" = 1024 ]
    mkdir "$A/d"
    echo one >"$A/d/$long"
    mkdir "$A/d/$longest"
    echo two >"$A/d/$longest/f"
    fails_with "File name too long" touch "$A/d/${longest}x"
    sync "$B/d"
    lists "$B/d" "$long" "$longest"
    has "$B/d/$long" one
    has "$B/d/$longest/f" two
    [ "$(find "$B/d" -type f | wc -l)" = 2 ]
    python <<<"assert sorted(map(len, os.listdir(f'{B}/d'))) == [400, 1024]"
    tar -C "$A/d" -cf - . | tar -C "$B" -xf -
    has "$B/$longest/f" two
    mv "$B/d/$long" "$B/d/$longest/$longest"
    ln "$B/d/$longest/$longest" "$B/link"
    sync "$A/d"
    has "$A/d/$longest/$longest" one
    has "$A/link" one
    [ "$(ctl 1 ls "/d/$longest" | sort)" = "$(printf 'f\n%s' "$longest")" ]
    rm -r "$A/d"
    sync "$B"
    [ ! -e "$B/d" ]
}

@test "a longer name is shown as a short one, by which everything works" {
    local whole shown
    whole=$(name_of 3000 a)
    ctl 1 create --plain /d
    ctl 1 create --plain "/d/$whole" text
    ctl 1 create --plain "/d/$(name_of 3000 b)" other
    sync "$A"
    [ "$(ls "$A/d" | wc -l)" = 2 ]
    shown=$(grep -l text "$A/d"/*)
    shown=${shown##*/}
    [ "${#shown}" = 255 ]
    [ "$(znode "$A/d/$shown" name)" = "$whole" ]
    [ "$(ctl 1 get "/d/$shown")" = text ]
    sync "$B"
    watch "$B/d" "$T/heard" -e close_write --format %f .
    flock "$A/d/$shown" true
    echo "set /d/$shown new" >"$A/.quorumfs/ctl"
    [ "$(ctl 1 get "/d/$whole")" = new ]
    wait_for 5 grep -qxF "$shown" "$T/heard"
    mv "$A/d/$shown" "$A/short"
    sync "$B"
    has "$B/short" new
    [ "$(ls "$B/d" | wc -l)" = 1 ]
    rm -r "$B/d"
    run -1 ctl 1 ls /d
}

@test "the event stream uses the shortened names that the mount shows" {
    local whole
    whole=$(name_of 3000 a)
    in_background sh -c 'exec cat <"$1" >"$2"' - "$A/.quorumfs/events" "$T/events"
    wait_for 5 test -e "$T/events"
    ctl 1 create --plain "/$whole" text
    wait_for 5 test -s "$T/events"
    cat "$T/events" >&2
    [ -e "$A/$(ls "$A")" ]
    grep -qF "/$(ls "$A")" "$T/events"
}
