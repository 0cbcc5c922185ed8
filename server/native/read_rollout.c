/* SPDX-License-Identifier: Apache-2.0
 *
 * Answers a RolloutRead with a page of tree_rollout.h. The answer grants no promises.
 */
#include "server/native/read.h"
#include "server/tree/tree_rollout.h"

void read_rollout(struct replica *replica, struct client *client, const Wire__Request *request)
{
    Wire__Answer answer = read_answer(replica, request, 0);
    struct tree_rollout_reader reader = {.who = read_identity(client, request->identity),
                                         .is_bound = client->origin.is_bound};
    struct tree_rollout_page *page = NULL;

    reader.who.key = client->origin.key;
    answer.err = (int32_t)tree_rollout_read(replica->tree, request->rollout, &reader, &page);
    if (page != NULL) {
        answer.n_rollouts = page->rollout_count;
        answer.rollouts = page->rollouts;
        answer.n_reports = page->report_count;
        answer.reports = page->reports;
        answer.allowed_zxid = page->allowed_zxid;
        answer.next_cookie = page->next_cookie;
        answer.end = page->next_cookie == 0;
    }
    answer_send(replica, client, &answer);
    tree_rollout_page_free(page);
}
