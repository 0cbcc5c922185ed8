/* SPDX-License-Identifier: Apache-2.0
 *
 * The state machine of the serving process, driven by the client, the device, signals and timers. It connects all other
 * modules of the mount.
 *
 *   connect ---ready---> root ---found---> mount ---INIT---> serving
 *      |                   |                 |                  | signal: detach
 *      +------ failed -----+-----------------+                  | kernel unmounts
 *                          |                                    v
 *                          +-------------> closing <------- draining (publish what is left)
 */
#include "fs/mount/life/life.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/logging.h"
#include "fs/client/roster_file.h"
#include "fs/mount/base/handover.h"
#include "fs/mount/base/mount.h"
#include "fs/mount/changes/changes.h"
#include "fs/mount/changes/copy_switch.h"
#include "fs/mount/control/own.h"
#include "fs/mount/inject/inject.h"
#include "fs/mount/kernel/device.h"
#include "fs/mount/kernel/inval.h"
#include "fs/mount/kernel/inval_trial.h"
#include "fs/mount/kernel/order.h"
#include "fs/mount/kernel/turn_away.h"
#include "fs/mount/life/adopt.h"
#include "fs/mount/life/fixed_root.h"
#include "fs/mount/life/former_session.h"
#include "fs/mount/life/modules.h"
#include "fs/mount/life/outage_report.h"
#include "fs/mount/life/reload.h"
#include "fs/mount/life/start_wait.h"
#include "fs/mount/life/supervisor.h"
#include "fs/mount/locks/former_boot.h"
#include "fs/mount/locks/lease.h"
#include "fs/mount/locks/lifetime.h"
#include "fs/mount/locks/lock.h"
#include "fs/mount/locks/owner.h"
#include "fs/mount/mirror/mirroring.h"
#include "fs/mount/mirror_copy/answers.h"
#include "fs/mount/nodes/inode.h"
#include "fs/mount/nodes/losses.h"
#include "fs/mount/nodes/name_cache.h"
#include "fs/mount/ops/dispatch.h"
#include "fs/mount/ops/ops.h"
#include "fs/mount/publish/publish.h"

/* After a signal, the unmount is forced if it has not succeeded within this time. */
#define DETACH_MS 3000u
/* After a signal, changes are published for this long at most. systemd kills the unit after 30 s, and the process must
 * have logged the dropped changes by then. */
#define STOP_MS 20000u
/* After a forced unmount the process waits this long for the kernel, and then exits anyway. */
#define CUT_MS            1000u
#define DRAIN_TICK_MS     20u
#define RELOAD_TICK_MS    100u
#define ROOT_TICK_MS      1000u
#define TURN_AWAY_TICK_MS 20u

enum phase {
    LIFE_CONNECT,   /* the client has reached no replica yet; a signal ends the start */
    LIFE_ROOT,      /* the directory that will be the root is being looked up */
    LIFE_MOUNT,     /* the root is known; the kernel has not finished INIT */
    LIFE_SERVING,   /* programs use the mount, with or without a replica */
    LIFE_DETACHING, /* a signal has asked for the unmount; open files are still served */
    LIFE_DRAINING,  /* the kernel is gone; the last changes are being published */
    LIFE_CLOSING,   /* the client is being closed, and nothing more is sent */
};

struct life {
    struct mount mount;
    struct mount_options *options;
    uv_loop_t loop;
    enum phase phase;
    struct life_start given;   /* `started` is set to NULL after it has been called */
    const struct tls_psk *key; /* given.key, or that of the previous process */
    struct start_wait start_wait;
    struct roster_file roster_file;
    struct reload reload;
    struct outage_report outage_report;
    int exit_code;
    uint64_t inherited_losses;
    struct former_session former_session;
    uint64_t restores;       /* number of ensemble restores that the mount has handled */
    bool seeks_former_root;  /* the subtree's path is gone, so the takeover asks for the ino */
    bool is_adopting;        /* adopt_nodes is running */
    uv_timer_t timer;        /* shared by three phases: start, reload and shutdown */
    uint64_t drain_until_ms; /* UINT64_MAX until an unmount or a signal */
    uv_timer_t root_timer;   /* on_turn_away before the mount is served, and then look_for_root */
    bool looks_for_root;     /* a lookup of the root is in flight */
    uv_signal_t signals[3];
    struct buffer error;
};

/* ---- end ---- */

static void on_client_closed(void *arg)
{
    struct life *life = arg;
    struct mount *mount = &life->mount;
    mount->client = NULL;
    modules_end(mount);
    inject_close(mount);
    inval_close(mount->inval);
    mount->inval = NULL;
    device_close(mount->device);
    mirroring_close(mount);
    modules_free(mount);
}

static void begin_close(struct life *life)
{
    if (life->phase != LIFE_CLOSING) {
        life->phase = LIFE_CLOSING;
        mirroring_stop(&life->mount);
        inject_interrupt(&life->mount);
        client_close(life->mount.client, on_client_closed, life);
        stream_end_all(&life->mount);
        relay_end_all(&life->mount);
    }
}

/* Publishes the remaining changes. Starts closing the mount once all changes are published or the deadline has
 * passed, and the jobs that are being stopped have ended. */
static void on_drain(uv_timer_t *timer)
{
    struct life *life = timer->data;
    uint64_t now_ms = uv_now(&life->loop);
    bool is_drained = !publish_all(&life->mount) || now_ms >= life->drain_until_ms;
    if (former_session_stop(&life->former_session) && is_drained &&
        !claims_await_jobs(&life->mount)) {
        CHECK(uv_timer_stop(timer) == 0);
        begin_close(life);
    }
}

static void limit_drain(struct life *life, uint64_t ms)
{
    life->drain_until_ms = MIN(life->drain_until_ms, uv_now(&life->loop) + ms);
}

static void on_ended(void *arg)
{
    struct life *life = arg;
    if (life->phase == LIFE_CLOSING) {
        return; /* The start has failed, and the kernel is releasing the mount. */
    }
    log_info("life", "unmounted", "mountpoint=%s", life->options->mountpoint);
    life->phase = LIFE_DRAINING;
    lifetime_allow_unmount(&life->mount);
    (void)claims_stop_jobs(&life->mount);
    owner_release_strict(&life->mount);
    limit_drain(life, life->options->timeo_ms);
    CHECK(uv_timer_start(&life->timer, on_drain, 0, DRAIN_TICK_MS) == 0);
}

/* ---- restart ---- */

static void on_reload_tick(uv_timer_t *timer)
{
    struct life *life = timer->data;
    if (!reload_tick(&life->reload, &life->mount)) {
        log_warn("life", "no_holder", "%s", "action=\"mount again to load the new program\"");
        CHECK(uv_timer_stop(timer) == 0);
    }
}

/* Schedules a restart after a short delay. If the supervisor has just been killed, the delay lets this process
 * notice the loss before it exits. */
static void reload(struct life *life)
{
    reload_hurry(&life->reload);
    if (life->phase == LIFE_CONNECT && supervisor_device() >= 0 &&
        mount_status(&life->mount).is_key_refused) {
        supervisor_restart(); /* The next process reads the key file again. */
    }
    if (life->phase == LIFE_SERVING && !uv_is_active((uv_handle_t *)&life->timer)) {
        CHECK(uv_timer_start(&life->timer, on_reload_tick, RELOAD_TICK_MS, RELOAD_TICK_MS) == 0);
    }
}

/* True if the mount should look for another directory at its path. A key that is confined to a directory grants access
 * to a path, so such a mount also leaves a root that was moved away. A mirror follows its path by itself. */
static bool has_lost_root(struct mount *mount)
{
    const struct inode *root = inode_find(mount, mount->root_ino);
    bool is_confined = strcmp(mount_status(mount).root, "/") != 0;
    return mount->copy == NULL && (root->gone || (is_confined && !root->promised));
}

static void on_root_seen(void *arg, enum err err, const Wire__Answer *answer)
{
    struct life *life = arg;
    struct mount *mount = &life->mount;
    life->looks_for_root = false;
    if (err != ERR_OK || answer->attr == NULL || inode_face(answer->attr) != FACE_DIR) {
        return;
    }
    if (answer->attr->ino != mount->root_ino && has_lost_root(mount)) {
        log_info("life", "new_root", "path=%s", life->options->subtree);
        changes_new_root(mount, answer->attr, answer->grant);
        changes_reclaim(mount);
    } else {
        (void)inode_take(mount, answer->attr, answer->grant, false /* make */);
    }
}

/* Runs periodically, so that a mount follows a directory that is removed and made again. */
static void look_for_root(uv_timer_t *timer)
{
    struct life *life = timer->data;
    struct mount *mount = &life->mount;
    const char *path = life->options->subtree;
    if (life->phase == LIFE_SERVING && !life->looks_for_root && has_lost_root(mount)) {
        life->looks_for_root = mount_ask(mount, REQUEST_LOOKUP(AT_PATH(path, strlen(path))),
                                         on_root_seen, life) == ERR_OK;
    }
}

/* ---- start ---- */

/* Reports the result of the start, once. An empty text means success; any other text says why there is no mount. */
static void report_start(struct life *life, const char *text)
{
    if (life->given.started != NULL) {
        life->given.started(text);
        life->given.started = NULL;
    }
}

/* Reports life->error. */
static void fail_start(void *arg)
{
    struct life *life = arg;
    report_start(life,
                 life->error.len > 0 ? (const char *)life->error.data : "cannot start the mount");
    life->exit_code = 1;
    if (life->mount.client != NULL) {
        CHECK(uv_timer_stop(&life->root_timer) == 0);
        begin_close(life);
    }
}

/* INIT is done: the mount is ready for programs. */
static void on_serving(void *arg)
{
    struct life *life = arg;
    name_cache_begin(&life->mount);
    if (life->phase != LIFE_MOUNT) {
        return; /* A signal or an error came first. */
    }
    life->phase = LIFE_SERVING;
    CHECK(uv_timer_stop(&life->timer) == 0);
    log_info("life", "mounted", "mountpoint=%s servers=%s", life->options->mountpoint,
             life->options->servers);
    supervisor_serving(device_descriptor(life->mount.device),
                       device_can_resend(life->mount.device));
    report_start(life, "");
    outage_report_start(&life->outage_report, &life->mount);
    former_session_end(&life->former_session, &life->mount);
    if (!mount_is_whole_tree(&life->mount)) {
        CHECK(uv_timer_start(&life->root_timer, look_for_root, ROOT_TICK_MS, ROOT_TICK_MS) == 0);
    }
}

static void on_invalidated(void *arg)
{
    name_cache_progress(arg);
    order_progress(arg);
    inject_progress(arg);
}

static enum err mount_now(struct life *life)
{
    struct mount *mount = &life->mount;
    life->phase = LIFE_MOUNT;
    const struct device_users users = {.operations = &dispatch_table,
                                       .birth_ns = dispatch_birth_ns,
                                       .serving = on_serving,
                                       .failed = fail_start,
                                       .ended = on_ended,
                                       .arg = life,
                                       .descriptor = supervisor_device()};
    TRY(device_open(mount, &users, &life->error));
    inject_begin(mount, device_number(mount->device), supervisor_device() >= 0 /* is_takeover */);
    mount->inval = inval_new(&life->loop, device_session(mount->device), on_invalidated, mount);
    return ERR_OK;
}

static enum err mount_and_serve(struct life *life)
{
    enum err err = mount_now(life);
    return err == ERR_OK ? device_serve(life->mount.device) : err;
}

/* Renews the promises, the lease and the lock requests, if the session is attached. */
static void follow_session(struct life *life)
{
    struct mount *mount = &life->mount;
    struct client_status status = mount_status(mount);
    if (!status.is_attached) {
        return;
    }
    if (status.restores != life->restores) {
        life->restores = status.restores;
        publish_restored(mount);
        changes_restored(mount);
    }
    reload_hurry(&life->reload);
    if (!mirroring_attached(mount)) {
        changes_attached(mount);
    }
    lease_attached(mount);
    lock_query_tickets(mount, false /* only_due */);
}

/* Continues the takeover after the replica has reported the state of the inherited nodes. */
static void on_adopted(void *arg, enum err err)
{
    struct life *life = arg;
    struct mount *mount = &life->mount;
    if (life->phase != LIFE_ROOT) {
        return;
    }
    life->is_adopting = false;
    if (err == ERR_CLOSED) {
        supervisor_restart(); /* The replica is gone. Start over, and keep the FUSE connection. */
    }
    if (err == ERR_OK) {
        err = mount_now(life);
    }
    if (err == ERR_OK) {
        adopt_files(mount, !former_session_was_left(&life->former_session, mount));
        err = device_serve(mount->device);
    }
    if (err != ERR_OK) {
        if (life->error.len == 0) {
            buffer_printf(&life->error, "cannot take over the mount: %s", err_text(err));
        }
        fail_start(life);
    } else if (mount->events_missing) {
        follow_session(life); /* The session may have been attached during the takeover. */
    } else {
        inject_resume(mount);
    }
}

static void on_root(void *arg, enum err err, const Wire__Answer *answer);

static void ask_for_root(struct life *life, Wire__Request *request)
{
    const struct call_options options = {.done = on_root, .arg = life};
    enum err err = ERR_OK;
    if (client_call(life->mount.client, request, &options, &err) == NULL) {
        fail_start(life);
    }
}

static void on_root(void *arg, enum err err, const Wire__Answer *answer)
{
    struct life *life = arg;
    struct mount *mount = &life->mount;
    if (life->phase != LIFE_ROOT) {
        return;
    }
    if (err == ERR_OK && (answer->attr == NULL || inode_face(answer->attr) != FACE_DIR)) {
        err = ERR_NOT_DIR;
    }
    if (!mount_status(mount).is_attached && !mount->is_offline &&
        (err != ERR_OK || (supervisor_device() >= 0 && !client_may_reclaim(mount->client)))) {
        /* The replica's state may be out of date. Ask again after the attach. */
        life->phase = LIFE_CONNECT;
        return;
    }
    /* A mount follows its directory if that is renamed. So a takeover can find nothing at the path. */
    uint64_t former_ino = life->seeks_former_root ? 0 : mount->handover->head->root_ino;
    if ((err == ERR_NO_NODE || err == ERR_NOT_DIR) && former_ino != 0) {
        life->seeks_former_root = true;
        ask_for_root(life, REQUEST_LOOKUP(AT_INO(former_ino)));
        return;
    }
    if (err != ERR_OK) {
        buffer_printf(&life->error, "cannot mount '%s' of the tree: %s", life->options->subtree,
                      err_text(err));
        fail_start(life);
        return;
    }
    mount->root_ino = answer->attr->ino;
    mount->handover->head->root_ino = mount->root_ino;
    /* Unlike snprintf, this never leaves the path of an earlier process empty for a moment. */
    memcpy(mount->handover->access->root, life->options->subtree,
           strnlen(life->options->subtree, SHORT_PATH_BYTES_MAX));
    struct inode *root = inode_take(mount, answer->attr, answer->grant, true /* make */);
    if (root == NULL) {
        fail_start(life);
        return;
    }
    inode_add_lookup(root, inode_nodeid(mount, root->ino, FACE_DIR));
    ops_refresh_statfs(mount);
    CHECK(uv_timer_stop(&life->root_timer) == 0);
    life->is_adopting = supervisor_device() >= 0;
    if ((life->is_adopting ? adopt_nodes(mount, on_adopted, life) : mount_and_serve(life)) !=
        ERR_OK) {
        fail_start(life);
    }
}

/* Applies the key's limits: a key for one directory mounts that directory, and a read-only key mounts read-only. */
static void apply_key_limits(struct life *life)
{
    struct mount_options *options = life->options;
    struct client_status status = mount_status(&life->mount);
    mirroring_saved_limits(&life->mount, &status);
    options->read_only = options->read_only || status.read_only;
    life->mount.names_callers = status.no_root;
    if (!mount_is_whole_tree(&life->mount)) {
        return;
    }
    mount_options_enter(options, mount_default_root(&life->mount, status.root));
}

static void find_root(struct life *life)
{
    apply_key_limits(life);
    const char *path = life->options->subtree;
    life->phase = LIFE_ROOT;
    life->seeks_former_root = false;
    if (!mirror_answer_root(&life->mount, on_root, life)) {
        ask_for_root(life, REQUEST_LOOKUP(AT_PATH(path, strlen(path))));
    }
}

static void on_may_mount(void *arg)
{
    struct life *life = arg;
    if (life->phase == LIFE_CONNECT &&
        (life->mount.copy != NULL || mount_status(&life->mount).state == CLIENT_READY)) {
        find_root(life);
    }
}

/* Continues the start when a replica has answered. A mirror first tries to catch up. */
static void on_connected(struct life *life)
{
    struct mount *mount = &life->mount;
    const struct client_status status = mount_status(mount);
    if (life->options->mirror != NULL && supervisor_device() < 0 &&
        (!status.trusted || status.no_root)) {
        buffer_printf(&life->error, "%s", MIRRORING_NEEDS_TRUST);
        fail_start(life);
        return;
    }
    mount->events_missing = !status.is_attached;
    (void)mirroring_attached(mount);
    if (!mirroring_delays_mount(mount)) {
        find_root(life);
    }
}

static void keep_roster(void *arg, const char *roster, const char *warning)
{
    struct life *life = arg;
    struct handover_access *access = life->mount.handover->access;
    (void)warning; /* The client has logged it. */
    (void)snprintf(access->roster, sizeof access->roster, "%s", roster);
    roster_file_keep(&life->roster_file, &life->loop, life->options->servers, roster);
}

/* Saves a key that a replica has accepted for the next process, or starts over with the previous one (fixed_root.h). */
static void keep_key(struct life *life, const struct client_status *status)
{
    struct handover_access *access = life->mount.handover->access;
    if (status->key == NULL) {
        return;
    }
    if (fixed_root_check_key(life->options, access->root, status->root)) {
        access->key = *status->key;
    } else if (life->phase == LIFE_CONNECT && life->key != &access->key) {
        access->skips_key_file = true;
        supervisor_restart();
    }
}

static void on_state(void *arg, enum client_state state)
{
    struct life *life = arg;
    struct mount *mount = &life->mount;
    if (state != CLIENT_READY) {
        changes_detached(mount);
        mirroring_detached(mount);
        relay_end_all(mount);
        if (state == CLIENT_LOST) {
            log_warn("life", "session_lost", "%s", "");
            lease_session_lost(mount);
        }
        return;
    }
    struct client_status status = mount_status(mount);
    keep_key(life, &status);
    mount->handover->head->session = status.session;
    former_boot_attached(mount);
    if (life->phase <= LIFE_ROOT && status.is_attached &&
        mount->handover->head->zxid_seen > status.replica_zxid) {
        /* The kernel's state cannot be taken over, so let the supervisor mount again. */
        mount->handover->head->zxid_seen = 0;
        buffer_printf(&life->error, "%s", "the ensemble was restored from an older copy");
        fail_start(life);
    } else if (life->phase == LIFE_CONNECT) {
        on_connected(life);
    } else if (life->phase < LIFE_CLOSING && !life->is_adopting) {
        follow_session(life);
    }
}

static void on_outdated(void *arg)
{
    struct life *life = arg;
    if (life->phase == LIFE_SERVING && life->mount.copy == NULL) {
        changes_reclaim(&life->mount);
    }
}

static void on_unreported(void *arg, uint64_t zxid)
{
    struct life *life = arg;
    if (life->phase != LIFE_SERVING || life->mount.is_offline) {
        return;
    }
    changes_note_unreported(&life->mount, zxid);
    if (!mirroring_will_reclaim(&life->mount)) {
        changes_reclaim(&life->mount);
        copy_switch_resync(&life->mount);
    }
}

static void on_event(void *arg, const Wire__Event *event)
{
    struct life *life = arg;
    if (event->kind == WIRE__EVENT_KIND__EVENT_LOCK_GRANTED) {
        lock_granted(&life->mount, event);
        return;
    }
    mirroring_event(&life->mount, event);
}

static bool on_message(void *arg, Wire__ToClient *message)
{
    struct life *life = arg;
    return mirroring_holds(&life->mount, message);
}

static void on_start_deadline(uv_timer_t *timer)
{
    struct life *life = timer->data;
    uint64_t next_ms = 0;
    if (life->phase == LIFE_CLOSING) {
        return;
    }
    switch (start_wait_judge(&life->start_wait, &life->mount, &life->error, &next_ms)) {
    case START_FAILS:
        fail_start(life);
        return;
    case START_IS_DELAYED:
        life->given.delayed((const char *)life->error.data);
        buffer_clear(&life->error);
        break;
    case START_GOES_ON:
        break;
    }
    if (next_ms != 0) {
        CHECK(uv_timer_start(timer, on_start_deadline, next_ms, 0) == 0);
    }
}

static void on_turn_away(uv_timer_t *timer)
{
    struct life *life = timer->data;
    mount_look_for_shutdown(&life->mount);
    if (!mount_waits(&life->mount) && !turn_away(supervisor_device(), life->mount.handover)) {
        log_info("life", "unmounted", "mountpoint=%s", life->options->mountpoint);
        CHECK(uv_timer_stop(timer) == 0);
        CHECK(uv_timer_stop(&life->timer) == 0);
        begin_close(life);
    }
}

/* ---- signals ---- */

static void on_cut_deadline(uv_timer_t *timer)
{
    struct life *life = timer->data;
    device_stop(life->mount.device);
}

/* Forces the unmount, because programs still use the mount. */
static void on_detach_deadline(uv_timer_t *timer)
{
    struct life *life = timer->data;
    device_detach(life->mount.device, true /* force */);
    CHECK(uv_timer_start(timer, on_cut_deadline, CUT_MS, 0) == 0);
}

/* Open files are published only after the unmount, so that a writer who ends in time still publishes a whole file. */
static void begin_detach(struct life *life)
{
    life->phase = LIFE_DETACHING;
    lifetime_allow_unmount(&life->mount);
    limit_drain(life, STOP_MS);
    device_detach(life->mount.device, false /* force */);
    CHECK(uv_timer_start(&life->timer, on_detach_deadline, DETACH_MS, 0) == 0);
}

/* In a shutdown, the tree stays mounted until the jobs have ended, so that they can save their state. */
static void on_jobs_tick(uv_timer_t *timer)
{
    struct life *life = timer->data;
    if (!claims_await_jobs(&life->mount)) {
        begin_detach(life);
    }
}

static void on_signal(uv_signal_t *signal, int number)
{
    struct life *life = signal->data;
    log_info("life", "signal", "number=%d", number);
    if (number == SIGHUP) {
        reload(life);
        return;
    }
    if (life->phase == LIFE_CONNECT || life->phase == LIFE_ROOT) {
        buffer_printf(&life->error, "%s", "interrupted");
        fail_start(life);
        /* systemd stops a unit with SIGTERM, and takes any other status for a failure. A waiting mount(8) still fails. */
        life->exit_code = number == SIGTERM ? 0 : 1;
    } else if (life->phase > LIFE_SERVING) {
        limit_drain(life, STOP_MS);
    } else if (claims_stop_jobs(&life->mount)) {
        CHECK(uv_timer_start(&life->timer, on_jobs_tick, 0, DRAIN_TICK_MS) == 0);
    } else {
        begin_detach(life);
    }
}

static void start_signals(struct life *life)
{
    static const int numbers[] = {SIGTERM, SIGINT, SIGHUP};
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        CHECK(uv_signal_init(&life->loop, &life->signals[i]) == 0);
        life->signals[i].data = life;
        CHECK(uv_signal_start(&life->signals[i], on_signal, numbers[i]) == 0);
    }
    (void)signal(SIGPIPE, SIG_IGN);
}

/* ---- run ---- */

/* Only for 0.12.0: its `quorumctl lock` can choose a session that outlasts the mount's, and does not notice a reload. If the mount's
 * session grew, a killed job's writes could arrive after its lock has moved on. */
static void keep_session_timeout(struct mount_options *options, struct handover_access *access)
{
    if (access->session_timeout_ms == 0) {
        access->session_timeout_ms = options->session_timeout_ms;
    }
    mount_options_default_session(options, access->session_timeout_ms);
}

/* Takes what the previous process has left. */
static enum err inherit(struct life *life)
{
    struct handover *handover = life->mount.handover = handover_open(supervisor_memory());
    if (handover == NULL) {
        buffer_printf(&life->error, "cannot map the memory of the mount: %s", strerror(errno));
        return ERR_MEMORY;
    }
    const struct handover_head old = *handover->head;
    life->former_session.id = old.session;
    if (supervisor_device() < 0) {
        life->inherited_losses = losses_inherit(&life->mount);
        handover_clear(handover);
        handover->head->remounted = old.remounted;
        handover->head->zxid_seen = old.zxid_seen;
        handover->head->mirror_zxid = old.mirror_zxid;
        handover->head->lost_close_ns = old.lost_close_ns;
    }
    if (old.remounted != REMOUNTED_NOT) {
        life->options->read_only = old.remounted == REMOUNTED_READ_ONLY;
    }
    struct handover_access *access = handover->access;
    if (access->key.name[0] == '\0') {
        access->key = *life->given.key;
    }
    bool uses_file = life->given.key->name[0] != '\0' && !access->skips_key_file;
    life->key = uses_file ? life->given.key : &access->key;
    access->skips_key_file = false;
    if (life->options->key_file != NULL && life->key->name[0] == '\0') {
        buffer_printf(&life->error, "cannot read the key file '%s'", life->options->key_file);
        return ERR_CONFIG;
    }
    keep_session_timeout(life->options, access);
    return ERR_OK;
}

static enum err start(struct life *life)
{
    struct mount *mount = &life->mount;
    CHECK(uv_loop_init(&life->loop) == 0);
    mount->options = life->options;
    mount->loop = &life->loop;
    mount->invalidates_thoroughly = inval_trial_is_thorough();
    TRY(inherit(life));
    struct handover_access *access = mount->handover->access;
    roster_file_choose_shared(&life->roster_file, life->options->servers, life->options->key_file);
    if (access->roster[0] == '\0') {
        roster_file_read(&life->roster_file, life->options->servers, access->roster);
    }
    struct client_options options = {.servers = life->options->servers,
                                     .program = "quorumfs",
                                     .host = life->options->name,
                                     .mount_options = life->options->shown,
                                     .key = life->options->key_file != NULL ? life->key : NULL,
                                     .key_file = life->options->key_file,
                                     .kept_addresses = access->addresses,
                                     .members = {.is_wanted = true,
                                                 .roster = access->roster,
                                                 .learned = keep_roster,
                                                 .arg = life},
                                     .session = true,
                                     .promises = true,
                                     .may_lapse = life->options->hard,
                                     .zxid_seen = mount->handover->head->zxid_seen,
                                     .timeout_ms = life->options->session_timeout_ms,
                                     .event = on_event,
                                     .outdated = on_outdated,
                                     .unreported = on_unreported,
                                     .state = on_state,
                                     .holds = life->options->mirror != NULL ? on_message : NULL,
                                     .arg = life};
    TRY(modules_new(mount));
    publish_count_losses(mount, life->inherited_losses);
    mount->locks->claims.table = supervisor_jobs();
    if (life->given.inject_fd >= 0) {
        inject_open(mount, life->given.inject_fd);
    }
    const struct mirroring_start mirror = {.key = options.key != NULL ? options.key->name : "",
                                           .takes_over = supervisor_device() >= 0,
                                           .may_mount = on_may_mount,
                                           .arg = life};
    TRY(mirroring_open(mount, &mirror, &life->error));
    TRY(client_new(&life->loop, &options, &mount->client, &life->error));
    start_signals(life);
    CHECK(uv_timer_init(&life->loop, &life->timer) == 0);
    life->timer.data = life;
    CHECK(uv_timer_init(&life->loop, &life->root_timer) == 0);
    life->root_timer.data = life;
    life->start_wait.begun_ms = uv_now(&life->loop);
    CHECK(uv_timer_start(&life->timer, on_start_deadline, START_DEADLINE_MS, 0) == 0);
    if (supervisor_device() >= 0) {
        CHECK(uv_timer_start(&life->root_timer, on_turn_away, life->options->timeo_ms,
                             TURN_AWAY_TICK_MS) == 0);
    }
    return ERR_OK;
}

int life_run(struct mount_options *options, const struct life_start *given)
{
    static struct life life;
    life.options = options;
    life.given = *given;
    life.drain_until_ms = UINT64_MAX;
    if (start(&life) == ERR_OK) {
        (void)uv_run(&life.loop, UV_RUN_DEFAULT);
        CHECK(uv_loop_close(&life.loop) == 0);
    } else {
        fail_start(&life);
    }
    roster_file_done(&life.roster_file);
    buffer_done(&life.error);
    return life.exit_code;
}
