/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl slow: where the time of slow changes went.
 */
#include <stdio.h>

#include "fs/ctl/ctl.h"

/* The three parts of the time of a change, in ms. */
struct parts {
    double offering; /* until a leader had the change */
    double agreeing; /* until a majority had the change on disk */
    double applying; /* until the change was applied and answered */
};

static struct parts parts_of(const Wire__SlowChange *change)
{
    uint64_t before = change->offered_us + change->agreed_us;

    return (struct parts){
        .offering = (double)change->offered_us / 1000,
        .agreeing = (double)change->agreed_us / 1000,
        .applying = change->us > before ? (double)(change->us - before) / 1000 : 0,
    };
}

static void print_text(const Wire__Answer *answer)
{
    (void)printf("%7s %8s %8s %8s %8s  %-10s %s\n", "AGO, S", "MS", "LEADER", "DISKS", "APPLY",
                 "CHANGE", "CLIENT PATH");
    for (size_t i = 0; i < answer->n_slow; i++) {
        const Wire__SlowChange *change = answer->slow[i];
        const struct parts parts = parts_of(change);
        (void)printf("%7llu %8.1f %8.1f %8.1f %8.1f  %-10.*s ",
                     (unsigned long long)change->ago_ms / 1000, (double)change->us / 1000,
                     parts.offering, parts.agreeing, parts.applying, (int)change->operation.len,
                     (const char *)change->operation.data);
        ctl_print_name(change->client.data, change->client.len);
        (void)putchar(' ');
        ctl_print_name(change->path.data, change->path.len);
        (void)putchar('\n');
    }
}

static void print_json(const Wire__Answer *answer)
{
    json_t *list = json_array();

    for (size_t i = 0; i < answer->n_slow; i++) {
        const Wire__SlowChange *change = answer->slow[i];
        const struct parts parts = parts_of(change);
        json_t *object =
            json_pack("{s:f, s:f, s:f, s:f}", "ms", (double)change->us / 1000, "leader_ms",
                      parts.offering, "disks_ms", parts.agreeing, "apply_ms", parts.applying);
        ctl_json_number(object, "ago_ms", change->ago_ms);
        ctl_json_bytes(object, "operation", change->operation.data, change->operation.len);
        ctl_json_bytes(object, "client", change->client.data, change->client.len);
        ctl_json_bytes(object, "path", change->path.data, change->path.len);
        (void)json_array_append_new(list, object);
    }
    ctl_json_print(list);
}

static enum ctl_exit run(struct ctl *ctl, int argc, char **argv)
{
    Wire__Answer *answer = NULL;
    (void)argc;
    (void)argv;

    if (!ctl_connect(ctl, /* session */ false)) {
        return ctl_failed(ctl);
    }
    enum err err = ctl_ask(ctl, REQUEST_SLOW(), &answer);
    if (err == ERR_OK && ctl->json) {
        print_json(answer);
    } else if (err == ERR_OK) {
        print_text(answer);
    }
    ctl_free(answer);
    return ctl_end(ctl, NULL, err);
}

const struct command command_slow = {
    .name = "slow",
    .arguments = "",
    .summary = "show where the time of slow changes went",
    .help = "Show the last changes that took more than 100 ms. A replica lists only those of\n"
            "its own clients. The columns say where the time went, in milliseconds:\n"
            "  LEADER   until a leader received it: no leader, or a slow network\n"
            "  DISKS    until a majority had it on disk\n"
            "  APPLY    until it was applied and answered: a busy processor\n"
            "Needs root on the host of a replica, or a key with --admin.\n",
    .run = run,
};
