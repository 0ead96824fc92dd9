/* The value of a `budget` rule. */
#pragma once

#include "value/value.h"

/* The amounts of budgets count in millionths, so that ten weights of 0.1 are exactly 1. */
#define BUDGET_UNIT INT64_C(1000000)

struct budget_terms {
	int64_t max, weight; /* In BUDGET_UNIT. The weight is positive. */
	int64_t priority;
};

/* Parses {max, weight, priority}. A negative `max` is read as 0, and *ret_is_negative is then set.
 * A weight of 0 stays 0. Returns ERR_INVAL with a text such as "a value of type string". */
[[nodiscard]] enum err budget_terms_parse(struct value value, struct budget_terms *ret,
    bool *ret_is_negative, struct diag *diag);
