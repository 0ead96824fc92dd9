/* Validates an OPA configuration against the table of keys, and converts it to
 * typed settings. Errors never include a value, which may be a secret. */
#include "cli/rego/opa_settings.h"

#include <stdarg.h>
#include <unistd.h>

#include "base/redact.h"
#include "rego/tool.h"

enum {
	POLL_DELAY_S = 60, /* OPA's minimum delays; the maxima are twice these */
	UPLOAD_DELAY_S = 300,
	SILENCE_S = 10,
	SECONDS_MAX = 30 * 24 * 3600, /* fits in 32 bits as milliseconds */
	UPLOAD_MAX = 32768, /* compressed bytes */
	SPOOL_MAX = 256 << 20, /* bytes */
};

struct reader {
	struct arena *arena;
	struct value config;
	enum err e; /* the first error */
	struct diag *diag;
};

static void PRINTF_LIKE(2, 3) fail(struct reader *r, const char *fmt, ...)
{
	struct buf text = { 0 };
	va_list ap;

	va_start(ap, fmt);
	buf_vprintf(&text, fmt, ap);
	va_end(ap);
	if (r->e == OK)
		r->e = err_set(r->diag, ERR_INVAL, "%s", buf_cstr(&text));
	buf_fini(&text);
}

/* Converts a string or an integer. Returns `fallback` for other types and "". */
static const char *
text_or(struct reader *r, struct value v, const char *fallback)
{
	if (v.tag == VALUE_INT)
		return arena_printf(r->arena, "%lld", (long long)v.i);
	return v.tag != VALUE_STRING || v.len == 0 ? fallback :
						     arena_strndup(r->arena, v.text, v.len);
}

static uint64_t
number_or(struct value v, uint64_t fallback)
{
	return v.tag == VALUE_INT ? (uint64_t)v.i : fallback;
}

#define GET(v, ...) value_path_c(v, (const char *const[]){ __VA_ARGS__, NULL })

/* -- Validation ----------------------------------------------------------- */

static const struct key {
	const char *path;
	enum {
		KEY_string,
		KEY_scalar,
		KEY_number,
		KEY_boolean,
		KEY_list,
		KEY_ignored,
		KEY_rejected
	} type;
	const char *advice;
} keys[] = {
#define KEY(path, type, description) { path, KEY_##type, NULL },
#define NO_KEY(path, advice) { path, KEY_rejected, advice },
#include "opa/server/config_keys.def"
};

/* Returns the expected type if `v` does not have it, and otherwise NULL. */
static const char *
expected_type(const struct key *key, struct value v)
{
	bool strings = v.tag == VALUE_ARRAY;

	switch (key->type) {
	case KEY_string:
		return v.tag == VALUE_STRING ? NULL : "a string";
	case KEY_scalar:
		return v.tag == VALUE_STRING || v.tag == VALUE_INT ? NULL : "a string";
	case KEY_number:
		return v.tag == VALUE_INT && v.i >= 0 ? NULL : "a number without sign or fraction";
	case KEY_boolean:
		return value_is_bool(v) ? NULL : "true or false";
	case KEY_list:
		for (uint32_t i = 0; strings && i < v.len; i++)
			strings = v.items[i].tag == VALUE_STRING;
		return strings ? NULL : "a list of strings";
	default:
		return NULL;
	}
}

static void
check_value(struct reader *r, const struct key *key, const char *path, struct value v)
{
	/* Turning off an unsupported feature is no error. */
	if (key->type == KEY_rejected && v.tag != VALUE_FALSE)
		fail(r, "%s: unsupported key; %s", path, key->advice);
	else if (expected_type(key, v) != NULL)
		fail(r, "%s: expected %s, got %s", path, expected_type(key, v), value_type_name(v));
	else if (key->type == KEY_number && v.i > SECONDS_MAX &&
	    str_ends_with(str_from_c(key->path), STR("_seconds")))
		fail(r, "%s: must be at most %d", path, SECONDS_MAX);
}

/* Finds a key that starts with `prefix` and a segment that matches `name`.
 * `*ret_len` is the length up to the end of that segment. */
static const struct key *
find_key(struct str prefix, struct str name, size_t *ret_len)
{
	for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
		struct str segment;

		if (!str_starts_with(str_from_c(keys[i].path), prefix))
			continue;
		segment.p = keys[i].path + prefix.len;
		segment.len = strcspn(segment.p, ".");
		if (str_eq(segment, name) || str_eq_c(segment, "*")) {
			*ret_len = prefix.len + segment.len;
			return &keys[i];
		}
	}
	return NULL;
}

/* The longest key of the table limits the recursion. */
static void
check_object(struct reader *r, struct str prefix, const char *parent, struct value object)
{
	if (object.tag != VALUE_OBJECT)
		fail(r, "%s: expected an object, got %s", parent, value_type_name(object));
	for (uint32_t i = 0; r->e == OK && i < object.len; i++) {
		struct str name = value_str(object.pairs[i].key);
		struct value v = object.pairs[i].val;
		const char *path = arena_printf(r->arena, "%s%s" STR_FMT, parent,
		    prefix.len > 0 ? "/" : "", STR_ARG(name));
		size_t len = 0;
		const struct key *key = find_key(prefix, name, &len);

		if (key == NULL)
			fail(r, "%s: unsupported key; see regent help opa-server", path);
		else if (v.tag != VALUE_NULL && key->path[len] == '\0')
			check_value(r, key, path, v);
		else if (v.tag != VALUE_NULL)
			check_object(r, str_from(key->path, len + 1), path, v);
	}
}

/* -- Services ------------------------------------------------------------- */

static void
add_header(struct reader *r, const char *name, struct http_service *service, const char *line)
{
	if (strpbrk(line, "\r\n") != NULL)
		fail(r, "services/%s: header %.*s must be a single line of text", name,
		    (int)strcspn(line, ":\r\n"), line);
	else if (service->access.n_headers == ARRAY_LEN(service->access.headers))
		fail(r, "services/%s: more than %zu headers", name, service->access.n_headers);
	else
		service->access.headers[service->access.n_headers++] = line;
}

static void
read_credentials(struct reader *r, const char *name, struct value section,
    struct http_service *service)
{
	const char *token = text_or(r, GET(section, "bearer", "token"), NULL);

	service->token_scheme = text_or(r, GET(section, "bearer", "scheme"), "Bearer");
	service->token_file = text_or(r, GET(section, "bearer", "token_path"), NULL);
	service->access.certificate = text_or(r, GET(section, "client_tls", "cert"), NULL);
	service->access.key = text_or(r, GET(section, "client_tls", "private_key"), NULL);
	if (token != NULL && service->token_file != NULL)
		fail(r,
		    "services/%s/credentials/bearer: token and token_path are mutually exclusive",
		    name);
	if (strpbrk(service->token_scheme, "\r\n") != NULL)
		fail(r, "services/%s/credentials/bearer/scheme: must be a single line", name);
	if ((service->access.certificate == NULL) != (service->access.key == NULL))
		fail(r, "services/%s/credentials/client_tls: needs both cert and private_key",
		    name);
	if (token != NULL)
		add_header(r, name, service,
		    arena_printf(r->arena, "Authorization: %s %s", service->token_scheme, token));
}

/* Reads the service that the section `user` at `path` names, or the only one. */
static const struct http_service *
read_service(struct reader *r, const char *path, struct value user)
{
	struct http_service *service = arena_zalloc(r->arena, sizeof(*service));
	struct value all = GET(r->config, "services");
	const char *name = text_or(r, GET(user, "service"),
	    all.len == 1 ? text_or(r, all.pairs[0].key, "") : "");
	struct value section = GET(all, name), headers = GET(section, "headers");

	if (name[0] == '\0')
		fail(r, "%s/service: missing", path);
	for (uint32_t i = 0; i < headers.len; i++)
		add_header(r, name, service,
		    arena_printf(r->arena, "%s: %s", text_or(r, headers.pairs[i].key, ""),
			text_or(r, headers.pairs[i].val, "")));
	read_credentials(r, name, GET(section, "credentials"), service);
	service->access.ca_file = text_or(r, GET(section, "tls", "ca_cert"), NULL);
	service->access.skip_verify = GET(section, "allow_insecure_tls").tag == VALUE_TRUE;
	service->access.silence_s = (unsigned)number_or(GET(section,
							    "response_header_timeout_seconds"),
	    SILENCE_S);
	service->access.proxy = HTTP_PROXY_ENVIRONMENT;
	service->url = text_or(r, GET(section, "url"), "");
	if (service->url[0] == '\0')
		fail(r, "services/%s/url: missing", name);
	if (!str_starts_with(str_from_c(service->url), STR("http://")) &&
	    !str_starts_with(str_from_c(service->url), STR("https://")))
		fail(r, "services/%s/url: must start with http:// or https://", name);
	return service;
}

/* Returns the service that receives the reports of a section, or NULL. */
static const struct http_service *
read_receiver(struct reader *r, const char *name)
{
	struct value section = GET(r->config, name);
	bool implied = value_defined(section) && GET(r->config, "services").len > 0 &&
	    GET(section, "console").tag != VALUE_TRUE;

	return implied || GET(section, "service").len > 0 ? read_service(r, name, section) : NULL;
}

static const char *
join_url(struct reader *r, const char *base, const char *resource)
{
	int len = (int)strlen(base);

	while (len > 0 && base[len - 1] == '/')
		len--;
	resource += strspn(resource, "/");
	return arena_printf(r->arena, "%.*s%s%s", len, base, resource[0] != '\0' ? "/" : "",
	    resource);
}

static void
read_delays(struct reader *r, const char *path, struct value section, uint64_t default_s,
    uint64_t *min_ms, uint64_t *max_ms)
{
	*min_ms = 1000 * number_or(GET(section, "min_delay_seconds"), default_s);
	*max_ms = 1000 * number_or(GET(section, "max_delay_seconds"), 2 * default_s);
	if (*max_ms < *min_ms)
		fail(r, "%s: max_delay_seconds is less than min_delay_seconds", path);
}

/* -- Sections ------------------------------------------------------------- */

static void
read_signing(struct reader *r, struct value signing, struct bundle_source *source)
{
	struct value all = GET(r->config, "keys"), exclude = GET(signing, "exclude_files");
	const char *id = text_or(r, GET(signing, "keyid"), NULL);
	struct signing_options key = { 0 };

	for (uint32_t i = 0; i < exclude.len; i++)
		avec_push(r->arena, &key.exclude, text_or(r, exclude.items[i], ""));
	for (uint32_t i = 0; i < all.len; i++) {
		const char *name = text_or(r, all.pairs[i].key, "");
		struct value v = all.pairs[i].val;

		if (id != NULL && strcmp(id, name) != 0)
			continue;
		key.verification_key = text_or(r, GET(v, "key"), NULL);
		key.alg = text_or(r, GET(v, "algorithm"), NULL);
		key.scope = text_or(r, GET(signing, "scope"), text_or(r, GET(v, "scope"), NULL));
		/* The name of an unset variable would be a guessable HMAC secret. */
		if (key.verification_key == NULL || strncmp(key.verification_key, "${", 2) == 0)
			fail(r, "keys/%s/key: missing, or its environment variable is not set",
			    name);
		avec_push(r->arena, &source->keys, key);
	}
	source->must_be_signed = signing.tag == VALUE_OBJECT;
	if (source->must_be_signed && source->keys.n == 0)
		fail(r, "bundles/%s/signing/keyid: not found in keys", source->name);
}

static struct bundle_source
read_bundle(struct reader *r, const char *name, struct value section)
{
	const char *path = arena_printf(r->arena, "bundles/%s", name);
	const char *resource = text_or(r, GET(section, "resource"), path);
	const char *trigger = text_or(r, GET(section, "trigger"), "periodic");
	struct bundle_source source = { .name = name,
		.periodic = strcmp(trigger, "periodic") == 0,
		.long_poll_s = (unsigned)
		    number_or(GET(section, "polling", "long_polling_timeout_seconds"), 0) };

	read_signing(r, GET(section, "signing"), &source);
	read_delays(r, path, GET(section, "polling"), POLL_DELAY_S, &source.delay_min_ms,
	    &source.delay_max_ms);
	if (str_starts_with(str_from_c(resource), STR("file://"))) {
		source.path = load_url_path(r->arena, str_from_c(resource));
		if (source.path == NULL)
			source.path = resource + strlen("file://");
		return source;
	}
	source.service = read_service(r, path, section);
	source.url = join_url(r, source.service->url, resource);
	if (GET(section, "persist").tag == VALUE_TRUE)
		source.saved_in = arena_printf(r->arena, "%s/%s",
		    text_or(r, GET(r->config, "persistence_directory"), ".opa"), path);
	return source;
}

static const char *
read_query(struct reader *r, struct value path)
{
	return path.len == 0 ? NULL : opa_config_query(r->arena, value_str(path));
}

static void
read_decision_logs(struct reader *r, struct opa_settings *s)
{
	struct value section = GET(r->config, "decision_logs");
	struct value reporting = GET(section, "reporting");
	const struct http_service *service = read_receiver(r, "decision_logs");

	s->log = (struct opa_log){ .labels = GET(r->config, "labels"),
		.console = GET(section, "console").tag == VALUE_TRUE,
		.mask = read_query(r, GET(section, "mask_decision")),
		.drop = read_query(r, GET(section, "drop_decision")) };
	s->console = (struct decision_log_config){ .to = s->log.console ? "-" : NULL,
		.stream = STDERR_FILENO };
	s->upload = (struct decision_log_config){ .service = service,
		.to = service != NULL ? service->url : NULL,
		.resource = text_or(r, GET(section, "resource"), "/logs"),
		.directory = text_or(r, GET(r->config, "persistence_directory"), NULL),
		.spool_mib = number_or(GET(reporting, "buffer_size_limit_bytes"), SPOOL_MAX) >> 20,
		.upload_max = number_or(GET(reporting, "upload_size_limit_bytes"), UPLOAD_MAX) };
	if (s->upload.upload_max == 0)
		fail(r, "decision_logs/reporting/upload_size_limit_bytes: must not be 0");
	read_delays(r, "decision_logs/reporting", reporting, UPLOAD_DELAY_S,
	    &s->upload.delay_min_ms, &s->upload.delay_max_ms);
}

static void
read_status(struct reader *r, struct status_settings *status)
{
	status->console = GET(r->config, "status", "console").tag == VALUE_TRUE;
	status->service = read_receiver(r, "status");
	if (status->service != NULL)
		status->url = join_url(r, join_url(r, status->service->url, "status"),
		    text_or(r, GET(r->config, "status", "partition_name"), ""));
}

static void
read_envoy(struct reader *r, struct envoy_settings *envoy)
{
	struct value section = GET(r->config, "plugins", "envoy_ext_authz_grpc");

	if (!value_defined(section))
		return;
	envoy->address = text_or(r, GET(section, "addr"), ":9191");
	envoy->decision = text_or(r, GET(section, "path"), "envoy/authz/allow");
	envoy->dry_run = GET(section, "dry-run").tag == VALUE_TRUE;
	envoy->skip_body = GET(section, "skip-request-body-parse").tag == VALUE_TRUE;
}

/* Removes the credentials, headers and keys from the named entries of each
 * section, which have `depth` 2, and masks the secrets in their URLs. */
static struct value
redact(struct reader *r, struct value v, unsigned depth)
{
	VEC(struct value_pair) kept = { 0 };

	if (v.tag == VALUE_STRING) {
		/* The prefix turns a resource with a query into a URL. */
		const char *prefix = str_find(value_str(v), STR("://"), 0) < 0 ? "http://host/" :
										 "";
		char *text = arena_printf(r->arena, "%s" STR_FMT, prefix, STR_ARG(value_str(v)));

		return depth > 2 && redact_urls(text) ? value_string_c(text + strlen(prefix)) : v;
	}
	if (v.tag != VALUE_OBJECT || depth > 2)
		return v;
	for (uint32_t i = 0; i < v.len; i++) {
		struct value_pair pair = { v.pairs[i].key, redact(r, v.pairs[i].val, depth + 1) };
		struct str name = value_str(pair.key);

		if (depth < 2 ||
		    !(str_eq_c(name, "credentials") || str_eq_c(name, "headers") ||
			str_eq_c(name, "key")))
			avec_push(r->arena, &kept, pair);
	}
	return value_object_sorted(kept.items, kept.n);
}

enum err
opa_settings_read(struct arena *arena, const struct opa_config_options *options,
    struct opa_settings *ret, struct diag *diag)
{
	struct reader r = { .arena = arena, .diag = diag };
	struct opa_settings s = { 0 };
	struct value bundles;

	r.e = opa_config_read(arena, options, &r.config, diag);
	if (r.e == OK)
		check_object(&r, STR(""), "", r.config);
	if (r.e != OK)
		return r.e;
	bundles = GET(r.config, "bundles");
	if (bundles.len > OPA_BUNDLES_MAX)
		fail(&r, "bundles: more than %d", OPA_BUNDLES_MAX);
	for (uint32_t i = 0; i < bundles.len && r.e == OK; i++) {
		struct bundle_source source = read_bundle(&r, text_or(&r, bundles.pairs[i].key, ""),
		    bundles.pairs[i].val);

		avec_push(arena, &s.bundles, source);
	}
	read_decision_logs(&r, &s);
	read_status(&r, &s.status);
	read_envoy(&r, &s.envoy);
	s.decision = text_or(&r, GET(r.config, "default_decision"), NULL);
	s.cache_bytes = (size_t)number_or(GET(r.config, "caching", "inter_query_builtin_cache",
					      "max_size_bytes"),
	    0);
	s.document = redact(&r, r.config, 0);
	if (r.e == OK)
		*ret = s;
	return r.e;
}
