/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the saved answers of an expired session, so that its client can repeat a command in its next session. Private to
 * server/tree.
 *
 *     session 7, sequence 3   append "x"                    applied, but the answer is lost; session 7 expires
 *     session 9, sequence 1   append "x", first try (7, 3)  gets the kept answer, and appends nothing
 */
#pragma once

#include "server/tree/nodes/session_row.h"
#include "server/tree/ops/exactly_once.h"

/* Call when the session ends. Keeps its answers if its client may come back, and otherwise drops them. */
void kept_answers_end_session(struct apply *apply, const struct session_row *session,
                              bool by_client);

bool first_try_is_valid(const Wire__FirstTry *first);

/* Like tree_answer_find, for the first try of a command. Fails with ERR_ANSWER_LOST if the answers of its session are not
 * kept, or if the password is wrong. */
enum err kept_answers_find(struct apply *apply, const Wire__FirstTry *first,
                           struct saved_answer *out, bool *out_found);

/* Saves the answer of a repeated command as that of its first try, where a third try looks for it. */
void kept_answers_save(struct apply *apply, const Wire__FirstTry *first,
                       const struct saved_answer *saved);
