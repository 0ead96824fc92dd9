/* Exports calls to OPA's IR, including rules and functions that are mocked with
 * `with`.
 *
 * OPA's WithStmt can replace only the input and base documents. Each function
 * is therefore specialized for every `with` context in which it is called. The
 * specialized copy reads a replaced rule from the base document at its path,
 * and calls the mock instead of a replaced function. A value that replaces a
 * function is known only at run time, so it is passed as an extra argument. */
#include "rego/ir_export/internal.h"

enum { CONTEXTS_MAX = 1024 }; /* per plan; each context may duplicate all functions */

/* -- `with` contexts -- */

static bool
has_value(const struct ir_with_target *target)
{
	return target->kind == IR_WITH_MOCK && target->by_func == NULL &&
	    target->by_builtin == NULL;
}

static bool
same_target(const struct ir_with_target *a, const struct ir_with_target *b)
{
	return a->node == b->node && a->func == b->func &&
	    a->builtin == b->builtin && a->by_func == b->by_func &&
	    a->by_builtin == b->by_builtin;
}

/* Returns the context that adds `target` to `parent`. Contexts are interned, so
 * that equal replacements share their specialized functions. */
static const struct export_context *
context_with(struct exporter *x, const struct export_context *parent,
    const struct ir_with_target *target)
{
	struct export_context *context;

	for (size_t i = 0; i < x->contexts.n; i++)
		if (x->contexts.items[i]->parent == parent &&
		    same_target(x->contexts.items[i]->target, target))
			return x->contexts.items[i];
	if (x->contexts.n == CONTEXTS_MAX) {
		export_fail(x, "too many distinct `with` modifiers");
		return parent;
	}
	context = arena_alloc(x->arena, sizeof(*context));
	*context = (struct export_context){ .parent = parent, .target = target,
		.number = (unsigned)x->contexts.n + 1,
		.n_values = export_n_values(parent) + has_value(target) };
	avec_push(x->arena, &x->contexts, context);
	return context;
}

/* Returns the context without its function mocks. Mocks run in that context, so
 * that they can call the original. CONTEXTS_MAX bounds the recursion. */
static const struct export_context *
context_without_mocks(struct exporter *x, const struct export_context *context)
{
	const struct export_context *parent;

	if (context == NULL)
		return NULL;
	parent = context_without_mocks(x, context->parent);
	return context->target->kind == IR_WITH_MOCK ?
	    parent :
	    context_with(x, parent, context->target);
}

/* Returns the innermost context that mocks the function or the builtin, or
 * NULL. One of the two arguments is NULL. */
static const struct export_context *
find_mock(const struct exporter *x, const struct ir_func *func,
    const struct builtin *builtin)
{
	const struct export_context *context = x->context;

	while (context != NULL && (context->target->func != func ||
	    context->target->builtin != builtin))
		context = context->parent;
	return context;
}

/* Repeating a replacement does not create a new context. Otherwise a chain of
 * rules that each repeat it would need one context per call path. */
void
export_replace(struct exporter *x, const struct ir_with_target *target)
{
	size_t n = export_n_values(x->context);
	const struct export_context *mock;
	uint32_t *values;

	if (target->kind != IR_WITH_MOCK) {
		if (target->node >= 0 && !export_is_replaced(x, target->node))
			x->context = context_with(x, x->context, target);
		return;
	}
	mock = find_mock(x, target->func, target->builtin);
	if (mock == NULL || !same_target(mock->target, target))
		mock = x->context = context_with(x, x->context, target);
	if (!has_value(target) || x->failed)
		return;
	values = arena_array(x->arena, n + 1, sizeof(*values));
	for (size_t i = 0; i < n; i++)
		values[i] = x->values[i];
	values[mock->n_values - 1] = export_to_local(x, target->value);
	x->values = values;
}

bool
export_is_replaced(const struct exporter *x, int32_t node)
{
	for (const struct export_context *s = x->context; s != NULL;
	     s = s->parent) {
		int32_t from = s->target->node;

		if (from >= 0 && node >= from && node < x->program->nodes[from].end)
			return true;
	}
	return false;
}

/* -- calls ------------------------------------------------------------------ */

static void
write_call(struct exporter *x, const char *name, const struct buf *args,
    uint32_t result)
{
	struct buf quoted = { 0 };

	value_to_json(value_string_c(name), 0, &quoted);
	export_stmt(x, "CallStmt", "\"func\":%s,\"args\":[" STR_FMT "],\"result\":%u",
	    buf_cstr(&quoted), STR_ARG(buf_str(args)), result);
	export_defined(x, result);
	buf_fini(&quoted);
}

static void
add_argument(struct buf *args, const char *operand)
{
	buf_printf(args, "%s%s", args->len > 0 ? "," : "", operand);
}

/* Emits a call and queues the function for export. `s` provides the arguments
 * and is NULL if there are none. */
static void
call_func(struct exporter *x, struct export_func callee, const struct ir_stmt *s,
    uint32_t result)
{
	struct buf args = { 0 };

	callee.name = arena_printf(x->arena, "g%u.%s",
	    export_context_number(callee.context), callee.func->name);
	if (export_intern(x, &x->names, str_from_c(callee.name)) == x->funcs.n)
		avec_push(x->arena, &x->funcs, callee);
	add_argument(&args, export_local(x, EXPORT_INPUT));
	add_argument(&args, export_local(x, EXPORT_DATA));
	for (uint32_t i = 0; s != NULL && i < s->n_args; i++)
		add_argument(&args, export_operand(x, s->args[i]));
	for (uint32_t i = 0; i < export_n_values(callee.context); i++)
		add_argument(&args, export_local(x, x->values[i]));
	write_call(x, callee.name, &args, result);
	buf_fini(&args);
}

static void
call_builtin(struct exporter *x, const struct builtin *builtin,
    const struct ir_stmt *s, uint32_t result)
{
	struct buf args = { 0 };
	size_t index = 0;

	while (index < x->builtins.n && x->builtins.items[index] != builtin)
		index++;
	if (index == x->builtins.n)
		avec_push(x->arena, &x->builtins, builtin);
	for (uint32_t i = 0; i < s->n_args; i++)
		add_argument(&args, export_operand(x, s->args[i]));
	write_call(x, builtin->name, &args, result);
	buf_fini(&args);
}

static void
call_mock(struct exporter *x, const struct export_context *mock,
    const struct ir_stmt *s, uint32_t result)
{
	const struct ir_with_target *target = mock->target;

	if (target->by_builtin != NULL)
		call_builtin(x, target->by_builtin, s, result);
	else if (target->by_func != NULL)
		call_func(x, (struct export_func){ .func = target->by_func,
		    .context = context_without_mocks(x, x->context) }, s, result);
	else
		export_assign(x, x->values[mock->n_values - 1], result);
}

void
export_rule(struct exporter *x, const struct ir_func *rule, uint32_t result)
{
	if (export_is_replaced(x, rule->node))
		export_base(x, rule->node, result);
	else
		call_func(x, (struct export_func){ .func = rule,
		    .context = x->context }, NULL, result);
}

/* A keyed call evaluates the whole rule; the key is then looked up in its value. */
void
export_call(struct exporter *x, const struct ir_stmt *s)
{
	const struct ir_func *func = s->op == IR_CALL ? s->func : NULL;
	const struct builtin *builtin = s->op == IR_CALL ? NULL : s->builtin;
	const struct export_context *mock = find_mock(x, func, builtin);
	uint32_t result = export_map_local(x, s->target);

	if (mock != NULL)
		call_mock(x, mock, s, result);
	else if (func == NULL)
		call_builtin(x, builtin, s, result);
	else if (func->kind == IR_FUNCTION)
		call_func(x, (struct export_func){ .func = func,
		    .context = x->context }, s, result);
	else
		export_rule(x, func->kind == IR_KEYED ? func->whole : func, result);
}
