/* SPDX-License-Identifier: Apache-2.0
 *
 * Health checks for load balancers and supervisors. Without a majority a replica still answers reads, which may be
 * stale, but accepts no change.
 */
#include "server/ensemble/health.h"
#include "server/http/answer.h"

static enum err report_health(const struct replica *replica, bool is_good_anyway,
                              struct answer *answer)
{
    struct health health;

    health_evaluate(replica, &health);
    bool is_good = is_good_anyway || health.state != HEALTH_NO_CHANGES;
    answer->status = is_good ? 200 : 503;
    return buffer_printf(&answer->body, "%s\n", is_good ? "ok" : health.refusal);
}

enum err answer_health(const struct question *question, struct answer *answer)
{
    return report_health(question->replica, question->replica->serving, answer);
}

enum err answer_ready(const struct question *question, struct answer *answer)
{
    return report_health(question->replica, /* is_good_anyway */ false, answer);
}
