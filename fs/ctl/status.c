/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl status: shows the state that the answering replica reports.
 */
#include <stdio.h>

#include "fs/ctl/ctl.h"
#include "fs/ctl/health.h"

struct number {
    const char *key;
    uint64_t value;
};

static void print_text(const Wire__Status *status)
{
    const struct number numbers[] = {
        {"term", status->term},
        {"commit index", status->commit_index},
        {"applied index", status->applied_index},
        {"durable index", status->durable_index},
        {"sessions", status->sessions},
        {"connections", status->connections},
        {"nodes", status->nodes},
        {"data bytes", status->data_bytes},
        {"promises", status->promises},
    };

    health_print_summary(status->health);
    (void)printf("%-14s %llu\n", "replica", (unsigned long long)status->replica);
    (void)printf("%-14s ", "role");
    ctl_print_name(status->role.data, status->role.len);
    if (status->leader != 0) {
        (void)printf("\n%-14s %llu\n", "leader", (unsigned long long)status->leader);
    } else {
        (void)printf("\n%-14s none known\n", "leader");
    }
    if (status->refusal.len != 0) {
        (void)printf("%-14s none: ", "changes");
        ctl_print_name(status->refusal.data, status->refusal.len);
        (void)putchar('\n');
    }
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        (void)printf("%-14s %llu\n", numbers[i].key, (unsigned long long)numbers[i].value);
    }
    (void)printf("%-14s %llu.%03u s\n", "uptime", (unsigned long long)(status->uptime_ms / 1000),
                 (unsigned)(status->uptime_ms % 1000));
    (void)printf("%-14s %u (this replica knows %u)\n", "feature level", status->feature_level,
                 status->feature_level_known);
    (void)printf("%-14s ", "ensemble");
    for (size_t i = 0; i < status->ensemble.len; i++) {
        (void)printf("%02x", status->ensemble.data[i]);
    }
    (void)putchar('\n');
    health_print_members(status->health);
}

static void print_json(const Wire__Status *status)
{
    json_t *object = json_object();
    char ensemble[2 * 16 + 1] = "";
    const struct number numbers[] = {
        {"replica", status->replica},
        {"leader", status->leader},
        {"term", status->term},
        {"commit_index", status->commit_index},
        {"applied_index", status->applied_index},
        {"durable_index", status->durable_index},
        {"sessions", status->sessions},
        {"connections", status->connections},
        {"nodes", status->nodes},
        {"data_bytes", status->data_bytes},
        {"promises", status->promises},
        {"uptime_ms", status->uptime_ms},
        {"feature_level", status->feature_level},
        {"feature_level_known", status->feature_level_known},
    };

    ctl_json_bytes(object, "role", status->role.data, status->role.len);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        ctl_json_number(object, numbers[i].key, numbers[i].value);
    }
    ctl_json_bytes(object, "refusal", status->refusal.data, status->refusal.len);
    for (size_t i = 0; i < status->ensemble.len && i < 16; i++) {
        (void)snprintf(&ensemble[2 * i], 3, "%02x", status->ensemble.data[i]);
    }
    (void)json_object_set_new(object, "ensemble", json_string(ensemble));
    health_put_json(object, status->health);
    ctl_json_print(object);
}

static void keep_health(void *arg, const Wire__Health *health)
{
    Wire__Answer **out_answer = arg;
    Wire__Health copy = *health; /* protobuf-c takes no const */

    ctl_free(*out_answer);
    (void)ctl_copy(WIRE(Answer, answer, .status = WIRE(Status, status, .health = &copy)),
                   out_answer);
}

/* No replica is serving, but one has reported why. */
static enum ctl_exit fail_with_health(const struct ctl *ctl, enum err err,
                                      const Wire__Health *health)
{
    json_t *object = ctl->json ? json_object() : NULL;

    if (ctl->json) {
        health_put_json(object, health);
    } else {
        health_print_summary(health);
        health_print_members(health);
    }
    return ctl_fail_with(ctl, NULL, err, object);
}

static enum ctl_exit show(const struct ctl *ctl, const Wire__Status *status)
{
    if (status == NULL) {
        return ctl_fail(ctl, NULL, ERR_MALFORMED);
    }
    if (ctl->json) {
        print_json(status);
    } else {
        print_text(status);
    }
    /* Older replicas send no refusal, so check the leader too. */
    return status->refusal.len == 0 && status->leader != 0 ? CTL_OK : CTL_FAILED;
}

static enum ctl_exit run(struct ctl *ctl, int argc, char **argv)
{
    Wire__Answer *answer = NULL;
    enum ctl_exit code = CTL_FAILED;
    (void)argc;
    (void)argv;

    if (!ctl_connect_as(ctl,
                        &(struct client_options){.health = keep_health, .arg = &ctl->waiting})) {
        return CTL_FAILED;
    }
    enum err err = ctl_ask(ctl, REQUEST_STATUS(), &answer);
    if (err == ERR_OK) {
        code = show(ctl, answer->status);
    } else if (ctl->waiting != NULL) {
        code = fail_with_health(ctl, err, ctl->waiting->status->health);
    } else {
        code = ctl_fail(ctl, NULL, err);
    }
    ctl_free(answer);
    return code;
}

const struct command command_status = {
    .name = "status",
    .arguments = "",
    .summary = "show the health of the ensemble and the state of a replica",
    .help = "Show the health of the ensemble as the replica that answers sees it: works, at\n"
            "risk, or no changes, with the reasons. Also show that replica's role, leader and\n"
            "log positions, and each member's version, disk, clock and lag. The exit status\n"
            "is 1 if the replica accepts no changes now, and otherwise 0, even at risk.\n",
    .run = run,
};
