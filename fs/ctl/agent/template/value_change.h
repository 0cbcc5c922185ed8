/* SPDX-License-Identifier: Apache-2.0
 *
 * Works out which hosts a change of .qvalues and .qsecrets reaches, line by line (docs/reference/deploys.md, "Values and
 * the first stage"). Does no I/O.
 *
 * A canary proves only what it gets. Here the second edit reaches db1 and db2, but neither web1 nor db3:
 *
 *     before        after           web1   db1   db2   db3, whose own file sets `size`
 *     port = 80     port = 8080     yes    yes   yes   yes
 *     [db*]         [db*]
 *     size = 1      size = 2        no     yes   yes   no
 */
#pragma once

#include "fs/ctl/agent/template/values.h"

#define VALUE_OF_HOST_TEXT "<own value>" /* stands for a value of the host's own file */

struct value_host {
    const char *name;      /* NULL for an agent that renders nothing */
    bool lists_names;      /* if not, its own file may set any name */
    const char *own_names; /* as from own_values_list */
    size_t own_names_len;
};

/* Whether a line changes a value of a host. */
enum value_reach {
    REACH_NO,
    REACH_MAYBE, /* unless its own file sets the name */
    REACH_YES,
};

struct changed_line {
    enum values_origin origin;
    int number;
    bool is_removed;   /* `number` is that of the old file */
    const char *name;  /* belongs to the values */
    size_t host_count; /* that it may reach */
    uint8_t *reaches;  /* owned; an enum value_reach for each host */
};

NAMED_ARRAY(changed_lines, struct changed_line);

/* Selects the host in these values. The names of its own file get VALUE_OF_HOST_TEXT. */
void value_change_select(struct values *values, const struct value_host *host);

/* True if the name gives the selected host another result. Either entry may be NULL. */
bool value_change_differs(const struct value *before, const struct value *after);

/* Fills an empty array with the lines that change a value of several hosts. Only the names count that templates may use in
 * `after`. Of the lines that reach the same hosts, only the first is listed. */
void value_change_find(struct values *before, struct values *after, const struct value_host *hosts,
                       size_t host_count, struct changed_lines *out);

void changed_lines_done(struct changed_lines *lines);
