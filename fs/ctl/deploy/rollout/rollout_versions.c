/* SPDX-License-Identifier: Apache-2.0
 *
 * Shows which versions the hosts run. Notes come from users, so they are escaped.
 *
 * A deploy's rollback shows the note of the version that it has restored. One line sums up the versions that the history has
 * dropped, and all beyond the newest 15.
 */
#include <stdlib.h>

#include "common/node/versions.h"
#include "fs/ctl/deploy/rollout/rollout.h"

struct finder {
    struct ctl *ctl;
    ProtobufCBinaryData path;
    bool is_offline; /* each further read would only wait for its timeout */
};

static struct version_change find_change(void *arg, uint64_t zxid)
{
    struct finder *finder = arg;
    Wire__Request *request =
        REQUEST_LOG(AT_PATH(finder->path.data, finder->path.len), .zxid = zxid, .count_max = 1);
    struct version_change change = {.zxid = 0};

    for (bool is_done = finder->is_offline; !is_done;) {
        Wire__Answer *page = NULL;
        enum err err = ctl_ask(finder->ctl, request, &page);
        if (err != ERR_OK) {
            finder->is_offline = err == ERR_TIMEOUT || err == ERR_NO_LEADER;
            break;
        }
        if (page->n_changes != 0) {
            change = versions_change_of(page->changes[0]);
        }
        is_done = page->n_changes != 0 || page->end || page->history == NULL;
        request->log->zxid = page->next_zxid;
        request->log->skip = page->next_skip;
        ctl_free(page);
    }
    return change;
}

static json_t *change_json(const struct version_change *change)
{
    return OBJECT(
        FIELD_IF(change->zxid != 0, "zxid", change->zxid),
        FIELD_IF(change->zxid != 0, "time_ns", change->time_ns),
        FIELD_IF(change->note[0] != '\0', "note", wire_text(change->note)),
        FIELD_IF(change->stop_cause[0] != '\0', "stop_cause", wire_text(change->stop_cause)));
}

static json_t *version_json(ProtobufCBinaryData path, const struct running_version *version)
{
    json_t *object = OBJECT_ADD(change_json(&version->change), FIELD("path", path),
                                FIELD("hosts", version->hosts));

    if (version->restored.zxid != 0) {
        OBJECT_ADD(object, FIELD("restores", change_json(&version->restored)));
    }
    return object;
}

static void print_version(const struct running_version *version)
{
    const struct version_change *change = &version->change;
    const char *note = change->note;

    (void)printf("    %" PRIu64 " %s ", version->hosts,
                 version->hosts == 1 ? "host runs" : "hosts run");
    if (change->zxid == 0) {
        (void)puts("a version that the history does not show");
        return;
    }
    (void)printf("zxid %" PRIu64 " (%.19s UTC)", change->zxid, ctl_time_text(change->time_ns).text);
    if (version->restored.zxid != 0) {
        (void)printf(", a rollback to zxid %" PRIu64, version->restored.zxid);
        note = version->restored.note;
    }
    (void)printf("%s%s\n", note[0] != '\0' ? ": " : "", ctl_quote(note));
    if (change->stop_cause[0] != '\0') {
        (void)printf("        its deploy stopped: %s\n", ctl_quote(change->stop_cause));
    }
}

static void show_path(struct finder *finder, uint64_t *zxids, size_t count, json_t *list)
{
    struct versions versions;

    versions_list(zxids, count, find_change, finder, &versions);
    if (list == NULL && count != 0) {
        (void)printf("\nVersions of %s:\n", ESCAPED(finder->path));
    }
    for (size_t i = 0; i < versions.count; i++) {
        if (list != NULL) {
            (void)json_array_append_new(list, version_json(finder->path, &versions.items[i]));
        } else {
            print_version(&versions.items[i]);
        }
    }
}

static enum err show_table(struct ctl *ctl, const struct rollout_table *table, json_t *list)
{
    AUTO_FREE uint64_t *zxids = xcalloc(table->report_count + 1, sizeof *zxids);
    struct finder finder = {.ctl = ctl};

    for (size_t at = 0; at < table->report_count;) {
        size_t count = 0;
        finder.path = table->reports[at]->path;
        for (; at < table->report_count && ctl_is_equal(table->reports[at]->path, finder.path);
             at++) {
            if (versions_count_host(table->reports[at])) {
                zxids[count++] = table->reports[at]->running_zxid;
            }
        }
        show_path(&finder, zxids, count, list);
    }
    return finder.is_offline ? ERR_TIMEOUT : ERR_OK;
}

void rollout_print_versions(struct ctl *ctl, json_t *json)
{
    struct rollout_table table = {.row_count = 0};
    enum err err = rollout_read(ctl, 0, ROLLOUT_ALL_REPORTS, &table);

    if (err == ERR_OK && json != NULL) {
        OBJECT_ADD(json, FIELD("versions", json_array()));
    }
    if (err == ERR_OK) {
        err = show_table(ctl, &table, json_object_get(json, "versions"));
    }
    if (err != ERR_OK) {
        message_warn("cannot list the versions of the hosts: %s", err_text(err));
    }
    rollout_table_done(&table);
}
