/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs a fuzz target without libFuzzer, so that `make check` can fuzz with the normal build. It runs the inputs of the
 * corpus, and then mutations of them for some seconds. Each input is determined by its number alone:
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
#include "common/base/clock.h"
#include "common/host/parse.h"
#include "tests/lib/tree_fixture.h"

#define TRY_MS          500u
#define SEEDS_MAX       64u
#define INPUT_BYTES_MAX 4096u
#define CHANGES_MAX     8u

struct input {
    size_t len;
    uint8_t bytes[INPUT_BYTES_MAX];
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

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

/* Reads the corpus named after the program: try_jute reads tests/fuzz/corpus/jute. */
static void read_corpus(const char *program)
{
    char dir[256];
    const char *name = strrchr(program, '_');

    CHECK(name != NULL);
    (void)snprintf(dir, sizeof dir, "tests/fuzz/corpus/%s", name + 1);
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

    read_corpus(argv[0]);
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
    for (uint64_t end = clock_monotonic_ms() + TRY_MS; clock_monotonic_ms() < end; number++) {
        try_input(number);
    }
    (void)printf("ok 1 - any_bytes_do_no_harm (%llu inputs, %zu of a corpus)\n",
                 (unsigned long long)number, seed_count);
    return 0;
}
