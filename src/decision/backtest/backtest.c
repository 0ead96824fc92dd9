/* Backtesting: replays recorded metrics through the same closed-loop model for a
 * baseline and a candidate policy. */
#include "decision/backtest/internal.h"

#include <math.h>
#include <stdio.h>

enum {
	EXPIRE_INTERVAL_S = 600 /* Interval for expiring old metric windows. */
};

/* History */

static uint32_t
parse_replicas(struct value v)
{
	int64_t n;

	return value_is_number(v) && value_to_int64(v, &n) && n >= 0 && n <= SCALE_REPLICAS_MAX ?
	    (uint32_t)n :
	    UINT32_MAX;
}

static enum err
add_decision(struct backtest *c, const struct row_decision *decision, struct diag *diag)
{
	struct backtest_target *target = map_get(&c->targets_by_key, decision->key);
	struct change change = { .tick_s = decision->tick / NS_PER_S, .kind = CHANGE_DECIDED };
	struct row_circuit circuit;

	row_circuit_read(decision->circuit, &circuit);
	if (circuit.known && circuit.state != ROW_CLOSED &&
	    value_eq(decision->before, row_enum_value(ROW_ENUM_state, ROW_CLOSED)) &&
	    change.tick_s >= c->options.from_s)
		c->coverage.opened++;
	if (target == NULL || decision->desired > SCALE_REPLICAS_MAX)
		return OK;
	if (!target->decided && parse_replicas(decision->before) != UINT32_MAX)
		target->recorded.replicas = parse_replicas(decision->before);
	target->decided = true;
	change.target = (uint32_t)(target - c->targets);
	change.number = (uint32_t)decision->desired;
	return change_log_add(&c->changes, &change, diag);
}

/* Logs one change per target in `map`: observed replicas or query results. */
static enum err
add_map(struct backtest *c, int64_t tick_s, enum change_kind kind, struct value map,
    struct diag *diag)
{
	struct buf bytes = { 0 };
	enum err e = OK;

	for (uint32_t i = 0; e == OK && map.tag == VALUE_OBJECT && i < map.len; i++) {
		const struct value_pair *pair = &map.pairs[i];
		const struct backtest_target *target = pair->key.tag != VALUE_STRING ?
		    NULL :
		    map_get(&c->targets_by_key, value_str(pair->key));
		struct change change = { .tick_s = tick_s, .kind = kind };

		if (target == NULL)
			continue;
		change.target = (uint32_t)(target - c->targets);
		buf_clear(&bytes);
		if (kind == CHANGE_QUERIED)
			value_to_msgpack(pair->val, &bytes);
		else
			change.number = parse_replicas(value_get(pair->val, value_int(0)));
		change.queried = buf_str(&bytes);
		e = change_log_add(&c->changes, &change, diag);
	}
	buf_fini(&bytes);
	return e;
}

static enum err
add_checkpoint(struct backtest *c, const struct row_checkpoint *checkpoint, struct diag *diag)
{
	int64_t tick_s = checkpoint->tick / NS_PER_S;
	enum err e = add_map(c, tick_s, CHANGE_OBSERVED, checkpoint->observed, diag);

	return e != OK ? e : add_map(c, tick_s, CHANGE_QUERIED, checkpoint->queried, diag);
}

enum err
backtest_add_history(struct backtest *c, struct value row, struct diag *diag)
{
	struct row_decision decision;
	struct row_checkpoint checkpoint;
	struct row_history_entry entry;

	row_history_entry_read(row, &entry);
	row_checkpoint_read(entry.checkpoint, &checkpoint);
	if (checkpoint.known)
		return add_checkpoint(c, &checkpoint, diag);
	row_decision_read(row, &decision);
	return add_decision(c, &decision, diag);
}

static void
set_query_result(struct backtest_target *target, struct str encoded)
{
	if (target->query_arena == NULL)
		target->query_arena = arena_new();
	arena_reset(target->query_arena);
	target->queried = VALUE_UNDEF;
	(void)value_from_msgpack(target->query_arena, encoded, &msgpack_limits_default,
	    &target->queried, NULL);
}

/* Applies the logged changes up to a tick. */
static void
apply_changes(struct backtest *c, int64_t tick_s)
{
	struct change change;

	while (change_log_next(&c->changes, tick_s, &change)) {
		struct backtest_target *target = &c->targets[change.target];

		if (change.kind == CHANGE_OBSERVED) {
			target->observed = change.number;
			/* A checkpoint that lists a target also has all of its results. */
			target->queried = VALUE_UNDEF;
		} else if (change.kind == CHANGE_QUERIED) {
			set_query_result(target, change.queried);
		} else {
			target->recorded.replicas = change.number;
		}
	}
}

/* Statistics */

static void
add_short_tick(struct backtest_series *series, const struct backtest *c)
{
	series->stats.short_minutes += c->options.period_s / 60.0;
	if (series->episode.length_s == 0)
		series->episode.from_s = c->tick.tick_ns / NS_PER_S;
	series->episode.length_s += c->options.period_s;
	if (series->episode.length_s > series->longest.length_s)
		series->longest = series->episode;
}

static void
series_add(struct backtest_series *series, const struct backtest *c, uint32_t needed)
{
	struct backtest_stats *stats = &series->stats;
	double minutes = c->options.period_s / 60.0;
	int direction = (series->replicas > series->previous) -
	    (series->replicas < series->previous);

	stats->replica_hours += series->replicas * minutes / 60;
	if (!series->is_absent && series->replicas < MAX(needed, series->wanted))
		add_short_tick(series, c);
	else
		series->episode.length_s = 0;
	for (int64_t i = c->from_point; i <= c->to_point; i++)
		series->points[i] = series->replicas;
	series->previous = series->replicas;
	if (direction == 0)
		return;
	stats->changes++;
	stats->reversals += direction == -series->direction;
	series->direction = direction;
}

static void
describe_divergence(struct backtest_divergence *divergence, const struct tick_result *result)
{
	struct buf text = { 0 };

	for (size_t i = 0; i < result->n_trace; i++)
		buf_printf(&text, "%s%s", i == 0 ? "" : " → ", result->trace[i]);
	(void)snprintf(divergence->reason, sizeof(divergence->reason), "%s", buf_cstr(&text));
	utf8_sanitize(divergence->reason);
	buf_fini(&text);
}

static void
record_divergence(struct backtest_target *target, int64_t tick_ns)
{
	struct backtest_divergence *last = &target->last;

	*last = target->pending;
	last->tick_ns = tick_ns;
	last->baseline = target->baseline.replicas;
	last->candidate = target->candidate.replicas;
	if (target->n_divergences++ == 0)
		target->first = *last;
}

/* Ticks */

/* Returns the observation for a tick. In observe mode another autoscaler sets
 * the size, so the recorded size is used. */
static struct pipeline_observed
get_observation(const struct backtest_target *target, const struct backtest_series *series,
    int64_t tick_ns)
{
	bool known = target->observed != UINT32_MAX;
	bool external_scaler = series->row.spec.mode == ROW_OBSERVE;

	return (struct pipeline_observed){ .known = known,
		.at_ns = tick_ns,
		.replicas = external_scaler ? target->observed : series->replicas,
		.forecaster = series->forecaster,
		.measured = external_scaler ? 0 :
		    known		    ? target->observed :
					      target->recorded.replicas };
}

/* Returns true if the counts differ, and the pair is not the same as at the
 * previous tick. */
static bool
is_new_divergence(const struct backtest_target *target)
{
	const struct backtest_series *baseline = &target->baseline;
	const struct backtest_series *candidate = &target->candidate;

	return baseline->replicas != candidate->replicas &&
	    (baseline->previous == candidate->previous ||
		baseline->replicas != baseline->previous ||
		candidate->replicas != candidate->previous);
}

/* Returns the count of a result, or its need if a rule of `kinds` has decided that count. */
static uint32_t
count_without(const struct tick_result *result, unsigned kinds, uint32_t replicas)
{
	const struct rule_match *winner = rule_results_winner(&result->rules);

	if (winner == NULL || (kinds & RULE_BIT(winner->kind)) == 0 || result->failure != TICK_OK)
		return replicas;
	return MIN(MAX(result->proposed, result->spec.min), result->spec.max);
}

/* Advances one side of a target by a tick. */
static struct pipeline_version_result
advance(struct backtest *c, struct backtest_target *target, enum difference_side side,
    struct tick_result *ret)
{
	struct backtest_series *series = target_side(target, side);
	struct pipeline_observed observed = get_observation(target, series, c->tick.tick_ns);
	const struct policy *policy = policy_of_side(&target->policies, side);

	*ret = (struct tick_result){ .failure = TICK_NO_POLICY, .text = "", .input = VALUE_UNDEF };
	c->tick.active.policy = policy;
	c->tick.allowance = series->allowance;
	if (!series->is_absent)
		driver_tick(&series->driver, &c->tick, &observed, c->tick_arena, ret);
	c->tick.allowance.known = false;
	series->replicas = series->driver.desired;
	series->proposed = ret->failure != TICK_OK ?
	    0 :
	    MIN(MAX(ret->proposed, ret->spec.min), ret->spec.max);
	series->wanted = ret->claim.n_memberships != 0 ? ret->without_budgets : 0;
	if (is_of_change(c) && ret->failure == TICK_OK && !ret->spec.switched_off)
		series->wanted = MAX(series->wanted, ret->proposed);
	if (c->options.divides_budgets)
		series->claim = budget_claim_copy(c->claim_arena, &ret->claim);
	return (struct pipeline_version_result){ .failure = ret->failure,
		.text = ret->text,
		.desired = series->replicas,
		.settled = series->replicas,
		.without_holds = count_without(ret, RULE_HOLDS, series->replicas),
		.without_limits = count_without(ret, RULE_LIMITS, series->replicas),
		.policy = policy,
		.rules = ret->rules };
}

/* A change has no figures for an object whose rules fail. They are not evaluated again, because
 * each failure can take a second. */
static void
note_failure(struct backtest *c, const struct difference *difference, const char **failure,
    struct backtest_policies *policies)
{
	if (*failure != NULL || difference->by_kind[DIFFERENCE_FAILURE].what == NULL ||
	    difference->failures[SIDE_CANDIDATE] == TICK_UNDEFINED)
		return;
	*failure = arena_printf(c->arena, "%s", difference->error);
	if (is_of_change(c))
		policies->candidate = policies->baseline;
}

void
backtest_decide(struct backtest *c, struct backtest_target *target)
{
	struct value_pair queried = { value_string(target->key), target->queried };
	struct pipeline_version_result baseline, candidate;
	struct tick_result result;
	struct difference difference;

	c->tick.queried = value_defined(target->queried) ? value_object_from(&queried, 1) :
							   VALUE_UNDEF;
	arena_reset(c->tick_arena);
	/* A repeated decision must see the same observation. */
	target->baseline.replicas = target->baseline.previous;
	target->candidate.replicas = target->candidate.previous;
	baseline = advance(c, target, SIDE_BASELINE, &result);
	candidate = advance(c, target, SIDE_CANDIDATE, &result);
	c->tick.queried = VALUE_UNDEF; /* The results belong to this target only. */
	difference_of_target(&baseline, &candidate, NULL, baseline.desired, &difference);
	/* Replicas that only wait for a scale-in are not needed. Nor are more than really
	 * ran: recorded latency does not fall when the model scales out. */
	difference.needed = MIN(MIN(difference.needed, target->baseline.proposed),
	    target->observed);
	difference.has_traffic = difference_has_traffic(result.input);
	/* A decision that is repeated with another allowance replaces the first difference. */
	if (!is_of_change(c))
		comparison_add(c->comparison, target->key, &difference);
	if (!target->candidate.is_absent) {
		note_failure(c, &difference, &target->failure, &target->policies);
		backtest_note_metrics(target, &result, c->tick_arena);
	}
	c->has_metrics |= target->has_metrics;
	if (is_new_divergence(target))
		describe_divergence(&target->pending, &result);
}

/* Adds the final counts of this tick to the statistics. */
static void
finish_tick(struct backtest *c, struct backtest_target *target)
{
	struct backtest_series *baseline = &target->baseline, *candidate = &target->candidate;
	uint32_t needed = is_of_change(c) ? 0 : baseline->proposed;

	if (target->mode == BACKTEST_UNAFFECTED || target->mode == BACKTEST_DORMANT)
		baseline->replicas = candidate->replicas = target->recorded.replicas;
	if (is_new_divergence(target))
		record_divergence(target, c->tick.tick_ns);
	if (candidate->replicas != baseline->replicas)
		target->divergent_minutes += c->options.period_s / 60.0;
	series_add(&target->recorded, c, needed);
	series_add(baseline, c, needed);
	series_add(candidate, c, needed);
}

/* Returns true if the circuit opens at this tick. */
static bool
openings_add(struct backtest_openings *openings, const struct backtest *c, bool is_open)
{
	bool opens = is_open && !openings->is_open;

	openings->count += opens;
	openings->total_s += is_open ? c->options.period_s : 0;
	openings->is_open = is_open;
	return opens;
}

/* A change can end observe mode. The other backtests compare the verdicts in either mode. */
static bool
can_deny(const struct backtest *c, struct value row)
{
	struct row_circuit circuit;

	if (!is_of_change(c))
		return true;
	row_circuit_read(row, &circuit);
	return circuit.known && circuit.spec.mode != ROW_OBSERVE;
}

/* Evaluates a circuit as if it were closed. */
static void
evaluate_circuit(struct backtest *c, struct backtest_circuit *circuit)
{
	struct policy_active versions[] = { c->tick.active, c->tick.active };
	bool was_there = value_defined(circuit->rows[SIDE_BASELINE]);
	bool is_there = value_defined(circuit->rows[SIDE_CANDIDATE]);
	const struct value rows[] = { circuit->rows[was_there ? SIDE_BASELINE : SIDE_CANDIDATE],
		circuit->rows[is_there ? SIDE_CANDIDATE : SIDE_BASELINE] };
	struct difference d;

	versions[SIDE_BASELINE].policy = circuit->policies.baseline;
	versions[SIDE_CANDIDATE].policy = circuit->policies.candidate;
	arena_reset(c->tick_arena);
	difference_of_circuit_rows(&c->tick, rows, versions, false, c->tick_arena, &d);
	if (!is_of_change(c))
		comparison_add(c->comparison, circuit->key, &d);
	c->coverage.baseline_opens += openings_add(&circuit->baseline, c,
	    can_deny(c, circuit->rows[SIDE_BASELINE]) && d.results[SIDE_BASELINE] != 0);
	c->coverage.would_open += openings_add(&circuit->candidate, c,
	    can_deny(c, circuit->rows[SIDE_CANDIDATE]) && d.results[SIDE_CANDIDATE] != 0);
	if (circuit->first_s == 0 && circuit->baseline.is_open != circuit->candidate.is_open)
		circuit->first_s = c->tick.tick_ns / NS_PER_S;
	if (is_there)
		note_failure(c, &d, &circuit->failure, &circuit->policies);
	circuit->has_traffic |= d.has_traffic;
	c->has_metrics |= d.has_traffic;
}

static void
watch(struct backtest *c, const struct policy *policy, enum row_object kind, struct value row)
{
	struct window_watch watch;

	arena_reset(c->tick_arena);
	if (value_defined(row) && pipeline_subscription(policy, kind, row, c->tick_arena, &watch))
		window_store_watch(c->windows, &watch);
}

void
backtest_refresh_subscriptions(struct backtest *c, int64_t tick_s)
{
	window_store_expire(c->windows, tick_s);
	window_store_watch_begin(c->windows);
	for (enum difference_side side = 0; side < DIFFERENCE_SIDES; side++) {
		for (struct backtest_target *t = c->targets; t < c->targets + c->n_targets; t++)
			if (t->mode == BACKTEST_EVALUATED && !target_side(t, side)->is_absent)
				watch(c, policy_of_side(&t->policies, side), ROW_TARGET,
				    target_side(t, side)->row.raw);
		for (size_t i = 0; i < c->circuits.n; i++)
			watch(c, policy_of_side(&c->circuits.items[i].policies, side), ROW_CIRCUIT,
			    c->circuits.items[i].rows[side]);
	}
	window_store_watch_end(c->windows);
}

/* The role behind a spec tells whether its floor may take replicas from other members of a budget.
 * The row is that of a target which has been running since long before the period. */
static void
start_driver(const struct backtest *c, struct driver *driver, const struct row_target *row,
    uint32_t replicas)
{
	const struct value long_ago = value_object_from(NULL, 0);

	driver_init(driver, ROW_TARGET, row->key, row->spec.raw, replicas);
	if (c->options.divides_budgets)
		driver->row = ROW_REWRITE(driver->arenas[0], driver->row, target,
		    .author_level = wire_u64(driver->arenas[0], row->author_level),
		    .changed = long_ago, .decided = long_ago, .tick = value_int(1));
}

void
backtest_begin_target(struct backtest *c, struct backtest_target *target)
{
	for (enum difference_side side = 0; side < DIFFERENCE_SIDES; side++) {
		struct backtest_series *series = target_side(target, side);

		if (series->is_absent)
			continue;
		series->previous = series->replicas = target->recorded.replicas;
		if (target->mode != BACKTEST_EVALUATED)
			continue;
		series->forecaster = forecaster_new();
		start_driver(c, &series->driver, &series->row, series->replicas);
	}
}

struct budget_claim
backtest_probe(struct backtest *c, struct backtest_target *target, enum difference_side side,
    struct arena *arena)
{
	struct backtest_series *series = target_side(target, side);
	struct pipeline_observed observed = get_observation(target, series, c->tick.tick_ns);
	struct tick_result result;
	struct budget_claim claim;
	struct driver driver;

	if (series->is_absent)
		return (struct budget_claim){ .known = true };
	arena_reset(c->tick_arena);
	c->tick.active.policy = policy_of_side(&target->policies, side);
	start_driver(c, &driver, &series->row, target->recorded.replicas);
	pipeline_target(&c->tick, driver.row, &observed, c->tick_arena, &result);
	claim = budget_claim_copy(arena, &result.claim);
	driver_fini(&driver);
	return claim;
}

/* Starts each target at its recorded count. */
static void
begin(struct backtest *c, int64_t tick_s)
{
	apply_changes(c, tick_s - 1);
	c->coverage.from_s = tick_s - (int64_t)c->options.period_s;
	for (size_t i = 0; i < c->n_targets; i++) {
		c->targets[i].recorded.previous = c->targets[i].recorded.replicas;
		backtest_begin_target(c, &c->targets[i]);
	}
}

/* Returns the timeline point at which a tick ends. */
static int64_t
timeline_point(const struct backtest *c, int64_t tick_s)
{
	int64_t from_s = c->options.from_s;
	int64_t length_s = MAX(c->options.to_s - from_s, (int64_t)1);
	int64_t point = (tick_s - from_s) * BACKTEST_POINTS / length_s;

	return MAX(MIN(point, (int64_t)BACKTEST_POINTS) - 1, (int64_t)0);
}

bool
backtest_has_time(struct backtest *c)
{
	c->timed_out |= c->options.should_continue != NULL && !c->options.should_continue();
	return !c->timed_out;
}

bool
backtest_wants_input(struct backtest *c)
{
	return !c->has_nothing_to_do && backtest_has_time(c);
}

/* Evaluates all objects for one tick. Returns false if the time limit was reached. */
static bool
decide_all(struct backtest *c)
{
	arena_reset(c->claim_arena);
	for (size_t i = 0; i < c->n_targets; i++) {
		if (c->targets[i].mode != BACKTEST_EVALUATED)
			continue;
		if (!backtest_has_time(c))
			return false;
		backtest_decide(c, &c->targets[i]);
	}
	if (c->options.divides_budgets && !backtest_divide_budgets(c))
		return false;
	for (size_t i = 0; i < c->n_targets; i++)
		finish_tick(c, &c->targets[i]);
	for (size_t i = 0; i < c->circuits.n; i++) {
		if (!backtest_has_time(c))
			return false;
		evaluate_circuit(c, &c->circuits.items[i]);
	}
	return true;
}

static void
tick(struct backtest *c, int64_t tick_s)
{
	if (!backtest_wants_input(c))
		return;
	c->to_point = timeline_point(c, tick_s);
	c->from_point = MIN(c->to_point,
	    timeline_point(c, tick_s - (int64_t)c->options.period_s) + 1);
	if (c->coverage.from_s == 0)
		begin(c, tick_s);
	apply_changes(c, tick_s);
	window_store_restore_end(c->windows);
	c->tick.tick_ns = tick_s * NS_PER_S;
	if (!decide_all(c))
		return;
	comparison_end_tick(c->comparison, &c->options.rules, &c->tick);
	c->seconds += c->options.period_s;
	c->coverage.to_s = tick_s;
	if (tick_s % EXPIRE_INTERVAL_S == 0)
		backtest_refresh_subscriptions(c, tick_s);
}

/* Metrics */

static void
ticks_until(struct backtest *c, int64_t end_s)
{
	for (; c->next_s <= MIN(end_s, c->options.to_s); c->next_s += c->options.period_s)
		tick(c, c->next_s);
}

/* Handles the start of a metric block. All earlier data has arrived, except
 * late reports, so earlier ticks can be evaluated. */
static void
slot_begin(struct backtest *c, const struct block_span *span)
{
	int64_t end_s = span->start_s + (int64_t)span->width_s;
	int64_t gap_s = span->start_s - c->metrics_end_s;

	if (end_s <= c->metrics_end_s)
		return;
	if (c->metrics_end_s == 0) {
		/* Coverage starts with the first block. */
		window_store_tick(c->windows, span->start_s);
		if (c->next_s < end_s)
			c->next_s += ((end_s - c->next_s - 1) / c->options.period_s + 1) *
			    c->options.period_s;
	} else if (gap_s > c->coverage.gap_s && span->start_s > c->options.from_s) {
		c->coverage.gap_s = gap_s;
		c->coverage.gap_from_s = c->metrics_end_s;
	}
	ticks_until(c, span->start_s);
	c->metrics_end_s = end_s;
	if (end_s > c->options.from_s && end_s <= c->options.to_s)
		c->coverage.covered_s += span->known_s;
}

enum err
backtest_add_metrics(struct backtest *c, struct str records, struct diag *diag)
{
	struct block_span span;
	enum err e = OK;
	size_t size;

	while (e == OK && records.len != 0) {
		if (records.len < BLOCK_HEADER_SIZE)
			return err_set(diag, ERR_CORRUPT,
			    "cannot read metric block: the record is truncated");
		e = metric_block_peek(records, &size, &span, diag);
		if (e != OK || size > records.len || span.width_s != c->options.period_s)
			return e != OK ? e :
					 err_set(diag, ERR_CORRUPT,
					     "cannot read metric block: unexpected size or width");
		if (span.start_s >= c->options.from_s - BACKTEST_WARMUP_S) {
			slot_begin(c, &span);
			e = window_store_restore_block(c->windows, str_from(records.p, size), diag);
		}
		records = str_from(records.p + size, records.len - size);
	}
	return e;
}

void
backtest_end(struct backtest *c)
{
	if (c->metrics_end_s != 0)
		ticks_until(c, c->metrics_end_s);
}
