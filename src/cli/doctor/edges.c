/* The checks of regent doctor on the edges from a target to its callees. */
#include "base/region_key.h"
#include "cli/doctor/internal.h"
#include "decision/graph/call_graph.h"

static const struct {
	const char *name, *description;
} states[] = {
#define EDGE_STATE(id, name, description) [CALL_EDGE_##id] = { name, description },
#include "decision/graph/edge_state.def"
};

/* Returns true if `depends_on` names the callee itself, and not only a circuit in front of it. */
static bool
is_named(const struct row_target *caller, struct str callee)
{
	struct value keys = caller->spec.depends_on;

	for (uint32_t i = 0; keys.tag == VALUE_ARRAY && i < keys.len; i++)
		if (str_eq(value_str(keys.items[i]), callee))
			return true;
	return false;
}

static const char *
unresolved_remedy(struct arena *arena, struct str caller, struct str callee)
{
	if (!str_eq(region_key_region(caller), region_key_region(callee)))
		return "Remove the key from `depends_on`. An edge cannot lead to another region.";
	if (str_eq(region_key_scope(caller), region_key_scope(callee)))
		return "Create that target, or correct or remove its key in `depends_on`.";
	return arena_printf(arena,
	    "Ask its owner to add " STR_FMT " to its `caller_namespaces`, or correct or remove its "
	    "key in `depends_on`.",
	    STR_ARG(region_key_namespace(caller)));
}

static void
check_edge(struct doctor *doctor, const struct row_target *caller, struct str callee,
    enum call_edge_state state)
{
	enum check_result result = CHECK_OK;
	const char *remedy = NULL;

	switch (state) {
	case CALL_EDGE_ACTIVE:
		break;
	case CALL_EDGE_NOT_FOLLOWED:
		/* A spec may list a circuit only for a rule, so there may be nothing to correct. */
		result = is_named(caller, callee) ? CHECK_WARN : CHECK_OK;
		remedy = result == CHECK_WARN ?
		    "Remove the key from `depends_on`. If the caller does send a good part of the "
		    "callee's calls, make the metrics of both count them." :
		    "Remove the callee's circuit from `depends_on`, unless a rule reads it or it "
		    "should block a scale-in while it is open.";
		break;
	case CALL_EDGE_CYCLE:
		remedy =
		    "To use the other edges of the cycle, remove the one with the fewest calls "
		    "from `depends_on`.";
		break;
	case CALL_EDGE_UNRESOLVED:
		result = CHECK_WARN;
		remedy = unresolved_remedy(doctor->arena, caller->key, callee);
		break;
	case CALL_EDGE_OVER_LIMIT:
		return; /* The health model has a problem for it. */
	}
	doctor_add(doctor, SECTION_GRAPH, result, remedy,
	    "The edge from " STR_FMT " to " STR_FMT " %s", STR_ARG(caller->key), STR_ARG(callee),
	    states[state].description);
}

void
doctor_check_edges(struct doctor *doctor, const struct row_target *caller, struct value explained)
{
	struct value edges = wire_get(explained, "edges");

	for (uint32_t i = 0; edges.tag == VALUE_ARRAY && i < edges.len; i++)
		for (size_t state = 0; state < ARRAY_LEN(states); state++)
			if (str_eq_c(wire_str_or(edges.items[i], "state", STR("")),
				states[state].name))
				check_edge(doctor, caller,
				    wire_str_or(edges.items[i], "callee", STR("")),
				    (enum call_edge_state)state);
}
