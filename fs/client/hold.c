/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets the client's owner hold back messages (client_options.holds). Such a message counts as not received yet, except
 * that its call does not time out.
 */
#include "fs/client/client_internal.h"

static bool offer_answer(struct client *client, Wire__ToClient *message)
{
    struct call *call = call_find(client, message->answer->call);

    if (call == NULL || call->for_mirror) {
        return false;
    }
    call->is_held = client->options.holds(client->options.arg, message);
    return call->is_held;
}

bool hold_offer(struct client *client, Wire__ToClient *message)
{
    Wire__ToClient__BodyCase kind = message->body_case;

    if (client->options.holds == NULL || client->phase < PHASE_WELCOMED ||
        client_is_closing(client)) {
        return false;
    }
    if (kind == WIRE__TO_CLIENT__BODY_ANSWER) {
        return offer_answer(client, message);
    }
    return (kind == WIRE__TO_CLIENT__BODY_EVENT || kind == WIRE__TO_CLIENT__BODY_PONG ||
            kind == WIRE__TO_CLIENT__BODY_RECLAIMED ||
            kind == WIRE__TO_CLIENT__BODY_WATCH_CHANGES) &&
           client->options.holds(client->options.arg, message);
}

void client_deliver(struct client *client, Wire__ToClient *message)
{
    if (client->phase >= PHASE_WELCOMED || message->body_case == WIRE__TO_CLIENT__BODY_EVENT) {
        attach_message(client, message);
    }
}

void hold_end(struct client *client, struct call *call)
{
    if (call->is_held && call->deadline_ms != UINT64_MAX) {
        call->deadline_ms = MAX(call->deadline_ms, uv_now(client->loop) + call->timeout_ms);
        call_wake(client, call->deadline_ms);
    }
    call->is_held = false;
}
