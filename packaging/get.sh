#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
#   get.sh PROGRAM [PACKAGE]       makes sure that the program exists; its package has the same name by default
#   get.sh --if-offered PACKAGE    installs the package if this system offers it
#
# Installs a small tool on any Linux, with apt, dnf, yum, zypper or apk.
set -eu
PATH=$PATH:/usr/sbin:/sbin

has() { command -v "$1" >/dev/null; }

install()
{
    if has apt-get; then
        set -- env DEBIAN_FRONTEND=noninteractive apt-get install -y --no-remove -o DPkg::Lock::Timeout=600 "$1"
        "$@" || { apt-get update && "$@"; } # The package lists may be missing or old.
    elif has dnf; then
        dnf install -y "$1"
    elif has yum; then
        yum install -y "$1"
    elif has zypper; then
        zypper --non-interactive install "$1"
    else
        has apk && apk add "$1"
    fi
}

if [ "$1" = --if-offered ]; then
    install "$2" >/dev/null 2>&1 || true
elif ! has "$1"; then
    said=$(install "${2:-$1}" 2>&1) || true
    if ! has "$1"; then
        [ -z "$said" ] || printf '%s\n' "$said" | tail -n 3 >&2
        echo "get.sh: the program $1 is missing. Install the package ${2:-$1} (RHEL has some only in EPEL), and try again" >&2
        exit 1
    fi
fi
