/* Leases over hours: two controllers that lead by turns, stand still and take
 * each other for deposed; agents that are cut off; grants whose answers are
 * lost. Never do two agents act on one target. A failure names its seed. */
#include "unit/controller/common.h"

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
#define MS(n) ((int64_t)(n)*NS_PER_MS)

struct member { /* a controller */
	struct lessor lessor;
	int64_t leads_until; /* as it believes; INT64_MAX: it does lead */
	uint64_t term; /* in which it was elected */
	int64_t still_until; /* it does nothing */
};

struct grant { /* on its way */
	struct member *member;
	int64_t due_ns;
	uint64_t epoch, token, hold_ms;
	struct row_target *row;
	char agent[4];
	bool made;
};

struct play {
	uint64_t seed;
	struct rng rng;
	struct arena *arena;
	int64_t now_ns;
	struct member members[2];
	size_t leader; /* who may commit */
	struct row_agent agent_row;
	struct row_target rows[TARGETS];
	uint64_t revision;
	char holders[TARGETS][4]; /* what the rows' agents borrow */
	int64_t cut_until[AGENTS];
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
chance(struct play *p, unsigned one_in)
{
	return rng_below(&p->rng, one_in) == 0;
}

static int64_t
up_to(struct play *p, unsigned ms)
{
	return p->now_ns + MS(rng_below(&p->rng, ms + 1));
}

/* -- the log --------------------------------------------------------------------- */

/* Only the true leader's commands are made, and only where the token is still the
 * one that they name. */
static void
propose(struct play *p, struct member *member, const struct lessor_grant *grant)
{
	struct grant *g = &p->pending[p->n_pending];

	if (p->n_pending == PENDING_MAX)
		return;
	p->n_pending++;
	*g = (struct grant){ .member = member, .due_ns = up_to(p, 400),
		.epoch = member->lessor.epoch, .hold_ms = grant->hold_ms };
	IGNORE_RESULT(snprintf(g->agent, sizeof(g->agent), "%s",
	    grant->lessee->agent));
	for (size_t i = 0; i < TARGETS; i++)
		if (str_eq_c(p->rows[i].key, grant->leased->key))
			g->row = &p->rows[i];
	lessor_proposed(grant->leased);
	g->made = member == &p->members[p->leader] &&
	    g->row->lease.token == grant->leased->token;
	if (!g->made)
		return;
	memcpy(p->holders[g->row - p->rows], g->agent, sizeof(g->agent));
	g->token = ++p->revision;
	g->row->lease = (struct row_lease){ .known = true,
		.agent = str_from_c(p->holders[g->row - p->rows]),
		.token = g->token, .hold_ms = g->hold_ms };
	p->n_moved++;
}

static void
answer_grants(struct play *p)
{
	for (size_t i = 0; i < p->n_pending;) {
		struct grant g = p->pending[i];
		struct leased *leased = lessor_target(&g.member->lessor,
		    g.epoch, g.row->key);

		if (g.due_ns > p->now_ns) {
			i++;
			continue;
		}
		p->pending[i] = p->pending[--p->n_pending];
		if (leased != NULL) /* one in ten answers is lost */
			lessor_granted(&g.member->lessor, leased,
			    g.made && !chance(p, 10) ? g.agent : NULL, g.token,
			    g.hold_ms, p->now_ns);
	}
}

/* -- controllers ------------------------------------------------------------------- */

static void
poll_member(struct play *p, struct member *member)
{
	struct lessor *lessor = &member->lessor;
	struct lessor_grant grants[LESSOR_AT_ONCE];
	size_t n;

	if (p->now_ns < member->still_until)
		return;
	lessor_poll(lessor, p->now_ns < member->leads_until ? member->term : 0,
	    p->now_ns, p->now_ns);
	if (lessor_scan_due(lessor, p->now_ns, p->revision, 1)) {
		lessor_scan_begin(lessor, p->now_ns, p->revision, 1);
		lessor_scan_end(lessor, lessor->scans, lessor->epoch, p->rows,
		    TARGETS, p->now_ns);
	}
	n = lessor_grants(lessor, p->now_ns, grants);
	for (size_t i = 0; i < n; i++)
		propose(p, member, &grants[i]);
}

/* The other one is elected. Who led comes to know of it within an election's
 * time-out in which it runs. */
static void
elect(struct play *p)
{
	struct member *old = &p->members[p->leader];

	old->leads_until = MAX(old->still_until, p->now_ns) +
	    MS(rng_below(&p->rng, ELECTION_MS));
	p->leader = 1 - p->leader;
	p->members[p->leader].leads_until = INT64_MAX;
	p->members[p->leader].term = old->term + 1;
	p->members[p->leader].still_until = 0;
}

/* -- agents ------------------------------------------------------------------------- */

/* It was confirmed: from now on it may begin, and what it began may run on. */
static void
act(struct play *p, size_t target, size_t agent)
{
	for (size_t i = 0; i < AGENTS; i++)
		if (i != agent && p->acts_until[target][i] > p->now_ns)
			fail_msg("seed %llu: agents %zu and %zu act on target "
			    "%zu", (unsigned long long)p->seed, i, agent,
			    target);
	p->acts_until[target][agent] = p->now_ns +
	    MS(WIRE_LEASE_GIVE_UP_MS + HOOK_MS);
	p->n_confirmed++;
}

static void
ask(struct play *p, size_t agent)
{
	struct member *member = &p->members[rng_below(&p->rng, 2)];
	const char name[] = { 'a', (char)('0' + agent), '\0' };
	struct lessee *lessee;

	if (p->now_ns < p->cut_until[agent] ||
	    p->now_ns < member->still_until ||
	    !lessor_is_sure(&member->lessor, p->now_ns))
		return;
	lessee = lessor_agent(&member->lessor, str_from_c(name));
	lessee->row = p->agent_row;
	lessee->hook_ms = HOOK_MS;
	if (lessor_take_id(&member->lessor, lessee, 1, true, p->now_ns) !=
	    LESSOR_OURS)
		return;
	for (size_t i = 0; i < TARGETS; i++)
		if (str_eq_c(p->rows[i].lease.agent, name) &&
		    lessor_confirm(&member->lessor, lessee, p->rows[i].key,
		    p->rows[i].lease.token, p->now_ns) != NULL)
			act(p, i, agent);
}

/* -- the play ------------------------------------------------------------------------ */

/* Stands still; who was deposed meanwhile, or just before, learns it after. */
static void
stand_still(struct play *p, struct member *member)
{
	member->still_until = MAX(member->still_until, up_to(p, 20000));
	if (member->leads_until != INT64_MAX && member->leads_until > p->now_ns)
		member->leads_until = member->still_until +
		    MS(rng_below(&p->rng, ELECTION_MS));
}

static void
begin(struct play *p, uint64_t seed)
{
	p->seed = seed;
	rng_seed(&p->rng, seed);
	p->arena = arena_new();
	p->now_ns = 1000 * NS_PER_S;
	row_agent_read(json(p->arena, "{\"region\":\"eu\",\"labels\":{},"
	    "\"actuates\":[\"*\"]}"), &p->agent_row);
	for (int i = 0; i < TARGETS; i++)
		row_target_read(json(p->arena, "{\"key\":\"eu/shop/deployment/"
		    "n%d\",\"spec\":{\"actuator\":{\"labels\":{}}}}", i),
		    &p->rows[i]);
	for (size_t i = 0; i < 2; i++)
		lessor_init(&p->members[i].lessor, ELECTION_MS, p->now_ns,
		    target_gone, NULL);
	p->members[0].leads_until = INT64_MAX;
	p->members[0].term = 1;
}

static void
step(struct play *p, uint64_t number)
{
	p->now_ns += MS(STEP_MS);
	if (chance(p, 1200)) /* every two minutes */
		elect(p);
	if (chance(p, 1200))
		stand_still(p, &p->members[rng_below(&p->rng, 2)]);
	if (chance(p, 300))
		p->cut_until[rng_below(&p->rng, AGENTS)] = up_to(p, 40000);
	answer_grants(p);
	for (size_t i = 0; i < 2; i++)
		if ((number + i) % 5 == 0)
			poll_member(p, &p->members[i]);
	for (size_t i = 0; i < AGENTS; i++)
		if ((number + i) % 5 == 0)
			ask(p, i);
}

static void
two_agents_never_act_on_one_target(void **state)
{
	UNUSED(state);
	for (uint64_t seed = 1; seed <= SEEDS; seed++) {
		struct play *p = mem_zalloc(sizeof(*p));

		begin(p, seed);
		for (uint64_t i = 0; i < HOURS * 3600 * 1000 / STEP_MS; i++)
			step(p, i);
		/* It was worth looking at. */
		assert_true(p->n_moved > 50);
		assert_true(p->n_confirmed > 5000);
		lessor_fini(&p->members[0].lessor);
		lessor_fini(&p->members[1].lessor);
		arena_free(p->arena);
		mem_free(p);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(two_agents_never_act_on_one_target),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
