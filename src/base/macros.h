/* Compiler attributes and general-purpose macros. */
#pragma once

#include <stddef.h>
#include <sys/param.h> /* MIN, MAX */

#define PRINTF_LIKE(fmt, first) __attribute__((format(printf, fmt, first)))
#define ALWAYS_INLINE inline __attribute__((always_inline))
#define LIKELY(x) __builtin_expect(!!(x), 1)
#define UNUSED(x) ((void)(x))
#define ARRAY_LEN(a) (sizeof(a) / sizeof((a)[0]))
#define CONTAINER_OF(ptr, type, member) ((type *)(void *)((char *)(ptr) - offsetof(type, member)))

/* Discards the result of a function that glibc marks with warn_unused_result, such as write().
 * A cast to void, which serves for all other functions, does not silence gcc there. */
#define IGNORE_RESULT(expr) \
	do { \
		if (expr) { \
		} \
	} while (0)

#ifdef NDEBUG
#error "assertions must stay enabled in production: build without NDEBUG"
#endif

/* Aborts unless `condition` holds. Use it for calls with side effects that fail
 * only through a bug or lack of memory; use assert() for pure conditions. */
#define MUST(condition) \
	do { \
		if (!(condition)) \
			must_failed(#condition, __FILE__, __LINE__); \
	} while (0)
/* Prints the failed expression and aborts. Called by MUST(). */
[[noreturn]] void must_failed(const char *expression, const char *file, int line);
