/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl ls: lists the children of a node, sorted bytewise.
 */
#include <stdlib.h>

#include "common/node/word.h"
#include "fs/ctl/core/moment.h"
#include "fs/ctl/core/node.h"
#include "fs/ctl/core/resolve.h"

struct options {
    struct moment at;
};

#define OPTIONS struct options

static void print_entries(const struct ctl *ctl, Wire__Entry *const *entries, size_t count)
{
    json_t *array = ctl->json ? json_array() : NULL;
    bool is_long = option_is_given(ctl, "long");

    for (size_t i = 0; i < count; i++) {
        const Wire__Attr *attr = entries[i]->attr;
        ProtobufCBinaryData name = entries[i]->name;
        if (ctl->json && is_long) {
            (void)json_array_append_new(array,
                                        OBJECT_ADD(ctl_json_attr(attr), FIELD("name", name)));
        } else if (ctl->json) {
            (void)json_array_append_new(
                array, OBJECT(FIELD("name", name), FIELD("kind", word_of_kind(attr->kind))));
        } else if (is_long) {
            (void)printf("%s %6u %6u %9" PRIu64 " %.19s %6u %s\n", ctl_mode_text(attr).text,
                         attr->uid, attr->gid, attr->data_bytes, ctl_time_text(attr->mtime_ns).text,
                         attr->version, ESCAPED(name));
        } else {
            (void)puts(ESCAPED(name));
        }
    }
    if (ctl->json) {
        ctl_json_print(array);
    }
}

/* Like ls(1), takes a link to a directory for that directory, unless -l asks about the link itself. */
static void enter_link(struct ctl *ctl, uint64_t zxid)
{
    const struct resolve_options options = {.follow = FOLLOW_ALL, .zxid = zxid};
    struct buffer target = {0};
    Wire__Attr attr;

    if (!option_is_given(ctl, "long") && resolve_path(ctl, &options, &target) == ERR_OK &&
        strcmp((const char *)target.data, (const char *)ctl->path.data) != 0 &&
        node_stat(ctl, AT_PAST(target.data, target.len, zxid), &attr) == ERR_OK &&
        (attr.kind == WIRE__KIND__KIND_DIR || attr.kind == WIRE__KIND__KIND_PLAIN)) {
        buffer_done(&ctl->path);
        ctl->path = target;
    } else {
        buffer_done(&target);
    }
}

static enum ctl_exit run(struct ctl *ctl)
{
    AUTO(list_done) struct list list = {0};
    const char *argument = ctl->argc > 0 ? ctl->argv[0] : "/";
    struct options options = {.at.zxid = 0};

    if (!OPTIONS_TAKE(ctl, &options)) {
        return CTL_USAGE;
    }
    if (!moment_open(ctl, argument, &options.at)) {
        return CTL_FAILED;
    }
    const uint64_t zxid = options.at.zxid;
    enum err err = list_read(ctl, AT_PAST(ctl->path.data, ctl->path.len, zxid), &list);
    if (err == ERR_NOT_DIR) {
        enter_link(ctl, zxid);
        err = list_read(ctl, AT_PAST(ctl->path.data, ctl->path.len, zxid), &list);
    }
    Wire__Address *at = AT_PAST(ctl->path.data, ctl->path.len, zxid);
    if (err == ERR_OK) {
        list_sort(&list);
        print_entries(ctl, list.entries, list.count);
    } else if (err == ERR_NOT_DIR) {
        Wire__Attr attr;
        Wire__Entry *self = WIRE(Entry, entry, .name = at->path, .attr = &attr);
        err = node_stat(ctl, at, &attr);
        if (err == ERR_OK) {
            print_entries(ctl, &self, 1);
        }
    }
    return moment_end(ctl, argument, zxid, err);
}

static const struct option_row rows[] = {
    {"long", 'l', NULL,
     "also show kind and mode, user, group, bytes of data, time of the last change of the data "
     "(UTC), version",
     NO_FIELD},
    MOMENT_OPTION(at),
    {0},
};

const struct command command_ls = {
    .name = "ls",
    .arguments = "[PATH]",
    .summary = "list the names below a node",
    .help = "List the names below a node (default /), one per line; for a node without\n"
            "children, its path. Unprintable bytes are shown as \\xNN.\n",
    .options = rows,
    .arguments_max = 1,
    .run = run,
};
