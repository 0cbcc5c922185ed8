/* SPDX-License-Identifier: Apache-2.0
 *
 * Sorts the processes, so that the members of a session or group are found by bisection.
 */
#include "fs/mount/jobs/census.h"

#include <dirent.h>
#include <unistd.h>

#include "common/host/proc.h"

static int compare_rows(const void *a, const void *b)
{
    const struct census_row *left = a;
    const struct census_row *right = b;
    if (left->session != right->session) {
        return left->session - right->session;
    }
    return left->group != right->group ? left->group - right->group : left->pid - right->pid;
}

/* Returns the index of the first row that is not before `wanted`. */
static size_t seek(const struct census *census, struct census_row wanted)
{
    size_t low = 0;
    size_t high = census->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (compare_rows(&census->items[middle], &wanted) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static struct census_part between(const struct census *census, struct census_row from,
                                  struct census_row to)
{
    size_t first = seek(census, from);
    size_t count = seek(census, to) - first;
    return (struct census_part){.rows = count > 0 ? &census->items[first] : NULL, .count = count};
}

bool census_take(struct census *census)
{
    DIR *proc = opendir("/proc");
    census->count = 0;
    if (proc == NULL) {
        return false;
    }
    for (pid_t pid = 0; (pid = proc_next_id(proc)) != 0;) {
        pid_t group = getpgid(pid);
        pid_t session = group > 0 ? getsid(pid) : -1;
        if (session >= 0) {
            ARRAY_APPEND(census, (struct census_row){session, group, pid});
        }
    }
    (void)closedir(proc);
    if (census->count > 0) {
        qsort(census->items, census->count, sizeof *census->items, compare_rows);
    }
    return true;
}

struct census_part census_session(const struct census *census, pid_t session)
{
    return between(census, (struct census_row){.session = session},
                   (struct census_row){.session = session + 1});
}

struct census_part census_group(const struct census *census, pid_t session, pid_t group)
{
    return between(census, (struct census_row){.session = session, .group = group},
                   (struct census_row){.session = session, .group = group + 1});
}
