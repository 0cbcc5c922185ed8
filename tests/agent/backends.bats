#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# quorumfs-backends(1). packaging/discovery.bats runs it beside the real services.
#
# shellcheck disable=SC2030,SC2031,SC2153 # setup sets COPY for each test
#
# bats file_tags=large

load ../lib/mounts

setup()
{
    mounts_setup
    export PATH=$BATS_TEST_DIRNAME/../../packaging/watches:$PATH XDG_RUNTIME_DIR=$T COPY=$T/copy
    mkdir "$COPY"
}

render() { QUORUMFS_DIR=$COPY faketime -f "+${2:-0}" quorumfs-backends "$1" web; }
listed() { sed -n 's/^server \(.*\);/\1/p' "$COPY/.upstream" | xargs; }

@test "of any text, the lists have exactly the valid addresses, and the three services accept them" {
    python3 -B "$BATS_TEST_DIRNAME/backends_fuzz.py" "$COPY" | LC_ALL=C sort -u >"$T/valid"
    for format in nginx haproxy prometheus; do
        render "$format" 2>"$T/said"
    done
    listed | tr ' ' '\n' | diff - "$T/valid"
    echo "pid $T/pid; events {} http { access_log off; include $COPY/.upstream; }" >"$T/nginx.conf"
    nginx -e stderr -t -c "$T/nginx.conf"
    printf 'frontend site\nbind :80\ndefault_backend web\n' >"$T/haproxy.cfg"
    haproxy -c -f "$T/haproxy.cfg" -f "$COPY/.cfg"
    echo "scrape_configs: [{job_name: web, file_sd_configs: [{files: [$COPY/.targets.yml]}]}]" >"$T/prometheus.yml"
    promtool check config "$T/prometheus.yml"
}

@test "when all backends have left, those of the last minute stay until one registers" {
    run -1 render nginx
    for port in 1 2 3; do
        echo "10.0.0.1:$port" >"$COPY/$port"
    done
    render nginx
    rm "$COPY/1" && render nginx 1000
    rm "$COPY/2" && render nginx 1070
    rm "$COPY/3" && render nginx 1080
    prints '10.0.0.1:2 10.0.0.1:3' listed
    render nginx 9000
    prints '10.0.0.1:2 10.0.0.1:3' listed
    echo 10.0.0.1:4 >"$COPY/4"
    XDG_RUNTIME_DIR=$T/missing render nginx 9001
    prints 10.0.0.1:4 listed
}

@test "under an agent, a bad entry is left out and named, and nothing with the list's name does harm" {
    local port=0 plant name
    COPY=$T/installed
    echo 10.9.9.9:9 >"$T/local"
    mkdir -m 777 "$A/web" "$A/web/directory"
    cd "$A/web" || return 1
    echo 10.0.0.1:99999 >port
    echo 10.0.0.2:1 >directory/inner
    ln -s "$T/local" link
    touch $'two\nlines'
    echo 10.0.0.1:80 >good
    in_background "$QUORUMFS_BIN/quorumctl" watch --install "$COPY" \
        --check 'quorumfs-backends nginx web' "$A/web" >"$T/agent.log" 2>&1
    for plant in true "ln -s $T/local" "ln -s $T" 'mkdir -m 0' 'install -m 0 port' 'install -m 4777 port' true; do
        rm -rf .upstream
        $plant .upstream
        echo "10.0.0.1:$((++port))" >good
        wait_for 30 prints "10.0.0.1:$port" listed
        [[ $(stat -c %A "$COPY/.upstream") == -r?-?--?-- ]]
    done
    prints $'755\n644' stat -c %a "$COPY" "$COPY/.upstream"
    cd /
    has "$T/local" 10.9.9.9:9
    for name in port directory link 'two?lines'; do
        grep -F "left out $name: " "$T/agent.log"
    done
}

@test "settings become lines of the upstream or backend, which the proxies accept" {
    export QUORUMFS_DIR=$COPY
    echo 10.0.0.1:1 >"$COPY/1"
    quorumfs-backends nginx web ip_hash 'keepalive 16;'
    prints $'upstream web {\nip_hash;\nkeepalive 16;\nserver 10.0.0.1:1;\n}' cat "$COPY/.upstream"
    printf 'defaults\nmode http\nfrontend db\nmode tcp\nbind :5432\ndefault_backend db\n' >"$T/haproxy.cfg"
    quorumfs-backends haproxy db 'mode tcp'
    prints $'backend db\nmode tcp\nserver 10.0.0.1:1 10.0.0.1:1 check' cat "$COPY/.cfg"
    haproxy -c -f "$T/haproxy.cfg" -f "$COPY/.cfg"
    run -2 quorumfs-backends prometheus web setting
}

@test "a long entry of any kind takes less than two seconds of CPU time" {
    local filler number=0
    for filler in ' ' '\t' '\r' '\n' '\0' '\377' : 1; do
        { printf '[1' && head -c 65000 /dev/zero | tr '\0' "$filler" && echo ']:1x'; } >"$COPY/$((++number))"
    done
    printf '%32000s%-32000s' '' 10.0.0.1:1 >"$COPY/good"
    (ulimit -t 2 && render nginx)
    prints 10.0.0.1:1 listed
}

@test "the renderer remembers the backends in the state of its agent, also across a reboot" {
    local agent=(quorumctl watch --install "$T/installed" --check 'quorumfs-backends nginx web' "$A/web")
    COPY=$T/installed PATH=$QUORUMFS_BIN:$PATH
    mkdir "$A/web"
    echo 10.0.0.1:1 >"$A/web/1"
    QUORUMFS_WATCH_STATE=$T/state XDG_RUNTIME_DIR=$T/missing in_background "${agent[@]}"
    wait_for 30 prints 10.0.0.1:1 listed
    end_process $!
    rm "$A/web/1" "$COPY/.upstream"
    QUORUMFS_WATCH_STATE=$T/state XDG_RUNTIME_DIR=$T/missing in_background "${agent[@]}"
    wait_for 30 prints 10.0.0.1:1 listed
}
