/* SPDX-License-Identifier: Apache-2.0
 *
 * A tree that founds a new ensemble skips the inos that earlier ensembles may have used.
 */
#include "tests/lib/tree_steps.h"

#define SECOND_US UINT64_C(1000000)
#define NOW_US    (UINT64_C(1800000000) * SECOND_US)

TREE_FIXTURE(NULL);

static void found_at(uint64_t index)
{
    tree_set_origin(TREE, &(struct tree_origin){.index = index});
}

static uint64_t new_ino(const char *path)
{
    make_plain(path, "");
    return attr_of(path).ino;
}

/* Otherwise an older snapshot would start below the ensemble that a newer one has founded just before. */
TEST_F(the_first_ino_depends_only_on_the_time)
{
    (void)new_ino("/earlier");
    found_at(NOW_US);
    assert_int_equal(new_ino("/first"), NOW_US / 256);
    found_at(NOW_US + 60 * SECOND_US);
    assert_int_equal(new_ino("/second"), (NOW_US + 60 * SECOND_US) / 256);
}

TEST_F(a_tree_whose_inos_have_outrun_the_time_skips_some_too)
{
    char path[16];
    uint64_t last = 0;

    found_at(NOW_US);
    for (int i = 0; i < 100; i++) {
        (void)snprintf(path, sizeof path, "/%d", i);
        last = new_ino(path);
    }
    found_at(last_zxid() + UINT64_C(50) * 256);
    assert_int_equal(new_ino("/next"), last + 1 + 50);
}

TEST_F(inos_fit_into_a_nodeid_while_zxids_fit_into_json)
{
    found_at((UINT64_C(1) << 53) - SECOND_US);
    assert_true(new_ino("/first") < UINT64_C(1) << 45);
}
