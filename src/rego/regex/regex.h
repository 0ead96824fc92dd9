/* A linear-time regular expression engine with RE2 syntax and the semantics of
 * Go's regexp package: no backreferences, and leftmost-first matching as in
 * Perl.
 *
 * A pattern is parsed into a tree, compiled to an NFA program and run by a Pike
 * VM (R. Cox, "Regular Expression Matching: the Virtual Machine Approach"). The
 * limits on nesting, repetition and size are Go's. */
#pragma once

#include "value/value.h"

struct regex;

/* Callbacks that limit the work and memory of a compilation or search. */
struct regex_budget {
	void *owner;
	/* Spends `n` steps. Returning false ends the operation with ERR_LIMIT. */
	bool (*spend)(void *owner, uint64_t n);
	/* Returns true if the engine may hold `bytes` bytes. */
	bool (*room)(void *owner, size_t bytes);
};

enum { REGEX_NONE = UINT32_MAX }; /* offset of a group that did not match */

/* Compiles a pattern, without borrowing it. Returns ERR_SYNTAX with Go's
 * message, or ERR_LIMIT if the budget is exhausted. */
MUST_CHECK enum err regex_compile(struct str pattern, const struct regex_budget *budget,
    struct regex **ret, struct diag *diag);

/* Frees a regex. Accepts NULL. */
void regex_free(struct regex *regex);
/* Returns a cheap copy that borrows the program of `original` and has its own
 * search memory. Any number of threads may share `original`, provided that it
 * is never searched with. */
struct regex *regex_share(const struct regex *original);
/* Returns the bytes of memory that the regex holds. */
size_t regex_bytes(const struct regex *regex);

/* Returns the number of capture groups, including group 0 for the whole match. */
size_t regex_n_groups(const struct regex *regex);
/* Returns the name of group `i`, or an empty string. */
struct str regex_group_name(const struct regex *regex, size_t i);

/* Searches `text` from byte `from`, which must start a code point. For the
 * first n / 2 groups, stores the start and end of group i in captures[2 * i]
 * and captures[2 * i + 1], or REGEX_NONE. With n = 0 it only tests for a match.
 * Not thread-safe for one regex. Returns ERR_LIMIT if the budget is exhausted. */
MUST_CHECK enum err regex_search(struct regex *regex, struct str text, size_t from,
    const struct regex_budget *budget, uint32_t *captures, size_t n, bool *ret_found);

/* An iterator over successive matches. Like Go's FindAll, it skips an empty
 * match that adjoins the previous one. Set `regex`, `text` and `budget`, and
 * zero the rest. */
struct regex_iterator {
	struct regex *regex;
	struct str text;
	const struct regex_budget *budget;
	size_t at;
	size_t end_before; /* 1 + the end of the previous match */
};

/* Finds the next match and reports it like regex_search(). `n` must be at least 2. */
MUST_CHECK enum err regex_next(struct regex_iterator *walk, uint32_t *captures, size_t n,
    bool *ret_found);

/* -- Unicode categories -- */

/* Returns true for a rune in Unicode category L. */
bool regex_is_letter(uint32_t rune);

/* Returns true for a rune in Unicode category Nd. */
bool regex_is_digit(uint32_t rune);
