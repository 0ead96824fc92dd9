/* Measures the items of a list by encoding them. */
#include "api/bounded_list.h"

struct value
bounded_list(const struct value *items, size_t n, size_t bytes_max)
{
	struct buf text = { 0 };
	size_t n_kept = 0;

	for (; n_kept < n; n_kept++) {
		value_to_json(items[n_kept], JSON_COMPACT, &text);
		if (n_kept != 0 && text.len > bytes_max)
			break;
	}
	buf_fini(&text);
	return value_array(items, n_kept);
}
