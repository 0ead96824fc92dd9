/* Words the notice of a missing `concurrency` for apply, target put and doctor. */
#include "cli/admin/capacity_notice.h"

#include "api/row/metric_entry.h"

/* A backlog with `drain` can be converted to replicas only by a goal that is forecast. */
static bool
lacks_capacity(const struct row_target_spec *spec)
{
	bool has_goal = false, has_forecast_goal = false, has_backlog = false;
	struct metric_entry entry;

	if (spec->concurrency != 0 || spec->min == spec->max)
		return false;
	for (uint32_t i = 0; metric_entry_at(spec->metrics, i, &entry); i++) {
		has_goal |= metric_entry_has_target(&entry);
		has_forecast_goal |= metric_entry_has_target(&entry) && entry.forecast;
		has_backlog |= value_defined(entry.drain);
	}
	return has_backlog ? !has_forecast_goal : !has_goal;
}

const char *
capacity_notice(struct arena *arena, struct str key, const struct row_target_spec *spec,
    struct value explained)
{
	struct value proven = show_value_at(explained, "now.input.capacity.proven");

	if (!lacks_capacity(spec) || show_value_at(explained, "own_policy").tag == VALUE_TRUE)
		return NULL;
	return arena_printf(arena,
	    STR_FMT " has no `concurrency`, so the built-in policy does not size it for its load%s",
	    STR_ARG(key),
	    value_is_number(proven) ?
		arena_printf(arena, "; so far, a replica has served up to %.1f calls at once well",
		    value_to_double(proven)) :
		"");
}

bool
capacity_notice_print(const struct client_options *options, struct arena *arena, struct str key,
    struct value spec)
{
	struct row_target_spec fields;
	struct buf errors = { 0 };
	struct value explained;
	const char *notice = NULL;

	row_target_spec_read(spec, &fields);
	if (!lacks_capacity(&fields))
		return false;
	client_capture_errors(&errors);
	if (client_call(options, arena, "explain", OBJECT(arena, { "key", value_string(key) }),
		STR(""), &explained) == EXIT_OK)
		notice = capacity_notice(arena, key, &fields, explained);
	client_capture_errors(NULL);
	buf_fini(&errors);
	if (notice != NULL)
		IGNORE_RESULT(client_error(EXIT_OK, "note: %s. " CAPACITY_REMEDY, notice));
	return true;
}
