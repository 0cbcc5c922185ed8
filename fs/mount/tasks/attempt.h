/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides how to answer a thread whose system call the kernel may repeat. It does no I/O; retry.c supplies the facts.
 *
 * After ESTALE the kernel walks the path again and repeats the request, but only once. The mount uses this second try to
 * keep `chmod dir/f` from changing a file that another host has just replaced:
 *
 *     kernel               mount
 *     LOOKUP dir, f   ->   answers from its cache, and notes both for this thread
 *     SETATTR         ->   checks that path (path_check.h); f was replaced: ESTALE
 *     LOOKUP dir, f   ->   waits for a barrier, and answers with the new file
 *     SETATTR         ->   changes it without a check
 *
 * FUSE does not say which requests belong to one system call, so the second SETATTR may as well be a later chmod. The
 * answer does not matter. After a refusal the thread is "careful" until its next request: each path that it begins waits
 * for a barrier. That request needs no check, whichever call it belongs to.
 *
 * The kernel also spends the second try "unasked": after a lookup in a removed directory, and if it cannot move the dentry
 * of a directory (ops_moved.c). The mount lets that happen to a rename, a removal or an open for writing only if the thread
 * is careful. Other changes get a further try from the kernel, and readers must not wait.
 */
#pragma once

#include "fs/mount/base/process_call.h"

/* A careful thread waits for at most this many barriers; its request is then checked. A rename begins four paths, and each
 * symlink adds one. Without ptrace access, each name counts as a path. */
#define ATTEMPT_BARRIERS_MAX 32u

/*          +--- a lookup fails, or a dentry does not move ---> UNASKED
 *  FIRST --+
 *          +--- the mount refuses a request ---> SAME_PATH --- a lookup finds a file ---> LOOKED_UP
 *
 * Each state returns to FIRST with the thread's next request, or when the thread is seen in another system call. */
enum attempt {
    ATTEMPT_FIRST,   /* the kernel would repeat the call after ESTALE */
    ATTEMPT_UNASKED, /* it has probably begun its second try for a reason of its own */
    /* The mount has asked for a second try, which has looked up no file so far.
     * The kernel skips that lookup if the path ends in a bind mount, /proc/PID/fd or a file handle. */
    ATTEMPT_SAME_PATH,
    ATTEMPT_LOOKED_UP, /* the second try has looked its file up again */
};

/* The state of one thread. Starts zeroed. */
struct attempts {
    enum attempt attempt;
    uint64_t call_hash; /* of the call to which this state belongs, or 0 if unknown */
    unsigned barriers;  /* the thread is careful while this is not 0 */
    bool is_synced;     /* a barrier has preceded the path that the thread walks now */
    uint64_t offered;   /* the nodeid of a moved directory that it has not entered yet, or 0 */
};

/* How a LOOKUP follows the thread's earlier ones. */
enum lookup_place {
    PLACE_NEXT,       /* it is in the directory that the last one has found, or it is the first */
    PLACE_UNCLEAR,    /* it may begin a path, as after a symlink or ".." */
    PLACE_NEW_PATH,   /* none of them leads to its directory */
    PLACE_AFTER_MISS, /* a missing name in another directory has ended the last call */
};

struct attempt_event {
    enum {
        ATTEMPT_LOOKUP,     /* a LOOKUP arrives: ANSWER, BARRIER or BRIEF_BARRIER */
        ATTEMPT_SYNCED,     /* a barrier has passed */
        ATTEMPT_NOT_SYNCED, /* it has failed, or has shown that the path so far is outdated */
        ATTEMPT_FILE,       /* the LOOKUP has found a regular file */
        ATTEMPT_DIR,        /* it has found a directory: ANSWER, ALIAS, or BARRIER and look again */
        ATTEMPT_NO_DIR,     /* another host has removed its directory: ESTALE or ENOENT */
        ATTEMPT_ENTER,      /* a request for the directory `nodeid` arrives */
        ATTEMPT_REQUEST,    /* the open or change arrives: CHECK, CHECK_AGAIN or ANSWER */
        ATTEMPT_REFUSAL,    /* the mount answers that request with ESTALE */
    } kind;
    struct process_call call; /* of LOOKUP, DIR, NO_DIR, REQUEST and REFUSAL */
    enum lookup_place place;  /* LOOKUP */
    uint64_t nodeid;          /* DIR, ENTER */

    /* DIR */
    bool is_elsewhere; /* the kernel may have to move the dentry */
    bool cannot_fail;  /* but the dentry is in the right parent already */
    bool would_loop;   /* the move would give ELOOP */
    bool was_returned; /* the kernel has given the last offer back, without trying the move */
    bool has_waited;   /* this LOOKUP has had its BARRIER */

    /* REQUEST, REFUSAL */
    bool is_reader;    /* it is an open that changes nothing */
    bool skips_lookup; /* REQUEST: the kernel may have used a lent name that no barrier covers */
    bool is_synced;    /* REFUSAL: a barrier has passed during the request */
};

enum attempt_action {
    ATTEMPT_ANSWER,
    ATTEMPT_BARRIER,
    ATTEMPT_BRIEF_BARRIER, /* the caller may be a reader, which must not wait out an outage */
    ATTEMPT_ALIAS,
    ATTEMPT_ESTALE,
    ATTEMPT_ENOENT,
    ATTEMPT_CHECK,       /* check the path; the kernel would repeat the call */
    ATTEMPT_CHECK_AGAIN, /* check the path, although an ESTALE may reach the program */
};

/* Events whose comment names no action give ATTEMPT_ANSWER. A REQUEST leaves `attempt` and `is_synced` for the request to
 * read; the thread's next call starts with a zeroed state. */
enum attempt_action attempt_step(struct attempts *state, const struct attempt_event *event);

/* True if the call of a LOOKUP or REQUEST does not matter. This spares most requests a look into /proc. */
bool attempt_is_idle(const struct attempts *state);

/* True unless the request is the second try that the mount has asked for. `is_doubtful` means ATTEMPT_CHECK_AGAIN. */
bool attempt_may_be_first(enum attempt attempt, bool is_doubtful);

/* The state of the path of an OPEN, after any barrier. */
struct open_facts {
    enum attempt attempt;
    bool is_doubtful;
    bool writes;
    bool is_empty; /* so the file may be a lock file */
    bool is_removed;
    bool is_removed_elsewhere; /* and another host has done that */
    bool has_moved;            /* another host has changed a name of the path since its lookup */
    bool has_new_permissions; /* another host has changed permissions that a writer has relied on */
};

struct open_verdict {
    bool needs_retry; /* answer ESTALE, if the kernel would repeat the open */
    bool is_outdated; /* if the open goes on, its path may be older than the system call */
};

struct open_verdict attempt_judge_open(const struct open_facts *facts);
