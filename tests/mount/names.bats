# SPDX-License-Identifier: Apache-2.0
#
# Names that are longer than other filesystems allow. A mount creates none. It shows names of up to 1,024 bytes as they
# are, and shortens longer ones.

load ../lib/mounts

: "${REPLICAS:=1}"

# name_of LENGTH LETTER: prints a name of LENGTH characters that ends in LETTER.
name_of() { printf '%*s%s' $(($1 - 1)) '' "$2" | tr ' ' x; }

@test "a mount creates no name above 255 bytes" {
    local long
    long=$(name_of 256 a)
    wait_for 10 prints 255 getconf NAME_MAX "$A"
    touch "$A/f"
    fails_with "File name too long" touch "$A/$long"
    fails_with "File name too long" mkdir "$A/$long"
    fails_with "File name too long" ln -T "$A/f" "$A/$long"
    fails_with "File name too long" mv -T "$A/f" "$A/$long"
    fails_with "File name too long" tee "$A/.quorumfs/ctl" <<<"create /$long"
    fails_with "File name too long" tee "$A/.quorumfs/ctl" <<<"create -s /${long:10}"
    fails_with "File name too long" tee "$A/.quorumfs/ctl" <<<"link /f /$long"
    echo "create -s /${long:11}" >"$A/.quorumfs/ctl"
    touch "$A/${long:1}"
}

@test "programs use other clients' names of 1,024 bytes like others" {
    local long longest
    long=$(name_of 400 a)
    longest=$(name_of 1024 b)
    mkdir "$A/d"
    ctl 1 create "/d/$long" old
    ctl 1 create --dir "/d/$longest"
    sync "$A"
    lists "$A/d" "$long" "$longest"
    echo new >"$A/d/$long"
    sed -i s/new/one/ "$A/d/$long"
    echo two >"$A/d/$longest/f"
    sync "$B/d"
    has "$B/d/$long" one
    has "$B/d/$longest/f" two
    [ "$(find "$B/d" -type f | wc -l)" = 2 ]
    mv "$B/d/$long" "$B/d/$longest/g"
    sync "$A/d"
    has "$A/d/$longest/g" one
    rm -r "$A/d"
    sync "$B"
    [ ! -e "$B/d" ]
}

# bats test_tags=large
@test "the events of a long name carry a short form, which leads to its present node" {
    mkdir "$A/d"
    python "$QUORUMFS_BIN/quorumctl" <<'PYTHON'
import ctypes, select, struct, subprocess
CLOSE_WRITE, MOVED_FROM, MOVED_TO, CREATE, DELETE = 0x8, 0x40, 0x80, 0x100, 0x200
one, two = 'ä' * 150, 'y' * 1024

def change(*words):
    subprocess.run([sys.argv[1], '--mount', A, *words], check=True)

def event(wanted):
    """Reads with the buffer that inotify(7) calls sufficient, which holds one such event."""
    assert select.select([watcher], [], [], 30)[0]
    data = os.read(watcher, 16 + 255 + 1)
    assert struct.unpack_from('iI', data)[1] & 0xfff == wanted, data
    return f'{B}/d/' + data[16:].rstrip(b'\0').decode()

sync(B)
libc = ctypes.CDLL(None)
watcher = libc.inotify_init()
assert libc.inotify_add_watch(watcher, f'{B}/d'.encode(), CLOSE_WRITE | MOVED_FROM | MOVED_TO | CREATE | DELETE) > 0
for text in b'first', b'second':
    change('create', f'/d/{one}', text)
    short = event(CREATE)
    assert event(CLOSE_WRITE) == short and read(short) == text
    assert os.listdir(f'{B}/d') == [one]
    change('set', f'/d/{one}', 'new')
    assert event(CLOSE_WRITE) == short and read(short) == b'new'
    change('mv', f'/d/{one}', f'/d/{two}')
    assert event(MOVED_FROM) == short
    moved = event(MOVED_TO)
    assert read(moved) == b'new' and error_of(os.stat, short) == ENOENT
    change('rm', f'/d/{two}')
    assert event(DELETE) == moved and error_of(os.stat, moved) == ENOENT
change('create', '--dir', f'/d/{one}')
assert event(CREATE) == short and os.listdir(short) == []
inside = os.open(f'{B}/d/{one}', O_RDONLY)
change('mv', f'/d/{one}', f'/d/{two}')
assert (event(MOVED_FROM), event(MOVED_TO)) == (short, moved) and os.listdir(inside) == []
change('rm', f'/d/{two}')
assert event(DELETE) == moved
PYTHON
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

# bats test_tags=large
@test "no path above 16,384 bytes is created, and a deeper tree can still be read and removed" {
    python <<'PYTHON'
os.chdir(A)
write('f', b'text')
for _ in range(81):
    os.mkdir('d' * 199)
    os.chdir('d' * 199)
write('n' * 183, b'deep')
for make in os.mkdir, os.mkfifo, lambda name: os.link(f'{A}/f', name), lambda name: os.rename(f'{A}/f', name):
    assert error_of(make, 'n' * 184) == errno.ENAMETOOLONG
PYTHON
    ctl 1 du /
    mkdir "$A/more"
    mv "$A"/ddd* "$A/more"
    sync "$B"
    prints deep find "$B/more" -type f -execdir mv {} other_name_"$(name_of 180 n)" \; -execdir sh -c 'cat other*' \;
    rm -r "$B/more"
    sync "$A"
    lists "$A" f
}
