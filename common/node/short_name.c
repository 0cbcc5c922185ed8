/* SPDX-License-Identifier: Apache-2.0
 *
 * Two names have the same short form only if they begin alike and their hashes collide.
 */
#include "common/node/short_name.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/utf8.h"
#include "common/wire/digest.h"

#define COOKIE_DIGITS 16u
#define TAIL_BYTES    (1u + COOKIE_DIGITS)
#define HEAD_BYTES    (SHORT_NAME_BYTES_MAX - TAIL_BYTES)

size_t short_name_of(const void *name, size_t len, char out[static SHORT_NAME_BYTES_MAX + 1])
{
    if (len <= SHORT_NAME_BYTES_MAX) {
        memcpy(out, name, len);
        out[len] = '\0';
        return len;
    }
    size_t head = utf8_fit(name, len, HEAD_BYTES);
    memcpy(out, name, head);
    (void)snprintf(out + head, TAIL_BYTES + 1, "~%016" PRIx64, digest_cookie(name, len));
    return head + TAIL_BYTES;
}

static bool is_short_form(const void *form, size_t form_len, const void *name, size_t len)
{
    char text[SHORT_NAME_BYTES_MAX + 1];

    return len > SHORT_NAME_BYTES_MAX && short_name_of(name, len, text) == form_len &&
           memcmp(text, form, form_len) == 0;
}

bool short_name_matches(const void *a, size_t a_len, const void *b, size_t b_len)
{
    if (a_len == b_len) {
        return memcmp(a, b, a_len) == 0;
    }
    return is_short_form(a, a_len, b, b_len) || is_short_form(b, b_len, a, a_len);
}

bool short_name_parse_cookie(const uint8_t *name, size_t len, uint64_t *out)
{
    *out = 0;
    if (len > SHORT_NAME_BYTES_MAX || len < SHORT_NAME_BYTES_MAX - UTF8_TAIL_BYTES_MAX ||
        name[len - TAIL_BYTES] != '~') {
        return false;
    }
    for (size_t i = len - COOKIE_DIGITS; i < len; i++) {
        bool is_digit = name[i] >= '0' && name[i] <= '9';
        if (!is_digit && !(name[i] >= 'a' && name[i] <= 'f')) {
            return false;
        }
        *out = *out << 4 | (uint64_t)(is_digit ? name[i] - '0' : name[i] - 'a' + 10);
    }
    return true;
}
