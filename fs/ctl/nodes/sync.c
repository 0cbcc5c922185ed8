/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl sync: a read barrier.
 */
#include "fs/ctl/core/ctl.h"

static enum ctl_exit run(struct ctl *ctl)
{
    Wire__Answer *answer = NULL;

    if (!ctl_connect(ctl, /* session */ false)) {
        return CTL_FAILED;
    }
    enum err err = ctl_fetch(ctl, REQUEST_SYNC(), &answer);
    if (err != ERR_OK) {
        return ctl_fail(ctl, NULL, err);
    }
    if (ctl->json) {
        ctl_json_print(OBJECT(FIELD("zxid", answer->zxid)));
    } else {
        (void)printf("%" PRIu64 "\n", answer->zxid);
    }
    return CTL_OK;
}

const struct command command_sync = {
    .name = "sync",
    .arguments = "",
    .summary = "wait until a replica has everything that was committed",
    .help = "Wait until the replica that answers has applied everything that the ensemble had\n"
            "committed at the time of the request. Prints the zxid of its state.\n",
    .run = run,
};
