/* SPDX-License-Identifier: Apache-2.0
 *
 * SASL login of ZooKeeper clients: passes tokens to replica_env.login_step and back. If SASL is not configured, the
 * answer is a null token, as in ZooKeeper. Clients then know that they have to inform their user.
 */
#include <inttypes.h>

#include "common/logging.h"
#include "common/refusal.h"
#include "server/zk/zk_internal.h"

static void answer(struct replica *replica, struct client *client, const struct zk_call *call,
                   int32_t code, const struct login_answer *answer)
{
    struct jute_out out = zk_answer_begin(replica->zk, call->xid, /* zxid */ 0, code);

    if (answer != NULL && answer->token != NULL) {
        jute_put_bytes(&out, answer->token, answer->len);
    } else {
        jute_put_null(&out);
    }
    zk_answer_send(replica, client, &out);
}

static void refuse(struct replica *replica, struct client *client, const struct zk_call *call,
                   const char *reason)
{
    refusal_log("zk", "login_refused", "client", client->origin.address, reason, "action=closed");
    replica->zk->auth_failed++;
    answer(replica, client, call, ZK_AUTH_FAILED, NULL);
    zk_client_end(replica, client, "authentication failed");
}

void zk_sasl(struct replica *replica, struct client *client, const struct zk_call *call)
{
    const struct replica_env *env = &replica->env;
    struct jute_in in = jute_in(call->body, call->len);
    struct jute_bytes token = jute_bytes(&in);
    struct login_answer step;
    enum err err = ERR_OK;

    if (in.bad) {
        zk_client_end(replica, client, err_text(ERR_MALFORMED));
        return;
    }
    if (env->login_step == NULL) {
        refusal_log("zk", "login_unknown", "client", client->origin.address, "SASL is not set up",
                    "action=\"see zk_sasl_users\"");
        answer(replica, client, call, ZK_OK, NULL);
        return;
    }
    err = env->login_step(env->context, &zk_of(client)->login, token.data, token.len, &step);
    if (err == ERR_OK && step.user[0] != '\0') {
        err = zk_auth_user_is(&replica->zk->options, zk_of(client), "sasl", step.user);
        log_info("zk", "login", "client=%s user=\"%s\"", client->origin.address, step.user);
    }
    if (err == ERR_OK) {
        answer(replica, client, call, ZK_OK, &step);
    } else {
        refuse(replica, client, call, err == ERR_ACCESS ? step.reason : err_text(err));
    }
}
