/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs a fuzz target without libFuzzer, so that `make check` can fuzz with the normal build. It runs the inputs of the
 * corpus, and then a fixed number of mutations, so all machines try the same. Each input is determined by its number:
 *
 *     try_jute            writes TAP, and names an input that crashes the process
 *     try_jute NUMBER     runs only that input, for a debugger
 */
#include <dirent.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/host/parse.h"
#include "tests/lib/tree_fixture.h"

#define INPUTS_DEFAULT  30000u
#define SEEDS_MAX       64u
#define INPUT_BYTES_MAX 4096u
#define CHANGES_MAX     8u

struct input {
    size_t len;
    uint8_t bytes[INPUT_BYTES_MAX];
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* These targets get fewer inputs, so that none takes much more than half a second. */
static const struct {
    const char *name;
    uint64_t inputs;
} slow_targets[] = {
    {"backup", 15000}, {"config", 5000}, {"defaults", 5000}, {"files", 1000},   {"hosts", 10000},
    {"jute", 5000},    {"key", 10000},   {"mirror", 10000},  {"mounts", 10000}, {"secrets", 4000},
    {"session", 700},  {"tls", 2000},    {"watch", 4000},
};

static struct input seeds[SEEDS_MAX];
static size_t seed_count;
static char dying[96];

static void read_seed(const char *dir, const char *name)
{
    struct input *seed = &seeds[seed_count];
    char path[512];

    CHECK(seed_count < SEEDS_MAX);
    (void)snprintf(path, sizeof path, "%s/%s", dir, name);
    FILE *file = fopen(path, "re");
    CHECK(file != NULL);
    seed->len = fread(seed->bytes, 1, sizeof seed->bytes, file);
    (void)fclose(file);
    seed_count++;
}

static int by_bytes(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct input));
}

static uint64_t inputs_of(const char *target)
{
    for (size_t i = 0; i < sizeof slow_targets / sizeof slow_targets[0]; i++) {
        if (strcmp(slow_targets[i].name, target) == 0) {
            return slow_targets[i].inputs;
        }
    }
    return INPUTS_DEFAULT;
}

static void read_corpus(const char *target)
{
    char dir[256];

    (void)snprintf(dir, sizeof dir, "tests/fuzz/corpus/%s", target);
    DIR *corpus = opendir(dir);
    const struct dirent *file = NULL;
    CHECK(corpus != NULL);
    while ((file = readdir(corpus)) != NULL) {
        if (file->d_name[0] != '.') {
            read_seed(dir, file->d_name);
        }
    }
    (void)closedir(corpus);
    CHECK(seed_count != 0);
    /* Sort the seeds, because the order of directory entries differs between file systems. */
    qsort(seeds, seed_count, sizeof seeds[0], by_bytes);
}

/* Overwrites bytes, removes bytes, or inserts bytes of another seed. */
static void change(struct input *input, uint64_t *random)
{
    static const uint8_t edges[] = {0x00, 0x01, 0x7f, 0x80, 0xfe, 0xff};
    const struct input *other = &seeds[fixture_random(random) % seed_count];
    size_t at = fixture_random(random) % (input->len + 1);
    size_t len = fixture_random(random) % 16;

    switch (fixture_random(random) % 4) {
    case 0:
        len = len < input->len - at ? len : input->len - at;
        memset(input->bytes + at, edges[fixture_random(random) % sizeof edges], len);
        break;
    case 1:
        for (size_t i = at; i < input->len && i < at + len; i++) {
            input->bytes[i] = (uint8_t)fixture_random(random);
        }
        break;
    case 2:
        len = len < input->len - at ? len : input->len - at;
        memmove(input->bytes + at, input->bytes + at + len, input->len - at - len);
        input->len -= len;
        break;
    default:
        len = other->len < INPUT_BYTES_MAX - at ? other->len : INPUT_BYTES_MAX - at;
        memcpy(input->bytes + at, other->bytes, len);
        input->len = at + len > input->len ? at + len : input->len;
        break;
    }
}

/* The first inputs are the unchanged seeds. */
static void make_input(uint64_t number, struct input *out)
{
    uint64_t random = number + 1;

    if (number < seed_count) {
        *out = seeds[number];
        return;
    }
    *out = seeds[fixture_random(&random) % seed_count];
    for (size_t count = 1 + fixture_random(&random) % CHANGES_MAX; count > 0; count--) {
        change(out, &random);
    }
}

static void try_input(uint64_t number)
{
    static struct input input;

    make_input(number, &input);
    (void)snprintf(dying, sizeof dying, "not ok 1 - input %llu\n", (unsigned long long)number);
    (void)LLVMFuzzerTestOneInput(input.bytes, input.len);
}

static void on_death(int number)
{
    (void)!write(STDOUT_FILENO, dying, strlen(dying));
    (void)signal(number, SIG_DFL);
    (void)raise(number);
}

int main(int argc, char **argv)
{
    uint64_t number = 0;
    const char *underscore = strrchr(argv[0], '_');

    CHECK(underscore != NULL);
    const char *target = underscore + 1;
    read_corpus(target);
    if (argc == 2) {
        CHECK(parse_u64(argv[1], 0, UINT64_MAX, &number) == ERR_OK);
        try_input(number);
        return 0;
    }
    (void)signal(SIGABRT, on_death);
    (void)signal(SIGSEGV, on_death);
    (void)signal(SIGBUS, on_death);
    (void)signal(SIGFPE, on_death);
    (void)puts("1..1");
    (void)fflush(stdout);
    for (uint64_t inputs = inputs_of(target); number < inputs; number++) {
        try_input(number);
    }
    (void)printf("ok 1 - any_bytes_do_no_harm (%llu inputs, %zu of a corpus)\n",
                 (unsigned long long)number, seed_count);
    return 0;
}
