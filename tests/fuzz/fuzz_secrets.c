/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the input of --secrets. The bytes are taken as JSON, as one string in JSON, and as an escaped value.
 */
#include <jansson.h>

#include "common/base/check.h"
#include "fs/ctl/agent/template/secrets_json.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Call values_done in any case. */
static enum err parse(const struct buffer *lines, struct values *out)
{
    const struct values_file file = {
        .name = "lines", .bytes = lines, .origin = VALUES_OF_SECRETS, .is_secret = true};
    struct buffer problem = {0};

    values_init(out, "web1");
    enum err err = values_add(out, &file, &problem);
    CHECK(err == ERR_OK ? problem.len == 0 : err == ERR_CONFIG && problem.len != 0);
    buffer_done(&problem);
    return err;
}

/* Agents accept all that the conversion writes. If `wanted` is not NULL, both values of the JSON are that text. */
static void try_json(const struct buffer *json, const char *wanted)
{
    struct buffer lines = {0};
    struct buffer problem = {0};
    struct values values = {0};
    enum err err = secrets_from_json("json", json, &lines, &problem);

    CHECK(err == ERR_OK ? secrets_are_json(json) : err == ERR_CONFIG && problem.len != 0);
    CHECK(err != ERR_OK || parse(&lines, &values) == ERR_OK);
    CHECK(wanted == NULL ||
          (values.lines.count == 2 && strcmp(values.lines.items[0].text, wanted) == 0 &&
           strcmp(values.lines.items[1].text, wanted) == 0));
    values_done(&values);
    buffer_done(&lines);
    buffer_done(&problem);
}

static void try_string(const char *text)
{
    json_t *object = json_pack("{s:s, s:s}", "a", text, "b", text);
    char *json = object != NULL ? json_dumps(object, 0) : NULL;

    if (json != NULL) {
        try_json(&(struct buffer){.data = (uint8_t *)json, .len = strlen(json)}, text);
    }
    free(json);
    json_decref(object);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buffer text = {0};
    struct buffer line = {0};
    struct values values;

    if (size > INI_BYTES_MAX / 16) {
        return 0; /* Its escapes might exceed the limit of a file. */
    }
    buffer_append(&text, data, size);
    try_json(&text, /* wanted */ NULL);
    buffer_append_u8(&text, '\0');
    try_string((const char *)text.data);
    buffer_printf(&line, VALUES_ESCAPED " a = %s", (const char *)text.data);
    (void)parse(&line, &values);
    values_done(&values);
    buffer_done(&text);
    buffer_done(&line);
    return 0;
}
