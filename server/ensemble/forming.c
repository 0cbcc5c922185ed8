/* SPDX-License-Identifier: Apache-2.0
 *
 * Founds an ensemble, and lets an empty replica join one (docs/consensus.md, "Forming an ensemble").
 *
 * Invariant: an ensemble is founded only by the configured replica with the lowest id, and only while every configured
 * replica has said that its folder is empty.
 */
#include "server/ensemble/forming.h"

#include <inttypes.h>
#include <string.h>

#include "common/logging.h"
#include "server/ensemble/members.h"

#define FORM_AGAIN_MS 500u /* interval for resending a Form to an empty peer */

bool forming_found(const struct replica *replica, struct replica_identity *out)
{
    *out = replica->identity;
    if (replica->identity.formed || replica->options.join) {
        return false;
    }
    out->founders = replica->options.configured;
    for (size_t i = 0; i < out->founders.count; i++) {
        struct raft_member *member = &out->founders.member[i];
        const struct peer *peer = peers_find(replica->peers, member->id);
        if (member->id == out->id) {
            member->incarnation = out->incarnation;
        } else if (peer == NULL || !peer->known || !peer->empty || member->id < out->id) {
            return false;
        } else {
            member->incarnation = peer->incarnation;
        }
    }
    out->founders.last_id = out->founders.member[out->founders.count - 1].id;
    out->formed = true;
    out->founded_ns = replica->time_ns;
    replica->env.random(replica->env.context, out->ensemble, ENSEMBLE_ID_BYTES);
    log_info("replica", "ensemble_founded", "members=%zu", out->founders.count);
    return true;
}

enum err forming_join(const struct replica *replica, const Wire__Form *form,
                      struct replica_identity *out)
{
    struct raft_members now;

    *out = replica->identity;
    if (form->ensemble.len != ENSEMBLE_ID_BYTES ||
        raft_members_decode(form->members.data, form->members.len, &out->founders) != ERR_OK ||
        raft_members_decode(form->members_now.data, form->members_now.len, &now) != ERR_OK) {
        return ERR_MALFORMED;
    }
    const struct raft_member *self = raft_members_find(&now, out->id);
    if (self == NULL || self->incarnation != out->incarnation) {
        return ERR_STRANGER;
    }
    memcpy(out->ensemble, form->ensemble.data, ENSEMBLE_ID_BYTES);
    out->formed = true;
    out->founded_ns = form->time_ns;
    log_info("replica", "ensemble_joined", "members=%zu", out->founders.count);
    return ERR_OK;
}

static void send_form(const struct replica *replica, uint64_t to)
{
    struct buffer members = {0};
    struct buffer now = {0};
    if (raft_members_encode(&replica->identity.founders, &members) != ERR_OK ||
        raft_members_encode(members_now(replica), &now) != ERR_OK) {
        replica->env.fail(replica->env.context, ERR_MEMORY, "encoding the members");
        return;
    }
    Wire__Form form = WIRE__FORM__INIT;
    form.ensemble = wire_bytes(replica->identity.ensemble, ENSEMBLE_ID_BYTES);
    form.members = wire_bytes(members.data, members.len);
    form.members_now = wire_bytes(now.data, now.len);
    form.time_ns = replica->identity.founded_ns;
    Wire__PeerMessage message = WIRE__PEER_MESSAGE__INIT;
    message.body_case = WIRE__PEER_MESSAGE__BODY_FORM;
    message.form = &form;
    replica->env.peer_send(replica->env.context, to, &message);
    buffer_done(&now);
    buffer_done(&members);
}

void forming_turn(const struct replica *replica)
{
    for (size_t i = 0; i < replica->peers->count && replica->identity.formed; i++) {
        struct peer *peer = &replica->peers->peer[i];
        if (peer->known && peer->empty && members_is_member(replica, peer) &&
            replica->now_ms >= peer->form_again_ms &&
            replica->env.peer_is_connected(replica->env.context, peer->id)) {
            peer->form_again_ms = replica->now_ms + FORM_AGAIN_MS;
            send_form(replica, peer->id);
        }
    }
}
