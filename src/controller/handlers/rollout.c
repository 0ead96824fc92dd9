/* What people say of versions that go out in steps. What the ticks make of it stands in
 * rollout.c. */
#include "controller/internal.h"

static void
start(struct request *request)
{
	struct str region = request->asked.region;
	struct state_view *view = request_view(request);
	bool has;

	if (view == NULL)
		return;
	has = names_has_object(view, request->arena, region);
	state_view_close(view);
	if (has)
		push_in_steps(request);
	else
		request_fail(request, ERR_REFUSED,
		    "region " STR_FMT " has no target "
		    "or circuit by which versions could be compared: bundle activate "
		    "lets one decide at once",
		    STR_ARG(region));
}

void
release_run_start(struct request *request)
{
	members_know(request, STATE_START_ROLLOUT, start);
}

void
release_run_list(struct request *request)
{
	const struct state_list_query all = { .limit = 0 };
	struct arena *arena = request->arena;
	struct state_view *view = request_view(request);
	struct value list = VALUE_UNDEF, *rows;
	struct diag diag = { 0 };
	size_t n = 0;
	enum err e;

	if (view == NULL)
		return;
	e = state_list(view, STATE_TABLE_ACTIVE, &all, arena, &list, &diag);
	state_view_close(view);
	if (e != OK) {
		request_fail_diag(request, &diag);
		return;
	}
	rows = arena_array(arena, list.len, sizeof(*rows));
	for (uint32_t i = 0; i < list.len; i++) {
		struct row_active active;

		row_active_read(list.items[i], &active);
		if (active.rollout.known &&
		    (request->asked.region.len == 0 ||
			str_eq(active.region, request->asked.region)))
			rows[n++] = value_merge(arena, active.rollout.raw,
			    wire_object(arena,
				(struct wire_field[]){
				    { "region", value_string(active.region) },
				    { "active",
					wire_u64(arena, active.version) },
				    { NULL, VALUE_UNDEF } }));
	}
	request_done(request, people_seen(request, value_array(rows, n)), 0);
}

static void
turn(struct request *request, enum row_course to, bool next)
{
	const struct asked *asked = &request->asked;

	write_args(request, STATE_TURN_ROLLOUT,
	    wire_object(request->arena,
		ARGS_FIELDS(turn_rollout, .region = wire_text(asked->region),
		    .to = row_word_value(ROW_WORDS_course, (int)to),
		    .next = value_bool(next), .if_revision = asked->if_revision,
		    .note = wire_text(asked->note))));
}

void
release_run_wait(struct request *request)
{
	turn(request, ROW_WAITING, false);
}

void
release_run_resume(struct request *request)
{
	turn(request, ROW_GOING, request->asked.next);
}

void
release_run_abort(struct request *request)
{
	turn(request, ROW_STOPPED, false);
}
