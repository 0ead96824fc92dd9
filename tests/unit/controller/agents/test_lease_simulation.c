/* Randomized simulation of the lessor over hours, with leader changes, process
 * pauses, partitioned agents and lost responses. It checks mutual exclusion:
 * two agents never act on one target at once. A failure prints its seed. */
#include "unit/controller/json_helpers.h"

#include "controller/agents/lessor.h"

enum {
	TARGETS = 3,
	AGENTS = 4,
	HOOK_MS = 2000,
	STEP_MS = 100,
	HOURS = 3,
	SEEDS = 12,
	PENDING_MAX = 64,
};
#define MS(n) ((int64_t)(n) * NS_PER_MS)

struct member { /* a controller */
	struct lessor lessor;
	int64_t leads_until; /* believes it leads until then; INT64_MAX for the real leader */
	uint64_t term; /* in which it was elected */
	int64_t paused_until; /* the process is paused until then */
};

struct grant { /* a proposal in flight */
	struct member *member;
	int64_t due_ns;
	uint64_t epoch, token, hold_ms;
	struct row_target *row;
	char agent[4];
	bool committed;
};

struct sim {
	uint64_t seed;
	struct rng rng;
	struct arena *arena;
	int64_t now_ns;
	struct member members[2];
	size_t leader; /* the member that can commit */
	struct row_agent agent_row;
	struct row_target rows[TARGETS];
	uint64_t revision;
	char holders[TARGETS][4]; /* storage for the rows' holder names */
	int64_t partitioned_until[AGENTS];
	int64_t acts_until[TARGETS][AGENTS];
	struct grant pending[PENDING_MAX];
	size_t n_pending;
	unsigned n_confirmed, n_moved;
};

static void
target_gone(const char *key, void *data)
{
	UNUSED(key);
	UNUSED(data);
}

static bool
chance(struct sim *sim, unsigned one_in)
{
	return rng_below(&sim->rng, one_in) == 0;
}

static int64_t
up_to(struct sim *sim, unsigned ms)
{
	return sim->now_ns + MS(rng_below(&sim->rng, ms + 1));
}

/* The Raft log */

/* Commits a grant only if it comes from the real leader and names the current token. */
static void
propose(struct sim *sim, struct member *member, const struct lessor_grant *grant)
{
	struct grant *g = &sim->pending[sim->n_pending];

	if (sim->n_pending == PENDING_MAX)
		return;
	sim->n_pending++;
	*g = (struct grant){ .member = member,
		.due_ns = up_to(sim, 400),
		.epoch = member->lessor.epoch,
		.hold_ms = grant->hold_ms };
	(void)snprintf(g->agent, sizeof(g->agent), "%s", grant->lessee->agent);
	for (size_t i = 0; i < TARGETS; i++)
		if (str_eq_c(sim->rows[i].key, grant->target->key))
			g->row = &sim->rows[i];
	lessor_proposed(grant->target);
	g->committed = member == &sim->members[sim->leader] &&
	    g->row->lease.token == grant->target->token;
	if (!g->committed)
		return;
	memcpy(sim->holders[g->row - sim->rows], g->agent, sizeof(g->agent));
	g->token = ++sim->revision;
	g->row->lease = (struct row_lease){ .known = true,
		.agent = str_from_c(sim->holders[g->row - sim->rows]),
		.token = g->token,
		.hold_ms = g->hold_ms };
	sim->n_moved++;
}

static void
deliver_responses(struct sim *sim)
{
	for (size_t i = 0; i < sim->n_pending;) {
		struct grant g = sim->pending[i];
		struct lease_target *target = lessor_target(&g.member->lessor, g.epoch, g.row->key);

		if (g.due_ns > sim->now_ns) {
			i++;
			continue;
		}
		sim->pending[i] = sim->pending[--sim->n_pending];
		if (target != NULL) /* one response in ten is lost */
			lessor_granted(&g.member->lessor, target,
			    g.committed && !chance(sim, 10) ? g.agent : NULL, g.token, g.hold_ms,
			    sim->now_ns);
	}
}

/* Controllers */

static void
poll_member(struct sim *sim, struct member *member)
{
	struct lessor *lessor = &member->lessor;
	struct lessor_grant grants[LESSOR_GRANTS_MAX];
	size_t n;

	if (sim->now_ns < member->paused_until)
		return;
	lessor_poll(lessor, sim->now_ns < member->leads_until ? member->term : 0, sim->now_ns,
	    sim->now_ns);
	if (lessor_scan_due(lessor, sim->now_ns, sim->revision, 1)) {
		lessor_scan_begin(lessor, sim->now_ns, sim->revision, 1);
		lessor_scan_end(lessor, lessor->scans, lessor->epoch, sim->rows, TARGETS,
		    sim->now_ns);
	}
	n = lessor_grants(lessor, sim->now_ns, grants);
	for (size_t i = 0; i < n; i++)
		propose(sim, member, &grants[i]);
}

/* Elects the other member. The old leader notices within one election timeout
 * of running. */
static void
elect(struct sim *sim)
{
	struct member *old = &sim->members[sim->leader];

	old->leads_until = MAX(old->paused_until, sim->now_ns) +
	    MS(rng_below(&sim->rng, ELECTION_MS));
	sim->leader = 1 - sim->leader;
	sim->members[sim->leader].leads_until = INT64_MAX;
	sim->members[sim->leader].term = old->term + 1;
	sim->members[sim->leader].paused_until = 0;
}

/* Agents */

/* Records how long a confirmed agent may act, and fails if another one still may. */
static void
act(struct sim *sim, size_t target, size_t agent)
{
	for (size_t i = 0; i < AGENTS; i++)
		if (i != agent && sim->acts_until[target][i] > sim->now_ns)
			fail_msg("seed %llu: agents %zu and %zu act on target %zu",
			    (unsigned long long)sim->seed, i, agent, target);
	sim->acts_until[target][agent] = sim->now_ns + MS(WIRE_LEASE_GIVE_UP_MS + HOOK_MS);
	sim->n_confirmed++;
}

static void
request_lease(struct sim *sim, size_t agent)
{
	struct member *member = &sim->members[rng_below(&sim->rng, 2)];
	const char name[] = { 'a', (char)('0' + agent), '\0' };
	struct lessee *lessee;

	if (sim->now_ns < sim->partitioned_until[agent] || sim->now_ns < member->paused_until ||
	    !lessor_is_ready(&member->lessor, member->term))
		return;
	if (member != &sim->members[sim->leader])
		return; /* No quorum confirms a deposed leader. */
	lessee = lessor_agent(&member->lessor, str_from_c(name));
	lessee->row = sim->agent_row;
	lessee->hook_ms = HOOK_MS;
	if (lessor_claim_id(&member->lessor, lessee, 1, true, sim->now_ns) != LESSOR_ID_GRANTED)
		return;
	for (size_t i = 0; i < TARGETS; i++)
		if (str_eq_c(sim->rows[i].lease.agent, name) &&
		    lessor_confirm(&member->lessor, lessee,
			&(struct wire_lease_renewal){
			    .key = sim->rows[i].key, .token = sim->rows[i].lease.token },
			sim->now_ns) != NULL)
			act(sim, i, agent);
}

/* The simulation */

/* Pauses a member. If it is deposed, it notices only after the pause. */
static void
pause_member(struct sim *sim, struct member *member)
{
	member->paused_until = MAX(member->paused_until, up_to(sim, 20000));
	if (member->leads_until != INT64_MAX && member->leads_until > sim->now_ns)
		member->leads_until = member->paused_until + MS(rng_below(&sim->rng, ELECTION_MS));
}

static void
begin(struct sim *sim, uint64_t seed)
{
	sim->seed = seed;
	rng_seed(&sim->rng, seed);
	sim->arena = arena_new();
	sim->now_ns = 1000 * NS_PER_S;
	row_agent_read(json(sim->arena,
			   "{\"region\":\"eu\",\"labels\":{},"
			   "\"actuates\":[\"*\"]}"),
	    &sim->agent_row);
	for (int i = 0; i < TARGETS; i++)
		row_target_read(json(sim->arena,
				    "{\"key\":\"eu/shop/deployment/"
				    "n%d\",\"spec\":{\"actuator\":{\"labels\":{}}}}",
				    i),
		    &sim->rows[i]);
	for (size_t i = 0; i < 2; i++)
		lessor_init(&sim->members[i].lessor, ELECTION_MS, target_gone, NULL);
	sim->members[0].leads_until = INT64_MAX;
	sim->members[0].term = 1;
}

static void
step(struct sim *sim, uint64_t number)
{
	sim->now_ns += MS(STEP_MS);
	if (chance(sim, 1200)) /* about every two minutes */
		elect(sim);
	if (chance(sim, 1200))
		pause_member(sim, &sim->members[rng_below(&sim->rng, 2)]);
	if (chance(sim, 300))
		sim->partitioned_until[rng_below(&sim->rng, AGENTS)] = up_to(sim, 40000);
	deliver_responses(sim);
	for (size_t i = 0; i < 2; i++)
		if ((number + i) % 5 == 0)
			poll_member(sim, &sim->members[i]);
	for (size_t i = 0; i < AGENTS; i++)
		if ((number + i) % 5 == 0)
			request_lease(sim, i);
}

TEST(two_agents_never_act_on_one_target)
{
	for (uint64_t seed = 1; seed <= SEEDS; seed++) {
		struct sim *sim = mem_zalloc(sizeof(*sim));

		begin(sim, seed);
		for (uint64_t i = 0; i < HOURS * 3600 * 1000 / STEP_MS; i++)
			step(sim, i);
		/* Check that the run exercised the lessor. */
		assert_true(sim->n_moved > 50);
		assert_true(sim->n_confirmed > 5000);
		lessor_fini(&sim->members[0].lessor);
		lessor_fini(&sim->members[1].lessor);
		arena_free(sim->arena);
		mem_free(sim);
	}
}
