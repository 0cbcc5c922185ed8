/* SPDX-License-Identifier: Apache-2.0
 *
 * Talks to systemd and its journal. These small protocols are stable, and libsystemd cannot be linked statically. Without
 * systemd, every function does nothing.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* Sends a state such as "READY=1" to the service manager, as sd_notify(3) does. A long state is cut. */
void systemd_notify(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Sends the first line of the text as the unit's status. Drops it rather than wait for a busy service manager. */
void systemd_show_status(const char *text);

/* Returns the time within which this process must send "WATCHDOG=1", or 0 if it need not. */
uint64_t systemd_watchdog_us(void);

/* Returns a descriptor whose lines go to the journal under this name, or -1. A line may begin with its priority.
 * The caller closes the descriptor. */
int systemd_open_journal(const char *name);

/* True if the host is shutting down. Runs systemctl, during a boot twice, and blocks for up to 3 s each time; false if
 * that gives no answer. */
bool systemd_is_stopping(void);
