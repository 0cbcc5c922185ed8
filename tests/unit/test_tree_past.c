/* SPDX-License-Identifier: Apache-2.0
 *
 * Random operations below a history. The test describes the tree after every entry, and the past must show the same
 * later: names, data, permissions, attributes and links, also after expiry, restarts and copies from the past.
 * QUORUMFS_SEEDS sets the number of runs.
 */
#include "common/parse.h"
#include "common/version.h"
#include "fs/client/request.h"
#include "server/tree/tree_internal.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

#define SEEDS     12u
#define STEPS     500u
#define ENTRIES   (2u * STEPS + 8u)
#define PATH_TEXT 64u
#define PARTS     3u

static const struct tree_identity trusted = {.trusted = true};

/* A node as a reader sees it; padding is zero. */
struct seen {
    uint64_t ino;
    uint64_t links;
    uint64_t mzxid;
    uint64_t digest; /* of data, extended attributes and ACL */
    uint32_t mode;
    uint32_t uid;
    uint32_t gid;
    uint32_t is_dir;
};

struct run {
    uint64_t random;
    bool has_large; /* files of several chunks; they make a run slow */
    struct tree_fixture *fixture;
    struct omap *states[ENTRIES];        /* path -> struct seen, by zxid */
    uint64_t hidden_before[4 * ENTRIES]; /* by ino: zxid of the newest border around the node */
    uint64_t age_ms;
    size_t compared;
};

static uint64_t below(struct run *run, uint64_t limit)
{
    return fixture_random(&run->random) % limit;
}

static struct tree_address address_of(const char *path, uint64_t zxid)
{
    return (struct tree_address){
        .path = (const uint8_t *)path, .path_len = strlen(path), .zxid = zxid};
}

/* ---- describing a state ---- */

static void digest_xattr(void *arg, const uint8_t *name, size_t name_len, const uint8_t *value,
                         size_t value_len)
{
    uint64_t *digest = arg;

    *digest = digest_with(digest_with(*digest, name, name_len), value, value_len);
}

static struct seen look(struct tree *tree, const char *path, uint64_t zxid, struct node_attr *attr)
{
    const struct tree_address at = address_of(path, zxid);
    struct buffer bytes = {0};
    bool is_of_mode = false;

    assert_int_equal(tree_read(tree, &at, &trusted, 0, UINT64_MAX, attr, &bytes), ERR_OK);
    struct seen seen = {attr->ino,  attr->links, attr->mzxid, digest_with(0, bytes.data, bytes.len),
                        attr->mode, attr->uid,   attr->gid,   node_shows_as_dir(attr)};
    assert_int_equal(tree_xattrs(tree, &at, &trusted, digest_xattr, &seen.digest, attr, &bytes),
                     ERR_OK);
    assert_int_equal(tree_acl(tree, &at, &trusted, attr, &bytes, &is_of_mode), ERR_OK);
    seen.digest = digest_with(seen.digest, bytes.data, bytes.len);
    buffer_done(&bytes);
    return seen;
}

static bool add_name(void *arg, const uint8_t *name, size_t name_len, uint64_t cookie, bool same,
                     const struct node_attr *attr)
{
    (void)cookie;
    (void)same;
    (void)attr;
    assert_int_equal(buffer_append(arg, name, name_len), ERR_OK);
    return true;
}

/* Describes a subtree; today's without the nodes that have no past. All names have one letter. */
static void describe(struct tree *tree, char *path, uint64_t zxid, struct omap *out)
{
    size_t len = strlen(path);
    const struct tree_address at = address_of(path, zxid);
    struct node_attr attr;
    const struct seen seen = look(tree, path, zxid, &attr);
    struct buffer names = {0};
    uint64_t cookie = 0;
    bool end = false;

    if (zxid == 0 && omap_count(out) != 0 &&
        (attr.owner != 0 || attr.within != 0 || history_has_setting(tree, attr.ino))) {
        return;
    }
    assert_int_equal(omap_put(out, path, len, &seen, sizeof(seen)), ERR_OK);
    if (zxid != 0) {
        assert_true(tree_past_children(tree, &attr, &cookie, add_name, &names));
    } else if (attr.children != 0) {
        assert_int_equal(tree_children(tree, &at, &trusted, 0, add_name, &names, &attr, &end),
                         ERR_OK);
    }
    for (size_t i = 0; i < names.len; i++) {
        (void)snprintf(path + len, PATH_TEXT - len, "/%c", names.data[i]);
        describe(tree, path, zxid, out);
    }
    path[len] = '\0';
    buffer_done(&names);
}

static struct omap *state_of(struct run *run, const char *top, uint64_t zxid)
{
    struct omap *state = omap_new();
    char path[PATH_TEXT];

    (void)snprintf(path, sizeof(path), "%s", top);
    describe(run->fixture->tree, path, zxid, state);
    return state;
}

static uint64_t ino_of(const struct omap_entry *row)
{
    struct seen seen;

    memcpy(&seen, row->value, sizeof(seen));
    return seen.ino;
}

static struct tree_history top_history(struct run *run)
{
    struct tree_history history;

    assert_true(tree_history_next(run->fixture->tree, 0, &history));
    return history;
}

/* True if the node, or a directory above it, came to lie behind a border after that state. */
static bool may_be_hidden(struct run *run, const struct omap_entry *row, uint64_t zxid)
{
    for (size_t len = row->key_len; len > 2; len -= 2) {
        if (run->hidden_before[ino_of(omap_get(run->states[zxid], row->key, len))] > zxid) {
            return true;
        }
    }
    return false;
}

static void compare(struct run *run, uint64_t zxid)
{
    struct omap *past = state_of(run, "/h", zxid);
    size_t found = 0;

    for (const struct omap_entry *row = omap_seek(run->states[zxid], NULL, 0); row != NULL;
         row = omap_next(run->states[zxid], row)) {
        const struct omap_entry *then = omap_get(past, row->key, row->key_len);
        if (then != NULL ? memcmp(then->value, row->value, row->value_len) != 0
                         : !may_be_hidden(run, row, zxid)) {
            fail_msg("%.*s at %llu %s", (int)row->key_len, row->key, (unsigned long long)zxid,
                     then != NULL ? "differs" : "is missing");
        }
        found += then != NULL;
    }
    assert_int_equal(omap_count(past), found);
    run->compared += found;
    omap_free(past);
}

/* ---- random operations ---- */

/* Memory for one operation. */
struct scratch {
    char paths[2][PATH_TEXT];
    Wire__Address at[2];
    uint8_t bytes[3000];
    Wire__Range range;
    Wire__Range *ranges[1];
    union {
        Wire__CreateOp create;
        Wire__WriteOp write;
        Wire__SetattrOp setattr;
        Wire__XattrOp xattr;
        Wire__RemoveOp remove;
        Wire__RenameOp rename;
        Wire__LinkOp link;
    };
    struct buffer acl;
};

/* "/h/a", "/h/c/b", ...: few names, so that they meet. Rarely the directory itself, or a name outside. */
static Wire__Address *random_address(struct run *run, struct scratch *scratch, size_t i)
{
    char *path = scratch->paths[i];
    size_t depth = below(run, 30) == 0 ? 0 : 1 + below(run, 3) * below(run, 3) / 2 + below(run, 2);
    int len = snprintf(path, PATH_TEXT, "%s", depth != 0 && below(run, 20) == 0 ? "/o" : "/h");

    for (; depth > 0; depth--) {
        len += snprintf(path + len, PATH_TEXT - (size_t)len, "/%c", 'a' + (int)below(run, 3));
    }
    scratch->at[i] = *AT_PATH(path, (size_t)len);
    return &scratch->at[i];
}

static ProtobufCBinaryData random_bytes(struct run *run, struct scratch *scratch)
{
    size_t len = below(run, 3) == 0 ? below(run, sizeof(scratch->bytes)) : below(run, 20);

    memset(scratch->bytes, (int)('a' + below(run, 26)), len);
    return wire_bytes(scratch->bytes, len);
}

static uint64_t random_length(struct run *run)
{
    return below(run, run->has_large && below(run, 3) == 0 ? 4 * DATA_CHUNK_BYTES : 3000);
}

static void random_write(struct run *run, struct scratch *scratch, Wire__Address *at)
{
    Wire__WriteOp *op = &scratch->write;
    uint64_t since = top_history(run).since_zxid;

    *op = *WIRE(WriteOp, write_op, .at = at, .bytes_max = FILE_BYTES_LIMIT,
                .ranges = scratch->ranges);
    op->truncate = below(run, 3) == 0;
    op->truncate_bytes = op->truncate && below(run, 2) == 0 ? random_length(run) : 0;
    scratch->range =
        *WIRE(Range, range, .offset = random_length(run), .data = random_bytes(run, scratch));
    scratch->ranges[0] = &scratch->range;
    op->n_ranges = below(run, 2);
    op->append = below(run, 2) == 0 ? scratch->range.data : wire_bytes(NULL, 0);
    if (below(run, 5) == 0) {
        op->from = random_address(run, scratch, 1);
        op->from->zxid = since + below(run, tree_applied_index(run->fixture->tree) + 1 - since);
    }
}

static void random_setattr(struct run *run, struct scratch *scratch, Wire__Address *at)
{
    const struct acl_line line = {1 + (uint32_t)below(run, 31), (const uint8_t *)"world",
                                  (const uint8_t *)"anyone", 5, 6};

    if (below(run, 3) != 0) {
        scratch->setattr = *WIRE(SetattrOp, setattr_op, .at = at, .set_mode = below(run, 2) == 0,
                                 .mode = (uint32_t)below(run, 01000), .set_uid = below(run, 2) == 0,
                                 .uid = (uint32_t)below(run, 3), .set_mtime = true);
        return;
    }
    buffer_clear(&scratch->acl);
    assert_true(below(run, 3) == 0 || acl_append(&scratch->acl, &line) == ERR_OK);
    scratch->setattr = *WIRE(SetattrOp, setattr_op, .at = at, .set_acl = true,
                             .acl = wire_bytes(scratch->acl.data, scratch->acl.len));
}

/* The numbers of these kinds are the same in Op and in Part. */
static Wire__Part random_part(struct run *run, struct scratch *scratch)
{
    static const Wire__Part__BodyCase kinds[] = {
        WIRE__PART__BODY_CREATE, WIRE__PART__BODY_CREATE,  WIRE__PART__BODY_CREATE,
        WIRE__PART__BODY_WRITE,  WIRE__PART__BODY_WRITE,   WIRE__PART__BODY_WRITE,
        WIRE__PART__BODY_XATTR,  WIRE__PART__BODY_SETATTR, WIRE__PART__BODY_REMOVE,
        WIRE__PART__BODY_RENAME, WIRE__PART__BODY_RENAME,  WIRE__PART__BODY_LINK};
    Wire__Part__BodyCase kind = kinds[below(run, sizeof(kinds) / sizeof(kinds[0]))];
    Wire__Address *at = random_address(run, scratch, 0);
    Wire__Address *to = random_address(run, scratch, 1);
    bool coin = below(run, 3) == 0;

    if (kind == WIRE__PART__BODY_CREATE) {
        scratch->create =
            *WIRE(CreateOp, create_op, .at = at, .kind = (Wire__Kind)(1 + below(run, 4)),
                  .mode = 0755, .ephemeral = below(run, 8) == 0);
        scratch->create.data = coin ? wire_bytes(NULL, 0) : random_bytes(run, scratch);
    } else if (kind == WIRE__PART__BODY_WRITE) {
        random_write(run, scratch, at);
    } else if (kind == WIRE__PART__BODY_SETATTR) {
        random_setattr(run, scratch, at);
    } else if (kind == WIRE__PART__BODY_XATTR) {
        scratch->xattr =
            *WIRE(XattrOp, xattr_op, .at = at, .name = wire_bytes("user.x", 6), .remove = coin);
        scratch->xattr.value = coin ? wire_bytes(NULL, 0) : random_bytes(run, scratch);
    } else if (kind == WIRE__PART__BODY_REMOVE) {
        scratch->remove = *WIRE(RemoveOp, remove_op, .at = at);
    } else if (kind == WIRE__PART__BODY_RENAME) {
        /* The directory with the history keeps its path. */
        scratch->rename = *WIRE(RenameOp, rename_op, .from = at->path.len > 2 ? at : to, .to = to,
                                .exchange = coin && to->path.len > 2);
    } else {
        scratch->link = *WIRE(LinkOp, link_op, .at = at, .to = to);
    }
    return *WIRE(Part, part, .body_case = kind, .create = &scratch->create);
}

static void step_change(struct run *run)
{
    static struct scratch scratch[PARTS];
    Wire__Part parts[PARTS];
    Wire__Part *pointers[PARTS];
    size_t count = below(run, 3) == 0 ? 1 + below(run, PARTS) : 0;

    for (size_t i = 0; i < PARTS; i++) {
        parts[i] = random_part(run, &scratch[i]);
        pointers[i] = &parts[i];
    }
    enum err err = fixture_apply(
        run->fixture, count != 0 ? REQUEST_MULTI(pointers, count)->op
                                 : WIRE(Op, op, .body_case = (Wire__Op__BodyCase)parts[0].body_case,
                                        .create = parts[0].create));
    assert_int_not_equal(err, ERR_MALFORMED);
    for (size_t i = 0; i < PARTS; i++) {
        buffer_done(&scratch[i].acl);
    }
}

/* Sets or removes a border below the directory. */
static void step_border(struct run *run)
{
    struct scratch scratch;
    Wire__Address *at = random_address(run, &scratch, 0);
    const char *path = scratch.paths[0];
    struct node_attr attr;

    if (strlen(path) == 2 || fixture_lookup(run->fixture, path, &attr) != ERR_OK) {
        return;
    }
    struct omap *inside = state_of(run, path, 0);
    if (fixture_history(run->fixture, path,
                        WIRE(HistoryOp, history_op, .at = at,
                             .action = (Wire__HistoryAction)below(run, 3))) == ERR_OK) {
        for (const struct omap_entry *row = omap_seek(inside, NULL, 0); row != NULL;
             row = omap_next(inside, row)) {
            run->hidden_before[ino_of(row)] = tree_applied_index(run->fixture->tree);
        }
    }
    omap_free(inside);
}

static void step_expire(struct run *run)
{
    uint64_t ino = 0;

    run->age_ms += below(run, 100);
    if (tree_history_due(run->fixture->tree, below(run, 50), run->age_ms, &ino)) {
        assert_int_equal(fixture_expire(run->fixture, ino, run->age_ms), ERR_OK);
    }
}

static void step(struct run *run)
{
    struct tree_fixture *fixture = run->fixture;
    uint64_t kind = below(run, 100);

    if (kind < 3) {
        step_border(run);
    } else if (kind < 10) {
        step_expire(run);
    } else if (kind < 12) {
        fixture_reopen(fixture);
    } else if (kind < 13) {
        assert_int_equal(fixture_close(fixture, fixture->session, fixture->epoch), ERR_OK);
        run->states[tree_applied_index(fixture->tree)] = state_of(run, "/h", 0);
        fixture_open(fixture, (uint8_t)below(run, 256));
    } else {
        step_change(run);
    }
}

static void run_seed(struct run *run, uint64_t seed)
{
    *run = (struct run){
        .random = seed * 0x9e3779b97f4a7c15U, .has_large = seed % 6 == 0, .fixture = fixture_new()};
    fixture_open(run->fixture, 1);
    assert_int_equal(fixture_raise(run->fixture, FEATURE_HISTORY), ERR_OK);
    assert_int_equal(fixture_create(run->fixture, "/h", NODE_DIR, NULL), ERR_OK);
    assert_int_equal(fixture_create(run->fixture, "/o", NODE_DIR, NULL), ERR_OK);
    assert_int_equal(fixture_history(run->fixture, "/h",
                                     WIRE(HistoryOp, history_op, .keep_ms = seed % 3 == 1 ? 500 : 0,
                                          .bytes_max = seed % 3 == 2 ? 40 * KIB : 0)),
                     ERR_OK);
    for (unsigned i = 0; i < (run->has_large ? STEPS / 2 : STEPS); i++) {
        uint64_t now = tree_applied_index(run->fixture->tree);
        uint64_t since = top_history(run).since_zxid;
        const struct tree_address before = address_of("/h", since - 1);
        struct node_attr attr;
        if (run->states[now] == NULL) {
            run->states[now] = state_of(run, "/h", 0);
        }
        compare(run, i % 4 == 0 ? since : since + below(run, now + 1 - since));
        assert_int_equal(tree_lookup(run->fixture->tree, &before, &trusted, &attr, NULL),
                         ERR_HISTORY_EXPIRED);
        step(run);
    }
    assert_true(run->compared > STEPS / 2);
    fixture_recount(run->fixture);
    fixture_free(run->fixture);
    for (size_t i = 0; i < ENTRIES; i++) {
        omap_free(run->states[i]);
    }
}

TEST(the_past_shows_the_tree_as_it_was)
{
    static struct run run;
    const char *seeds = getenv("QUORUMFS_SEEDS");
    uint64_t count = SEEDS;

    assert_true(seeds == NULL || parse_u64(seeds, 1, UINT32_MAX, &count) == ERR_OK);
    for (uint64_t seed = 1; seed <= count; seed++) {
        print_message("seed %llu\n", (unsigned long long)seed);
        run_seed(&run, seed);
    }
}
