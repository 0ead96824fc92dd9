/* Keeps each scope's peaks in an arena of their own, and evicts them when they are outdated. */
#include "controller/admission/recent_peaks.h"

#include "controller/dry_run/comparison.h"

struct scope_peaks {
	struct arena *arena; /* Owns this struct and its key. */
	struct value peaks;
	int64_t set_ns; /* monotonic */
};

struct value
recent_peaks_get(const struct recent_peaks *recent, struct scope scope, struct arena *arena)
{
	const struct scope_peaks *found = map_get(&recent->by_scope,
	    str_from_c(scope_text(arena, scope)));

	return found == NULL ? VALUE_UNDEF : value_copy(arena, found->peaks);
}

void
recent_peaks_set(struct recent_peaks *recent, struct scope scope, struct value peaks)
{
	const int64_t now_ns = clock_mono_ns();
	struct arena *arena = arena_new();
	const struct str name = str_from_c(scope_text(arena, scope));
	const struct map_entry *entry;
	struct scope_peaks *kept;

	for (size_t i = 0; (entry = map_next(&recent->by_scope, &i)) != NULL;) {
		kept = entry->data;
		if (!str_eq(entry->key, name) && now_ns - kept->set_ns < PEAK_S * NS_PER_S)
			continue;
		(void)map_delete(&recent->by_scope, entry->key);
		arena_free(kept->arena);
	}
	if (!value_defined(peaks)) {
		arena_free(arena);
		return;
	}
	kept = arena_alloc(arena, sizeof(*kept));
	*kept = (struct scope_peaks){ arena, value_copy(arena, peaks), now_ns };
	(void)map_put(&recent->by_scope, name, kept);
}
