/* Bundle validation in a sandbox process. The functions block, and are meant
 * for workers. */
#pragma once

#include "base/base.h"
#include "opa/bundle/bundle.h"
#include "value/value.h"

struct validation {
	enum err code; /* OK until the bundle is rejected */
	struct buf error;
	int64_t now_ns; /* the time that tests see */
	unsigned tests_ms; /* limit for all tests together */
	unsigned all_ms; /* wall-clock limit for compiling and testing */
	/* Results: the bundle has a scaling policy, and a circuit policy. */
	bool scales, breaks;
};

/* Initializes a validation with the default limits. */
void validation_init(struct validation *validation);

/* Frees the error message. */
void validation_fini(struct validation *validation);

/* Sets the error code and appends to the message. */
void validation_fail(struct validation *validation, enum err code, const char *fmt, ...)
    PRINTF_LIKE(3, 4);

/* Rejects with ERR_REFUSED and the text of `diag`. */
void validation_fail_diag(struct validation *validation, const struct diag *diag);

/* Checks that the bundle compiles, stays within its roots, has an entry point
 * and passes its tests with `external` (which may be undefined) as
 * data.external. Sets validation->code: ERR_REFUSED for a bad bundle, ERR_LIMIT
 * for an exceeded limit, ERR_BUSY if the sandbox hangs. */
void validate_bundle(struct validation *validation, struct str archive, struct value external);
