/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses a line of `.quorumfs/ctl` and turns it into a message. Does no I/O.
 *
 *     create [-s] [-e] [-d] PATH [DATA]    set [-v VERSION] PATH [DATA]    delete [-v VERSION] PATH
 *     check [-v VERSION] PATH              link PATH NEW                    multi    commit    abort
 *     sync                                 read-only    read-write          (remount.c)
 *
 * PATH and NEW begin with `/` and are relative to the mount's root. DATA is the rest of the line. In paths and in DATA,
 * \xNN stands for a byte, \n for a newline and \\ for a backslash. A space in a path is written as \x20.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/base/buffer.h"
#include "common/base/err.h"
#include "common/wire/wire.h"
#include "fs/mount/base/process.h"

struct owned;

enum ctl_verb {
    CTL_CREATE,
    CTL_SET,
    CTL_DELETE,
    CTL_CHECK,
    CTL_LINK,
    CTL_SYNC,
    CTL_MULTI,
    CTL_COMMIT,
    CTL_ABORT,
    CTL_READ_ONLY,
    CTL_READ_WRITE,
};

struct ctl_line {
    enum ctl_verb verb;
    bool sequential;
    bool ephemeral;
    bool directory;
    bool if_version;
    uint32_t version;
    /* The path is relative to the mount's root, until ctl_line_place makes it relative to the tree's root. */
    struct buffer path;
    size_t root_len;  /* length of the prefix that ctl_line_place added */
    struct buffer to; /* the NEW argument of `link`, in the same form as `path` */
    struct buffer data;

    /* The following fields are used for `create`. They are set once the directory's lifetime policy is known. */
    pid_t holder;        /* the process that user.znode.holder names */
    struct owned *owned; /* ties the node's lifetime to an owner, or NULL */
    uint64_t owned_ino;  /* that node, once it has been created; else 0 */
};

/* Parses a line without its newline. A line that is accepted cannot change anything outside the mount's root. The
 * caller must release *out even after an error. Fails with ERR_INVALID, ERR_EXISTS (for the root), ERR_BAD_NAME or
 * ERR_NAME_TOO_LONG, and then sets *out_reason to a static explanation. */
enum err ctl_line_parse(const char *text, size_t len, struct ctl_line *out,
                        const char **out_reason);

/* Prefixes the line's paths with `root`. `root` is the current path of the mount's root in the tree and has at most
 * PATH_BYTES_MAX bytes. Fails with ERR_NAME_TOO_LONG. */
enum err ctl_line_place(struct ctl_line *line, const char *root, size_t root_len);
void ctl_line_done(struct ctl_line *line);

/* The owner of the nodes that the lines create. */
struct ctl_maker {
    uint32_t uid;
    uint32_t gid;
};

/* Storage for the message of a line that changes or checks a node. The message points into the line. */
struct ctl_part {
    Wire__Part part;
    Wire__Address at;
    Wire__CreateOp create;
    Wire__WriteOp write;
    Wire__RemoveOp remove;
    Wire__CheckOp check;
    Wire__Address to;
    Wire__LinkOp link;
    char holder[PROCESS_TEXT_BYTES]; /* holder of the new node; set before ctl_line_part */
};
void ctl_line_part(const struct ctl_line *line, const struct ctl_maker *maker,
                   struct ctl_part *out);

/* True if the line changes or checks a node, and so becomes a part of a transaction. */
bool ctl_line_has_part(const struct ctl_line *line);
