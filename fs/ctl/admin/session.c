/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl session: lists the sessions of the ensemble, or ends one.
 */
#include "fs/ctl/admin/session.h"

#include <stdlib.h>
#include <string.h>

#include "common/host/parse.h"

enum err session_page(struct ctl *ctl, uint64_t after, struct answers *pages, Wire__Answer **out)
{
    TRY(answers_fetch(pages, ctl, REQUEST_SESSIONS(after), out));
    const Wire__Answer *page = *out;

    if (!page->end &&
        (page->n_sessions == 0 || page->sessions[page->n_sessions - 1]->id <= after)) {
        return ERR_MALFORMED;
    }
    return ERR_OK;
}

void session_print_client(const Wire__Session *session)
{
    if (session->host.len == 0 && session->program.len == 0) {
        (void)puts("-");
    } else if (session->is_here) {
        (void)printf("%s %s %s\n", ESCAPED(session->host), ESCAPED(session->program),
                     ESCAPED(session->address));
    } else {
        (void)printf("%s %s%s\n", ESCAPED(session->host), ESCAPED(session->program),
                     session->is_lapsed ? " (lapsed)" : "");
    }
}

static void print_session(const Wire__Session *session)
{
    (void)printf("%-20" PRIu64 " %8u %10" PRIu64 " %6" PRIu64 "  ", session->id,
                 session->timeout_ms, session->ephemerals, session->locks);
    session_print_client(session);
}

json_t *session_json(const Wire__Session *session)
{
    return OBJECT(FIELD("id", session->id), FIELD("epoch", session->epoch),
                  FIELD("timeout_ms", session->timeout_ms),
                  FIELD("ephemerals", session->ephemerals), FIELD("locks", session->locks),
                  FIELD("host", session->host), FIELD("program", session->program),
                  FLAG("is_here", session->is_here),
                  FIELD_IF(session->is_lapsed, "lapsed", json_true()),
                  FIELD_IF(session->is_here, "address", session->address),
                  FIELD_IF(session->key.len != 0, "key", session->key));
}

static enum ctl_exit list_sessions(struct ctl *ctl)
{
    json_t *all = ctl->json ? json_array() : NULL;
    uint64_t after = 0;
    bool end = false;

    if (!ctl->json) {
        (void)printf("%-20s %8s %10s %6s  %s\n", "SESSION", "TIMEOUT", "EPHEMERALS", "LOCKS",
                     "CLIENT");
    }
    while (!end) {
        Wire__Answer *page = NULL;
        enum err err = session_page(ctl, after, &ctl->answers, &page);
        if (err != ERR_OK) {
            json_decref(all);
            return ctl_fail(ctl, NULL, err);
        }
        for (size_t i = 0; i < page->n_sessions; i++) {
            after = page->sessions[i]->id;
            if (ctl->json) {
                (void)json_array_append_new(all, session_json(page->sessions[i]));
            } else {
                print_session(page->sessions[i]);
            }
        }
        end = page->end;
    }
    if (ctl->json) {
        ctl_json_print(all);
    }
    return CTL_OK;
}

/* Parses a session id. The id is decimal, as in quorumctl's output, or hexadecimal with 0x, as in ZooKeeper's tools. */
static bool parse_id(const char *text, uint64_t *out)
{
    if (strncmp(text, "0x", 2) != 0) {
        return parse_u64(text, 1, UINT64_MAX, out) == ERR_OK;
    }
    size_t digits = strspn(text + 2, "0123456789abcdefABCDEF");
    *out = strtoull(text + 2, NULL, 16);
    return text[2 + digits] == '\0' && digits <= 16 && *out != 0;
}

static enum ctl_exit run(struct ctl *ctl)
{
    bool kills = strcmp(ctl->argv[0], "kill") == 0;
    uint64_t id = 0;

    if (!kills && strcmp(ctl->argv[0], "ls") != 0) {
        return ctl_usage(ctl, "expected ls or kill, not '%s'", ctl->argv[0]);
    }
    if (ctl->argc != (kills ? 2 : 1)) {
        return ctl_usage(ctl, kills ? "kill needs a session id" : "too many arguments");
    }
    if (kills && !parse_id(ctl->argv[1], &id)) {
        return ctl_usage(ctl, "'%s' is not a session id", ctl->argv[1]);
    }
    if (!ctl_connect(ctl, /* session */ false)) {
        return CTL_FAILED;
    }
    return kills ? ctl_end(ctl, ctl->argv[1], ctl_ask(ctl, REQUEST_SESSION_KILL(id), NULL))
                 : list_sessions(ctl);
}

const struct command command_session = {
    .name = "session",
    .arguments = "ls | kill ID",
    .summary = "show the sessions of the ensemble, or end one",
    .help = "  ls                     print a line for each session: id, timeout in\n"
            "                         milliseconds, number of ephemeral nodes, number of\n"
            "                         locks that it holds or waits for, host and program of\n"
            "                         its client, and the address if the client is connected\n"
            "                         to the replica that answers\n"
            "  kill ID                end a session as if it had expired, with its ephemeral\n"
            "                         nodes and locks. Needs root on the host of a replica,\n"
            "                         or a key with --admin. ID is decimal, or hexadecimal\n"
            "                         after 0x\n",
    .arguments_min = 1,
    .arguments_max = 2,
    .run = run,
};
