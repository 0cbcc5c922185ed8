/* SPDX-License-Identifier: Apache-2.0
 *
 * Shared by the short answers to four-letter words (zk_words.c) and the long ones (zk_report.c).
 */
#pragma once

#include "server/zk/zk_internal.h"

/* A report is an answer with one line per connection, session or watch. */
enum zk_report_kind {
    REPORT_NONE,
    REPORT_STAT,
    REPORT_CONS,
    REPORT_WCHC,
    REPORT_WCHP,
    REPORT_DUMP,
};

/* Writes the statistics that `srvr` and `stat` share. */
void zk_put_server(struct replica *replica, struct buffer *out);
/* Closes the connection once the whole answer to a four-letter word has been sent. */
void zk_word_answered(struct replica *replica, struct client *client);
/* Sends the first page now and the others in later iterations, then closes the connection. */
void zk_report_begin(struct replica *replica, struct client *client, enum zk_report_kind kind);
