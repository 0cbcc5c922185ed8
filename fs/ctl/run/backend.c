/* SPDX-License-Identifier: Apache-2.0
 *
 * See backend.h.
 */
#include "fs/ctl/run/backend.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/host/env_file.h"
#include "common/host/parse.h"

#define IPV6_COLONS_MAX 7u   /* nginx refuses a :: that stands for only the first or last group */
#define MULTICAST_BYTE  224u /* IPv4 addresses from here on name no host */

/* Parses two copies of the settings side by side. */
static struct env_line find_health(char *dropping, char *keeping, const char *command)
{
    struct env_line found = {.value = command, .len = strlen(command)};
    struct env_line dropped;
    struct env_line kept;

    while (env_file_next(&dropping, ENV_DROP_BACKSLASHES, &dropped) &&
           env_file_next(&keeping, ENV_KEEP_BACKSLASHES, &kept)) {
        if (strcmp(dropped.name, "HEALTH") == 0 && dropped.len == strlen(command) &&
            memcmp(dropped.value, command, dropped.len) == 0) {
            found = kept;
        }
    }
    return found;
}

char *backend_restore_health(const char *settings, const char *command)
{
    AUTO_FREE char *dropping = xstrdup(settings);
    AUTO_FREE char *keeping = xstrdup(settings);
    const struct env_line line = find_health(dropping, keeping, command);

    return xstrndup(line.value, line.len);
}

static bool is_ipv4(const char *host)
{
    uint8_t bytes[sizeof(struct in_addr)];

    return inet_pton(AF_INET, host, bytes) == 1 && bytes[0] != 0 && bytes[0] < MULTICAST_BYTE;
}

static bool is_ipv6(const char *host)
{
    struct in6_addr address;
    size_t colons = 0;

    for (const char *at = host; *at != '\0'; at++) {
        colons += *at == ':' ? 1 : 0;
    }
    return inet_pton(AF_INET6, host, &address) == 1 && !IN6_IS_ADDR_UNSPECIFIED(&address) &&
           strchr(host, '.') == NULL && colons <= IPV6_COLONS_MAX;
}

bool backend_is_address(const char *text)
{
    const char *colon = strrchr(text, ':');
    char host[INET6_ADDRSTRLEN];
    uint64_t port = 0;

    if (colon == NULL || (size_t)(colon - text) >= sizeof host || colon[1] < '1' ||
        colon[1] > '9' || parse_u64(colon + 1, 1, UINT16_MAX, &port) != ERR_OK) {
        return false;
    }
    int len = (int)(colon - text);
    if (text[0] == '[' && colon[-1] == ']') {
        (void)snprintf(host, sizeof host, "%.*s", len - 2, text + 1);
        return is_ipv6(host);
    }
    (void)snprintf(host, sizeof host, "%.*s", len, text);
    return is_ipv4(host);
}
