/* SPDX-License-Identifier: Apache-2.0
 *
 * Evaluates the ensemble's health. Collects the figures and risks of each member, then writes the texts for users.
 * Changes nothing.
 */
#include "server/ensemble/health.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "common/base/text.h"
#include "common/base/version.h"
#include "server/ensemble/agreed_time.h"
#include "server/ensemble/lag.h"
#include "server/ensemble/members.h"
#include "server/ensemble/rebuild.h"
#include "server/ensemble/reports.h"
#include "server/ensemble/scrubs.h"
#include "server/ensemble/space.h"
#include "server/ensemble/upkeep.h"

/* A disk is reported as a risk if less than 1/DISK_PART of it is free. That threshold is clamped to the range from
 * DISK_BYTES_MIN to DISK_BYTES_MAX. */
#define DISK_PART      10u
#define DISK_BYTES_MIN (UINT64_C(32) * MIB)
#define DISK_BYTES_MAX (UINT64_C(1024) * MIB)

#define DAY_S      86400
#define USUAL_PORT ":2888"

/* Appends to a string, as far as there is room. */
__attribute__((format(printf, 3, 4))) static void append(char *text, size_t bytes,
                                                         const char *format, ...)
{
    size_t len = strlen(text);
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text + len, bytes - len, format, arguments);
    va_end(arguments);
}

#define SAY(text, ...) append(text, HEALTH_TEXT_BYTES, __VA_ARGS__)

/* ---- members ---- */

static int64_t now_s(const struct replica *replica)
{
    return replica->time_ns / 1000000000;
}

static const struct raft_members *known_members(const struct replica *replica)
{
    return replica->identity.formed ? members_now(replica) : &replica->options.configured;
}

static const char *trouble_of(const struct replica *replica, uint64_t id)
{
    const struct replica_env *env = &replica->env;

    return env->peer_trouble != NULL ? env->peer_trouble(env->context, id) : "";
}

/* Reports a member as unreachable if either this replica or the leader cannot reach it. One broken connection is
 * already a risk. After one more failure, that connection might be needed to form a majority. */
static void check_connection(const struct replica *replica, const struct peer *peer,
                             const struct progress *progress, struct health_member *out)
{
    struct absence absence = peer != NULL ? reports_absence(replica, peer) : progress->absence;

    if (progress->absence.is_absent &&
        (!absence.is_absent || progress->absence.since_ms < absence.since_ms)) {
        absence = progress->absence;
    }
    if (absence.is_absent) {
        uint64_t ago_ms = replica->now_ms - (uint64_t)absence.since_ms;
        out->has[RISK_UNREACHABLE] = true;
        out->unreachable_since_s = (int64_t)((uint64_t)replica->time_ns / 1000000 - ago_ms) / 1000;
    }
}

static void check_disk(const struct replica *replica, const struct peer *peer,
                       struct health_member *out)
{
    if (out->is_self) {
        struct disk_use use;
        replica->env.disk_use(replica->env.context, &use);
        out->version = version_text;
        out->disk_bytes = use.total;
        out->disk_free_bytes = use.free;
    } else if (peer != NULL && peer->version[0] != '\0') {
        out->version = peer->version;
        out->disk_bytes = peer->disk_bytes;
        out->disk_free_bytes = peer->disk_free_bytes;
    }
    uint64_t enough = out->disk_bytes / DISK_PART;
    enough = enough < DISK_BYTES_MIN ? DISK_BYTES_MIN : enough;
    enough = enough > DISK_BYTES_MAX ? DISK_BYTES_MAX : enough;
    out->has[RISK_DISK] = upkeep_is_low(replica, out->id) ||
                          space_is_nearly_used(replica, out->id) ||
                          (out->disk_bytes != 0 && out->disk_free_bytes < enough);
}

/* True if the member has come back without its data, and cannot vote until a leader has rebuilt it. A replica that is
 * empty itself does not know the incarnations of the members. */
static bool is_wiped(const struct replica *replica, uint64_t id)
{
    const struct peer *peer = peers_find(replica->peers, id);

    if (id == replica->identity.id) {
        return !replica->identity.formed;
    }
    return peer != NULL && peer->known && replica_is_connected(replica, id) &&
           (replica->identity.formed ? !members_is_member(replica, peer) : peer->empty);
}

static void check_member(const struct replica *replica, const struct raft_member *member,
                         struct health_member *out)
{
    const struct peer *peer = peers_find(replica->peers, member->id);
    struct progress progress = reports_progress(replica, member->id);

    *out = (struct health_member){.id = member->id,
                                  .address = member->address,
                                  .role = member->voter ? "voter" : "learner",
                                  .is_voter = member->voter,
                                  .is_self = member->id == replica->identity.id};
    out->has[RISK_CLONED] = reports_clone_addresses(replica, member->id) != NULL;
    check_connection(replica, peer, &progress, out);
    if (out->has[RISK_UNREACHABLE]) {
        return;
    }
    if (member->id == replica->leader) {
        out->role = "leader";
    } else if (member->voter) {
        out->role = "follower";
    }
    out->has_lag = progress.has_lag;
    out->lag_entries = progress.lag_entries;
    check_disk(replica, peer, out);
    out->has_clock =
        agreed_time_ahead(replica->agreed_time, member->id, replica->now_ms, &out->clock_ahead_ms);
    out->has[RISK_CLOCK] = out->has_clock && imaxabs(out->clock_ahead_ms) > CLOCK_TOLERANCE_MS;
    out->has[RISK_BEHIND] = progress.is_behind || member->joining;
    if (out->is_self) {
        out->certificates = reports_certificates(replica);
    } else if (peer != NULL) {
        out->certificates = peer->certificates;
    }
    out->has[RISK_CERTIFICATE] = validity_needs_attention(&out->certificates, now_s(replica));
    out->has[RISK_DAMAGED] = rebuild_is_damaged(replica, member->id);
    out->has[RISK_DIFFERS] = scrubs_differ(replica, member->id);
}

static void check_members(const struct replica *replica, struct health *health)
{
    const struct raft_members *members = known_members(replica);

    health->spare_voters = -(int)(raft_members_voters(members) / 2 + 1);
    if (members_has_left(replica)) {
        return; /* A removed replica receives no information about the members. */
    }
    health->member_count = members->count;
    for (size_t i = 0; i < members->count; i++) {
        struct health_member *member = &health->member[i];
        check_member(replica, &members->member[i], member);
        health->spare_voters += member->is_voter && !member->has[RISK_UNREACHABLE] &&
                                !member->has[RISK_BEHIND] &&
                                !(replica->identity.formed && is_wiped(replica, member->id));
    }
}

/* ---- reasons ---- */

static void say_unreachable(const struct replica *replica, const struct health_member *member,
                            char *text)
{
    const char *trouble = trouble_of(replica, member->id);
    time_t since = (time_t)member->unreachable_since_s;
    struct tm date = {.tm_year = 0};

    (void)gmtime_r(&since, &date);
    SAY(text, "member %" PRIu64 " has been unreachable since ", member->id);
    if (now_s(replica) - since >= DAY_S) {
        SAY(text, "%04d-%02d-%02d ", date.tm_year + 1900, date.tm_mon + 1, date.tm_mday);
    }
    SAY(text, "%02d:%02d UTC", date.tm_hour, date.tm_min);
    if (trouble[0] != '\0') {
        SAY(text, " (%s)", trouble);
    }
}

static void say_risk(const struct replica *replica, const struct health_member *member,
                     enum health_risk risk, char *text)
{
    switch (risk) {
    case RISK_UNREACHABLE:
        say_unreachable(replica, member, text);
        break;
    case RISK_BEHIND:
        if (raft_members_find(members_now(replica), member->id)->joining) {
            SAY(text, "member %" PRIu64 " does not vote until it has caught up", member->id);
        } else {
            SAY(text, "member %" PRIu64 " is behind by %" PRIu64 " %s", member->id,
                member->lag_entries, member->lag_entries == 1 ? "entry" : "entries");
        }
        break;
    case RISK_DISK:
        SAY(text, "the disk of member %" PRIu64 " is nearly full", member->id);
        if (member->version != NULL) {
            SAY(text, " (%s left)", text_of_bytes(member->disk_free_bytes).text);
        }
        break;
    case RISK_CLOCK:
        SAY(text, "the clock of member %" PRIu64 " is %s %s", member->id,
            text_of_ms((uint64_t)imaxabs(member->clock_ahead_ms)).text,
            member->clock_ahead_ms > 0 ? "ahead" : "behind");
        break;
    case RISK_DAMAGED:
        SAY(text,
            "the data of member %" PRIu64
            " is damaged: check its disk; it repairs itself if an intact member runs "
            "and its disk has room for a second copy; otherwise restore a backup",
            member->id);
        break;
    case RISK_DIFFERS:
        SAY(text,
            "the data of member %" PRIu64 " differs from that of others: see 'quorumctl verify'",
            member->id);
        break;
    case RISK_CLONED:
        SAY(text,
            "two machines act as member %" PRIu64 ", at %s, which can lose writes: stop the clone",
            member->id, reports_clone_addresses(replica, member->id));
        break;
    case RISK_CERTIFICATE:
        SAY(text, "a certificate in %s of member %" PRIu64 " %s",
            validity_key(&member->certificates, now_s(replica)), member->id,
            validity_text(&member->certificates, now_s(replica)).text);
        break;
    }
}

/* Adds the reasons for one kind of risk. Returns the last reason added, or NULL if no member has this risk. */
static struct health_reason *add_reasons(const struct replica *replica, enum health_risk risk,
                                         struct health *health)
{
    struct health_reason *reason = NULL;

    for (size_t i = 0; i < health->member_count; i++) {
        if (health->member[i].has[risk]) {
            reason = &health->reason[health->reason_count++];
            reason->risk = risk;
            reason->member = health->member[i].id;
            say_risk(replica, &health->member[i], risk, reason->text);
        }
    }
    return reason;
}

static void list_reasons(const struct replica *replica, struct health *health)
{
    struct health_reason *unreachable = add_reasons(replica, RISK_UNREACHABLE, health);
    struct health_reason *behind = add_reasons(replica, RISK_BEHIND, health);
    struct health_reason *last = behind != NULL ? behind : unreachable;

    if (last != NULL && health->refusal[0] == '\0') {
        if (health->spare_voters > 0) {
            SAY(last->text, ": %d more %s fail", health->spare_voters,
                health->spare_voters == 1 ? "voter may" : "voters may");
        } else {
            SAY(last->text, ": one more failure stops all changes");
        }
    }
    for (enum health_risk risk = RISK_DISK; risk < HEALTH_RISKS; risk++) {
        (void)add_reasons(replica, risk, health);
    }
}

/* ---- why changes are refused ---- */

static void say_host(const char *before, const char *address, char *text)
{
    const char *port = strrchr(address, ':');
    bool is_usual = port != NULL && strcmp(port, USUAL_PORT) == 0;
    char host[ADDRESS_BYTES_MAX + 1];

    text_plain(host, sizeof host, address, is_usual ? (size_t)(port - address) : strlen(address));
    SAY(text, "%s%s", before, host);
}

/* True if this replica or one of its peers has data. */
static bool has_ensemble(const struct replica *replica)
{
    bool has = replica->identity.formed;

    for (size_t i = 0; i < replica->peers->count; i++) {
        has |= replica->peers->peer[i].known && !replica->peers->peer[i].empty;
    }
    return has;
}

static void say_forming(const struct replica *replica, struct health *health)
{
    size_t missing = 0;

    if (replica->options.join || has_ensemble(replica)) {
        SAY(health->refusal, "this replica is empty and waits for the leader to add it; a new "
                             "member needs 'quorumctl members add'");
        return;
    }
    SAY(health->refusal, "the first start needs all members: waiting for ");
    for (size_t i = 0; i < health->member_count; i++) {
        if (health->member[i].has[RISK_UNREACHABLE]) {
            say_host(missing++ != 0 ? ", " : "", health->member[i].address, health->refusal);
        }
    }
    if (missing == 0) {
        say_host("", health->member[0].address, health->refusal);
        SAY(health->refusal, " to reach all others");
    } else {
        SAY(health->refusal, " to start or become reachable");
    }
}

/* True if the ensemble lacks a majority only because some voters use a different key. */
static bool is_locked_out(const struct replica *replica, const struct health *health)
{
    int strangers = 0;

    for (size_t i = 0; i < health->member_count; i++) {
        const struct health_member *member = &health->member[i];
        strangers += member->is_voter && member->has[RISK_UNREACHABLE] &&
                     strcmp(trouble_of(replica, member->id), PEER_HAS_OTHER_KEY) == 0;
    }
    return strangers != 0 && health->spare_voters < 0 && health->spare_voters + strangers >= 0;
}

static bool lacks_entries(const struct replica *replica, const struct health_member *member)
{
    const struct peer *peer = peers_find(replica->peers, member->id);
    struct raft_status raft;

    if (member->is_self) {
        replica_raft_status(replica, &raft);
        return raft.lacks_entries;
    }
    return member->version != NULL && peer != NULL && peer->lacks_entries;
}

/* Writes the voters selected by `is_named` as "member 1" or "members 1, 3". Returns how many there are. */
static size_t say_voters(const struct health *health, const bool is_named[MEMBERS_MAX], char *text)
{
    char ids[HEALTH_TEXT_BYTES] = "";
    size_t count = 0;

    for (size_t i = 0; i < health->member_count; i++) {
        if (is_named[i]) {
            SAY(ids, "%s%" PRIu64, count++ != 0 ? ", " : "", health->member[i].id);
        }
    }
    SAY(text, "%s %s", count == 1 ? "member" : "members", ids);
    return count;
}

/* Explains why no leader is elected. For example, a voter whose disk has lost log entries can block the election. Such
 * a voter votes only for a candidate that has those entries. */
static void say_election(const struct replica *replica, struct health *health)
{
    char *text = health->refusal;
    bool lacks[MEMBERS_MAX] = {false};
    bool is_away[MEMBERS_MAX] = {false};
    bool any_lacks = false;
    bool any_is_away = false;

    for (size_t i = 0; i < health->member_count; i++) {
        const struct health_member *member = &health->member[i];
        lacks[i] = member->is_voter && lacks_entries(replica, member);
        is_away[i] = member->is_voter && member->has[RISK_UNREACHABLE];
        any_lacks |= lacks[i];
        any_is_away |= is_away[i];
    }
    if (!any_lacks) {
        SAY(text, "an election is in progress; if it does not end, see the log");
        return;
    }
    size_t count = say_voters(health, lacks, text);
    SAY(text, " %s lost changes: ", count == 1 ? "has" : "have");
    if (any_is_away) {
        SAY(text, "start ");
        (void)say_voters(health, is_away, text);
    } else {
        SAY(text, "start a replica that has them; if there is none, see 'quorumd --recover-alone'");
    }
}

/* True if so many voters have lost their data that the others are no majority. Says so, with the way out. */
static bool say_wiped(const struct replica *replica, struct health *health)
{
    const struct raft_members *members = known_members(replica);
    bool wiped[MEMBERS_MAX] = {false};
    int surplus = 0;     /* voters with data, minus those without */
    int old_surplus = 0; /* the same for the old voters, during a change of the members */
    bool any = false;

    for (size_t i = 0; i < health->member_count; i++) {
        const struct raft_member *member = &members->member[i];
        wiped[i] = (member->voter || member->was_voter) && is_wiped(replica, member->id);
        surplus += member->voter ? (wiped[i] ? -1 : 1) : 0;
        old_surplus += member->was_voter ? (wiped[i] ? -1 : 1) : 0;
        any |= wiped[i];
    }
    bool can_elect = surplus > 0 && (old_surplus > 0 || !raft_members_is_joint(members));
    if (can_elect || !any || replica->options.join || !has_ensemble(replica)) {
        return false;
    }
    SAY(health->refusal, "no leader can be elected, because ");
    size_t count = say_voters(health, wiped, health->refusal);
    SAY(health->refusal,
        " lost %s data: stop all replicas and run 'quorumd --recover-alone' on one that has it",
        count == 1 ? "its" : "their");
    return true;
}

/* True if some voters contradict this replica. Says so, with the way out. */
static bool say_other_past(const struct replica *replica, struct health *health)
{
    bool is_other[MEMBERS_MAX] = {false};
    bool any = false;

    for (size_t i = 0; i < health->member_count; i++) {
        const struct peer *peer = peers_find(replica->peers, health->member[i].id);
        is_other[i] = health->member[i].is_voter && peer != NULL && peer_contradicts(peer);
        any |= is_other[i];
    }
    if (any) {
        SAY(health->refusal, "there is no leader: this log contradicts that of ");
        (void)say_voters(health, is_other, health->refusal);
        SAY(health->refusal, ", because data directories were replaced by older copies: start all "
                             "members, or see 'quorumd --recover-alone'");
    }
    return any;
}

static void say_refusal(const struct replica *replica, struct health *health)
{
    char *text = health->refusal;

    if (members_has_left(replica)) {
        SAY(text, "this replica was removed from the ensemble: stop it; it can join again with an "
                  "empty data directory and a new id");
    } else if (replica->options.is_damaged || rebuild_stands_aside(replica)) {
        SAY(text, "this replica is damaged, and waits for a snapshot from another member");
    } else if (replica->options.lacks_store) {
        SAY(text, "this replica has dropped its tree for lack of disk space, and waits for a "
                  "snapshot from another member");
    } else if (replica->leader == 0 && is_locked_out(replica, health)) {
        SAY(text, "this replica and other members have different keys: key_file needs the same "
                  "content on all hosts");
    } else if (replica->leader == 0 &&
               (say_wiped(replica, health) || say_other_past(replica, health))) {
        return;
    } else if (!replica->identity.formed) {
        say_forming(replica, health);
    } else if (replica->leader == 0 && health->spare_voters < 0) {
        SAY(text, "the tree is read-only, because there is no quorum: without a majority of the "
                  "members there is no leader");
    } else if (replica->leader == 0) {
        SAY(text, "there is no leader: ");
        say_election(replica, health);
    } else if (replica->is_cut_off) {
        /* An observer starts no election, so it also comes here if its leader has died. */
        SAY(text, "this replica asks its last leader but gets no answers from it: check that the "
                  "leader runs, and the firewall and the route to it");
    } else if (lag_is_behind(replica)) {
        SAY(text, "this replica has not caught up with the others for some seconds: check its disk "
                  "and its link to the leader");
    } else if (!replica->serving) {
        SAY(text, "this replica has not caught up with the others yet");
    } else if (upkeep_refuses_growth(replica)) {
        SAY(text, "the disk of a member is nearly full");
    } else if (space_room(replica) == 0) {
        SAY(text,
            "the disks have no room for a larger tree: remove files or histories, or free space");
    } else if (reports_commits_hang(replica)) {
        SAY(text, "a majority of the members cannot save changes: their disks are full or stalled, "
                  "or their links are slow");
    }
}

/* ---- the verdict ---- */

static const struct {
    const char *name;
    const char *text;
} states[HEALTH_STATES] = {
    [HEALTH_WORKS] = {"works", "works"},
    [HEALTH_AT_RISK] = {"at_risk", "at risk"},
    [HEALTH_NO_CHANGES] = {"no_changes", "no changes"},
};

static void summarize(struct health *health)
{
    const char *before = ": ";

    append(health->summary, sizeof health->summary, "%s", states[health->state].text);
    if (health->refusal[0] != '\0') {
        append(health->summary, sizeof health->summary, ": %s", health->refusal);
        before = "; ";
    }
    for (size_t i = 0; i < health->reason_count; i++) {
        append(health->summary, sizeof health->summary, "%s%s", before, health->reason[i].text);
        before = "; ";
    }
}

void health_evaluate(const struct replica *replica, struct health *out)
{
    memset(out, 0, sizeof *out);
    check_members(replica, out);
    say_refusal(replica, out);
    list_reasons(replica, out);
    if (out->refusal[0] != '\0') {
        out->state = HEALTH_NO_CHANGES;
    } else if (out->reason_count != 0) {
        out->state = HEALTH_AT_RISK;
    }
    summarize(out);
}

const char *health_state_name(enum health_state state)
{
    return states[state].name;
}

const char *health_risk_name(enum health_risk risk)
{
    static const char *const names[HEALTH_RISKS] = {[RISK_UNREACHABLE] = "unreachable",
                                                    [RISK_BEHIND] = "behind",
                                                    [RISK_DISK] = "disk",
                                                    [RISK_CLOCK] = "clock",
                                                    [RISK_CERTIFICATE] = "certificate",
                                                    [RISK_DAMAGED] = "damaged",
                                                    [RISK_DIFFERS] = "differs",
                                                    [RISK_CLONED] = "cloned"};

    return names[risk];
}
