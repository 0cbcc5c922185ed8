# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Third-party programs run on the mount as on a local disk, and each mount sees the other's changes. STRESS_ROUNDS=100
# for the long form of stress-ng.

load ../lib/mounts

: "${STRESS_ROUNDS:=1}"

setup()
{
    mounts_setup
    export HOME=$T GIT_CONFIG_NOSYSTEM=1
    git config --global user.name test
    git config --global user.email test@example.org
    git config --global safe.directory '*'
    git config --global init.defaultBranch main
}

# Prints the attributes that tar, rsync -a and cp -a preserve, for each file below the working directory.
attributes() { find . ! -type d -printf '%P|%y|%m|%U:%G|%T@|%l\n' -o -printf '%P|%y|%m|%U:%G\n' | sort; }

same_attributes() { diff <(cd "$1" && attributes) <(cd "$2" && attributes); }

# Creates a tree with varied modes, owners, links, fifos, times and odd names.
make_tree()
{
    mkdir -p "$1"/{bin,etc/deep/er,empty}
    cp /bin/ls /bin/cat "$1/bin"
    cp /etc/passwd /etc/group /etc/services "$1/etc"
    ln -s ../bin/ls "$1/etc/link"
    ln -s nowhere "$1/etc/dangling"
    mkfifo "$1/etc/fifo"
    printf 'x' >"$1/etc/deep/er/"$'odd\n \xff name'
    : >"$1/etc/nothing"
    chmod 640 "$1/etc/group"
    chmod 4755 "$1/bin/ls"
    chmod 1777 "$1/empty"
    chown 1:2 "$1/etc/passwd"
    chown -h 3:4 "$1/etc/dangling"
    find "$1" -exec touch -h -d '2010-10-10 10:10:10.123456789' {} +
    touch -d '2001-02-03 04:05:06.789012345' "$1/etc/services"
    touch -h -d '1999-01-01 00:00:00.000000001' "$1/etc/link"
}

@test "git init, add, commit, gc and fsck work, and the other mount sees a clean tree" {
    mkdir "$A/repo"
    cd "$A/repo"
    git init -q
    for i in $(seq 1 40); do
        mkdir -p "d$((i % 10))"
        seq "$i" $((i + 200)) >"d$((i % 10))/f$i"
    done
    git add .
    git commit -qm one
    sed -i 's/^1/2/' d1/*
    git rm -qr d2
    git commit -qam two
    git gc -q --aggressive --prune=now
    git fsck --strict
    [ -z "$(git status --porcelain)" ]
    sync "$B"
    cd "$B/repo"
    [ -z "$(git status --porcelain)" ]
    git fsck --strict
    git checkout -q HEAD~1
    [ "$(git ls-files | wc -l)" -eq 40 ]
    cd "$T"
}

@test "git clone and a build of a part of this project work on a mount" {
    mkdir "$T/source"
    cp -r "$BATS_TEST_DIRNAME"/../../{Makefile,common} "$T/source"
    (cd "$T/source" && git init -q && git add . && git commit -qm all)
    git clone -q "file://$T/source" "$A/clone"
    cd "$A/clone"
    [ -z "$(git status --porcelain)" ]
    local objects
    objects=$(printf 'build/release/obj/common/%s.o ' buffer clock err frame omap)
    # shellcheck disable=SC2086 # words are wanted
    make -j2 $objects >"$T/make.out" 2>&1
    sync "$B"
    # shellcheck disable=SC2086
    symbols() { (cd "$1" && nm --defined-only $objects | awk '{ print $NF }'); }
    diff <(symbols "$B/clone") <(symbols "$QUORUMFS_BIN/../../..")
    # shellcheck disable=SC2086
    make $objects >"$T/make.out" 2>&1
    # A second make rebuilds nothing, so all files exist and their times are in order.
    [ "$(grep -cE '^ +CC ' "$T/make.out")" -eq 0 ]
    cd "$T"
}

@test "rsync -aHX --delete: the second time there is nothing to do" {
    make_tree "$T/tree"
    setfattr -n user.note -v text "$T/tree/etc/passwd"
    rsync -aHX --delete "$T/tree/" "$A/copy"
    [ -z "$(rsync -aHXi --delete "$T/tree/" "$A/copy")" ]
    sync "$B"
    [ -z "$(rsync -aHXi --delete "$T/tree/" "$B/copy")" ]
    same_attributes "$T/tree" "$B/copy"
    rm -r "$T/tree/etc/deep"
    echo more >>"$T/tree/etc/group"
    rsync -aHX --delete "$T/tree/" "$B/copy"
    sync "$A"
    [ -z "$(rsync -aHXi --delete "$T/tree/" "$A/copy")" ]
    rsync -aHX "$A/copy/" "$T/back"
    same_attributes "$T/tree" "$T/back"
}

@test "a round trip with tar and cp -a preserves all attributes; find, du and diff agree" {
    make_tree "$T/tree"
    mkdir "$A/there" "$T/back"
    tar -C "$T/tree" --format=posix -cf - . | tar -C "$A/there" -xpf -
    sync "$B"
    tar -C "$B/there" --format=posix -cf - . | tar -C "$T/back" -xpf -
    same_attributes "$T/tree" "$T/back"
    cp -a "$T/tree" "$A/copied"
    cp -a "$A/copied" "$B/again"
    sync "$A"
    same_attributes "$T/tree" "$A/again"
    diff -r --no-dereference "$T/tree/bin" "$A/again/bin"
    [ "$(du --apparent-size -bs --exclude=empty "$A/again/etc/services" | cut -f 1)" -eq "$(stat -c %s /etc/services)" ]
    [ "$(find "$A/again" -type f -newermt 2001-02-03 ! -newermt 2001-02-04 | wc -l)" -eq 1 ]
    [ "$(find "$A" -xdev | wc -l)" -eq "$(find "$B" -xdev | wc -l)" ]
}

# saves COMMAND: while `COMMAND OLD NEW` saves the file repeatedly, a reader on B always sees it whole.
saves()
{
    head -c 30000 /dev/zero | tr '\0' a >"$A/f"
    sync "$B"
    python3 - "$B/f" "$T/done" 3>&- 8>&- <<'PYTHON' &
import os, sys, time
path, done = sys.argv[1:]
seen = set()
open(done + '.ready', 'w').close()
while not os.path.exists(done):
    data = open(path, 'rb').read()
    assert len(data) == 30000 and len(set(data)) == 1, (len(data), set(data))
    seen.add(data[0])
    if len(seen) == 4:
        open(done + '.seen', 'w').close()
    time.sleep(0.0005)
assert len(seen) > 3, seen
PYTHON
    local reader=$! letter previous=a round
    wait_for 10 test -e "$T/done.ready"
    for ((round = 1; round <= 20; round++)); do
        for letter in b c d e f g h i j k l m; do
            "$1" "$previous" "$letter"
            previous=$letter
            sleep 0.02
        done
        [ ! -e "$T/done.seen" ] || break
    done
    touch "$T/done"
    wait "$reader"
    rm "$T/done" "$T/done.ready" "$T/done.seen"
}

save_by_sed() { sed -i "s/$1/$2/g" "$A/f"; }
save_by_rename()
{
    tr "$1" "$2" <"$A/f" >"$A/.f.swp"
    cp -p "$A/f" "$A/f~"
    mv "$A/.f.swp" "$A/f"
}

@test "sed -i and saves by rename are never seen half written" {
    saves save_by_sed
    saves save_by_rename
}

@test "vim saves with a backup" {
    seq 100 >"$A/f"
    vim.tiny -es -u NONE -c "set backup backupskip= backupdir=$A" -c '%s/^1/one/' -c wq "$A/f"
    sync "$B"
    [ "$(head -n 1 "$B/f")" = one ]
    [ "$(cat "$B/f~")" = "$(seq 100)" ]
}

@test "sqlite3: a killed writer leaves an intact database, with its journal on the mount" {
    sqlite3 "$A/db" 'PRAGMA locking_mode=EXCLUSIVE; CREATE TABLE t(i INTEGER PRIMARY KEY, x TEXT);'
    for i in $(seq 1 20); do
        sqlite3 "$A/db" "INSERT INTO t(x) VALUES(hex(randomblob(2000)));"
    done
    sync "$B"
    [ "$(sqlite3 "$B/db" 'SELECT count(*) FROM t')" -eq 20 ]
    for i in $(seq 1 2000); do
        echo "INSERT INTO t(x) VALUES(hex(randomblob(20000)));"
    done >"$T/inserts"
    sqlite3 "$A/db" <"$T/inserts" 3>&- 8>&- &
    local writer=$! before
    before=$(stat -c %s "$A/db")
    grown() { [ "$(stat -c %s "$A/db")" -gt $((before + 200000)) ]; }
    wait_for 20 grown
    kill -9 "$writer"
    wait "$writer" || true
    [ "$(sqlite3 "$A/db" 'PRAGMA integrity_check')" = ok ]
    sync "$B"
    [ "$(sqlite3 "$B/db" 'PRAGMA integrity_check')" = ok ]
    [ "$(sqlite3 "$B/db" 'SELECT count(*) FROM t')" -gt 20 ]
}

@test "sqlite3: concurrent writers on two hosts lose no row" {
    sqlite3 "$A/db" 'CREATE TABLE t(writer INTEGER, i INTEGER);'
    sync "$B"
    local writers=() folder i
    for i in 1 2 3 4; do
        folder=$([ $((i % 2)) = 0 ] && echo "$A" || echo "$B")
        for row in $(seq 10); do
            echo "INSERT INTO t VALUES($i, $row);"
        done >"$T/rows$i"
        sqlite3 -bail -cmd ".timeout 100000" "$folder/db" <"$T/rows$i" >"$T/out$i" 2>&1 3>&- 8>&- &
        writers+=($!)
    done
    for i in "${writers[@]}"; do
        wait "$i" || { cat "$T"/out*; return 1; }
    done
    for folder in "$A" "$B"; do
        [ "$(sqlite3 "$folder/db" 'PRAGMA integrity_check')" = ok ]
        [ "$(sqlite3 "$folder/db" 'SELECT count(*), count(DISTINCT writer * 100 + i) FROM t')" = "40|40" ]
    done
}

@test "dpkg-deb and unzip of an archive give what they give on a local disk" {
    mkdir -p "$T/package/DEBIAN" "$T/package/usr/share"
    printf 'Package: x\nVersion: 1\nArchitecture: all\nMaintainer: x\nDescription: x\n' \
        >"$T/package/DEBIAN/control"
    find /usr/include -type f | head -n 40 | tar -cf - -T - 2>/dev/null | tar -C "$T/package/usr/share" -xf -
    dpkg-deb -b "$T/package" "$T/x.deb" >/dev/null
    cp "$T/x.deb" "$A/x.deb"
    dpkg-deb -x "$A/x.deb" "$A/out"
    dpkg-deb -x "$T/x.deb" "$T/out"
    sync "$B"
    diff -r "$T/out" "$B/out"
    (cd "$T/out" && zip -qr "$T/x.zip" .)
    unzip -q "$T/x.zip" -d "$A/unzipped"
    sync "$B"
    diff -r "$T/out" "$B/unzipped"
    rm -r "$B/out" "$B/unzipped"
}

# bats test_tags=kernel
@test "fio reads back correctly what it wrote at random, in order and through a mapping" {
    for job in "--rw=randwrite" "--rw=write" "--rw=randwrite --ioengine=mmap" "--rw=randrw"; do
        # shellcheck disable=SC2086 # words are wanted
        (cd "$A" && fio --output="$T/fio.out" --name=j --size=400k --bs=4k --numjobs=2 --verify=crc32c \
            --verify_fatal=1 --do_verify=1 --fallocate=none --ioengine=psync $job) ||
            { cat "$T/fio.out"; return 1; }
        rm -f "$A"/j.*
    done
    (cd "$A" && fio --output="$T/fio.out" --name=j --size=4m --bs=64k --numjobs=1 --rw=randwrite \
        --verify=crc32c --verify_fatal=1 --do_verify=1 --fallocate=none --ioengine=psync)
}

# The stressors stop after a number of operations, because a timeout's signal would interrupt a call (EINTR).
@test "stress-ng finds no error and no wrong byte" {
    local stressor stressors=()
    for stressor in hdd:20 dir:20 rename:40 touch:40 utime:2 chown:2 seek:20 readahead:1 open:20; do
        stressors+=("--${stressor%:*}" 1 "--${stressor%:*}-ops" $((${stressor#*:} * STRESS_ROUNDS)))
    done
    mkdir "$A/stress"
    stress-ng --temp-path "$A/stress" --timeout 600 --verify --metrics-brief "${stressors[@]}" \
        --hdd-bytes 3m --dir-dirs 64 --touch-opts all --seek-size 4m --readahead-bytes 4m \
        >"$T/stress.out" 2>&1 || { cat "$T/stress.out"; return 1; }
    if grep -iE 'fail|error' "$T/stress.out" | grep -v 'failed: 0'; then
        return 1
    fi
}
