/* Admin commands that list, configure and delete regions. */
#include "controller/admission/staging.h"
#include "controller/handlers/internal.h"
#include "controller/rpc/typo_check.h"
#include "decision/pipeline/pipeline.h"

/* Returns the row of a region or of "*". */
static enum err
region_row(struct state_view *view, struct value name, struct arena *arena, struct value *ret,
    struct diag *diag)
{
	struct value rules = VALUE_UNDEF;
	uint64_t revision = 0;
	enum err e = state_stream_revision(view, value_str(name), &revision, diag);

	if (e == OK)
		e = staging_setting(view, value_str(name), arena, &rules, diag);
	if (e != OK)
		return e;
	*ret = OBJECT(arena, { "region", name }, { "revision", wire_u64(arena, revision) },
	    { "staging",
		value_string_c(rules.tag == VALUE_OBJECT ? "on" :
			value_defined(rules)		 ? "off" :
							   "bundle") },
	    { "rules", rules.tag == VALUE_OBJECT ? rules : VALUE_UNDEF });
	return OK;
}

/* The list begins with "*" if that has a setting, which concerns every region. */
static void
run_region_list(struct request *request)
{
	struct arena *arena = request->arena;
	struct state_view *view = request_view(request);
	struct value names = value_array(NULL, 0), global = VALUE_UNDEF, *rows;
	struct diag diag = { 0 };
	size_t n = 0;
	enum err e;

	if (view == NULL)
		return;
	e = state_regions(view, arena, &names, &diag);
	if (e == OK)
		e = staging_setting(view, STR("*"), arena, &global, &diag);
	rows = arena_array(arena, names.len + 1, sizeof(*rows));
	if (e == OK && value_defined(global))
		e = region_row(view, value_string_c("*"), arena, &rows[n++], &diag);
	for (uint32_t i = 0; e == OK && i < names.len; i++)
		e = region_row(view, names.items[i], arena, &rows[n++], &diag);
	state_view_close(view);
	respond_with(request, e, value_array(rows, n), &diag);
}

static void
run_region_set(struct request *request)
{
	struct args_set_region args;
	struct diag diag = { 0 };

	args_set_region_read(request->args, &args);
	if (request_require(args.region, "region", &diag) != OK ||
	    rollout_rules_validate(args.rules, &diag) != OK ||
	    typo_check_region(request, args.region, &diag) != OK)
		request_fail_diag(request, &diag);
	else
		propose_args(request, STATE_SET_REGION);
}

static void
run_region_delete(struct request *request)
{
	propose_args(request, STATE_DELETE_REGION);
}

const struct rpc_command region_commands[] = {
	{ "region list", ROW_VIEWER, SCOPE_ANY_REGION, ROUTE_READ, run_region_list, NULL },
	{ "region set", ROW_ADMIN, SCOPE_REGION, ROUTE_LEADER, run_region_set, create_args_specs },
	{ "region delete", ROW_ADMIN, SCOPE_REGION, ROUTE_LEADER, run_region_delete, NULL },
	{ NULL },
};
