/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl deploy: its options and its help (docs/using/deploying.md).
 */
#include <string.h>

#include "fs/ctl/deploy/deploy.h"

/* Ids of the options that have no short form. */
enum {
    CANARY = MOMENT_AT + 1,
    STAGES,
    BAKE,
    TOLERATE,
    REQUIRE,
    EXCLUDE,
    PRIVATE,
    MODES,
    ALLOW_EMPTY,
    NO_HOSTS,
};

/* The functions that take options print an error if they return false. */

static bool take_arguments(const struct ctl *ctl)
{
    const char *problem = NULL;

    if (!ctl->given[MOMENT_AT] && ctl->argc != 2) {
        problem = "give FOLDER and PATH, or --at WHEN and PATH";
    } else if (ctl->given[MOMENT_AT] && ctl->argc != 1) {
        problem = "--at takes the place of FOLDER: give only PATH";
    } else if (ctl->given[MOMENT_AT] && (ctl->given[MODES] || ctl->given[PRIVATE])) {
        problem = "--at brings back the earlier modes, so it takes neither --modes nor --private";
    }
    if (problem != NULL) {
        (void)ctl_usage(ctl, "%s", problem);
    }
    return problem == NULL;
}

static bool take_canaries(const struct ctl *ctl, struct buffer *out)
{
    const char *lists[CTL_LIST_MAX + 1];
    size_t count = ctl_values(ctl, CANARY, lists);

    for (size_t i = 0; i < count; i++) {
        if (!rollout_parse_hosts(ctl, lists[i], out)) {
            return false;
        }
    }
    return true;
}

static bool take_stages(const struct ctl *ctl, struct deploy_options *out)
{
    if (!ctl->given[STAGES] ||
        share_parse_stages(ctl->value[STAGES], out->shares, &out->share_count)) {
        return true;
    }
    (void)ctl_usage(ctl,
                    "'%s' is not a list of up to %u growing shares of the hosts, such as 5%%,25%%",
                    ctl->value[STAGES], SHARES_MAX);
    return false;
}

static bool take_share(const struct ctl *ctl, int option, struct share *out)
{
    if (!ctl->given[option] || share_parse(ctl->value[option], out)) {
        return true;
    }
    (void)ctl_usage(ctl, "'%s' is not a number of hosts, such as 3 or 0.5%%", ctl->value[option]);
    return false;
}

static bool take_options(const struct ctl *ctl, struct deploy_options *out)
{
    *out = (struct deploy_options){.argument = ctl->argv[ctl->argc - 1],
                                   .folder = ctl->given[MOMENT_AT] ? NULL : ctl->argv[0],
                                   .wait_ms = ROLLOUT_WAIT_MS_MAX,
                                   .has_limit = ctl->given['w'],
                                   .note = ctl->value['m'],
                                   .copies_modes = ctl->given[MODES],
                                   .allows_empty = ctl->given[ALLOW_EMPTY],
                                   .allows_no_hosts = ctl->given[NO_HOSTS],
                                   .is_dry_run = ctl->given['n']};
    (void)ctl_values(ctl, EXCLUDE, out->excludes);
    (void)ctl_values(ctl, PRIVATE, out->privates);
    if (out->note != NULL && strlen(out->note) > NOTE_BYTES_MAX) {
        (void)ctl_usage(ctl, "the text of -m exceeds %u bytes", NOTE_BYTES_MAX);
        return false;
    }
    return take_arguments(ctl) && moment_parse(ctl, MOMENT_AT, &out->moment) &&
           ctl_duration(ctl, ctl->value['w'], SECOND_MS, 0, ROLLOUT_WAIT_MS_MAX, &out->wait_ms) &&
           ctl_duration(ctl, ctl->value[BAKE], SECOND_MS, 0, ROLLOUT_WAIT_MS_MAX, &out->bake_ms) &&
           take_canaries(ctl, &out->canaries) && take_stages(ctl, out) &&
           take_share(ctl, TOLERATE, &out->tolerance) && take_share(ctl, REQUIRE, &out->required);
}

static enum ctl_exit run(struct ctl *ctl)
{
    struct deploy_options options;
    struct deploy deploy = {.ctl = ctl, .options = &options};
    enum ctl_exit code = CTL_USAGE;

    if (take_options(ctl, &options)) {
        deploy.json = ctl->json ? json_object() : NULL;
        ctl->json_result = deploy.json;
        code = deploy_print_end(&deploy, deploy_run(&deploy));
        ctl->json_result = NULL;
    }
    deploy_done(&deploy);
    buffer_done(&options.canaries);
    return code;
}

const struct command command_deploy = {
    .name = "deploy",
    .arguments = "[FOLDER] PATH",
    .summary = "bring a local folder to all hosts in stages, or undo it",
    .help = "Make PATH equal to the local FOLDER in one transaction, and release it to the\n"
            "hosts that watch PATH or a path below it. If hosts that were well refuse it,\n"
            "become unhealthy, die or are too slow, or after Ctrl-C, restore the former\n"
            "state. PATH needs a history. Deploys of one path go in the order of their\n"
            "arrival. Folders such as .git are left out, and owners are not copied. From a\n"
            "git work tree, existing files gain no right but x.\n"
            "\n"
            "      --canary HOSTS     try it on these hosts first; HOSTS are names or\n"
            "                         patterns, such as 'web1?,db3'; may be repeated\n"
            "      --stages SHARES    then on these shares of the hosts, such as 5%,25%\n"
            "      --bake TIME        watch the hosts' health for this time after each stage\n"
            "      --tolerate N|N%    allow so many of the hosts reached to fail (default: 0)\n"
            "      --require N|N%     change nothing unless so many known hosts are present\n"
            "  -w, --wait TIME        the time that a host has to answer (default: no limit)\n"
            "      --at WHEN          deploy the state that PATH had at WHEN, not a FOLDER;\n"
            "                         WHEN is a zxid, 18:00, yesterday, or an age such as 2h\n"
            "      --exclude PATTERN  neither copy nor remove these names; may be repeated\n"
            "      --private PATTERN  give these files the mode 600; may be repeated\n"
            "      --modes            copy the local modes, also from a git work tree\n"
            "      --allow-empty      deploy even if that removes all files\n"
            "      --no-hosts         deploy even if no host watches PATH\n"
            "  -m, --message TEXT     a note for 'quorumctl log'\n"
            "  -n, --dry-run          only show the hosts, the differences and the stages\n"
            "\n"
            "Exit status: 0 the hosts run this folder, 3 hosts refused it or became\n"
            "unhealthy, 4 too few hosts have it or somebody else changed PATH, 5 it is kept\n"
            "although some hosts lack it, 1 another error, 128+N signal N.\n",
    .options = {{CANARY, "canary", true},
                {STAGES, "stages", true},
                {BAKE, "bake", true},
                {TOLERATE, "tolerate", true},
                {REQUIRE, "require", true},
                {'w', "wait", true},
                MOMENT_OPTION,
                {EXCLUDE, "exclude", true},
                {PRIVATE, "private", true},
                {MODES, "modes", false},
                {ALLOW_EMPTY, "allow-empty", false},
                {NO_HOSTS, "no-hosts", false},
                {'m', "message", true},
                {'n', "dry-run", false}},
    .many = {CANARY, EXCLUDE, PRIVATE},
    .arguments_min = 1,
    .arguments_max = 2,
    .follows_link = true,
    .run = run,
};
