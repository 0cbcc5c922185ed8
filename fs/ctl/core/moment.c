/* SPDX-License-Identifier: Apache-2.0
 *
 * Asks a replica for the zxid of a moment. If that moment cannot be read, tells the user why. See moment.h.
 */
#include "fs/ctl/core/moment.h"

#include "common/base/clock.h"
#include "fs/ctl/core/resolve.h"

#define NS_PER_S 1000000000

bool moment_take(const struct ctl *ctl, struct option_use use, void *field)
{
    struct moment *out = field;

    out->is_given = true;
    if (when_parse(use.text, clock_realtime_ns(), &out->when) != ERR_OK) {
        return BAD_USAGE(
            ctl,
            "'%s' is not a point in time: give a zxid, now, 18:00, '2026-12-20 18:00', "
            "@SECONDS, yesterday, 5m, 1h30m or '3 days ago'",
            use.text);
    }
    if (out->when.again_ns != 0) {
        return BAD_USAGE(
            ctl, "'%s' is ambiguous, because the clocks were turned back: give '%s' or '%s'",
            use.text, when_format(out->when.time_ns).text, when_format(out->when.again_ns).text);
    }
    return true;
}

/* Sends the request for the moment. If the replica has answered, sets *out to the answer, even after an error. */
static enum err ask(struct ctl *ctl, const struct buffer *path, struct moment *moment,
                    Wire__Answer **out)
{
    const struct when *when = &moment->when;
    enum err err = ctl_fetch(
        ctl, REQUEST_HISTORY_READ(AT_PATH(path->data, path->len), .time_ns = when->time_ns), out);
    const Wire__History *history = *out != NULL ? (*out)->history : NULL;

    /* Our messages print the beginning of a history without its fraction of a second. */
    if (err == ERR_HISTORY_EXPIRED && history != NULL &&
        when->time_ns / NS_PER_S == history->since_ns / NS_PER_S) {
        moment->zxid = history->since_zxid;
        return ERR_OK;
    }
    if (err != ERR_OK) {
        return err;
    }
    if (history == NULL) {
        return ERR_MALFORMED;
    }
    moment->zxid = when->time_ns != 0 ? history->found_zxid : when->zxid;
    if (moment->zxid == 0) {
        moment->zxid = (*out)->zxid;
    }
    if (moment->zxid < history->since_zxid) {
        return ERR_HISTORY_EXPIRED;
    }
    return moment->zxid > (*out)->zxid ? ERR_HISTORY_FUTURE : ERR_OK;
}

static void explain(const struct ctl *ctl, const char *argument, enum err err,
                    const Wire__Answer *answer)
{
    const Wire__History *history = answer != NULL ? answer->history : NULL;

    if (err == ERR_HISTORY_EXPIRED && history != NULL) {
        (void)ctl_fail_because(
            ctl, argument, err,
            "the history of %s begins later, at %s; --at %" PRIu64 " names its oldest state",
            ESCAPED(history->path), moment_format(history->since_ns, history->since_zxid).text,
            history->since_zxid);
    } else if (err == ERR_NO_HISTORY && history != NULL && history->none) {
        (void)ctl_fail_because(ctl, argument, err, "%s is set to keep no history",
                               ESCAPED(history->path));
    } else if (err == ERR_HISTORY_FUTURE && answer != NULL) {
        (void)ctl_fail_because(ctl, argument, err,
                               "that point in time is in the future: it is now %s",
                               moment_format(clock_realtime_ns(), answer->zxid).text);
    } else {
        (void)ctl_fail(ctl, argument, err);
    }
}

enum err moment_ask(struct ctl *ctl, const struct buffer *path, struct moment *moment,
                    Wire__Answer **out)
{
    enum err err = ask(ctl, path, moment, out);

    /* This replica might lag behind the replica from which the user got the moment. Sync and ask again. */
    if (err == ERR_HISTORY_FUTURE && ctl_ask(ctl, REQUEST_SYNC(), NULL) == ERR_OK) {
        err = ask(ctl, path, moment, out);
    }
    return err;
}

/* Resolves the path in another way. If it then leads elsewhere, asks the history there; otherwise returns `err`. */
static enum err ask_elsewhere(struct ctl *ctl, const struct resolve_options *options, enum err err,
                              struct buffer *path, struct moment *moment, Wire__Answer **out)
{
    AUTO(buffer_done) struct buffer other = {0};

    TRY(resolve_path(ctl, options, &other));
    if (strcmp((const char *)other.data, (const char *)path->data) == 0) {
        return err;
    }
    buffer_done(path);
    *path = other;
    other = (struct buffer){0};
    return moment_ask(ctl, path, moment, out);
}

bool moment_find(struct ctl *ctl, struct buffer *path, const char *argument, struct moment *moment)
{
    Wire__Answer *answer = NULL;
    enum err err = moment_ask(ctl, path, moment, &answer);

    return moment_complete(ctl, path, argument, moment, err, answer);
}

bool moment_complete(struct ctl *ctl, struct buffer *path, const char *argument,
                     struct moment *moment, enum err err, Wire__Answer *answer)
{
    if (err == ERR_NO_HISTORY) {
        /* Today's link leads out of the histories, but it might not have been there at that moment. */
        err = ask_elsewhere(ctl, &(struct resolve_options){.follow = FOLLOW_NONE}, err, path,
                            moment, &answer);
    }
    if (err == ERR_OK && (moment->when.zxid != 0 || moment->when.time_ns != 0)) {
        const struct resolve_options then = {.follow = resolve_default(ctl), .zxid = moment->zxid};
        err = ask_elsewhere(ctl, &then, err, path, moment, &answer);
    }
    if (err != ERR_OK) {
        explain(ctl, argument, err, answer);
    }
    return err == ERR_OK;
}

enum err moment_last_change(struct ctl *ctl, ProtobufCBinaryData path, uint64_t zxid,
                            struct last_change *out)
{
    Wire__Request *request =
        REQUEST_LOG(AT_PATH(path.data, path.len), .zxid = zxid, .count_max = 1);

    *out = (struct last_change){.is_listed = false};
    for (bool is_found = false; !is_found;) {
        AUTO_ANSWER Wire__Answer *page = NULL;
        TRY(ctl_ask(ctl, request, &page));
        is_found = page->n_changes != 0 || page->end || page->history == NULL;
        if (page->n_changes != 0) {
            const Wire__LoggedChange *change = page->changes[0];
            *out = (struct last_change){
                .is_listed = true, .zxid = change->zxid, .time_ns = change->time_ns};
            (void)snprintf(out->writer, sizeof out->writer, "%.*s", (int)change->writer.len,
                           change->writer.len != 0 ? (const char *)change->writer.data : "");
        } else if (page->history != NULL) {
            out->zxid = page->history->since_zxid;
            out->time_ns = page->history->since_ns;
        }
        request->log->zxid = page->next_zxid;
        request->log->skip = page->next_skip;
    }
    return ERR_OK;
}

enum err moment_date(struct ctl *ctl, const struct buffer *path, struct moment *moment)
{
    struct last_change change;
    enum err err =
        moment_last_change(ctl, wire_bytes(path->data, path->len), moment->zxid, &change);

    moment->time_ns = change.time_ns;
    return err;
}

bool moment_open(struct ctl *ctl, const char *argument, struct moment *moment)
{
    return ctl_open(ctl, argument, /* session */ false) &&
           (!moment->is_given || moment_find(ctl, &ctl->path, argument, moment));
}

enum ctl_exit moment_end(const struct ctl *ctl, const char *argument, uint64_t zxid, enum err err)
{
    if (err == ERR_NO_NODE && zxid != 0) {
        return ctl_fail_because(ctl, argument, err,
                                "there was no such node at zxid %" PRIu64 ": see quorumctl log",
                                zxid);
    }
    return ctl_end(ctl, argument, err);
}

struct moment_text moment_format(int64_t time_ns, uint64_t zxid)
{
    struct moment_text out;

    if (time_ns == 0) {
        (void)snprintf(out.text, sizeof out.text, "zxid %" PRIu64, zxid);
    } else {
        (void)snprintf(out.text, sizeof out.text, "%s (zxid %" PRIu64 ")",
                       when_format(time_ns).text, zxid);
    }
    return out;
}
