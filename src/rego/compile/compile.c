/* The compiler driver: runs the stages (passes) in order and collects their errors. */
#include <assert.h>

#include "rego/compile/internal.h"

#define LIMIT_TEXT "error limit reached"

struct stage {
	compile_module_fn *module; /* Runs per module, unless `all` is set. */
	void (*all)(struct compiler *c);
	unsigned needs; /* HAS_* flags; rules with none of them are skipped. */
};

/* The stages, in OPA's order. Names must be resolved before locals shadow them,
 * calls must be hoisted before refs are moved out of heads and comprehensions,
 * and the safety check must see `==` before it becomes `=`. */
static const struct stage stages[] = {
	{ .module = stage_normalize },
	{ .all = stage_input_schema },
	{ .all = stage_resolve_refs },
	{ .module = stage_head_refs, .needs = HAS_HEAD_REF },
	{ .module = stage_root_overrides },
	{ .module = stage_imports },
	{ .all = stage_rule_tree },
	{ .module = stage_local_vars },
	{ .module = stage_templates, .needs = HAS_TEMPLATES },
	{ .module = stage_void_calls, .needs = HAS_VOID | HAS_TEMPLATES },
	{ .module = stage_print_calls, .needs = HAS_PRINT },
	{ .module = stage_expr_terms },
	{ .all = stage_annotations },
	{ .module = stage_metadata_calls, .needs = HAS_METADATA },
	{ .module = stage_comp_terms, .needs = HAS_COMPS },
	{ .module = stage_refs_in_head, .needs = HAS_HEAD_TERMS },
	{ .module = stage_with_values, .needs = HAS_WITH },
	{ .all = stage_rule_conflicts },
	{ .module = stage_undefined_funcs },
	{ .module = stage_safety_heads, .needs = HAS_HEAD_REF | HAS_HEAD_TERMS },
	{ .module = stage_safety_bodies },
	{ .module = stage_dynamic_terms },
	{ .module = stage_test_values },
	{ .all = stage_recursion },
	{ .all = stage_types },
	{ .module = stage_deprecated, .needs = HAS_DEPRECATED },
	{ .all = stage_data_conflicts },
};

static PRINTF_LIKE(5, 0) void add_error(struct compiler *c, enum rego_code code,
    const struct ast_loc *loc, struct error_details details, const char *fmt, va_list ap)
{
	struct buf text = { 0 };

	if (c->errors->limit_reached)
		return;
	buf_vprintf(&text, fmt, ap);
	rego_error_add(c->errors, code, loc, "%s", buf_cstr(&text));
	if (details.lines != NULL)
		rego_error_details(c->errors, details.lines, details.json);
	buf_fini(&text);
	/* When modules reach the error limit, add a final error that says so. */
	if (!c->is_query &&
	    c->errors->list.n == (c->errors->limit != 0 ? c->errors->limit : REGO_ERRORS_MAX))
		rego_error_add(c->errors, REGO_COMPILE, NULL, LIMIT_TEXT);
	if (c->errors->limit_reached || c->is_query)
		c->fatal = true;
}

void
compile_error(struct compiler *c, enum rego_code code, const struct ast_loc *loc, const char *fmt,
    ...)
{
	va_list ap;

	c->fatal = true;
	va_start(ap, fmt);
	add_error(c, code, loc, (struct error_details){ 0 }, fmt, ap);
	va_end(ap);
}

void
compile_error_nonfatal(struct compiler *c, enum rego_code code, const struct ast_loc *loc,
    const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	add_error(c, code, loc, (struct error_details){ 0 }, fmt, ap);
	va_end(ap);
}

void
compile_error_details(struct compiler *c, enum rego_code code, const struct ast_loc *loc,
    struct error_details details, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	add_error(c, code, loc, details, fmt, ap);
	va_end(ap);
}

/* Sets the current rule, or NULL after the last one. Rules added by a tool use
 * a separate variable generator, so that they do not change the numbering of
 * `__local0__`, ... in the other rules. */
static void
enter_rule(struct compiler *c, struct ast_rule *rule)
{
	bool added = rule != NULL && rule->synthetic;
	struct var_gen gen;

	c->rule = rule;
	if (added == c->in_added)
		return;
	gen = c->gen;
	c->gen = c->other_gen;
	c->other_gen = gen;
	c->in_added = added;
}

void
compile_set_flags(struct compiler *c, unsigned has)
{
	c->has |= has;
	if (c->rule != NULL)
		c->rule->has |= has;
}

static bool
is_needed(const struct compiler *c, const struct ast_rule *rule)
{
	return c->needs == 0 || (rule->has & c->needs) != 0;
}

void
compile_prefetch(const struct compiler *c, struct ast_rule *const *at, struct ast_rule *const *end)
{
	enum { AHEAD = 4 }; /* At this distance, prefetch only the header. */

	if (end - at > AHEAD)
		__builtin_prefetch(&at[AHEAD]->extent);
	if (end - at > 1 && is_needed(c, at[1]))
		ast_prefetch_rule(at[1]);
}

void
compile_each_chain(struct compiler *c, struct ast_module *module, compile_chain_fn *fn, void *ctx)
{
	struct ast_rule **end = c->compiled->rules + c->compiled->n_rules;

	for (size_t i = 0; i < module->n_rules; i++) {
		compile_prefetch(c, &module->rules[i], end);
		if (!is_needed(c, module->rules[i]))
			continue;
		enter_rule(c, module->rules[i]);
		fn(c, module->rules[i], ctx);
		arena_reset(c->scratch);
	}
	enter_rule(c, NULL);
}

static void
each_branch(struct compiler *c, struct ast_rule *rule, void *ctx)
{
	compile_rule_fn **fn = ctx;

	for (; rule != NULL; rule = rule->else_rule)
		(*fn)(c, rule);
}

void
compile_each_rule(struct compiler *c, struct ast_module *module, compile_rule_fn *fn)
{
	compile_each_chain(c, module, each_branch, &fn);
}

const struct renamed_vars *
compile_end(struct compiler *c)
{
	const struct renamed_vars all = { { var_gen_end(&c->gen), var_gen_end(&c->other_gen) } };

	vec_fini(&c->source_terms);
	arena_free(c->scratch);
	arena_free(c->temp);
	return arena_memdup(c->arena, &all, sizeof(all));
}

static int
error_cmp(const struct rego_error *a, const struct rego_error *b)
{
	int order;

	if (a->loc.file == NULL || b->loc.file == NULL)
		order = (a->loc.file != NULL) - (b->loc.file != NULL);
	else
		order = strcmp(a->loc.file, b->loc.file);
	if (order == 0 && a->loc.row != b->loc.row)
		order = a->loc.row < b->loc.row ? -1 : 1;
	if (order == 0 && a->loc.col != b->loc.col)
		order = a->loc.col < b->loc.col ? -1 : 1;
	if (order == 0)
		order = strcmp(rego_code_text(a->code), rego_code_text(b->code));
	return order != 0 ? order : strcmp(a->text, b->text);
}

/* Sorts the errors by location, keeping the limit marker last. Insertion sort
 * is enough for so few. */
static void
sort_errors(struct compiler *c)
{
	struct rego_error *list = c->errors->list.items;
	size_t n = c->errors->list.n;

	if (n > 0 && strcmp(list[n - 1].text, LIMIT_TEXT) == 0)
		n--;
	for (size_t i = c->n_errors + 1; i < n; i++) {
		struct rego_error error = list[i];
		size_t at = i;

		for (; at > c->n_errors && error_cmp(&list[at - 1], &error) > 0; at--)
			list[at] = list[at - 1];
		list[at] = error;
	}
}

static void
sort_modules(struct compiled *compiled)
{
	for (size_t i = 1; i < compiled->n_modules; i++) {
		struct ast_module *module = compiled->modules[i];
		size_t at = i;

		for (; at > 0 && strcmp(compiled->modules[at - 1]->file, module->file) > 0; at--)
			compiled->modules[at] = compiled->modules[at - 1];
		compiled->modules[at] = module;
	}
}

/* Makes each module's rule array a slice of one array of all rules, so that
 * stages can prefetch across modules. */
static void
list_rules(struct compiled *compiled)
{
	size_t n = 0;

	for (size_t m = 0; m < compiled->n_modules; m++)
		n += compiled->modules[m]->n_rules;
	compiled->rules = arena_array(compiled->arena, n, sizeof(*compiled->rules));
	for (size_t m = 0; m < compiled->n_modules; m++) {
		struct ast_module *module = compiled->modules[m];
		struct ast_rule **own = compiled->rules + compiled->n_rules;

		for (size_t i = 0; i < module->n_rules; i++)
			own[i] = module->rules[i];
		module->rules = own;
		compiled->n_rules += module->n_rules;
	}
}

bool
compile_check_body_size(struct compiler *c, const struct ast_body *body)
{
	if (body->n <= COMPILE_BODY_MAX)
		return true;
	compile_error(c, REGO_COMPILE, body->exprs[0]->loc, "body has more than %d expressions",
	    COMPILE_BODY_MAX);
	return false;
}

static void
run_stage(struct compiler *c, const struct stage *stage)
{
	c->needs = stage->needs;
	if (stage->all != NULL) {
		stage->all(c);
		return;
	}
	for (size_t m = 0; m < c->compiled->n_modules; m++) {
		c->module = c->compiled->modules[m];
		stage->module(c, c->module);
	}
	c->module = NULL;
}

static void
run(struct compiler *c)
{
	for (size_t i = 0; i < ARRAY_LEN(stages) && !c->fatal; i++)
		if (stages[i].needs == 0 || compile_has(c, stages[i].needs))
			run_stage(c, &stages[i]);
}

/* Returns the type declaration of a custom builtin. The default accepts and
 * returns any value. */
static const char *
custom_builtin_type(struct arena *arena, const struct rego_builtin *own)
{
	struct buf type = { 0 };

	if (own->type != NULL)
		return arena_strdup(arena, own->type);
	buf_add_byte(&type, '(');
	for (unsigned i = 0; i < own->arity; i++)
		buf_add_c(&type, i == 0 ? "any" : ", any");
	buf_add_c(&type, ") any");
	return buf_move(arena, &type).p;
}

/* Converts the custom builtins to builtin table rows. */
static struct builtin_set
custom_builtin_set(struct arena *arena, const struct rego_options *options)
{
	size_t n = options->n_builtins;
	struct builtin *rows = arena_array(arena, n, sizeof(*rows));
	struct rego_builtin *copies = arena_array(arena, n, sizeof(*copies));

	assert(n <= REGO_BUILTINS_MAX);
	for (size_t i = 0; i < n; i++) {
		const struct rego_builtin *own = &options->builtins[i];

		assert(own->arity <= BUILTIN_ARGS_MAX);
		copies[i] = *own;
		copies[i].name = arena_strdup(arena, own->name);
		rows[i] = (struct builtin){
			.name = copies[i].name,
			.arity = own->arity,
			.fn = builtin_call_custom,
			.type = custom_builtin_type(arena, own),
			.help = "",
			.custom = &copies[i],
		};
	}
	return (struct builtin_set){ rows, n, options->capabilities };
}

enum err
compile_modules(struct arena *arena, struct ast_module **modules, size_t n,
    const struct rego_options *options, struct compiled **ret, struct rego_errors *errors)
{
	struct compiled *compiled = arena_zalloc(arena, sizeof(*compiled));
	struct compiler c = {
		.arena = arena,
		.scratch = arena_new(),
		.temp = arena_new(),
		.compiled = compiled,
		.options = options,
		.errors = errors,
		.n_errors = errors->list.n,
		.gen = { .arena = arena, .names.prefix = STR("__local") },
		.other_gen = { .arena = arena, .names.prefix = STR("__locala") },
	};

	if (options->only_check) /* Reuse the memory that the stages free. */
		arena_use_small_blocks(arena);
	compiled->arena = arena;
	compiled->options = *options;
	compiled->custom_builtins = custom_builtin_set(arena, options);
	compiled->options.builtins = NULL; /* The caller owns the array. */
	compiled->options.data = VALUE_UNDEF;
	compiled->n_modules = n;
	compiled->modules = arena_array(arena, n, sizeof(modules[0]));
	for (size_t i = 0; i < n; i++)
		compiled->modules[i] = modules[i];
	sort_modules(compiled);
	list_rules(compiled);
	run(&c);
	if (options->only_check) /* Names are needed only for tracing. */
		c.gen.names.written.n = c.other_gen.names.written.n = 0;
	compiled->renamed = compile_end(&c);
	if (errors->list.n > c.n_errors) {
		sort_errors(&c);
		return ERR_SYNTAX;
	}
	*ret = compiled;
	return OK;
}
