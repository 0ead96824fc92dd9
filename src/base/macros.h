/* Small macros that every folder uses. */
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
#define CONTAINER_OF(ptr, type, member) \
	((type *)(void *)((char *)(ptr)-offsetof(type, member)))

#if defined(__SANITIZE_ADDRESS__)
#define HAS_ADDRESS_SANITIZER 1
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define HAS_ADDRESS_SANITIZER 1
#endif
#endif

/* A result that is meant to be ignored. A cast to void does not silence gcc. */
#define IGNORE_RESULT(expr) \
	do { \
		if (expr) { \
		} \
	} while (0)

#ifdef NDEBUG
#error "asserts state what holds, here and in production: build without NDEBUG"
#endif

/* A call that has an effect, and fails only by a bug or for want of memory; that
 * ends the process. An assert is for what has none. */
#define MUST(done) \
	do { \
		if (!(done)) \
			must_failed(#done, __FILE__, __LINE__); \
	} while (0)
NORETURN void must_failed(const char *what, const char *file, int line);
