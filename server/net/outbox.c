/* SPDX-License-Identifier: Apache-2.0
 *
 * Queues messages for clients, and stores equal bodies once. Bodies are found by their bytes, so a client can never get
 * anything but what was packed for it.
 *
 * Invariant: a body exists exactly while a letter refers to it.
 */
#include "server/net/outbox.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/limits.h"
#include "common/base/table.h"
#include "common/wire/frame.h"
#include "common/wire/wire.h"

struct body {
    UT_hash_handle hh;
    size_t references;
    size_t len;
    uint8_t bytes[];
};

/* One queued message: own[0..body_at), then the body, then the rest of `own`. */
struct letter {
    STAILQ_ENTRY(letter) link;
    struct body *body; /* NULL: none */
    size_t body_at;
    size_t own_len;
    size_t len;
    size_t sent;
    uint8_t own[];
};

/* ---- bodies ---- */

/* Returns a reference to the body with these bytes. */
static struct body *body_ref(struct outboxes *all, const uint8_t *bytes, size_t len)
{
    struct body *body = NULL;
    unsigned hash = 0;

    HASH_VALUE(bytes, len, hash);
    HASH_FIND_BYHASHVALUE(hh, all->bodies, bytes, len, hash, body);
    if (body != NULL) {
        body->references++;
        return body;
    }
    body = xmalloc(sizeof *body + len);
    *body = (struct body){.references = 1, .len = len};
    memcpy(body->bytes, bytes, len);
    HASH_ADD_KEYPTR_BYHASHVALUE(hh, all->bodies, body->bytes, len, hash, body);
    all->body_bytes += len;
    return body;
}

static void body_unref(struct outboxes *all, struct body *body)
{
    if (--body->references == 0) {
        all->body_bytes -= body->len;
        HASH_DEL(all->bodies, body);
        free(body);
    }
}

/* ---- letters ---- */

static void drop_first(struct outbox *outbox)
{
    struct letter *letter = STAILQ_FIRST(&outbox->letters);

    STAILQ_REMOVE_HEAD(&outbox->letters, link);
    outbox->unsent_bytes -= letter->len - letter->sent;
    outbox->own_bytes -= sizeof *letter + letter->own_len;
    outbox->all->own_bytes -= sizeof *letter + letter->own_len;
    if (letter->body != NULL) {
        outbox->body_count--;
        body_unref(outbox->all, letter->body);
    }
    free(letter);
}

/* Appends the next `count` bytes of the letter. */
static void copy_next(const struct letter *letter, size_t count, struct buffer *out)
{
    const struct {
        const uint8_t *bytes;
        size_t len;
    } parts[] = {
        {letter->own, letter->body_at},
        {letter->body != NULL ? letter->body->bytes : letter->own, letter->len - letter->own_len},
        {letter->own + letter->body_at, letter->own_len - letter->body_at},
    };
    size_t skip = letter->sent;

    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        size_t from = MIN(skip, parts[i].len);
        size_t len = MIN(count, parts[i].len - from);
        buffer_append(out, parts[i].bytes + from, len);
        skip -= from;
        count -= len;
    }
}

static enum err copy_as_piece(const struct letter *letter, size_t count, struct buffer *out)
{
    Wire__Piece *piece = WIRE(Piece, piece, .is_last = letter->sent + count == letter->len);
    size_t start = 0;
    TRY(frame_begin(out, &start));
    TRY(wire_pack(&WIRE_TO_CLIENT(PIECE, .piece = piece)->base, out));
    copy_next(letter, count, out);
    return frame_end(out, start, count);
}

/* ---- the outbox ---- */

void outbox_init(struct outbox *outbox, struct outboxes *all)
{
    *outbox = (struct outbox){.all = all};
    STAILQ_INIT(&outbox->letters);
}

void outbox_done(struct outbox *outbox)
{
    while (!outbox_is_empty(outbox)) {
        drop_first(outbox);
    }
}

void outbox_add(struct outbox *outbox, const struct outgoing *message)
{
    const uint8_t *body = message->bytes + message->body_at;
    size_t own_len = message->len - message->body_len;
    struct letter *letter = xmalloc(sizeof *letter + own_len);

    *letter = (struct letter){.body_at = message->body_at, .own_len = own_len, .len = message->len};
    if (message->body_len != 0) {
        letter->body = body_ref(outbox->all, body, message->body_len);
        outbox->body_count++;
    }
    memcpy(letter->own, message->bytes, letter->body_at);
    memcpy(letter->own + letter->body_at, body + message->body_len, own_len - letter->body_at);
    STAILQ_INSERT_TAIL(&outbox->letters, letter, link);
    outbox->unsent_bytes += letter->len;
    outbox->own_bytes += sizeof *letter + own_len;
    outbox->all->own_bytes += sizeof *letter + own_len;
}

enum err outbox_take(struct outbox *outbox, bool in_pieces, struct buffer *out)
{
    struct letter *letter = STAILQ_FIRST(&outbox->letters);
    size_t count = MIN(letter->len - letter->sent, SEND_PIECE_BYTES);

    if (in_pieces && letter->len > SEND_PIECE_BYTES) {
        TRY(copy_as_piece(letter, count, out));
    } else {
        copy_next(letter, count, out);
    }
    letter->sent += count;
    outbox->unsent_bytes -= count;
    if (letter->sent == letter->len) {
        drop_first(outbox);
    }
    return ERR_OK;
}
