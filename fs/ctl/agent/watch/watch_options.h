/* SPDX-License-Identifier: Apache-2.0
 *
 * The options of `quorumctl watch`, from the command line and from a watch file.
 */
#pragma once

#include "common/host/ini.h"
#include "fs/ctl/agent/install/incoming.h"
#include "fs/ctl/core/ctl.h"

/* The ids of the options that have no short form. */
enum {
    WATCH_BACK = 1,
    WATCH_SPLAY,
    WATCH_NAME,
    WATCH_NO_COPY,
    WATCH_COMMAND_TIMEOUT,
    WATCH_RETRY,
    WATCH_FILE,
    WATCH_INSTALL,
    WATCH_DELETE,
    WATCH_SERVICE,
    WATCH_RESTART,
    WATCH_HEALTH,
    WATCH_HEALTH_INTERVAL,
    WATCH_PERMISSIONS,
    WATCH_OWNER,
    WATCH_EXCLUDE,
    WATCH_VALUES,
    WATCH_DRY_RUN,
    WATCH_STATE,
};

/* A text that was not given is NULL. */
struct watch_options {
    const char *path;
    uint64_t since_zxid;
    /* --exec, --install or --service; otherwise the watch prints, and the rest is unused */
    bool reloads;
    const char *exec;
    const char *check;
    const char *health;
    const char *service;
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
    bool is_daemon;    /* the watch has a file or names a state, as under its unit */
    char host[HOST_NAME_BYTES_MAX + 1];

    /* The texts, also those of struct ctl, point into these. */
    struct ini file;
    char place[PATH_MAX];
    char template_dir[PATH_MAX];
    char default_state[PATH_MAX];
};

/* Reads the options. Enters those of the watch file into `ctl`, unless the command line has them. On failure, prints an
 * error and returns false. Call watch_options_done in any case. */
bool watch_options_take(struct ctl *ctl, struct watch_options *out);

void watch_options_done(struct watch_options *options);
