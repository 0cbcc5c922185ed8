/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the pages of a RolloutRead and merges them into one table.
 *
 * A path might change after one page is read and before the next. So the pages can disagree about which change is the
 * newest.
 *
 * Invariant: a host counts as "applied" or "refused" only if its report covers the newest change that any page shows.
 */
#include "fs/ctl/core/rollout_table.h"

#include <stdlib.h>

static int compare_rows(const void *a, const void *b)
{
    return ctl_compare((*(Wire__Rollout *const *)a)->path, (*(Wire__Rollout *const *)b)->path);
}

static int compare_reports(const void *a, const void *b)
{
    const Wire__HostReport *left = *(Wire__HostReport *const *)a;
    const Wire__HostReport *right = *(Wire__HostReport *const *)b;
    int order = ctl_compare(left->path, right->path);

    return order != 0 ? order : ctl_compare(left->host, right->host);
}

/* Lists the rows and reports of all pages, sorted. */
static void collect(struct rollout_table *table)
{
    size_t rows = 0;
    size_t reports = 0;

    for (size_t i = 0; i < table->pages.count; i++) {
        rows += table->pages.items[i]->n_rollouts;
        reports += table->pages.items[i]->n_reports;
    }
    table->rows = xcalloc(rows, sizeof(Wire__Rollout *));
    table->reports = xcalloc(reports, sizeof(Wire__HostReport *));
    for (size_t i = 0; i < table->pages.count; i++) {
        const Wire__Answer *page = table->pages.items[i];
        for (size_t row = 0; row < page->n_rollouts; row++) {
            table->rows[table->row_count++] = page->rollouts[row];
        }
        for (size_t report = 0; report < page->n_reports; report++) {
            table->reports[table->report_count++] = page->reports[report];
        }
    }
    qsort(table->rows, table->row_count, sizeof(Wire__Rollout *), compare_rows);
    qsort(table->reports, table->report_count, sizeof(Wire__HostReport *), compare_reports);
}

/* Merges two rows of the same path by adding up their counts. Returns the row that holds the sums. */
static Wire__Rollout *add_rows(Wire__Rollout *a, Wire__Rollout *b)
{
    Wire__Rollout *sum = b->zxid > a->zxid ? b : a;
    const Wire__Rollout *other = sum == a ? b : a;

    if (other->zxid == sum->zxid) {
        sum->applied += other->applied;
        sum->refused += other->refused;
        sum->rollback_services += other->rollback_services;
        sum->stuck += other->stuck;
        sum->missed += other->missed;
    } else {
        sum->missed += other->away;
        sum->waiting += other->applied + other->refused;
    }
    sum->waiting += other->waiting;
    sum->away += other->away;
    sum->pinned += other->pinned;
    sum->unhealthy += other->unhealthy;
    sum->stopped += other->stopped;
    sum->edited += other->edited;
    return sum;
}

static void merge(struct rollout_table *table)
{
    size_t count = 0;

    for (size_t i = 0; i < table->row_count; i++) {
        if (count != 0 && compare_rows(&table->rows[count - 1], &table->rows[i]) == 0) {
            table->rows[count - 1] = add_rows(table->rows[count - 1], table->rows[i]);
        } else {
            table->rows[count++] = table->rows[i];
        }
    }
    table->row_count = count;
    for (size_t i = 0; i < table->report_count; i++) {
        Wire__HostReport *report = table->reports[i];
        const Wire__Rollout *row = rollout_table_find(table, report->path);
        bool has_newest = report->state == WIRE__HOST_STATE__HOST_APPLIED ||
                          report->state == WIRE__HOST_STATE__HOST_REFUSED;
        if (has_newest && (row == NULL || report->zxid < row->zxid)) {
            report->state = WIRE__HOST_STATE__HOST_WAITING;
        }
    }
}

void rollout_table_merge(struct rollout_table *table)
{
    collect(table);
    merge(table);
}

enum err rollout_table_read(struct ctl *ctl, Wire__RolloutRead *read, struct rollout_table *table)
{
    bool is_end = false;

    rollout_table_done(table);
    read->after = 0;
    while (!is_end) {
        Wire__Answer *page = NULL;
        TRY(answers_fetch(&table->pages, ctl, REQUEST(ROLLOUT, rollout, read), &page));
        is_end = page->end;
        if (!is_end && page->next_cookie <= read->after) {
            return ERR_MALFORMED;
        }
        read->after = page->next_cookie;
    }
    rollout_table_merge(table);
    return ERR_OK;
}

void rollout_table_done(struct rollout_table *table)
{
    answers_done(&table->pages);
    free((void *)table->rows);
    free((void *)table->reports);
    *table = (struct rollout_table){.row_count = 0};
}

const Wire__Rollout *rollout_table_find(const struct rollout_table *table, ProtobufCBinaryData path)
{
    Wire__Rollout wanted = {.path = path};
    const Wire__Rollout *key = &wanted;

    if (table->row_count == 0) {
        return NULL; /* An unread table has no array, which bsearch does not allow. */
    }
    Wire__Rollout **found =
        bsearch(&key, table->rows, table->row_count, sizeof(Wire__Rollout *), compare_rows);
    return found != NULL ? *found : NULL;
}

size_t rollout_count_pinned(struct ctl *ctl)
{
    struct rollout_table table = {.row_count = 0};
    size_t count = 0;

    enum err err =
        rollout_table_read(ctl, WIRE(RolloutRead, rollout_read, .at = AT_TARGET(ctl)), &table);
    for (size_t i = 0; err == ERR_OK && i < table.row_count; i++) {
        count += table.rows[i]->only_zxid != 0;
    }
    rollout_table_done(&table);
    return count;
}
