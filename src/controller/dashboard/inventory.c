/* What changes rarely, and is looked at now and then: bundles with their files, and
 * which agents there are. */
#include "controller/dashboard/internal.h"
#include "controller/rpc/rbac.h"
#include "opa/bundle/bundle.h"

enum {
	BUNDLE_TEXT_BYTES_MAX = 4 << 20,
	AGENTS_LISTED_MAX = 50, /* unhealthy agents, and agent groups */
};

#define FILES_ARGS(FIELD) \
	FIELD(version, U64, OPTIONAL, "bundle version")
RPC_ARGS(files_args, FILES_ARGS)

/* -- bundles ------------------------------------------------------------------- */

static struct value
version_value(struct arena *arena, struct value row)
{
	struct row_version version;

	row_version_read(row, &version);
	return wire_object(arena, (struct wire_field[]){
	    { "version", wire_u64(arena, version.version) },
	    { "time", value_int(version.time / NS_PER_S) },
	    { "by", row_text(version.by) },
	    { "note", row_text(version.note) },
	    { "from", row_text(version.from) },
	    { "size", wire_u64(arena, version.size) },
	    { NULL, VALUE_UNDEF } });
}

/* One region's, the newest first. */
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
	    { "rollout", active->rollout.raw },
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
		if (str_eq(version.region, last) ||
		    !rbac_row_is_visible(request, versions.items[i]))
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
shelf_bundles(struct request *request)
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

/* -- a bundle's files ---------------------------------------------------------- */

struct files {
	struct request *request;
	struct row_version version;
	struct value texts;
	struct diag diag;
	enum err e;
};

static struct value
texts_of(struct arena *arena, const struct bundle *bundle)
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
	struct files *files = data;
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
	/* Each line begins with two blanks for a level. */
	all += value_bulk(bundle.data) * MAX(sizeof(struct value),
	    2 * (size_t)value_depth(bundle.data));
	if (all > BUNDLE_TEXT_BYTES_MAX)
		files->e = err_set(&files->diag, ERR_LIMIT,
		    "its files are too long to be shown");
	else
		files->texts = texts_of(request->arena, &bundle);
}

static void
files_done(void *data)
{
	struct files *files = data;

	if (files->e == OK)
		request_done(files->request, files->texts, 0);
	else
		request_fail_diag(files->request, &files->diag);
}

static void
shelf_files(struct request *request)
{
	struct files *files = arena_zalloc(request->arena, sizeof(*files));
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
	else if (net_pool_submit(get_dashboard(request)->rt->pool, files_read,
		     files_done, files) != OK)
		request_fail(request, ERR_BUSY, "%s", err_text(ERR_BUSY));
}

/* -- agents -------------------------------------------------------------------- */

struct agents {
	struct request *request;
	struct value rows;
	struct diag diag;
	enum err e;
};

static void
agents_read(void *data)
{
	struct agents *agents = data;
	const struct state_list_query query = { .limit = 0 };
	struct state_view *view;

	agents->e = replica_open_view(agents->request->replica, &view,
	    &agents->diag);
	if (agents->e != OK)
		return;
	agents->e = state_list(view, STATE_TABLE_AGENT, &query,
	    agents->request->arena, &agents->rows, &agents->diag);
	state_view_close(view);
}

/* What is wrong with it, or NULL. */
static const char *
odd_text(struct dashboard *dashboard, struct arena *arena, struct str agent)
{
	const struct agent_liveness *heard = liveness_find(dashboard->registry,
	    agent);
	int64_t skew_s = clock_skew_get(dashboard->registry, agent), silent_ms;

	if (heard == NULL)
		return "silent";
	silent_ms = (clock_mono_ns() - heard->last_ns) / NS_PER_MS;
	if (silent_ms > DASHBOARD_AGENT_TIMEOUT_MS)
		return arena_printf(arena, "silent for %lld s",
		    (long long)(silent_ms / 1000));
	if (heard->twin_ns != 0)
		return "two processes have this id";
	if (skew_s != 0)
		return arena_printf(arena, "its clock is %+lld s off",
		    (long long)skew_s);
	return heard->refused == 0 ? NULL : arena_strdup(arena, heard->why);
}

struct sort_of { /* agents that are the same */
	struct str program, region;
	uint32_t n;
};

static struct value
sorts_value(struct arena *arena, const struct sort_of *sorts, size_t n)
{
	struct value *rows = arena_array(arena, n, sizeof(*rows));

	for (size_t i = 0; i < n; i++) {
		struct value *row = arena_array(arena, 3, sizeof(*row));

		row[0] = value_string(sorts[i].program);
		row[1] = value_string(sorts[i].region);
		row[2] = value_int(sorts[i].n);
		rows[i] = value_array(row, 3);
	}
	return value_array(rows, n);
}

static void
agents_done(void *data)
{
	struct agents *agents = data;
	struct request *request = agents->request;
	struct arena *arena = request->arena;
	struct value odd[AGENTS_LISTED_MAX];
	VEC(struct sort_of) sorts = { 0 };
	size_t n_odd = 0, k;

	if (agents->e != OK) {
		request_fail_diag(request, &agents->diag);
		return;
	}
	for (uint32_t i = 0; i < agents->rows.len; i++) {
		struct row_agent row;
		const char *why;

		row_agent_read(agents->rows.items[i], &row);
		for (k = 0; k < sorts.n; k++)
			if (str_eq(sorts.items[k].program, row.program) &&
			    str_eq(sorts.items[k].region, row.region))
				break;
		if (k == sorts.n && k < AGENTS_LISTED_MAX)
			avec_push(arena, &sorts, ((struct sort_of){
			    row.program, row.region, 0 }));
		if (k < sorts.n)
			sorts.items[k].n++;
		why = n_odd == AGENTS_LISTED_MAX ? NULL :
		    odd_text(get_dashboard(request), arena, row.agent);
		if (why != NULL)
			odd[n_odd++] = wire_object(arena, (struct wire_field[]){
			    { "agent", value_string(row.agent) },
			    { "region", value_string(row.region) },
			    { "why", value_string_c(why) },
			    { NULL, VALUE_UNDEF } });
	}
	request_done(request, wire_object(arena, (struct wire_field[]){
	    { "count", value_int(agents->rows.len) },
	    { "by", sorts_value(arena, sorts.items, sorts.n) },
	    { "odd", value_array(arena_memdup(arena, odd, n_odd *
		sizeof(*odd)), n_odd) },
	    { NULL, VALUE_UNDEF } }), 0);
}

static void
shelf_agents(struct request *request)
{
	struct agents *agents = arena_zalloc(request->arena, sizeof(*agents));

	agents->request = request;
	if (net_pool_submit(get_dashboard(request)->rt->pool, agents_read,
		agents_done, agents) != OK)
		request_fail(request, ERR_BUSY, "%s", err_text(ERR_BUSY));
}

const struct rpc_command inventory_commands[] = {
	{ "board agents", ROW_VIEWER, SCOPE_ANY_REGION, ROUTE_LEADER,
	    shelf_agents, NULL },
	{ "board bundles", ROW_VIEWER, SCOPE_ANY_REGION, ROUTE_READ,
	    shelf_bundles, NULL },
	{ "board files", ROW_VIEWER, SCOPE_REGION, ROUTE_READ,
	    shelf_files, files_args_specs },
	{ NULL },
};
