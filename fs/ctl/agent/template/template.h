/* SPDX-License-Identifier: Apache-2.0
 *
 * Replaces each {{ name }} of a template by its value, once (docs/using/templates.md, "Templates"). Does no I/O.
 * A first line such as "# qtmpl: [[ ]]", the "heading", chooses other delimiters, and is no part of the result.
 *
 * The functions fail with ERR_CONFIG and a problem as in values.h.
 *
 * The comment of a heading may begin and end with any signs. A delimiter has no letter, digit, "_" or "-". A template in
 * UTF-16 is a mistake.
 */
#pragma once

#include "common/base/limits.h"
#include "fs/ctl/agent/template/values.h"

#define TEMPLATE_SUFFIX           ".qtmpl"
#define TEMPLATE_RESULT_BYTES_MAX FILE_BYTES_LIMIT /* a result is a file of the version */

/* The agent and a deploy refuse these in the same words. */
#define TEMPLATE_NOT_REGULAR "must be a regular file"
#define TEMPLATE_HAS_RESULT  "the same name without " TEMPLATE_SUFFIX " exists too; remove one"

struct template_file {
    const char *name; /* for problems */
    const struct buffer *text;
};

/* Returns the length of the path of the template's result, or 0 if this path is no template. */
size_t template_result_len(const char *path);

/* Checks the syntax, and notes which values the template uses. They need not be defined. */
enum err template_check(const struct template_file *file, struct values *values,
                        struct buffer *problem);

/* Does the same, and sets `out` to the result. *out_has_secret says whether that has a secret value. */
enum err template_render(const struct template_file *file, struct values *values,
                         struct buffer *problem, struct buffer *out, bool *out_has_secret);

/* Adds to values->secrets what an earlier result of this valid template has in the place of secrets. Compares
 * only lines that `result` lacks, and finds nothing for a line of the template that has changed since. */
void template_find_secrets(const struct template_file *file, struct values *values,
                           const struct buffer *earlier, const struct buffer *result);

bool template_has_heading(const struct template_file *file);

/* True if the second line would be a heading if it were the first. */
bool template_has_late_heading(const struct template_file *file);

/* True if the template has only literal text. */
bool template_is_literal(const struct template_file *file);

/* True if the text has a {{ NAME }}. */
bool template_has_placeholder(const char *text);

/* Returns the first line with one of Jinja's {% %} or {# #}, which would stay in the result, or 0. */
int template_find_tag(const struct template_file *file);
