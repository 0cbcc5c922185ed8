/* SPDX-License-Identifier: Apache-2.0
 *
 * Short names, which a mount shows instead of names that are too long for it.
 *
 * A short name is the start of the name, a tilde and the name's cookie. The rows of a directory are sorted by cookie,
 * so the node is found directly. Two names in a directory have the same short name only if their hashes collide.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/check.h"
#include "common/version.h"
#include "server/tree/tree_internal.h"

#define COOKIE_DIGITS 16u
#define TAIL_BYTES    (1u + COOKIE_DIGITS)
#define HEAD_BYTES    (SHORT_NAME_BYTES_MAX - TAIL_BYTES)
#define UTF8_REST_MAX 3u /* continuation bytes of a character */

size_t tree_name_bytes_max(const struct tree *tree)
{
    return tree->feature_level >= FEATURE_POSIX ? NAME_BYTES_MAX : NAME_BYTES_OLD;
}

size_t tree_short_name(struct node_name name, char out[static SHORT_NAME_BYTES_MAX + 1])
{
    size_t head = HEAD_BYTES;

    CHECK_OP(name.len, >, HEAD_BYTES);
    while (head > HEAD_BYTES - UTF8_REST_MAX && (name.bytes[head] & 0xc0u) == 0x80u) {
        head--; /* do not split a character */
    }
    memcpy(out, name.bytes, head);
    (void)snprintf(out + head, TAIL_BYTES + 1, "~%016" PRIx64, tree_cookie(name));
    return head + TAIL_BYTES;
}

/* Parses the cookie of a short name. False: `name` is not a short name. */
static bool take_cookie(const uint8_t *name, size_t len, uint64_t *out)
{
    *out = 0;
    if (len > SHORT_NAME_BYTES_MAX || len < SHORT_NAME_BYTES_MAX - UTF8_REST_MAX ||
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

struct search {
    const uint8_t *name;
    size_t name_len;
    struct buffer *found; /* the long name */
};

static bool compare(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                    size_t value_len)
{
    const struct search *search = arg;
    struct node_name name;
    char text[SHORT_NAME_BYTES_MAX + 1];

    (void)value;
    (void)value_len;
    name.bytes = key_name(key, key_len, &name.len);
    if (name.len <= NAME_BYTES_OLD || tree_short_name(name, text) != search->name_len ||
        memcmp(text, search->name, search->name_len) != 0) {
        return true;
    }
    CHECK(buffer_append(search->found, name.bytes, name.len) == ERR_OK);
    return false;
}

bool node_load_short(struct tree *tree, uint64_t parent, const uint8_t *name, size_t name_len,
                     struct node *out)
{
    struct search search = {.name = name, .name_len = name_len, .found = &tree->links.bytes};
    uint64_t cookie = 0;

    if (tree->feature_level < FEATURE_POSIX || !take_cookie(name, name_len, &cookie)) {
        return false;
    }
    struct row_key key = key_of_children(parent, cookie);
    buffer_clear(search.found);
    row_scan(tree, &key, key.len, compare, &search);
    return search.found->len != 0 &&
           node_load_child(tree, parent, search.found->data, search.found->len, out);
}
