/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the member lists of ZooKeeper clients: an input is refused with a message, or is unchanged after writing
 * and reading it again.
 */
#include <string.h>

#include "common/base/check.h"
#include "server/ensemble/quorum_text.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_round(const struct quorum_servers *servers)
{
    struct quorum_servers again;
    struct buffer text = {0};
    struct buffer error = {0};

    for (size_t i = 0; i < servers->count; i++) {
        quorum_text_put(&text, &servers->server[i]);
    }
    CHECK_OP(text.len, <=, CONFIG_BYTES_MAX);
    CHECK(quorum_text_read(text.data, text.len, &again, &error) == ERR_OK);
    CHECK_OP(again.count, ==, servers->count);
    for (size_t i = 0; i < again.count; i++) {
        CHECK(again.server[i].id == servers->server[i].id);
        CHECK(again.server[i].voter == servers->server[i].voter);
        CHECK(strcmp(again.server[i].address, servers->server[i].address) == 0);
        CHECK(strcmp(again.server[i].clients, servers->server[i].clients) == 0);
    }
    buffer_done(&error);
    buffer_done(&text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct quorum_servers servers;
    uint64_t ids[MEMBERS_MAX];
    size_t count = 0;
    struct buffer error = {0};
    enum err err = quorum_text_read(data, size, &servers, &error);

    CHECK((err == ERR_OK && error.len == 0) || (err == ERR_INVALID && error.len != 0));
    if (err == ERR_OK) {
        check_round(&servers);
    }
    err = quorum_text_read_ids(data, size, ids, &count, &error);
    CHECK((err == ERR_OK && count <= MEMBERS_MAX) || err == ERR_INVALID);
    buffer_done(&error);
    return 0;
}
