/* Regular expressions with the syntax and the semantics of Go's regexp package: linear time, no
 * backreferences, and leftmost-first matching as in Perl. RE2 does the matching. Patterns and
 * texts must be valid UTF-8.
 *
 * The accepted patterns and the charged steps do not depend on the release of RE2. */
#pragma once

#include "base/base.h"

/* A compiled pattern. After regex_share(), any number of threads may search with it. */
struct regex;

enum { REGEX_PATTERN_BYTES_MAX = 1 << 20 };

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
 * message, or ERR_LIMIT if the budget is exhausted or the pattern is too large or unsupported. */
[[nodiscard]] enum err regex_compile(struct str pattern, const struct regex_budget *budget,
    struct regex **ret, struct diag *diag);

/* Charges now for the compilations that later searches may need. A search then costs the same
 * whichever others came before it, so evaluations can share the regex. Returns ERR_LIMIT if the
 * budget is exhausted. */
[[nodiscard]] enum err regex_share(struct regex *regex, const struct regex_budget *budget);

/* Frees a regex. Accepts NULL. */
void regex_free(struct regex *regex);

/* Returns the most bytes of memory that the regex can come to hold, as its caches grow. */
size_t regex_bytes(const struct regex *regex);

/* Returns the number of capture groups, including group 0 for the whole match. */
size_t regex_n_groups(const struct regex *regex);
/* Returns the name of group `i`, or an empty string. */
struct str regex_group_name(const struct regex *regex, size_t i);

/* Searches `text` from byte `from`, which must start a code point. For the
 * first n / 2 groups, stores the start and end of group i in captures[2 * i]
 * and captures[2 * i + 1], or REGEX_NONE. With n = 0 it only tests for a match.
 * Returns ERR_LIMIT if the budget is exhausted. */
[[nodiscard]] enum err regex_search(struct regex *regex, struct str text, size_t from,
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
[[nodiscard]] enum err regex_next(struct regex_iterator *walk, uint32_t *captures, size_t n,
    bool *ret_found);
