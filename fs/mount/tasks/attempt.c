/* SPDX-License-Identifier: Apache-2.0
 *
 * Invariant 1: a change goes unchecked only if its thread is careful. So a wrong guess about the try can cost a barrier or
 * an ESTALE, but never changes the wrong node.
 * Invariant 2: a thread that has stopped being careful starts again only with a refusal or a confirmed walk.
 */
#include "fs/mount/tasks/attempt.h"

bool attempt_is_idle(const struct attempts *state)
{
    return state->attempt == ATTEMPT_FIRST && state->barriers == 0 && state->offered == 0;
}

/* An equal hash proves nothing, because a loop makes its calls with the same addresses. */
static void notice_other_call(struct attempts *state, struct process_call call)
{
    if (state->call_hash != 0 && call.hash != 0 && call.hash != state->call_hash) {
        *state = (struct attempts){0};
    } else if (state->call_hash == 0 && !attempt_is_idle(state)) {
        state->call_hash = call.hash;
        state->is_synced = false;
    }
}

/* True if the kernel gives the call no further try after an unasked one, and its path must be checked. */
static bool needs_care(struct process_call call)
{
    return call.kind == CALL_RENAMES || call.kind == CALL_REMOVES_OR_WRITES;
}

static enum attempt_action on_lookup(struct attempts *state, const struct attempt_event *event)
{
    notice_other_call(state, event->call);
    /* The second try of a stat(2) ends without a request. */
    bool has_ended = state->attempt == ATTEMPT_UNASKED && state->barriers == 0 &&
                     event->place == PLACE_NEW_PATH && event->call.kind != CALL_RENAMES;
    if (has_ended || event->place == PLACE_AFTER_MISS) {
        *state = (struct attempts){0};
    }
    /* Without the hash, the thread may have changed into that directory and begun another call. */
    bool continues = state->is_synced && event->place == PLACE_NEXT && event->call.hash != 0;
    state->is_synced = continues;
    if (state->barriers == 0 || continues) {
        return ATTEMPT_ANSWER;
    }
    bool may_read = event->call.kind == CALL_UNKNOWN || event->call.kind == CALL_OTHER;
    return may_read ? ATTEMPT_BRIEF_BARRIER : ATTEMPT_BARRIER;
}

static enum attempt_action on_dir(struct attempts *state, const struct attempt_event *event)
{
    /* The kernel would have entered a directory that it has moved. */
    if (state->attempt == ATTEMPT_FIRST && state->offered != 0 &&
        (state->offered != event->nodeid || !event->was_returned)) {
        state->attempt = ATTEMPT_UNASKED;
    }
    /* The offer stays while the second try passes other directories, because a rename walks two paths. */
    if (event->is_elsewhere || state->offered == event->nodeid) {
        state->offered = 0;
    }
    if (!event->is_elsewhere) {
        return ATTEMPT_ANSWER;
    }
    /* The kernel does not retry the lookup of a name that mkdir(2) and the like will make. */
    if (state->attempt != ATTEMPT_FIRST || event->call.kind == CALL_MAKES_NAME ||
        event->would_loop) {
        return ATTEMPT_ALIAS;
    }
    bool lacks_care = needs_care(event->call) && state->barriers == 0;
    if (lacks_care && event->has_waited) {
        return ATTEMPT_ALIAS; /* This keeps the second try for the refusal of the path. */
    }
    state->call_hash = event->call.hash;
    if (lacks_care) {
        state->barriers = ATTEMPT_BARRIERS_MAX;
        return ATTEMPT_BARRIER;
    }
    state->offered = event->cannot_fail ? 0 : event->nodeid;
    return ATTEMPT_ANSWER;
}

/* The path may lead to a new directory now. But ESTALE is right only if the kernel will walk the whole call again. It may
 * repeat only one path of a rename. The refusal of a mkdir(2) and the like follows with its request. */
static enum attempt_action on_no_dir(struct attempts *state, struct process_call call)
{
    if (state->attempt != ATTEMPT_FIRST || call.kind == CALL_UNKNOWN || call.kind == CALL_RENAMES ||
        call.kind == CALL_MAKES_NAME) {
        return ATTEMPT_ENOENT;
    }
    *state = (struct attempts){.attempt = ATTEMPT_UNASKED,
                               .call_hash = call.hash,
                               .barriers = needs_care(call) ? ATTEMPT_BARRIERS_MAX : 0};
    return ATTEMPT_ESTALE;
}

static enum attempt_action on_request(struct attempts *state, const struct attempt_event *event)
{
    notice_other_call(state, event->call);
    if (state->attempt == ATTEMPT_FIRST) {
        return ATTEMPT_CHECK;
    }
    bool is_current = state->barriers > 0 || (event->is_reader && state->attempt > ATTEMPT_UNASKED);
    return is_current && !event->skips_lookup ? ATTEMPT_ANSWER : ATTEMPT_CHECK_AGAIN;
}

/* A reader needs care only to keep what its own barrier has proved, as for a lock file. */
static void on_refusal(struct attempts *state, const struct attempt_event *event)
{
    bool is_careful = !event->is_reader || event->is_synced;
    *state = (struct attempts){.attempt = ATTEMPT_SAME_PATH,
                               .call_hash = event->call.hash,
                               .barriers = is_careful ? ATTEMPT_BARRIERS_MAX : 0,
                               .is_synced = event->is_synced};
}

enum attempt_action attempt_step(struct attempts *state, const struct attempt_event *event)
{
    switch (event->kind) {
    case ATTEMPT_LOOKUP:
        return on_lookup(state, event);
    case ATTEMPT_SYNCED:
        state->barriers -= state->barriers > 0 ? 1 : 0;
        state->is_synced = true;
        break;
    case ATTEMPT_NOT_SYNCED:
        state->barriers = 0;
        state->is_synced = false;
        break;
    case ATTEMPT_FILE:
        if (state->attempt == ATTEMPT_SAME_PATH) {
            state->attempt = ATTEMPT_LOOKED_UP;
        }
        break;
    case ATTEMPT_DIR:
        return on_dir(state, event);
    case ATTEMPT_NO_DIR:
        return on_no_dir(state, event->call);
    case ATTEMPT_ENTER:
        if (state->offered == event->nodeid) {
            state->offered = 0;
        }
        break;
    case ATTEMPT_REQUEST:
        return on_request(state, event);
    case ATTEMPT_REFUSAL:
        on_refusal(state, event);
        break;
    }
    return ATTEMPT_ANSWER;
}

/* ---- open ---- */

bool attempt_may_be_first(enum attempt attempt, bool is_doubtful)
{
    return attempt <= ATTEMPT_UNASKED || is_doubtful;
}

static bool needs_retry(const struct open_facts *facts)
{
    if (!facts->is_doubtful) {
        return facts->attempt == ATTEMPT_FIRST &&
               (facts->is_removed || facts->has_moved || facts->has_new_permissions);
    }
    /* The ESTALE may reach the program. A writer risks that rather than write to the wrong file. */
    if (facts->writes) {
        return facts->is_removed_elsewhere || facts->has_moved || facts->has_new_permissions;
    }
    /* So does the reader of a possible lock file, unless its second try is known to be spent. */
    return facts->attempt == ATTEMPT_FIRST && facts->is_empty && facts->has_moved;
}

struct open_verdict attempt_judge_open(const struct open_facts *facts)
{
    return (struct open_verdict){.needs_retry = needs_retry(facts),
                                 .is_outdated =
                                     attempt_may_be_first(facts->attempt, facts->is_doubtful) &&
                                     (facts->is_removed || facts->has_moved)};
}
