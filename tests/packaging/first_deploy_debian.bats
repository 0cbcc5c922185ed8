#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Follows docs/using/first-deploy.md with the Debian packages, on hosts that have only IPv6. FAMILY=4 gives them IPv4.
#
# bats file_tags=large

load ../lib/route

: "${FAMILY:=6}"

setup_file()
{
    [ -z "${QUORUMFS_SAN:-}" ] || skip "packages hold no sanitizers"
    needs_machine
    ensemble_setup
    export T
    build_packages
    start_hosts build/deb "$DEBS"/quorumfs*_*.deb
}

@test "with the packages and only IPv6, the page leads to a locked job and a deploy, which survive a reboot" {
    prints '' at 1 ip "-$((FAMILY == 6 ? 4 : 6))" -oneline address show scope global
    guide 1 install-packages
    start_the_replicas
    walk 678 s,/usr/local/share,/usr/share, # These steps need no mount.
    wait_for 20 answers hello
    walk 345
    shut_down 1 2 3 4
    boot_all
    wait_for_site
    all_works rebooted
    job_runs
}
