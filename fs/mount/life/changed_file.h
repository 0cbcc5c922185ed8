/* SPDX-License-Identifier: Apache-2.0
 *
 * A reload keeps the settings with which a mount has started. This module says so if its mount file has others by now.
 */
#pragma once

/* Call at a start from a mount file. The path is kept in the environment, which survives each restart. */
void changed_file_remember(const char *path);

/* Logs each setting of that file that differs from the last three arguments: options, servers and mount point. A relative
 * path begins at `dir`. A child does the work, because the file may be on a disk that hangs. The caller collects it. */
void changed_file_report(int dir, int argc, char *const *argv);
