/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl quota: shows or sets the limits of a directory's subtree.
 */
#include "fs/ctl/core/node.h"

#define OPTIONS Wire__QuotaOp

static void print_limit(const char *key, uint64_t used, uint64_t max)
{
    if (max != 0) {
        (void)printf("%-6s %" PRIu64 " of %" PRIu64 "\n", key, used, max);
    } else {
        (void)printf("%-6s %" PRIu64 " of any number\n", key, used);
    }
}

static enum err show(struct ctl *ctl)
{
    Wire__Attr attr;
    Wire__Answer *answer = NULL;

    TRY(node_stat(ctl, AT_TARGET(ctl), &attr));
    TRY(ctl_fetch(ctl, REQUEST_STATFS(AT_TARGET(ctl)), &answer));
    const Wire__Quota *quota = answer->quota;
    if (ctl->json && quota == NULL) {
        ctl_json_print(OBJECT(FLAG("set_here", false)));
    } else if (ctl->json) {
        ctl_json_print(OBJECT(FLAG("set_here", quota->ino == attr.ino), FIELD("ino", quota->ino),
                              FIELD("nodes", quota->nodes), FIELD("nodes_max", quota->nodes_max),
                              FIELD("bytes", quota->bytes), FIELD("bytes_max", quota->bytes_max)));
    } else if (quota == NULL) {
        (void)puts("no quota");
    } else {
        (void)printf("%-6s %s\n", "set", quota->ino == attr.ino ? "here" : "at a directory above");
        print_limit("nodes", quota->nodes, quota->nodes_max);
        print_limit("bytes", quota->bytes, quota->bytes_max);
    }
    return ERR_OK;
}

static enum ctl_exit run(struct ctl *ctl)
{
    bool removes = option_is_given(ctl, "none");
    Wire__Request *request =
        REQUEST_QUOTA(NULL, .set_nodes = option_is_given(ctl, "nodes") || removes,
                      .set_bytes = option_is_given(ctl, "bytes") || removes);
    Wire__QuotaOp *quota = request->op->quota;
    bool sets = quota->set_nodes || quota->set_bytes;

    if (removes && (option_is_given(ctl, "nodes") || option_is_given(ctl, "bytes"))) {
        return ctl_usage(ctl, "--none cannot be used with --nodes or --bytes");
    }
    if (!OPTIONS_TAKE(ctl, quota)) {
        return CTL_USAGE;
    }
    if (!ctl_open(ctl, ctl->argv[0], /* session */ sets)) {
        return CTL_FAILED;
    }
    quota->at = AT_TARGET(ctl);
    if (sets) {
        return ctl_end(ctl, ctl->argv[0], ctl_ask(ctl, request, NULL));
    }
    return ctl_end(ctl, ctl->argv[0], show(ctl));
}

static const struct option_row rows[] = {
    {"nodes", 'n', "N", "up to N nodes below it; 0: no limit",
     AS_NUMBER(nodes_max, 0, UINT64_MAX, "a number of nodes")},
    {"bytes", 'b', "N", "up to N bytes of data, such as 64MB or 1.5G",
     AS_BYTES(bytes_max, 0, "a size, such as 4096, 64MB or 1.5G")},
    {"none", 0, NULL, "remove the directory's own limits", NO_FIELD},
    {0},
};

const struct command command_quota = {
    .name = "quota",
    .arguments = "PATH",
    .summary = "show or set the limits of a directory",
    .help = "Show the usage and limits of a directory. If it has no quota, show those of the\n"
            "nearest ancestor that has one. With an option, set the limits. Existing data\n"
            "stays, but a change that would grow beyond a limit fails with QUOTA.\n",
    .options = rows,
    .arguments_min = 1,
    .arguments_max = 1,
    .follows_link = true,
    .run = run,
};
