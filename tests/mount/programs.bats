# SPDX-License-Identifier: Apache-2.0
#
# Third-party programs run on the mount as on a local disk, and each mount sees the other's changes. For a long run of
# stress-ng, set STRESS_ROUNDS=100.

load ../lib/mounts

: "${REPLICAS:=1}" "${STRESS_ROUNDS:=1}"

export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1 GIT_{AUTHOR,COMMITTER}_{NAME=test,EMAIL=test@example.org}

# same_attributes DIRECTORY DIRECTORY: compares the attributes in two trees, except for the times of directories.
same_attributes() { diff <(attributes "$1" | without_times) <(attributes "$2" | without_times); }
without_times() { sed -E 's/(\|d\|[^|]*\|[^|]*)\|.*/\1/'; }

# Creates a tree with varied modes, owners, links, fifos, times and odd names.
make_tree()
{
    mkdir -p "$1"/{bin,etc/deep/er,empty}
    cp /bin/ls /bin/cat "$1/bin"
    cp /etc/passwd /etc/group /etc/login.defs "$1/etc"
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
    touch -d '2001-02-03 04:05:06.789012345' "$1/etc/login.defs"
    touch -h -d '1999-01-01 00:00:00.000000001' "$1/etc/link"
}

@test "git init, add, commit, gc and fsck work, and the other mount sees a clean tree" {
    mkdir -p "$A/repo/d"{0..9}
    cd "$A/repo"
    git init -q
    for i in {1..40}; do
        printf "%s of $i\n" {1..200} >"d$((i % 10))/f$i"
    done
    git add .
    git commit -qm one
    sed -i 's/^1/2/' d1/*
    git rm -qr d2
    git commit -qam two
    git gc -q --aggressive --prune=now
    sync "$B"
    for host in "$A" "$B"; do
        cd "$host/repo"
        git fsck --strict
        prints '' git status --porcelain
    done
    git checkout -q HEAD~1
    [ "$(git ls-files | wc -l)" -eq 40 ]
    cd "$T"
}

@test "git clone and a build of a part of this project work on a mount" {
    local objects=(build/release/obj/common/{base/clock,node/word}.o)
    symbols() { (cd "$1" && nm --defined-only -j "${objects[@]}"); }
    mkdir "$T/source"
    (cd "$BATS_TEST_DIRNAME/../.." && cp -r --parents Makefile common packaging/libraries.sh packaging/make "$T/source")
    (cd "$T/source" && git init -q && git add . && git commit -qm all)
    git clone -q "file://$T/source" "$A/clone"
    prints '' git -C "$A/clone" status --porcelain
    make -C "$A/clone" -j2 BUILD=build/release "${objects[@]}"
    make -C "$T/source" -j2 BUILD=build/release "${objects[@]}"
    sync "$B"
    diff <(symbols "$B/clone") <(symbols "$T/source")
    # A second make rebuilds nothing, so all files exist and their times are in order.
    run -0 make -C "$A/clone" BUILD=build/release "${objects[@]}"
    [[ $output != *' CC '* ]]
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "rsync -aHX --delete: the second time there is nothing to do" {
    make_tree "$T/tree"
    setfattr -n user.note -v text "$T/tree/etc/passwd"
    rsync -aHX --delete "$T/tree/" "$A/copy"
    prints '' rsync -aHXi --delete "$T/tree/" "$A/copy"
    sync "$B"
    prints '' rsync -aHXi --delete "$T/tree/" "$B/copy"
    same_attributes "$T/tree" "$B/copy"
    rm -r "$T/tree/etc/deep"
    echo more >>"$T/tree/etc/group"
    rsync -aHX --delete "$T/tree/" "$B/copy"
    sync "$A"
    prints '' rsync -aHXi --delete "$T/tree/" "$A/copy"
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
    [ "$(du --apparent-size -bs --exclude=empty "$A/again/etc/login.defs" | cut -f 1)" -eq "$(stat -c %s /etc/login.defs)" ]
    [ "$(find "$A/again" -type f -newermt 2001-02-03 ! -newermt 2001-02-04 | wc -l)" -eq 1 ]
    [ "$(find "$A" -xdev | wc -l)" -eq "$(find "$B" -xdev | wc -l)" ]
}

save_by_sed() { sed -i y/ab/ba/ "$A/f"; }
save_by_rename()
{
    cat "$1" >"$A/.f.swp"
    cp -p "$A/f" "$A/f~"
    mv "$A/.f.swp" "$A/f"
}

@test "sed -i and saves by rename are never seen half written" {
    REWRITES=12 rewrite 30000 30000 save_by_sed save_by_rename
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
    for i in 1 2; do
        printf 'INSERT INTO t(x) VALUES(hex(randomblob(2000))); -- %d\n' {1..10} | sqlite3 "$A/db"
    done
    sync "$B"
    prints 20 sqlite3 "$B/db" 'SELECT count(*) FROM t'
    printf 'INSERT INTO t(x) VALUES(hex(randomblob(20000))); -- %d\n' {1..2000} >"$T/inserts"
    before=$(stat -c %s "$A/db")
    in_background sqlite3 "$A/db" ".read $T/inserts"
    has_grown() { [ "$(stat -c %s "$A/db")" -gt $((before + 200000)) ]; }
    wait_for 20 has_grown
    kill -9 $!
    wait $! || true
    prints ok sqlite3 "$A/db" 'PRAGMA integrity_check'
    sync "$B"
    prints $'ok\n1' sqlite3 "$B/db" 'PRAGMA integrity_check; SELECT count(*) > 20 FROM t'
}

@test "sqlite3: concurrent writers on two hosts lose no row" {
    sqlite3 "$A/db" 'CREATE TABLE t(writer INTEGER, i INTEGER);'
    sync "$B"
    for i in 1 2 3 4; do
        in_background sqlite3 -bail -cmd ".timeout 100000" "$(mount_of "$i")/db" "INSERT INTO t VALUES($i, "{1..10}");"
    done
    wait_all "${OTHERS[@]}"
    for host in "$A" "$B"; do
        prints ok sqlite3 "$host/db" 'PRAGMA integrity_check'
        prints '40|40' sqlite3 "$host/db" 'SELECT count(*), count(DISTINCT writer * 100 + i) FROM t'
    done
}

@test "dpkg-deb and unzip of an archive give what they give on a local disk" {
    mkdir -p "$T/package/DEBIAN" "$T/package/usr/share"
    printf 'Package: x\nVersion: 1\nArchitecture: all\nMaintainer: x\nDescription: x\n' \
        >"$T/package/DEBIAN/control"
    cp -r /usr/include/{arpa,net,netinet} "$T/package/usr/share"
    dpkg-deb -Zgzip -b "$T/package" "$T/x.deb"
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

@test "fio reads back correctly what it wrote at random, in order and through a mapping" {
    local small=(--size=400k --bs=4k --numjobs=2 --stonewall)
    env -C "$A" fio --verify=crc32c --verify_fatal=1 --do_verify=1 --fallocate=none --ioengine=psync \
        --name=random "${small[@]}" --rw=randwrite \
        --name=ordered "${small[@]}" --rw=write \
        --name=mapped "${small[@]}" --rw=randwrite --ioengine=mmap \
        --name=mixed "${small[@]}" --rw=randrw \
        --name=large --size=4m --bs=64k --stonewall --rw=randwrite
}

# The stressors stop after a number of operations, because a timeout's signal would interrupt a call (EINTR).
@test "stress-ng finds no error and no wrong byte" {
    local stressor stressors=()
    for stressor in hdd:20 dir:20 rename:40 touch:40 utime:2 chown:2 seek:20 readahead:1 open:20; do
        stressors+=("--${stressor%:*}" 1 "--${stressor%:*}-ops" $((${stressor#*:} * STRESS_ROUNDS)))
    done
    run -0 stress-ng --temp-path "$A" --timeout 600 --verify --metrics-brief "${stressors[@]}" \
        --hdd-bytes 3m --dir-dirs 64 --touch-opts all --seek-size 4m --readahead-bytes 4m
    run -1 grep -iE 'fail|error' < <(grep -v 'failed: 0' <<<"$output")
}
