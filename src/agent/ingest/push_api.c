/* Outcomes and signals of applications.
 *
 * A body is read and checked whole: one bad field refuses all of it, with the
 * field's name. What is well-formed is counted one by one: outcomes of an old
 * generation are stale, and names that the agent's state does not hold are
 * dropped, because an agent reports only what it knows. */
#include "agent/ingest/internal.h"

#include "base/name_validation.h"

#define INTAKE_OUTCOME(FIELD) \
	FIELD(circuit, STR, OPTIONAL, "called through this circuit") \
	FIELD(instance, STR, OPTIONAL, "which one of the service was called") \
	FIELD(target, STR, OPTIONAL, "served by this target") \
	FIELD(ok, MAYBE, OPTIONAL, "it went well") \
	FIELD(error, MAYBE, OPTIONAL, "it failed") \
	FIELD(duration_ms, ANY, OPTIONAL, "how long it took") \
	FIELD(count, U64, UNSAID, "calls like this one") \
	FIELD(slow, BOOL, OPTIONAL, "slower than the caller wanted") \
	FIELD(rejected, BOOL, OPTIONAL, "turned away by the breaker") \
	FIELD(health, BOOL, OPTIONAL, "a health check") \
	FIELD(neutral, BOOL, OPTIONAL, "given up, or never made") \
	FIELD(generation, U64, UNSAID, "the circuit's, of the check")
WIRE_STRUCT(outcome_said, INTAKE_OUTCOME)
const struct wire_spec push_api_outcome_fields[] = { INTAKE_OUTCOME(WIRE_SPEC) };
const size_t push_api_outcome_n_fields = ARRAY_LEN(push_api_outcome_fields);

#define INTAKE_SIGNAL(FIELD) \
	FIELD(target, STR, REQUIRED, "its key, or the end of one") \
	FIELD(cpu, ANY, OPTIONAL, "used share") \
	FIELD(memory, ANY, OPTIONAL, "used share") \
	FIELD(replicas, U64, UNSAID, "how many run") \
	FIELD(ready, U64, UNSAID, "how many of these are ready") \
	FIELD(gauges, MAP, OPTIONAL, "names to numbers")
WIRE_STRUCT(signal_said, INTAKE_SIGNAL)
const struct wire_spec push_api_signal_fields[] = { INTAKE_SIGNAL(WIRE_SPEC) };
const size_t push_api_signal_n_fields = ARRAY_LEN(push_api_signal_fields);

static enum err
parse(struct arena *arena, struct str body, struct value *ret,
    struct diag *diag)
{
	const struct json_limits limits = { body.len, PUSH_API_DEPTH_MAX };

	return value_from_json(arena, body, &limits, ret, diag);
}

/* A number from 0 to `max`; absent = -1. */
static enum err
get_number(struct value v, const char *name, double max, double *ret,
    struct diag *diag)
{
	double d = value_to_double(v);

	if (v.tag == VALUE_UNDEFINED || v.tag == VALUE_NULL) {
		*ret = -1;
		return OK;
	}
	if (!value_is_number(v) || !(d >= 0) || d > max)
		return err_set(diag, ERR_INVAL,
		    "field \"%s\" is not a number from 0 to %.0f", name, max);
	*ret = d;
	return OK;
}

/* Is there room in this second for `n` more? Takes it. The last fifth is for those
 * who say little: it is not one process's that says much. */
static enum err
limit_take(struct rate_limiter *limit, size_t n, int64_t now_ns,
    struct diag *diag)
{
	int64_t second = now_ns / NS_PER_S;

	if (limit->second != second)
		*limit = (struct rate_limiter){ .second = second };
	if (limit->n + n > PUSH_API_PER_S_MAX ||
	    (n > PUSH_API_SMALL_BATCH && limit->n + n > PUSH_API_PER_S_MAX / 5 * 4))
		return err_set(diag, ERR_BUSY, "more than %d in one second",
		    PUSH_API_PER_S_MAX);
	limit->n += (unsigned)n;
	return OK;
}

struct str
push_api_target_key(struct arena *arena, struct str key,
    const struct row_target *row)
{
	struct str service = row->spec.service;
	ptrdiff_t slash = str_find(key, STR("/"), 0);

	if (service.len == 0 || slash < 0)
		return key;
	slash = str_find(key, STR("/"), (size_t)slash + 1);
	if (slash < 0)
		return key;
	return str_from_c(arena_printf(arena, "%.*s/service/" STR_FMT,
	    (int)slash, key.p, STR_ARG(service)));
}

/* -- outcomes ------------------------------------------------------------- */

static enum err
parse_flags(const struct outcome_said *said, struct outcome *outcome,
    struct diag *diag)
{
	struct value ok = said->ok, error = said->error;

	outcome->slow = said->slow;
	outcome->rejected = said->rejected;
	outcome->health = said->health;
	outcome->neutral = said->neutral;
	outcome->error = error.tag == VALUE_TRUE || ok.tag == VALUE_FALSE;
	if (value_is_bool(ok) && value_is_bool(error))
		return err_set(diag, ERR_INVAL,
		    "fields \"ok\" and \"error\" exclude each other");
	if (!value_is_bool(ok) && !value_is_bool(error) && !outcome->rejected &&
	    !outcome->health && !outcome->neutral)
		return err_set(diag, ERR_INVAL,
		    "field \"ok\" or \"error\" is missing");
	return OK;
}

static enum err
parse_outcome(struct value v, struct reported_outcome *ret, struct diag *diag)
{
	struct reported_outcome posted = { .has_generation = false };
	struct outcome_said said;
	enum err e;

	e = wire_check(v, push_api_outcome_fields, push_api_outcome_n_fields,
	    "outcome", diag);
	outcome_said_read(v, &said);
	if (e == OK)
		e = parse_flags(&said, &posted.outcome, diag);
	if (e == OK)
		e = get_number(said.duration_ms, "duration_ms",
		    OUTCOME_DURATION_MAX_MS, &posted.outcome.duration_ms, diag);
	if (e != OK)
		return e;
	if ((said.circuit.len == 0) == (said.target.len == 0))
		return err_set(diag, ERR_INVAL,
		    "one of \"circuit\" and \"target\" is due");
	posted.object = said.circuit.len != 0 ? ROW_CIRCUIT : ROW_TARGET;
	posted.name = posted.object == ROW_CIRCUIT ? said.circuit : said.target;
	e = name_check(NAME_TEXT, posted.name,
	    row_word(ROW_WORDS_object, (int)posted.object), diag);
	if (e != OK)
		return e;
	posted.instance = said.instance;
	if (posted.instance.len != 0 && posted.object == ROW_TARGET)
		return err_set(diag, ERR_INVAL,
		    "field \"instance\" is for a \"circuit\"");
	if (said.count == UINT64_MAX)
		said.count = 1;
	if (said.count < 1 || said.count > OUTCOME_COUNT_MAX)
		return err_set(diag, ERR_INVAL,
		    "field \"count\" is not from 1 to %d", OUTCOME_COUNT_MAX);
	posted.outcome.count = (uint32_t)said.count;
	posted.has_generation = said.generation != UINT64_MAX;
	posted.generation = posted.has_generation ? said.generation : 0;
	*ret = posted;
	return OK;
}

#define BODY(FIELD) FIELD(outcomes, LIST, REQUIRED, "how calls ended")
WIRE_STRUCT(body_said, BODY)

static enum err
parse_outcomes(struct arena *arena, struct str body, struct reported_outcome **ret,
    size_t *ret_n, struct diag *diag)
{
	static const struct wire_spec fields[] = { BODY(WIRE_SPEC) };
	struct body_said said;
	struct reported_outcome *posted;
	struct diag inner = { 0 };
	struct value root, list;
	uint32_t i;
	enum err e = parse(arena, body, &root, diag);

	if (e == OK)
		e = wire_check(root, fields, ARRAY_LEN(fields), "body", diag);
	if (e != OK)
		return e;
	body_said_read(root, &said);
	list = said.outcomes;
	if (list.len > PUSH_API_OUTCOMES_MAX)
		return err_set(diag, ERR_LIMIT, "more than %d outcomes",
		    PUSH_API_OUTCOMES_MAX);
	posted = arena_array(arena, list.len, sizeof(*posted));
	for (i = 0; i < list.len; i++) {
		e = parse_outcome(list.items[i], &posted[i], &inner);
		if (e != OK)
			return err_set(diag, e, "outcomes[%u]: %.900s", i,
			    inner.text);
	}
	*ret = posted;
	*ret_n = list.len;
	return OK;
}

/* Why something well-formed was dropped though its name is known. */
static const char too_much[] = "this agent reports for too many circuits and "
    "targets already, or for too many calls in this second";

struct tally {
	uint64_t accepted, stale, dropped;
	bool full;
	struct value unknown[PUSH_API_UNKNOWN_MAX];
	size_t n_unknown;
};

static void
tally_unknown(struct tally *tally, struct str name)
{
	tally->dropped++;
	if (tally->n_unknown < PUSH_API_UNKNOWN_MAX)
		tally->unknown[tally->n_unknown++] = value_string(name);
}

/* What was said of a call that this agent let through, or turned away, and that
 * had no outcome: its permit is free at once. What the agent turned away itself
 * was counted then. */
static void
settle_neutral(struct agent_ingest *ingest, struct str key,
    const struct reported_outcome *posted, int64_t now_ns, struct outcome *outcome)
{
	uint64_t generation = posted->generation;

	if (!posted->has_generation)
		generation = state_cache_circuit(ingest->cache, key)->generation;
	if (posted->has_generation || outcome->neutral || outcome->health)
		IGNORE_RESULT(admission_release(ingest->breakers, key,
		    generation, outcome->count, now_ns));
	outcome->neutral |= posted->has_generation && outcome->rejected;
}

/* What the outcome says of the circuit's probes, and of calls under way. */
static void
settle(struct agent_ingest *ingest, struct str key,
    const struct reported_outcome *posted, int64_t now_ns,
    struct outcome *outcome)
{
	int64_t took_ns = outcome->duration_ms < 0 ? -1 :
	    (int64_t)(outcome->duration_ms * NS_PER_MS);
	bool judged = !outcome->rejected && !outcome->health &&
	    !outcome->neutral;

	outcome->generation = posted->generation;
	if (!judged)
		settle_neutral(ingest, key, posted, now_ns, outcome);
	else if (posted->has_generation)
		IGNORE_RESULT(admission_settle(ingest->breakers, key,
		    posted->generation, outcome->count, outcome->error, now_ns,
		    &outcome->stale));
	else
		IGNORE_RESULT(admission_settle_inferred(ingest->breakers, key,
		    outcome->count, outcome->error, now_ns - MAX(took_ns, 0),
		    now_ns, &outcome->generation));
	if (outcome->rejected && !outcome->neutral)
		return; /* the caller's own denial */
	outcome->late = inflight_end_by_duration(ingest->breakers, key,
	    &outcome->generation, outcome->count, judged && !outcome->error,
	    took_ns, clock_mono_ns());
	outcome->slow |= judged &&
	    took_ns >= inflight_slow_ns(ingest->breakers, key);
}

static void
count_outcome(struct agent_ingest *ingest, struct arena *arena,
    const struct reported_outcome *posted, int64_t now_ns, struct tally *tally)
{
	struct outcome outcome = posted->outcome;
	struct str key;
	const struct row_target *target = NULL;
	bool known, taken;

	if (posted->object == ROW_CIRCUIT) {
		known = state_cache_find_circuit(ingest->cache,
		    state_cache_instance_name(arena, posted->name,
			posted->instance),
		    &key)
			    ->known;
	} else {
		target = state_cache_find_target(ingest->cache, posted->name, &key);
		known = target->known;
	}
	if (!known) {
		tally_unknown(tally, posted->name);
		return;
	}
	if (target == NULL)
		settle(ingest, key, posted, now_ns, &outcome);
	else
		key = push_api_target_key(arena, key, target);
	taken = buckets_add_outcome(ingest->buckets, key, &outcome,
	    now_ns / NS_PER_S);
	tally->accepted += taken && !outcome.stale;
	tally->stale += taken && outcome.stale;
	tally->dropped += !taken;
	tally->full |= !taken;
}

static enum err
count_outcomes(struct agent_ingest *ingest, struct arena *arena,
    const struct reported_outcome *said, size_t n, int64_t now_ns,
    struct tally *tally, struct diag *diag)
{
	enum err e = limit_take(&ingest->limiter, n, now_ns, diag);

	if (e != OK)
		return e;
	for (size_t i = 0; i < n; i++)
		count_outcome(ingest, arena, &said[i], now_ns, tally);
	metric_add(ingest->runtime->metrics, METRIC_OUTCOMES, "accepted", NULL,
	    (double)tally->accepted);
	metric_add(ingest->runtime->metrics, METRIC_OUTCOMES, "stale", NULL,
	    (double)tally->stale);
	metric_add(ingest->runtime->metrics, METRIC_OUTCOMES_DROPPED, NULL, NULL,
	    (double)tally->dropped);
	return OK;
}

enum err
push_api_add_outcomes(struct agent_ingest *ingest, struct arena *arena,
    const struct reported_outcome *said, size_t n, int64_t now_ns,
    struct diag *diag)
{
	struct tally tally = { 0 };

	return count_outcomes(ingest, arena, said, n, now_ns, &tally, diag);
}

enum err
push_api_handle_outcomes(struct agent_ingest *ingest, struct arena *arena,
    struct str body, int64_t now_ns, struct value *ret, struct diag *diag)
{
	struct tally *tally = arena_zalloc(arena, sizeof(*tally));
	struct reported_outcome *posted;
	size_t n;
	enum err e = parse_outcomes(arena, body, &posted, &n, diag);

	if (e == OK)
		e = count_outcomes(ingest, arena, posted, n, now_ns, tally,
		    diag);
	if (e != OK)
		return e;
	*ret = wire_object(arena, (struct wire_field[]){
	    { "accepted", wire_u64(arena, tally->accepted) },
	    { "stale", wire_u64(arena, tally->stale) },
	    { "dropped", wire_u64(arena, tally->dropped) },
	    { "unknown", tally->n_unknown == 0 ? VALUE_UNDEF :
		value_array(tally->unknown, tally->n_unknown) },
	    { "why", tally->full ? value_string_c(too_much) : VALUE_UNDEF },
	    { NULL, VALUE_UNDEF } });
	return OK;
}

/* -- signals -------------------------------------------------------------- */

struct gauges {
	struct str target;
	double cpu, memory;
	bool has_replicas;
	uint64_t replicas, ready;
	struct signal_gauge named[SIGNAL_GAUGES_MAX];
	size_t n_named;
};

static enum err
parse_named(struct value map, struct gauges *g, struct diag *diag)
{
	if (!value_defined(map))
		return OK;
	if (map.len > SIGNAL_GAUGES_MAX)
		return err_set(diag, ERR_INVAL,
		    "field \"gauges\": at most %d are allowed",
		    SIGNAL_GAUGES_MAX);
	for (uint32_t i = 0; i < map.len; i++) {
		struct value name = map.pairs[i].key, v = map.pairs[i].val;
		double d = value_to_double(v);

		if (name.tag != VALUE_STRING ||
		    !name_is(NAME_TEXT, value_str(name)) ||
		    name.len > SIGNAL_GAUGE_NAME_MAX || !value_is_number(v) ||
		    !(d >= -SIGNAL_NUMBER_MAX) || d > SIGNAL_NUMBER_MAX)
			return err_set(diag, ERR_INVAL, "field \"gauges\" is "
			    "not names of 1 to %d bytes to numbers up to "
			    "10^15", SIGNAL_GAUGE_NAME_MAX);
		g->named[g->n_named++] = (struct signal_gauge){
			value_str(name), d };
	}
	return OK;
}

static enum err
parse_signals(struct arena *arena, struct str body, struct gauges *ret,
    struct diag *diag)
{
	struct gauges g = { 0 };
	struct signal_said said;
	struct value root = VALUE_UNDEF;
	enum err e = parse(arena, body, &root, diag);

	if (e == OK)
		e = wire_check(root, push_api_signal_fields,
		    push_api_signal_n_fields, "signal", diag);
	signal_said_read(root, &said);
	if (e == OK)
		e = get_number(said.cpu, "cpu", SIGNAL_GAUGE_MAX, &g.cpu, diag);
	if (e == OK)
		e = get_number(said.memory, "memory", SIGNAL_GAUGE_MAX,
		    &g.memory, diag);
	if (e == OK)
		e = parse_named(said.gauges, &g, diag);
	if (e != OK)
		return e;
	g.target = said.target;
	g.has_replicas = said.replicas != UINT64_MAX;
	g.replicas = g.has_replicas ? said.replicas : 0;
	g.ready = said.ready;
	if (g.replicas > ACTUATOR_REPLICAS_MAX)
		return err_set(diag, ERR_INVAL,
		    "field \"replicas\" is not from 0 to %d",
		    ACTUATOR_REPLICAS_MAX);
	if (g.ready != ACTUATOR_READY_UNKNOWN && (!g.has_replicas ||
	    g.ready > g.replicas))
		return err_set(diag, ERR_INVAL, "field \"ready\" is not how "
		    "many of \"replicas\" are ready");
	if (g.cpu < 0 && g.memory < 0 && !g.has_replicas && g.n_named == 0)
		return err_set(diag, ERR_INVAL, "\"cpu\", \"memory\", "
		    "\"replicas\" or \"gauges\" is due");
	*ret = g;
	return OK;
}

/* The names that the target's own `gauges` leave out: no controller keeps these.
 * Of a service, another target may have them. */
static struct value
unknown_names(struct arena *arena, const struct row_target *row,
    const struct gauges *gauges)
{
	struct value *names = arena_array(arena, gauges->n_named,
	    sizeof(*names));
	size_t n = 0;

	for (size_t i = 0; i < gauges->n_named; i++)
		if (value_object_get(row->spec.gauges,
		    value_string(gauges->named[i].name)) == NULL)
			names[n++] = value_string(gauges->named[i].name);
	return n == 0 || row->spec.service.len != 0 ?
	    VALUE_UNDEF : value_array(names, n);
}

struct uncounted { /* what a post said in vain */
	struct value unknown; /* names of gauges */
	const char *why; /* or NULL */
};

/* What does not count of it, `ret` says: replicas do only from the agent that
 * sets the target. False where nothing else was said, or nothing counts. */
static bool
count_signals(struct agent_ingest *ingest, struct arena *arena,
    const struct gauges *gauges, int64_t now_ns, struct uncounted *ret)
{
	bool used = gauges->cpu >= 0 || gauges->memory >= 0, counted = true;
	struct str key;
	const struct row_target *row = state_cache_find_target(ingest->cache,
	    gauges->target, &key);

	*ret = (struct uncounted){ .unknown = VALUE_UNDEF };
	if (!row->known) {
		ret->why = "there is no such target here, or more than one "
		    "ends so";
		return false;
	}
	ret->unknown = unknown_names(arena, row, gauges);
	if (gauges->has_replicas &&
	    !actuator_record_replicas(ingest->actuator, key, gauges->replicas,
		gauges->ready)) {
		ret->why = "replicas are told by the agent that sets the "
		    "target";
		if (!used && gauges->n_named == 0)
			return false;
	}
	key = push_api_target_key(arena, key, row);
	if (gauges->n_named != 0)
		counted = buckets_set_gauges(ingest->buckets, key, gauges->named,
		    gauges->n_named, now_ns / NS_PER_S);
	if (counted && used)
		counted = buckets_set_utilization(ingest->buckets, key, gauges->cpu,
		    gauges->memory, now_ns / NS_PER_S);
	if (!counted)
		ret->why = too_much;
	return counted;
}

enum err
push_api_handle_signals(struct agent_ingest *ingest, struct arena *arena,
    struct str body, int64_t now_ns, struct value *ret, struct diag *diag)
{
	struct gauges gauges;
	struct uncounted vain;
	bool counted;
	enum err e = parse_signals(arena, body, &gauges, diag);

	if (e == OK)
		e = limit_take(&ingest->limiter, 1, now_ns, diag);
	if (e != OK)
		return e;
	counted = count_signals(ingest, arena, &gauges, now_ns, &vain);
	metric_add(ingest->runtime->metrics, METRIC_OUTCOMES_DROPPED, NULL, NULL,
	    counted ? 0 : 1);
	*ret = wire_object(arena, (struct wire_field[]){
	    { "accepted", value_int(counted) },
	    { "dropped", value_int(!counted) },
	    { "unknown", vain.unknown },
	    { "why", wire_text_c(vain.why) },
	    { NULL, VALUE_UNDEF } });
	return OK;
}
