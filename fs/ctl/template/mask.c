/* SPDX-License-Identifier: Apache-2.0
 *
 * See mask.h. The search also starts inside a secret, so two that overlap are both hidden.
 */
#include "fs/ctl/template/mask.h"

#include <sys/param.h>

#define UNDECIDED SIZE_MAX

static bool is_word_byte(uint8_t byte)
{
    return (byte >= '0' && byte <= '9') || (byte >= 'a' && byte <= 'z') ||
           (byte >= 'A' && byte <= 'Z');
}

/* Returns the length of the longest secret at the start of the text, or 0, or UNDECIDED if the next piece decides. */
static size_t match(const struct mask *mask, const struct omap *secrets, const uint8_t *text,
                    size_t len, bool is_end)
{
    size_t longest = 0;

    for (const struct omap_entry *secret = omap_seek(secrets, text, 1);
         secret != NULL && secret->key[0] == text[0]; secret = omap_next(secrets, secret)) {
        bool is_short = secret->key_len <= MASK_SHORT_BYTES_MAX;
        if ((is_short && (mask->skips_short || mask->is_in_word)) ||
            memcmp(secret->key, text, MIN(len, secret->key_len)) != 0) {
            continue;
        }
        if (!is_end && len < secret->key_len + is_short) {
            return UNDECIDED;
        }
        if (len == secret->key_len ||
            (len > secret->key_len && !(is_short && is_word_byte(text[secret->key_len])))) {
            longest = MAX(longest, secret->key_len);
        }
    }
    return longest;
}

void mask_add(struct mask *mask, const struct omap *secrets, const void *bytes, size_t len,
              bool is_end, struct buffer *out)
{
    struct buffer *held = &mask->held;
    size_t at = 0;

    (void)buffer_append(held, bytes, len);
    for (; at < held->len; at++) {
        size_t found = match(mask, secrets, held->data + at, held->len - at, is_end);
        if (found == UNDECIDED) {
            break;
        }
        if (mask->hidden == 0) {
            (void)(found != 0 ? buffer_append(out, "***", 3)
                              : buffer_append_u8(out, held->data[at]));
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
