/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl mv: gives a node another name or another parent, as one entry of the log.
 */
#include <stdio.h>

#include "fs/ctl/node.h"

/* Returns the argument to name in the error message. EXISTS and NOT_EMPTY concern the target.
 * NO_NODE concerns the source or, if that exists, the target's directory. */
static const char *failed_argument(struct ctl *ctl, enum err err, const struct buffer *from,
                                   char **argv)
{
    Wire__Answer *answer = NULL;
    bool is_target = err == ERR_EXISTS || err == ERR_NOT_EMPTY ||
                     (err == ERR_NO_NODE && node_lookup(ctl, from, &answer) == ERR_OK);

    ctl_free(answer);
    return is_target ? argv[1] : argv[0];
}

static enum ctl_exit run(struct ctl *ctl, int argc, char **argv)
{
    struct buffer from = {0};
    struct buffer to = {0};
    Wire__Answer *answer = NULL;
    enum ctl_exit code = CTL_FAILED;
    const char *failed = argv[0];
    enum err err = ctl_path(ctl, argv[0], &from);
    (void)argc;

    if (err == ERR_OK) {
        failed = argv[1];
        err = ctl_path(ctl, argv[1], &to);
    }
    if (err != ERR_OK) {
        code = ctl_fail(ctl, failed, err);
        goto out;
    }
    if (!ctl_connect(ctl, /* session */ true)) {
        goto out;
    }
    err = ctl_ask(ctl,
                  REQUEST_RENAME(AT_PATH(from.data, from.len), .to = AT_PATH(to.data, to.len),
                                 .no_replace = ctl->given['n']),
                  &answer);
    if (err != ERR_OK) {
        code = ctl_fail(ctl, failed_argument(ctl, err, &from, argv), err);
        goto out;
    }
    if (ctl->json) {
        json_t *object = json_object();
        ctl_json_bytes(object, "from", from.data, from.len);
        ctl_json_bytes(object, "path", to.data, to.len);
        ctl_json_number(object, "zxid", answer->zxid);
        ctl_json_print(object);
    }
    code = CTL_OK;

out:
    ctl_free(answer);
    buffer_done(&to);
    buffer_done(&from);
    return code;
}

const struct command command_mv = {
    .name = "mv",
    .arguments = "FROM TO",
    .summary = "rename a node with everything below it",
    .help = "Rename or move a node with everything below it. TO is the full new path, even if\n"
            "a directory of that name exists. An existing file is replaced.\n"
            "\n"
            "  -n, --no-replace       fail if TO exists (EXISTS)\n",
    .options = {{'n', "no-replace", false}},
    .arguments_min = 2,
    .arguments_max = 2,
    .run = run,
};
