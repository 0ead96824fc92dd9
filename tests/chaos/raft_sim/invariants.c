/* Raft safety invariants, checked after every simulated event.
 *
 * 1. Election safety: a term has one leader, and a member's durable term never
 *    decreases. A member sends no message before its term and vote are durable.
 * 2. Log matching: an index and a term identify the same entry on every disk.
 * 3. A committed entry is durable on a majority of its leader's voters, and
 *    never changes.
 * 4. Leader completeness: a new leader has all entries committed in earlier
 *    terms.
 * 5. libraft's log equals the log on disk plus the pending writes. A restart
 *    loads every write that was reported as durable (disk.c).
 * 6. State machine safety: members that applied the same index applied the same
 *    entry and have the same state hash. The applied index never decreases, and
 *    the log reaches it after every restart.
 * 7. A command executes at most once, however often it is proposed, and an
 *    acknowledged entry is the one that was applied (client.c).
 * 8. A leader commits by counting replicas only for entries of its own term
 *    (Raft, section 5.4.2). A sole voter has no rival that could overwrite others.
 * 9. A configuration is committed once a later entry is applied. Otherwise the
 *    leader would wait for it forever.
 * 10. A member uses the newest configuration of its log (Raft dissertation,
 *    section 4.1). Only a member that is not the leader may lag, while it writes.
 * 11. A snapshot has the configuration that was in effect at its index.
 *
 * Entry 1 is an exception to 2 and 11. A member that has lost its disk writes the
 * last known members there, and the later entries then correct it.
 *
 * Invariants 3, 4 and 6 imply that no acknowledged command is lost. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "sim.h"

static struct reference_entry *
entry_at(struct sim *sim, uint64_t index)
{
	while (sim->checks.log.n <= index) {
		struct reference_entry none = { .term = 0 };

		vec_push(&sim->checks.log, none);
	}
	return &sim->checks.log.items[index];
}

void
check_init(struct sim *sim, unsigned n_voters)
{
	unsigned voters = (1u << n_voters) - 1;

	sim->checks.conf = (struct sim_conf){ .index = 1, .members = voters, .voters = voters };
	entry_at(sim, 1)->term = 1;
}

void
check_fini(struct sim *sim)
{
	for (size_t i = 0; i < sim->checks.log.n; i++)
		vec_fini(&sim->checks.log.items[i].written);
	vec_fini(&sim->checks.log);
	vec_fini(&sim->checks.leaders);
}

void
check_written(struct node *node, raft_index index, const struct model_entry *written)
{
	struct reference_entry *entry = entry_at(node->sim, index);
	raft_term term = written->term;
	uint64_t hash = written->hash;

	if (index == 1)
		return;
	for (size_t i = 0; i < entry->written.n; i += 2) {
		if (entry->written.items[i] != term)
			continue;
		if (entry->written.items[i + 1] != hash)
			sim_fail(node->sim,
			    "member %llu wrote two different entries with index %llu and term %llu",
			    node->id, index, term);
		return;
	}
	vec_push(&entry->written, term);
	vec_push(&entry->written, hash);
}

/* Configurations */

void
check_snapshot(struct node *node, raft_index index, struct sim_conf conf)
{
	struct sim_conf committed = entry_at(node->sim, index)->conf;
	char has[SIM_CONF_TEXT_SIZE], wanted[SIM_CONF_TEXT_SIZE];

	if (committed.index > 1 && !sim_conf_equals(conf, committed))
		sim_fail(node->sim,
		    "the snapshot of member %llu at entry %llu has the members %s instead of %s",
		    node->id, index, sim_conf_format(conf, has),
		    sim_conf_format(committed, wanted));
}

static void
check_conf(struct node *node)
{
	const struct raft *raft = &node->raft;
	struct sim_conf used = sim_conf_from_raft(&raft->configuration, 0);
	struct sim_conf newest = model_conf(&node->disk.model.latest);
	char has[SIM_CONF_TEXT_SIZE], wanted[SIM_CONF_TEXT_SIZE];

	if (sim_conf_equals(used, newest) ||
	    (raft->state != RAFT_LEADER &&
		(shim_pending_appends(node->guard) != 0 || libraft_is_installing(raft))))
		return;
	sim_fail(node->sim, "member %llu uses the members %s, but entry %llu of its log has %s",
	    node->id, sim_conf_format(used, has), newest.index, sim_conf_format(newest, wanted));
}

static void
commit_conf(struct sim *sim, struct sim_conf conf)
{
	struct sim_conf before = sim->checks.conf;
	char text[SIM_CONF_TEXT_SIZE];

	sim->checks.conf = conf;
	sim_trace(sim, "entry %llu commits the members %s", conf.index,
	    sim_conf_format(conf, text));
	if (conf.members != before.members)
		sim_count(sim, conf.members > before.members ? SIM_ADDED : SIM_REMOVED);
	if (conf.voters > before.voters)
		sim_count(sim, SIM_PROMOTED);
	else if (conf.voters < before.voters && __builtin_popcount(conf.voters) == 1)
		sim_count(sim, SIM_SOLE_VOTERS);
}

/* Leaders */

void
check_send(struct node *node)
{
	const struct model_log *durable = &node->disk.model.durable;

	if (durable->term != node->raft.current_term || durable->vote != node->raft.voted_for)
		sim_fail(node->sim,
		    "member %llu sent a message in term %llu before its term and vote were durable",
		    node->id, node->raft.current_term);
}

static void
check_leader(struct node *node)
{
	struct sim *sim = node->sim;
	const struct raft *raft = &node->raft;
	raft_term term = raft->current_term;
	unsigned *leader;

	while (sim->checks.leaders.n <= term)
		vec_push(&sim->checks.leaders, 0);
	leader = &sim->checks.leaders.items[term];
	if (*leader == node->i + 1)
		return;
	if (*leader != 0) {
		sim_fail(sim, "members %u and %llu are both leader in term %llu", *leader, node->id,
		    term);
		return;
	}
	*leader = node->i + 1;
	for (raft_index i = 1; i <= sim->checks.last; i++) {
		const struct reference_entry *entry = entry_at(sim, i);

		if (entry->term == 0 || entry->commit_term >= term ||
		    i <= libraft_log(raft)->snapshot.last_index ||
		    shim_term_at(raft, i) == entry->term)
			continue;
		sim_fail(sim,
		    "member %llu is leader in term %llu but lacks entry %llu, which was committed "
		    "in term %llu",
		    node->id, term, i, entry->commit_term);
		return;
	}
}

/* Commits */

static bool
is_durable(const struct node *node, raft_index index, raft_term term)
{
	const struct model_log *log = &node->disk.model.durable;
	const struct model_entry *entry = model_at(log, index);

	return (entry != NULL && entry->term == term) || log->snapshot_index >= index;
}

/* Returns true if the entry was on a disk that the member has since lost. Its
 * acknowledgment may still arrive, which is safe because the member does not
 * vote until it has resynchronized. */
static bool
was_durable(const struct node *node, raft_index index, raft_term term)
{
	for (size_t i = 0; i < node->lost_entries.n; i += 2)
		if (node->lost_entries.items[i] == index && node->lost_entries.items[i + 1] == term)
			return true;
	return index <= node->lost_snapshot_index;
}

static bool
is_on_majority(const struct sim *sim, unsigned voters, raft_index index, raft_term term)
{
	int n = 0;

	for (unsigned i = 0; i < sim->n_nodes; i++) {
		const struct node *node = &sim->nodes[i];

		n += node_is_in(node, voters) &&
		    (is_durable(node, index, term) || was_durable(node, index, term));
	}
	return n > __builtin_popcount(voters) / 2;
}

static void
check_commit(struct node *node, raft_index index)
{
	struct sim *sim = node->sim;
	struct checks *checks = &sim->checks;
	const struct raft *raft = &node->raft;
	raft_term term = shim_term_at(raft, index);
	struct reference_entry *entry = entry_at(sim, index);
	const struct model_log *log = &node->disk.model.latest;
	char text[SIM_CONF_TEXT_SIZE];

	if (term == 0)
		return; /* The entry was compacted into a snapshot. */
	if (entry->term != 0) {
		if (entry->term != term)
			sim_fail(sim,
			    "member %llu committed entry %llu with term %llu, but it was already "
			    "committed with term %llu",
			    node->id, index, term, entry->term);
		return;
	}
	entry->term = term;
	entry->commit_term = raft->current_term;
	checks->last = MAX(checks->last, index);
	sim_count(sim, SIM_COMMITTED);
	if (raft_state((struct raft *)raft) == RAFT_LEADER &&
	    entry->commit_term != checks->last_term) {
		checks->last_term = entry->commit_term;
		checks->n_terms++;
	}
	if (model_at(log, index) == NULL || model_at(log, raft->commit_index) == NULL) {
		sim_fail(sim, "member %llu committed entry %llu, which it has not written",
		    node->id, raft->commit_index);
		return;
	}
	entry->conf = model_at(log, index)->conf;
	if (entry->conf.index == index)
		commit_conf(sim, entry->conf);
	/* The leader may have appended a configuration since it counted the replicas. */
	if (!is_on_majority(sim, model_conf(log).voters, index, term) &&
	    !is_on_majority(sim, model_at(log, raft->commit_index)->conf.voters, index, term))
		sim_fail(sim,
		    "member %llu committed entry %llu of term %llu in term %llu, but no majority "
		    "of the members %s has it",
		    node->id, index, term, entry->commit_term,
		    sim_conf_format(model_conf(log), text));
}

static void
check_log(struct node *node)
{
	const struct raft *raft = &node->raft;
	raft_index last = raft_last_index((struct raft *)raft);
	raft_index submitted = model_last(&node->disk.model.latest);
	raft_index stored = model_last(&node->disk.model.durable);

	if (last != submitted)
		sim_fail(node->sim,
		    "the log of member %llu ends at entry %llu in memory but at %llu on disk",
		    node->id, last, submitted);
	else if (raft->last_stored > stored)
		sim_fail(node->sim,
		    "member %llu considers entry %llu durable, but its disk ends at %llu", node->id,
		    raft->last_stored, stored);
}

void
check_node(struct node *node)
{
	struct sim *sim = node->sim;
	const struct raft *raft = &node->raft;

	if (raft->current_term < node->seen_term)
		sim_fail(sim, "the term of member %llu decreased from %llu to %llu", node->id,
		    node->seen_term, raft->current_term);
	node->seen_term = node->disk.model.durable.term;
	/* A sole voter leads before its term is durable, but can neither send nor store anything. */
	if (raft_state((struct raft *)raft) == RAFT_LEADER && node->seen_term == raft->current_term)
		check_leader(node);
	for (raft_index i = node->seen_commit + 1; i <= raft->commit_index; i++)
		check_commit(node, i);
	if (raft->commit_index > node->seen_commit &&
	    raft_state((struct raft *)raft) == RAFT_LEADER &&
	    shim_term_at(raft, raft->commit_index) != raft->current_term &&
	    model_conf(&node->disk.model.latest).voters != 1u << node->i)
		sim_fail(sim,
		    "member %llu committed old entry %llu of term %llu in term %llu by counting "
		    "replicas",
		    node->id, raft->commit_index, shim_term_at(raft, raft->commit_index),
		    raft->current_term);
	node->seen_commit = raft->commit_index;
	if (raft->configuration_uncommitted_index != 0 &&
	    raft->configuration_uncommitted_index <= raft->last_applied)
		sim_fail(sim,
		    "member %llu applied entry %llu, but its configuration at entry %llu is still "
		    "uncommitted",
		    node->id, raft->last_applied, raft->configuration_uncommitted_index);
	check_log(node);
	check_conf(node);
}

/* State machine */

void
check_started(struct node *node)
{
	const struct store *store = &node->store;
	struct raft *raft = &node->raft;

	node->seen_commit = node->disk.model.durable.snapshot_index;
	if (store->applied != node->seen_applied)
		sim_fail(node->sim,
		    "member %llu had applied entry %" PRIu64 ", but restarted at %" PRIu64,
		    node->id, node->seen_applied, store->applied);
	else if (raft_last_index(raft) < store->applied)
		sim_fail(node->sim,
		    "the log of member %llu ends at entry %llu, but entry %" PRIu64 " was applied",
		    node->id, raft_last_index(raft), store->applied);
}

void
check_applied(struct node *node, uint64_t index, uint64_t term, const struct blob *blob,
    const struct state_results *results)
{
	struct sim *sim = node->sim;
	struct reference_entry *entry = entry_at(sim, index);
	struct state_status status;
	uint64_t bytes = blob == NULL ? entry->entry_hash : blob_hash(blob);

	if (!store_status(node, &status))
		return;
	/* A snapshot may repeat the applied index, because non-command entries
	 * do not advance it. */
	if (index < node->seen_applied + (blob != NULL))
		sim_fail(sim,
		    "the applied index of member %llu decreased from %" PRIu64 " to %" PRIu64,
		    node->id, node->seen_applied, index);
	node->seen_applied = index;
	if (!entry->applied) {
		entry->applied = true;
		entry->entry_hash = bytes;
		memcpy(entry->state_hash, status.hash, sizeof(entry->state_hash));
		if (results != NULL)
			client_first_applied(sim, blob, index, results);
	}
	if (entry->term != term)
		sim_fail(sim,
		    "member %llu applied entry %" PRIu64 " of term %" PRIu64
		    ", but the committed entry has term %llu",
		    node->id, index, term, entry->term);
	else if (entry->entry_hash != bytes)
		sim_fail(sim,
		    "member %llu applied an entry %" PRIu64 " that differs from the other members'",
		    node->id, index);
	else if (strcmp(entry->state_hash, status.hash) != 0)
		sim_fail(sim,
		    "the state hash of member %llu differs from the other members' at entry "
		    "%" PRIu64,
		    node->id, index);
}

void
check_skipped(struct node *node, uint64_t index, uint64_t term, const struct blob *blob)
{
	const struct reference_entry *entry = entry_at(node->sim, index);

	if (index > node->store.applied || !entry->applied || entry->term != term ||
	    entry->entry_hash != blob_hash(blob))
		sim_fail(node->sim,
		    "member %llu skipped entry %" PRIu64 ", which it has not applied", node->id,
		    index);
}

bool
check_converged(struct sim *sim)
{
	uint64_t applied = 0;

	if (!sim_membership_is_settled(sim))
		return false;
	for (raft_index i = 1; i <= sim->checks.last; i++)
		if (entry_at(sim, i)->applied)
			applied = i;
	for (unsigned i = 0; i < sim->n_nodes; i++) {
		const struct node *node = &sim->nodes[i];

		if (!node_is_in(node, sim->checks.conf.members))
			continue;
		if (!node->up || node->disk_lost || node->store.applied != applied ||
		    node->raft.commit_index < sim->checks.last || node->store.jobs != NULL)
			return false;
	}
	if (applied < sim->clients.last_acked)
		sim_fail(sim,
		    "entry %" PRIu64 " was acknowledged, but entry %" PRIu64
		    " is the last one applied",
		    sim->clients.last_acked, applied);
	return true;
}
