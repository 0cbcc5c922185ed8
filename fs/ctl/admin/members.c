/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl members: shows or changes the members. The list is the view of the replica that answers. A change is
 * retried until it is accepted, then polled until it is complete.
 */
#include "fs/ctl/admin/members.h"

#include <string.h>

#include "common/base/clock.h"
#include "common/host/parse.h"

#define WAIT_MS_DEFAULT 60000u
#define WAIT_MS_MAX     86400000u
#define OFFLINE_MS      2000u /* time allowed for connecting to a member that has just started */
#define TRANSFER_MS     3000u /* the leader abandons a transfer of leadership within this time */
#define WAIT_IS_OVER    "--wait timed out, but the change continues; "
#define TRANSFERS_MAX   3u

struct options {
    uint64_t wait_ms;
    const char *replaced;
};

#define OPTIONS struct options

/* ---- showing ---- */

static const char *role_of(const Wire__Member *member)
{
    if (member->changing) {
        return "changing";
    }
    if (member->voter) {
        return "voter";
    }
    return member->joining ? "joining" : "learner";
}

static void print_member(const Wire__Member *member)
{
    char match[24] = "-"; /* only the leader knows the others' match index */

    if (member->match_index != 0) {
        (void)snprintf(match, sizeof match, "%" PRIu64, member->match_index);
    }
    (void)printf("%-4" PRIu64 " %-8s %-10s %12s  %s\n", member->id, role_of(member),
                 member->connected ? "yes" : "no", match, ESCAPED(member->address));
}

static json_t *member_json(const Wire__Member *member)
{
    return OBJECT(FIELD("id", member->id), FIELD("address", member->address),
                  FIELD("role", role_of(member)), FLAG("voter", member->voter),
                  FLAG("connected", member->connected), FIELD("match_index", member->match_index),
                  FIELD("incarnation", json_sprintf("%" PRIu64, member->incarnation)));
}

/* Prints the members as a table or as JSON. */
static enum ctl_exit show(struct ctl *ctl)
{
    Wire__Answer *answer = NULL;
    enum err err = ctl_fetch(ctl, REQUEST_MEMBERS(), &answer);

    if (err != ERR_OK) {
        return ctl_fail(ctl, NULL, err);
    }
    if (ctl->json) {
        json_t *list = json_array();
        for (size_t i = 0; i < answer->n_members; i++) {
            (void)json_array_append_new(list, member_json(answer->members[i]));
        }
        ctl_json_print(list);
        return CTL_OK;
    }
    (void)printf("%-4s %-8s %-10s %12s  %s\n", "ID", "ROLE", "CONNECTED", "MATCH", "ADDRESS");
    for (size_t i = 0; i < answer->n_members; i++) {
        print_member(answer->members[i]);
    }
    return CTL_OK;
}

/* ---- changing ---- */

struct change {
    const char *name;
    Wire__MembersAction action;
    int arguments_min; /* arguments after the name of the change */
    int arguments_max;
};

static const struct change changes[] = {
    {"add", WIRE__MEMBERS_ACTION__MEMBERS_ADD, 2, 2},
    {"remove", WIRE__MEMBERS_ACTION__MEMBERS_REMOVE, 1, 1},
    {"promote", WIRE__MEMBERS_ACTION__MEMBERS_PROMOTE, 1, 1},
    {"demote", WIRE__MEMBERS_ACTION__MEMBERS_DEMOTE, 1, 1},
    {"move", WIRE__MEMBERS_ACTION__MEMBERS_MOVE, 2, 2},
    {"transfer", WIRE__MEMBERS_ACTION__MEMBERS_TRANSFER, 0, 1},
};

/* A requested change and its deadline. */
struct wanted {
    const struct change *change;
    Wire__MembersChange message;
    uint64_t replica; /* the replica that the client is connected to */
    uint64_t leader_before;
    uint64_t leader;   /* for a transfer: the leader at the last check; 0 during an election */
    bool was_accepted; /* a leader has accepted the request before */
    uint64_t term;     /* in which the request was last made */
    uint64_t until_ms;
};

static bool is_transient(enum err err)
{
    return err == ERR_MEMBERS_BUSY || err == ERR_NO_LEADER || err == ERR_NOT_LEADER ||
           err == ERR_LIMIT || err == ERR_CLOSED || err == ERR_NOT_READY;
}

static enum err ask_leader(struct ctl *ctl, uint64_t *out_replica, uint64_t *out_leader)
{
    AUTO_ANSWER Wire__Answer *answer = NULL;

    *out_replica = 0;
    *out_leader = 0;
    TRY(ctl_ask(ctl, REQUEST_STATUS(), &answer));
    if (answer->status == NULL) {
        return ERR_MALFORMED;
    }
    *out_replica = answer->status->replica;
    *out_leader = answer->status->leader;
    return ERR_OK;
}

/* Requests the change, retrying after transient errors. */
static enum err request_change(struct ctl *ctl, struct wanted *wanted)
{
    uint64_t offline_until_ms = clock_monotonic_ms() + OFFLINE_MS;

    for (;;) {
        enum err err = ctl_ask(ctl, REQUEST_MEMBERS_CHANGE(&wanted->message), NULL);
        uint64_t now_ms = clock_monotonic_ms();
        bool may_retry = is_transient(err) || (err == ERR_MEMBER_AWAY && now_ms < offline_until_ms);

        if (wanted->was_accepted && err == ERR_NO_LEADER) {
            return ERR_OK; /* The election has begun. Its winner must not be asked to hand over again. */
        }
        if (!may_retry || now_ms >= wanted->until_ms) {
            wanted->was_accepted = err == ERR_OK;
            return err;
        }
        ctl_pause(ctl);
    }
}

static const Wire__Member *find(const Wire__Answer *answer, uint64_t id)
{
    for (size_t i = 0; i < answer->n_members; i++) {
        if (answer->members[i]->id == id) {
            return answer->members[i];
        }
    }
    return NULL;
}

static bool is_applied(const struct wanted *wanted, const Wire__Answer *answer)
{
    const Wire__Member *member = find(answer, wanted->message.id);

    if (wanted->message.action == WIRE__MEMBERS_ACTION__MEMBERS_REMOVE) {
        return member == NULL;
    }
    if (wanted->message.action == WIRE__MEMBERS_ACTION__MEMBERS_MOVE) {
        return member != NULL && member->connected &&
               ctl_is_equal(member->address, wanted->message.address);
    }
    return member != NULL && !member->changing &&
           member->voter == (wanted->message.action != WIRE__MEMBERS_ACTION__MEMBERS_DEMOTE);
}

/* True if the change removes the connected replica, which then stops answering. */
static bool removes_connected_replica(const struct wanted *wanted)
{
    return wanted->message.action == WIRE__MEMBERS_ACTION__MEMBERS_REMOVE &&
           wanted->replica == wanted->message.id;
}

static bool is_complete(struct ctl *ctl, struct wanted *wanted)
{
    Wire__Answer *answer = NULL;
    uint64_t replica = 0;

    if (wanted->message.action == WIRE__MEMBERS_ACTION__MEMBERS_TRANSFER) {
        return ask_leader(ctl, &replica, &wanted->leader) == ERR_OK && wanted->leader != 0 &&
               (wanted->message.id != 0 ? wanted->leader == wanted->message.id
                                        : wanted->leader != wanted->leader_before);
    }
    if (ctl_ask(ctl, REQUEST_MEMBERS(), &answer) != ERR_OK) {
        return removes_connected_replica(wanted);
    }
    /* Confirm the change with a sync. This replica might show an uncommitted change that never reaches the other
     * replicas. */
    bool ended = is_applied(wanted, answer) && (ctl_ask(ctl, REQUEST_SYNC(), NULL) == ERR_OK ||
                                                removes_connected_replica(wanted));
    ctl_free(answer);
    return ended;
}

/* Makes an error more specific. The leader refuses every impossible transfer with ERR_INVALID. This function returns
 * ERR_MEMBER_NONE instead if the member does not exist. */
static enum err explain(struct ctl *ctl, const struct wanted *wanted, enum err err)
{
    Wire__Answer *answer = NULL;

    if (err == ERR_INVALID && wanted->message.action == WIRE__MEMBERS_ACTION__MEMBERS_TRANSFER &&
        ctl_fetch(ctl, REQUEST_MEMBERS(), &answer) == ERR_OK &&
        find(answer, wanted->message.id) == NULL) {
        return ERR_MEMBER_NONE;
    }
    return err;
}

/* Returns 0 if the replica knows no leader. */
static uint64_t ask_term(struct ctl *ctl)
{
    Wire__Answer *answer = NULL;
    bool has_leader = ctl_ask(ctl, REQUEST_STATUS(), &answer) == ERR_OK && answer->status != NULL &&
                      answer->status->leader != 0;
    uint64_t term = has_leader ? answer->status->term : 0;

    ctl_free(answer);
    return term;
}

/* A leader accepts a change before it is committed, so the change can be lost with that leader. A new leader that has
 * the change refuses the repetition. */
static void repeat_for_new_leader(struct ctl *ctl, struct wanted *wanted)
{
    uint64_t term = ask_term(ctl);

    if (term > wanted->term) {
        enum err err = ctl_ask(ctl, REQUEST_MEMBERS_CHANGE(&wanted->message), NULL);
        if (!is_transient(err) && err != ERR_MEMBER_AWAY && err != ERR_TIMEOUT) {
            wanted->term = term;
        }
    }
}

/* Waits until the change is complete. Returns false if `until_ms` or the deadline of --wait comes first. An election
 * may outlast `until_ms`, because it takes seconds on slow disks. */
static bool await_completion(struct ctl *ctl, struct wanted *wanted, uint64_t until_ms)
{
    while (!is_complete(ctl, wanted)) {
        uint64_t now_ms = clock_monotonic_ms();
        if ((now_ms >= until_ms && wanted->leader != 0) || now_ms >= wanted->until_ms) {
            return false;
        }
        if (wanted->message.action != WIRE__MEMBERS_ACTION__MEMBERS_TRANSFER &&
            !removes_connected_replica(wanted)) {
            repeat_for_new_leader(ctl, wanted);
        }
        ctl_pause(ctl);
    }
    return true;
}

static enum ctl_exit report_timeout(struct ctl *ctl, const struct wanted *wanted)
{
    Wire__Answer *answer = NULL;
    const Wire__Member *member = ctl_fetch(ctl, REQUEST_MEMBERS(), &answer) == ERR_OK
                                     ? find(answer, wanted->message.id)
                                     : NULL;

    if (member != NULL && !member->connected && wanted->message.address.len != 0) {
        (void)message_fail(
            wanted->change->name, ERR_TIMEOUT,
            WAIT_IS_OVER
            "replica %" PRIu64 " does not answer at %s: check that quorumd runs there "
            "with the same key_file as the others, and that the port is open; if it listens on "
            "a loopback address such as 127.0.1.1, set its peer_listen to 0.0.0.0",
            member->id, ESCAPED(member->address));
    } else {
        (void)message_fail(wanted->change->name, ERR_TIMEOUT, WAIT_IS_OVER "see quorumctl members");
    }
    return CTL_FAILED;
}

/* Requests the change and waits until it is complete. The leader abandons a transfer of leadership that takes too long,
 * so such a transfer is requested again. */
static enum ctl_exit apply_change(struct ctl *ctl, struct wanted *wanted)
{
    bool is_transfer = wanted->message.action == WIRE__MEMBERS_ACTION__MEMBERS_TRANSFER;
    enum err err = ask_leader(ctl, &wanted->replica, &wanted->leader_before);

    for (unsigned tries = 1;; tries++) {
        if (err == ERR_OK) {
            wanted->term = ask_term(ctl);
            err = request_change(ctl, wanted);
        }
        if (err != ERR_OK) {
            return ctl_fail(ctl, wanted->change->name, explain(ctl, wanted, err));
        }
        if (await_completion(ctl, wanted,
                             is_transfer ? clock_monotonic_ms() + TRANSFER_MS : UINT64_MAX)) {
            break;
        }
        if (clock_monotonic_ms() >= wanted->until_ms) {
            return report_timeout(ctl, wanted);
        }
        if (tries == TRANSFERS_MAX) {
            (void)message_fail(wanted->change->name, ERR_NOT_LEADER,
                               "the member did not become the leader, or is no longer the leader; "
                               "see quorumctl status");
            return CTL_FAILED;
        }
    }
    if (removes_connected_replica(wanted)) {
        message_print(LOG_LEVEL_INFO, wanted->change->name, "replica %llu no longer serves clients",
                      (unsigned long long)wanted->replica);
    }
    return CTL_OK;
}

enum err members_request(struct ctl *ctl, const Wire__MembersChange *change, uint64_t until_ms)
{
    return request_change(ctl, &(struct wanted){.message = *change, .until_ms = until_ms});
}

bool members_apply(struct ctl *ctl, const Wire__MembersChange *change, uint64_t until_ms)
{
    struct wanted wanted = {.change = changes, .message = *change, .until_ms = until_ms};

    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        if (changes[i].action == change->action) {
            wanted.change = &changes[i];
        }
    }
    return apply_change(ctl, &wanted) == CTL_OK;
}

static enum ctl_exit apply_and_show(struct ctl *ctl, struct wanted *wanted)
{
    const Wire__Member *leaving = NULL;

    if (wanted->message.action == WIRE__MEMBERS_ACTION__MEMBERS_REMOVE) {
        Wire__Answer *answer = NULL;
        enum err err = ctl_fetch(ctl, REQUEST_MEMBERS(), &answer);
        if (err != ERR_OK) {
            return ctl_fail(ctl, wanted->change->name, err);
        }
        leaving = find(answer, wanted->message.id);
    }
    enum ctl_exit code = apply_change(ctl, wanted);
    if (code != CTL_OK || removes_connected_replica(wanted)) {
        return code;
    }
    if (leaving != NULL) {
        members_warn_of_keys(ctl, leaving);
    }
    return show(ctl);
}

static enum ctl_exit run_change(struct ctl *ctl, const struct change *change, uint64_t wait_ms)
{
    int argc = ctl->argc;
    char **argv = ctl->argv;
    struct wanted wanted = {.change = change,
                            .message =
                                *WIRE(MembersChange, members_change, .action = change->action)};
    char host[256];
    uint16_t port = 0;

    if (argc - 1 < change->arguments_min || argc - 1 > change->arguments_max) {
        return ctl_usage(ctl, "%s: %s arguments", change->name,
                         argc - 1 < change->arguments_min ? "too few" : "too many");
    }
    if (argc > 1 && parse_u64(argv[1], 1, MEMBERS_ID_MAX, &wanted.message.id) != ERR_OK) {
        return ctl_usage(ctl, "'%s' is not a replica id", argv[1]);
    }
    if (argc > 2) {
        if (parse_address(argv[2], 0, host, sizeof host, &port) != ERR_OK || port == 0) {
            return ctl_usage(ctl, "'%s' is not HOST:PORT", argv[2]);
        }
        wanted.message.address = wire_bytes(argv[2], strlen(argv[2]));
    }
    wanted.until_ms = clock_monotonic_ms() + wait_ms;
    return ctl_connect(ctl, /* session */ false) ? apply_and_show(ctl, &wanted) : CTL_FAILED;
}

static bool take_host(const struct ctl *ctl, const char *text, struct setup_host *out)
{
    out->argument = text;
    if (text[strspn(text, "0123456789")] == '\0' ||
        parse_address(text, SETUP_PEER_PORT, out->host, sizeof out->host, &out->port) != ERR_OK ||
        out->port == 0) {
        (void)ctl_usage(ctl, "'%s' is not HOST or HOST:PORT", text);
        return false;
    }
    return true;
}

static enum ctl_exit run_add_host(struct ctl *ctl, const struct options *options)
{
    struct setup_host host = {0};
    struct setup_host old = {0};
    bool replaces = options->replaced != NULL;

    if (!take_host(ctl, ctl->argv[1], &host) ||
        (replaces && !take_host(ctl, options->replaced, &old))) {
        return CTL_USAGE;
    }
    if (ctl->is_ensemble_chosen || !failover_has_replica()) {
        return ctl_usage(ctl, "add HOST sends the key of this host's replica: run it on the host "
                              "of a replica, without --server and --mount");
    }
    message_divert_text();
    return members_add_host(ctl, &host, replaces ? &old : NULL, options->wait_ms) ? CTL_OK
                                                                                  : CTL_FAILED;
}

static enum ctl_exit run(struct ctl *ctl)
{
    struct options options = {.wait_ms = WAIT_MS_DEFAULT};

    if (!OPTIONS_TAKE(ctl, &options)) {
        return CTL_USAGE;
    }
    if (ctl->argc == 2 && strcmp(ctl->argv[0], "add") == 0) {
        return run_add_host(ctl, &options);
    }
    if (options.replaced != NULL) {
        return ctl_usage(ctl, "--replace can be used only with add HOST");
    }
    if (ctl->argc == 0 && option_is_given(ctl, "wait")) {
        return ctl_usage(ctl, "--wait can be used only with a change, such as add or remove");
    }
    if (ctl->argc == 0) {
        return ctl_connect(ctl, /* session */ false) ? show(ctl) : CTL_FAILED;
    }
    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        if (strcmp(ctl->argv[0], changes[i].name) == 0) {
            return run_change(ctl, &changes[i], options.wait_ms);
        }
    }
    return ctl_usage(ctl, "unknown change '%s'", ctl->argv[0]);
}

static const struct option_row rows[] = {
    {"replace", 0, "HOST",
     "add HOST: also remove the member on this host, and, if it is dead, the host's key",
     AS_TEXT(replaced)},
    {"wait", 'w', "TIME", "stop waiting after this time (default 1m); the change continues",
     AS_DURATION(wait_ms, 0, WAIT_MS_MAX)},
    {0},
};

const struct command command_members = {
    .name = "members",
    .arguments = "[CHANGE]",
    .summary = "show or change the members of the ensemble",
    .help = "Without CHANGE, show each member's id, role and address. CONNECTED says whether\n"
            "the replica that answers is connected to the member. MATCH is the last entry up\n"
            "to which the member's log is known to equal the leader's. A learner has the tree\n"
            "and serves mounts, but does not vote. A joining member becomes a voter when it\n"
            "has caught up.\n"
            "\n"
            "CHANGE is one of these. The command returns when the change is committed:\n"
            "  add HOST[:PORT]        add the host where 'quorumctl setup --add' waits;\n"
            "                         reads its code from the terminal or standard input\n"
            "  add ID HOST:PORT       add an empty replica that was configured by hand;\n"
            "                         ID must be higher than every id used so far\n"
            "  remove ID              remove a replica permanently; safe to repeat\n"
            "  promote ID             make a learner a voter once it has caught up\n"
            "  demote ID              make a voter a permanent learner\n"
            "  move ID HOST:PORT      change the address of a replica\n"
            "  transfer [ID]          make ID, or the best suited voter, the leader;\n"
            "                         refused if it is unreachable, behind or out of space\n",
    .options = rows,
    .arguments_max = 3,
    .run = run,
};
