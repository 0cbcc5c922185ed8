/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl set: replaces the data of a node atomically. Large data is first uploaded in parts, which readers cannot
 * see. The upload then replaces the old data in one step.
 */
#include "common/base/limits.h"
#include "fs/ctl/core/ctl.h"

#define OPTIONS Wire__WriteOp

/* The caller has already put the node's address and the version condition of -v into `request`. */
static enum err write_data(struct ctl *ctl, Wire__Request *request, const struct buffer *data)
{
    Wire__WriteOp *write = request->op->write;
    Wire__Answer *answer = NULL;

    write->append = wire_bytes(data->data, data->len);
    TRY(ctl_upload(ctl, &write->append, &write->upload, &write->upload_parts));
    TRY(ctl_fetch(ctl, request, &answer));
    if (ctl->json) {
        ctl_json_print(OBJECT(FIELD("path", ctl->path), FIELD("zxid", answer->zxid),
                              FIELD_IF(answer->attr != NULL, "stat", ctl_json_attr(answer->attr))));
    }
    return ERR_OK;
}

static enum ctl_exit run(struct ctl *ctl)
{
    AUTO(buffer_done) struct buffer data = {0};
    Wire__Request *request =
        REQUEST_WRITE(NULL, .truncate = true, .if_version = option_is_given(ctl, "if-version"));

    if (!OPTIONS_TAKE(ctl, request->op->write)) {
        return CTL_USAGE;
    }
    enum err err = ctl_data(ctl->argv[1], FILE_BYTES_LIMIT, &data);
    if (err != ERR_OK) {
        return ctl_fail(ctl, ctl->argv[0], err);
    }
    if (!ctl_open(ctl, ctl->argv[0], /* session */ true)) {
        return CTL_FAILED;
    }
    request->op->write->at = AT_TARGET(ctl);
    return ctl_end(ctl, ctl->argv[0], write_data(ctl, request, &data));
}

static const struct option_row rows[] = {
    VERSION_OPTION,
    {0},
};

const struct command command_set = {
    .name = "set",
    .arguments = "PATH DATA|-",
    .summary = "replace the data of a node",
    .help = "Replace the data of an existing node; '-' reads it from standard input.\n"
            "Clients read the old data or the new, never a mixture.\n",
    .options = rows,
    .arguments_min = 2,
    .arguments_max = 2,
    .run = run,
};
