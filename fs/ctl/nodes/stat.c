/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl stat: shows everything about a node except its data.
 */
#include "common/node/word.h"
#include "fs/ctl/core/moment.h"
#include "fs/ctl/core/node.h"

struct options {
    struct moment at;
};

#define OPTIONS struct options

static void print_text(const struct ctl *ctl, const Wire__Answer *answer)
{
    const Wire__Attr *attr = answer->attr;
    bool is_link = attr->kind == WIRE__KIND__KIND_SYMLINK;
    bool may_have_children =
        attr->kind == WIRE__KIND__KIND_DIR || attr->kind == WIRE__KIND__KIND_PLAIN;

    ctl_row("path", "%s%s%s", ESCAPED(ctl->path), is_link ? " -> " : "",
            is_link ? ESCAPED(answer->data) : "");
    ctl_row("kind", "%s", word_of_kind(attr->kind));
    ctl_row("mode", "%04o (%s)", attr->mode, ctl_mode_text(attr).text);
    ctl_row("owner", "%u:%u", attr->uid, attr->gid);
    ctl_row_number("bytes", attr->data_bytes);
    ctl_row_number("version", attr->version);
    ctl_row_number("cversion", attr->cversion);
    ctl_row_number("aversion", attr->aversion);
    ctl_row_number("czxid", attr->czxid);
    ctl_row_number("mzxid", attr->mzxid);
    ctl_row_number("pzxid", attr->pzxid);
    ctl_row_number("azxid", attr->azxid);
    ctl_row_number("children", attr->children);
    ctl_row_number("subdirs", attr->subdirs);
    ctl_row_number("ino", attr->ino);
    if (attr->links > 1) {
        ctl_row_number("links", attr->links);
    }
    if (attr->has_xattrs) {
        ctl_row("attributes", "yes");
    }
    if (attr->owner != 0) {
        ctl_row_number("session", attr->owner);
    }
    if (attr->container) {
        ctl_row("container", "yes");
    }
    if (attr->ttl_ms != 0) {
        ctl_row("time to live", "%" PRIu64 " ms", attr->ttl_ms);
    }
    if (may_have_children || attr->lifetime != WIRE__LIFETIME__LIFETIME_PERSISTENT) {
        ctl_row(may_have_children ? "lifetime below" : "lifetime", "%s",
                word_of_lifetime(wire_lifetime(attr)));
    }
    ctl_row("born", "%s", ctl_time_text(attr->birth_ns).text);
    ctl_row("data changed", "%s", ctl_time_text(attr->mtime_ns).text);
    ctl_row("names changed", "%s", ctl_time_text(attr->children_mtime_ns).text);
    ctl_row("node changed", "%s", ctl_time_text(attr->ctime_ns).text);
    ctl_row("read", "%s", ctl_time_text(attr->atime_ns).text);
}

static enum ctl_exit run(struct ctl *ctl)
{
    AUTO_ANSWER Wire__Answer *answer = NULL;
    struct options options = {.at.zxid = 0};

    if (!OPTIONS_TAKE(ctl, &options)) {
        return CTL_USAGE;
    }
    if (!moment_open(ctl, ctl->argv[0], &options.at)) {
        return CTL_FAILED;
    }
    const uint64_t zxid = options.at.zxid;
    enum err err = node_lookup(ctl, AT_PAST(ctl->path.data, ctl->path.len, zxid), &answer);
    if (err != ERR_OK) {
        return moment_end(ctl, ctl->argv[0], zxid, err);
    }
    if (ctl->json) {
        bool is_link = answer->attr->kind == WIRE__KIND__KIND_SYMLINK;
        ctl_json_print(OBJECT_ADD(ctl_json_attr(answer->attr), FIELD("path", ctl->path),
                                  FIELD_IF(is_link, "target", answer->data)));
    } else {
        print_text(ctl, answer);
    }
    return CTL_OK;
}

static const struct option_row rows[] = {
    MOMENT_OPTION(at),
    {0},
};

const struct command command_stat = {
    .name = "stat",
    .arguments = "PATH",
    .summary = "show everything about a node except its data",
    .help = "Show everything about a node except its data: kind, mode, versions, zxids,\n"
            "and times. Also show the properties that remove the node automatically: the\n"
            "owning session, whether it is a container, its time to live and its lifetime.\n",
    .options = rows,
    .arguments_min = 1,
    .arguments_max = 1,
    .run = run,
};
