/* Unicode simple case mapping and white space classification. */
#pragma once

#include "base/base.h"

/* A range of runes whose case mapping adds the same delta. */
struct case_range {
	uint32_t lo, hi; /* first and last mapped rune */
	uint32_t step; /* every step-th rune is mapped */
	int32_t delta;
};

struct case_table {
	const struct case_range *ranges; /* sorted */
	size_t n;
};
extern const struct case_table case_to_lower, case_to_upper;

/* Returns the mapped rune, or `rune` itself if the table has no mapping. */
uint32_t case_map(const struct case_table *table, uint32_t rune);

/* Returns true for a rune with Unicode's White_Space property. */
bool rune_is_space(uint32_t rune);
