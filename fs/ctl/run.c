/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl run: runs a program and registers it with ephemeral nodes while it runs.
 */
#include <string.h>

#include "common/check.h"
#include "common/limits.h"
#include "fs/ctl/register.h"

enum {
    SESSION_TIMEOUT = 1, /* an option without a letter */
};

#define WAIT_MS_MAX 1000u /* extra time for the ensemble to expire a session */

struct running {
    struct keeper keeper; /* must be first: register_and_run and turn cast it back */
    struct registration list[CTL_LIST_MAX];
    size_t count;
    uint64_t losses; /* keeper.losses at the last full registration */
};

/* ERR_CANCELED, ERR_SESSION_EXPIRED: some nodes may have been created. *out_failed: the node that
 * failed. */
static enum err register_all(struct running *running, const struct registration **out_failed)
{
    struct keeper *keeper = &running->keeper;
    uint64_t losses = keeper->losses;

    for (size_t i = 0; i < running->count; i++) {
        *out_failed = &running->list[i];
        enum err err = register_make(keeper, &running->list[i]);
        if (err != ERR_OK) {
            return err;
        }
    }
    if (keeper->losses != losses) {
        return ERR_SESSION_EXPIRED;
    }
    running->losses = losses;
    return ERR_OK;
}

/* Recreates the nodes in the new session after a session was lost. */
static void turn(struct keeper *keeper)
{
    struct running *running = (struct running *)keeper;
    const struct registration *failed = NULL;

    if (keeper->losses == running->losses || !keeper->attached) {
        return;
    }
    keeper->attached = false;
    enum err err = register_all(running, &failed);
    if (err == ERR_OK) {
        (void)fprintf(stderr, "quorumctl: run: the session was lost; registered again\n");
    } else if (err != ERR_CANCELED && err != ERR_SESSION_EXPIRED) {
        running->losses = keeper->losses; /* Do not retry: this needs an operator. */
        (void)ctl_fail(keeper->ctl, (const char *)failed->path.data, err);
    }
}

static enum ctl_exit not_registered(struct running *running, const struct registration *failed,
                                    enum err err)
{
    struct keeper *keeper = &running->keeper;
    enum ctl_exit stops = keeper_stop_code(keeper);

    if (stops == CTL_NOT_ACQUIRED) {
        stops = CTL_OK;
        err = ERR_EXISTS; /* Another session still owns the node. */
    }
    return stops != CTL_OK ? stops : ctl_fail(keeper->ctl, (const char *)failed->path.data, err);
}

static enum ctl_exit register_and_run(struct keeper *keeper)
{
    struct running *running = (struct running *)keeper;
    const struct registration *failed = NULL;
    enum err err = ERR_SESSION_EXPIRED;

    while (err == ERR_SESSION_EXPIRED) {
        err = register_all(running, &failed);
    }
    if (err != ERR_OK) {
        return not_registered(running, failed, err);
    }
    keeper_end_wait(keeper);
    enum ctl_exit code = keeper_stop_code(keeper);
    if (code == CTL_OK) {
        keeper->ctl->timeout_ms = 0; /* There is no time limit for registering again. */
        code = keeper_run(keeper);
    }
    keeper_begin_cleanup(keeper);
    for (size_t i = 0; i < running->count; i++) {
        register_remove(keeper, &running->list[i]);
    }
    return code;
}

/* Parses PATH or PATH=DATA, split at the first =. */
static enum err take_registration(struct ctl *ctl, const char *text, struct registration *out)
{
    const char *equals = strchr(text, '=');
    struct buffer path = {0};
    size_t len = equals != NULL ? (size_t)(equals - text) : strlen(text);
    enum err err = buffer_printf(&path, "%.*s", (int)len, text);

    if (err == ERR_OK) {
        CHECK(path.data != NULL);
        err = ctl_path(ctl, (const char *)path.data, &out->path);
    }
    if (err == ERR_OK && equals != NULL) {
        out->data.max = FILE_BYTES_MAX;
        err = buffer_append(&out->data, equals + 1, strlen(equals + 1));
    }
    buffer_done(&path);
    return err;
}

static enum ctl_exit take_all(struct ctl *ctl, struct running *running)
{
    for (size_t i = 0; i < ctl->list_count; i++) {
        enum err err = take_registration(ctl, ctl->list[i], &running->list[i]);
        if (err != ERR_OK) {
            return ctl_fail(ctl, ctl->list[i], err);
        }
        /* The node of a host that has died stays until its session times out. */
        running->list[i].wait_ms_max = running->keeper.session_ms + WAIT_MS_MAX;
        running->count++;
    }
    return CTL_OK;
}

static enum ctl_exit run(struct ctl *ctl, int argc, char **argv)
{
    struct running running = {
        .keeper = {.ctl = ctl, .program = argv, .work = register_and_run, .turn = turn}};
    enum ctl_exit code = keeper_take_options(&running.keeper, ctl, SESSION_TIMEOUT);

    if (code == CTL_OK && ctl->list_count == 0) {
        code = ctl_usage(ctl, "missing --register PATH[=DATA]");
    } else if (code == CTL_OK && (!ctl->dashes || argc < 1)) {
        code = ctl_usage(ctl, "missing program after --");
    }
    if (code != CTL_OK) {
        return code;
    }
    code = take_all(ctl, &running);
    if (code == CTL_OK) {
        running.keeper.path = (const char *)running.list[0].path.data;
        code = launcher_run(ctl, keeper_main, &running.keeper, /* again */ false);
    }
    for (size_t i = 0; i < CTL_LIST_MAX; i++) {
        register_done(&running.list[i]);
    }
    return code;
}

const struct command command_run = {
    .name = "run",
    .arguments = "-- PROGRAM [ARGUMENT]...",
    .summary = "run a program as a registered service",
    .help = "Create ephemeral nodes, then run a program; the nodes are removed as soon as it\n"
            "ends. If the session is lost, they are created again in a new one, and the\n"
            "program continues.\n"
            "\n"
            "  -r, --register PATH[=DATA]\n"
            "                         create this node with this data; can be repeated. The\n"
            "                         directory must exist. If another session has the node,\n"
            "                         wait for up to one session timeout\n"
            "      --session-timeout S\n"
            "                         how long the nodes of a disconnected host stay\n"
            "                         (default 10)\n"
            "\n"
            "If quorumctl is killed, the program is killed too. Exit status: that of the\n"
            "program (128+N: signal N), 125 quorumctl failed, 126 the program cannot be run,\n"
            "127 there is no such program.\n",
    .options = {{'r', "register", true}, {SESSION_TIMEOUT, "session-timeout", true}},
    .many = 'r',
    .arguments_max = CTL_ARGUMENTS_MAX,
    .failed = CTL_BROKEN,
    .run = run,
};
