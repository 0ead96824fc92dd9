/* Documents of operators: read, held against the bundles that will see them,
 * and committed.
 *
 * A policy is tested against the data that it will see: a document that makes
 * the own tests of an active bundle fail, or that clashes with its rules, is
 * refused, and what there was stays. So a bundle says in its tests what it
 * demands of documents. A document may be deleted at any time: policies see
 * nothing then, and an answer that is undefined keeps what was decided. */
#include <stdio.h>

#include "controller/bundles/internal.h"
#include "controller/bundles/validate.h"
#include "controller/replica/blob_upload.h"
#include "controller/rpc/typo_check.h"
#include "rego/tool.h"

struct put {
	struct bundle_service *service;
	struct arena *arena; /* its own */
	struct document document;
	document_done_fn *done;
	void *data;
	struct vet vet;
	struct buf json; /* as it is kept */
	char sha256[SHA256_HEX_SIZE];
	bool same; /* as what there is */
};

/* -- on a worker ------------------------------------------------------------ */

/* YAML takes nearly everything: also nothing at all, and the message or the page
 * that a server sends instead of a document. None of these must take the place
 * of the last good one. NULL, or what it is. */
static const char *
no_document(struct str text, struct value v)
{
	size_t i = 0;

	while (i < text.len && (unsigned char)text.p[i] <= ' ')
		i++;
	if (v.tag == VALUE_NULL)
		return "empty; what should be null says so, and "
		    "`regent data delete` removes a document";
	if (i < text.len && text.p[i] == '<')
		return "a page of HTML or XML, not JSON or YAML";
	if (v.tag == VALUE_STRING)
		return "text, not JSON or YAML; a document that is one text "
		    "stands in double quotes";
	return NULL;
}

/* JSON where it is that, else YAML, whose errors are the ones told. */
static enum err
text_read(struct put *put, const struct json_limits *limits, struct value *ret,
    struct diag *diag)
{
	const struct document *d = &put->document;
	const char *what;
	enum err e;

	if (value_from_json(put->arena, d->text, limits, ret, NULL) == OK)
		return OK;
	e = yaml_to_value(put->arena, d->text, d->from, ret, diag);
	what = e == OK ? no_document(d->text, *ret) : NULL;
	return what == NULL ? e : err_set(diag, ERR_INVAL, "%s: it is %s",
	    d->from, what);
}

static bool
put_read(struct put *put, struct value *ret)
{
	static const struct json_limits limits = {
		.bytes = STATE_DATA_MAX, .depth = STATE_DATA_DEPTH_MAX };
	const struct document *d = &put->document;
	struct diag diag = { 0 };
	struct value v;

	if (d->text.len > STATE_DATA_MAX) {
		vet_refuse(&put->vet, ERR_LIMIT, "%s: larger than %d bytes",
		    d->from, STATE_DATA_MAX);
		return false;
	}
	if (text_read(put, &limits, &v, &diag) != OK) {
		vet_refuse_diag(&put->vet, &diag);
		return false;
	}
	value_to_json(v, JSON_COMPACT, &put->json);
	/* As it will be read, which is what YAML must keep to as well. */
	if (value_from_json(put->arena, buf_str(&put->json), &limits, ret,
		&diag) != OK) {
		vet_refuse(&put->vet, ERR_LIMIT, "%s: %s", d->from, diag.text);
		return false;
	}
	sha256_hex(put->json.data, put->json.len, put->sha256);
	put->same = d->sha256 != NULL && strcmp(d->sha256, put->sha256) == 0;
	return true;
}

/* `object` with the value at the path. */
static struct value
with_at(struct arena *arena, struct value object, struct str path,
    struct value value)
{
	ptrdiff_t slash = str_find(path, STR("/"), 0);
	struct str name = slash < 0 ? path : str_from(path.p, (size_t)slash);
	struct value inner = value_get(object, value_string(name));

	if (slash >= 0)
		value = with_at(arena, inner.tag == VALUE_OBJECT ? inner :
		    value_object_from(NULL, 0), str_from(path.p + slash + 1,
		    path.len - (size_t)slash - 1), value);
	return value_object_with(arena, object, value_string(name), value);
}

/* One region whose policies would see the document. */
struct seen {
	struct put *put;
	struct state_view *view;
	struct arena *arena;
	struct value value; /* the document */
	VEC(const char *) done; /* bundle and data that were vetted */
};

/* Has the region a document of its own at the path? */
static bool
has_own(struct seen *seen, struct str region)
{
	const struct document *d = &seen->put->document;
	struct row_document own;
	struct value row = VALUE_UNDEF;
	const char *key = arena_printf(seen->arena, STR_FMT "/" STR_FMT,
	    STR_ARG(region), STR_ARG(d->path));

	if (str_eq(region, d->region) || state_get(seen->view,
	    STATE_TABLE_DATA, str_from_c(key), seen->arena, &row, NULL) != OK)
		return false;
	row_document_read(row, &own);
	return own.sha256.len != 0;
}

static bool
was_vetted(struct seen *seen, struct str sha256, const char *digest)
{
	const char *both = arena_printf(seen->arena, STR_FMT " %s",
	    STR_ARG(sha256), digest);

	for (size_t i = 0; i < seen->done.n; i++)
		if (strcmp(seen->done.items[i], both) == 0)
			return true;
	avec_push(seen->arena, &seen->done, both);
	return false;
}

static enum err
vet_region(struct seen *seen, struct str region, struct diag *diag)
{
	struct put *put = seen->put;
	char digest[SHA256_HEX_SIZE];
	struct value row, external;
	struct row_active active;
	struct buf archive = { 0 };
	struct bundle bundle;
	uint64_t size;
	enum err e;

	if (has_own(seen, region))
		return OK;
	e = state_active(seen->view, region, seen->arena, &row, diag);
	if (e != OK)
		return e == ERR_NOTFOUND ? OK : e; /* nobody decides there */
	e = state_external(seen->view, region, seen->arena, &external, digest,
	    diag);
	row_active_read(row, &active);
	if (e != OK || was_vetted(seen, active.sha256, digest))
		return e;
	e = state_bundle_read(seen->view, active.sha256, 0, STATE_BUNDLE_MAX,
	    &archive, &size, diag);
	if (e == OK)
		e = bundle_read_archive(seen->arena, buf_str(&archive), &bundle,
		    diag);
	buf_fini(&archive);
	if (e != OK)
		return e;
	external = with_at(seen->arena, external, put->document.path,
	    seen->value);
	vet_bundle(&put->vet, seen->arena, &bundle, external);
	if (put->vet.code != OK)
		buf_printf(&put->vet.why, "\n(bundle version %llu, which is "
		    "active in region " STR_FMT ", with this document)",
		    (unsigned long long)active.version, STR_ARG(region));
	return OK;
}

static enum err
vet_regions(struct seen *seen, struct diag *diag)
{
	struct str region = seen->put->document.region;
	struct value regions = value_array(NULL, 0);
	enum err e = OK;

	if (str_eq_c(region, "*"))
		e = state_regions(seen->view, seen->arena, &regions, diag);
	if (e == OK)
		e = vet_region(seen, region, diag);
	for (uint32_t i = 0; e == OK && i < regions.len &&
	    seen->put->vet.code == OK; i++)
		e = vet_region(seen, value_str(regions.items[i]), diag);
	return e;
}

static void
put_run(void *data)
{
	struct put *put = data;
	struct seen seen = { .put = put };
	struct diag diag = { 0 };
	enum err e;

	if (!put_read(put, &seen.value) || put->same)
		return;
	e = replica_open_view(put->service->replica, &seen.view, &diag);
	if (e == OK) {
		seen.arena = arena_new();
		e = vet_regions(&seen, &diag);
		arena_free(seen.arena);
		state_view_close(seen.view);
	}
	if (e != OK)
		vet_refuse(&put->vet, e, "%s", diag.text);
}

/* -- on the loop ------------------------------------------------------------ */

static void
put_end(struct put *put, enum err code, const char *text, struct value result,
    uint64_t revision)
{
	put->done(code, text, result, revision, put->data);
	vet_fini(&put->vet);
	buf_fini(&put->json);
	arena_free(put->arena);
	mem_free(put);
}

static void
put_end_as(struct put *put, enum err e, const struct state_result *result)
{
	if (e == OK && result->code == OK)
		put_end(put, OK, "", result->value, result->revision);
	else if (e == OK)
		put_end(put, result->code, result->text, VALUE_UNDEF, 0);
	else
		put_end(put, e, err_text(e), VALUE_UNDEF, 0);
}

static void
put_committed(enum err e, const struct state_result *result, void *data)
{
	put_end_as(data, e, result);
}

static void
put_uploaded(enum err e, const struct state_result *result, void *data)
{
	struct put *put = data;
	const struct document *d = &put->document;
	struct state_command command = { .kind = STATE_PUT_DATA,
		.principal = d->principal, .client = d->client, .seq = d->seq };
	struct diag diag = { 0 };

	if (e != OK || result->code != OK) {
		put_end_as(put, e, result);
		return;
	}
	command.args = wire_object(put->arena, ARGS_FIELDS(put_data,
	    .region = value_string(d->region),
	    .path = value_string(d->path),
	    .sha256 = value_string_c(put->sha256),
	    .size = wire_u64(put->arena, put->json.len),
	    .if_revision = d->if_revision,
	    .note = d->note,
	    .from = d->pull == 0 ? value_string_c(d->from) : VALUE_UNDEF,
	    .pull = d->pull == 0 ? VALUE_UNDEF :
		wire_u64(put->arena, d->pull)));
	e = replica_submit(put->service->replica, &command, put_committed, put,
	    &diag);
	if (e != OK)
		put_end(put, e, diag.text, VALUE_UNDEF, 0);
}

static void
put_vetted(void *data)
{
	struct put *put = data;

	if (put->vet.code != OK)
		put_end(put, put->vet.code, buf_cstr(&put->vet.why),
		    VALUE_UNDEF, 0);
	else if (put->same)
		put_end(put, OK, "", VALUE_UNDEF, 0);
	else
		blob_upload_start(put->service->replica, put->arena,
		    put->document.principal,
		    &(struct blob_range){ put->sha256, buf_str(&put->json), 0 },
		    put_uploaded, put);
}

static struct str
keep(struct arena *arena, struct str text)
{
	return str_from(arena_memdup(arena, text.p, text.len), text.len);
}

enum err
document_submit(struct bundle_service *service, const struct document *document,
    document_done_fn *done, void *data)
{
	struct arena *arena = arena_new();
	struct put *put = mem_zalloc(sizeof(*put));
	struct document *d = &put->document;

	*put = (struct put){ .service = service,
		.arena = arena,
		.document = *document,
		.done = done,
		.data = data };
	vet_init(&put->vet);
	d->region = keep(arena, document->region);
	d->path = keep(arena, document->path);
	d->principal = keep(arena, document->principal);
	d->client = keep(arena, document->client);
	d->text = keep(arena, document->text);
	d->note = value_defined(document->note) ?
	    value_copy(arena, document->note) : VALUE_UNDEF;
	d->if_revision = value_defined(document->if_revision) ?
	    value_copy(arena, document->if_revision) : VALUE_UNDEF;
	d->from = arena_strdup(arena, document->from);
	if (document->sha256 != NULL)
		d->sha256 = arena_strdup(arena, document->sha256);
	if (net_pool_submit(service->rt->background_pool, put_run, put_vetted,
		put) == OK)
		return OK;
	vet_fini(&put->vet);
	arena_free(arena);
	mem_free(put);
	return ERR_BUSY;
}

/* -- commands ----------------------------------------------------------------- */

#define DOCUMENT_ARGS(FIELD) \
	FIELD(path, STR, OPTIONAL, "document path below data.external") \
	FIELD(if_revision, ANY, OPTIONAL, "required current revision") \
	FIELD(new_region, BOOL, OPTIONAL, "allow an unknown region") \
	FIELD(note, STR, OPTIONAL, "reason, for the audit log") \
	FIELD(from, STR, OPTIONAL, "origin of the content")
RPC_ARGS(document_args, DOCUMENT_ARGS)

static void
put_answer(enum err code, const char *text, struct value result,
    uint64_t revision, void *data)
{
	struct request *request = data;

	if (code != OK)
		request_fail(request, code, "%s", text);
	else
		request_done(request, result, revision);
}

static struct str
region_of(const struct request *request)
{
	return request->routing.region.p != NULL ? request->routing.region :
	    STR("*");
}

/* {region, path, note, from}, and the text as body. */
static void
data_run_put(struct request *request)
{
	const struct document_args args = get_document_args(request);
	struct str from = args.from.p != NULL ? args.from :
	    STR("(document)");
	struct document document = {
		.region = region_of(request),
		.path = args.path,
		.principal = request->principal,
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
	else if (document_submit(request->service, &document, put_answer,
		     request) != OK)
		request_fail(request, ERR_BUSY, "%s", err_text(ERR_BUSY));
}

/* {region, path}: the row, and what it holds. */
static void
data_run_show(struct request *request)
{
	struct str region = region_of(request);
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
	    data_run_put, document_args_specs },
	{ "data show", ROW_VIEWER, SCOPE_REGION, ROUTE_READ,
	    data_run_show, document_args_specs },
	{ NULL },
};
