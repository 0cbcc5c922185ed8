/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the record of `quorumctl once`. Whatever is accepted can be written and read again, also after each move of a caller.
 */
#include <string.h>

#include "common/base/check.h"
#include "fs/ctl/run/tick.h"

#define NOW_S 1798859000
#define DAY_S 86400

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_round_trip(const struct record *record)
{
    struct buffer text = {.max = RECORD_BYTES_MAX};
    struct buffer again = {0};
    struct record parsed;

    record_format(record, &text);
    CHECK(record_parse(text.data, text.len, &parsed));
    record_format(&parsed, &again);
    CHECK(text.len == again.len && memcmp(text.data, again.data, text.len) == 0);
    for (size_t i = 0; i < text.len; i++) {
        CHECK(text.data[i] == '\n' || (text.data[i] >= ' ' && text.data[i] <= '~'));
    }
    buffer_done(&text);
    buffer_done(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const enum run_state moves[] = {RUN_CLAIMED, RUN_RUNNING, RUN_OK};
    struct tick_caller caller = {
        .run = {.tick = tick_name(NOW_S, 0, DAY_S), .start_s = NOW_S, .host = "web1"},
        .retries = RECORD_TRIES_MAX - 1};
    struct record record;

    if (!record_parse(data, size, &record)) {
        return 0;
    }
    check_round_trip(&record);
    CHECK(tick_check(&record, NOW_S, DAY_S).age_s >= 0);
    for (size_t i = 0; i < sizeof moves / sizeof moves[0]; i++) {
        caller.run.state = moves[i];
        if (tick_move(&caller, &record) != TICK_WRITE) {
            CHECK(moves[i] == RUN_CLAIMED);
            return 0;
        }
        check_round_trip(&record);
    }
    CHECK(tick_check(&record, NOW_S, DAY_S).is_recent);
    return 0;
}
