/* Renames local variables uniquely (alpha renaming), removes `:=` and `some`,
 * and reports unused variables.
 *
 * A scope is a rule or the body of a comprehension, an `every` or a `not { }`.
 * A variable that is used without a declaration keeps its name, and declaring
 * it later in the same scope is an error. */
#include "rego/compile/internal.h"

enum occurrence { OCC_NEW, OCC_ARG, OCC_SEEN, OCC_ASSIGNED, OCC_DECLARED };

struct declaration {
	struct str gen; /* The generated name; empty if only counted. */
	enum occurrence occ;
	unsigned count;
};

struct scope {
	struct var_set names; /* Source names, parallel to `list`. */
	VEC(struct declaration) list;
	struct scope *outer;
};

struct locals {
	struct compiler *c;
	struct scope *scope;
	bool failed; /* The rule has errors, so unused variables are not reported. */
	bool reported_unused;
	/* In an `else` branch, the argument scope of its rule, whose names the
	 * branch shares. NULL otherwise. */
	const struct scope *args;
};

static void local_body(struct locals *l, struct ast_body *body, const struct var_set *used);

/* Scopes */

static struct declaration *
scope_get(const struct scope *scope, struct str var)
{
	const struct var_entry *e = var_set_get(&scope->names, var);

	return e == NULL ? NULL : &scope->list.items[e - scope->names.entries];
}

static struct declaration *
scope_get_or_add(struct locals *l, struct str var)
{
	struct scope *scope = l->scope;
	size_t at = (size_t)(var_set_add(l->c->scratch, &scope->names, var) - scope->names.entries);

	if (at == scope->list.n)
		avec_push(l->c->scratch, &scope->list, (struct declaration){ .occ = OCC_NEW });
	return &scope->list.items[at];
}

/* Returns the innermost declaration of the variable, or NULL. */
static struct declaration *
find_declaration(const struct locals *l, struct str var)
{
	for (struct scope *s = l->scope; s != NULL; s = s->outer) {
		struct declaration *d = scope_get(s, var);

		if (d != NULL && d->gen.len > 0)
			return d;
	}
	return NULL;
}

static void
count_use(struct locals *l, struct str var)
{
	for (struct scope *s = l->scope; s != NULL; s = s->outer) {
		struct declaration *d = scope_get(s, var);

		if (d != NULL) {
			d->count++;
			return;
		}
	}
}

static void
insert(struct locals *l, struct str var, struct str gen, enum occurrence occ)
{
	struct declaration *d = scope_get_or_add(l, var);

	*d = (struct declaration){ .gen = gen, .occ = occ, .count = 1 };
	if (!str_eq(var, gen))
		var_gen_set_source_name(&l->c->gen, gen, var);
}

static void PRINTF_LIKE(3, 4)
    local_error(struct locals *l, const struct ast_loc *loc, const char *fmt, ...)
{
	struct buf text = { 0 };
	va_list ap;

	va_start(ap, fmt);
	buf_vprintf(&text, fmt, ap);
	va_end(ap);
	l->failed = true;
	compile_error(l->c, REGO_COMPILE, loc, "%s", buf_cstr(&text));
	buf_fini(&text);
}

/* Declares `var` in the innermost scope. Returns false after reporting an error. */
static bool
declare(struct locals *l, struct str var, enum occurrence occ, const struct ast_loc *loc,
    struct str *ret_gen)
{
	static const char *const verbs[] = {
		[OCC_SEEN] = "referenced",
		[OCC_ASSIGNED] = "assigned",
		[OCC_DECLARED] = "declared",
	};
	const struct declaration *d = scope_get(l->scope, var);
	struct str gen;

	if (d != NULL && d->occ == OCC_ARG) {
		local_error(l, loc, "arg " STR_FMT " redeclared", STR_ARG(var));
		return false;
	}
	if (d != NULL && d->occ != OCC_NEW) {
		local_error(l, loc, "var " STR_FMT " %s above", STR_ARG(var), verbs[d->occ]);
		return false;
	}
	gen = var_gen_new(&l->c->gen);
	insert(l, var, gen, occ);
	if (ret_gen != NULL)
		*ret_gen = gen;
	return true;
}

/* Terms */

static void
local_var(struct locals *l, struct ast_term *term)
{
	const struct declaration *d = find_declaration(l, term->var);
	struct str var = term->var;

	if (d != NULL) {
		term->var = d->gen;
		count_use(l, var);
	} else {
		insert(l, var, var, OCC_SEEN);
	}
}

/* Renames a bare `input` or `data` that a local variable shadows. */
static void
local_root_doc(struct locals *l, struct ast_term *term)
{
	struct str var = term->list.items[0]->var;
	const struct declaration *d = find_declaration(l, var);

	if (d == NULL || d->occ == OCC_SEEN)
		return;
	term->kind = TERM_VAR;
	term->var = d->gen;
}

static bool
operator_shadowed(struct locals *l, const struct ast_term *operator)
{
	const struct declaration *d;

	if (operator->kind != TERM_REF || operator->list.items[0]->kind != TERM_VAR)
		return false;
	d = find_declaration(l, operator->list.items[0]->var);
	return d != NULL && !str_eq(d->gen, operator->list.items[0]->var);
}

static void
local_comp(struct locals *l, struct ast_visitor *visitor, struct ast_term *term)
{
	struct scope scope = { .outer = l->scope };
	struct var_set used = { 0 };

	if (term->comp->key != NULL)
		vars_collect_term(l->c->scratch, &used, 0, term->comp->key);
	vars_collect_term(l->c->scratch, &used, 0, term->comp->term);
	l->scope = &scope;
	local_body(l, &term->comp->body, &used);
	if (term->comp->key != NULL)
		ast_walk_term(visitor, term->comp->key);
	ast_walk_term(visitor, term->comp->term);
	l->scope = scope.outer;
}

static bool
local_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct locals *l = visitor->ctx;

	switch (term->kind) {
	case TERM_VAR:
		local_var(l, term);
		return true;
	case TERM_REF:
		if (!term_is_root_doc(term))
			return false;
		local_root_doc(l, term);
		return true;
	case TERM_CALL:
		if (operator_shadowed(l, term->list.items[0]))
			local_error(l, term->loc, "called function %s shadowed",
			    ref_text(l->c, term->list.items[0]));
		return false;
	case TERM_ARRAY_COMP:
	case TERM_SET_COMP:
	case TERM_OBJECT_COMP:
		local_comp(l, visitor, term);
		return true;
	case TERM_SCALAR:
	case TERM_ARRAY:
	case TERM_TEMPLATE:
	case TERM_SET:
	case TERM_OBJECT:
		break;
	}
	return false;
}

/* Renames in a `with` modifier. The target `input` is the document even if a
 * local variable shadows it. */
static bool
local_with(struct ast_visitor *visitor, struct ast_with *with)
{
	struct locals *l = visitor->ctx;
	const struct declaration *d;
	struct ast_term *target = with->target;

	ast_walk_term(visitor, target);
	ast_walk_term(visitor, with->value);
	d = find_declaration(l, STR("input"));
	if (d == NULL || d->occ == OCC_SEEN)
		return true;
	if (target->kind == TERM_VAR && str_eq(target->var, d->gen))
		*target = *make_operator(l->c, STR("input"), target->loc);
	else if (target->kind == TERM_REF && target->list.items[0]->kind == TERM_VAR &&
	    str_eq(target->list.items[0]->var, d->gen))
		target->list.items[0]->var = STR("input");
	return true;
}

static struct ast_visitor
local_visitor(struct locals *l)
{
	return (struct ast_visitor){
		.term = local_term, .with = local_with, .ctx = l, .no_constants = true
	};
}

/* Expressions */

/* Declares the variables on the left of `:=`, including those in array and
 * object patterns. */
static void
assign_to(struct locals *l, struct ast_term *term)
{
	static const char *const names[] = {
		[TERM_SCALAR] = "scalar",
		[TERM_VAR] = "var",
		[TERM_REF] = "ref",
		[TERM_ARRAY] = "array",
		[TERM_SET] = "set",
		[TERM_OBJECT] = "object",
		[TERM_ARRAY_COMP] = "arraycomprehension",
		[TERM_SET_COMP] = "setcomprehension",
		[TERM_OBJECT_COMP] = "objectcomprehension",
		[TERM_CALL] = "call",
		[TERM_TEMPLATE] = "templatestring",
	};

	if (term->kind == TERM_VAR) {
		(void)declare(l, term->var, OCC_ASSIGNED, term->loc, &term->var);
	} else if (term->kind == TERM_ARRAY) {
		for (size_t i = 0; i < term->list.n; i++)
			assign_to(l, term->list.items[i]);
	} else if (term->kind == TERM_OBJECT) {
		for (size_t i = 0; i < term->object.n; i++)
			assign_to(l, term->object.pairs[i].val);
	} else if (term_is_root_doc(term)) {
		struct str gen;

		if (declare(l, term->list.items[0]->var, OCC_ASSIGNED, term->loc, &gen)) {
			term->kind = TERM_VAR;
			term->var = gen;
		}
	} else {
		local_error(l, term->loc, "cannot assign to %s",
		    term->kind == TERM_SCALAR ? value_type_name(term->scalar) : names[term->kind]);
	}
}

static void
local_assign(struct locals *l, struct ast_expr *expr)
{
	struct ast_visitor visitor = local_visitor(l);

	if (expr->negated) {
		local_error(l, expr->loc, "cannot assign vars inside negated expression");
		return;
	}
	ast_walk_term(&visitor, expr->call.items[2]);
	for (size_t i = 0; i < expr->n_with; i++)
		ast_walk_term(&visitor, expr->with[i].value);
	assign_to(l, expr->call.items[1]);
	expr_to_eq(expr);
	expr->from_assignment = true;
}

/* Rewrites `some k, v in xs` as `v = xs[k]` and declares its variables. */
static void
local_some_in(struct locals *l, struct ast_expr *expr)
{
	struct compiler *c = l->c;
	struct ast_list *call = &expr->symbols.items[0]->list;
	struct ast_visitor visitor = local_visitor(l);
	struct ast_term *key, *val, *in, *ref, *parts[2];
	struct ast_expr without_modifiers;
	const struct str *names;
	struct var_set bound = { 0 }, domain = { 0 }, outputs = { 0 };
	const unsigned skip = VARS_SKIP_REF_HEAD | VARS_SKIP_OBJECT_KEYS | VARS_SKIP_CLOSURES;
	bool duplicate = false;

	in = call->items[call->n - 1];
	val = call->items[call->n - 2];
	key = call->n == 4 ? call->items[1] : make_var(c, var_gen_new(&c->gen), NULL);
	vars_collect_term(c->scratch, &bound, skip, key);
	vars_collect_term(c->scratch, &bound, skip, val);
	vars_collect_term(c->scratch, &domain, VARS_SKIP_CLOSURES, in);
	VAR_SET_EACH (e, &bound) {
		if (var_is_wildcard(e->var) || !var_set_has(&domain, e->var))
			continue;
		duplicate = true;
		local_error(l, expr->loc, "var " STR_FMT " assigned before", STR_ARG(e->var));
	}
	if (duplicate)
		return;
	domain = (struct var_set){ 0 };
	vars_collect_term(c->scratch, &domain, 0, in);
	if (in->kind == TERM_REF) {
		ref = in;
		list_append(c, &ref->list, key);
	} else {
		parts[0] = in;
		parts[1] = key;
		ref = ast_new_term(c->arena, TERM_REF);
		ref->loc = in->loc;
		ref->list = make_list(c, parts, 2);
	}
	expr->kind = EXPR_CALL;
	call->items[1] = val;
	call->items[2] = ref;
	expr->call = (struct ast_list){ call->items, 3 };
	if (ast_is_var(call->items[0]->list.items[0], "internal"))
		expr_to_eq(expr);
	else /* A rule or an import has that name, so the path is shared. */
		expr->call.items[0] = make_operator(c, STR("eq"), expr->loc);
	/* Ignore the `with` modifiers here; their variables are checked later. */
	without_modifiers = *expr;
	without_modifiers.n_with = 0;
	expr_output_vars(c, &without_modifiers, &domain, &outputs);
	names = var_set_sorted(c->scratch, &outputs);
	for (size_t i = 0; i < outputs.n_live; i++)
		if (!declare(l, names[i], OCC_DECLARED, expr->loc, NULL))
			return;
	ast_walk_expr(&visitor, expr);
}

/* Rewrites a `some` declaration. Returns false if the expression must be removed. */
static bool
local_some(struct locals *l, struct ast_expr *expr)
{
	if (expr->symbols.items[0]->kind == TERM_CALL) {
		local_some_in(l, expr);
		return true;
	}
	for (size_t i = 0; i < expr->symbols.n; i++) {
		const struct ast_term *symbol = expr->symbols.items[i];

		if (symbol->kind == TERM_VAR &&
		    !declare(l, symbol->var, OCC_DECLARED, expr->loc, NULL))
			break;
	}
	return false;
}

static bool
declare_every(struct locals *l, struct ast_term *term, const struct ast_loc *loc)
{
	if (term->kind != TERM_VAR || var_is_wildcard(term->var))
		return true;
	return declare(l, term->var, OCC_DECLARED, loc, &term->var);
}

static void
local_every(struct locals *l, struct ast_expr *expr)
{
	struct ast_every *every = expr->every;
	struct ast_visitor visitor = local_visitor(l);
	struct scope scope = { .outer = l->scope };
	struct var_set used = { 0 };

	ast_walk_term(&visitor, every->domain);
	ast_walk_withs(&visitor, expr);
	l->scope = &scope;
	if (every->key == NULL)
		every->key = make_var(l->c, var_gen_new(&l->c->gen), every->value->loc);
	else if (!declare_every(l, every->key, expr->loc))
		goto out;
	if (declare_every(l, every->value, expr->loc))
		local_body(l, &every->body, &used);
out:
	l->scope = scope.outer;
}

static bool local_expr(struct locals *l, struct ast_expr *expr);

/* Rewrites a body without braces, which may not declare variables. `context`
 * names the construct in errors. */
static void
local_implicit(struct locals *l, struct ast_body *body, const char *context)
{
	for (size_t i = 0; i < body->n; i++) {
		struct ast_expr *inner = body->exprs[i];

		if (expr_is_assign(inner))
			local_error(l, inner->loc, "cannot assign vars inside %s", context);
		else
			(void)local_expr(l, inner);
	}
}

/* Rewrites a body that is a scope only if it has braces. A nested `and` or `or`
 * creates its own scopes, so it counts as having braces. */
static void
local_closure(struct locals *l, struct ast_body *body, bool *braces, const char *context)
{
	struct scope scope = { .outer = l->scope };
	struct var_set used = { 0 };

	if (!*braces) {
		*braces = ast_is_logic(body->exprs[0]);
		local_implicit(l, body, context);
		return;
	}
	l->scope = &scope;
	local_body(l, body, &used);
	l->scope = scope.outer;
}

static void
local_not(struct locals *l, struct ast_expr *expr)
{
	struct ast_visitor visitor = local_visitor(l);

	ast_walk_withs(&visitor, expr);
	local_closure(l, &expr->body, &expr->explicit_body, "negated expression");
}

static void
local_logic(struct locals *l, struct ast_expr *expr)
{
	const char *context = expr->kind == EXPR_AND ? "implicit and operand" :
						       "implicit or operand";
	struct ast_visitor visitor = local_visitor(l);

	for (size_t i = 0; i < expr->logic.n; i++) {
		struct ast_operand *operand = &expr->logic.operands[i];

		local_closure(l, &operand->body, &operand->braces, context);
	}
	ast_walk_withs(&visitor, expr);
	logic_to_not(l->c, expr);
}

/* Rewrites an expression. Returns false if it must be removed. */
static bool
local_expr(struct locals *l, struct ast_expr *expr)
{
	struct ast_visitor visitor = local_visitor(l);

	switch (expr->kind) {
	case EXPR_SOME:
		return local_some(l, expr);
	case EXPR_EVERY:
		local_every(l, expr);
		return true;
	case EXPR_NOT_BODY:
		local_not(l, expr);
		return true;
	case EXPR_AND:
	case EXPR_OR:
		local_logic(l, expr);
		return true;
	case EXPR_CALL:
		if (expr_is(expr, "assign")) {
			if (expr_is_assign(expr))
				local_assign(l, expr);
			return true;
		}
		break;
	case EXPR_TERM:
		break;
	}
	ast_walk_expr(&visitor, expr);
	return true;
}

/* Unused variables */

static const struct ast_loc *
declaration_location(struct locals *l, const struct ast_body *body, struct str var, struct str gen)
{
	for (size_t i = 0; i < body->n; i++) {
		struct ast_body one = { .exprs = &body->exprs[i], .n = 1 };
		struct var_set set = { 0 };

		declared_vars(l->c->scratch, &one, &set);
		if (var_set_has(&set, var) || var_set_has(&set, gen))
			return body->exprs[i]->loc;
	}
	return body->exprs[0]->loc;
}

static const struct ast_loc *
assignment_location(struct locals *l, const struct ast_body *body, struct str gen)
{
	for (size_t i = 0; i < body->n; i++) {
		struct var_set set = { 0 };

		vars_collect_expr(l->c->scratch, &set, 0, body->exprs[i]);
		if (var_set_has(&set, gen))
			return body->exprs[i]->loc;
	}
	return body->exprs[0]->loc;
}

/* Reports unused variables. `written` holds the declarations from before the
 * rewrite. */
static void
check_unused(struct locals *l, const struct ast_body *body, const struct ast_body *written,
    const struct var_set *used)
{
	struct scope *scope = l->scope;
	struct var_set in_body = { 0 };
	bool collected = false;

	if (l->failed || l->reported_unused)
		return;
	for (size_t i = 0; l->c->options->strict && i < scope->list.n; i++) {
		const struct declaration *d = &scope->list.items[i];
		struct str var = scope->names.entries[i].var;

		if (d->occ != OCC_ASSIGNED || d->count > 1 || var_is_wildcard(var) ||
		    var_set_has(used, var) || var_set_has(used, d->gen))
			continue;
		l->reported_unused = true;
		compile_error_nonfatal(l->c, REGO_COMPILE, assignment_location(l, body, d->gen),
		    "assigned var " STR_FMT " unused", STR_ARG(var));
	}
	if (l->reported_unused)
		return;
	for (size_t i = 0; i < scope->list.n; i++) {
		const struct declaration *d = &scope->list.items[i];
		struct str var = scope->names.entries[i].var;

		if (d->occ != OCC_DECLARED || var_is_generated(var) || var_set_has(used, var) ||
		    var_set_has(used, d->gen))
			continue;
		if (!collected)
			vars_collect_body(l->c->scratch, &in_body, 0, body);
		collected = true;
		if (var_set_has(&in_body, d->gen))
			continue;
		l->reported_unused = true;
		compile_error_nonfatal(l->c, REGO_COMPILE,
		    declaration_location(l, written, var, d->gen),
		    "declared var " STR_FMT " unused", STR_ARG(var));
	}
}

/* Copies the `some` declarations of a body and the location of its first expression. */
static struct ast_body
copy_declarations(struct compiler *c, const struct ast_body *body)
{
	struct exprs copies = { 0 };

	for (size_t i = 0; i < body->n; i++) {
		struct ast_expr copy = *body->exprs[i];

		if (copy.kind != EXPR_SOME && i > 0)
			continue;
		if (copy.kind != EXPR_SOME)
			copy = (struct ast_expr){ .kind = EXPR_SOME, .loc = copy.loc };
		exprs_add(c, &copies, arena_memdup(c->scratch, &copy, sizeof(copy)));
	}
	return (struct ast_body){ copies.list.items, copies.list.n };
}

static void
local_body(struct locals *l, struct ast_body *body, const struct var_set *used)
{
	struct compiler *c = l->c;
	struct ast_body written = copy_declarations(c, body);
	struct exprs left = { 0 };

	for (size_t i = 0; i < body->n; i++) {
		if (local_expr(l, body->exprs[i]))
			exprs_add(c, &left, body->exprs[i]);
	}
	if (left.list.n == 0)
		exprs_add(c, &left, expr_of_term(c, make_true(c, body->exprs[0]->loc)));
	body_set(c, body, &left);
	check_unused(l, body, &written, used);
}

void
local_vars_body(struct compiler *c, struct ast_body *body)
{
	struct scope scope = { 0 };
	struct locals l = { .c = c, .scope = &scope };
	struct var_set used = { 0 };

	local_body(&l, body, &used);
}

/* Rules */

/* Renames the variables in argument patterns. Skips sets and rejects calls. */
static bool
local_argument(struct ast_visitor *visitor, struct ast_term *term)
{
	struct locals *l = visitor->ctx;

	switch (term->kind) {
	case TERM_VAR: {
		const struct declaration *d = find_declaration(l, term->var);
		struct str gen;

		if (d != NULL) {
			count_use(l, term->var);
			term->var = d->gen;
		} else {
			d = l->args != NULL ? scope_get(l->args, term->var) : NULL;
			if (d != NULL)
				gen = d->gen;
			else if (l->args != NULL && var_is_wildcard(term->var))
				gen = term->var;
			else
				gen = var_gen_new(&l->c->gen);
			insert(l, term->var, gen, OCC_ARG);
			term->var = gen;
		}
		return true;
	}
	case TERM_OBJECT:
		for (size_t i = 0; i < term->object.n; i++)
			ast_walk_term(visitor, term->object.pairs[i].val);
		return true;
	case TERM_CALL:
		if (l->args == NULL) /* An `else` branch shares its rule's arguments. */
			local_error(l, term->loc, "rule arguments cannot contain calls");
		return true;
	case TERM_SCALAR:
	case TERM_SET:
	case TERM_ARRAY_COMP:
	case TERM_SET_COMP:
	case TERM_OBJECT_COMP:
	case TERM_TEMPLATE:
		return true;
	case TERM_REF:
	case TERM_ARRAY:
		break;
	}
	return false;
}

/* Renames in comprehensions and template strings in the head, which are scopes
 * separate from the body. */
static bool
nested_head(struct ast_visitor *visitor, struct ast_term *term)
{
	struct locals *l = visitor->ctx;
	struct scope scope = { 0 };
	struct scope *outer = l->scope;
	struct ast_visitor inner = local_visitor(l);

	if (!ast_is_comp(term) && term->kind != TERM_TEMPLATE)
		return false;
	l->scope = &scope;
	ast_walk_term(&inner, term);
	l->scope = outer;
	return true;
}

/* Renames the head variables that the body declares. */
static bool
rename_head(struct ast_visitor *visitor, struct ast_term *term)
{
	struct locals *l = visitor->ctx;
	const struct declaration *d;

	if (term_is_root_doc(term)) {
		local_root_doc(l, term);
		return true;
	}
	if (term->kind != TERM_VAR)
		return false;
	d = scope_get(l->scope, term->var);
	if (d != NULL && d->gen.len > 0)
		term->var = d->gen;
	return true;
}

/* Renames variables that are named like builtins, so that later stages do not
 * confuse them. */
static void
rename_builtin_names(struct locals *l, struct ast_rule *rule)
{
	struct compiler *c = l->c;
	struct var_set all = { 0 }, vars = { 0 }, in_body = { 0 }, in_with = { 0 };
	const struct str *names;

	vars_collect_body(c->scratch, &all, VARS_SAFETY, &rule->body);
	VAR_SET_EACH (e, &all) {
		if (builtin_find(e->var) != NULL)
			(void)var_set_add(c->scratch, &vars, e->var);
	}
	if (vars.n_live == 0)
		return;
	declared_vars(c->scratch, &rule->body, &in_body);
	for (size_t i = 0; i < rule->body.n; i++) {
		struct ast_expr *expr = rule->body.exprs[i];

		for (size_t w = 0; w < expr->n_with; w++) {
			vars_collect_term(c->scratch, &in_with, 0, expr->with[w].target);
			vars_collect_term(c->scratch, &in_with, 0, expr->with[w].value);
		}
	}
	names = var_set_sorted(c->scratch, &vars);
	for (size_t i = 0; i < vars.n_live; i++)
		if (!var_set_has(&in_body, names[i]) && !var_set_has(&in_with, names[i]) &&
		    find_declaration(l, names[i]) == NULL)
			insert(l, names[i], var_gen_new(&c->gen), OCC_SEEN);
}

static void
head_vars(struct compiler *c, struct ast_head *head, struct var_set *set)
{
	vars_collect_list(c->scratch, set, 0, &head->ref->list, 1);
	if (head->key != NULL)
		vars_collect_term(c->scratch, set, 0, head->key);
	if (head->value != NULL)
		vars_collect_term(c->scratch, set, 0, head->value);
}

static void
walk_head_but_name(struct ast_visitor *visitor, struct ast_head *head)
{
	for (size_t i = 1; i < head->ref->list.n; i++)
		ast_walk_term(visitor, head->ref->list.items[i]);
	if (head->key != NULL)
		ast_walk_term(visitor, head->key);
	if (head->value != NULL)
		ast_walk_term(visitor, head->value);
}

static void
remove_used_args(struct locals *l, struct var_set *unused, const struct var_set *used)
{
	struct var_set args = { 0 };

	VAR_SET_EACH (e, unused) {
		const struct declaration *d = scope_get(l->scope, e->var);

		if (var_set_has(used, e->var) || (d != NULL && d->count > 1))
			(void)var_set_add(l->c->scratch, &args, e->var);
	}
	VAR_SET_EACH (e, &args)
		var_set_remove(unused, e->var);
}

/* Rewrites a rule or an `else` branch. The rule fills `rule_args`, and its
 * branches read it. */
static void
local_rule(struct compiler *c, struct ast_rule *rule, bool is_else, struct scope *rule_args,
    struct var_set *unused)
{
	struct scope scope = { 0 };
	struct locals l = { .c = c, .scope = &scope, .args = is_else ? rule_args : NULL };
	struct ast_visitor args = { .term = local_argument, .ctx = &l };
	struct ast_visitor nested = { .term = nested_head, .ctx = &l, .no_constants = true };
	struct ast_visitor rename = { .term = rename_head, .ctx = &l, .no_constants = true };
	struct var_set used = { 0 };

	ast_walk_list(&args, &rule->head.args);
	if (!is_else)
		*rule_args = scope;
	ast_walk_list(&nested, &rule->head.args);
	walk_head_but_name(&nested, &rule->head);
	head_vars(c, &rule->head, &used);
	rename_builtin_names(&l, rule);
	local_body(&l, &rule->body, &used);
	ast_walk_list(&rename, &rule->head.args);
	walk_head_but_name(&rename, &rule->head);
	remove_used_args(&l, unused, &used);
}

static void
local_chain(struct compiler *c, struct ast_rule *first, void *ctx)
{
	struct var_set unused = { 0 };
	struct scope args = { 0 };

	UNUSED(ctx);
	if (c->options->strict)
		vars_collect_list(c->scratch, &unused, 0, &first->head.args, 0);
	for (struct ast_rule *r = first; r != NULL; r = r->else_rule)
		local_rule(c, r, r != first, &args, &unused);
	VAR_SET_EACH (e, &unused) {
		if (!var_is_wildcard(e->var))
			compile_error_nonfatal(c, REGO_COMPILE, &first->head.loc,
			    "unused argument " STR_FMT ". (hint: use"
			    " _ (wildcard variable) instead)",
			    STR_ARG(e->var));
	}
}

void
stage_local_vars(struct compiler *c, struct ast_module *module)
{
	compile_each_chain(c, module, local_chain, NULL);
}
