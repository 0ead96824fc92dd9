/* Unicode simple case mapping, from the tables that unicode.py generates. */
#include "rego/regex/case_mapping.h"

#include <stdlib.h>

static const struct case_range lower[] = {
#define LOWER(lo, hi, step, delta) { lo, hi, step, delta },
#define UPPER(lo, hi, step, delta)
#include "rego/regex/case.def"
#undef LOWER
#undef UPPER
};

static const struct case_range upper[] = {
#define LOWER(lo, hi, step, delta)
#define UPPER(lo, hi, step, delta) { lo, hi, step, delta },
#include "rego/regex/case.def"
#undef LOWER
#undef UPPER
};

const struct case_table case_to_lower = { lower, ARRAY_LEN(lower) };
const struct case_table case_to_upper = { upper, ARRAY_LEN(upper) };

static int
compare_range(const void *key, const void *element)
{
	uint32_t rune = *(const uint32_t *)key;
	const struct case_range *range = element;

	return rune < range->lo ? -1 : rune > range->hi;
}

uint32_t
case_map(const struct case_table *table, uint32_t rune)
{
	const struct case_range *range = table->ranges;

	if (rune >= range[1].lo) /* the first range is ASCII */
		range = bsearch(&rune, range, table->n, sizeof(*range), compare_range);
	else if (rune < range->lo || rune > range->hi)
		return rune;
	if (range == NULL || (rune - range->lo) % range->step != 0)
		return rune;
	return (uint32_t)((int32_t)rune + range->delta);
}

bool
rune_is_space(uint32_t rune)
{
	return (rune >= '\t' && rune <= '\r') || rune == ' ' || rune == 0x85 || rune == 0xa0 ||
	    rune == 0x1680 || (rune >= 0x2000 && rune <= 0x200a) || rune == 0x2028 ||
	    rune == 0x2029 || rune == 0x202f || rune == 0x205f || rune == 0x3000;
}
