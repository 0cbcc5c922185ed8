/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the changes at and below a path from its history, newest first. At the rename of a directory that contains the
 * path, or is the path, it continues under the old path.
 */
#ifndef QUORUMFS_CTL_JOURNAL_H
#define QUORUMFS_CTL_JOURNAL_H

#include "fs/ctl/ctl.h"

struct journal_change {
    const Wire__LoggedChange *logged;
    const char *scope; /* the path that the journal followed at that time */
};

/* The caller sets the first two fields and zeroes the rest. */
struct journal {
    struct ctl *ctl;
    const char *scope; /* the path that is read next; the first one must outlive the journal */
    const Wire__History *history;   /* set by the first page */
    struct journal_change *changes; /* newest first, also within an entry */
    size_t count;                   /* of the changes of whole entries */
    bool is_complete;               /* the history has no older change */
    /* Private. */
    size_t pending; /* changes behind `count`, of an entry that may continue in the next page */
    size_t capacity;
    uint64_t next_zxid;
    uint32_t next_skip;
    const Wire__LoggedChange *rename; /* the last one that changed the scope */
    unsigned renames;                 /* that changed the scope within its entry */
    struct buffer pages;              /* pointers to answers, owned */
    struct buffer scopes;             /* pointers to strings, owned */
};

/* Reads until the journal has at least `count` changes or is complete. May be called again for more. */
enum err journal_read(struct journal *journal, size_t count);
void journal_done(struct journal *journal);

/* True if `path` is the directory `dir` or lies below it. */
bool journal_is_within(ProtobufCBinaryData path, ProtobufCBinaryData dir);

#endif
