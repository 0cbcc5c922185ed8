/* SPDX-License-Identifier: Apache-2.0
 *
 * The rules of replication, seen from the follower: dissertation 3.5 (log matching), 3.6;
 * docs/consensus.md, "Replication". Node 1 is real, the test is its leader.
 */
#include "tests/lib/raft_ensemble.h"
#include "tests/lib/test.h"

#define ENTRIES_MAX 8u

/* Node 1 of three; its disk holds entry 1 and then entries of these terms (0 ends them). */
static struct ensemble *follower(const uint64_t *terms)
{
    struct ensemble *e = ensemble_new(3, 0, 1);

    e->by_hand = true;
    for (uint64_t id = 1; id <= 3; id++) {
        ensemble_crash(e, id, 0);
    }
    for (; *terms != 0; terms++) {
        ensemble_disk_add(e, 1, *terms, "d");
    }
    ensemble_start(e, 1, 1);
    return e;
}

/* An append from leader 2, with entries of these terms (0 ends them) after (index, term). */
static enum err append(struct ensemble *e, uint64_t term, uint64_t index, uint64_t index_term,
                       const uint64_t *terms, uint64_t commit)
{
    struct raft_entry *entries[ENTRIES_MAX];
    size_t count = 0;
    enum err err = ERR_OK;

    for (; terms[count] != 0; count++) {
        entries[count] = raft_entry_new(RAFT_ENTRY_COMMAND, "x", 1);
        entries[count]->index = index + 1 + count;
        entries[count]->term = terms[count];
    }
    err = ensemble_message(e, (struct raft_message){.type = RAFT_MSG_APPEND,
                                                    .from = 2,
                                                    .to = 1,
                                                    .term = term,
                                                    .log_index = index,
                                                    .log_term = index_term,
                                                    .commit = commit,
                                                    .entries = entries,
                                                    .entry_count = count});
    for (size_t i = 0; i < count; i++) {
        raft_entry_unref(entries[i]);
    }
    return err;
}

/* A list of terms that ends with 0. */
#define TERMS(...) ((const uint64_t[]){__VA_ARGS__})

/* Returns the newest answer to an append. Its log_index is UINT64_MAX if there is none. */
static struct raft_message answer(const struct ensemble *e)
{
    struct raft_message found = {.log_index = UINT64_MAX};

    for (const struct ensemble_packet *p = e->packets; p != NULL; p = p->next) {
        if (p->message.type == RAFT_MSG_APPEND_ANSWER) {
            found = p->message;
        }
    }
    return found;
}

static void assert_acknowledged(struct ensemble *e, uint64_t index)
{
    struct raft_message found = answer(e);

    assert_false(found.reject);
    assert_int_equal(found.log_index, index);
    ensemble_drop_all(e, 0, 0);
}

static void assert_rejected(struct ensemble *e, uint64_t index, uint64_t hint, uint64_t hint_term)
{
    struct raft_message found = answer(e);

    assert_true(found.reject);
    assert_int_equal(found.log_index, index);
    assert_int_equal(found.hint_index, hint);
    assert_int_equal(found.hint_term, hint_term);
    ensemble_drop_all(e, 0, 0);
}

TEST(follower_rejects_entries_of_an_older_term)
{
    struct ensemble *e = follower(TERMS(2, 0));

    assert_int_equal(append(e, 5, 2, 2, TERMS(5, 0), 1), ERR_OK);
    ensemble_sync(e, 1);
    ensemble_drop_all(e, 0, 0);
    assert_int_equal(append(e, 4, 2, 2, TERMS(4, 4, 0), 4), ERR_OK);
    ensemble_sync(e, 1);
    assert_int_equal(ensemble_status(e, 1).last_index, 3);
    assert_int_equal(ensemble_entry_term(e, 1, 3), 5);
    assert_int_equal(ensemble_status(e, 1).commit_index, 1);
    assert_int_equal(answer(e).term, 5);
    assert_true(answer(e).reject);
    ensemble_free(e);
}

TEST(a_follower_acknowledges_only_durable_entries)
{
    struct ensemble *e = follower(TERMS(2, 0));

    assert_int_equal(append(e, 2, 2, 2, TERMS(2, 2, 0), 1), ERR_OK);
    assert_acknowledged(e, 2); /* the position before the entries matches, and is durable */
    assert_int_equal(append(e, 2, 4, 2, TERMS(2, 0), 1), ERR_OK);
    assert_int_equal(answer(e).log_index, UINT64_MAX);
    assert_true(ensemble_sync_one(e, 1));
    assert_acknowledged(e, 4);
    assert_true(ensemble_sync_one(e, 1));
    assert_acknowledged(e, 5);
    ensemble_free(e);
}

TEST(follower_rejects_a_gap_and_says_where_it_ends)
{
    struct ensemble *e = follower(TERMS(2, 2, 0));

    assert_int_equal(append(e, 3, 9, 3, TERMS(3, 0), 9), ERR_OK);
    ensemble_sync(e, 1);
    assert_rejected(e, 9, 3, 2);
    assert_int_equal(ensemble_status(e, 1).last_index, 3);
    assert_int_equal(ensemble_status(e, 1).commit_index, 1);
    ensemble_free(e);
}

TEST(a_follower_rejects_a_position_of_another_term_with_a_hint_that_skips_the_term)
{
    struct ensemble *e = follower(TERMS(2, 0));

    /* Entries 3 to 6 have term 3, and arrive after the node's start. */
    assert_int_equal(append(e, 3, 2, 2, TERMS(3, 3, 3, 3, 0), 1), ERR_OK);
    ensemble_sync(e, 1);
    ensemble_drop_all(e, 0, 0);
    /* The leader of term 5 has entries of term 2 up to index 6. */
    assert_int_equal(append(e, 5, 6, 2, TERMS(5, 0), 1), ERR_OK);
    ensemble_sync(e, 1);
    assert_rejected(e, 6, 2, 2);
    assert_int_equal(ensemble_status(e, 1).last_index, 6);
    ensemble_free(e);
}

TEST(follower_replaces_a_suffix_that_conflicts_in_one_save)
{
    struct ensemble *e = follower(TERMS(2, 0));

    assert_int_equal(append(e, 3, 2, 2, TERMS(3, 3, 3, 0), 1), ERR_OK);
    ensemble_sync(e, 1);
    assert_int_equal(append(e, 5, 3, 3, TERMS(5, 0), 1), ERR_OK);
    assert_int_equal(ensemble_status(e, 1).durable_index, 3);
    ensemble_sync(e, 1);
    assert_int_equal(ensemble_status(e, 1).last_index, 4);
    assert_int_equal(e->node[1].entry_count, 4);
    assert_int_equal(e->node[1].entries[2]->term, 3);
    assert_int_equal(e->node[1].entries[3]->term, 5);
    assert_acknowledged(e, 4);
    ensemble_free(e);
}

TEST(an_older_and_shorter_append_removes_nothing)
{
    struct ensemble *e = follower(TERMS(2, 0));

    assert_int_equal(append(e, 2, 2, 2, TERMS(2, 2, 2, 0), 1), ERR_OK);
    ensemble_sync(e, 1);
    ensemble_drop_all(e, 0, 0);
    assert_int_equal(append(e, 2, 2, 2, TERMS(2, 0), 1), ERR_OK); /* reordered by the network */
    assert_int_equal(ensemble_status(e, 1).last_index, 5);
    assert_int_equal(ensemble_status(e, 1).durable_index, 5);
    assert_null(e->node[1].saves);
    assert_acknowledged(e, 5);
    ensemble_free(e);
}

TEST(entries_of_an_older_leader_are_not_acknowledged_to_the_new_one)
{
    struct ensemble *e = follower(TERMS(2, 0));

    assert_int_equal(append(e, 2, 2, 2, TERMS(2, 2, 0), 1), ERR_OK);
    /* Entries 3 and 4 are on their way to the disk. The next leader's log ends with 2. */
    assert_int_equal(append(e, 3, 2, 2, TERMS(0), 1), ERR_OK);
    ensemble_sync(e, 1);
    assert_int_equal(ensemble_status(e, 1).durable_index, 4);
    assert_acknowledged(e, 2);
    ensemble_free(e);
}

TEST(an_overtaken_save_does_not_count_for_the_entries_that_replaced_it)
{
    struct ensemble *e = follower(TERMS(2, 0));

    /* two saves: the term, then the entries */
    assert_int_equal(append(e, 3, 2, 2, TERMS(3, 3, 0), 1), ERR_OK);
    assert_int_equal(append(e, 4, 2, 2, TERMS(4, 0), 1), ERR_OK);
    /* the first entries again (ABA) */
    assert_int_equal(append(e, 5, 2, 2, TERMS(3, 3, 0), 1), ERR_OK);
    ensemble_drop_all(e, 0, 0);
    assert_true(ensemble_sync_one(e, 1));
    assert_int_equal(e->node[1].entry_count, 4);
    assert_int_equal(ensemble_status(e, 1).durable_index, 2);
    assert_int_equal(answer(e).log_index, UINT64_MAX);
    ensemble_sync(e, 1);
    assert_int_equal(ensemble_status(e, 1).durable_index, 4);
    assert_acknowledged(e, 4);
    ensemble_free(e);
}

TEST(a_truncation_waits_until_the_saves_before_it_are_done)
{
    struct ensemble *e = follower(TERMS(2, 0));

    assert_int_equal(append(e, 2, 2, 2, TERMS(2, 2, 0), 1), ERR_OK);
    size_t saved = e->node[1].saved_entries;
    assert_int_equal(append(e, 3, 2, 2, TERMS(3, 0), 1), ERR_OK);
    assert_int_equal(e->node[1].saved_entries, saved);
    assert_true(ensemble_sync_one(e, 1));
    assert_int_equal(e->node[1].saved_entries, saved + 1);
    ensemble_sync(e, 1);
    assert_int_equal(e->node[1].entry_count, 3);
    assert_int_equal(e->node[1].entries[2]->term, 3);
    ensemble_free(e);
}

TEST(matching_entries_on_disk_are_not_written_again)
{
    struct ensemble *e = follower(TERMS(2, 2, 3, 3, 0));

    /* The node does not know the terms of its old entries at first. A later entry that matches proves that they all
     * match. */
    assert_int_equal(append(e, 4, 1, 1, TERMS(2, 2, 3, 3, 4, 0), 1), ERR_OK);
    assert_int_equal(e->node[1].fetches, 0);
    assert_int_equal(e->node[1].saved_entries, 1);
    ensemble_sync(e, 1);
    assert_acknowledged(e, 6);
    ensemble_free(e);
}

TEST(terms_on_disk_are_read_before_anything_is_removed)
{
    struct ensemble *e = follower(TERMS(2, 2, 3, 3, 0));

    assert_int_equal(append(e, 4, 1, 1, TERMS(2, 2, 0), 1), ERR_OK);
    assert_int_equal(e->node[1].fetches, 1);
    ensemble_sync(e, 1);
    assert_int_equal(ensemble_status(e, 1).last_index, 5);
    assert_int_equal(append(e, 4, 1, 1, TERMS(2, 2, 0), 1), ERR_OK); /* sent again */
    assert_acknowledged(e, 3);
    assert_int_equal(ensemble_status(e, 1).last_index, 5);
    assert_int_equal(append(e, 4, 3, 2, TERMS(4, 0), 1), ERR_OK);
    ensemble_sync(e, 1);
    assert_int_equal(e->node[1].entry_count, 4);
    assert_int_equal(e->node[1].entries[3]->term, 4);
    assert_int_equal(e->node[1].fetches, 1);
    ensemble_free(e);
}

TEST(many_entries_on_disk_are_read_in_parts)
{
    struct ensemble *e = follower(TERMS(2, 2, 3, 3, 3, 4, 4, 5, 5, 5, 5, 6, 0));

    assert_int_equal(append(e, 7, 9, 4, TERMS(7, 0), 1), ERR_OK);
    assert_int_equal(e->node[1].fetches, 3); /* each fetch reads four entries */
    assert_int_equal(append(e, 7, 9, 4, TERMS(7, 0), 1), ERR_OK);
    ensemble_sync(e, 1);
    assert_rejected(e, 9, 8, 4);
    ensemble_free(e);
}

TEST(the_commit_index_goes_no_further_than_the_append)
{
    struct ensemble *e = follower(TERMS(2, 0));

    assert_int_equal(append(e, 3, 2, 2, TERMS(3, 3, 3, 0), 1), ERR_OK);
    ensemble_sync(e, 1);
    /* The next leader has committed up to index 5, but its entries differ. */
    assert_int_equal(append(e, 5, 2, 2, TERMS(0), 5), ERR_OK);
    assert_int_equal(ensemble_status(e, 1).commit_index, 2);
    assert_int_equal(append(e, 5, 2, 2, TERMS(4, 0), 5), ERR_OK);
    assert_int_equal(ensemble_status(e, 1).commit_index, 3);
    ensemble_free(e);
}

TEST(only_durable_entries_are_applied)
{
    struct ensemble *e = follower(TERMS(2, 0));

    assert_int_equal(append(e, 2, 2, 2, TERMS(2, 2, 0), 4), ERR_OK);
    assert_int_equal(ensemble_status(e, 1).commit_index, 4);
    assert_int_equal(e->node[1].applied_index, 2);
    ensemble_sync(e, 1);
    assert_int_equal(e->node[1].applied_index, 4);
    ensemble_free(e);
}

TEST(an_append_that_contradicts_a_committed_entry_is_refused)
{
    struct ensemble *e = follower(TERMS(2, 0));

    assert_int_equal(append(e, 2, 2, 2, TERMS(2, 2, 0), 4), ERR_OK);
    ensemble_sync(e, 1);
    assert_int_equal(append(e, 3, 2, 2, TERMS(3, 0), 3), ERR_MALFORMED);
    assert_int_equal(ensemble_entry_term(e, 1, 3), 2);
    assert_int_equal(ensemble_status(e, 1).last_index, 4);
    ensemble_free(e);
}

TEST(malformed_messages_are_refused_and_change_nothing)
{
    struct ensemble *e = follower(TERMS(2, 0));
    struct raft_entry *entry = raft_entry_new(RAFT_ENTRY_COMMAND, "x", 1);
    struct raft_message good = {.type = RAFT_MSG_APPEND,
                                .from = 2,
                                .to = 1,
                                .term = 9,
                                .log_index = 2,
                                .log_term = 2,
                                .entries = &entry,
                                .entry_count = 1};
    struct raft_message bad = good;

    entry->index = 4; /* a hole */
    entry->term = 3;
    assert_int_equal(ensemble_message(e, bad), ERR_MALFORMED);
    entry->index = 3;
    entry->term = 1; /* older than the previous entry's term */
    assert_int_equal(ensemble_message(e, bad), ERR_MALFORMED);
    entry->term = 10; /* newer than the leader's term */
    assert_int_equal(ensemble_message(e, bad), ERR_MALFORMED);
    entry->term = 3;
    entry->type = 7;
    assert_int_equal(ensemble_message(e, bad), ERR_MALFORMED);
    entry->type = RAFT_ENTRY_MEMBERS; /* "x" is no list of members */
    assert_int_equal(ensemble_message(e, bad), ERR_MALFORMED);
    entry->type = RAFT_ENTRY_COMMAND;
    bad.type = RAFT_MSG_HEARTBEAT; /* a heartbeat with entries */
    assert_int_equal(ensemble_message(e, bad), ERR_MALFORMED);
    bad = good;
    bad.from = 1;
    assert_int_equal(ensemble_message(e, bad), ERR_MALFORMED);
    bad = good;
    bad.term = 0;
    assert_int_equal(ensemble_message(e, bad), ERR_MALFORMED);
    bad = good;
    bad.log_index = UINT64_MAX;
    assert_int_equal(ensemble_message(e, bad), ERR_MALFORMED);
    assert_int_equal(ensemble_status(e, 1).term, 2);
    assert_int_equal(ensemble_status(e, 1).last_index, 2);
    assert_int_equal(ensemble_message(e, good), ERR_OK);
    raft_entry_unref(entry);
    ensemble_free(e);
}

TEST(an_entry_that_is_already_there_is_not_saved_twice)
{
    struct ensemble *e = follower(TERMS(2, 0));

    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(append(e, 2, 2, 2, TERMS(2, 2, 0), 1), ERR_OK);
    }
    assert_int_equal(e->node[1].saved_entries, 2);
    ensemble_sync(e, 1);
    assert_acknowledged(e, 4);
    ensemble_free(e);
}

TEST(a_heartbeat_with_a_round_is_answered_and_one_without_is_not)
{
    struct ensemble *e = follower(TERMS(2, 0));
    struct raft_message heartbeat = {
        .type = RAFT_MSG_HEARTBEAT, .from = 2, .to = 1, .term = 2, .commit = 2};

    assert_int_equal(ensemble_message(e, heartbeat), ERR_OK);
    assert_int_equal(ensemble_packet_count(e), 0);
    assert_int_equal(e->node[1].applied_index, 2);
    heartbeat.context = 17;
    assert_int_equal(ensemble_message(e, heartbeat), ERR_OK);
    assert_int_equal(ensemble_find(e, RAFT_MSG_HEARTBEAT_ANSWER, 2)->message.context, 17);
    ensemble_free(e);
}
