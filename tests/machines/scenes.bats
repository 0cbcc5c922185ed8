#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# What only separate machines can show: power cuts, boots, shutdowns, a lack of memory and a pause. Some scenes run on NFS beside
# quorumfs. Each is judged by what its programs have logged. Started by run.sh.
#
# shellcheck disable=SC2016,SC2154 # commands for other shells, variables of the libraries

load site
load programs

# ---- on both systems ----

# appends_from_two_hosts SYSTEM: each appends 50 lines to a file that it opens for each line, and to one that it keeps open.
appends_from_two_hosts()
{
    local machine file pid pids=()
    for machine in host2 web1; do
        at "$machine" "cd ${MOUNT[$1]}
            for i in {1..50}; do echo $machine \$i >>reopened; echo $machine \$i >&4; sleep 0.1; done 4>>open # pace" &
        pids+=($!)
    done
    for pid in "${pids[@]}"; do wait "$pid"; done
    printf '%s\n' {host2,web1}\ {1..50} | sort >"$VMS/written"
    for file in reopened open; do
        stored "$1" "$file" | tr -d '\0' | sort >"$VMS/stored"
        note "$1: the $file file lacks $(lacking "$VMS/stored" <"$VMS/written" | wc -l) of 100 appended lines"
        [ "$1" = NFS ] || cmp "$VMS/written" "$VMS/stored"
    done
}

# reads_during_rewrites SYSTEM: host2 reads a file while web1 rewrites it ten times.
reads_during_rewrites()
{
    local file=${MOUNT[$1]}/report found
    at host2 "printf 'begin\nend 0\n' >$file"
    at host2 "until text=\$(<$file); [[ \$text == *'end 10' ]]; do
            case \$text in '') echo empty ;; begin?end*) echo whole ;; *) echo half ;; esac
            sleep 0.1 # pace
        done" >"$VMS/reads" &
    at web1 "for i in {1..10}; do { echo begin; sleep 0.5; echo end \$i; } >$file; sleep 0.5; done # pace"
    wait $!
    found=$(sort "$VMS/reads" | uniq -c | xargs)
    note "$1: the reads during rewrites were $found"
    [[ $1 == NFS || $found =~ ^[0-9]+\ whole$ ]]
}

# events_of_another_host SYSTEM: the event of host2's own file shows that its watch works.
events_of_another_host()
{
    local directory=${MOUNT[$1]}/watched
    start host2 "watch-$1" "mkdir $directory; inotifywait -m -e create --format 'saw %f' $directory 2>&1 | sed -u 's/^/$1 /' >/dev/ttyS1"
    await has_said host2 "$1 Watches established."
    at web1 "sync -d /mnt/q; touch $directory/remote"
    [ "$1" = NFS ] || await has_said host2 "$1 saw remote"
    at host2 "cat $directory/remote; touch $directory/local"
    await has_said host2 "$1 saw local"
    note "$1: inotify reported these files: $(log_of host2 | sed -n "s/^$1 saw //p" | xargs)"
    [ "$1" = quorumfs ] || not has_said host2 "$1 saw remote"
}

# fetches_after_close SYSTEM idle|busy plain|sync
fetches_after_close()
{
    local missed
    missed=$(at web1 "messenger.py send host2 ${MOUNT[$1]}/$2-$3 $3")
    note "$1: after a close, the $2 host's $3 fetch missed $missed"
    [ "$1 $3" = 'quorumfs plain' ] || matches "$missed" '0 of 30 new files and 0 of 30 rewrites'
}

@test "two hosts keep each other's appends, see whole rewrites and get events, and sync -d shows what the other has closed" {
    begin host1 host2 web1
    mount_nfs host2 web1
    start host2 fetcher 'exec messenger.py fetch'
    await has_said host2 'fetcher listens'
    for system in "${SYSTEMS[@]}"; do
        appends_from_two_hosts "$system"
        reads_during_rewrites "$system"
        events_of_another_host "$system"
        fetches_after_close "$system" idle plain
    done
    start host2 busy 'while :; do :; done'
    for system in "${SYSTEMS[@]}"; do fetches_after_close "$system" busy plain; done
    fetches_after_close quorumfs busy sync
    at web1 'truncate -s 65M /mnt/nfs/large'
    fails 1 '*File too large' at web1 'truncate -s 65M /mnt/q/large'
}

# start_servers REDIRECTION [MACHINE]: runs a server with this output on web1, on both systems, each in a plain unit. The machine
# gets NFS too.
start_servers()
{
    begin host1 host2 web1
    mount_nfs web1 "${@:2}"
    start web1 on-quorumfs "exec server.py on-quorumfs $1/mnt/q/log"
    start web1 on-nfs "exec server.py on-nfs $1/mnt/nfs/log"
    await has_count web1 'on-quorumfs wrote' 10
    await has_count web1 'on-nfs wrote' 10
}

# trouble_lasts SECONDS: meanwhile the call of another program waits.
trouble_lasts()
{
    start web1 other 'touch /mnt/q/other; echo "touch ends with $?" >/dev/ttyS1'
    sleep "$1" # duration: of the trouble
    prints 0 count_of web1 touch
}

servers_have_lost_nothing()
{
    await has_said web1 'touch ends with 0'
    end_server web1 on-nfs NFS log
    [ ! -s "$VMS/lost" ]
    end_server web1 on-quorumfs quorumfs log
    [ ! -s "$VMS/lost" ]
    prints 0 count_of web1 'on-quorumfs failed'
}

@test "server > log, an exit, locked programs and SQLite get no error while all servers are down for three minutes" {
    start_servers '>'
    start_lockers
    for system in "${SYSTEMS[@]}"; do
        start web1 "exit-$system" "mkfifo /run/exit-$system
            sh -c 'echo first; echo exit-$system runs >/dev/ttyS1; read -r line </run/exit-$system; echo last' >${MOUNT[$system]}/data
            echo exit-$system ends with \$? >/dev/ttyS1"
        await has_said web1 "exit-$system runs"
    done
    at host2 'systemctl stop quorumd'
    at host1 'systemctl stop quorumd nfs-server'
    at web1 'echo >/run/exit-quorumfs; echo >/run/exit-NFS'
    trouble_lasts 180
    prints 0 count_of web1 'exit-.* ends'
    at host1 'systemctl start --no-block quorumd nfs-server'
    at host2 'systemctl start quorumd'
    for system in "${SYSTEMS[@]}"; do
        await has_said web1 "exit-$system ends with 0"
        prints $'first\nlast' stored "$system" data
    done
    servers_have_lost_nothing
    lockers_go_on
}

@test "a host that is cut off until a rival has its lock stops its job before that, and stores each line of server >> log once" {
    start_servers '>>' host2
    for system in "${SYSTEMS[@]}"; do
        start_job "$system"
        await has_count web1 "job-$system wrote" 1
        start host2 "rival-$system" "flock ${MOUNT[$system]}/job.lock echo rival-$system has the lock >/dev/ttyS1"
    done
    writes_on web1 job-NFS 10
    prints '' log_of host2
    cut_off web1
    began=$SECONDS
    declare -A steps
    for system in "${SYSTEMS[@]}"; do
        await has_said host2 "rival-$system has the lock"
        steps[$system]=$(count_of web1 "job-$system")
        note "$system: the rival had the lock after $((SECONDS - began)) s"
    done
    trouble_lasts 15
    note "the cut lasted $((SECONDS - began)) s"
    reconnect web1
    servers_have_lost_nothing
    at web1 'grep -x "lost_sessions 1" /mnt/q/.quorumfs/status'
    await at web1 '! systemctl is-active job-quorumfs'
    for system in "${SYSTEMS[@]}"; do
        steps[$system]=$(($(count_of web1 "job-$system") - ${steps[$system]}))
        note "$system: the job took ${steps[$system]} steps after it had lost its lock, and is $(at web1 "systemctl is-active job-$system")"
    done
    ((steps[quorumfs] == 0 && steps[NFS] > 0))
}

@test "a daemon with a locked pid file, a job and SQLite survive a cut of three minutes, and the daemon starts after a loss of power" {
    begin host1 host2 web1
    mount_nfs web1 host2
    for system in "${SYSTEMS[@]}"; do start_daemon web1 "$system"; done
    start_lockers
    pid=$(at web1 'systemctl show --value -p MainPID daemon-quorumfs')
    cut_off web1
    trouble_lasts 180
    at host1 'quorumctl locks /daemon.pid | grep lapsed'
    reconnect web1
    writes_on web1 daemon-quorumfs 10
    prints "$pid" at web1 'systemctl show --value -p MainPID daemon-quorumfs'
    at web1 'grep job_resumed <(journalctl -u quorumfs@q); grep -x "lost_sessions 0" /mnt/q/.quorumfs/status'
    last=$(accepted web1 daemon-quorumfs | tail -n 1)
    await is_stored quorumfs log "$last"
    cmp <(stored quorumfs log | head -n "$last") <(seq "$last")
    lockers_go_on
    for system in "${SYSTEMS[@]}"; do
        note "daemon-$system: $(count_of web1 "daemon-$system failed") refused; the longest pause was $(longest_pause web1 "daemon-$system") s"
        at host2 "! flock -n ${MOUNT[$system]}/job.lock true" || note "$system: the job runs without its lock"
    done
    run -9 at host2 'flock -E 9 -n /mnt/q/job.lock true'

    # An emulated boot can outlast the old locks. So the servers' clocks stand still until web1 asks for its mounts.
    cut_power web1
    for machine in host1 host2; do freeze "$machine"; done
    switch_on web1
    await at web1 'journalctl --boot --unit quorumfs@q | grep event=start_waits'
    for machine in host1 host2; do thaw "$machine"; done
    began=$SECONDS
    for system in "${SYSTEMS[@]}"; do
        start host2 "try-$system" "exec >/dev/ttyS1
            until flock -n ${MOUNT[$system]}/job.lock true; do echo try-$system skips a run; sleep 3; done # pace
            echo try-$system has the lock"
    done
    for system in NFS quorumfs; do
        await has_said host2 "try-$system has the lock"
        note "$system: another host's flock -n skipped $(count_of host2 "try-$system skips") runs, and had the lock within $((SECONDS - began)) s"
    done
    for system in "${SYSTEMS[@]}"; do
        await has_count web1 "daemon-$system has" 2
        prints 2 count_of web1 "daemon-$system has its"
        note_the_boot web1 "$system"
    done
    at web1 'systemctl is-active daemon-quorumfs'
    prints 0 count_of web1 'daemon-quorumfs failed'
}

@test "writes go on without one server, and a shutdown without all takes under a minute, although a service saves its state in the tree" {
    begin host1 host2 host3 web1
    mount_nfs host3
    start web1 saver 'exec saver.sh far /mnt/q 1'
    start host3 saver 'exec saver.sh beside /mnt/nfs 1'
    await has_said web1 'far runs'
    await has_said host3 'beside runs'
    cut_power host1
    began=$SECONDS
    for system in NFS quorumfs; do
        start host3 "write-$system" "echo text >${MOUNT[$system]}/file; echo write-$system ends with \$? >/dev/ttyS1"
    done
    await has_said host3 'write-quorumfs ends with 0'
    note "quorumfs: a write had ended $((SECONDS - began)) s after the loss of host1"
    sleep 15 # duration: for which NFS gets to answer
    prints 0 count_of host3 write-NFS

    # Each machine shuts down with only one of the mounts.
    at host3 'systemctl stop write-NFS quorumfs@q quorumd; systemctl reboot'
    hang_up host3
    began_on_nfs=$SECONDS
    cut_power host2
    await at web1 'grep -x "state no replica" /mnt/q/.quorumfs/status'
    began=$SECONDS
    at web1 'systemctl reboot'
    hang_up web1
    await grep -a 'reboot: Restarting' "$VMS/web1.console"
    note "quorumfs: the shutdown took $((SECONDS - began)) s; the service's last words: $(log_of web1 | tail -n 1)"
    ((SECONDS - began < 60))
    cut_power web1
    result='had ended'
    PATIENCE=$((began_on_nfs + 120 - SECONDS)) await grep -a 'reboot: Restarting' "$VMS/host3.console" || result='had not ended'
    note "NFS: the shutdown $result after $((SECONDS - began_on_nfs)) s; the service's last words: $(log_of host3 | tail -n 1)"
}

@test "after a power cut of all hosts, a service after remote-fs.target runs, although the servers return 40 s late" {
    begin host1 host2 host3 web1
    # Either mount would hold up the boot for the other, so host3 has only NFS.
    mount_nfs host3
    at host3 'systemctl disable --no-reload quorumfs@q'
    at host1 'echo configured | tee /mnt/q/app.conf >/srv/nfs/app.conf; sync /mnt/q/app.conf /srv/nfs/app.conf'
    declare -A client=([quorumfs]=web1 [NFS]=host3)
    for system in "${SYSTEMS[@]}"; do
        printf '%s\n' '[Unit]' After=remote-fs.target '[Service]' Type=oneshot RemainAfterExit=yes \
            "ExecStart=grep configured ${MOUNT[$system]}/app.conf" '[Install]' WantedBy=multi-user.target |
            at "${client[$system]}" 'cat >/etc/systemd/system/app.service; systemctl enable --no-reload app'
        start_daemon "${client[$system]}" "$system"
    done
    cut_power host1 host2 host3 web1
    # An emulated boot can take longer than the mount waits. So a majority boots first, and the servers get their network late.
    for machine in host1 host2 host3; do cut_off "$machine"; done
    boot host1 host2
    switch_on host3
    switch_on web1
    await at web1 'journalctl --boot --unit quorumfs@q | grep event=start_waits'
    at web1 'begun=$(systemctl show --value -p ExecMainStartTimestampMonotonic quorumfs@q)
        until (($(cut -d . -f 1 /proc/uptime) >= begun / 1000000 + 40)); do sleep 1; done' # duration: of the servers' delay
    for machine in host1 host2 host3; do reconnect "$machine"; done
    for system in "${SYSTEMS[@]}"; do
        machine=${client[$system]}
        await has_booted "$machine"
        await has_count "$machine" "daemon-$system has" 2
        note "$system: the service is $(at "$machine" 'systemctl is-active app'); $(log_of "$machine" | grep ' has ' | tail -n 1)"
    done
    for system in "${SYSTEMS[@]}"; do note_the_boot "${client[$system]}" "$system"; done
    at web1 'systemctl is-active app'
    prints 2 count_of web1 'daemon-quorumfs has its'
}

@test "server > log loses at most 30 s when its host loses power after 100 s" {
    # lost_seconds NAME SYSTEM: prints the age at the cut of the oldest line that is missing.
    lost_seconds()
    {
        stored "$2" log >"$VMS/stored"
        seq "$(wc -l <"$VMS/stored")" | cmp - "$VMS/stored" >&2 || return
        log_of web1 | awk -v name="$1" -v kept="$(wc -l <"$VMS/stored")" '
            $1 == name { end = $4; if ($3 == kept + 1) oldest = $4 }
            END { printf "%d", oldest ? end - oldest : 0 }'
    }
    begin host1 host2 web1
    mount_nfs web1
    start web1 on-quorumfs 'exec server.py on-quorumfs >/mnt/q/log'
    start web1 on-nfs 'exec server.py on-nfs >/mnt/nfs/log'
    await has_count web1 'on-quorumfs wrote' 200
    cut_power web1
    on_nfs=$(lost_seconds on-nfs NFS)
    on_quorumfs=$(lost_seconds on-quorumfs quorumfs)
    note "NFS has lost the last $on_nfs s, quorumfs the last $on_quorumfs s"
    prints 0 count_of web1 'on-quorumfs failed'
    ((on_quorumfs <= 30))
    ((on_nfs <= 60))
}

@test "a missing name costs no request, and appears as soon as another host has created it" {
    requests() { at web1 'sed -n "s/^requests //p" /mnt/q/.quorumfs/status'; }
    begin host1 host2 web1
    mount_nfs web1
    before=$(requests)
    start web1 on-quorumfs 'exec prober.py on-quorumfs /mnt/q/flag'
    start web1 on-nfs 'exec prober.py on-nfs /mnt/nfs/flag'
    await has_said web1 'on-quorumfs has probed'
    await has_said web1 'on-nfs has probed'
    asked=$(($(requests) - before))
    at host1 'touch /mnt/q/flag /srv/nfs/flag'
    began=$SECONDS
    wait_for 60 has_said web1 'on-quorumfs has found it'
    on_quorumfs=$((SECONDS - began))
    await has_said web1 'on-nfs has found it'
    note "quorumfs had $asked requests, and showed the file after $on_quorumfs s; NFS showed it after $((SECONDS - began)) s"
    ((asked < 200))
    ((on_quorumfs <= 3))
}

@test "a reboot keeps what plain services and a Docker container save while they stop" {
    begin host1 host2 host3 web1
    mount_nfs host2
    at web1 'mkdir /mnt/q/app'
    start_docker web1
    start_container web1 container /mnt/q/app
    start host2 quorumfs-service 'exec saver.sh near /mnt/q 30'
    start host2 nfs-service 'exec saver.sh beside /mnt/nfs 30'
    # It outlasts Docker, for which the mount waits anyway.
    start web1 quorumfs-service 'exec saver.sh far /mnt/q 60'
    await has_said host2 'near runs'
    await has_said host2 'beside runs'
    await has_said web1 'far runs'
    reboot host2 web1
    lost=
    has_saved host2 beside NFS || lost+=' NFS'
    has_saved host2 near quorumfs || lost+=' near'
    has_saved web1 far quorumfs || lost+=' far'
    has_saved web1 container quorumfs app/ || lost+=' container'
    matches "$lost" ''
    # Docker has started the container again, and that has found the tree.
    await prints $'first\nlast\nfirst' stored quorumfs app/container.journal
}

@test "a container keeps its last writes when Docker and the mount stop together" {
    begin host1 host2
    mount_nfs host2
    start_docker host2
    at host2 'mkdir /mnt/{q,nfs}/app'
    start_container host2 on-quorumfs /mnt/q/app
    start_container host2 on-nfs /mnt/nfs/app
    at host2 'systemctl stop quorumfs@q mnt-nfs.mount docker.socket docker'
    lost=
    has_saved host2 on-nfs NFS app/ || lost+=' NFS'
    has_saved host2 on-quorumfs quorumfs app/ || lost+=' quorumfs'
    matches "$lost" ''
}

# ---- only on quorumfs ----

@test "power cuts of all replicas lose no acknowledged write" {
    begin host1 host2 host3 web1
    at web1 'mkdir /mnt/q/cuts'
    start web1 writer 'exec writer.py /mnt/q/cuts'
    await has_count web1 stored 1000
    for ((cut = 1; cut <= 5; cut++)); do
        cut_power host1 host2 host3
        note "cut $cut after $(count_of web1 stored) acknowledged writes"
        boot host1 host2 host3
        await has_count web1 stored $(($(count_of web1 stored) + 100))
    done
    cut_power web1
    await at host1 'sync -d /mnt/q/cuts'
    at host1 'cd /mnt/q/cuts; sed "s/^/stored append /" append/log; ls mkdir | sed "s/^/stored mkdir /"
        grep -r . rename | sed -En "s,^rename/(.*):\1$,stored rename \1,p"' >"$VMS/stored"
    prints '' lacking "$VMS/stored" < <(log_of web1)
    prints '' uniq --repeated <(sort "$VMS/stored")
    wait_for_site
    at host1 'quorumctl --timeout 120 verify'
}

@test "an agent whose host loses power within an install leaves one whole version" {
    # Each part adds its version's letter to nginx's answer.
    write_version() { at host1 "for i in {100..299}; do echo 'set \$all \${all}$1;' >nginx/parts/\$i; done"; }
    answers() { [[ $(at web1 'curl -fsS http://localhost:8082/') =~ ^$1{200}$ ]]; }
    begin host1 host2 web1
    at host1 'mkdir nginx/parts; echo "server { listen 8082; set \$all \"\"; include parts/*; return 200 \$all; }" >nginx/conf.d/parts.conf'
    write_version a
    at host1 'quorumctl deploy -w 300 nginx /config/nginx'
    await answers a
    start web1 halt "exec halt_install.py $(at web1 'systemctl show --value -p MainPID quorumfs-watch@nginx') /etc/nginx/parts"
    await has_said web1 watching
    write_version b
    start host1 deploy 'quorumctl deploy -w 600 /root/nginx /config/nginx; echo "deploy ends with $?" >/dev/ttyS1'
    await has_said web1 'replaced .*'
    cut_power web1
    replaced=$(log_of web1 | sed -n 's/^replaced //p')
    note "the power was cut after $replaced of 200 files"
    ((replaced < 200))

    cut_off web1
    boot web1
    await answers a
    await has_said host1 'deploy ends with .*'
    has_said host1 'deploy ends with 4'
    reconnect web1
    at host1 'quorumctl rollout wait --hosts 1 -w 300 /config/nginx; quorumctl deploy -w 300 nginx /config/nginx'
    await answers b
    prints '' at host1 'ssh web1 tar c -C /etc nginx | tar x -C /tmp; diff -r --no-dereference nginx /tmp/nginx'
}

@test "a host boots from its mirror while all replicas are off" {
    begin host1 host2 web1
    at host1 'mkdir /mnt/q/web; echo old >/mnt/q/web/page'
    guide 4 mirror-mount
    at web1 'ln -s /srv/web /var/www/html/web; sync -f /'
    at host1 'seq 50000 >/mnt/q/web/large; echo new >/mnt/q/web/page'
    await prints new page 80/web/page
    await at web1 'grep -x "mirror_health whole" /srv/web/.quorumfs/status'
    sleep 10 # duration: by which the saved copy may lag
    cut_power host1 host2 web1
    boot web1
    prints new page 80/web/page
    cmp <(page 80/web/large) <(seq 50000)
}

@test "a lack of memory kills workers, and neither the mount, the replica, a locked job nor its open file" {
    processes() { at host2 'systemctl show -p MainPID -p NRestarts quorumd quorumfs@q; pgrep -x quorumfs'; }
    begin host1 host2 host3
    # With a full cache, the mount is larger than any worker.
    at host2 'for i in 1 2 3; do truncate -s 20M /mnt/q/$i; cat /mnt/q/$i >/dev/null; done'
    (($(at host2 'ps -C quorumfs -o rss=') > 40000))
    before=$(processes)
    start host2 job 'exec flock /mnt/q/locks/job server.py job >/mnt/q/output'
    await has_count host2 'job wrote' 1
    at host2 workers.py
    killed=$(at host2 dmesg | sed -n 's/.*Killed process [0-9]* (\([^)]*\)).*/\1/p' | sort | uniq -c | xargs)
    note "the kernel has killed: $killed"
    [[ $killed =~ ^[0-9]+\ workers.py$ ]]
    matches "$(processes)" "$before"
    at host2 'systemctl is-active job'
    run -9 at host1 'setsid -w flock -E 9 -n /mnt/q/locks/job true'
    at host2 'sync -d /mnt/q/output'
    end_server host2 job quorumfs output
    [ ! -s "$VMS/lost" ]
    prints 0 count_of host2 'job failed'
}

@test "a paused lock holder is killed when it wakes, and none of its writes follows the next holder's" {
    begin host1 host2 web1
    start web1 job 'setsid -w flock /mnt/q/locks/job sh -c "exec 3>/mnt/q/report; echo half >&3; server.py job >>/mnt/q/journal"
        echo "job has ended" >/dev/ttyS1'
    await has_count web1 'job wrote' 4
    start host1 next 'flock /mnt/q/locks/job sh -c "echo whole >/mnt/q/report; echo next >>/mnt/q/journal"; echo "next ends with $?" >/dev/ttyS1'
    await has_count web1 'job wrote' $(($(count_of web1 'job wrote') + 10))
    prints '' log_of host1
    freeze web1
    cut_off web1 # Otherwise the packets of the pause would arrive after it.
    began=$SECONDS
    await has_said host1 'next ends with .*'
    has_said host1 'next ends with 0'
    waited=$((SECONDS - began)) before=$(count_of web1 job)
    reconnect web1
    thaw web1
    await has_said web1 'job has ended'
    late=$(($(count_of web1 job) - before - 1))
    note "the lock moved after $waited s; the job tried $late more writes"
    ((waited >= 45)) # the lease
    ((late <= 60)) # It did not need the end of its lease to notice.
    await at web1 'touch /mnt/q/awake; sync -d /mnt/q'
    prints whole stored quorumfs report
    prints $'1\n*\nnext' stored quorumfs journal
}

@test "a cached path costs no request on either kernel, also through a bind mount" {
    for machine in host1 host3; do
        new_disk "$machine" raw "$IMAGE/disk"
        boot "$machine"
        at "$machine" 'tar xz --strip-components 1' <"$ARCHIVE"
        at "$machine" 'cat >walker.py; ./install.sh; mkdir /mnt/q /srv/site
            systemd-run --quiet --property Type=notify --same-dir /usr/local/sbin/quorumd
            quorumfs "unix:$PWD/quorum-data/quorumd.sock" /mnt/q
            mkdir /mnt/q/site; echo page >/mnt/q/site/page; mount --bind /mnt/q/site /srv/site' <"$BATS_TEST_DIRNAME/guest/walker.py"
        sleep 5 # duration: names are cached after three quiet seconds
        direct=$(at "$machine" 'python3 walker.py /mnt/q /mnt/q/site/page')
        bound=$(at "$machine" 'python3 walker.py /mnt/q /srv/site/page')
        note "Linux $(at "$machine" 'uname -r'): 5,000 stat calls cost $direct requests, and $bound through a bind mount"
        ((direct < 250 && bound < 250))
        cut_power "$machine"
    done
}

@test "a boot on either kernel mounts the lines of fstab for a container, a bind mount and an automount" {
    for machine in host3 host1; do
        new_disk "$machine" raw "$IMAGE/disk"
        boot "$machine"
        tar c -C "$BATS_TEST_DIRNAME/guest" . | at "$machine" 'tar x --no-overwrite-dir -C /usr/local/bin'
        at "$machine" 'tar xz --strip-components 1' <"$ARCHIVE"
        at "$machine" './install.sh; quorumctl setup 127.0.0.1; systemctl enable --now quorumd; mkdir /mnt/{q,auto} /srv/site
            printf "unix:/run/quorumfs/quorumd.sock %s quorumfs %s 0 0\n" \
                /mnt/q defaults /mnt/auto _netdev,bg,x-systemd.automount,x-systemd.idle-timeout=10 >>/etc/fstab
            mount /mnt/q; mkdir /mnt/q/site; echo page >/mnt/q/site/page'
        at "$machine" "echo $(block_text bind-in-fstab | xargs) >>/etc/fstab; systemctl daemon-reload"
        start_docker "$machine"
        start_container "$machine" container /mnt/q
        reboot "$machine"
        prints /.quorumfs/root at "$machine" 'findmnt --noheadings --output FSROOT --types fuse.quorumfs --mountpoint /mnt/q'
        prints $'page\nsaved' at "$machine" 'cat /srv/site/page /mnt/q/container.state'
        await prints $'first\nlast\nfirst' at "$machine" 'cat /mnt/q/container.journal'
        for _ in 1 2; do
            await at "$machine" 'test "$(systemctl is-active mnt-auto.mount)" = inactive'
            prints $'page\n* /.quorumfs/root /mnt/auto *' at "$machine" 'cd /mnt/auto; cat site/page; grep "/mnt/auto .*fuse" /proc/self/mountinfo'
        done
        note "Linux $(at "$machine" 'uname -r'): done after $SECONDS s"
        cut_power "$machine"
    done
}
