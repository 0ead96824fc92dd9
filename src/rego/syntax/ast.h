/* The syntax tree of Rego: what the parser makes, the compile stages rewrite
 * and the planner reads.
 *
 * The shapes are OPA's (ast.Module, ast.Rule, ast.Expr, ast.Term), so that
 * its stages can be followed step by step. All of it lives in one arena, the
 * compilation's; compile stages change it in place, nothing is shared between
 * two parents unless both may change together. After compilation it is
 * immutable and may be read by many threads. */
#pragma once

#include "value/value.h"

enum rego_version { REGO_V0, REGO_V1, REGO_V2 };

/* Where something stands. `text` is the source text it was parsed from. */
struct ast_loc {
	const char *file; /* NULL for generated nodes without a place */
	unsigned row, col; /* 1-based; col counts bytes as OPA does */
	size_t offset;
	struct str text;
};

enum ast_term_kind {
	TERM_SCALAR, /* null, boolean, number, string: `scalar` */
	TERM_VAR, /* `var`; "_" becomes "$0", "$1"... as wildcards in OPA */
	TERM_REF, /* `list`: head (var or call or any term), then operands */
	TERM_ARRAY, /* `list` */
	TERM_SET, /* `list`, in source order, not deduplicated */
	TERM_OBJECT, /* `object` */
	TERM_ARRAY_COMP, /* `comp`, key NULL */
	TERM_SET_COMP, /* `comp`, key NULL */
	TERM_OBJECT_COMP, /* `comp` */
	TERM_CALL, /* `list`: operator (a TERM_REF), then arguments */
	TERM_TEMPLATE, /* `parts` of $"...{x}...": texts and other constants are
			* EXPR_TERMs of a scalar without `with`. A stage turns
			* it into a call of internal.template_string. */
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

/* A conjunction. Never empty after parsing (an empty one is `true`). */
struct ast_body {
	struct ast_expr **exprs;
	size_t n;
};

struct ast_comp {
	struct ast_term *key; /* TERM_OBJECT_COMP only */
	struct ast_term *term; /* the element, or the value of an object's */
	struct ast_body body;
};

/* Of terms and expressions there are many, and each stage walks them all. So
 * they are small: where they stand, and what few have, is elsewhere. */
struct ast_term {
	enum ast_term_kind kind;
	bool is_raw; /* a `raw` string or template, or a number without the 0
		      * before its point */
	bool is_constant; /* the compiler's: a collection of constants, in order,
			   * which its stages need not look into */
	const struct ast_loc *loc; /* may be that of other nodes, too */
	union { /* the first is whole, so that an initialiser zeroes all */
		struct ast_list list;
		struct value scalar;
		struct str var;
		struct {
			struct ast_pair *pairs;
			size_t n;
		} object;
		struct ast_comp *comp;
		struct ast_body parts; /* maybe none; no conjunction */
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
	EXPR_AND, /* of future.keywords.and: `logic`, which a stage turns */
	EXPR_OR, /* into EXPR_NOT_BODYs */
};

struct ast_with {
	struct ast_loc loc;
	struct ast_term *target; /* TERM_REF (or TERM_VAR input) */
	struct ast_term *value;
};

struct ast_every {
	struct ast_term *key; /* NULL when there is none */
	struct ast_term *value;
	struct ast_term *domain;
	struct ast_body body;
};

/* One side of `and` or `or`. */
struct ast_operand {
	struct ast_body body;
	bool braces; /* written; only then it may declare variables */
	size_t end; /* where it ends in the source, its bracket included */
};

struct ast_logic {
	struct ast_operand *operands;
	size_t n; /* 2 at least: `a or b or c` has 3 */
};

struct ast_expr {
	enum ast_expr_kind kind;
	unsigned index; /* position in its body, as written */
	const struct ast_loc *loc; /* as a term's */
	bool negated : 1;
	bool generated : 1; /* made by a compile stage */
	bool from_assignment : 1; /* was `:=` before the compiler made it `=` */
	bool of_logic : 1; /* EXPR_NOT_BODY: made of `and` or `or`, its body has
			    * just one for each operand */
	bool commented : 1; /* a part of a template, with a comment beside it */
	bool explicit_body; /* EXPR_NOT_BODY: written with braces */
	unsigned n_with;
	struct ast_with *with;
	union { /* as a term's */
		struct ast_list call;
		struct ast_term *term;
		struct ast_list symbols;
		struct ast_every *every;
		struct ast_body body;
		struct ast_logic logic;
	};
};

_Static_assert(sizeof(struct ast_term) <= 32 && sizeof(struct ast_expr) <= 48,
    "most of a policy's memory is these");

/* A rule's head. The parser always fills `ref`; `name` is its first variable
 * where that is all of it.
 *
 *	p := 1			ref p, value 1
 *	p contains x		ref p, key x, value NULL
 *	p[x] { v0 }		ref p, key x, value NULL (partial set)
 *	p[x] := y		ref p[x], value y (partial object); v0's p[x] = y
 *				too: key x and value y as in OPA's Head
 *	p.q[x].r := 1		ref p.q[x].r, value 1
 *	f(a, b) := c		ref f, args, value c */
struct ast_head {
	struct ast_loc loc;
	struct str name; /* empty where the ref has more than one part */
	struct ast_term *ref; /* TERM_REF, as written, without the package */
	struct ast_list args;
	struct ast_term *key; /* the member of a partial set, or see above */
	struct ast_term *value; /* `true` where none is written */
	bool has_args; /* f() has args but none of them */
	bool assign; /* := */
	bool shows_name; /* OPA's tree names it, though it has two parts */
	bool generated_value; /* nobody wrote the value `true` */
	bool contains; /* a partial set: `contains`, or v0's p[x] */
	bool contains_word; /* `contains` is written (v1 checks need it) */
};

struct ast_module;
struct ast_annotation; /* annotations.h */

/* Annotations in the order of their lines. */
struct ast_annotations {
	struct ast_annotation **items;
	size_t n;
};

enum { AST_EXTENT_MAX = 16 << 10 };

struct ast_rule {
	struct ast_loc loc;
	bool is_default : 1;
	bool has_if : 1; /* the `if` keyword was there (v1 checks need it) */
	bool generated_body : 1; /* nobody wrote the body `true` */
	bool added : 1; /* nobody wrote the rule: a tool needs it */
	uint16_t extent; /* bytes from here on that are its nodes: ast_foresee() */
	unsigned has; /* the compiler's: what its stages will find in it */
	struct ast_head head;
	struct ast_body body;
	struct ast_rule *else_rule; /* NULL = end of the chain; its head has
				     * the ref and its own copy of the args */
	struct ast_module *module;
	struct ast_list path; /* the compiler's: data.<package>.<head's ref> */
	struct ast_annotations annotations; /* its document's, and its own */
	struct ast_annotations own; /* of rule scope, right above it */
	uint32_t number; /* the compiler's, in its graph of rules */
};

struct ast_import {
	struct ast_loc loc;
	struct ast_term *path; /* TERM_REF */
	struct str alias; /* empty = none */
	struct ast_loc alias_loc;
};

struct ast_comment {
	struct ast_loc loc;
	struct str text; /* behind the '#' */
};

struct ast_module {
	const char *file;
	enum rego_version version; /* as parsed; import rego.v1 makes it v1 at
				    * least, import rego.v2 makes it v2 */
	bool not_keyword; /* imports future.keywords.not: negation scopes all
			   * that its expression expands to */
	struct ast_loc package_loc;
	struct ast_term *package; /* TERM_REF that begins with the var `data` */
	struct ast_import *imports;
	size_t n_imports;
	struct ast_rule **rules;
	size_t n_rules;
	struct ast_comment *comments;
	size_t n_comments;
	struct ast_annotations annotations;
	bool annotated; /* the comments were read for annotations */
};
