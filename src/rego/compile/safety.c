/* Safety: every variable is bound somewhere, and bodies are reordered so that
 * it is bound before it is needed.
 *
 * An expression is placed as soon as what was placed before binds what it
 * needs; of several the first as written. So the order changes as little as
 * possible, and always in the same way.
 *
 * To be exact, the order is that of rounds through the body, each of which places
 * what fits when it comes to it. There may be as many rounds as expressions, so they
 * are not gone through: one that did not fit is due again when a variable of it gets
 * safe, in this round if it stands further on, else in the next. */
#include "rego/compile/compiler.h"

struct unsafe_expr {
	struct ast_expr *expr;
	struct var_set vars;
};

struct safety {
	struct compiler *c;
	VEC(struct unsafe_expr) unsafe;
	struct var_set places; /* in `unsafe`, by the expressions' addresses */
	struct var_set outer; /* what is bound around the body that is looked at */
	VEC(struct str) added; /* to `outer`, for the closures that it is in */
	struct ast_expr *current; /* whose closures are looked at */
};

static struct var_set *
unsafe_of(struct safety *s, struct ast_expr *expr)
{
	struct arena *scratch = s->c->scratch;
	struct str key = str_from(arena_memdup(scratch, &expr, sizeof(expr)),
	    sizeof(expr));
	size_t at = (size_t)(var_set_add(scratch, &s->places, key) -
	    s->places.entries);

	if (at == s->unsafe.n)
		avec_push(scratch, &s->unsafe,
		    (struct unsafe_expr){ .expr = expr });
	return &s->unsafe.items[at].vars;
}

/* -- variables that closures need ----------------------------------------- */

struct closures {
	struct arena *arena;
	struct var_set *set;
	bool found;
};

static bool
closure_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct closures *closures = visitor->ctx;

	if (!ast_is_comp(term))
		return false;
	closures->found = true;
	vars_of_term(closures->arena, closures->set, 0, term);
	return true;
}

static bool
closure_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	struct closures *closures = visitor->ctx;

	closures->found |= expr->kind == EXPR_EVERY || expr->kind == EXPR_NOT_BODY;
	if (expr->kind == EXPR_EVERY) {
		ast_walk_term(visitor, expr->every->domain);
		vars_of_body(closures->arena, closures->set, 0,
		    &expr->every->body);
		return true;
	}
	if (expr->kind == EXPR_NOT_BODY) {
		vars_of_body(closures->arena, closures->set, 0, &expr->body);
		return true;
	}
	return false;
}

/* False where it has none. */
static bool
vars_in_closures(struct arena *arena, struct ast_expr *expr,
    struct var_set *set)
{
	struct closures closures = { arena, set, false };
	struct ast_visitor visitor = { .term = closure_term,
		.expr = closure_expr, .ctx = &closures, .no_constants = true };

	ast_walk_expr(&visitor, expr);
	return closures.found;
}

/* -- placing -------------------------------------------------------------- */

/* An expression that waits for its place. */
struct candidate {
	struct ast_expr *expr;
	struct var_set vars; /* outside of its closures */
	struct var_set closed; /* inside of them */
	struct var_set unsafe; /* what it still needs, once it was tried */
	struct var_set needed; /* by its closures, of the body's own */
	bool needs_those; /* `unsafe` is what is left of them */
	bool has_closures, tried, due, done;
};

/* One of the candidates that have a variable which is not safe yet. */
struct waiting {
	struct candidate *it;
	struct waiting *next;
};

/* A turn says when a candidate is tried: its round times the length of the body, and
 * its place there. */
struct placing {
	struct compiler *c;
	struct arena *trial; /* NULL until one is tried again */
	struct candidate *candidates; /* as written */
	size_t n;
	size_t turn;
	VEC(size_t) due; /* turns behind the first round: a heap, the next first */
	struct var_set awaited; /* `data` is a struct waiting */
	VEC(struct candidate *) placed;
	const struct var_set *outer;
	struct var_set safe;
	struct var_set body_vars; /* only where there are closures */
	bool has_closures;
};

enum { SAFETY_SKIP = VARS_SAFETY | VARS_PROMOTE_NOT };

static void
placing_init(struct placing *p, struct compiler *c, const struct ast_body *body,
    const struct var_set *outer)
{
	struct arena *scratch = c->scratch;

	*p = (struct placing){ .c = c, .n = body->n, .outer = outer };
	p->candidates = arena_zalloc(scratch, p->n * sizeof(*p->candidates));
	for (size_t i = 0; i < p->n; i++) {
		struct candidate *it = &p->candidates[i];

		it->expr = body->exprs[i];
		it->has_closures = compile_has(c, HAS_ANY_COMPS | HAS_BODIES) &&
		    vars_in_closures(scratch, it->expr, &it->closed);
		p->has_closures |= it->has_closures;
		vars_of_expr(scratch, &it->vars, SAFETY_SKIP, it->expr);
		VAR_SET_EACH(e, &it->vars) {
			if (var_set_has(outer, e->var))
				(void)var_set_add(scratch, &p->safe, e->var);
		}
	}
	for (size_t i = 0; p->has_closures && i < p->n; i++)
		var_set_add_all(scratch, &p->body_vars, &p->candidates[i].vars);
}

static void
due_add(struct placing *p, size_t turn)
{
	size_t at = p->due.n;

	avec_push(p->c->scratch, &p->due, turn);
	for (; at > 0 && p->due.items[(at - 1) / 2] > turn; at = (at - 1) / 2)
		p->due.items[at] = p->due.items[(at - 1) / 2];
	p->due.items[at] = turn;
}

static size_t
due_take(struct placing *p)
{
	size_t *heap = p->due.items, first = heap[0], last = vec_pop(&p->due);
	size_t at = 0;

	for (size_t child = 1; child < p->due.n; child = 2 * at + 1) {
		child += child + 1 < p->due.n && heap[child + 1] < heap[child];
		if (heap[child] > last)
			break;
		heap[at] = heap[child];
		at = child;
	}
	heap[at] = last;
	return first;
}

/* Of any of its variables it may depend whether it fits. */
static void
await_vars(struct placing *p, struct candidate *it)
{
	struct arena *scratch = p->c->scratch;
	struct var_set all = { 0 };

	vars_of_expr(scratch, &all, 0, it->expr);
	VAR_SET_EACH(e, &all) {
		struct var_entry *awaited;

		if (var_set_has(&p->safe, e->var))
			continue;
		awaited = var_set_add(scratch, &p->awaited, e->var);
		awaited->data = arena_memdup(scratch,
		    &(struct waiting){ it, awaited->data },
		    sizeof(struct waiting));
	}
}

static void
make_safe(struct placing *p, struct str var)
{
	struct var_entry *awaited = var_set_get(&p->awaited, var);

	(void)var_set_add(p->c->scratch, &p->safe, var);
	if (awaited == NULL)
		return;
	for (struct waiting *w = awaited->data; w != NULL; w = w->next) {
		size_t turn = p->turn - p->turn % p->n +
		    (size_t)(w->it - p->candidates);

		if (!w->it->done && !w->it->due)
			due_add(p, turn > p->turn ? turn : turn + p->n);
		w->it->due = true;
	}
	awaited->data = NULL;
}

/* What closures in it need of the body's own variables becomes what the
 * expression needs. True where that is just what it binds: it closes over
 * itself, and cannot be placed. */
static bool
closes_over_itself(struct arena *scratch, const struct placing *p,
    struct candidate *it, const struct var_set *outputs)
{
	VAR_SET_EACH(e, &it->closed) {
		if (!it->tried && var_set_has(&p->body_vars, e->var) &&
		    !var_set_has(p->outer, e->var))
			(void)var_set_add(scratch, &it->needed, e->var);
	}
	if (it->needed.n_live == 0)
		return false;
	if (var_set_eq(&it->needed, outputs))
		return true;
	if (!it->needs_those)
		it->unsafe = (struct var_set){ 0 };
	it->needs_those = true;
	var_set_add_all(scratch, &it->unsafe, &it->needed);
	return false;
}

/* One with many variables may be tried again for each: so what that takes lives only until
 * the next one is. */
static void
find_outputs(struct placing *p, const struct candidate *it, struct var_set *ret)
{
	struct arena *scratch = p->c->scratch;

	if (it->tried) {
		if (p->trial == NULL)
			p->trial = arena_new();
		arena_reset(p->trial);
		p->c->scratch = p->trial;
	}
	outputs_of_expr(p->c, it->expr, &p->safe, ret);
	p->c->scratch = scratch;
}

static bool
is_bound(const struct placing *p, const struct var_set *outputs, struct str var)
{
	return var_set_has(outputs, var) || var_set_has(&p->safe, var);
}

/* Is all that it needs bound, before it or by itself? `outputs` is what it binds. */
static bool
fits_now(struct placing *p, struct candidate *it, struct var_set *outputs)
{
	struct arena *scratch = p->c->scratch;
	bool first = !it->tried;

	/* It needs nothing, and has nothing that it could bind. */
	if (first && !it->has_closures && var_set_within(&it->vars, &p->safe))
		return true;
	find_outputs(p, it, outputs);
	VAR_SET_EACH(e, &it->vars) {
		if (first && (it->has_closures ? !var_set_has(p->outer, e->var) :
		    !is_bound(p, outputs, e->var)))
			(void)var_set_add(scratch, &it->unsafe, e->var);
	}
	if (closes_over_itself(scratch, p, it, outputs))
		return false;
	VAR_SET_EACH(e, &it->unsafe) {
		if (is_bound(p, outputs, e->var))
			var_set_remove(&it->unsafe, e->var);
	}
	return it->unsafe.n_live == 0;
}

static void
take_turn(struct placing *p, size_t turn)
{
	struct candidate *it = &p->candidates[turn < p->n ? turn : turn % p->n];
	struct var_set outputs = { 0 };

	p->turn = turn;
	it->due = false;
	it->done = fits_now(p, it, &outputs);
	if (it->done) {
		avec_push(p->c->scratch, &p->placed, it);
		VAR_SET_EACH(e, &outputs)
		make_safe(p, e->var);
	} else if (!it->tried) {
		await_vars(p, it);
	}
	it->tried = true;
}

static void safety_in_closures(struct safety *s, const struct placing *p);

/* Reorders `body` where all of it is safe; notes in `s->unsafe` what is not. */
static void
reorder(struct safety *s, struct ast_body *body)
{
	struct compiler *c = s->c;
	size_t n_before = s->unsafe.n;
	struct exprs order = { 0 };
	struct placing p;

	if (!compile_body_fits(c, body))
		return;
	placing_init(&p, c, body, &s->outer);
	for (size_t i = 0; i < p.n; i++)
		take_turn(&p, i);
	while (p.due.n > 0)
		take_turn(&p, due_take(&p));
	arena_free(p.trial);
	for (size_t i = 0; i < p.n; i++) {
		struct candidate *it = &p.candidates[i];

		if (it->unsafe.n_live > 0)
			var_set_add_all(c->scratch, unsafe_of(s, it->expr),
			    &it->unsafe);
		else if (!it->done)
			avec_push(c->scratch, &p.placed, it);
	}
	if (p.has_closures)
		safety_in_closures(s, &p);
	if (s->unsafe.n > n_before)
		return;
	for (size_t i = 0; i < p.placed.n; i++)
		exprs_add(c, &order, p.placed.items[i]->expr);
	body_set(c, body, &order);
}

/* -- closures ------------------------------------------------------------- */

static void
add_outer(struct safety *s, const struct var_set *vars)
{
	VAR_SET_EACH(e, vars) {
		if (var_set_has(&s->outer, e->var))
			continue;
		(void)var_set_add(s->c->scratch, &s->outer, e->var);
		avec_push(s->c->scratch, &s->added, e->var);
	}
}

static void
safety_closure(struct safety *s, struct ast_body *body,
    const struct ast_comp *comp)
{
	struct arena *scratch = s->c->scratch;
	struct var_set terms = { 0 }, bound = { 0 };

	if (comp != NULL) {
		if (comp->key != NULL)
			vars_of_term(scratch, &terms, 0, comp->key);
		vars_of_term(scratch, &terms, 0, comp->term);
		vars_of_body(scratch, &bound, SAFETY_SKIP, body);
	}
	VAR_SET_EACH(e, &terms) {
		if (!var_set_has(&bound, e->var) &&
		    !var_set_has(&s->outer, e->var))
			(void)var_set_add(scratch, unsafe_of(s, s->current),
			    e->var);
	}
	reorder(s, body);
}

static bool
safety_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct safety *s = visitor->ctx;
	struct ast_expr *current = s->current;

	if (!ast_is_comp(term))
		return false;
	safety_closure(s, &term->comp->body, term->comp);
	s->current = current;
	return true;
}

static bool
safety_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	struct safety *s = visitor->ctx;
	struct ast_expr *current = s->current;

	if (expr->kind == EXPR_EVERY) {
		struct var_set own = { 0 };

		ast_walk_term(visitor, expr->every->domain);
		vars_of_term(s->c->scratch, &own, 0, expr->every->key);
		vars_of_term(s->c->scratch, &own, 0, expr->every->value);
		add_outer(s, &own);
		safety_closure(s, &expr->every->body, NULL);
	} else if (expr->kind == EXPR_NOT_BODY) {
		safety_closure(s, &expr->body, NULL);
	} else {
		return false;
	}
	s->current = current;
	return true;
}

/* A closure sees what is bound outside and by the expressions before. */
static void
safety_in_closures(struct safety *s, const struct placing *p)
{
	size_t n_added = s->added.n;
	struct ast_visitor visitor = { .term = safety_term,
		.expr = safety_expr, .ctx = s, .no_constants = true };

	for (size_t i = 0; i < p->placed.n; i++) {
		const struct candidate *it = p->placed.items[i];

		s->current = it->expr;
		if (it->has_closures)
			ast_walk_expr(&visitor, it->expr);
		add_outer(s, &it->vars);
	}
	while (s->added.n > n_added)
		var_set_remove(&s->outer, vec_pop(&s->added));
}

/* -- errors --------------------------------------------------------------- */

static int
loc_cmp(const struct ast_loc *a, const struct ast_loc *b)
{
	if (a->row != b->row)
		return a->row < b->row ? -1 : 1;
	return a->col == b->col ? 0 : a->col < b->col ? -1 : 1;
}

static void
assigned_vars(struct safety *s, struct var_set *set)
{
	for (size_t i = 0; i < s->unsafe.n; i++) {
		struct ast_expr *expr = s->unsafe.items[i].expr;

		if (expr->from_assignment && expr_is_eq(expr))
			vars_of_term(s->c->scratch, set, 0,
			    expr->call.items[1]);
	}
}

static void
report_var(struct compiler *c, struct str name, const struct ast_loc *loc,
    const char *scope)
{
	static const char *const keywords[] = { "in", "every", "contains", "if",
		"not", "and", "or" };
	bool future = false;

	for (size_t i = 0; i < ARRAY_LEN(keywords); i++)
		future |= str_eq_c(name, keywords[i]);
	if (future)
		compile_error(c, REGO_UNSAFE_VAR, loc, "var " STR_FMT
		    " is unsafe%s (hint: `import future.keywords." STR_FMT
		    "` to import a future keyword)",
		    STR_ARG(name), scope, STR_ARG(name));
	else if (var_is_wildcard(name))
		compile_error(c, REGO_UNSAFE_VAR, loc, "var _ is unsafe%s",
		    scope);
	else
		compile_error(c, REGO_UNSAFE_VAR, loc,
		    "var " STR_FMT " is unsafe%s", STR_ARG(name), scope);
}

/* The user's variables; those that are unsafe only because what is assigned
 * to them is are left out, if there are others. False if there are none. */
static bool
report_vars(struct safety *s, const char *scope)
{
	struct compiler *c = s->c;
	struct var_set first = { 0 }, assigned = { 0 };
	bool others = false, reported = false;

	assigned_vars(s, &assigned);
	for (size_t i = 0; i < s->unsafe.n; i++) {
		struct unsafe_expr *u = &s->unsafe.items[i];

		VAR_SET_EACH(e, &u->vars) {
			struct var_entry *own = var_set_add(c->scratch, &first,
			    e->var);

			if (own->loc == NULL ||
			    loc_cmp(u->expr->loc, own->loc) < 0)
				own->loc = u->expr->loc;
			others |= !var_is_generated(var_text(c, e->var)) &&
			    !var_set_has(&assigned, e->var);
		}
	}
	VAR_SET_EACH(e, &first) {
		struct str name = var_text(c, e->var);

		if (var_is_generated(name) ||
		    (others && var_set_has(&assigned, e->var)))
			continue;
		report_var(c, name, e->loc, scope);
		reported = true;
	}
	return reported;
}

static void
report(struct safety *s, const char *scope)
{
	struct var_set known = { 0 };

	if (report_vars(s, scope))
		return;
	for (size_t i = 0; i < s->unsafe.n; i++) {
		struct unsafe_expr *u = &s->unsafe.items[i];
		size_t n = known.n_live;

		VAR_SET_EACH(e, &u->vars)
		(void)var_set_add(s->c->scratch, &known, e->var);
		if (known.n_live > n)
			compile_error(s->c, REGO_UNSAFE_VAR, u->expr->loc,
			    "expression is unsafe%s", scope);
	}
}

void
safety_body(struct compiler *c, struct ast_body *body,
    const struct var_set *safe, const char *scope)
{
	struct safety s = { .c = c, .outer = var_set_copy(c->scratch, safe) };

	reorder(&s, body);
	if (s.unsafe.n > 0)
		report(&s, scope);
}

/* -- rules ---------------------------------------------------------------- */

/* A rule that shares its line with rules of other names is named. */
static const char *
rule_scope(struct compiler *c, const struct ast_rule *rule)
{
	const struct ast_module *module = rule->module;
	const struct ast_list *ref = &rule->head.ref->list;
	const char *name = list_text(c, ref, ground_prefix(ref));

	for (size_t i = 0; i < module->n_rules; i++) {
		const struct ast_rule *other = module->rules[i];
		const struct ast_list *its = &other->head.ref->list;

		if (other->loc.row == rule->loc.row &&
		    strcmp(list_text(c, its, ground_prefix(its)), name) != 0)
			return arena_printf(c->arena, " in rule %s", name);
	}
	return "";
}

static void
safety_body_rule(struct compiler *c, struct ast_rule *rule)
{
	struct safety s = { .c = c };

	root_vars(c, &s.outer);
	vars_of_list(c->scratch, &s.outer, 0, &rule->head.args, 0);
	reorder(&s, &rule->body);
	if (s.unsafe.n > 0)
		report(&s, rule_scope(c, rule));
}

void
stage_safety_bodies(struct compiler *c, struct ast_module *module)
{
	if (!c->options->partial)
		compile_each_rule(c, module, safety_body_rule);
}

static void
safety_head_rule(struct compiler *c, struct ast_rule *rule)
{
	struct ast_head *head = &rule->head;
	struct var_set bound = { 0 }, vars = { 0 };

	vars_of_list(c->scratch, &vars, 0, &head->ref->list, 1);
	if (head->key != NULL)
		vars_of_term(c->scratch, &vars, 0, head->key);
	if (head->value != NULL)
		vars_of_term(c->scratch, &vars, 0, head->value);
	if (vars.n == 0)
		return;
	vars_of_body(c->scratch, &bound, VARS_SAFETY, &rule->body);
	vars_of_list(c->scratch, &bound, 0, &head->args, 0);
	VAR_SET_EACH(e, &vars) {
		struct str name;

		if (var_set_has(&bound, e->var))
			continue;
		name = var_text(c, e->var);
		if (!var_is_generated(name))
			compile_error(c, REGO_UNSAFE_VAR, e->loc,
			    "var " STR_FMT " is unsafe%s",
			    STR_ARG(var_is_wildcard(name) ? STR("_") : name),
			    rule_scope(c, rule));
	}
}

void
stage_safety_heads(struct compiler *c, struct ast_module *module)
{
	compile_each_rule(c, module, safety_head_rule);
}
