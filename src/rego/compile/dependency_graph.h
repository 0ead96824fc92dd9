/* The rule dependency graph. Internal to the compiler. */
#pragma once

#include "rego/compile/internal.h"

struct rule_edge {
	uint32_t to;
	bool is_static; /* The edge exists for all values of the ref's variables. */
	const struct ast_list *ref; /* The first ref that creates the edge. */
};

/* A rule and its possible dependencies. Each `else` branch is a separate node. */
struct rule_dependencies {
	struct ast_rule *rule; /* Its `number` is the index of this node. */
	struct {
		const struct rule_edge *items;
		size_t n;
	} edges;
};

/* Immutable after construction. */
struct rule_graph {
	struct rule_dependencies *nodes;
	size_t n;
	/* Reverse edges in compressed sparse row form: the dependents of node i
	 * are at indexes first_dependent[i] to first_dependent[i + 1] - 1. */
	uint32_t *first_dependent, *dependents;
};

/* Builds c->compiled->graph and sets the number and the path of each rule. */
void graph_build(struct compiler *c);
/* Appends the source of the value of part `i` of a ref in the rule's body, such
 * as " (x comes from input.x)". Appends nothing if the source is unknown. */
void origin_describe(struct compiler *c, const struct ast_rule *rule, const struct ast_list *ref,
    size_t i, struct buf *out);
/* Returns false if part `i` cannot equal `value` because a builtin with another
 * result type computes it. */
bool origin_admits(struct compiler *c, const struct ast_rule *rule, const struct ast_list *ref,
    size_t i, struct value value);
/* Returns true if part `i` is a scalar or a variable bound to one. */
bool origin_is_constant(struct compiler *c, const struct ast_rule *rule, const struct ast_list *ref,
    size_t i);
/* Returns the rules in topological order, dependencies first, in `arena`. Ties
 * are ordered by source location. The graph must be acyclic. */
struct ast_rule **graph_topological_order(const struct rule_graph *graph, struct arena *arena);
/* Returns the numbers of the rules that `ref` may refer to and of their
 * transitive dependents, in `arena`. */
uint32_t *graph_affected(struct compiler *c, struct arena *arena, const struct ast_list *ref,
    size_t *ret_n);
/* Returns an array in `arena`, indexed by rule number, that marks the rules
 * that some `with` modifier may replace. */
bool *graph_replaced(struct compiler *c, struct arena *arena);
