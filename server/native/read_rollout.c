/* SPDX-License-Identifier: Apache-2.0
 *
 * Answers a RolloutRead with one page of the rollout state (rollout/rollout.h). The answer grants no cache promises.
 */
#include "server/native/read.h"
#include "server/tree/rollout/rollout.h"

enum err read_rollout(struct read *read)
{
    struct tree_rollout_reader reader = {.who = read->who,
                                         .session = read->client->session,
                                         .is_relayed = read->request->identity != NULL,
                                         .is_bound = read->client->origin.is_bound,
                                         .is_read_only = read->client->origin.read_only};
    struct tree_rollout_page *page = NULL;

    reader.who.key = read->client->origin.key;
    enum err err = tree_rollout_read(read->tree, read->request->rollout, &reader, &page);
    if (page != NULL) {
        read->answer.n_rollouts = page->rollout_count;
        read->answer.rollouts = page->rollouts;
        read->answer.n_reports = page->report_count;
        read->answer.reports = page->reports;
        read->answer.allowed_zxid = page->allowed_zxid;
        read->answer.fallback_zxid = page->fallback_zxid;
        read->answer.is_bystander = page->is_bystander;
        read->answer.next_cookie = page->next_cookie;
        read->answer.end = page->next_cookie == 0;
    }
    err = read_send(read, err);
    tree_rollout_page_free(page);
    return err;
}
