/* May I call? The answer for one request, from the copy of the circuit's row.
 *
 * Permits of a half-open circuit are the fleet's; this agent hands out only
 * what the row gives it, {"permits": {"agents": {AGENT: N}, "probe_ms": MS}},
 * each at most once per generation. One that was handed out and never reported
 * comes back at its deadline, so that a killed application blocks nothing; and
 * who asks meanwhile is lent it as soon as a call would have been reported. Where
 * that was needed once, something asks that never calls: then permits go round
 * fast, until they reach a caller.
 *
 * Permits are set aside for applications that take them from shared memory
 * (shared.c); their deadline begins when they are taken, and as long as they are
 * not they can be recalled for somebody else.
 *
 * Where the row says {"permits": {"share": PERCENT}}, so many of this agent's calls
 * pass (circuit.h has which), and there are no permits.
 *
 * How probes ended is told once a second, in proportion: where more calls are
 * reported than were let through, or some by one way and some by another, it does
 * not matter which of them come first. Where nobody asks, and calls go on, those
 * are the probes.
 *
 * Without controllers this agent's own breaker (local.c) may be half open: its
 * permits are handed out in the same way.
 *
 * Invariants:
 *  1. At any time no more permits of a generation are out, set aside or used up
 *     than the row, or the own breaker, gives this agent; a lent one is one.
 *  2. A generation that was there before this start gets none at all: nobody
 *     knows what the agent handed out before it was restarted. */
#include "agent/breaker/internal.h"

enum {
	GATE_PERMITS_MAX = 64, /* of one agent at a time */
	GATE_PROBE_MS = 10000, /* where the row names no deadline */
	GATE_SLACK_MS = 100, /* a call may be timed from before its check */
	GATE_COUNTED_MS = 1000, /* counted calls may have begun before */
	GATE_PATIENCE_MS = 2000, /* at least, for the report of a probe */
	GATE_LEND_MS = 50, /* between two, where askers do not call */
};

/* Of a circuit while it is half open, from the first permit on. */
struct gate {
	char *key;
	uint64_t generation;
	bool spent; /* invariant 2 */
	bool asked; /* somebody was let through as a probe */
	bool looked; /* somebody asked, and never called */
	uint32_t used; /* permits that were reported, are out or set aside */
	uint32_t settled; /* of those, reported */
	int64_t since_ns; /* when anything was first heard of it */
	uint64_t turn; /* of callers that are not known */
	/* Calls that ended since, and what was told of them. An error that a
	 * source counts may come before its call. */
	int64_t ended, failed;
	uint64_t told_ok, told_failed;
	int64_t deadlines[GATE_PERMITS_MAX]; /* of those out; 0 = free */
};

static void
gate_begin(struct gate *gate, uint64_t generation, int64_t now_ns)
{
	*gate = (struct gate){ .key = gate->key, .generation = generation,
		.turn = gate->turn, .since_ns = now_ns,
		/* Who reports late was calling all the time. */
		.looked = gate->looked && gate->settled == 0 };
}

static struct gate *
gate_of(struct breakers *breakers, struct str key, uint64_t generation,
    int64_t now_ns)
{
	struct gate *gate = map_get(&breakers->permit_pools, key);

	if (gate == NULL) {
		gate = mem_zalloc(sizeof(*gate));
		gate->key = mem_memdup0(key.p, key.len);
		/* The first calls of many agents are not all turned away. */
		gate->turn = breakers->runtime->epoch + circuit_seed(key);
		gate_begin(gate, generation, now_ns);
		IGNORE_RESULT(map_put(&breakers->permit_pools,
		    str_from(gate->key, key.len), gate));
	}
	if (gate->generation != generation)
		gate_begin(gate, generation, now_ns);
	return gate;
}

static int64_t
probe_ns(const struct row_circuit *row)
{
	int64_t ms = row->permits.probe_ms != 0 ? row->permits.probe_ms :
	    GATE_PROBE_MS;

	return MIN(MAX(ms, 1), INT64_C(3600000)) * NS_PER_MS;
}

/* Whose permits are handed out: the row's, or this agent's own. */
struct source {
	bool limits; /* some calls pass, and others do not */
	bool local;
	uint64_t generation;
	uint32_t permits;
	uint64_t share; /* of the calls, without permits; 0 = only probes */
	int64_t probe_ns;
};

/* Of all calls that anybody may let through; 0 = only probes. */
static uint64_t
share_of(const struct row_circuit *row)
{
	return row->state != ROW_HALF_OPEN ||
	    !value_is_number(row->permits.share) ? 0 :
	    circuit_share(value_to_double(row->permits.share));
}

static struct source
source_of(const struct breakers *breakers, struct str key,
    const struct row_circuit *row)
{
	struct local_breaker_state local = local_breaker_get(breakers, key);
	struct source source = { .share = share_of(row),
		.generation = row->generation, .probe_ns = probe_ns(row) };
	uint64_t permits = wire_u64_or(row->permits.agents,
	    breakers->runtime->config->id, 0);

	/* An open circuit may have probes as well. */
	source.limits = !mode_is_shadow(row) && (row->state ==
	    ROW_HALF_OPEN || (permits != 0 && row->state == ROW_OPEN));

	if (local.state == ROW_HALF_OPEN) {
		permits = local.permits;
		source = (struct source){ .limits = true, .local = true,
			.generation = local.generation,
			.probe_ns = local.probe_ns };
	}
	source.permits = (uint32_t)MIN(permits, source.share != 0 ?
	    (uint64_t)UINT32_MAX : (uint64_t)GATE_PERMITS_MAX);
	return source;
}

/* Whose permits and share it is, of an instance: while the service's own circuit
 * limits calls there is one gate for all of them. */
static struct str
owner_of(const struct breakers *breakers, struct str key)
{
	ptrdiff_t at = str_find(key, STR("@"), 0);
	struct str owner;

	if (at < 0)
		return key;
	if (local_breaker_get(breakers, key).state != ROW_CLOSED)
		return str_from(key.p, (size_t)at);
	owner = state_cache_circuit(breakers->cache, key)->owner;
	return owner.len == 0 ? key : owner;
}

/* Forgets the gates that `all` or a change of state made useless. */
static void
gates_drop(struct breakers *breakers, bool all)
{
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&breakers->permit_pools, &i)) != NULL) {
		struct gate *gate = e->data;

		if (!all &&
		    source_of(breakers, e->key,
			state_cache_circuit(breakers->cache, e->key))
			.limits)
			continue;
		IGNORE_RESULT(map_delete(&breakers->permit_pools, e->key));
		mem_free(gate->key);
		mem_free(gate);
	}
}

void
admission_poll(struct breakers *breakers)
{
	gates_drop(breakers, false);
}

void
admission_fini(struct breakers *breakers)
{
	gates_drop(breakers, true);
	map_fini(&breakers->permit_pools);
}

void
admission_on_synced(struct breakers *breakers)
{
	const struct row_circuit *row;
	struct str key;
	size_t i = 0;

	if (agent_state_is_synced(breakers->state))
		return;
	agent_state_mark_synced(breakers->state);
	while (state_cache_next_circuit(breakers->cache, &i, &key, &row))
		if (row->state == ROW_HALF_OPEN)
			gate_of(breakers, key, row->generation, clock_wall_ns())
			    ->spent = true;
}

/* -- permits -------------------------------------------------------------- */

uint32_t
admission_permits(const struct breakers *breakers, struct str key,
    const struct row_circuit *row)
{
	struct source source = source_of(breakers, key, row);

	return source.limits && source.share == 0 ? source.permits : 0;
}

uint64_t
admission_share(const struct breakers *breakers, struct str key,
    const struct row_circuit *row)
{
	struct source source = source_of(breakers, key, row);

	return source.limits ? source.share : 0;
}

/* Gives back what was never reported; returns a place for one more, or NULL. */
static int64_t *
gate_expire(struct gate *gate, int64_t now_ns)
{
	int64_t *place = NULL;
	size_t i;

	for (i = 0; i < GATE_PERMITS_MAX; i++) {
		if (gate->deadlines[i] != 0 && gate->deadlines[i] <= now_ns) {
			gate->deadlines[i] = 0;
			gate->used--;
		}
		if (gate->deadlines[i] == 0)
			place = &gate->deadlines[i];
	}
	return place;
}

/* Permits that nobody has. */
static uint32_t
gate_free_permits(const struct breakers *breakers, const struct gate *gate,
    const struct source *source)
{
	return source->share == 0 &&
		(source->local ||
		    (agent_state_is_synced(breakers->state) && !gate->spent)) &&
		gate->used < source->permits ?
	    source->permits - gate->used :
	    0;
}

/* The permit that is out longest, if its call would have been reported by now. */
static int64_t *
gate_lend(const struct breakers *breakers, struct str key, struct gate *gate,
    const struct source *source, int64_t now_ns)
{
	int64_t patience_ns = MAX(inflight_max_duration_ns(breakers, key) * 3 / 2,
	    GATE_PATIENCE_MS * NS_PER_MS);
	int64_t *oldest = NULL;

	for (size_t i = 0; i < GATE_PERMITS_MAX; i++)
		if (gate->deadlines[i] > now_ns &&
		    (oldest == NULL || gate->deadlines[i] < *oldest))
			oldest = &gate->deadlines[i];
	if (gate->looked && patience_ns == GATE_PATIENCE_MS * NS_PER_MS)
		patience_ns = GATE_LEND_MS * NS_PER_MS;
	if (oldest == NULL ||
	    now_ns - (*oldest - source->probe_ns) < patience_ns)
		return NULL;
	gate->looked = true;
	return oldest;
}

static bool
take_permit(struct breakers *breakers, struct str key,
    const struct row_circuit *row, int64_t now_ns)
{
	struct source source = source_of(breakers, key, row);
	struct gate *gate = gate_of(breakers, owner_of(breakers, key),
	    source.generation, now_ns);
	int64_t *place = gate_expire(gate, now_ns);

	if (place != NULL && gate_free_permits(breakers, gate, &source) != 0)
		gate->used++;
	else if (place == NULL || breakers->reclaim_permit == NULL ||
	    !breakers->reclaim_permit(breakers, key))
		place = gate_lend(breakers, key, gate, &source, now_ns);
	if (place == NULL)
		return false;
	gate->asked = true;
	*place = now_ns + source.probe_ns;
	return true;
}

uint32_t
admission_reserve(struct breakers *breakers, struct str key, uint32_t n,
    int64_t now_ns)
{
	struct source source = source_of(breakers, key,
	    state_cache_circuit(breakers->cache, key));
	struct gate *gate;

	if (!source.limits)
		return 0;
	gate = gate_of(breakers, owner_of(breakers, key), source.generation,
	    now_ns);
	IGNORE_RESULT(gate_expire(gate, now_ns));
	n = MIN(n, gate_free_permits(breakers, gate, &source));
	gate->used += n;
	return n;
}

void
admission_start_reserved(struct breakers *breakers, struct str key,
    uint64_t generation, uint32_t n, int64_t now_ns)
{
	struct gate *gate = map_get(&breakers->permit_pools,
	    owner_of(breakers, key));
	struct source source = source_of(breakers, key,
	    state_cache_circuit(breakers->cache, key));
	int64_t *place;

	if (gate == NULL || gate->generation != generation)
		return;
	gate->asked |= n != 0;
	/* As many places as permits: there is one for each. */
	for (; n > 0 && (place = gate_expire(gate, now_ns)) != NULL; n--)
		*place = now_ns + source.probe_ns;
}

/* -- how they ended ------------------------------------------------------- */

/* Tells what is new of the probes' outcomes. Where more calls ended than there
 * are probes, as many of these failed as of all, rounded up. */
static void
gate_tell(struct breakers *breakers, struct str key, struct gate *gate,
    const struct source *source, int64_t now_s)
{
	uint64_t ended = (uint64_t)MAX(gate->ended, 0);
	uint64_t failed = MIN((uint64_t)MAX(gate->failed, 0), ended);
	uint64_t most = source->share == 0 ? gate->settled :
	    source->permits != 0 ? source->permits : ended;
	uint64_t all = MIN(ended, most), told = gate->told_ok +
	    gate->told_failed, ok, bad;

	if (all == 0)
		return;
	bad = (failed * all + ended - 1) / ended;
	ok = all - bad;
	/* What was told cannot be taken back. */
	bad -= MIN(bad, gate->told_failed);
	ok -= MIN(ok, gate->told_ok);
	ok = MIN(ok, all - MIN(all, told + bad));
	if (ok + bad == 0)
		return;
	gate->told_ok += ok;
	gate->told_failed += bad;
	if (source->local)
		local_breaker_add_probes(breakers, key, gate->generation, ok, bad);
	else
		buckets_add_probes(breakers->buckets, key, gate->generation, ok,
		    bad, now_s);
}

/* Calls of the gate's word ended: they settle permits that are out. */
static uint32_t
gate_end(struct gate *gate, uint32_t count, bool failed, int64_t now_ns)
{
	uint32_t settled = 0;

	gate->ended += count;
	gate->failed += failed ? count : 0;
	for (size_t i = 0; i < GATE_PERMITS_MAX && settled < count; i++) {
		if (gate->deadlines[i] <= now_ns)
			continue; /* free, or it came too late */
		gate->deadlines[i] = 0; /* used up, and not given back */
		settled++;
	}
	gate->settled += settled;
	return settled;
}

uint32_t
admission_settle(struct breakers *breakers, struct str key, uint64_t generation,
    uint32_t count, bool failed, int64_t now_ns, bool *ret_stale)
{
	const struct row_circuit *row = state_cache_circuit(breakers->cache, key);
	struct source source = source_of(breakers, key, row);
	struct gate *gate;
	uint32_t settled;

	*ret_stale = generation != row->generation &&
	    generation != source.generation;
	if (generation != source.generation || !source.limits)
		return 0;
	key = owner_of(breakers, key);
	gate = gate_of(breakers, key, generation, now_ns);
	settled = gate_end(gate, count, failed, now_ns);
	if (source.local)
		gate_tell(breakers, key, gate, &source, now_ns / NS_PER_S);
	return source.local ? 0 : settled;
}

/* Was a permit handed out when a call began that is reported now? */
static bool
was_out(const struct gate *gate, const struct source *source, int64_t began_ns,
    int64_t now_ns)
{
	size_t i;

	if (source->share != 0)
		return gate->since_ns <= began_ns;
	for (i = 0; i < GATE_PERMITS_MAX; i++)
		if (gate->deadlines[i] > now_ns &&
		    gate->deadlines[i] - source->probe_ns <= began_ns)
			return true;
	return false;
}

/* Nobody asks, and calls go on: they are the probes. */
static void
gate_watch(struct breakers *breakers, struct gate *gate,
    const struct source *source, uint32_t count)
{
	uint32_t n = MIN(count, gate_free_permits(breakers, gate, source));

	gate->used += n;
	gate->settled += n;
}

uint32_t
admission_settle_inferred(struct breakers *breakers, struct str key, uint32_t count,
    bool failed, int64_t began_ns, int64_t now_ns, uint64_t *ret_generation)
{
	struct source source = source_of(breakers, key,
	    state_cache_circuit(breakers->cache, key));
	struct gate *gate;
	bool stale;

	if (!source.limits)
		return 0;
	gate = gate_of(breakers, owner_of(breakers, key), source.generation,
	    now_ns);
	if (!was_out(gate, &source, began_ns + GATE_SLACK_MS * NS_PER_MS,
	    now_ns)) {
		if (gate->asked || gate->since_ns >= began_ns)
			return 0;
		gate_watch(breakers, gate, &source, count);
	}
	*ret_generation = source.generation;
	return admission_settle(breakers, key, source.generation, count, failed,
	    now_ns, &stale);
}

uint64_t
admission_settle_counts(struct breakers *breakers, struct str key,
    uint64_t ended, uint64_t failed, int64_t now_ns)
{
	const struct row_circuit *row = state_cache_circuit(breakers->cache, key);
	uint64_t generation = 0;
	int64_t began_ns = now_ns;
	uint32_t n = (uint32_t)MIN(ended, SIGNAL_COUNT_MAX);
	struct gate *gate;

	gate = map_get(&breakers->permit_pools, owner_of(breakers, key));
	/* Who asks makes no others. */
	if (gate == NULL || !gate->asked)
		began_ns -= GATE_COUNTED_MS * NS_PER_MS;
	IGNORE_RESULT(admission_settle_inferred(breakers, key, n, false,
	    began_ns, now_ns, &generation));
	gate = map_get(&breakers->permit_pools, owner_of(breakers, key));
	if (gate != NULL && gate->generation == row->generation &&
	    (generation != 0 || gate->ended != 0))
		gate->failed += (int64_t)MIN(failed, SIGNAL_COUNT_MAX);
	return generation;
}

uint32_t
admission_release(struct breakers *breakers, struct str key, uint64_t generation,
    uint32_t n, int64_t now_ns)
{
	struct gate *gate = map_get(&breakers->permit_pools,
	    owner_of(breakers, key));
	uint32_t given = 0;
	size_t i;

	if (gate == NULL || gate->generation != generation)
		return 0;
	for (i = 0; i < GATE_PERMITS_MAX && given < n; i++) {
		if (gate->deadlines[i] <= now_ns)
			continue;
		gate->deadlines[i] = 0;
		gate->used--;
		given++;
	}
	return given;
}

void
admission_report_probes(struct breakers *breakers, int64_t now_s)
{
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&breakers->permit_pools, &i)) != NULL) {
		struct gate *gate = e->data;
		struct source source = source_of(breakers, e->key,
		    state_cache_circuit(breakers->cache, e->key));

		if (source.limits && source.generation == gate->generation)
			gate_tell(breakers, e->key, gate, &source, now_s);
	}
}

/* -- the answer ----------------------------------------------------------- */

/* Rounded up; 0 where it is over, or has no end. */
static int64_t
ms_until(int64_t until_ns, int64_t now_ns)
{
	return until_ns <= now_ns || until_ns == INT64_MAX ? 0 :
	    (until_ns - now_ns - 1) / NS_PER_MS + 1;
}

static void
answer_open(struct admission_result *answer, const char *reason, int64_t until_ns,
    int64_t now_ns)
{
	answer->allow = false;
	answer->reason = reason;
	answer->retry_after_ms = ms_until(until_ns, now_ns);
}

/* Its own breaker is not closed. */
static void
answer_local(struct admission_result *answer,
    const struct local_breaker_state *local, int64_t now_ns)
{
	answer->allow = false;
	answer->state = local->state;
	if (local->state == ROW_OPEN) {
		answer->reason = local->by_policy ?
		    "the policy opened it for this agent's own calls" :
		    "this agent's own calls fail";
		answer->retry_after_ms = ms_until(local->until_ns, now_ns);
	} else {
		answer->limited = true;
		answer->reason = "this agent's own calls failed: only probes "
		    "are let through";
		answer->generation = local->generation;
	}
}

/* An empty one says that there are none any more. */
static struct value
settings_of(const struct row_circuit *row)
{
	return row->settings.tag == VALUE_OBJECT && row->settings.len != 0 ?
	    row->settings : VALUE_UNDEF;
}

struct admission_result
admission_peek(const struct breakers *breakers, struct str key,
    const struct row_circuit *row, int64_t now_ns)
{
	enum breaker_mode mode = mode_effective(breakers, row, now_ns);
	struct admission_result answer = { .key = key,
		.state = breaker_effective(mode, row->state),
		.allow = true, .reason = "",
		.generation = row->generation,
		.settings = settings_of(row) };
	struct local_breaker_state local = local_breaker_get(breakers, key);

	if (mode == BREAKER_HELD_CLOSED) {
		answer.reason = "forced closed";
	} else if (mode == BREAKER_HELD_OPEN) {
		answer_open(&answer, "forced open", row->hold.until, now_ns);
	} else if (row->state != ROW_CLOSED) {
		if (mode_is_expired(breakers, row, now_ns)) {
			answer.state = ROW_CLOSED;
			answer.reason = "no controller, and its time is over";
		} else if (mode == BREAKER_SHADOW) {
			answer.reason = "it is open, and in shadow";
		} else if (row->state == ROW_HALF_OPEN) {
			answer.allow = false;
			answer.limited = true;
			answer.share = share_of(row);
			answer.reason = answer.share != 0 ?
			    CIRCUIT_SHARE_REASON :
			    "only probes are let through";
		} else {
			answer_open(&answer, "the circuit is open",
			    row->open_until, now_ns);
			answer.limited = true;
		}
	}
	if (answer.allow && (mode == BREAKER_AUTO || mode == BREAKER_SHADOW) &&
	    local.state != ROW_CLOSED)
		answer_local(&answer, &local, now_ns);
	/* It does not look well, and denies nobody. */
	if (answer.share == CIRCUIT_ALL) {
		answer.allow = true;
		answer.reason = "";
	}
	return answer;
}

/* Is this call one of those that pass? */
static bool
is_let(struct breakers *breakers, const struct admission_result *answer,
    const struct row_circuit *row, struct str caller, int64_t now_ns)
{
	struct source source = source_of(breakers, answer->key, row);
	struct gate *gate;

	if (!source.limits)
		return false;
	if (source.share == 0)
		return take_permit(breakers, answer->key, row, now_ns);
	gate = gate_of(breakers, owner_of(breakers, answer->key), source.generation,
	    now_ns);
	return (caller.len != 0 ? circuit_place_of(circuit_seed(answer->key),
	    caller) : circuit_place_at(gate->turn++)) < source.share;
}

bool
admission_check(struct breakers *breakers, struct str name, struct str caller,
    int64_t now_ns, struct admission_result *ret)
{
	struct str key;
	const struct row_circuit *row =
	    state_cache_find_circuit(breakers->cache, name, &key);
	struct admission_result answer;

	if (!row->known)
		return false;
	answer = admission_peek(breakers, key, row, now_ns);
	if (answer.limited && is_let(breakers, &answer, row, caller, now_ns)) {
		answer.allow = true;
		answer.retry_after_ms = 0;
		answer.reason = answer.share != 0 ? "" : CIRCUIT_PROBE_REASON;
	}
	*ret = answer;
	return true;
}

/* What is let through is under way, and what is not is demand all the same; but
 * not of those who only look. */
static void
count_call(struct breakers *breakers, const struct admission_result *gate)
{
	const struct outcome denial = { .rejected = true, .duration_ms = -1,
		.count = 1, .generation = gate->generation };

	if (gate->counted)
		return;
	if (gate->limited && gate->share == 0)
		inflight_mark_probing(breakers, gate->key, gate->generation);
	if (gate->allow)
		inflight_begin(breakers, gate->key, INFLIGHT_API, gate->generation,
		    circuit_tick(clock_mono_ns()), 1);
	else if (inflight_callers_report(breakers, gate->key) &&
	    !buckets_add_outcome(breakers->buckets, gate->key, &denial,
		clock_wall_ns() / NS_PER_S))
		metric_add(breakers->runtime->metrics, METRIC_OUTCOMES_DROPPED,
		    NULL, NULL, 1);
}

void
admission_record(struct breakers *breakers, struct arena *arena,
    const struct admission_result *gate)
{
	count_call(breakers, gate);
	metric_add(breakers->runtime->metrics, METRIC_CHECKS, arena_strndup(arena,
	    gate->key.p, gate->key.len), gate->allow ? "allow" : "deny", 1);
}
