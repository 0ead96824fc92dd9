/* Counts what each namespace holds of one bounded resource, and divides it by fair_share().
 * The empty namespace stands for clients that have none, and is limited only by the
 * capacity. Not thread-safe. */
#pragma once

#include "base/base.h"

/* Receives refusals. `text` says why. Both strings are valid during the call. `fn` may be NULL. */
struct share_observer {
	void (*fn)(void *arg, struct str namespace, const char *text);
	void *arg;
};

/* Set the first three members, and zero the rest. It owns no memory while `used` is 0. */
struct namespace_share {
	const char *resource; /* For messages, in the plural: "watched names". */
	uint64_t capacity;
	struct share_observer observer;
	uint64_t used; /* By all. */
	uint64_t used_without_namespace;
	struct map holders; /* Namespace to what it holds. */
};

/* Returns how much `namespace` holds. */
uint64_t namespace_share_used(const struct namespace_share *share, struct str namespace);

/* Returns true if `namespace` may hold `n` more. */
bool namespace_share_has_room(const struct namespace_share *share, struct str namespace,
    uint64_t n);

/* Returns OK if `namespace` may hold `n` more, and otherwise namespace_share_refuse(). */
[[nodiscard]] enum err namespace_share_check(const struct namespace_share *share,
    struct str namespace, uint64_t n, struct diag *diag);

/* Tells the observer that `namespace` gets no more, and returns ERR_BUSY with the reason. */
enum err namespace_share_refuse(const struct namespace_share *share, struct str namespace,
    struct diag *diag);

/* Adds `n` to what `namespace` holds, without a check. */
void namespace_share_add(struct namespace_share *share, struct str namespace, uint64_t n);

/* Checks and adds `n`. Adds nothing after an error. */
[[nodiscard]] enum err namespace_share_acquire(struct namespace_share *share, struct str namespace,
    uint64_t n, struct diag *diag);

/* Returns `n` of what `namespace` holds. */
void namespace_share_release(struct namespace_share *share, struct str namespace, uint64_t n);

/* Releases what all namespaces hold. */
void namespace_share_clear(struct namespace_share *share);
