/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns the changes of a history into the lines of `quorumctl log` and of the status page. A program often saves a file
 * in several steps. These steps become one line (docs/using/history.md, "Who changed a file"). This module does no I/O.
 */
#pragma once

#include "common/wire/wire.h"

struct log_change {
    const Wire__LoggedChange *logged;
    const char *scope; /* the path whose changes were being read; a rename can change it */
};

enum log_line_kind {
    LOG_LINE_CREATED,
    LOG_LINE_CHANGED,  /* the node's data was changed in place */
    LOG_LINE_REPLACED, /* a different node now has the name */
    LOG_LINE_PERMISSIONS,
    LOG_LINE_ATTRIBUTE,
    LOG_LINE_REMOVED,
    LOG_LINE_RENAMED,
    LOG_LINE_EXCHANGED,
    LOG_LINE_TEMPORARY, /* the node was created and removed again */
};

/* All pointers point into the changes. */
struct log_line {
    enum log_line_kind kind;
    ProtobufCBinaryData path;
    /* For RENAMED and EXCHANGED, the second path of the change. For REPLACED, the current path of the old file. That
     * path is empty if the old file is gone or its path is unknown. */
    ProtobufCBinaryData other;
    const Wire__LoggedChange *first;
    /* The line's last change. It supplies the writer, and the resulting size and permissions. */
    const Wire__LoggedChange *last;
    bool has_permissions; /* for LOG_LINE_CHANGED: the mode, the owner or an ACL was set too */
    /* Private. */
    size_t position; /* index of `last` among the changes, oldest first */
    /* Index of the line in which the same program wrote the previous version of the file, or SIZE_MAX. */
    size_t previous;
    bool is_new; /* the program created the file, in this line or an earlier line */
    bool has_content;
    bool is_dropped;
};

/* Converts changes to lines. `changes` is ordered newest first, and the lines are ordered oldest first. If `joins` is
 * false, each change gets its own line. The caller frees the result. */
struct log_line *log_lines_make(const struct log_change *changes, size_t count, bool joins,
                                size_t *out_count);
