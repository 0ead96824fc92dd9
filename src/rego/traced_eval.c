/* Separates the run that produces trace events from the run that produces the
 * result. */
#include "rego/traced_eval.h"

#include "rego/builtin/host_interface.h"
#include "rego/plan/trace.h"
#include "rego/syntax/visit.h"

/* The outcome of a traced run. */
struct outcome {
	enum err status;
	uint64_t hash;
	struct rego_errors errors, builtin_errors;
};

void
rego_errors_copy_stacks(struct rego_errors *errors, const struct rego_errors *from)
{
	if (errors->list.n != from->list.n)
		return;
	for (size_t i = 0; i < from->list.n; i++) {
		struct rego_error *to = &errors->list.items[i];
		const struct rego_error *error = &from->list.items[i];

		if (to->code != error->code || strcmp(to->text, error->text) != 0)
			continue;
		to->stack = error->stack;
		to->n_stack = error->n_stack;
	}
}

/* Runs the traced form with all outputs other than events redirected. */
static struct outcome
run_traced(traced_run_fn *run, void *ctx, struct rego_eval eval, struct arena *error_arena)
{
	struct outcome outcome = { .errors.arena = error_arena };

	if (eval.builtin_errors != NULL) {
		outcome.builtin_errors.arena = eval.builtin_errors->arena;
		outcome.builtin_errors.limit = eval.builtin_errors->limit;
		eval.builtin_errors = &outcome.builtin_errors;
	}
	eval.print = NULL;
	eval.nondet_used = NULL;
	eval.fuel_used = NULL;
	eval.batch = NULL;
	eval.precomputed = NULL;
	outcome.status = run(ctx, true, &eval, &outcome.hash, &outcome.errors);
	return outcome;
}

static void
add_note(const struct rego_trace *trace, const struct ast_body *query, const char *text)
{
	trace->event(trace->ctx,
	    &(struct trace_event){ .op = TRACE_NOTE,
		.body = query,
		.text = STR(""),
		.message = text,
		.loc = query->n > 0 ? query->exprs[0]->loc : &ast_no_location });
}

enum err
traced_eval(traced_run_fn *run, void *ctx, const struct ast_body *query,
    const struct rego_eval *eval, struct arena *arena, struct rego_errors *errors)
{
	struct rego_net_memo memo = { .arena = arena };
	struct rego_eval traced = *eval, ordinary = *eval;
	struct rego_host host;
	struct rego_trace all;
	struct outcome outcome;
	uint64_t hash = 0;
	enum err e;

	if (eval->host != NULL && eval->host->net_memo == NULL) {
		host = *eval->host;
		host.net_memo = &memo;
		traced.host = ordinary.host = &host;
	}
	/* The traced run goes first, so that a profile includes network calls. */
	outcome = run_traced(run, ctx, traced, errors->arena);
	ordinary.trace = NULL;
	ordinary.meter = NULL;
	ordinary.plain = false;
	e = run(ctx, false, &ordinary, &hash, errors);
	if (eval->trace != NULL && outcome.status == ERR_LIMIT && e != ERR_LIMIT) {
		add_note(eval->trace, query,
		    "the trace is incomplete: it exceeded an evaluation limit");
	} else if (eval->trace != NULL && !eval->trace->no_index && outcome.status == OK &&
	    (e == OK ? hash != outcome.hash : e == ERR_EVAL)) {
		add_note(eval->trace, query,
		    "the trace does not explain the result: tracing again without rule indexing");
		all = *eval->trace;
		all.no_index = true;
		traced.trace = &all;
		traced.meter = NULL;
		outcome = run_traced(run, ctx, traced, errors->arena);
	}
	rego_errors_copy_stacks(errors, &outcome.errors);
	if (eval->builtin_errors != NULL)
		rego_errors_copy_stacks(eval->builtin_errors, &outcome.builtin_errors);
	return e;
}
