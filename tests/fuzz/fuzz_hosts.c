/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the reader of the file `hosts`. It keeps the records before any damage. These can be listed, and saving and
 * reading them again loses none.
 *
 * The checksums of the frames would stop almost every input. So the input is also read as the message of a correct
 * frame.
 */
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/logging.h"
#include "common/wire/frame.h"
#include "server/clients/host_records.h"
#include "server/clients/hosts.h"
#include "tests/lib/replica_fixture.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Reads a file into a replica that has no records. Returns their number, and saves them in *out_saved. */
static size_t read_and_save(struct replica *replica, const uint8_t *bytes, size_t len,
                            struct buffer *out_saved)
{
    Wire__Hosts *page = NULL;
    size_t count = 0;

    host_records_free(replica->host_records);
    replica->host_records = host_records_new();
    CHECK(replica->host_records != NULL);
    enum err err = host_records_unpack(replica, bytes, len);
    CHECK(err == ERR_OK || err == ERR_MALFORMED);
    for (const struct host_record *record = host_records_seek(replica, &(struct host_id){.key = 0});
         record != NULL; record = host_records_next(record)) {
        CHECK(!host_record_is_live(replica, record));
        count++;
    }
    CHECK(hosts_page(replica, WIRE(HostsRead, hosts_read, ), &page) == ERR_OK);
    free(page);
    CHECK(host_records_pack(replica, out_saved) == ERR_OK);
    return count;
}

static void check_file(struct replica *replica, const uint8_t *bytes, size_t len)
{
    struct buffer first = {0};
    struct buffer second = {0};
    size_t count = read_and_save(replica, bytes, len, &first);

    CHECK_OP(read_and_save(replica, first.data, first.len, &second), ==, count);
    buffer_done(&first);
    buffer_done(&second);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static void *fixture;
    struct buffer framed = {0};
    size_t start = 0;

    if (fixture == NULL) {
        logging_set_level(LOG_LEVEL_NONE);
        (void)replica_fixture_begin(&fixture, (struct replica_settings){0});
    }
    check_file(the_fixture->replica, data, size);
    CHECK(frame_begin(&framed, &start) == ERR_OK);
    buffer_append(&framed, data, size);
    if (frame_end(&framed, start, /* raw_len */ 0) == ERR_OK) {
        check_file(the_fixture->replica, framed.data, framed.len);
    }
    buffer_done(&framed);
    return 0;
}
