/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl create: makes a node, as one entry of the log.
 */
#include <stdio.h>
#include <string.h>

#include "common/limits.h"
#include "common/parse.h"
#include "common/path.h"
#include "fs/ctl/node.h"

/* Creates the missing ancestors of `path`. */
static enum err create_parents(struct ctl *ctl, const struct buffer *path, uint32_t mask)
{
    const struct node parent = {.kind = WIRE__KIND__KIND_DIR, .mode = 0777 & ~mask};
    struct pipeline pipeline = {.ctl = ctl, .harmless = ERR_EXISTS};
    const char *text = (const char *)path->data;
    const char *name = NULL;
    size_t name_len = 0;
    enum err err = ERR_OK;

    for (size_t offset = 0; err == ERR_OK && pipeline.err == ERR_OK &&
                            path_next(text, path->len, &offset, &name, &name_len);) {
        size_t len = (size_t)(name - text) + name_len;
        err = len < path->len ? node_start(&pipeline, AT_PATH(text, len), &parent) : ERR_OK;
    }
    enum err failed = pipeline_wait(&pipeline);
    return failed != ERR_OK ? failed : err;
}

/* Prints the path of the new node, which with -s ends in the sequence number. */
static void print_made(const struct ctl *ctl, const struct buffer *path, const Wire__Answer *answer)
{
    struct buffer made = {0};
    const char *name = NULL;
    size_t name_len = 0;
    size_t parent_len = 0;

    path_split((const char *)path->data, path->len, &parent_len, &name, &name_len);
    if (answer->name.len > 0) {
        (void)buffer_append(&made, path->data, (size_t)(name - (const char *)path->data));
        (void)buffer_append(&made, answer->name.data, answer->name.len);
    } else {
        (void)buffer_append(&made, path->data, path->len);
    }
    if (ctl->json) {
        json_t *object = json_object();
        ctl_json_bytes(object, "path", made.data, made.len);
        ctl_json_number(object, "zxid", answer->zxid);
        if (answer->attr != NULL) {
            (void)json_object_set_new(object, "stat", ctl_json_attr(answer->attr));
        }
        ctl_json_print(object);
    } else {
        ctl_print_name(made.data, made.len);
        (void)putchar('\n');
    }
    (void)fflush(stdout);
    buffer_done(&made);
}

/* ---- an ephemeral node lives as long as this command ---- */

static enum ctl_exit keep_until_signal(struct ctl *ctl, const char *argument)
{
    struct client_status status;

    client_status(ctl->client, &status);
    uint64_t session = status.session;
    while (!ctl->interrupted && status.session == session) {
        (void)uv_run(&ctl->loop, UV_RUN_ONCE);
        client_status(ctl->client, &status);
    }
    return ctl->interrupted ? CTL_OK : ctl_fail(ctl, argument, ERR_SESSION_EXPIRED);
}

/* ---- the command ---- */

/* The kind of the new node. A container is a directory; a node with a time to live is a plain node, which may have both
 * data and children. */
static Wire__Kind kind_of(const struct ctl *ctl)
{
    if (ctl->given['l']) {
        return WIRE__KIND__KIND_PLAIN;
    }
    if (ctl->given['d'] || ctl->given['c']) {
        return WIRE__KIND__KIND_DIR;
    }
    return ctl->given['t'] ? WIRE__KIND__KIND_PLAIN : WIRE__KIND__KIND_FILE;
}

static enum ctl_exit check_options(const struct ctl *ctl, bool has_data)
{
    if (ctl->given['d'] && ctl->given['l']) {
        return ctl_usage(ctl, "--dir and --plain cannot be used together");
    }
    if (ctl->given['e'] + ctl->given['c'] + ctl->given['t'] > 1) {
        return ctl_usage(ctl, "only one of --ephemeral, --container and --ttl can be used");
    }
    if (has_data && kind_of(ctl) == WIRE__KIND__KIND_DIR) {
        return ctl_usage(
            ctl, "a directory cannot have data; use --plain for a node with data and children");
    }
    return CTL_OK;
}

static enum ctl_exit take_node(struct ctl *ctl, int argc, char **argv, struct node *node)
{
    const char *text = argc > 1 ? argv[1] : NULL;
    enum ctl_exit code = check_options(ctl, text != NULL);

    if (code != CTL_OK) {
        return code;
    }
    node->kind = kind_of(ctl);
    node->mode = (node->kind == WIRE__KIND__KIND_DIR ? 0777u : 0666u) & ~node_mask();
    node->ephemeral = ctl->given['e'];
    node->sequential = ctl->given['s'];
    node->container = ctl->given['c'];
    if (ctl->given['m'] && parse_mode(ctl->value['m'], &node->mode) != ERR_OK) {
        return ctl_usage(ctl, "'%s' is not an octal mode", ctl->value['m']);
    }
    if (ctl->given['t'] && parse_u64(ctl->value['t'], 1, TTL_MS_MAX, &node->ttl_ms) != ERR_OK) {
        return ctl_usage(ctl, "'%s' is not a number of milliseconds", ctl->value['t']);
    }
    enum err err = text != NULL ? ctl_data(text, FILE_BYTES_MAX, &node->data) : ERR_OK;
    return ctl_end(ctl, argv[0], err);
}

/* Creates the node in the session of `ctl`. */
static enum ctl_exit make(struct ctl *ctl, const char *argument, const struct node *node)
{
    const struct buffer *path = &ctl->path;
    Wire__Answer *answer = NULL;
    enum err err = path->len == 1 ? ERR_EXISTS /* the root */ : ERR_OK;

    if (err == ERR_OK && ctl->given['p']) {
        err = create_parents(ctl, path, node_mask());
    }
    if (err == ERR_OK) {
        err = node_create(ctl, AT_PATH(path->data, path->len), node, &answer);
    }
    if (err != ERR_OK) {
        return ctl_fail(ctl, argument, err);
    }
    print_made(ctl, path, answer);
    ctl_free(answer);
    return node->ephemeral ? keep_until_signal(ctl, argument) : CTL_OK;
}

static enum ctl_exit run(struct ctl *ctl, int argc, char **argv)
{
    struct node node = {0};
    enum ctl_exit code = take_node(ctl, argc, argv, &node);

    if (code != CTL_OK) {
        goto out;
    }
    code = CTL_FAILED;
    if (ctl_open(ctl, argv[0], /* session */ true)) {
        if (node.ephemeral) {
            ctl_catch_signals(ctl); /* A signal may come as soon as the path is printed. */
        }
        code = make(ctl, argv[0], &node);
    }

out:
    buffer_done(&node.data);
    return code;
}

const struct command command_create = {
    .name = "create",
    .arguments = "PATH [DATA|-]",
    .summary = "create a node",
    .help = "Create a node with this data; '-' reads it from standard input. For more than\n"
            "1 MiB use 'quorumctl set'. Prints the path. Fails if the node exists (EXISTS).\n"
            "\n"
            "  -e, --ephemeral        the node exists as long as this command, which runs\n"
            "                         until a signal (INT, TERM, HUP). For the lifetime of a\n"
            "                         program see 'quorumctl run'\n"
            "  -s, --sequential       append the next number of the parent to the name\n"
            "  -c, --container        a directory that is removed after its last child\n"
            "  -t, --ttl MS           remove the node when it has no children and its data\n"
            "                         has not changed for this many milliseconds;\n"
            "                         implies --plain unless --dir is given\n"
            "  -p, --parents          also create missing directories above it\n"
            "  -m, --mode MODE        octal (default 666, a directory 777, less umask)\n"
            "      --dir              create a directory\n"
            "      --plain            a node as ZooKeeper clients create it, with data and\n"
            "                         children. A mount shows it as a file if it has data,\n"
            "                         else as a directory, and always as a directory once\n"
            "                         it has had children\n",
    .options = {{'e', "ephemeral", false},
                {'s', "sequential", false},
                {'c', "container", false},
                {'t', "ttl", true},
                {'p', "parents", false},
                {'m', "mode", true},
                {'d', "dir", false},
                {'l', "plain", false}},
    .arguments_min = 1,
    .arguments_max = 2,
    .run = run,
};
