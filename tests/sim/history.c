/* A history: storms and calms in turn, until it is long enough; then a last
 * calm without clients, in which all members become equal, also one that begins
 * anew. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "sim.h"

enum {
	CALM_MAX_MS = 30000, /* in which there must be progress */
	CALM_ACKED = 10, /* commands that are progress */
	STORM_MIN_MS = 1000,
	STORM_MAX_MS = 12000,
	ROUNDS_MAX = 60,
};

unsigned
sim_below(struct sim *sim, unsigned n)
{
	return n == 0 ? 0 : (unsigned)rng_below(&sim->rng, n);
}

unsigned
sim_between(struct sim *sim, unsigned low, unsigned high)
{
	return low + sim_below(sim, high - low + 1);
}

bool
sim_chance(struct sim *sim, unsigned parts)
{
	return sim_below(sim, 1000) < parts;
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
	vsnprintf(sim->why, sizeof(sim->why), fmt, ap);
	va_end(ap);
}

void
sim_say(const struct sim *sim, const char *fmt, ...)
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
sim_after(struct sim *sim, uint64_t us, enum event_kind kind, struct node *node,
    void *data)
{
	struct event event = { .at = sim->now + us, .kind = kind,
		.node = node, .life = node == NULL ? 0 : node->life,
		.data = data };

	event_add(&sim->queue, event);
}

/* -- the loop ------------------------------------------------------------- */

typedef bool done_fn(struct sim *sim, uint64_t data);

static void
step(struct sim *sim, struct event *event)
{
	sim->now = event->at;
	sim->n_events++;
	sim->digest = rng_mix(sim->digest ^ event->at ^
	    (uint64_t)event->kind << 56 ^
	    (event->node == NULL ? 0 : (uint64_t)event->node->id << 48));
	if (event->kind == EVENT_CLIENT)
		client_event(sim);
	else if (event->kind == EVENT_FAULT)
		fault_event(sim);
	else if (event->kind == EVENT_CUT_OFF)
		fault_cut_off_event(event->node);
	else
		node_event(event->node, event);
}

/* Until it is done, or the virtual time is over; false in the latter case. */
static bool
run_until(struct sim *sim, unsigned ms, done_fn *done, uint64_t data)
{
	uint64_t end = sim->now + (uint64_t)ms * SIM_US_PER_MS;
	struct event event;

	while (!sim->failed) {
		if (done != NULL && done(sim, data))
			return true;
		if (sim->n_events > SIM_EVENTS_MAX) {
			sim_fail(sim, "%d events and no end", SIM_EVENTS_MAX);
			break;
		}
		if (!event_take(&sim->queue, &event))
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
	return sim->clients.n_acked >= acked + CALM_ACKED;
}

static bool
has_caught_up(struct sim *sim, uint64_t index)
{
	for (unsigned i = 0; i < sim->n_nodes; i++)
		if (!sim->nodes[i].up ||
		    sim->nodes[i].raft.last_applied < index ||
		    sim->nodes[i].store.jobs != NULL)
			return false;
	return true;
}

static bool
is_over(struct sim *sim, uint64_t data)
{
	UNUSED(data);
	return check_converged(sim);
}

static void
calm(struct sim *sim)
{
	raft_index committed = sim->checks.last;

	sim_say(sim, "calm; %llu entries are committed", committed);
	fault_begin_calm(sim);
	if (!run_until(sim, CALM_MAX_MS, has_progress, sim->clients.n_acked))
		sim_fail(sim, "no progress in %d s although nothing is wrong "
		    "any more", CALM_MAX_MS / 1000);
	else if (!run_until(sim, CALM_MAX_MS, has_caught_up, committed))
		sim_fail(sim, "not everybody has entry %llu after %d s without "
		    "faults", committed, CALM_MAX_MS / 1000);
}

static void
story(struct sim *sim)
{
	for (unsigned i = 0; i < ROUNDS_MAX && !sim->failed; i++) {
		calm(sim);
		if (sim->checks.last >= SIM_COMMITTED_MIN &&
		    sim->checks.n_terms >= SIM_TERMS_MIN)
			break;
		sim_say(sim, "storm");
		fault_begin_storm(sim);
		IGNORE_RESULT(run_until(sim,
		    sim_between(sim, STORM_MIN_MS, STORM_MAX_MS), NULL, 0));
	}
	if (sim->failed)
		return;
	if (sim->checks.last < SIM_COMMITTED_MIN ||
	    sim->checks.n_terms < SIM_TERMS_MIN) {
		sim_fail(sim, "only %llu entries in %u terms after %d storms",
		    sim->checks.last, sim->checks.n_terms, ROUNDS_MAX);
		return;
	}
	sim->clients.stopped = true;
	fault_begin_calm(sim);
	if (!run_until(sim, CALM_MAX_MS, is_over, 0))
		sim_fail(sim, "the members are not equal after %d s without "
		    "faults", CALM_MAX_MS / 1000);
	else if (fault_lose_last(sim) &&
	    !run_until(sim, CALM_MAX_MS, is_over, 0))
		sim_fail(sim, "who began anew has not everything after %d s in "
		    "which nobody wrote", CALM_MAX_MS / 1000);
}

static void
sim_fini(struct sim *sim)
{
	struct event event;

	for (unsigned i = 0; i < sim->n_nodes; i++)
		node_fini(&sim->nodes[i]);
	while (event_take(&sim->queue, &event))
		net_forget(&event);
	vec_fini(&sim->queue);
	client_fini(sim);
	check_fini(sim);
	IGNORE_RESULT(file_remove_tree(sim->options->dir, NULL));
}

void
sim_run(uint64_t seed, const struct sim_options *options,
    struct sim_result *ret_result)
{
	struct sim *sim = mem_zalloc(sizeof(*sim));

	memset(ret_result, 0, sizeof(*ret_result));
	sim->options = options;
	sim->seed = sim->digest = seed;
	sim->counts = ret_result->counts;
	sim->struck = ret_result->struck;
	rng_seed(&sim->rng, seed);
	heap_install();
	sim->n_nodes = sim_chance(sim, 200) ? 5 : 3;
	fault_init(sim);
	client_init(sim);
	for (unsigned i = 0; i < sim->n_nodes; i++)
		node_init(sim, i);
	for (unsigned i = 0; i < sim->n_nodes && !sim->failed; i++)
		node_start(&sim->nodes[i]);
	if (!sim->failed)
		story(sim);
	ret_result->failed = sim->failed;
	memcpy(ret_result->why, sim->why, sizeof(ret_result->why));
	ret_result->digest = sim->digest;
	sim->counts[SIM_EVENTS] = sim->n_events;
	sim_fini(sim);
	mem_free(sim);
}
