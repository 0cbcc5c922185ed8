/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of commands that are admitted but not yet applied.
 *
 * Invariants:
 *   1. The hash table keeps the order of admission (uthash iterates in order of insertion).
 *   2. All proposals before unsent_from have been offered (NULL: all), so a turn visits only the new ones.
 *   3. Each proposal is in its client's list, so a disconnect does not scan the proposals of other clients. A client
 *      without proposals has no list.
 */
#include "server/clients/proposal.h"

#include <stdlib.h>
#include <sys/queue.h>

#include "common/check.h"
#include "common/table.h"

struct proposal_row {
    struct proposal proposal;
    struct owner *owner;
    LIST_ENTRY(proposal_row) in_owner;
    UT_hash_handle hh;
};

/* A client that has proposals. */
struct owner {
    const struct client *client;
    LIST_HEAD(, proposal_row) rows;
    UT_hash_handle hh;
};

struct proposals {
    struct proposal_row *rows;
    struct owner *owners;
    struct proposal_row *unsent_from;
    size_t bytes;
    uint64_t looked_ms; /* time of the last scan for overdue proposals */
    uint64_t last_offer;
};

struct proposals *proposals_new(void)
{
    return calloc(1, sizeof(struct proposals));
}

/* ---- owners ---- */

static struct owner *owner_find(struct proposals *proposals, const struct client *client)
{
    struct owner *owner = NULL;
    HASH_FIND(hh, proposals->owners, &client, sizeof client, owner);
    return owner;
}

/* Finds or creates the owner of the client. NULL: no memory. */
static struct owner *owner_get(struct proposals *proposals, const struct client *client)
{
    struct owner *owner = owner_find(proposals, client);
    if (owner != NULL) {
        return owner;
    }
    owner = calloc(1, sizeof *owner);
    if (owner == NULL) {
        return NULL;
    }
    owner->client = client;
    LIST_INIT(&owner->rows);
    HASH_ADD(hh, proposals->owners, client, sizeof owner->client, owner);
    if (owner->hh.tbl == NULL) {
        free(owner);
        return NULL;
    }
    return owner;
}

static void owner_leave(struct proposals *proposals, struct proposal_row *row)
{
    struct owner *owner = row->owner;
    CHECK(owner != NULL && proposals->owners != NULL);
    LIST_REMOVE(row, in_owner);
    row->owner = NULL;
    if (LIST_EMPTY(&owner->rows)) {
        HASH_DEL(proposals->owners, owner);
        free(owner);
    }
}

static void owner_enter(struct owner *owner, struct proposal_row *row)
{
    row->owner = owner;
    LIST_INSERT_HEAD(&owner->rows, row, in_owner);
}

/* ---- rows ---- */

static void row_free(struct proposals *proposals, struct proposal_row *row)
{
    CHECK(proposals->rows != NULL);
    owner_leave(proposals, row);
    if (proposals->unsent_from == row) {
        proposals->unsent_from = row->hh.next;
    }
    proposals->bytes -= row->proposal.bytes.len;
    HASH_DEL(proposals->rows, row);
    buffer_done(&row->proposal.bytes);
    free(row);
}

void proposals_free(struct proposals *proposals)
{
    if (proposals == NULL) {
        return;
    }
    struct proposal_row *row = NULL;
    struct proposal_row *next = NULL;
    HASH_ITER(hh, proposals->rows, row, next)
    {
        row_free(proposals, row);
    }
    free(proposals);
}

static struct proposal_row *row_find(struct proposals *proposals, const struct proposal_key *key)
{
    struct proposal_row *row = NULL;
    HASH_FIND(hh, proposals->rows, key, sizeof *key, row);
    return row;
}

/* Finds or creates the row of the key, and assigns it to `client`. NULL: no memory, and nothing has changed. */
static struct proposal_row *row_get(struct proposals *proposals, const struct proposal_key *key,
                                    const struct client *client)
{
    struct proposal_row *row = row_find(proposals, key);
    struct owner *owner = owner_get(proposals, client);
    if (owner != NULL && row != NULL) {
        struct owner *before = row->owner;
        if (before != owner) {
            owner_leave(proposals, row);
            owner_enter(owner, row);
        }
        return row;
    }
    row = owner != NULL ? calloc(1, sizeof *row) : NULL;
    if (row != NULL) {
        row->proposal.key = *key;
        HASH_ADD(hh, proposals->rows, proposal.key, sizeof row->proposal.key, row);
        if (row->hh.tbl != NULL) {
            owner_enter(owner, row);
            return row;
        }
        free(row);
    }
    if (owner != NULL && LIST_EMPTY(&owner->rows)) {
        HASH_DEL(proposals->owners, owner);
        free(owner);
    }
    return NULL;
}

enum err proposals_add(struct proposals *proposals, struct proposal *proposal)
{
    size_t count = HASH_COUNT(proposals->rows);
    struct proposal_row *row = row_get(proposals, &proposal->key, proposal->client);
    if (row == NULL) {
        return ERR_MEMORY;
    }
    proposals->bytes += proposal->bytes.len - row->proposal.bytes.len;
    buffer_done(&row->proposal.bytes);
    row->proposal = *proposal;
    row->proposal.sent_ms = 0;
    proposal->bytes = (struct buffer){0};
    if (HASH_COUNT(proposals->rows) == count) {
        proposals->unsent_from = proposals->rows; /* the replaced row may be anywhere */
    } else if (proposals->unsent_from == NULL) {
        proposals->unsent_from = row;
    }
    return ERR_OK;
}

struct proposal *proposals_find(struct proposals *proposals, const struct proposal_key *key)
{
    struct proposal_row *row = row_find(proposals, key);
    return row != NULL ? &row->proposal : NULL;
}

void proposals_remove(struct proposals *proposals, struct proposal *proposal)
{
    struct proposal_row *row = row_find(proposals, &proposal->key);
    CHECK(row != NULL && &row->proposal == proposal);
    row_free(proposals, row);
}

void proposals_drop_client(struct proposals *proposals, const struct client *client)
{
    struct owner *owner = owner_find(proposals, client);
    struct proposal_row *row = owner != NULL ? LIST_FIRST(&owner->rows) : NULL;
    while (row != NULL) {
        struct proposal_row *next = LIST_NEXT(row, in_owner);
        row_free(proposals, row); /* the last row frees the owner too */
        row = next;
    }
}

void proposals_unsend(struct proposals *proposals, uint64_t offer)
{
    for (struct proposal_row *row = proposals->rows; row != NULL; row = row->hh.next) {
        if (row->proposal.offer >= offer) {
            row->proposal.sent_ms = 0;
        }
    }
    proposals->unsent_from = proposals->rows;
}

void proposals_offer(struct proposals *proposals, uint64_t now_ms, uint64_t again_ms,
                     bool (*each)(void *arg, const struct proposal *proposal), void *arg)
{
    struct proposal_row *row = proposals->unsent_from;
    if (now_ms - proposals->looked_ms >= again_ms) {
        proposals->looked_ms = now_ms;
        row = proposals->rows;
    }
    for (; row != NULL; row = row->hh.next) {
        struct proposal *proposal = &row->proposal;
        if (proposal->sent_ms != 0 && now_ms - proposal->sent_ms < again_ms) {
            continue;
        }
        proposal->offer = proposals->last_offer + 1;
        if (!each(arg, proposal)) {
            break;
        }
        proposals->last_offer++;
        proposal->sent_ms = now_ms;
    }
    proposals->unsent_from = row;
}

size_t proposals_bytes(const struct proposals *proposals)
{
    return proposals->bytes;
}

size_t proposals_count(const struct proposals *proposals)
{
    return HASH_COUNT(proposals->rows);
}
