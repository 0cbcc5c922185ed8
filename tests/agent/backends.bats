#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# quorumfs-backends(1). packaging/discovery.bats runs it beside the real services.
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
    in_background "$QUORUMFS_BIN/quorumctl" watch --install "$COPY" --permissions host \
        --check 'quorumfs-backends nginx web' "$A/web" >"$T/agent.log" 2>&1
    for plant in true "ln -s $T/local" "ln -s $T" 'mkdir -m 0' 'install -m 0 port' 'install -m 4777 port' true; do
        rm -rf .upstream
        $plant .upstream
        echo "10.0.0.1:$((++port))" >good
        wait_for 30 prints "10.0.0.1:$port" listed
        [[ $(stat -c %A "$COPY/.upstream") == -rw-r--?-- ]]
    done
    prints $'755\n644' stat -c %a "$COPY" "$COPY/.upstream"
    cd /
    has "$T/local" 10.9.9.9:9
    for name in port directory link 'two?lines'; do
        grep -F "left out $name: " "$T/agent.log"
    done
}
