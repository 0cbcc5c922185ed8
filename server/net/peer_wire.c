/* SPDX-License-Identifier: Apache-2.0
 *
 * Converts Raft messages to frames and back.
 */
#include "server/net/peer_wire.h"

#include <stdlib.h>

#include "common/base/limits.h"
#include "common/wire/frame.h"

#define ENTRY_HEADER_BYTES (8u + 8u + 8u + 1u + 4u)

/* ---- packing ---- */

static void append_entry(struct buffer *out, const struct raft_entry *entry)
{
    uint8_t header[ENTRY_HEADER_BYTES];

    put_be64(header, entry->index);
    put_be64(header + 8, entry->term);
    put_be64(header + 16, (uint64_t)entry->time_ns);
    header[24] = entry->type;
    put_be32(header + 25, entry->len);
    buffer_append(out, header, sizeof(header));
    buffer_append(out, entry->data, entry->len);
}

enum err peer_wire_pack(const struct raft_message *message, struct buffer *out)
{
    Wire__Raft *raft = WIRE(
        Raft, raft, .type = (uint32_t)message->type, .from = message->from, .to = message->to,
        .term = message->term, .log_index = message->log_index, .log_term = message->log_term,
        .commit = message->commit, .context = message->context, .hint_index = message->hint_index,
        .hint_term = message->hint_term, .reject = message->reject, .force = message->force,
        .clock_ns = message->clock_ns, .entry_count = (uint32_t)message->entry_count);
    size_t start = 0;
    size_t raw_len = 0;
    TRY(frame_begin(out, &start));
    TRY(wire_pack(&WIRE_TO_PEER(RAFT, .raft = raft)->base, out));
    for (size_t i = 0; i < message->entry_count; i++) {
        append_entry(out, message->entries[i]);
        raw_len += ENTRY_HEADER_BYTES + message->entries[i]->len;
    }
    return frame_end(out, start, raw_len);
}

/* ---- unpacking ---- */

static enum err take_entries(struct raft_message *out, size_t count, const uint8_t *raw,
                             size_t raw_len)
{
    if (count > APPEND_ENTRIES_MAX) {
        return ERR_MALFORMED;
    }
    if (count > 0) {
        out->entries = xcalloc(count, sizeof(struct raft_entry *));
    }
    for (size_t i = 0; i < count; i++) {
        if (raw_len < ENTRY_HEADER_BYTES) {
            return ERR_MALFORMED;
        }
        size_t len = get_be32(raw + 25);
        if (len > raw_len - ENTRY_HEADER_BYTES || len > COMMAND_BYTES_MAX) {
            return ERR_MALFORMED;
        }
        struct raft_entry *entry = raft_entry_new(raw[24], raw + ENTRY_HEADER_BYTES, len);
        entry->index = get_be64(raw);
        entry->term = get_be64(raw + 8);
        entry->time_ns = (int64_t)get_be64(raw + 16);
        out->entries[out->entry_count++] = entry;
        raw += ENTRY_HEADER_BYTES + len;
        raw_len -= ENTRY_HEADER_BYTES + len;
    }
    return raw_len == 0 ? ERR_OK : ERR_MALFORMED;
}

enum err peer_wire_unpack(const Wire__Raft *raft, const uint8_t *raw, size_t raw_len,
                          struct raft_message *out)
{
    if (raft->type < RAFT_MSG_PREVOTE || raft->type > RAFT_MSG_TRANSFER) {
        return ERR_MALFORMED;
    }
    *out = (struct raft_message){
        .type = (enum raft_message_type)raft->type,
        .from = raft->from,
        .to = raft->to,
        .term = raft->term,
        .log_index = raft->log_index,
        .log_term = raft->log_term,
        .commit = raft->commit,
        .context = raft->context,
        .hint_index = raft->hint_index,
        .hint_term = raft->hint_term,
        .reject = raft->reject,
        .force = raft->force,
        .clock_ns = raft->clock_ns,
    };
    enum err err = take_entries(out, raft->entry_count, raw, raw_len);
    if (err != ERR_OK) {
        peer_wire_free(out);
    }
    return err;
}

void peer_wire_free(struct raft_message *message)
{
    for (size_t i = 0; i < message->entry_count; i++) {
        raft_entry_unref(message->entries[i]);
    }
    free(message->entries);
    message->entries = NULL;
    message->entry_count = 0;
}
