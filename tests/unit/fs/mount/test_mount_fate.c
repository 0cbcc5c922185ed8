/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/publish/fate: what becomes of a change after a failure.
 */
#include "fs/mount/publish/fate.h"

#include "tests/lib/asserts.h"
#include "tests/lib/test.h"

#define LIVES       .has_open_writers = true
#define AGAIN       FATE_SEND_AGAIN, LATER_STAY
#define KEEP        FATE_KEEP, LATER_STAY
#define HERE        FATE_APPLY_HERE, LATER_STAY
#define DROP(later) FATE_DROP, (later)

static const struct {
    const char *story;
    struct fate_facts facts;
    struct fate fate;
} table[] = {
    {"a daemon's log meets a full disk", {.cause = ERR_DISK_LOW, .appends = true, LIVES}, {KEEP}},
    {"or its quota", {.cause = ERR_QUOTA, .shape = SHAPE_EXTENDS, LIVES}, {KEEP}},
    {"its lock is no obstacle while the session lives",
     {.cause = ERR_DISK_LOW, .is_guarded = true, LIVES},
     {KEEP}},
    {"fsync meets a full disk",
     {.cause = ERR_DISK_LOW, .is_asked = true, LIVES},
     {DROP(LATER_STAY)}},
    {"the writer has ended meanwhile",
     {.cause = ERR_DISK_LOW, .appends = true},
     {DROP(LATER_STAY)}},
    {"a script has ended on a full disk",
     {.cause = ERR_DISK_LOW, .is_asked = true, .may_wait = true},
     {KEEP}},
    {"so has a locked job",
     {.cause = ERR_DISK_LOW, .is_asked = true, .may_wait = true, .is_fenced = true},
     {DROP(LATER_STAY)}},
    {"that job is still in its close",
     {.cause = ERR_DISK_LOW,
      .is_asked = true,
      .may_wait = true,
      .is_fenced = true,
      .holds_writer = true},
     {KEEP}},
    {"twice the quota is full",
     {.cause = ERR_QUOTA, .is_asked = true, .may_wait = true},
     {DROP(LATER_STAY)}},
    {"a late rewrite still has its writer",
     {.cause = ERR_OVERTAKEN, .shape = SHAPE_REPLACES},
     {AGAIN}},
    {"its writer has gone",
     {.cause = ERR_OVERTAKEN, .shape = SHAPE_REPLACES, .has_ended_writer = true},
     {DROP(LATER_REFUSED)}},
    {"the permission is gone",
     {.cause = ERR_ACCESS, .shape = SHAPE_EXTENDS, LIVES},
     {DROP(LATER_DROPPED)}},
    {"the outcome is unknown",
     {.cause = ERR_TIMEOUT, .shape = SHAPE_FILLS, LIVES},
     {DROP(LATER_INCOMPLETE)}},
    {"a condition cannot be mixed with later writes",
     {.cause = ERR_DISK_LOW, .is_conditional = true, LIVES},
     {DROP(LATER_STAY)}},
    {"the writer knows of a refused part",
     {.cause = ERR_QUOTA, .shape = SHAPE_REPLACES, .is_incomplete = true, LIVES},
     {.action = FATE_DROP, .later = LATER_REFUSED}},

    {"a server's output was in flight",
     {.cause = ERR_SESSION_EXPIRED, .shape = SHAPE_EXTENDS, LIVES},
     {KEEP}},
    {"an append was in flight",
     {.cause = ERR_SESSION_EXPIRED, .appends = true, LIVES},
     {DROP(LATER_STAY)}},
    {"a write under a lost lock was in flight",
     {.cause = ERR_SESSION_EXPIRED, .is_guarded = true, LIVES},
     {DROP(LATER_STAY)}},
    {"a close was waiting",
     {.cause = ERR_SESSION_EXPIRED, .shape = SHAPE_REPLACES, .is_asked = true, LIVES},
     {DROP(LATER_REFUSED)}},
    {"an append was not sent yet",
     {.cause = ERR_SESSION_EXPIRED, .is_unsent = true, .appends = true, .is_asked = true, LIVES},
     {KEEP}},
    {"the file was closed before its change was sent",
     {.cause = ERR_SESSION_EXPIRED, .is_unsent = true},
     {DROP(LATER_STAY)}},
    {"a lock holder's change was not sent yet",
     {.cause = ERR_SESSION_EXPIRED, .is_unsent = true, .is_fenced = true, LIVES},
     {DROP(LATER_STAY)}},
    {"an upload has ended with its session",
     {.cause = ERR_SESSION_EXPIRED, .has_crossed = true, .is_asked = true},
     {AGAIN}},
    {"the next session lacks the upload", {.cause = ERR_STAGE_LOST, .has_crossed = true}, {AGAIN}},
    {"the ensemble was restored meanwhile",
     {.cause = ERR_SESSION_EXPIRED, .has_crossed = true, .is_fenced = true, LIVES},
     {DROP(LATER_STAY)}},
    {"the replicas no longer know whether it was applied",
     {.cause = ERR_ANSWER_LOST, .has_crossed = true, .appends = true, LIVES},
     {DROP(LATER_STAY)}},

    {"another host has filled the empty file",
     {.cause = ERR_INVALID, .has_chunks = true, .is_asked = true},
     {AGAIN}},
    {"the chunks sent ahead are gone", {.cause = ERR_STAGE_LOST, .has_chunks = true}, {AGAIN}},
    {"parts have no other form", {.cause = ERR_STAGE_LOST, LIVES}, {DROP(LATER_STAY)}},
    {"the file was removed", {.cause = ERR_STALE, .is_asked = true}, {HERE}},
    {"linkat can be repeated",
     {.cause = ERR_NO_NODE, .is_unnamed = true, .is_asked = true},
     {KEEP}},
};

TEST(each_failure_of_the_table_has_its_fate)
{
    for (size_t i = 0; i < COUNT(table); i++) {
        const struct fate found = fate_decide(&table[i].facts);
        const struct fate *right = &table[i].fate;
        if (found.action != right->action || found.later != right->later) {
            fail_msg("%s: action %d, later %d", table[i].story, found.action, found.later);
        }
    }
}

static void check_invariants(const struct fate_facts *facts)
{
    const struct fate fate = fate_decide(facts);
    if (fate.action == FATE_KEEP && facts->cause == ERR_DISK_LOW && facts->may_wait &&
        facts->is_asked) {
        assert_true(facts->holds_writer || (!facts->is_fenced && !facts->is_guarded));
    } else if (fate.action == FATE_KEEP && !(facts->cause == ERR_DISK_LOW && facts->may_wait)) {
        assert_true(facts->has_open_writers);
        assert_true(!facts->is_fenced || facts->cause != ERR_SESSION_EXPIRED);
        assert_true(facts->is_unsent || !facts->is_asked);
        assert_true(facts->is_unsent || !facts->appends ||
                    (facts->cause != ERR_SESSION_EXPIRED && facts->cause != ERR_TIMEOUT));
    }
    assert_true(fate.action != FATE_SEND_AGAIN || facts->cause != ERR_SESSION_EXPIRED ||
                (facts->has_crossed && !facts->is_fenced));
}

TEST(the_invariants_hold_for_every_error_and_all_facts_of_a_named_file)
{
#define CAUSE(name, number, errno_value, text) ERR_##name,
    static const enum err causes[] = {ERR_TABLE(CAUSE)};
    for (size_t i = 1; i < COUNT(causes); i++) {
        for (unsigned bits = 0; bits < 1u << 14; bits++) {
            check_invariants(&(struct fate_facts){.cause = causes[i],
                                                  .shape = (enum fate_shape)(bits & 3u),
                                                  .is_unsent = causes[i] == ERR_SESSION_EXPIRED &&
                                                               (bits & 4u) != 0,
                                                  .appends = (bits & 8u) != 0,
                                                  .has_chunks = (bits & 16u) != 0,
                                                  .is_incomplete = (bits & 32u) != 0,
                                                  .is_conditional = (bits & 64u) != 0,
                                                  .is_guarded = (bits & 128u) != 0,
                                                  .is_asked = (bits & 256u) != 0,
                                                  .has_open_writers = (bits & 512u) != 0,
                                                  .is_fenced = (bits & 1024u) != 0,
                                                  .has_crossed = (bits & 2048u) != 0,
                                                  .may_wait = (bits & 4096u) != 0,
                                                  .holds_writer = (bits & 8192u) != 0});
        }
    }
}
