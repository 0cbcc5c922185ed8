/* SPDX-License-Identifier: Apache-2.0
 *
 * The real tree, with a model of the leader around it: sessions time out, and hosts hear of changes.
 */
#include "common/base/version.h"
#include "server/tree/rollout/rollout.h"
#include "tests/lib/kv_memory.h"
#include "tests/lib/messages.h"
/* This header comes last, because its <fcntl.h> defines LOCK_READ. */
#include "tests/fleet/world.h"

static struct {
    struct omap *rows;
    struct tree *tree;
    struct tree_result result;
    struct buffer packed;
    struct link administrator;
} ensemble;

uint64_t ensemble_zxid(void)
{
    return tree_applied_index(ensemble.tree);
}

const char *ensemble_path(size_t path)
{
    static const char *const paths[PATHS_MAX] = {TOP "/web", TOP "/lb", TOP "/db"};

    return paths[path];
}

const struct files *ensemble_files(uint64_t zxid)
{
    const struct files *files = &world.states[world.state_count - 1];

    while (zxid != 0 && files->zxid > zxid) {
        files--;
    }
    return files;
}

static struct node_name name_of_text(const char *text)
{
    return (struct node_name){.len = strlen(text), .bytes = (const uint8_t *)text};
}

uint64_t ensemble_pinned_zxid(const struct host *host)
{
    return tree_rollout_allowed_zxid(ensemble.tree, name_of_text(ensemble_path(host->path)),
                                     name_of_text(host->name));
}

static void notify(unsigned paths, bool also_pinned)
{
    for (struct host *host = world.hosts; host < world.hosts + world.host_count; host++) {
        if ((paths & 1u << host->path) != 0 && (also_pinned || ensemble_pinned_zxid(host) == 0)) {
            host->news_zxid = ensemble_zxid();
        }
    }
}

static enum err apply_command(const Wire__Command *command)
{
    buffer_clear(&ensemble.packed);
    CHECK(wire_pack(&command->base, &ensemble.packed) == ERR_OK);
    const struct tree_entry entry = {.index = ensemble_zxid() + 1,
                                     .term = 1,
                                     .time_ns = (int64_t)world.now_ms * 1000000,
                                     .command = true,
                                     .data = ensemble.packed.data,
                                     .len = ensemble.packed.len};
    CHECK(tree_apply(ensemble.tree, &entry, &ensemble.result));
    if (ensemble.result.pin_path.len != 0) {
        notify(ALL_PATHS, /* also_pinned */ ensemble.result.pin_change == PIN_CHANGED);
    }
    return ensemble.result.err;
}

static void apply_as_leader(Wire__Op *op)
{
    CHECK(apply_command(WIRE(Command, command, .op = op)) == ERR_OK);
}

/* ---- sessions ---- */

static void open_session(struct link *link)
{
    const uint64_t secret[2] = {ensemble_zxid()};

    apply_as_leader(
        OP(SESSION_OPEN, session_open,
           WIRE(SessionOpenOp, session_open_op, .password = wire_bytes(secret, sizeof secret),
                .nonce = wire_bytes(secret, sizeof secret))));
    link->session = ensemble.result.session;
    link->epoch = ensemble.result.epoch;
    link->sequence = 0;
}

static void end_session(struct link *link, bool by_client)
{
    trace("session %" PRIu64 " %s", link->session, by_client ? "is closed" : "expires");
    apply_as_leader(OP(SESSION_CLOSE, session_close,
                       WIRE(SessionCloseOp, session_close_op, .session = link->session,
                            .epoch = link->epoch, .by_client = by_client)));
    link->session = 0;
}

bool link_is_up(const struct link *link)
{
    return world.now_ms >= MAX(link->back_ms, world.majority_ms);
}

void link_cut(struct link *link, uint64_t until_ms)
{
    if (world.now_ms - TICK_MS > link->back_ms) {
        link->cut_ms = world.now_ms;
    }
    link->back_ms = MAX(link->back_ms, until_ms);
}

void link_close(struct link *link)
{
    if (link->session != 0 && link_is_up(link)) {
        end_session(link, /* by_client */ true);
    }
    link_cut(link, NEVER_MS);
}

uint64_t link_tick(struct link *link)
{
    /* A new leader gives each session its whole timeout. */
    uint64_t expiry_ms = MAX(link->cut_ms, world.majority_ms) + link->timeout_ms;

    if (link_is_up(link)) {
        return NEVER_MS;
    }
    if (link->session != 0 && world.now_ms >= expiry_ms) {
        end_session(link, /* by_client */ false);
    }
    return MIN(MAX(link->back_ms, world.majority_ms), link->session != 0 ? expiry_ms : NEVER_MS);
}

/* ---- requests ---- */

enum err ensemble_apply(struct link *link, Wire__Op *op)
{
    if (link == NULL) {
        link = &ensemble.administrator;
    }
    if (link->session == 0) {
        open_session(link);
    }
    link->sequence++;
    return apply_command(WIRE(Command, command, .session = link->session, .epoch = link->epoch,
                              .sequence = link->sequence,
                              .identity = WIRE(Identity, identity, .trusted = true), .op = op));
}

static enum err write_files(struct link *link, unsigned paths, Wire__CheckOp *condition)
{
    Wire__Address addresses[PATHS_MAX];
    Wire__WriteOp writes[PATHS_MAX];
    Wire__Part parts[PATHS_MAX];
    Wire__Part *list[PATHS_MAX + 1] = {PART(CHECK, check, condition)};
    size_t count = condition != NULL;

    for (size_t i = 0; i < PATHS_MAX; i++) {
        addresses[i] = *AT(ensemble_path(i));
        writes[i] = *WRITE_OP(.at = &addresses[i], .append = wire_text("+"));
        parts[i] = *PART(WRITE, write, &writes[i]);
        if ((paths & 1u << i) != 0) {
            list[count++] = &parts[i];
        }
    }
    return ensemble_apply(
        link, OP(MULTI, multi, WIRE(MultiOp, multi_op, .n_parts = count, .parts = list)));
}

enum err ensemble_write(struct link *link, struct files files, Wire__CheckOp *condition,
                        uint64_t *out_zxid)
{
    struct files next = *ensemble_files(0);
    unsigned paths = 0;

    for (size_t i = 0; i < PATHS_MAX; i++) {
        paths |= (unsigned)(files.versions[i] != NULL && files.versions[i] != next.versions[i])
                 << i;
    }
    enum err err = paths != 0 ? write_files(link, paths, condition) : ERR_OK;
    if (paths == 0 || err != ERR_OK) {
        return err;
    }
    *out_zxid = next.zxid = ensemble_zxid();
    next.is_by_deploy = files.is_by_deploy;
    for (size_t i = 0; i < PATHS_MAX; i++) {
        if ((paths & 1u << i) != 0) {
            trace("%s gets v%td as zxid %" PRIu64, ensemble_path(i),
                  files.versions[i] - world.versions, next.zxid);
            next.versions[i] = files.versions[i];
            next.written_zxids[i] = next.zxid;
        }
    }
    CHECK(world.state_count < STATES_MAX);
    world.states[world.state_count++] = next;
    notify(paths, /* also_pinned */ false);
    return ERR_OK;
}

Wire__Answer *ensemble_read(const struct link *link, const Wire__RolloutRead *read)
{
    const struct tree_rollout_reader reader = {.who.trusted = true, .session = link->session};
    struct tree_rollout_page *page = NULL;
    Wire__Answer *answer = NULL;

    CHECK(tree_rollout_read(ensemble.tree, read, &reader, &page) == ERR_OK);
    answer = ctl_copy(WIRE(Answer, answer, .n_rollouts = page->rollout_count,
                           .rollouts = page->rollouts, .n_reports = page->report_count,
                           .reports = page->reports, .allowed_zxid = page->allowed_zxid,
                           .fallback_zxid = page->fallback_zxid, .next_cookie = page->next_cookie));
    tree_rollout_page_free(page);
    return answer;
}

static void create(const char *path, Wire__Kind kind)
{
    CHECK(ensemble_apply(
              NULL, OP(CREATE, create, CREATE_OP(.at = AT(path), .kind = kind, .mode = 0755))) ==
          ERR_OK);
}

void ensemble_open(void)
{
    ensemble.administrator = (struct link){.session = 0};
    ensemble.rows = omap_new();
    const struct kv kv = kv_memory(ensemble.rows);
    ensemble.tree = tree_new(&kv);
    CHECK(ensemble.tree != NULL);
    apply_as_leader(OP(FEATURE_LEVEL, feature_level,
                       WIRE(FeatureLevelOp, feature_level_op, .level = FEATURE_LEVEL_MAX)));
    create(TOP, WIRE__KIND__KIND_DIR);
    CHECK(ensemble_apply(NULL, OP(HISTORY, history,
                                  WIRE(HistoryOp, history_op, .at = AT(TOP),
                                       .action = WIRE__HISTORY_ACTION__HISTORY_KEEP,
                                       .keep_ms = SECONDS(86400)))) == ERR_OK);
    for (size_t i = 0; i < PATHS_MAX; i++) {
        create(ensemble_path(i), WIRE__KIND__KIND_FILE);
        world.states[0].versions[i] = version_new((struct version){.is_kept = true});
        world.states[0].zxid = world.states[0].written_zxids[i] = ensemble_zxid();
    }
    world.state_count = 1;
}

void ensemble_close(void)
{
    tree_free(ensemble.tree);
    omap_free(ensemble.rows);
    buffer_done(&ensemble.packed);
}
