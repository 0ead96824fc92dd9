/* Compares the sizes that a spec forces with the sizes that the rules of one scope allow.
 *
 * Under `at_most 10`, an edit from `min: 4` to `min: 20` is a conflict. Once that is approved,
 * `min: 15` and a new label are none, but `min: 21` is. Each spec is evaluated on its own, because
 * its labels and parameters decide which rules match. */
#include "controller/dry_run/rule_conflicts.h"

#include <inttypes.h>

#include "api/wire/wire.h"
#include "controller/dry_run/process/host.h"
#include "controller/dry_run/rule_errors.h"
#include "controller/dry_run/spec_hints.h"
#include "controller/dry_run/vanished_limits.h"
#include "storage/state/object.h"

#define LEFT_FUEL (10 * POLICY_FUEL) /* Steps for the rules that do not match now. */
#define NO_SIZE UINT64_MAX
#define AHEAD_S_MAX (INT64_C(100) * 365 * 86400) /* A later time could overflow in nanoseconds. */

enum { ERROR_BYTES_MAX = 300 };

enum size_field {
	SPEC_MIN,
	SPEC_MAX,
	SPEC_INITIAL,
	SPEC_PAUSED,
	SPEC_SCHEDULED_MIN,
	SPEC_SCHEDULED_MAX,
	SIZE_FIELDS,
};

enum {
	UPPER_LIMITS = RULE_BIT(RULE_AT_MOST) | RULE_BIT(RULE_NO_SCALE_OUT),
	LOWER_LIMITS = RULE_BIT(RULE_AT_LEAST) | RULE_BIT(RULE_NO_SCALE_IN),
};

static const struct {
	const char *name;
	unsigned kinds; /* The rules that it can contradict. */
	bool is_scheduled;
} size_fields[SIZE_FIELDS] = {
	[SPEC_MIN] = { "min", UPPER_LIMITS },
	[SPEC_MAX] = { "max", LOWER_LIMITS },
	[SPEC_INITIAL] = { "replicas", RULE_BIT(RULE_AT_MOST) },
	[SPEC_PAUSED] = { "the paused size", UPPER_LIMITS | LOWER_LIMITS },
	[SPEC_SCHEDULED_MIN] = { "the scheduled min", RULE_BIT(RULE_AT_MOST), true },
	[SPEC_SCHEDULED_MAX] = { "the scheduled max", RULE_BIT(RULE_AT_LEAST), true },
};

struct conflict_check {
	const struct size_change *change;
	enum scope_level level; /* of the rules that it checks */
	const struct tick *tick;
	struct row_target stored;
	struct arena *arena;
};

struct evaluated_spec { /* At one time. All zeros contradicts nothing. */
	uint64_t sizes[SIZE_FIELDS];
	struct {
		const struct rule_match *match; /* The strictest one, or NULL. */
		uint64_t replicas;
	} limits[RULE__COUNT];
	struct rule_results rules;
	struct value input;
};

/* Returns `replicas` within the floors and ceilings of the outer scopes. */
static uint64_t
within_outer_limits(const struct conflict_check *check, const struct rule_results *rules,
    uint64_t replicas)
{
	uint64_t floor = 0, ceiling = UINT64_MAX;

	for (size_t i = 0; i < rules->matches.n; i++) {
		const struct rule_match *match = &rules->matches.items[i];

		if (match->origin.level > check->level && match->kind == RULE_AT_LEAST)
			floor = MAX(floor, (uint64_t)match->value);
		if (match->origin.level > check->level && match->kind == RULE_AT_MOST)
			ceiling = MIN(ceiling, (uint64_t)match->value);
	}
	return MIN(MAX(replicas, floor), ceiling);
}

static void
read_limits(const struct conflict_check *check, const struct tick_result *result,
    struct evaluated_spec *ret)
{
	for (size_t i = 0; i < result->rules.matches.n; i++) {
		const struct rule_match *match = &result->rules.matches.items[i];
		uint64_t replicas = (RULE_BIT(match->kind) & RULE_HOLDS) != 0 ?
		    check->change->size :
		    (uint64_t)match->value;
		uint64_t strictest = ret->limits[match->kind].replicas;

		if (match->origin.level != check->level || replicas == NO_SIZE)
			continue;
		/* A spec need not obey a floor or a ceiling as far as an outer one overrules it. */
		if (match->kind == RULE_AT_LEAST)
			replicas = MIN(replicas,
			    within_outer_limits(check, &result->rules, replicas));
		if (match->kind == RULE_AT_MOST)
			replicas = MAX(replicas,
			    within_outer_limits(check, &result->rules, replicas));
		/* No ceiling takes the last replica of a target that may not scale to zero. */
		if (match->kind == RULE_AT_MOST && result->spec.min != 0)
			replicas = MAX(replicas, UINT64_C(1));
		if (ret->limits[match->kind].match == NULL ||
		    (match->kind == RULE_AT_MOST ? replicas < strictest : replicas > strictest)) {
			ret->limits[match->kind].match = match;
			ret->limits[match->kind].replicas = replicas;
		}
	}
	/* A ceiling overrules a floor. */
	if (ret->limits[RULE_AT_MOST].match != NULL)
		ret->limits[RULE_AT_LEAST].replicas = MIN(ret->limits[RULE_AT_LEAST].replicas,
		    ret->limits[RULE_AT_MOST].replicas);
}

/* Evaluates the target with `spec`, as it will be `ahead_ns` from now. */
static struct evaluated_spec
evaluate_spec(const struct conflict_check *check, const struct row_target_spec *spec,
    int64_t ahead_ns)
{
	const struct row_target *stored = &check->stored;
	const uint64_t desired = state_desired_for_spec(stored, spec);
	struct pipeline_observed observed = host_observed(check->change->key);
	struct evaluated_spec ret = { 0 };
	struct tick tick = *check->tick;
	struct tick_result result;

	tick.tick_ns += ahead_ns;
	observed.at_ns += ahead_ns;
	if (ahead_ns != 0)
		observed.forecaster = NULL;
	pipeline_target(&tick,
	    ROW_WRITE(check->arena, target, .key = value_string(check->change->key),
		.spec = spec->raw, .desired = wire_u64(check->arena, desired),
		.memory = stored->memory),
	    &observed, check->arena, &result);
	read_limits(check, &result, &ret);
	ret.rules = result.rules;
	ret.input = result.input;
	ret.sizes[SPEC_MIN] = spec->min;
	ret.sizes[SPEC_MAX] = spec->max;
	/* `replicas` has no effect on a target that already has a size. */
	ret.sizes[SPEC_INITIAL] = desired == MIN(spec->replicas, spec->max) &&
		spec->replicas != NO_SIZE ?
	    desired :
	    NO_SIZE;
	ret.sizes[SPEC_PAUSED] = scaling_spec_paused_replicas(spec);
	ret.sizes[SPEC_SCHEDULED_MIN] = result.spec.scheduled_min;
	ret.sizes[SPEC_SCHEDULED_MAX] = wire_u64_or(wire_get(result.input, "spec"), "max", NO_SIZE);
	if (ret.sizes[SPEC_SCHEDULED_MAX] >= spec->max)
		ret.sizes[SPEC_SCHEDULED_MAX] = NO_SIZE;
	return ret;
}

/* Returns the replicas by which `size` violates the strictest rule of a kind. */
static uint64_t
count_excess(const struct evaluated_spec *spec, uint64_t size, enum rule_kind kind)
{
	uint64_t limit = spec->limits[kind].replicas;

	if (spec->limits[kind].match == NULL || size == NO_SIZE)
		return 0;
	return (RULE_BIT(kind) & UPPER_LIMITS) != 0 ? size - MIN(size, limit) :
						      limit - MIN(size, limit);
}

static const char *
describe_owner(enum scope_level level)
{
	return level == LEVEL_GLOBAL ? "the global" : "the region's";
}

static const char *
describe_conflict(struct arena *arena, const struct evaluated_spec *spec, const char *name,
    uint64_t size, enum rule_kind kind)
{
	return arena_printf(arena, "%s %" PRIu64 " contradicts %s rule %s %s%" PRIu64 ": %s", name,
	    size, describe_owner(spec->limits[kind].match->origin.level), rule_kinds[kind].name,
	    (RULE_BIT(kind) & RULE_HOLDS) != 0 ? "at a size of " : "", spec->limits[kind].replicas,
	    rule_match_text(arena, spec->limits[kind].match));
}

/* A rule that fails gives no new limit, so a parameter that makes it fail could escape it. */
static const char *
find_new_failure(const struct conflict_check *check, const struct rule_results *before,
    const struct rule_results *after)
{
	for (size_t i = 0; i < after->failures.n; i++) {
		const struct rule_failure *failure = &after->failures.items[i];
		const struct rule_origin *origin = &failure->origin;

		if (origin->level == check->level && !rule_results_has_failed(before, origin))
			return arena_printf(check->arena,
			    "the spec makes %s package %s fail at %s: %s",
			    describe_owner(origin->level), origin->package,
			    rule_origin_text(check->arena, origin),
			    check->change->author_level >= origin->level ?
				failure->text :
				rule_failure_public_text(failure));
	}
	return NULL;
}

/* Compares `spec` with the stored one. At a later time, only the schedule counts. */
static const char *
find_conflict_at(const struct conflict_check *check, const struct row_target_spec *spec,
    int64_t ahead_ns)
{
	struct evaluated_spec before = { 0 }, after = evaluate_spec(check, spec, ahead_ns);

	/* A conflict that had no effect so far is new once the spec is enforced. */
	if (check->stored.known &&
	    (scaling_spec_is_enforced(&check->stored.spec) || !scaling_spec_is_enforced(spec)))
		before = evaluate_spec(check, &check->stored.spec, ahead_ns);
	for (enum size_field field = 0; field < SIZE_FIELDS; field++) {
		if (ahead_ns != 0 && !size_fields[field].is_scheduled)
			continue;
		for (enum rule_kind kind = 0; (int)kind < RULE__COUNT; kind++)
			if ((size_fields[field].kinds & RULE_BIT(kind)) != 0 &&
			    count_excess(&after, after.sizes[field], kind) >
				count_excess(&before, before.sizes[field], kind))
				return describe_conflict(check->arena, &after,
				    size_fields[field].name, after.sizes[field], kind);
	}
	return find_new_failure(check, &before.rules, &after.rules);
}

/* A rule may depend on the time, so each scheduled period is checked at its next start. */
static const char *
find_spec_conflict(const struct conflict_check *check)
{
	int64_t now_s = check->tick->tick_ns / NS_PER_S;
	struct setting_layer *layer = NULL;
	struct scale_settings settings;
	struct row_target_spec spec;
	const char *conflict;

	row_target_spec_read(check->change->spec, &spec);
	conflict = find_conflict_at(check, &spec, 0);
	(void)setting_layer_new(ROW_TARGET, spec.settings, &layer, NULL);
	scale_settings_init(&settings);
	scale_settings_apply(&settings, layer);
	for (size_t i = 0; conflict == NULL && i < settings.schedule.n; i++) {
		int64_t start_s = schedule_next_span(&settings.schedule.rows[i], now_s).start_s;

		if (start_s > now_s && start_s - now_s <= AHEAD_S_MAX)
			conflict = find_conflict_at(check, &spec, (start_s - now_s) * NS_PER_S);
	}
	setting_layer_free(layer);
	return conflict;
}

static const char *
find_override_conflict(const struct conflict_check *check)
{
	const struct evaluated_spec stored = evaluate_spec(check, &check->stored.spec, 0);
	const uint64_t replicas = check->change->override;

	if (count_excess(&stored, replicas, RULE_AT_MOST) == 0)
		return NULL;
	return describe_conflict(check->arena, &stored, "an override to", replicas, RULE_AT_MOST);
}

/* Limits that a spec leaves */

/* A rollback may leave what the latest edit has joined. That does not let a team undo an edit with
 * which the rule's scope has bound the target. */
static bool
may_leave(const struct conflict_check *check)
{
	return check->change->is_rollback &&
	    (check->stored.author_level < check->level ||
		check->change->author_level >= check->level);
}

static struct rule_side
evaluate_side(const struct conflict_check *check, struct value raw_spec)
{
	struct evaluated_spec evaluated;
	struct row_target_spec spec;

	row_target_spec_read(raw_spec, &spec);
	evaluated = evaluate_spec(check, &spec, 0);
	return (struct rule_side){ check->tick->active.policy, evaluated.input, evaluated.rules };
}

/* Observe mode is no exception, because the edit that ends it would find nothing to leave. */
static const char *
find_left_limit(const struct conflict_check *check)
{
	uint64_t fuel_used = 0;
	struct limit_search search = { { check->arena, check->tick, &fuel_used }, LEFT_FUEL };
	struct rule_comparison target = { RULE_FOR_TARGETS, check->change->key };
	const char *rule;

	if (!check->stored.known || !value_defined(check->change->spec) || may_leave(check) ||
	    policy_layer(check->tick->active.policy, check->level) == NULL)
		return NULL;
	target.sides[BEFORE] = evaluate_side(check, check->stored.spec.raw);
	target.sides[AFTER] = evaluate_side(check, check->change->spec);
	rule = limit_left_by_spec(&search, &target, check->level, check->arena);
	if (rule == NULL)
		rule = limit_ended_by_schedule(&search, &target,
		    (struct value[]){ check->stored.spec.raw, check->change->spec }, check->level,
		    check->arena);
	return rule == NULL ? NULL :
			      arena_printf(check->arena, "the spec leaves or loosens %s rule %s",
				  describe_owner(check->level), rule);
}

const char *
rule_conflict_find_left(const struct size_change *change, enum scope_level level,
    const struct tick *tick, struct arena *arena)
{
	struct conflict_check check = { change, level, tick, .arena = arena };

	row_target_read(change->row, &check.stored);
	return find_left_limit(&check);
}

bool
size_change_may_get_hints(const struct size_change *change)
{
	static const char *const fields[] = { "labels", "parameters" };

	if (value_defined(change->spec) && !value_defined(change->row))
		return true;
	for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
		const struct value members = wire_get(change->spec, fields[i]);

		if (value_defined(members) &&
		    !value_eq(members, wire_get(wire_get(change->row, "spec"), fields[i])))
			return true;
	}
	return false;
}

static void
set_high_load(struct rule_comparison *target, int side, struct arena *arena)
{
	struct probed_object object = probed_side(target, side);

	for (int level = 0; level < SCOPE_LEVELS; level++)
		(void)rule_probe_set_load(&object, (enum scope_level)level, LOAD_HIGH, arena);
	target->sides[side].input = object.input;
}

/* Describes a new error of a built-in function, now or under load, or returns NULL. */
static const char *
find_new_error(const struct conflict_check *check, struct rule_side after)
{
	struct rule_error_search search = { LEFT_FUEL,
		.first_hidden_level = (int)check->change->author_level + 1 };
	struct rule_probe probe = { check->arena, check->tick, &search.fuel_used };
	struct rule_comparison target = { RULE_FOR_TARGETS, check->change->key };
	const char *text;

	target.sides[AFTER] = after;
	if (check->stored.known)
		target.sides[BEFORE] = evaluate_side(check, check->stored.spec.raw);
	text = rule_error_find(&search, &target, &probe, check->arena).text;
	if (text != NULL)
		return text;
	for (int side = 0; side < SIDES; side++)
		set_high_load(&target, side, check->arena);
	return value_eq(target.sides[AFTER].input, after.input) ?
	    NULL :
	    rule_error_find(&search, &target, &probe, check->arena).text;
}

const char *
rule_conflict_hints(const struct size_change *change, const struct tick *tick, struct arena *arena)
{
	struct conflict_check check = { change, LEVEL_NAMESPACE, tick, .arena = arena };
	struct probed_object target = { tick->active.policy, RULE_FOR_TARGETS, change->key };
	struct rule_side after;
	const char *hints, *error;
	char *text;

	row_target_read(change->row, &check.stored);
	after = evaluate_side(&check, change->spec);
	target.input = after.input;
	hints = spec_hints_find(&(struct rule_probe){ arena, tick }, &target,
	    wire_get(change->row, "spec"), arena);
	error = change->has_dry_run ? NULL : find_new_error(&check, after);
	if (error == NULL)
		return hints;
	text = arena_printf(arena, "a rule has a new error: %.*s%s%s", ERROR_BYTES_MAX, error,
	    hints == NULL ? "" : "; ", hints == NULL ? "" : hints);
	utf8_sanitize(text);
	return text;
}

/* Budgets */

/* Evaluates a target for its claim. */
static struct tick_result
evaluate_row(const struct conflict_check *check, struct value row)
{
	struct tick tick = *check->tick;
	struct pipeline_observed observed;
	struct row_target target;
	struct tick_result result;

	row_target_read(row, &target);
	tick.tick_ns = host_tick_ns(target.tick);
	observed = host_observed(target.key);
	pipeline_target(&tick, row, &observed, check->arena, &result);
	/* The count 1 of a new target that may scale to zero is only a placeholder. */
	if (!row_size_is_usable(result.size) && target.spec.min == 0 && result.claim.wanted == 1)
		result.claim = budget_claim_overridden(check->arena, &result.claim, 0);
	return result;
}

/* Returns the target's row as the new spec would leave it, apart from its override. */
static struct value
edited_row(const struct conflict_check *check)
{
	const struct size_change *change = check->change;
	struct arena *arena = check->arena;
	struct row_target_spec spec;

	row_target_spec_read(change->spec, &spec);
	return ROW_REWRITE(arena, check->stored.known ? change->row : value_object_from(NULL, 0),
	    target, .key = value_string(change->key), .spec = change->spec,
	    .desired = wire_u64(arena, state_desired_for_spec(&check->stored, &spec)),
	    .author_level = value_int(change->author_level),
	    .changed = ROW_WRITE(arena, change, .time = value_int(host_now_ns())));
}

/* Returns a row as it will be when its override or its pause has ended. */
static struct value
released_row(struct arena *arena, struct value row)
{
	struct row_target target;

	row_target_read(row, &target);
	return ROW_REWRITE(arena, row, target, .override = VALUE_NIL,
	    .spec = value_object_without(arena, target.spec.raw, value_string_c("paused")),
	    .desired = wire_u64(arena, MAX(target.desired, target.spec.min)),
	    .status = target.status.tag != VALUE_OBJECT ?
		VALUE_UNDEF :
		ROW_REWRITE(arena, target.status, status, .override_time = VALUE_NIL));
}

/* Returns the size that an override or a pause fixes after the change, or NO_SIZE. */
static uint64_t
fixed_size(const struct conflict_check *check)
{
	const struct row_override *override = &check->stored.override;
	struct row_target_spec spec;

	row_target_spec_read(check->change->spec, &spec);
	if (!spec.known)
		return MIN(check->change->override, (uint64_t)SCALE_REPLICAS_MAX);
	if (scaling_spec_is_paused(&spec) || (override->known && !override->from_spec))
		return state_desired_for_spec(&check->stored, &spec);
	return NO_SIZE;
}

/* A peer under an override counts with its floor, to which it can return at any time. */
static void
update_peer(const struct conflict_check *check, struct budget_peer *peer)
{
	struct budget_claim released;

	/* The policy has the layer of the target's namespace only for that namespace's budgets. */
	if (!value_defined(peer->row) ||
	    (check->level == LEVEL_NAMESPACE &&
		!scope_eq(scope_parse(peer->key), scope_parse(check->change->key))))
		return;
	peer->claim = evaluate_row(check, peer->row).claim;
	if (!value_defined(wire_get(peer->row, "override")))
		return;
	released = evaluate_row(check, released_row(check->arena, peer->row)).claim;
	if (released.n_memberships != 0 && released.memberships[0].floor > peer->claim.size)
		peer->claim = released;
}

/* Compares `edit->after` with the claim of the row `before`, unless the target is new. */
static const char *
judge_edit(const struct conflict_check *check, struct budget_edit *edit, struct value before,
    struct budget_peers *peers)
{
	if (check->stored.known) {
		edit->before = evaluate_row(check, before).claim;
		if (edit->before.n_memberships == 0)
			edit->before.size = (uint32_t)check->stored.desired;
	}
	/* The same claim gives the same division, whatever the other members have. */
	if (edit->before.n_memberships != 0 &&
	    value_eq(budget_claim_value(check->arena, &edit->before),
		budget_claim_value(check->arena, &edit->after)))
		return NULL;
	/* The levels come from the outermost, so the last claim has the budgets of all. */
	if (!peers->is_needed || value_defined(peers->uses))
		peers->uses = fixed_size(check) != NO_SIZE ?
		    VALUE_UNDEF :
		    budget_edit_uses(edit, peers, check->tick->active.policy, check->arena);
	peers->is_needed = true;
	return peers->is_read ? budget_conflict_find(edit, peers, check->arena) : NULL;
}

/* A change must fit both now and when an override or a pause has ended. */
static const char *
find_budget_conflict(const struct conflict_check *check, struct budget_peers *peers)
{
	const struct size_change *change = check->change;
	const bool is_spec = value_defined(change->spec);
	const uint64_t fixed = fixed_size(check);
	struct budget_edit edit = { .key = change->key,
		.level = check->level,
		.has_role = change->author_level >= check->level };
	struct arena *arena = check->arena;
	struct tick_result after;
	const char *conflict;

	if ((policy_rule_set(check->tick->active.policy)->kinds & RULE_BIT(RULE_BUDGET)) == 0)
		return NULL;
	after = evaluate_row(check, released_row(arena, is_spec ? edited_row(check) : change->row));
	if (after.claim.n_memberships == 0)
		return NULL;
	for (size_t i = 0; i < peers->list.n; i++)
		update_peer(check, &peers->list.items[i]);
	edit.rules = &after.rules;
	edit.after = after.claim;
	if (fixed != NO_SIZE)
		edit.after = budget_claim_overridden(arena, &after.claim, (uint32_t)fixed);
	conflict = judge_edit(check, &edit, change->row, peers);
	if (conflict != NULL || !is_spec || fixed == NO_SIZE)
		return conflict;
	/* Someone with the role may overdraw the budget, and is asked when the size changes. */
	if (edit.has_role)
		return NULL;
	edit.after = after.claim;
	return judge_edit(check, &edit,
	    check->stored.known ? released_row(arena, change->row) : VALUE_UNDEF, peers);
}

const char *
rule_conflict_find(const struct size_change *change, enum scope_level level,
    const struct tick *tick, struct budget_peers *peers, struct arena *arena)
{
	struct conflict_check check = { change, level, tick, .arena = arena };
	const char *conflict = NULL;

	row_target_read(change->row, &check.stored);
	if (level != LEVEL_NAMESPACE)
		conflict = value_defined(change->spec) ? find_spec_conflict(&check) :
							 find_override_conflict(&check);
	if (conflict == NULL && level != LEVEL_NAMESPACE)
		conflict = find_left_limit(&check);
	return conflict != NULL ? conflict : find_budget_conflict(&check, peers);
}
