/* The dashboard's inventory views: bundle versions, bundle source files and agents. */
#include "api/rollout_state.h"
#include "controller/dashboard/internal.h"
#include "opa/bundle/bundle.h"

enum {
	BUNDLE_TEXT_BYTES_MAX = 4 << 20,
	AGENTS_LISTED_MAX = 50, /* unhealthy agents, and agent groups */
};

#define FILES_ARGS(FIELD) \
	FIELD(version, U64, OPTIONAL, "bundle version")
RPC_ARGS(files_args, FILES_ARGS)

/* Bundles */

static struct value
version_value(struct arena *arena, struct value row)
{
	struct row_version version;

	row_version_read(row, &version);
	return wire_object(arena, (struct wire_field[]){
	    { "version", wire_u64(arena, version.version) },
	    { "time", value_int(version.time / NS_PER_S) },
	    { "by", row_text(version.user) },
	    { "note", row_text(version.note) },
	    { "from", row_text(version.from) },
	    { "size", wire_u64(arena, version.size) },
	    { NULL, VALUE_UNDEF } });
}

/* Returns the versions of one region, newest first. */
static struct value
region_value(struct arena *arena, const struct row_active *active,
    struct value versions, struct str region)
{
	struct value *list = arena_array(arena, versions.len, sizeof(*list));
	size_t n = 0;

	for (uint32_t i = versions.len; i-- > 0;) {
		struct row_version version;

		row_version_read(versions.items[i], &version);
		if (str_eq(version.region, region))
			list[n++] = version_value(arena, versions.items[i]);
	}
	return wire_object(arena, (struct wire_field[]){
	    { "active", active->version == 0 ? VALUE_UNDEF :
		wire_u64(arena, active->version) },
	    { "since", active->version == 0 ? VALUE_UNDEF :
		value_int(active->time / NS_PER_S) },
	    { "versions", value_array(list, n) },
	    { "rollout", rollout_for_display(arena, &active->rollout) },
	    { NULL, VALUE_UNDEF } });
}

static struct value
bundles_value(struct request *request, struct value active,
    struct value versions)
{
	struct arena *arena = request->arena;
	struct value all = value_object_from(NULL, 0);
	struct str last = STR("");

	for (uint32_t i = 0; i < versions.len; i++) {
		struct row_active now = { .version = 0 };
		struct row_version version;

		row_version_read(versions.items[i], &version);
		if (str_eq(version.region, last))
			continue;
		last = version.region;
		for (uint32_t k = 0; k < active.len; k++) {
			row_active_read(active.items[k], &now);
			if (str_eq(now.region, last))
				break;
			now = (struct row_active){ .version = 0 };
		}
		all = value_object_with(arena, all, value_string(last),
		    region_value(arena, &now, versions, last));
	}
	return all;
}

static void
run_bundles(struct request *request)
{
	const struct state_list_query query = { .limit = 0 };
	struct state_view *view = request_view(request);
	struct value active = VALUE_UNDEF, versions = VALUE_UNDEF;
	struct diag diag = { 0 };
	enum err e;

	if (view == NULL)
		return;
	e = state_list(view, STATE_TABLE_ACTIVE, &query, request->arena,
	    &active, &diag);
	if (e == OK)
		e = state_list(view, STATE_TABLE_VERSION, &query,
		    request->arena, &versions, &diag);
	state_view_close(view);
	if (e == OK)
		request_done(request, bundles_value(request, active, versions),
		    0);
	else
		request_fail_diag(request, &diag);
}

/* Bundle files */

struct files_job {
	struct request *request;
	struct row_version version;
	struct value texts;
	struct diag diag;
	enum err e;
};

static struct value
file_texts(struct arena *arena, const struct bundle *bundle)
{
	struct value_pair *pairs = arena_array(arena, bundle->n_sources + 1,
	    sizeof(*pairs));
	struct buf data = { 0 };
	size_t n = 0;

	for (; n < bundle->n_sources; n++)
		pairs[n] = (struct value_pair){
			value_string_c(bundle->sources[n].file),
			value_string(bundle->sources[n].text) };
	if (bundle->n_data_files != 0) {
		value_to_json(bundle->data, JSON_INDENT, &data);
		pairs[n++] = (struct value_pair){ value_string_c("data.json"),
			value_string(str_from(arena_strndup(arena, data.data,
			data.len), data.len)) };
	}
	buf_fini(&data);
	return value_object_from(pairs, n);
}

static void
files_read(void *data)
{
	struct files_job *files = data;
	struct request *request = files->request;
	struct buf archive = { 0 };
	struct state_view *view;
	struct bundle bundle;
	size_t all = 0;
	uint64_t size;

	files->e = replica_open_view(request->replica, &view, &files->diag);
	if (files->e != OK)
		return;
	files->e = state_bundle_read(view, files->version.sha256, 0,
	    STATE_BUNDLE_MAX, &archive, &size, &files->diag);
	state_view_close(view);
	if (files->e == OK)
		files->e = bundle_read_archive(request->arena,
		    buf_str(&archive), &bundle, &files->diag);
	buf_fini(&archive);
	if (files->e != OK)
		return;
	for (size_t i = 0; i < bundle.n_sources; i++)
		all += bundle.sources[i].text.len;
	/* Estimate the JSON size with two spaces of indentation per level. */
	all += value_total_size(bundle.data) * MAX(sizeof(struct value),
	    2 * (size_t)value_depth(bundle.data));
	if (all > BUNDLE_TEXT_BYTES_MAX)
		files->e = err_set(&files->diag, ERR_LIMIT,
		    "the bundle's files are too large to display");
	else
		files->texts = file_texts(request->arena, &bundle);
}

static void
files_done(void *data)
{
	struct files_job *files = data;

	if (files->e == OK)
		request_done(files->request, files->texts, 0);
	else
		request_fail_diag(files->request, &files->diag);
}

static void
run_files(struct request *request)
{
	struct files_job *files = arena_zalloc(request->arena, sizeof(*files));
	struct state_view *view = request_view(request);
	struct value row = VALUE_UNDEF;
	struct diag diag = { 0 };
	enum err e;

	if (view == NULL)
		return;
	e = state_get(view, STATE_TABLE_VERSION,
	    str_from_c(arena_printf(request->arena, STR_FMT "/%llu",
		STR_ARG(request->routing.region),
		(unsigned long long)get_files_args(request).version)),
	    request->arena, &row, &diag);
	state_view_close(view);
	files->request = request;
	row_version_read(row, &files->version);
	if (e != OK)
		request_fail_diag(request, &diag);
	else
		request_submit_read(request, get_dashboard(request)->rt->pool,
		    files_read, files_done, files);
}

/* Agents */

struct agents_job {
	struct request *request;
	struct value rows;
	struct diag diag;
	enum err e;
};

static void
agents_read(void *data)
{
	struct agents_job *agents = data;
	const struct state_list_query query = { .limit = 0 };
	struct state_view *view;

	agents->e = replica_open_view(agents->request->replica, &view,
	    &agents->diag);
	if (agents->e != OK)
		return;
	state_view_restrict(view, agents->request->access);
	agents->e = state_list(view, STATE_TABLE_AGENT, &query,
	    agents->request->arena, &agents->rows, &agents->diag);
	state_view_close(view);
}

/* Returns a description of the agent's problem, or NULL if it is healthy. */
static const char *
describe_problem(struct dashboard *dashboard, struct arena *arena, struct str agent)
{
	const struct agent_liveness *liveness = liveness_find(dashboard->registry,
	    agent);
	int64_t skew_s = clock_skew_get(dashboard->registry, agent), silent_ms;

	if (liveness == NULL)
		return "silent";
	silent_ms = (clock_mono_ns() - liveness->last_ns) / NS_PER_MS;
	if (silent_ms > DASHBOARD_AGENT_TIMEOUT_MS)
		return arena_printf(arena, "silent for %lld s",
		    (long long)(silent_ms / 1000));
	if (liveness->duplicate_ns != 0)
		return "two processes use this agent ID";
	if (skew_s != 0)
		return arena_printf(arena, "clock is off by %+lld s",
		    (long long)skew_s);
	return liveness->refused == 0 ? NULL :
					arena_strdup(arena, liveness->reason);
}

struct agent_group { /* agents with one version and region */
	struct str program, region;
	uint32_t n;
};

static struct value
groups_value(struct arena *arena, const struct agent_group *groups, size_t n)
{
	struct value *rows = arena_array(arena, n, sizeof(*rows));

	for (size_t i = 0; i < n; i++) {
		struct value *row = arena_array(arena, 3, sizeof(*row));

		row[0] = value_string(groups[i].program);
		row[1] = value_string(groups[i].region);
		row[2] = value_int(groups[i].n);
		rows[i] = value_array(row, 3);
	}
	return value_array(rows, n);
}

static void
agents_done(void *data)
{
	struct agents_job *agents = data;
	struct request *request = agents->request;
	struct arena *arena = request->arena;
	struct value unhealthy[AGENTS_LISTED_MAX];
	VEC(struct agent_group) groups = { 0 };
	size_t n_unhealthy = 0, k;

	if (agents->e != OK) {
		request_fail_diag(request, &agents->diag);
		return;
	}
	for (uint32_t i = 0; i < agents->rows.len; i++) {
		struct row_agent row;
		const char *problem;

		row_agent_read(agents->rows.items[i], &row);
		for (k = 0; k < groups.n; k++)
			if (str_eq(groups.items[k].program, row.program) &&
			    str_eq(groups.items[k].region, row.region))
				break;
		if (k == groups.n && k < AGENTS_LISTED_MAX)
			avec_push(arena, &groups, ((struct agent_group){
			    row.program, row.region, 0 }));
		if (k < groups.n)
			groups.items[k].n++;
		problem = n_unhealthy == AGENTS_LISTED_MAX ? NULL :
		    describe_problem(get_dashboard(request), arena,
			AGENT_KEY(row.region, row.agent));
		if (problem != NULL)
			unhealthy[n_unhealthy++] = wire_object(arena,
			    (struct wire_field[]){
				{ "agent", value_string(row.agent) },
				{ "region", value_string(row.region) },
				{ "why", value_string_c(problem) },
				{ NULL, VALUE_UNDEF } });
	}
	request_done(request, wire_object(arena, (struct wire_field[]){
	    { "count", value_int(agents->rows.len) },
	    { "by", groups_value(arena, groups.items, groups.n) },
	    { "odd", value_array(arena_memdup(arena, unhealthy, n_unhealthy *
		sizeof(*unhealthy)), n_unhealthy) },
	    { NULL, VALUE_UNDEF } }), 0);
}

static void
run_agents(struct request *request)
{
	struct agents_job *agents = arena_zalloc(request->arena, sizeof(*agents));

	agents->request = request;
	request_submit_read(request, get_dashboard(request)->rt->pool,
	    agents_read, agents_done, agents);
}

const struct rpc_command inventory_commands[] = {
	{ "board agents", ROW_VIEWER, SCOPE_ANY_REGION, ROUTE_LEADER,
	    run_agents, NULL },
	{ "board bundles", ROW_VIEWER, SCOPE_ANY_REGION, ROUTE_READ,
	    run_bundles, NULL },
	{ "board files", ROW_VIEWER, SCOPE_REGION, ROUTE_READ,
	    run_files, files_args_specs },
	{ NULL },
};
