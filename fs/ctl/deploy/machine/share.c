/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses and applies shares of the hosts. See share.h.
 */
#include "fs/ctl/deploy/machine/share.h"

#include <string.h>

#define PERCENT    (SHARE_WHOLE / 100)
#define DIGITS     "0123456789"
#define DIGITS_MAX 9u /* more hosts than an ensemble can have, and no overflow */
#define BLANKS     " \t\r\n"

/* Parses the share at *at, with the blanks around it, and advances *at. */
static bool parse_prefix(const char **at, struct share *out)
{
    const char *text = *at + strspn(*at, BLANKS);
    size_t digits = strspn(text, DIGITS);
    uint64_t whole = 0;
    uint64_t fraction = 0;

    if (digits == 0 || digits > DIGITS_MAX) {
        return false;
    }
    for (; digits > 0; digits--) {
        whole = 10 * whole + (uint64_t)(*text++ - '0');
    }
    bool has_fraction = text[0] == '.' && strspn(text + 1, DIGITS) != 0;
    text += has_fraction;
    for (uint64_t unit = PERCENT / 10; unit != 0 && strspn(text, DIGITS) != 0; unit /= 10) {
        fraction += unit * (uint64_t)(*text++ - '0');
    }
    text += strspn(text, BLANKS);
    out->is_percent = *text == '%';
    out->value = out->is_percent ? whole * PERCENT + fraction : whole;
    text += out->is_percent;
    *at = text + strspn(text, BLANKS);
    return out->is_percent ? out->value <= SHARE_WHOLE : !has_fraction;
}

bool share_parse(const char *text, struct share *out)
{
    return parse_prefix(&text, out) && *text == '\0';
}

bool share_parse_stages(const char *text, struct share out[static SHARES_MAX], size_t *out_count)
{
    uint64_t last[2] = {0, 0}; /* by is_percent */

    for (size_t count = 0; count < SHARES_MAX; count++) {
        struct share *share = &out[count];
        if (!parse_prefix(&text, share) || share->value <= last[share->is_percent]) {
            return false;
        }
        last[share->is_percent] = share->value;
        bool is_whole = share->is_percent && share->value == SHARE_WHOLE;
        if (*text != ',' || is_whole) {
            *out_count = is_whole ? count : count + 1;
            return *text == '\0';
        }
        text++;
    }
    return false;
}

uint64_t share_rounded_up(struct share share, uint64_t hosts)
{
    return share.is_percent ? (share.value * hosts + SHARE_WHOLE - 1) / SHARE_WHOLE : share.value;
}

uint64_t share_rounded_down(struct share share, uint64_t hosts)
{
    return share.is_percent ? share.value * hosts / SHARE_WHOLE : share.value;
}
