/* Builds the rule dependency graph and its reverse edges, and sorts it
 * topologically. */
#include "rego/compile/dependency_graph.h"

#include <stdlib.h>

#include "rego/compile/value_set_analysis.h"

/* State of a search for the rules that refs may refer to. */
struct walk {
	const struct compiled *compiled;
	struct arena *arena; /* Holds the edges. */
	uint32_t *seen; /* Per rule, the last search that found it. */
	uint32_t *edge_at; /* Per rule, its index in `found`. */
	uint32_t search;
	struct rule_dependencies *node; /* The node being built, or NULL. */
	const struct ast_list *ref; /* The ref being followed. */
	const struct known_vars *known;
	const struct var_set *bound; /* Bound by earlier expressions. */
	bool open; /* Some ref has a non-scalar part. */
	VEC(struct rule_edge) found;
};

static struct walk
walk_init(const struct compiled *compiled, struct arena *arena, size_t n)
{
	return (struct walk){
		.compiled = compiled,
		.arena = arena,
		.seen = arena_zalloc(arena, n * sizeof(uint32_t)),
		.edge_at = arena_zalloc(arena, n * sizeof(uint32_t)),
	};
}

/* Edges */

static size_t
count_in_ref(const struct ast_list *ref, struct str var)
{
	size_t n = 0;

	for (size_t i = 0; i < ref->n; i++)
		n += ref->items[i]->kind == TERM_VAR && str_eq(ref->items[i]->var, var);
	return n;
}

/* Returns true if no variable of the ref is known to have several possible values. */
static bool
is_narrowed_to_one(const struct walk *g, const struct ast_list *ref)
{
	for (size_t i = 1; i < ref->n; i++) {
		const struct known_var *known = known_vars_get(g->known, ref->items[i]);

		if (known != NULL && known->n > 1)
			return false;
	}
	return true;
}

/* Returns true if the ref refers to the rule for all values of its variables.
 * An unbound variable iterates over all keys. */
static bool
selects_always(const struct walk *g, const struct ast_rule *rule)
{
	const struct ast_list *ref = g->ref;
	bool one = is_narrowed_to_one(g, ref);

	for (size_t i = 1; i < ref->n && i < rule->path.n; i++) {
		const struct ast_term *part = ref->items[i];

		if (part->kind == TERM_SCALAR || rule->path.items[i]->kind != TERM_SCALAR)
			continue;
		if (part->kind == TERM_VAR && !var_set_has(g->bound, part->var) &&
		    count_in_ref(ref, part->var) == 1)
			continue;
		if (one && known_vars_get(g->known, part) != NULL)
			continue;
		return false;
	}
	return true;
}

static void
add_edge(struct walk *g, struct ast_rule *rule)
{
	struct rule_dependencies *node = g->node;
	bool is_static = node != NULL && selects_always(g, rule);

	for (; rule != NULL; rule = rule->else_rule) {
		uint32_t to = rule->number;
		struct rule_edge edge = { to, is_static, g->ref };

		if (g->seen[to] != g->search) {
			g->seen[to] = g->search;
			g->edge_at[to] = (uint32_t)g->found.n;
			avec_push(g->arena, &g->found, edge);
			continue;
		}
		g->found.items[g->edge_at[to]].is_static |= is_static;
	}
}

/* Returns true if the rule's path can match the ref from part `i` on. */
static bool
may_match(const struct walk *g, const struct ast_rule *rule, size_t i)
{
	for (; i < rule->path.n && i < g->ref->n; i++) {
		const struct ast_term *part = rule->path.items[i];

		if (part->kind == TERM_SCALAR &&
		    !known_vars_allow(g->known, g->ref->items[i], part->scalar))
			return false;
	}
	return true;
}

static void
add_all_below(struct walk *g, const struct rule_node *node)
{
	for (size_t i = 0; i < node->n_rules; i++)
		add_edge(g, node->rules[i]);
	for (size_t i = 0; i < node->n_children; i++)
		add_all_below(g, node->children[i]);
}

static void follow(struct walk *g, const struct rule_node *node, size_t i);

static void
follow_child(struct walk *g, const struct rule_node *child, size_t i)
{
	for (size_t r = 0; r < child->n_rules; r++) {
		if (may_match(g, child->rules[r], i + 1))
			add_edge(g, child->rules[r]);
	}
	follow(g, child, i + 1);
}

/* Follows the children that part `i` of the ref can select. */
static void
follow(struct walk *g, const struct rule_node *node, size_t i)
{
	const struct ast_term *part;
	const struct rule_node *child;

	if (i >= g->ref->n) {
		/* The node's own rules have already been added. */
		for (size_t k = 0; k < node->n_children; k++)
			add_all_below(g, node->children[k]);
		return;
	}
	part = g->ref->items[i];
	if (part->kind == TERM_SCALAR) {
		child = rule_node_child(node, part->scalar);
		if (child != NULL)
			follow_child(g, child, i);
		return;
	}
	for (size_t k = 0; k < node->n_children; k++) {
		child = node->children[k];
		if (known_vars_allow(g->known, part, child->key))
			follow_child(g, child, i);
	}
}

static void
follow_ref(struct walk *g, const struct ast_list *ref)
{
	if (ref->items[0]->kind != TERM_VAR || !str_eq(ref->items[0]->var, STR("data")))
		return;
	g->ref = ref;
	follow(g, g->compiled->root, 1);
}

/* Follows ground refs, and stops at the first ref that is not ground. */
static bool
collect_plain_refs(struct ast_visitor *visitor, struct ast_term *term)
{
	struct walk *g = visitor->ctx;

	if (term->kind != TERM_REF || !ast_is_var(term->list.items[0], "data"))
		return g->open;
	g->open |= ground_prefix(&term->list) < term->list.n;
	if (!g->open)
		follow_ref(g, &term->list);
	return true;
}

static bool
collect_refs(struct ast_visitor *visitor, struct ast_term *term)
{
	if (term->kind == TERM_REF)
		follow_ref(visitor->ctx, &term->list);
	return false;
}

/* Graph construction */

static void
number_rules(struct compiler *c, struct rule_graph *graph)
{
	struct compiled *compiled = c->compiled;

	for (size_t i = 0; i < compiled->n_rules; i++) {
		struct ast_rule *rule = compiled->rules[i];

		for (; rule != NULL; rule = rule->else_rule)
			graph->n++;
	}
	graph->nodes = arena_zalloc(c->arena, graph->n * sizeof(*graph->nodes));
	graph->n = 0;
	for (size_t i = 0; i < compiled->n_rules; i++) {
		struct ast_rule *first = compiled->rules[i];

		for (struct ast_rule *rule = first; rule != NULL; rule = rule->else_rule) {
			rule->has = first->has;
			rule->number = (uint32_t)graph->n;
			rule->path = rule != first && rule->head.ref == first->head.ref ?
			    first->path :
			    rule_path(c->arena, rule);
			graph->nodes[graph->n++].rule = rule;
		}
	}
}

/* Returns true if the expression was hoisted from the rule's head, whose
 * variables count as bound before the body. */
static bool
was_in_head(const struct ast_rule *rule, const struct ast_expr *expr)
{
	const struct ast_term *value = rule->head.value;

	return value != NULL && value->kind == TERM_VAR && expr->generated && expr_is_eq(expr) &&
	    expr->call.items[1]->kind == TERM_VAR && expr->call.items[2]->kind == TERM_REF &&
	    str_eq(expr->call.items[1]->var, value->var);
}

/* Adds the edges of a rule whose refs are all ground, which is the common case.
 * Returns false if the rule needs variable analysis. */
static bool
add_plain_edges(struct walk *g, struct ast_rule *rule)
{
	struct ast_visitor visitor = { .term = collect_plain_refs, .ctx = g, .no_constants = true };
	static const struct known_vars none;

	g->known = &none;
	g->open = false;
	ast_walk_body(&visitor, &rule->body);
	return !g->open;
}

static void
add_edges(struct compiler *c, struct walk *g, struct ast_rule *rule)
{
	struct ast_visitor visitor = { .term = collect_refs, .ctx = g, .no_constants = true };
	struct known_vars known = { 0 };
	struct var_set bound = { 0 };

	g->known = &known;
	g->bound = &bound;
	vars_collect_list(c->scratch, &bound, 0, &rule->head.args, 0);
	vars_collect_list(c->scratch, &bound, 0, &rule->head.ref->list, 1);
	if (rule->head.key != NULL)
		vars_collect_term(c->scratch, &bound, 0, rule->head.key);
	if (rule->head.value != NULL)
		vars_collect_term(c->scratch, &bound, 0, rule->head.value);
	for (size_t i = 0; i < rule->body.n; i++) {
		struct ast_expr *expr = rule->body.exprs[i];

		if (was_in_head(rule, expr))
			vars_collect_expr(c->scratch, &bound, 0, expr);
		ast_walk_expr(&visitor, expr);
		vars_collect_expr(c->scratch, &bound, 0, expr);
		known_vars_add(c, &known, expr);
	}
	arena_reset(c->scratch);
}

static void
reverse_edges(struct compiler *c, struct rule_graph *graph)
{
	uint32_t *first = arena_zalloc(c->arena, (graph->n + 2) * sizeof(*first));

	/* Count with an offset of two, so that the fill pass leaves each start
	 * index in place. */
	for (size_t i = 0; i < graph->n; i++) {
		for (size_t k = 0; k < graph->nodes[i].edges.n; k++)
			first[graph->nodes[i].edges.items[k].to + 2]++;
	}
	for (size_t i = 2; i < graph->n + 2; i++)
		first[i] += first[i - 1];
	graph->dependents = arena_array(c->arena, first[graph->n + 1], sizeof(*graph->dependents));
	for (size_t i = 0; i < graph->n; i++) {
		for (size_t k = 0; k < graph->nodes[i].edges.n; k++) {
			uint32_t to = graph->nodes[i].edges.items[k].to;

			graph->dependents[first[to + 1]++] = (uint32_t)i;
		}
	}
	graph->first_dependent = first;
}

void
graph_build(struct compiler *c)
{
	struct rule_graph *graph = arena_zalloc(c->arena, sizeof(*graph));
	struct arena *arena = arena_new();
	struct walk g;

	number_rules(c, graph);
	g = walk_init(c->compiled, arena, graph->n);
	for (size_t i = 0; i < graph->n; i++) {
		if (i + 1 < graph->n)
			ast_prefetch_rule(graph->nodes[i + 1].rule);
		g.node = &graph->nodes[i];
		g.found.n = 0;
		g.search++;
		if (!add_plain_edges(&g, g.node->rule)) {
			g.found.n = 0;
			g.search++;
			add_edges(c, &g, g.node->rule);
		}
		g.node->edges.items = arena_memdup(c->arena, g.found.items,
		    g.found.n * sizeof(*g.found.items));
		g.node->edges.n = g.found.n;
	}
	arena_free(arena);
	reverse_edges(c, graph);
	c->compiled->graph = graph;
}

/* Topological sort */

static int
location_cmp(const void *a, const void *b)
{
	const struct ast_rule *x = *(struct ast_rule *const *)a;
	const struct ast_rule *y = *(struct ast_rule *const *)b;
	int order = 0;

	if (x->loc.file != y->loc.file && x->loc.file != NULL && y->loc.file != NULL)
		order = strcmp(x->loc.file, y->loc.file);
	if (order == 0)
		order = (x->loc.row > y->loc.row) - (x->loc.row < y->loc.row);
	if (order == 0)
		order = (x->loc.col > y->loc.col) - (x->loc.col < y->loc.col);
	return order != 0 ? order : (x->number > y->number) - (x->number < y->number);
}

/* Sorts rules by source location, skipping the sort if they are already in order. */
static void
sort_by_location(struct ast_rule **rules, size_t n)
{
	size_t i = 1;

	while (i < n && location_cmp(&rules[i - 1], &rules[i]) < 0)
		i++;
	if (i < n)
		qsort(rules, n, sizeof(*rules), location_cmp);
}

struct order_step {
	struct ast_rule *rule;
	struct ast_rule **next; /* Dependencies not yet visited. */
	size_t n;
};

/* Returns a search frame with the rule's unvisited dependencies, sorted by location. */
static struct order_step
step_into(const struct rule_graph *graph, struct ast_rule *rule, const bool *visited,
    struct arena *arena)
{
	const struct rule_dependencies *node = &graph->nodes[rule->number];
	struct order_step step = { .rule = rule,
		.next = arena_array(arena, node->edges.n, sizeof(*step.next)) };

	for (size_t i = 0; i < node->edges.n; i++)
		if (!visited[node->edges.items[i].to])
			step.next[step.n++] = graph->nodes[node->edges.items[i].to].rule;
	sort_by_location(step.next, step.n);
	return step;
}

/* Appends the dependencies of `start` and then `start`, by iterative
 * depth-first search. Each rule is visited once, so `steps` needs one entry per
 * rule. */
static size_t
order_from(const struct rule_graph *graph, struct arena *arena, struct ast_rule *start,
    struct order_step *steps, bool *visited, struct ast_rule **order, size_t n_order)
{
	size_t n = 0;
	struct ast_rule *enter = visited[start->number] ? NULL : start;

	while (enter != NULL || n > 0) {
		struct order_step *top;

		if (enter != NULL) {
			visited[enter->number] = true;
			steps[n++] = step_into(graph, enter, visited, arena);
			enter = NULL;
		}
		top = &steps[n - 1];
		while (top->n > 0 && visited[top->next[0]->number]) {
			top->next++;
			top->n--;
		}
		if (top->n > 0) {
			enter = top->next[0];
		} else {
			order[n_order++] = top->rule;
			n--;
		}
	}
	return n_order;
}

struct ast_rule **
graph_topological_order(const struct rule_graph *graph, struct arena *arena)
{
	struct ast_rule **rules = arena_array(arena, graph->n, sizeof(*rules));
	struct ast_rule **order = arena_array(arena, graph->n, sizeof(*order));
	struct order_step *steps = arena_array(arena, graph->n, sizeof(*steps));
	bool *visited = arena_zalloc(arena, graph->n);
	size_t n = 0;

	for (size_t i = 0; i < graph->n; i++)
		rules[i] = graph->nodes[i].rule;
	sort_by_location(rules, graph->n);
	for (size_t i = 0; i < graph->n; i++)
		n = order_from(graph, arena, rules[i], steps, visited, order, n);
	return order;
}

uint32_t *
graph_affected(struct compiler *c, struct arena *arena, const struct ast_list *ref, size_t *ret_n)
{
	const struct rule_graph *graph = c->compiled->graph;
	struct walk g = walk_init(c->compiled, arena, graph->n);
	struct known_vars none = { 0 };
	uint32_t *affected = arena_array(arena, graph->n, sizeof(*affected));
	size_t n = 0;

	g.search = 1;
	g.known = &none;
	follow_ref(&g, ref);
	for (size_t i = 0; i < g.found.n; i++)
		affected[n++] = g.found.items[i].to;
	for (size_t i = 0; i < n; i++) {
		uint32_t at = graph->first_dependent[affected[i]];
		uint32_t end = graph->first_dependent[affected[i] + 1];

		for (; at < end; at++) {
			uint32_t rule = graph->dependents[at];

			if (g.seen[rule] == g.search)
				continue;
			g.seen[rule] = g.search;
			affected[n++] = rule;
		}
	}
	*ret_n = n;
	return affected;
}

static bool
collect_target(struct ast_visitor *visitor, struct ast_with *with)
{
	if (with->target->kind == TERM_REF)
		follow_ref(visitor->ctx, &with->target->list);
	return false;
}

bool *
graph_replaced(struct compiler *c, struct arena *arena)
{
	const struct rule_graph *graph = c->compiled->graph;
	struct walk g = walk_init(c->compiled, arena, graph->n);
	struct ast_visitor visitor = { .with = collect_target, .ctx = &g };
	struct known_vars none = { 0 };
	bool *replaced = arena_zalloc(arena, graph->n * sizeof(*replaced));

	g.search = 1;
	g.known = &none;
	for (size_t i = 0; i < graph->n; i++) {
		struct ast_rule *rule = graph->nodes[i].rule;

		visitor.no_terms = (rule->has & HAS_ANY_COMPS) == 0;
		if (rule->has & HAS_WITH)
			ast_walk_rule(&visitor, rule);
	}
	for (size_t i = 0; i < g.found.n; i++)
		replaced[g.found.items[i].to] = true;
	return replaced;
}

/* This is a depth-first search with an explicit stack. */
void
compiled_walk_dependencies(const struct compiled *compiled, const struct ast_rule *rule,
    struct ast_visitor *visitor)
{
	const struct rule_graph *graph = compiled->graph;
	bool *visited = mem_zalloc(graph->n * sizeof(*visited));
	VEC(uint32_t) pending = { 0 };

	vec_push(&pending, rule->number);
	while (pending.n != 0) {
		uint32_t number = vec_pop(&pending);
		const struct rule_dependencies *node = &graph->nodes[number];

		if (visited[number])
			continue;
		visited[number] = true;
		ast_walk_rule(visitor, node->rule);
		if (node->rule->else_rule != NULL)
			vec_push(&pending, node->rule->else_rule->number);
		for (size_t i = 0; i < node->edges.n; i++)
			vec_push(&pending, node->edges.items[i].to);
	}
	vec_fini(&pending);
	mem_free(visited);
}
