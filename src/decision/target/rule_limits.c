/* Turns the rules that match a target into limits, and records what each of them has done.
 *
 * Missing data must remove no capacity, and a rule can lose its data in two ways:
 *
 *   at_least["a long queue"] := 10 if input.metrics.queue > 100
 *   at_most["a short queue"] := 2 if not input.metrics.queue > 5
 *
 * Without the metric, the floor ends and the ceiling begins. The target therefore remembers the
 * metrics that its matching rules read, and does not scale in while one of them is missing,
 * partial or stale. A ceiling that lacks a metric only keeps the target from growing. A rule that
 * has not matched leaves nothing to remember, so it holds no target. */
#include "decision/target/internal.h"

/* An edit counts as recent for this many ticks, so that one missed tick does not hide it. */
enum { RECENT_EDIT_TICKS = 3 };

/* Returns the ID of a package or a metric in the guards' memory. It is never 0. */
static uint32_t
name_id(struct str name)
{
	return (uint32_t)policy_seed(name, 0) | 1;
}

static uint32_t
package_id(const struct rule_origin *origin)
{
	return name_id(str_from_c(origin->package));
}

static const struct rule_metrics *
metrics_of(const struct target_ctx *d, const struct rule_match *match)
{
	return &policy_rule_set(d->object.tick->active.policy)->rules.items[match->rule].metrics;
}

const char *
target_rule_gap(const struct target_ctx *d, const struct rule_match *match)
{
	const struct rule_metrics *metrics = metrics_of(d, match);
	const char *gap = NULL;

	for (size_t i = 0; gap == NULL && i < metrics->names.n; i++)
		gap = target_metric_gap(d, metrics->names.items[i]);
	return gap;
}

/* Holds for rules that cannot be evaluated */

/* A package that cannot tell what it wants blocks a scale-in of the need, but no ceiling. The
 * exception is a package of the region that has decided the current size. It may have overruled a
 * team's ceiling, so its hold takes its place among the region's rules. */
struct doubts {
	struct scale_rule before_teams, of_region; /* Their reason is NULL if there is none. */
};

static void
add_doubt(const struct target_ctx *d, struct doubts *doubts, enum scale_limit_source source,
    const struct rule_origin *origin, const char *cause)
{
	bool has_decided = !origin->is_team && package_id(origin) == d->memory->winner;
	struct scale_rule *hold = has_decided ? &doubts->of_region : &doubts->before_teams;

	if (hold->reason == NULL)
		*hold = (struct scale_rule){ .source = source,
			.package = has_decided ? d->memory->winner : 0,
			.reason = arena_printf(d->object.arena, "%s:%u: %s", origin->file,
			    origin->line, cause) };
}

static bool
is_watched(const struct watched_metrics *watched, struct str name)
{
	for (unsigned i = 0; i < watched->n; i++)
		if (watched->ids[i] == name_id(name))
			return true;
	return false;
}

static void
watch(struct watched_metrics *watched, struct str name)
{
	if (!is_watched(watched, name) && watched->n < ARRAY_LEN(watched->ids))
		watched->ids[watched->n++] = name_id(name);
}

/* Returns true for the kinds of rules whose end, or lower value, can remove replicas. */
static bool
keeps_capacity(enum rule_kind kind)
{
	return kind == RULE_HEADROOM || kind == RULE_NEEDS || kind == RULE_NO_SCALE_IN ||
	    kind == RULE_AT_LEAST;
}

/* Returns true if the input has a value for the metric. */
static bool
is_in_input(const struct target_ctx *d, struct str name)
{
	return str_eq_c(name, RULE_ANY_METRIC) ||
	    value_defined(value_get(wire_get(d->input, "metrics"), value_string(name)));
}

/* Returns the metrics that the matching rules read, as far as the target has them. */
static struct watched_metrics
metrics_in_use(const struct target_ctx *d)
{
	struct watched_metrics watched = { 0 };

	for (size_t i = 0; i < d->rules.matches.n; i++) {
		const struct rule_match *match = &d->rules.matches.items[i];
		const struct rule_metrics *metrics = metrics_of(d, match);

		for (size_t k = 0; keeps_capacity(match->kind) && k < metrics->names.n; k++)
			if (is_in_input(d, metrics->names.items[k]))
				watch(&watched, metrics->names.items[k]);
	}
	return watched;
}

/* Returns true if a user has just changed the target, and it no longer expects the metric. */
static bool
was_removed(const struct target_ctx *d, struct str name)
{
	return d->object.changed->known &&
	    d->object.changed->time > d->in.tick_ns - RECENT_EDIT_TICKS * d->in.period_ns &&
	    !value_defined(value_get(wire_get(d->input, "metric_status"), value_string(name)));
}

/* Adds a hold for each rule that reads a watched metric which has a gap. Such a metric stays
 * watched until it returns, or no rule reads it any more. */
static void
find_lost_metrics(struct target_ctx *d, struct doubts *doubts)
{
	const struct rule_set *set = policy_rule_set(d->object.tick->active.policy);
	const struct watched_metrics *before = &d->memory->watched;
	struct watched_metrics now = metrics_in_use(d);

	for (size_t i = 0; before->n + now.n != 0 && i < set->rules.n; i++) {
		const struct rule *rule = &set->rules.items[i];

		if (!keeps_capacity(rule->kind) || !rule_covers(rule, d->object.namespace))
			continue;
		for (size_t k = 0; k < rule->metrics.names.n; k++) {
			struct str name = rule->metrics.names.items[k];
			bool was_in_use = is_watched(before, name) && !was_removed(d, name);
			const char *gap = was_in_use || is_watched(&now, name) ?
			    target_metric_gap(d, name) :
			    NULL;

			if (gap == NULL)
				continue;
			watch(&now, name);
			add_doubt(d, doubts, SCALE_LIMIT_MISSING_METRIC, &rule->origin, gap);
		}
	}
	d->memory->watched = now;
}

/* The limits of matching rules */

/* The limits of one layer, in their order. Ceilings that lack a metric are a class of their own,
 * because they must not hide a higher one that can act. */
static const struct limit_class {
	enum rule_kind kind;
	enum scale_limit_source source;
	bool lacks_metric;
} limit_classes[] = {
	{ RULE_NO_SCALE_IN, SCALE_LIMIT_NO_SCALE_IN, false },
	{ RULE_NO_SCALE_OUT, SCALE_LIMIT_NO_SCALE_OUT, false },
	{ RULE_AT_LEAST, SCALE_LIMIT_AT_LEAST, false },
	{ RULE_AT_MOST, SCALE_LIMIT_AT_MOST, true },
	{ RULE_AT_MOST, SCALE_LIMIT_AT_MOST, false },
};
_Static_assert(2 * (ARRAY_LEN(limit_classes) + 1) == SCALE_RULES_MAX,
    "each of the two layers has these classes, and one hold for doubts");

/* Returns the strictest match of a class in one layer, or NULL. */
static struct rule_match *
strictest_match(const struct target_ctx *d, const struct limit_class *class, bool is_team)
{
	bool is_ceiling = class->kind == RULE_AT_MOST;
	struct rule_match *strictest = NULL;

	for (size_t i = 0; i < d->rules.matches.n; i++) {
		struct rule_match *match = &d->rules.matches.items[i];

		if (match->kind != class->kind || match->origin.is_team != is_team)
			continue;
		if (is_ceiling && (target_rule_gap(d, match) != NULL) != class->lacks_metric)
			continue;
		if (strictest == NULL ||
		    (is_ceiling ? match->value < strictest->value :
				  match->value > strictest->value))
			strictest = match;
	}
	return strictest;
}

static void
add_layer(struct target_ctx *d, const struct scale_rule *doubt, bool is_team)
{
	struct scale_input *in = &d->in;

	if (doubt->reason != NULL)
		in->rules[in->n_rules++] = *doubt;
	for (size_t i = 0; i < ARRAY_LEN(limit_classes); i++) {
		struct rule_match *match = strictest_match(d, &limit_classes[i], is_team);

		if (match != NULL)
			in->rules[in->n_rules++] = (struct scale_rule){
				.source = limit_classes[i].source,
				.replicas = (uint32_t)match->value,
				.lacks_metric = limit_classes[i].lacks_metric,
				.reason = rule_match_text(d->object.arena, match),
				.package = package_id(&match->origin),
				.match = match,
			};
	}
}

/* The replicas that a new target is found with are not Regent's own, and admission could not tell
 * how far a ceiling would cut them. */
static void
disown_found_replicas(struct target_ctx *d)
{
	uint32_t allowed = scale_within_rules(&d->in, d->in.desired);

	if (d->is_first_observation && allowed < d->in.desired) {
		d->memory->has_own_max = true;
		d->memory->own_max = allowed;
	}
}

void
target_evaluate_rules(struct target_ctx *d)
{
	struct doubts doubts = { 0 };

	d->rules = object_evaluate_rules(&d->object, ~0u, d->input);
	for (size_t i = 0; i < d->rules.failures.n; i++) {
		const struct rule_failure *failure = &d->rules.failures.items[i];

		if (failure->error == ERR_CANCELLED)
			object_fail(&d->object, TICK_CANCELLED, "%s", failure->text);
		add_doubt(d, &doubts, SCALE_LIMIT_FAILED_RULE, &failure->origin, failure->text);
	}
	find_lost_metrics(d, &doubts);
	d->in.n_rules = 0;
	add_layer(d, &doubts.before_teams, true);
	add_layer(d, &doubts.of_region, false);
	disown_found_replicas(d);
	target_raise_scheduled_max(d, scale_within_rules(&d->in, 0));
}

/* Effects */

static bool
is_violated(const struct rule_match *match, uint32_t before, uint32_t after)
{
	switch (match->kind) {
	case RULE_NO_SCALE_IN:
		return after < before;
	case RULE_NO_SCALE_OUT:
		return after > before;
	case RULE_AT_LEAST:
		return after < match->value;
	case RULE_AT_MOST:
		return after > match->value;
	default:
		return false;
	}
}

/* Returns what has kept a violated limit from applying. */
static const char *
find_overruler(const struct target_ctx *d, const struct rule_match *match,
    const struct scale_decision *decision)
{
	const char *gap;

	if (match->kind != RULE_AT_MOST || d->in.override != NULL)
		return decision->limit_reason;
	if (decision->desired == d->in.min)
		return d->in.min_reason != NULL ? d->in.min_reason : "the minimum";
	if (decision->desired == 1 && !d->settings.scale_to_zero)
		return "the last replica, which only scale_to_zero can remove";
	if (decision->desired > d->in.desired)
		return decision->limit_reason;
	if (!decision->is_own_count)
		return "replicas that someone else has added";
	gap = target_rule_gap(d, match);
	return gap != NULL ? arena_printf(d->object.arena, "missing data: %s", gap) :
			     decision->limit_reason;
}

void
target_record_effects(struct target_ctx *d, const struct scale_decision *decision)
{
	struct rule_match *winner = NULL;

	d->memory->winner = 0;
	if (decision->rule != NULL) {
		winner = decision->rule->match;
		d->memory->winner = decision->rule->package;
	} else if (d->need.rule != NULL && decision->cause[0] == '\0') {
		winner = d->need.rule;
		d->memory->winner = package_id(&winner->origin);
	}
	for (size_t i = 0; i < d->rules.matches.n; i++) {
		struct rule_match *match = &d->rules.matches.items[i];

		if (is_violated(match, d->in.desired, decision->desired)) {
			match->effect = RULE_OVERRULED;
			match->overruled_by = find_overruler(d, match, decision);
		} else if (match == winner) {
			match->effect = RULE_DECIDED;
		}
	}
}
