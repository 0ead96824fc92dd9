/* Evaluates one circuit at one tick. The breaker state machine loads data
 * through callbacks, so most ticks evaluate the policy once and write nothing.
 *
 * A circuit with `scope: zone` has one breaker per zone, fed by that zone's
 * agents, and one for agents without a zone. The row stores the latter in its
 * own fields, and the others in {zones: {ZONE: state}}.
 *
 * A circuit with `each: instance` has an additional breaker per called instance
 * (outlier.c), stored in {instances: {INSTANCE: state}}. */
#include "decision/circuit/internal.h"

#include <assert.h>

/* Reading state */

static enum err
breaker_read(struct circuit_ctx *d, struct diag *diag)
{
	const struct row_breaker_state *state = &d->state;
	const struct row_circuit *row = d->object.circuit;
	struct breaker *b = &d->breaker;

	b->state = state->state;
	b->mode = circuit_mode(row);
	if (d->object.override_ended != NULL && !row->stop.known)
		b->mode = row->spec.mode == ROW_OBSERVE ? BREAKER_OBSERVE : BREAKER_AUTO;
	/* A zone without stored state is as old as the circuit. */
	b->since_ns = state->known ? state->since : row->since;
	b->open_until_ns = state->open_until;
	b->opens = state->opens;
	b->generation = state->generation;
	return breaker_memory_read(d->memory, b, diag);
}

/* Building the result */

static struct value
permits_value(const struct circuit_ctx *d, const struct breaker_decision *decision)
{
	struct arena *arena = d->object.arena;
	struct value_pair *pairs = arena_array(arena, decision->n_permits, sizeof(*pairs));
	uint64_t total = 0;
	size_t i;

	if (decision->n_permits == 0 && decision->over_ms == 0)
		return decision->share == 0 ?
		    value_object_from(NULL, 0) :
		    ROW_WRITE(arena, permits,
			.share = value_number_from_double(arena, decision->share));
	for (i = 0; i < decision->n_permits; i++) {
		struct str agent = decision->permits[i].agent;

		/* The window store may free the name before the row is written. */
		pairs[i] = (struct value_pair){
			value_string(str_from(arena_strndup(arena, agent.p, agent.len), agent.len)),
			value_int(decision->permits[i].n)
		};
		total += decision->permits[i].n;
	}
	assert(total <= (uint64_t)d->settings.permits ||
	    (decision->over_ms != 0 && total <= BREAKER_RAMP_MAX));
	return ROW_WRITE(arena, permits, .agents = value_object_from(pairs, decision->n_permits),
	    .total = value_number_from_u64(arena, total),
	    .probe_ms = value_int(d->settings.probe_ms),
	    .share = decision->share != 0 ? value_number_from_double(arena, decision->share) :
					    VALUE_UNDEF,
	    .over_ms = decision->over_ms != 0 ? value_int(decision->over_ms) : VALUE_UNDEF);
}

/* Returns the snapshot of the input that per-request policies use while the
 * circuit is open. */
static struct value
frozen_value(struct circuit_ctx *d, struct value input)
{
	struct row_input parsed;

	if (d->breaker.state == ROW_CLOSED)
		return value_object_from(NULL, 0);
	if (d->breaker.source == VERDICT_RULE && d->rules.trip != NULL)
		return breaker_rules_freeze(&d->rules);
	row_input_read(input, &parsed);
	return ROW_WRITE(d->object.arena, input, .metrics = parsed.metrics,
	    .window = parsed.window.raw, .time = parsed.time);
}

/* Encodes the breaker fields that agents and the next tick read. */
static struct value
encode_breaker(struct circuit_ctx *d, struct value input)
{
	const struct breaker *b = &d->breaker;
	struct arena *arena = d->object.arena;
	bool freeze = d->previous.state == ROW_CLOSED || b->state == ROW_CLOSED ||
	    b->source != d->previous.source || (b->source == VERDICT_RULE && d->rules.trip != NULL);

	return ROW_WRITE(arena, breaker_state,
	    .state = row_enum_value(ROW_ENUM_state, (int)b->state), .since = value_int(b->since_ns),
	    .opens = value_number_from_u64(arena, b->opens),
	    .open_until = value_int(b->open_until_ns),
	    .generation = value_number_from_u64(arena, b->generation),
	    .permits = permits_value(d, &d->decision),
	    .frozen = freeze	 ? frozen_value(d, input) :
		d->zone.len == 0 ? VALUE_UNDEF :
				   d->state.frozen);
}

/* Returns the input as the policy saw it at this tick. */
static struct value
build_policy_input(struct circuit_ctx *d)
{
	return input_circuit(&d->object, d->evaluated, d->streak, &d->previous);
}

/* Returns why the circuit did not open. Insufficient evidence occurs in every
 * quiet period, so it is not recorded. */
static const char *
limit_reason(const struct breaker_decision *decision)
{
	return strcmp(decision->limited_by, "evidence") == 0 ? "" : decision->limited_by;
}

/* Zones and instances */

enum { BREAKERS_MAX = 1 + METRIC_ZONES_MAX };

/* Returns the per-zone or per-instance map of a row or of its stored state. */
static struct value
get_sub_breakers(const struct breaker_set *set, struct value from)
{
	struct row_sub_breakers parts;

	row_sub_breakers_read(from, &parts);
	return set->by_instance ? parts.instances : parts.zones;
}

static struct value
with_sub_breakers(const struct breaker_set *set, struct value object, struct value parts)
{
	return value_object_with(set->items[0].object.arena, object,
	    value_string_c(set->by_instance ? "instances" : "zones"), parts);
}

static void
zone_add(struct breaker_set *set, struct str zone)
{
	struct circuit_ctx *main_ctx = &set->items[0], *d = &set->items[set->n];
	struct value name = value_string(zone);
	const struct value *state, *memory;
	char buffer[METRIC_ZONE_KEY_MAX];

	for (size_t i = 1; i < set->n; i++)
		if (str_eq(set->items[i].zone, zone))
			return;
	if (set->n == BREAKERS_MAX || zone.len > METRIC_ZONE_MAX)
		return;
	/* The window store may free the name before the row is written. */
	zone = str_from(arena_strndup(main_ctx->object.arena, zone.p, zone.len), zone.len);
	state = value_object_get(get_sub_breakers(set, set->row.raw), name);
	memory = value_object_get(get_sub_breakers(set, main_ctx->memory), name);
	*d = (struct circuit_ctx){ .object = main_ctx->object,
		.zone = zone,
		.settings = main_ctx->settings,
		.memory = memory == NULL ? VALUE_UNDEF : *memory };
	row_breaker_state_read(state == NULL ? VALUE_UNDEF : *state, &d->state);
	*(set->by_instance ? &d->object.instance : &d->object.zone) = zone;
	zone = metric_zone_key(buffer, main_ctx->object.key, zone);
	d->metric_key = str_from(arena_strndup(main_ctx->object.arena, zone.p, zone.len), zone.len);
	set->n++;
}

/* Adds a breaker for each zone or instance that is not closed or that reports calls. */
static void
zones_find(struct breaker_set *set)
{
	struct circuit_ctx *main_ctx = &set->items[0];
	struct value states = get_sub_breakers(set, set->row.raw);
	struct str zones[METRIC_ZONES_MAX];
	size_t n = window_store_zones(main_ctx->object.tick->windows, main_ctx->object.key, zones);
	char buffer[METRIC_ZONE_KEY_MAX];
	struct str signal;

	for (uint32_t i = 0; states.tag == VALUE_OBJECT && i < states.len; i++) {
		struct row_breaker_state state;

		row_breaker_state_read(states.pairs[i].val, &state);
		if (state.state != ROW_CLOSED)
			zone_add(set, value_str(states.pairs[i].key));
	}
	for (size_t i = 0; i < n; i++)
		zone_add(set, zones[i]);
	if (set->by_instance)
		return; /* The first breaker covers all calls. */
	signal = metric_zone_key(buffer, main_ctx->object.key, STR(""));
	main_ctx->metric_key = str_from(arena_strndup(main_ctx->object.arena, signal.p, signal.len),
	    signal.len);
}

/* Builds `input.zones`, which shows every zone's policy the state of all zones. */
static void
build_zones_input(struct breaker_set *set)
{
	struct arena *arena = set->items[0].object.arena;
	struct value_pair *pairs = arena_array(arena, set->n, sizeof(*pairs));
	struct value zones;

	for (size_t i = 1; i < set->n; i++)
		pairs[i - 1] = (struct value_pair){ value_string(set->items[i].zone),
			OBJECT(arena,
			    { "state",
				row_enum_value(ROW_ENUM_state, (int)set->items[i].breaker.state) },
			    { "metrics", input_circuit_metrics(arena, &set->items[i].stats) }) };
	zones = value_object_from(pairs, set->n - 1);
	for (size_t i = 0; i < set->n; i++)
		set->items[i].object.zones = zones;
}

/* Encodes the per-zone states for the row. Returns undefined if none changed. */
static struct value
zones_value(struct breaker_set *set)
{
	struct arena *arena = set->items[0].object.arena;
	struct value_pair *pairs = arena_array(arena, set->n, sizeof(*pairs));
	bool changed = false;
	size_t n = 0;

	for (size_t i = 1; i < set->n; i++) {
		struct circuit_ctx *d = &set->items[i];
		struct value encoded = d->state.raw;

		if (d->decision.changed)
			encoded = encode_breaker(d, build_policy_input(d));
		if (value_defined(encoded) && !d->removed)
			pairs[n++] = (struct value_pair){ value_string(d->zone), encoded };
		changed |= d->decision.changed;
	}
	return changed ? value_object_from(pairs, n) : VALUE_UNDEF;
}

static bool
has_denied(const struct breaker *b)
{
	return b->opens != 0 || b->generation != 0;
}

/* Encodes the internal state of all breakers, before or after the tick.
 * Breakers that never rejected a call are omitted. */
static struct value
memory_value(const struct breaker_set *set, bool before)
{
	const struct circuit_ctx *main_ctx = &set->items[0];
	struct arena *arena = main_ctx->object.arena;
	struct value_pair *pairs = arena_array(arena, set->n, sizeof(*pairs));
	struct value memory = breaker_memory_value(arena,
	    before ? &main_ctx->previous : &main_ctx->breaker);
	struct value settings = before ? wire_get(main_ctx->memory, "settings") :
					 set->entry_settings;
	size_t n = 0;

	if (value_defined(settings))
		memory = value_object_with(arena, memory, value_string_c("settings"), settings);
	for (size_t i = 1; i < set->n; i++) {
		const struct circuit_ctx *d = &set->items[i];

		if (has_denied(before ? &d->previous : &d->breaker) && (before || !d->removed))
			pairs[n++] = (struct value_pair){ value_string(d->zone),
				breaker_memory_value(arena, before ? &d->previous : &d->breaker) };
	}
	return n == 0 ? memory : with_sub_breakers(set, memory, value_object_from(pairs, n));
}

/* Returns the breaker that the decision describes: one that changed, or else
 * one that was prevented from opening. */
static struct circuit_ctx *
find_primary(const struct breaker_set *set)
{
	struct circuit_ctx *primary = NULL;

	for (size_t i = 0; i < set->n; i++) {
		struct circuit_ctx *d = &set->items[i];

		if (d->decision.changed)
			return d;
		if (primary == NULL && limit_reason(&d->decision)[0] != '\0')
			primary = d;
	}
	return primary == NULL ? &set->items[0] : primary;
}

static struct value
trace_value(const struct breaker_set *set)
{
	struct arena *arena = set->items[0].object.arena;
	const char **lines;
	size_t n = 0, k = 0;

	for (size_t i = 0; i < set->n; i++)
		n += set->items[i].decision.n_trace;
	lines = arena_array(arena, n, sizeof(*lines));
	for (size_t i = 0; i < set->n; i++) {
		const struct circuit_ctx *d = &set->items[i];

		for (size_t j = 0; j < d->decision.n_trace; j++)
			lines[k++] = circuit_scoped_text(d, d->decision.trace[j]);
	}
	return texts_value(arena, lines, n);
}

/* The decision row */

/* Returns true if an operator ended an override or observe mode since the
 * effective state was last recorded. The effective state of an observed circuit is
 * always recorded. */
static bool
override_was_removed(const struct object *object)
{
	struct row_status recorded_value;

	row_status_read(object->status, &recorded_value);
	return recorded_value.state.len != 0 && object->override == NULL &&
	    object->changed->revision > object->decided->revision &&
	    (object->circuit->spec.mode != ROW_OBSERVE ||
		!str_eq_c(recorded_value.state, "closed"));
}

/* Describes an override that began or ended since the last decision, or returns NULL. */
static const char *
override_note(const struct object *object)
{
	if (object->override_ended != NULL)
		return object->override_ended;
	if (object_has_new_override(object))
		return object_override_text(object);
	if (override_was_removed(object))
		return arena_printf(object->arena, "the override was removed by " STR_FMT,
		    STR_ARG(object->changed->user));
	return NULL;
}

/* Returns the reason for a decision, apart from changes of breakers, or NULL. */
static const char *
build_note(const struct circuit_ctx *primary)
{
	const struct object *object = &primary->object;
	const char *note = override_note(object);

	if (note != NULL || primary->decision.changed)
		return note;
	if (strcmp(primary->decision.limited_by, "failed") == 0)
		return circuit_scoped_text(primary, object->text);
	if (strcmp(primary->decision.limited_by, "quorum") == 0)
		return circuit_scoped_text(primary,
		    "the policy would open the circuit, but too few agents agree");
	if (strcmp(primary->decision.limited_by, "max_open") == 0)
		return circuit_scoped_text(primary,
		    "the outlier is not ejected, because max_ejection_percent is reached");
	if (object->error_percent != 0 && object->version == UINT64_MAX)
		return arena_printf(object->arena, "the circuit trips above an error rate of %d%%",
		    (int)object->error_percent);
	if (object->tick->active.policy == NULL)
		return "the built-in policy controls the circuit";
	if (object->version == UINT64_MAX)
		return "the policy now controls the circuit";
	return object_has_new_bundles(object) ? "a different bundle version is active" :
						"the policy changed the client settings";
}

/* Returns why the primary breaker did not open. A reason that was already
 * recorded for another breaker and still applies is kept, so that it is not
 * recorded again. */
static const char *
choose_limit_reason(const struct breaker_set *set, const struct circuit_ctx *primary,
    struct str recorded_value)
{
	const char *limited_by = limit_reason(&primary->decision);

	for (size_t i = 0; limited_by[0] == '\0' && i < set->n; i++)
		if (str_eq_c(recorded_value, limit_reason(&set->items[i].decision)))
			limited_by = limit_reason(&set->items[i].decision);
	return limited_by;
}

/* Builds the status. It includes the effective state if that differs from the
 * breaker's state, or did until now. */
static struct value
status_value(const struct breaker_set *set, const struct circuit_ctx *primary,
    const char *limited_by, bool probing)
{
	enum breaker_mode mode = primary->breaker.mode;
	bool overridden = mode != BREAKER_AUTO || primary->object.override_ended != NULL ||
	    override_was_removed(&primary->object);
	bool failed = primary->object.failure != TICK_OK &&
	    primary->object.failure != TICK_UNDEFINED;

	return ROW_WRITE(primary->object.arena, status,
	    .limited_by = row_text(str_from_c(limited_by)),
	    .state = !overridden ? VALUE_UNDEF :
				   row_enum_value(ROW_ENUM_state, (int)set->effective),
	    .incident = set->incident.known ? set->incident.raw : VALUE_UNDEF,
	    .settings_error = set->items[0].settings_error == NULL ?
		VALUE_UNDEF :
		value_string_c(set->items[0].settings_error),
	    .probing = probing ? value_bool(true) : VALUE_UNDEF,
	    .failure = !failed ? VALUE_UNDEF :
				 value_string_c(tick_failure_name(primary->object.failure)));
}

/* Returns the new client settings, or undefined to keep the stored ones. If the entry point's
 * rule is unusable, its last result stays. If it is undefined, that result stays unless it came
 * from another bundle version. The result of any other package ends with its condition. */
static struct value
settings_value(struct breaker_set *set)
{
	struct circuit_ctx *d = &set->items[0];
	const struct value none = value_object_from(NULL, 0), before = set->row.settings;
	struct value own = value_defined(set->entry_settings) ? set->entry_settings : before;
	struct value result = VALUE_UNDEF, now = VALUE_UNDEF;
	const char *error;

	if (policy_lacks_circuit_entry(d->object.tick->active.policy))
		return VALUE_UNDEF;
	d->settings_error = evaluate_call_settings(&d->object, build_policy_input(d), &result);
	if (value_defined(result))
		own = result;
	else if (value_defined(own) && d->settings_error == NULL &&
	    object_has_new_bundles(&d->object))
		own = none;
	error = settings_rules_combine(&d->object, own, &d->rules.results, &now);
	if (error != NULL)
		d->settings_error = error;
	if (error != NULL && !value_defined(now))
		return VALUE_UNDEF;
	set->entry_settings = VALUE_UNDEF;
	if (rule_results_highest(&d->rules.results, RULE_SETTINGS) != NULL && value_defined(now))
		set->entry_settings = value_defined(own) ? own : none;
	return value_defined(before) && value_eq(now, before) ? VALUE_UNDEF : now;
}

static struct value
circuit_value(struct breaker_set *set, struct value settings)
{
	struct circuit_ctx *main_ctx = &set->items[0];
	struct value zones = zones_value(set), circuit;

	circuit = main_ctx->decision.changed ?
	    encode_breaker(main_ctx, build_policy_input(main_ctx)) :
	    value_object_from(NULL, 0);
	if (value_defined(settings))
		circuit = ROW_REWRITE(main_ctx->object.arena, circuit, circuit,
		    .settings = settings);
	if (value_defined(zones))
		circuit = with_sub_breakers(set, circuit, zones);
	return circuit;
}

static struct value
build_row(struct breaker_set *set, struct circuit_ctx *primary, bool *ret_memory_only)
{
	struct object *object = &primary->object;
	struct value before = object->status;
	struct value settings = VALUE_UNDEF, status, memory;
	struct row_status previous;
	const char *limited_by;
	bool recorded_value;

	row_status_read(before, &previous);
	limited_by = choose_limit_reason(set, primary, previous.limited_by);
	recorded_value = limited_by[0] == '\0' || str_eq_c(previous.limited_by, limited_by);
	*ret_memory_only = !primary->decision.changed && recorded_value &&
	    object->override_ended == NULL && !object_has_new_override(object) &&
	    !override_was_removed(object) && !object_has_new_bundles(object);
	if (!*ret_memory_only || circuit_settings_due(&set->items[0]))
		settings = settings_value(set);
	else if (previous.settings_error.len != 0)
		set->items[0].settings_error = one_line(object->arena, previous.settings_error);
	memory = memory_value(set, false);
	*ret_memory_only = *ret_memory_only && !value_defined(settings);
	status = status_value(set, primary, limited_by,
	    *ret_memory_only ? previous.probing :
			       circuit_only_probes(set) && override_note(object) == NULL);
	if (*ret_memory_only && value_eq(memory, memory_value(set, true)) &&
	    (value_eq(status, before) || (!value_defined(before) && status.len == 0)))
		return VALUE_UNDEF;
	if (*ret_memory_only)
		return object_row(object, true,
		    &(const struct row_proposed_decision_values){
			.status = status, .memory = memory });
	return object_row(object, false,
	    &(const struct row_proposed_decision_values){ .circuit = circuit_value(set, settings),
		.reason = value_string_c(circuit_reason(set, build_note(primary))),
		.trace = trace_value(set),
		.input = primary->decision.changed ? recordable_input(build_policy_input(primary)) :
						     VALUE_UNDEF,
		.status = status,
		.memory = memory });
}

/* Evaluation */

static enum err
read_breakers(struct breaker_set *set, struct diag *diag)
{
	enum err e = OK;

	if (set->by_zone || set->by_instance)
		zones_find(set);
	for (size_t i = 0; e == OK && i < set->n; i++) {
		e = breaker_read(&set->items[i], diag);
		set->items[i].previous = set->items[i].breaker;
		if (e == OK)
			circuit_init_breaker_input(&set->items[i]);
	}
	if (e == OK && set->by_instance)
		outliers_detect(set);
	else if (e == OK && set->n > 1)
		build_zones_input(set);
	return e;
}

/* Returns true if a non-closed zone has no agents left. No probe could close
 * it, and it would block scale-in forever. A new leader waits until it has seen
 * enough reports to know. */
static bool
zone_is_gone(const struct circuit_ctx *d)
{
	const struct tick *tick = d->object.tick;

	return d->zone.len != 0 && d->breaker.state != ROW_CLOSED &&
	    d->stats.agents_expected == 0 &&
	    tick->tick_ns - d->breaker.open_until_ns > WINDOW_EXPECTED_S * NS_PER_S &&
	    window_store_counters(tick->windows, tick->tick_ns / NS_PER_S).known_s >=
	    WINDOW_EXPECTED_S;
}

static void
decide_breaker(struct circuit_ctx *d)
{
	breaker_decide(d->object.arena, &d->in, &d->breaker, &d->decision);
	if (d->in.is_event || d->breaker.mode == BREAKER_FORCED_OPEN ||
	    d->breaker.mode == BREAKER_FORCED_CLOSED || !zone_is_gone(d))
		return;
	d->removed = d->object.instance.len != 0;
	d->breaker.state = ROW_CLOSED;
	d->breaker.source = VERDICT_DEFAULT;
	d->breaker.scheduled_ns = 0;
	d->breaker.since_ns = d->object.tick->tick_ns;
	d->decision = (struct breaker_decision){ .changed = true,
		.limited_by = "",
		.reason = d->object.instance.len != 0 ? "the instance is no longer called" :
							"the zone has no agents left" };
}

static void
decide_breakers(struct breaker_set *set)
{
	const struct breaker *main_ctx = &set->items[0].breaker;

	circuit_evaluate_rules(set);
	decide_breaker(&set->items[0]);
	for (size_t i = 1; i < set->n; i++) {
		struct circuit_ctx *d = &set->items[i];

		if (!set->by_instance || outlier_should_decide(d, main_ctx))
			decide_breaker(d);
	}
	for (struct circuit_ctx *d = set->items; d < set->items + set->n; d++)
		breaker_rules_finish(&d->rules, &d->breaker, &d->decision);
}

/* Returns the worst state that any caller experiences. */
static enum row_state
worst_state(const struct breaker_set *set)
{
	enum row_state worst = ROW_CLOSED;

	/* Callers of an ejected instance use another one, so instances do not count. */
	for (size_t i = 0; i < (set->by_instance ? 1 : set->n); i++) {
		enum row_state state = set->items[i].breaker.state;

		if (state == ROW_OPEN || worst == ROW_CLOSED)
			worst = state;
	}
	return worst;
}

static void
build_result(struct breaker_set *set, struct tick_result *ret)
{
	struct circuit_ctx *primary = find_primary(set);

	ret->state = worst_state(set);
	ret->mode = set->items[0].breaker.mode;
	incident_update(set, primary, breaker_effective(ret->mode, ret->state));
	ret->text = primary->object.text;
	ret->row = build_row(set, primary, &ret->memory_only);
	ret->settings_error = set->items[0].settings_error;
	ret->evidence = primary->in.evidence;
	ret->transition = circuit_transition(set);
	if (ret->transition != TRANSITION_TRIP && override_note(&primary->object) != NULL)
		ret->transition = TRANSITION_PROGRESS;
	ret->in_incident = set->effective != ROW_CLOSED;
	ret->incident_ns = primary->object.tick->tick_ns - MAX(set->incident.start, 0);
	ret->limited_by = primary->decision.limited_by;
	for (size_t i = 0; i < set->n; i++) {
		const struct circuit_ctx *d = &set->items[i];

		if ((d->decision.evaluated || d->object.failure != TICK_OK) &&
		    (ret->failure == TICK_NOT_EVALUATED || d == primary))
			ret->failure = d->object.failure;
		if (d->previous.state == ROW_HALF_OPEN) {
			ret->permits += d->state.permits.total;
			ret->permits_used += d->in.probes_ok + d->in.probes_failed;
		}
		if (d->decision.shedding_ineffective)
			ret->shedding_ineffective = circuit_scoped_text(d, d->decision.reason);
		if (i == 0 || set->by_zone) {
			ret->calls += d->stats.sums.requests;
			ret->errors += d->stats.sums.errors;
		}
		breaker_rules_collect(&d->rules, &ret->rules);
		ret->opened |= d->breaker.opens != d->previous.opens;
		ret->capped |= d->stats.capped != NULL;
	}
}

static struct value
build_explanation(struct breaker_set *set)
{
	struct arena *arena = set->items[0].object.arena;
	const char **lines = arena_array(arena, set->n, sizeof(*lines));
	struct value input = build_policy_input(&set->items[0]);

	for (size_t i = 0; i < set->n; i++)
		lines[i] = circuit_scoped_text(&set->items[i], circuit_explain(&set->items[i]));
	return OBJECT(arena,
	    { "state", row_enum_value(ROW_ENUM_state, (int)circuit_effective_state(&set->row)) },
	    { "explanation", texts_value(arena, lines, set->n) },
	    { "strategy", value_string_c(circuit_explain_strategy(&set->items[0])) },
	    { "thresholds", evaluate_circuit_thresholds(&set->items[0].object, input) },
	    { "input", input });
}

/* Each step of an outage is a decision with its own reason, so only a closed circuit needs another.
 * One that becomes quiet gets it at once, because the following ticks skip it. */
static void
describe_closed(struct breaker_set *set, struct tick_result *ret)
{
	const struct circuit_ctx *primary = find_primary(set);
	const struct object *object = &primary->object;
	bool is_due = object_is_reason_due(object) ||
	    (ret->quiet_until_s != 0 && object->tick->reason_period_ns != 0);

	ret->decided = object->decided->revision;
	if (ret->is_managed && ret->memory_only && ret->state == ROW_CLOSED && is_due)
		ret->reason = circuit_scoped_text(primary, circuit_explain(primary));
}

/* Returns the state of the first breaker, which is stored in the row's own fields. */
static struct row_breaker_state
get_breaker_state(const struct row_circuit *row)
{
	return (struct row_breaker_state){ .known = row->known,
		.raw = row->raw,
		.state = row->state,
		.since = row->since,
		.opens = row->opens,
		.open_until = row->open_until,
		.generation = row->generation,
		.permits = row->permits,
		.frozen = row->frozen };
}

void
pipeline_circuit(const struct tick *tick, struct value row, struct arena *arena,
    struct tick_result *ret)
{
	struct breaker_set set = { .n = 1 };
	struct circuit_ctx *main_ctx;
	struct diag cause = { 0 };

	*ret = (struct tick_result){ .row = VALUE_UNDEF,
		.text = "",
		.input = VALUE_UNDEF,
		.limited_by = "",
		.explanation = VALUE_UNDEF,
		.failure = TICK_NOT_EVALUATED };
	row_circuit_read(row, &set.row);
	ret->state = set.row.state;
	ret->is_managed = set.row.managed_by.known;
	set.entry_settings = wire_get(set.row.memory, "settings");
	set.by_zone = set.row.spec.scope == ROW_ZONE;
	set.by_instance = str_eq_c(set.row.spec.each, "instance");
	set.items = arena_array(arena, set.by_zone || set.by_instance ? BREAKERS_MAX : 1,
	    sizeof(*main_ctx));
	main_ctx = &set.items[0];
	*main_ctx = (struct circuit_ctx){ .memory = set.row.memory };
	main_ctx->state = get_breaker_state(&set.row);
	if (!object_init_circuit(&main_ctx->object, tick, &set.row, arena))
		return;
	main_ctx->metric_key = main_ctx->object.key;
	object_breaker_settings(&main_ctx->object, &main_ctx->settings);
	if (read_breakers(&set, &cause) != OK) {
		object_fail(&main_ctx->object, TICK_BAD_MEMORY, "%s", cause.text);
		ret->failure = main_ctx->object.failure;
		ret->text = main_ctx->object.text;
	} else {
		decide_breakers(&set);
		build_result(&set, ret);
		if (tick->is_event && !find_primary(&set)->decision.changed)
			ret->row = VALUE_UNDEF;
		ret->quiet_until_s = circuit_quiet_until_s(&set, ret);
		describe_closed(&set, ret);
		if (tick->explain)
			ret->explanation = build_explanation(&set);
	}
	object_fini(&main_ctx->object);
}
