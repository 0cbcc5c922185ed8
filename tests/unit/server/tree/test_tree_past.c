/* SPDX-License-Identifier: Apache-2.0
 *
 * Random operations run below a history. The test describes the tree after every entry, and the past must show the
 * same later: names, data, permissions, attributes and links, also after expiry, restarts and copies from the past.
 * QUORUMFS_SEEDS sets the number of runs.
 */
#include "common/host/parse.h"
#include "server/tree/tree_internal.h"
#include "tests/lib/tree_steps.h"

#define STEPS     500u
#define ENTRIES   (2u * STEPS + 8u)
#define PATH_TEXT 64u

TREE_FIXTURE(NULL);

/* A node as a reader sees it; the struct has no padding. */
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

static struct run {
    bool has_large;               /* files of several chunks; they make a run slow */
    struct omap *states[ENTRIES]; /* path -> struct seen, by zxid */
    /* by ino: zxid of the last step_border at or above the node */
    uint64_t hidden_before[4 * ENTRIES];
    uint64_t age_ms;
    size_t compared;
} run;

/* ---- describing a state ---- */

static void digest_xattr(void *arg, const uint8_t *name, size_t name_len, const uint8_t *value,
                         size_t value_len)
{
    uint64_t *digest = arg;

    *digest = digest_with(digest_with(*digest, name, name_len), value, value_len);
}

static struct seen look(const struct tree_address *at, struct node_attr *attr)
{
    struct buffer *bytes = &last_read.data;
    bool is_of_mode = false;

    assert_ok(steps_read(at, 0, UINT64_MAX));
    *attr = last_read.attr;
    struct seen seen = {
        attr->ino,  attr->links, attr->mzxid, digest_with(0, bytes->data, bytes->len),
        attr->mode, attr->uid,   attr->gid,   node_shows_as_dir(attr)};
    assert_ok(tree_xattrs(TREE, at, current_reader(), digest_xattr, &seen.digest, attr, bytes));
    assert_ok(tree_acl(TREE, at, current_reader(), attr, bytes, &is_of_mode));
    seen.digest = digest_with(seen.digest, bytes->data, bytes->len);
    return seen;
}

static bool add_name(void *arg, const uint8_t *name, size_t name_len, uint64_t cookie, bool same,
                     const struct node_attr *attr)
{
    (void)cookie;
    (void)same;
    (void)attr;
    buffer_append(arg, name, name_len);
    return true;
}

/* A listing of a past directory, whose names must have one letter. */
struct listed {
    struct buffer *names;
    struct node_attr attrs[UINT8_MAX + 1]; /* by name */
};

static bool add_listed(void *arg, const uint8_t *name, size_t name_len, uint64_t cookie, bool same,
                       const struct node_attr *attr)
{
    struct listed *listed = arg;

    listed->attrs[name[0]] = *attr;
    return add_name(listed->names, name, name_len, cookie, same, attr);
}

/* Lists a past directory. Each name must come with the attributes that its lookup gives. */
static void list_past(const char *path, const struct node_attr *dir, struct buffer *names)
{
    static struct listed listed;
    uint64_t cookie = 0;

    listed.names = names;
    assert_true(tree_past_children(TREE, dir, &cookie, add_listed, &listed));
    for (size_t i = 0; i < names->len; i++) {
        const struct node_attr *attr = &listed.attrs[names->data[i]];
        char child[PATH_TEXT];
        (void)snprintf(child, sizeof(child), "%s/%c", path, names->data[i]);
        assert_ok(lookup_at(BY_PATH(child), .zxid = dir->past_zxid));
        assert_int_equal(attr->ino, last_read.attr.ino);
        assert_int_equal(attr->azxid, last_read.attr.azxid);
        assert_int_equal(attr->past_zxid, dir->past_zxid);
    }
}

/* Adds the nodes of a subtree to `out`. All names must have one letter. `zxid` 0 means the present, and then the nodes
 * for which no past is recorded are left out. */
static void describe(const char *path, uint64_t zxid, struct omap *out)
{
    const struct tree_address *at = ADDRESS(BY_PATH(path), .zxid = zxid);
    struct node_attr attr;
    const struct seen seen = look(at, &attr);
    struct buffer names = {0};
    bool end = false;

    if (zxid == 0 && omap_count(out) != 0 &&
        (attr.owner != 0 || attr.within != 0 || history_has_setting(TREE, attr.ino))) {
        return;
    }
    omap_put(out, path, strlen(path), &seen, sizeof(seen));
    if (zxid != 0) {
        list_past(path, &attr, &names);
    } else if (attr.children != 0) {
        assert_ok(tree_children(TREE, at, current_reader(), 0, add_name, &names, &attr, &end));
    }
    for (size_t i = 0; i < names.len; i++) {
        char child[PATH_TEXT];
        (void)snprintf(child, sizeof(child), "%s/%c", path, names.data[i]);
        describe(child, zxid, out);
    }
    buffer_done(&names);
}

static struct omap *state_of(const char *path, uint64_t zxid)
{
    struct omap *state = omap_new();

    describe(path, zxid, state);
    return state;
}

static uint64_t ino_of(const struct omap_entry *row)
{
    struct seen seen;

    memcpy(&seen, row->value, sizeof(seen));
    return seen.ino;
}

static uint64_t oldest_zxid(void)
{
    struct tree_history history;

    assert_true(tree_history_next(TREE, 0, &history));
    return history.since_zxid;
}

/* True if the history setting of the node, or of a directory above it, has changed after `zxid`. The node's state at
 * `zxid` may then be hidden. */
static bool may_be_hidden(const struct omap_entry *row, uint64_t zxid)
{
    for (size_t len = row->key_len; len > 2; len -= 2) {
        if (run.hidden_before[ino_of(omap_get(run.states[zxid], row->key, len))] > zxid) {
            return true;
        }
    }
    return false;
}

static void expect_past(uint64_t zxid)
{
    struct omap *past = state_of("/h", zxid);
    size_t found = 0;

    for (const struct omap_entry *row = omap_seek(run.states[zxid], NULL, 0); row != NULL;
         row = omap_next(run.states[zxid], row)) {
        const struct omap_entry *then = omap_get(past, row->key, row->key_len);
        if (then != NULL ? memcmp(then->value, row->value, row->value_len) != 0
                         : !may_be_hidden(row, zxid)) {
            fail_msg("%.*s at %llu %s", (int)row->key_len, row->key, (unsigned long long)zxid,
                     then != NULL ? "differs" : "is missing");
        }
        found += then != NULL;
    }
    assert_int_equal(omap_count(past), found);
    run.compared += found;
    omap_free(past);
}

/* ---- random operations ---- */

/* Returns a path such as "/h/c/b", with few names so that they collide. Rarely it is /h itself, or lies outside. */
static const char *random_path(void)
{
    size_t depth = one_in(30) ? 0 : 1 + random_below(3) * random_below(3) / 2 + random_below(2);
    const char *path = depth != 0 && one_in(20) ? "/o" : "/h";

    for (size_t i = 0; i < depth; i++) {
        path = formatted("%s/%c", path, 'a' + (int)random_below(3));
    }
    return path;
}

static ProtobufCBinaryData random_data(void)
{
    size_t len = one_in(3) ? random_below(3000) : random_below(20);

    return wire_text(repeated((char)('a' + random_below(26)), len));
}

static uint64_t random_length(void)
{
    uint64_t limit = run.has_large && one_in(3) ? 4 * DATA_CHUNK_BYTES : 3000;

    return random_below(limit);
}

static uint64_t random_past_zxid(void)
{
    return oldest_zxid() + random_below(last_zxid() + 1 - oldest_zxid());
}

static void add_random_write(const char *path, const char *source)
{
    Wire__Range *range = RANGE(random_length(), wire_text(""));
    Wire__WriteOp *op = WRITE_OP(.at = AT(path), .bytes_max = FILE_BYTES_LIMIT, .ranges = &range);

    range->data = random_data();
    op->truncate = one_in(3);
    op->truncate_bytes = op->truncate && one_in(2) ? random_length() : 0;
    op->n_ranges = random_below(2);
    op->append = one_in(2) ? range->data : wire_text("");
    op->from = one_in(5) ? AT_PAST(source, strlen(source), random_past_zxid()) : NULL;
    add_part(PART(WRITE, write, op));
}

static void add_random_setattr(const char *path)
{
    uint8_t acl[] = "\0\0\0\0" ANYONE;
    Wire__SetattrOp *op = SETATTR_OP(.at = AT(path), .set_acl = one_in(3));

    if (op->set_acl) {
        acl[3] = (uint8_t)(1 + random_below(31));
        op->acl = one_in(3) ? NO_ACL : BYTES(acl);
    } else {
        op->set_mode = one_in(2);
        op->mode = (uint32_t)random_below(01000);
        op->set_uid = one_in(2);
        op->uid = (uint32_t)random_below(3);
        op->set_mtime = true;
    }
    add_part(PART(SETATTR, setattr, op));
}

/* Adds one of the steps that a restore takes. Uploaded chunks are used in the same transaction. */
static void add_random_restore(const char *path, const char *source)
{
    Wire__Address *from = AT_PAST(source, strlen(source), random_past_zxid());
    uint64_t kind = 1 + random_below(3);

    if (one_in(3)) {
        add_part(PART_CREATE(path, kind, .mode = 0755, .from = from));
    } else if (one_in(2)) {
        add_part(PART(SETATTR, setattr, SETATTR_OP(.at = AT(path), .from = from)));
    } else {
        add_part(
            PART(CHUNK, chunk,
                 WIRE(ChunkOp, chunk_op, .upload = 1, .data = wire_text(repeated('s', 2000)))));
        add_part(PART_WRITE_WITH(path, .upload = 1, .upload_parts = 1));
    }
}

static void add_random_part(void)
{
    const char *path = random_path();
    const char *to = random_path();
    uint64_t choice = random_below(12);
    bool coin = one_in(3);
    ProtobufCBinaryData data = coin ? wire_text("") : random_data();

    if (choice < 3) {
        uint64_t kind = 1 + random_below(4);
        add_part(PART_CREATE(path, kind, .mode = 0755, .ephemeral = one_in(8), .data = data));
    } else if (choice < 6) {
        add_random_write(path, to);
    } else if (choice == 6) {
        add_random_setattr(path);
    } else if (choice == 7) {
        add_part(PART(
            XATTR, xattr,
            XATTR_OP(.at = AT(path), .name = wire_text("user.x"), .remove = coin, .value = data)));
    } else if (choice == 8) {
        add_part(PART_REMOVE(path));
    } else if (choice == 9) {
        add_part(PART_LINK(path, to));
    } else {
        /* The directory with the history keeps its path. */
        const char *from = strlen(path) > 2 ? path : to;
        add_part(PART_RENAME(from, to, coin && strlen(to) > 2));
    }
}

/* Applies a transaction, or a single operation. Its kind has the same number in Op and in Part. */
static void step_change(void)
{
    bool is_single = !one_in(3);
    size_t count = is_single ? 1 : 1 + random_below(3);

    for (size_t i = 0; i < count; i++) {
        add_random_part();
    }
    if (!is_single && tree_feature_level(TREE) >= FEATURE_RESTORES && one_in(2)) {
        const char *path = random_path();
        add_random_restore(path, one_in(2) ? path : random_path());
    }
    Wire__Op *multi = added_parts()->op;
    Wire__Part *first = multi->multi->parts[0];
    Wire__Op *single =
        WIRE(Op, op, .body_case = (Wire__Op__BodyCase)first->body_case, .create = first->create);
    assert_int_not_equal(fixture_apply(tested, is_single ? single : multi), ERR_MALFORMED);
}

/* Sets or removes a border: a history setting of a directory below /h, which separates its subtree from the history of
 * /h. */
static void step_border(void)
{
    const char *path = random_path();

    if (strlen(path) == 2 || lookup(path) != ERR_OK) {
        return;
    }
    struct omap *inside = state_of(path, 0);
    if (history_with(path, .action = (Wire__HistoryAction)random_below(3)) == ERR_OK) {
        for (const struct omap_entry *row = omap_seek(inside, NULL, 0); row != NULL;
             row = omap_next(inside, row)) {
            run.hidden_before[ino_of(row)] = last_zxid();
        }
    }
    omap_free(inside);
}

static void step(void)
{
    uint64_t choice = random_below(100);
    uint64_t ino = 0;

    if (choice < 3) {
        step_border();
    } else if (choice < 10) {
        run.age_ms += random_below(100);
        if (tree_history_due(TREE, random_below(50), run.age_ms, &ino)) {
            assert_ok(fixture_expire(tested, ino, run.age_ms));
        }
    } else if (choice < 12) {
        reopen();
    } else if (choice < 13) {
        assert_ok(close_session(tested->session));
        run.states[last_zxid()] = state_of("/h", 0);
        open_session((uint8_t)random_below(256));
    } else {
        step_change();
    }
}

static void run_seed(uint64_t seed)
{
    run = (struct run){.has_large = seed % 6 == 0};
    random_state = seed * 0x9e3779b97f4a7c15U;
    start_tree(seed % 4 == 1   ? FEATURE_HISTORY
               : seed % 4 == 0 ? FEATURE_RESTORES
                               : FEATURE_KEPT_DATA);
    make_dir("/h");
    make_dir("/o");
    assert_ok(history_with("/h", .keep_ms = seed % 3 == 1 ? 500 : 0,
                           .bytes_max = seed % 3 == 2 ? 40 * KIB : 0));

    for (size_t i = 0; i < (run.has_large ? STEPS / 2 : STEPS); i++) {
        if (run.states[last_zxid()] == NULL) {
            run.states[last_zxid()] = state_of("/h", 0);
        }
        expect_past(i % 4 == 0 ? oldest_zxid() : random_past_zxid());
        assert_err(tree_lookup(TREE, ADDRESS(BY_PATH("/h"), .zxid = oldest_zxid() - 1),
                               current_reader(), &last_read.attr, NULL),
                   ERR_HISTORY_EXPIRED);
        step();
    }
    assert_true(run.compared > STEPS / 2);
    for (size_t i = 0; i < ENTRIES; i++) {
        omap_free(run.states[i]);
    }
}

TEST_F(the_past_shows_the_tree_as_it_was)
{
    const char *seeds = getenv("QUORUMFS_SEEDS");
    uint64_t count = 12;

    assert_true(seeds == NULL || parse_u64(seeds, 1, UINT32_MAX, &count) == ERR_OK);
    for (uint64_t seed = 1; seed <= count; seed++) {
        print_message("seed %llu\n", (unsigned long long)seed);
        run_seed(seed);
    }
}
