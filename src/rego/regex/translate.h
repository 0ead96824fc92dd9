/* Translates a pattern from the syntax of Go's regexp package to that of RE2, and estimates its
 * size. Internal to this folder. */
#pragma once

#include "base/base.h"

/* The size of a pattern, or of a part of one, after each x{n} has become n copies of x. */
struct pattern_size {
	/* Literals, classes, assertions, alternatives and groups. A search does work for each of
	 * them at most once per byte of text. A class counts as several. */
	uint64_t atoms;
	/* RE2's instructions, roughly. They determine the memory and the time of a compilation. */
	uint64_t instructions;
	/* The copies that may be skipped: one for x?, and five for x{2,7}. */
	uint64_t optional_copies;
	/* The steps for one byte of text that its classes take in addition to their atoms. */
	uint64_t class_steps;
};

struct translation {
	struct buf pattern;
	/* The pattern with each atom x replaced by (?:x|\z). It matches what the pattern does, and
	 * also any beginning of that which the end of the text cuts off. */
	struct buf partial_pattern;
	struct pattern_size size;
	uint64_t written_ranges; /* of characters that RE2 parses, without repetitions */
	size_t depth; /* of nested groups */
	VEC(struct str) group_names; /* from group 0; they borrow from the original */
	bool has_non_boundary; /* The pattern contains \B. */
	/* A loop can repeat without reading text, as in (a*?)*. RE2 then prefers other matches for
	 * the partial pattern than for the real one. */
	bool has_empty_loop;
};

/* Fills `*t`, which must be zeroed. Returns ERR_SYNTAX for the errors that it finds, and leaves
 * the others to RE2. Returns ERR_LIMIT for an unsupported class. The caller calls
 * translation_fini() in any case. */
[[nodiscard]] enum err translate_pattern(struct str pattern, struct translation *t,
    struct diag *diag);

/* Frees the members of a translation. */
void translation_fini(struct translation *t);

/* Records a syntax error in `part` of a pattern as Go does, and returns ERR_SYNTAX. */
enum err pattern_error(struct diag *diag, const char *message, struct str part);

/* Records why a pattern that Go may accept cannot be used, and returns ERR_LIMIT. That ends the
 * evaluation. A syntax error would only make the call undefined, and so disable a deny rule. */
enum err pattern_refuse(struct diag *diag, const char *reason, struct str part);
