/* SPDX-License-Identifier: Apache-2.0
 *
 * The options of `-o`. One table has their names, values, defaults and help. Any thread may call these functions.
 */
#pragma once

#include "fs/mount/base/mount_options.h"

/* Gives each option its default. `out` must be zeroed, and owns no memory afterwards. */
void option_table_preset(struct mount_options *out);

/* Applies one option, which is NAME or NAME=VALUE. Fails with ERR_INVALID and a message in `error`. */
enum err option_table_take(const char *word, struct mount_options *out, struct buffer *error);

/* Appends the options that change what programs get, and in which `options` differs from `defaults`, with commas between. */
void option_table_show(const struct mount_options *options, const struct mount_options *defaults,
                       struct buffer *out);

/* Appends the lines of --help. */
void option_table_help(struct buffer *out);
