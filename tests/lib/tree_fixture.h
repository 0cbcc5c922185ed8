/* SPDX-License-Identifier: Apache-2.0
 *
 * A tree over rows in memory, with short functions for its commands. Every command is packed, unpacked and applied,
 * as in a replica.
 */
#pragma once

#include "common/base/omap.h"
#include "common/wire/wire.h"
#include "server/tree/tree.h"

struct tree_fixture {
    struct omap *rows;
    struct tree *tree;
    struct tree_result result; /* result of the last command */
    int64_t now_ns;            /* time of the next entry; grows by one per entry */
    uint64_t session;          /* the sender of the commands */
    uint64_t epoch;
    uint64_t sequence; /* sequence number of the last command */
    Wire__Identity identity;
    bool enforces_limits;
    struct buffer packed; /* the last command */
    unsigned pauses;      /* how often the last entry asked for another iteration */
    /* If set, it is called between the iterations of an entry that takes several. */
    void (*between_iterations)(struct tree_fixture *fixture);
};

/* cmocka's setup and teardown: *state is the fixture, with a session open and a trusted identity.
 * Teardown counts everything again (fixture_recount). */
int fixture_setup(void **state);
int fixture_teardown(void **state);

struct tree_fixture *fixture_new(void);
void fixture_free(struct tree_fixture *fixture);

/* Frees the tree in memory and opens it again over the same rows. */
void fixture_reopen(struct tree_fixture *fixture);

/* Fails the test unless all counts, rows and paths fit together. */
void fixture_recount(struct tree_fixture *fixture);

/* Applies an entry with these bytes. */
enum err fixture_apply_bytes(struct tree_fixture *fixture, const uint8_t *bytes, size_t len);
enum err fixture_apply_command(struct tree_fixture *fixture, const Wire__Command *command);
/* Applies the operation as the next command of the session. */
enum err fixture_apply(struct tree_fixture *fixture, Wire__Op *op);
/* Applies the operation as the session's command with this sequence number. */
enum err fixture_apply_as(struct tree_fixture *fixture, uint64_t sequence, Wire__Op *op);

/* Opens a session (nonce and password are made of `seed`) and uses it from now on. */
void fixture_open(struct tree_fixture *fixture, uint8_t seed);
/* Like fixture_open, for a ZooKeeper client. */
void fixture_open_in_order(struct tree_fixture *fixture, uint8_t seed);
/* Applies the entry that the leader writes when all replicas know this level. */
enum err fixture_raise(struct tree_fixture *fixture, uint32_t level);
enum err fixture_attach(struct tree_fixture *fixture, uint64_t session, uint8_t password_seed,
                        uint8_t nonce_seed);
enum err fixture_close(struct tree_fixture *fixture, uint64_t session, uint64_t epoch);

/* Set the identity of the following commands. */
void fixture_become(struct tree_fixture *fixture, uint32_t uid, uint32_t gid);
void fixture_become_trusted(struct tree_fixture *fixture);
struct tree_identity fixture_reader(const struct tree_fixture *fixture);

/* These apply an operation to a path. The tests of the tree itself have more of them in tree_steps.h. */
enum err fixture_create(struct tree_fixture *fixture, const char *path, enum node_kind kind,
                        const char *data);
enum err fixture_create_with(struct tree_fixture *fixture, const char *path, Wire__CreateOp *op);
enum err fixture_write(struct tree_fixture *fixture, const char *path, const char *text);
enum err fixture_write_with(struct tree_fixture *fixture, const char *path, Wire__WriteOp *op);
enum err fixture_setattr(struct tree_fixture *fixture, const char *path, Wire__SetattrOp *op);
enum err fixture_remove(struct tree_fixture *fixture, const char *path, Wire__RemoveWhat what);
enum err fixture_remove_any(struct tree_fixture *fixture, const char *path);
/* Applies the leader's ExpireOp. */
enum err fixture_expire(struct tree_fixture *fixture, uint64_t ino, uint64_t age_ms);

enum {
    FIXTURE_RENAME = 0,
    FIXTURE_NO_REPLACE = 1,
    FIXTURE_EXCHANGE = 2
};
enum err fixture_rename(struct tree_fixture *fixture, const char *from, const char *to, int flags);

/* Looks a path up with the current identity. */
enum err fixture_lookup(struct tree_fixture *fixture, const char *path, struct node_attr *out);
/* Returns the attributes of a node, which must exist. */
struct node_attr fixture_attr(struct tree_fixture *fixture, const char *path);
/* Fails the test unless the data is this text. */
void fixture_expect_data(struct tree_fixture *fixture, const char *path, const char *text);
void fixture_expect_path(struct tree_fixture *fixture, uint64_t ino, const char *path);

/* xorshift64*: a seed gives the same numbers on every machine. *state must not be 0. */
uint64_t fixture_random(uint64_t *state);
