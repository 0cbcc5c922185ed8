# SPDX-License-Identifier: Apache-2.0
#
# Third-party programs change files that have a history. quorumctl log must name their user once, and quorumctl restore
# must restore every byte. Set RESTORE_SEED=N for other random tests, and RESTORE_ROUNDS=1000 for longer ones.
#
# bats file_tags=large

load ../lib/mounts
own_replicas

: "${RESTORE_SEED:=1}" "${RESTORE_ROUNDS:=12}"

setup()
{
    ensemble_setup
    export_folders
    start_ensemble 1
    mount_tree a 1
    chmod 755 "$T/1"
    cp "$QUORUMFS_BIN/quorumctl" "$T" # The test user may have no access to the build folder.
    export HOME=$T/home GIT_CONFIG_NOSYSTEM=1
    C=$T/a/config
    install -d -o 1234 -g 1234 "$C" "$HOME"
    ctl 1 history --keep 1d /config
    cd "$C" || return 1
}

teardown()
{
    cd /
    ensemble_teardown
}

user() { as 1234 "$@"; }

# lines_since ZXID PATH...: prints the user, program, event and path of each change after ZXID in the log of each PATH.
lines_since()
{
    for path in "${@:2}"; do
        ctl 1 --json log "$path"
    done | jq -r --argjson zxid "$1" \
        '.changes[] | select(.zxid > $zxid) | "\(.writer | sub("^[^ ]* "; "")) \(.what) \(.path)"'
}

# saves PROGRAM EVENT COMMAND...: runs the command as the test user to change app.conf. Checks that the history logs the
# change as one line, and that the user can restore the old file.
saves()
{
    local line="1234 $1 $2 /config/app.conf" before
    shift 2
    seq 1 1000 >"$T/old"
    install -o 1234 -g 1234 -m 640 "$T/old" app.conf
    sync .
    before=$(applied 1)
    user "$@"
    sync .
    run -1 cmp -s "$T/old" app.conf
    ctl 1 log --all /config
    prints "$line"$'\n'"$line" lines_since "$before" /config/app.conf /config
    user "$T/quorumctl" restore --at "$before" .
    sync .
    cmp "$T/old" app.conf
    [ "$(stat -c '%a %u %g' app.conf)" = '640 1234 1234' ]
    [ "$(ls -A)" = app.conf ]
}

@test "vim saves by a backup that it removes, and in place" {
    saves vim.tiny replaced vim.tiny -es -u NONE -i NONE -N \
        -c 'set writebackup backupskip= backupcopy=no updatecount=200' -c '%s/^1/one/' -c wq app.conf
    rm app.conf
    saves vim.tiny changed vim.tiny -es -u NONE -i NONE -N \
        -c 'set writebackup backupskip= backupcopy=yes' -c '%s/^1/one/' -c wq app.conf
}

@test "emacs saves with a lock and a backup that stays" {
    saves emacs replaced emacs -Q --batch --eval '(setq backup-enable-predicate (lambda (name) t))' \
        app.conf --eval '(progn (insert "one") (save-buffer))'
    [[ $(ctl 1 log /config) == *'app.conf '*'replaced, 3896 bytes, backup app.conf~'* ]]
}

@test "sed -i saves by a rename, also with a backup" {
    saves sed replaced sed -i 's/^1/one/' app.conf
    rm app.conf
    saves sed replaced sed -i.bak 's/^1/one/' app.conf
}

@test "rsync saves by a rename, and in place" {
    seq 5 >"$T/new"
    saves rsync replaced rsync -p "$T/new" app.conf
    rm app.conf
    saves rsync changed rsync --inplace "$T/new" app.conf
}

@test "git checks out a file by removing it first" {
    user git init -q "$HOME/repo"
    seq 5 | user tee "$HOME/repo/app.conf"
    user git -C "$HOME/repo" add .
    saves git replaced git --git-dir "$HOME/repo/.git" --work-tree . checkout -q -- app.conf
}

@test "a user gets back a removed git repository, with its read-only files" {
    user git init -q repo
    seq 500 | user tee repo/file >/dev/null
    user git -C repo add .
    user git -C repo -c user.name=test -c user.email=test@example.org commit -qm one
    cp -a repo "$T/copy"
    sync .
    before=$(applied 1)
    user rm -rf repo
    user "$T/quorumctl" restore --at "$before" repo
    sync .
    diff -r repo "$T/copy"
    diff <(cd repo && find . -printf '%P %m %U\n' | sort) <(cd "$T/copy" && find . -printf '%P %m %U\n' | sort)
    user git -C repo fsck --strict
}

@test "the log of a file continues below a renamed directory, which restore renames back" {
    user mkdir -p sites/old
    user sh -c 'echo one >sites/old/web.conf'
    inode=$(stat -c %i sites/old/web.conf)
    sync .
    before=$(applied 1)
    user mv sites/old sites/new
    user sh -c 'echo two >>sites/new/web.conf'
    user mv sites hosts
    sync .
    diff - <(lines_since 0 /config/hosts/new/web.conf) <<'END'
1234 sh created /config/sites/old/web.conf
1234 mv renamed /config/sites/old
1234 sh changed /config/sites/new/web.conf
1234 mv renamed /config/sites
END
    run -0 user "$T/quorumctl" restore --at "$before" .
    [[ $output == *'sites/  '*'renamed back from hosts'* ]]
    sync .
    has sites/old/web.conf one
    [ "$(stat -c %i sites/old/web.conf)" = "$inode" ]
    # The log follows the file, although the restore renamed two of its ancestor directories in one entry.
    [ "$(lines_since 0 /config/sites/old/web.conf | head -n 1)" = '1234 sh created /config/sites/old/web.conf' ]
    [ "$(lines_since 0 /config/sites/old/web.conf | wc -l)" = 7 ]
}

@test "a write by one name of a file is in the log of the other, and restore joins the names again" {
    user sh -c 'echo one >first'
    user ln first second
    sync .
    before=$(applied 1)
    user sh -c 'echo two >>second'
    user sed -i s/one/three/ second
    sync .
    [ "$(lines_since "$before" /config/first)" = '1234 sh changed /config/first' ]
    run -1 ctl 1 diff --at "$before" /config/first
    [[ $output == *+two* ]]
    user "$T/quorumctl" restore --at "$before" .
    sync .
    [ first -ef second ]
    has second one
}

@test "root restores random moments exactly" {
    run_script restore_at.py "$C" "$RESTORE_SEED" "$RESTORE_ROUNDS" "$T/quorumctl"
}

@test "a user restores random moments exactly" {
    user python3 -S - "$C" "$((RESTORE_SEED + 1))" "$RESTORE_ROUNDS" "$T/quorumctl" <"$BATS_TEST_DIRNAME/restore_at.py"
}
