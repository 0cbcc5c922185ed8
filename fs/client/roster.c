/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes and parses rosters.
 */
#include "fs/client/roster.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/host/parse.h"

void roster_write(struct roster_origin origin, const struct servers *servers,
                  char out[static ROSTER_BYTES])
{
    (void)snprintf(out, ROSTER_BYTES, "%" PRIu64 ",%" PRIu64, origin.lineage, origin.first_zxid);
    for (size_t i = 0; i < servers->count; i++) {
        const struct server *server = &servers->list[i];
        size_t len = strlen(out);
        if (server->is_member && len + 1 + strlen(server->address) < ROSTER_BYTES) {
            (void)snprintf(out + len, ROSTER_BYTES - len, ",%s", server->address);
        }
    }
}

static const char *next_field(const char *at)
{
    const char *end = strchrnul(at, ',');

    return *end == ',' ? end + 1 : end;
}

static bool read_number(const char *at, uint64_t *out)
{
    char text[24];

    (void)snprintf(text, sizeof text, "%.*s", (int)strcspn(at, ","), at);
    return parse_u64(text, 0, UINT64_MAX, out) == ERR_OK;
}

struct roster_origin roster_read(const char *roster, struct servers *servers)
{
    struct roster_origin origin;
    const char *second = next_field(roster);

    if (!read_number(roster, &origin.lineage) || origin.lineage == 0 ||
        !read_number(second, &origin.first_zxid)) {
        return (struct roster_origin){0};
    }
    for (const char *at = next_field(second); servers != NULL && *at != '\0'; at = next_field(at)) {
        (void)servers_learn(servers, at, strcspn(at, ","), /* in_use */ 0);
    }
    return origin;
}
