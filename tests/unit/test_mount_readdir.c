/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of READDIRPLUS in fs/mount/ops/ops_lookup: a listing that cannot go on reports an error and never its end.
 * The test plays libfuse, the kernel and the replica.
 *
 * link: -Wl,--wrap=calloc
 */
#include "fs/mount/ops/ops.h"

#include <errno.h>
#include <unistd.h>

#include "tests/lib/mount_fixture.h"
#include "tests/lib/test.h"

#define CHILDREN    5u
#define REPLY_SIZE  4096u
#define FIRST_INO   10u
#define CALLOCS_MAX 40 /* more than a listing needs */

static struct mount_fixture env;
static struct inode *root;
static size_t replied_bytes;
static int replied_error;
static long callocs_left; /* callocs until one fails; negative: none fails */

void *__real_calloc(size_t count, size_t size);
void *__wrap_calloc(size_t count, size_t size);

void *__wrap_calloc(size_t count, size_t size)
{
    if (callocs_left == 0) {
        return NULL;
    }
    callocs_left -= callocs_left > 0 ? 1 : 0;
    return __real_calloc(count, size);
}

/* ---- instead of libfuse ---- */

int fuse_reply_err(fuse_req_t req, int err)
{
    (void)req;
    replied_error = err;
    return 0;
}

int fuse_reply_buf(fuse_req_t req, const char *buf, size_t size)
{
    (void)req;
    (void)buf;
    replied_bytes = size;
    return 0;
}

void fuse_req_interrupt_func(fuse_req_t req, fuse_interrupt_func_t func, void *data)
{
    (void)req;
    (void)func;
    (void)data;
}

const struct fuse_ctx *fuse_req_ctx(fuse_req_t req)
{
    static struct fuse_ctx context;
    (void)req;
    context.pid = getpid();
    return &context;
}

void *fuse_req_userdata(fuse_req_t req)
{
    (void)req;
    return &env.mount;
}

/* ---- a directory ---- */

static int setup(void **state)
{
    (void)state;
    callocs_left = -1;
    mount_fixture_open(&env);
    root = fixture_held(&env, 1, WIRE__KIND__KIND_DIR, 1);
    return 0;
}

/* Forgets the children's inodes, as the kernel does when memory is short. */
static void forget_children(void)
{
    for (uint64_t ino = FIRST_INO; ino < FIRST_INO + CHILDREN; ino++) {
        const struct inode *inode = inode_find(&env.mount, ino);
        if (inode != NULL) {
            inode_forget(&env.mount, ino << 1, inode->nlookup[FACE_FILE]);
        }
    }
}

static int teardown(void **state)
{
    (void)state;
    callocs_left = -1;
    forget_children();
    mount_fixture_close(&env);
    return 0;
}

FIXTURE(void, setup, teardown);

static void answer_all(size_t call)
{
    Wire__Entry entries[CHILDREN];
    Wire__Entry *list[CHILDREN];
    Wire__Attr attrs[CHILDREN];
    char names[CHILDREN][8];
    for (size_t i = 0; i < CHILDREN; i++) {
        wire__entry__init(&entries[i]);
        attrs[i] = fixture_attr(FIRST_INO + i, WIRE__KIND__KIND_FILE, 5);
        (void)snprintf(names[i], sizeof names[i], "n%zu", i);
        entries[i].name = wire_bytes(names[i], strlen(names[i]));
        entries[i].cookie = 16 + i;
        entries[i].attr = &attrs[i];
        list[i] = &entries[i];
    }
    fixture_answer(
        &env, call, ERR_OK,
        WIRE(Answer, answer, .entries = list, .n_entries = CHILDREN, .grant = 7, .end = true));
}

/* Lists the entries after ".", ".." and the first children, with room for `size` bytes. */
static void list(off_t offset, size_t size)
{
    replied_bytes = 0;
    replied_error = -1;
    size_t calls = env.call_count;
    ops_readdirplus((fuse_req_t)(void *)&env, FUSE_ROOT_ID, size, offset, NULL);
    if (env.call_count > calls) {
        answer_all(calls);
    }
}

TEST_F(a_listing_without_memory_for_a_node_fails_and_goes_on_later)
{
    bool has_failed = false;
    for (long callocs = 0; callocs < CALLOCS_MAX; callocs++) {
        forget_children();
        callocs_left = callocs;
        list(2, REPLY_SIZE);
        callocs_left = -1;
        /* An empty reply without an error would mean the end of the directory. */
        assert_true(replied_bytes > 0 || replied_error == ENOMEM);
        has_failed = has_failed || replied_error == ENOMEM;
    }
    assert_true(has_failed);
    forget_children();
    list(2, REPLY_SIZE);
    assert_true(replied_bytes > 0);
}

TEST_F(a_reply_without_room_for_an_entry_is_no_end)
{
    list(2, 16);
    assert_int_equal(replied_bytes, 0);
    assert_int_equal(replied_error, EINVAL);
}

TEST_F(the_listing_ends_after_the_last_entry)
{
    list((off_t)(16 + CHILDREN), REPLY_SIZE);
    assert_int_equal(replied_bytes, 0);
    assert_int_equal(replied_error, 0);
}
