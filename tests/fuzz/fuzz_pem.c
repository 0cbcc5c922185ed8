/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the search for private keys. No text before a key may hide it.
 */
#include <string.h>

#include "common/base/check.h"
#include "fs/ctl/copy/put/pem.h"

#define BODY  "bm90IGEga2V5"
#define LABEL "PRIVATE KEY-----"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buffer text = {.data = (uint8_t *)(uintptr_t)data, .len = size};
    struct omap *keys = omap_new();

    pem_find_private_keys(&text, keys);
    omap_remove(keys, BODY, strlen(BODY));
    text = (struct buffer){0};
    buffer_append(&text, data, size);
    buffer_printf(&text, "\n-----BEGIN " LABEL "\n" BODY "\n-----END " LABEL);
    pem_find_private_keys(&text, keys);
    CHECK(omap_get(keys, BODY, strlen(BODY)) != NULL);
    buffer_done(&text);
    omap_free(keys);
    return 0;
}
