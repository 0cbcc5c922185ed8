/* SPDX-License-Identifier: Apache-2.0
 *
 * See load.h.
 */
#include "tests/lib/load.h"

#include <err.h>
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/host/key_file.h"
#include "common/host/parse.h"

#define OPTIONS_MAX 16

const char *load_options(int argc, char **argv, const struct load_option *options, int operands,
                         const char *usage)
{
    struct option known[OPTIONS_MAX + 2] = {{"help", no_argument, NULL, 'h'}};
    int row = 0;

    for (int i = 0; options[i].name != NULL; i++) {
        CHECK(i < OPTIONS_MAX);
        known[i + 1] = (struct option){options[i].name, options[i].flag == NULL, NULL, i};
    }
    while ((row = getopt_long(argc, argv, "h", known, NULL)) >= 0 && row < OPTIONS_MAX) {
        if (options[row].number != NULL) {
            *options[row].number = load_number(optarg, options[row].min, options[row].max);
        } else if (options[row].text != NULL) {
            *options[row].text = optarg;
        } else {
            *options[row].flag = true;
        }
    }
    if (row >= 0 || argc - optind != operands) {
        (void)fputs(usage, row == 'h' ? stdout : stderr);
        exit(row == 'h' ? 0 : 2);
    }
    return operands > 0 ? argv[optind] : "";
}

uint64_t load_number(const char *text, uint64_t min, uint64_t max)
{
    uint64_t value = 0;

    if (parse_u64(text, min, max, &value) != ERR_OK) {
        errx(2, "'%s' is not a number from %" PRIu64 " to %" PRIu64, text, min, max);
    }
    return value;
}

size_t load_split(char *list, char **items, size_t max)
{
    size_t count = 0;

    while (list != NULL) {
        if (count == max) {
            errx(2, "a list has more than %zu items", max);
        }
        items[count++] = strsep(&list, ",");
    }
    return count;
}

void load_check(enum err err)
{
    if (err != ERR_OK) {
        errx(1, "%s", err_text(err));
    }
}

void load_raise_file_limit(void)
{
    struct rlimit files;

    CHECK(getrlimit(RLIMIT_NOFILE, &files) == 0);
    files.rlim_cur = files.rlim_max;
    (void)setrlimit(RLIMIT_NOFILE, &files);
}

double load_ms_since(uint64_t begin_ns)
{
    return (double)(clock_monotonic_ns() - begin_ns) / 1e6;
}

uint64_t load_resident_bytes(const char *pid)
{
    char text[128];

    (void)snprintf(text, sizeof text, "/proc/%.20s/statm", pid);
    FILE *file = fopen(text, "r");
    if (file == NULL || fgets(text, sizeof text, file) == NULL) {
        err(1, "process %s", pid);
    }
    (void)fclose(file);
    /* The second number counts the resident pages. */
    return strtoull(text + strcspn(text, " "), NULL, 10) * (uint64_t)sysconf(_SC_PAGESIZE);
}

const struct tls_psk *load_key(const char *path)
{
    static struct tls_psk key;
    struct buffer error = {0};

    if (path != NULL && key_file_read(path, key.name, key.secret, &error) != ERR_OK) {
        errx(2, "%s", (const char *)error.data);
    }
    return path != NULL ? &key : NULL;
}

struct client *load_connect(uv_loop_t *loop, struct client_options options, char *const *servers,
                            size_t count, size_t first)
{
    struct buffer list = {0};
    struct buffer error = {0};
    struct client *client = NULL;

    for (size_t i = 0; i < count; i++) {
        buffer_printf(&list, i != 0 ? ",%s" : "%s", servers[(first + i) % count]);
    }
    options.servers = (const char *)list.data;
    options.program = program_invocation_short_name;
    options.session = true;
    options.members.is_wanted = true;
    enum err err = client_new(loop, &options, &client, &error);
    if (err != ERR_OK) {
        errx(1, "%s", error.len > 0 ? (const char *)error.data : err_text(err));
    }
    buffer_done(&list);
    buffer_done(&error);
    return client;
}

void load_call(struct client *client, Wire__Request *request, client_answer_fn *done, void *arg)
{
    const struct call_options options = {.timeout_ms = 60000, .done = done, .arg = arg};
    enum err err = ERR_OK;

    if (client_call(client, request, &options, &err) == NULL) {
        load_check(err);
    }
}
