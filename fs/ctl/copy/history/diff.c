/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl diff: compares a file or directory at two moments, path by path.
 */
#include <stdarg.h>
#include <string.h>

#include "common/base/check.h"
#include "common/node/word.h"
#include "fs/ctl/copy/history/diff_lines.h"
#include "fs/ctl/core/moment.h"
#include "fs/ctl/core/secrets.h"
#include "fs/ctl/core/subtree.h"

#define EXIT_DIFFERS CTL_FAILED
#define EXIT_TROUBLE CTL_USAGE /* as diff(1) */

struct side {
    struct moment moment;
    struct buffer top; /* the argument, with the links of that moment resolved */
    struct subtree subtree;
    /* the node at the current path, or NULL if this side has none */
    const struct subtree_node *node;
    struct buffer data;
};

struct comparison {
    struct ctl *ctl;
    struct side sides[2];
    struct buffer path;      /* the path being compared, absolute; a C string */
    json_t *paths;           /* with --json: the differences so far */
    struct diff_lines lines; /* all text goes through this queue */
    bool differs;
};

#define OPTIONS struct comparison

/* ---- one path ----
 *
 * A function that returns false has printed its error.
 */

#define VERSION_OF(comparison, side)                                                \
    {                                                                               \
        .path = (side).node != NULL ? (const char *)(comparison)->path.data : NULL, \
        .when = moment_format((side).moment.when.time_ns, (side).moment.zxid).text, \
        .data = &(side).data                                                        \
    }

static bool add_lines(struct comparison *comparison)
{
    return diff_lines_add(&comparison->lines,
                          (struct diff_version[]){VERSION_OF(comparison, comparison->sides[0]),
                                                  VERSION_OF(comparison, comparison->sides[1])});
}

/* Reports a difference. As text, this is one line that ends with the details. The JSON form has no details. */
__attribute__((format(printf, 3, 4))) static void report(struct comparison *comparison,
                                                         const char *what, const char *details, ...)
{
    va_list arguments;

    comparison->differs = true;
    if (comparison->paths != NULL) {
        (void)json_array_append_new(comparison->paths,
                                    OBJECT(FIELD("path", comparison->path), FIELD("what", what)));
        return;
    }
    va_start(arguments, details);
    AUTO_FREE char *text = xvprintf(details, arguments);
    va_end(arguments);
    diff_lines_printf(&comparison->lines, "%s: %s %s\n", ESCAPED(comparison->path), what, text);
}

static const char *kind_of(const struct subtree_node *node)
{
    if (node->attr.kind != WIRE__KIND__KIND_PLAIN) {
        return word_of_kind(node->attr.kind);
    }
    return word_of_kind(subtree_is_dir(node) ? WIRE__KIND__KIND_DIR : WIRE__KIND__KIND_FILE);
}

static void compare_attrs(struct comparison *comparison, const struct subtree_node *old,
                          const struct subtree_node *new)
{
    const Wire__Attr *a = &old->attr;
    const Wire__Attr *b = &new->attr;

    if (strcmp(kind_of(old), kind_of(new)) != 0) {
        report(comparison, "kind", "%s -> %s", kind_of(old), kind_of(new));
    }
    if (a->mode != b->mode) {
        report(comparison, "mode", "%04o -> %04o", a->mode, b->mode);
    }
    if (a->uid != b->uid || a->gid != b->gid) {
        report(comparison, "owner", "%u:%u -> %u:%u", a->uid, a->gid, b->uid, b->gid);
    }
    if (a->rdev != b->rdev) {
        report(comparison, "device number", "%u -> %u", a->rdev, b->rdev);
    }
}

static bool check_read(struct comparison *comparison, enum err err)
{
    if (err != ERR_OK && diff_lines_flush(&comparison->lines)) {
        (void)ctl_fail(comparison->ctl, (const char *)comparison->path.data, err);
    }
    return err == ERR_OK;
}

static bool are_xattrs_equal(const Wire__Answer *a, const Wire__Answer *b)
{
    bool are_equal = a->n_xattrs == b->n_xattrs && subtree_has_same_acl(a, b);

    for (size_t i = 0; are_equal && i < a->n_xattrs; i++) {
        are_equal = subtree_has_xattr(b, a->xattrs[i]);
    }
    return are_equal;
}

static enum err compare_xattrs(struct comparison *comparison)
{
    struct side *sides = comparison->sides;
    AUTO_ANSWER Wire__Answer *old = NULL;
    AUTO_ANSWER Wire__Answer *new = NULL;

    TRY(subtree_xattrs(&sides[0].subtree, sides[0].node, &old));
    TRY(subtree_xattrs(&sides[1].subtree, sides[1].node, &new));
    if (!are_xattrs_equal(old, new)) {
        report(comparison, "ACL or extended attributes", "differ");
    }
    return ERR_OK;
}

static bool is_brief(const struct comparison *comparison)
{
    return comparison->paths != NULL || option_is_given(comparison->ctl, "brief");
}

static enum err read_data(struct side *side)
{
    buffer_clear(&side->data);
    if (side->node == NULL) {
        return ERR_OK;
    }
    TRY(subtree_data(&side->subtree, side->node, &side->data));
    if (side->node->attr.kind == WIRE__KIND__KIND_SYMLINK) {
        buffer_append_u8(&side->data, '\n');
    }
    return ERR_OK;
}

static bool compare_data(struct comparison *comparison)
{
    struct side *sides = comparison->sides;

    if (!check_read(comparison, read_data(&sides[0])) ||
        !check_read(comparison, read_data(&sides[1]))) {
        return false;
    }
    if (ctl_is_equal(wire_bytes(sides[0].data.data, sides[0].data.len),
                     wire_bytes(sides[1].data.data, sides[1].data.len))) {
        return true;
    }
    comparison->differs = true;
    if (!is_brief(comparison) && !secrets_is_path((const char *)comparison->path.data)) {
        return add_lines(comparison);
    }
    report(comparison, "data", "%zu -> %zu bytes", sides[0].data.len, sides[1].data.len);
    return true;
}

static bool compare_path(struct comparison *comparison)
{
    const struct subtree_node *old = comparison->sides[0].node;
    const struct subtree_node *new = comparison->sides[1].node;
    const struct subtree_node *either = old != NULL ? old : new;

    CHECK(either != NULL);
    subtree_join(comparison->sides[1].subtree.top, either->path, &comparison->path);
    if (old == NULL || new == NULL) {
        report(comparison, old == NULL ? "created" : "removed", "(%s)", kind_of(either));
        return is_brief(comparison) || compare_data(comparison);
    }
    if (subtree_is_unchanged(old, new)) {
        return true;
    }
    compare_attrs(comparison, old, new);
    if (!check_read(comparison, compare_xattrs(comparison))) {
        return false;
    }
    return subtree_is_same_version(old, new) || compare_data(comparison);
}

/* ---- the command ---- */

/* Announces what compare_path will read of one side. */
static void expect_reads(const struct comparison *comparison, struct subtree *subtree,
                         const struct subtree *other)
{
    for (size_t i = 0; i < subtree->count; i++) {
        const struct subtree_node *node = &subtree->nodes[i];
        size_t found = subtree_find(other, node->path);
        const struct subtree_node *twin = found != SUBTREE_NONE ? &other->nodes[found] : NULL;

        if (twin != NULL && !subtree_is_unchanged(node, twin)) {
            subtree_expect(subtree, node, SUBTREE_XATTRS);
        }
        if (twin != NULL ? !subtree_is_same_version(node, twin) : !is_brief(comparison)) {
            subtree_expect(subtree, node, SUBTREE_DATA);
        }
    }
}

/* Walks through both sorted subtrees. */
static bool compare(struct comparison *comparison)
{
    const struct subtree *old = &comparison->sides[0].subtree;
    const struct subtree *new = &comparison->sides[1].subtree;

    for (size_t i = 0, j = 0; i < old->count || j < new->count;) {
        int order = i == old->count ? 1 : -1;
        if (i < old->count && j < new->count) {
            order = subtree_order(old->nodes[i].path, new->nodes[j].path);
        }
        comparison->sides[0].node = order <= 0 ? &old->nodes[i++] : NULL;
        comparison->sides[1].node = order >= 0 ? &new->nodes[j++] : NULL;
        if (!compare_path(comparison)) {
            return false;
        }
    }
    return diff_lines_flush(&comparison->lines);
}

static enum ctl_exit read_and_compare(struct comparison *comparison, const char *argument)
{
    struct ctl *ctl = comparison->ctl;
    struct side *sides = comparison->sides;

    for (size_t i = 0; i < 2; i++) {
        subtree_join(ctl_target(ctl), "", &sides[i].top);
        if (!moment_find(ctl, &sides[i].top, argument, &sides[i].moment)) {
            return EXIT_TROUBLE;
        }
        sides[i].subtree = (struct subtree){
            .ctl = ctl, .top = (const char *)sides[i].top.data, .zxid = sides[i].moment.zxid};
        enum err err = subtree_read(&sides[i].subtree);
        if (err != ERR_OK) {
            return subtree_fail(&sides[i].subtree, err);
        }
    }
    if (sides[0].subtree.count == 0 && sides[1].subtree.count == 0) {
        return ctl_fail_because(ctl, argument, ERR_NO_NODE,
                                "the node exists in neither of the two compared states");
    }
    expect_reads(comparison, &sides[0].subtree, &sides[1].subtree);
    expect_reads(comparison, &sides[1].subtree, &sides[0].subtree);
    if (!compare(comparison)) {
        return EXIT_TROUBLE;
    }
    if (comparison->paths != NULL) {
        ctl_json_print(json_incref(comparison->paths));
    }
    return comparison->differs ? EXIT_DIFFERS : CTL_OK;
}

static void comparison_done(struct comparison *comparison)
{
    for (size_t i = 0; i < 2; i++) {
        subtree_done(&comparison->sides[i].subtree);
        buffer_done(&comparison->sides[i].data);
        buffer_done(&comparison->sides[i].top);
    }
    json_decref(comparison->paths);
    buffer_done(&comparison->path);
}

static enum ctl_exit run(struct ctl *ctl)
{
    AUTO(comparison_done) struct comparison comparison = {.ctl = ctl};

    if (!option_is_given(ctl, "at")) {
        return ctl_usage(ctl, "missing --at WHEN, the point in time to compare with");
    }
    if (!OPTIONS_TAKE(ctl, &comparison)) {
        return CTL_USAGE;
    }
    if (!ctl_open(ctl, ctl->argv[0], /* session */ false)) {
        return EXIT_TROUBLE;
    }
    comparison.paths = ctl->json ? json_array() : NULL;
    return read_and_compare(&comparison, ctl->argv[0]);
}

static const struct option_row rows[] = {
    MOMENT_OPTION(sides[0].moment),
    {"to", 0, "WHEN", "compare with this version instead of the current one",
     AS_MOMENT(sides[1].moment)},
    {"brief", 'q', NULL, "only name the files whose data differs", NO_FIELD},
    {0},
};

const struct command command_diff = {
    .name = "diff",
    .arguments = "--at WHEN PATH",
    .summary = "compare a file or directory with an earlier version",
    .help = "Compare PATH, a file or a directory, as it was at WHEN with its current state.\n"
            "Data is compared by diff -u. A separate line names each node that was created or\n"
            "removed, or whose kind, mode, owner, ACL or extended attributes differ.\n"
            "Exit status: 0 no difference, 1 differences, 2 an error.\n",
    .options = rows,
    .arguments_min = 1,
    .arguments_max = 1,
    .failed = EXIT_TROUBLE,
    .run = run,
};
