/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes and parses rosters.
 */
#include "fs/client/roster.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/host/parse.h"

#define FORMER "-"

static void append(char out[static ROSTER_BYTES], const char *mark, const char *address)
{
    size_t len = strlen(out);

    if (len + 1 + strlen(mark) + strlen(address) < ROSTER_BYTES) {
        (void)snprintf(out + len, ROSTER_BYTES - len, ",%s%s", mark, address);
    }
}

void roster_write(struct roster_origin origin, const struct servers *servers,
                  char out[static ROSTER_BYTES])
{
    (void)snprintf(out, ROSTER_BYTES, "%" PRIu64 ",%" PRIu64, origin.lineage, origin.first_zxid);
    for (size_t i = 0; i < servers->count; i++) {
        if (servers->list[i].is_member) {
            append(out, "", servers->list[i].address);
        }
    }
    for (size_t i = 0; i < servers->count; i++) {
        if (servers->list[i].is_former && servers->list[i].kind == SERVER_NAMED) {
            append(out, FORMER, servers->list[i].address);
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
        size_t len = strcspn(at, ",");
        if (at[0] == FORMER[0]) {
            servers_note_former(servers, at + 1, len - 1);
        } else {
            (void)servers_learn(servers, at, len, /* in_use */ 0);
        }
    }
    return origin;
}
