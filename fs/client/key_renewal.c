/* SPDX-License-Identifier: Apache-2.0
 *
 * Handles a refusal of the client's key. The key file may hold a new secret by then (quorumctl key replace), so the
 * client reads it again. Another thread reads the file, because a mount's key file can lie on a disk that hangs, or
 * behind a link into the mount itself.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "common/base/logging.h"
#include "common/host/key_file.h"
#include "fs/client/client_internal.h"

#define KEY_REFUSED_MS 2000u /* a key counts as removed if replicas refuse it for this long */

struct renewal {
    uv_work_t work;
    struct client *client;
    bool is_read;
    struct tls_psk key;
};

static void read_key(uv_work_t *work)
{
    struct renewal *renewal = work->data;
    const char *path = renewal->client->options.key_file;
    struct buffer error = {0};
    struct stat status;

    /* A pipe cannot be read twice. */
    renewal->is_read =
        stat(path, &status) == 0 && S_ISREG(status.st_mode) &&
        key_file_read(path, renewal->key.name, renewal->key.secret, &error) == ERR_OK;
    buffer_done(&error);
}

/* A key with another name can have other limits, so only a new process may take it. */
static void on_read(uv_work_t *work, int status)
{
    struct renewal *renewal = work->data;
    struct client *client = renewal->client;

    (void)status;
    if (renewal->is_read && strcmp(renewal->key.name, client->key.name) == 0 &&
        memcmp(renewal->key.secret, client->key.secret, KEY_SECRET_BYTES) != 0) {
        log_info("client", "key_renewed", "key=%s", client->key.name);
        client->key = renewal->key;
        client->renewal.refused_ms = 0;
        client->status.is_key_refused = false;
        client->attach.retry_ms = uv_now(client->loop);
    }
    client->renewal.is_reading = false;
    explicit_bzero(renewal, sizeof *renewal);
    free(renewal);
    client_handle_closed(client);
}

static void renew(struct client *client)
{
    struct renewal *renewal = xmalloc(sizeof *renewal);

    *renewal = (struct renewal){.work.data = renewal, .client = client};
    client->renewal.is_reading = true;
    client->handles++;
    CHECK(uv_queue_work(client->loop, &renewal->work, read_key, on_read) == 0);
}

/* One refusal proves nothing, because that replica might not have applied a new key yet. */
void key_refused(struct client *client)
{
    uint64_t now_ms = uv_now(client->loop);

    if (client->renewal.is_reading) {
        return;
    }
    if (client->options.key_file != NULL) {
        renew(client);
    }
    if (client->renewal.refused_ms == 0) {
        client->renewal.refused_ms = now_ms;
    }
    if (!client->status.is_key_refused && now_ms - client->renewal.refused_ms >= KEY_REFUSED_MS) {
        client->status.is_key_refused = true;
        log_error("client", "key_refused",
                  "key=%s action=\"the key was removed or replaced; give this host the file from "
                  "'quorumctl key replace', or a new key and a reload\"",
                  client->key.name);
    }
    if (client->status.is_key_refused) {
        session_refused(client);
    }
}
