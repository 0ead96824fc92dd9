/* One command, for each cluster that has a name here.
 *
 * What reads is asked of each in turn, and one that does not answer hides none of the
 * others. What changes a region is done in each cluster that has it, up to the first
 * that refuses: what is wrong is wrong in one place then, and not in all. Nothing is
 * undone by itself; who did it hears where it was done. A rollback that comes twice, or
 * after half a push, would take good bundles away: all must have the same one. */
#include "cli/admin/multi_cluster.h"

#include "cli/client/client.h"
#include "cli/admin/resource.h"

/* Commands that are not here ask one cluster, and say so. */
static const struct {
	const struct command *command;
	bool changes; /* a region */
} table[] = {
	{ &command_status, false },
	{ &command_cluster_status, false },
	{ &command_region_list, false },
	{ &command_bundle_list, false },
	{ &command_target_list, false },
	{ &command_circuit_list, false },
	{ &command_data_list, false },
	{ &command_agent_list, false },
	{ &command_key_list, false },
	{ &command_role_list, false },
	{ &command_audit_list, false },
	{ &command_bundle_push, true },
	{ &command_bundle_rollback, true },
};

enum state { ELSEWHERE, DUE, DONE, UNKNOWN };

struct cluster {
	const char *context;
	/* Once it said whether it has the region that is to be changed. */
	struct str id;
	enum state state;
};

struct span {
	const struct call *call;
	struct cluster clusters[CONTEXTS_MAX];
	size_t n;
	enum exit_code code; /* of the first that failed */
	bool begun; /* something was printed */
	VEC(struct value) shown; /* with --json */
};

static void
failed(struct span *span, enum exit_code code)
{
	if (span->code == EXIT_OK)
		span->code = code;
}

static enum exit_code
clusters_read(struct span *span)
{
	struct arena *arena = span->call->arena;
	struct contexts *contexts = arena_zalloc(arena, sizeof(*contexts));
	const char *file = contexts_file(arena);
	struct diag diag = { 0 };

	if (file != NULL && contexts_read(arena, file, contexts, &diag) != OK)
		return client_complain_diag(EXIT_USAGE, &diag);
	for (size_t i = 0; i < contexts->n; i++)
		span->clusters[span->n++] = (struct cluster){
		    .context = contexts->items[i].name, .state = DUE };
	return span->n != 0 ? EXIT_OK : client_complain(EXIT_USAGE,
	    "no cluster has a name here: see regent context set");
}

/* The command's options, but for this cluster. */
static struct client_options *
options_for(const struct span *span, const struct cluster *cluster)
{
	const struct call *call = span->call;
	struct client_options *options = arena_zalloc(call->arena,
	    call->command->options_size);

	memcpy(options, call->options, call->command->options_size);
	options->context = cluster->context;
	return options;
}

/* -- who has the region --------------------------------------------------------- */

#define REGION(FIELD) \
	FIELD(region, STR, REQUIRED, "its name")
WIRE_STRUCT(region, REGION)

/* Each has the regions that have no bundle of their own. */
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

/* A cluster may have two names here, and is rolled back once all the same. */
static bool
had_before(const struct span *span, const struct cluster *cluster)
{
	const struct cluster *c = span->clusters;

	for (; c < cluster; c++)
		if (str_eq(c->id, cluster->id))
			return true;
	return false;
}

#define ACTIVE(FIELD) \
	FIELD(region, STR, REQUIRED, "whose bundle it is: * = that of all") \
	FIELD(sha256, STR, REQUIRED, "of its bytes")
WIRE_STRUCT(active, ACTIVE)

/* Clusters where the bundle of all regions decides have nothing to roll back here. */
static enum exit_code
clusters_compare(struct span *span, const char *region)
{
	struct arena *arena = span->call->arena;
	const struct cluster *first = NULL;
	struct str sha256 = STR("");

	if (span->code != EXIT_OK)
		return client_complain(span->code, "not all clusters answer: "
		    "--context NAME rolls one back");
	for (size_t i = 0; i < span->n; i++) {
		struct cluster *cluster = &span->clusters[i];
		struct active active;
		struct value shown;
		enum exit_code code;

		if (cluster->state != DUE)
			continue;
		client_asks(cluster->context);
		code = client_call(options_for(span, cluster), arena,
		    "bundle show", wire_object(arena,
		    (const struct wire_field[]){
		    { "region", value_string_c(region) }, { NULL } }),
		    STR(""), &shown);
		client_asks(NULL);
		if (code != EXIT_OK)
			return code;
		active_read(shown, &active);
		if (!str_eq_c(active.region, region)) {
			cluster->state = ELSEWHERE;
		} else if (first == NULL) {
			first = cluster;
			sha256 = active.sha256;
		} else if (!str_eq(sha256, active.sha256)) {
			return client_complain(EXIT_REFUSED, "different bundles "
			    "decide in %s and %s: --context NAME rolls one back",
			    first->context, cluster->context);
		}
	}
	return first != NULL ? EXIT_OK : client_complain(EXIT_NOTFOUND,
	    "no cluster has a bundle of %s alone", region);
}

static enum exit_code
clusters_choose(struct span *span)
{
	const char *region;
	enum exit_code code = resource_region(span->call, &region);
	bool found = false;

	if (code != EXIT_OK)
		return code;
	for (size_t i = 0; i < span->n; i++) {
		struct cluster *cluster = &span->clusters[i];
		struct client_rows rows;

		client_asks(cluster->context);
		code = client_list(options_for(span, cluster),
		    span->call->arena, "region list",
		    value_object_from(NULL, 0), 0, &rows);
		client_asks(NULL);
		if (code != EXIT_OK) {
			failed(span, code);
			continue;
		}
		cluster->id = rows.cluster;
		if (!has_region(rows.all, region) || had_before(span, cluster))
			cluster->state = ELSEWHERE;
		else
			found = true;
	}
	if (!found)
		return client_complain(span->code != EXIT_OK ? span->code :
		    EXIT_NOTFOUND, "no cluster that answers has a region %s: "
		    "--context NAME begins it in one", region);
	return span->call->command == &command_bundle_rollback ?
	    clusters_compare(span, region) : EXIT_OK;
}

/* -- one after the other ---------------------------------------------------------- */

/* Rows and objects alike say whose they are. */
static void
gather(struct span *span, const struct cluster *cluster, struct value shown)
{
	bool list = shown.tag == VALUE_ARRAY;

	for (uint32_t i = 0; i < (list ? shown.len : 1); i++) {
		struct value item = list ? shown.items[i] : shown;

		if (item.tag == VALUE_OBJECT)
			avec_push(span->call->arena, &span->shown,
			    value_object_with(span->call->arena, item,
				value_string_c("context"),
				value_string_c(cluster->context)));
	}
}

static enum exit_code
run_for(struct span *span, const struct cluster *cluster)
{
	struct client_options *options = options_for(span, cluster);
	struct call call = *span->call;
	struct value shown = VALUE_UNDEF;
	struct buf head = { 0 };
	enum exit_code code;

	if (options->json)
		options->shown = &shown;
	else
		buf_printf(&head, "%s==> %s <==\n", span->begun ? "\n" : "",
		    cluster->context);
	span->begun = true;
	command_print(&head);
	buf_fini(&head);
	call.options = options;
	client_asks(cluster->context);
	code = call.command->run(&call);
	client_asks(NULL);
	gather(span, cluster, shown);
	return code;
}

/* With `changes` the first failure is the end. */
static void
run_each(struct span *span, bool changes)
{
	for (size_t i = 0; i < span->n; i++) {
		struct cluster *cluster = &span->clusters[i];
		enum exit_code code;

		if (cluster->state != DUE || (changes && cluster->id.len == 0))
			continue;
		code = run_for(span, cluster);
		if (code == EXIT_OK)
			cluster->state = DONE;
		/* A connection may end after the question, too. */
		else if (code == EXIT_UNKNOWN || code == EXIT_UNREACHABLE)
			cluster->state = UNKNOWN;
		if (code != EXIT_OK)
			failed(span, code);
		if (code != EXIT_OK && changes)
			break;
	}
}

/* Where it was done, for who has to go on by hand. What one cluster alone would end
 * with may mean that nothing was changed. */
static enum exit_code
tell(const struct span *span)
{
	static const struct {
		enum state state;
		const char *text;
	} parts[] = {
		{ DONE, "done in" },
		{ UNKNOWN, "perhaps done in" },
		{ DUE, "not done in" },
	};
	enum exit_code code = span->code;
	struct buf out = { 0 };

	for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
		bool first = true;

		for (size_t k = 0; k < span->n; k++) {
			if (span->clusters[k].state != parts[i].state)
				continue;
			if (first)
				buf_printf(&out, "%s%s",
				    out.len == 0 ? "" : "; ", parts[i].text);
			buf_printf(&out, "%s %s", first ? "" : ",",
			    span->clusters[k].context);
			first = false;
			if (parts[i].state == DONE)
				code = EXIT_FAILED;
		}
	}
	code = client_complain(code, "%s", buf_cstr(&out));
	buf_fini(&out);
	return code;
}

enum exit_code
span_run(const struct call *call)
{
	struct span *span;
	enum exit_code code;
	size_t i = 0;

	while (i < ARRAY_LEN(table) && table[i].command != call->command)
		i++;
	if (i == ARRAY_LEN(table) || !client_asks_all(call->options))
		return call->command->run(call);
	span = arena_zalloc(call->arena, sizeof(*span));
	span->call = call;
	code = clusters_read(span);
	if (code == EXIT_OK && table[i].changes)
		code = clusters_choose(span);
	if (code != EXIT_OK)
		return code;
	run_each(span, table[i].changes);
	if (((const struct client_options *)call->options)->json)
		show_value(call->options,
		    value_array(span->shown.items, span->shown.n));
	return span->code != EXIT_OK && table[i].changes ? tell(span) :
	    span->code;
}
