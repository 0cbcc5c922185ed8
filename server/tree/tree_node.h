/* SPDX-License-Identifier: Apache-2.0
 *
 * The rows of the tree, their keys, and nodes in memory. Private to server/tree.
 *
 * Rows (numbers big-endian):
 *     'N' be64(parent) be64(cookie) name   a node, or one name of a hard-linked file; the cookie is a
 *                                          hash of the name, so a listing can resume after a cookie
 *                                          without any state
 *     'R'                                  the root, which has no name
 *     'P' be64(ino)                        be64(parent) name: locates the node's row; empty: the node
 *                                          has several names
 *     'P' be64(ino) be64(parent) name      empty: one name of a hard-linked file (tree_link.c)
 *     'F' be64(ino)                        a hard-linked file
 *     'D' be64(ino)                        the first DATA_CHUNK_BYTES of data that is too large for
 *                                          the node's row
 *     'D' be64(ino) be32(chunk)            a further chunk, from 1; missing bytes are zeros
 *     'X' be64(ino)                        extended attributes of a node
 *     'A' be64(ino)                        ZooKeeper ACL of a node
 *     'E' be64(session) be64(ino)          empty: an ephemeral node of a session
 *     'E' be64(session)                    be64: number of nodes that end with the session
 *     'G' be64(ino)                        a container: empty; a node with a time to live: empty, or
 *                                          be64(its birthday, see tree_reap.c)
 *     'S' be64(session)                    a session
 *     'O' nonce                            be64(session) that was opened with the nonce
 *     'W' be64(session) be16(slot)         a saved answer
 *     'T' be64(session)                    be64: total size of the session's stages
 *     'T' be64(session) be64(stage)        summary of a staged write
 *     'T' be64(session) be64(stage) be32(part)
 *     'L' be64(ino) space 'h' be64(session) be64(owner) be64(start)   a held lock
 *     'L' be64(ino) space 'w' be64(ticket)                            a waiting request
 *     'K' be64(session)                    be64: number of the session's locks
 *     'K' be64(session) be64(owner) state space be64(ino) be64(start or ticket)   empty: index of 'L'
 *     'Q' be64(ino)                        quota of a directory
 *     'C' be64(ino)                        history setting of a directory (tree_history.c)
 *     'H' KEY be64(zxid)                   the row KEY before this entry overwrote it (tree_past.c)
 *     'I' be64(ino)                        be64(data length) of a removed node whose 'D' rows belong to a history
 *     'J' be64(ino) 'c' be64(zxid) be32(part)         the journal of a history (tree_journal.c)
 *     'J' be64(ino) 'p' or 'r' be64(hash) be64(~zxid)   empty: its index by path
 *     'J' be64(ino) 't' be64(age)          be64(zxid): a tick (tree_expire.c)
 *     'U', 'V'                             keys of clients (tree_client_key.c)
 *     'B' be64(ino)                        be64(directory) name: the name that an application's node vacated
 *     'B' be64(directory) name             be64(ino) be64(time): the reverse mapping (tree_inherit.c)
 *     'Y' 'r' be64(session)                the report of a host (tree_report.c)
 *     'Y' 'n' be64(ino) be64(key) be64(uid) host 0 path   be64(session) of the report with this name
 *     'Y' 's'                              be64(number of reports) be64(cursor of their removal)
 *     'Y' 'p' be64(ino) path               a pin (tree_pin.c)
 *     'Z' be64(ino)                        be64(data length) of a removed node whose 'D' rows are still
 *                                          kept (tree_removed.c); not part of the replicated state
 *     'M' 's', 'M' 'm'                     state of the tree, newest members entry
 *     'M' 'z'                              offsets of the zxids that ZooKeeper clients see: a list of
 *                                          be64(first entry) be64(offset from that entry on)
 *     'M' 'c'                              be64(entry) of the newest ConfigOp, and its members
 *     'M' 'a'                              be64(age of the ensemble in ms) (tree_reap.c)
 *     'M' 'd'                              be64(directory) be64(cookie): children before the cookie are
 *                                          removed (tree_staging.c)
 */
#pragma once

#include "server/tree/tree.h"

#define ROW_KEY_BYTES_MAX    (1u + 8u + 8u + NAME_BYTES_MAX)
#define PAST_KEY_BYTES_MAX   (1u + ROW_KEY_BYTES_MAX + 8u) /* key of an 'H' row */
#define JOURNAL_PREFIX_BYTES 10u
#define ROW_HEAD_BYTES       72u /* a key without the name of a node */
#define COOKIE_MIN           16u /* smaller cookies are left to readers, for "." and the like */
#define NONCE_BYTES          16u

/* From entry `from` on, ZooKeeper clients see zxids increased by `added`. */
struct zxid_base {
    uint64_t from;
    uint64_t added;
};

/* The name is stored apart, because keys are copied often and most have no name. */
struct row_key {
    size_t len;
    uint8_t bytes[ROW_HEAD_BYTES];
    struct node_name name; /* follows `bytes` in the key; the caller owns its bytes */
};

/* A node in memory with its row. Callers change attributes in `attr`; the holder and inline data stay in `row`. */
struct node {
    struct node_attr attr;
    struct node_name name; /* set by node_set_name; empty for the root */
    uint8_t name_bytes[NAME_BYTES_MAX];
    struct buffer row;
};

/* ---- tree_key.c ---- */

struct row_key key_of_root(void);
struct row_key key_of_child(uint64_t parent, const uint8_t *name, size_t name_len);
struct row_key key_of_children(uint64_t parent, uint64_t cookie); /* where a listing begins */
struct row_key key_of_path(uint64_t ino);
/* prefix of the node's names in a directory */
struct row_key key_of_path_in(uint64_t ino, uint64_t parent);
struct row_key key_of_path_name(uint64_t ino, uint64_t parent, struct node_name name);
struct row_key key_of_linked(uint64_t ino);
struct row_key key_of_data(uint64_t ino);
struct row_key key_of_chunk(uint64_t ino, uint32_t chunk); /* chunk 0: key_of_data */
struct row_key key_of_removed(uint64_t ino);
struct row_key key_of_xattrs(uint64_t ino);
struct row_key key_of_acl(uint64_t ino);
struct row_key key_of_ephemeral(uint64_t session, uint64_t ino);
struct row_key key_of_ephemerals(uint64_t session);
struct row_key key_of_reapable(uint64_t ino);
struct row_key key_of_quota(uint64_t ino);
struct row_key key_of_vacated(uint64_t ino);
struct row_key key_of_vacated_name(uint64_t parent, struct node_name name);
struct row_key key_of_history(uint64_t ino);
struct row_key key_of_past_data(uint64_t ino);
struct row_key key_of_journal(uint64_t ino, uint8_t kind, uint64_t number);
struct row_key key_of_bytes(const uint8_t *bytes, size_t len); /* any key; points into `bytes` */
struct row_key key_of_session(uint64_t session);
struct row_key key_of_nonce(const uint8_t *nonce);
struct row_key key_of_answer(uint64_t session, uint64_t sequence);
struct row_key key_of_staged(uint64_t session);
struct row_key key_of_stage(uint64_t session, uint64_t stage);
struct row_key key_of_part(uint64_t session, uint64_t stage, uint32_t part);
/* `space` is an enum lock_space, `state` 'h' or 'w'; what follows is appended by tree_lock_row.c. */
struct row_key key_of_locks(uint64_t ino, uint8_t space, uint8_t state);
struct row_key key_of_session_locks(uint64_t session);
void key_append_be64(struct row_key *key, uint64_t number);
struct row_key key_of_state(void);
struct row_key key_of_members(void);
struct row_key key_of_zxid_bases(void);
struct row_key key_of_config(void);
struct row_key key_of_age(void);
struct row_key key_of_dropped(void);

/* Extract the cookie and the name from a child's key. */
uint64_t key_cookie(const uint8_t *key, size_t key_len);
const uint8_t *key_name(const uint8_t *key, size_t key_len, size_t *out_len);

/* ---- tree_zxid.c ---- */

void zxid_bases_load(struct tree *tree);

/* ---- tree_row.c: the kv, with the digest ---- */

bool row_get(struct tree *tree, const struct row_key *key, struct buffer *out);
bool row_is_cached(struct tree *tree, const struct row_key *key);
bool row_scan_is_cached(struct tree *tree, const struct row_key *from, size_t prefix_len);
void row_put(struct tree *tree, const struct row_key *key, const void *value, size_t len);
void row_remove(struct tree *tree, const struct row_key *key);
/* Like row_put and row_remove, for rows local to this replica: they do not affect the digest. */
void row_put_apart(struct tree *tree, const struct row_key *key, const void *value, size_t len);
void row_remove_apart(struct tree *tree, const struct row_key *key);
/* Updates the digest as if the row were removed, but keeps the row on this replica. */
void row_leave(struct tree *tree, const struct row_key *key);
/* Calls each() in key order, starting at `from`, for the rows that share its first prefix_len bytes, until each()
 * returns false. each() must not write rows, nor read any if `from` has a name. */
typedef bool row_fn(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                    size_t value_len);
void row_scan(struct tree *tree, const struct row_key *from, size_t prefix_len, row_fn *each,
              void *arg);
/* Like row_scan, but may stop after `last`, a key of the same length without a name. See kv.scan_to. */
void row_scan_to(struct tree *tree, const struct row_key *from, const struct row_key *last,
                 size_t prefix_len, row_fn *each, void *arg);
/* A counter stored in its own row; a count of 0 has no row. Overwrites tree->scratch.value. */
uint64_t row_count(struct tree *tree, const struct row_key *key);
void row_count_set(struct tree *tree, const struct row_key *key, uint64_t count);
uint64_t digest_with(uint64_t digest, const void *bytes, size_t len);
/* Buffers all row writes in a draft. draft_end commits the draft to the kv or discards it. */
void draft_begin(struct tree *tree);
void draft_end(struct tree *tree, bool is_kept);
/* draft_suspend detaches the draft, which the caller then owns. Reads see the old rows until draft_resume. */
struct omap *draft_suspend(struct tree *tree);
void draft_resume(struct tree *tree, struct omap *draft);

/* ---- tree_node.c: rows of nodes ---- */

void node_done(struct node *node);
void node_set_name(struct node *node, struct node_name name);
void node_attr_decode(const uint8_t *row, size_t len, uint64_t parent, struct node_attr *out);
bool node_load_child(struct tree *tree, uint64_t parent, const uint8_t *name, size_t name_len,
                     struct node *out);
bool node_load(struct tree *tree, uint64_t ino, struct node *out);
/* The ino of the parent; false: no such node. The root's parent is itself. */
bool node_parent(struct tree *tree, uint64_t ino, uint64_t *out_parent);

/* Initialises a new node without data. The caller sets its attributes and name. */
void node_init(struct node *node, const uint8_t *holder, size_t holder_len);
/* Writes the node's row. Its key is attr.parent and the name, or the ino for a hard-linked file. */
void node_store(struct tree *tree, struct node *node);
/* Writes the row that maps the node's ino to its name. */
void node_store_path(struct tree *tree, const struct node *node);
/* Removes the rows of the node's current name. Call it before a rename changes the name. */
void node_unlink(struct tree *tree, const struct node *node);
/* Removes all rows of a node that has one name. */
void node_remove(struct tree *tree, const struct node *node);
/* The inline data, or the holder, in the node's row; valid until the node is loaded again. */
const uint8_t *node_inline_data(const struct node *node);
const uint8_t *node_holder(const struct node *node, size_t *out_len);
/* The last writer of the data and the time; length 0: unknown. Valid until the node is loaded again. */
const uint8_t *node_writer(const struct node *node, size_t *out_len, int64_t *out_time_ns);
/* Sets the writer in the row; `len` 0: none. The caller must call node_store. */
void node_set_writer(struct node *node, const uint8_t *writer, size_t len, int64_t time_ns);
/* Replaces the inline data in the row. The caller must call node_store. */
void node_set_inline_data(struct node *node, const uint8_t *data, size_t len);

bool node_data_is_inline(uint64_t data_bytes);
/* True if the node has more than one name. */
bool node_is_linked(const struct node_attr *attr);
bool node_may_have_children(const struct node_attr *attr);
bool node_shows_as_dir(const struct node_attr *attr);

/* ---- tree_name.c ---- */

/* Loads the child that has this short name. False: none has. */
bool node_load_short(struct tree *tree, uint64_t parent, const uint8_t *name, size_t name_len,
                     struct node *out);

/* ---- tree_data.c: the data of a node ---- */

/* Appends data[offset, offset + len). The whole range must exist. ERR_MEMORY. */
enum err data_read(struct tree *tree, const struct node *node, uint64_t offset, size_t len,
                   struct buffer *out);
/* Removes the data rows of a node that is being removed. */
void data_remove(struct tree *tree, const struct node *node);

/* ---- tree_removed.c ---- */

/* Offers a removed node to the removal hook. Returns true if its data rows must stay for readers. */
bool removed_keep(struct tree *tree, const struct node *node);
/* Drops the data of removed nodes that an earlier run left behind. */
void removed_drop_all(struct tree *tree);
/* Drops the data of a removed node that a history has held. Returns the number of its rows. */
size_t removed_release(struct tree *tree, uint64_t ino);

/* ---- patches, in tree_data.c ---- */

#define PATCH_CHUNKS 2u /* chunks in memory at a time */

/* Rewrites the data of a node, one window of a few chunks at a time:
 *
 *     data_patch_begin(&patch, tree, node, kept, bytes);
 *     while (data_patch_next(&patch)) {
 *         data_patch_write(&patch, ...); ... all writes, in the same order for each window
 *     }
 */
struct data_patch {
    struct tree *tree;
    struct node *node;
    uint64_t kept;     /* length of the old data that is preserved */
    uint64_t bytes;    /* new length */
    uint64_t at;       /* offset of the window */
    size_t len;        /* length of the window; 0: between two windows */
    size_t touched;    /* number of chunks changed so far */
    uint64_t saved_at; /* the history has the old chunks from `kept` up to here */
    bool overwrites;   /* the old data is not simply the beginning of the new */
    bool is_loaded[PATCH_CHUNKS];
};

/* `kept` must not exceed the old or the new length. Bytes that are neither kept nor written become zeros. */
void data_patch_begin(struct data_patch *patch, struct tree *tree, struct node *node, uint64_t kept,
                      uint64_t bytes);
/* Saves the chunks that the patch truncates in the node's history, if it has one. Call it before the first window.
 * Returns false if chunks are left when patch->touched reaches touched_max. */
bool data_patch_save(struct data_patch *patch, size_t touched_max);
/* Stores the current window and moves to the next. Returns false at the end: attr.data_bytes is then the new length,
 * and the caller must call node_store. */
bool data_patch_next(struct data_patch *patch);
/* Stores the current window, so that the tree's scratch memory is free until the next window. */
void data_patch_rest(struct data_patch *patch);
/* True if [from, to) overlaps the window. */
bool data_patch_overlaps(const struct data_patch *patch, uint64_t from, uint64_t to);
/* Writes the part of `data` that falls into the window. The whole range must lie within patch->bytes. */
void data_patch_write(struct data_patch *patch, uint64_t offset, const uint8_t *data, size_t len);
