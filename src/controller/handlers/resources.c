/* The admin command from which an agent fills in the status of custom resources. It
 * returns what the change feed lacks: the latest tick and the problems of each object, and
 * the progress, problems and rules of the region's bundle.
 *
 * Of each namespace's bundle, that response has only a fingerprint. When one changes, the agent
 * repeats the command with the namespace. */
#include "api/bounded_list.h"
#include "api/bundle_delivery.h"
#include "api/rollout_state.h"
#include "base/jws.h"
#include "base/region_key.h"
#include "controller/admission/signature.h"
#include "controller/handlers/internal.h"
#include "controller/handlers/resource_health.h"
#include "controller/rpc/agent_access.h"
#include "storage/state/rollout.h"

enum { /* A response must fit into a message to an agent. */
	OBJECT_PAGE_ROWS = 500,
	OBJECT_PAGE_BYTES = 256 << 10,
	FAILING_FILES_MAX = 100, /* per namespace */
};

struct status_read {
	struct request *request;
	struct state_view *view;
	struct row_active active;
	struct row_document source;
	struct map failures; /* from collect_failures() */
	struct resource_health health;
};

/* Targets and circuits */

static bool
is_in_region(void *region, struct str group)
{
	return str_eq(region_key_region(group), *(const struct str *)region);
}

/* Returns the limit that has decided a target's size, or else one that would keep the size from
 * following the load, or NULL. A rule that only estimates the need is left out, because it wins and
 * loses with the load. */
static const char *
limiting_rule(const struct status_object *object)
{
	const struct status_step *step = &vec_last(&object->steps);
	const struct rule_facts *rules = &object->facts.rules;
	const char *floor = rules->texts[RULE_FACT_FLOOR];

	if (rules->is_decided_by_limit)
		return rules->texts[RULE_FACT_WINNER];
	if (step->proposed <= step->desired && floor != NULL)
		return floor;
	return step->proposed >= step->desired ? rules->texts[RULE_FACT_CEILING] : NULL;
}

static struct value
describe_object(const struct status_read *s, const struct status_object *object)
{
	const struct status_step *step = &vec_last(&object->steps);
	struct arena *arena = s->request->arena;
	bool is_target = object->kind == ROW_TARGET;

	return wire_object(arena,
	    WIRE_FIELDS(object_status, .key = value_string_c(object->key),
		.reason = wire_text_c(object->reason), .decided = wire_u64(arena, object->decided),
		.guard = row_text(str_from_c(step->guard)),
		.proposed = is_target ? value_int(step->proposed) : VALUE_UNDEF,
		.rule = wire_text_c(is_target ? limiting_rule(object) : NULL),
		.health = resource_health_of_object(&s->health, str_from_c(object->key))));
}

static struct value
list_objects(const struct status_read *s, struct str *ret_next)
{
	struct request *request = s->request;
	struct status_query query = { .after = request->routing.cursor, .limit = OBJECT_PAGE_ROWS };
	struct status_cache *cache = get_handlers(request)->status_cache;
	const struct status_object **objects;
	struct value rows[OBJECT_PAGE_ROWS], page;
	size_t positions[OBJECT_PAGE_ROWS], n_objects, n_rows = 0;

	status_cache_set_visibility(cache, is_in_region, &request->routing.region);
	n_objects = status_cache_list_page(cache, &query, request->arena, &objects, ret_next);
	for (size_t i = 0; i < n_objects; i++) {
		if (!objects[i]->is_managed || objects[i]->steps.n == 0)
			continue;
		positions[n_rows] = i;
		rows[n_rows++] = describe_object(s, objects[i]);
	}
	page = bounded_list(arena_memdup(request->arena, rows, n_rows * sizeof(*rows)), n_rows,
	    OBJECT_PAGE_BYTES);
	if (page.len < n_rows) { /* The next page begins with the first row that does not fit. */
		query.limit = positions[page.len];
		(void)status_cache_list_page(cache, &query, request->arena, &objects, ret_next);
	}
	return page;
}

/* Bundles */

/* Reads the scope's row in `table`, which is undefined if it is missing. */
static enum err
get_row(struct request *request, struct state_view *view, enum state_table table,
    struct scope scope, struct value *ret, struct diag *diag)
{
	enum err e = state_get_in_scope(view, table, scope, STR(""), request->arena, ret, diag);

	if (e == ERR_NOTFOUND)
		*ret = VALUE_UNDEF;
	return e == ERR_NOTFOUND ? OK : e;
}

/* Reads the scope's active row. Its rollout names the outer scope that pauses it, and lacks the
 * leader's checkpoints. */
static enum err
get_active(struct request *request, struct state_view *view, struct scope scope,
    struct row_active *ret, struct diag *diag)
{
	struct row_rollout rollout;
	struct value row;
	enum err e = get_row(request, view, STATE_TABLE_ACTIVE, scope, &row, diag);

	if (e != OK)
		return e;
	row_active_read(row, ret);
	if (!ret->rollout.known)
		return OK;
	rollout = state_rollout_for_reader(view, ret, request->arena);
	row_active_read(ROW_REWRITE(request->arena, row, active,
			    .rollout = rollout_for_display(request->arena, &rollout)),
	    ret);
	return OK;
}

/* Adds an object's failures to `files`, which keeps the first error of each file. */
static void
add_failures(struct arena *arena, const struct status_object *object, struct value *files)
{
	const struct rule_facts *rules = &object->facts.rules;

	for (size_t i = 0; i < rules->namespace_failures.n && files->len < FAILING_FILES_MAX; i++) {
		const struct file_failure *failure = &rules->namespace_failures.items[i];
		struct value file = value_string_c(arena_strdup(arena, failure->file));
		char *text;

		if (value_defined(value_get(*files, file)))
			continue;
		text = arena_printf(arena, "%s (for %s)", failure->text, object->key);
		utf8_sanitize(text);
		*files = value_object_with(arena, *files, file, value_string_c(text));
	}
}

/* Returns a map from the region's namespaces to the field `failures` of their status. Namespaces
 * without a failure are left out. */
static struct map
collect_failures(struct request *request)
{
	const struct status_cache *cache = get_handlers(request)->status_cache;
	const struct status_object *object;
	struct map namespaces = { 0 };

	for (size_t i = 0; (object = status_cache_next(cache, &i)) != NULL;) {
		struct str namespace;
		struct value *files;

		if (object->facts.rules.namespace_failures.n == 0 ||
		    !str_eq(object->group->region, request->routing.region))
			continue;
		namespace = region_key_namespace(str_from_c(object->key));
		files = map_get(&namespaces, namespace);
		if (files == NULL) {
			files = arena_alloc(request->arena, sizeof(*files));
			*files = value_object_from(NULL, 0);
			(void)map_put(&namespaces, namespace, files);
		}
		add_failures(request->arena, object, files);
	}
	return namespaces;
}

static struct value
failures_of(const struct map *failures, struct str namespace)
{
	const struct value *files = map_get(failures, namespace);

	return files == NULL ? VALUE_UNDEF : *files;
}

/* Returns undefined unless an agent has made the last delivery. */
static struct value
fingerprint(const struct status_read *s, const struct row_active *active,
    const struct row_document *source)
{
	struct arena *arena = s->request->arena;
	struct buf bytes = { 0 };
	uint64_t health = resource_health_hash(&s->health, SCOPE_OF(*source)), hash;

	if (delivery_manager(source->from).len == 0)
		return VALUE_UNDEF;
	value_to_msgpack(OBJECT(arena, { "active", wire_u64(arena, active->revision) },
			     { "source", wire_u64(arena, source->revision) },
			     { "verdict", value_int(active->rollout.verdict) },
			     { "paused_by", wire_get(active->rollout.raw, "paused_by") },
			     { "failures", failures_of(&s->failures, source->namespace) }),
	    &bytes);
	buf_add(&bytes, &health, sizeof(health));
	hash = hash_bytes(bytes.data, bytes.len);
	buf_fini(&bytes);
	return value_int((int64_t)(hash >> 1) | 1);
}

static enum err
list_fingerprints(const struct status_read *s, struct value *ret, struct diag *diag)
{
	struct request *request = s->request;
	const struct state_list_query query = { .region = request->routing.region,
		.with_namespaces = true };
	struct arena *arena = request->arena;
	VEC(struct value_pair) pairs = { 0 };
	struct value rows;
	enum err e = state_list(s->view, STATE_TABLE_PULL, &query, arena, &rows, diag);

	for (uint32_t i = 0; e == OK && i < rows.len; i++) {
		struct row_document source;
		struct row_active active;

		row_document_read(rows.items[i], &source);
		if (source.namespace.len == 0 || delivery_manager(source.from).len == 0)
			continue;
		e = get_active(request, s->view, SCOPE_OF(source), &active, diag);
		if (e == OK)
			avec_push(arena, &pairs,
			    ((struct value_pair){ value_string(source.namespace),
				fingerprint(s, &active, &source) }));
	}
	if (e == OK)
		*ret = value_object_from(pairs.items, pairs.n);
	return e;
}

/* Returns true unless an agent has pushed the version. The number 0 stands for no bundle. */
static bool
is_manual(struct request *request, struct state_view *view, uint64_t number)
{
	struct row_version version;

	return number != 0 &&
	    (state_get_version(view, SCOPE_OF(request->routing), number, request->arena, &version,
		 NULL) != OK ||
		!str_starts_with(version.user, STR(AGENT_PREFIX)));
}

/* Encodes the archive that an agent has delivered last. It is undefined if that was pruned. */
static enum err
read_delivery(struct state_view *view, const struct row_document *source, struct arena *arena,
    struct value *ret, struct diag *diag)
{
	struct buf archive = { 0 }, text = { 0 };
	uint64_t size;
	enum err e = delivery_manager(source->from).len == 0 ?
	    ERR_NOTFOUND :
	    state_bundle_read(view, source->sha256, 0, STATE_NAMESPACE_BUNDLE_MAX, &archive, &size,
		diag);

	if (e == OK)
		jws_encode(buf_str(&archive), &text);
	*ret = e == OK ? value_string(buf_move(arena, &text)) : VALUE_UNDEF;
	buf_fini(&archive);
	return e == ERR_NOTFOUND ? OK : e;
}

/* The command */

static struct value
bundle_health(const struct status_read *s)
{
	return resource_health_of_bundle(&s->health, SCOPE_OF(s->request->routing),
	    s->active.version == 0 ? 0 : s->active.activation);
}

static enum err
describe_namespace(const struct status_read *s, struct value *ret, struct diag *diag)
{
	struct request *request = s->request;
	const struct row_rollout *rollout = &s->active.rollout;
	struct value archive, failures = failures_of(&s->failures, request->routing.namespace);
	bool has_manual_version = is_manual(request, s->view, s->active.version) ||
	    (state_rollout_in_progress(rollout) && is_manual(request, s->view, rollout->version));
	bool needs_signature = signature_is_required(s->view, SCOPE_OF(request->routing), NULL);
	enum err e = read_delivery(s->view, &s->source, request->arena, &archive, diag);

	if (e != OK)
		return e;
	*ret = wire_object(request->arena,
	    WIRE_FIELDS(namespace_status, .fingerprint = fingerprint(s, &s->active, &s->source),
		.active = s->active.raw, .source = s->source.raw, .archive = archive,
		.is_manual = value_bool(has_manual_version),
		.is_removable = value_bool(agent_access_owns_bundle(request, s->view)),
		.needs_signature = value_bool(needs_signature), .failures = failures,
		.health = bundle_health(s)));
	return OK;
}

static enum err
describe_region(const struct status_read *s, struct value *ret, struct diag *diag)
{
	struct request *request = s->request;
	struct value objects, namespaces = VALUE_UNDEF;
	bool is_first_page = request->routing.cursor.len == 0;
	enum err e = is_first_page ? list_fingerprints(s, &namespaces, diag) : OK;
	struct str next;

	if (e != OK)
		return e;
	objects = list_objects(s, &next);
	*ret = wire_object(request->arena,
	    WIRE_FIELDS(resource_status, .objects = objects, .next = row_text(next),
		.active = s->active.raw, .source = s->source.raw, .namespaces = namespaces,
		.health = is_first_page ? bundle_health(s) : VALUE_UNDEF,
		.is_stalled = value_bool(s->health.is_stalled)));
	return OK;
}

static void
run_resource_status(struct request *request)
{
	const struct handlers *handlers = get_handlers(request);
	struct status_read s = { .request = request };
	struct scope scope = SCOPE_OF(request->routing);
	struct value source, result = VALUE_UNDEF;
	struct diag diag = { 0 };
	enum err e;

	/* A scan of the health model opens a view of its own, so it comes first. */
	resource_health_init(&s.health, handlers->health, handlers->status_cache, scope.region,
	    handlers->rt->config->id, request->arena);
	s.view = request_view(request);
	if (s.view == NULL) {
		resource_health_fini(&s.health);
		return;
	}
	e = request_require(scope.region, "region", &diag);
	if (e == OK)
		e = state_scope_check(scope, &diag);
	if (e == OK)
		e = get_active(request, s.view, scope, &s.active, &diag);
	if (e == OK)
		e = get_row(request, s.view, STATE_TABLE_PULL, scope, &source, &diag);
	if (e == OK) {
		row_document_read(source, &s.source);
		s.failures = collect_failures(request);
		e = scope.namespace.len == 0 ? describe_region(&s, &result, &diag) :
					       describe_namespace(&s, &result, &diag);
		map_fini(&s.failures);
	}
	state_view_close(s.view);
	resource_health_fini(&s.health);
	respond_with(request, e, value_copy(request->arena, result), &diag);
}

const struct rpc_command resource_commands[] = {
	{ "resource status", ROW_VIEWER, SCOPE_REGION, ROUTE_LEADER, run_resource_status, NULL },
	{ NULL },
};
