/* Evaluation driver for differential testing. Reads one request per line
 * ("fuel" is optional):
 *
 *     {"modules": [TEXT, ...], "version": 0 | 1 | 2, "data": OBJECT,
 *      "evals": [{"query": TEXT, "input": VALUE, "strict": BOOL}, ...],
 *      "fuel": NUMBER}
 *
 * Writes one JSON array per line, with a string for each of `evals`: the
 * results as Rego terms followed by the printed output, or the error codes.
 * tests/bench/groups/opa_evaluate.go is the counterpart for OPA, and differ.py
 * generates the requests and compares the results.
 *
 *     --plain     use the IR interpreter instead of bytecode
 *     --batch     evaluate each line in batches, and
 *                 use precomputed rules on every other line
 *     --partial   also report where the residual query disagrees
 *     --traced    evaluate with tracing
 *     --lenient   disable strict builtin errors
 *     --optimize  like --lenient, but apply `regent build -O`,
 *                 alternating between levels 1 and 2
 *     --silent    disable print() */
#include <getopt.h>

#include "rego/rego.h"
#include "json_lines.h"
#include "residual_check.h"

enum {
	LINE_MAX_BYTES = 64 << 20,
	MODULES_MAX = 64,
	FUEL_MAX = 200 * 1000 * 1000, /* per evaluation */
};
#define NOW_NS INT64_C(1700000000123456789) /* as in opa_evaluate.go */

static struct {
	bool plain, batch, silent, partial, lenient, optimize, traced;
	unsigned line;
	struct rego_source sources[MODULES_MAX]; /* of the current request */
	size_t n_sources;
} driver;

static struct value
field(struct value of, const char *name)
{
	const struct value *v = value_object_get_c(of, name);

	return v == NULL ? VALUE_UNDEF : *v;
}

static struct str
text(struct value of, const char *name)
{
	struct value v = field(of, name);

	return v.tag == VALUE_STRING ? value_str(v) : STR("");
}

static void
show_errors(const struct rego_errors *errors, struct buf *out)
{
	buf_add_c(out, "error");
	for (size_t i = 0; i < errors->list.n; i++)
		buf_printf(out, " %s", rego_code_text(errors->list.items[i].code));
}

static void
show_results(const struct rego_results *results, struct buf *out)
{
	if (results->n == 0)
		buf_add_c(out, "undefined");
	for (size_t i = 0; i < results->n; i++) {
		const struct rego_result *r = &results->list[i];

		for (size_t k = 0; k < r->n_exprs; k++) {
			value_to_rego(r->exprs[k], out);
			buf_add_c(out, "; ");
		}
		for (uint32_t k = 0; k < r->bindings.len; k++) {
			buf_add_str(out, value_str(r->bindings.pairs[k].key));
			buf_add_c(out, " = ");
			value_to_rego(r->bindings.pairs[k].val, out);
			buf_add_c(out, "; ");
		}
		buf_add_byte(out, '\n');
	}
}

static void
show_printed(struct str printed, struct buf *out)
{
	if (printed.len == 0)
		return;
	buf_add_byte(out, '\n');
	buf_add(out, printed.p, printed.len - 1);
}

/* Checks partial evaluation of the query and of its value. Replaces `out` with
 * a description of any mismatch. */
static void
check_residuals(struct rego_policy *policy, struct str query, const struct rego_eval *eval,
    struct arena *arena, struct buf *out)
{
	struct buf mismatch = { 0 };
	struct residual_check t = { arena, driver.sources, driver.n_sources, .eval = *eval,
		.failure = &mismatch };

	t.eval.print = NULL;
	if (!residual_agrees(&t, policy, query) ||
	    !residual_agrees(&t, policy,
		str_from_c(arena_printf(arena, "value = " STR_FMT, STR_ARG(query))))) {
		buf_clear(out);
		buf_add_str(out, buf_str(&mismatch));
	}
	buf_fini(&mismatch);
}

static void
ignore_event(void *ctx, const struct trace_event *event)
{
	UNUSED(ctx);
	UNUSED(event);
}

static void
evaluate(struct rego_policy *policy, struct rego_batch *const *batches, struct value request,
    struct value spec, struct buf *out)
{
	static const struct rego_trace trace = { .event = ignore_event, .vars = true };
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct rego_options options = { .print = !driver.silent };
	struct value fuel = field(request, "fuel");
	struct buf printed = { 0 };
	struct rego_query *query = NULL;
	struct rego_precomputed *precomputed = NULL;
	struct rego_results results;
	bool strict = field(spec, "strict").tag == VALUE_TRUE && !driver.lenient;
	struct rego_eval eval = {
		.input = field(spec, "input"),
		.data = field(request, "data"),
		.now_ns = NOW_NS,
		.strict_errors = strict,
		.limits = { .fuel = fuel.tag == VALUE_INT ? (uint64_t)fuel.i : FUEL_MAX },
		.print = driver.silent ? NULL : &printed,
		.plain = driver.plain,
		.trace = driver.traced ? &trace : NULL,
		.batch = batches[strict],
	};
	enum err e = rego_prepare(policy, text(spec, "query"), &options, &query, &errors);

	if (e == OK && driver.batch && driver.line % 2 == 0)
		eval.precomputed = precomputed = rego_precomputed_new(policy, eval.data);
	if (e != OK || rego_eval(query, &eval, arena, &results, &errors) != OK)
		show_errors(&errors, out);
	else
		show_results(&results, out);
	show_printed(buf_str(&printed), out);
	if (e == OK && driver.partial && !strict)
		check_residuals(policy, text(spec, "query"), &eval, arena, out);
	rego_precomputed_free(precomputed);
	rego_query_free(query);
	buf_fini(&printed);
	arena_free(arena);
}

/* Optimizes the request's modules. Modules that do not compile stay unchanged. */
static void
optimize(struct value data, const struct rego_options *options, struct arena *arena)
{
	static const char *const all = "";
	const struct tool_optimize_options wanted = { .options = options,
		.level = 1 + driver.line % 2,
		.data = data,
		.entries = &all,
		.n_entries = 1 };
	struct rego_errors errors = { .arena = arena };
	struct diag diag = { 0 };

	(void)tool_optimize(arena, driver.sources, driver.n_sources, &wanted, &errors, &diag);
}

static enum err
compile(struct value request, struct rego_policy **ret, struct rego_errors *errors)
{
	struct value modules = field(request, "modules");
	struct value version = field(request, "version");
	struct rego_options options = { .print = !driver.silent, .trace = driver.traced };
	struct rego_source *sources = driver.sources;
	size_t n = 0;

	if (modules.tag != VALUE_ARRAY || version.tag != VALUE_INT)
		return ERR_INVAL;
	for (; n < modules.len && n < MODULES_MAX; n++) {
		sources[n].file = arena_printf(errors->arena, "%zu.rego", n);
		sources[n].text = value_str(modules.items[n]);
		sources[n].version = (enum rego_version)version.i;
	}
	driver.n_sources = n;
	if (driver.optimize)
		optimize(field(request, "data"), &options, errors->arena);
	return rego_compile(sources, n, &options, ret, errors);
}

/* Handles one request and appends a JSON array of strings. */
static void
handle_request(struct arena *arena, struct value request, struct buf *out)
{
	struct value evals = field(request, "evals");
	struct rego_errors errors = { .arena = arena };
	struct rego_policy *policy = NULL;
	struct rego_batch *batches[2] = { 0 }; /* the second is for strict evaluations */
	struct buf one = { 0 };
	enum err err = compile(request, &policy, &errors);

	for (int i = 0; i < 2 && err == OK && driver.batch; i++)
		batches[i] = rego_batch_new(policy);
	driver.line++;
	buf_add_byte(out, '[');
	for (uint32_t i = 0; evals.tag == VALUE_ARRAY && i < evals.len; i++) {
		buf_clear(&one);
		if (i > 0)
			buf_add_byte(out, ',');
		if (err != OK)
			show_errors(&errors, &one);
		else
			evaluate(policy, batches, request, evals.items[i], &one);
		value_to_json(value_string(buf_str(&one)), JSON_COMPACT, out);
	}
	buf_add_c(out, "]\n");
	rego_batch_free(batches[0]);
	rego_batch_free(batches[1]);
	rego_policy_unref(policy);
	buf_fini(&one);
}

int
main(int argc, char **argv)
{
	static const struct option options[] = {
		{ "plain", no_argument, NULL, 'p' },
		{ "batch", no_argument, NULL, 'b' },
		{ "silent", no_argument, NULL, 's' },
		{ "partial", no_argument, NULL, 'P' },
		{ "traced", no_argument, NULL, 't' },
		{ "lenient", no_argument, NULL, 'm' },
		{ "optimize", no_argument, NULL, 'O' },
		{ 0 },
	};
	int option;

	while ((option = getopt_long(argc, argv, "", options, NULL)) != -1) {
		if (option == '?')
			return 2;
		driver.plain |= option == 'p';
		driver.traced |= option == 't';
		driver.partial |= option == 'P';
		driver.optimize |= option == 'O';
		driver.lenient |= option == 'O' || option == 'm';
		driver.batch |= option == 'b';
		driver.silent |= option == 's';
	}
	return serve_json_lines(LINE_MAX_BYTES, handle_request);
}
