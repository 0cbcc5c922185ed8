/* SPDX-License-Identifier: Apache-2.0
 *
 * The agent's actions on local files: the installation, and the rollback copy for `exec`. The work runs on another thread,
 * so that a slow disk costs no session.
 */
#pragma once

#include "fs/ctl/agent/context.h"
#include "fs/ctl/agent/host_values.h"
#include "fs/ctl/agent/install/install.h"
#include "fs/ctl/agent/install/saved_name.h"
#include "fs/ctl/agent/kept.h"
#include "fs/ctl/agent/proven_values.h"

struct host_files {
    struct context *context;
    struct install install;
    struct kept kept;
    struct proven_values proven;
    struct host_values_watch values;
    struct saved_names names;
};

/* Opens context->workdir, and loads what an earlier agent has left there. On failure, prints an error and returns false.
 * Call host_files_close in any case. */
bool host_files_open(struct host_files *files, struct context *context);

/* Gives the state's copy the permissions that will be installed. Fails with AGENT_TRANSIENT, or with AGENT_FAILED if the
 * state can never be installed at this place. A rollback gets the values of its current try. */
enum agent_result host_files_admit(struct host_files *files, const struct agent *agent,
                                   struct state *state);

/* The same for a state that is only checked. Call install_resume in any case. */
enum agent_result host_files_admit_other(struct host_files *files, const struct state *state);

/* Records an errno as the reason why a file cannot be installed. Returns AGENT_TRANSIENT or AGENT_FAILED. */
enum agent_result host_files_fail(struct host_files *files, const char *file, int error);

/* The actions of the same names. `keeps` makes the state the rollback copy. */
enum agent_result host_files_install(struct host_files *files, struct state *state,
                                     bool *out_is_unchanged);
enum agent_result host_files_commit(struct host_files *files, struct state *state, bool keeps);
enum agent_result host_files_restore(struct host_files *files);
void host_files_abort(struct host_files *files);

/* Saves the values of the state for a later rollback, if the service is healthy. Call this just before the commit. */
void host_files_save_values(struct host_files *files, const struct agent *agent,
                            struct state *state);

/* These two call kept_confirm and kept_take. */
void host_files_confirm(struct host_files *files, struct state *state);
bool host_files_take_kept(struct host_files *files, uint64_t zxid, struct state *out);

/* Returns the first names of the installed files that were edited on the host. A file of values that the host has not
 * installed yet counts too. Also brings values.report up to date. */
const struct buffer *host_files_find_edits(struct host_files *files);

void host_files_close(struct host_files *files);
