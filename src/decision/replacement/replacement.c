/* The transitions of a replacement. state.h has the diagram.
 *
 * The rules, and why they are right:
 *
 * 1. The new replica comes first, so a wrong judgment costs only a restart. One in ten minutes
 *    bounds what a client can cause. Only the second of two that broke together follows at once.
 * 2. Nothing starts until the actuator has found the replica, and no rule blocks its removal. The
 *    scale-in would otherwise remove a healthy one, or none.
 * 3. Steps are withheld only while a replacement is under way or about to begin. They dilute the
 *    failures, and in every other case that is the only relief.
 * 4. A young replica may be warming up, and so would its replacement. It counts as broken only if
 *    it fails calls after it has served well.
 * 5. If the replacement is broken too, so is the image or the node, and a person must act. */
#include "decision/replacement/replacement.h"

#include "api/row/scaling_spec.h"
#include "api/wire/wire.h"
#include "decision/ablation.h"
#include "decision/limits/limits.h"

enum {
	INTERVAL_S = 600, /* From the start of one replacement to that of the next. */
	WARM_UP_S = 300,
	BACKLOG_S = 120, /* For an overloaded replica to catch up, once it has more peers. */
	CONFIRM_S = 10, /* A second reading. */
	ANSWER_S = 20, /* For the actuator to get the victim's name, and to observe once more. */
	DRAIN_S = 30, /* For a removed replica to end its calls, and for their reports. */
	AGE_ERROR_S = 10, /* An age is as old as its observation, and clocks differ. */
	VICTIM_FORMAT = 2, /* An older member would publish the target's row without a victim. */
};
#define FAILING_MIN 0.01 /* Of the target's calls. */

struct victim_report
victim_report_new(struct str name, uint64_t age_s, bool lacks_permission)
{
	return (struct victim_report){ .id = name.len == 0 ? 0 : (uint32_t)policy_seed(name, 0) | 1,
		.age_s = (uint32_t)MIN(age_s, (uint64_t)INT32_MAX),
		.lacks_permission = lacks_permission };
}

/* Predicates */

static bool
has_passed(const struct target_ctx *d, int64_t since_ns, int64_t seconds)
{
	return d->in.tick_ns - since_ns >= S_TO_NS(seconds);
}

/* Returns true if the actuator would remove the replica first. */
static bool
is_found(const struct target_ctx *d)
{
	const struct target_replacement *r = &d->replacement;

	return d->in.observed_known && r->report.id != 0 &&
	    r->report.id == victim_report_new(str_from_c(r->state.name), 0, false).id;
}

/* Returns true if the replica that the actuator has found is younger than the last replacement. */
static bool
is_new(const struct target_ctx *d)
{
	const struct target_replacement *r = &d->replacement;

	return r->ready_ns >= r->state.started_ns - S_TO_NS(AGE_ERROR_S);
}

/* A restarted replica may have the name of its predecessor. */
static bool
still_runs(const struct target_ctx *d)
{
	return is_found(d) && !is_new(d);
}

static bool
is_warming_up(const struct target_ctx *d)
{
	const struct target_replacement *r = &d->replacement;
	/* The failures of a replica that has never served would have shown within this time. */
	int64_t proof_ns = S_TO_NS(2 * (int64_t)d->replica_calls.window_s + CONFIRM_S);
	int64_t failing_ns = r->state.failing_ns != 0 ? r->state.failing_ns : r->state.since_ns;
	bool has_served = !r->state.is_slow && failing_ns >= r->ready_ns + proof_ns;

	return rule_acts(CONTROL_RULE_WARMING_REPLICA,
	    !has_served && !has_passed(d, r->ready_ns, WARM_UP_S));
}

/* An old replica keeps its backlog, while those of a step against the overload are well. */
static bool
may_have_backlog(const struct target_ctx *d)
{
	const struct trial *trial = &d->memory->trial;

	return trial_is_running(trial) && symptom_is_overload(trial->before.symptom) &&
	    !has_passed(d, d->replacement.state.since_ns, BACKLOG_S);
}

static bool
is_failed_replacement(const struct target_ctx *d)
{
	const struct target_replacement *r = &d->replacement;
	const struct replacement *s = &r->state;
	bool is_replacement = is_found(d) && is_new(d) &&
	    r->ready_ns <= s->removed_ns + S_TO_NS(AGE_ERROR_S);

	if (s->since_ns > s->removed_ns + S_TO_NS(INTERVAL_S))
		return false;
	/* One of two has gone, and two are broken again. */
	if (s->was_one_of_two && r->outlier.is_one_of_two)
		return true;
	return is_replacement && (!s->is_slow || !is_warming_up(d));
}

static bool
must_await_interval(const struct target_ctx *d)
{
	const struct target_replacement *r = &d->replacement;
	bool is_second = r->state.was_one_of_two && !r->outlier.is_one_of_two;

	return !is_second && r->state.started_ns != 0 &&
	    !has_passed(d, r->state.started_ns, INTERVAL_S);
}

static bool
are_all_ready(const struct scale_input *in)
{
	return in->ready_known && in->ready >= in->desired && wanted_replicas(in) == in->desired;
}

/* Obstacles */

/* Returns the reason why Regent may not change the size for a replacement at all. */
static enum replacement_obstacle
find_prohibition(const struct target_ctx *d)
{
	const struct object *object = &d->object;
	unsigned format = object->tick->cluster_format;

	if (d->settings.replaces_replicas == 0 || !rule_acts(CONTROL_RULE_REPLACEMENT, true))
		return OBSTACLE_SETTING;
	if (d->in.observe)
		return OBSTACLE_OBSERVE_MODE;
	if (object->stop->known)
		return OBSTACLE_EMERGENCY_STOP;
	if (d->in.override != NULL || scaling_spec_is_suspended(&object->target->spec))
		return OBSTACLE_OVERRIDE;
	return format != 0 && format < VICTIM_FORMAT ? OBSTACLE_OLD_FORMAT : OBSTACLE_NONE;
}

/* Returns true if the limits or the settings would keep the target from returning to `size`. */
static bool
blocks_removal(const struct scale_input *in, uint32_t size)
{
	const struct scale_settings *s = in->settings;

	for (size_t i = 0; i < in->n_rules; i++) {
		enum scale_limit_source source = in->rules[i].source;

		if (source != SCALE_LIMIT_AT_LEAST && source != SCALE_LIMIT_AT_MOST &&
		    source != SCALE_LIMIT_NO_SCALE_OUT)
			return true;
	}
	return s->down_select == SCALE_SELECT_DISABLED || s->down_replicas + s->down_percent == 0 ||
	    size < MAX(MAX(in->min, in->scheduled.min), limits_stated_floor(in));
}

static enum replacement_obstacle
find_obstacle_to_start(const struct target_ctx *d)
{
	const struct target_replacement *r = &d->replacement;
	const struct scale_input *in = &d->in;

	if (r->state.failure != OBSTACLE_NONE)
		return r->state.failure;
	if (in->desired >= limits_highest_count(in) || in->retired_limit != NULL ||
	    d->settings.up_select == SCALE_SELECT_DISABLED)
		return OBSTACLE_CEILING;
	if (blocks_removal(in, in->desired))
		return OBSTACLE_HOLD;
	if (!in->ready_known || d->size != ROW_SIZE_CONFIRMED)
		return OBSTACLE_UNKNOWN_SIZE;
	if (d->rolling)
		return OBSTACLE_ROLLING;
	if (!is_found(d))
		return r->report.lacks_permission ? OBSTACLE_NO_PERMISSION : OBSTACLE_CANNOT_CHOOSE;
	if (is_warming_up(d))
		return OBSTACLE_WARMING_UP;
	if (may_have_backlog(d))
		return OBSTACLE_BACKLOG;
	if (rule_acts(CONTROL_RULE_REPLACEMENT_INTERVAL, must_await_interval(d)))
		return OBSTACLE_INTERVAL;
	return are_all_ready(in) ? OBSTACLE_NONE : OBSTACLE_UNREADY;
}

static enum replacement_obstacle
find_obstacle(const struct target_ctx *d)
{
	const struct replacement *s = &d->replacement.state;
	enum replacement_obstacle prohibition;

	if (s->phase == REPLACEMENT_IDLE || s->phase >= REPLACEMENT_REMOVING)
		return OBSTACLE_NONE;
	prohibition = find_prohibition(d);
	if (prohibition != OBSTACLE_NONE)
		return prohibition;
	if (s->phase != REPLACEMENT_STARTING)
		return find_obstacle_to_start(d);
	if (d->in.desired < s->size)
		return OBSTACLE_CEILING;
	if (blocks_removal(&d->in, d->in.desired - 1))
		return OBSTACLE_HOLD;
	return d->rolling ? OBSTACLE_ROLLING : OBSTACLE_NONE;
}

/* Phases */

static void
enter(struct target_ctx *d, enum replacement_phase phase)
{
	struct replacement *s = &d->replacement.state;

	s->phase = phase;
	s->since_ns = d->in.tick_ns;
	if (phase != REPLACEMENT_IDLE)
		return;
	memset(s->name, 0, sizeof(s->name));
	s->size = 0;
	s->is_slow = s->fails_some = s->is_foreign = false;
}

static void
suspect(struct target_ctx *d, const struct replica_calls *replica)
{
	struct replacement *s = &d->replacement.state;

	enter(d, REPLACEMENT_IDLE);
	memcpy(s->name, replica->name.p, MIN(replica->name.len, (size_t)REPLICA_NAME_MAX));
	s->is_foreign = replica->agent.len != 0 &&
	    !str_eq(replica->agent, row_target_lease(d->object.target).agent);
	enter(d, REPLACEMENT_SUSPECTED);
}

/* Advances the phases before a replacement. */
static void
follow_outlier(struct target_ctx *d)
{
	struct replacement *s = &d->replacement.state;
	const struct outlier *o = &d->replacement.outlier;
	bool is_slow = o->kind == OUTLIER_IS_SLOW;
	/* One long call raises a mean for as long as it is in the window. */
	int64_t confirm_s = CONFIRM_S + (is_slow ? d->replica_calls.window_s : 0);

	if (o->kind == OUTLIER_NONE) {
		if (s->phase != REPLACEMENT_IDLE)
			enter(d, REPLACEMENT_IDLE);
		return;
	}
	if (!str_eq_c(o->replica.name, s->name))
		suspect(d, &o->replica);
	s->is_slow = is_slow;
	if (s->fails_some != (o->kind == OUTLIER_FAILS_SOME)) {
		s->fails_some = !s->fails_some;
		enter(d, REPLACEMENT_SUSPECTED);
	}
	if (s->phase == REPLACEMENT_SUSPECTED && !s->fails_some &&
	    has_passed(d, s->since_ns, confirm_s))
		enter(d, REPLACEMENT_NAMED);
	if (s->phase == REPLACEMENT_NAMED &&
	    rule_acts(CONTROL_RULE_FAILED_REPLACEMENT, is_failed_replacement(d)))
		s->failure = OBSTACLE_FAILS_TOO;
}

static void
abandon(struct target_ctx *d, enum replacement_obstacle failure)
{
	d->replacement.state.failure = failure;
	d->replacement.state.was_one_of_two = false;
	enter(d, REPLACEMENT_NAMED);
	follow_outlier(d);
}

static void
await_replacement(struct target_ctx *d)
{
	const struct target_replacement *r = &d->replacement;
	bool is_outlier = str_eq_c(r->outlier.replica.name, r->state.name);
	enum replacement_obstacle failure = are_all_ready(&d->in) ? OBSTACLE_CANNOT_CHOOSE :
								    OBSTACLE_NEVER_READY;

	/* Something else has removed or restarted it. The surplus goes as usual. */
	if (d->in.observed_known && !still_runs(d) && (!is_outlier || is_found(d)))
		enter(d, REPLACEMENT_SETTLING);
	else if (has_passed(d, r->state.started_ns,
		     MAX(d->settings.ready_s, d->settings.progress_s)))
		abandon(d, r->state.obstacle == OBSTACLE_NONE ? failure : OBSTACLE_NONE);
}

static void
await_removal(struct target_ctx *d)
{
	const struct replacement *s = &d->replacement.state;

	if (d->in.observed_known && !still_runs(d))
		enter(d, REPLACEMENT_SETTLING);
	else if (d->in.desired >= s->size) /* A surge has overtaken the scale-in. */
		enter(d, REPLACEMENT_STARTING);
	else if (has_passed(d, s->since_ns, d->settings.progress_s))
		abandon(d, OBSTACLE_NOT_REMOVED);
}

/* Returns the time for which the metrics still include a removed replica. */
static int64_t
settling_s(const struct target_ctx *d)
{
	int64_t delay_s = wire_i64_or(wire_get(d->input, "capacity"), "delay_s", 0);

	return DRAIN_S +
	    MAX(d->settings.window_s + d->in.evidence.late_s, MIN(delay_s, INTERVAL_S));
}

/* A gap in the calls by replica does not end the failures, unless the target's other metrics do. */
static void
track_failures(struct target_ctx *d)
{
	struct replacement *s = &d->replacement.state;
	double share;

	if (outlier_any_fails(&d->replica_calls))
		s->failing_ns = s->failing_ns != 0 ? s->failing_ns : d->in.tick_ns;
	else if (s->failing_ns != 0 &&
	    (!d->in.metric(d, STR("error_rate"), &share) || share < FAILING_MIN))
		s->failing_ns = 0;
}

/* The replacement itself can be broken. */
static bool
has_other_outlier(const struct target_ctx *d)
{
	const struct target_replacement *r = &d->replacement;

	return r->outlier.kind == OUTLIER_FAILS &&
	    !str_eq_c(r->outlier.replica.name, r->state.name);
}

static bool
keeps_actuator_uninformed(enum replacement_obstacle obstacle)
{
	return (obstacle >= OBSTACLE_SETTING && obstacle <= OBSTACLE_OLD_FORMAT) ||
	    obstacle == OBSTACLE_UNKNOWN_SIZE;
}

static void
advance(struct target_ctx *d)
{
	struct replacement *s = &d->replacement.state;
	bool is_under_way = s->phase == REPLACEMENT_STARTING || s->phase == REPLACEMENT_REMOVING;

	track_failures(d);
	if (is_under_way && find_prohibition(d) != OBSTACLE_NONE)
		abandon(d, OBSTACLE_NONE);
	else if (s->phase == REPLACEMENT_STARTING)
		await_replacement(d);
	else if (s->phase == REPLACEMENT_REMOVING)
		await_removal(d);
	else if (s->phase != REPLACEMENT_SETTLING || has_other_outlier(d))
		follow_outlier(d);
	else if (has_passed(d, s->since_ns, settling_s(d)))
		enter(d, REPLACEMENT_IDLE);
	/* The actuator gets the replica's name only now, and needs time to answer. */
	if (s->phase == REPLACEMENT_NAMED && keeps_actuator_uninformed(s->obstacle) &&
	    find_obstacle(d) == OBSTACLE_CANNOT_CHOOSE)
		enter(d, REPLACEMENT_NAMED);
	if (s->phase == REPLACEMENT_IDLE && has_passed(d, s->since_ns, INTERVAL_S)) {
		s->since_ns = s->started_ns = s->removed_ns = 0;
		s->failure = OBSTACLE_NONE;
		s->was_one_of_two = false;
	}
}

/* Steps */

bool
replacement_covers_failures(const struct target_ctx *d)
{
	const struct target_replacement *r = &d->replacement;

	/* A replica that breaks during a replacement must wait for the interval. */
	if (r->outlier.is_one_of_two && str_eq_c(r->outlier.replica.name, r->state.name))
		return r->state.phase < REPLACEMENT_STARTING || r->state.was_one_of_two;
	/* The calls of the first of two can leave the summary before its replacement has ended. */
	if (r->state.was_one_of_two && r->outlier.kind == OUTLIER_FAILS &&
	    !r->outlier.is_one_of_two)
		return true;
	return outlier_peers_are_well(&d->replica_calls, str_from_c(r->state.name));
}

/* Returns true if a replacement will end the symptom, so that no step is needed. */
static bool
is_curing(const struct target_ctx *d)
{
	const struct replacement *s = &d->replacement.state;
	enum replacement_obstacle obstacle;

	if (s->phase == REPLACEMENT_IDLE || !replacement_covers_failures(d))
		return false;
	/* The rules have not been evaluated yet, so the last tick must answer for a hold. A ceiling
	 * that still holds would allow no step either. */
	if (s->obstacle == OBSTACLE_HOLD)
		return false;
	/* By now, the calls would show if it failed most of them. */
	if (s->fails_some && has_passed(d, s->since_ns, d->replica_calls.window_s))
		return false;
	obstacle = find_obstacle(d);
	if (obstacle == OBSTACLE_CANNOT_CHOOSE && s->phase <= REPLACEMENT_NAMED)
		return !s->is_foreign && !has_passed(d, s->since_ns, ANSWER_S);
	return obstacle == OBSTACLE_NONE;
}

static void
withhold_steps(struct target_ctx *d)
{
	struct arena *arena = d->object.arena;
	struct value capacity = wire_get(d->input, "capacity");
	bool has_step = value_defined(wire_get(capacity, "step_replicas")) ||
	    value_defined(wire_get(capacity, "undo_replicas"));
	/* Calls that wait at a proxy lack a worker, whatever that replica does with its own. */
	bool has_queue = d->arrivals.flow.queued > 0;

	if (!rule_acts(CONTROL_RULE_NO_STEP_FOR_OUTLIER, has_step && !has_queue))
		return;
	capacity = value_object_without(arena, capacity, value_string_c("step_replicas"));
	capacity = value_object_without(arena, capacity, value_string_c("undo_replicas"));
	d->input = value_object_with(arena, d->input, value_string_c("capacity"), capacity);
}

/* The stages of a decision */

void
target_judge_replicas(struct target_ctx *d, const struct pipeline_observed *observed)
{
	struct target_replacement *r = &d->replacement;

	r->state = d->memory->replacement;
	r->report = observed->victim;
	r->ready_ns = MIN(observed->at_ns, d->in.tick_ns) - S_TO_NS((int64_t)r->report.age_s);
	r->outlier = outlier_find(&d->replica_calls, str_from_c(r->state.name));
	if (!d->object.tick->is_event)
		advance(d);
	if (is_curing(d))
		withhold_steps(d);
}

void
target_set_replacement_limit(struct target_ctx *d)
{
	struct replacement *s = &d->replacement.state;
	struct scale_input *in = &d->in;
	struct arena *arena = d->object.arena;
	bool is_tick = !d->object.tick->is_event, may_proceed;

	in->replacement = (struct scale_replacement){ 0 };
	if (is_tick)
		s->obstacle = find_obstacle(d);
	may_proceed = is_tick && s->obstacle == OBSTACLE_NONE;
	if (s->phase >= REPLACEMENT_REMOVING && current_replicas(in) > in->desired)
		in->replacement.reason = arena_printf(arena,
		    "the broken replica %s is still being removed", s->name);
	if (s->phase == REPLACEMENT_STARTING)
		in->replacement.floor = s->size;
	else if (s->phase == REPLACEMENT_NAMED && may_proceed)
		in->replacement.floor = in->desired + 1;
	else
		return;
	in->replacement.reason = arena_printf(arena, "%s, so one more starts to replace it",
	    replacement_fault_clause(d));
	if (s->phase == REPLACEMENT_STARTING && may_proceed && are_all_ready(in) && still_runs(d))
		in->replacement.removal_reason = arena_printf(arena,
		    "%s, and is removed now that its replacement is ready",
		    replacement_fault_clause(d));
}

void
target_commit_replacement(struct target_ctx *d, const struct scale_decision *decision)
{
	struct replacement *s = &d->replacement.state;
	const struct scale_input *in = &d->in;

	if (s->phase == REPLACEMENT_NAMED && in->replacement.floor != 0) {
		/* A budget shows only now whether it has room. */
		if (decision->desired < in->replacement.floor) {
			s->obstacle = OBSTACLE_CEILING;
		} else {
			s->size = in->replacement.floor;
			s->started_ns = in->tick_ns;
			s->removed_ns = 0;
			s->was_one_of_two = d->replacement.outlier.is_one_of_two;
			enter(d, REPLACEMENT_STARTING);
		}
	} else if (in->replacement.removal_reason != NULL && decision->desired < in->desired) {
		s->size = in->desired;
		s->removed_ns = in->tick_ns;
		enter(d, REPLACEMENT_REMOVING);
	}
	d->memory->replacement = *s;
}

const char *
target_victim(const struct target_ctx *d)
{
	const struct replacement *s = &d->replacement.state;

	if (s->phase == REPLACEMENT_IDLE || s->phase == REPLACEMENT_SETTLING || s->is_foreign ||
	    find_prohibition(d) != OBSTACLE_NONE)
		return NULL;
	return arena_strdup(d->object.arena, s->name);
}
