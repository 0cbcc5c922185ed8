# shellcheck shell=bash disable=SC2016,SC2154 # commands for other shells, variables of the libraries
# SPDX-License-Identifier: Apache-2.0
#
# Starts the programs of guest/ that several scenes need, and reads their logs: `load programs`. A program that runs on both systems
# has a name such as job-quorumfs or job-NFS.

count_of() { log_of "$1" | grep -c "^$2 " || true; }
has_count() { (($(count_of "$1" "$2") >= $3)); }

# lacking FILE: prints the lines of the standard input that the file lacks.
lacking() { grep -vxFf "$1" || true; }

# ---- servers ----

# accepted MACHINE NAME: prints the lines that server.py has written without an error.
accepted() { log_of "$1" | awk -v name="$2" '$1 == name && $2 == "wrote" { print $3 }'; }

# writes_on MACHINE NAME COUNT: waits for so many more good writes.
writes_on() { await has_count "$1" "$2 wrote" $(($(count_of "$1" "$2 wrote") + $3)); }

# longest_pause MACHINE NAME: prints the most seconds between two writes.
longest_pause()
{
    log_of "$1" | awk -v name="$2" '
        $1 == name && $2 ~ /wrote|failed/ { if (last && $4 - last > longest) longest = $4 - last; last = $4 }
        END { printf "%d", longest }'
}

# is_stored SYSTEM FILE LINE
is_stored() { stored "$1" "$2" | grep -x "$3"; }

# end_server MACHINE NAME SYSTEM FILE: stops a server.py that writes again, and puts the lines that the file lacks into $VMS/lost.
end_server()
{
    writes_on "$1" "$2" 10
    at "$1" "systemctl stop $2"
    await is_stored "$3" "$4" "$(accepted "$1" "$2" | tail -n 1)"
    stored "$3" "$4" >"$VMS/stored"
    sort --check --numeric-sort --unique "$VMS/stored"
    accepted "$1" "$2" | lacking "$VMS/stored" >"$VMS/lost"
    note "$3: $(count_of "$1" "$2 wrote") lines accepted, $(wc -l <"$VMS/lost") of them lost; $(count_of "$1" "$2 failed") refused"
}

# has_saved MACHINE NAME SYSTEM PREFIX: all that saver.sh has written is stored, and it has met no error.
has_saved()
{
    local found
    found=$(stored "$3" "${4:-}$2.journal" && stored "$3" "${4:-}$2.state") || true
    note "$3 has of $2 on $1: ${found//$'\n'/ }"
    [[ ${found//$'\n'/ } =~ ^first\ last\ (first\ )?saved$ ]] && has_said "$1" "$2 has saved"
}

# ---- programs with locks ----

# start_daemon MACHINE SYSTEM: it has its pid file and its log there, and a plain unit that also starts it at each boot.
start_daemon()
{
    printf '%s\n' '[Unit]' After=remote-fs.target '[Service]' \
        "ExecStart=/usr/local/bin/daemon.py daemon-$2 ${MOUNT[$2]}/daemon.pid ${MOUNT[$2]}/log" '[Install]' WantedBy=multi-user.target |
        at "$1" "cat >/etc/systemd/system/daemon-$2.service; systemctl enable --now daemon-$2; sync -f /"
    await has_count "$1" "daemon-$2 wrote" 1
}

# note_the_boot MACHINE SYSTEM: notes how long the mount has held up the last boot, and how long the daemon then took to its first write.
note_the_boot()
{
    local unit=quorumfs@q times wrote
    [ "$2" = quorumfs ] || unit=mnt-nfs.mount
    mapfile -t times < <(at "$1" "systemctl show --value -p InactiveExitTimestampMonotonic $unit
        systemctl show --value -p ActiveEnterTimestampMonotonic remote-fs.target")
    PATIENCE=60 await has_count "$1" "daemon-$2 wrote 1" 2 || { note "$2: the daemon does not write" && return; }
    wrote=$(log_of "$1" | awk -v name="daemon-$2" '$1 == name && $3 == 1 { seconds = $4 } END { printf "%d", seconds }')
    note "$2: the boot waited $(((times[1] - times[0]) / 1000000)) s for mounts, and the daemon wrote $((wrote - times[1] / 1000000)) s later"
}

# start_job SYSTEM: a job on web1 under flock(1), which needs the mount only for its lock.
start_job() { start web1 "job-$1" "exec flock ${MOUNT[$1]}/job.lock server.py job-$1 >/dev/null"; }

# Starts on web1, on both systems: that job, a daemon that needs the mount only for its pid file, and both kinds of locker.py.
start_lockers()
{
    local system kind
    for system in "${SYSTEMS[@]}"; do
        start_job "$system"
        start web1 "pid-file-$system" "exec daemon.py pid-file-$system ${MOUNT[$system]}/quiet.pid /dev/null"
        for kind in descriptor sqlite; do start web1 "$kind-$system" "exec locker.py $kind ${MOUNT[$system]}/$kind $kind-$system"; done
    done
    for kind in {job,pid-file,descriptor,sqlite}-{quorumfs,NFS}; do await has_count web1 "$kind wrote" 2; done
}

# end_locker KIND SYSTEM: stops a locker.py, and sets $losses.
end_locker()
{
    local name=$1-$2 lost=all
    at web1 "systemctl stop $name" || true # The unit is gone if the program has ended.
    if at host1 "sync -d /mnt/q; locker.py $1 ${AT_SERVER[$2]}/$1" >"$VMS/stored"; then
        lost=$(accepted web1 "$name" | lacking "$VMS/stored" | wc -l)
    fi
    losses="$lost lost, $(count_of web1 "$name failed") refused, $(uniq --repeated "$VMS/stored" | wc -l) repeated"
    note "$name: $(count_of web1 "$name wrote") writes accepted, $losses; the longest pause was $(longest_pause web1 "$name") s"
}

# After three minutes of trouble without a rival. The jobs keep running.
lockers_go_on()
{
    local kind losses
    for kind in {job,pid-file}-{quorumfs,NFS}; do
        writes_on web1 "$kind" 2
        note "$kind: the longest pause was $(longest_pause web1 "$kind") s"
    done
    for kind in descriptor sqlite; do
        PATIENCE=120 writes_on web1 "$kind-NFS" 2 || note "$kind-NFS does not go on"
        end_locker "$kind" NFS
        writes_on web1 "$kind-quorumfs" 2
        end_locker "$kind" quorumfs
        matches "$losses" '0 lost, 0 refused, 0 repeated'
    done
    for kind in job pid-file; do
        (($(longest_pause web1 "$kind-quorumfs") >= 120))
        (($(longest_pause web1 "$kind-NFS") < 60))
    done
}
