/* SPDX-License-Identifier: Apache-2.0
 *
 * See pem.h.
 */
#include "fs/ctl/copy/put/pem.h"

#include <string.h>

#define DASHES "-----"
#define BEGIN  DASHES "BEGIN "
#define LAYOUT " \t\r\n\"'," /* what may stand between the lines of a key, apart from escapes */

#define WORD_BYTES_MIN 8u  /* "YOUR KEY HERE" is no key */
#define LINE_BYTES_MIN 40u /* so long a word is a key, whatever stands beside it */

static bool is_base64(uint8_t byte)
{
    return (byte >= 'A' && byte <= 'Z') || (byte >= 'a' && byte <= 'z') ||
           (byte >= '0' && byte <= '9') || byte == '+' || byte == '/' || byte == '=';
}

/* Returns the place of the text, or `end`. */
static const uint8_t *find(const uint8_t *at, const uint8_t *end, const char *text)
{
    /* An empty buffer has no bytes, and memmem must not get NULL. */
    const uint8_t *found = at != NULL ? memmem(at, (size_t)(end - at), text, strlen(text)) : NULL;

    return found != NULL ? found : end;
}

/* Sets `out` to the letters of the text between two marks. Returns false if they are no key. */
static bool read_body(const uint8_t *at, const uint8_t *end, struct buffer *out)
{
    size_t word = 0;
    size_t longest = 0;
    bool has_other_signs = false;

    buffer_clear(out);
    for (; at < end; at++) {
        word = is_base64(*at) ? word + 1 : 0;
        longest = word > longest ? word : longest;
        if (word != 0) {
            buffer_append_u8(out, *at);
        } else if (*at == '\\') {
            at += at + 1 < end && (at[1] == 'n' || at[1] == 'r');
        } else if (strchr(LAYOUT, *at) == NULL) {
            has_other_signs = true;
        }
    }
    return longest >= (has_other_signs ? LINE_BYTES_MIN : WORD_BYTES_MIN);
}

static void find_in_text(const uint8_t *at, const uint8_t *end, struct omap *out)
{
    AUTO(buffer_done) struct buffer key = {0};

    while ((at = find(at, end, BEGIN)) != end) {
        const uint8_t *label = at + strlen(BEGIN);
        at = find(label, end, DASHES);
        if (at == end || find(label, at, "PRIVATE KEY") == at) {
            continue;
        }
        const uint8_t *body = at + strlen(DASHES);
        const uint8_t *mark = find(body, end, DASHES);
        bool is_closed = (size_t)(end - mark) >= strlen(DASHES "END") &&
                         memcmp(mark, DASHES "END", strlen(DASHES "END")) == 0;
        if (is_closed && read_body(body, mark, &key)) {
            omap_put(out, key.data, key.len, "", 0);
        }
    }
}

void pem_find_private_keys(const struct buffer *data, struct omap *out)
{
    if (data->len < strlen(BEGIN)) {
        return;
    }
    const uint8_t *end = data->data + data->len;
    find_in_text(data->data, end, out);

    /* PowerShell writes UTF-16, in which each letter of a key has a zero byte beside it. */
    if (memmem(data->data, data->len, "-\0B\0E\0G\0I\0N", 11) == NULL) {
        return;
    }
    AUTO(buffer_done) struct buffer narrow = {0};
    for (const uint8_t *at = data->data; at < end; at++) {
        if (*at != 0) {
            buffer_append_u8(&narrow, *at);
        }
    }
    find_in_text(narrow.data, narrow.data + narrow.len, out);
}
