# SPDX-License-Identifier: Apache-2.0
#
# The recipes of docs/using/recipes.md and docs/reference/programs.md. Their commands and settings are read from those pages.
#
# bats file_tags=large

load ../lib/mounts
load ../lib/recipes
load ../lib/samba
own_replicas

setup()
{
    ensemble_setup
    export_folders
    mkdir "$T/etc"
    PATH=$T/bin:$QUORUMFS_BIN:$PATH
    export HOME=$T GIT_{AUTHOR,COMMITTER}_{NAME=test,EMAIL=test@example.org}
}

two_hosts()
{
    start_ensemble 1
    mount_both
}

@test "dnsmasq follows the host files that another host writes, changes and removes" {
    two_hosts
    PORT=$(free_ports 1)
    mkdir "$B/dns"
    recipe dnsmasq-conf "$B" >"$T/etc/dnsmasq.conf"
    in_background dnsmasq --keep-in-foreground --conf-file="$T/etc/dnsmasq.conf" --port="$PORT" --pid-file= \
        --listen-address=127.0.0.1 --bind-interfaces --no-resolv --no-hosts --log-facility="$T/dnsmasq.log"
    wait_for 10 resolves db.example ''
    follow dnsmasq-hosts
    wait_for 10 resolves db.example 192.0.2.7
    echo '192.0.2.8 db.example' >"$A/dns/.db"
    mv "$A/dns/.db" "$A/dns/db"
    wait_for 10 resolves db.example 192.0.2.8
    rm "$A/dns/db"
    wait_for 10 resolves db.example ''
}

# Creates the repository $T/work with 1.3 MB of incompressible data. It has so many files that git keeps a received pack
# instead of unpacking it.
make_repository()
{
    git config --global pack.window 0 # Random data has no deltas, and the search for them is slow.
    git init -q -b main "$T/work"
    head -c 1300000 /dev/urandom | split -b 12800 - "$T/work/"
    git -C "$T/work" add .
    git -C "$T/work" commit -qm first
}

@test "git clones into a mount and collects garbage there without settings" {
    two_hosts
    make_repository
    git clone -q "file://$T/work" "$A/clone"
    git -C "$A/clone" gc -q
    sync "$B"
    git -C "$B/clone" fsck
    diff -r --exclude=.git "$T/work" "$B/clone"
}

@test "git takes a push and a gc that are larger than the largest file" {
    SETTINGS='file_bytes_max = 1100K' two_hosts
    make_repository
    git init -q --bare "$A/plain.git"
    run ! git -C "$T/work" push -q "$A/plain.git" main
    recipe git-large | sed 's/48m/1m/' | sh -e
    git -C "$T/work" push -q "$A/repo.git" main
    sync "$B"
    git -C "$B/repo.git" gc -q
    sync "$A"
    git clone -q -b main "file://$A/repo.git" "$T/again"
    diff -r --exclude=.git "$T/work" "$T/again"
}

@test "GnuPG signs on two hosts in turn with one key ring, without /run/user" {
    two_hosts
    follow gnupg-sockets
    mkdir "$T/home-a" "$T/home-b"
    # The gpg agents are killed when this pid namespace ends.
    T=$T timeout 120 unshare --mount --pid --fork --kill-child --mount-proc bash -ex <<'SCRIPT'
mount -t tmpfs tmpfs /run
gpg_at() { HOME=$T/home-$1 GNUPGHOME=$T/$1/gnupg gpg --batch --quiet "${@:2}"; }
gpg_at a --passphrase '' --quick-gen-key test@example.org ed25519 sign never </dev/null
sync "$T/b"
for host in b a b a; do
    echo text | gpg_at "$host" --sign >"$T/signed"
    gpg_at a --verify "$T/signed" </dev/null
done
SCRIPT
}

@test "Samba saves files that are not executable, serves those of another host, and lets no client cache them" {
    two_hosts
    start_samba "$A" "$(recipe samba-share)"
    echo saved >"$T/text"
    smb "lcd $T; put text"
    sync "$B"
    has "$B/text" saved
    prints 644 stat -c %a "$B/text"
    echo other >"$B/text"
    sync "$A"
    smb "lcd $T; get text"
    has "$T/text" other
    prints 0 timeout 60 python3 "$BATS_TEST_DIRNAME/oplock.py" "$SAMBA_PORT" text
}

@test "Ansible replaces a file once, and the next task finds it on every host" {
    two_hosts
    echo old >"$A/app.conf"
    sync "$B"
    has "$B/app.conf" old
    echo new >"$T/app.conf"
    printf '%s ansible_connection=local ansible_python_interpreter=/usr/bin/python3 ansible_remote_tmp=%s\n' \
        a "$T/tmp" b "$T/tmp" >"$T/hosts"
    recipe ansible-play "$T/{{ inventory_hostname }}" >"$T/play.yml"
    echo "    - ansible.builtin.raw: grep -x new $T/{{ inventory_hostname }}/app.conf" >>"$T/play.yml"
    ANSIBLE_PIPELINING=1 LC_ALL=C.UTF-8 timeout 120 ansible-playbook -i "$T/hosts" "$T/play.yml" </dev/null
    [ "$(ctl 1 get /app.conf)" = new ]
}

# updatedb reads its configuration only from /etc, so bind-mount the test's configuration there.
indexed()
{
    unshare --mount sh -ec 'mount --bind "$1/etc/updatedb.conf" /etc/updatedb.conf
        updatedb.plocate --database-root "$1" --output "$1/index" --require-visibility no' - "$T"
    plocate --database "$T/index" --count needle || true
}

@test "updatedb leaves the tree out" {
    two_hosts
    touch "$A/needle" "$T/needle"
    sync "$B"
    printf 'PRUNEFS="NFS afs"\n' >"$T/etc/updatedb.conf"
    [ "$(indexed)" = 3 ]
    follow updatedb
    follow updatedb
    grep -x 'PRUNEFS="fuse.quorumfs NFS afs"' "$T/etc/updatedb.conf"
    [ "$(indexed)" = 1 ]
}

# new_certificate NAME: makes the two files that an ACME client would.
new_certificate()
{
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$1" -keyout privkey.pem -out fullchain.pem
}

# start_proxy N: starts nginx with the certificate of the current directory, and its agent.
start_proxy()
{
    local root=$T/proxy$1
    install -D -m 600 site.pem "$root/etc/nginx/site.pem"
    echo "pid $root/pid; events {} http { access_log off; server { listen 127.0.0.1:${PROXY_PORTS[$1]} ssl;
        ssl_certificate site.pem; ssl_certificate_key site.pem; } }" >"$root/etc/nginx/nginx.conf"
    in_background nginx -e "$root/log" -c "$root/etc/nginx/nginx.conf" -g 'daemon off;'
    wait_for 10 test -s "$root/pid"
    ROOT=$root recipe certificate-watch "$(mount_of "$1")" | sed "s|= nginx |&-e $root/log -c $root/etc/nginx/nginx.conf |" >"$root/watch"
    in_background quorumctl watch --file "$root/watch" --name "proxy$1" >>"$T/proxy$1.log" 2>&1
}

proxies_show()
{
    local i
    for i in 0 1; do
        openssl s_client -connect "127.0.0.1:${PROXY_PORTS[i]}" </dev/null | grep "^subject=CN *= *$1$" || return 1
    done
}

@test "two proxies take a renewed certificate, and refuse one with another key" {
    two_hosts
    read -ra PROXY_PORTS <<<"$(free_ports 2)"
    cd "$T"
    ctl 1 create --dir /config
    ctl 1 history --keep 30d /config
    new_certificate first
    recipe certificate-deploy | sed 's/ deploy /&--no-hosts /' | sh -e
    prints 600 stat -c %a "$A/config/site.pem"
    start_proxy 0
    start_proxy 1
    ctl 1 rollout wait -n 2 -w 30 /config/site.pem
    new_certificate second
    follow certificate-deploy
    wait_for 10 proxies_show second
    mv privkey.pem previous.pem
    new_certificate third
    mv previous.pem privkey.pem
    run -3 follow certificate-deploy
    proxies_show second
    prints 600 stat -c %a proxy1/etc/nginx/site.pem
}

# certbot_renews NUMBER: saves a certificate as certbot does. It removes each link before it makes the new one.
certbot_renews()
{
    local kind live=$A/letsencrypt/live/example.com archive=$A/letsencrypt/archive/example.com
    new_certificate "number$1"
    for kind in cert chain fullchain; do
        cp fullchain.pem "$archive/$kind$1.pem"
    done
    install -m 600 privkey.pem "$archive/privkey$1.pem"
    for kind in cert privkey chain fullchain; do
        rm -f "$live/$kind.pem"
        ln -s "../../archive/example.com/$kind$1.pem" "$live/$kind.pem"
    done
}

@test "two proxies take each renewal in certbot's directories" {
    local i root live
    two_hosts
    read -ra PROXY_PORTS <<<"$(free_ports 2)"
    cd "$T"
    mkdir -p "$A"/letsencrypt/{live,archive}/example.com
    chmod 700 "$A"/letsencrypt/{live,archive}
    certbot_renews 1
    for i in 0 1; do
        root=$T/proxy$i live=$(mount_of "$i")/letsencrypt/live/example.com
        mkdir "$root"
        echo "pid $root/pid; events {} http { access_log off; server { listen 127.0.0.1:${PROXY_PORTS[i]} ssl;
            ssl_certificate $live/fullchain.pem; ssl_certificate_key $live/privkey.pem; } }" >"$root/nginx.conf"
        sync -d "$(mount_of "$i")"
        in_background nginx -e "$root/log" -c "$root/nginx.conf" -g 'daemon off;'
        wait_for 10 test -s "$root/pid"
        recipe certbot-watch "$(mount_of "$i")" | sed "s|= nginx |&-e $root/log -c $root/nginx.conf |" >"$root/watch"
        in_background quorumctl watch --file "$root/watch" --name "proxy$i" >>"$T/proxy$i.log" 2>&1
    done
    for i in {2..8}; do
        certbot_renews "$i"
        wait_for 20 proxies_show "number$i"
    done
}

@test "a standby daemon gets the state that the active one has never closed" {
    local name active
    start_ensemble 1
    for name in a b; do
        mount_with "$name" -o "$(recipe standby-option)" "unix:$T/1/sock"
    done
    script app <<'SCRIPT'
#!/bin/sh
cat "$1" >>"$T/found"
exec 3<>"$1"
echo leased >&3
exec sleep infinity
SCRIPT
    echo vacant >"$A/app.state"
    in_background sh -c "exec $(recipe standby-daemon)"
    active=$!
    wait_for 10 has "$T/found" vacant
    in_background sh -c "exec $(recipe standby-daemon "$B")"
    wait_for 10 has "$B/app.state" leased
    has "$T/found" vacant
    kill -9 "$active"
    wait_for 20 has "$T/found" vacant leased
}

# visit HOST: counts a request in a PHP session on that host, and prints the count.
visit()
{
    # shellcheck disable=SC2016 # PHP
    php -c "$T/$1.ini" -r 'session_id("user"); session_start(); echo $_SESSION["n"] = ($_SESSION["n"] ?? 0) + 1;'
}

@test "a PHP session counts each request, whichever host gets it" {
    local name i visitors=()
    two_hosts
    ctl 1 key add web --output "$T/etc/host.key"
    for name in web0 web1; do
        MOUNTS=("$name" "${MOUNTS[@]}")
        recipe sessions-mount | sed "s|/mnt/sessions|$T/$name|; s|/etc/quorumfs|$T/etc|; s|host1,host2,host3|$(servers)|" | sh -e 3>&- 8>&-
        recipe sessions-php | sed "s|/mnt/sessions|$T/$name|" >"$T/$name.ini"
    done
    for i in 1 2 3 4 5 6; do
        prints "$i" visit "web$((i % 2))"
    done
    for i in 1 2 3 4 5 6; do
        visit "web$((i % 2))" 3>&- &
        visitors+=($!)
    done
    wait_all "${visitors[@]}"
    prints 13 visit web0
}
