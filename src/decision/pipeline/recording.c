/* Decisions that are made again: what they rest on is written down as they are made, and
 * read back when somebody wants to know whether they still come out as they did.
 *
 * A decision is told seldom, so it is simply made twice: the second time everything that
 * is read goes on the tape. The windows are locked, so both come to the same. */
#include "decision/pipeline/internal.h"
#include "regent/version.h"

/* -- writing ----------------------------------------------------------------------- */

enum { OBSERVED, OBSERVED_AT, OBSERVED_SINCE, OBSERVED_READY, OBSERVED_PARTS };

static struct value
observed_value(struct arena *arena, const struct pipeline_observed *observed)
{
	struct value *parts = arena_array(arena, OBSERVED_PARTS,
	    sizeof(*parts));

	if (!observed->known)
		return VALUE_UNDEF;
	parts[OBSERVED] = value_int(observed->replicas);
	parts[OBSERVED_AT] = value_int(observed->at_ns);
	parts[OBSERVED_SINCE] = value_int(observed->since_ns);
	parts[OBSERVED_READY] = observed->ready_known ?
	    value_int(observed->ready) :
	    VALUE_NIL;
	return value_array(parts, OBSERVED_PARTS);
}

static struct value
tape_value(const struct pipeline_tick *tick, const struct object *object,
    const struct pipeline_observed *observed, struct value signals)
{
	bool target = object->target != NULL;

	return ROW_WRITE(object->arena, tape,
	    .program = value_string_c(REGENT_VERSION),
	    .period = value_int(tick->period_ns),
	    .observed = target ? observed_value(object->arena, observed) :
				 VALUE_UNDEF,
	    .queried = target ?
		value_get(tick->queried, value_string(object->key)) :
		VALUE_UNDEF,
	    .circuits = target ? circuits_around(object) : VALUE_UNDEF,
	    .signals = signals);
}

static bool
is_short(struct value tape)
{
	struct buf bytes = { 0 };
	bool fits;

	value_to_msgpack(tape, &bytes);
	fits = bytes.len <= PIPELINE_TAPE_MAX;
	buf_fini(&bytes);
	return fits;
}

struct value
pipeline_tape(const struct pipeline_tick *tick, struct fleet *fleet,
    enum row_object kind, struct value row,
    const struct pipeline_observed *observed, struct arena *arena)
{
	struct value tape = VALUE_UNDEF;
	struct scale_settings settings = { .chance_calls = 0 };
	struct pipeline_result result;
	struct row_circuit circuit;
	struct row_target target;
	struct object object;
	bool good;

	row_target_read(kind == ROW_TARGET ? row : VALUE_UNDEF, &target);
	row_circuit_read(kind == ROW_CIRCUIT ? row : VALUE_UNDEF, &circuit);
	if (kind == ROW_TARGET)
		pipeline_scale_settings(tick->active.policy, target.key,
		    target.spec.raw, &settings);
	fleet_tape_begin(fleet, arena, (uint64_t)settings.chance_calls);
	if (kind == ROW_TARGET)
		pipeline_target(tick, row, observed, arena, &result);
	else
		pipeline_circuit(tick, row, arena, &result);
	tape = fleet_tape(fleet);
	good = kind == ROW_TARGET ?
	    object_init_target(&object, tick, &target, arena) :
	    object_init_circuit(&object, tick, &circuit, arena);
	if (!good)
		return VALUE_UNDEF;
	tape = tape_value(tick, &object, observed, tape);
	object_fini(&object);
	return is_short(tape) ? tape : VALUE_UNDEF;
}

/* -- what is not as it was ------------------------------------------------------------ */

enum { SHOWN_MAX = 120, PATH_DEPTH = 16 };

static void
show(struct value v, struct buf *out)
{
	struct buf text = { 0 };

	if (value_defined(v))
		value_to_json(v, JSON_COMPACT, &text);
	else
		buf_add_c(&text, "nothing");
	buf_add(out, text.data, MIN(text.len, (size_t)SHOWN_MAX));
	buf_add_c(out, text.len > SHOWN_MAX ? " ..." : "");
	buf_fini(&text);
}

static bool
same(struct value a, struct value b)
{
	struct buf x = { 0 }, y = { 0 };
	bool equal = value_defined(a) == value_defined(b);

	if (equal && value_defined(a)) {
		value_to_msgpack(a, &x);
		value_to_msgpack(b, &y);
		equal = str_eq(buf_str(&x), buf_str(&y));
	}
	buf_fini(&x);
	buf_fini(&y);
	return equal;
}

/* Goes down to the first part that differs, and adds its way to `out`. */
static void
narrow(struct value *then, struct value *now, struct buf *out)
{
	for (int depth = 0; depth < PATH_DEPTH; depth++) {
		uint32_t i = 0;

		if (then->tag != now->tag ||
		    (then->tag != VALUE_OBJECT && then->tag != VALUE_ARRAY) ||
		    then->len != now->len)
			return;
		if (then->tag == VALUE_ARRAY) {
			while (i < then->len &&
			    same(then->items[i], now->items[i]))
				i++;
			if (i == then->len)
				return;
			buf_printf(out, "[%u]", i);
			*now = now->items[i];
			*then = then->items[i];
			continue;
		}
		while (i < then->len &&
		    same(then->pairs[i].val,
			value_get(*now, then->pairs[i].key)))
			i++;
		if (i == then->len || then->pairs[i].key.tag != VALUE_STRING)
			return;
		buf_printf(out, "." STR_FMT,
		    STR_ARG(value_str(then->pairs[i].key)));
		*now = value_get(*now, then->pairs[i].key);
		*then = then->pairs[i].val;
	}
}

static struct value
count_value(struct arena *arena, uint64_t n)
{
	return n == UINT64_MAX ? VALUE_UNDEF : value_number_from_u64(arena, n);
}

/* What another version said beside is not on the tape. */
static struct value
uncontested(struct arena *arena, struct value status)
{
	return status.tag != VALUE_OBJECT ?
	    status :
	    ROW_REWRITE(arena, status, status, .contested = VALUE_NIL);
}

/* In the order in which a decision is made; NULL = all of it is the same. */
static const char *
difference(struct arena *arena, const struct row_decision *then,
    const struct row_proposed_decision *now)
{
	const struct {
		const char *name;
		struct value then, now;
	} steps[] = {
		{ "input", then->input, now->input },
		{ "proposed", then->proposed, now->proposed },
		{ "trace", then->trace, now->trace },
		{ "desired", count_value(arena, then->desired),
		    count_value(arena, now->desired) },
		{ "circuit", then->circuit, now->circuit },
		{ "status", uncontested(arena, then->status),
		    uncontested(arena, now->status) },
		{ "reason", row_text(then->reason), row_text(now->reason) },
		{ "ended", value_bool(then->ended), value_bool(now->ended) },
	};
	struct buf text = { 0 };
	const char *line = NULL;

	for (size_t i = 0; line == NULL && i < ARRAY_LEN(steps); i++) {
		struct value a = steps[i].then, b = steps[i].now;

		if (same(a, b))
			continue;
		buf_add_c(&text, steps[i].name);
		narrow(&a, &b, &text);
		buf_add_c(&text, ": then ");
		show(a, &text);
		buf_add_c(&text, ", now ");
		show(b, &text);
		line = one_line(arena, buf_str(&text));
	}
	buf_fini(&text);
	return line;
}

/* -- reading ------------------------------------------------------------------------- */

/* 0 for what is no number from 0 to `max`. */
static int64_t
part(struct value list, int i, int64_t max)
{
	int64_t n;

	return value_to_int64(value_get(list, value_int(i)), &n) && n >= 0 &&
		n <= max ?
	    n :
	    0;
}

static struct pipeline_observed
observed_of(struct value parts)
{
	return (struct pipeline_observed){ .known = parts.tag == VALUE_ARRAY,
		.replicas = (uint32_t)part(parts, OBSERVED, UINT32_MAX),
		.at_ns = part(parts, OBSERVED_AT, INT64_MAX),
		.since_ns = part(parts, OBSERVED_SINCE, INT64_MAX),
		.ready_known = value_is_number(value_get(parts,
		    value_int(OBSERVED_READY))),
		.ready = (uint32_t)part(parts, OBSERVED_READY, UINT32_MAX) };
}

static struct pipeline_tick
tick_again(const struct pipeline_policy *policy,
    const struct row_decision *decision, const struct row_tape *tape,
    const struct fleet *fleet, struct arena *arena)
{
	struct pipeline_tick tick = pipeline_tick_of(fleet, decision->tick,
	    MAX(tape->period, NS_PER_S),
	    &(struct pipeline_active){ .policy = policy,
		.version = decision->version,
		.activation = decision->activation,
		.external = arena_strndup(arena, decision->external.p,
		    decision->external.len) });
	struct value_pair *queried = arena_array(arena, 1, sizeof(*queried));

	*queried = (struct value_pair){ value_string(decision->key),
		tape->queried };
	if (value_defined(tape->queried))
		tick.queried = value_object_from(queried, 1);
	pipeline_tick_circuits(&tick, arena,
	    tape->circuits.tag == VALUE_ARRAY ? tape->circuits :
						value_array(NULL, 0));
	return tick;
}

enum err
pipeline_again(const struct pipeline_policy *policy, struct value from,
    struct arena *arena, struct pipeline_again *ret, struct diag *diag)
{
	struct pipeline_observed observed;
	struct pipeline_result result;
	struct row_decision decision;
	struct pipeline_tick tick;
	struct row_history_entry past;
	struct row_tape tape;
	struct row_proposed_decision made;
	struct fleet *fleet;

	row_history_entry_read(from, &past);
	row_decision_read(past.decision, &decision);
	row_tape_read(past.tape, &tape);
	if (!tape.known || past.was.tag != VALUE_OBJECT)
		return err_set(diag, ERR_NOTFOUND,
		    "it was kept without what it was "
		    "made of");
	if (decision.tick <= 0)
		return err_set(diag, ERR_INVAL, "it has no time");
	fleet = fleet_of_tape(arena, tape.signals);
	tick = tick_again(policy, &decision, &tape, fleet, arena);
	observed = observed_of(tape.observed);
	if (str_eq_c(decision.kind, row_word(ROW_WORDS_object, ROW_CIRCUIT)))
		pipeline_circuit(&tick, past.was, arena, &result);
	else
		pipeline_target(&tick, past.was, &observed, arena, &result);
	row_proposed_decision_read(result.row, &made);
	*ret = (struct pipeline_again){ .program = tape.program,
		.differs = difference(arena, &decision, &made) };
	if (ret->differs != NULL && fleet_tape_lacks(fleet) != NULL)
		ret->differs = arena_printf(arena,
		    "signals: %s was not asked then", fleet_tape_lacks(fleet));
	fleet_free(fleet);
	return OK;
}
