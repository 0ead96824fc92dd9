/* The safety check: verifies that every variable is bound, and reorders bodies
 * so that variables are bound before use.
 *
 * An expression is placed as soon as the earlier ones bind its inputs, and ties
 * keep the source order. The result is deterministic and as close to the source
 * as possible.
 *
 * The order equals that of repeated passes over the body, each placing the
 * expressions that are ready. That would be quadratic, so a worklist is used
 * instead: a blocked expression is queued again when one of its variables
 * becomes safe, in the current pass if it comes later in the body and in the
 * next pass otherwise. */
#include "rego/compile/internal.h"

struct unsafe_expr {
	struct ast_expr *expr;
	struct var_set vars;
};

struct safety {
	struct compiler *c;
	VEC(struct unsafe_expr) unsafe;
	struct var_set indexes; /* Maps expression addresses to indexes in `unsafe`. */
	struct var_set outer; /* Variables bound outside the current body. */
	VEC(struct str) added; /* Variables added to `outer` for enclosing closures. */
	struct ast_expr *current; /* The expression whose closures are being checked. */
};

static struct var_set *
get_unsafe_vars(struct safety *s, struct ast_expr *expr)
{
	struct arena *scratch = s->c->scratch;
	struct str key = str_from(arena_memdup(scratch, &expr, sizeof(expr)), sizeof(expr));
	size_t at = (size_t)(var_set_add(scratch, &s->indexes, key) - s->indexes.entries);

	if (at == s->unsafe.n)
		avec_push(scratch, &s->unsafe, (struct unsafe_expr){ .expr = expr });
	return &s->unsafe.items[at].vars;
}

/* Variables captured by closures */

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
	vars_collect_term(closures->arena, closures->set, 0, term);
	return true;
}

static bool
closure_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	struct closures *closures = visitor->ctx;

	closures->found |= expr->kind == EXPR_EVERY || expr->kind == EXPR_NOT_BODY;
	if (expr->kind == EXPR_EVERY) {
		ast_walk_term(visitor, expr->every->domain);
		vars_collect_body(closures->arena, closures->set, 0, &expr->every->body);
		return true;
	}
	if (expr->kind == EXPR_NOT_BODY) {
		vars_collect_body(closures->arena, closures->set, 0, &expr->body);
		return true;
	}
	return false;
}

/* Adds the variables in the expression's closures. Returns false if it has no
 * closures. */
static bool
vars_in_closures(struct arena *arena, struct ast_expr *expr, struct var_set *set)
{
	struct closures closures = { arena, set, false };
	struct ast_visitor visitor = {
		.term = closure_term, .expr = closure_expr, .ctx = &closures, .no_constants = true
	};

	ast_walk_expr(&visitor, expr);
	return closures.found;
}

/* Scheduling */

/* An expression that is being scheduled. */
struct candidate {
	struct ast_expr *expr;
	struct var_set vars; /* Variables outside its closures. */
	struct var_set closed; /* Variables inside its closures. */
	struct var_set unsafe; /* Inputs still unbound after the last attempt. */
	struct var_set needed; /* Body variables that its closures capture. */
	bool tracks_captured; /* `unsafe` tracks the captured variables. */
	bool has_closures, tried, queued, done;
};

/* An entry in the list of candidates that wait for a variable. */
struct waiter {
	struct candidate *it;
	struct waiter *next;
};

/* State of reordering one body. A turn orders the attempts: it is the pass
 * number times the body length, plus the candidate's index. */
struct scheduler {
	struct compiler *c;
	struct arena *retry_arena; /* Scratch memory for retries; created on demand. */
	struct candidate *candidates; /* In source order. */
	size_t n;
	size_t turn;
	VEC(size_t) queue; /* A min-heap of the turns after the first pass. */
	struct var_set awaited; /* Each entry's `data` is a struct waiter list. */
	VEC(struct candidate *) placed;
	const struct var_set *outer;
	struct var_set safe;
	struct var_set body_vars; /* Filled only if the body has closures. */
	bool has_closures;
};

enum { SAFETY_SKIP = VARS_SAFETY | VARS_PROMOTE_NOT };

static void
scheduler_init(struct scheduler *p, struct compiler *c, const struct ast_body *body,
    const struct var_set *outer)
{
	struct arena *scratch = c->scratch;

	*p = (struct scheduler){ .c = c, .n = body->n, .outer = outer };
	p->candidates = arena_zalloc(scratch, p->n * sizeof(*p->candidates));
	for (size_t i = 0; i < p->n; i++) {
		struct candidate *candidate = &p->candidates[i];

		candidate->expr = body->exprs[i];
		candidate->has_closures = compile_has(c, HAS_ANY_COMPS | HAS_BODIES) &&
		    vars_in_closures(scratch, candidate->expr, &candidate->closed);
		p->has_closures |= candidate->has_closures;
		vars_collect_expr(scratch, &candidate->vars, SAFETY_SKIP, candidate->expr);
		VAR_SET_EACH (e, &candidate->vars) {
			if (var_set_has(outer, e->var))
				(void)var_set_add(scratch, &p->safe, e->var);
		}
	}
	for (size_t i = 0; p->has_closures && i < p->n; i++)
		var_set_add_all(scratch, &p->body_vars, &p->candidates[i].vars);
}

static void
queue_push(struct scheduler *p, size_t turn)
{
	size_t at = p->queue.n;

	avec_push(p->c->scratch, &p->queue, turn);
	for (; at > 0 && p->queue.items[(at - 1) / 2] > turn; at = (at - 1) / 2)
		p->queue.items[at] = p->queue.items[(at - 1) / 2];
	p->queue.items[at] = turn;
}

static size_t
queue_pop(struct scheduler *p)
{
	size_t *heap = p->queue.items, first = heap[0], last = vec_pop(&p->queue);
	size_t at = 0;

	for (size_t child = 1; child < p->queue.n; child = 2 * at + 1) {
		child += child + 1 < p->queue.n && heap[child + 1] < heap[child];
		if (heap[child] > last)
			break;
		heap[at] = heap[child];
		at = child;
	}
	heap[at] = last;
	return first;
}

/* Registers the candidate to be retried when any of its unsafe variables
 * becomes safe. */
static void
await_vars(struct scheduler *p, struct candidate *candidate)
{
	struct arena *scratch = p->c->scratch;
	struct var_set all = { 0 };

	vars_collect_expr(scratch, &all, 0, candidate->expr);
	VAR_SET_EACH (e, &all) {
		struct var_entry *awaited;

		if (var_set_has(&p->safe, e->var))
			continue;
		awaited = var_set_add(scratch, &p->awaited, e->var);
		awaited->data = arena_memdup(scratch, &(struct waiter){ candidate, awaited->data },
		    sizeof(struct waiter));
	}
}

static void
make_safe(struct scheduler *p, struct str var)
{
	struct var_entry *awaited = var_set_get(&p->awaited, var);

	(void)var_set_add(p->c->scratch, &p->safe, var);
	if (awaited == NULL)
		return;
	for (struct waiter *w = awaited->data; w != NULL; w = w->next) {
		size_t turn = p->turn - p->turn % p->n + (size_t)(w->it - p->candidates);

		if (!w->it->done && !w->it->queued)
			queue_push(p, turn > p->turn ? turn : turn + p->n);
		w->it->queued = true;
	}
	awaited->data = NULL;
}

/* Makes the body variables that closures capture inputs of the expression.
 * Returns true if they are exactly its outputs: the expression then depends on
 * itself and cannot be placed. */
static bool
closes_over_itself(struct arena *scratch, const struct scheduler *p, struct candidate *candidate,
    const struct var_set *outputs)
{
	VAR_SET_EACH (e, &candidate->closed) {
		if (!candidate->tried && var_set_has(&p->body_vars, e->var) &&
		    !var_set_has(p->outer, e->var))
			(void)var_set_add(scratch, &candidate->needed, e->var);
	}
	if (candidate->needed.n_live == 0)
		return false;
	if (var_set_eq(&candidate->needed, outputs))
		return true;
	if (!candidate->tracks_captured)
		candidate->unsafe = (struct var_set){ 0 };
	candidate->tracks_captured = true;
	var_set_add_all(scratch, &candidate->unsafe, &candidate->needed);
	return false;
}

/* Computes a candidate's outputs. It may be retried once per variable, so
 * retries use an arena that is reset each time. */
static void
find_outputs(struct scheduler *p, const struct candidate *candidate, struct var_set *ret)
{
	struct arena *scratch = p->c->scratch;

	if (candidate->tried) {
		if (p->retry_arena == NULL)
			p->retry_arena = arena_new();
		arena_reset(p->retry_arena);
		p->c->scratch = p->retry_arena;
	}
	expr_output_vars(p->c, candidate->expr, &p->safe, ret);
	p->c->scratch = scratch;
}

static bool
is_bound(const struct scheduler *p, const struct var_set *outputs, struct str var)
{
	return var_set_has(outputs, var) || var_set_has(&p->safe, var);
}

/* Returns true if all inputs of the candidate are bound, by earlier expressions
 * or by itself. Adds the variables that it binds to `outputs`. */
static bool
is_ready(struct scheduler *p, struct candidate *candidate, struct var_set *outputs)
{
	struct arena *scratch = p->c->scratch;
	bool first = !candidate->tried;

	/* The expression has no unbound variables. */
	if (first && !candidate->has_closures && var_set_is_subset(&candidate->vars, &p->safe))
		return true;
	find_outputs(p, candidate, outputs);
	VAR_SET_EACH (e, &candidate->vars) {
		if (first &&
		    (candidate->has_closures ? !var_set_has(p->outer, e->var) :
					       !is_bound(p, outputs, e->var)))
			(void)var_set_add(scratch, &candidate->unsafe, e->var);
	}
	if (closes_over_itself(scratch, p, candidate, outputs))
		return false;
	VAR_SET_EACH (e, &candidate->unsafe) {
		if (is_bound(p, outputs, e->var))
			var_set_remove(&candidate->unsafe, e->var);
	}
	return candidate->unsafe.n_live == 0;
}

static void
try_candidate(struct scheduler *p, size_t turn)
{
	struct candidate *candidate = &p->candidates[turn < p->n ? turn : turn % p->n];
	struct var_set outputs = { 0 };

	p->turn = turn;
	candidate->queued = false;
	candidate->done = is_ready(p, candidate, &outputs);
	if (candidate->done) {
		avec_push(p->c->scratch, &p->placed, candidate);
		VAR_SET_EACH (e, &outputs)
			make_safe(p, e->var);
	} else if (!candidate->tried) {
		await_vars(p, candidate);
	}
	candidate->tried = true;
}

static void safety_in_closures(struct safety *s, const struct scheduler *p);

/* Reorders `body` if it is safe, or else records the unsafe variables in
 * `s->unsafe`. */
static void
reorder(struct safety *s, struct ast_body *body)
{
	struct compiler *c = s->c;
	size_t n_before = s->unsafe.n;
	struct exprs order = { 0 };
	struct scheduler p;

	if (!compile_check_body_size(c, body))
		return;
	scheduler_init(&p, c, body, &s->outer);
	for (size_t i = 0; i < p.n; i++)
		try_candidate(&p, i);
	while (p.queue.n > 0)
		try_candidate(&p, queue_pop(&p));
	arena_free(p.retry_arena);
	for (size_t i = 0; i < p.n; i++) {
		struct candidate *candidate = &p.candidates[i];

		if (candidate->unsafe.n_live > 0)
			var_set_add_all(c->scratch, get_unsafe_vars(s, candidate->expr),
			    &candidate->unsafe);
		else if (!candidate->done)
			avec_push(c->scratch, &p.placed, candidate);
	}
	if (p.has_closures)
		safety_in_closures(s, &p);
	if (s->unsafe.n > n_before)
		return;
	for (size_t i = 0; i < p.placed.n; i++)
		exprs_add(c, &order, p.placed.items[i]->expr);
	body_set(c, body, &order);
}

/* Closures */

static void
add_outer(struct safety *s, const struct var_set *vars)
{
	VAR_SET_EACH (e, vars) {
		if (var_set_has(&s->outer, e->var))
			continue;
		(void)var_set_add(s->c->scratch, &s->outer, e->var);
		avec_push(s->c->scratch, &s->added, e->var);
	}
}

static void
safety_closure(struct safety *s, struct ast_body *body, const struct ast_comp *comp)
{
	struct arena *scratch = s->c->scratch;
	struct var_set terms = { 0 }, bound = { 0 };

	if (comp != NULL) {
		if (comp->key != NULL)
			vars_collect_term(scratch, &terms, 0, comp->key);
		vars_collect_term(scratch, &terms, 0, comp->term);
		vars_collect_body(scratch, &bound, SAFETY_SKIP, body);
	}
	VAR_SET_EACH (e, &terms) {
		if (!var_set_has(&bound, e->var) && !var_set_has(&s->outer, e->var))
			(void)var_set_add(scratch, get_unsafe_vars(s, s->current), e->var);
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
		vars_collect_term(s->c->scratch, &own, 0, expr->every->key);
		vars_collect_term(s->c->scratch, &own, 0, expr->every->value);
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

/* Checks closures, which see the variables bound outside and by earlier expressions. */
static void
safety_in_closures(struct safety *s, const struct scheduler *p)
{
	size_t n_added = s->added.n;
	struct ast_visitor visitor = {
		.term = safety_term, .expr = safety_expr, .ctx = s, .no_constants = true
	};

	for (size_t i = 0; i < p->placed.n; i++) {
		const struct candidate *candidate = p->placed.items[i];

		s->current = candidate->expr;
		if (candidate->has_closures)
			ast_walk_expr(&visitor, candidate->expr);
		add_outer(s, &candidate->vars);
	}
	while (s->added.n > n_added)
		var_set_remove(&s->outer, vec_pop(&s->added));
}

/* Errors */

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
			vars_collect_term(s->c->scratch, set, 0, expr->call.items[1]);
	}
}

static void
report_var(struct compiler *c, struct str name, const struct ast_loc *loc, const char *scope)
{
	static const char *const keywords[] = { "in", "every", "contains", "if", "not", "and",
		"or" };
	bool future = false;

	for (size_t i = 0; i < ARRAY_LEN(keywords); i++)
		future |= str_eq_c(name, keywords[i]);
	if (future)
		compile_error(c, REGO_UNSAFE_VAR, loc,
		    "var " STR_FMT " is unsafe%s (hint: `import future.keywords." STR_FMT
		    "` to import a future keyword)",
		    STR_ARG(name), scope, STR_ARG(name));
	else if (var_is_wildcard(name))
		compile_error(c, REGO_UNSAFE_VAR, loc, "var _ is unsafe%s", scope);
	else
		compile_error(c, REGO_UNSAFE_VAR, loc, "var " STR_FMT " is unsafe%s", STR_ARG(name),
		    scope);
}

/* Reports unsafe source variables, and returns false if there are none.
 * Assignment targets are omitted if other variables explain the error. */
static bool
report_vars(struct safety *s, const char *scope)
{
	struct compiler *c = s->c;
	struct var_set first = { 0 }, assigned = { 0 };
	bool others = false, reported = false;

	assigned_vars(s, &assigned);
	for (size_t i = 0; i < s->unsafe.n; i++) {
		struct unsafe_expr *u = &s->unsafe.items[i];

		VAR_SET_EACH (e, &u->vars) {
			struct var_entry *own = var_set_add(c->scratch, &first, e->var);

			if (own->loc == NULL || loc_cmp(u->expr->loc, own->loc) < 0)
				own->loc = u->expr->loc;
			others |= !var_is_generated(var_text(c, e->var)) &&
			    !var_set_has(&assigned, e->var);
		}
	}
	VAR_SET_EACH (e, &first) {
		struct str name = var_text(c, e->var);

		if (var_is_generated(name) || (others && var_set_has(&assigned, e->var)))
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

		VAR_SET_EACH (e, &u->vars)
			(void)var_set_add(s->c->scratch, &known, e->var);
		if (known.n_live > n)
			compile_error(s->c, REGO_UNSAFE_VAR, u->expr->loc, "expression is unsafe%s",
			    scope);
	}
}

void
safety_body(struct compiler *c, struct ast_body *body, const struct var_set *safe,
    const char *scope)
{
	struct safety s = { .c = c, .outer = var_set_copy(c->scratch, safe) };

	reorder(&s, body);
	if (s.unsafe.n > 0)
		report(&s, scope);
}

/* Rules */

/* Returns " in rule NAME" if the rule shares its line with a rule of another
 * name, or else "". */
static const char *
rule_scope(struct compiler *c, const struct ast_rule *rule)
{
	const struct ast_module *module = rule->module;
	const struct ast_list *ref = &rule->head.ref->list;
	const char *name = list_text(c, ref, ground_prefix(ref));

	for (size_t i = 0; i < module->n_rules; i++) {
		const struct ast_rule *other = module->rules[i];
		const struct ast_list *other_ref = &other->head.ref->list;

		if (other->loc.row == rule->loc.row &&
		    strcmp(list_text(c, other_ref, ground_prefix(other_ref)), name) != 0)
			return arena_printf(c->arena, " in rule %s", name);
	}
	return "";
}

static void
safety_body_rule(struct compiler *c, struct ast_rule *rule)
{
	struct safety s = { .c = c };

	root_vars(c, &s.outer);
	vars_collect_list(c->scratch, &s.outer, 0, &rule->head.args, 0);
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

	vars_collect_list(c->scratch, &vars, 0, &head->ref->list, 1);
	if (head->key != NULL)
		vars_collect_term(c->scratch, &vars, 0, head->key);
	if (head->value != NULL)
		vars_collect_term(c->scratch, &vars, 0, head->value);
	if (vars.n == 0)
		return;
	vars_collect_body(c->scratch, &bound, VARS_SAFETY, &rule->body);
	vars_collect_list(c->scratch, &bound, 0, &head->args, 0);
	VAR_SET_EACH (e, &vars) {
		struct str name;

		if (var_set_has(&bound, e->var))
			continue;
		name = var_text(c, e->var);
		if (!var_is_generated(name))
			compile_error(c, REGO_UNSAFE_VAR, e->loc, "var " STR_FMT " is unsafe%s",
			    STR_ARG(var_is_wildcard(name) ? STR("_") : name), rule_scope(c, rule));
	}
}

void
stage_safety_heads(struct compiler *c, struct ast_module *module)
{
	compile_each_rule(c, module, safety_head_rule);
}
