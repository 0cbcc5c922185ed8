/* SPDX-License-Identifier: Apache-2.0
 *
 * Changes the pin of a path, and waits while a deploy holds the deploy lock there.
 *
 * That lock is the only exclusion, but waiting deploys poll for it. So each first waits for a fair lock on the path's node,
 * and holds it until its session ends. The lock covers one byte that no file has, so `quorumctl lock` on the same path does
 * not conflict with it.
 *
 * With -w, a deploy gives each stage or batch of an earlier deploy that time plus KILLED_MS, counted from the end of its
 * bake or pause.
 */
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "fs/ctl/core/node.h"
#include "fs/ctl/deploy/rollout/rollout.h"

/* The session of a killed deploy ends within this time. */
#define KILLED_MS (DEPLOY_SESSION_MS + 5000u)
/* The time that `rollout only` and `rollout all` give a deploy to end. */
#define BY_HAND_MS 15000u
/* Pauses between two attempts if the table does not show the deploy. Each attempt is a log entry. */
#define BLIND_PAUSES 10u

/* The deploy that a command waits for. */
struct holder {
    uint64_t lock_zxid; /* UINT64_MAX before the first wait; 0 if the table does not show it */
    uint32_t stage;
    uint64_t until_ms;
    uint64_t limit_ms; /* the progress of the deploy moves until_ms no further than this */
};

bool rollout_parse_hosts(const struct ctl *ctl, const char *given, struct buffer *out)
{
    static const char separators[] = ", \t\r\n";
    size_t begin = out->len;

    out->max = PIN_PATTERNS_BYTES_MAX;
    for (const char *text = given + strspn(given, separators); *text != '\0';) {
        size_t len = strcspn(text, separators);
        buffer_append(out, ",", out->len != 0 ? 1 : 0);
        buffer_append(out, text, len);
        text += len + strspn(text + len, separators);
    }
    if (out->err != ERR_OK) {
        return BAD_USAGE(ctl, "the host names exceed %u bytes; use patterns such as 'web1*'",
                         PIN_PATTERNS_BYTES_MAX);
    }
    if (out->len == begin || given[strspn(given, separators)] == '/') {
        (void)ctl_usage(ctl, "'%s' is not a list of hosts, such as 'web1?,db3'", given);
        return false;
    }
    return true;
}

/* Returns a row with the pin of a running deploy, or NULL. */
static const Wire__Rollout *find_deploy(const struct rollout_table *table)
{
    for (size_t i = 0; i < table->row_count; i++) {
        if (table->rows[i]->lock_zxid != 0 && !table->rows[i]->is_abandoned) {
            return table->rows[i];
        }
    }
    return NULL;
}

/* Tells the user about a deploy that is new to this wait. `row` is NULL if the table shows none. */
static void meet(const Wire__Rollout *row, uint64_t wait_ms, struct holder *holder)
{
    uint64_t lock_zxid = row != NULL ? row->lock_zxid : 0;
    const Wire__Stage *stage = row != NULL ? row->stage : NULL;
    /* Each new stage or batch raises this sum. */
    uint32_t number = stage != NULL ? stage->number + stage->batch_number : 0;
    bool is_new = lock_zxid != holder->lock_zxid;

    if (is_new || number != holder->stage || (stage != NULL && stage->is_baking)) {
        holder->lock_zxid = lock_zxid;
        holder->stage = number;
        holder->until_ms = MIN(clock_monotonic_ms() + wait_ms + KILLED_MS, holder->limit_ms);
    }
    if (is_new && row != NULL) {
        message_print(LOG_LEVEL_INFO, NULL, "waiting for the deploy of %s by %s. To roll it back:",
                      ESCAPED(row->only_path), ESCAPED(row->deployer));
        rollout_print_abort(stderr, row);
    }
}

/* Returns ERR_OK when another attempt is worthwhile, and ERR_BUSY when the time is up. */
static enum err await_end(struct ctl *ctl, uint64_t wait_ms, struct holder *holder)
{
    AUTO(rollout_table_done) struct rollout_table table = {.row_count = 0};

    for (unsigned polls = 0;; polls++) {
        TRY(rollout_read(ctl, 0, /* flags */ 0, &table));
        const Wire__Rollout *row = find_deploy(&table);
        bool was_shown = holder->lock_zxid != 0 && holder->lock_zxid != UINT64_MAX;
        meet(row, wait_ms, holder);
        if (row == NULL && (was_shown || polls >= BLIND_PAUSES)) {
            return ERR_OK;
        }
        if (clock_monotonic_ms() >= holder->until_ms) {
            return ERR_BUSY;
        }
        rollout_pause(ctl, &table);
    }
}

/* Waits until the lock request `ticket` is granted. Any reader can take the lock, and a waiting deploy can be stopped. So
 * the wait also ends if no deploy has run for a while. */
static enum err await_grant(struct ctl *ctl, uint64_t ino, uint64_t ticket, uint64_t wait_ms,
                            struct holder *holder)
{
    AUTO(rollout_table_done) struct rollout_table table = {.row_count = 0};
    uint64_t busy_ms = clock_monotonic_ms();

    while (clock_monotonic_ms() < busy_ms + KILLED_MS) {
        AUTO_ANSWER Wire__Answer *answer = NULL;
        TRY(ctl_ask(
            ctl,
            REQUEST_LOCK_READ(ino, .space = WIRE__LOCK_SPACE__LOCK_SPACE_RANGE, .ticket = ticket),
            &answer));
        if (!answer->queued) {
            return ERR_OK;
        }
        TRY(rollout_read(ctl, 0, /* flags */ 0, &table));
        const Wire__Rollout *row = find_deploy(&table);
        if (row != NULL) {
            busy_ms = clock_monotonic_ms();
            meet(row, wait_ms, holder);
            if (busy_ms >= holder->until_ms) {
                return ERR_BUSY;
            }
        }
        rollout_pause(ctl, &table);
    }
    return ERR_OK;
}

static enum err take_queue_lock(struct ctl *ctl, struct early_read *target, uint64_t wait_ms,
                                struct holder *holder)
{
    AUTO_ANSWER Wire__Answer *answer = NULL;
    Wire__Attr attr;

    TRY(node_stat_early(target, &attr));
    TRY(ctl_ask(ctl,
                REQUEST_LOCK(attr.ino, .space = WIRE__LOCK_SPACE__LOCK_SPACE_RANGE, .owner = 1,
                             .type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, .start = UINT64_MAX,
                             .end = UINT64_MAX, .wait = true, .pid = (uint32_t)getpid()),
                &answer));
    return answer->queued ? await_grant(ctl, attr.ino, answer->zxid, wait_ms, holder) : ERR_OK;
}

/* Waits for the deploys that came earlier. A deploy that cannot join the queue, as for a new path, goes on without it. */
static enum err queue_up(struct ctl *ctl, struct early_read *target, uint64_t wait_ms,
                         struct holder *holder)
{
    enum err err = take_queue_lock(ctl, target, wait_ms, holder);
    bool ends_deploy =
        err == ERR_BUSY || err == ERR_CANCELED || err == ERR_TIMEOUT || err == ERR_NO_LEADER;

    return ends_deploy ? err : ERR_OK;
}

enum err rollout_change_pin(struct ctl *ctl, Wire__RolloutOp *op, struct early_read *target,
                            uint64_t wait_ms, uint64_t *out_zxid)
{
    bool is_deploy = op->deployer.len != 0;
    struct holder holder = {.lock_zxid = UINT64_MAX,
                            .limit_ms = is_deploy ? UINT64_MAX : clock_monotonic_ms() + BY_HAND_MS};

    *out_zxid = 0;
    if (is_deploy) {
        TRY(queue_up(ctl, target, wait_ms, &holder));
    }
    for (;;) {
        AUTO_ANSWER Wire__Answer *answer = NULL;
        enum err err = ctl_ask(ctl, REQUEST_OP(ROLLOUT, rollout, op), &answer);
        if (err != ERR_BUSY) {
            *out_zxid = err == ERR_OK ? answer->zxid : 0;
            return err;
        }
        TRY(await_end(ctl, wait_ms, &holder));
    }
}

enum ctl_exit rollout_pin_failed(const struct ctl *ctl, const char *argument, enum err err)
{
    if (err == ERR_PINS_FULL) {
        return ctl_fail_because(ctl, argument, err, "%s; end one with 'quorumctl rollout all'",
                                err_text(err));
    }
    if (err == ERR_BUSY) {
        return ctl_fail_because(ctl, argument, err,
                                "a deploy is running at, above or below this path; wait for it, or "
                                "roll it back with 'quorumctl deploy --abort'");
    }
    return ctl_fail(ctl, argument, err);
}
