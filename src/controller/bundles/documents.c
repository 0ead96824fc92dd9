/* Admission of data documents: parses them, validates them against the active
 * bundles and commits them.
 *
 * A document is rejected, and the previous one kept, if it makes a test of an
 * active bundle fail or conflicts with its rules. A bundle's tests thus act as
 * the schema of its documents. Deletion is always allowed: the policy then sees
 * no data, and an undefined result keeps the last decision. */
#include <stdio.h>

#include "controller/bundles/internal.h"
#include "controller/bundles/validate.h"
#include "controller/replica/blob_upload.h"
#include "controller/rpc/typo_check.h"
#include "rego/tool.h"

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
		return "empty; write null explicitly, or remove the document "
		    "with `regent data delete`";
	if (i < text.len && text.p[i] == '<')
		return "HTML or XML, not JSON or YAML";
	if (v.tag == VALUE_STRING)
		return "plain text, not JSON or YAML; put a string document in "
		    "double quotes";
	return NULL;
}

/* Parses the text as JSON, or else as YAML. Errors come from the YAML parser. */
static enum err
parse_text(struct submission *submission, const struct json_limits *limits,
    struct value *ret, struct diag *diag)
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
	    err_set(diag, ERR_INVAL, "%s: the document is %s", d->from,
		problem);
}

static bool
parse_document(struct submission *submission, struct value *ret)
{
	static const struct json_limits limits = {
		.bytes = STATE_DATA_MAX, .depth = STATE_DATA_DEPTH_MAX };
	const struct document *d = &submission->document;
	struct diag diag = { 0 };
	struct value v;

	if (d->text.len > STATE_DATA_MAX) {
		validation_fail(&submission->validation, ERR_LIMIT,
		    "%s: larger than %d bytes", d->from, STATE_DATA_MAX);
		return false;
	}
	if (parse_text(submission, &limits, &v, &diag) != OK) {
		validation_fail_diag(&submission->validation, &diag);
		return false;
	}
	value_to_json(v, JSON_COMPACT, &submission->json);
	/* Parse the canonical JSON, so that the limits also apply to YAML input. */
	if (value_from_json(submission->arena, buf_str(&submission->json),
		&limits, ret, &diag) != OK) {
		validation_fail(&submission->validation, ERR_LIMIT, "%s: %s",
		    d->from, diag.text);
		return false;
	}
	sha256_hex(submission->json.data, submission->json.len, submission->sha256);
	submission->unchanged = d->sha256 != NULL &&
	    strcmp(d->sha256, submission->sha256) == 0;
	return true;
}

/* Returns `object` with `value` set at `path`. */
static struct value
set_at_path(struct arena *arena, struct value object, struct str path,
    struct value value)
{
	ptrdiff_t slash = str_find(path, STR("/"), 0);
	struct str name = slash < 0 ? path : str_from(path.p, (size_t)slash);
	struct value inner = value_get(object, value_string(name));

	if (slash >= 0)
		value = set_at_path(arena, inner.tag == VALUE_OBJECT ? inner :
		    value_object_from(NULL, 0), str_from(path.p + slash + 1,
		    path.len - (size_t)slash - 1), value);
	return value_object_with(arena, object, value_string(name), value);
}

/* The validation of one document against all regions that would see it. */
struct region_check {
	struct submission *submission;
	struct state_view *view; /* NULL while tests run */
	struct arena *arena;
	struct value value; /* the document */
	VEC(const char *) done; /* pairs of bundle and data digests already validated */
};

/* Returns true if the region has its own document at the path, which shadows
 * this one. */
static bool
is_shadowed(struct region_check *check, struct str region)
{
	const struct document *d = &check->submission->document;
	struct row_document regional;
	struct value row = VALUE_UNDEF;
	const char *key = arena_printf(check->arena, STR_FMT "/" STR_FMT,
	    STR_ARG(region), STR_ARG(d->path));

	if (str_eq(region, d->region) || state_get(check->view,
	    STATE_TABLE_DATA, str_from_c(key), check->arena, &row, NULL) != OK)
		return false;
	row_document_read(row, &regional);
	return regional.sha256.len != 0;
}

static bool
mark_validated(struct region_check *check, struct str sha256, const char *digest)
{
	const char *both = arena_printf(check->arena, STR_FMT " %s",
	    STR_ARG(sha256), digest);

	for (size_t i = 0; i < check->done.n; i++)
		if (strcmp(check->done.items[i], both) == 0)
			return true;
	avec_push(check->arena, &check->done, both);
	return false;
}

static enum err
validate_for_region(struct region_check *check, struct str region,
    struct diag *diag)
{
	struct submission *submission = check->submission;
	char digest[SHA256_HEX_SIZE];
	struct value row, external;
	struct row_active active;
	struct buf archive = { 0 };
	uint64_t size;
	enum err e;

	if (is_shadowed(check, region))
		return OK;
	e = state_active(check->view, region, check->arena, &row, diag);
	if (e != OK)
		return e == ERR_NOTFOUND ? OK : e; /* no bundle is active */
	e = state_external(check->view, region, check->arena, &external, digest,
	    diag);
	row_active_read(row, &active);
	if (e != OK || mark_validated(check, active.sha256, digest))
		return e;
	e = state_bundle_read(check->view, active.sha256, 0, STATE_BUNDLE_MAX,
	    &archive, &size, diag);
	/* An open view can block the writes of all regions, and tests take long. */
	state_view_close(check->view);
	check->view = NULL;
	if (e == OK)
		validate_bundle(&submission->validation, buf_str(&archive),
		    set_at_path(check->arena, external, submission->document.path,
		    check->value));
	buf_fini(&archive);
	if (e != OK)
		return e;
	if (submission->validation.code != OK)
		buf_printf(&submission->validation.error,
		    "\n(bundle version %llu, active in "
		    "region " STR_FMT ", with this document)",
		    (unsigned long long)active.version, STR_ARG(region));
	return replica_open_view(submission->service->replica, &check->view, diag);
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
	for (uint32_t i = 0; e == OK && i < regions.len &&
	    check->submission->validation.code == OK; i++)
		e = validate_for_region(check, value_str(regions.items[i]), diag);
	return e;
}

static void
validate_job(void *data)
{
	struct submission *submission = data;
	struct region_check check = { .submission = submission };
	struct diag diag = { 0 };
	enum err e;

	if (!parse_document(submission, &check.value) || submission->unchanged)
		return;
	e = replica_open_view(submission->service->replica, &check.view, &diag);
	if (e == OK) {
		check.arena = arena_new();
		e = validate_for_regions(&check, &diag);
		arena_free(check.arena);
		state_view_close(check.view);
	}
	if (e != OK)
		validation_fail(&submission->validation, e, "%s", diag.text);
}

/* Commit, on the event loop */

static void
finish(struct submission *submission, enum err code, const char *text,
    struct value result, uint64_t revision)
{
	submission->done(code, text, result, revision, submission->data);
	validation_fini(&submission->validation);
	buf_fini(&submission->json);
	arena_free(submission->arena);
	mem_free(submission);
}

static void
finish_with_result(struct submission *submission, enum err e,
    const struct state_result *result)
{
	if (e == OK && result->code == OK)
		finish(submission, OK, "", result->value, result->revision);
	else if (e == OK)
		finish(submission, result->code, result->text, VALUE_UNDEF, 0);
	else
		finish(submission, e, err_text(e), VALUE_UNDEF, 0);
}

static void
on_committed(enum err e, const struct state_result *result, void *data)
{
	finish_with_result(data, e, result);
}

static void
on_uploaded(enum err e, const struct state_result *result, void *data)
{
	struct submission *submission = data;
	const struct document *d = &submission->document;
	struct state_command command = { .kind = STATE_PUT_DATA,
		.rbac_enforced = d->rbac_enforced,
		.principal = d->principal, .client = d->client, .seq = d->seq };
	struct diag diag = { 0 };

	if (e != OK || result->code != OK) {
		finish_with_result(submission, e, result);
		return;
	}
	command.args = wire_object(submission->arena, ARGS_FIELDS(put_data,
	    .region = value_string(d->region),
	    .path = value_string(d->path),
	    .sha256 = value_string_c(submission->sha256),
	    .size = wire_u64(submission->arena, submission->json.len),
	    .if_revision = d->if_revision,
	    .note = d->note,
	    .from = d->pull == 0 ? value_string_c(d->from) : VALUE_UNDEF,
	    .source_revision = d->pull == 0 ? VALUE_UNDEF :
		wire_u64(submission->arena, d->pull)));
	e = replica_submit(submission->service->replica, &command, on_committed,
	    submission, &diag);
	if (e != OK)
		finish(submission, e, diag.text, VALUE_UNDEF, 0);
}

static void
on_validated(void *data)
{
	struct submission *submission = data;

	if (submission->validation.code != OK)
		finish(submission, submission->validation.code,
		    buf_cstr(&submission->validation.error), VALUE_UNDEF, 0);
	else if (submission->unchanged)
		finish(submission, OK, "", VALUE_UNDEF, 0);
	else
		blob_upload_start(submission->service->replica,
		    submission->arena, submission->document.principal,
		    &(struct blob_range){
			submission->sha256, buf_str(&submission->json), 0,
			submission->document.region },
		    on_uploaded, submission);
}

static struct str
copy_str(struct arena *arena, struct str text)
{
	return str_from(arena_memdup(arena, text.p, text.len), text.len);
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
	d->region = copy_str(arena, document->region);
	d->path = copy_str(arena, document->path);
	d->principal = copy_str(arena, document->principal);
	d->client = copy_str(arena, document->client);
	d->text = copy_str(arena, document->text);
	d->note = value_defined(document->note) ?
	    value_copy(arena, document->note) : VALUE_UNDEF;
	d->if_revision = value_defined(document->if_revision) ?
	    value_copy(arena, document->if_revision) : VALUE_UNDEF;
	d->from = arena_strdup(arena, document->from);
	if (document->sha256 != NULL)
		d->sha256 = arena_strdup(arena, document->sha256);
	if (net_pool_submit_for(service->rt->background_pool, d->region, validate_job,
		on_validated, submission) == OK)
		return OK;
	validation_fini(&submission->validation);
	arena_free(arena);
	mem_free(submission);
	return ERR_BUSY;
}

/* Commands */

#define DOCUMENT_ARGS(FIELD) \
	FIELD(path, STR, OPTIONAL, "document path below data.external") \
	FIELD(if_revision, ANY, OPTIONAL, "required current revision") \
	FIELD##_AS(create_region, "new_region", BOOL, OPTIONAL, \
	    "allow an unknown region") \
	FIELD(note, STR, OPTIONAL, "reason, for the audit log") \
	FIELD(from, STR, OPTIONAL, "origin of the content")
RPC_ARGS(document_args, DOCUMENT_ARGS)

static void
on_submitted(enum err code, const char *text, struct value result,
    uint64_t revision, void *data)
{
	struct request *request = data;

	if (code != OK)
		request_fail(request, code, "%s", text);
	else
		request_done(request, result, revision);
}

static struct str
region_or_default(const struct request *request)
{
	return request->routing.region.p != NULL ? request->routing.region :
	    STR("*");
}

/* Handles "data put". The request body is the document. */
static void
run_data_put(struct request *request)
{
	const struct document_args args = get_document_args(request);
	struct str from = args.from.p != NULL ? args.from :
	    STR("(document)");
	struct document document = {
		.region = region_or_default(request),
		.path = args.path,
		.principal = request->principal,
		.rbac_enforced = request->rbac_enforced,
		.client = request->client,
		.seq = request->seq,
		.text = request->body,
		.note = wire_text(args.note),
		.if_revision = args.if_revision,
		.from = arena_strndup(request->arena, from.p, from.len),
	};
	struct diag diag = { 0 };
	enum err e;

	e = state_name_check(document.region, "region", true, &diag);
	if (e == OK)
		e = state_path_check(document.path, &diag);
	if (e == OK)
		e = typo_check_region(request, document.region, &diag);
	if (e != OK)
		request_fail_diag(request, &diag);
	else if (document_submit(request->service, &document, on_submitted,
		     request) != OK)
		request_fail(request, ERR_BUSY, "the validation queue of region " STR_FMT
		    " is full: try again later", STR_ARG(document.region));
}

/* Handles "data show": responds with the row and the document. */
static void
run_data_show(struct request *request)
{
	struct str region = region_or_default(request);
	const char *key = arena_printf(request->arena, STR_FMT "/" STR_FMT,
	    STR_ARG(region), STR_ARG(get_document_args(request).path));
	struct row_document document;
	struct value row = VALUE_UNDEF, value;
	struct buf json = { 0 };
	struct state_view *view;
	struct diag diag = { 0 };
	enum err e = replica_open_view(request->replica, &view, &diag);

	if (e == OK) {
		e = state_get(view, STATE_TABLE_DATA, str_from_c(key),
		    request->arena, &row, &diag);
		row_document_read(row, &document);
		if (e == OK && document.sha256.len != 0)
			e = state_data_read(view, row, &json, &diag);
		state_view_close(view);
	}
	if (e == OK && json.len != 0)
		e = value_from_json(request->arena, buf_str(&json), NULL,
		    &value, &diag);
	if (e != OK)
		request_fail_diag(request, &diag);
	else
		request_done(request, json.len == 0 ? row :
		    value_object_with(request->arena, row,
		    value_string_c("document"), value), 0);
	buf_fini(&json);
}

const struct rpc_command document_commands[] = {
	{ "data put", ROW_AUTHOR, SCOPE_REGION, ROUTE_LEADER,
	    run_data_put, document_args_specs },
	{ "data show", ROW_VIEWER, SCOPE_REGION, ROUTE_READ,
	    run_data_show, document_args_specs },
	{ NULL },
};
