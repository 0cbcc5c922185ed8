/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl du: adds up the nodes and the data below a directory.
 *
 * Directories are listed in rounds, so the sums are not those of one moment, unless --at names one.
 */
#include <string.h>

#include "common/base/limits.h"
#include "common/base/text.h"
#include "common/node/path.h"
#include "fs/ctl/core/descent.h"
#include "fs/ctl/core/moment.h"
#include "fs/ctl/core/node.h"
#include "fs/ctl/core/subtree.h"

/* A node that may get a line. Deeper nodes count for the nearest of these. */
struct usage {
    char *path;    /* owned */
    size_t parent; /* its index is smaller; unused for the top */
    uint64_t depth;
    bool is_dir;
    uint64_t nodes; /* below the node */
    uint64_t bytes; /* of the node and those below it */
};

struct walk {
    struct descent
        descent; /* the tag of a directory is the index of the usage that it counts for */
    uint64_t depth_shown;
    struct moment at;
    ARRAY(struct usage) usages;
    bool is_incomplete; /* a directory could not be listed */
};

#define OPTIONS struct walk

static bool has_listing(const Wire__Attr *attr)
{
    return attr->children != 0 || attr->kind == WIRE__KIND__KIND_DIR;
}

static void add_usage(struct walk *walk, const char *path, const Wire__Attr *attr, size_t parent,
                      uint64_t depth)
{
    const struct usage usage = {.path = xstrdup(path),
                                .parent = parent,
                                .depth = depth,
                                .is_dir = attr->kind == WIRE__KIND__KIND_DIR,
                                .bytes = attr->data_bytes};

    ARRAY_APPEND(&walk->usages, usage);
    if (has_listing(attr)) {
        descent_add(&walk->descent, path, attr, walk->usages.count - 1);
    }
}

static void count_entry(struct walk *walk, const struct descent_page *page,
                        const Wire__Entry *entry)
{
    struct usage *usage = &walk->usages.items[page->tag];

    usage->is_dir = true;
    usage->nodes++;
    if (!has_listing(entry->attr)) {
        usage->bytes += entry->attr->data_bytes;
        return;
    }
    AUTO_FREE char *path = descent_path(page, entry);
    if (usage->depth < walk->depth_shown) {
        add_usage(walk, path, entry->attr, page->tag, usage->depth + 1);
        return;
    }
    usage->bytes += entry->attr->data_bytes;
    descent_add(&walk->descent, path, entry->attr, page->tag);
}

/* A directory that is gone counts as empty. The descent ends where a path is too long to be listed. */
static void count_page(struct walk *walk, const struct descent_page *page)
{
    if (page->err == ERR_ACCESS || page->err == ERR_NAME_TOO_LONG) {
        message_print(LOG_LEVEL_WARN, page->path, "not counted: %s (%s)", err_text(page->err),
                      err_name(page->err));
        walk->is_incomplete = true;
    }
    for (size_t i = 0; page->answer != NULL && i < page->answer->n_entries; i++) {
        count_entry(walk, page, page->answer->entries[i]);
    }
}

static enum err count(struct walk *walk)
{
    struct ctl *ctl = walk->descent.ctl;
    const struct descent_pages *round = &walk->descent.round;
    Wire__Attr attr;

    TRY(node_stat(ctl, AT_PAST(ctl->path.data, ctl->path.len, walk->descent.zxid), &attr));
    add_usage(walk, ctl_target(ctl), &attr, /* parent */ 0, /* depth */ 0);
    do {
        TRY(descent_next(&walk->descent));
        for (size_t i = 0; i < round->count; i++) {
            count_page(walk, &round->items[i]);
        }
    } while (round->count != 0);
    for (size_t i = walk->usages.count - 1; i > 0; i--) {
        const struct usage *usage = &walk->usages.items[i];
        walk->usages.items[usage->parent].nodes += usage->nodes;
        walk->usages.items[usage->parent].bytes += usage->bytes;
    }
    return ERR_OK;
}

/* By name, with each directory after its content, as du(1) prints them. */
static int compare_usages(const void *left, const void *right)
{
    const char *a = ((const struct usage *)left)->path;
    const char *b = ((const struct usage *)right)->path;
    bool is_nested =
        path_is_within(a, strlen(a), b, strlen(b)) || path_is_within(b, strlen(b), a, strlen(a));

    return is_nested ? subtree_order(b, a) : subtree_order(a, b);
}

static void print_usage(const struct ctl *ctl, const struct usage *usage, json_t *rows)
{
    const ProtobufCBinaryData path = wire_text(usage->path);

    if (ctl->json) {
        (void)json_array_append_new(rows, OBJECT(FIELD("path", path), FIELD("nodes", usage->nodes),
                                                 FIELD("bytes", usage->bytes)));
        return;
    }
    if (option_is_given(ctl, "bytes") || usage->bytes < KIB) {
        (void)printf("%8" PRIu64 " B", usage->bytes);
    } else {
        (void)printf("%10s", text_of_bytes(usage->bytes).text);
    }
    (void)printf(" %9" PRIu64 "  %s\n", usage->nodes, ESCAPED(path));
}

static void print_usages(struct walk *walk)
{
    const struct ctl *ctl = walk->descent.ctl;
    json_t *rows = json_array();

    if (!ctl->json) {
        (void)printf("%10s %9s  %s\n", "DATA", "NODES", "PATH");
    }
    qsort(walk->usages.items, walk->usages.count, sizeof(struct usage), compare_usages);
    for (size_t i = 0; i < walk->usages.count; i++) {
        const struct usage *usage = &walk->usages.items[i];
        if (usage->is_dir || usage->depth == 0) {
            print_usage(ctl, usage, rows);
        }
    }
    if (ctl->json) {
        ctl_json_print(json_incref(rows));
    }
    json_decref(rows);
}

static void walk_done(struct walk *walk)
{
    for (size_t i = 0; i < walk->usages.count; i++) {
        free(walk->usages.items[i].path);
    }
    ARRAY_DONE(&walk->usages);
    descent_done(&walk->descent);
}

static enum ctl_exit run(struct ctl *ctl)
{
    const char *argument = ctl->argc > 0 ? ctl->argv[0] : "/";
    AUTO(walk_done) struct walk walk = {.descent.ctl = ctl, .depth_shown = 1};

    if (!OPTIONS_TAKE(ctl, &walk)) {
        return CTL_USAGE;
    }
    if (!moment_open(ctl, argument, &walk.at)) {
        return CTL_FAILED;
    }
    walk.descent.zxid = walk.at.zxid;
    enum err err = count(&walk);
    if (err != ERR_OK) {
        return moment_end(ctl, argument, walk.descent.zxid, err);
    }
    print_usages(&walk);
    return walk.is_incomplete ? CTL_FAILED : CTL_OK;
}

static const struct option_row rows[] = {
    {"depth", 'd', "N", "show directories up to N levels below PATH (default 1)",
     AS_NUMBER(depth_shown, 0, UINT64_MAX, "a number of levels")},
    {"bytes", 'b', NULL, "show exact numbers of bytes", NO_FIELD},
    MOMENT_OPTION(at),
    {0},
};

const struct command command_du = {
    .name = "du",
    .arguments = "[PATH]",
    .summary = "show how much data and how many nodes a directory holds",
    .help = "Show the data and the number of nodes below PATH (default /) and below each of\n"
            "its directories. A file counts once for each of its names.\n",
    .options = rows,
    .arguments_max = 1,
    .run = run,
};
