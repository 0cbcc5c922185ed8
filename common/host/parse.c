/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses numbers and addresses from command lines, configuration and clients.
 *
 * Invariant: an out parameter changes only with ERR_OK. The whole text must be valid: no blanks, signs or trailing
 * characters are skipped.
 */
#include "common/host/parse.h"

#include <arpa/inet.h>
#include <string.h>

#include "common/base/limits.h"

#define MODE_MAX 07777u

static const char unix_prefix[] = "unix:";

/* Parses a number in `base`, which is at most 10. Fails with ERR_INVALID for any other text, and for a number outside
 * [min, max]. */
static enum err parse_digits(const char *text, size_t len, unsigned base, uint64_t min,
                             uint64_t max, uint64_t *out)
{
    uint64_t value = 0;

    for (size_t i = 0; i < len; i++) {
        unsigned digit = (unsigned)(unsigned char)text[i] - '0';

        if (digit >= base || value > (max - digit) / base || digit > max) {
            return ERR_INVALID;
        }
        value = value * base + digit;
    }
    if (len == 0 || value < min) {
        return ERR_INVALID;
    }
    *out = value;
    return ERR_OK;
}

enum err parse_u64(const char *text, uint64_t min, uint64_t max, uint64_t *out)
{
    return parse_digits(text, strlen(text), 10, min, max, out);
}

enum err parse_mode(const char *text, uint32_t *out)
{
    uint64_t value = 0;
    enum err err = parse_digits(text, strlen(text), 8, 0, MODE_MAX, &value);

    if (err == ERR_OK) {
        *out = (uint32_t)value;
    }
    return err;
}

/* Accepts only ASCII letters and digits. isalnum is not used because it depends on the locale. */
static bool is_alphanumeric(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
}

/* True if the text looks like a host name or an IPv4 address. With `v6`, the text must look like an IPv6 address with
 * an optional zone. The resolver decides whether the host exists. */
static bool host_is_plausible(const char *host, size_t len, bool v6)
{
    const char *others = v6 ? ":.%_-" : ".-_";

    for (size_t i = 0; i < len; i++) {
        if (!is_alphanumeric(host[i]) && strchr(others, host[i]) == NULL) {
            return false;
        }
    }
    return len != 0 && (!v6 || memchr(host, ':', len) != NULL);
}

/* Copies `len` bytes to `host` as a C string, and outputs the port. */
static enum err give_host(const char *from, size_t len, uint16_t port, char *host,
                          size_t host_bytes, uint16_t *out_port)
{
    if (len >= host_bytes) {
        return ERR_INVALID;
    }
    memcpy(host, from, len);
    host[len] = '\0';
    *out_port = port;
    return ERR_OK;
}

enum err parse_address(const char *text, uint16_t default_port, char *host, size_t host_bytes,
                       uint16_t *out_port)
{
    bool v6 = text[0] == '[';
    const char *begin = v6 ? text + 1 : text;
    uint64_t port = default_port;

    if (strncmp(text, unix_prefix, strlen(unix_prefix)) == 0) {
        const char *path = text + strlen(unix_prefix);

        if (path[0] != '/') {
            return ERR_INVALID;
        }
        return give_host(path, strlen(path), 0, host, host_bytes, out_port);
    }
    const char *end = begin + strcspn(begin, v6 ? "]" : ":");
    if (v6 && *end != ']') {
        return ERR_INVALID;
    }
    const char *tail = v6 ? end + 1 : end;
    if (!host_is_plausible(begin, (size_t)(end - begin), v6)) {
        return ERR_INVALID;
    }
    if (*tail != '\0' && (*tail != ':' || parse_u64(tail + 1, 1, UINT16_MAX, &port) != ERR_OK)) {
        return ERR_INVALID;
    }
    return give_host(begin, (size_t)(end - begin), (uint16_t)port, host, host_bytes, out_port);
}

bool parse_is_loopback(const char *host)
{
    struct in_addr address = {0};

    if (inet_pton(AF_INET, host, &address) == 1) {
        return ntohl(address.s_addr) >> 24 == 127;
    }
    return strcmp(host, "::1") == 0 || strcmp(host, "localhost") == 0;
}

bool parse_is_loopback_address(const char *address)
{
    char host[256];
    uint16_t port = 0;

    return parse_address(address, /* default_port */ 0, host, sizeof host, &port) == ERR_OK &&
           parse_is_loopback(host);
}

bool parse_is_key_name(const void *text, size_t len)
{
    const char *at = text;

    for (size_t i = 0; i < len; i++) {
        if (!is_alphanumeric(at[i]) && (at[i] == '\0' || strchr(".-_@", at[i]) == NULL)) {
            return false;
        }
    }
    return len != 0 && len <= KEY_NAME_BYTES_MAX;
}

/* Returns the subtree of a mount source that has no key=FILE. */
static const char *find_subtree(const char *source, size_t *out_servers_len)
{
    const char *comma = strstr(source, ",/"); /* No address begins with a slash. */
    const char *last = strrchr(source, ',');

    last = last == NULL ? source : last + 1;
    if (comma != NULL) {
        *out_servers_len = (size_t)(comma - source);
        return comma + 1;
    }
    const char *subtree = strncmp(last, "unix:", 5) == 0 ? NULL : strchr(last, '/');
    *out_servers_len = subtree != NULL ? (size_t)(subtree - source) : strlen(source);
    return subtree;
}

void parse_source(const char *source, struct source *out)
{
    static const char mark[] = ",key=";
    const char *key = strstr(source, mark);

    *out = (struct source){.key = NULL};
    if (key == NULL) {
        out->subtree = find_subtree(source, &out->servers_len);
        return;
    }
    out->servers_len = (size_t)(key - source);
    out->key = key + strlen(mark);
    out->key_len = strcspn(out->key, ",");
    out->subtree = out->key[out->key_len] == ',' ? out->key + out->key_len + 1 : NULL;
}
