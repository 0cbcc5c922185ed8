#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# Starts all parts of Kubernetes inside the node of node.sh, and returns when the node is ready. The logs are in /k.
set -euo pipefail
cd /k

NODE=fd00:1::1 PODS=fd00:1::/64 SERVICES=fd00:2::/112

# start NAME COMMAND...
start() { setsid -f "${@:2}" >"$1.log" 2>&1 </dev/null; }

retry()
{
    local end=$((SECONDS + 120))
    until "$@" >/dev/null 2>&1; do
        [ "$SECONDS" -lt "$end" ] || { echo "timed out waiting for: $*" >&2 && return 1; }
        sleep 1
    done
}

# These settings belong to the node's network namespace.
start_network()
{
    sysctl -q net.ipv6.conf.all.forwarding=1 net.ipv6.conf.default.accept_dad=0 net.bridge.bridge-nf-call-ip6tables=1
    ip link set lo up
    ip link add cni0 address 02:00:00:00:00:01 type bridge
    ip address add "$NODE/64" dev cni0
    ip link set cni0 up
    ip route add "$SERVICES" dev cni0
}

start_api_server()
{
    local token
    token=$(openssl rand -hex 16)
    echo "$token,admin,1,system:masters" >tokens
    openssl req -x509 -newkey rsa:2048 -nodes -keyout api.key -out api.pem -subj /CN=api -days 2 \
        -addext "subjectAltName=IP:$NODE" 2>/dev/null
    cat >config <<YAML
apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: admin}}]
clusters: [{name: test, cluster: {server: "https://[$NODE]:6443", certificate-authority: /k/api.pem}}]
users: [{name: admin, user: {token: "$token"}}]
YAML
    start etcd etcd --data-dir /run/etcd
    start api kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address $NODE --advertise-address $NODE \
        --tls-cert-file api.pem --tls-private-key-file api.key --token-auth-file tokens --authorization-mode RBAC \
        --service-account-key-file api.key --service-account-signing-key-file api.key \
        --service-account-issuer "https://[$NODE]" --service-cluster-ip-range $SERVICES --allow-privileged \
        --kubelet-preferred-address-types InternalIP
}

start_containerd()
{
    mkdir cni
    cat >cni/10.conflist <<JSON
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "isGateway": true,
 "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "$PODS", "routes": [{"dst": "$SERVICES"}]}}]}
JSON
    cat >containerd.toml <<TOML
version = 2
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "localhost/pause:latest"
  restrict_oom_score_adj = true
  disable_cgroup = true
  disable_apparmor = true
  disable_hugetlb_controller = true
  cni = {bin_dir = "/opt/containerd/usr/lib/cni", conf_dir = "/k/cni"}
TOML
    start containerd containerd --config containerd.toml
    retry ctr version
    ctr --namespace k8s.io images import image.tar
}

# With protectKernelDefaults and the zeros for conntrack, neither program tries to change a setting of the machine.
start_kubelet()
{
    cat >kubelet.yaml <<YAML
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
address: "$NODE"
healthzPort: 0
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
cgroupDriver: cgroupfs
cgroupsPerQOS: false
enforceNodeAllocatable: []
protectKernelDefaults: true
failSwapOn: false
oomScoreAdj: 0
makeIPTablesUtilChains: false
imageGCHighThresholdPercent: 100
evictionHard: {nodefs.available: "0%", imagefs.available: "0%"}
clusterDNS: ["$NODE"]
clusterDomain: cluster.local
resolvConf: ""
YAML
    start kubelet kubelet --config kubelet.yaml --kubeconfig config --node-ip $NODE
    start proxy kube-proxy --kubeconfig config --proxy-mode nftables --cluster-cidr $PODS --oom-score-adj 0 \
        --conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
}

# Answers are valid for 5 s instead of kubeadm's 30, so that the test waits less for new pods.
start_dns()
{
    cat >Corefile <<CONF
cluster.local {
    bind $NODE
    kubernetes cluster.local {
        kubeconfig /k/config test
        ttl 5
    }
}
. {
    bind $NODE
    template ANY ANY {
        rcode NXDOMAIN
    }
}
CONF
    start dns coredns -conf Corefile
}

start_network
start_api_server
start_containerd
retry kubectl get --raw /readyz
start manager kube-controller-manager --kubeconfig config --leader-elect=false --secure-port 0 \
    --service-account-private-key-file api.key --root-ca-file api.pem
start scheduler kube-scheduler --kubeconfig config --leader-elect=false --secure-port 0
start_kubelet
start_dns
retry kubectl wait --for=condition=Ready node/node1 --timeout=10s
