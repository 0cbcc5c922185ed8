/* SPDX-License-Identifier: Apache-2.0
 *
 * The state of the last move. A client that resumes its session believes in its ephemeral nodes. So the imported sessions
 * are pending until the entry that opens the ensemble says that the copy is whole:
 *
 *     closed  --ZxidOp.move-->  pending  --ZxidOp.admits-->  open and whole
 *                                  \------ZxidOp.opens---->  open, and the sessions can only expire
 *
 * ZooKeeper clients see a node's czxid, mzxid and pzxid of the source until that changes, and then a higher one. So a
 * restored watch reports what its client has missed. That takes 32 bytes for each node. A parent whose children were not all
 * copied gets a new pzxid. Mounts and quorumctl show the ensemble's own zxids.
 *
 * An imported session does not age while the ensemble is closed, or while no member that the leader reaches has a client
 * port. Then its full timeout begins, cut to ten minutes. A returning client gets a timeout within the replica's limits.
 * `quorumd --restore` ends the session like any other.
 *
 * A client that has seen a later zxid than the files have is told that its session has expired. The start of the epoch in
 * currentEpoch, or of an earlier one, does not count as later. A client above the replica's own zxid is refused without an
 * answer. Until a client has resumed its session, a read-only connection shows it the zxid that it came with.
 *
 * Invariants:
 *   1. tree->move equals the row MOVE_KEY, and tree->has_move says whether that exists.
 *   2. Only the importer adds sessions, their nodes and zxids. So an import that another one has replaced cannot call
 *      the other's copy whole.
 */
#include "server/tree/ops/operation.h"
#include "server/tree/ops/zookeeper_internal.h"

#define MOVE_BYTES 32u

static const struct row_field move_fields[] = {
    ROW_FIELD(move, began, 8),
    ROW_FIELD(move, importer, 8),
    ROW_FIELD(move, logged_zxid, 8),
    ROW_FIELD(move, epoch_zxid, 8),
    {0},
};

void move_load(struct tree *tree)
{
    const struct buffer *row = row_read(tree, MOVE_KEY);

    tree->has_move = row != NULL;
    if (row != NULL) {
        CHECK_OP(row->len, ==, MOVE_BYTES);
        fields_decode(move_fields, row->data, row->len, &tree->move);
    }
}

static void store(struct tree *tree)
{
    uint8_t row[MOVE_BYTES];

    (void)fields_encode(move_fields, &tree->move, row);
    row_put(tree, MOVE_KEY, row, sizeof row);
    tree->has_move = true;
}

bool move_is_valid(const Wire__ZxidOp *op)
{
    uint64_t last = 0;

    for (size_t i = 0; i < op->n_sessions; i++) {
        const Wire__ImportedSession *session = op->sessions[i];
        if (session->id <= last || session->password.len != PASSWORD_BYTES) {
            return false;
        }
        last = session->id;
    }
    /* Listings continue at the id after the last one. */
    return last != UINT64_MAX && (op->opens || !op->admits) &&
           (op->move != NULL) + (op->n_sessions != 0) + (op->closes || op->opens) <= 1;
}

enum err move_begin(const struct apply *apply, const Wire__Move *move)
{
    struct tree *tree = apply->tree;

    if (tree_unfinished_import(tree) == NULL) {
        return ERR_SUPERSEDED;
    }
    tree->move = (struct move){.began = apply->zxid,
                               .importer = apply->session,
                               .logged_zxid = move->logged_zxid,
                               .epoch_zxid = move->epoch_zxid};
    store(tree);
    import_target_set(tree, (const uint8_t *)"/", 1);
    zookeeper_nodes_make(apply); /* The clients open no session, which would create them. */
    return ERR_OK;
}

void move_admit(struct tree *tree)
{
    tree->move.importer = 0;
    store(tree);
}

bool tree_session_is_pending(const struct tree *tree, const struct tree_session *session)
{
    return session->imported != 0 &&
           (tree->move.importer != 0 || session->imported < tree->move.began);
}

static bool has_not_returned(const struct tree_session *session)
{
    return session->imported != 0 && session->epoch == 0;
}

bool tree_session_has_not_returned(struct tree *tree, uint64_t id)
{
    struct tree_session session;

    return tree_session_get(tree, id, &session) && has_not_returned(&session);
}

bool tree_move_lacks(struct tree *tree, uint64_t id, uint64_t zxid_seen, uint64_t *out_zxid)
{
    const struct move *move = &tree->move;
    struct tree_session session;
    /* A new leader shows its clients the start of its epoch, which no transaction has. */
    bool is_epoch_start = (uint32_t)zxid_seen == 0 && zxid_seen <= move->epoch_zxid;

    if (!tree->has_move || zxid_seen <= move->logged_zxid || is_epoch_start) {
        return false;
    }
    *out_zxid = move->logged_zxid;
    if (tree_session_get(tree, id, &session)) {
        return has_not_returned(&session);
    }
    /* The files may lack the session itself. A later zxid is one of ours. */
    return zxid_seen < tree_zookeeper_zxid(tree, move->began);
}
