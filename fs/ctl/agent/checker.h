/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs the command `check`, and shows it the files that it must judge.
 *
 * A host refuses a version whose check fails on a full disk, and a deploy counts that like any other refusal. But the agent
 * repeats that check at least twice a minute, and applies the version once it passes. A disk counts as full if the check's
 * output says so, or if that of `state`, `install` or TMPDIR has less than 64 MiB or 1,024 inodes left, and less than a
 * quarter of its size.
 */
#pragma once

#include "fs/ctl/agent/host_files.h"
#include "fs/ctl/agent/source.h"

struct checker {
    struct context *context;
    struct source *source;
    struct host_files *files;
    bool previews; /* the agent may mount, so it uses preview.h */
    /* A second copy of the new version for checker_run_in_place, because a check may change its copy. */
    struct state spare;
    bool has_lacked_room; /* the last run has failed, and a full disk may be the cause */
};

void checker_init(struct checker *checker, struct source *source, struct host_files *files);

/* Call this before the first run for a new version. Fails with AGENT_TRANSIENT. */
enum agent_result checker_prepare(struct checker *checker, const struct state *state,
                                  enum agent_view *out_view);

/* The three actions AGENT_DO_CHECK*. `state` is the new version, or empty if the round has none. */
enum agent_result checker_run(struct checker *checker, const struct state *state,
                              uint64_t cancel_ms);
enum agent_result checker_run_in_place(struct checker *checker, struct state *state,
                                       uint64_t cancel_ms);
enum agent_result checker_run_current(struct checker *checker, struct state *state,
                                      uint64_t cancel_ms);

/* Gives `state` the copy of checker_run_in_place. Fails like context_export. */
enum agent_result checker_take_spare(struct checker *checker, struct state *state);

/* Ends a round. */
void checker_release(struct checker *checker);
