/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl get: prints the data of a node, byte for byte.
 */
#include "fs/ctl/core/moment.h"
#include "fs/ctl/core/node.h"

struct options {
    struct moment at;
};

#define OPTIONS struct options

static enum ctl_exit run(struct ctl *ctl)
{
    AUTO(buffer_done) struct buffer data = {0};
    struct node_version version;
    struct options options = {.at.zxid = 0};

    if (!OPTIONS_TAKE(ctl, &options)) {
        return CTL_USAGE;
    }
    if (!moment_open(ctl, ctl->argv[0], &options.at)) {
        return CTL_FAILED;
    }
    const uint64_t zxid = options.at.zxid;
    enum err err = node_read(ctl, AT_PAST(ctl->path.data, ctl->path.len, zxid), &data, &version);
    if (err != ERR_OK) {
        return moment_end(ctl, ctl->argv[0], zxid, err);
    }
    if (ctl->json) {
        ctl_json_print(OBJECT(FIELD("path", ctl->path), FIELD("data", data),
                              FIELD("stat", ctl_json_attr(&version.attr))));
    } else if (data.len > 0) {
        (void)fwrite(data.data, 1, data.len, stdout);
    }
    return CTL_OK;
}

static const struct option_row rows[] = {
    MOMENT_OPTION(at),
    {0},
};

const struct command command_get = {
    .name = "get",
    .arguments = "PATH",
    .summary = "print the data of a node",
    .help = "Write the data of a node to standard output, unchanged.\n"
            "With --json: the data as text if it is UTF-8, else in hexadecimal as data_hex.\n",
    .options = rows,
    .arguments_min = 1,
    .arguments_max = 1,
    .run = run,
};
