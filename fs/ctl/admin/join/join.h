/* SPDX-License-Identifier: Apache-2.0
 *
 * The steps of `quorumctl join`. On failure, each function prints an error and returns false.
 */
#pragma once

#include "common/host/key_file.h"
#include "fs/client/servers.h"
#include "fs/ctl/core/ctl.h"

#define JOIN_DIR "/etc/quorumfs"
#define JOIN_KEY JOIN_DIR "/host.key"

struct key_limits {
    char root[SHORT_PATH_BYTES_MAX + 1];
    bool read_only;
    bool no_root;
};

struct join {
    struct ctl *ctl;
    const char *name; /* the value of --name, or NULL */
    bool has_replica;
    bool replaces;             /* --replace */
    struct servers named;      /* as the user gave them */
    char servers[PATH_MAX];    /* the list for the files */
    char mountpoint[PATH_MAX]; /* without links; empty: no mount is wanted */
    char mount_file[PATH_MAX];
    bool is_key_new; /* this run has saved or made the key */
    /* join_try_key sets these. */
    struct key_limits limits;
    struct key_fingerprint fingerprint;
};

/* ---- join_files.c ---- */

/* Like message_fail, but escapes the message, so pass arguments as they are. */
bool join_fail(enum err err, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Fails if host.conf or the mount file exists with other settings. Further mount options do not count. */
bool join_check_files(const struct join *join);

/* Writes those of the two that are missing. */
bool join_write_files(const struct join *join);

/* ---- join_replace.c ---- */

/* Puts the servers into host.conf and into each mount file with this host's key, and restarts what uses those. */
bool join_replace(const struct join *join);

/* ---- join_key.c ---- */

/* Saves the key of --key, if there is one. Asks no replica. */
bool join_save_key(struct join *join);

/* Makes the key if this host has a replica, but no key. */
bool join_ensure_key(struct join *join);

/* Asks each server whether it accepts the key, and prints the limits of the key. */
bool join_try_key(struct join *join);

/* ---- join_mount.c ---- */

/* Fails if files or another mount are in the way. */
bool join_check_mountpoint(const struct join *join);

/* Starts the mount unless it runs, and waits until it answers. */
bool join_mount(const struct join *join);

/* Restarts the mount if it is wanted, unless it runs with the servers and the key already. */
bool join_restart_mount(const struct join *join);

/* Says what the running mount shows. */
void join_print_mount(const struct join *join);

/* ---- join_running.c ---- */

/* Fails if a mount of this host runs with an earlier content of the key file, and names what to restart. */
bool join_check_running(const struct join *join);
