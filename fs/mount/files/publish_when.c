/* SPDX-License-Identifier: Apache-2.0
 *
 * The rule of docs/filesystem.md, "When a file is published".
 */
#include "fs/mount/files/publish_when.h"

bool publish_at_flush(const struct publish_question *question)
{
    if (question->flusher == 0 || question->writers_alive > 0) {
        return false;
    }
    bool opener = question->opener != 0 && question->flusher == question->opener;
    bool stands_in = question->opener_gone && question->flusher_wrote;
    return question->closed || (question->written && (opener || stands_in));
}
