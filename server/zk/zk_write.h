/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns requests that change the tree into commands, and their results into answers. Include it through zk_internal.h.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/jute.h"
#include "common/wire.h"

struct client;
struct replica;
struct tree_result;
struct zk_call;

/* Proposes the next command of the client, or a refusal in its place; `is_checked` as in struct change. ERR_MEMORY. */
enum err zk_propose(struct replica *replica, struct client *client, Wire__Op *op, bool is_checked);
bool zk_is_write(int32_t type);
/* Makes a command of a request and proposes it. ERR_MEMORY. */
enum err zk_write(struct replica *replica, struct client *client, int32_t type, const uint8_t *body,
                  size_t len);
/* Stages parts of a transaction whose last packet is still to come. ERR_MEMORY, ERR_MALFORMED. */
enum err zk_write_part(struct replica *replica, struct client *client, const uint8_t *body,
                       size_t len);
/* True if building the answer needs the body of the request. */
bool zk_write_needs_body(int32_t type);
/* An upper bound on the bytes that the request's new names add to a directory listing. */
size_t zk_write_names_bytes(int32_t type, const uint8_t *body, size_t len);
/* Builds the answer in zk->out. */
struct jute_out zk_write_answer(struct replica *replica, const struct zk_call *call,
                                const struct tree_result *result);
