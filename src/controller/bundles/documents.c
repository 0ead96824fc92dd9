/* Admission of data documents: parses them, validates them against the active
 * bundles and commits them.
 *
 * A document is rejected, and the previous one kept, if it makes a test of an
 * active bundle fail or conflicts with its rules. A bundle's tests thus act as
 * the schema of its documents. A put or deletion that does not pass the dry run is
 * stored as a held version, which has no effect until it is approved. */
#include <stdio.h>

#include "controller/bundles/dry_run.h"
#include "controller/bundles/internal.h"
#include "controller/bundles/validate.h"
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
	FIELD(purge, BOOL, OPTIONAL, "a deletion also removes the versions") \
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

/* Returns a description if the text is empty, an HTML page or plain text, and
 * NULL otherwise. YAML accepts all of these, but a server's error page must not
 * replace the last good document. */
static const char *
describe_non_document(struct str text, struct value v)
{
	size_t i = 0;

	while (i < text.len && (unsigned char)text.p[i] <= ' ')
		i++;
	if (v.tag == VALUE_NULL)
		return "empty; write null explicitly, or remove the document with `regent data "
		       "delete`";
	if (i < text.len && text.p[i] == '<')
		return "HTML or XML, not JSON or YAML";
	if (v.tag == VALUE_STRING)
		return "plain text, not JSON or YAML; put a string document in double quotes";
	return NULL;
}

/* Parses the text as JSON, or else as YAML. Errors come from the YAML parser. */
static enum err
parse_text(struct submission *submission, const struct json_limits *limits, struct value *ret,
    struct diag *diag)
{
	const struct document *d = &submission->document;
	const char *problem;
	enum err e;

	if (value_from_json(submission->arena, d->text, limits, ret, NULL) == OK)
		return OK;
	e = yaml_to_value(submission->arena, d->text, d->from, ret, diag);
	problem = e == OK ? describe_non_document(d->text, *ret) : NULL;
	return problem == NULL ?
	    e :
	    err_set(diag, ERR_INVAL, "%s: the document is %s", d->from, problem);
}

static bool
parse_document(struct submission *submission, struct value *ret)
{
	static const struct json_limits limits = { .bytes = STATE_DATA_MAX,
		.depth = STATE_DATA_DEPTH_MAX };
	const struct document *d = &submission->document;
	struct diag diag = { 0 };
	struct value v;

	if (d->text.len > STATE_DATA_MAX) {
		validation_fail(&submission->validation, ERR_LIMIT, "%s: larger than %d bytes",
		    d->from, STATE_DATA_MAX);
		return false;
	}
	if (parse_text(submission, &limits, &v, &diag) != OK) {
		validation_fail_diag(&submission->validation, &diag);
		return false;
	}
	value_to_json(v, JSON_COMPACT, &submission->json);
	/* Parse the canonical JSON, so that the limits also apply to YAML input. */
	if (value_from_json(submission->arena, buf_str(&submission->json), &limits, ret, &diag) !=
	    OK) {
		validation_fail(&submission->validation, ERR_LIMIT, "%s: %s", d->from, diag.text);
		return false;
	}
	sha256_hex(submission->json.data, submission->json.len, submission->sha256);
	submission->unchanged = d->sha256 != NULL && strcmp(d->sha256, submission->sha256) == 0;
	return true;
}

/* The validation of one document against all regions that would see it. */
struct region_check {
	struct submission *submission;
	struct state_view *view; /* NULL while tests run */
	struct arena *arena;
	struct data_change change;
	VEC(const char *) done; /* pairs of bundle and data digests already validated */
};

static bool
mark_validated(struct region_check *check, struct str sha256, const char *digest)
{
	const char *both = arena_printf(check->arena, STR_FMT " %s", STR_ARG(sha256), digest);

	for (size_t i = 0; i < check->done.n; i++)
		if (strcmp(check->done.items[i], both) == 0)
			return true;
	avec_push(check->arena, &check->done, both);
	return false;
}

/* Runs the tests of one stored bundle. `label` describes it in an error. */
static enum err
validate_with_bundle(struct region_check *check, struct str sha256, struct value external,
    const char *label, struct diag *diag)
{
	struct submission *submission = check->submission;
	struct buf archive = { 0 };
	uint64_t size;
	enum err e = state_bundle_read(check->view, sha256, 0, STATE_BUNDLE_MAX, &archive, &size,
	    diag);

	/* An open view can block the writes of all regions, and tests take long. */
	state_view_close(check->view);
	check->view = NULL;
	if (e == OK)
		validate_bundle(&submission->validation, buf_str(&archive), external);
	buf_fini(&archive);
	if (e != OK)
		return e;
	if (submission->validation.code != OK)
		buf_printf(&submission->validation.error, "\n(%s, with this document)", label);
	return replica_open_view(submission->service->replica, &check->view, diag);
}

static enum err
validate_for_region(struct region_check *check, struct str region, struct diag *diag)
{
	char digest[SHA256_HEX_SIZE];
	struct value row, external;
	struct row_active active;
	enum err e = state_active(check->view, region, check->arena, &row, diag);

	if (e == OK)
		e = state_external_after(check->view, region, &check->change, check->arena,
		    &external, diag);
	if (e != OK)
		return e == ERR_NOTFOUND ? OK : e; /* No bundle would see the document. */
	e = state_external(check->view, region, check->arena, NULL, digest, diag);
	row_active_read(row, &active);
	if (e == OK && !mark_validated(check, active.sha256, digest))
		e = validate_with_bundle(check, active.sha256, external,
		    arena_printf(check->arena, "bundle version %llu, active in region " STR_FMT,
			(unsigned long long)active.version, STR_ARG(region)),
		    diag);
	if (e != OK || check->submission->validation.code != OK ||
	    !state_rollout_in_progress(&active.rollout))
		return e;
	return validate_with_bundle(check, active.rollout.sha256, external,
	    arena_printf(check->arena, "bundle version %llu, being rolled out in region " STR_FMT,
		(unsigned long long)active.rollout.version, STR_ARG(region)),
	    diag);
}

static enum err
validate_for_regions(struct region_check *check, struct diag *diag)
{
	struct str region = check->submission->document.region;
	struct value regions = value_array(NULL, 0);
	enum err e = OK;

	if (str_eq_c(region, "*"))
		e = state_regions(check->view, check->arena, &regions, diag);
	if (e == OK)
		e = validate_for_region(check, region, diag);
	for (uint32_t i = 0; e == OK && i < regions.len && check->submission->validation.code == OK;
	     i++)
		e = validate_for_region(check, value_str(regions.items[i]), diag);
	return e;
}

static struct str
document_key(struct arena *arena, struct str region, struct str path)
{
	return str_from_c(arena_printf(arena, STR_FMT "/" STR_FMT, STR_ARG(region), STR_ARG(path)));
}

static void
run_dry_run(struct submission *submission, const struct data_change *change, struct value row)
{
	const struct document *d = &submission->document;
	struct data_history history;

	data_history_read(row, &history);
	submission->dry_run = dry_run(&(struct dry_run_options){ .service = submission->service,
					  .region = d->region,
					  .document = change,
					  .peaks = history.peaks,
					  .queried = submission->queried,
					  .request = d->request },
	    submission->arena);
	submission->unchanged = submission->dry_run.may_pass_later && d->undecided != NULL &&
	    strcmp(d->undecided, submission->sha256) == 0;
}

static void
validate_job(void *data)
{
	struct submission *submission = data;
	const struct document *d = &submission->document;
	struct region_check check = { .submission = submission,
		.change = { REGION_SCOPE(d->region), d->path, VALUE_UNDEF } };
	struct value history = VALUE_UNDEF;
	struct diag diag = { 0 };
	enum err e;

	if (!d->deletion &&
	    (!parse_document(submission, &check.change.value) || submission->unchanged))
		return;
	e = replica_open_view(submission->service->replica, &check.view, &diag);
	if (e == OK) {
		check.arena = arena_new();
		IGNORE_RESULT(state_get(check.view, STATE_TABLE_DATA_HISTORY,
		    document_key(check.arena, d->region, d->path), submission->arena, &history,
		    NULL));
		e = d->deletion ? OK : validate_for_regions(&check, &diag);
		arena_free(check.arena);
		state_view_close(check.view);
	}
	if (e != OK)
		validation_fail(&submission->validation, e, "%s", diag.text);
	if (submission->validation.code == OK)
		run_dry_run(submission, &check.change, history);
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
	const char *args = arena_printf(submission->arena,
	    STR_FMT " --region '" STR_FMT "' --version %llu", STR_ARG(d->path), STR_ARG(d->region),
	    (unsigned long long)held->version);

	log_warn("held document change: region=" STR_FMT " path=" STR_FMT " reason=" STR_FMT,
	    STR_ARG(d->region), STR_ARG(d->path), STR_ARG(held->reason));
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
	    submission->args.approve.len == 0;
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
	    ARGS_FIELDS(put_data, .region = value_string(d->region), .path = value_string(d->path),
		.sha256 = d->deletion ? VALUE_UNDEF : value_string_c(submission->sha256),
		.size = d->deletion ? VALUE_UNDEF :
				      wire_u64(submission->arena, submission->json.len),
		.if_revision = d->if_revision, .note = d->note,
		.from = d->pull == 0 && !d->deletion ? value_string_c(d->from) : VALUE_UNDEF,
		.source_revision = d->pull == 0 ? VALUE_UNDEF :
						  wire_u64(submission->arena, d->pull),
		.review = review_value(submission)));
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
		    &(struct blob_range){
			submission->sha256, buf_str(&submission->json), 0, d->region },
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
	IGNORE_RESULT(prometheus_latest(service->prometheus, arena, &submission->queried));
	if (net_pool_submit_for(service->rt->background_pool, d->region, validate_job, on_validated,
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

static struct str
region_or_default(const struct request *request)
{
	return request->routing.region.p != NULL ? request->routing.region : STR("*");
}

/* Submits the request's body as the document, or a deletion. */
static void
submit_request(struct request *request, bool deletion)
{
	const struct document_args args = get_document_args(request);
	struct str from = args.from.p != NULL ? args.from : STR("(document)");
	struct document document = {
		.region = region_or_default(request),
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

	e = state_name_check(document.region, "region", true, &diag);
	if (e == OK)
		e = state_path_check(document.path, &diag);
	if (e == OK && !deletion)
		e = typo_check_region(request, document.region, &diag);
	if (e != OK)
		request_fail_diag(request, &diag);
	else if (document_submit(request->service, &document, on_submitted, request) != OK)
		request_fail(request, ERR_BUSY,
		    "the validation queue of region " STR_FMT " is full: try again later",
		    STR_ARG(document.region));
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
	enum err e = state_data_history(view, REGION_SCOPE(region_or_default(request)),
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
		return state_get(view, STATE_TABLE_DATA,
		    document_key(request->arena, region_or_default(request), args.path),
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

/* Handles "data show": responds with the row and the document. */
static void
run_data_show(struct request *request)
{
	struct row_document document;
	struct value row = VALUE_UNDEF, value;
	struct buf json = { 0 };
	struct state_view *view;
	struct diag diag = { 0 };
	enum err e = replica_open_view(request->replica, &view, &diag);

	if (e == OK) {
		e = get_shown(request, view, &row, &diag);
		row_document_read(row, &document);
		if (e == OK && document.sha256.len != 0)
			e = state_data_read(view, row, &json, &diag);
		state_view_close(view);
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
	{ "data put", ROW_AUTHOR, SCOPE_REGION, ROUTE_LEADER, run_data_put, document_args_specs },
	{ "data delete", ROW_AUTHOR, SCOPE_REGION, ROUTE_LEADER, run_data_delete,
	    document_args_specs },
	{ "data history", ROW_VIEWER, SCOPE_REGION, ROUTE_READ, run_data_history,
	    document_args_specs },
	{ "data show", ROW_VIEWER, SCOPE_REGION, ROUTE_READ, run_data_show, document_args_specs },
	{ NULL },
};
