/* Places that somebody has for long: event streams, calls that go on. Nobody keeps all
 * others out: one certificate, token, user or other machine has a share of them
 * (LIMIT_PERSON_SHARE). Who comes from this machine and shows nothing may be anybody,
 * and has no share of his own. */
#pragma once

#include "net/http/auth.h"

/* Says that places have run out, once in a while. */
struct crowd { /* starts zeroed, but for `tell` */
	void (*tell)(const char *text); /* NULL = nobody hears it */
	int64_t told_ns;
};
void crowd_tell(struct crowd *crowd, const char *fmt, ...) PRINTF_LIKE(2, 3);

struct seats { /* starts zeroed, but for what stands first */
	const char *what; /* "event streams" */
	unsigned max;
	struct crowd crowd;
	unsigned n;
	struct map sitters; /* by name */
};

struct sitter; /* who has some of them */

/* NULL where there is none for him. */
struct sitter *seat_take(struct seats *seats, const struct http_who *who);
/* NULL is fine. Once all were given back there is nothing to free. */
void seat_give(struct seats *seats, struct sitter *sitter);
