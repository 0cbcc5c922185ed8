/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells what a host's own file of values means for others: which names it sets, and whether it would render other files
 * than the installed ones. Does no I/O.
 */
#pragma once

#include "fs/ctl/agent/template/values.h"

/* The values in the results of one version, by their names. Starts zeroed. */
struct rendered_values {
    struct omap *texts;
    struct omap *shared_texts; /* what they would be without the host's file; a name may lack one */
};

/* Replaces `out` by the values that templates have rendered. */
void own_values_note(const struct values *values, struct rendered_values *out);

/* True if the host's file in `own` would give one of these names another value, or none. */
bool own_values_differ(const struct values *own, const struct rendered_values *rendered);

void rendered_values_done(struct rendered_values *rendered);

/* Appends each name that the host's file sets for this host, and a space. Fails with ERR_TOO_BIG if `out` has a maximum. */
enum err own_values_list(const struct values *values, struct buffer *out);

/* Gives each name of such a list this text, as if it came from the host's file. Lasts until values_select. */
void own_values_assume(struct values *values, const char *names, size_t len, const char *text);
