/* Counts the versions that controllers and agents run, for `regent status`. */
#include "base/region_key.h"
#include "controller/health/internal.h"
#include "controller/replica/admission.h"

/* An agent chooses the text of its version, so the number of distinct ones needs a limit. */
enum { VERSIONS_MAX = 8 };

struct agent_version {
	struct str version;
	uint64_t count;
};

/* Maps the ID of each member to its version. A member that has not reported is left out. */
static struct value
member_versions(const struct health_scan *scan)
{
	struct value_pair *pairs = arena_array(scan->arena, scan->cluster.n_members,
	    sizeof(*pairs));
	size_t n = 0;

	for (size_t i = 0; i < scan->cluster.n_members; i++) {
		uint64_t id = scan->cluster.members[i].id;
		struct str version = i == 0 ? str_from_c(program_version()) :
					      member_reports_version(scan->reports, id);

		if (version.len != 0)
			pairs[n++] = (struct value_pair){ value_string_c(arena_printf(scan->arena,
							      "%llu", (unsigned long long)id)),
				value_string(str_copy(scan->arena, version)) };
	}
	return value_object_from(pairs, n);
}

/* Returns the version in a registration's `program`, such as "regent-agent 0.1.0". */
static struct str
registered_version(const struct row_agent *agent)
{
	size_t start = (size_t)(str_find(agent->program, STR(" "), 0) + 1);
	struct str version = str_from(agent->program.p + start, agent->program.len - start);

	return version.len != 0 && version.len <= NAME_ID_BYTES ? version : STR("unknown");
}

/* Maps each version to the number of reporting agents that run it. */
static struct value
agent_versions(const struct health_scan *scan, const struct state_access *access)
{
	struct value counts = value_object_from(NULL, 0);
	struct arena *scratch = arena_new();
	const struct agent_liveness *live;
	struct agent_version versions[VERSIONS_MAX + 1] = { [VERSIONS_MAX] = { STR("other") } };

	for (size_t i = 0; (live = liveness_next(scan->sources->registry, &i)) != NULL;) {
		struct str key = str_from_c(live->agent), version;
		struct row_agent agent;
		struct value row;
		size_t k = 0;

		arena_reset(scratch);
		if (live->left || !liveness_is_reporting(live, HEALTH_AGENT_TIMEOUT_MS) ||
		    !state_access_can_read(access, region_key_region(key)) ||
		    state_get(scan->view, STATE_TABLE_AGENT, key, scratch, &row, NULL) != OK)
			continue;
		row_agent_read(row, &agent);
		version = registered_version(&agent);
		while (k < VERSIONS_MAX && versions[k].count != 0 &&
		    !str_eq(versions[k].version, version))
			k++;
		if (k < VERSIONS_MAX && versions[k].count == 0)
			versions[k].version = str_copy(scan->arena, version);
		versions[k].count++;
	}
	arena_free(scratch);
	for (size_t k = 0; k <= VERSIONS_MAX && versions[k].count != 0; k++)
		counts = value_object_with(scan->arena, counts, value_string(versions[k].version),
		    wire_u64(scan->arena, versions[k].count));
	return counts;
}

struct value
health_versions(const struct health_scan *scan, const struct state_access *access)
{
	const struct replica *replica = scan->sources->replica;

	return OBJECT(scan->arena, { "members", member_versions(scan) },
	    { "agents", agent_versions(scan, access) },
	    { "cluster_format", value_int(replica_format(replica)) },
	    { "supported_format", value_int(admission_member_formats(replica).lowest) });
}
