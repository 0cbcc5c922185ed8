/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes a path equal to a local directory or file, for `quorumctl put` and `quorumctl deploy`.
 */
#pragma once

#include "fs/ctl/copy/plan/plan.h"

/* The strings must outlive the put. */
struct put_options {
    const char *local;
    const char *to;              /* the target as the user gave it */
    const char *const *excludes; /* as subtree.excludes */
    bool deletes;                /* remove what `local` lacks */
    bool keeps_owners; /* nodes keep their owners, and new ones get those of their directory */
    /* Leave out what agents leave out (subtree_left_out), refuse placeholders (put_clone.h), and change no directory with its own
     * history setting, because a pin would not hold that change back. */
    bool is_deploy;
    bool allows_empty; /* a deploy may empty a submodule that is not checked out */
    bool copies_modes; /* the copy may open existing names further */
    /* May be NULL, and may be filled later: the version of an unfinished deploy, before its rollback. Its names count as existing. */
    const struct subtree *unfinished;
    bool asks_git;                /* compare the source with its clone; see put_clone.h */
    const char *const *publics;   /* the ignored files that may be deployed, beside `privates` */
    const char *const *privates;  /* see put_modes.privates */
    const struct buffer *secrets; /* if not NULL, the content of .qsecrets at the top */
    const struct buffer *given_secrets; /* see local_extra.original */
    plan_review *review; /* may be NULL; called after each plan, also if it is not sent */
    plan_guard *guard;   /* may be NULL; called after each read of the current state */
    void *arg;
};

struct put;

/* Reads the local names. On failure, prints an error and returns false. Call put_close in any case. */
bool put_open(struct ctl *ctl, const struct put_options *options, struct put **out);
void put_close(struct put *put); /* accepts NULL */

Wire__Kind put_local_kind(const struct put *put);

/* Returns the local nodes. */
const struct subtree *put_source(const struct put *put);

/* Compares ctl->path with the local nodes, and changes what differs. If `options` is NULL, only compares. `condition` is
 * as in struct plan. Sets *out_zxid to the transaction, or to 0 if there is none. Prints an error as plan_fail does.
 * May be called again after an error. */
enum err put_send(struct put *put, const struct plan_options *options, Wire__CheckOp *condition,
                  uint64_t *out_zxid);

/* Only compares, with the state that ctl->path had at `base_zxid`, or with the current one if that is 0. */
enum err put_compare(struct put *put, uint64_t base_zxid);

/* Prints the warnings about the last comparison, on stderr. */
void put_warn(const struct put *put);

/* Returns the differences that put_send has found. */
const struct plan *put_plan(const struct put *put);
