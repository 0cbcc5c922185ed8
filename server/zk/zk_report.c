/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends the long answers to four-letter words, one page per turn. A zk_report_kind supplies the lines.
 */
#include <stdlib.h>

#include "server/zk/zk_internal.h"

#define PAGE_STEPS 1000u        /* most connections or watches in a turn */
#define PAGE_BYTES (128u * KIB) /* approximate limit of bytes in a turn */

static void report_free(struct replica *replica, struct zk_report *report)
{
    TAILQ_REMOVE(&replica->zk->reports, report, link);
    zk_place_leave(&report->place);
    zk_dump_free(report->dump);
    free(report);
}

/* Sends the next page. Frees the report after the last. */
static void send_page(struct replica *replica, struct zk_report *report)
{
    struct client *client = report->client;
    struct buffer out = {.max = 0};
    bool is_end = false;
    enum err err = ERR_OK;

    report->left = PAGE_STEPS;
    while (report->left > 0 && out.len < PAGE_BYTES && !is_end && err == ERR_OK) {
        report->left--;
        err = report->kind->put(replica, report, &out, &is_end);
    }
    if (err == ERR_OK && is_end && report->kind->put_end != NULL) {
        err = report->kind->put_end(replica, &out);
    }
    if (out.len != 0) {
        client_send_bytes(replica, client, out.data, out.len);
    }
    buffer_done(&out);
    if (is_end || err != ERR_OK) {
        report_free(replica, report);
        zk_word_answered(replica, client);
    }
}

enum err zk_report_begin(struct replica *replica, struct client *client,
                         const struct zk_report_kind *kind)
{
    struct zk_report *report = calloc(1, sizeof *report);

    if (report == NULL) {
        return ERR_MEMORY;
    }
    report->client = client;
    report->kind = kind;
    report->next = LIST_FIRST(&replica->zk->clients);
    zk_place_enter(replica->zk->watches, &report->place);
    TAILQ_INSERT_TAIL(&replica->zk->reports, report, link);
    send_page(replica, report);
    return ERR_OK;
}

void zk_reports_closed(struct replica *replica, const struct zk_client *zk)
{
    struct zk_report *report = TAILQ_FIRST(&replica->zk->reports);

    while (report != NULL) {
        struct zk_report *next = TAILQ_NEXT(report, link);
        report->next = report->next == zk ? LIST_NEXT(zk, link) : report->next;
        if (report->client == zk->client) {
            report_free(replica, report);
        }
        report = next;
    }
}

/* Picks the least recently served report whose client can take more. NULL: none. */
static struct zk_report *pick(struct replica *replica)
{
    const struct replica_env *env = &replica->env;
    struct zk_report *report = NULL;

    TAILQ_FOREACH(report, &replica->zk->reports, link)
    {
        if (!zk_of(report->client)->is_leaving &&
            env->client_has_room(env->context, report->client->conn, /* for_large */ false)) {
            return report;
        }
    }
    return NULL;
}

bool zk_reports_turn(struct replica *replica)
{
    struct zk_report *report = pick(replica);

    if (report == NULL) {
        return false;
    }
    TAILQ_REMOVE(&replica->zk->reports, report, link);
    TAILQ_INSERT_TAIL(&replica->zk->reports, report, link);
    send_page(replica, report);
    return !TAILQ_EMPTY(&replica->zk->reports);
}
