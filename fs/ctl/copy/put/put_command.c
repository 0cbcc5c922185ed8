/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl put: makes a path equal to a local directory or file, in one transaction.
 */
#include <string.h>

#include "fs/ctl/copy/plan/plan_secrets.h"
#include "fs/ctl/copy/put/put.h"
#include "fs/ctl/core/resolve.h"

/* Ids of the options that have no short form. */
#define DELETE    1
#define EXCLUDE   2
#define NO_OWNERS 3
#define MODES     4

static enum ctl_exit connect_and_put(struct ctl *ctl, struct put *put)
{
    const struct plan_options options = {.is_forced = ctl->given['f']};
    const char *to = ctl->argv[1];
    bool is_dir = put_local_kind(put) == WIRE__KIND__KIND_DIR;
    uint64_t zxid = 0;

    if (is_dir ? !ctl->given['r'] : put_local_kind(put) != WIRE__KIND__KIND_FILE) {
        return ctl_usage(ctl, "'%s' is not a regular file; a directory needs -r", ctl->argv[0]);
    }
    if (!ctl_open(ctl, to, /* session */ !ctl->given['n'])) {
        return CTL_FAILED;
    }
    /* Like cp(1), copy a directory into the directory to which a link leads. A file replaces the link. */
    enum err err = is_dir ? resolve_now(ctl, FOLLOW_ALL, /* changes */ true, &ctl->path) : ERR_OK;
    if (err != ERR_OK) {
        return ctl_fail(ctl, to, err);
    }
    if (put_send(put, ctl->given['n'] ? NULL : &options, /* condition */ NULL, &zxid) != ERR_OK) {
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
    const struct put_options options = {.local = ctl->argv[0],
                                        .to = ctl->argv[1],
                                        .excludes = ctl->list,
                                        .deletes = ctl->given[DELETE],
                                        .copies_modes = ctl->given[MODES],
                                        .keeps_owners = ctl->given[NO_OWNERS]};
    struct put *put = NULL;

    if (ctl->given[DELETE] && !ctl->given['r']) {
        return ctl_usage(ctl, "--delete needs -r");
    }
    enum ctl_exit code = put_open(ctl, &options, &put) ? connect_and_put(ctl, put) : CTL_FAILED;
    put_close(put);
    return code;
}

const struct command command_put = {
    .name = "put",
    .arguments = "LOCAL PATH",
    .summary = "copy a local directory or file into the tree in one transaction",
    .help = "Make PATH equal to the local file or directory LOCAL. One transaction changes\n"
            "only what differs, so others see all of it or nothing. Data, modes, ACLs and\n"
            "symbolic links are copied; root also copies owners. If PATH is an existing\n"
            "directory, its permissions stay. So do ACLs in the tree, unless LOCAL has one.\n"
            "Without --modes, no existing name opens further, except for the execute bit.\n"
            "\n"
            "  -r, --recursive        copy a directory\n"
            "      --delete           remove what LOCAL lacks, except .qsecrets, ephemeral\n"
            "                         nodes and directories with their own history setting\n"
            "      --exclude PATTERN  neither copy nor remove these names; may be repeated\n"
            "      --no-owners        copy no owners: nodes keep theirs, and new ones get\n"
            "                         those of their directory\n"
            "      --modes            copy modes and owners even if that opens existing\n"
            "                         names; PATH itself can only gain readers\n"
            "  -n, --dry-run          only show what would change\n"
            "  -f, --force            copy even if the history has no room for what is\n"
            "                         removed or overwritten; it is then emptied\n",
    .options = {{'r', "recursive", false},
                {DELETE, "delete", false},
                {EXCLUDE, "exclude", true},
                {NO_OWNERS, "no-owners", false},
                {MODES, "modes", false},
                {'n', "dry-run", false},
                {'f', "force", false}},
    .many = {EXCLUDE},
    .arguments_min = 2,
    .arguments_max = 2,
    .run = run,
};
