/* The stress test of an idle period, which finds the rules that feed on their own result:
 *
 *   needs["two spare"] := input.current_replicas + 2
 *   at_least["the recent peak"] := max([h.desired_replicas | some h in input.history])
 *
 * The target gets a short peak, and then no load for an hour. A rule that still asks for the whole
 * size is a suspect. It is cleared if it asks the same of a new target with one replica, as a
 * constant floor does, or if a gauge explains its result. */
#include "decision/rollout/stress_model.h"

enum {
	PEAK_SLOTS = MINUTE, /* The peak puts a large size into the history. */
	IDLE_SLOTS = 60 * MINUTE, /* A rule may keep the replicas of a peak for this long. */
	DRAIN_SLOTS = 3 * MINUTE, /* By then, a window of the default length shows no load. */
	TICK_SLOTS_MAX = 5 * MINUTE,
	EXTRA_REPLICAS = 10, /* The run starts this far above `min`, so that a hold shows. */
	HIGH_GAUGE = 1000000,
};

static const struct scenario idle_period = { "idle period" };
static const double no_load[SIGNALS];

struct idle_run { /* The idle period under one version. */
	struct model model;
	struct run run;
	const struct rule_set *set;
	uint32_t size; /* Before the last tick. */
	double *values; /* Of each rule at that tick; 0 once the rule is cleared. */
};

/* Returns true for a rule that can keep replicas, and that can know how many exist. */
static bool
may_feed_on_itself(const struct rule *rule)
{
	return (rule->kind == RULE_NEEDS || rule->kind == RULE_AT_LEAST) &&
	    rule->metrics.may_read_size;
}

static bool
is_suspect(const struct idle_run *r, size_t i)
{
	return may_feed_on_itself(&r->set->rules.items[i]) && r->values[i] >= MAX(r->size, 1);
}

static bool
has_suspect(const struct idle_run *r)
{
	for (size_t i = 0; i < r->set->rules.n; i++)
		if (is_suspect(r, i))
			return true;
	return false;
}

/* Runs the peak and the idle hour, and leaves the run at the time of its last tick. Ticks become
 * rare as time passes. Returns false as soon as no rule keeps the idle target's size. */
static bool
run_idle_period(struct idle_run *r)
{
	const struct model *m = &r->model;
	struct stress *s = m->stress;
	double peak[SIGNALS];
	int slot = 0;

	model_compute_signals(m, PEAK, 1, m->replicas, peak);
	model_begin_run(m, &r->run, peak);
	for (int next = 0;; slot++) {
		const double *signals = slot < PEAK_SLOTS ? peak : no_load;

		if (slot != 0)
			model_report_slot(m, &r->run, r->run.start_s + slot * SLOT_S, signals);
		if (slot != next)
			continue;
		r->size = s->driver.desired;
		if (!model_run_tick(m, &r->run, slot, signals, signals[LOAD]) ||
		    (slot >= DRAIN_SLOTS && !has_suspect(r)))
			return false;
		if (slot >= PEAK_SLOTS + IDLE_SLOTS)
			break;
		next += MIN(1 + slot / 2, TICK_SLOTS_MAX);
	}
	r->run.start_s += slot * SLOT_S;
	return true;
}

/* Returns a copy of the model in which only the custom metrics are above zero, and far above. */
static struct model
with_high_gauges(const struct model *m)
{
	struct model high = *m;

	high.metrics.items = arena_array(m->stress->arena, m->metrics.n, sizeof(*m->metrics.items));
	for (size_t i = 0; i < m->metrics.n; i++) {
		struct metric_model *metric = &high.metrics.items[i];

		*metric = m->metrics.items[i];
		metric->signal = CONSTANT;
		metric->factor = metric_name_is_builtin(metric->name) ? 0 : HIGH_GAUGE;
	}
	return high;
}

/* Runs one more tick without calls under `m`, and returns the value of each rule. */
static const double *
probe(struct idle_run *r, const struct model *m, bool is_new_target)
{
	static const double only_constants[SIGNALS] = { [CONSTANT] = 1 };
	struct stress *s = m->stress;

	s->rule_values = arena_array(s->arena, r->set->rules.n, sizeof(*s->rule_values));
	if (is_new_target) {
		model_begin_run(m, &r->run, no_load);
		model_run_tick(m, &r->run, 0, no_load, 0);
	} else {
		for (int slot = 1; slot <= DRAIN_SLOTS; slot++)
			model_report_slot(m, &r->run, r->run.start_s + slot * SLOT_S,
			    only_constants);
		model_run_tick(m, &r->run, DRAIN_SLOTS, only_constants, 0);
	}
	return s->rule_values;
}

/* Clears the suspects that have another cause than the size and the history. A gauge such as the
 * free workers is high in an idle service, so a rule must keep the size at high gauges too. */
static void
clear_other_causes(struct idle_run *r)
{
	struct model high = with_high_gauges(&r->model), small = r->model;
	const double *at_high_gauges = probe(r, &high, false), *at_one_replica;

	small.replicas = 1;
	at_one_replica = probe(r, &small, true);
	for (size_t i = 0; stress_is_running(small.stress) && i < r->set->rules.n; i++) {
		double value = r->values[i], least = MAX(at_one_replica[i], (double)small.spec.min);
		bool raises = value > r->size && value > at_one_replica[i];

		/* A rule that removes a quarter at a time keeps three replicas by rounding. */
		if (at_high_gauges[i] < r->size || (!raises && value - least <= GAP_REPLICAS))
			r->values[i] = 0;
	}
}

/* Runs one version. Afterwards, its suspects are the rules that feed on their own result. */
static void
find_suspects(const struct model *m, enum stress_version version, int64_t now_s, struct idle_run *r)
{
	struct stress *s = m->stress;
	const struct policy_active *active = version == STRESS_ACTIVE ? &s->subject->active :
									&s->subject->candidate;
	struct row_target_spec spec;
	bool has_reader = false;

	row_target_spec_read(s->specs[version], &spec);
	*r = (struct idle_run){ .model = *m,
		.run = { .scenario = &idle_period, .version = version, .start_s = now_s },
		.set = policy_rule_set(active->policy) };
	r->model.spec.min = spec.min;
	r->model.replicas = clamp_replicas(MIN(MAX(m->replicas, spec.min + EXTRA_REPLICAS),
	    spec.max));
	r->values = arena_zalloc(s->arena, (r->set->rules.n + 1) * sizeof(*r->values));
	for (size_t i = 0; i < r->set->rules.n; i++)
		has_reader |= may_feed_on_itself(&r->set->rules.items[i]);
	if (!has_reader || spec.min >= spec.max)
		return;
	s->rule_values = r->values;
	if (run_idle_period(r))
		clear_other_causes(r);
	s->rule_values = NULL;
}

/* Returns true if `rule` is also a suspect of the version `r`. Lines do not count, because an edit
 * moves them. */
static bool
is_known(const struct idle_run *r, const struct rule *rule)
{
	for (size_t i = 0; i < r->set->rules.n; i++) {
		const struct rule *other = &r->set->rules.items[i];

		if (is_suspect(r, i) && other->kind == rule->kind &&
		    str_eq(other->reason, rule->reason) &&
		    rule_origin_same_package(&other->origin, &rule->origin))
			return true;
	}
	return false;
}

void
stress_idle(const struct model *m, int64_t now_s)
{
	enum {
		REASON_SHOWN_MAX = 40
	}; /* Admission cuts a finding, and the advice is at its end. */
	struct stress *s = m->stress;
	struct idle_run active, candidate;

	s->scenario = idle_period.name;
	find_suspects(m, STRESS_CANDIDATE, now_s, &candidate);
	if (!has_suspect(&candidate))
		return;
	/* A rule that has been approved must not hold every later change. */
	find_suspects(m, STRESS_ACTIVE, now_s, &active);
	for (size_t i = 0; i < candidate.set->rules.n; i++) {
		const struct rule *rule = &candidate.set->rules.items[i];
		struct str reason = str_from(rule->reason.p,
		    MIN(rule->reason.len, (size_t)REASON_SHOWN_MAX));

		if (is_suspect(&candidate, i) && !is_known(&active, rule))
			stress_end(s, ROW_VERDICT_FAILED,
			    "after an hour without load, %s \"" STR_FMT "\" (" ORIGIN_FMT
			    ") asks for %.0f replicas only because of the current size or the "
			    "history; compute it from input.need, or write a hold as no_scale_in",
			    rule_kinds[rule->kind].name,
			    STR_ARG(reason.len == 0 ? STR("...") : utf8_to_valid(s->arena, reason)),
			    ORIGIN_ARG(rule->origin), candidate.values[i]);
	}
}
