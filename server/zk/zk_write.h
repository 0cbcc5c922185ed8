/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns write requests into commands, and their results into answers (zk_write.c). Uploads the input that precedes the
 * last packet of a large request: long data and the first parts of a transaction (zk_pieces.c).
 */
#pragma once

#include "common/wire/jute.h"
#include "server/base/state.h"

struct zk_call;
struct zk_client;

/* Data longer than this is read over several iterations. */
#define ZK_DATA_ITERATION (2u * MIB)

/* A transaction whose last packet has not arrived yet. */
struct zk_parts {
    uint64_t upload;  /* the upload that holds the parts */
    uint32_t packets; /* packets so far, or 0 if no transaction is arriving */
    uint32_t count;   /* number of parts so far */
    enum err err;     /* the reason to refuse the transaction, or ERR_OK */
};

/* The uploaded data of a connection's large requests (zk_pieces.c). Each long data field gets a number, from 1. */
struct zk_pieces {
    uint32_t arrived;  /* number of the newest long data field */
    uint32_t assigned; /* number of the newest field assigned to a request */
    size_t bytes;      /* size of the fields not yet assigned to a request */
    /* bytes that the names created by the arriving transaction add to a listing */
    size_t names_bytes;
    struct zk_parts parts;
    /* Byte N is 1 if part N of the arriving transaction is answered with a Stat. Trailing zeros are not stored. */
    struct buffer stats;
};

/* A data field of a request. The data is either inline or in one of the session's uploads. */
struct zk_data {
    struct jute_bytes bytes;
    uint32_t upload; /* 0: none */
    uint32_t upload_parts;
};
struct zk_data zk_data_take(const struct zk_client *zk, struct jute_in *in);
/* Assigns the long data that arrived since the previous request to `call`. */
void zk_pieces_assign(struct zk_client *zk, struct zk_call *call);
/* Drops the long data of a refused call. */
void zk_pieces_drop(struct replica *replica, struct client *client, const struct zk_call *call);

/* Records that the answer to part `number` of the arriving transaction must include a Stat. Parts are numbered from 0. */
void zk_parts_want_stat(struct zk_client *zk, size_t number);

/* Uploads one packet of a split transaction. The packet must not be the last. `op` holds the packet's parts, and `err`
 * is any error found in them. Fails with ERR_MALFORMED if the feature level does not allow split transactions yet. */
enum err zk_parts_take(struct replica *replica, struct client *client, const Wire__Op *op,
                       enum err err);
/* Attaches the uploaded parts of a transaction to `op`, which holds the last parts. `err` is any error found in those
 * last parts. Returns the reason to refuse the whole transaction, or ERR_OK. Call zk_parts_done after proposing the
 * transaction. */
enum err zk_parts_attach(struct replica *replica, const struct client *client, const Wire__Op *op,
                         enum err err);
/* Ends the transaction, and drops its upload if the transaction was refused. Fails like zk_propose. */
enum err zk_parts_done(struct replica *replica, struct client *client, bool is_refused);

/* Proposes the client's next command. If command_change rejects the command as invalid, proposes a RefusedOp with that
 * error instead. `is_checked` means that the changes uploaded by `op` have already passed through command_check_op.
 * Fails only if command_change rejects the RefusedOp too. */
enum err zk_propose(struct replica *replica, struct client *client, Wire__Op *op, bool is_checked);
/* Turns a request into a command and proposes it. Fails like zk_propose. If call->continues is set, only uploads the
 * parts of the transaction, and may also fail with ERR_MALFORMED. */
enum err zk_write(struct replica *replica, struct client *client, const struct zk_call *call,
                  const uint8_t *body, size_t len);
bool zk_is_create(int32_t type);
/* Returns an upper bound on the bytes that this request adds to directory listings by creating names. */
size_t zk_write_names_bytes(int32_t type, const uint8_t *body, size_t len);
/* Builds the answer in zk->out. For a create, `call` must still have its body. */
struct jute_out zk_write_answer(struct replica *replica, const struct zk_call *call,
                                const struct tree_result *result);
