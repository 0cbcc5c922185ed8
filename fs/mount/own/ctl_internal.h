/* SPDX-License-Identifier: Apache-2.0
 *
 * State shared by ctl.c, which reads lines, and ctl_change.c, which executes the lines that change the tree.
 */
#pragma once

#include "fs/mount/own/ctl_line.h"
#include "fs/mount/tasks/task.h"

struct ctl {
    struct mount *mount;
    struct buffer answer;
    size_t read; /* bytes of the answer already read */

    struct task *task;     /* the write that is in flight, or NULL */
    struct caller *caller; /* the writer; replicas check its permissions unless it is root */
    struct buffer text;
    size_t at; /* offset of the next line in `text` */
    const char *reason;
    size_t failed_part; /* number of the failed line, from 1; 0: none */

    /* A transaction, or the single line being executed. */
    bool multi;
    bool refused; /* a line was refused: the commit will fail */
    struct ctl_line *lines;
    size_t line_count;
    size_t line_capacity;
    size_t line_bytes;
    bool executing;   /* the lines are executing; any outcome clears them */
    size_t policy_at; /* the line whose directory policy is being fetched */
};

static inline struct ctl *ctl_of(const struct fuse_file_info *fi)
{
    return (struct ctl *)(uintptr_t)fi->fh;
}

/* Executes ctl->lines as one transaction, then continues with the rest of the text. */
void ctl_change(struct ctl *ctl);

/* Discards ctl->lines and ends the transaction. */
void ctl_lines_clear(struct ctl *ctl);

/* Executes lines until one has to wait or fails, or all are done. */
void ctl_go_on(struct ctl *ctl);
