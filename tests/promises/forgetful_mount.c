/* SPDX-License-Identifier: Apache-2.0
 *
 * Plants the bug that $PLANT names in a copy of the mount program, which promises.bats must find. A bug is either a PLANT in the product, or
 * a function that the linker puts around one of the product's.
 */
#include <errno.h>
#include <linux/fuse.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/plant.h"
#include "fs/mount/base/process.h"
#include "fs/mount/kernel/opened.h"
#include "fs/mount/locks/doubt.h"

enum plant planted;

static bool is_chosen(const char *name)
{
    const char *chosen = getenv("PLANT");
    return chosen != NULL && strcmp(chosen, name) == 0;
}

__typeof__(process_is_killed) real_is_killed __asm__("__real_process_is_killed");
__typeof__(process_is_killed) planted_is_killed __asm__("__wrap_process_is_killed");
__typeof__(opened_request) real_request __asm__("__real_opened_request");
__typeof__(opened_request) planted_request __asm__("__wrap_opened_request");
__typeof__(doubt_covers) real_covers __asm__("__real_doubt_covers");
__typeof__(doubt_covers) planted_covers __asm__("__wrap_doubt_covers");

bool planted_covers(const struct mount *mount, const struct handle *handle)
{
    return !is_chosen("no-doubt") && real_covers(mount, handle);
}

bool planted_is_killed(pid_t tid)
{
    return is_chosen("hasty-exit") ? process_is_ending(tid) : real_is_killed(tid);
}

int planted_request(struct opened *opened, void *message, size_t len)
{
    const struct fuse_in_header *header = message;
    int result = real_request(opened, message, len);
    bool repeats = result == -ETIMEDOUT && header->opcode == FUSE_MKDIR && is_chosen("resent-name");
    return repeats ? OPENED_PASS : result;
}

__attribute__((constructor)) static void choose_plant(void)
{
    static const struct {
        const char *name;
        enum plant plant;
    } plants[] = {
        {"missing-name", PLANT_MISSING_NAME_NOT_RECALLED},
        {"first-try", PLANT_FIRST_TRY_FORGOTTEN},
        {"fence", PLANT_LOST_LOCK_NO_FENCE},
    };

    for (size_t i = 0; i < sizeof plants / sizeof plants[0]; i++) {
        if (is_chosen(plants[i].name)) {
            planted = plants[i].plant;
        }
    }
}
