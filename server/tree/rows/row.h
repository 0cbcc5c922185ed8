/* SPDX-License-Identifier: Apache-2.0
 *
 * The rows of the tree and their keys. Private to server/tree.
 *
 * Rows (numbers big-endian):
 *     'N' be64(parent) be64(cookie) name   a node, or one name of a hard-linked file; the cookie is a
 *                                          hash of the name, so a listing can resume after a cookie
 *                                          without any state
 *     'R'                                  the root, which has no name
 *     'P' be64(ino)                        be64(parent) name: locates the node's row; empty: the node
 *                                          has several names
 *     'P' be64(ino) be64(parent) name      empty: one name of a hard-linked file (nodes/link.c)
 *     'F' be64(ino)                        a hard-linked file
 *     'D' be64(id)                         the first DATA_CHUNK_BYTES of data that is too large for
 *                                          the node's row; id is node_data_id, or that of an upload
 *     'D' be64(id) be32(chunk)             a further chunk, from 1; missing bytes are zeros
 *     'X' be64(ino)                        extended attributes of a node
 *     'A' be64(ino)                        ZooKeeper ACL of a node
 *     'E' be64(session) be64(ino)          empty: an ephemeral node of a session
 *     'E' be64(session)                    be64: number of nodes that end with the session
 *     'G' be64(ino)                        a container: empty; a node with a time to live: empty, or
 *                                          be64(age of the ensemble when that time began)
 *     'S' be64(session)                    a session
 *     'O' nonce                            be64(session) that was opened with the nonce
 *     'W' be64(session) be16(slot)         a saved answer
 *     'W' be64(session)                    the record of an expired session whose answers are kept
 *     'W' be64(0) be64(zxid)               be64(session) that this entry has ended (ops/kept_answers.c)
 *     'W' be64(0) be64(zxid) be64(session) the same for each further session that this entry has ended
 *     'W' be64(0)                          be64(size of the kept answers) be64(oldest such zxid)
 *     'T' be64(session)                    be64: total size of the session's uploads
 *     'T' be64(session) be64(upload)        summary of an uploaded write
 *     'T' be64(session) be64(upload) be32(part)
 *     'L' be64(ino) space 'h' be64(session) be64(owner) be64(start)   a held lock
 *     'L' be64(ino) space 'w' be64(ticket)                            a waiting request
 *     'L' be64(ino) space 'l' type state be64(session) be64(owner) be64(start or ticket)   a copy, for a lapsed session
 *     'K' be64(session)                    be64: number of the session's locks
 *     'K' be64(session) be64(owner) state space be64(ino) be64(start or ticket)   empty: index of 'L'
 *     'Q' be64(ino)                        quota of a directory
 *     'C' be64(ino)                        history setting of a directory (nodes/history.c)
 *     'H' KEY be64(zxid)                   the row KEY before this entry overwrote it (nodes/history_rows.c)
 *     'I' be64(id)                         be64(length) of removed data whose 'D' rows belong to a history
 *     'J' be64(ino) 'c' be64(zxid) be32(part)         the journal of a history (update/history_journal.c)
 *     'J' be64(ino) 'p' or 'r' be64(hash) be64(~zxid)   empty: its index by path
 *     'J' be64(ino) 't' be64(age)          be64(zxid): a tick (ops/history_expire.c)
 *     'J' be64(ino) 'n' or 'u' be64(zxid)  the note of an entry, or the cause of its unfinished deploy
 *     'U', 'V'                             keys of clients (nodes/client_key.c)
 *     'B' be64(ino)                        be64(directory) name: the name that an application's node vacated
 *     'B' be64(directory) name             be64(ino) be64(time): the reverse mapping (update/inherit.c)
 *     'Y' 'r' be64(session)                the report of a host (rollout/report.c)
 *     'Y' 'n' be64(ino) be64(key) be64(uid) host 0 path 0 be64(session)   be64(session): the reports by name; below
 *                                          FEATURE_ROLLOUTS the key ends after the path
 *     'Y' 'w' be64(ino) path               the newest change of a watched path (rollout/watched.c)
 *     'Y' 's'                              be64(number of reports) be64(cursor of their removal)
 *     'Y' 'p' be64(ino) path               a pin (rollout/pin.c)
 *     'Y' 'a' be64(session)                who has aborted the session's deploy (rollout/pin.c)
 *     'Z' be64(id)                         be64(data length) of a removed node whose 'D' rows are still
 *                                          kept (nodes/data.c); not part of the replicated state
 *     'M' 's', 'M' 'm'                     state of the tree, newest members entry
 *     'M' 'z'                              offsets of the zxids that ZooKeeper clients see: a list of
 *                                          be64(first entry) be64(offset from that entry on)
 *     'M' 'i'                              the target path of the import that has closed the ensemble
 *     'M' 'c'                              be64(entry) of the newest ConfigOp, and its members
 *     'M' 'n'                              the newest ConfigOp.with_addresses
 *     'M' 'o'                              be64(index) of struct tree_origin, and its lineage if that is known
 *     'M' 'v'                              be64(index) be64(time) of the newest ScrubOp
 *     'M' 'a'                              be64(age of the ensemble in ms) (update/reap.c)
 *     'M' 'd'                              be64(directory) be64(cookie): children before the cookie are
 *                                          removed (ops/subtree.c)
 */
#pragma once

#include "server/tree/tree.h"

#define ROW_KEY_BYTES_MAX  (1u + 8u + 8u + NAME_BYTES_MAX)
#define PAST_KEY_BYTES_MAX (1u + ROW_KEY_BYTES_MAX + 8u) /* key of an 'H' row */
/* maximum size of a key without its name */
#define ROW_HEAD_BYTES       72u
#define NUMBER_PREFIX_BYTES  9u /* the kind of a row and the first number of its key */
#define JOURNAL_PREFIX_BYTES 10u
#define NONCE_BYTES          16u

/* The first byte of a row's key. Lists only the kinds in which a be64 follows that byte. */
enum row_kind {
    ACL_ROW = 'A',
    VACATED_ROW = 'B',
    HISTORY_ROW = 'C',
    DATA_ROW = 'D',
    EPHEMERAL_ROW = 'E',
    LINKED_ROW = 'F',
    REAPABLE_ROW = 'G',
    PAST_DATA_ROW = 'I',
    JOURNAL_ROW = 'J',
    SESSION_LOCK_ROW = 'K',
    LOCK_ROW = 'L',
    CHILD_ROW = 'N',
    PATH_ROW = 'P',
    QUOTA_ROW = 'Q',
    SESSION_ROW = 'S',
    UPLOAD_ROW = 'T',
    CLIENT_KEY_ROW = 'U',
    ANSWER_ROW = 'W',
    XATTRS_ROW = 'X',
    REMOVED_ROW = 'Z',
};

/* The key of a row: `bytes`, followed by `name`. The name is only pointed to, because keys are copied often and a name
 * can be long. */
struct row_key {
    size_t len;
    uint8_t bytes[ROW_HEAD_BYTES];
    struct node_name name; /* follows `bytes` in the key; the caller owns its bytes */
};

/* The keys of the rows that exist only once. */
#define ROOT_KEY       ((struct row_key){.len = 1, .bytes = "R"})
#define STATE_KEY      ((struct row_key){.len = 2, .bytes = "Ms"})
#define MEMBERS_KEY    ((struct row_key){.len = 2, .bytes = "Mm"})
#define ZXID_BASES_KEY ((struct row_key){.len = 2, .bytes = "Mz"})
#define IMPORT_KEY     ((struct row_key){.len = 2, .bytes = "Mi"})
#define MOVE_KEY       ((struct row_key){.len = 2, .bytes = "Mw"})
#define CONFIG_KEY     ((struct row_key){.len = 2, .bytes = "Mc"})
#define ADDRESSES_KEY  ((struct row_key){.len = 2, .bytes = "Mn"})
#define ORIGIN_KEY     ((struct row_key){.len = 2, .bytes = "Mo"})
#define AGE_KEY        ((struct row_key){.len = 2, .bytes = "Ma"})
#define DROPPED_KEY    ((struct row_key){.len = 2, .bytes = "Md"})

/* A row that a scan has found; valid during the callback. */
struct row {
    const uint8_t *key;
    size_t key_len;
    const uint8_t *value;
    size_t value_len;
};

/* ---- keys ---- */

static inline struct row_key key_of(enum row_kind kind, uint64_t number)
{
    struct row_key key = {.len = NUMBER_PREFIX_BYTES, .bytes = {(uint8_t)kind}};

    put_be64(key.bytes + 1, number);
    return key;
}

static inline struct row_key key_of_pair(enum row_kind kind, uint64_t first, uint64_t second)
{
    struct row_key key = key_of(kind, first);

    put_be64(key.bytes + key.len, second);
    key.len += 8;
    return key;
}

struct row_key key_of_child(uint64_t parent, struct node_name name);
struct row_key key_of_chunk(uint64_t id, uint32_t chunk);
struct row_key key_of_bytes(const uint8_t *bytes, size_t len); /* any key; points into `bytes` */
struct row_key key_with_name(struct row_key key, struct node_name name);
/* Appends a big-endian number of `bytes` bytes. */
void key_append(struct row_key *key, uint64_t number, size_t bytes);
/* The name in the key of an 'N' row, or of the 'P' row of a hard link. */
struct node_name row_name(const struct row *row);
/* The second number in the key: the cookie of an 'N' row, or the parent of a hard link's 'P' row. */
uint64_t row_second(const struct row *row);

/* ---- values ---- */

/* Describes how one member of a struct is stored in a row. A member of 1, 4 or 8 bytes is stored as a big-endian
 * number. `bytes` is the stored width and must not exceed the member's size. A larger member is an array and is copied.
 * A list of fields gives their order in the row, and ends with {0}. */
struct row_field {
    size_t offset;
    size_t size;
    size_t bytes;
};

#define ROW_FIELD(type, member, bytes)                                           \
    {                                                                            \
        offsetof(struct type, member), sizeof(((struct type *)0)->member), bytes \
    }

/* Writes the fields of the struct `from`, and returns the position after them. */
uint8_t *fields_encode(const struct row_field *fields, const void *from, uint8_t *to);
/* Reads fields into the struct `out`. Stops early after `len` bytes, because a row in an older format can lack the last
 * fields. */
void fields_decode(const struct row_field *fields, const uint8_t *from, size_t len, void *out);

/* The next two functions append to a buffer. It must have room for the bytes. */
void append(struct buffer *buffer, const void *bytes, size_t len);
void append_number(struct buffer *buffer, uint64_t number, size_t bytes); /* big-endian */

/* ---- reading ---- */

bool row_get(struct tree *tree, struct row_key key, struct buffer *out);
/* Reads a small row into tree->scratch.value and returns that buffer. Returns NULL if there is no such row. */
const struct buffer *row_read(struct tree *tree, struct row_key key);
/* Reads a row that holds one be64, or returns 0 if there is no such row. Overwrites tree->scratch.value. */
uint64_t row_number(struct tree *tree, struct row_key key);
/* Reads a row that row_put_numbered wrote. Sets *out_number to its be64 and replaces *out with the remaining bytes. */
bool row_get_numbered(struct tree *tree, struct row_key key, uint64_t *out_number,
                      struct buffer *out);
/* True if the row can be read without waiting for the disk. For prefix_len, see is_cached in kv.h. */
bool row_is_cached(struct tree *tree, struct row_key key, size_t prefix_len);
/* Calls each() for the rows in key order, starting at `from`. Only keys that begin with the first prefix_len bytes of
 * `from` are visited. Stops when each() returns false. Returns true if the scan reached the end. each() must not write
 * rows. If `from` has a name, each() must not read rows either. The scan then keeps its key in tree->scratch.key, and a
 * read can overwrite that buffer. */
typedef bool row_fn(void *arg, const struct row *row);
bool row_scan(struct tree *tree, struct row_key from, size_t prefix_len, row_fn *each, void *arg);
/* Like row_scan, but the scan is allowed to stop after the key `last` (see kv.scan_to). The keys `from` and `last` must
 * be equally long and must not contain a name. */
void row_scan_to(struct tree *tree, struct row_key from, struct row_key last, size_t prefix_len,
                 row_fn *each, void *arg);
/* Scans the 'N' rows of a directory, from this cookie on. */
bool row_scan_children(struct tree *tree, uint64_t dir, uint64_t cookie, row_fn *each, void *arg);
/* Collects the numbers at the end of keys. Scans the keys that differ from `from` only in their last be64, starting at
 * `from`. Replaces *out with at most count_max of these be64 numbers. */
void row_scan_numbers(struct tree *tree, struct row_key from, size_t count_max, struct buffer *out);
/* True if the key of any row begins with `prefix`. */
bool row_has_prefix(struct tree *tree, struct row_key prefix);

/* ---- writing ---- */

void row_put(struct tree *tree, struct row_key key, const void *value, size_t len);
void row_remove(struct tree *tree, struct row_key key);
/* Removes all rows whose keys begin with `prefix`. The keys must have no names. Overwrites tree->scratch.list. */
void row_remove_prefix(struct tree *tree, struct row_key prefix);
void row_put_number(struct tree *tree, struct row_key key, uint64_t number);
/* Writes a row that holds `number` as be64, followed by `bytes`. Overwrites tree->scratch.value. */
void row_put_numbered(struct tree *tree, struct row_key key, uint64_t number,
                      struct node_name bytes);
/* Like row_put_number, but removes the row if the count is 0. */
void row_put_count(struct tree *tree, struct row_key key, uint64_t count);
/* Adds `more`, which may be negative, to a count. Overwrites tree->scratch.value. */
void row_add_count(struct tree *tree, struct row_key key, int64_t more);
/* Like row_put and row_remove, for rows local to this replica: they do not affect the digest. */
void row_put_local(struct tree *tree, struct row_key key, const void *value, size_t len);
void row_remove_local(struct tree *tree, struct row_key key);
/* Turns a replicated row into a local one. The digest is updated as if the row were removed, but the row stays in the
 * kv. */
void row_make_local(struct tree *tree, struct row_key key);
/* Returns the digest after these bytes were added. */
uint64_t digest_with(uint64_t digest, const void *bytes, size_t len);

/* ---- drafts ---- */

/* Buffers all row writes in a draft. draft_end commits the draft to the kv or discards it. */
void draft_begin(struct tree *tree);
void draft_end(struct tree *tree, bool is_kept);
/* draft_suspend detaches the draft, which the caller then owns. Reads see the old rows until draft_resume. */
struct omap *draft_suspend(struct tree *tree);
void draft_resume(struct tree *tree, struct omap *draft);

/* Invalidates the path cache (nodes/place.c). Call this when a node's path might have changed or vanished. */
void path_cache_clear(struct tree *tree);
