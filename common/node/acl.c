/* SPDX-License-Identifier: Apache-2.0
 *
 * Encodes, parses, validates and prints ACLs.
 */
#include "common/node/acl.h"

#include <arpa/inet.h>
#include <string.h>

#include "common/base/limits.h"

#define IP_BYTES_MAX   16u
#define LINE_BYTES_MIN 7u /* a line with an empty scheme and id */

const struct acl_line acl_open = {
    .perms = ACL_ALL,
    .scheme = (const uint8_t *)"world",
    .scheme_len = 5,
    .id = (const uint8_t *)"anyone",
    .id_len = 6,
};

static bool is_text(const uint8_t *bytes, size_t len, const char *text)
{
    return len == strlen(text) && memcmp(bytes, text, len) == 0;
}

/* ---- the list ---- */

bool acl_next(const uint8_t *list, size_t len, size_t *at, struct acl_line *out)
{
    size_t left = len - *at;

    if (left < LINE_BYTES_MIN || left < LINE_BYTES_MIN + list[*at + 4]) {
        return false;
    }
    const uint8_t *from = list + *at;
    out->perms = get_be32(from);
    out->scheme_len = from[4];
    out->scheme = from + 5;
    out->id_len = get_be16(out->scheme + out->scheme_len);
    out->id = out->scheme + out->scheme_len + 2;
    if (out->id_len > left - LINE_BYTES_MIN - out->scheme_len) {
        return false;
    }
    *at += LINE_BYTES_MIN + out->scheme_len + out->id_len;
    return true;
}

enum err acl_append(struct buffer *list, const struct acl_line *line)
{
    size_t len = sizeof line->perms + sizeof line->scheme_len + line->scheme_len +
                 sizeof line->id_len + line->id_len;

    if (buffer_reserve(list, len) == NULL) {
        return ERR_TOO_BIG;
    }
    buffer_append_be32(list, line->perms);
    buffer_append_u8(list, line->scheme_len);
    buffer_append(list, line->scheme, line->scheme_len);
    buffer_append_be16(list, line->id_len);
    buffer_append(list, line->id, line->id_len);
    return ERR_OK;
}

bool acl_is_valid(const uint8_t *list, size_t len)
{
    struct acl_line line;
    size_t at = 0;

    while (acl_next(list, len, &at, &line)) {
    }
    return at == len && len <= ACL_BYTES_MAX;
}

bool acl_is_open(const uint8_t *list, size_t len)
{
    struct acl_line line;
    size_t at = 0;

    return len == 0 || (acl_next(list, len, &at, &line) && at == len && line.perms == ACL_ALL &&
                        acl_is_anyone(&line));
}

bool acl_is_scheme(const struct acl_line *line, const char *scheme)
{
    return is_text(line->scheme, line->scheme_len, scheme);
}

bool acl_is_anyone(const struct acl_line *line)
{
    return acl_is_scheme(line, "world") && is_text(line->id, line->id_len, "anyone");
}

static bool has_same_id(const struct acl_line *a, const struct acl_line *b)
{
    return a->scheme_len == b->scheme_len && memcmp(a->scheme, b->scheme, a->scheme_len) == 0 &&
           a->id_len == b->id_len && memcmp(a->id, b->id, a->id_len) == 0;
}

bool acl_covers(const uint8_t *list, size_t len, const uint8_t *other, size_t other_len)
{
    struct acl_line wanted;
    struct acl_line line;

    for (size_t other_at = 0; acl_next(other, other_len, &other_at, &wanted);) {
        for (size_t at = 0; acl_next(list, len, &at, &line);) {
            if (acl_is_anyone(&line) || has_same_id(&line, &wanted)) {
                wanted.perms &= ~line.perms;
            }
        }
        if (wanted.perms != 0) {
            return false;
        }
    }
    return true;
}

/* ---- addresses ---- */

/* Parses an IP address. Returns its length in bytes, or 0 if it is invalid. */
static size_t read_address(const uint8_t *text, size_t len, uint8_t *out)
{
    char name[INET6_ADDRSTRLEN];

    if (len == 0 || len >= sizeof(name)) {
        return 0;
    }
    memcpy(name, text, len);
    name[len] = '\0';
    if (inet_pton(AF_INET, name, out) == 1) {
        return 4;
    }
    return inet_pton(AF_INET6, name, out) == 1 ? IP_BYTES_MAX : 0;
}

/* Parses ADDRESS or ADDRESS/BITS. Returns the length of the address in bytes, or 0 if the text is invalid. */
static size_t read_network(const uint8_t *text, size_t len, uint8_t *out, unsigned *out_bits)
{
    const uint8_t *slash = len != 0 ? memchr(text, '/', len) : NULL;
    size_t address_len = slash != NULL ? (size_t)(slash - text) : len;
    size_t bytes = read_address(text, address_len, out);
    unsigned bits = 0;

    *out_bits = (unsigned)bytes * 8;
    if (slash == NULL || bytes == 0) {
        return bytes;
    }
    if (len - address_len < 2 || len - address_len > 4) {
        return 0;
    }
    for (const uint8_t *at = slash + 1; at < text + len; at++) {
        if (*at < '0' || *at > '9') {
            return 0;
        }
        bits = bits * 10 + (unsigned)(*at - '0');
    }
    *out_bits = bits;
    return bits <= bytes * 8 ? bytes : 0;
}

bool acl_is_in_network(const struct acl_line *client, const struct acl_line *line)
{
    uint8_t address[IP_BYTES_MAX];
    uint8_t wanted[IP_BYTES_MAX];
    unsigned bits = 0;
    size_t len = read_network(line->id, line->id_len, wanted, &bits);

    if (len == 0 || read_address(client->id, client->id_len, address) != len) {
        return false;
    }
    if (memcmp(address, wanted, bits / 8) != 0) {
        return false;
    }
    return bits % 8 == 0 || ((address[bits / 8] ^ wanted[bits / 8]) >> (8 - bits % 8)) == 0;
}

/* ---- lines that a client may set ---- */

/* True if the id has the form USER:HASH, by the rule of ZooKeeper's DigestAuthenticationProvider.isValid. Colons at the
 * end do not count, because Java's split drops empty parts there. */
static bool is_digest(const uint8_t *id, size_t len)
{
    size_t colons = 0;

    while (len > 0 && id[len - 1] == ':') {
        len--;
    }
    for (size_t i = 0; i < len; i++) {
        colons += id[i] == ':' ? 1 : 0;
    }
    return colons == 1;
}

/* True if the id is valid as ZooKeeper's KerberosName. An id with an @ must have the form NAME@REALM or
 * NAME/HOST@REALM. Any id without an @ is valid. */
static bool is_user_of_sasl(const uint8_t *id, size_t len)
{
    const uint8_t *at = len != 0 ? memchr(id, '@', len) : NULL;
    size_t slashes = 0;

    for (const uint8_t *i = id; at != NULL && i < id + len; i++) {
        if (i > at && (*i == '@' || *i == '/')) {
            return false;
        }
        slashes += *i == '/' ? 1 : 0;
    }
    return slashes <= 1;
}

bool acl_is_allowed(const struct acl_line *line)
{
    uint8_t bytes[IP_BYTES_MAX];
    unsigned bits = 0;

    return acl_is_anyone(line) ||
           (acl_is_scheme(line, "digest") && is_digest(line->id, line->id_len)) ||
           (acl_is_scheme(line, "sasl") && is_user_of_sasl(line->id, line->id_len)) ||
           (acl_is_scheme(line, "x509") && line->id_len != 0) ||
           (acl_is_scheme(line, "ip") && read_network(line->id, line->id_len, bytes, &bits) != 0);
}

/* ---- text ---- */

static const struct {
    char letter;
    enum acl_perm perm;
} letters[] = {
    {'c', ACL_CREATE}, {'d', ACL_DELETE}, {'r', ACL_READ}, {'w', ACL_WRITE}, {'a', ACL_ADMIN},
};
#define LETTERS (sizeof letters / sizeof letters[0])

static bool read_perms(const char *text, size_t len, uint32_t *out)
{
    *out = 0;
    for (size_t i = 0; i < len; i++) {
        uint32_t perm = 0;
        for (size_t j = 0; j < LETTERS; j++) {
            perm = letters[j].letter == text[i] ? (uint32_t)letters[j].perm : perm;
        }
        if (perm == 0) {
            return false;
        }
        *out |= perm;
    }
    return true;
}

/* Parses SCHEME:ID:PERMISSIONS; an id may contain colons. */
static bool read_line(const char *text, size_t len, struct acl_line *out)
{
    const char *first = len != 0 ? memchr(text, ':', len) : NULL;
    const char *last = len != 0 ? memrchr(text, ':', len) : NULL;

    if (first == last || first - text > UINT8_MAX || last - first - 1 > UINT16_MAX) {
        return false;
    }
    out->scheme = (const uint8_t *)text;
    out->scheme_len = (uint8_t)(first - text);
    out->id = (const uint8_t *)first + 1;
    out->id_len = (uint16_t)(last - first - 1);
    return read_perms(last + 1, (size_t)(text + len - last - 1), &out->perms);
}

enum err acl_parse(const char *text, size_t len, struct buffer *out)
{
    struct acl_line line;
    size_t at = 0;

    buffer_clear(out);
    out->max = ACL_BYTES_MAX;
    for (size_t lines = 0; lines < ACL_LINES_MAX; lines++) {
        const char *comma = at < len ? memchr(text + at, ',', len - at) : NULL;
        size_t end = comma != NULL ? (size_t)(comma - text) : len;
        enum err err = read_line(text + at, end - at, &line) && acl_is_allowed(&line)
                           ? acl_append(out, &line)
                           : ERR_ACL_INVALID;
        if (err != ERR_OK) {
            return err == ERR_TOO_BIG ? ERR_ACL_INVALID : err;
        }
        if (end == len) {
            return ERR_OK;
        }
        at = end + 1;
    }
    return ERR_ACL_INVALID;
}

static void print_line(const struct acl_line *line, struct buffer *out)
{
    buffer_append(out, line->scheme, line->scheme_len);
    buffer_append_u8(out, ':');
    buffer_append(out, line->id, line->id_len);
    buffer_append_u8(out, ':');
    for (size_t i = 0; i < LETTERS; i++) {
        if ((line->perms & (uint32_t)letters[i].perm) != 0) {
            buffer_append_u8(out, (uint8_t)letters[i].letter);
        }
    }
}

void acl_print(const uint8_t *list, size_t len, struct buffer *out)
{
    struct acl_line line;
    size_t at = 0;

    if (len == 0) {
        print_line(&acl_open, out);
    }
    while (acl_next(list, len, &at, &line)) {
        print_line(&line, out);
        if (at != len) {
            buffer_append_u8(out, ',');
        }
    }
}
