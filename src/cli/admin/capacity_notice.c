/* Words the notice of a missing `concurrency` for apply, target put and doctor. */
#include "cli/admin/capacity_notice.h"

#include "api/row/scaling_spec.h"

static bool
lacks_capacity(const struct row_target_spec *spec)
{
	return spec->min != spec->max && !scaling_spec_states_capacity(spec);
}

const char *
capacity_notice(struct arena *arena, struct str key, const struct row_target_spec *spec,
    struct value explained)
{
	struct value proven = show_value_at(explained, "now.input.capacity.proven");

	if (!lacks_capacity(spec) || show_value_at(explained, "own_policy").tag == VALUE_TRUE)
		return NULL;
	/* The size then follows the load, and the problem capacity_measured says so. */
	if (value_defined(show_value_at(explained, "now.input.capacity.measured_limit")))
		return NULL;
	return arena_printf(arena,
	    STR_FMT " has no `concurrency`, so the built-in policy does not size it for its load%s",
	    STR_ARG(key),
	    value_is_number(proven) ?
		arena_printf(arena, "; so far, a replica has served up to %.2f calls at once well",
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
