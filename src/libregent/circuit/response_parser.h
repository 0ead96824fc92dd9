/* A reader of the agent's answers: one flat JSON object, of which it wants three
 * members. It allocates nothing and fails on what it does not understand. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/base.h"
#include "regent/circuit.h"

enum { SCAN_DEPTH_MAX = 16 };

struct scan_answer {
	bool allow;
	char reason[REGENT_CIRCUIT_REASON_MAX]; /* UTF-8; cut where longer */
	int64_t retry_after_ms; /* 0 where it is none */
};

/* False: it is not such an object, or does not say "allow". */
bool scan_answer(struct str text, struct scan_answer *ret);
