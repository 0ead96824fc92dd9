/* Compares the settings that an object has under two versions. */
#include "decision/policy/internal.h"

static bool
schedule_equal(const struct schedule_period *a, const struct schedule_period *b)
{
	return strcmp(a->when, b->when) == 0 && a->days == b->days && a->min == b->min &&
	    a->has_max == b->has_max && a->max == b->max;
}

#define COMPARE_SETTING(field, name, ...) \
	if (a->field != b->field) \
		fn(data, kind, &(struct setting_difference){ name, { a->field, b->field } });

void
scale_settings_diff(const struct scale_settings *a, const struct scale_settings *b,
    setting_difference_fn *fn, void *data)
{
	const enum row_object kind = ROW_TARGET;

#define TARGET COMPARE_SETTING
#define TARGET_LIST(field, name, level, help) \
	for (size_t i = 0; i < MAX(a->field.n, b->field.n); i++) \
		if (a->field.n != b->field.n || \
		    !field##_equal(&a->field.rows[i], &b->field.rows[i])) { \
			fn(data, kind, &(struct setting_difference){ name, { 0, 0 } }); \
			break; \
		}
#include "decision/settings/settings.def"
}

void
breaker_settings_diff(const struct breaker_settings *a, const struct breaker_settings *b,
    setting_difference_fn *fn, void *data)
{
	const enum row_object kind = ROW_CIRCUIT;

	COMPARE_SETTING(strategy, "strategy", 0)
	COMPARE_SETTING(error_percent, "error_percent", 0)
#define CIRCUIT COMPARE_SETTING
#include "decision/settings/settings.def"
}

static void
keep_first(void *data, enum row_object kind, const struct setting_difference *difference)
{
	struct setting_difference *first = data;

	UNUSED(kind);
	if (first->name == NULL)
		*first = *difference;
}

struct setting_difference
policy_compare_targets(const struct scale_settings *a, const struct scale_settings *b)
{
	struct setting_difference first = { .name = NULL };

	scale_settings_diff(a, b, keep_first, &first);
	return first;
}

struct setting_difference
policy_compare_breakers(const struct breaker_settings *a, const struct breaker_settings *b)
{
	struct setting_difference first = { .name = NULL };

	breaker_settings_diff(a, b, keep_first, &first);
	return first;
}
