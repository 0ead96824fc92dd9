/* Evaluating, for one answer: with its explanation, or what went wrong. */
#include "opa/server/internal.h"

/* -- paths ------------------------------------------------------------------ */

/* As OPA reads numbers: "+1", "01" and "1.00" are 1. */
static bool
part_is_number(struct str part, int64_t *ret)
{
	bool minus = part.len > 0 && part.p[0] == '-', point = false;
	size_t i = minus || (part.len > 0 && part.p[0] == '+') ? 1 : 0;
	uint64_t n = 0;

	if (i == part.len || part.len - i > 18)
		return false;
	for (; i < part.len; i++) {
		char c = part.p[i];

		if (c == '.' && !point)
			point = true;
		else if (c < '0' || c > '9' || (point && c != '0'))
			return false;
		else if (!point)
			n = n * 10 + (uint64_t)(c - '0');
	}
	*ret = minus ? -(int64_t)n : (int64_t)n;
	return true;
}

static struct str
keep(struct arena *arena, struct buf *text)
{
	struct str ret = str_from(arena_strndup(arena, text->data, text->len),
	    text->len);

	buf_fini(text);
	return ret;
}

bool
ask_path_query(struct exchange *x, struct str path, struct str *ret,
    struct str *shown)
{
	struct buf query = { 0 }, plain = { 0 };

	buf_add_c(&query, "data");
	buf_add_c(&plain, "data");
	while (path.len > 0) {
		const char *slash = memchr(path.p, '/', path.len);
		size_t len = slash == NULL ? path.len : (size_t)(slash - path.p);
		struct str part = str_from(path.p, len);
		int64_t n;

		len += slash != NULL;
		path = str_from(path.p + len, path.len - len);
		if (part.len == 0)
			continue;
		IGNORE_RESULT(ask_unescape(x->arena, part, false, &part));
		if (memchr(part.p, '"', part.len) != NULL) {
			reply_fail(x, 500, "internal_error", NULL,
			    "invalid_parameter: invalid path: invalid ref "
			    "term '" STR_FMT "'", STR_ARG(part));
			buf_fini(&query);
			buf_fini(&plain);
			return false;
		}
		if (part_is_number(part, &n)) {
			buf_printf(&query, "[%lld]", (long long)n);
			buf_printf(&plain, "[%lld]", (long long)n);
			continue;
		}
		buf_add_byte(&query, '[');
		value_to_rego(value_string(part), &query);
		buf_add_byte(&query, ']');
		if (str_is_word(part)) {
			buf_printf(&plain, "." STR_FMT, STR_ARG(part));
			continue;
		}
		buf_add_byte(&plain, '[');
		value_to_rego(value_string(part), &plain);
		buf_add_byte(&plain, ']');
	}
	*ret = keep(x->arena, &query);
	if (shown != NULL)
		*shown = keep(x->arena, &plain);
	buf_fini(&plain);
	return true;
}

/* -- evaluating ------------------------------------------------------------- */

/* What a client wrote is his fault; what is in the policies is the server's. */
static bool
fail_prepare(struct exchange *x, struct ask *ask,
    const struct rego_errors *errors)
{
	ask->unread = errors->list.n > 0 &&
	    errors->list.items[0].code == REGO_PARSE;
	if (ask->adhoc)
		reply_fail(x, 400, "invalid_parameter", errors,
		    "error(s) occurred while %s query",
		    ask->unread ? "parsing" : "compiling");
	else
		reply_fail_text(x, 500, "internal_error", errors);
	return false;
}

static bool
fail_eval(struct exchange *x, const struct ask *ask,
    const struct rego_eval *eval, struct rego_errors *errors)
{
	struct rego_options how = world_options(VALUE_UNDEF);
	struct rego_policy *policy;
	struct rego_errors own = { .arena = x->arena };

	/* Where it was is known to an evaluation that is traced. */
	how.trace = true;
	if (errors->list.n > 0 && ask->unknowns == NULL &&
	    errors->list.items[0].code != REGO_EVAL_CANCEL &&
	    world_policy(x->world, &how, &policy, &own) == OK)
		trace_add_stacks(policy, ask->query, &how, eval, errors, NULL);
	reply_fail(x, 500, "internal_error", errors,
	    "error(s) occurred while evaluating query");
	return false;
}

size_t
ask_room(const struct exchange *x)
{
	size_t memory = x->quick ? (size_t)OPA_QUICK_MEMORY :
				   x->opa->config.limits.memory;

	return memory != 0 ? memory : REGO_MEMORY_DEFAULT;
}

/* Others are to answer, and the next so many questions as well. */
static bool
leave(struct exchange *x, unsigned more)
{
	x->left = true;
	x->opa->skips = more;
	return false;
}

/* Results share values, and JSON has each in full. */
static bool
check_bulk(struct exchange *x, const struct ask *ask)
{
	uint64_t bulk = 0, max = ask_room(x) / sizeof(struct value);

	for (size_t i = 0; i < ask->results.n && bulk <= max; i++)
		bulk += value_bulk(ask->adhoc ? ask->results.list[i].bindings :
						ask->results.list[i].exprs[0]);
	if (bulk > max && x->quick)
		return leave(x, OPA_QUICK_SKIPS);
	if (bulk > max)
		reply_fail(x, 500, "internal_error", NULL, "the answer has "
		    "more than %llu values: ask for a part of it",
		    (unsigned long long)max);
	return bulk <= max;
}

/* What the client wants to know of the evaluation itself, but for an explanation. */
static bool
wants(const struct exchange *x, const struct ask *ask, const char *flag)
{
	return !ask->plain && ask_flag(x, flag);
}

static void
observe(struct exchange *x, struct ask *ask, struct rego_eval *eval)
{
	trace_log_init(&ask->log, x->arena,
	    ask->explained && !ask_flag(x, "pretty"));
	if (ask->explained)
		eval->trace = &ask->log.sink;
	if (wants(x, ask, "rule_labels"))
		labels_init(&ask->labels, x->arena, ask->prepared, eval);
	if (wants(x, ask, "instrument"))
		stopwatch_instrument(&x->watch, eval);
	if (eval->trace == NULL) /* else it is by another policy */
		eval->steady = x->world->steady;
}

static bool
find_rest(struct exchange *x, struct ask *ask, const struct rego_eval *eval)
{
	struct rego_errors errors = { .arena = x->arena };
	enum err e = tool_rest(ask->prepared, ask->unknowns, eval, x->arena,
	    &ask->rest, &errors);

	stopwatch_lap(&x->watch, "rego_partial_eval");
	if (e == ERR_INVAL || e == ERR_SYNTAX) /* of the unknowns */
		return fail_prepare(x, ask, &errors);
	return e == OK || fail_eval(x, ask, eval, &errors);
}

bool
ask_run(struct exchange *x, struct ask *ask)
{
	const struct rego_watch watch = { stopwatch_done, &x->watch };
	struct rego_options how = world_options(VALUE_UNDEF);
	struct rego_errors errors = { .arena = x->arena };
	struct rego_asked asked = { .arena = x->arena };
	/* Who waits for another machine must not hold the loop. */
	const struct rego_host host = { .asked = &asked,
		.net = x->quick ? NULL : x->opa->config.net };
	struct rego_eval eval = { .input = ask->input,
		.data = x->world->data,
		.now_ns = clock_wall_ns(),
		.seed = rng_os_u64(),
		.strict_errors = ask->strict,
		.limits = x->opa->config.limits,
		.cancel = x->cancel,
		.host = &host,
		.print = &x->answer->printed };
	enum err e = OK;

	ask->explained = !ask->plain && ask_explain(x) != TRACE_OFF;
	how.trace = ask->explained || wants(x, ask, "rule_labels");
	how.watch = &watch;
	how.offline = ask->adhoc ? ASK_OFFLINE : NULL;
	how.query_v0 = x->opa->config.version == REGO_V0;
	how.query_v2 = x->opa->config.version == REGO_V2;
	how.partial_query = ask->unknowns != NULL;
	ask->kept = !ask->adhoc && !how.trace && !how.partial_query;
	stopwatch_start(&x->watch);
	if (ask->kept)
		ask->prepared = world_find(x->world, ask->query);
	ask->hit = ask->prepared != NULL;
	if (x->quick && !ask->hit)
		return leave(x, 0); /* it is to be compiled, once */
	if (!ask->hit)
		e = world_prepare(x->world, ask->query, &how, &ask->kept,
		    &ask->prepared, &errors);
	if (e != OK)
		return fail_prepare(x, ask, &errors);
	observe(x, ask, &eval);
	if (x->quick)
		eval.limits = (struct rego_limits){ .fuel = OPA_QUICK_FUEL,
			.memory = ask_room(x) };
	stopwatch_start(&x->watch);
	if (ask->unknowns != NULL)
		return find_rest(x, ask, &eval);
	e = rego_eval(ask->prepared, &eval, x->arena, &ask->results, &errors);
	stopwatch_lap(&x->watch, "rego_query_eval");
	eval.trace = NULL;
	if (e != OK && x->quick)
		return leave(x, OPA_QUICK_SKIPS);
	return e == OK ? check_bulk(x, ask) : fail_eval(x, ask, &eval, &errors);
}

void
ask_fini(struct ask *ask)
{
	trace_log_fini(&ask->log);
	labels_fini(&ask->labels);
	if (!ask->kept)
		rego_query_free(ask->prepared);
}

/* -- explanations ----------------------------------------------------------- */

void
ask_tell(struct exchange *x, const struct ask *ask)
{
	struct trace_items items;
	struct buf text = { 0 };
	struct str rest;

	if (!ask->explained)
		return;
	items = trace_log_select(&ask->log, ask_explain(x));
	reply_member(x, "explanation");
	if (!ask_flag(x, "pretty")) {
		trace_rest_json(&items, ask_room(x), &x->json);
		return;
	}
	trace_print(&items, false, 0, &text);
	rest = buf_str(&text);
	while (rest.len > 0 && rest.p[rest.len - 1] == '\n')
		rest.len--;
	buf_add_byte(&x->json, '[');
	for (bool more = true; more;) {
		ptrdiff_t end = str_find(rest, STR("\n"), 0);
		struct str line = str_from(rest.p,
		    end < 0 ? rest.len : (size_t)end);

		value_to_json(value_string(line), JSON_HTML_ESCAPE, &x->json);
		more = end >= 0;
		if (more) {
			buf_add_byte(&x->json, ',');
			rest = str_from(rest.p + end + 1,
			    rest.len - (size_t)end - 1);
		}
	}
	buf_add_byte(&x->json, ']');
	buf_fini(&text);
}
