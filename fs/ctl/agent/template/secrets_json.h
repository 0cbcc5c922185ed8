/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns the JSON of a secret store into the content of .qsecrets (docs/using/templates.md, "Secrets"). Does
 * no I/O.
 *
 *     {"db*": {"port": 5432}, "pin": "a#b", "key": "x\r\n"}        pin = 'a#b'
 *                                                                  escaped key = 'x\x0d\x0a'
 *                                                                  [db*]
 *                                                                  port = '5432'
 *
 * A value is escaped only if no other line can hold it, so that the stored file stays readable.
 *
 * A number or a boolean becomes its text as it is written, such as 1.10. An object at the top level is a section, and a
 * later one wins; "DEFAULT" is for all hosts. These are errors, which show no value: null, an array, a deeper object, a NUL,
 * a repeated name, and no value at all.
 */
#pragma once

#include "fs/ctl/agent/template/values.h"

/* A command that decrypts the secrets prints nothing if it fails. */
#define SECRETS_ARE_EMPTY                                                                          \
    "the input is empty; did the command that produces it fail? To remove all secrets, pass only " \
    "the line '# none'"

/* True if the bytes are JSON of any kind, or begin like an object. */
bool secrets_are_json(const struct buffer *bytes);

/* Appends the lines to `out`, which must have no maximum. `name` is for the problem. Fails with ERR_CONFIG and a problem as
 * in values.h. */
enum err secrets_from_json(const char *name, const struct buffer *json, struct buffer *out,
                           struct buffer *problem);
