/* SPDX-License-Identifier: Apache-2.0
 *
 * Does the steps of a start that can fail, without touching the mount. A session is required although a mount can read
 * without one: in an outage the old program's cache is worth more than a new program.
 */
#include "fs/mount/life/trial.h"

#include <stdio.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/logging.h"
#include "common/host/key_file.h"
#include "fs/mount/life/fixed_root.h"
#include "fs/mount/life/supervisor.h"
#include "fs/mount/nodes/inode.h"

#define TRIAL_MS 10000u

struct trial {
    const struct mount_options *options;
    struct client *client; /* NULL once the trial has ended */
    uv_timer_t timer;
    char root[SHORT_PATH_BYTES_MAX + 1]; /* the directory that the mount shows; empty if unknown */
    bool has_passed;
    struct buffer error;
};

static void end(struct trial *trial)
{
    client_close(trial->client, NULL, NULL);
    trial->client = NULL;
    uv_close((uv_handle_t *)&trial->timer, NULL);
}

/* Returns the directory that a new mount would show. */
static const char *next_root(const struct trial *trial)
{
    struct client_status status;
    client_status(trial->client, &status);
    return strcmp(trial->options->subtree, "/") == 0 ? status.root : trial->options->subtree;
}

static void on_root(void *arg, enum err err, const Wire__Answer *answer)
{
    struct trial *trial = arg;
    if (trial->client == NULL) {
        return;
    }
    if (trial->root[0] != '\0' && strcmp(trial->root, next_root(trial)) != 0) {
        fixed_root_explain(trial->root, next_root(trial), &trial->error);
        end(trial);
        return;
    }
    trial->has_passed =
        err == ERR_OK && answer->attr != NULL && inode_face(answer->attr) == FACE_DIR;
    buffer_printf(&trial->error, "cannot mount '%s' of the tree: %s", trial->options->subtree,
                  err_text(err == ERR_OK ? ERR_NOT_DIR : err));
    end(trial);
}

static void on_state(void *arg, enum client_state state)
{
    struct trial *trial = arg;
    struct client_status status;
    enum err err = ERR_OK;
    client_status(trial->client, &status);
    if (state == CLIENT_READY && status.is_attached) {
        const char *path = next_root(trial);
        (void)client_call(trial->client, REQUEST_LOOKUP(AT_PATH(path, strlen(path))),
                          &(struct call_options){.done = on_root, .arg = trial}, &err);
    }
}

static void on_deadline(uv_timer_t *timer)
{
    struct trial *trial = timer->data;
    client_explain(trial->client, &trial->error);
    end(trial);
}

int trial_run(const struct mount_options *options)
{
    struct trial trial = {.options = options, .timer.data = &trial};
    struct tls_psk key;
    const struct client_options client = {.servers = options->servers,
                                          .program = "quorumfs",
                                          .host = options->name,
                                          .key = options->key_file != NULL ? &key : NULL,
                                          .session = true,
                                          .promises = true,
                                          .members.is_wanted = true,
                                          .state = on_state,
                                          .arg = &trial};
    uv_loop_t loop;
    (void)snprintf(trial.root, sizeof trial.root, "%s", supervisor_trial_root());
    CHECK(uv_loop_init(&loop) == 0);
    if ((client.key == NULL ||
         key_file_read(options->key_file, key.name, key.secret, &trial.error) == ERR_OK) &&
        client_new(&loop, &client, &trial.client, &trial.error) == ERR_OK) {
        CHECK(uv_timer_init(&loop, &trial.timer) == 0);
        CHECK(uv_timer_start(&trial.timer, on_deadline, TRIAL_MS, 0) == 0);
        (void)uv_run(&loop, UV_RUN_DEFAULT);
    }
    CHECK(uv_loop_close(&loop) == 0);
    if (!trial.has_passed) {
        log_warn("trial", "failed", "reason=\"%s\"",
                 trial.error.len > 0 ? (const char *)trial.error.data : "unknown");
    }
    buffer_done(&trial.error);
    return trial.has_passed ? 0 : 1;
}
