/* SPDX-License-Identifier: Apache-2.0
 *
 * Founds an ensemble, and lets an empty replica join one (docs/internals/consensus.md, "Forming an ensemble").
 *
 * Invariant: only the configured replica with the lowest id founds an ensemble. It does so only while every configured
 * replica reports an empty data directory.
 */
#include "server/ensemble/forming.h"

#include <string.h>

#include "common/base/logging.h"
#include "server/ensemble/members.h"

#define FORM_AGAIN_MS 500u /* interval for resending a Form to an empty peer */

static void try_to_found(struct replica *replica)
{
    struct replica_identity *identity = &replica->identity;
    struct raft_members founders = replica->options.configured;

    for (size_t i = 0; i < founders.count; i++) {
        struct raft_member *member = &founders.member[i];
        const struct peer *peer = peers_find(replica->peers, member->id);
        if (member->id == identity->id) {
            member->incarnation = identity->incarnation;
        } else if (peer == NULL || !peer->known || !peer->empty || member->id < identity->id) {
            return;
        } else {
            member->incarnation = peer->incarnation;
        }
    }
    founders.last_id = founders.member[founders.count - 1].id;
    identity->founders = founders;
    identity->formed = true;
    identity->founded_ns = replica->time_ns;
    replica->env.random(replica->env.context, identity->ensemble, ENSEMBLE_ID_BYTES);
    log_info("replica", "ensemble_founded", "members=%zu", founders.count);
    replica->env.formed(replica->env.context, identity);
}

enum err forming_join(struct replica *replica, const Wire__Form *form)
{
    struct replica_identity identity = replica->identity;
    struct raft_members now;

    if (identity.formed) {
        return ERR_OK;
    }
    if (form->ensemble.len != ENSEMBLE_ID_BYTES ||
        raft_members_decode(form->members.data, form->members.len, &identity.founders) != ERR_OK ||
        raft_members_decode(form->members_now.data, form->members_now.len, &now) != ERR_OK) {
        return ERR_MALFORMED;
    }
    const struct raft_member *self = raft_members_find(&now, identity.id);
    if (self == NULL || self->incarnation != identity.incarnation) {
        return ERR_STRANGER;
    }
    memcpy(identity.ensemble, form->ensemble.data, ENSEMBLE_ID_BYTES);
    identity.formed = true;
    identity.founded_ns = form->time_ns;
    replica->identity = identity;
    log_info("replica", "ensemble_joined", "members=%zu", identity.founders.count);
    replica->env.formed(replica->env.context, &identity);
    return ERR_OK;
}

static void send_form(const struct replica *replica, uint64_t to)
{
    AUTO(buffer_done) struct buffer members = {0};
    AUTO(buffer_done) struct buffer now = {0};

    raft_members_encode(&replica->identity.founders, &members);
    raft_members_encode(members_now(replica), &now);
    Wire__Form *form =
        WIRE(Form, form, .ensemble = wire_bytes(replica->identity.ensemble, ENSEMBLE_ID_BYTES),
             .members = wire_bytes(members.data, members.len),
             .members_now = wire_bytes(now.data, now.len), .time_ns = replica->identity.founded_ns);
    replica->env.peer_send(replica->env.context, to, WIRE_TO_PEER(FORM, .form = form));
}

void forming_iteration(struct replica *replica)
{
    if (!replica->identity.formed && !replica->options.join) {
        try_to_found(replica);
        return;
    }
    for (size_t i = 0; i < replica->peers->count && replica->identity.formed; i++) {
        struct peer *peer = &replica->peers->peer[i];
        if (peer->known && peer->empty && members_is_member(replica, peer) &&
            replica->now_ms >= peer->form_again_ms && replica_is_connected(replica, peer->id)) {
            peer->form_again_ms = replica->now_ms + FORM_AGAIN_MS;
            send_form(replica, peer->id);
        }
    }
}
