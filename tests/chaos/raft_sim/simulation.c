/* Runs the simulation of one seed. Fault phases and recovery phases alternate
 * until enough entries and terms are committed. In a final phase without
 * clients all members must converge, and again after one of them loses its
 * disk. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "sim.h"

enum {
	RECOVERY_MAX_MS = 30000, /* deadline for progress without faults */
	PROGRESS_MIN_ACKS = 10, /* acknowledged commands that count as progress */
	FAULT_PHASE_MIN_MS = 1000,
	FAULT_PHASE_MAX_MS = 12000,
	ROUNDS_MAX = 60,
};

unsigned
sim_rand_below(struct sim *sim, unsigned n)
{
	return n == 0 ? 0 : (unsigned)rng_below(&sim->rng, n);
}

unsigned
sim_rand_range(struct sim *sim, unsigned low, unsigned high)
{
	return low + sim_rand_below(sim, high - low + 1);
}

bool
sim_chance(struct sim *sim, unsigned permille)
{
	return sim_rand_below(sim, 1000) < permille;
}

void
sim_count(struct sim *sim, enum sim_count count)
{
	sim->counts[count]++;
}

void
sim_fail(struct sim *sim, const char *fmt, ...)
{
	va_list ap;

	if (sim->failed)
		return;
	sim->failed = true;
	va_start(ap, fmt);
	vsnprintf(sim->failure, sizeof(sim->failure), fmt, ap);
	va_end(ap);
}

void
sim_trace(const struct sim *sim, const char *fmt, ...)
{
	va_list ap;

	if (!sim->options->verbose)
		return;
	printf("%10.3f ms  ", (double)sim->now / SIM_US_PER_MS);
	va_start(ap, fmt);
	vprintf(fmt, ap);
	va_end(ap);
	printf("\n");
}

void
sim_schedule(struct sim *sim, uint64_t us, enum event_kind kind, struct node *node, void *data)
{
	struct event event = { .at = sim->now + us,
		.kind = kind,
		.node = node,
		.epoch = node == NULL ? 0 : node->epoch,
		.data = data };

	event_add(&sim->queue, event);
}

/* Event loop */

typedef bool done_fn(struct sim *sim, uint64_t data);

static void
step(struct sim *sim, struct event *event)
{
	sim->now = event->at;
	sim->n_events++;
	sim->digest = rng_mix(sim->digest ^ event->at ^ (uint64_t)event->kind << 56 ^
	    (event->node == NULL ? 0 : (uint64_t)event->node->id << 48));
	if (event->kind == EVENT_CLIENT)
		client_event(sim);
	else if (event->kind == EVENT_FAULT)
		fault_event(sim);
	else if (event->kind == EVENT_PARTITION)
		fault_partition_event(event->node);
	else
		node_event(event->node, event);
}

/* Processes events until `done` returns true or `ms` of virtual time have
 * passed. Returns false on timeout or failure. */
static bool
run_until(struct sim *sim, unsigned ms, done_fn *done, uint64_t data)
{
	uint64_t end = sim->now + (uint64_t)ms * SIM_US_PER_MS;
	struct event event;

	while (!sim->failed) {
		if (done != NULL && done(sim, data))
			return true;
		if (sim->n_events > SIM_EVENTS_MAX) {
			sim_fail(sim, "livelock: the run exceeded %d events", SIM_EVENTS_MAX);
			break;
		}
		if (!event_pop(&sim->queue, &event))
			break;
		if (event.at > end) {
			event_add(&sim->queue, event);
			sim->now = end;
			break;
		}
		step(sim, &event);
	}
	return false;
}

static bool
has_progress(struct sim *sim, uint64_t acked)
{
	return sim->clients.n_acked >= acked + PROGRESS_MIN_ACKS;
}

static bool
has_caught_up(struct sim *sim, uint64_t index)
{
	/* A spare gets no entries. It must be a voter by the end of the run. */
	unsigned replicas = sim->checks.conf.voters | sim->checks.conf.learners;

	for (unsigned i = 0; i < sim->n_nodes; i++)
		if (node_is_in(&sim->nodes[i], replicas) &&
		    (!sim->nodes[i].up || sim->nodes[i].raft.last_applied < index ||
			sim->nodes[i].store.jobs != NULL))
			return false;
	return true;
}

static bool
has_converged(struct sim *sim, uint64_t data)
{
	UNUSED(data);
	return check_converged(sim);
}

static void
run_recovery_phase(struct sim *sim)
{
	raft_index committed = sim->checks.last;

	sim_trace(sim, "recovery phase; %llu entries are committed", committed);
	fault_heal(sim);
	if (!run_until(sim, RECOVERY_MAX_MS, has_progress, sim->clients.n_acked))
		sim_fail(sim, "no progress within %d s after all faults were healed",
		    RECOVERY_MAX_MS / 1000);
	else if (!run_until(sim, RECOVERY_MAX_MS, has_caught_up, committed))
		sim_fail(sim, "not all members applied entry %llu within %d s without faults",
		    committed, RECOVERY_MAX_MS / 1000);
}

static void
run_phases(struct sim *sim)
{
	for (unsigned i = 0; i < ROUNDS_MAX && !sim->failed; i++) {
		run_recovery_phase(sim);
		if (sim->checks.last >= SIM_COMMITTED_MIN && sim->checks.n_terms >= SIM_TERMS_MIN)
			break;
		sim_trace(sim, "fault phase");
		fault_enable(sim);
		(void)run_until(sim, sim_rand_range(sim, FAULT_PHASE_MIN_MS, FAULT_PHASE_MAX_MS),
		    NULL, 0);
	}
	if (sim->failed)
		return;
	if (sim->checks.last < SIM_COMMITTED_MIN || sim->checks.n_terms < SIM_TERMS_MIN) {
		sim_fail(sim, "only %llu entries in %u terms were committed after %d fault phases",
		    sim->checks.last, sim->checks.n_terms, ROUNDS_MAX);
		return;
	}
	sim->clients.stopped = true;
	fault_heal(sim);
	if (!run_until(sim, RECOVERY_MAX_MS, has_converged, 0))
		sim_fail(sim, "the members did not converge within %d s without faults",
		    RECOVERY_MAX_MS / 1000);
	else if (fault_lose_final_disk(sim) && !run_until(sim, RECOVERY_MAX_MS, has_converged, 0))
		sim_fail(sim,
		    "the member that lost its disk did not resynchronize within %d s in an idle "
		    "cluster",
		    RECOVERY_MAX_MS / 1000);
}

static void
sim_fini(struct sim *sim)
{
	struct event event;

	for (unsigned i = 0; i < sim->n_nodes; i++)
		node_fini(&sim->nodes[i]);
	while (event_pop(&sim->queue, &event))
		event_discard(&event);
	vec_fini(&sim->queue);
	client_fini(sim);
	check_fini(sim);
	(void)file_remove_tree(sim->options->dir, NULL);
}

void
sim_run(uint64_t seed, const struct sim_options *options, struct sim_result *ret_result)
{
	struct sim *sim = mem_zalloc(sizeof(*sim));
	unsigned n_voters;

	memset(ret_result, 0, sizeof(*ret_result));
	sim->options = options;
	sim->seed = sim->digest = seed;
	sim->counts = ret_result->counts;
	sim->rule_triggers = ret_result->rule_triggers;
	rng_seed(&sim->rng, seed);
	heap_install();
	fault_init(sim);
	n_voters = sim_chance(sim, 500) ? 3 : sim_rand_range(sim, 1, SIM_NODES_MAX);
	sim->n_nodes = sim->faults.change_membership != 0 ? SIM_NODES_MAX : n_voters;
	check_init(sim, n_voters);
	client_init(sim);
	for (unsigned i = 0; i < sim->n_nodes; i++)
		node_init(sim, i);
	for (unsigned i = 0; i < n_voters && !sim->failed; i++)
		node_start(&sim->nodes[i]);
	if (!sim->failed)
		run_phases(sim);
	ret_result->failed = sim->failed;
	memcpy(ret_result->failure, sim->failure, sizeof(ret_result->failure));
	ret_result->digest = sim->digest;
	sim->counts[SIM_EVENTS] = sim->n_events;
	sim_fini(sim);
	mem_free(sim);
}
