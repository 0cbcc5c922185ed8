/* SPDX-License-Identifier: Apache-2.0
 *
 * Opens a store for reading, and verifies it. See inspect.h.
 */
#include "server/checkpoints/inspect.h"

#include <poll.h>
#include <xxhash.h>

#include "common/base/logging.h"
#include "server/store/store.h"
#include "server/tree/nodes/guarded.h"

/* A gentle inspection rests for a millisecond after each step, which takes about a quarter of that. */
#define STEP_BYTES     (256u * KIB)
#define ROW_COST_BYTES 512u /* a row costs as much time as so many of its bytes */

struct reader {
    enum err (*read)(void *arg, struct tree *tree, const struct kv *kv);
    void *arg;
    struct tree *tree;
    struct kv kv;
};

static enum err call_reader(void *arg)
{
    const struct reader *reader = arg;

    return reader->read(reader->arg, reader->tree, &reader->kv);
}

static enum err inspect(const struct store_options *options,
                        enum err (*read)(void *arg, struct tree *tree, const struct kv *kv),
                        void *arg)
{
    struct store *store = NULL;
    struct buffer error = {0};
    enum err err = store_open(options, &store, &error);

    if (err != ERR_OK) {
        log_warn("store", "not_opened", "reason=\"%.*s\"", (int)error.len,
                 (const char *)error.data);
        buffer_done(&error);
        return err;
    }
    struct reader reader = {.read = read, .arg = arg, .kv = store_kv(store)};
    reader.tree = tree_new(&reader.kv);
    err = reader.tree != NULL ? tree_try(reader.tree, call_reader, &reader) : ERR_CORRUPT;
    if (store_is_damaged(store)) {
        err = ERR_CORRUPT;
    }
    tree_free(reader.tree);
    (void)store_close(store);
    return err;
}

enum err inspect_store(const char *dir,
                       enum err (*read)(void *arg, struct tree *tree, const struct kv *kv),
                       void *arg)
{
    return inspect(&(struct store_options){.dir = dir, .read_only = true}, read, arg);
}

struct scan {
    struct inspection *inspection;
    size_t step_bytes;
};

static bool hash_row(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                     size_t value_len)
{
    struct scan *scan = arg;
    struct inspection *inspection = scan->inspection;

    inspection->hash += XXH3_64bits_withSeed(value, value_len, XXH3_64bits(key, key_len));
    inspection->rows++;
    scan->step_bytes += ROW_COST_BYTES + value_len;
    if (inspection->is_gentle && scan->step_bytes >= STEP_BYTES) {
        (void)poll(NULL, 0, (int)(scan->step_bytes / STEP_BYTES));
        scan->step_bytes = 0;
    }
    return !inspection->stop;
}

static enum err hash_rows(void *arg, struct tree *tree, const struct kv *kv)
{
    struct inspection *inspection = arg;

    /* RocksDB takes damage at the end of its MANIFEST for a torn write, and opens an older state. */
    if (tree_applied_index(tree) != inspection->index) {
        return ERR_CORRUPT;
    }
    kv->scan(kv->context, "", 0, 0, hash_row, &(struct scan){.inspection = inspection});
    return inspection->stop ? ERR_CANCELED : ERR_OK;
}

enum err inspect_all_rows(const char *dir, struct inspection *inspection)
{
    const struct store_options options = {
        .dir = dir, .read_only = true, .is_direct = inspection->is_direct};

    return inspect(&options, hash_rows, inspection);
}
