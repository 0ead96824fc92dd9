/* Who gets a lease: see lessor.h. */
#include "controller/agents/lessor.h"

static void
lessee_free(struct lessee *lessee)
{
	arena_free(lessee->arena);
	mem_free(lessee->agent);
	mem_free(lessee);
}

static void
leased_free(struct lessor *lessor, struct leased *leased)
{
	lessor->gone(leased->key, lessor->data);
	arena_free(leased->arena);
	mem_free(leased->key);
	mem_free(leased->agent);
	mem_free(leased);
}

static void
set_holder(struct leased *leased, struct str agent, uint64_t token,
    int64_t now_ns)
{
	mem_free(leased->agent);
	leased->agent = mem_memdup0(agent.p, agent.len);
	leased->token = token;
	leased->confirmed_ns = now_ns;
	leased->moving = false;
}

/* -- leading ------------------------------------------------------------------ */

void
lessor_init(struct lessor *lessor, unsigned election_ms, int64_t now_ns,
    lessor_gone_fn *gone, void *data)
{
	*lessor = (struct lessor){ .election_ms = election_ms,
		.polled_ns = now_ns, .gone = gone, .data = data };
}

void
lessor_fini(struct lessor *lessor)
{
	struct map_entry *e;

	for (size_t i = 0; (e = map_next(&lessor->lessees, &i)) != NULL;)
		lessee_free(e->data);
	for (size_t i = 0; (e = map_next(&lessor->targets, &i)) != NULL;)
		leased_free(lessor, e->data);
	map_fini(&lessor->lessees);
	map_fini(&lessor->targets);
	lessor->lessees = lessor->targets = (struct map){ 0 };
}

void
lessor_poll(struct lessor *lessor, uint64_t term, int64_t now_ns,
    int64_t wall_ns)
{
	if (now_ns - lessor->polled_ns > LESSOR_PAUSE_MS * NS_PER_MS)
		lessor->sure_ns = now_ns +
		    NS_PER_MS * (int64_t)(2 * lessor->election_ms);
	lessor->polled_ns = now_ns;
	if (term == lessor->term)
		return;
	lessor->term = term;
	lessor->leading = term != 0;
	lessor->led_ns = now_ns;
	lessor->led_wall_ns = wall_ns;
	lessor_fini(lessor);
	lessor->epoch++;
	lessor->scanned = 0;
	lessor->scanned_ns = 0;
}

bool
lessor_is_sure(const struct lessor *lessor, int64_t now_ns)
{
	return lessor->leading && lessor->scanned != 0 &&
	    now_ns >= lessor->sure_ns &&
	    now_ns - lessor->polled_ns <= LESSOR_PAUSE_MS * NS_PER_MS;
}

/* -- agents ------------------------------------------------------------------- */

struct lessee *
lessor_agent(struct lessor *lessor, struct str agent)
{
	struct lessee *lessee = map_get(&lessor->lessees, agent);

	if (lessee == NULL) {
		if (lessor->lessees.n >= LESSOR_AGENTS_MAX)
			return NULL;
		lessee = mem_zalloc(sizeof(*lessee));
		lessee->agent = mem_memdup0(agent.p, agent.len);
		IGNORE_RESULT(map_put(&lessor->lessees, str_from(lessee->agent,
		    agent.len), lessee));
	}
	arena_free(lessee->arena);
	lessee->arena = arena_new();
	row_agent_read(VALUE_UNDEF, &lessee->row);
	return lessee;
}

/* Another start has the id: does it speak still, since `epoch` does? */
static enum lessor_id
wait_for_id(struct lessee *lessee, uint64_t epoch, int64_t now_ns)
{
	if (lessee->next != epoch) {
		lessee->next = epoch;
		lessee->next_ns = now_ns;
	}
	return lessee->heard_ns - lessee->next_ns > LESSOR_LATE_MS *
	    NS_PER_MS ? LESSOR_TAKEN : LESSOR_WAITS;
}

enum lessor_id
lessor_take_id(struct lessor *lessor, struct lessee *lessee, uint64_t epoch,
    bool sole, int64_t now_ns)
{
	bool free = now_ns - (lessee->epoch == 0 ? lessor->led_ns :
	    lessee->heard_ns) > LESSOR_ID_MS * NS_PER_MS;

	if (epoch != 0 && epoch != lessee->epoch && !free) {
		if (lessee->epoch != 0)
			return wait_for_id(lessee, epoch, now_ns);
		if (!sole && lessee->row.first < lessor->led_wall_ns)
			return LESSOR_UNSURE;
	}
	if (epoch != lessee->epoch)
		lessee->next = 0;
	lessee->epoch = epoch;
	lessee->heard_ns = now_ns;
	return LESSOR_OURS;
}

void
lessor_bye(struct lessor *lessor, struct str agent, uint64_t epoch)
{
	struct lessee *lessee = map_get(&lessor->lessees, agent);

	if (lessee != NULL && epoch != 0 && lessee->epoch == epoch)
		lessee->heard_ns = 0;
}

struct leased *
lessor_confirm(struct lessor *lessor, const struct lessee *lessee,
    struct str key, uint64_t token, int64_t now_ns)
{
	struct leased *leased = map_get(&lessor->targets, key);

	if (leased == NULL || leased->moving || leased->token == 0 ||
	    strcmp(leased->agent, lessee->agent) != 0 ||
	    leased->token != token || !state_may_lease(&lessee->row,
	    str_from_c(leased->key), &leased->actuator))
		return NULL;
	leased->confirmed_ns = now_ns;
	return leased;
}

bool
lessor_is_news(const struct leased *leased, uint64_t revision, bool *lost)
{
	*lost = *lost && revision == leased->done && revision > leased->lost;
	return (revision > leased->done || *lost) && !leased->moving;
}

void
lessor_told(struct leased *leased, uint64_t revision, bool lost)
{
	leased->done = revision;
	leased->lost = lost ? revision : leased->lost;
}

void
lessor_untold(struct leased *leased)
{
	leased->done = leased->lost = 0;
}

/* -- grants ------------------------------------------------------------------- */

bool
lessor_is_confirmed(const struct leased *leased, int64_t now_ns)
{
	return leased->token != 0 &&
	    now_ns - leased->confirmed_ns < WIRE_LEASE_GIVE_UP_MS * NS_PER_MS;
}

/* The same agent for the same target as long as it is there, and targets
 * spread over agents. */
static uint64_t
weight(const char *key, const char *agent)
{
	uint64_t mixed = 0;

	for (; *key != '\0'; key++)
		mixed = rng_mix(mixed ^ (unsigned char)*key);
	for (; *agent != '\0'; agent++)
		mixed = rng_mix(mixed ^ (unsigned char)*agent);
	return mixed;
}

static struct lessee *
best_lessee(const struct lessor *lessor, const struct leased *leased,
    int64_t now_ns)
{
	struct lessee *best = NULL;
	struct map_entry *e;

	for (size_t i = 0; (e = map_next(&lessor->lessees, &i)) != NULL;) {
		struct lessee *lessee = e->data;

		if (lessee->leases < WIRE_LEASES_MAX &&
		    now_ns - lessee->heard_ns < LESSOR_LIVE_MS * NS_PER_MS &&
		    state_may_lease(&lessee->row, str_from_c(leased->key),
		    &leased->actuator) && (best == NULL ||
		    weight(leased->key, lessee->agent) >
		    weight(leased->key, best->agent)))
			best = lessee;
	}
	return best;
}

/* Must the holder have ended by itself? */
static bool
is_over(const struct lessor *lessor, const struct leased *leased,
    int64_t now_ns)
{
	uint64_t ms = leased->hold_ms + WIRE_LEASE_SLACK_MS +
	    2 * lessor->election_ms;

	return leased->token == 0 ||
	    now_ns - leased->confirmed_ns > (int64_t)ms * NS_PER_MS;
}

/* Forgets who is gone, and counts what the others have. */
static void
count_leases(struct lessor *lessor, int64_t now_ns)
{
	int64_t old_ns = now_ns - LESSOR_GONE_MS * NS_PER_MS;
	struct map_entry *e;

	for (size_t i = 0; (e = map_next(&lessor->lessees, &i)) != NULL;) {
		struct lessee *lessee = e->data;

		lessee->leases = 0;
		if (lessee->heard_ns >= old_ns)
			continue;
		IGNORE_RESULT(map_delete(&lessor->lessees, e->key));
		lessee_free(lessee);
	}
	for (size_t i = 0; (e = map_next(&lessor->targets, &i)) != NULL;) {
		const struct leased *leased = e->data;
		struct lessee *lessee = map_get(&lessor->lessees,
		    str_from_c(leased->agent));

		if (lessee != NULL)
			lessee->leases++;
	}
}

size_t
lessor_grants(struct lessor *lessor, int64_t now_ns,
    struct lessor_grant grants[LESSOR_AT_ONCE])
{
	struct map_entry *e;
	size_t n = 0;

	if (!lessor->leading || lessor->scanned == 0)
		return 0;
	count_leases(lessor, now_ns);
	for (size_t i = 0; n < LESSOR_AT_ONCE &&
	    (e = map_next(&lessor->targets, &i)) != NULL;) {
		struct leased *leased = e->data;
		struct lessee *lessee = leased->busy ||
		    !is_over(lessor, leased, now_ns) ? NULL :
		    best_lessee(lessor, leased, now_ns);

		if (lessee == NULL)
			continue;
		lessee->leases++;
		grants[n++] = (struct lessor_grant){ leased, lessee,
			WIRE_LEASE_GIVE_UP_MS +
			MIN(lessee->hook_ms, leased->hook_ms) };
	}
	return n;
}

void
lessor_proposed(struct leased *leased)
{
	leased->busy = leased->moving = true;
}

struct leased *
lessor_target(const struct lessor *lessor, uint64_t epoch, struct str key)
{
	return epoch == lessor->epoch ? map_get(&lessor->targets, key) : NULL;
}

void
lessor_granted(const struct lessor *lessor, struct leased *leased,
    const char *agent, uint64_t token, uint64_t hold_ms, int64_t now_ns)
{
	leased->busy = false;
	leased->granted = lessor->scans;
	if (agent == NULL)
		return;
	set_holder(leased, str_from_c(agent), token, now_ns);
	leased->hold_ms = hold_ms;
}

/* -- the state ------------------------------------------------------------------ */

bool
lessor_scan_due(const struct lessor *lessor, int64_t now_ns, uint64_t revision,
    uint64_t timeline)
{
	int64_t ms = lessor->leading ? LESSOR_SCAN_MS : LESSOR_SCAN_HERE_MS;

	return lessor->scanned_ns == 0 ||
	    (now_ns - lessor->scanned_ns >= ms * NS_PER_MS &&
	    (lessor->scanned_revision != revision ||
	    lessor->scanned_timeline != timeline));
}

void
lessor_scan_begin(struct lessor *lessor, int64_t now_ns, uint64_t revision,
    uint64_t timeline)
{
	lessor->scans++;
	lessor->scanned_ns = now_ns;
	lessor->scanned_revision = revision;
	lessor->scanned_timeline = timeline;
}

static struct leased *
leased_new(struct lessor *lessor, struct str key, int64_t now_ns)
{
	struct leased *leased = mem_zalloc(sizeof(*leased));

	leased->key = mem_memdup0(key.p, key.len);
	leased->agent = mem_memdup0("", 0);
	leased->confirmed_ns = now_ns;
	IGNORE_RESULT(map_put(&lessor->targets, str_from(leased->key, key.len),
	    leased));
	return leased;
}

static void
take_row(struct lessor *lessor, uint64_t number, const struct row_target *row,
    int64_t now_ns)
{
	struct leased *leased = map_get(&lessor->targets, row->key);

	if (leased == NULL)
		leased = leased_new(lessor, row->key, now_ns);
	leased->seen = number;
	if (leased->busy || number <= leased->granted)
		return;
	if (row->lease.token != leased->token) {
		set_holder(leased, row->lease.agent, row->lease.token, now_ns);
		leased->done = 0;
	}
	leased->hold_ms = row->lease.hold_ms;
	leased->hook_ms = row->spec.hook_ms == 0 ? LESSOR_HOOK_MS :
	    row->spec.hook_ms;
	leased->done = MAX(leased->done, row->done.revision);
	arena_free(leased->arena);
	leased->arena = arena_new();
	row_actuator_read(value_copy(leased->arena, row->spec.actuator.raw),
	    &leased->actuator);
}

void
lessor_scan_end(struct lessor *lessor, uint64_t number, uint64_t epoch,
    const struct row_target *rows, size_t n, int64_t now_ns)
{
	struct map_entry *e;

	if (epoch != lessor->epoch)
		return;
	for (size_t i = 0; i < n; i++)
		take_row(lessor, number, &rows[i], now_ns);
	for (size_t i = 0; (e = map_next(&lessor->targets, &i)) != NULL;) {
		struct leased *leased = e->data;

		if (leased->seen == number || leased->busy)
			continue;
		IGNORE_RESULT(map_delete(&lessor->targets, e->key));
		leased_free(lessor, leased);
	}
	lessor->scanned = number;
}
