/* Keeps a rollback from activating the files that are already active.
 *
 * The state machine compares only digests. Versions that differ in their signature or in the
 * manifest's `revision` have other digests, so the leader compares their files first. */
#include "controller/admission/duplicates/duplicates.h"
#include "controller/admission/internal.h"
#include "storage/state/args.h"

/* A smaller bundle is unpacked so quickly that its rollback need not wait for a slow job. */
enum { QUICK_ARCHIVE_BYTES = 1 << 20 };

struct rollback {
	struct bundle_service *service;
	struct request *request;
	struct value args;
	struct args_rollback_bundle given;
	struct row_active active;
	struct row_version chosen; /* by the state machine; not `known` if it removes the bundle */
	bool changes_nothing;
};

static void
set_arg(struct rollback *r, const char *name, uint64_t number)
{
	r->args = value_object_with(r->request->arena, r->args, value_string_c(name),
	    wire_u64(r->request->arena, number));
}

static void
compare_job(void *data)
{
	struct rollback *r = data;
	const struct replica *replica = r->request->replica;
	struct rollback_search search;

	r->changes_nothing = stored_bundles_have_same_files(replica, r->chosen.sha256,
	    r->active.sha256);
	if (!r->changes_nothing || r->given.version != 0)
		return;
	search = rollback_search(replica, &r->active, r->request->arena);
	if (!search.target.known)
		return;
	r->changes_nothing = false;
	set_arg(r, "version", search.target.version);
	if (r->given.if_revision == UINT64_MAX)
		set_arg(r, "if_revision", r->active.revision);
}

static void
on_compared(void *data)
{
	struct rollback *r = data;
	struct request *request = r->request;
	const char *flags = scope_flags(request->arena, SCOPE_OF(r->active));

	if (!r->changes_nothing)
		bundle_reactivate(r->service, request, STATE_ROLLBACK_BUNDLE, r->args);
	else
		request_fail(request, ERR_REFUSED,
		    "the rollback would change nothing: version %llu of %s has the same files as "
		    "the active version %llu%s; push the files that you want, or remove the bundle "
		    "with `regent bundle delete %s`",
		    (unsigned long long)r->chosen.version,
		    scope_describe(request->arena, SCOPE_OF(r->active)),
		    (unsigned long long)r->active.version,
		    r->given.version == 0 ? ", and no earlier version is left" : "", flags);
}

/* Returns true if the rollback would only replace the active version with `r->chosen`. */
static bool
find_chosen(struct rollback *r, struct state_view *view)
{
	const struct request *request = r->request;
	struct value row = VALUE_UNDEF;

	if (state_scope_check(SCOPE_OF(request->routing), NULL) != OK ||
	    state_is_duplicate(view, request->client, request->seq))
		return false;
	(void)state_get_in_scope(view, STATE_TABLE_ACTIVE, SCOPE_OF(request->routing), STR(""),
	    request->arena, &row, NULL);
	row_active_read(row, &r->active);
	return r->active.version != 0 && !state_rollout_in_progress(&r->active.rollout) &&
	    state_rollback_version(view, &r->active, r->given.version, request->arena, &r->chosen,
		NULL) == OK &&
	    r->chosen.known;
}

void
bundle_roll_back(struct bundle_service *service, struct request *request, struct value args)
{
	struct rollback *r = arena_alloc(request->arena, sizeof(*r));
	struct state_view *view = request_view(request);
	bool has_chosen;

	if (view == NULL)
		return;
	*r = (struct rollback){ service, request, args };
	args_rollback_bundle_read(args, &r->given);
	has_chosen = request->routing.region.len != 0 && find_chosen(r, view);
	state_view_close(view);
	if (!has_chosen ||
	    net_pool_submit_for(MAX(r->active.size, r->chosen.size) <= QUICK_ARCHIVE_BYTES ?
		    service->rt->pool :
		    service->rt->background_pool,
		str_from_c(arena_printf(request->arena, "rollback/" SCOPE_FMT,
		    SCOPE_ARG(SCOPE_OF(r->active)))),
		compare_job, on_compared, r) != OK)
		bundle_reactivate(service, request, STATE_ROLLBACK_BUNDLE, args);
}
