/* What the files of the regular expressions share. */
#pragma once

#include "rego/regex/regex.h"

enum {
	RUNE_MAX = 0x10ffff,
	REGEX_HEIGHT_MAX = 1000, /* of the tree */
	REGEX_COPIES_MAX = 1000, /* of one part, by nested repetition */
	REGEX_SIZE_MAX = 3355443, /* instructions: Go's 128 MiB of 40 bytes */
	BUDGET_STRIDE = 1024, /* steps between two looks at the budget */
	REGEX_RUNES_MAX = 33554432, /* bounds of ranges of all classes */
};

/* -- classes --------------------------------------------------------------- */

struct range {
	uint32_t lo, hi;
};

struct class {
	struct range *items;
	size_t n, cap;
};

struct parser;

/* All but class_add want and leave a sorted class of separate ranges, which
 * class_clean makes. False: the budget is spent. */
bool class_add(struct parser *p, struct class *class, uint32_t lo, uint32_t hi);
void class_clean(struct class *class);
bool class_negate(struct parser *p, struct class *class);
/* Adds what differs in case only. */
bool class_fold(struct parser *p, struct class *class);
bool class_add_all(struct parser *p, struct class *class,
    const struct class *from);
/* The runes that differ from this in case only, itself included. */
bool class_add_folded(struct parser *p, struct class *class, uint32_t rune);

/* A group of Perl ("\\d") or POSIX ("[:alpha:]"), not negated, or of Unicode
 * by name ("Lu", "Greek", "letter"); *ret_known = false: there is none. */
bool class_add_perl(struct parser *p, struct class *class, char letter,
    bool *ret_known);
bool class_add_posix(struct parser *p, struct class *class, struct str name,
    bool *ret_known);
bool class_add_unicode(struct parser *p, struct class *class, struct str name,
    bool *ret_known);

/* -- the tree -------------------------------------------------------------- */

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
	NODE__PSEUDO, /* what follows is on the parser's stack only */
	NODE_PAREN = NODE__PSEUDO,
	NODE_BAR,
};

/* What must hold between two runes, as bits. */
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
	bool folded; /* RUNE: was spelt in any case, and is the class */
	bool nullable; /* may match "" */
	uint32_t arg; /* the rune, the assertion, the number of the group; the
		       * parser's flags before a PAREN */
	int min, max; /* REPEAT */
	struct class class;
	struct node **subs;
	uint32_t n_subs;
	uint32_t height, copies; /* for the limits */
	uint64_t size; /* instructions at most */
};

struct parser {
	struct arena *arena; /* the tree's */
	const struct regex_budget *budget;
	struct diag *diag;
	struct str pattern;
	size_t at;
	unsigned flags; /* enum parse_flag */
	size_t n_runes;
	VEC(struct node *) stack;
	VEC(struct str) names; /* of the groups, from 0 */
	enum err failure; /* set together with a false result */
};

/* The tree of the whole pattern, in the parser's arena. False: p->failure. */
bool parser_run(struct parser *p, struct node **ret);
/* Records Go's error about a part of the pattern; always false. */
bool parser_fail(struct parser *p, const char *what, struct str part);
/* Records that the budget is spent; always false. */
bool parser_stop(struct parser *p);

/* Flags as Go has them in (?i) and the like. */
enum parse_flag {
	PARSE_FOLD = 1, /* i */
	PARSE_LINES = 2, /* m */
	PARSE_DOT_NL = 4, /* s */
	PARSE_LAZY = 8, /* U */
};

/* At a backslash: an escaped rune. */
bool parser_escape(struct parser *p, uint32_t *ret);
/* At a backslash: \d, \pL and the like become a class; *ret_is = false where
 * it is something else. */
bool parser_class_escape(struct parser *p, struct class *class, bool *ret_is);
/* At a '[': the class. */
bool parser_class(struct parser *p, struct class *ret);

/* -- the program ----------------------------------------------------------- */

enum inst_op {
	INST_MATCH,
	INST_FAIL,
	INST_RUNE, /* arg, then out */
	INST_ANY,
	INST_ANY_NOT_NL,
	INST_CLASS, /* arg: index of the class */
	INST_ASSERT, /* arg: enum assertion */
	INST_CAPTURE, /* arg: index of the place */
	INST_SPLIT, /* out first, then arg */
};

struct inst {
	uint32_t op, out, arg;
};

struct program_class {
	const struct range *ranges;
	uint32_t n;
	uint64_t ascii[2]; /* a bit for each */
};

struct thread {
	uint32_t pc;
	uint32_t *places; /* NULL: an instruction that was gone through */
};

/* Instructions in the order of their priority; each at most once. */
struct queue {
	struct thread *dense;
	uint32_t *sparse;
	uint32_t n;
};

struct regex {
	struct arena *arena; /* all below */
	struct inst *insts;
	uint32_t n_insts, start;
	struct program_class *classes;
	uint32_t n_classes;
	struct str *names;
	size_t n_groups;
	struct str prefix; /* each match begins with it */
	bool literal; /* and is no more than that */
	bool anchored; /* at the begin of the text */
	bool asserts; /* it has assertions */

	/* The machine, made with the first search. */
	struct queue now, next;
	uint32_t *stack; /* three numbers an entry */
	VEC(uint32_t *) spare; /* places that no thread has, in the arena */
	size_t n_places; /* of each */
};

/* Compiles the tree into `regex`, whose arena it uses. False: the budget. */
bool program_build(struct regex *regex, struct node *tree,
    const struct regex_budget *budget);
