/* SPDX-License-Identifier: Apache-2.0
 *
 * Renders the templates of a private copy (docs/using/templates.md). Afterwards the copy looks like a version that has
 * only the results. The functions block.
 *
 * A result has at most 64 MiB, and all results together 3 GiB. An excluded result needs no values. A version fails if it has
 * X beside X.qtmpl, or a template or .qvalues that is no regular file. An agent without `install` renders nothing, and its
 * copy lacks .qsecrets.
 */
#pragma once

#include "common/base/omap.h"
#include "fs/ctl/agent/install/manifest.h"
#include "fs/ctl/agent/template/own_values.h"

/* The content of the host's file `values`. */
struct host_values {
    struct buffer bytes;
    bool is_read;   /* if not, the other fields mean nothing */
    bool is_secret; /* others cannot read the file */
};

/* The caller sets the fields before `version`, and zeroes the rest. */
struct render {
    const char *host;
    /* The version fails if the host would only lose sections of this name. May be NULL or empty. */
    const char *former_host;
    const char *values_file;     /* the host's own; may be NULL */
    const char *const *excludes; /* these results need no values */
    const char *template_name;   /* if not NULL, the copy is one of single_template.h */
    const char *copy;
    int copy_fd;
    int place_fd; /* -1 if the place is missing */
    const struct manifest *installed;
    bool is_current; /* the host runs this version, so its installed results are the right ones */
    bool reads_earlier; /* the installed results may have secrets that the caller does not know */
    bool
        lists_unknown; /* warn of each unknown name of the host's file, not only of a mistyped one */
    const struct host_values *given_values; /* if not NULL, it takes the place of values_file */
    struct omap *secrets;   /* gets the secrets of the host, as in mask.h; may be NULL */
    struct buffer *problem; /* gets the mistake that fails the version */
    struct buffer *notes;   /* gets warnings, each with a zero byte */

    uint64_t version;          /* a hash of the names and data of the templates and of .qvalues */
    uint64_t stamp;            /* the same with their modes and .qsecrets; 0 if there are none */
    struct manifest templates; /* by the paths of their results; sorted */
    bool needs_host_values;
    bool has_typo; /* a name in the host's file is probably mistyped, so a default applies */
    struct host_values host_values; /* those that were used, also after a failure */
    struct rendered_values rendered;
    struct buffer secrets_file; /* the content of .qsecrets */
};

/* On failure, returns false and sets errno, to EINVAL if there is a problem. Call render_done in any case. */
bool render_copy(struct render *render);
void render_done(struct render *render);

/* Adds the secrets of a host's file to the map, as far as it can be read. */
void render_read_secrets(const char *host, const char *values_file, struct omap *secrets);

/* Adds the host's file to the values. Returns false if it is wrong or cannot be read. */
bool render_read_values(const char *values_file, struct values *values);
