/* The agent's own breaker: this agent's own traffic opens a circuit for this
 * agent. Of a circuit with `scope: agent` always; of the others with `on-disconnect:
 * local`, while no controller is there that hears a leader.
 *
 *	CLOSED --its calls fail--> OPEN --time passed--> HALF_OPEN
 *	   ^                        ^                     |    |
 *	   |                        +--- probes fail -----+    |
 *	   +------------------ probes go well -----------------+
 *
 * Whether its calls fail the policy says, as it would to a controller: the same
 * document is made of what was reported of the circuit in its window, kept as
 * controllers keep theirs. It is asked while the circuit is closed, from
 * `local_volume` calls on; of fewer than `min_volume`, `local_failures` percent
 * must be bad as well. Where there is no policy, or it fails, that share of
 * `local_volume` calls is what opens. What the policy leaves undefined changes
 * nothing.
 *
 * It opens for the circuit's open time, doubled each time and with the fleet's
 * jitter, key by key. Half open it lets `local_permits` probes
 * through, of all applications together: gate.c hands them out as it does those
 * of the fleet, under a generation that is this breaker's own; those that are
 * never reported come back there, so that it cannot be stuck. Its settings are
 * those that controllers would go by: the bundle's that this agent has, and the
 * operator's over them.
 *
 * What an operator holds, and an open or half open circuit of the fleet whose
 * time still runs, come first. When a controller is back, what it says counts,
 * and nothing of this stays but the window. */
#include "agent/breaker/internal.h"

enum {
	LOCAL_LEVEL_MAX = 16, /* doublings of the open time */
	LOCAL_TOLD_MAX = 32, /* circuits in one report */
	LOCAL_IDLE_S = 600, /* without calls: forgotten */
};
/* Generations of probes begin here: none of the fleet's is so large, and they
 * are whole numbers in any JSON reader. */
#define LOCAL_GENERATION (UINT64_C(1) << 52)

enum local_by { BY_NOTHING, BY_POLICY, BY_THRESHOLDS };

struct local { /* one circuit */
	char *key;
	int64_t used_s; /* the last second with calls */
	bool always; /* scope: agent */
	bool ours; /* as of the last look: this agent judges it */
	enum row_state state;
	int64_t until_ns; /* OPEN until then; HALF_OPEN at least */
	int64_t since_ns; /* CLOSED: calls count from here on; 0 = all do */
	int64_t changed_ns; /* when it came to its state */
	struct arena *arena; /* of what opened it; NULL = nothing did yet */
	struct value frozen;
	int64_t eased_ns; /* when a doubling was added or taken back */
	unsigned level;
	uint64_t opens;
	uint64_t generation; /* of probes, and how they went: */
	uint64_t probes_ok, probes_failed;
	struct breaker_settings settings; /* as of the last look */
	uint64_t asked; /* the question whose answer counts; 0 = none */
	enum local_by by; /* what judged it last, and why so: */
	char *why;
};

static void
local_free(struct local *local)
{
	mem_free(local->key);
	mem_free(local->why);
	arena_free(local->arena);
	mem_free(local);
}

/* -- what this agent saw -------------------------------------------------- */

static bool
is_for_agents(const struct row_circuit *row)
{
	return row->spec.scope == ROW_AGENT;
}

static bool
judges_all(const struct breakers *breakers)
{
	return strcmp(breakers->runtime->config->on_loss, "local") == 0;
}

/* Is it a circuit that this agent may have to judge? */
static bool
is_of_interest(const struct breakers *breakers, struct str key)
{
	return str_find(key, STR("/circuit/"), 0) >= 0 &&
	    (judges_all(breakers) ||
		is_for_agents(state_cache_circuit(breakers->cache, key)));
}

static struct local *
local_of(struct breakers *breakers, struct str key)
{
	struct local *local = map_get(&breakers->local_breakers, key);

	if (local != NULL || breakers->local_breakers.n >= BUCKETS_KEYS_MAX)
		return local;
	local = mem_zalloc(sizeof(*local));
	local->key = mem_memdup0(key.p, key.len);
	IGNORE_RESULT(map_put(&breakers->local_breakers,
	    str_from(local->key, key.len), local));
	return local;
}

/* The buckets of its circuits; silence counts where there were calls. */
static struct value
buckets_of_interest(struct breakers *breakers, struct arena *arena,
    struct value buckets)
{
	struct value *list = arena_array(arena, buckets.len, sizeof(*list));
	uint32_t n = 0;

	for (uint32_t i = 0; i < buckets.len; i++) {
		struct wire_bucket bucket;
		struct local *local;

		wire_bucket_read(buckets.items[i], &bucket);
		if (!is_of_interest(breakers, bucket.key))
			continue;
		local = bucket.requests != 0 ? local_of(breakers, bucket.key) :
		    map_get(&breakers->local_breakers, bucket.key);
		if (local == NULL)
			continue;
		if (bucket.requests != 0)
			local->used_s = bucket.start;
		list[n++] = buckets.items[i];
	}
	return value_array(list, n);
}

void
local_breaker_add_buckets(struct breakers *breakers, struct value buckets,
    int64_t now_ns)
{
	struct arena *arena = arena_new();
	struct value fields = wire_object(arena, (struct wire_field[]){
	    { "agent", value_string_c(breakers->runtime->config->id) },
	    { "region", value_string_c(breakers->runtime->config->region) },
	    { "epoch", wire_u64(arena, breakers->runtime->epoch) },
	    { "seq", wire_u64(arena, breakers->local_report_seq++) },
	    { "buckets", buckets_of_interest(breakers, arena, buckets) },
	    { NULL, VALUE_UNDEF } });
	struct signal_report report;
	struct diag diag = { 0 };

	if (signal_report_parse(arena, fields, &report, &diag) != OK)
		log_error("its own buckets: %s", diag.text);
	else if (report.n_buckets != 0)
		IGNORE_RESULT(fleet_add(breakers->local_windows, &report,
		    now_ns / NS_PER_S));
	arena_free(arena);
}

/* -- each second ---------------------------------------------------------- */

static void
go_open(struct breakers *breakers, struct local *local, int64_t now_ns,
    const char *why)
{
	local->state = ROW_OPEN;
	local->changed_ns = now_ns;
	local->opens++;
	local->until_ns = now_ns + breaker_open_ns(&local->settings,
	    str_from_c(local->key), local->opens, local->level);
	local->level = MIN(local->level + 1, (unsigned)LOCAL_LEVEL_MAX);
	metric_add(breakers->runtime->metrics, METRIC_LOCAL_OPENS, local->key,
	    NULL, 1);
	local->asked = 0;
	log_warn("%s: opened by this agent alone for %lld ms: %s", local->key,
	    (long long)((local->until_ns - now_ns) / NS_PER_MS), why);
}

static void
go_half_open(struct local *local, int64_t now_ns)
{
	local->state = ROW_HALF_OPEN;
	local->changed_ns = now_ns;
	local->generation = MAX(local->generation + 1,
	    LOCAL_GENERATION + (uint64_t)(now_ns / NS_PER_MS));
	local->probes_ok = local->probes_failed = 0;
	local->until_ns = now_ns + local->settings.probe_ms * NS_PER_MS;
	log_info("%s: tried again, by this agent alone", local->key);
}

static void
go_closed(struct local *local, int64_t now_ns)
{
	local->state = ROW_CLOSED;
	local->until_ns = 0;
	local->since_ns = now_ns;
	local->eased_ns = now_ns;
	log_info("%s: closed by this agent alone: probes went well",
	    local->key);
}

static uint64_t
local_permits(const struct local *local)
{
	return (uint64_t)local->settings.local_permits;
}

/* All permits end as outcomes, sooner or later: so does this. */
static void
probes_judge(struct breakers *breakers, struct local *local, int64_t now_ns)
{
	const struct breaker_settings *s = &local->settings;
	uint64_t permits = local_permits(local);
	uint64_t total = local->probes_ok + local->probes_failed;
	uint64_t needed = MIN((uint64_t)s->successes, permits);

	local->until_ns = now_ns + s->probe_ms * NS_PER_MS;
	/* Too many, even if all that are still out go well. */
	if (local->probes_failed * 100 >
	    (uint64_t)s->probe_failures * MAX(permits, total))
		go_open(breakers, local, now_ns, "its probes fail");
	else if (local->probes_ok >= needed || total >= permits)
		go_closed(local, now_ns);
}

/* -- closed --------------------------------------------------------------- */

/* What judged it; told when that changes. */
static void
say_who(struct local *local, enum local_by by, const char *why)
{
	if (local->by == by && local->why != NULL &&
	    strcmp(local->why, why) == 0)
		return;
	if (by == BY_THRESHOLDS)
		log_info("%s: judged by local_failures, not by the policy: %s",
		    local->key, why);
	mem_free(local->why);
	local->by = by;
	local->why = mem_memdup0(why, strlen(why));
}

static bool
are_many_bad(const struct local *local, const struct pipeline_own *own)
{
	return own->errors * 100 >=
	    (uint64_t)local->settings.local_failures * own->requests;
}

/* Requests are judged by what opened the circuit. */
static void
freeze(struct local *local, const struct pipeline_own *own)
{
	static const char *const names[] = { "metrics", "window", "time" };

	if (local->arena == NULL)
		local->arena = arena_new();
	arena_reset(local->arena);
	local->frozen = value_copy(local->arena,
	    wire_part(local->arena, own->input, names, ARRAY_LEN(names)));
}

/* Where the policy cannot say. */
static void
thresholds_judge(struct breakers *breakers, struct local *local,
    const struct pipeline_own *own, const char *why, int64_t now_ns)
{
	say_who(local, BY_THRESHOLDS, why);
	if (own->requests >= (uint64_t)local->settings.local_volume &&
	    are_many_bad(local, own)) {
		freeze(local, own);
		go_open(breakers, local, now_ns, "its calls fail");
	}
}

/* Few calls prove little: of those many must be bad, whatever the policy
 * demands. */
static void
local_verdict(struct breakers *breakers, struct str key, uint64_t stamp,
    const struct pipeline_own *own, int64_t now_ns)
{
	struct local *local = map_get(&breakers->local_breakers, key);

	if (local == NULL || local->asked != stamp)
		return; /* it is forgotten, held, or decided by others */
	local->asked = 0;
	if (own->answer == DECIDE_FAILED) {
		thresholds_judge(breakers, local, own, own->text, now_ns);
		return;
	}
	say_who(local, BY_POLICY, own->answer == DECIDE_UNDEFINED ?
	    own->text : "");
	if (own->answer == DECIDE_NUMBER && own->open && (own->requests >=
	    (uint64_t)local->settings.min_volume ||
	    are_many_bad(local, own))) {
		freeze(local, own);
		go_open(breakers, local, now_ns,
		    "so says the policy of its calls");
	}
}

static void
closed_judge(struct breakers *breakers, struct local *local,
    const struct row_circuit *row, int64_t now_ns)
{
	const struct breaker_settings *s = &local->settings;
	const char *zone = agent_zone(breakers->runtime->config), *why;
	struct pipeline_own own = { .breaker = { .since_ns = local->since_ns,
		.opens = local->opens } };

	if (zone != NULL && row->spec.scope == ROW_ZONE)
		own.zone = str_from_c(zone);
	local_policy_prepare(breakers, str_from_c(local->key), row->spec.raw, s,
	    &own);
	if (!local_policy_is_available(breakers, &why)) {
		if (own.requests != 0)
			metric_add(breakers->runtime->metrics,
			    METRIC_LOCAL_VERDICTS, "no_policy", NULL, 1);
		thresholds_judge(breakers, local, &own, why, now_ns);
	} else if (own.requests != 0 &&
	    own.requests >= (uint64_t)MIN(s->local_volume, s->min_volume)) {
		local->asked = ++breakers->last_query_id;
		local_policy_enqueue(breakers, &own, local->asked);
	}
}

/* `may_ask`: it is not this second that waits for the last one's answers. */
static void
local_judge(struct breakers *breakers, struct local *local,
    const struct row_circuit *row, bool may_ask, int64_t now_ns)
{
	/* A clock that was set back makes nothing longer. */
	local->until_ns = MIN(local->until_ns, now_ns + MAX(
	    breaker_longest_ms(&local->settings),
	    local->settings.probe_ms) * NS_PER_MS);
	local->since_ns = MIN(local->since_ns, now_ns);
	switch (local->state) {
	case ROW_OPEN:
		if (now_ns >= local->until_ns)
			go_half_open(local, now_ns);
		return;
	case ROW_HALF_OPEN:
		probes_judge(breakers, local, now_ns);
		return;
	case ROW_CLOSED:
		break;
	}
	if (local->level > 0 &&
	    now_ns - local->eased_ns > local->settings.decay_s * NS_PER_S) {
		local->level--;
		local->eased_ns = now_ns;
	}
	if (may_ask)
		closed_judge(breakers, local, row, now_ns);
}

/* -- each second ---------------------------------------------------------- */

/* Is this agent left to itself? */
static bool
is_alone(const struct breakers *breakers)
{
	return judges_all(breakers) &&
	    connectivity_is_disconnected(breakers->connectivity);
}

/* An operator's word, and a state of the fleet whose time runs, come first. */
static bool
is_ours_to_judge(const struct breakers *breakers, const struct row_circuit *row,
    int64_t now_ns)
{
	return row->mode == ROW_AUTO && !mode_is_shadow(row) &&
	    (row->state == ROW_CLOSED || now_ns > mode_expiry_ns(breakers, row));
}

static void
local_forget(struct local *local)
{
	local->state = ROW_CLOSED;
	local->until_ns = local->since_ns = 0;
	local->level = 0;
	local->asked = 0;
}

/* The windows that its circuits need. */
static void
locals_watch(struct breakers *breakers, int64_t now_ns)
{
	struct map_entry *e;
	size_t i = 0;

	fleet_listen(breakers->local_windows, now_ns / NS_PER_S);
	fleet_watch_begin(breakers->local_windows);
	while ((e = map_next(&breakers->local_breakers, &i)) != NULL) {
		const struct local *local = e->data;
		const struct signal_watch watch = { .key = e->key,
			.windows_s = { (unsigned)local->settings.window_s },
			.n_windows = local->settings.window_s != 0 };

		fleet_watch(breakers->local_windows, &watch);
	}
	fleet_watch_end(breakers->local_windows);
	fleet_expire(breakers->local_windows, now_ns / NS_PER_S);
}

static void
local_tick_one(struct breakers *breakers, struct local *local,
    const struct row_circuit *row, bool may_ask, int64_t now_ns)
{
	const struct compiled_bundle *policy =
	    bundle_cache_current(breakers->bundles);

	local->always = is_for_agents(row);
	local->ours = (local->always || is_alone(breakers)) &&
	    is_ours_to_judge(breakers, row, now_ns);
	pipeline_breaker_settings(policy == NULL ? NULL : policy->policy,
	    str_from_c(local->key), row->spec.raw, &local->settings);
	if (local->ours)
		local_judge(breakers, local, row, may_ask, now_ns);
	else
		local_forget(local);
}

void
local_breaker_tick(struct breakers *breakers, int64_t now_ns)
{
	bool may_ask = local_policy_begin(breakers, now_ns);
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&breakers->local_breakers, &i)) != NULL) {
		struct local *local = e->data;
		const struct row_circuit *row = state_cache_circuit(breakers->cache,
		    e->key);

		if (!row->known || (local->state == ROW_CLOSED &&
		    local->used_s + LOCAL_IDLE_S < now_ns / NS_PER_S)) {
			IGNORE_RESULT(map_delete(&breakers->local_breakers,
			    e->key));
			local_free(local);
			continue;
		}
		local_tick_one(breakers, local, row, may_ask, now_ns);
	}
	if (may_ask)
		local_policy_submit(breakers);
	locals_watch(breakers, now_ns);
}

static struct value
status_value(struct arena *arena, const struct local *local)
{
	static const char *const names[] = { "nothing", "policy",
		"thresholds" };

	return wire_object(arena, (struct wire_field[]){
	    { "state", row_word_value(ROW_WORDS_state, (int)local->state) },
	    { "decided_by", value_string_c(names[local->by]) },
	    { "why", value_string_c(local->why == NULL ? "" :
		arena_strdup(arena, local->why)) },
	    { "opens", wire_u64(arena, local->opens) },
	    { "until", local->state == ROW_CLOSED ? VALUE_UNDEF :
		value_int(local->until_ns) },
	    { NULL, VALUE_UNDEF } });
}

struct value
local_breaker_status(const struct breakers *breakers, struct arena *arena,
    struct str key)
{
	const struct local none = { 0 },
			   *local = map_get(&breakers->local_breakers, key);
	bool decides = local != NULL ?
	    local->ours :
	    is_for_agents(state_cache_circuit(breakers->cache, key));

	return !decides ? VALUE_UNDEF : status_value(arena, local != NULL ?
	    local : &none);
}

struct value
local_breaker_report(struct breakers *breakers, struct arena *arena)
{
	struct value *list = arena_array(arena, LOCAL_TOLD_MAX, sizeof(*list));
	bool before = breakers->local_reported;
	struct map_entry *e;
	uint32_t n = 0;
	size_t i = 0;

	while (n < LOCAL_TOLD_MAX &&
	    (e = map_next(&breakers->local_breakers, &i)) != NULL) {
		const struct local *local = e->data;

		if (local->ours && local->state != ROW_CLOSED)
			list[n++] = value_object_with(arena,
			    status_value(arena, local), value_string_c("key"),
			    value_string_c(arena_strdup(arena, local->key)));
	}
	breakers->local_reported = n != 0;
	return n == 0 && !before ? VALUE_UNDEF : value_array(list, n);
}

struct local_breaker_state
local_breaker_get(const struct breakers *breakers, struct str key)
{
	ptrdiff_t at = str_find(key, STR("@"), 0);
	const struct local *local = map_get(&breakers->local_breakers,
	    at < 0 ? key : str_from(key.p, (size_t)at));

	if (local == NULL || local->state == ROW_CLOSED ||
	    !(local->always || is_alone(breakers)))
		return (struct local_breaker_state){ .state = ROW_CLOSED };
	return (struct local_breaker_state){ .state = local->state,
		.until_ns = local->until_ns,
		.by_policy = local->by == BY_POLICY,
		.since_ns = local->changed_ns, .opens = local->opens,
		.frozen = local->frozen,
		.generation = local->generation,
		.permits = (uint32_t)local_permits(local),
		.probe_ns = local->settings.probe_ms * NS_PER_MS };
}

void
local_breaker_add_probes(struct breakers *breakers, struct str key,
    uint64_t generation, uint64_t ok, uint64_t failed)
{
	struct local *local = map_get(&breakers->local_breakers, key);

	if (local == NULL || local->state != ROW_HALF_OPEN ||
	    local->generation != generation)
		return;
	local->probes_ok += ok;
	local->probes_failed += failed;
}

void
local_breaker_init(struct breakers *breakers)
{
	breakers->local_windows = fleet_new();
	local_policy_init(breakers, local_verdict);
}

void
local_breaker_fini(struct breakers *breakers)
{
	struct map_entry *e;
	size_t i = 0;

	local_policy_fini(breakers);
	while ((e = map_next(&breakers->local_breakers, &i)) != NULL)
		local_free(e->data);
	map_fini(&breakers->local_breakers);
	breakers->local_breakers = (struct map){ 0 };
	fleet_free(breakers->local_windows);
	breakers->local_windows = NULL;
}
