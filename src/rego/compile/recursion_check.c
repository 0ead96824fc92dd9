/* Rejects recursive rules by cycle detection in the dependency graph.
 *
 * A ref with variables depends on every rule that it can match. If a cycle
 * needs such a ref, the rule "may be" recursive, depending on run-time values.
 * That is also an error. */
#include "rego/compile/dependency_graph.h"

struct cycles {
	struct compiler *c;
	struct arena *arena; /* Working memory of the search. */
	struct rule_dependencies *nodes; /* The graph's nodes. */
	size_t n;
	uint32_t *seen; /* Per node, the last search that visited it. */
	uint32_t search;
};

/* Cycle detection */

/* A stack frame of the depth-first search. */
struct frame {
	uint32_t node;
	size_t next; /* The next edge to follow. */
};

/* Searches for a path from `start` back to itself. Returns its length, or 0. */
static size_t
search_cycle(struct cycles *g, size_t start, bool static_only, struct frame *path)
{
	size_t n = 0;

	g->search++;
	path[n++] = (struct frame){ .node = (uint32_t)start };
	while (n > 0) {
		struct frame *top = &path[n - 1];
		struct rule_dependencies *node = &g->nodes[top->node];
		struct rule_edge edge;

		if (top->next == node->edges.n) {
			n--;
			continue;
		}
		edge = node->edges.items[top->next++];
		if (static_only && !edge.is_static)
			continue;
		if (edge.to == start)
			return n;
		if (g->seen[edge.to] == g->search)
			continue;
		g->seen[edge.to] = g->search;
		path[n++] = (struct frame){ .node = edge.to };
	}
	return 0;
}

static const char *
rule_text(struct cycles *g, const struct ast_rule *rule)
{
	return list_text(g->c, &rule->path, rule->path.n);
}

/* Returns the edge that was followed from frame `i`. */
static const struct rule_edge *
edge_taken(const struct cycles *g, const struct frame *path, size_t i)
{
	return &g->nodes[path[i].node].edges.items[path[i].next - 1];
}

enum { CONDITIONS_MAX = 2 }; /* Conditions shown in a message. */

/* Finds the ref parts that must have specific values to refer to the target,
 * once per variable. Returns false if there are none or too many, or if a
 * variable needs two values or an impossible one. */
static bool
find_conditions(struct compiler *c, const struct ast_rule *rule, const struct ast_list *ref,
    const struct ast_rule *target, size_t parts[CONDITIONS_MAX], size_t *ret_n)
{
	size_t n = 0;

	for (size_t k = 1; k < MIN(ref->n, target->path.n); k++) {
		const struct ast_term *part = target->path.items[k];
		size_t i = 0;

		if (ref->items[k]->kind == TERM_SCALAR || part->kind != TERM_SCALAR ||
		    origin_is_constant(c, rule, ref, k))
			continue;
		while (i < n && !term_eq(ref->items[parts[i]], ref->items[k]))
			i++;
		if (i < n && !term_eq(target->path.items[parts[i]], part))
			return false;
		if (i < n)
			continue;
		if (n == CONDITIONS_MAX || !origin_admits(c, rule, ref, k, part->scalar))
			return false;
		parts[n++] = k;
	}
	*ret_n = n;
	return n > 0;
}

/* Appends the variable values for which the first dynamic edge closes the cycle. */
static void
explain(struct cycles *g, const struct frame *path, size_t i, struct buf *out)
{
	const struct rule_edge *edge = edge_taken(g, path, i);
	const struct ast_rule *rule = g->nodes[path[i].node].rule;
	const struct ast_rule *target = g->nodes[edge->to].rule;
	const struct ast_list *ref = edge->ref;
	size_t parts[CONDITIONS_MAX], n = 0;
	bool has_conditions = find_conditions(g->c, rule, ref, target, parts, &n);

	g->c->show_source_terms = true;
	buf_printf(out, " (%s", list_text(g->c, ref, MIN(ref->n, target->path.n)));
	if (i > 0)
		buf_printf(out, " in %s", rule_text(g, rule));
	buf_printf(out, " %s %s", has_conditions ? "refers to" : "could refer to",
	    rule_text(g, target));
	for (size_t k = 0; has_conditions && k < n; k++) {
		buf_printf(out, "%s%s is ", k == 0 ? " if " : " and ",
		    ref_text(g->c, ref->items[parts[k]]));
		value_to_rego(target->path.items[parts[k]]->scalar, out);
		origin_describe(g->c, rule, ref, parts[k], out);
	}
	g->c->show_source_terms = false;
	buf_add_byte(out, ')');
}

static void
report_cycle(struct cycles *g, size_t start, const struct frame *path, size_t n)
{
	const struct ast_rule *rule = g->nodes[start].rule;
	struct buf text = { 0 };
	size_t first_dynamic = n;

	for (size_t i = n; i-- > 0;) {
		if (!edge_taken(g, path, i)->is_static)
			first_dynamic = i;
	}
	for (size_t i = 0; i < n; i++)
		buf_printf(&text, "%s -> ", rule_text(g, g->nodes[path[i].node].rule));
	buf_add_c(&text, rule_text(g, rule));
	if (first_dynamic < n)
		explain(g, path, first_dynamic, &text);
	compile_error(g->c, REGO_RECURSION, &rule->loc, "rule %s %s recursive: %s",
	    rule_text(g, rule), first_dynamic < n ? "may be" : "is", buf_cstr(&text));
	buf_fini(&text);
}

static void
check_rule(struct cycles *g, size_t start, struct frame *path)
{
	size_t n = search_cycle(g, start, true, path);

	if (n == 0)
		n = search_cycle(g, start, false, path);
	if (n > 0)
		report_cycle(g, start, path, n);
}

/* Marks the rules that are on a cycle or lead to one, in a single depth-first
 * pass. Only those need a search of their own. */
static bool *
may_be_on_cycle(struct cycles *g, struct frame *path)
{
	enum { NEW, OPEN, ENDS, CYCLIC };
	unsigned char *state = arena_zalloc(g->arena, g->n + 1);
	bool *left = arena_zalloc(g->arena, g->n + 1);

	for (size_t start = 0; start < g->n; start++) {
		size_t n = 0;

		if (state[start] != NEW)
			continue;
		path[n++] = (struct frame){ .node = (uint32_t)start };
		state[start] = OPEN;
		while (n > 0) {
			struct frame *top = &path[n - 1];
			struct rule_dependencies *node = &g->nodes[top->node];
			uint32_t to;

			if (top->next == node->edges.n) {
				if (state[top->node] == OPEN)
					state[top->node] = ENDS;
				left[top->node] = state[top->node] == CYCLIC;
				n--;
				if (n > 0 && left[top->node])
					state[path[n - 1].node] = CYCLIC;
				continue;
			}
			to = node->edges.items[top->next++].to;
			if (state[to] == NEW) {
				state[to] = OPEN;
				path[n++] = (struct frame){ .node = to };
			} else if (state[to] != ENDS) {
				state[top->node] = CYCLIC;
			}
		}
	}
	return left;
}

void
stage_recursion(struct compiler *c)
{
	struct cycles g = { .c = c, .arena = arena_new() };
	struct frame *path;
	const bool *left;

	graph_build(c);
	g.nodes = c->compiled->graph->nodes;
	g.n = c->compiled->graph->n;
	g.seen = arena_zalloc(g.arena, g.n * sizeof(*g.seen));
	path = arena_array(g.arena, g.n + 1, sizeof(*path));
	left = may_be_on_cycle(&g, path);
	for (size_t i = 0; i < g.n && !c->errors->limit_reached; i++) {
		if (left[i])
			check_rule(&g, i, path);
	}
	arena_free(g.arena);
}
