#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016 # the shells of pods expand these
#
# The shipped manifests on the node of tests/kubernetes.sh, installed as docs/using/containers.md says. The team `web` is the
# shipped example, with a read-only key. The team `jobs` is a copy whose key can write.

load ../lib/ensemble

on_node()
{
    timeout 150 nsenter --target "$NODE_PID" --mount --net --pid --wdns=/k \
        env -i PATH=/opt/kubernetes/bin:/usr/sbin:/usr/bin KUBECONFIG=/k/config HOME=/tmp "$@" 3>&-
}

kubectl() { on_node kubectl --namespace quorumfs "$@"; }

quorumctl() { kubectl exec quorumfs-1 -- quorumctl "$@"; }

# in_pod TEAM SCRIPT
in_pod() { kubectl --namespace "$1" exec application --container application -- bash -ec "$2"; }

# eventually COMMAND...: like wait_for, but pauses longer, because each run of kubectl is expensive.
eventually()
{
    local end=$((SECONDS + 90))
    until "$@" >/dev/null 2>&1; do
        [ "$SECONDS" -lt "$end" ] || { "$@" && return; } || return 1
        sleep 1
    done
}

# put_secret NAME FILE=TEXT...: creates or replaces the secret.
put_secret()
{
    local file files=("${@:2}")
    for file in "${files[@]}"; do
        [ -n "${file#*=}" ] || { echo "the secret $1 would have an empty $file" && return 1; }
    done
    kubectl create secret generic "$1" "${files[@]/#/--from-literal=}" --dry-run=client --output yaml | kubectl apply -f -
}

await_replicas() { kubectl wait --for=jsonpath='{.status.readyReplicas}'=3 --timeout=2m statefulset/quorumfs; }

# await_mount NAME
await_mount() { eventually kubectl wait --for=condition=Ready --timeout=60s pod --selector "app=$1"; }

add_data_volume()
{
    on_node install -d -o 2181 -g 2181 "/var/lib/$1"
    kubectl apply -f - <<YAML
apiVersion: v1
kind: PersistentVolume
metadata: {name: $1}
spec:
  claimRef: {namespace: quorumfs, name: $1}
  accessModes: [ReadWriteOnce]
  capacity: {storage: 10Gi}
  hostPath: {path: /var/lib/$1}
YAML
}

# apply_for TEAM FILE: applies a copy of the example.
apply_for() { on_node sed "s/web/$1/g" "shipped/$2" | on_node kubectl apply -f -; }

# Starts the team's pod before the team has a mount.
add_team()
{
    kubectl create namespace "$1"
    kubectl label namespace "$1" pod-security.kubernetes.io/enforce=restricted
    apply_for "$1" team.yaml
    kubectl --namespace "$1" wait --for=jsonpath='{.status.phase}'=Bound --timeout=1m pvc/quorumfs
    eventually apply_for "$1" application.yaml
}

# describe_team TEAM: prints why the team's pods do not run.
describe_team()
{
    kubectl get pods --all-namespaces
    kubectl get events --all-namespaces --sort-by .lastTimestamp | grep -e "$1" | tail -n 20
    kubectl logs --selector "app=quorumfs-$1" --tail 20
}

setup_file()
{
    local i team
    PEER_KEY=$(head -c 32 /dev/urandom | base64)
    export PEER_KEY
    kubectl apply -f shipped/namespace.yaml
    kubectl config set-context --current --namespace quorumfs
    put_secret quorumfs-peer "peer.key=$PEER_KEY"
    for i in 0 1 2; do
        add_data_volume "data-quorumfs-$i"
    done
    kubectl apply --kustomize .
    add_team web
    add_team jobs
    await_replicas
    put_secret quorumfs-mount "mount.key=$(quorumctl key add nodes)"
    kubectl delete pod --selector app=quorumfs-mount # sooner than the kubelet's next look for the secret
    await_mount quorumfs-mount
    on_node sh -ec 'cd /mnt/quorumfs/tree; install -d -o 1000 web jobs; mkdir jobs/root; echo v1 | tee web/conf jobs/conf
        chown 1000 web/conf jobs/conf'
    kubectl get pods --all-namespaces >"$BATS_FILE_TMPDIR/pods-without-mounts"
    put_secret quorumfs-web "mount.key=$(quorumctl key add --path /web --read-only web)"
    put_secret quorumfs-jobs "mount.key=$(quorumctl key add --path /jobs jobs)"
    kubectl delete pod --selector 'app in (quorumfs-web, quorumfs-jobs)'
    for team in web jobs; do
        kubectl --namespace "$team" wait --for=condition=Ready --timeout=2m pod/application || { describe_team "$team" && false; }
    done
}

teardown()
{
    [ -n "${BATS_TEST_COMPLETED:-}" ] || kubectl get pods,events --all-namespaces | grep -v Normal
}

@test "a pod under the level restricted waits for its team's directory, and cannot write with a read-only key" {
    grep -E '^web +application +0/1 +(Init:0/1|Pending)' "$BATS_FILE_TMPDIR/pods-without-mounts"
    [ "$(in_pod web 'ls -A /q/tree; cat /q/tree/conf')" = $'conf\nv1' ]
    run ! in_pod web 'echo v2 >/q/tree/conf'
    [[ $output == *"Read-only file system"* ]]
    [ "$(quorumctl get /web/conf)" = v1 ]
}

@test "a team keeps its volume when its pod's file is deleted and applied again" {
    on_node kubectl delete --now -f shipped/application.yaml
    apply_for web application.yaml
    kubectl --namespace web wait --for=condition=Ready --timeout=2m pod/application
    [ "$(in_pod web 'cat /q/tree/conf')" = v1 ]
}

@test "the kustomization leaves a team's claim in the team's namespace" {
    on_node sh -ec 'cp -r shipped with-team; sed -i "s/#- team/- team/" with-team/kustomization.yaml'
    run -0 on_node kubectl apply --kustomize with-team --namespace '' --dry-run=client \
        --output 'jsonpath={range .items[*]}{.kind}/{.metadata.name}@{.metadata.namespace} {end}'
    [[ $output == *PersistentVolumeClaim/quorumfs@web* && $output == *DaemonSet/quorumfs-web@quorumfs* ]]
}

@test "the replicas pass the level restricted, and only the mounts do not" {
    run -0 kubectl label --dry-run=server --overwrite namespace quorumfs pod-security.kubernetes.io/enforce=restricted
    [[ $output == *quorumfs-jobs-* && $output != *quorumfs-[012]* ]]
}

# get PATH: asks the Service by its name, from a pod of another namespace.
get()
{
    in_pod web 'exec 3<>/dev/tcp/quorumfs-clients.quorumfs/8080
        printf "GET '"$1"' HTTP/1.0\r\nHost: '"${2:-quorumfs-clients.quorumfs:8080}"'\r\n\r\n" >&3; cat <&3'
}

@test "probes and metrics answer by the Service's name, and the port does not show the tree" {
    [[ $(get /health) == "HTTP/1."?" 200 "* ]]
    [[ $(get /metrics) == *quorumfs_nodes* ]]
    [[ $(get '/tree?path=/web/conf' localhost) == "HTTP/1."?" 403 "*http_tree* ]]
}

@test "the addresses in /zookeeper/config work in another namespace" {
    local addresses address
    addresses=$(on_node bash -ec '
        exec 4< <(exec kubectl --namespace quorumfs port-forward quorumfs-0 2181)
        trap "kill $!" EXIT
        read -r <&4
        python3 -c "import kazoo.client as k; c = k.KazooClient(); c.start(); print(c.get(\"/zookeeper/config\")[0].decode())"' |
        sed -n 's/^server.*;//p')
    [ "$(wc -l <<<"$addresses")" -eq 3 ]
    for address in $addresses; do
        in_pod web ": <>/dev/tcp/${address/://}"
    done
}

@test "quorumctl lock and run work in a pod, with the rights of its user" {
    [ "$(in_pod jobs 'quorumctl lock /q/tree/lock -- sh -c "flock -n /q/tree/lock true || echo held"')" = held ]
    [ "$(in_pod jobs 'quorumctl run -r /q/tree/web1=up -- sh -c "until cat /q/tree/web1; do :; done 2>&-"')" = up ]
    quorumctl sync
    run ! quorumctl stat /jobs/web1
    run -125 in_pod jobs 'quorumctl lock /q/tree/root/lock -- true'
    [[ $output == *"(ACCESS)"* ]]
}

# mount_pod TEAM: prints the name of the pod that mounts the team's directory.
mount_pod() { kubectl get pods --selector "app=quorumfs-$1" --output name; }

@test "while a mount's pod is away, writes and flock fail, and the lock of quorumctl ends; the next pod comes despite a taint" {
    local pod
    in_pod jobs 'quorumctl lock /q/tree/kept -- sleep 1000 &>/dev/null &'
    eventually in_pod jobs '! flock -n /q/tree/kept true'
    pod=$(mount_pod jobs)
    kubectl rollout restart daemonset/quorumfs-jobs
    kubectl wait --for=jsonpath='{.status.observedGeneration}'=2 daemonset/quorumfs-jobs
    [ "$(kubectl get "$pod" --output 'jsonpath={.metadata.deletionTimestamp}')" = "" ]

    kubectl patch daemonset/quorumfs-jobs --patch '{"spec": {"template": {"spec": {"nodeSelector": {"no": "node"}}}}}'
    kubectl wait --for=delete --timeout=1m "$pod"
    # Only root could write to the bare directory.
    run ! on_node sh -c 'echo 1 >/mnt/quorumfs-jobs/tree/heartbeat'
    run ! on_node flock /mnt/quorumfs-jobs/tree/lock true
    run ! in_pod jobs 'cat /q/tree/conf'

    kubectl taint node node1 dedicated=other:NoSchedule
    kubectl patch daemonset/quorumfs-jobs --patch '{"spec": {"template": {"spec": {"nodeSelector": null}}}}'
    await_mount quorumfs-jobs
    kubectl taint node node1 dedicated-
    [ "$(in_pod jobs 'cat /q/tree/conf')" = v1 ]
    in_pod jobs 'quorumctl lock -w 90 /q/tree/kept -- true'
}

# has_copied POD FILE TEXT
has_copied() { [ "$(kubectl exec "$1" -- cat "/run/quorumfs/$2")" = "$3" ]; }

# Any change of a pod makes the kubelet renew its secrets at once, and not within a minute.
hurry() { kubectl annotate --overwrite pods --all "renewed=$EPOCHREALTIME"; }

@test "replicas use a renewed secret without a restart" {
    local new i
    new=$(head -c 32 /dev/urandom | base64)
    put_secret quorumfs-peer "peer.key=$new" "old-peer.key=$PEER_KEY"
    hurry
    for i in 0 1 2; do
        eventually has_copied "quorumfs-$i" peer.key "$new"
    done
    # The new pod has only the new key.
    put_secret quorumfs-peer "peer.key=$new"
    kubectl delete pod quorumfs-0
    eventually kubectl wait --for=condition=Ready --timeout=60s pod/quorumfs-0
    kubectl exec quorumfs-0 -- quorumctl set /jobs/conf v1
    [ "$(kubectl get pods quorumfs-{1,2} --output 'jsonpath={..restartCount}')" = "0 0" ]
}

# renew_mount_key TEAM KEY: returns when the team's mount has copied the key.
renew_mount_key()
{
    put_secret "quorumfs-$1" "mount.key=$2"
    hurry
    eventually has_copied "$(mount_pod "$1")" mount.key "$2"
}

@test "a mount takes another key without a restart" {
    local pod
    pod=$(mount_pod web)
    renew_mount_key web "$(quorumctl key add --path /web --read-only web-2)"
    quorumctl key rm web
    quorumctl set /web/conf v2
    eventually in_pod web '[ "$(cat /q/tree/conf)" = v2 ]'
    [ "$(kubectl get "$pod" --output 'jsonpath={..restartCount}')" = 0 ]
}

@test "a mount keeps its locks while the secret of its key is replaced" {
    in_pod jobs 'flock /q/tree/during sleep 1000 &>/dev/null &'
    eventually in_pod jobs '! flock -n /q/tree/during true'
    renew_mount_key jobs "$(quorumctl key replace jobs)"
    quorumctl key retire jobs
    eventually in_pod jobs 'quorumctl lock /q/tree/lock -- true'
    run -122 quorumctl lock --nowait /jobs/during -- true
}

# ---- sidecar.yaml; each test continues with the pods of the one before ----

shop() { kubectl --namespace shop "$@"; }

# deploy_shop LINE OPTION...: deploys a configuration with this line, and a template that needs a secret.
deploy_shop()
{
    kubectl exec quorumfs-1 -- bash -ec 'mkdir -p /run/quorumfs/shop; cd /run/quorumfs/shop
        echo "$0" >shop.conf; echo "{{ password }}" >password.qtmpl; quorumctl deploy -w 60 "$@" . /config/shop' "$@"
}

# shops_have FILE TEXT
shops_have()
{
    local pod pods
    mapfile -t pods < <(shop get pods --output name)
    [ ${#pods[@]} -eq 3 ] || return 1
    for pod in "${pods[@]}"; do
        [ "$(shop exec "$pod" --container application -- cat "/config/shop/$1")" = "$2" ] || return 1
    done
}

shop_logs() { shop logs --selector app=shop --tail 100 --prefix --container "$1"; }
shop_hosts() { quorumctl rollout status --long /config/shop; }
are_all_applied() { [ "$(shop_hosts | awk '/^shop-/ { print $3 }' | xargs)" = 'applied applied applied' ]; }

@test "a sidecar under the level restricted holds its application back until good files are there" {
    quorumctl create --dir /config
    quorumctl history --keep 30d /config
    deploy_shop broken --no-hosts
    kubectl create namespace shop
    kubectl label namespace shop pod-security.kubernetes.io/enforce=restricted quorumfs-clients=true
    shop create secret generic quorumfs-agent --from-literal='values=password = hunter2' \
        --from-literal="agent.key=$(quorumctl key add --path /config/shop --read-only shop)"
    shop apply -f shipped/sidecar.yaml
    all_refuse() { [ "$(shop_hosts | grep -c 'shop-.* refused')" = 3 ]; }
    eventually all_refuse || { shop_logs agent && shop_hosts && false; }
    [ "$(shop get pods | grep -c Init:0/1)" = 3 ]
    deploy_shop 'greeting = one'
    shop rollout status --timeout 2m statefulset/shop
    [ "$(shop_logs application | grep -c 'greeting = one')" = 3 ]
    [ "$(shop get pods --output 'jsonpath={..restartCount}')" = '0 0 0 0 0 0' ]
    shops_have password hunter2
}

@test "a bad change stops at the first sidecar, and a good one reaches all" {
    run ! deploy_shop broken --stages 1
    echo "$output"
    [[ $output == *[Rr]olled\ back* ]]
    [ "$(grep -o 'shop-[a-z0-9-]*' <<<"$output" | sort -u | wc -l)" = 1 ]
    shops_have shop.conf 'greeting = one'
    deploy_shop 'greeting = two' --stages 1
    shops_have shop.conf 'greeting = two'
}

@test "sidecars that are replaced in order do not pile up as offline hosts" {
    shop rollout restart statefulset/shop
    eventually shop rollout status --timeout 80s statefulset/shop
    eventually shops_have shop.conf 'greeting = two'
    eventually are_all_applied
}

@test "a killed sidecar gives its place to its successor, and one without a successor can be forgotten" {
    local pid name
    pid=$(on_node pgrep --oldest --uid 1000 --full '^quorumctl .* /config/shop$')
    name=$(on_node nsenter --target "$pid" --uts hostname)
    on_node bash -c "kill -STOP $pid" # It cannot say that it leaves.
    shop delete pod --now "$name"
    eventually shops_have shop.conf 'greeting = two'
    eventually are_all_applied
    shop scale --replicas 2 statefulset/shop
    is_offline() { shop_hosts | grep '^shop-2 .* away '; }
    eventually is_offline
    deploy_shop 'greeting = three' --stages 1
    quorumctl rollout forget shop-2 /config/shop
    run ! is_offline
}
