#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Follows docs/using/first-deploy.md with the archive, and then the other guides on the same hosts.
# Each test goes on where the previous one has ended.
#
# bats file_tags=large

load ../lib/route

setup_file()
{
    [ -n "${QUORUMFS_STATIC:-}" ] || skip "needs the static programs"
    needs_machine
    ensemble_setup
    export T
    "$BATS_TEST_DIRNAME/../../packaging/static/pack.sh" "$QUORUMFS_STATIC" "$T/dist" tar
    start_hosts build/static/dist "$T"/dist/*.tar.gz
}

@test "the page takes at most 12 commands to a locked job, and 15 to a deploy, and setup prints its commands" {
    (($(route 1234 | wc -l) <= 12 && $(route 12678 | wc -l) <= 15))
    walk 1
    start_the_replicas
    prints 3 grep -cxFf <(route 346 | sed -n 's/^1 /    /p') "$T/said"
    not at 4 quorumctl --timeout 2 --server host1 ls /
    walk 345678
    walk 3 # It can be repeated.
    wait_for 20 answers hello
    prints 3 type_at 1 'quorumctl --json hosts | grep -o defaults | wc -l'
}

@test "the commands of the other guides work on these hosts" {
    type_at 1 'cd nginx; git init -q; git add .; git -c user.name=test -c user.email=test@example.org commit -qm first
        ln -s /bin/true /usr/local/bin/backup; ln -s /bin/true /usr/local/bin/app; echo text | tee fullchain.pem >privkey.pem; mv ./*.pem ..'
    good=$(at 1 quorumctl --json rollout status /config/nginx | jq '.paths[0].zxid')
    edit() { type_at 1 'date "+# %N" >>nginx/nginx.conf'; }
    guide 1 deploy-first
    edit
    guide 1 deploy-each
    edit
    guide 1 deploy-stages 's/--bake 2m/--bake 1s/'
    guide 1 pipeline-key
    edit
    guide 1 pipeline-step 's/printenv SECRETS | //; s/--secrets - //'
    guide 1 deploy-back "s/yesterday/$good/"
    guide 1 history-on s/shared/config/
    guide 1 history-log s/shared/config/
    guide 1 history-restore "s/66/$good/; s,shared,config/nginx,"
    guide 1 flock-job
    guide 1 mkdir-job
    guide 1 quiet-script
    guide 1 mkdir-wait
    guide 1 lock-holders
    guide 1 lock-without-mount
    guide 1 certificate-deploy 's/deploy/& --no-hosts/'
    guide 1 standby-daemon
    guide 1 git-large
    guide 1 snapshot-save
    guide 1 snapshot-timer
    at 1 systemctl start quorumfs-snapshot
    guide 1 snapshot-restore-path 's,/app.conf,/config/site.pem,g'
    guide 1 audit-lines
    guide 1 verify
    guide 1 key-replace
    prints "$(block_output key-widen)" guide 1 key-widen
    guide 1 key-widen-finish
    guide 1 mount-by-hand
    guide 1 join-replica
    # web1 leaves, and joins as the other two pages say.
    leave() { at 4 rm /etc/quorumfs/host.{key,conf} && at 1 quorumctl key rm "$1"; }
    at 4 sh -c 'systemctl disable --now quorumfs@q && rm /etc/quorumfs/mounts/q'
    leave web1-new
    guide 1 agent-key
    guide 4 agent-dry-run
    leave web1
    guide 1 join-with-key
    at 4 systemctl restart quorumfs-watch@nginx
    all_works guided
}

@test "on a host with a replica and on one without, a user sees the status, locks and writers, and gets a file back" {
    user() { at "$i" setpriv --reuid 1500 --regid 1500 --clear-groups "$@"; }
    at 1 sh -c 'quorumctl history --create /team && sync -d /mnt/q && chmod 777 /mnt/q/team'
    for i in 1 4; do
        wait_for 60 user quorumctl status
        user sh -c "sync -d /mnt/q && echo good | tee /mnt/q/team/$i"
        zxid=$(user quorumctl sync)
        user rm "/mnt/q/team/$i"
        prints '* 1500 rm *' user quorumctl log "/mnt/q/team/$i"
        user cp "/mnt/q/team/.quorumfs/at/$zxid/$i" /mnt/q/team
        prints "*team/$i *holds*" user setsid -w flock "/mnt/q/team/$i" quorumctl locks -r /mnt/q
    done
}

@test "with any one replica down, each mount writes, a lock stays held, and a deploy reaches nginx" {
    for i in 1 2 3; do
        wait_for_site
        at "$i" systemd-run --unit job flock "/mnt/q/lock$i" sh -c ': >/run/held; exec sleep 1000'
        wait_for 60 at "$i" test -e /run/held
        at "$i" sh -c 'systemctl kill --signal KILL quorumd; systemctl stop quorumd'
        all_works "without$i"
        run -9 at $((i % 3 + 1)) setsid -w flock -E 9 -n "/mnt/q/lock$i" true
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
@test "a shutdown ends all holders before it frees their locks, but a restart of the mount does not touch one that is no job" {
    at 2 sh -c 'mkdir /mnt/q/nodes && setfattr -n user.znode.lifetime -v job /mnt/q/nodes'
    at 2 tee /srv/admin/job <<'SCRIPT'
cd /srv/admin && exec 2>/dev/null
trap 'sleep 2; rm "runs-$1"; exit' TERM
case $1 in
file) exec 9>/mnt/q/locks/file && flock 9 ;;
*) mkdir "/mnt/q/nodes/$1" ;;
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
    # This unit stops after the mount, and keeps systemd from killing the jobs.
    at 2 systemd-run -p Before=quorumfs@q.service -p ExecStop="sh -c 'until [ -e /srv/admin/judged ]; do sleep 1; done'" sleep infinity
    shut_down 2 3>&- &
    wait_for 60 at 1 setsid -w mkdir /mnt/q/nodes/dir
    not runs dir
    at 1 setsid -w flock -w 60 /mnt/q/locks/file true
    not runs file
    on_host touch /mnt/2/srv/admin/judged
    wait $!
}

@test "everything returns after a reboot of all hosts, which a job under quorumctl lock does not delay" {
    at 1 systemd-run --unit locked quorumctl lock /mnt/q/held -- sh -c ': >/run/locked; exec sleep 1000'
    wait_for 60 at 1 test -e /run/locked
    shut_down 3 4
    began=$SECONDS
    shut_down 1
    echo "# the last host took $((SECONDS - began)) s to shut down" >&3
    ((SECONDS - began < 70)) # No wait may add up to the 90 s after which systemd kills.
    boot_all
    wait_for_site
    all_works rebooted
    job_runs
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
        at "$i" rm -f /etc/cron.d/job
        guide "$i" remove-everything
        prints '' at "$i" find /etc /var/lib /usr/local/{bin,sbin,share,lib/systemd} /sbin/ /mnt -maxdepth 4 \
            '(' -name '*quorum*' -o -path /mnt/q ')'
    done
    answers rebooted
}
