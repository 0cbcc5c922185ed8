/* SPDX-License-Identifier: Apache-2.0
 *
 * See mask.h. The search also starts inside a secret, so two that overlap are both hidden.
 */
#include "fs/ctl/agent/template/mask.h"

#include <sys/param.h>

#define UNDECIDED SIZE_MAX

static bool is_word_byte(uint8_t byte)
{
    return (byte >= '0' && byte <= '9') || (byte >= 'a' && byte <= 'z') ||
           (byte >= 'A' && byte <= 'Z');
}

static size_t common_len(const struct omap_entry *secret, const uint8_t *text, size_t len)
{
    size_t common = 0;

    while (common < MIN(len, secret->key_len) && secret->key[common] == text[common]) {
        common++;
    }
    return common;
}

/* Returns the length of the longest secret at the start of the text, or 0, or UNDECIDED if the next piece decides.
 *
 * Each step finds the first secret that has one more byte in common with the text. A secret that the text begins with
 * sorts before all longer ones, so no step passes it. */
static size_t match(const struct mask *mask, const struct omap *secrets, const uint8_t *text,
                    size_t len, bool is_end)
{
    bool skips_short = mask->skips_short || mask->is_in_word;
    size_t longest = 0;

    for (size_t wanted = 1; wanted <= len;) {
        const struct omap_entry *secret = omap_seek(secrets, text, wanted);
        size_t common = secret != NULL ? common_len(secret, text, len) : 0;
        if (secret == NULL || common < wanted) {
            break;
        }
        if (common == len && !is_end) {
            return UNDECIDED;
        }
        bool ends_word = common == len || !is_word_byte(text[common]);
        if (common == secret->key_len &&
            (common > MASK_SHORT_BYTES_MAX || (ends_word && !skips_short))) {
            longest = common;
        }
        wanted = common + 1;
    }
    return longest;
}

void mask_add(struct mask *mask, const struct omap *secrets, const void *bytes, size_t len,
              bool is_end, struct buffer *out)
{
    struct buffer *held = &mask->held;
    size_t at = 0;

    buffer_append(held, bytes, len);
    for (; at < held->len; at++) {
        size_t found = match(mask, secrets, held->data + at, held->len - at, is_end);
        if (found == UNDECIDED) {
            break;
        }
        if (mask->hidden == 0 && found != 0) {
            buffer_append(out, "***", 3);
        } else if (mask->hidden == 0) {
            buffer_append_u8(out, held->data[at]);
        }
        mask->hidden = MAX(MAX(mask->hidden, found), 1) - 1;
        mask->is_in_word = is_word_byte(held->data[at]);
    }
    buffer_consume(held, at);
    mask->is_in_word = mask->is_in_word && !is_end;
}

void mask_done(struct mask *mask)
{
    buffer_done(&mask->held);
}
