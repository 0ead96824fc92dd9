/* Checks that a module parsed as an older Rego version is valid in the target
 * version. It skips what the formatter fixes itself (`if`, `contains`). */
#include <stdlib.h>

#include "rego/format/writer.h"

#include "rego/syntax/print.h"

struct check {
	struct rego_errors *errors;
	struct arena *arena;
};

/* -- imports -------------------------------------------------------------- */

/* Returns the name that an import binds. */
static struct str
import_name(const struct ast_import *import)
{
	const struct ast_list *path = &import->path->list;
	const struct ast_term *last = path->items[path->n - 1];

	if (import->alias.len != 0)
		return import->alias;
	return last->kind == TERM_VAR ? last->var : value_str(last->scalar);
}

struct indexed_import {
	const struct ast_import *import;
	size_t at;
};

static int
indexed_import_cmp(const void *a, const void *b)
{
	const struct indexed_import *x = a, *y = b;
	int c = str_cmp(import_name(x->import), import_name(y->import));

	return c != 0 ? c : (x->at > y->at) - (x->at < y->at);
}

static void
shadow_error(struct check *check, const struct ast_import *import, const struct ast_import *first)
{
	struct buf text = { 0 };

	print_term(first->path, &text);
	if (first->alias.len != 0)
		buf_printf(&text, " as " STR_FMT, STR_ARG(first->alias));
	rego_error_add(check->errors, REGO_COMPILE, &import->loc,
	    "import must not shadow import " STR_FMT, STR_ARG(buf_str(&text)));
	buf_fini(&text);
}

static void
check_imports(struct check *check, const struct ast_module *module)
{
	size_t n = module->n_imports;
	struct indexed_import *sorted = arena_array(check->arena, n, sizeof(*sorted));
	const struct ast_import **first = arena_array(check->arena, n, sizeof(*first));

	for (size_t i = 0; i < n; i++)
		sorted[i] = (struct indexed_import){ &module->imports[i], i };
	if (n > 1)
		qsort(sorted, n, sizeof(*sorted), indexed_import_cmp);
	for (size_t i = 0; i < n; i++)
		first[sorted[i].at] = i > 0 &&
			str_eq(import_name(sorted[i].import), import_name(sorted[i - 1].import)) ?
		    first[sorted[i - 1].at] :
		    sorted[i].import;
	for (size_t i = 0; i < n; i++)
		if (first[i] != &module->imports[i])
			shadow_error(check, &module->imports[i], first[i]);
}

/* -- input and data ------------------------------------------------------- */

static bool
is_root(struct str name)
{
	return str_eq(name, STR("input")) || str_eq(name, STR("data"));
}

/* Returns the variable if the term is a bare `input` or `data`, otherwise NULL. */
static const struct ast_term *
as_root_var(const struct ast_term *term)
{
	if (term->kind == TERM_REF && term->list.n == 1)
		term = term->list.items[0];
	return term->kind == TERM_VAR && is_root(term->var) ? term : NULL;
}

static void
check_head(struct check *check, const struct ast_rule *rule)
{
	const struct ast_term *name = rule->head.ref->list.items[0];
	const struct ast_list *args = &rule->head.args;

	if (is_root(name->var))
		rego_error_add(check->errors, REGO_COMPILE, &rule->loc,
		    "rules must not shadow " STR_FMT " (use a different rule name)",
		    STR_ARG(name->var));
	for (size_t i = 0; i < args->n; i++) {
		const struct ast_term *root = as_root_var(args->items[i]);

		if (root != NULL)
			rego_error_add(check->errors, REGO_COMPILE, args->items[i]->loc,
			    "args must not shadow " STR_FMT " (use a different variable name)",
			    STR_ARG(root->var));
	}
}

static bool
check_assign(struct ast_visitor *visitor, struct ast_expr *expr)
{
	struct check *check = visitor->ctx;
	const struct ast_term *root;

	if (expr->kind != EXPR_CALL || expr->call.n < 2 ||
	    !str_eq_c(term_name(expr->call.items[0]), "assign"))
		return false;
	root = as_root_var(expr->call.items[1]);
	if (root != NULL)
		rego_error_add(check->errors, REGO_COMPILE, expr->loc,
		    "variables must not shadow " STR_FMT " (use a different variable name)",
		    STR_ARG(root->var));
	return false;
}

/* -- deprecated builtins -------------------------------------------------- */

static void
check_call(struct check *check, const struct ast_list *call, const struct ast_loc *loc)
{
	const struct builtin *builtin;
	struct buf name = { 0 };

	print_term(call->items[0], &name);
	builtin = builtin_find(buf_str(&name));
	if (builtin != NULL && (builtin->flags & BUILTIN_DEPRECATED))
		rego_error_add(check->errors, REGO_TYPE, loc,
		    "deprecated built-in function calls in expression: %s", builtin->name);
	buf_fini(&name);
}

static bool
check_call_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	if (expr->kind == EXPR_CALL)
		check_call(visitor->ctx, &expr->call, expr->loc);
	return false;
}

static bool
check_call_term(struct ast_visitor *visitor, struct ast_term *term)
{
	if (term->kind == TERM_CALL)
		check_call(visitor->ctx, &term->list, term->list.items[0]->loc);
	return false;
}

/* -- keywords -- */

static bool
is_new_in_v2(struct str name)
{
	return str_eq(name, STR("and")) || str_eq(name, STR("or"));
}

static void
check_name(struct check *check, const struct ast_rule *rule, bool v2)
{
	struct str name = rule->head.ref->list.items[0]->var;

	if (rule->head.ref->list.n == 1 &&
	    (v2 ? is_new_in_v2(name) : lexer_keyword(name, LEX_ALL) != TOKEN_IDENT))
		rego_error_add(check->errors, REGO_PARSE, &rule->loc,
		    STR_FMT " keyword cannot be used for rule name", STR_ARG(name));
}

/* Rejects `and` and `or` as variable names. Call operators are skipped, because
 * they are printed as & and |. */
static bool
check_var(struct ast_visitor *visitor, struct ast_term *term)
{
	struct check *check = visitor->ctx;

	if (term->kind == TERM_CALL) {
		for (size_t i = 1; i < term->list.n; i++)
			ast_walk_term(visitor, term->list.items[i]);
		return true;
	}
	if (term->kind == TERM_VAR && is_new_in_v2(term->var))
		rego_error_add(check->errors, REGO_PARSE, term->loc,
		    STR_FMT " keyword cannot be used for variable name", STR_ARG(term->var));
	return false;
}

static bool
check_var_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	if (expr->kind != EXPR_CALL)
		return false;
	for (size_t i = 1; i < expr->call.n; i++)
		ast_walk_term(visitor, expr->call.items[i]);
	ast_walk_withs(visitor, expr);
	return true;
}

static void
check_vars(struct check *check, struct ast_rule *rule)
{
	struct ast_visitor visitor = { .term = check_var, .expr = check_var_expr, .ctx = check };

	for (; rule != NULL; rule = rule->else_rule) {
		struct ast_head *head = &rule->head;
		size_t n = head->ref->list.n;

		for (size_t i = 1; i < n; i++)
			ast_walk_term(&visitor, head->ref->list.items[i]);
		ast_walk_list(&visitor, &head->args);
		if (head->key != NULL && (n < 2 || head->key != head->ref->list.items[n - 1]))
			ast_walk_term(&visitor, head->key);
		if (head->value != NULL)
			ast_walk_term(&visitor, head->value);
		ast_walk_body(&visitor, &rule->body);
	}
}

/* -- modules -------------------------------------------------------------- */

static void
walk_rules(const struct ast_module *module, struct ast_visitor *visitor)
{
	for (size_t i = 0; i < module->n_rules; i++) {
		struct ast_rule *rule = module->rules[i];

		for (; rule != NULL; rule = rule->else_rule)
			ast_walk_rule(visitor, rule);
	}
}

void
format_check_version(struct arena *arena, const struct ast_module *module, enum rego_version newest,
    struct rego_errors *errors)
{
	struct check check = { errors, arena };
	struct ast_visitor assigns = { .expr = check_assign, .ctx = &check };
	struct ast_visitor calls = {
		.expr = check_call_expr, .term = check_call_term, .ctx = &check
	};

	check_imports(&check, module);
	for (size_t i = 0; i < module->n_rules; i++)
		check_head(&check, module->rules[i]);
	walk_rules(module, &assigns);
	walk_rules(module, &calls);
	for (size_t i = 0; i < module->n_rules; i++)
		check_name(&check, module->rules[i], false);
	for (size_t i = 0; newest == REGO_V2 && i < module->n_rules; i++) {
		check_name(&check, module->rules[i], true);
		check_vars(&check, module->rules[i]);
	}
}
