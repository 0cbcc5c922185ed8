/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns the changes of a journal into the lines of `quorumctl log`. The steps that one program takes to save one file
 * become one line (docs/history.md, "Who changed a file"). Pure.
 */
#pragma once

#include "fs/ctl/journal.h"

enum log_line_kind {
    LOG_LINE_CREATED,
    LOG_LINE_CHANGED,  /* the data of the same node */
    LOG_LINE_REPLACED, /* another node has the name */
    LOG_LINE_RIGHTS,
    LOG_LINE_ATTRIBUTE,
    LOG_LINE_REMOVED,
    LOG_LINE_RENAMED,
    LOG_LINE_EXCHANGED,
    LOG_LINE_TEMPORARY, /* created and removed */
};

/* All pointers point into the journal. */
struct log_line {
    enum log_line_kind kind;
    ProtobufCBinaryData path;
    /* RENAMED, EXCHANGED: the other path. REPLACED: the path that the old file has now; empty: none, or unknown. */
    ProtobufCBinaryData other;
    const Wire__LoggedChange *first;
    /* the line's last change: gives the writer, and the resulting size and rights */
    const Wire__LoggedChange *last;
    bool has_rights; /* CHANGED: mode, owner or an ACL was set too */
    /* Private. */
    size_t position; /* index of `last` among the changes, oldest first */
    /* index of the line with the same program's previous version of the file; SIZE_MAX: none */
    size_t previous;
    bool is_new; /* the program created the file, in this line or an earlier line */
    bool has_content;
    bool is_dropped;
};

/* Makes the lines, oldest first, from changes that are given newest first. If `joins` is false, each change gets its
 * own line. The caller frees *out. ERR_MEMORY. */
enum err log_lines_make(const struct journal_change *changes, size_t count, bool joins,
                        struct log_line **out, size_t *out_count);
