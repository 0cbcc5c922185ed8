/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the changes at and below a path from its history, newest first. If a directory at or above the path was
 * renamed, the changes from before the rename are read under the old path.
 */
#pragma once

#include "common/base/array.h"
#include "common/node/log_lines.h"
#include "fs/ctl/core/ctl.h"

/* The caller sets the first two fields and zeroes the rest. */
struct journal {
    struct ctl *ctl;
    /* The path to read next. It changes when a rename is followed. The caller's initial string must outlive the
     * journal. */
    const char *scope;
    const Wire__History *history; /* set when the first page is read */
    struct log_change *changes;   /* newest first, also within one log entry */
    /* Number of usable elements in `changes`. The changes of a log entry are counted only after the whole entry has
     * been read. */
    size_t count;
    bool is_complete; /* the history has no older change */
    /* Private. */
    /* Number of changes that are stored after the first `count` changes. Their log entry might continue on the next
     * page. */
    size_t pending;
    uint64_t next_zxid;
    uint32_t next_skip;
    const Wire__LoggedChange *rename; /* the last rename that changed the scope */
    /* number of renames that the journal has followed within the log entry of `rename` */
    unsigned renames;
    struct answers pages;
    ARRAY(char *) scopes; /* the earlier values of `scope`; owned */
};

/* Reads until the journal has at least `count` changes or is complete. Call it again to read more changes. */
enum err journal_read(struct journal *journal, size_t count);

/* Reads at least the changes after `zxid`, and sets *out_count to their number. */
enum err journal_read_since(struct journal *journal, uint64_t zxid, size_t *out_count);
void journal_done(struct journal *journal);

/* True if `path` is the directory `dir` or is below it. */
bool journal_is_within(ProtobufCBinaryData path, ProtobufCBinaryData dir);
