/* Parses the value of a `budget` rule. */
#include <math.h>

#include "decision/policy/internal.h"

/* A binary fraction such as 0.29 is slightly less than its 290,000 millionths. */
#define ROUNDING_ERROR 1e-3

/* Rounds down, so that three weights of 2/3 fit into 2. */
static int64_t
to_units(double amount)
{
	return (int64_t)floor(amount * BUDGET_UNIT + ROUNDING_ERROR);
}

static enum err
parse_field(struct value key, struct value value, struct budget_terms *terms, struct diag *diag)
{
	const double most = rule_kinds[RULE_BUDGET].most;
	struct str name = key.tag == VALUE_STRING ? value_str(key) : STR("?");
	double n = value_is_number(value) ? value_to_double(value) : 0;

	if (str_eq_c(name, "max")) {
		terms->max = n < 0 ? -1 : to_units(MIN(n, most));
	} else if (str_eq_c(name, "weight")) {
		if (n < 0 || n > most)
			return err_set(diag, ERR_INVAL, "the weight %g, which is not from 0 to %g",
			    n, most);
		terms->weight = n == 0 ? 0 : MAX(to_units(n), INT64_C(1));
	} else if (str_eq_c(name, "priority")) {
		if (n != floor(n) || fabs(n) > INT32_MAX)
			return err_set(diag, ERR_INVAL,
			    "the priority %g, which is not a whole number of 32 bits", n);
		terms->priority = (int64_t)n;
	} else {
		return err_set(diag, ERR_INVAL, "the unknown field `%.*s`",
		    (int)MIN(name.len, (size_t)RULE_REASON_MAX), name.p);
	}
	if (!value_is_number(value))
		return err_set(diag, ERR_INVAL, "a `" STR_FMT "` of type %s", STR_ARG(name),
		    value_type_name(value));
	return OK;
}

enum err
budget_terms_parse(struct value value, struct budget_terms *ret, bool *ret_is_negative,
    struct diag *diag)
{
	struct budget_terms terms = { .max = INT64_MIN, .weight = BUDGET_UNIT };

	if (value.tag != VALUE_OBJECT)
		return err_set(diag, ERR_INVAL, "a value of type %s", value_type_name(value));
	for (uint32_t i = 0; i < value.len; i++) {
		enum err e = parse_field(value.pairs[i].key, value.pairs[i].val, &terms, diag);

		if (e != OK)
			return e;
	}
	if (terms.max == INT64_MIN)
		return err_set(diag, ERR_INVAL, "no `max`");
	*ret_is_negative = terms.max < 0;
	terms.max = MAX(terms.max, INT64_C(0));
	*ret = terms;
	return OK;
}
