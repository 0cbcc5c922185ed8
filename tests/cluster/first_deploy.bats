#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Follows docs/using/first-deploy.md and hosts.md on four hosts with systemd. Every command that sets quorumfs up comes
# from those pages. Each test goes on where the previous one has ended.
#
# bats file_tags=large

load ../lib/cluster
load ../lib/packages
load ../lib/podman
load ../lib/machines

NAMES=(- host1 host2 host3 web1)
PAGE=docs/using/first-deploy.md

# block PAGE SECTION [NUMBER]: prints a block of shell from that section, by default the first.
block()
{
    awk -v section="## $2" -v wanted="${3:-1}" '/^## / { is_in = index($0, section) == 1 }
        /^```$/ { is_shown = 0 } is_shown { print } is_in && /^```sh/ { is_shown = ++count == wanted }' \
        "$BATS_TEST_DIRNAME/../../$1" | grep .
}

# follow N PAGE SECTION [NUMBER]: runs that block on machine N.
follow()
{
    local commands
    commands=$(block "${@:2}")
    at "$1" env -C /srv/admin bash -eo pipefail -c "$commands"
}

# The page assumes that root has the archive, and can log in on web1, where nginx runs.
prepare_host()
{
    new_machine "$1" --hostname "${NAMES[$1]}" --add-host={host1:10.78.0.1,host2:10.78.0.2,host3:10.78.0.3,web1:10.78.0.4}
    on_host mkdir -p "/mnt/$1/srv/admin"
    on_host cp "$T"/dist/*.tar.gz "$T/id" "$T/id.pub" "/mnt/$1/srv/admin"
    on_disk "$1" <<'SCRIPT'
printf '%s\n' 'IdentityFile /srv/admin/id' 'StrictHostKeyChecking no' 'UserKnownHostsFile /dev/null' >/etc/ssh/ssh_config
printf '%s\n' 'AuthorizedKeysFile /srv/admin/id.pub' 'UsePAM no' 'StrictModes no' 'Subsystem sftp internal-sftp' >/etc/ssh/sshd_config
rm -rf /root/.ssh /root/.bashrc
usermod --password '*' root
SCRIPT
}

setup_file()
{
    [ -n "${QUORUMFS_STATIC:-}" ] || skip "needs the static programs"
    needs_root
    ensemble_setup
    export T
    "$BATS_TEST_DIRNAME/../../packaging/static/pack.sh" "$QUORUMFS_STATIC" "$T/dist" tar
    ssh-keygen -q -t ed25519 -N '' -f "$T/id"
    DEBS=none start_machine_host
    for i in 1 2 3 4; do
        prepare_host "$i"
    done
    on_disk 4 <<<'systemctl enable nginx ssh'
    boot_all
}

teardown_file()
{
    [ -n "${T:-}" ] || return 0
    end_container_host
    ensemble_teardown
}

setup() { :; }

teardown()
{
    [ -z "${BATS_TEST_COMPLETED:-}" ] || return 0
    for i in 1 2 3 4; do
        at "$i" journalctl --boot --no-pager --lines 15 || true
    done
}

boot_all()
{
    local i
    boot 1 2 3 4
    for i in 1 2 3 4; do
        wait_for 120 has_booted "$i"
    done
}

is_healthy() { gives '.health.state == "works"' at "$1" quorumctl --json status; }
answers() { prints "$1" at 1 curl -sS --max-time 20 http://web1:8081/; }

wait_for_site()
{
    local i
    for i in 1 2 3; do
        wait_for 120 is_healthy "$i"
    done
}

# all_works WORD: each mount writes, and a deploy reaches nginx.
all_works()
{
    local i
    for i in 1 2 3; do
        at "$i" sh -c "echo $1 >/mnt/q/from$i"
        prints "$1" at $((i % 3 + 1)) sh -c "sync /mnt/q; cat /mnt/q/from$i"
    done
    at 1 sed -i "s/200 [^;]*/200 $1/" /srv/admin/nginx/conf.d/hello.conf
    at 1 quorumctl rollout wait --hosts 1 -w 120 /mnt/q/config/nginx
    at 1 quorumctl deploy -w 120 /srv/admin/nginx /mnt/q/config/nginx
    wait_for 20 answers "$1" # The old workers of nginx can answer for a moment.
}

@test "the commands of the page lead to a deploy, and those that setup prints to a mount" {
    for i in 1 2 3 4; do
        follow "$i" "$PAGE" 1. 2
    done
    follow 1 "$PAGE" 2. >"$T/said" 2>&1 3>&- &
    wait_for 120 grep Waiting "$T/said"
    for i in 2 3; do
        grep -oE '[A-Z2-9]{4}(-[A-Z2-9]{4}){3}' "$T/said" | follow "$i" "$PAGE" 2.
    done
    wait $!
    for i in 1 2 3; do
        wait_for 120 is_healthy "$i"
    done
    not at 4 quorumctl --timeout 2 --server host1 ls /
    follow 1 "$PAGE" 3.
    follow 4 "$PAGE" 4.
    follow 4 "$PAGE" 4. 2
    follow 1 "$PAGE" 5.
    [[ $(sed 's/^    //' "$T/said") == *"$(block docs/using/hosts.md 'Hosts with a replica')" ]]
    for i in 1 2 3; do
        follow "$i" docs/using/hosts.md 'Hosts with a replica'
    done
    wait_for 20 answers hello
}

@test "with any one replica down, each mount writes, a lock stays held, and a deploy reaches nginx" {
    for i in 1 2 3; do
        wait_for_site
        at "$i" systemd-run --unit job flock "/mnt/q/lock$i" sh -c ': >/run/held; exec sleep 1000'
        wait_for 60 at "$i" test -e /run/held
        at "$i" sh -c 'systemctl kill --signal KILL quorumd; systemctl stop quorumd'
        run -9 at $((i % 3 + 1)) flock -E 9 -w 13 "/mnt/q/lock$i" true # longer than a session
        all_works "without$i"
        at "$i" systemctl stop job
        at "$i" systemctl start quorumd
    done
}

@test "the host of a replica that is down gets its mount, which later returns to that replica" {
    uses_its_own() { at 3 grep -E '^server (unix:|host3)' /mnt/q/.quorumfs/status; }
    wait_for_site
    at 3 systemctl stop quorumfs@q quorumd
    at 3 systemctl start quorumfs@q
    wait_for 60 at 3 sh -c 'echo alone >/mnt/q/from3'
    not uses_its_own
    at 3 systemctl start quorumd
    wait_for 120 uses_its_own
}

# Like cron, these units leave their jobs running. A job needs two seconds to end.
@test "a shutdown ends the jobs before it frees their locks, but a restart of the mount does not touch them" {
    at 2 sh -c 'quorumctl create --lifetime lock /mnt/q/locks && sync /mnt/q'
    at 2 tee /srv/admin/job <<'SCRIPT'
cd /srv/admin && exec 2>/dev/null
trap 'sleep 2; rm "runs-$1"; exit' TERM
case $1 in
file) exec 9>/mnt/q/locks/file && flock 9 ;;
*) mkdir "/mnt/q/locks/$1" ;;
esac && touch "runs-$1"
while :; do sleep 1; done
SCRIPT
    runs() { on_host test -e "/mnt/2/srv/admin/runs-$1"; }
    start_job() { at 2 systemd-run -p KillMode=process setsid -f sh /srv/admin/job "$1" && wait_for 60 runs "$1"; }
    start_job spared
    at 2 systemctl restart quorumfs@q
    start_job dir
    start_job file
    runs spared
    at 2 systemd-run -p ExecStop="sh -c 'until [ -e /srv/admin/judged ]; do sleep 1; done'" sleep infinity
    shut_down 2 3>&- &
    wait_for 60 at 1 mkdir /mnt/q/locks/dir
    not runs dir
    at 1 flock -w 60 /mnt/q/locks/file true
    not runs file
    on_host touch /mnt/2/srv/admin/judged
    wait $!
}

@test "everything returns after a reboot of all hosts" {
    shut_down 1 3 4
    boot_all
    wait_for_site
    all_works rebooted
}

@test "a unit instance without its file fails, and names the file" {
    names() { at 4 journalctl --boot | grep -F "$1"; }
    not at 4 systemctl start quorumfs@typo
    wait_for 20 names /etc/quorumfs/mounts/typo
    not at 4 systemctl start quorumfs-watch@typo
    wait_for 20 names /etc/quorumfs/watches/typo
}

@test "the manual's commands remove everything" {
    for i in 4 1; do
        follow "$i" docs/using/installing.md 'Removing everything'
        prints '' at "$i" find /etc /var/lib /usr/local/{bin,sbin,share,lib/systemd} /sbin/ /mnt -maxdepth 4 \
            '(' -name '*quorum*' -o -path /mnt/q ')'
    done
    answers rebooted
}
