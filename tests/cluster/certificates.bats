#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# A certificate that expires is named in time: by --check, the log, the health, the metrics and quorumctl ca.

load ../lib/cluster

# issue NAME DAYS [ISSUER]: makes $T/NAME.pem, which expires in so many days. Keeps an existing $T/NAME.key.
issue()
{
    local signer=(-signkey "$T/$1.key")
    [ $# -eq 2 ] || signer=(-CA "$T/$3.pem" -CAkey "$T/$3.key")
    [ -e "$T/$1.key" ] || openssl ecparam -name prime256v1 -genkey -out "$T/$1.key"
    openssl req -new -key "$T/$1.key" -subj "/CN=$1" | openssl x509 -req "${signer[@]}" -days "$2" \
        -extfile <(echo subjectKeyIdentifier=hash) -out "$T/$1.pem"
}

use_certificates()
{
    issue ca 900
    issue own "$2" ca
    sed -i "1i tls_cert = $T/own.pem\ntls_key = $T/own.key\ntls_ca = $T/ca.pem" "$T/$1/conf"
}

check() { quorumd --check --config "$T/1/conf" 2>&1; }

@test "--check names each certificate that expires within 30 days: the own one, its chain and the authorities" {
    write_configs 1
    use_certificates 1 31
    [ "$(check)" = "configuration is good" ]
    issue own 29 ca
    prints '*own.pem*CN=own*expires on*configuration is usable, but a certificate in tls_cert expires on 2*' check
    issue own 100 ca
    issue middle -1 ca
    issue other 5
    cat "$T/middle.pem" >>"$T/own.pem"
    cat "$T/other.pem" >>"$T/ca.pem"
    prints '*own.pem*CN=middle*expired on*ca.pem*CN=other*expires on*tls_cert expired on*' check
    issue own 100 ca
    prints '*a certificate in tls_ca expires on*' check
    issue other 500 # A renewal with the same key replaces the old certificate.
    cat "$T/other.pem" >>"$T/ca.pem"
    [ "$(check)" = "configuration is good" ]
}

metric_is() { curl -s "http://${HTTP[1]}/metrics" | grep -qxF "quorumfs_member_$1"; }

@test "all replicas report a member's expired certificate, until a reload has renewed it" {
    local expiry
    give_http_ports 2
    write_configs 2
    use_certificates 2 -1
    start_replicas
    wait_for 20 metric_is 'risk{member="2",reason="certificate"} 1'
    prints '*at risk*a certificate in tls_cert of member 2 expired on*' ctl 1 status
    grep 'level=warn.*own.pem.*expired on' "$T/2/log"
    issue own 100 ca
    kill -HUP "${PIDS[2]}"
    wait_for 20 metric_is 'risk{member="2",reason="certificate"} 0'
    expiry=$(date -d "$(openssl x509 -in "$T/own.pem" -noout -enddate | cut -d = -f 2)" +%s)
    wait_for 20 metric_is "certificate_expiry_seconds{member=\"2\"} $expiry"
}

@test "quorumctl ca warns of an authority that expires soon, and refuses one that has expired" {
    issue ca 5
    run -0 quorumctl ca client soon -d "$T"
    matches "$output" '*ca.pem: the authority expires on*'
    issue ca -1
    fails 1 '*ca.pem: the authority expired on*' quorumctl ca client late -d "$T"
    [ ! -e "$T/late.pem" ]
}
