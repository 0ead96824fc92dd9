/* Minimal, allocation-free JSON parser for the agent's check response. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/base.h"
#include "regent/circuit.h"

enum { SCAN_DEPTH_MAX = 16 };

struct check_response {
	bool allow;
	char reason[REGENT_CIRCUIT_REASON_MAX]; /* UTF-8, truncated if necessary. */
	int64_t retry_after_ms; /* 0 if absent. */
};

/* Parses a response. Returns false if it is not a JSON object with a boolean
 * "allow". Thread-safe. */
bool check_response_parse(struct str text, struct check_response *ret);
