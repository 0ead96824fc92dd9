/* Bundle validation in a sandbox process. The functions block, and are meant
 * for workers. */
#pragma once

#include "base/base.h"
#include "decision/policy/policy_cache.h"
#include "opa/bundle/bundle.h"
#include "value/value.h"

enum validation_part {
	VALIDATE_ALL,
	/* These two are for a stored bundle, which keeps working without admission. */
	VALIDATE_TESTS,
	VALIDATE_WITHOUT_TESTS,
};

struct validation {
	enum validation_part part;
	enum err code; /* OK until the bundle is rejected */
	struct buf error;
	int64_t now_ns; /* the time that tests see */
	unsigned tests_ms; /* limit for all tests together */
	unsigned all_ms; /* wall-clock limit for compiling and testing */
	/* From validation_set_scope(). */
	struct buf scope; /* as text */
	struct buf outer_layers;
	/* Results: the bundle or an outer one has a scaling policy, and a circuit policy. They are
	 * not meaningful for a namespace. */
	bool scales, breaks;
	struct buf notes; /* for the bundle's author, separated by semicolons */
};

/* Initializes a validation for the scope "*", with the default limits. */
void validation_init(struct validation *validation);

/* Frees the buffers. */
void validation_fini(struct validation *validation);

/* Sets the error code and appends to the message. */
void validation_fail(struct validation *validation, enum err code, const char *fmt, ...)
    PRINTF_LIKE(3, 4);

/* Rejects with ERR_REFUSED and the text of `diag`. */
void validation_fail_diag(struct validation *validation, const struct diag *diag);

/* Sets the scope of the bundles that validate_bundle() gets next, and copies the catalog's outer
 * bundles and their documents, so `reader` is not needed afterward. Every caller in a cluster needs
 * this, also for a changed document: a test may pass only under the outer layers, and a namespace
 * has tighter limits. Returns the error of `reader`. */
[[nodiscard]] enum err validation_set_scope(struct validation *validation, struct scope scope,
    const struct catalog *catalog, struct blob_reader reader, struct diag *diag);

/* Checks that the bundle compiles, stays within its roots, has an entry point
 * and passes its tests with `external` (which may be undefined) as
 * data.external. That must come from policy_cache_external() for the bundle's scope. A test
 * counts as passed if it passes alone or under the outer layers. Sets validation->code:
 * ERR_REFUSED for a bad bundle, ERR_LIMIT for an exceeded limit, ERR_BUSY if the sandbox hangs. */
void validate_bundle(struct validation *validation, struct str archive, struct value external);
