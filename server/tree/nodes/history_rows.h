/* SPDX-License-Identifier: Apache-2.0
 *
 * The functions that implement the histories of directories. Private to server/tree.
 *
 * A history covers the nodes below its directory. When a log entry overwrites a row of such a node, the row's old value
 * is saved (nodes/history_rows.c). The entry's changes and the keys of these saved rows are recorded in the history's journal
 * (update/history_journal.c). When the oldest entries of the journal expire, their saved rows are removed with them
 * (ops/history_expire.c). nodes/history.c holds the settings.
 */
#pragma once

#include "common/base/omap.h"
#include "server/tree/nodes/history.h"
#include "server/tree/nodes/place.h"

#define NO_TICK UINT64_MAX

/* A 'C' row holds a format byte, one of these states, and setting_fields. */
enum setting_state {
    STATE_ON = 1,
    STATE_NONE = 2,
    STATE_REMOVED = 3,
};

/* The setting of a directory: its 'C' row. */
struct history {
    struct tree_history state;
    /* The setting no longer has an effect. It is deleted once its journal is empty. */
    bool is_removed;
    uint64_t start_zxid;     /* the entry that started the history */
    uint64_t oldest_zxid;    /* first entry in the journal, or 0 if the journal is empty */
    uint64_t newest_zxid;    /* the last entry in the journal */
    uint64_t due_zxid;       /* entries up to this zxid have expired */
    uint64_t tick_zxid;      /* the entry of the newest tick (ops/history_expire.c) */
    uint64_t tick_ms;        /* ensemble age at the newest tick */
    uint64_t oldest_tick_ms; /* ensemble age at the oldest tick, or NO_TICK */
    /* 1 if the history has ended but the reports of hosts have not been removed yet */
    uint64_t drops_reports;
};

/* `restore --missing` reads a removed directory as of each entry that has removed some of its files. */
#define KNOWN_VERSIONS 1024u
#define KNOWN_VERSION_BYTES_MAX \
    768u /* for the key and the value; enough for the row of a directory */

/* The result of a seek for the first 'H' row at or after a key. */
struct known_version {
    uint64_t generation;
    uint64_t zxid; /* of the row that was found */
    size_t key_len;
    size_t value_len;
    uint8_t bytes[KNOWN_VERSION_BYTES_MAX]; /* the key of the seek, then the row's value */
};

struct histories {
    size_t count;
    size_t on_count;
    /* The rows that the current log entry has added to histories, or NULL. A map key is be64(directory) followed by the
     * row's key. A map value is be64(size in bytes). */
    struct omap *added;
    /* No row of past_hide is newer than this entry. Most trees have none, and so need no seek for each node. */
    uint64_t hidden_zxid;
    bool knows_hidden_zxid; /* it is found at its first use, so that a start needs no 'H' row */
    /* A restore reads the same directories of the past for each of its files, and a seek costs more in a larger store. A slot is
     * valid while its generation is the present one, which each removal of an 'H' row ends. */
    struct known_version known[KNOWN_VERSIONS];
    uint64_t generation;
    struct buffer row; /* scratch space, valid only within one function */
    /* ascending by ino; never changed inside a transaction */
    struct history settings[HISTORIES_MAX];
};

/* ---- nodes/history.c ---- */

void histories_load(struct tree *tree);
/* Returns the history setting of this directory, even if it is marked as removed, or NULL if there is none. */
struct history *history_get(struct tree *tree, uint64_t ino);
/* True if the node has a history setting that is not marked as removed. */
bool history_has_setting(struct tree *tree, uint64_t ino);
/* Returns the history that applies to the names in a directory, or NULL if there is none. */
struct history *history_of_dir(struct tree *tree, uint64_t dir);
/* Writes the row of a setting. If the setting is marked as removed and its history has no rows left, deletes the
 * setting instead. That invalidates all pointers to settings. */
void history_store(struct tree *tree, struct history *history);
/* Checks that a rename or link between these directories stays within one history. Fails with ERR_CROSS_HISTORY if
 * not. */
enum err history_check_move(struct tree *tree, uint64_t from_dir, uint64_t to_dir);
/* Checks that a client may remove this node. Fails with ERR_HAS_HISTORY if the node is a directory with its own
 * history. */
enum err history_check_removal(struct tree *tree, uint64_t ino);
/* Adds a setting that has no effect yet. */
struct history *history_insert(struct histories *all, uint64_t ino);
/* Like tree_history_find, but uses *place as scratch space. */
enum err history_find(struct tree *tree, const struct tree_address *at,
                      const struct tree_identity *who, struct place *place, struct history **out,
                      size_t *out_dir_len);
/* ---- nodes/history_rows.c ---- */

/* Returns the history that saves the old rows of this node, or NULL if there is none. */
struct history *past_history_of(struct tree *tree, const struct node_attr *attr);
/* Saves the current value of one of the node's rows in its history, if it has one. Call this before every write of an
 * N, R, F, D, X or A row. */
void past_keep(struct tree *tree, const struct node_attr *attr, struct row_key key);
/* Calls past_keep and removes the row. */
void past_remove(struct tree *tree, const struct node_attr *attr, struct row_key key);
/* Call when a node or its data id is being removed. Transfers the node's data chunks to its history. Returns false if
 * the node has no history or no chunks. */
bool past_keep_data(struct tree *tree, const struct node_attr *attr);
/* Hides a node in all earlier states of a history. Call this when the history stops saving the node's old rows. */
void past_hide(struct tree *tree, const struct history *history, uint64_t ino);
/* Adds a row to the history. The row is dropped when the current log entry expires. Does nothing if that entry has
 * already added the row. */
void past_add(struct tree *tree, const struct history *history, struct row_key key,
              const void *value, size_t len);
/* Clears histories.added. Call this at the end of an entry and after a rollback. */
void past_forget_added(struct tree *tree);
/* Like row_get, for a row of this node. If the node was read from the past, gets the row as of attr->past_zxid. */
bool past_row_get(struct tree *tree, const struct node_attr *attr, struct row_key key,
                  struct buffer *out);
/* Finds the history that covers an address. Loads the history's directory as of at->zxid. Sets *out_dir_len as
 * tree_history_find does. Fails with the errors of that function, ERR_HISTORY_EXPIRED or ERR_HISTORY_FUTURE. */
enum err past_enter(struct tree *tree, const struct tree_address *at,
                    const struct tree_identity *who, struct place *place, size_t *out_dir_len);
/* Returns the attributes of a node of the past, with the highest counters that the history has saved for it since. For a
 * node that can have children, the next nodes with the same name count too. */
struct node_attr past_with_last_counters(struct tree *tree, const struct node *node);
/* Returns the highest create counter that the history has saved for any node with this path since at->zxid, even if its
 * ancestors were replaced too. Uses *place as scratch space. */
uint64_t past_highest_creates(struct tree *tree, const struct tree_address *at,
                              struct place *place);
/* True if a node existed at a prefix of at->path, as of at->zxid. The prefix is `len` bytes long. Its first dir_len
 * bytes name the history's directory. */
bool past_has_path(struct tree *tree, const struct history *history, const struct tree_address *at,
                   size_t dir_len, size_t len);
/* Like node_load_child, for a directory of the past. */
bool past_load_child(struct tree *tree, const struct node_attr *dir, struct node_name name,
                     struct node *out);

/* ---- nodes/history_present.c ---- */

/* Checks that a caller who may read this node of the past may also have its data. If the node, or the node that has its
 * path now, still begins with that data, the caller needs today's permission too. Fails with ERR_ACCESS_NOW if not.
 * Always passes for a node of the present. Uses no place of tree->scratch. */
enum err past_check_present(struct tree *tree, const struct node *past,
                            const struct tree_address *at, const struct tree_identity *who);
/* Checks that a command may copy the data of the node that it has found at `at`, in the present or in the past. */
enum err past_check_source(const struct apply *apply, const struct node *node,
                           const Wire__Address *at);
