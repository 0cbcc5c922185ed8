/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl mv: renames a node or moves it to another directory, atomically.
 */
#include "fs/ctl/core/node.h"
#include "fs/ctl/core/resolve.h"

/* Renames ctl->path to `to`. */
static enum ctl_exit move(struct ctl *ctl, struct buffer *to)
{
    Wire__Answer *answer = NULL;
    Wire__Attr attr;

    if (!ctl_open(ctl, ctl->argv[0], /* session */ true) ||
        ctl_end(ctl, ctl->argv[1], resolve_argument(ctl, ctl->argv[1], to)) != CTL_OK) {
        return CTL_FAILED;
    }
    enum err err = ctl_fetch(ctl,
                             REQUEST_RENAME(AT_TARGET(ctl), .to = AT_PATH(to->data, to->len),
                                            .no_replace = option_is_given(ctl, "no-replace")),
                             &answer);
    if (err == ERR_OK && ctl->json) {
        ctl_json_print(
            OBJECT(FIELD("from", ctl->path), FIELD("path", *to), FIELD("zxid", answer->zxid)));
    }
    /* Decide which of the two paths the error message names. ERR_NO_NODE can refer to either path. If the source
     * exists, the missing node must be the parent directory of TO. */
    bool is_about_to = err == ERR_EXISTS || err == ERR_NOT_EMPTY ||
                       (err == ERR_NO_NODE && node_stat(ctl, AT_TARGET(ctl), &attr) == ERR_OK);
    return ctl_end(ctl, ctl->argv[is_about_to ? 1 : 0], err);
}

static enum ctl_exit run(struct ctl *ctl)
{
    AUTO(buffer_done) struct buffer to = {0};
    enum err err = ctl_path(ctl, ctl->argv[0], &ctl->path);

    if (err != ERR_OK) {
        return ctl_fail(ctl, ctl->argv[0], err);
    }
    err = ctl_path(ctl, ctl->argv[1], &to);
    if (err != ERR_OK) {
        return ctl_fail(ctl, ctl->argv[1], err);
    }
    return move(ctl, &to);
}

static const struct option_row rows[] = {
    {"no-replace", 'n', NULL, "fail if TO exists (EXISTS)", NO_FIELD},
    {0},
};

const struct command command_mv = {
    .name = "mv",
    .arguments = "FROM TO",
    .summary = "rename a node with everything below it",
    .help = "Rename or move a node with everything below it. TO is the full new path, even if\n"
            "a directory of that name exists. An existing file is replaced.\n",
    .options = rows,
    .arguments_min = 2,
    .arguments_max = 2,
    .run = run,
};
