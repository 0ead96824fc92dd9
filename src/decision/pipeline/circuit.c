/* One circuit at one tick. The machine (decide) asks back for what it needs:
 * most ticks of most circuits ask the policy once, and write nothing.
 *
 * A circuit with `scope: zone` is as many machines as its agents have zones,
 * each fed by the agents of its zone alone, and one for those without. The row
 * has that one's state in its own place, and {zones: {ZONE: state}}.
 *
 * One with `each: instance` is as many more as instances are called, each fed by
 * the calls of one (instance.c): {instances: {INSTANCE: state}}. */
#include "decision/pipeline/internal.h"

#include <assert.h>

enum {
	DEMAND_S = 10, /* calls of so many seconds say who has calls to make */
	SETTINGS_S = 10, /* between two looks at what callers are told */
};

/* -- what is asked back --------------------------------------------------- */

static enum decide_answer
judge(void *ctx, bool sudden, struct breaker_verdict *ret)
{
	struct deciding *d = ctx;
	struct signal_stats *last;

	if (d->object.failure == PIPELINE_BAD_SPEC)
		return DECIDE_FAILED;
	d->judged = &d->stats;
	if (sudden) {
		last = arena_alloc(d->object.arena, sizeof(*last));
		fleet_read(d->object.tick->fleet, d->signal, BREAKER_SUDDEN_S,
		    object_tick_s(&d->object), last);
		instances_leave_out(d, BREAKER_SUDDEN_S, last);
		d->judged = last;
	}
	return ask_circuit(&d->object,
	    input_circuit(&d->object, d->judged, d->run, &d->breaker), ret);
}

static size_t
voters(void *ctx, const struct signal_share **ret_shares)
{
	struct deciding *d = ctx;
	struct signal_share *shares = arena_array(d->object.arena,
	    circuit_agents_max(d), sizeof(*shares));

	*ret_shares = shares;
	return fleet_shares(d->object.tick->fleet, d->signal,
	    d->judged->window_s, object_tick_s(&d->object), shares,
	    circuit_agents_max(d));
}

/* The generation as agents report it. */
static uint64_t
word_of(const struct deciding *d)
{
	return d->breaker.generation +
	    (d->object.instance.len != 0 ? SIGNAL_INSTANCE : 0);
}

static const struct breaker_flows *
flows(void *ctx)
{
	struct deciding *d = ctx;
	const struct fleet *fleet = d->object.tick->fleet;
	int64_t at_s = object_tick_s(&d->object);
	struct breaker_flows *ret = arena_zalloc(d->object.arena, sizeof(*ret));

	if (at_s < SIGNAL_SECONDS)
		return ret;
	fleet_flow(fleet, d->signal, 0, at_s - SIGNAL_SECONDS, at_s, ret->all);
	fleet_flow(fleet, d->signal, word_of(d), at_s - SIGNAL_SECONDS, at_s,
	    ret->word);
	instances_flow_out(d, ret->all);
	return ret;
}

/* -- what agents see ------------------------------------------------------ */

/* The same policy on what one agent saw alone, or on other sums of all.
 * Percentiles are not kept by agent and are absent, unless it is as many calls
 * as there are. */
static bool
agrees(void *ctx, const struct signal_share *share)
{
	struct deciding *d = ctx;
	const struct signal_stats *all = d->judged;
	struct signal_stats alone = { .known = true,
		.window_s = all->window_s, .known_s = all->known_s,
		.coverage = all->coverage, .agents_now = 1, .agents_seen = 1 };
	struct object own = d->object;
	uint64_t in_a_row = share->errors == 0 ? 0 : d->run;
	struct breaker_verdict verdict;

	if (share->requests == all->sums.requests)
		alone = *all;
	alone.sums.requests = share->requests;
	alone.sums.errors = share->errors;
	alone.sums.slow = share->slow;
	alone.sums.rejected = share->rejected;
	if (share->agent.len != 0)
		in_a_row = circuit_run_of(d, share->agent);
	return ask_circuit(&own, input_circuit(&own, &alone, in_a_row,
	    &d->breaker), &verdict) == DECIDE_NUMBER && verdict.open;
}

static bool
has_calls(const struct signal_share *shares, size_t n, struct str agent)
{
	size_t low = 0, high = n;

	while (low < high) {
		size_t middle = (low + high) / 2;
		int order = str_cmp(shares[middle].agent, agent);

		if (order == 0)
			return shares[middle].requests +
			    shares[middle].rejected != 0;
		if (order < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return false;
}

/* The agents that report now, those with calls to make first. */
static size_t
agents(void *ctx, const struct str **ret_agents, size_t *ret_n_first)
{
	struct deciding *d = ctx;
	const struct fleet *fleet = d->object.tick->fleet;
	int64_t at_s = object_tick_s(&d->object);
	size_t max = circuit_agents_max(d), n, n_shares, i, k = 0;
	struct arena *arena = d->object.arena;
	struct str *names = arena_array(arena, max, sizeof(*names));
	struct str *sorted = arena_array(arena, max, sizeof(*sorted));
	struct signal_share *shares = arena_array(arena, max, sizeof(*shares));

	n = fleet_agents(fleet, d->signal, at_s, names, max);
	n_shares = fleet_shares(fleet, d->signal, DEMAND_S, at_s, shares, max);
	for (i = 0; i < n; i++)
		if (has_calls(shares, n_shares, names[i]))
			sorted[k++] = names[i];
	*ret_n_first = k;
	for (i = 0; i < n; i++)
		if (!has_calls(shares, n_shares, names[i]))
			sorted[k++] = names[i];
	*ret_agents = sorted;
	return n;
}

/* What agents would call now: what they turn away is what came to them. */
static size_t
demands(void *ctx, const struct signal_share **ret_shares,
    unsigned *ret_seconds)
{
	struct deciding *d = ctx;
	size_t max = circuit_agents_max(d);
	struct signal_share *shares = arena_array(d->object.arena, max,
	    sizeof(*shares));

	*ret_shares = shares;
	*ret_seconds = DEMAND_S;
	return fleet_shares(d->object.tick->fleet, d->signal, DEMAND_S,
	    object_tick_s(&d->object), shares, max);
}

/* -- before --------------------------------------------------------------- */

static enum err
breaker_read(struct deciding *d, struct diag *diag)
{
	const struct row_breaker_state *state = &d->state;
	const struct row_circuit *row = d->object.circuit;
	struct breaker *b = &d->breaker;

	b->state = state->state;
	b->mode = circuit_mode(row);
	if (d->object.ended != NULL)
		b->mode = row->spec.mode == ROW_SHADOW ? BREAKER_SHADOW :
		    BREAKER_AUTO;
	/* A zone of which nothing was said yet is as old as the circuit. */
	b->since_ns = state->known ? state->since : row->since;
	b->open_until_ns = state->open_until;
	b->opens = state->opens;
	b->generation = state->generation;
	return breaker_memory_read(d->memory, b, diag);
}

/* Outcomes of this generation's probes. An agent's count for as many as it has
 * permits for, bad ones first: more than that it cannot know. */
static void
probes_read(struct deciding *d)
{
	const struct object *object = &d->object;
	struct value permits = d->state.permits.agents;
	int64_t at_s = object_tick_s(object);
	size_t max = circuit_agents_max(d), n, i;
	struct signal_probes *probes = arena_array(object->arena, max,
	    sizeof(*probes));

	n = fleet_probes(object->tick->fleet, d->signal, word_of(d),
	    at_s - SIGNAL_SECONDS, at_s, probes, max);
	for (i = 0; i < n; i++) {
		const struct value *v = permits.tag == VALUE_OBJECT ?
		    value_object_get(permits, value_string(probes[i].agent)) :
		    NULL;
		uint64_t most = v != NULL && v->tag == VALUE_INT && v->i > 0 ?
		    (uint64_t)v->i : 0;
		uint64_t failed = MIN(probes[i].failed, most);

		d->in.probes_failed += failed;
		d->in.probes_ok += MIN(probes[i].ok, most - failed);
	}
}

/* Since this generation's permits were given: did anybody call, and is enough of
 * that time known to judge by? What was before is of no matter, however long the
 * circuit's window is. */
static void
demand_read(struct deciding *d)
{
	const struct breaker_settings *s = &d->settings;
	int64_t lasts_ns = d->breaker.step != 0 ? s->ramp_s * NS_PER_S :
	    s->probe_ms * NS_PER_MS;
	int64_t at_s = object_tick_s(&d->object);
	int64_t begin_s = (d->breaker.stage != BREAKER_PROBES ?
	    d->breaker.word_ns : d->breaker.open_until_ns - lasts_ns) /
	    NS_PER_S;
	int64_t window_s = MIN(at_s - begin_s, (int64_t)SIGNAL_SECONDS);
	struct signal_stats stats;

	d->in.evidence.warm = window_s >= 1;
	if (window_s < 1)
		return;
	fleet_read(d->object.tick->fleet, d->signal, (unsigned)window_s, at_s,
	    &stats);
	d->in.evidence.warm = signal_whole(&stats);
	d->in.demand = stats.sums.requests + stats.sums.rejected != 0;
	/* Where nobody asks the circuit, calls go on, and are the evidence. */
	if (d->in.probes_ok + d->in.probes_failed == 0 &&
	    stats.sums.rejected == 0 &&
	    stats.sums.requests > d->state.permits.total) {
		d->in.probes_failed = stats.sums.errors;
		d->in.probes_ok = stats.sums.requests - stats.sums.errors;
	}
}

static void
input_make(struct deciding *d)
{
	d->in.settings = &d->settings;
	d->in.key = d->signal;
	d->in.tick_ns = d->object.tick->tick_ns;
	d->in.judge = judge;
	d->in.flows = flows;
	d->in.voters = voters;
	d->in.agrees = agrees;
	d->in.agents = agents;
	d->in.demands = demands;
	d->in.ctx = d;
	d->in.local = d->object.circuit->spec.scope == ROW_AGENT;
	circuit_window_read(d);
	d->judged = &d->stats;
	if (d->breaker.state == ROW_CLOSED && !d->in.local)
		circuit_run_read(d);
	d->in.in_a_row = d->run;
	d->in.bad = d->stats.sums.errors + d->stats.sums.slow;
	if (d->breaker.state == ROW_HALF_OPEN) {
		probes_read(d);
		demand_read(d);
	}
}

/* -- after ---------------------------------------------------------------- */

static struct value
permits_value(const struct deciding *d, const struct breaker_decision *decision)
{
	struct arena *arena = d->object.arena;
	struct value_pair *pairs = arena_array(arena, decision->n_permits,
	    sizeof(*pairs));
	uint64_t total = 0;
	size_t i;

	if (decision->n_permits == 0 && decision->over_ms == 0)
		return decision->share == 0 ? value_object_from(NULL, 0) :
		    ROW_WRITE(arena, permits,
			.share = value_number_from_double(arena,
			    decision->share));
	for (i = 0; i < decision->n_permits; i++) {
		struct str agent = decision->permits[i].agent;

		/* The fleet's name may go before the row does. */
		pairs[i] = (struct value_pair){
			value_string(str_from(arena_strndup(arena, agent.p,
			agent.len), agent.len)),
			value_int(decision->permits[i].n) };
		total += decision->permits[i].n;
	}
	assert(total <= (uint64_t)d->settings.permits ||
	    (decision->over_ms != 0 && total <= BREAKER_RAMP_MAX));
	return ROW_WRITE(arena, permits,
	    .agents = value_object_from(pairs, decision->n_permits),
	    .total = value_number_from_u64(arena, total),
	    .probe_ms = value_int(d->settings.probe_ms),
	    .share = decision->share != 0 ? value_number_from_double(arena,
		decision->share) : VALUE_UNDEF,
	    .over_ms = decision->over_ms != 0 ?
		value_int(decision->over_ms) : VALUE_UNDEF);
}

/* What requests are judged by while the circuit is open. */
static struct value
frozen_value(struct deciding *d, struct value input)
{
	struct row_input seen;

	if (d->breaker.state == ROW_CLOSED)
		return value_object_from(NULL, 0);
	row_input_read(input, &seen);
	return ROW_WRITE(d->object.arena, input, .metrics = seen.metrics,
	    .window = seen.window.raw, .time = seen.time);
}

/* The machine's fields as agents and the next tick read them. */
static struct value
machine_value(struct deciding *d, struct value input)
{
	const struct breaker *b = &d->breaker;
	struct arena *arena = d->object.arena;
	bool freeze = d->was.state == ROW_CLOSED || b->state == ROW_CLOSED;

	return ROW_WRITE(arena, breaker_state,
	    .state = row_word_value(ROW_WORDS_state, (int)b->state),
	    .since = value_int(b->since_ns),
	    .opens = value_number_from_u64(arena, b->opens),
	    .open_until = value_int(b->open_until_ns),
	    .generation = value_number_from_u64(arena, b->generation),
	    .permits = permits_value(d, &d->decision),
	    .frozen = freeze ? frozen_value(d, input) :
		d->zone.len == 0 ? VALUE_UNDEF : d->state.frozen);
}

/* As the policy saw it: requests are judged by it as long as calls are denied. */
static struct value
input_of(struct deciding *d)
{
	return input_circuit(&d->object, d->judged, d->run, &d->was);
}

/* Too little evidence comes and goes with every lull: it is not told. */
static const char *
kept_of(const struct breaker_decision *decision)
{
	return strcmp(decision->kept, "evidence") == 0 ? "" : decision->kept;
}

/* -- zones, or instances --------------------------------------------------- */

enum { MACHINES_MAX = 1 + SIGNAL_ZONES_MAX };

/* The row's machines of them, or their memories, by name. */
static struct value
parts_of(const struct machines *all, struct value from)
{
	struct row_sub_breakers parts;

	row_sub_breakers_read(from, &parts);
	return all->by_instance ? parts.instances : parts.zones;
}

static struct value
with_parts(const struct machines *all, struct value object, struct value parts)
{
	return value_object_with(all->items[0].object.arena, object,
	    value_string_c(all->by_instance ? "instances" : "zones"), parts);
}

static const char *
named(const struct deciding *d, const char *text)
{
	return d->zone.len == 0 ? text : arena_printf(d->object.arena,
	    "%s " STR_FMT ": %s", d->object.instance.len != 0 ? "instance" :
	    "zone", STR_ARG(d->zone), text);
}

static void
zone_add(struct machines *all, struct str zone)
{
	struct deciding *own = &all->items[0], *d = &all->items[all->n];
	struct value name = value_string(zone);
	const struct value *state, *memory;
	char buffer[SIGNAL_ZONE_KEY_MAX];

	for (size_t i = 1; i < all->n; i++)
		if (str_eq(all->items[i].zone, zone))
			return;
	if (all->n == MACHINES_MAX || zone.len > SIGNAL_ZONE_MAX)
		return;
	/* The fleet's name may go before the row does. */
	zone = str_from(arena_strndup(own->object.arena, zone.p, zone.len),
	    zone.len);
	state = value_object_get(parts_of(all, all->row.raw), name);
	memory = value_object_get(parts_of(all, own->memory), name);
	*d = (struct deciding){ .object = own->object, .zone = zone,
		.settings = own->settings,
		.memory = memory == NULL ? VALUE_UNDEF : *memory };
	row_breaker_state_read(state == NULL ? VALUE_UNDEF : *state, &d->state);
	*(all->by_instance ? &d->object.instance : &d->object.zone) = zone;
	zone = signal_zone_key(buffer, own->object.key, zone);
	d->signal = str_from(arena_strndup(own->object.arena, zone.p, zone.len),
	    zone.len);
	all->n++;
}

/* The zones of which something is known: those that are not closed, and those
 * that report. */
static void
zones_find(struct machines *all)
{
	struct deciding *own = &all->items[0];
	struct value states = parts_of(all, all->row.raw);
	struct str zones[SIGNAL_ZONES_MAX];
	size_t n = fleet_zones(own->object.tick->fleet, own->object.key, zones);
	char buffer[SIGNAL_ZONE_KEY_MAX];
	struct str signal;

	for (uint32_t i = 0; states.tag == VALUE_OBJECT && i < states.len;
	    i++) {
		struct row_breaker_state state;

		row_breaker_state_read(states.pairs[i].val, &state);
		if (state.state != ROW_CLOSED)
			zone_add(all, value_str(states.pairs[i].key));
	}
	for (size_t i = 0; i < n; i++)
		zone_add(all, zones[i]);
	if (all->by_instance)
		return; /* it is the one of all calls */
	signal = signal_zone_key(buffer, own->object.key, STR(""));
	own->signal = str_from(arena_strndup(own->object.arena, signal.p,
	    signal.len), signal.len);
}

/* What each of the zones' policies sees of all of them. */
static void
zones_tell(struct machines *all)
{
	struct arena *arena = all->items[0].object.arena;
	struct value_pair *pairs = arena_array(arena, all->n, sizeof(*pairs));
	struct value zones;

	for (size_t i = 1; i < all->n; i++)
		pairs[i - 1] = (struct value_pair){
			value_string(all->items[i].zone), OBJECT(arena,
			{ "state", row_word_value(ROW_WORDS_state,
			(int)all->items[i].breaker.state) },
			{ "metrics", signal_metrics(arena,
			&all->items[i].stats) }) };
	zones = value_object_from(pairs, all->n - 1);
	for (size_t i = 0; i < all->n; i++)
		all->items[i].object.zones = zones;
}

/* The zones as the row is to have them; undefined where none of them changed. */
static struct value
zones_value(struct machines *all)
{
	struct arena *arena = all->items[0].object.arena;
	struct value_pair *pairs = arena_array(arena, all->n, sizeof(*pairs));
	bool changed = false;
	size_t n = 0;

	for (size_t i = 1; i < all->n; i++) {
		struct deciding *d = &all->items[i];
		struct value machine = d->state.raw;

		if (d->decision.changed)
			machine = machine_value(d, input_of(d));
		if (value_defined(machine) && !d->gone)
			pairs[n++] = (struct value_pair){ value_string(d->zone),
				machine };
		changed |= d->decision.changed;
	}
	return changed ? value_object_from(pairs, n) : VALUE_UNDEF;
}

static bool
has_denied(const struct breaker *b)
{
	return b->opens != 0 || b->generation != 0;
}

/* Of all machines, after the tick or before it. What never denied a call has none
 * to keep. */
static struct value
memory_value(const struct machines *all, bool before)
{
	const struct deciding *own = &all->items[0];
	struct arena *arena = own->object.arena;
	struct value_pair *pairs = arena_array(arena, all->n, sizeof(*pairs));
	struct value memory = breaker_memory_value(arena,
	    before ? &own->was : &own->breaker);
	size_t n = 0;

	for (size_t i = 1; i < all->n; i++) {
		const struct deciding *d = &all->items[i];

		if (has_denied(before ? &d->was : &d->breaker) &&
		    (before || !d->gone))
			pairs[n++] = (struct value_pair){
				value_string(d->zone),
				breaker_memory_value(arena, before ? &d->was :
				&d->breaker) };
	}
	return n == 0 ? memory : with_parts(all, memory,
	    value_object_from(pairs, n));
}

/* The one that the row tells of: what changed, or what is held. */
static struct deciding *
lead_of(const struct machines *all)
{
	struct deciding *lead = NULL;

	for (size_t i = 0; i < all->n; i++) {
		struct deciding *d = &all->items[i];

		if (d->decision.changed)
			return d;
		if (lead == NULL && kept_of(&d->decision)[0] != '\0')
			lead = d;
	}
	return lead == NULL ? &all->items[0] : lead;
}

static struct value
trace_value(const struct machines *all)
{
	struct arena *arena = all->items[0].object.arena;
	const char **lines;
	size_t n = 0, k = 0;

	for (size_t i = 0; i < all->n; i++)
		n += all->items[i].decision.n_trace;
	lines = arena_array(arena, n, sizeof(*lines));
	for (size_t i = 0; i < all->n; i++) {
		const struct deciding *d = &all->items[i];

		for (size_t j = 0; j < d->decision.n_trace; j++)
			lines[k++] = named(d, d->decision.trace[j]);
	}
	return texts_value(arena, lines, n);
}

/* -- the row -------------------------------------------------------------- */

static const char *
changes_text(const struct machines *all)
{
	struct arena *arena = all->items[0].object.arena;
	struct buf text = { 0 };
	const char *line;

	for (size_t i = 0; i < all->n; i++)
		if (all->items[i].decision.changed)
			buf_printf(&text, "%s%s", text.len == 0 ? "" : "; ",
			    named(&all->items[i],
			    all->items[i].decision.reason));
	line = one_line(arena, buf_str(&text));
	buf_fini(&text);
	return line;
}

/* Did an operator let go of it, or take it out of shadow, since it was told what
 * callers meet? Of one in shadow that is always told. */
static bool
is_released(const struct object *object)
{
	struct row_status told;

	row_status_read(object->status, &told);
	return told.state.len != 0 && object->hold == NULL &&
	    object->changed->revision > object->decided->revision &&
	    (object->circuit->spec.mode != ROW_SHADOW ||
	    !str_eq_c(told.state, "closed"));
}

static const char *
reason_of(const struct machines *all, const struct deciding *lead)
{
	const struct object *object = &lead->object;

	if (lead->decision.changed)
		return arena_printf(object->arena, "%s%s", lead->breaker.mode ==
		    BREAKER_SHADOW ? "in shadow: " : "", changes_text(all));
	if (object->ended != NULL)
		return object->ended;
	if (object_is_seized(object))
		return object_hold_text(object);
	if (is_released(object))
		return arena_printf(object->arena, "left to the policy by " STR_FMT,
		    STR_ARG(object->changed->by));
	if (strcmp(lead->decision.kept, "failed") == 0)
		return named(lead, object->text);
	if (strcmp(lead->decision.kept, "quorum") == 0)
		return named(lead,
		    "the policy would open it, but too few agents agree");
	if (strcmp(lead->decision.kept, "max_open") == 0)
		return named(lead, "it is worse than the others, but enough "
		    "of them are open");
	if (object->tick->active.policy == NULL)
		return "no policy decides";
	if (object->version == UINT64_MAX)
		return "the policy decides from now on";
	return object->version == object->tick->active.version ?
	    "the policy has other settings for callers" :
	    "another version of the policy decides";
}

/* Why the lead is not open; or what was told of another one, and goes on while this
 * one changes: that is not told again. */
static const char *
kept_by(const struct machines *all, const struct deciding *lead,
    struct str told)
{
	const char *kept = kept_of(&lead->decision);

	for (size_t i = 0; kept[0] == '\0' && i < all->n; i++)
		if (str_eq_c(told, kept_of(&all->items[i].decision)))
			kept = kept_of(&all->items[i].decision);
	return kept;
}

/* Where callers meet another state than the machine's, or did until now, the
 * decision tells it. */
static struct value
status_value(const struct deciding *lead, const char *kept)
{
	enum breaker_mode mode = lead->breaker.mode;
	bool other = mode != BREAKER_AUTO || lead->object.ended != NULL ||
	    is_released(&lead->object);
	bool failed = lead->object.failure != PIPELINE_GOOD &&
	    lead->object.failure != PIPELINE_UNDEFINED;

	return ROW_WRITE(lead->object.arena, status,
	    .held = row_text(str_from_c(kept)),
	    .state = !other ? VALUE_UNDEF : row_word_value(ROW_WORDS_state,
		(int)breaker_effective(mode, lead->breaker.state)),
	    .failure = !failed ? VALUE_UNDEF :
		value_string_c(pipeline_failure_name(lead->object.failure)));
}

/* What the policy tells callers may follow documents, the hour or the calls: it is
 * asked for with each change, and else once in SETTINGS_S, not all circuits at
 * the same tick. */
static bool
settings_due(const struct deciding *own)
{
	const struct pipeline_policy *policy = own->object.tick->active.policy;

	return policy != NULL && policy->has_settings &&
	    ((uint64_t)object_tick_s(&own->object) +
	    pipeline_seed(own->object.key, 0)) % SETTINGS_S == 0;
}

/* What is to stand in the row from now on; undefined = what stands there. A policy
 * that does not say keeps it, but not what another version said. */
static struct value
settings_value(struct deciding *own, struct value input)
{
	struct value before = own->object.circuit->settings, now;

	if (own->object.tick->active.policy == NULL ||
	    !ask_settings(&own->object, input, &now))
		return VALUE_UNDEF;
	if (!value_defined(now) && value_defined(before) &&
	    own->object.version != own->object.tick->active.version)
		now = value_object_from(NULL, 0);
	return value_defined(before) && value_eq(now, before) ? VALUE_UNDEF :
	    now;
}

static struct value
circuit_value(struct machines *all, struct value settings)
{
	struct deciding *own = &all->items[0];
	struct value zones = zones_value(all), circuit;

	circuit = own->decision.changed ? machine_value(own, input_of(own)) :
	    value_object_from(NULL, 0);
	if (value_defined(settings))
		circuit = ROW_REWRITE(own->object.arena, circuit, circuit,
		    .settings = settings);
	if (value_defined(zones))
		circuit = with_parts(all, circuit, zones);
	return circuit;
}

static struct value
row_of(struct machines *all, struct deciding *lead, bool *ret_quiet)
{
	struct object *object = &lead->object;
	struct value before = object->status;
	struct value memory = memory_value(all, false);
	struct value settings = VALUE_UNDEF, status;
	struct row_status was;
	const char *kept;
	bool told;

	row_status_read(before, &was);
	kept = kept_by(all, lead, was.held);
	status = status_value(lead, kept);
	told = kept[0] == '\0' || str_eq_c(was.held, kept);
	*ret_quiet = !lead->decision.changed && told && object->ended == NULL &&
	    !object_is_seized(object) && !is_released(object) &&
	    object->version == object->tick->active.version;
	if (!*ret_quiet || settings_due(&all->items[0]))
		settings = settings_value(&all->items[0],
		    input_of(&all->items[0]));
	*ret_quiet = *ret_quiet && !value_defined(settings);
	if (*ret_quiet && value_eq(memory, memory_value(all, true)) &&
	    (value_eq(status, before) ||
	    (!value_defined(before) && status.len == 0)))
		return VALUE_UNDEF;
	if (*ret_quiet)
		return object_row(object, true, &(const struct row_proposed_decision_values){
		    .status = status, .memory = memory });
	return object_row(object, false, &(const struct row_proposed_decision_values){
	    .circuit = circuit_value(all, settings),
	    .reason = value_string_c(reason_of(all, lead)),
	    .trace = trace_value(all),
	    .input = lead->decision.changed ? recorded(input_of(lead)) :
		VALUE_UNDEF,
	    .status = status, .memory = memory });
}

/* -- all of it ------------------------------------------------------------ */

static enum err
machines_read(struct machines *all, struct diag *diag)
{
	enum err e = OK;

	if (all->by_zone || all->by_instance)
		zones_find(all);
	for (size_t i = 0; e == OK && i < all->n; i++) {
		e = breaker_read(&all->items[i], diag);
		all->items[i].was = all->items[i].breaker;
		if (e == OK)
			input_make(&all->items[i]);
	}
	if (e == OK && all->by_instance)
		instances_find_bad(all);
	else if (e == OK && all->n > 1)
		zones_tell(all);
	return e;
}

/* Who would close it, and freeze targets no more, where nobody is left? Whoever
 * leads since a moment does not know who is. */
static bool
zone_is_gone(const struct deciding *d)
{
	const struct pipeline_tick *tick = d->object.tick;

	return d->zone.len != 0 && d->breaker.state != ROW_CLOSED &&
	    d->stats.agents_seen == 0 &&
	    tick->tick_ns - d->breaker.open_until_ns >
	    SIGNAL_SEEN_S * NS_PER_S && fleet_counts(tick->fleet,
	    tick->tick_ns / NS_PER_S).known_s >= SIGNAL_SEEN_S;
}

static void
machine_decide(struct deciding *d)
{
	breaker_decide(d->object.arena, &d->in, &d->breaker, &d->decision);
	if (d->breaker.mode == BREAKER_HELD_OPEN ||
	    d->breaker.mode == BREAKER_HELD_CLOSED || !zone_is_gone(d))
		return;
	d->gone = d->object.instance.len != 0;
	d->breaker.state = ROW_CLOSED;
	d->breaker.since_ns = d->object.tick->tick_ns;
	d->decision = (struct breaker_decision){ .changed = true, .kept = "",
		.reason = d->object.instance.len != 0 ?
		    "nobody calls it any more" :
		    "no agent of the zone is left" };
}

static void
machines_decide(struct machines *all)
{
	const struct breaker *own = &all->items[0].breaker;

	machine_decide(&all->items[0]);
	for (size_t i = 1; i < all->n; i++) {
		struct deciding *d = &all->items[i];

		if (!all->by_instance || instance_may_decide(d, own))
			machine_decide(d);
	}
}

/* The worst that anybody meets. */
static enum row_state
worst_of(const struct machines *all)
{
	enum row_state worst = ROW_CLOSED;

	/* Who meets one that is open goes to another instance. */
	for (size_t i = 0; i < (all->by_instance ? 1 : all->n); i++) {
		enum row_state state = all->items[i].breaker.state;

		if (state == ROW_OPEN || worst == ROW_CLOSED)
			worst = state;
	}
	return worst;
}

static void
result_make(struct machines *all, struct pipeline_result *ret)
{
	struct deciding *lead = lead_of(all);

	ret->text = lead->object.text;
	ret->row = row_of(all, lead, &ret->quiet);
	ret->evidence = lead->in.evidence;
	ret->state = worst_of(all);
	ret->mode = all->items[0].breaker.mode;
	ret->kept = lead->decision.kept;
	for (size_t i = 0; i < all->n; i++) {
		const struct deciding *d = &all->items[i];

		if ((d->decision.asked || d->object.failure != PIPELINE_GOOD) &&
		    (ret->failure == PIPELINE_ASKED_NOTHING || d == lead))
			ret->failure = d->object.failure;
		if (d->was.state == ROW_HALF_OPEN) {
			ret->permits += d->state.permits.total;
			ret->permits_used += d->in.probes_ok +
			    d->in.probes_failed;
		}
		if (d->decision.in_vain)
			ret->in_vain = named(d, d->decision.reason);
		ret->opened |= d->breaker.opens != d->was.opens;
		ret->capped |= d->stats.capped != NULL;
	}
}

static struct value
look_value(struct machines *all)
{
	struct arena *arena = all->items[0].object.arena;
	const char **lines = arena_array(arena, all->n, sizeof(*lines));

	for (size_t i = 0; i < all->n; i++)
		lines[i] = named(&all->items[i], circuit_look(&all->items[i]));
	return OBJECT(arena, { "state", row_word_value(ROW_WORDS_state,
	    (int)circuit_state_seen(&all->row)) },
	    { "why", texts_value(arena, lines, all->n) },
	    { "input", input_of(&all->items[0]) });
}

/* The row's own machine, whose fields stand among its others. */
static struct row_breaker_state
machine_of(const struct row_circuit *row)
{
	return (struct row_breaker_state){ .known = row->known, .raw = row->raw,
		.state = row->state, .since = row->since, .opens = row->opens,
		.open_until = row->open_until, .generation = row->generation,
		.permits = row->permits, .frozen = row->frozen };
}

void
pipeline_circuit(const struct pipeline_tick *tick, struct value row,
    struct arena *arena, struct pipeline_result *ret)
{
	struct machines all = { .n = 1 };
	struct deciding *own;
	struct diag why = { 0 };

	*ret = (struct pipeline_result){ .row = VALUE_UNDEF, .text = "",
		.input = VALUE_UNDEF, .kept = "", .look = VALUE_UNDEF,
		.failure = PIPELINE_ASKED_NOTHING };
	row_circuit_read(row, &all.row);
	ret->state = all.row.state;
	all.by_zone = all.row.spec.scope == ROW_ZONE;
	all.by_instance = str_eq_c(all.row.spec.each, "instance");
	all.items = arena_array(arena,
	    all.by_zone || all.by_instance ? MACHINES_MAX : 1, sizeof(*own));
	own = &all.items[0];
	*own = (struct deciding){ .memory = all.row.memory };
	own->state = machine_of(&all.row);
	if (!object_init_circuit(&own->object, tick, &all.row, arena))
		return;
	own->signal = own->object.key;
	object_breaker_settings(&own->object, &own->settings);
	if (machines_read(&all, &why) != OK) {
		object_fail(&own->object, PIPELINE_BAD_MEMORY, "%s", why.text);
		ret->failure = own->object.failure;
		ret->text = own->object.text;
	} else {
		machines_decide(&all);
		result_make(&all, ret);
		if (tick->look)
			ret->look = look_value(&all);
	}
	object_fini(&own->object);
}
