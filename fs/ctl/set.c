/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl set: replaces the data of a node atomically. Large data is staged in parts, invisible
 * to readers, and then replaces the old data in one step.
 */
#include <stdio.h>

#include "common/limits.h"
#include "fs/ctl/ctl.h"

#define STAGE 1u /* the session's only stage; it is dropped with the session */

/* Sends the data in parts. */
static enum err stage_data(struct ctl *ctl, const struct buffer *data, Wire__WriteOp *write)
{
    enum err err = ERR_OK;

    write->stage = STAGE;
    for (size_t at = 0; at < data->len && err == ERR_OK; at += FILE_BYTES_MAX) {
        size_t left = data->len - at;
        size_t len = left < FILE_BYTES_MAX ? left : FILE_BYTES_MAX;
        err = ctl_ask(ctl,
                      REQUEST_STAGE(STAGE, .part = write->stage_parts++,
                                    .append = wire_bytes(data->data + at, len)),
                      NULL);
    }
    return err;
}

/* `write` already has the address and the condition. */
static enum err write_data(struct ctl *ctl, Wire__Request *write, const struct buffer *data,
                           Wire__Answer **out)
{
    enum err err = ERR_OK;

    if (data->len > FILE_BYTES_MAX) {
        err = stage_data(ctl, data, write->op->write);
    } else {
        write->op->write->append = wire_bytes(data->data, data->len);
    }
    return err == ERR_OK ? ctl_ask(ctl, write, out) : err;
}

static void print_json(const struct buffer *path, const Wire__Answer *answer)
{
    json_t *object = json_object();

    ctl_json_bytes(object, "path", path->data, path->len);
    ctl_json_number(object, "zxid", answer->zxid);
    if (answer->attr != NULL) {
        (void)json_object_set_new(object, "stat", ctl_json_attr(answer->attr));
    }
    ctl_json_print(object);
}

static enum ctl_exit run(struct ctl *ctl, int argc, char **argv)
{
    struct buffer data = {0};
    Wire__Answer *answer = NULL;
    enum ctl_exit code = CTL_FAILED;
    Wire__Request *request = REQUEST_WRITE(NULL, .truncate = true);
    Wire__WriteOp *write = request->op->write;
    (void)argc;

    if (!ctl_version(ctl, &write->if_version, &write->version)) {
        return CTL_USAGE;
    }
    enum err err = ctl_data(argv[1], FILE_BYTES_LIMIT, &data);
    if (err != ERR_OK) {
        code = ctl_fail(ctl, argv[0], err);
    } else if (ctl_open(ctl, argv[0], /* session */ true)) {
        write->at = AT_PATH(ctl->path.data, ctl->path.len);
        err = write_data(ctl, request, &data, &answer);
        if (err == ERR_OK && ctl->json) {
            print_json(&ctl->path, answer);
        }
        code = ctl_end(ctl, argv[0], err);
    }
    ctl_free(answer);
    buffer_done(&data);
    return code;
}

const struct command command_set = {
    .name = "set",
    .arguments = "PATH DATA|-",
    .summary = "replace the data of a node",
    .help = "Replace the data of an existing node; '-' reads it from standard input.\n"
            "Clients read the old data or the new, never a mixture.\n"
            "\n"
            "  -v, --if-version N     only if the version of the data is N (BAD_VERSION)\n",
    .options = {{'v', "if-version", true}},
    .arguments_min = 2,
    .arguments_max = 2,
    .run = run,
};
