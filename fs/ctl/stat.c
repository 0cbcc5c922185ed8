/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl stat: shows everything about a node except its data.
 */
#include <stdio.h>

#include "common/word.h"
#include "fs/ctl/moment.h"
#include "fs/ctl/node.h"

struct row {
    const char *key;
    uint64_t value;
};

static void print_rows(const struct row *rows, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        (void)printf("%-14s %llu\n", rows[i].key, (unsigned long long)rows[i].value);
    }
}

/* Prints the lifetime of the node and of nodes created in it. */
static void print_life(const Wire__Attr *attr)
{
    bool may_have_children =
        attr->kind == WIRE__KIND__KIND_DIR || attr->kind == WIRE__KIND__KIND_PLAIN;

    if (attr->owner != 0) {
        (void)printf("%-14s %llu\n", "session", (unsigned long long)attr->owner);
    }
    if (attr->container) {
        (void)printf("%-14s %s\n", "container", "yes");
    }
    if (attr->ttl_ms != 0) {
        (void)printf("%-14s %llu ms\n", "time to live", (unsigned long long)attr->ttl_ms);
    }
    if (may_have_children || attr->lifetime != WIRE__LIFETIME__LIFETIME_PERSISTENT) {
        (void)printf("%-14s %s\n", may_have_children ? "lifetime below" : "lifetime",
                     word_of_lifetime(attr->lifetime));
    }
}

static void print_text(const struct buffer *path, const Wire__Answer *answer)
{
    const Wire__Attr *attr = answer->attr;
    const struct row numbers[] = {
        {"version", attr->version}, {"cversion", attr->cversion}, {"aversion", attr->aversion},
        {"czxid", attr->czxid},     {"mzxid", attr->mzxid},       {"pzxid", attr->pzxid},
        {"azxid", attr->azxid},     {"children", attr->children}, {"subdirs", attr->subdirs},
        {"ino", attr->ino},
    };
    const struct {
        const char *key;
        int64_t value;
    } times[] = {{"born", attr->birth_ns},
                 {"data changed", attr->mtime_ns},
                 {"names changed", attr->children_mtime_ns},
                 {"node changed", attr->ctime_ns},
                 {"read", attr->atime_ns}};
    char text[40];

    (void)printf("%-14s ", "path");
    ctl_print_name(path->data, path->len);
    if (attr->kind == WIRE__KIND__KIND_SYMLINK) {
        (void)printf(" -> ");
        ctl_print_name(answer->data.data, answer->data.len);
    }
    (void)printf("\n%-14s %s\n", "kind", word_of_kind(attr->kind));
    ctl_mode_text(attr, text);
    (void)printf("%-14s %04o (%s)\n", "mode", attr->mode, text);
    (void)printf("%-14s %u:%u\n", "owner", attr->uid, attr->gid);
    (void)printf("%-14s %llu\n", "bytes", (unsigned long long)attr->data_bytes);
    print_rows(numbers, sizeof numbers / sizeof numbers[0]);
    if (attr->links > 1) {
        (void)printf("%-14s %llu\n", "links", (unsigned long long)attr->links);
    }
    if (attr->has_xattrs) {
        (void)printf("%-14s %s\n", "attributes", "yes");
    }
    print_life(attr);
    for (size_t i = 0; i < sizeof times / sizeof times[0]; i++) {
        ctl_time_text(times[i].value, text);
        (void)printf("%-14s %s\n", times[i].key, text);
    }
}

static void print_json(const struct buffer *path, const Wire__Answer *answer)
{
    json_t *object = ctl_json_attr(answer->attr);

    ctl_json_bytes(object, "path", path->data, path->len);
    if (answer->attr->kind == WIRE__KIND__KIND_SYMLINK) {
        ctl_json_bytes(object, "target", answer->data.data, answer->data.len);
    }
    ctl_json_print(object);
}

static enum ctl_exit run(struct ctl *ctl, int argc, char **argv)
{
    Wire__Answer *answer = NULL;
    (void)argc;

    uint64_t zxid = 0;
    enum ctl_exit code = moment_open(ctl, argv[0], &zxid);
    if (code != CTL_OK) {
        return code;
    }
    Wire__Address *at = AT_PAST(ctl->path.data, ctl->path.len, zxid);
    enum err err = node_lookup_at(ctl, at, &answer);
    if (err == ERR_OK && ctl->json) {
        print_json(&ctl->path, answer);
    } else if (err == ERR_OK) {
        print_text(&ctl->path, answer);
    }
    ctl_free(answer);
    return moment_end(ctl, argv[0], zxid, err);
}

const struct command command_stat = {
    .name = "stat",
    .arguments = "PATH",
    .summary = "show everything about a node except its data",
    .help = "Show everything about a node except its data: kind, mode, versions, zxids,\n"
            "times, and what removes it: the session that owns it, whether it is a container,\n"
            "its time to live, its lifetime.\n"
            "\n" MOMENT_HELP,
    .options = {MOMENT_OPTION},
    .arguments_min = 1,
    .arguments_max = 1,
    .run = run,
};
