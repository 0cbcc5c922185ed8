/* SPDX-License-Identifier: Apache-2.0
 *
 * The list of commands. Each command defines its struct at the end of its own file.
 */
#include "fs/ctl/commands.h"

#include <string.h>

extern const struct command command_acl;
extern const struct command command_ca;
extern const struct command command_create;
extern const struct command command_deploy;
extern const struct command command_diff;
extern const struct command command_du;
extern const struct command command_elect;
extern const struct command command_export;
extern const struct command command_get;
extern const struct command command_help;
extern const struct command command_history;
extern const struct command command_import;
extern const struct command command_join;
extern const struct command command_key;
extern const struct command command_hosts;
extern const struct command command_lock;
extern const struct command command_locks;
extern const struct command command_log;
extern const struct command command_ls;
extern const struct command command_members;
extern const struct command command_mv;
extern const struct command command_once;
extern const struct command command_put;
extern const struct command command_quota;
extern const struct command command_restore;
extern const struct command command_rm;
extern const struct command command_rollout;
extern const struct command command_run;
extern const struct command command_session;
extern const struct command command_set;
extern const struct command command_setup;
extern const struct command command_slow;
extern const struct command command_snapshot;
extern const struct command command_verify;
extern const struct command command_stat;
extern const struct command command_status;
extern const struct command command_sync;
extern const struct command command_top;
extern const struct command command_watch;

/* clang-format off */
const struct command *const ctl_commands[] = {
    &command_ls, &command_stat, &command_get, &command_set, &command_create, &command_put,
    &command_rm, &command_mv, &command_du, &command_sync, &command_quota, &command_acl,

    &command_watch, &command_deploy, &command_rollout, &command_lock, &command_locks, &command_run,
    &command_elect, &command_once,

    &command_history, &command_log, &command_diff, &command_restore, &command_snapshot, &command_verify,

    &command_status, &command_members, &command_hosts, &command_session, &command_top, &command_slow,

    &command_setup, &command_join, &command_key, &command_ca, &command_import, &command_export, &command_help,
};
/* clang-format on */
const size_t ctl_command_count = sizeof ctl_commands / sizeof ctl_commands[0];

static const struct {
    const struct command *first;
    const char *title;
} groups[] = {
    {&command_ls, "Nodes"},
    {&command_watch, "Programs and locks"},
    {&command_history, "Version history and backups"},
    {&command_status, "The ensemble"},
    {&command_setup, "Setting up"},
};

const struct command *commands_find(const char *name)
{
    for (size_t i = 0; i < ctl_command_count; i++) {
        if (strcmp(ctl_commands[i]->name, name) == 0) {
            return ctl_commands[i];
        }
    }
    return NULL;
}

const char *commands_group_begun_by(const struct command *command)
{
    for (size_t i = 0; i < sizeof groups / sizeof groups[0]; i++) {
        if (groups[i].first == command) {
            return groups[i].title;
        }
    }
    return NULL;
}
