/* SPDX-License-Identifier: Apache-2.0
 *
 * Implements struct replica_env with the sockets, files and threads of the replica process.
 */
#include <openssl/rand.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "server/host/daemon_internal.h"
#include "server/host/host.h"
#include "server/host/login.h"

static void env_send_raft(void *context, const struct raft_message *message)
{
    peer_conns_send_raft(((struct daemon *)context)->peers, message);
}

static void env_send(void *context, uint64_t replica, const Wire__PeerMessage *message)
{
    peer_conns_send(((struct daemon *)context)->peers, replica, message);
}

static void env_flush(void *context)
{
    peer_conns_flush(((struct daemon *)context)->peers);
}

static bool env_is_connected(void *context, uint64_t replica)
{
    return peer_conns_is_connected(((struct daemon *)context)->peers, replica);
}

static const char *env_trouble(void *context, uint64_t replica)
{
    return peer_conns_trouble(((struct daemon *)context)->peers, replica);
}

static bool env_has_room(void *context, uint64_t replica)
{
    return peer_conns_unsent_bytes(((struct daemon *)context)->peers, replica) <
           FORWARD_UNSENT_BYTES_MAX;
}

static void env_client_send(void *context, struct client_conn *conn, const Wire__ToClient *message)
{
    (void)context;
    client_conn_send(conn, message);
}

static void env_client_send_bytes(void *context, struct client_conn *conn, const void *bytes,
                                  size_t len)
{
    (void)context;
    client_conn_send_bytes(conn, bytes, len);
}

static bool env_client_has_room(void *context, struct client_conn *conn, bool for_large)
{
    (void)context;
    return client_conn_has_room(conn, for_large);
}

static void env_client_close(void *context, struct client_conn *conn, const char *reason)
{
    (void)context;
    client_conn_end(conn, reason);
}

static void env_client_resume(void *context, struct client_conn *conn)
{
    (void)context;
    client_conn_resume(conn);
}

static void env_log_submit(void *context, const struct log_save *save)
{
    log_thread_submit(((struct daemon *)context)->log_thread, save);
}

static enum err env_log_read(void *context, uint64_t index, size_t bytes_max, size_t count_max,
                             struct raft_entry **out, size_t *out_count)
{
    return log_read(((struct daemon *)context)->data.log, index, bytes_max, count_max, out,
                    out_count);
}

static enum err env_log_term(void *context, uint64_t index, uint64_t *out_term)
{
    return log_term(((struct daemon *)context)->data.log, index, out_term);
}

static uint64_t env_log_index_of_bytes(void *context, uint64_t bytes)
{
    return log_index_of_bytes(((struct daemon *)context)->data.log, bytes);
}

static void env_log_compact(void *context, uint64_t index)
{
    struct daemon *daemon = context;

    log_thread_compact(daemon->log_thread, snapshots_compactable(daemon->snapshots, index));
}

static void env_members(void *context, const struct raft_members *members)
{
    struct daemon *daemon = context;

    if (daemon->peers != NULL) {
        peer_conns_set_members(daemon->peers, members);
    } else {
        daemon->dialed = *members; /* open_replica creates `peers` later */
    }
}

static void env_snapshot_wanted(void *context, uint64_t replica)
{
    snapshots_wanted(((struct daemon *)context)->snapshots, replica);
}

static enum err env_save(void *context, const Wire__Save *wanted, struct save_state *out)
{
    return snapshots_save(((struct daemon *)context)->snapshots, wanted, out);
}

static void env_scrub_begin(void *context, uint64_t index)
{
    snapshots_scrub(((struct daemon *)context)->snapshots, index);
}

static struct scrub env_scrub_get(void *context)
{
    return snapshots_newest_scrub(((struct daemon *)context)->snapshots);
}

static bool env_store_is_full(void *context)
{
    return store_is_full(((struct daemon *)context)->data.store);
}

static void env_store_poll(void *context, uint64_t now_ms, uint64_t log_bytes)
{
    store_poll(((struct daemon *)context)->data.store, now_ms, log_bytes);
}

static void env_disk_use(void *context, struct disk_use *out)
{
    store_disk_use(((struct daemon *)context)->data.store, out);
}

static bool env_reclaim(void *context, const struct reclaim_request *request)
{
    return store_reclaim(((struct daemon *)context)->data.store, request);
}

static void env_reopen_store(void *context)
{
    struct daemon *daemon = context;

    if (daemon->restart == RESTART_NONE &&
        clock_monotonic_ms() >= daemon->started_ms + daemon->reopen_pause_ms) {
        daemon_restart(daemon, RESTART_REOPEN);
        daemon_leave(daemon);
    }
}

static void env_drop_store(void *context)
{
    daemon_restart(context, RESTART_DROP);
}

/* Exits at once after a fatal error. Any further message from this replica might be wrong. */
_Noreturn void daemon_fail(void *context, enum err err, const char *what)
{
    (void)context;
    log_error("daemon", "failed", "what=\"%s\" err=%s action=exit", what, err_name(err));
    logging_queue_close();
    _exit(1);
}

static void env_diverged(void *context, uint64_t index)
{
    struct buffer error = {0};

    if (identity_note_diverged(((struct daemon *)context)->config->data, index, &error) != ERR_OK) {
        log_error(
            "daemon", "diverged_not_noted",
            "reason=\"%s\" action=\"empty the data directory before you start this replica again\"",
            explanation(&error, ERR_IO));
    }
    buffer_done(&error);
}

static void env_host(void *context, struct replica_host *out)
{
    host_describe(((struct daemon *)context)->config, out);
}

static struct validity env_certificates(void *context)
{
    return tls_certificates_validity(((struct daemon *)context)->certificates);
}

void daemon_random(void *context, void *to, size_t count)
{
    if (RAND_bytes(to, (int)count) != 1) {
        daemon_fail(context, ERR_IO, "random bytes");
    }
}

static uint64_t env_clock_us(void *context)
{
    (void)context;
    return uv_hrtime() / 1000;
}

static void env_formed(void *context, const struct replica_identity *identity)
{
    struct daemon *daemon = context;
    struct buffer error = {0};
    enum err err = data_form(&daemon->data, identity, &error);

    if (err != ERR_OK) {
        daemon_fail(context, err, error.data != NULL ? (const char *)error.data : "forming");
    }
    daemon->must_start = true;
    uv_async_send(&daemon->woken);
}

struct replica_env daemon_env(struct daemon *daemon)
{
    return (struct replica_env){
        .context = daemon,
        .peer_send_raft = env_send_raft,
        .peer_send = env_send,
        .peer_flush = env_flush,
        .peer_is_connected = env_is_connected,
        .peer_trouble = env_trouble,
        .peer_has_room = env_has_room,
        .client_send = env_client_send,
        .client_send_bytes = env_client_send_bytes,
        .client_has_room = env_client_has_room,
        .client_close = env_client_close,
        .client_resume = env_client_resume,
        .log_submit = env_log_submit,
        .log_read = env_log_read,
        .log_term = env_log_term,
        .log_index_of_bytes = env_log_index_of_bytes,
        .log_compact = env_log_compact,
        .members = env_members,
        .snapshot_wanted = env_snapshot_wanted,
        .save = env_save,
        .scrub_begin = env_scrub_begin,
        .scrub_get = env_scrub_get,
        .disk_times = &daemon->disk.times,
        .snapshot_saved = daemon_disk_snapshot_saved,
        .store_is_full = env_store_is_full,
        .store_poll = env_store_poll,
        .disk_use = env_disk_use,
        .reclaim = env_reclaim,
        .reopen_store = env_reopen_store,
        .drop_store = env_drop_store,
        .certificates = env_certificates,
        .formed = env_formed,
        .host = env_host,
        .random = daemon_random,
        .clock_us = env_clock_us,
        .login_step = login_is_wanted(daemon->config) ? login_step : NULL,
        .login_free = login_free,
        .diverged = env_diverged,
        .fail = daemon_fail,
    };
}
