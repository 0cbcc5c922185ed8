/* SPDX-License-Identifier: Apache-2.0
 *
 * See listing.h. Each round compares the tree with the health. So the next round repairs any failure: a missing
 * directory, a lost session, a write with an unknown outcome, or a node that somebody has removed.
 *
 * A create that waited for the end of an outage could list a service that has failed meanwhile. Therefore:
 *   1. No round begins while the client knows of an outage.
 *   2. A create follows a barrier, which only a majority can answer, and then a look at the health.
 *   3. A create in flight is canceled when the service becomes unhealthy.
 *
 * A `run` that restarts during an outage cannot end its previous session. That session keeps the node until its timeout
 * after the outage, and the node is then missing until the next probe.
 */
#include "fs/ctl/run/listing.h"

#include <string.h>

#include "common/base/clock.h"
#include "common/host/systemd.h"
#include "fs/ctl/core/node.h"

#define QUIET_MS 2000u /* a connect or an election takes less, and needs no message */

static struct client_status status_of(const struct listing *listing)
{
    struct client_status status;

    client_status(listing->keeper->ctl->client, &status);
    return status;
}

static bool has_leader(const struct listing *listing)
{
    const struct client_status status = status_of(listing);

    return status.lease_valid && status.stale_since_ms == 0;
}

static bool is_healthy(const struct listing *listing)
{
    return prober_is_healthy(&listing->keeper->prober);
}

static const char *path_of(const struct listing *listing, size_t index)
{
    return (const char *)listing->nodes[index].path.data;
}

/* ---- the tree ---- */

/* Sets *out_ino to the node at the path if our session owns it, and otherwise to 0. Fails with ERR_EXISTS for another node. */
static enum err find_own(const struct listing *listing, struct registration *node,
                         uint64_t *out_ino)
{
    struct ctl *ctl = listing->keeper->ctl;
    Wire__Attr attr;
    enum err err = register_resolve(ctl, node);

    *out_ino = 0;
    if (err == ERR_OK) {
        err = node_stat(ctl, AT_PATH(node->path.data, node->path.len), &attr);
    }
    if (err != ERR_OK) {
        return err == ERR_NO_NODE ? ERR_OK : err;
    }
    if (attr.owner == 0 || attr.owner != status_of(listing).session) {
        return ERR_EXISTS;
    }
    *out_ino = attr.ino;
    return ERR_OK;
}

static enum err create(struct listing *listing, struct registration *node)
{
    struct keeper *keeper = listing->keeper;

    TRY(ctl_ask(keeper->ctl, REQUEST_SYNC(), NULL));
    if (!is_healthy(listing) || keeper->ctl->interrupted) {
        return ERR_CANCELED;
    }
    listing->is_creating = true;
    enum err err = register_try(keeper->ctl, node);
    listing->is_creating = false;
    keeper->ctl->interrupted = keeper_is_ending(keeper);
    return err;
}

static enum err update_node(struct listing *listing, struct registration *node)
{
    struct ctl *ctl = listing->keeper->ctl;
    uint64_t ino = 0;
    enum err err = find_own(listing, node, &ino);

    if (!has_leader(listing)) {
        return ERR_NO_LEADER;
    }
    if (ino != 0) {
        node->ino = ino;
    }
    if (!is_healthy(listing)) {
        return register_withdraw(ctl, node);
    }
    if (err != ERR_OK || ino != 0) {
        return err;
    }
    TRY(register_withdraw(ctl, node)); /* A rename or a changed link leaves it at another path. */
    return create(listing, node);
}

/* ---- messages ---- */

static void explain(const struct listing *listing, enum err err, struct buffer *out)
{
    ctl_explain(listing->keeper->ctl, NULL, err, out);
    if (err == ERR_NO_NODE) {
        buffer_printf(out, "; create its directory");
    } else if (err == ERR_EXISTS) {
        buffer_printf(out, "; unless it is left from a crash, remove it or use another name");
    }
}

static void say_error(const struct listing *listing, const char *path, enum err err)
{
    AUTO(buffer_done) struct buffer text = {0};

    explain(listing, err, &text);
    (void)ctl_fail_because(listing->keeper->ctl, path, err, "%.*s; still trying", (int)text.len,
                           (const char *)text.data);
    message_flush();
}

static void say_outage(struct listing *listing)
{
    const struct client_status status = status_of(listing);
    enum err cause = status.is_key_refused ? ERR_KEY_REMOVED : ERR_NO_LEADER;

    if (cause != listing->said_outage && clock_boottime_ms() >= status.stale_since_ms + QUIET_MS) {
        listing->said_outage = cause;
        say_error(listing, path_of(listing, 0), ERR_NO_LEADER);
        for (size_t i = 0; i < listing->count; i++) {
            listing->said[i].is_registered = false;
        }
    }
}

static void say_result(struct listing *listing, size_t index, enum err err)
{
    struct listing_said *said = &listing->said[index];
    bool is_registered = err == ERR_OK && listing->nodes[index].ino != 0;

    if (err != ERR_OK && err != said->err) {
        say_error(listing, path_of(listing, index), err);
    } else if (is_registered && !said->is_registered && listing->flaw != NULL) {
        message_print(LOG_LEVEL_WARN, path_of(listing, index), "healthy; registered, but %s",
                      listing->flaw);
    } else if (is_registered && !said->is_registered) {
        message_print(LOG_LEVEL_INFO, path_of(listing, index), "healthy; registered");
    }
    *said = (struct listing_said){.is_registered = is_registered, .err = err};
}

/* The output is no part of the cause, because it often has a time in it. */
static void say_health(struct listing *listing)
{
    const struct prober *prober = &listing->keeper->prober;

    if (is_healthy(listing)) {
        listing->said_failure[0] = '\0';
    } else if (strcmp(listing->said_failure, prober->failure) != 0) {
        bool has_failed = prober_is_unhealthy(prober);
        memcpy(listing->said_failure, prober->failure, sizeof listing->said_failure);
        message_print(has_failed ? LOG_LEVEL_WARN : LOG_LEVEL_INFO, path_of(listing, 0), "%s: %s",
                      has_failed ? "unhealthy" : "not healthy yet", prober_why(prober));
    }
}

static void describe(const struct listing *listing, struct buffer *out)
{
    if (!is_healthy(listing)) {
        buffer_printf(out, "unhealthy: %s", prober_why(&listing->keeper->prober));
        return;
    }
    if (listing->said_outage != ERR_OK) {
        buffer_printf(out, "healthy, but ");
        explain(listing, ERR_NO_LEADER, out);
        return;
    }
    for (size_t i = 0; i < listing->count; i++) {
        if (listing->said[i].is_registered) {
            continue;
        }
        buffer_printf(out, "healthy, but not registered as %s", ctl_quote(path_of(listing, i)));
        if (listing->said[i].err != ERR_OK) {
            buffer_printf(out, ": ");
            explain(listing, listing->said[i].err, out);
        }
        return;
    }
    buffer_printf(out, "healthy; registered as %s", ctl_quote(path_of(listing, 0)));
    if (listing->flaw != NULL) {
        buffer_printf(out, ", but %s", listing->flaw);
    }
}

/* If there is a program, the unit's status is left to it. */
static void show_status(const struct listing *listing)
{
    AUTO(buffer_done) struct buffer text = {0};

    if (listing->keeper->program[0] == NULL) {
        describe(listing, &text);
    }
    if (text.len != 0) {
        systemd_show_status((const char *)text.data);
    }
}

/* ---- rounds ---- */

static void run_round(struct listing *listing)
{
    for (size_t i = 0; i < listing->count; i++) {
        enum err err =
            has_leader(listing) ? update_node(listing, &listing->nodes[i]) : ERR_NO_LEADER;
        if (listing->keeper->ctl->interrupted || err == ERR_CANCELED ||
            err == ERR_SESSION_EXPIRED) {
            return;
        }
        if (err == ERR_NO_LEADER || err == ERR_TIMEOUT) {
            say_outage(listing);
            return;
        }
        say_result(listing, i, err);
    }
    listing->said_outage = ERR_OK;
}

void listing_judged(void *arg)
{
    struct listing *listing = arg;

    listing->is_due = true;
    say_health(listing);
    if (listing->is_creating && !is_healthy(listing)) {
        listing->keeper->ctl->interrupted = true;
    }
}

void listing_update(struct listing *listing)
{
    struct keeper *keeper = listing->keeper;

    while (!keeper->ctl->interrupted &&
           (listing->is_due || keeper->attached || listing->had_leader != has_leader(listing))) {
        listing->is_due = false;
        keeper->attached = false;
        listing->had_leader = has_leader(listing);
        run_round(listing);
        show_status(listing);
    }
}
