/* Which rules depend on which. Inside of compile/ only. */
#pragma once

#include "rego/compile/compiler.h"

struct rule_edge {
	uint32_t to;
	bool is_static; /* whatever the variables of the ref hold */
	const struct ast_list *ref; /* the first that makes the edge */
};

/* A rule (each else is one of its own) and those it may depend on. */
struct rule_dependencies {
	struct ast_rule *rule; /* whose `number` is its place in the graph */
	struct {
		const struct rule_edge *items;
		size_t n;
	} edges;
};

/* Immutable once it is made. */
struct rule_graph {
	struct rule_dependencies *nodes;
	size_t n;
	/* Those that depend on node i: from dependents[first_dependent[i]] up
	 * to dependents[first_dependent[i + 1]]. */
	uint32_t *first_dependent, *dependents;
};

/* Makes c->compiled->graph; gives the rules their numbers and paths. */
void graph_make(struct compiler *c);
/* Appends where the part `i` of a ref in the rule's body gets its value, as in
 * " (x comes from input.x)"; nothing where that is not known. */
void origin_note(struct compiler *c, const struct ast_rule *rule,
    const struct ast_list *ref, size_t i, struct buf *out);
/* Could the part be that scalar? False where a builtin makes only others. */
bool origin_admits(struct compiler *c, const struct ast_rule *rule,
    const struct ast_list *ref, size_t i, struct value value);
/* Is that a constant, which is no condition? */
bool origin_is_constant(struct compiler *c, const struct ast_rule *rule,
    const struct ast_list *ref, size_t i);
/* The rules, those first that others depend on; else by their places. There
 * must be no cycle. Lives in `arena`. */
struct ast_rule **graph_order(const struct rule_graph *graph,
    struct arena *arena);
/* The numbers of the rules that `ref` may mean, and of all that depend on
 * them; `*ret_n` of them, in `arena`. */
uint32_t *graph_affected(struct compiler *c, struct arena *arena,
    const struct ast_list *ref, size_t *ret_n);
/* By their numbers: may a `with` somewhere replace the rule? In `arena`. */
bool *graph_replaced(struct compiler *c, struct arena *arena);
