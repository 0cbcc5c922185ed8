/* SPDX-License-Identifier: Apache-2.0
 *
 * See deploy_stop.h.
 */
#include "fs/ctl/deploy/deploy_stop.h"

/* Prints each use of the option in this deploy. */
static void print_option(const struct deploy *deploy, const struct option_row *row)
{
    const char *values[CTL_LIST_MAX];
    size_t count = option_values(deploy->ctl, row, values);

    for (size_t i = 0; i < count; i++) {
        (void)fprintf(stderr, " --%s", row->name);
        if (row->take == moment_take) { /* An age such as 2h will mean another version later. */
            (void)fprintf(stderr, " %" PRIu64, deploy->options->moment.zxid);
        } else if (row->value_name != NULL) {
            rollout_print_argument(stderr, ctl_quote(values[i]));
        }
    }
}

static void print_own_command(const struct deploy *deploy)
{
    const struct ctl *ctl = deploy->ctl;

    (void)fputs("    quorumctl deploy", stderr);
    for (const struct option_row *row = ctl->command->options; row->help != NULL; row++) {
        print_option(deploy, row);
    }
    for (int i = 0; i < ctl->argc; i++) {
        rollout_print_argument(stderr, ctl_quote(ctl->argv[i]));
    }
    (void)fputc('\n', stderr);
}

/* The pin stores the batch but not the pause, so each command must repeat that. */
static void print_pause_and_path(const struct deploy *deploy, const char *between)
{
    print_option(deploy, option_find(deploy->ctl, "pause"));
    (void)fputs(between, stderr);
    rollout_print_argument(stderr, ESCAPED(deploy->ctl->path));
    (void)fputc('\n', stderr);
}

bool deploy_has_stopped(const struct deploy *deploy)
{
    const struct machine *machine = &deploy->machine;
    bool may_have_committed = machine->sent_result != DEPLOY_FAILED;

    return machine->lock_zxid != 0 && machine->fleet.batches.size != 0 && machine->is_untested &&
           !may_have_committed;
}

void deploy_print_stop(const struct deploy *deploy)
{
    const struct machine *machine = &deploy->machine;
    uint64_t pending = machine->fleet.counts[STANDING_PENDING];

    if (machine->contact_ms + MACHINE_CONTACT_MS > machine->now_ms) {
        rollout_print_versions(deploy->ctl, deploy->json);
    }
    if (deploy->json == NULL && pending != 0) {
        (void)printf("%" PRIu64 " %s still be applying zxid %" PRIu64 ".\n", pending,
                     pending == 1 ? "host may" : "hosts may", machine->fleet.change.zxid);
    }
    (void)fflush(stdout);
    message_print(LOG_LEVEL_WARN, ctl_target(deploy->ctl),
                  "stopped; healthy hosts keep what they run, and its pin holds back all later "
                  "changes. To go on:");
    print_own_command(deploy);
    if (machine->policy->aborts) {
        (void)fputs("If the pinned version no longer works, deploy one that does:\n"
                    "    quorumctl deploy",
                    stderr);
        print_pause_and_path(deploy, " DIR");
    } else {
        (void)fputs("To go back, also in batches:\n", stderr);
        (void)fputs("    quorumctl deploy --abort", stderr);
        print_pause_and_path(deploy, "");
    }
}
