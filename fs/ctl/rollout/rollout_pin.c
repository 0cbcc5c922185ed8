/* SPDX-License-Identifier: Apache-2.0
 *
 * Changes the pin of a path, and waits while a deploy has its turn there. Waiting deploys poll, so they get their turns
 * in no fixed order.
 */
#include <string.h>

#include "common/clock.h"
#include "fs/ctl/rollout/rollout.h"

/* The session of a killed deploy ends within this time. */
#define KILLED_MS (SESSION_TIMEOUT_MS_DEFAULT + 5000u)
/* Pauses between two attempts if the table does not show the deploy. Each attempt is a log entry. */
#define BLIND_PAUSES 10u

/* The deploy that a command waits for. */
struct holder {
    uint64_t turn; /* UINT64_MAX before the first wait; 0 if the table does not show it */
    uint64_t until_ms;
};

bool rollout_parse_hosts(const struct ctl *ctl, const char *given, struct buffer *out)
{
    static const char separators[] = ", \t\r\n";
    enum err err = ERR_OK;

    out->max = PIN_PATTERNS_BYTES_MAX;
    for (const char *text = given + strspn(given, separators); *text != '\0' && err == ERR_OK;) {
        size_t len = strcspn(text, separators);
        err = buffer_append(out, ",", out->len != 0 ? 1 : 0);
        if (err == ERR_OK) {
            err = buffer_append(out, text, len);
        }
        text += len + strspn(text + len, separators);
    }
    if (err != ERR_OK) {
        (void)ctl_usage(ctl, "the host names exceed %u bytes; use patterns such as 'web1*'",
                        PIN_PATTERNS_BYTES_MAX);
        return false;
    }
    if (out->len == 0 || out->data[0] == '/') {
        (void)ctl_usage(ctl, "'%s' is not a list of hosts, such as 'web1?,db3'", given);
        return false;
    }
    return true;
}

/* Returns a row with the pin of a running deploy, or NULL. */
static const Wire__Rollout *find_deploy(const struct rollout_table *table)
{
    for (size_t i = 0; i < table->row_count; i++) {
        if (table->rows[i]->turn != 0 && !table->rows[i]->is_abandoned) {
            return table->rows[i];
        }
    }
    return NULL;
}

/* Tells the user about a deploy that is new to this wait. `row` is NULL if the table shows none. */
static void meet(const struct ctl *ctl, const Wire__Rollout *row, uint64_t wait_ms,
                 struct holder *holder)
{
    uint64_t turn = row != NULL ? row->turn : 0;

    if (turn == holder->turn) {
        return;
    }
    *holder = (struct holder){turn, clock_monotonic_ms() + wait_ms + KILLED_MS};
    if (row != NULL) {
        (void)fprintf(stderr, "quorumctl: %s: waiting for the deploy of %s by %s\n",
                      ctl->command->name, ESCAPED(row->only_path), ESCAPED(row->deployer));
    }
}

/* Returns ERR_OK when another attempt is worthwhile, and ERR_BUSY when the time is up. */
static enum err await_end(struct ctl *ctl, uint64_t wait_ms, struct holder *holder)
{
    struct rollout_table table = {.row_count = 0};
    enum err err = ERR_OK;

    for (unsigned polls = 0; err == ERR_OK; polls++) {
        err = rollout_read(ctl, 0, /* all_reports */ false, &table);
        const Wire__Rollout *row = err == ERR_OK ? find_deploy(&table) : NULL;
        bool was_shown = holder->turn != 0 && holder->turn != UINT64_MAX;
        meet(ctl, row, wait_ms, holder);
        if (err != ERR_OK || (row == NULL && (was_shown || polls >= BLIND_PAUSES))) {
            break;
        }
        err = clock_monotonic_ms() < holder->until_ms ? ERR_OK : ERR_BUSY;
        rollout_pause(ctl, &table);
    }
    rollout_table_done(&table);
    return err;
}

enum err rollout_change_pin(struct ctl *ctl, Wire__RolloutOp *op, uint64_t wait_ms,
                            uint64_t *out_zxid)
{
    struct holder holder = {.turn = UINT64_MAX};

    for (;;) {
        Wire__Answer *answer = NULL;
        enum err err = ctl_ask(ctl, REQUEST_OP(ROLLOUT, rollout, op), &answer);
        *out_zxid = err == ERR_OK ? answer->zxid : 0;
        ctl_free(answer);
        if (err != ERR_BUSY || (err = await_end(ctl, wait_ms, &holder)) != ERR_OK) {
            return err;
        }
    }
}

enum ctl_exit rollout_pin_failed(const struct ctl *ctl, const char *argument, enum err err)
{
    if (err == ERR_LIMIT) {
        return ctl_fail_because(ctl, argument, err,
                                "too many pins (at most %u in one history and %u in the tree); end "
                                "one with 'quorumctl rollout all'",
                                PINS_PER_HISTORY_MAX, PINS_MAX);
    }
    if (err == ERR_BUSY) {
        return ctl_fail_because(ctl, argument, err,
                                "a deploy is running at, above or below this path; wait for it, or "
                                "interrupt it");
    }
    return ctl_fail(ctl, argument, err);
}
