/* SPDX-License-Identifier: Apache-2.0
 *
 * Judges and describes the validity of certificates.
 */
#include "common/host/validity.h"

#include <stdio.h>
#include <time.h>

#define NOTICE_S (INT64_C(30) * 24 * 3600)

static bool is_early(const struct validity *validity, int64_t now_s)
{
    return now_s < validity->from_s;
}

bool validity_needs_attention(const struct validity *validity, int64_t now_s)
{
    return validity->until_s != 0 &&
           (is_early(validity, now_s) || validity->until_s <= now_s + NOTICE_S);
}

struct validity_text validity_text(const struct validity *validity, int64_t now_s)
{
    const char *verb = validity->until_s < now_s ? "expired on" : "expires on";
    time_t moment = (time_t)validity->until_s;
    struct validity_text result;
    struct tm date = {.tm_year = 0};
    char text[32] = "";

    if (is_early(validity, now_s)) {
        verb = "is not valid before";
        moment = (time_t)validity->from_s;
    }
    (void)gmtime_r(&moment, &date);
    (void)strftime(text, sizeof text, "%Y-%m-%d %H:%M UTC", &date);
    (void)snprintf(result.text, sizeof result.text, "%s %s", verb, text);
    return result;
}

const char *validity_key(const struct validity *validity, int64_t now_s)
{
    return validity->is_of_authority && !is_early(validity, now_s) ? "tls_ca" : "tls_cert";
}
