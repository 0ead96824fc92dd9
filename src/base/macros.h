/* Compiler attributes and general-purpose macros. */
#pragma once

#include <stddef.h>
#include <sys/param.h> /* MIN, MAX */

#define MUST_CHECK __attribute__((warn_unused_result))
#define PRINTF_LIKE(fmt, first) __attribute__((format(printf, fmt, first)))
#define NORETURN __attribute__((noreturn))
#define ALWAYS_INLINE inline __attribute__((always_inline))
#define LIKELY(x) __builtin_expect(!!(x), 1)
#define UNUSED(x) ((void)(x))
#define ARRAY_LEN(a) (sizeof(a) / sizeof((a)[0]))
#define CONTAINER_OF(ptr, type, member) ((type *)(void *)((char *)(ptr)-offsetof(type, member)))

#if defined(__SANITIZE_ADDRESS__)
#define HAS_ADDRESS_SANITIZER 1
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define HAS_ADDRESS_SANITIZER 1
#endif
#endif

/* Discards a result on purpose. A cast to void does not silence gcc. */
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
NORETURN void must_failed(const char *expression, const char *file, int line);
