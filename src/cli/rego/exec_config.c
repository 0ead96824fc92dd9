/* The configuration of regent exec, and the bundles that it names. */
#include "cli/rego/exec_config.h"

enum { DOWNLOAD_MS = 300 * 1000 };

#define KNOWN "bundles, their services, default_decision, labels, caching " \
	"and decision_logs on the console"

/* What a bundle and its service say. */
struct origin {
	const char *service, *resource;
	const char *url, *scheme, *token, *token_file, *authority;
	VEC(const char *) headers;
};

enum key_kind {
	KEY_TEXT,
	KEY_HEADERS,
	KEY_HARMLESS, /* it says nothing to who asks only once */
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
	{ "/polling", KEY_HARMLESS, 0 },
	{ "/trigger", KEY_HARMLESS, 0 },
	{ 0 },
};
static const struct key service_keys[] = {
	TEXT("/url", url),
	TEXT("/credentials/bearer/scheme", scheme),
	TEXT("/credentials/bearer/token", token),
	TEXT("/credentials/bearer/token_path", token_file),
	TEXT("/tls/ca_cert", authority),
	{ "/headers", KEY_HEADERS, 0 },
	{ "/name", KEY_HARMLESS, 0 },
	{ 0 },
};

struct reader {
	struct arena *arena;
	struct value services;
	unsigned timeout_ms;
	struct diag *diag;
	/* Of the bundle that is read. */
	struct origin origin;
	const char *place; /* "bundles/authz", or its service's */
	struct str archive;
	enum err got;
};

/* -- keys ------------------------------------------------------------------- */

/* NULL where it is no string or number. */
static const char *
text_of(struct arena *arena, struct value v)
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
		return err_set(r->diag, ERR_INVAL, "%s: the header %s is not "
		    "one line of text", r->place, name);
	avec_push(r->arena, &r->origin.headers, line);
	return OK;
}

/* As deep as the longest key. */
static enum err
take(struct reader *r, const struct key *keys, const char *path, struct value v)
{
	const struct key *key = keys;
	size_t len = strlen(path);
	enum err e = OK;

	while (key->path != NULL && (strncmp(key->path, path, len) != 0 ||
	    (key->path[len] != '/' && key->path[len] != '\0')))
		key++;
	if (key->path == NULL)
		return err_set(r->diag, ERR_INVAL, "%s%s: not known here, where "
		    "bundles are files or come by HTTP, with a bearer token or "
		    "headers; --verification-key verifies them", r->place, path);
	if (key->path[len] == '\0' && key->kind == KEY_HARMLESS)
		return OK;
	if (key->path[len] == '\0' && key->kind == KEY_TEXT) {
		const char *text = text_of(r->arena, v);

		*(const char **)((char *)&r->origin + key->offset) = text;
		return text != NULL ? OK : err_set(r->diag, ERR_INVAL,
		    "%s%s: expected a string, got %s", r->place, path,
		    value_type_name(v));
	}
	if (v.tag != VALUE_OBJECT)
		return v.tag == VALUE_NULL ? OK : err_set(r->diag, ERR_INVAL,
		    "%s%s: expected an object, got %s", r->place, path,
		    value_type_name(v));
	for (uint32_t i = 0; i < v.len && e == OK; i++) {
		const char *name = text_of(r->arena, v.pairs[i].key);

		e = key->path[len] == '\0' ?
		    add_header(r, name, text_of(r->arena, v.pairs[i].val)) :
		    take(r, keys, arena_printf(r->arena, "%s/%s", path, name),
			v.pairs[i].val);
	}
	return e;
}

/* The one that the bundle names, or the only one. */
static enum err
take_service(struct reader *r)
{
	struct origin *o = &r->origin;
	struct value service;
	struct str token = { 0 };
	enum err e;

	if (o->service == NULL && r->services.tag == VALUE_OBJECT &&
	    r->services.len == 1)
		o->service = text_of(r->arena, r->services.pairs[0].key);
	if (o->service == NULL)
		return err_set(r->diag, ERR_INVAL, "%s/service: missing",
		    r->place);
	r->place = arena_printf(r->arena, "services/%s", o->service);
	service = configuration_get(r->services, o->service);
	e = value_defined(service) ? take(r, service_keys, "", service) : OK;
	if (e == OK && o->url == NULL)
		e = err_set(r->diag, ERR_INVAL, "%s/url: missing", r->place);
	if (e == OK && o->token_file != NULL &&
	    (e = configuration_file(r->arena, o->token_file, &token,
		 r->diag)) == OK)
		o->token = text_of(r->arena, value_string(token));
	if (e == OK && o->token != NULL)
		e = add_header(r, "Authorization", arena_printf(r->arena,
		    "%s %s", o->scheme != NULL ? o->scheme : "Bearer", o->token));
	return e;
}

/* -- bundles ---------------------------------------------------------------- */

static void
on_reply(void *owner, const struct http_reply *reply)
{
	struct reader *r = owner;

	if (reply->e == OK && reply->status == 200)
		r->archive = str_from(arena_strndup(r->arena, reply->body.p,
		    reply->body.len), reply->body.len);
	else if (reply->e != OK)
		r->got = err_set(r->diag, ERR_IO, "%s: %s", r->place,
		    reply->text);
	else
		r->got = err_set(r->diag, ERR_IO, "%s: the answer has status %u",
		    r->place, reply->status);
}

static enum err
download(struct reader *r, const char *resource)
{
	struct origin *o = &r->origin;
	struct http_ask ask = { .reply_max = BUNDLE_ARCHIVE_BYTES_MAX,
		.timeout_ms = r->timeout_ms, .ca_file = o->authority,
		.fn = on_reply, .owner = r };
	int len = (int)strlen(o->url);
	struct http_client *client;
	uv_loop_t loop;

	while (len > 0 && o->url[len - 1] == '/')
		len--;
	ask.url = arena_printf(r->arena, "%.*s/%s", len, o->url,
	    resource + strspn(resource, "/"));
	avec_push(r->arena, &o->headers, NULL);
	ask.headers = o->headers.items;
	r->archive = (struct str){ 0 };
	MUST(uv_loop_init(&loop) == 0);
	client = http_client_new(&loop);
	r->got = http_call(client, &ask, NULL, r->diag);
	while (r->got == OK && r->archive.p == NULL)
		IGNORE_RESULT(uv_run(&loop, UV_RUN_ONCE));
	http_client_free(client);
	IGNORE_RESULT(uv_run(&loop, UV_RUN_DEFAULT));
	MUST(uv_loop_close(&loop) == 0);
	return r->got;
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
read_bundle(struct reader *r, const char *name, struct value said,
    struct exec_config *config)
{
	const char *place = arena_printf(r->arena, "bundles/%s", name);
	const char *resource;
	enum err e;

	r->origin = (struct origin){ .resource = place };
	r->place = place;
	e = take(r, bundle_keys, "", said);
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
	e = take_service(r);
	r->place = place;
	if (e == OK)
		e = download(r, resource);
	if (e == OK)
		add_bundle(r->arena, config, name, place, r->archive);
	return e;
}

/* -- all of it -------------------------------------------------------------- */

/* What is not for bundles is for the log, which refuses the rest. */
static enum err
read_log(struct arena *arena, struct value all, struct exec_config *config,
    struct diag *diag)
{
	static const char *const ours[] = { "bundles", "services",
		"default_decision" };
	struct value log = configuration_get(all, "decision_logs");

	/* Without the console OPA sends them to any service. */
	if (value_defined(configuration_get(log, "service")) ||
	    (value_defined(log) &&
		value_defined(configuration_get(all, "services")) &&
		configuration_get(log, "console").tag != VALUE_TRUE))
		return err_set(diag, ERR_INVAL, "decision_logs: they go to no "
		    "service from here: say decision_logs.console=true");
	for (size_t i = 0; i < ARRAY_LEN(ours); i++)
		all = value_object_with(arena, all, value_string_c(ours[i]),
		    value_object_from(NULL, 0));
	if (configuration_take_cache(arena, &all, &config->cache_bytes, diag) != OK)
		return ERR_INVAL;
	return logging_read(arena, all, KNOWN, &config->ledger, &config->log,
	    diag);
}

enum err
exec_config_read(struct arena *arena,
    const struct configuration_options *options, const struct option_list *paths,
    int64_t timeout_ns, struct exec_config *ret, struct diag *diag)
{
	struct reader r = { .arena = arena, .diag = diag,
		.timeout_ms = timeout_ns <= 0 ? DOWNLOAD_MS :
		    (unsigned)MIN(timeout_ns / NS_PER_MS + 1, INT32_MAX) };
	struct exec_config config = { 0 };
	struct value all, decision, bundles;
	enum err e = configuration_read(arena, options, &all, diag);

	if (e == OK)
		e = read_log(arena, all, &config, diag);
	if (e != OK)
		return e;
	decision = configuration_get(all, "default_decision");
	config.decision = text_of(arena, decision);
	if (value_defined(decision) && config.decision == NULL)
		return err_set(diag, ERR_INVAL, "default_decision: expected a "
		    "string, got %s", value_type_name(decision));
	r.services = configuration_get(all, "services");
	bundles = configuration_get(all, "bundles");
	if (value_defined(bundles) && bundles.tag != VALUE_OBJECT)
		return err_set(diag, ERR_INVAL, "bundles: expected an object, "
		    "got %s", value_type_name(bundles));
	for (uint32_t i = 0; value_defined(bundles) && i < bundles.len &&
	    e == OK; i++)
		e = read_bundle(&r, text_of(arena, bundles.pairs[i].key),
		    bundles.pairs[i].val, &config);
	for (size_t i = 0; i < paths->n; i++)
		add_bundle(arena, &config, paths->items[i], paths->items[i],
		    (struct str){ 0 });
	if (e == OK)
		*ret = config;
	return e;
}
