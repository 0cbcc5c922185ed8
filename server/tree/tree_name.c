/* SPDX-License-Identifier: Apache-2.0
 *
 * Short names, which a mount shows instead of names that are too long for it.
 *
 * A short name is the start of the name, a tilde and the name's cookie. The rows of a directory are sorted by cookie,
 * so the node is found directly. Two names in a directory have the same short name only if their hashes collide.
 */
#include <inttypes.h>
#include <stdio.h>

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
    struct node_name short_name;
    struct buffer *found; /* the long name */
};

static bool compare(void *arg, const struct row *row)
{
    const struct search *search = arg;
    struct node_name name = row_name(row);
    char text[SHORT_NAME_BYTES_MAX + 1];

    if (name.len <= NAME_BYTES_OLD ||
        !name_equals(name_of(text, tree_short_name(name, text)), search->short_name)) {
        return true;
    }
    append(search->found, name.bytes, name.len);
    return false;
}

bool node_load_short(struct tree *tree, uint64_t parent, struct node_name name, struct node *out)
{
    struct buffer *found = &tree->links.bytes;
    uint64_t cookie = 0;

    if (tree->feature_level < FEATURE_POSIX || !take_cookie(name.bytes, name.len, &cookie)) {
        return false;
    }
    struct row_key key = key_of_pair(CHILD_ROW, parent, cookie);
    buffer_clear(found);
    return !row_scan(tree, key, key.len, compare, &(struct search){name, found}) &&
           node_load_child(tree, parent, name_of(found->data, found->len), out);
}
