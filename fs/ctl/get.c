/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl get: the data of a node, byte for byte.
 */
#include <stdio.h>

#include "common/limits.h"
#include "fs/ctl/ctl.h"
#include "fs/ctl/moment.h"

#define TRIES_MAX 100u /* restarts because the node changed between two reads */

/* Reads the next part. ERR_BAD_VERSION: the node has changed since the earlier parts. */
static enum err read_part(struct ctl *ctl, Wire__Address *at, struct buffer *data,
                          Wire__Answer **attr_answer)
{
    Wire__Answer *answer = NULL;
    enum err err =
        ctl_ask(ctl, REQUEST_DATA(at, .offset = data->len, .bytes_max = FILE_BYTES_MAX), &answer);

    if (err != ERR_OK) {
        return err;
    }
    if (answer->attr == NULL) {
        err = ERR_MALFORMED;
    } else if (*attr_answer != NULL && (*attr_answer)->attr->mzxid != answer->attr->mzxid) {
        err = ERR_BAD_VERSION;
    } else {
        err = buffer_append(data, answer->data.data, answer->data.len);
    }
    if (err == ERR_OK && answer->data.len == 0 && data->len < answer->attr->data_bytes) {
        err = ERR_MALFORMED; /* Without progress the loop would never end. */
    }
    ctl_free(*attr_answer);
    *attr_answer = answer;
    return err;
}

enum err ctl_read_data_at(struct ctl *ctl, Wire__Address *at, struct buffer *data,
                          Wire__Answer **out)
{
    for (unsigned tries = 0; tries < TRIES_MAX;) {
        enum err err = read_part(ctl, at, data, out);

        if (err == ERR_BAD_VERSION) {
            ctl_free(*out);
            *out = NULL;
            buffer_clear(data);
            tries++;
        } else if (err != ERR_OK || data->len >= (*out)->attr->data_bytes) {
            return err;
        }
    }
    return ERR_BAD_VERSION;
}

enum err ctl_read_data(struct ctl *ctl, const struct buffer *path, struct buffer *data,
                       Wire__Answer **out)
{
    return ctl_read_data_at(ctl, AT_PATH(path->data, path->len), data, out);
}

static void print(const struct ctl *ctl, const struct buffer *data, const Wire__Answer *answer)
{
    if (ctl->json) {
        json_t *object = json_object();
        ctl_json_bytes(object, "path", ctl->path.data, ctl->path.len);
        ctl_json_bytes(object, "data", data->data, data->len);
        (void)json_object_set_new(object, "stat", ctl_json_attr(answer->attr));
        ctl_json_print(object);
    } else if (data->len > 0) {
        (void)fwrite(data->data, 1, data->len, stdout);
    }
}

static enum ctl_exit run(struct ctl *ctl, int argc, char **argv)
{
    struct buffer data = {0};
    Wire__Answer *answer = NULL;
    (void)argc;

    uint64_t zxid = 0;
    enum ctl_exit code = moment_open(ctl, argv[0], &zxid);
    if (code != CTL_OK) {
        return code;
    }
    Wire__Address *at = AT_PAST(ctl->path.data, ctl->path.len, zxid);
    enum err err = ctl_read_data_at(ctl, at, &data, &answer);
    if (err == ERR_OK) {
        print(ctl, &data, answer);
    }
    ctl_free(answer);
    buffer_done(&data);
    return moment_end(ctl, argv[0], zxid, err);
}

const struct command command_get = {
    .name = "get",
    .arguments = "PATH",
    .summary = "print the data of a node",
    .help = "Write the data of a node to standard output, unchanged.\n"
            "With --json: the data as text if it is UTF-8, else in hexadecimal as data_hex.\n"
            "\n" MOMENT_HELP,
    .options = {MOMENT_OPTION},
    .arguments_min = 1,
    .arguments_max = 1,
    .run = run,
};
