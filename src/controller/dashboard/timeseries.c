/* Time series for the dashboard charts: the object list with sparklines, and
 * the history of one object.
 *
 * Recent data comes from the status cache of the leader. The time before this
 * member became leader is filled in from stored decisions. */
#include "base/deprecated.h"
#include "controller/dashboard/internal.h"
#include "controller/replica/history_writer.h"

enum {
	OBJECTS_PER_PAGE_MAX = 100,
	SPARKLINE_DECISIONS_MAX = 8, /* read from the state per listed object */
	SERIES_POINTS_MAX = 1080,
	SERIES_DECISIONS_MAX = 200, /* read from the state for one object */
	HISTORY_SPAN_MAX_S = 7 * 24 * 3600,
	HISTORY_STEPS_MAX = 5000,
};

#define OBJECTS_ARGS(FIELD) \
	FIELD(group, STR, OPTIONAL, "REGION/NAMESPACE") \
	FIELD(filter, STR, OPTIONAL, "search terms") \
	FIELD(after, STR, OPTIONAL, "list the keys after this one")
RPC_ARGS(objects_args, OBJECTS_ARGS)

#define SERIES_ARGS(FIELD) \
	FIELD(begin, I64, OPTIONAL, "start, in Unix seconds") \
	FIELD(end, I64, OPTIONAL, "end, in Unix seconds") \
	FIELD(points, U64, NO_DEFAULT, "points per series")
RPC_ARGS(series_args, SERIES_ARGS)

/* Returns the guard that limited a decision. In the trace "raw 7 (...)", "rates
 * 5 (...)", "final 5", it is the last line that is neither the first nor the
 * final one. */
static const char *
limiting_guard(struct arena *arena, struct value trace)
{
	for (uint32_t i = trace.tag == VALUE_ARRAY ? trace.len : 0; i-- > 1;) {
		struct str line = value_str(trace.items[i]);
		ptrdiff_t end = str_find(line, STR(" "), 0);

		if (end <= 0 || str_starts_with(line, STR("final ")))
			continue;
		line = deprecated_resolve(DEPRECATED_GUARD,
		    str_from(line.p, (size_t)end));
		return arena_strndup(arena, line.p, line.len);
	}
	return "";
}

static struct status_step
step_from_decision(struct arena *arena, enum row_object kind, struct value decision)
{
	struct row_decision row;
	struct row_breaker_state breaker;
	struct row_status status;
	int64_t proposed;
	int state;

	row_decision_read(decision, &row);
	row_breaker_state_read(row.circuit, &breaker);
	row_status_read(row.status, &status);
	if (kind == ROW_CIRCUIT)
		return (struct status_step){ .tick_s = row.tick / NS_PER_S,
			.guard = "", .state = row_enum_parse(ROW_ENUM_state,
			status.state, &state) ? (enum row_state)state :
			breaker.state };
	if (!value_to_int64(row.proposed, &proposed))
		proposed = (int64_t)row.desired;
	return (struct status_step){ .tick_s = row.tick / NS_PER_S,
		.guard = limiting_guard(arena, row.trace),
		.proposed = (uint32_t)proposed,
		.desired = (uint32_t)row.desired,
		.size_unknown = status.size == ROW_SIZE_UNKNOWN,
		/* A stored 0 can also mean that nothing was observed. */
		.observed = status.observed == 0 ? UINT32_MAX :
		    (uint32_t)status.observed };
}

/* The steps of one object from the history. A worker fills them in the
 * request's arena. */
struct history_steps {
	struct request *request;
	int64_t from_ns, to_ns;
	VEC(struct status_step) steps;
};

static bool
same_step(const struct status_step *a, const struct status_step *b)
{
	return a->proposed == b->proposed && a->desired == b->desired &&
	    a->observed == b->observed && a->state == b->state &&
	    a->size_unknown == b->size_unknown && strcmp(a->guard, b->guard) == 0;
}

static void
read_history_steps(void *data)
{
	struct history_steps *older = data;
	struct request *request = older->request;
	const struct history_query query = { .key = request->routing.key,
		.from_ns = older->from_ns, .to_ns = older->to_ns };
	struct history_reader *reader =
	    history_read(history_writer_store(replica_history(request
								  ->replica)),
		&query);
	struct arena *arena = arena_new(); /* scratch space, because inputs are large */
	struct history_record record;

	while (older->steps.n < HISTORY_STEPS_MAX &&
	    history_next(reader, &record)) {
		struct row_decision decision;
		struct status_step step;
		struct row_history_entry entry;
		struct value body;

		arena_reset(arena);
		if (record.kind != HISTORY_DECISION || value_from_msgpack(arena,
		    record.body, &msgpack_limits_default, &body, NULL) != OK)
			continue;
		row_history_entry_read(body, &entry);
		row_decision_read(entry.decision, &decision);
		step = step_from_decision(request->arena,
		    str_eq_c(decision.kind, "circuit") ? ROW_CIRCUIT :
							 ROW_TARGET,
		    entry.decision);
		if (older->steps.n == 0 || !same_step(&step,
		    &vec_last(&older->steps)))
			avec_push(request->arena, &older->steps, step);
	}
	arena_free(arena);
	history_reader_free(reader);
}

/* Returns a copy of the object with the steps from before its first cached one.
 * They come from ctx->older, or else from at most `limit` decisions in the
 * state. */
static struct status_object
with_older_steps(struct response_ctx *ctx, const struct status_object *object,
    const struct status_span *span, size_t limit)
{
	const struct state_decision_query query = {
		.key = str_from_c(object->key), .limit = limit };
	const struct history_steps *older = ctx->older;
	struct status_object all = *object;
	struct arena *arena;
	struct value rows;

	if (object->steps.items[0].tick_s <= span->from_s)
		return all;
	if (older != NULL) {
		memset(&all.steps, 0, sizeof(all.steps));
		for (size_t i = 0; i < older->steps.n; i++)
			if (older->steps.items[i].tick_s <
			    object->steps.items[0].tick_s)
				avec_push(ctx->arena, &all.steps,
				    older->steps.items[i]);
		for (size_t i = 0; i < object->steps.n; i++)
			avec_push(ctx->arena, &all.steps,
			    object->steps.items[i]);
		return all;
	}
	arena = arena_new(); /* scratch space, because inputs are large */
	if (state_decisions(ctx->filter.view, &query, arena, &rows, NULL) !=
	    OK)
		rows = value_array(NULL, 0);
	memset(&all.steps, 0, sizeof(all.steps));
	for (uint32_t i = rows.len; i-- > 0;) {
		struct status_step step = step_from_decision(ctx->arena,
		    object->kind, rows.items[i]);

		if (step.tick_s < object->steps.items[0].tick_s)
			avec_push(ctx->arena, &all.steps, step);
	}
	for (size_t i = 0; i < object->steps.n; i++)
		avec_push(ctx->arena, &all.steps, object->steps.items[i]);
	arena_free(arena);
	return all;
}

/* Returns the last change of the desired count as [time, before, after], or as
 * [time]. */
static struct value
decided_value(struct arena *arena, const struct status_object *object,
    const struct row_target *row)
{
	struct value *items = arena_array(arena, 3, sizeof(*items));
	const struct status_step *steps = object->steps.items;
	size_t i = object->steps.n;

	while (i > 1 && steps[i - 1].desired == steps[i - 2].desired)
		i--;
	if (i > 1 && !steps[i - 2].size_unknown) {
		items[0] = value_int(steps[i - 1].tick_s);
		items[1] = value_int(steps[i - 2].desired);
		items[2] = value_int(steps[i - 1].desired);
		return value_array(items, 3);
	}
	if (row->decided.time == 0)
		return VALUE_UNDEF;
	items[0] = value_int(row->decided.time / NS_PER_S);
	return value_array(items, 1);
}

/* Describes an override: its user, note and expiry. */
static struct value
override_value(struct arena *arena, const struct row_override *override)
{
	return !override->known ? VALUE_UNDEF : wire_object(arena,
	    (struct wire_field[]){
	    { "by", row_text(override->user) },
	    { "note", row_text(override->note) },
	    { "until", time_value(override->until == INT64_MAX ? 0 :
		override->until / NS_PER_S) },
	    { NULL, VALUE_UNDEF } });
}

static struct value
object_value(struct response_ctx *ctx, const struct status_object *object,
    const struct status_span *span)
{
	const struct status_object all = with_older_steps(ctx, object, span,
	    SPARKLINE_DECISIONS_MAX);
	const struct status_step *step = &vec_last(&object->steps);
	struct arena *arena = ctx->arena;
	bool is_circuit = object->kind == ROW_CIRCUIT;
	struct row_circuit circuit;
	struct row_target target;

	read_object_row(ctx, object, &target, &circuit);
	return wire_object(arena,
	    (struct wire_field[]){
		{ "key", value_string_c(arena_strdup(arena, object->key)) },
		{ "circuit", value_bool(is_circuit) },
		{ "needs",
		    value_string_c(
			object->alert) },
		{ "desired",
		    is_circuit || step->size_unknown ? VALUE_UNDEF :
			value_int(step->desired) },
		{ "observed",
		    is_circuit || step->observed == UINT32_MAX ?
			VALUE_UNDEF :
			value_int(step->observed) },
		{ "max",
		    !target.known || target.spec.max == UINT32_MAX ?
			VALUE_UNDEF :
			wire_u64(arena, target.spec.max) },
		{ "held",
		    override_value(arena,
			is_circuit ? &circuit.override : &target.override) },
		{ "guard", row_text(str_from_c(step->guard)) },
		{ "state",
		    is_circuit ?
			row_enum_value(ROW_ENUM_state, (int)step->state) :
			VALUE_UNDEF },
		{ "reason",
		    row_text(is_circuit ? circuit.reason : target.reason) },
		{ "decided",
		    is_circuit ? VALUE_UNDEF :
				 decided_value(arena, &all, &target) },
		{ "steps", status_object_steps(&all, span, arena) },
		{ "signals",
		    is_circuit ? status_object_series(object, span,
				     "error_rate", arena) :
				 VALUE_UNDEF },
		{ NULL, VALUE_UNDEF } });
}

static enum err
build_objects(struct response_ctx *ctx, struct value *ret, struct diag *diag)
{
	const struct objects_args args = get_objects_args(ctx->request);
	const struct status_span span = { ctx->now_s - STATUS_SPAN_S,
		ctx->now_s, DASHBOARD_SPARKLINE_POINTS };
	struct status_query query = { .after = args.after,
		.limit = MIN(MAX(ctx->request->routing.limit, (uint64_t)1),
		    (uint64_t)OBJECTS_PER_PAGE_MAX) };
	struct arena *arena = ctx->arena;
	const struct status_object **list;
	struct value *rows;
	struct str next;
	size_t n;

	UNUSED(diag);
	query.group = args.group;
	query.filter = args.filter;
	n = status_cache_list_page(ctx->dashboard->status_cache, &query, arena,
	    &list, &next);
	rows = arena_array(arena, n, sizeof(*rows));
	for (size_t i = 0; i < n; i++)
		rows[i] = object_value(ctx, list[i], &span);
	*ret = wire_object(arena, (struct wire_field[]){
	    { "from", value_int(span.from_s) },
	    { "to", value_int(span.to_s) },
	    { "objects", value_array(rows, n) },
	    { "next", row_text(next) },
	    { NULL, VALUE_UNDEF } });
	return OK;
}

static void
run_objects(struct request *request)
{
	response_cache_serve(request, build_objects, NULL);
}

/* Returns ERR_NOTFOUND for an object that is not cached, saying whether it exists. */
static enum err
fail_not_cached(struct response_ctx *ctx, struct str key, struct diag *diag)
{
	const enum state_table tables[] = { STATE_TABLE_TARGET,
		STATE_TABLE_CIRCUIT };
	struct value row;

	for (size_t i = 0; i < ARRAY_LEN(tables); i++)
		if (state_get(ctx->filter.view, tables[i], key, ctx->arena,
			&row, NULL) == OK)
			return err_set(diag, ERR_NOTFOUND,
			    "no decision for " STR_FMT " yet", STR_ARG(key));
	return err_set(diag, ERR_NOTFOUND, "no such target or circuit: "
	    STR_FMT, STR_ARG(key));
}

static enum err
build_series(struct response_ctx *ctx, struct value *ret, struct diag *diag)
{
	struct str key = ctx->request->routing.key;
	const struct status_object *object =
	    status_cache_find(ctx->dashboard->status_cache, key);
	struct arena *arena = ctx->arena;
	struct status_object all;
	const struct series_args args = get_series_args(ctx->request);
	struct status_span span;
	struct row_circuit circuit;
	struct row_target target;

	if (object == NULL)
		return fail_not_cached(ctx, key, diag);
	span.to_s = args.end <= 0 ? ctx->now_s :
	    MIN(args.end, ctx->now_s);
	span.from_s = MAX(args.begin, span.to_s - (ctx->older != NULL ?
	    (int64_t)HISTORY_SPAN_MAX_S : (int64_t)STATUS_SPAN_S));
	span.points = (unsigned)MIN(args.points == UINT64_MAX ? STATUS_POINTS :
	    MAX(args.points, (uint64_t)1), (uint64_t)SERIES_POINTS_MAX);
	if (span.from_s >= span.to_s)
		return err_set(diag, ERR_INVAL, "the time range ends before it "
		    "begins");
	all = with_older_steps(ctx, object, &span, SERIES_DECISIONS_MAX);
	read_object_row(ctx, object, &target, &circuit);
	*ret = wire_object(arena, (struct wire_field[]){
	    { "from", value_int(span.from_s) },
	    { "to", value_int(span.to_s) },
	    { "known", value_int(object->steps.items[0].tick_s) },
	    { "steps", status_object_steps(&all, &span, arena) },
	    { "signals", status_object_series(object, &span, NULL, arena) },
	    { "forecast", status_object_forecast(object, &span, arena) },
	    { "limits", !target.known ? VALUE_UNDEF : wire_object(arena,
		(struct wire_field[]){
		{ "min", wire_u64(arena, target.spec.min) },
		{ "max", target.spec.max == UINT32_MAX ? VALUE_UNDEF :
		    wire_u64(arena, target.spec.max) },
		{ NULL, VALUE_UNDEF } }) },
	    { NULL, VALUE_UNDEF } });
	return OK;
}

static void
on_history_read(void *data)
{
	struct history_steps *older = data;

	response_cache_serve(older->request, build_series, older);
}

static void
run_series(struct request *request)
{
	struct history_steps *older;
	const struct series_args args = get_series_args(request);
	struct diag diag = { 0 };
	int64_t now_s = clock_wall_ns() / NS_PER_S;

	if (request_require(request->routing.key, "key", &diag) != OK) {
		request_fail_diag(request, &diag);
		return;
	}
	/* The status cache covers recent ranges, so the history is not needed. */
	if (args.begin == 0 ||
	    args.begin >= now_s - STATUS_SPAN_S - STATUS_POINT_S ||
	    replica_history(request->replica) == NULL) {
		response_cache_serve(request, build_series, NULL);
		return;
	}
	older = arena_zalloc(request->arena, sizeof(*older));
	older->request = request;
	older->from_ns = MAX(args.begin, now_s - HISTORY_SPAN_MAX_S) *
	    NS_PER_S;
	older->to_ns = now_s * NS_PER_S;
	request_submit_read(request, get_dashboard(request)->rt->background_pool,
	    read_history_steps, on_history_read, older);
}

const struct rpc_command timeseries_commands[] = {
	{ "board objects", ROW_VIEWER, SCOPE_ANY_REGION, ROUTE_LEADER,
	    run_objects, objects_args_specs },
	{ "board history", ROW_VIEWER, SCOPE_KEY, ROUTE_LEADER,
	    run_series, series_args_specs },
	{ NULL },
};
