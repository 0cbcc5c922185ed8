/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds and reads the state that this host is allowed to apply.
 *
 * Invariant: a host never applies a state newer than the one it is pinned to. To ensure this, the host reads the current
 * state first and queries the pin afterwards. In the opposite order, the host could miss a pin that was set
 * between the two requests. If a pin has changed in between, the host reads again, because that pin might have held
 * back a state that is undone by now.
 */
#include <string.h>

#include "common/base/version.h"
#include "common/node/path.h"
#include "fs/ctl/core/resolve.h"
#include "fs/ctl/watch/reload.h"

static void take_rollout(struct rounds *rounds, const Wire__Answer *answer)
{
    const Wire__HostReport *own =
        answer->n_reports != 0 ? answer->reports[answer->n_reports - 1] : NULL;
    struct report *report = &rounds->report;

    rounds->asked_zxid = answer->zxid;
    rounds->pinned_zxid = rounds->undoes ? 0 : answer->allowed_zxid;
    rounds->pin_change_zxid = answer->n_rollouts != 0 ? answer->rollouts[0]->pin_change_zxid : 0;
    rounds->name_reports = answer->n_reports;
    if (report->running_zxid > answer->zxid) {
        /* This host runs a state that is newer than the ensemble's newest state. So the ensemble must have been
         * restored from an older copy, and running_zxid is meaningless. */
        report->running_zxid = 0;
    }
    if (report->running_zxid == 0 && own != NULL) {
        /* Use the zxid from the report that this host sent before this process started. */
        report->running_zxid = own->running_zxid;
    }
}

enum err ask_rollout(struct rounds *rounds)
{
    struct ctl *ctl = rounds->ctl;
    const char *host = rounds->options->host;
    Wire__RolloutRead *read =
        WIRE(RolloutRead, rollout_read, .at = AT_TARGET(ctl), .host = wire_text(host));
    Wire__Answer *answer = NULL;
    /* Check the feature level first, because an older replica closes the connection on a request that it does not
     * know. */
    enum err err = rounds->has_level ? ERR_OK : ctl_require_level(ctl, FEATURE_HISTORY);

    if (err == ERR_OK) {
        rounds->has_level = true;
        rounds->has_details =
            rounds->has_details || ctl_require_level(ctl, FEATURE_ROLLOUTS) == ERR_OK;
        err = ctl_ask(ctl, REQUEST(ROLLOUT, rollout, read), &answer);
    }
    if (err == ERR_OK) {
        rounds->has_history = true;
        take_rollout(rounds, answer);
    } else if (err == ERR_OLD_REPLICAS || err == ERR_NO_HISTORY || err == ERR_ACCESS) {
        rounds->has_history = false;
        rounds->pinned_zxid = 0;
        err = ERR_OK;
    }
    ctl_free(answer);
    return err;
}

/* Makes a pin on one of the path's links hold the host back too, because the switch of a link is a change. */
static enum err ask_turns(struct rounds *rounds)
{
    const char *host = rounds->options->host;
    enum err err = ERR_OK;

    for (const char *turn = NULL; err == ERR_OK && rounds->has_level && !rounds->undoes &&
                                  (turn = watching_next_turn(rounds->watching, turn)) != NULL;) {
        Wire__RolloutRead *read = WIRE(RolloutRead, rollout_read, .at = AT_PATH(turn, strlen(turn)),
                                       .host = wire_text(host));
        Wire__Answer *answer = NULL;
        /* A missing ancestor is no link, and its other pins do not concern this watch. */
        if (path_is_within(rounds->ctl->path.data, rounds->ctl->path.len, turn, strlen(turn))) {
            continue;
        }
        err = ctl_ask(rounds->ctl, REQUEST(ROLLOUT, rollout, read), &answer);
        if (err == ERR_OK && answer->allowed_zxid != 0 &&
            (rounds->pinned_zxid == 0 || answer->allowed_zxid < rounds->pinned_zxid)) {
            rounds->pinned_zxid = answer->allowed_zxid;
        }
        err = err == ERR_NO_HISTORY || err == ERR_ACCESS ? ERR_OK : err;
        ctl_free(answer);
    }
    return err;
}

/* True if retrying the copy is pointless: the error is permanent, or the whole directory changes too often. With a
 * history, only the parts outside it can change during a copy. */
static bool prevents_copy(const struct rounds *rounds, enum err err)
{
    return err == ERR_ACCESS || err == ERR_ACCESS_NOW || err == ERR_TOO_BIG || err == ERR_IO ||
           err == ERR_NAME_TOO_LONG || err == ERR_INVALID ||
           (err == ERR_BAD_VERSION && !rounds->has_history && rounds->options->install == NULL);
}

static void explain_no_copy(struct rounds *rounds, enum err err)
{
    if (err == ERR_TOO_BIG) {
        (void)snprintf(rounds->no_copy_text, sizeof rounds->no_copy_text,
                       "the directory has more than %u nodes or %u MiB; watch its subdirectories",
                       RELOAD_NODES_MAX, (unsigned)(RELOAD_BYTES_MAX / MIB));
    } else {
        (void)snprintf(rounds->no_copy_text, sizeof rounds->no_copy_text, "%s",
                       err == ERR_BAD_VERSION ? "the directory keeps changing during the copy; "
                                                "enable a history for it (quorumctl history)"
                                              : err_text(err));
    }
    if (rounds->options->install == NULL) {
        rounds_log(rounds, "the commands run without a copy in QUORUMFS_DIR: %s",
                   rounds->no_copy_text);
    }
}

enum err add_copy(struct rounds *rounds, struct state *state)
{
    /* BIND and make ignore a file that is older than their last run. */
    bool has_new_times = rounds->needs_new_times || state->zxid < rounds->report.running_zxid;
    enum err err = rounds->options->copies
                       ? state_copy(rounds->ctl, state, rounds->has_history, has_new_times)
                       : ERR_OK;

    if (err != ERR_OK && (state_has_trouble(state) || !prevents_copy(rounds, err))) {
        return err;
    }
    if (err != ERR_OK && err != rounds->no_copy_printed) {
        explain_no_copy(rounds, err);
    }
    rounds->no_copy_printed = err;
    return ERR_OK;
}

/* Reads the current state. Fails with ERR_STALE if a link was switched meanwhile. */
static enum err read_current(struct rounds *rounds, struct state *out)
{
    struct ctl *ctl = rounds->ctl;
    struct watching *watching = rounds->watching;
    struct buffer again = {0};
    enum err err = watching_follow(watching, client_zxid_seen(ctl->client));

    err = err == ERR_OK ? state_read(ctl, 0, out) : err;
    if (err == ERR_OK && out->attr.kind == WIRE__KIND__KIND_SYMLINK) {
        return ERR_STALE;
    }
    if (is_missing(err) || (err == ERR_OK && watching->turn_count != 0)) {
        enum err resolved = resolve_now(ctl, FOLLOW_ALL, /* changes */ false, &again);
        bool is_same = resolved == ERR_OK &&
                       strcmp((const char *)again.data, (const char *)ctl->path.data) == 0;
        err = is_same ? err : ERR_STALE;
    }
    buffer_done(&again);
    return err;
}

/* Reads the state after the entry `zxid`, through the links of that time. Sets ctl->path to their target. */
static enum err read_past(struct ctl *ctl, uint64_t zxid, struct state *out)
{
    enum err err = resolve_path(ctl, &(struct resolve_options){.follow = FOLLOW_ALL, .zxid = zxid},
                                &ctl->path);

    return err == ERR_OK ? state_read(ctl, zxid, out) : err;
}

/* Reads the state of the node that this host is allowed to apply. For a pinned host this is the pinned state, otherwise
 * the current state. If the path has a history, sets *out_zxid to the zxid of that state, even if the node cannot be
 * read. Fails with ERR_STALE if it must be called again. */
static enum err try_allowed(struct rounds *rounds, struct state *out, uint64_t *out_zxid)
{
    struct ctl *ctl = rounds->ctl;
    enum err err = read_current(rounds, out);
    enum err asked =
        err == ERR_OK || is_missing(err) || is_bad_link(rounds, err) ? ask_rollout(rounds) : err;

    asked = asked == ERR_OK ? ask_turns(rounds) : asked;
    *out_zxid = is_bad_link(rounds, err) ? rounds->asked_zxid : out->zxid;
    if (asked != ERR_OK) {
        return asked;
    }
    if (err == ERR_OK && rounds->has_history && rounds->pinned_zxid == 0 &&
        rounds->pin_change_zxid > out->zxid) {
        return ERR_STALE;
    }
    if (err == ERR_OK && out->attr.owner != 0) {
        rounds->pinned_zxid = 0; /* An ephemeral node has no past to be pinned to. */
    }
    if (rounds->pinned_zxid != 0 || (rounds->has_history && is_missing(err))) {
        *out_zxid = rounds->pinned_zxid != 0 ? rounds->pinned_zxid : rounds->asked_zxid;
        state_done(out);
        err = read_past(ctl, *out_zxid, out);
    }
    return err;
}

static enum err read_allowed(struct rounds *rounds, struct state *out, uint64_t *out_zxid)
{
    enum err err = ERR_OK;

    while ((err = try_allowed(rounds, out, out_zxid)) == ERR_STALE) {
        state_done(out);
    }
    return err;
}

/* Like read_allowed, but first makes sure that the ensemble knows this watch. A rollout then waits for its first
 * attempt, and notices if the attempt kills it. If others share its name, the ensemble must also learn that this watch
 * is not one that they have succeeded. */
enum err announce_and_read(struct rounds *rounds, struct state *out, uint64_t *out_zxid)
{
    enum err err = read_allowed(rounds, out, out_zxid);

    if (!rounds->has_history || (err != ERR_OK && !is_missing(err)) ||
        (rounds->has_reported && rounds->name_reports == 1)) {
        return err;
    }
    report_send(rounds, rounds->report.zxid);
    reporter_flush(&rounds->reporter);
    /* Read again, because the ensemble might have noted the path's changes only from that report on. */
    state_done(out);
    return read_allowed(rounds, out, out_zxid);
}

/* The history drops the zxid of a path that has been quiet for long. Its oldest state may still have that content. */
static bool read_oldest(struct rounds *rounds, const struct buffer *path, struct state *out)
{
    Wire__Answer *answer = NULL;
    uint64_t content = kept_content(&rounds->kept);
    bool is_found = content != 0 &&
                    ctl_ask(rounds->ctl, REQUEST_HISTORY_READ(AT_PATH(path->data, path->len)),
                            &answer) == ERR_OK &&
                    answer->history != NULL &&
                    read_past(rounds->ctl, answer->history->since_zxid, out) == ERR_OK &&
                    add_copy(rounds, out) == ERR_OK && out->content == content;

    ctl_free(answer);
    return is_found;
}

bool read_running(struct rounds *rounds, struct state *out)
{
    struct ctl *ctl = rounds->ctl;
    struct buffer path = ctl->path;

    if (!rounds->has_history || rounds->report.running_zxid == 0) {
        return false;
    }
    ctl->path = (struct buffer){0};
    enum err err = read_past(ctl, rounds->report.running_zxid, out);
    bool is_found = err == ERR_HISTORY_EXPIRED
                        ? read_oldest(rounds, &path, out)
                        : err == ERR_OK && add_copy(rounds, out) == ERR_OK && out->content != 0;
    buffer_done(&ctl->path);
    ctl->path = path;
    return is_found;
}
