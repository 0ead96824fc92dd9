/* Calls in plans, and what `with` puts in the place of rules and functions.
 *
 * OPA's statements replace only the input and base documents. So a function is written once
 * more for each setting in which it is called, and there it asks for the replacements: of a
 * rule the base document at its path, of a function the other one. A value that stands for a
 * function is known only when the plan runs, and is handed on as one more argument. */
#include "rego/ir_export/internal.h"

enum { SETTINGS_MAX = 1024 }; /* of a plan: each may have all functions again */

/* -- settings --------------------------------------------------------------- */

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

/* Those who replace the same things share a setting, and so their functions. */
static const struct export_setting *
setting_with(struct exporter *x, const struct export_setting *around,
    const struct ir_with_target *target)
{
	struct export_setting *setting;

	for (size_t i = 0; i < x->settings.n; i++)
		if (x->settings.items[i]->around == around &&
		    same_target(x->settings.items[i]->target, target))
			return x->settings.items[i];
	if (x->settings.n == SETTINGS_MAX) {
		export_refuse(x, "so many different `with`s");
		return around;
	}
	setting = arena_alloc(x->arena, sizeof(*setting));
	*setting = (struct export_setting){ .around = around, .target = target,
		.number = (unsigned)x->settings.n + 1,
		.n_values = export_n_values(around) + has_value(target) };
	avec_push(x->arena, &x->settings, setting);
	return setting;
}

/* Inside of a replacement no function is replaced, so that it may call what it stands for.
 * Recursion is as deep as there are settings. */
static const struct export_setting *
setting_bare(struct exporter *x, const struct export_setting *setting)
{
	const struct export_setting *around;

	if (setting == NULL)
		return NULL;
	around = setting_bare(x, setting->around);
	return setting->target->kind == IR_WITH_MOCK ?
	    around :
	    setting_with(x, around, setting->target);
}

/* The innermost that replaces the function or the builtin, of which one is NULL. */
static const struct export_setting *
find_mock(const struct exporter *x, const struct ir_func *func,
    const struct builtin *builtin)
{
	const struct export_setting *setting = x->setting;

	while (setting != NULL && (setting->target->func != func ||
	    setting->target->builtin != builtin))
		setting = setting->around;
	return setting;
}

/* What is replaced again in the same way makes no new setting: a chain of rules that each do
 * so would have one for each way through it. */
void
export_replace(struct exporter *x, const struct ir_with_target *target)
{
	size_t n = export_n_values(x->setting);
	const struct export_setting *mock;
	uint32_t *values;

	if (target->kind != IR_WITH_MOCK) {
		if (target->node >= 0 && !export_is_replaced(x, target->node))
			x->setting = setting_with(x, x->setting, target);
		return;
	}
	mock = find_mock(x, target->func, target->builtin);
	if (mock == NULL || !same_target(mock->target, target))
		mock = x->setting = setting_with(x, x->setting, target);
	if (!has_value(target) || x->failed)
		return;
	values = arena_array(x->arena, n + 1, sizeof(*values));
	for (size_t i = 0; i < n; i++)
		values[i] = x->values[i];
	values[mock->n_values - 1] = export_place(x, target->value);
	x->values = values;
}

bool
export_is_replaced(const struct exporter *x, int32_t node)
{
	for (const struct export_setting *s = x->setting; s != NULL; s = s->around) {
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

/* `s` has the arguments; NULL = there are none. */
static void
call_func(struct exporter *x, struct export_func called, const struct ir_stmt *s,
    uint32_t result)
{
	struct buf args = { 0 };

	called.name = arena_printf(x->arena, "g%u.%s",
	    export_setting_number(called.setting), called.func->name);
	if (export_number(x, &x->names, str_from_c(called.name)) == x->funcs.n)
		avec_push(x->arena, &x->funcs, called);
	add_argument(&args, export_local(x, EXPORT_INPUT));
	add_argument(&args, export_local(x, EXPORT_DATA));
	for (uint32_t i = 0; s != NULL && i < s->n_args; i++)
		add_argument(&args, export_operand(x, s->args[i]));
	for (uint32_t i = 0; i < export_n_values(called.setting); i++)
		add_argument(&args, export_local(x, x->values[i]));
	write_call(x, called.name, &args, result);
	buf_fini(&args);
}

static void
call_builtin(struct exporter *x, const struct builtin *builtin,
    const struct ir_stmt *s, uint32_t result)
{
	struct buf args = { 0 };
	size_t known = 0;

	while (known < x->builtins.n && x->builtins.items[known] != builtin)
		known++;
	if (known == x->builtins.n)
		avec_push(x->arena, &x->builtins, builtin);
	for (uint32_t i = 0; i < s->n_args; i++)
		add_argument(&args, export_operand(x, s->args[i]));
	write_call(x, builtin->name, &args, result);
	buf_fini(&args);
}

static void
call_mock(struct exporter *x, const struct export_setting *mock,
    const struct ir_stmt *s, uint32_t result)
{
	const struct ir_with_target *target = mock->target;

	if (target->by_builtin != NULL)
		call_builtin(x, target->by_builtin, s, result);
	else if (target->by_func != NULL)
		call_func(x, (struct export_func){ .func = target->by_func,
		    .setting = setting_bare(x, x->setting) }, s, result);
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
		    .setting = x->setting }, NULL, result);
}

/* What has one thing under a key is asked for all, and the key is looked up in that. */
void
export_call(struct exporter *x, const struct ir_stmt *s)
{
	const struct ir_func *func = s->op == IR_CALL ? s->func : NULL;
	const struct builtin *builtin = s->op == IR_CALL ? NULL : s->builtin;
	const struct export_setting *mock = find_mock(x, func, builtin);
	uint32_t result = export_own(x, s->target);

	if (mock != NULL)
		call_mock(x, mock, s, result);
	else if (func == NULL)
		call_builtin(x, builtin, s, result);
	else if (func->kind == IR_FUNCTION)
		call_func(x, (struct export_func){ .func = func,
		    .setting = x->setting }, s, result);
	else
		export_rule(x, func->kind == IR_KEYED ? func->whole : func, result);
}
