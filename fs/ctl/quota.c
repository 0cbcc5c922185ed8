/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl quota: shows or sets the limits of a directory's subtree.
 */
#include <stdio.h>

#include "common/parse.h"
#include "fs/ctl/node.h"

enum {
    NONE = 1, /* an option without a letter */
};

static void print_limit(const char *key, uint64_t used, uint64_t max)
{
    (void)printf("%-6s %llu of ", key, (unsigned long long)used);
    if (max != 0) {
        (void)printf("%llu\n", (unsigned long long)max);
    } else {
        (void)printf("any number\n");
    }
}

static void print_json(const Wire__Quota *quota, bool is_own)
{
    json_t *object = json_object();

    (void)json_object_set_new(object, "set_here", json_boolean(quota != NULL && is_own));
    if (quota != NULL) {
        ctl_json_number(object, "ino", quota->ino);
        ctl_json_number(object, "nodes", quota->nodes);
        ctl_json_number(object, "nodes_max", quota->nodes_max);
        ctl_json_number(object, "bytes", quota->bytes);
        ctl_json_number(object, "bytes_max", quota->bytes_max);
    }
    ctl_json_print(object);
}

static void print_text(const Wire__Quota *quota, bool is_own)
{
    if (quota == NULL) {
        (void)printf("no quota\n");
        return;
    }
    (void)printf("%-6s %s\n", "set", is_own ? "here" : "at a directory above");
    print_limit("nodes", quota->nodes, quota->nodes_max);
    print_limit("bytes", quota->bytes, quota->bytes_max);
}

static enum err show(struct ctl *ctl)
{
    const struct buffer *path = &ctl->path;
    Wire__Answer *node = NULL;
    Wire__Answer *answer = NULL;
    enum err err = node_lookup(ctl, path, &node);

    if (err == ERR_OK) {
        err = ctl_ask(ctl, REQUEST_STATFS(AT_PATH(path->data, path->len)), &answer);
    }
    if (err == ERR_OK) {
        const Wire__Quota *quota = answer->quota;
        bool is_own = quota != NULL && quota->ino == node->attr->ino;
        if (ctl->json) {
            print_json(quota, is_own);
        } else {
            print_text(quota, is_own);
        }
        ctl_free(answer);
    }
    ctl_free(node);
    return err;
}

static enum ctl_exit take_options(struct ctl *ctl, Wire__QuotaOp *out)
{
    out->set_nodes = ctl->given['n'] || ctl->given[NONE];
    out->set_bytes = ctl->given['b'] || ctl->given[NONE];
    if (ctl->given[NONE] && (ctl->given['n'] || ctl->given['b'])) {
        return ctl_usage(ctl, "--none cannot be used with --nodes or --bytes");
    }
    if (ctl->given['n'] && parse_u64(ctl->value['n'], 0, UINT64_MAX, &out->nodes_max) != ERR_OK) {
        return ctl_usage(ctl, "'%s' is not a number of nodes", ctl->value['n']);
    }
    if (ctl->given['b'] && parse_bytes(ctl->value['b'], 0, UINT64_MAX, &out->bytes_max) != ERR_OK) {
        return ctl_usage(ctl, "'%s' is not a number of bytes", ctl->value['b']);
    }
    return CTL_OK;
}

static enum ctl_exit run(struct ctl *ctl, int argc, char **argv)
{
    Wire__Request *request = REQUEST_QUOTA(NULL);
    Wire__QuotaOp *quota = request->op->quota;
    enum ctl_exit code = take_options(ctl, quota);
    bool sets = quota->set_nodes || quota->set_bytes;
    (void)argc;

    if (code != CTL_OK) {
        return code;
    }
    if (!ctl_open(ctl, argv[0], /* session */ sets)) {
        return ctl_failed(ctl);
    }
    quota->at = AT_PATH(ctl->path.data, ctl->path.len);
    return ctl_end(ctl, argv[0], sets ? ctl_ask(ctl, request, NULL) : show(ctl));
}

const struct command command_quota = {
    .name = "quota",
    .arguments = "PATH",
    .summary = "show or set the limits of a directory",
    .help = "Show usage and limits of a directory: its own limits, or those of the nearest\n"
            "directory above that has some. With an option, set limits. Existing data stays;\n"
            "nothing grows beyond the limits (QUOTA).\n"
            "\n"
            "  -n, --nodes N          up to N nodes below it; 0: no limit\n"
            "  -b, --bytes N          up to N bytes of data; N may end in K, M or G\n"
            "      --none             remove the directory's own limits\n",
    .options = {{'n', "nodes", true}, {'b', "bytes", true}, {NONE, "none", false}},
    .arguments_min = 1,
    .arguments_max = 1,
    .run = run,
};
