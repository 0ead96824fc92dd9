/* A replay of targets; candidate.h has the idea. */
#include "decision/backtest/backtest.h"
#include "decision/backtest/change_log.h"

#include <math.h>
#include <stdio.h>

enum {
	RENEW_S =
	    600 /* from one look at what the fleet may forget to the next */
};

struct circuit {
	struct value raw,
	    closed; /* rows: as it is, and as if nothing had been */
	bool wrong; /* it would not have been closed at the last tick */
};

struct candidate {
	struct candidate_options options;
	struct arena *arena; /* of all */
	struct arena *tick_arena; /* of one decision */
	struct candidate_target *targets;
	size_t n_targets;
	VEC(struct circuit) circuits;
	struct map places; /* key -> struct candidate_target */
	struct changes changes;
	char external[SHA256_HEX_SIZE];
	struct fleet *fleet;
	struct pipeline_tick tick;
	struct pipeline_active other; /* beside it; without a policy: nobody */
	struct row_rollout_comparison compared;
	int64_t next_s; /* the next tick */
	int64_t from_point, to_point; /* of time lines, that are of this one */
	int64_t heard_s; /* where the newest slot ends; 0 = there was none */
	struct candidate_known known;
};

/* -- history ------------------------------------------------------------------------ */

static uint32_t
count_of(struct value v)
{
	int64_t n;

	return value_is_number(v) && value_to_int64(v, &n) && n >= 0 &&
		n <= SCALE_REPLICAS_MAX ?
	    (uint32_t)n :
	    UINT32_MAX;
}

static enum err
take_decision(struct candidate *c, const struct row_decision *decision,
    struct diag *diag)
{
	struct candidate_target *target = map_get(&c->places, decision->key);
	struct change change = { .tick_s = decision->tick / NS_PER_S,
		.kind = CHANGE_DECIDED,
		.needed = count_of(decision->proposed) };
	struct row_circuit circuit;

	row_circuit_read(decision->circuit, &circuit);
	if (circuit.known && circuit.state != ROW_CLOSED &&
	    value_eq(decision->before,
		row_word_value(ROW_WORDS_state, ROW_CLOSED)) &&
	    change.tick_s >= c->options.from_s)
		c->known.opened++;
	if (target == NULL || decision->desired > SCALE_REPLICAS_MAX)
		return OK;
	if (!target->decided && count_of(decision->before) != UINT32_MAX)
		target->was.number = count_of(decision->before);
	target->decided = true;
	change.target = (uint32_t)(target - c->targets);
	change.number = (uint32_t)decision->desired;
	return changes_add(&c->changes, &change, diag);
}

/* Of each target a list with its replicas, or what monitoring answered. */
static enum err
take_map(struct candidate *c, int64_t tick_s, enum change_kind kind,
    struct value map, struct diag *diag)
{
	struct buf bytes = { 0 };
	enum err e = OK;

	for (uint32_t i = 0; e == OK && map.tag == VALUE_OBJECT && i < map.len;
	     i++) {
		const struct value_pair *pair = &map.pairs[i];
		const struct candidate_target *target = pair->key.tag !=
			VALUE_STRING ?
		    NULL :
		    map_get(&c->places, value_str(pair->key));
		struct change change = { .tick_s = tick_s, .kind = kind };

		if (target == NULL)
			continue;
		change.target = (uint32_t)(target - c->targets);
		buf_clear(&bytes);
		if (kind == CHANGE_QUERIED)
			value_to_msgpack(pair->val, &bytes);
		else
			change.number = count_of(value_get(pair->val,
			    value_int(0)));
		change.queried = buf_str(&bytes);
		e = changes_add(&c->changes, &change, diag);
	}
	buf_fini(&bytes);
	return e;
}

static enum err
take_minute(struct candidate *c, const struct row_checkpoint *minute,
    struct diag *diag)
{
	int64_t tick_s = minute->tick / NS_PER_S;
	enum err e;

	IGNORE_RESULT(snprintf(c->external, sizeof(c->external), STR_FMT,
	    STR_ARG(minute->external)));
	e = take_map(c, tick_s, CHANGE_THERE, minute->observed, diag);
	return e != OK ?
	    e :
	    take_map(c, tick_s, CHANGE_QUERIED, minute->queried, diag);
}

enum err
candidate_take(struct candidate *c, struct value row, struct diag *diag)
{
	struct row_decision decision;
	struct row_checkpoint minute;
	struct row_history_entry past;

	row_history_entry_read(row, &past);
	row_checkpoint_read(past.minute, &minute);
	if (minute.known)
		return take_minute(c, &minute, diag);
	row_decision_read(row, &decision);
	return take_decision(c, &decision, diag);
}

bool
candidate_lacks(const struct candidate *c, struct str key)
{
	const struct candidate_target *target = map_get(&c->places, key);

	return target != NULL && !target->decided;
}

const char *
candidate_external(const struct candidate *c)
{
	return c->external;
}

static void
query_take(struct candidate_target *target, struct str answer)
{
	if (target->monitored == NULL)
		target->monitored = arena_new();
	arena_reset(target->monitored);
	target->queried = VALUE_UNDEF;
	IGNORE_RESULT(value_from_msgpack(target->monitored, answer,
		    &msgpack_limits_default, &target->queried, NULL));
}

/* What happened until a tick. */
static void
changes_play(struct candidate *c, int64_t tick_s)
{
	struct change change;

	while (changes_next(&c->changes, tick_s, &change)) {
		struct candidate_target *target = &c->targets[change.target];

		if (change.kind == CHANGE_THERE) {
			target->there = change.number;
		} else if (change.kind == CHANGE_QUERIED) {
			query_take(target, change.queried);
		} else {
			target->was.number = change.number;
			target->needed = change.needed == UINT32_MAX ?
			    0 :
			    change.needed;
		}
	}
}

/* -- figures ------------------------------------------------------------------------ */

static void
course_add(struct candidate_course *course, const struct candidate *c,
    uint32_t needed)
{
	struct candidate_figures *figures = &course->figures;
	double minutes = c->options.period_s / 60.0;
	int direction = (course->number > course->before) -
	    (course->number < course->before);

	figures->replica_hours += course->number * minutes / 60;
	if (course->number < needed)
		figures->short_minutes += minutes;
	for (int64_t i = c->from_point; i <= c->to_point; i++)
		course->points[i] = course->number;
	course->before = course->number;
	if (direction == 0)
		return;
	figures->changes++;
	figures->reversals += direction == -course->direction;
	course->direction = direction;
}

static void
differ(struct candidate_target *target, int64_t tick_ns,
    const struct pipeline_result *result)
{
	struct candidate_difference *last = &target->last;
	struct buf text = { 0 };

	for (size_t i = 0; i < result->n_trace; i++)
		buf_printf(&text, "%s%s", i == 0 ? "" : " → ",
		    result->trace[i]);
	*last = (struct candidate_difference){ .tick_ns = tick_ns,
		.was = target->was.number,
		.would = target->would.number };
	IGNORE_RESULT(snprintf(last->reason, sizeof(last->reason), "%s",
	    buf_cstr(&text)));
	utf8_mend(last->reason);
	buf_fini(&text);
	if (target->others++ == 0)
		target->first = *last;
}

/* -- ticks -------------------------------------------------------------------------- */

/* The row as the state would have it: what is not said of it nobody reads. */
static void
commit(struct candidate_target *target, struct value status,
    struct value memory, int64_t tick_ns)
{
	struct arena *arena = target->arenas[1];

	target->arenas[1] = target->arenas[0];
	target->arenas[0] = arena;
	arena_reset(arena);
	target->state = ROW_WRITE(arena, target,
	    .key = value_string(target->key), .revision = value_int(1),
	    .version = value_int(1), .spec = target->row.spec.raw,
	    .decided = value_object_from(NULL, 0),
	    .desired = value_int(target->would.number),
	    .tick = value_int(tick_ns), .status = value_copy(arena, status),
	    .memory = value_copy(arena, memory));
}

/* Where another scaler has the target, it has it in a replay, too. */
static struct pipeline_observed
observed_of(const struct candidate_target *target, int64_t tick_ns)
{
	bool known = target->there != UINT32_MAX;
	bool other = target->row.spec.mode == ROW_OBSERVE;

	return (struct pipeline_observed){ .known = known,
		.at_ns = tick_ns,
		.replicas = other ? target->there : target->would.number,
		.measured = other ? 0 :
		    known	  ? target->there :
				    target->was.number };
}

/* Is it another number than was decided, and not the same two as at the tick before? */
static bool
is_news(const struct candidate_target *target)
{
	const struct candidate_course *was = &target->was;
	const struct candidate_course *would = &target->would;

	return was->number != would->number &&
	    (was->before == would->before || was->number != was->before ||
		would->number != would->before);
}

static void
compare(struct candidate *c, struct candidate_target *target)
{
	const struct pipeline_beside *beside = &target->beside;

	if (c->tick.beside == NULL || !beside->asked)
		return;
	pipeline_compare(&c->compared, &beside->acts, &beside->aside);
	target->now += beside->acts.wants;
	target->then += beside->aside.wants;
}

static void
decide(struct candidate *c, struct candidate_target *target)
{
	int64_t tick_ns = c->tick.tick_ns;
	struct pipeline_observed observed = observed_of(target, tick_ns);
	struct value_pair queried = { value_string(target->key),
		target->queried };
	struct pipeline_result result;
	struct row_proposed_decision made;

	c->tick.queried = value_defined(target->queried) ?
	    value_object_from(&queried, 1) :
	    VALUE_UNDEF;
	if (c->other.policy != NULL) {
		c->tick.beside = &target->beside;
		target->beside.active = c->other;
		target->beside.asked = false;
	}
	arena_reset(c->tick_arena);
	pipeline_target(&c->tick, target->state, &observed, c->tick_arena,
	    &result);
	compare(c, target);
	row_proposed_decision_read(result.row, &made);
	if (made.known && !made.quiet)
		target->would.number = result.desired;
	if (made.known)
		commit(target, made.status, made.memory, tick_ns);
	if (is_news(target))
		differ(target, tick_ns, &result);
	if (target->would.number != target->was.number)
		target->other_minutes += c->options.period_s / 60.0;
	course_add(&target->was, c, target->needed);
	course_add(&target->would, c, target->needed);
	c->tick.queried = VALUE_UNDEF; /* it is of this target alone */
}

/* Would the circuit, if it were closed, let all calls pass? */
static void
judge(struct candidate *c, struct circuit *circuit)
{
	struct pipeline_tick other = c->tick;
	struct pipeline_result result, aside;
	bool was = circuit->wrong;

	arena_reset(c->tick_arena);
	pipeline_circuit(&c->tick, circuit->closed, c->tick_arena, &result);
	if (c->other.policy != NULL) {
		other.active = c->other;
		pipeline_circuit(&other, circuit->closed, c->tick_arena,
		    &aside);
		pipeline_compare_circuit(&c->compared, &result, &aside);
	}
	circuit->wrong = result.state != ROW_CLOSED;
	c->known.would_open += circuit->wrong && !was;
}

static void
watch(struct candidate *c, enum row_object kind, struct value row)
{
	struct signal_watch watch;

	arena_reset(c->tick_arena);
	if (pipeline_watch(c->tick.active.policy, kind, row, c->tick_arena,
		&watch))
		fleet_watch(c->fleet, &watch);
}

/* The fleet keeps what the candidate's settings want to see, and no more. */
static void
renew(struct candidate *c, int64_t tick_s)
{
	fleet_expire(c->fleet, tick_s);
	fleet_watch_begin(c->fleet);
	for (size_t i = 0; i < c->n_targets; i++)
		watch(c, ROW_TARGET, c->targets[i].row.raw);
	for (size_t i = 0; i < c->circuits.n; i++)
		watch(c, ROW_CIRCUIT, c->circuits.items[i].raw);
	fleet_watch_end(c->fleet);
}

/* It begins with what was decided then. */
static void
begin(struct candidate *c, int64_t tick_s)
{
	changes_play(c, tick_s - 1);
	c->known.from_s = tick_s - (int64_t)c->options.period_s;
	for (size_t i = 0; i < c->n_targets; i++) {
		struct candidate_target *target = &c->targets[i];

		target->was.before = target->was.number;
		target->would.before = target->would.number =
		    target->was.number;
		commit(target, VALUE_UNDEF, VALUE_UNDEF, 0);
	}
}

/* The point of a time line that a tick ends. */
static int64_t
point_of(const struct candidate *c, int64_t tick_s)
{
	int64_t from_s = c->options.from_s;
	int64_t length_s = MAX(c->options.to_s - from_s, (int64_t)1);
	int64_t point = (tick_s - from_s) * CANDIDATE_POINTS / length_s;

	return MAX(MIN(point, (int64_t)CANDIDATE_POINTS) - 1, (int64_t)0);
}

static bool
has_time(const struct candidate *c)
{
	return c->options.go_on == NULL || c->options.go_on();
}

/* All that is decided at a tick; false where the time for it is over. */
static bool
decide_all(struct candidate *c)
{
	for (size_t i = 0; i < c->n_targets; i++) {
		if (!has_time(c))
			return false;
		decide(c, &c->targets[i]);
	}
	for (size_t i = 0; i < c->circuits.n; i++) {
		if (!has_time(c))
			return false;
		judge(c, &c->circuits.items[i]);
	}
	return true;
}

static void
tick(struct candidate *c, int64_t tick_s)
{
	if (!has_time(c))
		return;
	c->to_point = point_of(c, tick_s);
	c->from_point = MIN(c->to_point,
	    point_of(c, tick_s - (int64_t)c->options.period_s) + 1);
	if (c->known.from_s == 0)
		begin(c, tick_s);
	changes_play(c, tick_s);
	fleet_slots_done(c->fleet);
	c->tick.tick_ns = tick_s * NS_PER_S;
	if (!decide_all(c))
		return;
	c->compared.ticks++;
	c->compared.seconds += c->options.period_s;
	c->known.to_s = tick_s;
	if (tick_s % RENEW_S == 0)
		renew(c, tick_s);
}

/* -- signals ------------------------------------------------------------------------ */

static void
ticks_until(struct candidate *c, int64_t end_s)
{
	for (; c->next_s <= MIN(end_s, c->options.to_s);
	     c->next_s += c->options.period_s)
		tick(c, c->next_s);
}

/* A slot begins: all before it is there, but for what comes late. */
static void
slot_begin(struct candidate *c, const struct slot_span *span)
{
	int64_t end_s = span->start_s + (int64_t)span->width_s;
	int64_t gap_s = span->start_s - c->heard_s;

	if (end_s <= c->heard_s)
		return;
	if (c->heard_s == 0) {
		/* Only what the slots themselves say is known. */
		fleet_listen(c->fleet, span->start_s);
		while (c->next_s < end_s)
			c->next_s += c->options.period_s;
	} else if (gap_s > c->known.gap_s &&
	    span->start_s > c->options.from_s) {
		c->known.gap_s = gap_s;
		c->known.gap_from_s = c->heard_s;
	}
	ticks_until(c, span->start_s);
	c->heard_s = end_s;
	if (end_s > c->options.from_s && end_s <= c->options.to_s)
		c->known.known_s += span->known_s;
}

enum err
candidate_signals(struct candidate *c, struct str records, struct diag *diag)
{
	struct slot_span span;
	enum err e = OK;
	size_t size;

	while (e == OK && records.len != 0) {
		if (records.len < SLOT_HEADER)
			return err_set(diag, ERR_CORRUPT,
			    "a closed slot: cut off");
		e = slot_peek(records, &size, &span, diag);
		if (e != OK || size > records.len ||
		    span.width_s != c->options.period_s)
			return e != OK ?
			    e :
			    err_set(diag, ERR_CORRUPT,
				"a closed slot: not as it was asked for");
		slot_begin(c, &span);
		e = fleet_slot_read(c->fleet, str_from(records.p, size), diag);
		records = str_from(records.p + size, records.len - size);
	}
	return e;
}

void
candidate_end(struct candidate *c)
{
	if (c->heard_s != 0)
		ticks_until(c, c->heard_s);
}

/* -- all of it ---------------------------------------------------------------------- */

static double *
points_new(struct arena *arena)
{
	double *points = arena_array(arena, CANDIDATE_POINTS, sizeof(*points));

	for (size_t i = 0; i < CANDIDATE_POINTS; i++)
		points[i] = NAN;
	return points;
}

static void
target_init(struct candidate *c, struct candidate_target *target,
    struct value row)
{
	*target = (struct candidate_target){ .there = UINT32_MAX,
		.queried = VALUE_UNDEF,
		.state = VALUE_UNDEF };
	row_target_read(row, &target->row);
	target->key = target->row.key;
	target->was.number = (uint32_t)MIN(target->row.desired,
	    (uint64_t)SCALE_REPLICAS_MAX);
	target->was.points = points_new(c->arena);
	target->would.points = points_new(c->arena);
	for (size_t i = 0; i < ARRAY_LEN(target->arenas); i++)
		target->arenas[i] = arena_new();
	IGNORE_RESULT(map_put(&c->places, target->key, target));
}

enum err
candidate_new(const struct candidate_options *options, struct value targets,
    struct candidate **ret, struct diag *diag)
{
	struct candidate *c;

	if (targets.len > CANDIDATE_TARGETS_MAX)
		return err_set(diag, ERR_LIMIT, "%u targets, %d are the most",
		    targets.len, CANDIDATE_TARGETS_MAX);
	c = mem_zalloc(sizeof(*c));
	c->options = *options;
	c->arena = arena_new();
	c->tick_arena = arena_new();
	c->fleet = fleet_new();
	fleet_slots_watched(c->fleet);
	c->next_s = options->from_s - options->from_s % options->period_s +
	    options->period_s;
	c->targets = arena_array(c->arena, targets.len, sizeof(*c->targets));
	for (; c->n_targets < targets.len; c->n_targets++)
		target_init(c, &c->targets[c->n_targets],
		    targets.items[c->n_targets]);
	*ret = c;
	return OK;
}

enum err
candidate_circuits(struct candidate *c, struct value circuits,
    struct diag *diag)
{
	if (circuits.len > CANDIDATE_TARGETS_MAX)
		return err_set(diag, ERR_LIMIT, "%u circuits, %d are the most",
		    circuits.len, CANDIDATE_TARGETS_MAX);
	for (uint32_t i = 0; i < circuits.len; i++) {
		struct row_circuit row;

		row_circuit_read(circuits.items[i], &row);
		avec_push(c->arena, &c->circuits,
		    ((struct circuit){ .raw = row.raw,
			.closed = ROW_WRITE(c->arena, circuit,
			    .key = value_string(row.key),
			    .revision = value_int(1), .version = value_int(1),
			    .spec = row.spec.raw) }));
	}
	return OK;
}

void
candidate_begin(struct candidate *c, const struct pipeline_policy *policy)
{
	c->tick = pipeline_tick_of(c->fleet, 0, c->options.period_s * NS_PER_S,
	    &(struct pipeline_active){ .policy = policy,
		.version = 1,
		.activation = 1,
		.external = c->external });
	c->tick.scratch = arena_new();
	renew(c, c->options.from_s);
}

void
candidate_beside(struct candidate *c, const struct pipeline_policy *policy)
{
	c->other = (struct pipeline_active){ .policy = policy,
		.version = 2,
		.activation = 2,
		.external = c->external };
}

static uint64_t
distance(const struct candidate_target *target)
{
	return MAX(target->now, target->then) - MIN(target->now, target->then);
}

struct row_rollout_comparison
candidate_compared(const struct candidate *c, struct arena *arena)
{
	const struct candidate_target *worst[RELEASE_EXAMPLES_MAX];
	struct value *rows = arena_array(arena, RELEASE_EXAMPLES_MAX,
	    sizeof(*rows));
	struct row_rollout_comparison compared = c->compared;
	uint64_t ticks = MAX(compared.ticks, (uint64_t)1);
	size_t n = 0;

	for (size_t i = 0; i < c->n_targets; i++) {
		const struct candidate_target *target = &c->targets[i];
		size_t at = n;

		while (at > 0 && distance(worst[at - 1]) < distance(target))
			at--;
		if (at == RELEASE_EXAMPLES_MAX || distance(target) < ticks)
			continue; /* that is less than one replica */
		n = MIN(n + 1, (size_t)RELEASE_EXAMPLES_MAX);
		memmove(&worst[at + 1], &worst[at],
		    (n - at - 1) * sizeof(worst[0]));
		worst[at] = target;
	}
	for (size_t i = 0; i < n; i++)
		rows[i] = pipeline_example(arena, worst[i]->key,
		    value_int((int64_t)(worst[i]->now / ticks)),
		    value_int((int64_t)(worst[i]->then / ticks)));
	compared.examples = n == 0 ? VALUE_UNDEF : value_array(rows, n);
	return compared;
}

void
candidate_free(struct candidate *c)
{
	if (c == NULL)
		return;
	for (size_t i = 0; i < c->n_targets; i++) {
		for (size_t k = 0; k < ARRAY_LEN(c->targets[i].arenas); k++)
			arena_free(c->targets[i].arenas[k]);
		arena_free(c->targets[i].monitored);
	}
	map_fini(&c->places);
	changes_fini(&c->changes);
	fleet_free(c->fleet);
	arena_free(c->tick.scratch);
	arena_free(c->tick_arena);
	arena_free(c->arena);
	mem_free(c);
}

const struct candidate_target *
candidate_targets(const struct candidate *c, size_t *ret_n)
{
	*ret_n = c->n_targets;
	return c->targets;
}

struct candidate_known
candidate_known(const struct candidate *c)
{
	return c->known;
}
