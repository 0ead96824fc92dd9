/* Static validation of a policy's `settings` rule. It follows each branch's result
 * through local variables, other rules, data and object.union(), and checks the names
 * and constants that it finds. The dry run and each evaluation check the rest. */
#include "api/row/call_settings.h"
#include "decision/check/internal.h"
#include "rego/syntax/parse.h"

/* What lies beyond this depth counts as computed. */
enum { FOLLOW_DEPTH_MAX = 24 };

struct checker {
	struct analysis *analysis;
	struct diag *diag;
	bool failed;
};

/* The place of a term in the settings, and how it was reached. */
struct position {
	const struct ast_rule *rule;
	const struct call_field *field; /* NULL at the top level. */
	unsigned depth;
	bool names_only; /* A condition or a merge may discard the value. */
};

static void check_term(struct checker *c, struct position at, const struct ast_term *term);

static void
fail(struct checker *c, struct position at, const struct ast_term *term, const char *text)
{
	const struct ast_loc *loc = term->loc != NULL && term->loc->file != NULL ? term->loc :
										   &at.rule->loc;

	if (!c->failed)
		err_at(c->diag, ERR_REFUSED, loc->file, loc->row, 0, "invalid settings: %s", text);
	c->failed = true;
}

static void
check_value(struct checker *c, struct position at, const struct ast_term *term, struct value v)
{
	struct call_settings settings;
	struct diag cause = { 0 };

	if (!at.names_only &&
	    (at.field == NULL ? call_settings_parse(v, &settings, &cause) :
				call_settings_check_field(at.field->group,
				    value_string_c(at.field->name), v, NULL, &cause)) != OK)
		fail(c, at, term, cause.text);
}

/* Moves to the member `key`. Returns false if that cannot be checked or is invalid. */
static bool
descend(struct checker *c, struct position *at, const struct ast_term *key)
{
	struct diag cause = { 0 };

	if (key->kind != TERM_SCALAR || (at->field != NULL && at->field->type != CALL_FIELD_GROUP))
		return false;
	if (call_settings_check_field(at->field == NULL ? "" : at->field->name, key->scalar,
		VALUE_UNDEF, &at->field, &cause) != OK)
		fail(c, *at, key, cause.text);
	return !c->failed;
}

struct str
policy_ref_part(const struct ast_list *ref, size_t i)
{
	const struct ast_term *part = ref->items[i];

	if (i == 0 && part->kind == TERM_VAR)
		return part->var;
	return part->kind == TERM_SCALAR && part->scalar.tag == VALUE_STRING ?
	    value_str(part->scalar) :
	    STR("");
}

bool
policy_ref_starts_with(const struct ast_list *ref, const struct ast_list *prefix)
{
	for (size_t i = 0; i < prefix->n; i++)
		if (i == ref->n || policy_ref_part(ref, i).len == 0 ||
		    !str_eq(policy_ref_part(ref, i), policy_ref_part(prefix, i)))
			return false;
	return true;
}

static bool
has_conditions(const struct ast_rule *rule)
{
	return !rule->generated_body && !rule->is_default;
}

/* Checks all rules that define the document or function `ref`, or a part of it. */
static void
check_rules(struct checker *c, struct position from, const struct ast_list *ref)
{
	for (size_t i = 0; i < rego_policy_n_rules(c->analysis->rego) && analysis_step(c->analysis);
	    i++) {
		struct position at = from;
		const struct ast_list *path;
		size_t k = ref->n;

		at.rule = rego_policy_rule_ast(c->analysis->rego, i);
		path = &at.rule->path;
		if (!policy_ref_starts_with(path, ref))
			continue;
		while (k < path->n && descend(c, &at, path->items[k]))
			k++;
		for (; k == path->n && at.rule != NULL; at.rule = at.rule->else_rule)
			if (at.rule->head.value != NULL)
				check_term(c, at, at.rule->head.value);
	}
}

static void
check_ref(struct checker *c, struct position at, const struct ast_term *ref)
{
	struct value v = c->analysis->data;

	if (!str_eq_c(policy_ref_part(&ref->list, 0), "data"))
		return;
	at.names_only |= has_conditions(at.rule);
	for (size_t i = 1; i < ref->list.n; i++)
		v = value_get(v, value_string(policy_ref_part(&ref->list, i)));
	if (value_defined(v))
		check_value(c, at, ref, v);
	check_rules(c, at, &ref->list);
}

static bool
is_var(const struct ast_term *term, struct str name)
{
	return term->kind == TERM_VAR && str_eq(term->var, name);
}

/* Checks the first expression that binds a variable. The compiler has flattened the
 * body into `var = term` and `function(arguments, var)`. */
static void
check_var(struct checker *c, struct position at, struct str name)
{
	for (size_t i = 0; i < at.rule->body.n && analysis_step(c->analysis); i++) {
		const struct ast_expr *expr = at.rule->body.exprs[i];
		struct ast_term *const *args;
		const struct ast_list *op;

		if (expr->kind != EXPR_CALL || expr->negated || expr->n_with != 0 ||
		    expr->call.items[0]->kind != TERM_REF)
			continue;
		args = expr->call.items;
		op = &args[0]->list;
		if (policy_is_unification(expr) && is_var(args[1], name)) {
			check_term(c, at, args[2]);
			return;
		}
		if (!expr->generated || !is_var(args[expr->call.n - 1], name))
			continue;
		at.names_only = true;
		check_ref(c, at, args[0]);
		if (expr->call.n == 4 && op->n == 2 && str_eq_c(policy_ref_part(op, 0), "object") &&
		    str_eq_c(policy_ref_part(op, 1), "union")) {
			check_term(c, at, args[1]);
			check_term(c, at, args[2]);
		}
		return;
	}
}

static void
check_term(struct checker *c, struct position at, const struct ast_term *term)
{
	struct value v;

	if (c->failed || at.depth++ == FOLLOW_DEPTH_MAX || !analysis_step(c->analysis))
		return;
	if (term->kind == TERM_VAR)
		check_var(c, at, term->var);
	if (term->kind == TERM_REF)
		check_ref(c, at, term);
	for (size_t i = 0; term->kind == TERM_OBJECT && i < term->object.n; i++) {
		struct position member = at;

		if (descend(c, &member, term->object.pairs[i].key))
			check_term(c, member, term->object.pairs[i].val);
	}
	if (term_to_value(c->analysis->arena, term, &v) == OK)
		check_value(c, at, term, v);
}

enum err
check_settings_rule(struct analysis *a, const struct ast_list *path, struct diag *diag)
{
	struct checker c = { .analysis = a, .diag = diag };

	check_rules(&c, (struct position){ 0 }, path);
	return c.failed ? ERR_REFUSED : OK;
}
