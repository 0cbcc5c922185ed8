/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes rosters. A roster that was read and written again has the same origin, and no further servers.
 */
#include "fs/client/roster.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = strndup(size != 0 ? (const char *)data : "", size);
    struct servers servers = {.count = 0};
    char written[ROSTER_BYTES];

    CHECK(text != NULL);
    struct roster_origin origin = roster_read(text, &servers);
    size_t count = servers.count;
    CHECK(origin.lineage != 0 || count == 0);
    roster_write(origin, &servers, written);
    struct roster_origin again = roster_read(written, &servers);
    CHECK(again.lineage == origin.lineage && again.first_zxid == origin.first_zxid);
    CHECK(servers.count == count);
    servers_done(&servers);
    free(text);
    return 0;
}
