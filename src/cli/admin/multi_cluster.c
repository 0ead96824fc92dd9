/* Multi-cluster fan-out: runs one command in every configured context.
 *
 * A read goes to each cluster in turn and continues if one is unreachable. A
 * write goes to each cluster that has the region and stops at the first
 * failure, which limits the blast radius of a bad change. Nothing is undone
 * automatically; the output lists the clusters that were changed.
 *
 * A rollback requires the same active bundle in all clusters. Otherwise a
 * repeated rollback, or one after a partial push, would deactivate good
 * bundles. */
#include "cli/admin/multi_cluster.h"

#include "cli/client/client.h"
#include "cli/admin/resource.h"

/* Commands that support --context all. All others reject it. */
static const struct {
	const struct command *command;
	bool is_write; /* the command modifies a region */
} table[] = {
	{ &command_status, false },
	{ &command_cluster_status, false },
	{ &command_region_list, false },
	{ &command_bundle_list, false },
	{ &command_target_list, false },
	{ &command_circuit_list, false },
	{ &command_data_list, false },
	{ &command_agent_list, false },
	{ &command_signing_key_list, false },
	{ &command_role_list, false },
	{ &command_audit_list, false },
	{ &command_bundle_push, true },
	{ &command_bundle_rollback, true },
};

enum state { SKIPPED, PENDING, DONE, UNKNOWN };

struct cluster {
	const char *context;
	/* Cluster ID, set once the cluster has returned its regions. */
	struct str id;
	enum state state;
};

struct fanout {
	const struct call *call;
	struct cluster clusters[CONTEXTS_MAX];
	size_t n;
	enum exit_code code; /* exit code of the first failure */
	bool printed; /* a header was printed */
	VEC(struct value) results; /* collected results, with --json */
};

static void
record_failure(struct fanout *fanout, enum exit_code code)
{
	if (fanout->code == EXIT_OK)
		fanout->code = code;
}

static enum exit_code
clusters_read(struct fanout *fanout)
{
	struct arena *arena = fanout->call->arena;
	struct contexts *contexts = arena_zalloc(arena, sizeof(*contexts));
	const char *file = contexts_file(arena);
	struct diag diag = { 0 };

	if (file != NULL && contexts_read(arena, file, contexts, &diag) != OK)
		return client_error_diag(EXIT_USAGE, &diag);
	for (size_t i = 0; i < contexts->n; i++)
		fanout->clusters[fanout->n++] = (struct cluster){
		    .context = contexts->items[i].name, .state = PENDING };
	return fanout->n != 0 ? EXIT_OK : client_error(EXIT_USAGE,
	    "no contexts are configured; see regent context set");
}

/* Returns a copy of the command's options that selects `cluster`. */
static struct client_options *
options_for(const struct fanout *fanout, const struct cluster *cluster)
{
	const struct call *call = fanout->call;
	struct client_options *options = arena_zalloc(call->arena,
	    call->command->options_size);

	memcpy(options, call->options, call->command->options_size);
	options->context = cluster->context;
	return options;
}

/* -- Cluster selection ---------------------------------------------------- */

#define REGION(FIELD) \
	FIELD(region, STR, REQUIRED, "region name")
WIRE_STRUCT(region, REGION)

/* Returns true if `rows` contains the region. Every cluster has the default
 * region "*". */
static bool
has_region(struct value rows, const char *name)
{
	struct region region;

	if (strcmp(name, "*") == 0)
		return true;
	for (uint32_t i = 0; i < rows.len; i++) {
		region_read(rows.items[i], &region);
		if (str_eq_c(region.region, name))
			return true;
	}
	return false;
}

/* Returns true if an earlier context refers to the same cluster, which must not
 * be rolled back twice. */
static bool
is_duplicate(const struct fanout *fanout, const struct cluster *cluster)
{
	const struct cluster *c = fanout->clusters;

	for (; c < cluster; c++)
		if (str_eq(c->id, cluster->id))
			return true;
	return false;
}

#define ACTIVE(FIELD) \
	FIELD(region, STR, REQUIRED, "region of the bundle; * is the default") \
	FIELD(sha256, STR, REQUIRED, "hash of the archive")
WIRE_STRUCT(active, ACTIVE)

/* Checks that all selected clusters have the same active bundle. Skips clusters
 * where the region uses the default bundle. */
static enum exit_code
clusters_compare(struct fanout *fanout, const char *region)
{
	struct arena *arena = fanout->call->arena;
	const struct cluster *first = NULL;
	struct str sha256 = STR("");

	if (fanout->code != EXIT_OK)
		return client_error(fanout->code, "cannot roll back: some "
		    "clusters are unreachable; use --context NAME to roll "
		    "back one");
	for (size_t i = 0; i < fanout->n; i++) {
		struct cluster *cluster = &fanout->clusters[i];
		struct active active;
		struct value results;
		enum exit_code code;

		if (cluster->state != PENDING)
			continue;
		client_set_error_prefix(cluster->context);
		code = client_call(options_for(fanout, cluster), arena,
		    "bundle show", wire_object(arena,
		    (const struct wire_field[]){
		    { "region", value_string_c(region) }, { NULL } }),
		    STR(""), &results);
		client_set_error_prefix(NULL);
		if (code != EXIT_OK)
			return code;
		active_read(results, &active);
		if (!str_eq_c(active.region, region)) {
			cluster->state = SKIPPED;
		} else if (first == NULL) {
			first = cluster;
			sha256 = active.sha256;
		} else if (!str_eq(sha256, active.sha256)) {
			return client_error(EXIT_REFUSED, "cannot roll "
			    "back: %s and %s have different active bundles; "
			    "use --context NAME to roll back one",
			    first->context, cluster->context);
		}
	}
	return first != NULL ? EXIT_OK : client_error(EXIT_NOTFOUND,
	    "no cluster has a bundle of its own for region %s", region);
}

static enum exit_code
clusters_choose(struct fanout *fanout)
{
	const char *region;
	enum exit_code code = resource_region(fanout->call, &region);
	bool found = false;

	if (code != EXIT_OK)
		return code;
	for (size_t i = 0; i < fanout->n; i++) {
		struct cluster *cluster = &fanout->clusters[i];
		struct client_rows rows;

		client_set_error_prefix(cluster->context);
		code = client_list(options_for(fanout, cluster),
		    fanout->call->arena, "region list",
		    value_object_from(NULL, 0), 0, &rows);
		client_set_error_prefix(NULL);
		if (code != EXIT_OK) {
			record_failure(fanout, code);
			continue;
		}
		cluster->id = rows.cluster;
		if (!has_region(rows.all, region) || is_duplicate(fanout, cluster))
			cluster->state = SKIPPED;
		else
			found = true;
	}
	if (!found)
		return client_error(fanout->code != EXIT_OK ? fanout->code :
		    EXIT_NOTFOUND, "no reachable cluster has region %s; use "
		    "--context NAME to create it in one", region);
	return fanout->call->command == &command_bundle_rollback ?
	    clusters_compare(fanout, region) : EXIT_OK;
}

/* -- Execution ------------------------------------------------------------ */

/* Collects a cluster's JSON results and adds the context name to each object. */
static void
collect_json(struct fanout *fanout, const struct cluster *cluster,
    struct value results)
{
	bool list = results.tag == VALUE_ARRAY;

	for (uint32_t i = 0; i < (list ? results.len : 1); i++) {
		struct value item = list ? results.items[i] : results;

		if (item.tag == VALUE_OBJECT)
			avec_push(fanout->call->arena, &fanout->results,
			    value_object_with(fanout->call->arena, item,
				value_string_c("context"),
				value_string_c(cluster->context)));
	}
}

static enum exit_code
run_for(struct fanout *fanout, const struct cluster *cluster)
{
	struct client_options *options = options_for(fanout, cluster);
	struct call call = *fanout->call;
	struct value results = VALUE_UNDEF;
	struct buf header = { 0 };
	enum exit_code code;

	if (options->json)
		options->json_out = &results;
	else
		buf_printf(&header, "%s==> %s <==\n", fanout->printed ? "\n" : "",
		    cluster->context);
	fanout->printed = true;
	command_print(&header);
	buf_fini(&header);
	call.options = options;
	client_set_error_prefix(cluster->context);
	code = call.command->run(&call);
	client_set_error_prefix(NULL);
	collect_json(fanout, cluster, results);
	return code;
}

/* Runs the command in each pending cluster. A write stops at the first failure. */
static void
run_each(struct fanout *fanout, bool is_write)
{
	for (size_t i = 0; i < fanout->n; i++) {
		struct cluster *cluster = &fanout->clusters[i];
		enum exit_code code;

		if (cluster->state != PENDING || (is_write && cluster->id.len == 0))
			continue;
		code = run_for(fanout, cluster);
		if (code == EXIT_OK)
			cluster->state = DONE;
		/* The connection may have failed after the request was sent. */
		else if (code == EXIT_UNKNOWN || code == EXIT_UNREACHABLE)
			cluster->state = UNKNOWN;
		if (code != EXIT_OK)
			record_failure(fanout, code);
		if (code != EXIT_OK && is_write)
			break;
	}
}

/* Reports which clusters were changed. Returns EXIT_FAILED after a partial
 * change, because the failing cluster's exit code may imply that nothing was
 * changed. */
static enum exit_code
print_outcome(const struct fanout *fanout)
{
	static const struct {
		enum state state;
		const char *text;
	} parts[] = {
		{ DONE, "applied in" },
		{ UNKNOWN, "possibly applied in" },
		{ PENDING, "not applied in" },
	};
	enum exit_code code = fanout->code;
	struct buf out = { 0 };

	for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
		bool first = true;

		for (size_t k = 0; k < fanout->n; k++) {
			if (fanout->clusters[k].state != parts[i].state)
				continue;
			if (first)
				buf_printf(&out, "%s%s",
				    out.len == 0 ? "" : "; ", parts[i].text);
			buf_printf(&out, "%s %s", first ? "" : ",",
			    fanout->clusters[k].context);
			first = false;
			if (parts[i].state == DONE)
				code = EXIT_FAILED;
		}
	}
	code = client_error(code, "%s", buf_cstr(&out));
	buf_fini(&out);
	return code;
}

enum exit_code
multi_cluster_run(const struct call *call)
{
	struct fanout *fanout;
	enum exit_code code;
	size_t i = 0;

	while (i < ARRAY_LEN(table) && table[i].command != call->command)
		i++;
	if (i == ARRAY_LEN(table) || !client_is_all_contexts(call->options))
		return call->command->run(call);
	fanout = arena_zalloc(call->arena, sizeof(*fanout));
	fanout->call = call;
	code = clusters_read(fanout);
	if (code == EXIT_OK && table[i].is_write)
		code = clusters_choose(fanout);
	if (code != EXIT_OK)
		return code;
	run_each(fanout, table[i].is_write);
	if (((const struct client_options *)call->options)->json)
		show_value(call->options,
		    value_array(fanout->results.items, fanout->results.n));
	return fanout->code != EXIT_OK && table[i].is_write ?
	    print_outcome(fanout) :
	    fanout->code;
}
