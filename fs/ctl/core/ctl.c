/* SPDX-License-Identifier: Apache-2.0
 *
 * The error messages of commands, and the values of the options that all of them have.
 */
#include "fs/ctl/core/ctl.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/logging.h"
#include "fs/client/servers.h"

#define TIMEOUT_MS_MIN 100u
#define TIMEOUT_MS_MAX 86400000u

/* ---- messages ---- */

enum ctl_exit ctl_usage(const struct ctl *ctl, const char *format, ...)
{
    const char *name = ctl->command != NULL ? ctl->command->name : "";
    const char *blank = ctl->command != NULL ? " " : "";
    va_list arguments;

    va_start(arguments, format);
    AUTO_FREE char *text = xvprintf(format, arguments);
    va_end(arguments);
    const char *problem = ctl_quote(text);
    if (ctl->options_file == NULL) {
        (void)message_fail(NULL, ERR_INVALID, "%s", problem);
    } else if (*ctl->options_line == 0) {
        (void)message_fail(NULL, ERR_INVALID, "%s: %s", ctl_quote(ctl->options_file), problem);
    } else {
        (void)message_fail(NULL, ERR_INVALID, "%s:%d: %s", ctl_quote(ctl->options_file),
                           *ctl->options_line, problem);
    }
    (void)fprintf(stderr, "Try 'quorumctl%s%s --help'\n", blank, name);
    return CTL_USAGE;
}

enum ctl_exit ctl_fail_with(const struct ctl *ctl, const char *path, enum err err, const char *text,
                            json_t *object)
{
    message_keep_failure(path, err, text, object);
    message_print(LOG_LEVEL_ERROR, path, "%s (%s)", text, err_name(err));
    return ctl_failed(ctl);
}

void ctl_explain(const struct ctl *ctl, const char *path, enum err err, struct buffer *out)
{
    struct client_status status = {.server = "?"};
    AUTO(buffer_done) struct buffer reasons = {0};
    const char *text = err_text(err);

    if (ctl->client != NULL) {
        client_status(ctl->client, &status);
    }
    /* A replica that refuses the session is connected for a moment at each try. */
    bool is_unserved =
        status.server[0] == '\0' || (status.state != CLIENT_READY && status.leader != 0);
    if (is_unserved && (err == ERR_TIMEOUT || err == ERR_NO_LEADER)) {
        buffer_printf(&reasons, "%s%s: ",
                      status.is_key_refused ? "the key was refused" : "no replica answers",
                      err == ERR_NO_LEADER ? " and nothing was changed" : "");
        client_explain(ctl->client, &reasons);
        text = (const char *)reasons.data;
    } else if (err != ERR_OK && err == ctl->link_err) {
        text = (const char *)ctl->link_problem.data;
    } else if (err == ERR_NOT_ADMIN && ctl->servers_found.len != 0 && !ctl->key_given) {
        text = "the mount's key or connection is not an administrator's; use a key with --admin, "
               "or run this as root on the host of a replica, without --mount and with a path in "
               "the tree";
    } else if (err == ERR_ACCESS && ctl->is_keyless) {
        text = "permission denied: without sudo you see only what the mount shows you";
    } else if (err == ERR_BAD_NAME && path != NULL && path[0] != '/') {
        text = "invalid path: it must begin with / or be inside a mount";
    }
    buffer_printf(out, "%s", text);
}

enum ctl_exit ctl_fail(const struct ctl *ctl, const char *path, enum err err)
{
    AUTO(buffer_done) struct buffer text = {0};

    ctl_explain(ctl, path, err, &text);
    return ctl_fail_with(ctl, path, err, (const char *)text.data, NULL);
}

enum ctl_exit ctl_fail_because(const struct ctl *ctl, const char *path, enum err err,
                               const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    AUTO_FREE char *text = xvprintf(format, arguments);
    va_end(arguments);
    return ctl_fail_with(ctl, path, err, text, NULL);
}

enum ctl_exit ctl_failed(const struct ctl *ctl)
{
    return ctl->command->failed != CTL_OK ? ctl->command->failed : CTL_FAILED;
}

enum ctl_exit ctl_end(const struct ctl *ctl, const char *path, enum err err)
{
    return err == ERR_OK ? CTL_OK : ctl_fail(ctl, path, err);
}

/* ---- options ---- */

bool ctl_take_servers(struct ctl *ctl, const char *text)
{
    AUTO(servers_done) struct servers servers = {0};
    AUTO(buffer_done) struct buffer error = {0};

    ctl->servers = text;
    ctl->is_ensemble_chosen = true;
    return servers_parse(text, &servers, &error) == ERR_OK ||
           BAD_USAGE(ctl, "%s", (const char *)error.data);
}

bool ctl_take_timeout(struct ctl *ctl, const char *text)
{
    static const struct option_row limits = {
        .min = TIMEOUT_MS_MIN, .max = TIMEOUT_MS_MAX, .unit_ms = SECOND_MS};
    uint64_t timeout_ms = ctl->timeout_ms;

    ctl->timeout_given = option_take_duration(ctl, (struct option_use){&limits, text}, &timeout_ms);
    ctl->timeout_ms = (uint32_t)timeout_ms;
    return ctl->timeout_given;
}

/* ---- the environment ---- */

void ctl_set_variable(const char *name, const char *value)
{
    if (value == NULL) {
        (void)unsetenv(name);
    } else if (setenv(name, value, /* overwrite */ 1) != 0) {
        memory_exhausted();
    }
}
