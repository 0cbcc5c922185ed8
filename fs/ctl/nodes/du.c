/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl du: adds up the nodes and the data below a directory.
 *
 * Directories are listed one after another, so the sums are not those of one moment, unless --at names one.
 */
#include "common/base/limits.h"
#include "common/base/text.h"
#include "fs/ctl/core/moment.h"
#include "fs/ctl/core/node.h"

struct usage {
    uint64_t nodes; /* below a node */
    uint64_t bytes; /* of a node and those below it */
};

struct walk {
    struct ctl *ctl; /* ctl->path is the path of the current node */
    uint64_t zxid;
    uint64_t depth_shown;
    json_t *rows;       /* with --json */
    bool is_incomplete; /* a directory could not be listed */
};

static void print_usage(const struct walk *walk, struct usage usage)
{
    const struct ctl *ctl = walk->ctl;

    if (ctl->json) {
        (void)json_array_append_new(walk->rows,
                                    OBJECT(FIELD("path", ctl->path), FIELD("nodes", usage.nodes),
                                           FIELD("bytes", usage.bytes)));
        return;
    }
    if (ctl->given['b'] || usage.bytes < KIB) {
        (void)printf("%8" PRIu64 " B", usage.bytes);
    } else {
        (void)printf("%10s", text_of_bytes(usage.bytes).text);
    }
    (void)printf(" %9" PRIu64 "  %s\n", usage.nodes, ESCAPED(ctl->path));
}

/* Lists the current node, sorted. The list stays empty if the node is gone or cannot be listed; only an error that
 * would repeat for all other nodes is returned. */
static enum err list_children(struct walk *walk, struct list *list)
{
    struct ctl *ctl = walk->ctl;
    enum err err = list_read(ctl, AT_PAST(ctl->path.data, ctl->path.len, walk->zxid), list);

    if (err == ERR_OK) {
        list_sort(list);
        return ERR_OK;
    }
    list->count = 0;
    if (err == ERR_ACCESS || err == ERR_NAME_TOO_LONG) {
        message_print(LOG_LEVEL_WARN, ctl_target(ctl), "not counted: %s (%s)", err_text(err),
                      err_name(err));
        walk->is_incomplete = true;
        return ERR_OK;
    }
    return err == ERR_NO_NODE || err == ERR_NOT_DIR ? ERR_OK : err;
}

/* Adds the usage of the current node to *sum. The recursion ends where a path is too long to be listed. */
static enum err count(struct walk *walk, const Wire__Attr *attr, unsigned depth, struct usage *sum)
{
    struct buffer *path = &walk->ctl->path;
    size_t len = path->len;
    struct usage usage = {.bytes = attr->data_bytes};
    struct list list = {0};
    enum err err = ERR_OK;

    if (attr->children != 0 || attr->kind == WIRE__KIND__KIND_DIR) {
        err = list_children(walk, &list);
    }
    for (size_t i = 0; err == ERR_OK && i < list.count; i++) {
        const Wire__Entry *child = list.entries[i];
        err = buffer_printf(path, "%s%.*s", len == 1 ? "" : "/", (int)child->name.len,
                            (const char *)child->name.data);
        if (err == ERR_OK) {
            err = count(walk, child->attr, depth + 1, &usage);
        }
        path->len = len;
        usage.nodes++;
    }
    bool is_dir = list.count != 0 || attr->kind == WIRE__KIND__KIND_DIR;
    if (err == ERR_OK && depth <= walk->depth_shown && (is_dir || depth == 0)) {
        print_usage(walk, usage);
    }
    list_done(&list);
    sum->nodes += usage.nodes;
    sum->bytes += usage.bytes;
    return err;
}

static enum ctl_exit run(struct ctl *ctl)
{
    const char *argument = ctl->argc > 0 ? ctl->argv[0] : "/";
    struct walk walk = {.ctl = ctl, .depth_shown = 1};
    Wire__Attr attr;

    if (!ctl_number(ctl, 'd', 0, UINT64_MAX, &walk.depth_shown, "a number of levels")) {
        return CTL_USAGE;
    }
    enum ctl_exit code = moment_open(ctl, argument, &walk.zxid);
    if (code != CTL_OK) {
        return code;
    }
    enum err err = node_stat(ctl, AT_PAST(ctl->path.data, ctl->path.len, walk.zxid), &attr);
    if (err == ERR_OK && !ctl->json) {
        (void)printf("%10s %9s  %s\n", "DATA", "NODES", "PATH");
    }
    walk.rows = json_array();
    if (err == ERR_OK) {
        err = count(&walk, &attr, 0, &(struct usage){.nodes = 0});
    }
    if (err == ERR_OK && ctl->json) {
        ctl_json_print(json_incref(walk.rows));
    }
    json_decref(walk.rows);
    return err == ERR_OK && walk.is_incomplete ? CTL_FAILED
                                               : moment_end(ctl, argument, walk.zxid, err);
}

const struct command command_du = {
    .name = "du",
    .arguments = "[PATH]",
    .summary = "show how much data and how many nodes a directory holds",
    .help = "Show the data and the number of nodes below PATH (default /) and below each of\n"
            "its directories. A file counts once for each of its names.\n"
            "\n"
            "  -d, --depth N          show directories up to N levels below PATH (default 1)\n"
            "  -b, --bytes            show exact numbers of bytes\n" MOMENT_HELP,
    .options = {{'d', "depth", true}, {'b', "bytes", false}, MOMENT_OPTION},
    .arguments_max = 1,
    .run = run,
};
