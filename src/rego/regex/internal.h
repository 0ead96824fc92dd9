/* Internal types of the regex engine: character classes, the syntax tree, the
 * parser and the compiled program. */
#pragma once

#include "rego/regex/regex.h"

enum {
	RUNE_MAX = 0x10ffff,
	REGEX_HEIGHT_MAX = 1000, /* height of the syntax tree */
	REGEX_COPIES_MAX = 1000, /* copies of a node by nested repetition */
	REGEX_SIZE_MAX = 3355443, /* instructions; Go's 128 MiB at 40 bytes each */
	BUDGET_STRIDE = 1024, /* steps between budget checks */
	REGEX_RUNES_MAX = 33554432, /* range bounds in all classes */
};

/* -- classes --------------------------------------------------------------- */

struct range {
	uint32_t lo, hi;
};

struct class
{
	struct range *items;
	size_t n, cap;
};

struct parser;

/* Appends a range; class_normalize() restores the order. Like the other class
 * functions, returns false if the budget is exhausted. */
bool class_add(struct parser *p, struct class *class, uint32_t lo, uint32_t hi);

/* Sorts a class and merges overlapping and adjacent ranges. */
void class_normalize(struct class *class);

/* Complements a normalized class. */
bool class_negate(struct parser *p, struct class *class);
/* Adds the case variants of all runes and normalizes the class. */
bool class_fold(struct parser *p, struct class *class);

/* Appends all ranges of `from`. */
bool class_add_all(struct parser *p, struct class *class, const struct class *from);
/* Appends a rune and its case variants. */
bool class_add_folded(struct parser *p, struct class *class, uint32_t rune);

/* Appends the Perl class for a letter such as 'd'. Clears `*ret_known` if there
 * is none. */
bool class_add_perl(struct parser *p, struct class *class, char letter, bool *ret_known);

/* Appends a POSIX class such as "alpha". Clears `*ret_known` if there is none. */
bool class_add_posix(struct parser *p, struct class *class, struct str name, bool *ret_known);

/* Appends a Unicode category or script such as "Lu" or "Greek". Clears
 * `*ret_known` if there is none. */
bool class_add_unicode(struct parser *p, struct class *class, struct str name, bool *ret_known);

/* -- syntax tree -- */

enum node_op {
	NODE_EMPTY, /* matches "" */
	NODE_FAIL, /* matches nothing */
	NODE_RUNE,
	NODE_CLASS,
	NODE_ANY,
	NODE_ANY_NOT_NL,
	NODE_ASSERT, /* one of enum assertion */
	NODE_CAPTURE,
	NODE_REPEAT, /* min to max times */
	NODE_CONCAT,
	NODE_ALTERNATE,
	NODE__PSEUDO, /* markers that occur only on the parser's stack */
	NODE_PAREN = NODE__PSEUDO,
	NODE_BAR,
};

/* Zero-width assertions, as bits. */
enum assertion {
	ASSERT_BEGIN_TEXT = 1,
	ASSERT_END_TEXT = 2,
	ASSERT_BEGIN_LINE = 4,
	ASSERT_END_LINE = 8,
	ASSERT_WORD = 16,
	ASSERT_NOT_WORD = 32,
};

enum { REPEAT_UNBOUNDED = -1 };

struct node {
	uint8_t op; /* enum node_op */
	bool greedy; /* REPEAT */
	bool folded; /* a case-folded literal, stored as a class */
	bool nullable; /* may match "" */
	uint32_t arg; /* the rune, assertion or group number; for NODE_PAREN, the saved flags */
	int min, max; /* REPEAT */
	struct class class;
	struct node **subs;
	uint32_t n_subs;
	uint32_t height, copies; /* for the limits */
	uint64_t size; /* upper bound on instructions */
};

struct parser {
	struct arena *arena; /* holds the tree */
	const struct regex_budget *budget;
	struct diag *diag;
	struct str pattern;
	size_t at;
	unsigned flags; /* enum parse_flag */
	size_t n_runes;
	VEC(struct node *) stack;
	VEC(struct str) names; /* capture group names, by number */
	enum err failure; /* set whenever a function returns false */
};

/* Parses the whole pattern into a tree in the parser's arena. On failure
 * returns false and sets p->failure. */
bool parser_run(struct parser *p, struct node **ret);
/* Records Go's syntax error for `part` of the pattern and returns false. */
bool parser_fail(struct parser *p, const char *message, struct str part);
/* Records that the budget is exhausted and returns false. */
bool parser_budget_exceeded(struct parser *p);

/* The inline flags, as in (?i). */
enum parse_flag {
	PARSE_FOLD = 1, /* i */
	PARSE_LINES = 2, /* m */
	PARSE_DOT_NL = 4, /* s */
	PARSE_LAZY = 8, /* U */
};

/* Parses an escaped rune, starting at its backslash. */
bool parser_escape(struct parser *p, uint32_t *ret);
/* Parses a class escape such as \d or \pL into `class`. Clears `*ret_matched`
 * if none starts here. */
bool parser_class_escape(struct parser *p, struct class *class, bool *ret_matched);
/* Parses a bracket expression, starting at its '['. */
bool parser_class(struct parser *p, struct class *ret);

/* -- program -- */

enum inst_op {
	INST_MATCH,
	INST_FAIL,
	INST_RUNE, /* matches arg, continues at out */
	INST_ANY,
	INST_ANY_NOT_NL,
	INST_CLASS, /* arg: index of the class */
	INST_ASSERT, /* arg: enum assertion */
	INST_CAPTURE, /* arg: capture slot */
	INST_SPLIT, /* tries out first, then arg */
};

struct inst {
	uint32_t op, out, arg;
};

struct program_class {
	const struct range *ranges;
	uint32_t n;
	uint64_t ascii[2]; /* bitmap of the ASCII members */
};

struct thread {
	uint32_t pc;
	uint32_t *captures; /* capture slots; NULL for a non-consuming instruction */
};

/* A thread list in priority order, as a sparse set: each instruction occurs at
 * most once. */
struct queue {
	struct thread *dense;
	uint32_t *sparse;
	uint32_t n;
};

struct regex {
	struct arena *arena; /* holds everything below */
	struct inst *insts;
	uint32_t n_insts, start;
	struct program_class *classes;
	struct str *names;
	size_t n_groups;
	struct str prefix; /* literal prefix of every match */
	bool literal; /* the pattern is exactly that prefix */
	bool anchored; /* matches only at the start of the text */
	bool asserts; /* contains assertions */

	/* The VM's working memory, allocated by the first search. */
	struct queue now, next;
	uint32_t *stack; /* three words per entry */
	VEC(uint32_t *) spare; /* unused capture arrays, in the arena */
	size_t n_captures; /* slots per capture array */
};

/* Compiles the tree into `regex`, using its arena. Returns false if the budget
 * is exhausted. */
bool program_build(struct regex *regex, struct node *tree, const struct regex_budget *budget);
