# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# A Samba server on loopback that ends with the test. Needs ensemble.bash.

# smb COMMANDS: runs them in smbclient.
smb()
{
    timeout 20 smbclient -N -p "$SAMBA_PORT" //127.0.0.1/q -c "$1"
}

# start_samba DIRECTORY [SETTINGS]: shares the directory as [q]. SETTINGS holds more lines for that section. If SETTINGS
# begins with "[q]", it replaces the whole section.
start_samba()
{
    read -r SAMBA_PORT <<<"$(free_ports 1)"
    mkdir "$T/samba"
    {
        printf '[global]\ninterfaces = 127.0.0.1\nbind interfaces only = yes\nsmb ports = %d\n' "$SAMBA_PORT"
        printf 'disable netbios = yes\nmap to guest = Bad User\nload printers = no\ndisable spoolss = yes\n'
        printf '%s directory = %s\n' lock "$T/samba" state "$T/samba" cache "$T/samba" pid "$T/samba"
        printf 'private dir = %s\nncalrpc dir = %s/rpc\nlog file = %s/log\n' "$T/samba" "$T/samba" "$T/samba"
        printf 'guest ok = yes\nforce user = root\n'
        [[ ${2:-} == '[q]'* ]] || printf '[q]\npath = %s\nread only = no\n' "$1"
        echo "${2:-}"
    } >"$T/samba/conf"
    in_background smbd -F -s "$T/samba/conf"
    wait_for 20 smb ls
}
