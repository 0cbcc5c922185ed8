/* SPDX-License-Identifier: Apache-2.0
 *
 * A reload hands over the session's password, with which any mount can close the session. After a crash, the mount asks
 * to kill the session, which only an administrator may do.
 */
#include "fs/mount/life/former_session.h"

#include "common/base/check.h"
#include "common/base/logging.h"
#include "fs/mount/base/handover.h"

#define DEADLINE_MS 30000u /* outlasts an election, and a restart of the replica */

static void log_end(const struct former_session *former, enum err err)
{
    log_info("life", "former_session", "session=%llu end=%s", (unsigned long long)former->id,
             err_name(err));
}

static void on_killed(void *arg, enum err err, const Wire__Answer *answer)
{
    (void)answer;
    log_end(arg, err);
}

static void on_closed(void *arg)
{
    struct former_session *former = arg;
    former->client = NULL;
}

/* This also closes the session, if a leader answers in time. */
static void close_client(struct former_session *former, enum err err)
{
    if (former->client != NULL && !former->is_closing) {
        log_end(former, err);
        former->is_closing = true;
        CHECK(uv_timer_stop(&former->deadline) == 0);
        client_close(former->client, on_closed, former);
    }
}

static void on_state(void *arg, enum client_state state)
{
    struct former_session *former = arg;
    struct client_status status;

    client_status(former->client, &status);
    if (state == CLIENT_LOST) {
        close_client(former, ERR_SESSION_EXPIRED);
    } else if (status.is_attached) {
        close_client(former, ERR_OK);
    }
}

static void on_deadline(uv_timer_t *timer)
{
    close_client(timer->data, ERR_TIMEOUT);
}

static enum err attach(struct former_session *former, struct mount *mount)
{
    const struct handover_access *access = mount->handover->access;
    const char *server = mount_status(mount).server;
    const struct client_options options = {
        .servers = server[0] != '\0' ? server : mount->options->servers,
        .program = "quorumfs",
        .host = mount->options->name,
        .key = mount->options->key_file != NULL ? &access->key : NULL,
        .session = true,
        .resume = &access->left_session,
        .state = on_state,
        .arg = former};
    struct buffer error = {0};
    enum err err = client_new(mount->loop, &options, &former->client, &error);

    buffer_done(&error);
    if (err == ERR_OK) {
        CHECK(uv_timer_init(mount->loop, &former->deadline) == 0);
        former->deadline.data = former;
        CHECK(uv_timer_start(&former->deadline, on_deadline, DEADLINE_MS, 0) == 0);
    }
    return err;
}

bool former_session_was_left(const struct former_session *former, const struct mount *mount)
{
    return former->id == mount->handover->access->left_session.session;
}

void former_session_end(struct former_session *former, struct mount *mount)
{
    enum err err = ERR_OK;

    if (former->id == 0) {
        return;
    }
    if (former_session_was_left(former, mount)) {
        err = attach(former, mount);
    } else {
        err = mount_ask(mount, REQUEST_SESSION_KILL(former->id), on_killed, former);
    }
    if (err != ERR_OK) {
        log_end(former, err);
    }
}

bool former_session_stop(struct former_session *former)
{
    close_client(former, ERR_CLOSED);
    return former->client == NULL;
}
