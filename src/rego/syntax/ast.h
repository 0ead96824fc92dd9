/* The abstract syntax tree (AST) of Rego. The parser builds it, the compiler
 * stages rewrite it and the planner reads it.
 *
 * The node types mirror OPA's (ast.Module, ast.Rule, ast.Expr, ast.Term), so
 * that OPA's compiler stages can be followed step by step. All nodes live in
 * the compilation's arena. Stages modify them in place, so two parents share a
 * node only if they may change together. After compilation the tree is
 * immutable and any number of threads may read it. */
#pragma once

#include "value/value.h"

enum rego_version { REGO_V0, REGO_V1, REGO_V2 };

/* A source location. `text` is the source text that the node was parsed from. */
struct ast_loc {
	const char *file; /* NULL for a generated node without a location */
	unsigned row, col; /* 1-based, counted as OPA does */
	size_t offset;
	struct str text;
};

enum ast_term_kind {
	TERM_SCALAR, /* null, boolean, number, string: `scalar` */
	TERM_VAR, /* `var`; the wildcard "_" becomes "$0", "$1"... as in OPA */
	TERM_REF, /* `list`: head (var or call or any term), then operands */
	TERM_ARRAY, /* `list` */
	TERM_SET, /* `list`, in source order, not deduplicated */
	TERM_OBJECT, /* `object` */
	TERM_ARRAY_COMP, /* `comp`, key NULL */
	TERM_SET_COMP, /* `comp`, key NULL */
	TERM_OBJECT_COMP, /* `comp` */
	TERM_CALL, /* `list`: operator (a TERM_REF), then arguments */
	/* `parts` of $"...{x}...". Literal text and other constants are
	 * EXPR_TERMs of a scalar without `with`. A compiler stage rewrites the
	 * template to a call of internal.template_string. */
	TERM_TEMPLATE,
};

struct ast_term;
struct ast_expr;

struct ast_list {
	struct ast_term **items;
	size_t n;
};

struct ast_pair {
	struct ast_term *key, *val;
};

/* A conjunction of expressions. After parsing it is never empty: a missing body
 * becomes `true`. */
struct ast_body {
	struct ast_expr **exprs;
	size_t n;
};

struct ast_comp {
	struct ast_term *key; /* TERM_OBJECT_COMP only */
	struct ast_term *term; /* the element, or the value in an object */
	struct ast_body body;
};

/* Terms and expressions are numerous and every stage walks all of them, so they
 * are kept small. Locations and rarely used fields are stored out of line. */
struct ast_term {
	enum ast_term_kind kind;
	bool is_raw; /* a `raw` string or template, or a number written as .5 */
	/* set by the compiler: a sorted collection of constants, which stages
	 * may skip */
	bool is_constant;
	const struct ast_loc *loc; /* may be shared with other nodes */
	union { /* the first member is the largest, so an initializer zeroes all */
		struct ast_list list;
		struct value scalar;
		struct str var;
		struct {
			struct ast_pair *pairs;
			size_t n;
		} object;
		struct ast_comp *comp;
		struct ast_body parts; /* may be empty; not a conjunction */
	};
};

enum ast_expr_kind {
	EXPR_TERM, /* `term` alone: must be defined and not false */
	EXPR_CALL, /* `call`: operator (a TERM_REF such as plus, eq, data.p.f),
		    * then arguments; operators are calls as in OPA: `a = b` is
		    * eq(a, b), `a := b` is assign(a, b), `a == b` equal(a, b) */
	EXPR_SOME, /* `some x, y` declares; `some x in xs` has one symbol, a
		    * TERM_CALL of internal.member_2 or _3 */
	EXPR_EVERY,
	EXPR_NOT_BODY, /* `not { ... }` of future.keywords.not: `body` */
	EXPR_AND, /* future.keywords.and: `logic`; lowered to EXPR_NOT_BODYs */
	EXPR_OR, /* future.keywords.or: `logic`; lowered to EXPR_NOT_BODYs */
};

struct ast_with {
	struct ast_loc loc;
	struct ast_term *target; /* TERM_REF (or TERM_VAR input) */
	struct ast_term *value;
};

struct ast_every {
	struct ast_term *key; /* NULL if absent */
	struct ast_term *value;
	struct ast_term *domain;
	struct ast_body body;
};

/* An operand of `and` or `or`. */
struct ast_operand {
	struct ast_body body;
	bool braces; /* only a braced operand may declare variables */
	size_t end; /* source offset of its end, including a bracket */
};

struct ast_logic {
	struct ast_operand *operands;
	size_t n; /* at least 2; `a or b or c` has 3 */
};

struct ast_expr {
	enum ast_expr_kind kind;
	unsigned index; /* position in its body, as written */
	const struct ast_loc *loc; /* may be shared with other nodes */
	bool negated : 1;
	bool generated : 1; /* created by a compiler stage */
	bool from_assignment : 1; /* `:=` that the compiler rewrote to `=` */
	/* EXPR_NOT_BODY lowered from `and` or `or`; the body has one expression
	 * per operand */
	bool from_logic : 1;
	bool commented : 1; /* a template part that contains a comment */
	bool explicit_body; /* EXPR_NOT_BODY: written with braces */
	unsigned n_with;
	struct ast_with *with;
	union { /* the first member is the largest */
		struct ast_list call;
		struct ast_term *term;
		struct ast_list symbols;
		struct ast_every *every;
		struct ast_body body;
		struct ast_logic logic;
	};
};

_Static_assert(sizeof(struct ast_term) <= 32 && sizeof(struct ast_expr) <= 48,
    "terms and expressions dominate a policy's memory use");

/* A rule head. The parser always fills `ref`. `name` is set only if the ref is
 * a single variable.
 *
 *   p := 1           ref p, value 1
 *   p contains x     ref p, key x, value NULL
 *   p[x] { ... }     ref p, key x, value NULL (v0 partial set)
 *   p[x] := y        ref p[x], key x, value y (partial object)
 *   p.q[x].r := 1    ref p.q[x].r, value 1
 *   f(a, b) := c     ref f, args a and b, value c */
struct ast_head {
	struct ast_loc loc;
	struct str name; /* empty if the ref has several parts */
	struct ast_term *ref; /* TERM_REF, as written, without the package */
	struct ast_list args;
	struct ast_term *key; /* the partial set's member or partial object's key */
	struct ast_term *value; /* `true` if no value is written */
	bool has_args; /* also true for f(), whose list is empty */
	bool assign; /* written with := */
	bool shows_name; /* OPA's AST has a name although the ref has two parts */
	bool generated_value; /* the value `true` is implicit */
	bool contains; /* a partial set: `contains`, or v0's p[x] */
	bool has_contains_keyword; /* the `contains` keyword is written (for v1 checks) */
};

struct ast_module;
struct ast_annotation; /* annotations.h */

/* Annotations in source order. */
struct ast_annotations {
	struct ast_annotation **items;
	size_t n;
};

enum { AST_EXTENT_MAX = 16 << 10 };

struct ast_rule {
	struct ast_loc loc;
	bool is_default : 1;
	bool has_if : 1; /* the `if` keyword is written (for v1 checks) */
	bool generated_body : 1; /* the body `true` is implicit */
	bool synthetic : 1; /* generated by a tool, not in the source */
	uint16_t extent; /* bytes of nodes from this address on, for ast_prefetch_rule() */
	unsigned has; /* set by the compiler: flags for the constructs in the rule */
	struct ast_head head;
	struct ast_body body;
	/* next branch, or NULL; its head has the ref and its own copy of the args */
	struct ast_rule *else_rule;
	struct ast_module *module;
	struct ast_list path; /* set by the compiler: data.<package>.<head's ref> */
	struct ast_annotations annotations; /* document-scoped and rule-scoped */
	struct ast_annotations own_annotations; /* rule-scoped, directly above the rule */
	uint32_t number; /* set by the compiler: index in the rule graph */
};

struct ast_import {
	struct ast_loc loc;
	struct ast_term *path; /* TERM_REF */
	struct str alias; /* empty if there is no alias */
	struct ast_loc alias_loc;
};

struct ast_comment {
	struct ast_loc loc;
	struct str text; /* the text after '#' */
};

struct ast_module {
	const char *file;
	/* as parsed; importing rego.v1 or rego.v2 raises it to that version */
	enum rego_version version;
	/* future.keywords.not is imported: a negation covers everything that
	 * its expression expands to */
	bool not_keyword;
	struct ast_loc package_loc;
	struct ast_term *package; /* TERM_REF that begins with the var `data` */
	struct ast_import *imports;
	size_t n_imports;
	struct ast_rule **rules;
	size_t n_rules;
	struct ast_comment *comments;
	size_t n_comments;
	struct ast_annotations annotations;
	bool annotated; /* the comments have been parsed for annotations */
};
