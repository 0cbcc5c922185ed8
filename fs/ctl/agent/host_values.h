/* SPDX-License-Identifier: Apache-2.0
 *
 * Follows the values of this host between its rounds: what its own file sets, and whether the installed files have that.
 * The functions block.
 */
#pragma once

#include "fs/ctl/agent/install/install.h"

/* The fields are those of wire.proto's ReportOp. */
struct values_report {
    bool lists_names;
    bool has_new_values;
    bool took_new_values;
    size_t names_len;
    char names[OWN_NAMES_BYTES_MAX];
};

/* Starts zeroed. */
struct host_values_watch {
    struct values_report report;
    struct rendered_values installed; /* by the last commit of this process */
    bool needs_file;                  /* that commit has read the host's file */
    bool takes_new_values;            /* the round that is under way */
};

/* Reads the host's file, and brings watch->report up to date. */
void host_values_look(struct host_values_watch *watch, const struct host_rules *rules);

/* Call this in each round, once install->given_values is set. */
void host_values_note_round(struct host_values_watch *watch, const struct install *install);

/* Call this after install_commit. Takes the rendered values over, and saves the version's secrets in the private directory. */
void host_values_note_commit(struct host_values_watch *watch, struct install *install);

/* Adds the secrets of the host's file and those that an earlier process has saved. A command can print them before this
 * process has read any version. */
void host_values_read_secrets(const struct install *install, struct omap *secrets);

void host_values_done(struct host_values_watch *watch);
