/* SPDX-License-Identifier: Apache-2.0
 *
 * The period in which certificates are valid, and when an operator must hear about it. Reads no clock.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* In Unix time. All zeros: there is no certificate. */
struct validity {
    int64_t from_s;
    int64_t until_s;
    bool
        is_of_authority; /* `until_s` comes from an authority for clients, not from the replica's own chain */
};

/* True if the period has not begun, is over, or ends within 30 days. */
bool validity_needs_attention(const struct validity *validity, int64_t now_s);

struct validity_text {
    char text[64];
};

/* Says why the period needs attention: "expires on 2027-01-05 09:00 UTC", "expired on ...", "is not valid before ...". */
struct validity_text validity_text(const struct validity *validity, int64_t now_s);

/* The configuration key of the file that needs attention: "tls_cert" or "tls_ca". */
const char *validity_key(const struct validity *validity, int64_t now_s);
