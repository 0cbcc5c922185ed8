# SPDX-License-Identifier: Apache-2.0
#
# Reading ahead: how many round trips a distant host needs, and what it must not fetch or show.

load ../lib/mounts
load ../lib/slow_clock

: "${REPLICAS:=1}"

setup()
{
    join_replicas
    export_folders
    OPTIONS="-o inotify=off" mount_tree a
}

# Mounts $B with empty caches, behind the counter of round trips. Its clock is slow, because the counter holds back pongs
# too, and because a mount reads further ahead if answers are prompt, and defers a change of mode only for 100 ms.
mount_distant()
{
    if [ -S "$T/distant" ]; then
        umount "$B"
    else
        in_background python3 -SP "$BATS_TEST_DIRNAME/distant.py" "$T/distant" "$T/1/sock" "$T/control"
        wait_for 10 test -S "$T/distant"
    fi
    with_slow_clock 200 mount_with b -o session_timeout=600 "unix:$T/distant"
}

# costs_at_most ROUND_TRIPS LINE: this line of shell succeeds, and waits at most this often for the replica.
costs_at_most()
{
    python3 -SP - "$@" <<'PYTHON'
import os, socket, sys
with socket.socket(socket.AF_UNIX) as control:
    control.connect(os.environ['T'] + '/control')
    control.sendall(sys.argv[2].encode())
    status, round_trips = map(int, control.recv(100).split())
print(f'{sys.argv[2]}: status {status}, {round_trips} round trips')
sys.exit(status != 0 or round_trips > int(sys.argv[1]))
PYTHON
}

cold_costs_at_most()
{
    mount_distant
    costs_at_most "$@"
}

# make_sites SITES PARTS FILES: creates tree/siteN/partN/N, with 1,000 bytes in each file.
make_sites()
{
    local site part file lines data
    printf -v data '%01000d' 0
    commit 'create -d /tree'
    for ((site = 0; site < $1; site++)); do
        lines=("create -d /tree/site$site")
        for ((part = 0; part < $2; part++)); do
            lines+=("create -d /tree/site$site/part$part")
            for ((file = 0; file < $3; file++)); do
                lines+=("create /tree/site$site/part$part/$file $data")
                if ((${#lines[@]} > 100)); then
                    commit "${lines[@]}"
                    lines=()
                fi
            done
        done
        ((${#lines[@]} == 0)) || commit "${lines[@]}"
    done
}

@test "a tree of 1,000 files is listed in 12 round trips, and read in 20" {
    make_sites 5 10 20
    cold_costs_at_most 12 "exec ls -lR $B/tree >$T/found"
    prints 1000 grep -c '^-.* 1000 ' "$T/found"
    cold_costs_at_most 20 "exec grep -rl 0 $B/tree >$T/found"
    prints 1000 grep -c . "$T/found"
    cold_costs_at_most 20 "exec cat $B/tree/*/*/*"
    find "$A/tree" -type f -printf "$B/tree/%P\n" >"$T/paths"
    cold_costs_at_most 20 "exec stat \$(cat $T/paths)"
}

# bats test_tags=large
@test "a large directory, and a tree with one file in each directory, are read ahead too" {
    make_sites 1 1 500
    cold_costs_at_most 14 "exec grep -r 0 $B/tree/site0/part0"
    ctl 1 rm -r /tree
    make_sites 4 25 1
    cold_costs_at_most 20 "exec grep -r 0 $B/tree"
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "the targets of symlinks are read ahead, without the data of files" {
    make_sites 1 1 20
    ln -s "$A/tree/site0/part0/"* "$A/tree"
    cold_costs_at_most 6 "exec ls -lR $B/tree"
    [ "$(figure "$B" content_bytes)" -lt 4000 ]
}

@test "ACLs are read ahead, and outlast the changes of names in their directory" {
    needs_root
    make_sites 1 10 20
    chown -R 1000 "$A/tree"
    setfacl -R -m u:1001:rX "$A/tree"
    cold_costs_at_most 18 "exec grep -r 0 $B/tree"
    touch "$B/tree/site0/new"
    costs_at_most 0 "exec cat $B/tree/site0/part0/0"
}

@test "in a listed directory a new file costs 2 round trips, and sed -i costs 3" {
    echo old >"$A/conf"
    mount_distant
    has "$B/conf" old
    ls "$B"
    sync "$B"
    costs_at_most 2 "echo text >$B/new"
    echo foreign >"$A/foreign"
    sync "$B"
    costs_at_most 2 "echo text >$B/newer"
    rm "$B/new"
    costs_at_most 2 "echo again >$B/new"
    chown 1000:1001 "$B/conf"
    costs_at_most 3 "exec sed -i s/old/new/ $B/conf"
    costs_at_most 0 "exec cat $B/conf"
    costs_at_most 3 "exec sed -i s/new$/newest/ $B/conf"
    sync "$A"
    has "$A/conf" newest
    prints "644 1000 1001" stat -c '%a %u %g' "$A/conf"
}

@test "one cat fetches no other file's data, even through a symlink or after a walk" {
    make_sites 2 2 20
    ln -s ../../site1/part1/7 "$A/tree/site0/part0/link"
    mount_tree b
    cat "$B/tree/site0/part0/link" >/dev/null
    sync "$B"
    [ "$(figure "$B" content_bytes)" -lt 2000 ]
    find "$B/tree" >/dev/null
    cat "$B/tree/site0/part1/3" >/dev/null
    sync "$B"
    [ "$(figure "$B" content_bytes)" -lt 3000 ]
}

@test "a host that has lost its replica shows nothing that it has only read ahead" {
    make_sites 1 1 20
    OPTIONS="-o soft,timeo=1" mount_tree b
    cd "$B/tree/site0/part0"
    cat 0 1 2 3 >/dev/null # The first two can come with their lookups.
    wait_for 10 is_figure "$B" content_bytes 20000
    kill_replica 1
    wait_for 10 is_figure "$B" replica 0
    cat 0 1 2 3 >/dev/null
    fails_with "timed out" cat 4
    fails_with "timed out" cat missing
    cd /
}

@test "a --no-root key reads ahead only what the user may open, and only for this user" {
    make_sites 1 3 10
    chown -R 1000 "$A/tree"
    chmod 700 "$A/tree/site0/part0"
    chmod 600 "$A/tree/site0/part1"
    chown 1001 "$A/tree/site0/part2/"[5-9]
    chmod 600 "$A/tree/site0/part2/"[5-9]
    mount_with_key b --no-root
    as 1000 cat "$B/tree/site0/part0/"{0..3} >/dev/null
    wait_for 10 is_figure "$B" content_bytes 10000
    fails_with "Permission denied" cat "$B/tree/site0/part0/4"
    fails_with "Permission denied" stat "$B/tree/site0/part0/missing"
    fails_with "Permission denied" ls "$B/tree/site0/part0"
    fails_with "Permission denied" as 1000 grep -r 1 "$B/tree"
    sync "$B"
    is_figure "$B" content_bytes 15000
}

@test "a --path key reads ahead only below its directory" {
    make_sites 2 3 10
    ctl 1 key add bound --path /tree/site0 >"$T/b.key"
    mount_with b -o "key=$T/b.key,subtree=/tree/site0" "127.0.0.1:${CLIENT_PORTS[1]}"
    cat "$B/part0/"* "$B/part1/"* >/dev/null
    wait_for 10 is_figure "$B" content_bytes 30000
    mv "$A/tree/site0/part2" "$A/tree/site1/moved"
    sync "$B"
    fails_with "No such file" cat "$B/part2/0"
    lists "$B" part0 part1
}

@test "changes that race with reading ahead are all seen" {
    make_sites 2 3 6
    mount_tree b
    python "${AHEAD_ROUNDS:-4}" <<'PYTHON'
import random
seed = int(os.environ.get('SEED') or random.randrange(1 << 32))
print('seed', seed)

def state(top):
    found = {}
    for folder, _, names in os.walk(top):
        for path in (f'{folder}/{name}' for name in names):
            may_fail((ENOENT,), lambda: found.update({path[len(top):]: (read(path), os.stat(path).st_mode)}))
    return found

def change(mount, top, choose):
    for number in range(25):
        one, other = (f'{mount}/{top}/site{choose(range(2))}/part{choose(range(3))}/{choose(range(8))}' for _ in 'ab')
        may_fail((ENOENT, EEXIST), *choose((
            (write, one, f'{mount} {top} {number}'), (os.unlink, one), (os.rename, one, other), (os.link, one, other),
            (os.chmod, one, choose((0o600, 0o644))))))

for turn in range(int(ARGS[0])):
    top = f'copy{turn}'
    assert os.system(f'cp -r $A/tree $A/{top}') == 0
    sync(B)
    changers = [fork(change, mount, top, random.Random(f'{seed} {turn} {mount}').choice) for mount in (A, B)]
    state(f'{B}/{top}')
    join(*changers)
    sync(A, B)
    wanted = state(f'{A}/{top}')
    assert state(f'{B}/{top}') == wanted
    for path in (f'/site{site}/part{part}/{name}' for site in range(2) for part in range(3) for name in range(8)):
        assert os.path.exists(f'{B}/{top}{path}') == (path in wanted), path
PYTHON
}
