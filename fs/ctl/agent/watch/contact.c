/* SPDX-License-Identifier: Apache-2.0
 *
 * See contact.h.
 */
#include "fs/ctl/agent/watch/contact.h"

#include <string.h>

#include "common/base/logging.h"
#include "common/host/systemd.h"

#define LOST_MS 3000u /* an election or a failover is shorter, and needs no line in the log */

static void show(struct contact *contact, const char *what, const char *detail)
{
    char text[CONTACT_TEXT_BYTES];

    (void)snprintf(text, sizeof text, "%s %s", what, ctl_quote(detail));
    if (contact->notifies && strcmp(text, contact->shown) != 0) {
        systemd_notify("STATUS=%s", text);
        memcpy(contact->shown, text, sizeof text);
    }
}

static void note_contact(struct contact *contact, const char *server, uint64_t now_ms)
{
    if (contact->is_lost) {
        message_print(LOG_LEVEL_INFO, contact->path,
                      "regained contact through %s after %" PRIu64 " s", ctl_quote(server),
                      (now_ms - contact->seen_ms) / SECOND_MS);
    }
    contact->is_lost = false;
    contact->seen_ms = now_ms;
    show(contact, "Connected to", server);
}

static void note_loss(struct contact *contact, const struct client_status *status)
{
    AUTO(buffer_done) struct buffer buffer = {0};

    if (status->state == CLIENT_READY) {
        buffer_printf(&buffer, "%s knows no leader", status->server);
    } else {
        client_explain(contact->ctl->client, &buffer);
    }
    const char *why = buffer.len != 0 ? (const char *)buffer.data : "no replica answers";
    if (!contact->is_lost) {
        message_print(LOG_LEVEL_WARN, contact->path,
                      "lost contact with the ensemble: %s; trying again", ctl_quote(why));
    }
    contact->is_lost = true;
    show(contact, "No contact with the ensemble:", why);
}

static void on_timer(uv_timer_t *timer)
{
    struct contact *contact = timer->data;
    uint64_t now_ms = uv_now(timer->loop);
    struct client_status status;

    client_status(contact->ctl->client, &status);
    if (status.state == CLIENT_READY && status.stale_since_ms == 0) {
        note_contact(contact, status.server, now_ms);
    } else if (now_ms - contact->seen_ms >= LOST_MS && status.zxid_seen != 0) {
        note_loss(contact, &status);
    }
}

static void on_closed(uv_handle_t *handle)
{
    handle->data = NULL;
}

void contact_open(struct contact *contact, struct ctl *ctl, const char *path, bool notifies)
{
    *contact = (struct contact){
        .ctl = ctl, .path = path, .notifies = notifies, .seen_ms = uv_now(&ctl->loop)};
    (void)uv_timer_init(&ctl->loop, &contact->timer);
    contact->timer.data = contact;
    (void)uv_timer_start(&contact->timer, on_timer, SECOND_MS, SECOND_MS);
}

void contact_close(struct contact *contact)
{
    uv_close((uv_handle_t *)&contact->timer, on_closed);
    while (contact->timer.data != NULL) {
        (void)uv_run(&contact->ctl->loop, UV_RUN_NOWAIT);
    }
}
