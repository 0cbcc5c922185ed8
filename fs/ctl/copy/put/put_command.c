/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl put: makes a path equal to a local directory or file, in one transaction.
 */
#include <string.h>

#include "fs/ctl/copy/plan/plan_secrets.h"
#include "fs/ctl/copy/put/put.h"
#include "fs/ctl/core/resolve.h"

struct options {
    struct put_options put;
    struct plan_options plan;
    const char *excludes[CTL_LIST_MAX + 1];
    bool is_recursive;
    bool is_dry_run;
};

#define OPTIONS struct options

static enum ctl_exit connect_and_put(struct ctl *ctl, const struct options *options,
                                     struct put *put)
{
    const char *to = ctl->argv[1];
    bool is_dir = put_local_kind(put) == WIRE__KIND__KIND_DIR;
    uint64_t zxid = 0;

    if (is_dir ? !options->is_recursive : put_local_kind(put) != WIRE__KIND__KIND_FILE) {
        return ctl_usage(ctl, "'%s' is not a regular file; a directory needs -r", ctl->argv[0]);
    }
    if (!ctl_open(ctl, to, /* session */ !options->is_dry_run)) {
        return CTL_FAILED;
    }
    /* Like cp(1), copy a directory into the directory to which a link leads. A file replaces the link. */
    enum err err = is_dir ? resolve_now(ctl, FOLLOW_ALL, /* changes */ true, &ctl->path) : ERR_OK;
    if (err != ERR_OK) {
        return ctl_fail(ctl, to, err);
    }
    if (put_send(put, options->is_dry_run ? NULL : &options->plan, /* condition */ NULL, &zxid) !=
        ERR_OK) {
        return CTL_FAILED;
    }
    put_warn(put);
    plan_secrets_warn(put_plan(put));
    if (!ctl->json) {
        plan_print_result(put_plan(put), zxid);
        return CTL_OK;
    }
    ctl_json_print(OBJECT(FIELD("path", ctl->path), FIELD("zxid", zxid),
                          FIELD("changes", plan_json(put_plan(put)))));
    return CTL_OK;
}

static enum ctl_exit run(struct ctl *ctl)
{
    struct options options = {
        .put = {.local = ctl->argv[0], .to = ctl->argv[1], .excludes = options.excludes}};
    struct put *put = NULL;

    if (!OPTIONS_TAKE(ctl, &options)) {
        return CTL_USAGE;
    }
    if (options.put.deletes && !options.is_recursive) {
        return ctl_usage(ctl, "--delete needs -r");
    }
    enum ctl_exit code =
        put_open(ctl, &options.put, &put) ? connect_and_put(ctl, &options, put) : CTL_FAILED;
    put_close(put);
    return code;
}

static const struct option_row rows[] = {
    {"recursive", 'r', NULL, "copy a directory", AS_FLAG(is_recursive)},
    {"delete", 0, NULL,
     "remove what LOCAL lacks, except .qsecrets, ephemeral nodes and directories with their own "
     "history setting",
     AS_FLAG(put.deletes)},
    {"exclude", 0, "PATTERN", "neither copy nor remove these names; may be repeated",
     AS_LIST(excludes)},
    {"no-owners", 0, NULL,
     "copy no owners: nodes keep theirs, and new ones get those of their directory",
     AS_FLAG(put.keeps_owners)},
    {"modes", 0, NULL,
     "copy modes and owners even if that opens existing names; PATH itself can only gain readers",
     AS_FLAG(put.copies_modes)},
    {"dry-run", 'n', NULL, "only show what would change", AS_FLAG(is_dry_run)},
    {"force", 'f', NULL,
     "copy even if the history has no room for what is removed or overwritten; it is then emptied",
     AS_FLAG(plan.is_forced)},
    {0},
};

const struct command command_put = {
    .name = "put",
    .arguments = "LOCAL PATH",
    .summary = "copy a local directory or file into the tree in one transaction",
    .help = "Make PATH equal to the local file or directory LOCAL. One transaction changes\n"
            "only what differs, so others see all of it or nothing. Data, modes, ACLs and\n"
            "symbolic links are copied; root also copies owners. If PATH is an existing\n"
            "directory, its permissions stay. So do ACLs in the tree, unless LOCAL has one.\n"
            "Without --modes, no existing name opens further, except for the execute bit.\n",
    .options = rows,
    .arguments_min = 2,
    .arguments_max = 2,
    .run = run,
};
