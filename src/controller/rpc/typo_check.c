/* Names that nothing has are most likely misspelt. What is put in a region that nobody
 * knows would decide nothing, and nobody would miss it: who means it says so.
 *
 * An agent and a circuit may well come after the target that names them, from the same
 * folder of files or with a machine that starts later: whoever writes a target cannot
 * be made to wait for them. So these are mentioned, with what may be meant. */
#include "controller/rpc/typo_check.h"

#include <inttypes.h>
#include <stdio.h>

enum {
	NAMES_AGENTS_MAX = 500, /* that are looked at */
	NAMES_NEAR_MAX = 3, /* edits of a name that still suggest another */
};

/* -- regions ---------------------------------------------------------------------- */

bool
region_has_row(struct state_view *view, struct arena *arena,
    enum state_table table, struct str region)
{
	const struct state_list_query query = { .region = region, .limit = 1 };
	struct value rows;

	return state_list(view, table, &query, arena, &rows, NULL) == OK &&
	    rows.len != 0;
}

bool
region_has_object(struct state_view *view, struct arena *arena,
    struct str region)
{
	return region_has_row(view, arena, STATE_TABLE_TARGET, region) ||
	    region_has_row(view, arena, STATE_TABLE_CIRCUIT, region);
}

bool
region_is_in_use(struct state_view *view, struct arena *arena,
    struct str region)
{
	return region_has_object(view, arena, region) ||
	    region_has_row(view, arena, STATE_TABLE_AGENT, region);
}

/* Of the regions that have something; one that has agents alone is no region yet, so
 * that there may be none. */
static struct str
nearest_region(struct state_view *view, struct arena *arena, struct str region,
    struct value all)
{
	struct str nearest = STR("");

	for (uint32_t i = 0; i < all.len; i++) {
		struct str other = value_str(all.items[i]);

		if ((nearest.len == 0 || str_distance(region, other) <
		    str_distance(region, nearest)) &&
		    region_is_in_use(view, arena, other))
			nearest = other;
	}
	return nearest;
}

/* Was it begun by a bundle or a document, it is known: they were meant. */
static bool
is_known(struct str region, struct value all)
{
	for (uint32_t i = 0; i < all.len; i++)
		if (str_eq(value_str(all.items[i]), region))
			return true;
	return false;
}

enum err
typo_check_region(struct request *request, struct str region,
    struct diag *diag)
{
	struct arena *arena = request->arena;
	struct state_view *view;
	struct str nearest;
	struct value all;
	enum err e;

	if (wire_bool_or(request->args, "new_region", false) ||
	    region.len == 0 || str_eq_c(region, "*"))
		return OK;
	e = replica_open_view(request->replica, &view, diag);
	if (e != OK)
		return e;
	e = state_regions(view, arena, &all, diag);
	if (e == OK && !is_known(region, all) &&
	    !region_is_in_use(view, arena, region) &&
	    region_is_in_use(view, arena, STR(""))) {
		nearest = nearest_region(view, arena, region, all);
		e = err_set(diag, ERR_REFUSED, "region " STR_FMT " has no "
		    "target, circuit or agent, and others have%s" STR_FMT "%s "
		    "--create-region begins it", STR_ARG(region),
		    nearest.len == 0 ? "" : ": did you mean ", STR_ARG(nearest),
		    nearest.len == 0 ? ":" : "?");
	}
	state_view_close(view);
	return e;
}

/* -- what a target names ------------------------------------------------------------ */

/* Who could set the target, and who has nearly the name that is said? */
static void
note_actuator(struct request *request, struct state_view *view,
    struct str region, const struct row_actuator *actuator)
{
	const struct state_list_query query = { .region = region,
		.limit = NAMES_AGENTS_MAX };
	unsigned best = NAMES_NEAR_MAX + 1;
	struct str near = STR("");
	struct value rows, row;

	if (state_list(view, STATE_TABLE_AGENT, &query, request->arena, &rows,
	    NULL) != OK || rows.len == 0 || (actuator->agent.len == 0 ?
	    rows.len == NAMES_AGENTS_MAX : state_get(view, STATE_TABLE_AGENT,
	    actuator->agent, request->arena, &row, NULL) != ERR_NOTFOUND))
		return;
	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_agent agent;
		unsigned d;

		row_agent_read(rows.items[i], &agent);
		if (actuator->agent.len == 0 && state_may_lease(&agent,
		    request->routing.key, actuator))
			return;
		d = str_distance(agent.agent, actuator->agent);
		if (d < best) {
			best = d;
			near = agent.agent;
		}
	}
	if (actuator->agent.len == 0)
		request_add_note(request, "no agent of region " STR_FMT " has the "
		    "actuator's labels yet: nobody sets the target",
		    STR_ARG(region));
	else
		request_add_note(request,
		    "region " STR_FMT " has no agent " STR_FMT
		    " yet, and nobody else sets the target%s" STR_FMT "%s",
		    STR_ARG(region), STR_ARG(actuator->agent),
		    near.len == 0 ? "" : ": did you mean ", STR_ARG(near),
		    near.len == 0 ? "" : "?");
}

/* The first one says enough. */
static void
note_circuits(struct request *request, struct state_view *view,
    struct value keys)
{
	for (uint32_t i = 0; keys.tag == VALUE_ARRAY && i < keys.len; i++) {
		struct diag diag = { 0 };
		struct str found;

		if (state_find(view, STATE_TABLE_CIRCUIT,
		    value_str(keys.items[i]), request->arena, &found,
		    &diag) != ERR_NOTFOUND)
			continue;
		request_add_note(request, "depends_on: %s", diag.text);
		return;
	}
}

/* Applications may say the end of a key where no other of their region ends so: a
 * new object can end that for one that is there. */
static void
note_namesake(struct request *request, struct state_view *view,
    enum state_table table)
{
	struct str key = request->routing.key, other;
	struct value row;

	if (state_get(view, table, key, request->arena, &row, NULL) ==
	    ERR_NOTFOUND && state_namesake(view, table, key, request->arena,
	    &other, NULL) == OK)
		request_add_note(request, STR_FMT " has the same name: applications "
		    "that say only the name reach neither, and must say more "
		    "of the key", STR_ARG(other));
}

/* A target begins with `replicas`: said later it would be missed in silence. */
static void
note_replicas(struct request *request, struct state_view *view, uint64_t said)
{
	struct row_target target;
	struct value row;

	if (said == UINT64_MAX ||
	    state_get(view, STATE_TABLE_TARGET, request->routing.key,
		request->arena, &row, NULL) != OK)
		return;
	row_target_read(row, &target);
	if (state_is_decided(&target) && said != target.spec.replicas &&
	    said != target.desired)
		request_add_note(request,
		    "replicas says only where a target begins: "
		    "this one stays at %" PRIu64 ", and regent target set "
		    "changes that",
		    target.desired);
}

void
typo_check_object(struct request *request, enum state_table table,
    struct value raw_spec)
{
	struct row_target_spec spec;
	struct state_view *view;
	struct state_key key;

	if (state_key_parse(request->routing.key, &key, NULL) != OK ||
	    replica_open_view(request->replica, &view, NULL) != OK)
		return;
	note_namesake(request, view, table);
	row_target_spec_read(table == STATE_TABLE_TARGET ?
	    raw_spec : VALUE_UNDEF, &spec);
	if (spec.actuator.known)
		note_actuator(request, view, key.region, &spec.actuator);
	note_circuits(request, view, spec.depends_on);
	if (spec.known)
		note_replicas(request, view, spec.replicas);
	state_view_close(view);
}
