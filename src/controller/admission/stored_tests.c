/* Tests stored bundles, and keeps the latest result of each active one on the leader. */
#include "controller/admission/stored_tests.h"

#include <stdio.h>

#include "base/str_split.h"
#include "controller/admission/internal.h"
#include "controller/admission/package_clashes.h"
#include "controller/admission/plan/joint.h"
#include "controller/replica/eval_inputs.h"

enum {
	POLL_MS = 1000,
	ROUND_MS =
	    1000, /* After this time, a job starts no further test and publishes its results. */
};

/* One bundle */

struct pending_reader { /* It reads a document that is not stored yet, and all stored blobs. */
	const struct stored_test *test;
	struct blob_reader stored;
};

static enum err
read_pending(void *data, struct str sha256, struct buf *out, struct diag *diag)
{
	const struct pending_reader *reader = data;

	if (!str_eq(sha256, reader->test->new_sha256))
		return reader->stored.read(reader->stored.data, sha256, out, diag);
	buf_add_str(out, reader->test->new_json);
	return OK;
}

static enum err
validate_stored(const struct replica *replica, const struct stored_test *test,
    struct validation *validation, struct diag *diag)
{
	struct pending_reader pending = { test };
	const struct blob_reader reader = { read_pending, &pending };
	struct joint_reader source;
	struct policy_cache *cache;
	struct buf archive = { 0 };
	struct state_view *view;
	struct value external;
	struct arena *arena;
	enum err e = replica_open_view(replica, &view, diag);

	if (e != OK)
		return e;
	arena = arena_new();
	cache = policy_cache_new();
	source = (struct joint_reader){ test->joint, view };
	pending.stored = joint_blob_reader(&source);
	e = read_pending(&pending, test->bundle.sha256, &archive, diag);
	if (e == OK)
		e = policy_cache_external(cache, test->catalog, test->bundle.scope,
		    buf_str(&archive), reader, arena, &external, diag);
	if (e == OK)
		e = validation_set_scope(validation, test->bundle.scope, test->catalog, reader,
		    diag);
	/* An open view can block the writes of all regions, and tests take long. */
	state_view_close(view);
	if (e == OK)
		validate_bundle(validation, buf_str(&archive), external);
	buf_fini(&archive);
	policy_cache_free(cache);
	arena_free(arena);
	return e;
}

/* Returns true if each line of the failure also occurs without the new document. */
static bool
has_failed_before(const struct replica *replica, const struct stored_test *test,
    const struct validation *after)
{
	const struct stored_test without = { test->earlier_catalog, test->bundle };
	struct validation before;
	struct str rest = buf_str(&after->error);
	bool is_old;

	validation_init(&before);
	before.part = VALIDATE_TESTS;
	is_old = validate_stored(replica, &without, &before, NULL) == OK;
	while (is_old && rest.len != 0)
		is_old = str_find(buf_str(&before.error), str_take_until(&rest, "\n"), 0) >= 0;
	validation_fini(&before);
	return is_old;
}

enum err
stored_test_run(const struct replica *replica, const struct stored_test *test,
    struct validation *validation, struct diag *diag)
{
	enum err e;

	validation->part = VALIDATE_TESTS;
	e = validate_stored(replica, test, validation, diag);
	if (e == OK && validation->code == ERR_REFUSED && test->earlier_catalog != NULL &&
	    has_failed_before(replica, test, validation)) {
		validation->code = OK;
		buf_clear(&validation->error);
	}
	return e;
}

/* The results of all active bundles */

struct test_result_row {
	struct catalog_bundle bundle;
	bool is_exempt; /* The bundle has no test that a document could break. */
	char inputs[SHA256_HEX_SIZE]; /* from digest_inputs() at the last test, or "" */
	const char *failure; /* or NULL */
	bool is_examined; /* `refusal` is known. */
	const char *refusal; /* why admission would refuse the bundle today, or NULL */
	char global[SHA256_HEX_SIZE]; /* the bundle of "*" that `clashes` refers to, or "" */
	const char *clashes; /* or NULL */
};

struct test_results {
	struct arena *arena; /* owns the rows */
	VEC(struct test_result_row) rows;
	char catalog[SHA256_HEX_SIZE]; /* its digest if no bundle awaits a test, or "" */
	size_t next; /* the row that is tested first, so that each scope gets its turn */
};

struct test_monitor {
	struct bundle_service *service;
	struct net_timer *timer;
	bool is_running; /* A job reads `results` and `specs`, and writes their successors. */
	struct test_results results, new_results;
	struct refused_specs specs, new_specs;
	int64_t leader_since_ns; /* wall clock; 0 on a follower */
};

/* Digests the documents of the bundle. A test may also pass or fail under the outer layers, so a
 * failure is examined again when those change. */
static void
digest_inputs(const struct catalog *catalog, const struct test_result_row *row,
    char ret[SHA256_HEX_SIZE])
{
	const int own = (int)scope_level(row->bundle.scope);
	struct arena *arena = arena_new();
	struct buf text = { 0 };

	for (int level = own; level <= (row->failure == NULL ? own : LEVEL_GLOBAL); level++) {
		const struct scope scope = scope_outer(row->bundle.scope, (enum scope_level)level);
		const struct catalog_bundle *bundle = catalog_find_bundle(catalog, scope);
		const struct str documents = catalog_document_list(arena, catalog, scope);

		if (bundle != NULL)
			buf_printf(&text, STR_FMT "\n" STR_FMT, STR_ARG(bundle->sha256),
			    STR_ARG(documents));
	}
	sha256_hex(buf_cstr(&text), text.len, ret);
	buf_fini(&text);
	arena_free(arena);
}

/* Returns false if the bundle has no test, or reads no document. */
static bool
may_depend_on_documents(const struct replica *replica, struct str sha256)
{
	struct arena *arena = arena_new();
	bool has_tests = true, reads_documents = true;
	struct state_view *view;
	struct bundle bundle;

	if (replica_open_view(replica, &view, NULL) == OK &&
	    stored_bundle_read(view, VIEW_CLOSE, sha256, arena, &bundle, NULL) == OK) {
		has_tests = reads_documents = false;
		for (size_t i = 0; i < bundle.n_sources; i++) {
			has_tests |= str_find(bundle.sources[i].text, STR("test_"), 0) >= 0;
			reads_documents |= str_find(bundle.sources[i].text, STR("external"), 0) >=
			    0;
		}
	}
	arena_free(arena);
	return has_tests && reads_documents;
}

/* A test that could not run, for example on an overloaded host, leaves the earlier result. */
static void
test_bundle(const struct replica *replica, const struct catalog *catalog,
    struct test_result_row *row, struct arena *arena)
{
	const struct stored_test test = { catalog, row->bundle };
	struct validation validation;

	if (row->inputs[0] == '\0')
		row->is_exempt = !may_depend_on_documents(replica, row->bundle.sha256);
	if (row->is_exempt)
		return;
	validation_init(&validation);
	if (stored_test_run(replica, &test, &validation, NULL) == OK) {
		if (validation.code == OK)
			row->failure = NULL;
		else if (validation.code == ERR_REFUSED)
			row->failure = arena_strdup(arena, buf_cstr(&validation.error));
	}
	validation_fini(&validation);
	digest_inputs(catalog, row, row->inputs);
}

static bool
was_stored_since(const struct replica *replica, const struct catalog_bundle *bundle,
    int64_t since_ns)
{
	struct arena *arena = arena_new();
	struct row_version row = { 0 };
	struct state_view *view;

	if (replica_open_view(replica, &view, NULL) == OK) {
		(void)state_get_version(view, bundle->scope, bundle->version, arena, &row, NULL);
		state_view_close(view);
	}
	arena_free(arena);
	return row.time >= since_ns;
}

/* Applies today's admission rules to a bundle that an earlier version may have admitted. */
static void
examine_bundle(const struct test_monitor *monitor, const struct catalog *catalog,
    struct test_result_row *row, struct arena *arena)
{
	const struct replica *replica = monitor->service->replica;
	const struct stored_test test = { catalog, row->bundle };
	struct validation validation;

	row->is_examined = true;
	if (was_stored_since(replica, &row->bundle, monitor->leader_since_ns))
		return;
	validation_init(&validation);
	validation.part = VALIDATE_WITHOUT_TESTS;
	if (validate_stored(replica, &test, &validation, NULL) == OK &&
	    validation.code == ERR_REFUSED)
		row->refusal = arena_strdup(arena, buf_cstr(&validation.error));
	validation_fini(&validation);
}

/* Returns the row of `bundle` in `arena`, with the earlier result of the same archive. */
static struct test_result_row
carry_over(const struct test_results *old, const struct catalog_bundle *bundle, struct arena *arena)
{
	struct test_result_row row = { 0 };

	for (size_t i = 0; i < old->rows.n; i++)
		if (str_eq(old->rows.items[i].bundle.sha256, bundle->sha256) &&
		    scope_eq(old->rows.items[i].bundle.scope, bundle->scope))
			row = old->rows.items[i];
	row.bundle = *bundle;
	if (row.failure != NULL)
		row.failure = arena_strdup(arena, row.failure);
	if (row.refusal != NULL)
		row.refusal = arena_strdup(arena, row.refusal);
	if (row.clashes != NULL)
		row.clashes = arena_strdup(arena, row.clashes);
	return row;
}

/* Compares a region's bundle with that of "*", if either has changed. Returns false on an error. */
static bool
update_clashes(const struct replica *replica, const struct catalog *catalog,
    struct test_result_row *row, struct arena *arena)
{
	const struct catalog_bundle *global = catalog_find_bundle(catalog, GLOBAL_SCOPE);
	const struct str sha256 = global == NULL ? STR("") : global->sha256;

	if (scope_level(row->bundle.scope) != LEVEL_REGION || str_eq_c(sha256, row->global))
		return true;
	if (global == NULL)
		row->clashes = NULL;
	else if (package_clashes_list(replica, row->bundle.sha256, sha256, arena, &row->clashes,
		     NULL) != OK)
		return false;
	(void)snprintf(row->global, sizeof(row->global), STR_FMT, STR_ARG(sha256));
	return true;
}

/* Tests the bundles whose inputs have changed. Returns false if some are left for later. */
static bool
test_changed(const struct test_monitor *monitor, const struct catalog *catalog,
    struct test_results *results)
{
	const int64_t deadline_ns = clock_mono_ns() + ROUND_MS * NS_PER_MS;
	bool is_complete = true;

	for (size_t i = 0; i < results->rows.n; i++, results->next++) {
		struct test_result_row *row = &results->rows.items[results->next % results->rows.n];
		char inputs[SHA256_HEX_SIZE];

		if (clock_mono_ns() > deadline_ns)
			return false;
		is_complete &= update_clashes(monitor->service->replica, catalog, row,
		    results->arena);
		if (row->is_exempt)
			continue;
		if (!row->is_examined)
			examine_bundle(monitor, catalog, row, results->arena);
		digest_inputs(catalog, row, inputs);
		if (strcmp(inputs, row->inputs) != 0)
			test_bundle(monitor->service->replica, catalog, row, results->arena);
	}
	return is_complete;
}

/* Leaves `new_results` without an arena if nothing has changed. */
static void
monitor_job(void *data)
{
	struct test_monitor *monitor = data;
	const struct replica *replica = monitor->service->replica;
	struct test_results results = { .arena = arena_new(), .next = monitor->results.next };
	struct state_view *view;
	struct catalog catalog;
	enum err e = replica_open_view(replica, &view, NULL);

	if (e == OK) {
		monitor->new_specs = refused_specs_find(view, &monitor->specs);
		e = state_catalog(view, GLOBAL_SCOPE, results.arena, &catalog, NULL);
		state_view_close(view);
	}
	if (e == OK)
		catalog_digest(&catalog, results.catalog);
	if (e != OK || strcmp(results.catalog, monitor->results.catalog) == 0) {
		arena_free(results.arena);
		return;
	}
	for (size_t i = 0; i < catalog.bundles.n; i++)
		avec_push(results.arena, &results.rows,
		    carry_over(&monitor->results, &catalog.bundles.items[i], results.arena));
	if (!test_changed(monitor, &catalog, &results))
		results.catalog[0] = '\0';
	monitor->new_results = results;
}

static void
replace_results(struct test_monitor *monitor)
{
	arena_free(monitor->results.arena);
	monitor->results = monitor->new_results;
	monitor->new_results = (struct test_results){ 0 };
}

static void
replace_specs(struct test_monitor *monitor)
{
	arena_free(monitor->specs.arena);
	monitor->specs = monitor->new_specs;
	monitor->new_specs = (struct refused_specs){ 0 };
}

static void
on_job_done(void *data)
{
	struct test_monitor *monitor = data;

	monitor->is_running = false;
	if (monitor->new_results.arena != NULL)
		replace_results(monitor);
	if (monitor->new_specs.arena != NULL)
		replace_specs(monitor);
}

/* With one job at a time, all tests together take at most one worker from the admission. */
static void
on_timer(void *data)
{
	struct test_monitor *monitor = data;
	const struct bundle_service *service = monitor->service;

	bundle_service_poll(monitor->service);
	if (monitor->is_running || service->rt->stopping)
		return;
	if (!cluster_is_leader(replica_cluster(service->replica))) {
		replace_results(monitor);
		replace_specs(monitor);
		monitor->leader_since_ns = 0;
		return;
	}
	if (monitor->leader_since_ns == 0)
		monitor->leader_since_ns = clock_wall_ns();
	monitor->is_running = net_pool_submit_for(service->rt->background_pool, STR("bundle tests"),
				  monitor_job, on_job_done, monitor) == OK;
}

struct test_monitor *
test_monitor_start(struct bundle_service *service)
{
	struct test_monitor *monitor = mem_zalloc(sizeof(*monitor));

	monitor->service = service;
	monitor->timer = net_timer_new(service->rt->loop, on_timer, monitor);
	net_timer_start(monitor->timer, POLL_MS, POLL_MS);
	return monitor;
}

void
test_monitor_stop(struct test_monitor *monitor)
{
	if (monitor == NULL)
		return;
	net_timer_free(monitor->timer);
	monitor->timer = NULL;
}

bool
test_monitor_next_failure(const struct test_monitor *monitor, size_t *position,
    struct test_failure *ret)
{
	while (monitor != NULL && *position < monitor->results.rows.n) {
		const struct test_result_row *row = &monitor->results.rows.items[(*position)++];

		if (row->failure != NULL || row->refusal != NULL || row->clashes != NULL) {
			*ret = (struct test_failure){ row->bundle.scope, row->bundle.version,
				row->failure, row->refusal, row->clashes };
			return true;
		}
	}
	return false;
}

const struct refused_specs *
test_monitor_refused_specs(const struct test_monitor *monitor)
{
	static const struct refused_specs none;

	return monitor == NULL ? &none : &monitor->specs;
}
