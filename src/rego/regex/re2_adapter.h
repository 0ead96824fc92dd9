/* The C interface to RE2, which is a C++ library. Internal to this folder. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* A compiled pattern. Any number of threads may search with it. */
struct re2_program;

/* Why RE2 rejected a pattern. Both strings live as long as the program. */
struct re2_error {
	bool is_too_large; /* Otherwise it is a syntax error, which the other members describe. */
	const char *message; /* in the words of Go's regexp package */
	const char *part; /* the offending part of the pattern */
	size_t part_len;
};

/* Compiles a pattern, without borrowing it. The program and its caches use at most `max_bytes`.
 * Never returns NULL: call re2_is_valid() before a search. */
struct re2_program *re2_compile(const char *pattern, size_t len, size_t max_bytes);

/* Frees a program. Accepts NULL. */
void re2_free(struct re2_program *program);

/* Returns true if the pattern compiled. Otherwise fills `*ret_error`. */
bool re2_is_valid(const struct re2_program *program, struct re2_error *ret_error);

/* Returns true if the `len` bytes of `text` have a match at or after the offset `from`. Stores
 * the start and the end of the first n / 2 groups in `captures`, or UINT32_MAX for a group that
 * did not match. The search cannot be interrupted. */
bool re2_search(const struct re2_program *program, const char *text, size_t len, size_t from,
    uint32_t *captures, size_t n);

#ifdef __cplusplus
}
#endif
