/* Trace events in the form of OPA's topdown tracer, for explanations, profiling
 * and coverage.
 *
 * Only policies and queries compiled with `trace` emit events, because only
 * their IR contains IR_TRACE statements. Others pay nothing for tracing. */
#pragma once

#include "rego/syntax/ast.h"
#include "value/value.h"

enum trace_op {
	TRACE_ENTER, /* A query, a rule or a body starts. */
	TRACE_EXIT, /* It has a solution. */
	TRACE_EVAL, /* An expression is evaluated. */
	TRACE_REDO, /* The search for more solutions resumes. */
	TRACE_FAIL, /* There was no solution. */
	TRACE_NOTE, /* trace() was called. */
	TRACE_INDEX, /* The rule index selected the candidate rules. */
	TRACE_SAVE, /* Partial evaluation saved an expression. */
	/* The remaining values are ordering markers, not events. OPA continues
	 * the caller inside a rule's solution, so the events after a rule's
	 * result belong after the calling expression. */
	TRACE_HOLD, /* Defers the following events. */
	TRACE_HOLD_END,
	TRACE_VALUE, /* Carries the value of a partial rule. */
	TRACE_DETACHED, /* Starts a rule that no expression refers to, until the next release. */
	TRACE_RELEASE, /* The most recent expression is finished. */
	TRACE_RELEASE_EARLY, /* The expression is finished by an early exit. */
};

enum trace_node { TRACE_NODE_BODY, TRACE_NODE_RULE, TRACE_NODE_EXPR };

struct trace_var {
	struct str name; /* The source name, if there is one. */
	struct str raw; /* The name in the compiled expression. */
	struct value value;
};

struct trace_event {
	enum trace_op op;
	enum trace_node node;
	uint64_t query, parent; /* The IDs of the query and its parent. */
	struct str text; /* The node, formatted as OPA does. */
	const struct ast_loc *loc;
	unsigned index; /* The expression's index in the compiled body. */
	const struct ast_expr *expr; /* NULL unless the node is an expression. */
	const struct ast_body *body; /* The expression's body, or NULL. */
	const struct ast_rule *rule; /* NULL unless the node is a rule. */
	struct value value; /* For TRACE_HOLD and TRACE_VALUE. */
	const char *message; /* "early", "(matched 1 rule)", a note, or "". */
	const struct trace_var *vars; /* Valid only during the callback. */
	size_t n_vars;
};

struct rego_trace {
	/* Called for each event. Except for `vars`, the event's data lives as
	 * long as the policy, the query and the evaluation's arena. */
	void (*event)(void *ctx, const struct trace_event *event);
	void *ctx;
	bool vars; /* Includes variable values in events. */
	bool no_index; /* Disables rule indexing. */
	bool no_early_exit; /* Disables early exit. */
};
