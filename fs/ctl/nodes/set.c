/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl set: replaces the data of a node atomically. Large data is first uploaded in parts, which readers cannot
 * see. The upload then replaces the old data in one step.
 */
#include <sys/param.h>

#include "common/clock.h"
#include "common/limits.h"
#include "fs/ctl/core/ctl.h"

/* id of the stage (an upload buffer in the ensemble) for long data; it is dropped when the session ends */
#define STAGE 1u

#define PART_BYTES_MIN (FILE_BYTES_LIMIT / STAGE_PARTS_MAX)
#define QUEUE_MS       100u

/* Sends the data in parts. The changes of other clients wait behind a part. So parts grow only while they take at most
 * QUEUE_MS longer than the quickest one. */
static enum err stage_data(struct ctl *ctl, const struct buffer *data, Wire__WriteOp *write)
{
    uint64_t quickest_ms = UINT64_MAX;
    size_t part_bytes = PART_BYTES_MIN;
    enum err err = ERR_OK;

    write->stage = STAGE;
    for (size_t at = 0; at < data->len && err == ERR_OK;) {
        size_t len = MIN(data->len - at, part_bytes);
        uint64_t began_ms = clock_monotonic_ms();
        err = ctl_ask(ctl,
                      REQUEST_STAGE(STAGE, .part = write->stage_parts++,
                                    .append = wire_bytes(data->data + at, len)),
                      NULL);
        uint64_t took_ms = clock_monotonic_ms() - began_ms;
        quickest_ms = MIN(quickest_ms, took_ms);
        part_bytes = took_ms <= quickest_ms + QUEUE_MS ? MIN(2 * part_bytes, FILE_BYTES_MAX)
                                                       : MAX(part_bytes / 2, PART_BYTES_MIN);
        at += len;
    }
    return err;
}

/* The caller has already put the node's address and the version condition of -v into `request`. */
static enum err write_data(struct ctl *ctl, Wire__Request *request, const struct buffer *data)
{
    Wire__WriteOp *write = request->op->write;
    Wire__Answer *answer = NULL;
    enum err err = ERR_OK;

    if (data->len > FILE_BYTES_MAX) {
        err = stage_data(ctl, data, write);
    } else {
        write->append = wire_bytes(data->data, data->len);
    }
    if (err == ERR_OK) {
        err = ctl_fetch(ctl, request, &answer);
    }
    if (err == ERR_OK && ctl->json) {
        ctl_json_print(OBJECT(FIELD("path", ctl->path), FIELD("zxid", answer->zxid),
                              FIELD_IF(answer->attr != NULL, "stat", ctl_json_attr(answer->attr))));
    }
    return err;
}

static enum ctl_exit run(struct ctl *ctl)
{
    struct buffer data = {0};
    enum ctl_exit code = CTL_FAILED;
    Wire__Request *request = REQUEST_WRITE(NULL, .truncate = true);

    if (!ctl_version(ctl, &request->op->write->if_version, &request->op->write->version)) {
        return CTL_USAGE;
    }
    enum err err = ctl_data(ctl->argv[1], FILE_BYTES_LIMIT, &data);
    if (err != ERR_OK) {
        code = ctl_fail(ctl, ctl->argv[0], err);
    } else if (ctl_open(ctl, ctl->argv[0], /* session */ true)) {
        request->op->write->at = AT_TARGET(ctl);
        code = ctl_end(ctl, ctl->argv[0], write_data(ctl, request, &data));
    }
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
            "  -v, --if-version N     fail with BAD_VERSION unless the data has version N\n",
    .options = {{'v', "if-version", true}},
    .arguments_min = 2,
    .arguments_max = 2,
    .run = run,
};
