/* SPDX-License-Identifier: Apache-2.0
 *
 * A part of the hosts, as the options of a deploy name it: a number such as 3, or a percentage such as 0.5%.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SHARE_WHOLE 100000u /* 100%; a percentage has up to three decimals */
#define SHARES_MAX  32u     /* in one list; each is a stage, with its own wait */

struct share {
    bool is_percent;
    uint64_t value; /* hosts, or parts of SHARE_WHOLE */
};

/* Parses the whole text. Returns false if it is no share. */
bool share_parse(const char *text, struct share *out);

/* Parses shares that are separated by commas. Returns false unless there are 1 to SHARES_MAX, none is 0, and each is larger
 * than the earlier ones of its kind. A 100% must come last, and is left out of the result. */
bool share_parse_stages(const char *text, struct share out[static SHARES_MAX], size_t *out_count);

/* These two return the number of hosts that the share stands for. */
uint64_t share_rounded_up(struct share share, uint64_t hosts);
uint64_t share_rounded_down(struct share share, uint64_t hosts);
