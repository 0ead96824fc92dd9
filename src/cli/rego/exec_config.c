/* Parses the bundles and services sections of an OPA configuration and
 * downloads the bundles for `regent exec`. */
#include "cli/rego/exec_config.h"

enum { DOWNLOAD_MS = 300 * 1000 };

#define SUPPORTED_KEYS "bundles, services, default_decision, labels, caching and " \
    "console decision_logs"

/* Settings of one bundle and its service. */
struct origin {
	const char *service, *resource;
	const char *url, *scheme, *token, *token_file, *ca_file;
	VEC(const char *) headers;
};

enum key_kind {
	KEY_TEXT,
	KEY_HEADERS,
	KEY_IGNORED, /* irrelevant for a single download */
};

struct key {
	const char *path; /* NULL ends a table */
	enum key_kind kind;
	size_t offset;
};

#define TEXT(path, field) { path, KEY_TEXT, offsetof(struct origin, field) }
static const struct key bundle_keys[] = {
	TEXT("/service", service),
	TEXT("/resource", resource),
	{ "/polling", KEY_IGNORED, 0 },
	{ "/trigger", KEY_IGNORED, 0 },
	{ 0 },
};
static const struct key service_keys[] = {
	TEXT("/url", url),
	TEXT("/credentials/bearer/scheme", scheme),
	TEXT("/credentials/bearer/token", token),
	TEXT("/credentials/bearer/token_path", token_file),
	TEXT("/tls/ca_cert", ca_file),
	{ "/headers", KEY_HEADERS, 0 },
	{ "/name", KEY_IGNORED, 0 },
	{ 0 },
};

struct reader {
	struct arena *arena;
	struct value services;
	unsigned timeout_ms;
	struct diag *diag;
	/* State of the bundle being read. */
	struct origin origin;
	const char *config_path; /* configuration path for errors, such as "bundles/authz" */
	struct str archive;
	enum err result;
};

/* -- Keys ----------------------------------------------------------------- */

/* Converts a string or integer to a C string. Returns NULL for other types. */
static const char *
scalar_text(struct arena *arena, struct value v)
{
	if (v.tag == VALUE_INT)
		return arena_printf(arena, "%lld", (long long)v.i);
	return v.tag != VALUE_STRING ? NULL :
	    arena_printf(arena, STR_FMT, STR_ARG(value_str(v)));
}

static enum err
add_header(struct reader *r, const char *name, const char *text)
{
	const char *line = text == NULL ? NULL :
	    arena_printf(r->arena, "%s: %s", name, text);

	if (line == NULL || strpbrk(line, "\r\n") != NULL)
		return err_set(r->diag, ERR_INVAL, "%s: header %s must be a "
		    "single line of text", r->config_path, name);
	avec_push(r->arena, &r->origin.headers, line);
	return OK;
}

/* Reads the value at `path` recursively. The longest key limits the depth. */
static enum err
read_key(struct reader *r, const struct key *keys, const char *path, struct value v)
{
	const struct key *key = keys;
	size_t len = strlen(path);
	enum err e = OK;

	while (key->path != NULL && (strncmp(key->path, path, len) != 0 ||
	    (key->path[len] != '/' && key->path[len] != '\0')))
		key++;
	if (key->path == NULL)
		return err_set(r->diag, ERR_INVAL, "%s%s: unsupported key; "
		    "bundles can come from files or from HTTP with a bearer "
		    "token or headers, and are verified with "
		    "--verification-key", r->config_path, path);
	if (key->path[len] == '\0' && key->kind == KEY_IGNORED)
		return OK;
	if (key->path[len] == '\0' && key->kind == KEY_TEXT) {
		const char *text = scalar_text(r->arena, v);

		*(const char **)((char *)&r->origin + key->offset) = text;
		return text != NULL ? OK : err_set(r->diag, ERR_INVAL,
		    "%s%s: expected a string, got %s", r->config_path, path,
		    value_type_name(v));
	}
	if (v.tag != VALUE_OBJECT)
		return v.tag == VALUE_NULL ? OK : err_set(r->diag, ERR_INVAL,
		    "%s%s: expected an object, got %s", r->config_path, path,
		    value_type_name(v));
	for (uint32_t i = 0; i < v.len && e == OK; i++) {
		const char *name = scalar_text(r->arena, v.pairs[i].key);

		e = key->path[len] == '\0' ?
		    add_header(r, name, scalar_text(r->arena, v.pairs[i].val)) :
		    read_key(r, keys, arena_printf(r->arena, "%s/%s", path, name),
			v.pairs[i].val);
	}
	return e;
}

/* Reads the service that the bundle names, or the only service. */
static enum err
read_service(struct reader *r)
{
	struct origin *o = &r->origin;
	struct value service;
	struct str token = { 0 };
	enum err e;

	if (o->service == NULL && r->services.tag == VALUE_OBJECT &&
	    r->services.len == 1)
		o->service = scalar_text(r->arena, r->services.pairs[0].key);
	if (o->service == NULL)
		return err_set(r->diag, ERR_INVAL, "%s/service: missing",
		    r->config_path);
	r->config_path = arena_printf(r->arena, "services/%s", o->service);
	service = opa_config_member(r->services, o->service);
	e = value_defined(service) ? read_key(r, service_keys, "", service) : OK;
	if (e == OK && o->url == NULL)
		e = err_set(r->diag, ERR_INVAL, "%s/url: missing", r->config_path);
	if (e == OK && o->token_file != NULL &&
	    (e = opa_config_read_file(r->arena, o->token_file, &token,
		 r->diag)) == OK)
		o->token = scalar_text(r->arena, value_string(token));
	if (e == OK && o->token != NULL)
		e = add_header(r, "Authorization", arena_printf(r->arena,
		    "%s %s", o->scheme != NULL ? o->scheme : "Bearer", o->token));
	return e;
}

/* -- Bundles -------------------------------------------------------------- */

static void
on_reply(void *owner, const struct http_reply *reply)
{
	struct reader *r = owner;

	if (reply->e == OK && reply->status == 200)
		r->archive = str_from(arena_strndup(r->arena, reply->body.p,
		    reply->body.len), reply->body.len);
	else if (reply->e != OK)
		r->result = err_set(r->diag, ERR_IO, "%s: %s", r->config_path,
		    reply->text);
	else
		r->result = err_set(r->diag, ERR_IO, "%s: download failed with "
		    "HTTP status %u",
		    r->config_path, reply->status);
}

static enum err
download(struct reader *r, const char *resource)
{
	struct origin *o = &r->origin;
	struct http_call_options request = { .reply_max = BUNDLE_ARCHIVE_BYTES_MAX,
		.timeout_ms = r->timeout_ms, .ca_file = o->ca_file,
		.fn = on_reply, .owner = r };
	int len = (int)strlen(o->url);
	struct http_client *client;
	uv_loop_t loop;

	while (len > 0 && o->url[len - 1] == '/')
		len--;
	request.url = arena_printf(r->arena, "%.*s/%s", len, o->url,
	    resource + strspn(resource, "/"));
	avec_push(r->arena, &o->headers, NULL);
	request.headers = o->headers.items;
	r->archive = (struct str){ 0 };
	MUST(uv_loop_init(&loop) == 0);
	client = http_client_new(&loop);
	r->result = http_call(client, &request, NULL, r->diag);
	while (r->result == OK && r->archive.p == NULL)
		IGNORE_RESULT(uv_run(&loop, UV_RUN_ONCE));
	http_client_free(client);
	IGNORE_RESULT(uv_run(&loop, UV_RUN_DEFAULT));
	MUST(uv_loop_close(&loop) == 0);
	return r->result;
}

static void
add_bundle(struct arena *arena, struct exec_config *config, const char *name,
    const char *path, struct str archive)
{
	avec_push(arena, &config->names, name);
	avec_push(arena, &config->paths, path);
	avec_push(arena, &config->archives, archive);
}

static enum err
read_bundle(struct reader *r, const char *name, struct value section,
    struct exec_config *config)
{
	const char *config_path = arena_printf(r->arena, "bundles/%s", name);
	const char *resource;
	enum err e;

	r->origin = (struct origin){ .resource = config_path };
	r->config_path = config_path;
	e = read_key(r, bundle_keys, "", section);
	if (e != OK)
		return e;
	resource = r->origin.resource;
	if (str_starts_with(str_from_c(resource), STR("file://"))) {
		const char *path = load_url_path(r->arena, str_from_c(resource));

		add_bundle(r->arena, config, name,
		    path != NULL ? path : resource + strlen("file://"),
		    (struct str){ 0 });
		return OK;
	}
	e = read_service(r);
	r->config_path = config_path;
	if (e == OK)
		e = download(r, resource);
	if (e == OK)
		add_bundle(r->arena, config, name, config_path, r->archive);
	return e;
}

/* -- Entry points --------------------------------------------------------- */

/* Passes the remaining keys to the decision log parser, which rejects unknown ones. */
static enum err
read_log(struct arena *arena, struct value all, struct exec_config *config,
    struct diag *diag)
{
	static const char *const handled[] = { "bundles", "services",
		"default_decision" };
	struct value log = opa_config_member(all, "decision_logs");

	/* Without console=true, OPA would upload the logs to a configured service. */
	if (value_defined(opa_config_member(log, "service")) ||
	    (value_defined(log) &&
		value_defined(opa_config_member(all, "services")) &&
		opa_config_member(log, "console").tag != VALUE_TRUE))
		return err_set(diag, ERR_INVAL, "decision_logs: exec cannot "
		    "upload to a service; set decision_logs.console=true");
	for (size_t i = 0; i < ARRAY_LEN(handled); i++)
		all = value_object_with(arena, all, value_string_c(handled[i]),
		    value_object_from(NULL, 0));
	if (opa_config_extract_cache_size(arena, &all, &config->cache_bytes,
		diag) != OK)
		return ERR_INVAL;
	return decision_log_config_read(arena, all, SUPPORTED_KEYS,
	    &config->decision_log, &config->log, diag);
}

enum err
exec_config_read(struct arena *arena,
    const struct opa_config_options *options, const struct option_list *paths,
    int64_t timeout_ns, struct exec_config *ret, struct diag *diag)
{
	struct reader r = { .arena = arena, .diag = diag,
		.timeout_ms = timeout_ns <= 0 ? DOWNLOAD_MS :
		    (unsigned)MIN(timeout_ns / NS_PER_MS + 1, INT32_MAX) };
	struct exec_config config = { 0 };
	struct value all, decision, bundles;
	enum err e = opa_config_read(arena, options, &all, diag);

	if (e == OK)
		e = read_log(arena, all, &config, diag);
	if (e != OK)
		return e;
	decision = opa_config_member(all, "default_decision");
	config.decision = scalar_text(arena, decision);
	if (value_defined(decision) && config.decision == NULL)
		return err_set(diag, ERR_INVAL, "default_decision: expected a "
		    "string, got %s", value_type_name(decision));
	r.services = opa_config_member(all, "services");
	bundles = opa_config_member(all, "bundles");
	if (value_defined(bundles) && bundles.tag != VALUE_OBJECT)
		return err_set(diag, ERR_INVAL, "bundles: expected an object, "
		    "got %s", value_type_name(bundles));
	for (uint32_t i = 0; value_defined(bundles) && i < bundles.len &&
	    e == OK; i++)
		e = read_bundle(&r, scalar_text(arena, bundles.pairs[i].key),
		    bundles.pairs[i].val, &config);
	for (size_t i = 0; i < paths->n; i++)
		add_bundle(arena, &config, paths->items[i], paths->items[i],
		    (struct str){ 0 });
	if (e == OK)
		*ret = config;
	return e;
}
