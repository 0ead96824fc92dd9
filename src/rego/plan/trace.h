/* What an evaluation does, step by step, in the terms of OPA's topdown: for
 * explanations, profiles and coverage.
 *
 * Only policies and queries compiled with `trace` tell: their plans have
 * statements for it (IR_TRACE). All others run as if there were none. */
#pragma once

#include "rego/syntax/ast.h"
#include "value/value.h"

enum trace_op {
	TRACE_ENTER, /* a query, rule or body begins */
	TRACE_EXIT, /* it has a solution */
	TRACE_EVAL, /* an expression is tried */
	TRACE_REDO, /* more solutions are looked for */
	TRACE_FAIL, /* there was none */
	TRACE_NOTE, /* trace() was called */
	TRACE_INDEX, /* which rules may hold is known */
	TRACE_SAVE, /* partial evaluation keeps an expression */
	/* No events, but where some belong: OPA goes on with what asks for a
	 * rule inside of it, so what a rule does after its result comes when
	 * the expression that asked for it is done. */
	TRACE_HOLD, /* what follows comes later */
	TRACE_HOLD_END,
	TRACE_VALUE, /* of a partial rule: what it has made */
	TRACE_APART, /* a rule that no expression asked for: up to a release */
	TRACE_RELEASE, /* the expression evaluated last is done */
	TRACE_RELEASE_EARLY, /* nothing more of it is asked for */
};

enum trace_node { TRACE_NODE_BODY, TRACE_NODE_RULE, TRACE_NODE_EXPR };

struct trace_var {
	struct str name; /* the user's where there is one */
	struct str raw; /* as in the compiled expression */
	struct value value;
};

struct trace_event {
	enum trace_op op;
	enum trace_node node;
	uint64_t query, parent; /* numbers of the query and the one around it */
	struct str text; /* the node, as OPA writes it */
	const struct ast_loc *loc;
	unsigned index; /* of an expression, in its body as compiled */
	const struct ast_expr *expr; /* of an expression, else NULL */
	const struct ast_body *body; /* where an expression stands, or NULL */
	const struct ast_rule *rule; /* of a rule, else NULL */
	struct value value; /* where events are held, or with TRACE_VALUE */
	const char *message; /* "early", "(matched 1 rule)", the note; "" = none */
	const struct trace_var *vars; /* bound now; of this call only */
	size_t n_vars;
};

struct rego_trace {
	/* Everything it is given lives as long as policy, query and arena of
	 * the evaluation, but for `vars`. */
	void (*event)(void *ctx, const struct trace_event *event);
	void *ctx;
	bool vars; /* the variables are wanted */
	bool no_index; /* try all rules */
	bool no_early_exit; /* and all their solutions */
};
