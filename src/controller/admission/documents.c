/* Admission of data documents: parses them, validates them against the bundle of their own scope
 * and commits them.
 *
 * A document is rejected, and the previous one kept, if it makes a test of that bundle fail or
 * conflicts with its rules. A bundle's tests thus act as the schema of its documents. The tests of
 * inner scopes block nothing (stored_tests.h). A put or deletion that does not pass the dry run is
 * stored as a held version, which has no effect until it is approved. */
#include <stdio.h>

#include "controller/admission/document_limit.h"
#include "controller/admission/dry_run.h"
#include "controller/admission/internal.h"
#include "controller/admission/plan/change_access.h"
#include "controller/admission/plan/joint.h"
#include "controller/admission/stored_tests.h"
#include "controller/replica/blob_upload.h"
#include "controller/rpc/typo_check.h"
#include "rego/tool.h"

#define DOCUMENT_ARGS(FIELD) \
	FIELD(path, STR, OPTIONAL, "document path below data.external") \
	FIELD(version, U64, OPTIONAL, "version to show") \
	FIELD(if_revision, ANY, OPTIONAL, "required current revision") \
	FIELD(create_region, BOOL, OPTIONAL, "allow an unknown region") \
	FIELD(stop_on_difference, BOOL, OPTIONAL, "stop if the dry run differs") \
	FIELD(dry_run, BOOL, OPTIONAL, "validate only; change nothing") \
	FIELD(approve, STR, OPTIONAL, "reason to apply a change that would be held") \
	FIELD(planned, BOOL, OPTIONAL, "a step of a change whose plan has passed") \
	FIELD(purge, BOOL, OPTIONAL, "a deletion also removes the versions") \
	FIELD(applied, MAP, OPTIONAL, "record of a repository's write (api/applied.h)") \
	FIELD(note, STR, OPTIONAL, "reason, for the audit log") \
	FIELD(from, STR, OPTIONAL, "origin of the content")
RPC_ARGS(document_args, DOCUMENT_ARGS)

struct submission {
	struct bundle_service *service;
	struct arena *arena; /* owned by this struct */
	struct document document;
	document_done_fn *done;
	void *data;
	struct validation validation;
	struct buf json; /* canonical form, as stored */
	char sha256[SHA256_HEX_SIZE];
	bool unchanged; /* equals the stored document */
	struct document_args args; /* of the request, if there is one */
	struct value queried; /* latest Prometheus results */
	struct dry_run_result dry_run;
};

/* Validation, on a worker */

static bool
parse_document(struct submission *submission)
{
	const struct document *d = &submission->document;
	const struct json_limits limits = {
		.bytes = d->namespace.len == 0 ? STATE_DATA_MAX : STATE_NAMESPACE_DATA_MAX,
		.depth = STATE_DATA_DEPTH_MAX,
	};
	const struct text_source source = { d->text, d->from, d->format, TEXT_DATA };
	struct diag diag = { 0 };
	struct value v;

	if (d->text.len > limits.bytes) {
		validation_fail(&submission->validation, ERR_LIMIT, "%s: larger than %zu bytes%s",
		    d->from, (size_t)limits.bytes,
		    d->namespace.len == 0 ? "" : ", the limit for a document of a namespace");
		return false;
	}
	if (text_read_value(submission->arena, &source, &v, &diag) != OK) {
		validation_fail_diag(&submission->validation, &diag);
		return false;
	}
	value_to_json(v, JSON_COMPACT, &submission->json);
	/* Parse the canonical JSON, so that the limits apply after aliases are expanded. */
	if (value_from_json(submission->arena, buf_str(&submission->json), &limits, &v, &diag) !=
	    OK) {
		validation_fail(&submission->validation, ERR_LIMIT, "%s: %s", d->from, diag.text);
		return false;
	}
	sha256_hex(submission->json.data, submission->json.len, submission->sha256);
	submission->unchanged = d->sha256 != NULL && strcmp(d->sha256, submission->sha256) == 0;
	return true;
}

/* Runs the tests of one version of the scope's bundle. `status` describes it in an error. */
static enum err
test_version(struct submission *submission, struct stored_test test, uint64_t version,
    struct str sha256, const char *status, struct diag *diag)
{
	const struct scope scope = SCOPE_OF(submission->document);
	enum err e;

	if (sha256.len == 0 || submission->validation.code != OK)
		return OK;
	test.bundle = (struct catalog_bundle){ .scope = scope, .sha256 = sha256 };
	e = stored_test_run(submission->service->replica, &test, &submission->validation, diag);
	if (submission->validation.code != OK)
		buf_printf(&submission->validation.error,
		    "\n(bundle version %llu, %s in %s, with this document)",
		    (unsigned long long)version, status, scope_describe(submission->arena, scope));
	return e;
}

/* Runs the tests of the scope's active bundle, and of the candidate of its rollout. */
static enum err
test_own_scope(struct submission *submission, const struct catalog_document *change,
    struct diag *diag)
{
	struct arena *arena = submission->arena;
	struct value row = VALUE_UNDEF;
	struct row_active active;
	struct state_view *view;
	struct catalog catalog, earlier;
	const struct stored_test test = { .catalog = &catalog,
		.new_sha256 = str_from_c(submission->sha256),
		.new_json = buf_str(&submission->json),
		.earlier_catalog = &earlier,
		.joint = request_joint(submission->document.request) };
	enum err e;

	/* A new bundle has been tested with the new documents. */
	if (joint_find_bundle(test.joint, change->scope) != NULL)
		return OK;
	e = replica_open_view(submission->service->replica, &view, diag);
	if (e != OK)
		return e;
	e = state_get_in_scope(view, STATE_TABLE_ACTIVE, change->scope, STR(""), arena, &row, diag);
	if (e == OK)
		e = state_catalog(view, change->scope, arena, &catalog, diag);
	state_view_close(view);
	if (e != OK)
		return e == ERR_NOTFOUND ? OK : e;
	row_active_read(row, &active);
	earlier = catalog_copy(arena, &catalog);
	joint_apply(test.joint, change->scope, arena, &catalog);
	catalog_set_document(arena, &catalog, *change);
	e = test_version(submission, test, active.version, active.sha256, "active", diag);
	if (e != OK || !state_rollout_in_progress(&active.rollout))
		return e;
	return test_version(submission, test, active.rollout.version, active.rollout.sha256,
	    "being rolled out", diag);
}

/* Returns the peaks from the dry run of the document's active version, or undefined. */
static struct value
read_peaks(const struct submission *submission)
{
	const struct document *d = &submission->document;
	struct value row = VALUE_UNDEF;
	struct data_history history;
	struct state_view *view;

	if (replica_open_view(submission->service->replica, &view, NULL) == OK) {
		(void)state_get_in_scope(view, STATE_TABLE_DATA_HISTORY, SCOPE_OF(*d), d->path,
		    submission->arena, &row, NULL);
		state_view_close(view);
	}
	data_history_read(row, &history);
	return history.peaks;
}

static bool
has_new_bundle(const struct joint_change *joint)
{
	for (size_t i = 0; joint != NULL && i < joint->policies.changes.n; i++)
		if (joint->policies.changes.items[i].kind == CHANGE_BUNDLE)
			return true;
	return false;
}

static enum err
run_dry_run(struct submission *submission, const struct catalog_document *change, struct diag *diag)
{
	const struct document *d = &submission->document;
	struct document_readers readers;
	const struct dry_run_options options = { .service = submission->service,
		.scope = change->scope,
		.document = change,
		.content = buf_str(&submission->json),
		.readers = &readers,
		.peaks = read_peaks(submission),
		.queried = submission->queried,
		.request = d->request };
	enum err e = document_readers_find(submission->service->replica, change, submission->arena,
	    &readers, diag);

	if (e != OK)
		return e;
	if (!d->deletion && d->request != NULL) {
		if (!joint_has_object(d->request->joint, change->scope))
			typo_check_namespace(d->request, change->scope);
		/* The readers are those of the stored bundles. */
		if (readers.warning != NULL && !has_new_bundle(d->request->joint))
			request_add_note(d->request, "%s", readers.warning);
	}
	submission->dry_run = dry_run(&options, submission->arena);
	submission->unchanged = submission->dry_run.may_pass_later && d->undecided != NULL &&
	    strcmp(d->undecided, submission->sha256) == 0;
	return OK;
}

/* A plan checks the reads of all its parts at once. */
static enum err
check_preview_reads(const struct document *d, struct diag *diag)
{
	struct change deletion = { CHANGE_DOCUMENT, d->path, SCOPE_OF(*d), .deletes = true };

	if (!d->deletion || !request_is_preview(d->request) || d->request->joint != NULL)
		return OK;
	return change_set_check_reads(d->request->replica, d->request->access,
	    &(struct change_set){ { &deletion, 1 } }, diag);
}

static void
validate_job(void *data)
{
	struct submission *submission = data;
	const struct document *d = &submission->document;
	struct catalog_document change = { SCOPE_OF(*d), d->path };
	struct diag diag = { 0 };
	enum err e;

	if (!d->deletion) {
		if (!parse_document(submission) || submission->unchanged)
			return;
		change.sha256 = str_from_c(submission->sha256);
		change.size = submission->json.len;
	}
	e = check_preview_reads(d, &diag);
	if (e == OK)
		e = document_limit_check_document(submission->service->replica, &change, &diag);
	if (e == OK && !d->deletion)
		e = test_own_scope(submission, &change, &diag);
	if (e == OK && submission->validation.code == OK)
		e = run_dry_run(submission, &change, &diag);
	if (e != OK)
		validation_fail(&submission->validation, e, "%s", diag.text);
}

/* Commit, on the event loop */

static void
finish(struct submission *submission, enum err code, const char *text, struct value result,
    uint64_t revision)
{
	submission->done(code, text, result, revision, submission->data);
	validation_fini(&submission->validation);
	buf_fini(&submission->json);
	arena_free(submission->arena);
	mem_free(submission);
}

static void
finish_with_findings(struct submission *submission, struct value result, uint64_t revision)
{
	if (value_defined(submission->dry_run.findings))
		result = value_object_with(submission->arena, result, value_string_c("dry_run"),
		    submission->dry_run.findings);
	if (value_defined(submission->dry_run.rules))
		result = value_object_with(submission->arena, result, value_string_c("rules"),
		    submission->dry_run.rules);
	finish(submission, OK, "", result, revision);
}

/* A hold is an error for a client, so that no script mistakes it for a success. */
static void
finish_held(struct submission *submission, const struct held_change *held)
{
	const struct document *d = &submission->document;
	const struct str settings = submission->dry_run.settings;
	const char *args = arena_printf(submission->arena, STR_FMT " %s --version %llu",
	    STR_ARG(d->path), scope_flags(submission->arena, SCOPE_OF(*d)),
	    (unsigned long long)held->version);

	log_warn("held document change: scope=" SCOPE_FMT " path=" STR_FMT " reason=" STR_FMT,
	    SCOPE_ARG(SCOPE_OF(*d)), STR_ARG(d->path), STR_ARG(held->reason));
	finish(submission, d->pull != 0 ? OK : ERR_HELD,
	    arena_printf(submission->arena,
		"the change is held and has no effect yet: " STR_FMT "\n"
		"To apply it:  regent data approve %s --note TEXT\n"
		"To drop it:   regent data reject %s%s" STR_FMT,
		STR_ARG(held->reason), args, args,
		settings.len == 0 ? "" : "\nChanged settings of ", STR_ARG(settings)),
	    VALUE_UNDEF, 0);
}

static void
on_committed(enum err e, const struct state_result *result, void *data)
{
	struct row_document row;
	struct held_change held;

	row_document_read(e == OK ? result->value : VALUE_UNDEF, &row);
	held_change_read(row.held, &held);
	if (e != OK)
		finish(data, e, err_text(e), VALUE_UNDEF, 0);
	else if (result->code != OK)
		finish(data, result->code, result->text, VALUE_UNDEF, 0);
	else if (held.version != 0)
		finish_held(data, &held);
	else
		finish_with_findings(data, result->value, result->revision);
}

static bool
must_hold(const struct submission *submission)
{
	return submission->dry_run.verdict != ROW_VERDICT_PASSED &&
	    submission->args.approve.len == 0 && !submission->args.planned;
}

/* Builds a data_review. */
static struct value
review_value(const struct submission *submission)
{
	const struct dry_run_result *result = &submission->dry_run;

	return OBJECT(submission->arena,
	    { "held", must_hold(submission) ? value_string(result->reason) : VALUE_UNDEF },
	    { "inconclusive", result->may_pass_later ? value_bool(true) : VALUE_UNDEF },
	    { "approval", row_text(submission->args.approve) },
	    { "peaks", result->verdict == ROW_VERDICT_PASSED ? result->peaks : VALUE_UNDEF },
	    { "purge", submission->args.purge ? value_bool(true) : VALUE_UNDEF });
}

static void
propose(struct submission *submission)
{
	const struct document *d = &submission->document;
	struct replica *replica = submission->service->replica;
	struct state_command command = { .kind = d->deletion ? STATE_DELETE_DATA : STATE_PUT_DATA,
		.rbac_enforced = d->rbac_enforced,
		.principal = d->principal,
		.client = d->client,
		.seq = d->seq };
	struct diag diag = { 0 };
	enum err e;

	command.args = wire_object(submission->arena,
	    ARGS_FIELDS(put_data, .region = value_string(d->region),
		.namespace = row_text(d->namespace), .path = value_string(d->path),
		.sha256 = d->deletion ? VALUE_UNDEF : value_string_c(submission->sha256),
		.size = d->deletion ? VALUE_UNDEF :
				      wire_u64(submission->arena, submission->json.len),
		.if_revision = d->if_revision, .note = d->note,
		.from = d->pull == 0 && !d->deletion ? value_string_c(d->from) : VALUE_UNDEF,
		.source_revision = d->pull == 0 ? VALUE_UNDEF :
						  wire_u64(submission->arena, d->pull),
		.applied = submission->args.applied, .review = review_value(submission)));
	/* A held deletion would not purge. */
	if (must_hold(submission) && submission->args.purge)
		e = err_set(&diag, ERR_REFUSED, "the change needs --approve REASON: " STR_FMT,
		    STR_ARG(submission->dry_run.reason));
	else
		e = replica_submit(replica, &command, on_committed, submission, &diag);
	if (e != OK)
		finish(submission, e, diag.text, VALUE_UNDEF, 0);
}

static void
on_uploaded(enum err e, const struct state_result *result, void *data)
{
	if (e != OK || result->code != OK)
		on_committed(e, result, data);
	else
		propose(data);
}

static void
on_validated(void *data)
{
	struct submission *submission = data;
	const struct document *d = &submission->document;

	if (request_joint(d->request) != NULL && must_hold(submission))
		d->request->joint->outcome.hold = str_copy(d->request->arena,
		    submission->dry_run.reason);
	if (submission->validation.code != OK)
		finish(submission, submission->validation.code,
		    buf_cstr(&submission->validation.error), VALUE_UNDEF, 0);
	else if (submission->unchanged)
		finish(submission, OK, "", VALUE_UNDEF, 0);
	else if (submission->args.dry_run ||
	    (submission->args.stop_on_difference && value_defined(submission->dry_run.findings)))
		finish_with_findings(submission,
		    OBJECT(submission->arena, { "valid", value_bool(true) },
			{ "stored", value_bool(false) },
			{ "sha256", row_text(str_from_c(submission->sha256)) }),
		    0);
	else if (d->deletion)
		propose(submission);
	else
		blob_upload_start(submission->service->replica, submission->arena, d->principal,
		    &(struct blob_range){ submission->sha256, buf_str(&submission->json), 0,
			d->region, d->namespace },
		    on_uploaded, submission);
}

enum err
document_submit(struct bundle_service *service, const struct document *document,
    document_done_fn *done, void *data)
{
	struct arena *arena = arena_new();
	struct submission *submission = mem_zalloc(sizeof(*submission));
	struct document *d = &submission->document;

	*submission = (struct submission){ .service = service,
		.arena = arena,
		.document = *document,
		.done = done,
		.data = data };
	validation_init(&submission->validation);
	d->region = str_copy(arena, document->region);
	d->namespace = str_copy(arena, document->namespace);
	d->path = str_copy(arena, document->path);
	d->principal = str_copy(arena, document->principal);
	d->client = str_copy(arena, document->client);
	d->text = str_copy(arena, document->text);
	d->note = value_defined(document->note) ? value_copy(arena, document->note) : VALUE_UNDEF;
	d->if_revision = value_defined(document->if_revision) ?
	    value_copy(arena, document->if_revision) :
	    VALUE_UNDEF;
	d->from = arena_strdup(arena, document->from);
	if (document->sha256 != NULL)
		d->sha256 = arena_strdup(arena, document->sha256);
	if (document->undecided != NULL)
		d->undecided = arena_strdup(arena, document->undecided);
	document_args_read(d->request == NULL ? VALUE_UNDEF : d->request->args, &submission->args);
	(void)prometheus_latest(service->prometheus, arena, &submission->queried);
	if (bundle_service_submit(service, d->request, SCOPE_OF(*d), validate_job, on_validated,
		submission) == OK)
		return OK;
	validation_fini(&submission->validation);
	arena_free(arena);
	mem_free(submission);
	return ERR_BUSY;
}

/* Commands */

static void
on_submitted(enum err code, const char *text, struct value result, uint64_t revision, void *data)
{
	struct request *request = data;

	if (code != OK)
		request_fail_text(request, code, text);
	else
		request_done(request, result, revision);
}

/* A request without a region is for "*". */
static struct scope
request_scope(const struct request *request)
{
	struct scope scope = SCOPE_OF(request->routing);

	if (scope.region.p == NULL)
		scope.region = STR("*");
	return scope;
}

/* Submits the request's body as the document, or a deletion. */
static void
submit_request(struct request *request, bool deletion)
{
	const struct document_args args = get_document_args(request);
	struct value with_note = request->args;
	struct str from = args.from.p != NULL ? args.from : STR("(document)");
	const struct scope scope = request_scope(request);
	struct document document = {
		.region = scope.region,
		.namespace = scope.namespace,
		.path = args.path,
		.principal = request->principal,
		.rbac_enforced = request->rbac_enforced,
		.client = request->client,
		.seq = request->seq,
		.text = request->body,
		.deletion = deletion,
		.request = request,
		.note = wire_text(args.note),
		.if_revision = args.if_revision,
		.from = arena_strndup(request->arena, from.p, from.len),
	};
	struct diag diag = { 0 };
	enum err e;

	if (request->is_preview && !rate_limit_preview(request))
		return;
	if (dry_run_take_planned(request->arena, &with_note))
		document.note = wire_get(with_note, "note");
	e = state_scope_check(scope, &diag);
	if (e == OK)
		e = state_path_check(document.path, &diag);
	if (e == OK && !deletion)
		e = typo_check_region(request, document.region, &diag);
	if (e != OK)
		request_fail_diag(request, &diag);
	else if (document_submit(request->service, &document, on_submitted, request) != OK)
		request_fail(request, ERR_BUSY,
		    "the validation queue of %s is full: try again later",
		    scope_describe(request->arena, scope));
}

static void
run_data_put(struct request *request)
{
	submit_request(request, false);
}

static void
run_data_delete(struct request *request)
{
	submit_request(request, true);
}

/* Lists the document's versions, newest first. */
static enum err
list_versions(struct request *request, struct state_view *view, struct value *ret,
    struct diag *diag)
{
	struct arena *arena = request->arena;
	struct data_history history;
	struct value row, *items;
	enum err e = state_scope_check(request_scope(request), diag);

	if (e == OK)
		e = state_data_history(view, request_scope(request),
		    get_document_args(request).path, arena, &row, diag);
	if (e != OK)
		return e;
	data_history_read(row, &history);
	items = arena_array(arena, history.versions.len, sizeof(*items));
	for (uint32_t i = 0; i < history.versions.len; i++) {
		struct data_version version;

		row = history.versions.items[history.versions.len - 1 - i];
		data_version_read(row, &version);
		if (version.version == history.version)
			row = value_object_with(arena, row, value_string_c("status"),
			    value_string_c("active"));
		items[i] = value_object_with(arena, row, value_string_c("change"),
		    value_string_c(version.sha256.len == 0 ? "delete" :
			    version.polled		   ? "poll" :
							     "put"));
	}
	*ret = value_array(items, history.versions.len);
	return OK;
}

static void
run_data_history(struct request *request)
{
	struct state_view *view = request_view(request);
	struct value versions = VALUE_UNDEF;
	struct diag diag = { 0 };
	enum err e;

	if (view == NULL)
		return;
	e = list_versions(request, view, &versions, &diag);
	state_view_close(view);
	on_submitted(e, diag.text, versions, 0, request);
}

/* Gets the document's row, or the requested version. */
static enum err
get_shown(struct request *request, struct state_view *view, struct value *ret, struct diag *diag)
{
	const struct document_args args = get_document_args(request);
	struct value versions;
	enum err e;

	if (args.version == 0)
		return state_get_in_scope(view, STATE_TABLE_DATA, request_scope(request), args.path,
		    request->arena, ret, diag);
	e = list_versions(request, view, &versions, diag);
	for (uint32_t i = 0; e == OK && i < versions.len; i++) {
		struct data_version version;

		data_version_read(versions.items[i], &version);
		if (version.version == args.version) {
			*ret = versions.items[i];
			return OK;
		}
	}
	return e != OK ? e :
			 err_set(diag, ERR_NOTFOUND,
			     "document " STR_FMT " has no version %llu: see `regent data history`",
			     STR_ARG(args.path), (unsigned long long)args.version);
}

/* Returns true if the caller has a role in the document's scope. */
static bool
is_member(const struct request *request)
{
	const struct scope scope = request_scope(request);

	return state_access_role(request->access, scope.region, scope.namespace) >= ROW_VIEWER;
}

/* A role in an inner scope allows reading what the bundle of every namespace there can read: the
 * active version of a shared document. */
static enum err
authorize_show(const struct request *request, struct diag *diag)
{
	const struct document_args args = get_document_args(request);
	const struct scope scope = request_scope(request);
	const struct str regions = scope_level(scope) == LEVEL_GLOBAL ? STR("") : scope.region;
	bool is_shared = scope_level(scope) != LEVEL_NAMESPACE &&
	    (str_eq_c(args.path, SHARED_DOCUMENTS) ||
		str_is_below(args.path, STR(SHARED_DOCUMENTS)));
	enum err e = state_scope_check(scope, diag);

	if (e != OK || is_member(request))
		return e;
	if (is_shared && args.version == 0 &&
	    state_access_any_role(request->access, regions) >= ROW_VIEWER)
		return OK;
	return err_set(diag, ERR_DENIED,
	    "data show requires the role viewer in %s; " STR_FMT
	    " has no role there. A role in an inner scope shows only the active documents "
	    "under %s/",
	    scope_describe(request->arena, scope), STR_ARG(request->principal), SHARED_DOCUMENTS);
}

/* The other fields name users and sources, and the objects of any team that hold a version. */
static struct value
public_fields(struct arena *arena, const struct row_document *row)
{
	return ROW_WRITE(arena, document, .region = value_string(row->region),
	    .path = value_string(row->path), .sha256 = row_text(row->sha256),
	    .size = wire_u64(arena, row->size), .version = wire_u64(arena, row->version));
}

/* Handles "data show": responds with the row and the document. */
static void
run_data_show(struct request *request)
{
	struct row_document document;
	struct value row = VALUE_UNDEF, value;
	struct buf json = { 0 };
	struct state_view *view;
	struct diag diag = { 0 };
	enum err e = authorize_show(request, &diag);

	if (e == OK)
		e = replica_open_view(request->replica, &view, &diag);
	if (e == OK) {
		e = get_shown(request, view, &row, &diag);
		row_document_read(row, &document);
		if (e == OK && document.sha256.len != 0)
			e = state_data_read(view, row, &json, &diag);
		state_view_close(view);
		if (e == OK && !is_member(request))
			row = public_fields(request->arena, &document);
	}
	if (e == OK && json.len != 0)
		e = value_from_json(request->arena, buf_str(&json), NULL, &value, &diag);
	if (e != OK)
		request_fail_diag(request, &diag);
	else
		request_done(request,
		    json.len == 0 ?
			row :
			value_object_with(request->arena, row, value_string_c("document"), value),
		    0);
	buf_fini(&json);
}

const struct rpc_command document_commands[] = {
	{ "data put", ROW_AUTHOR, SCOPE_NAMESPACE, ROUTE_LEADER, run_data_put, document_args_specs,
	    .has_preview = true },
	{ "data delete", ROW_AUTHOR, SCOPE_NAMESPACE, ROUTE_LEADER, run_data_delete,
	    document_args_specs, .has_preview = true },
	{ "data history", ROW_VIEWER, SCOPE_NAMESPACE, ROUTE_READ, run_data_history,
	    document_args_specs },
	/* The handler checks the scope, because shared documents need only a role within it. */
	{ "data show", ROW_VIEWER, SCOPE_ANY_REGION, ROUTE_READ, run_data_show,
	    document_args_specs },
	{ NULL },
};
