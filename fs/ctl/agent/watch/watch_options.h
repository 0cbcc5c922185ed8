/* SPDX-License-Identifier: Apache-2.0
 *
 * The options of `quorumctl watch`, from the command line and from a watch file.
 */
#pragma once

#include "common/host/ini.h"
#include "fs/ctl/agent/install/incoming.h"
#include "fs/ctl/core/ctl.h"

/* A text that was not given is NULL. */
struct watch_options {
    const char *path;
    const char *watch_file; /* --file */
    uint64_t since_zxid;
    bool is_recursive;
    bool once;
    /* --exec, --install or --service; otherwise the watch prints, and the rest is unused */
    bool reloads;
    const char *exec;
    const char *check;
    const char *health;
    const char *service;
    const char *name;    /* --name */
    const char *state;   /* with `install`, NULL only in a dry run */
    const char *install; /* absolute, without a slash at the end */
    uint64_t debounce_ms;
    uint64_t splay_ms;
    uint64_t timeout_ms; /* --command-timeout; 0: none */
    uint64_t retry_ms;   /* 0: none */
    uint64_t health_interval_ms;
    struct host_rules rules;
    bool copies; /* the commands get a copy of a directory */
    bool
        may_roll_back; /* --no-copy: the command might be the rollback service (rollback_service.h) */
    bool has_retry;    /* --retry was given */
    bool restarts;     /* --restart */
    bool goes_back;    /* --back */
    bool is_dry_run;
    bool is_daemon; /* the watch has a file or names a state, as under its unit */
    char host[HOST_NAME_BYTES_MAX + 1];

    /* The texts, also those of struct ctl, point into these. */
    struct ini file;
    char place[PATH_MAX];
    char template_dir[PATH_MAX];
    char default_state[PATH_MAX];
};

extern const struct option_row watch_option_rows[];

/* Reads the options. Enters those of the watch file into `ctl`, unless the command line has them. On failure, prints an
 * error and returns false. Call watch_options_done in any case. */
bool watch_options_take(struct ctl *ctl, struct watch_options *out);

void watch_options_done(struct watch_options *options);
