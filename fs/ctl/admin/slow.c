/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl slow: lists slow changes, with the time that each step took.
 */
#include "fs/ctl/core/ctl.h"

/* Prints a line, or appends an object to `list` if that is not NULL. */
static void show(const Wire__SlowChange *change, json_t *list)
{
    uint64_t before_us = change->offered_us + change->agreed_us;
    double ms = (double)change->us / 1000;
    double leader_ms = (double)change->offered_us / 1000;
    double disks_ms = (double)change->agreed_us / 1000;
    double apply_ms = change->us > before_us ? (double)(change->us - before_us) / 1000 : 0;

    if (list != NULL) {
        (void)json_array_append_new(
            list, OBJECT(FIELD("ms", ms), FIELD("leader_ms", leader_ms),
                         FIELD("disks_ms", disks_ms), FIELD("apply_ms", apply_ms),
                         FIELD("ago_ms", change->ago_ms), FIELD("operation", change->operation),
                         FIELD("client", change->client), FIELD("path", change->path)));
    } else {
        (void)printf("%7" PRIu64 " %8.1f %8.1f %8.1f %8.1f  %-10.*s %s %s\n", change->ago_ms / 1000,
                     ms, leader_ms, disks_ms, apply_ms, (int)change->operation.len,
                     (const char *)change->operation.data, ESCAPED(change->client),
                     ESCAPED(change->path));
    }
}

static enum ctl_exit run(struct ctl *ctl)
{
    Wire__Answer *answer = NULL;

    if (!ctl_connect(ctl, /* session */ false)) {
        return CTL_FAILED;
    }
    enum err err = ctl_fetch(ctl, REQUEST_SLOW(), &answer);
    if (err != ERR_OK) {
        return ctl_fail(ctl, NULL, err);
    }
    json_t *list = ctl->json ? json_array() : NULL;
    if (!ctl->json) {
        (void)printf("%7s %8s %8s %8s %8s  %-10s %s\n", "AGO, S", "MS", "LEADER", "DISKS", "APPLY",
                     "CHANGE", "CLIENT PATH");
    }
    for (size_t i = 0; i < answer->n_slow; i++) {
        show(answer->slow[i], list);
    }
    if (ctl->json) {
        ctl_json_print(list);
    }
    return CTL_OK;
}

const struct command command_slow = {
    .name = "slow",
    .arguments = "",
    .summary = "show which steps of slow changes took the time",
    .help = "Show the last changes that took more than 100 ms. A replica lists only those of\n"
            "its own clients. The columns say where the time went, in milliseconds:\n"
            "  LEADER   until a leader received the change (high without a leader, or on a\n"
            "           slow network)\n"
            "  DISKS    until a majority had it on disk\n"
            "  APPLY    until it was applied and answered (high if the CPU is busy)\n"
            "Needs root on the host of a replica, or a key with --admin.\n",
    .run = run,
};
