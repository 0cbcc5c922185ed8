/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the shares of a deploy. A percentage never stands for more than all hosts, and stages never shrink.
 */
#include "fs/ctl/deploy/machine/share.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/limits.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_share(struct share share)
{
    uint64_t up = share_rounded_up(share, SESSIONS_MAX);
    uint64_t down = share_rounded_down(share, SESSIONS_MAX);

    CHECK(down <= up && up - down <= 1 && (!share.is_percent || up <= SESSIONS_MAX));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = strndup(size != 0 ? (const char *)data : "", size);
    struct share shares[SHARES_MAX];
    size_t count = 0;

    CHECK(text != NULL);
    if (share_parse(text, &shares[0])) {
        check_share(shares[0]);
    }
    bool is_list = share_parse_stages(text, shares, &count);
    for (size_t i = 0; is_list && i < count; i++) {
        check_share(shares[i]);
        CHECK(share_rounded_up(shares[i], 1) != 0);
        CHECK(i == 0 || shares[i].is_percent != shares[i - 1].is_percent ||
              shares[i].value > shares[i - 1].value);
    }
    free(text);
    return 0;
}
