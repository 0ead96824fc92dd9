/* Bundles are vetted: for push.c and data.c. */
#pragma once

#include "base/base.h"
#include "opa/bundle/bundle.h"
#include "value/value.h"

struct vet {
	enum err code; /* OK until something is refused */
	struct buf why;
	int64_t now_ns; /* what tests take for now */
	unsigned tests_ms; /* for all tests together */
	unsigned all_ms; /* for compiling and testing, as time passes */
	/* Found: has the bundle what decides targets, and circuits? */
	bool scales, breaks;
};

void vet_init(struct vet *vet);
void vet_fini(struct vet *vet);
void vet_refuse(struct vet *vet, enum err code, const char *fmt, ...)
    PRINTF_LIKE(3, 4);
void vet_refuse_diag(struct vet *vet, const struct diag *diag);

/* Does it compile, stay within its roots, decide something, and pass its own
 * tests, with `external` as data.external (undefined or empty = none)? */
void vet_bundle(struct vet *vet, struct arena *arena,
    const struct bundle *bundle, struct value external);
