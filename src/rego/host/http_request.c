/* Parses the request object of http.send. The engine has already checked the
 * parameter names. */
#include "rego/host/http_request.h"

#include <stdlib.h>
#include <strings.h>

#include "base/ascii.h"
#include "rego/host/host.h"

enum {
	PEM_MAX = 4 << 20, /* bytes; libcurl accepts at most 8 MB */
	METHOD_MAX = 100,
};

/* -- parameter types -- */

/* Reads a string and, like OPA, strips surrounding quotes. Leaves `*ret`
 * unchanged if the parameter is absent. */
[[nodiscard]] static enum err
read_text(struct value from, const char *name, struct str *ret, struct diag *diag)
{
	const struct value *v = value_object_get_c(from, name);
	struct str text;

	if (v == NULL)
		return OK;
	if (v->tag != VALUE_STRING)
		return err_set(diag, ERR_EVAL, "\"%s\" must be a string", name);
	text = value_str(*v);
	while (text.len > 0 && text.p[0] == '"')
		text = str_from(text.p + 1, text.len - 1);
	while (text.len > 0 && text.p[text.len - 1] == '"')
		text.len--;
	*ret = text;
	return OK;
}

/* Reads a string like read_text() as a C string. Rejects NUL bytes. */
[[nodiscard]] static enum err
read_c_string(struct arena *arena, struct value from, const char *name, const char **ret,
    struct diag *diag)
{
	struct str text = { 0 };
	enum err e = read_text(from, name, &text, diag);

	if (e != OK || text.p == NULL)
		return e;
	if (memchr(text.p, '\0', text.len) != NULL)
		return err_set(diag, ERR_EVAL, "\"%s\" must not contain a NUL byte", name);
	*ret = arena_strndup(arena, text.p, text.len);
	return OK;
}

/* Reads a boolean. Like Go's ParseBool, also accepts 0 and 1. */
[[nodiscard]] static enum err
read_flag(struct value from, const char *name, bool *ret, struct diag *diag)
{
	const struct value *v = value_object_get_c(from, name);
	int64_t n;

	if (v == NULL)
		return OK;
	if (value_is_bool(*v))
		*ret = v->tag == VALUE_TRUE;
	else if (value_to_int64(*v, &n) && (n == 0 || n == 1))
		*ret = n == 1;
	else
		return err_set(diag, ERR_EVAL, "\"%s\" must be a boolean", name);
	return OK;
}

/* Reads a strict boolean, which defaults to false. */
[[nodiscard]] static enum err
read_bool(struct value from, const char *name, bool *ret, struct diag *diag)
{
	const struct value *v = value_object_get_c(from, name);

	if (v != NULL && !value_is_bool(*v))
		return err_set(diag, ERR_EVAL, "invalid value for \"%s\" field", name);
	*ret = v != NULL && v->tag == VALUE_TRUE;
	return OK;
}

[[nodiscard]] static enum err
read_count(struct value from, const char *name, uint64_t *ret, struct diag *diag)
{
	const struct value *v = value_object_get_c(from, name);
	int64_t n = 0;

	if (v != NULL && (!value_to_int64(*v, &n) || n < 0))
		return err_set(diag, ERR_EVAL, "\"%s\" must be a non-negative integer", name);
	*ret = (uint64_t)n;
	return OK;
}

/* Reads the timeout: nanoseconds as a number or string, or a duration such as
 * "1.5s". */
[[nodiscard]] static enum err
read_timeout(struct arena *arena, struct value from, int64_t *ret_ms, struct diag *diag)
{
	const struct value *v = value_object_get_c(from, "timeout");
	int64_t ns;
	char *end;
	bool valid;

	*ret_ms = FETCH_TIMEOUT_MS;
	if (v == NULL)
		return OK;
	if (v->tag == VALUE_STRING) {
		const char *text = arena_strndup(arena, v->text, v->len);

		ns = strtoll(text, &end, 10);
		valid = v->len > 0 && (*end == '\0' || clock_parse_duration(text, &ns));
	} else {
		valid = value_to_int64(*v, &ns);
	}
	if (!valid)
		return err_set(diag, ERR_EVAL,
		    "\"timeout\" must be a duration such as \"500ms\", or nanoseconds");
	*ret_ms = ns <= 0 ? 0 : MIN(MAX(ns / NS_PER_MS, (int64_t)1), (int64_t)INT32_MAX);
	return OK;
}

/* -- certificates ----------------------------------------------------------- */

/* Parameter suffixes for the sources of a PEM value, in order of precedence. */
static const char *const sources[] = { "", "_file", "_env_variable" };

/* Reads the PEM value of parameter `name` from one source. `ret->p` is NULL if
 * it is not set. */
[[nodiscard]] static enum err
read_pem(struct arena *arena, struct value from, const char *name, size_t source, struct str *ret,
    struct diag *diag)
{
	const char *parameter = arena_printf(arena, "%s%s", name, sources[source]);
	const char *location = NULL, *text;
	struct buf file = { 0 };
	enum err e;

	*ret = (struct str){ 0 };
	if (source == 0)
		return read_text(from, parameter, ret, diag);
	e = read_c_string(arena, from, parameter, &location, diag);
	if (e != OK || location == NULL || location[0] == '\0')
		return e;
	if (source == 2) {
		text = getenv(location);
		*ret = text == NULL ? (struct str){ 0 } : str_from_c(text);
		return OK;
	}
	if (file_read(location, PEM_MAX, &file, diag) != OK)
		e = err_set(diag, ERR_EVAL, "\"%s\": %s", parameter,
		    arena_strdup(arena, diag->text));
	else
		*ret = str_from(arena_strndup(arena, file.data, file.len), file.len);
	buf_fini(&file);
	return e;
}

/* Appends the file in SSL_CERT_FILE, if that replaces the system's CAs. libcurl would ignore the
 * file beside CAs that it is given in memory. */
[[nodiscard]] static enum err
add_ssl_cert_file(struct buf *authorities, struct diag *diag)
{
	const char *path = getenv("SSL_CERT_FILE");
	struct diag cause = { 0 };
	struct buf file = { 0 };
	enum err e = OK;

	if (path != NULL && path[0] != '\0' && file_read(path, PEM_MAX, &file, &cause) != OK)
		e = err_set(diag, ERR_EVAL, "SSL_CERT_FILE: %s", cause.text);
	buf_add_str(authorities, buf_str(&file));
	buf_fini(&file);
	return e;
}

/* Combines the CA certificates of all sources, and uses the first client
 * certificate that has a key. */
[[nodiscard]] static enum err
read_certificates(struct arena *arena, struct value from, struct request *ret, struct diag *diag)
{
	struct buf all = { 0 };
	enum err e = OK;

	for (size_t i = 0; i < ARRAY_LEN(sources) && e == OK; i++) {
		struct str ca, certificate, key = { 0 };

		e = read_pem(arena, from, "tls_ca_cert", i, &ca, diag);
		/* Unescape "\n", which appears in a value that was JSON-encoded twice. */
		for (size_t k = 0; e == OK && k < ca.len; k++)
			if (i == 0 && k + 1 < ca.len && ca.p[k] == '\\' && ca.p[k + 1] == 'n')
				buf_add_byte(&all, '\n'), k++;
			else
				buf_add_byte(&all, ca.p[k]);
		if (e == OK && ca.len > 0)
			buf_add_byte(&all, '\n');
		if (e == OK)
			e = read_pem(arena, from, "tls_client_cert", i, &certificate, diag);
		if (e == OK)
			e = read_pem(arena, from, "tls_client_key", i, &key, diag);
		if (e == OK && ret->key.len == 0 && certificate.len > 0 && key.len > 0)
			ret->certificate = certificate, ret->key = key;
	}
	if (e == OK)
		e = read_flag(from, "tls_use_system_certs", &ret->system_authorities, diag);
	if (e == OK && all.len > 0 && ret->system_authorities)
		e = add_ssl_cert_file(&all, diag);
	ret->authorities = buf_move(arena, &all);
	if (e == OK &&
	    (ret->authorities.len > PEM_MAX || ret->certificate.len > PEM_MAX ||
		ret->key.len > PEM_MAX))
		e = err_set(diag, ERR_EVAL, "certificates exceed the limit of %d MiB",
		    PEM_MAX >> 20);
	return e;
}

/* -- headers ---------------------------------------------------------------- */

/* Returns true for an HTTP token (RFC 9110), the syntax of methods and header names. */
static bool
is_token(struct str s)
{
	for (size_t i = 0; i < s.len; i++)
		if (!ascii_is_digit(s.p[i]) &&
		    !((s.p[i] | 0x20) >= 'a' && (s.p[i] | 0x20) <= 'z') &&
		    (s.p[i] == '\0' || strchr("!#$%&'*+-.^_`|~", s.p[i]) == NULL))
			return false;
	return s.len > 0;
}

static bool
is_header_value(struct str s)
{
	for (size_t i = 0; i < s.len; i++)
		if (((unsigned char)s.p[i] < ' ' && s.p[i] != '\t') || s.p[i] == 0x7f)
			return false;
	return true;
}

static bool
is_named(struct str name, const char *as)
{
	return name.len == strlen(as) && strncasecmp(name.p, as, name.len) == 0;
}

[[nodiscard]] static enum err
read_headers(struct arena *arena, struct value from, struct request *ret, struct diag *diag)
{
	const struct value *all = value_object_get_c(from, "headers");
	struct rego_header *list;

	if (all == NULL)
		return OK;
	if (all->tag != VALUE_OBJECT)
		return err_set(diag, ERR_EVAL, "invalid type for headers key");
	ret->headers = list = arena_array(arena, all->len, sizeof(*list));
	for (size_t i = 0; i < all->len; i++) {
		struct value key = all->pairs[i].key, value = all->pairs[i].val;
		struct str name = value_str(key);

		if (key.tag != VALUE_STRING || !is_token(name))
			return err_set(diag, ERR_EVAL, "header names must be valid HTTP tokens");
		if (value.tag != VALUE_STRING || !is_header_value(value_str(value)))
			return err_set(diag, ERR_EVAL,
			    "the header \"" STR_FMT "\" must be a single-line string",
			    STR_ARG(name));
		/* The framing headers are derived from the body. */
		if (is_named(name, "content-length") || is_named(name, "transfer-encoding") ||
		    is_named(name, "trailer"))
			continue;
		if (is_named(name, "host"))
			ret->host = arena_strndup(arena, value.text, value.len);
		list[ret->n_headers++] = (struct rego_header){ name, value_str(value) };
	}
	return OK;
}

/* -- method, body and caching -- */

[[nodiscard]] static enum err
read_method(struct arena *arena, struct value from, struct request *ret, struct diag *diag)
{
	struct str text = { 0 };
	enum err e = read_text(from, "method", &text, diag);
	char *method;

	if (e != OK)
		return e;
	if (!is_token(text) || text.len > METHOD_MAX)
		return err_set(diag, ERR_EVAL, "invalid method \"%.*s\"",
		    (int)MIN(text.len, (size_t)METHOD_MAX), text.p);
	method = arena_strndup(arena, text.p, text.len);
	for (char *p = method; *p != '\0'; p++)
		if (*p >= 'a' && *p <= 'z')
			*p -= 'a' - 'A';
	ret->method = method;
	return OK;
}

/* Reads the body. `raw_body` takes precedence over `body`. */
[[nodiscard]] static enum err
read_body(struct arena *arena, struct value from, struct request *ret, struct diag *diag)
{
	const struct value *body = value_object_get_c(from, "body");
	struct buf text = { 0 };

	if (value_object_get_c(from, "raw_body") != NULL)
		return read_text(from, "raw_body", &ret->body, diag);
	if (body == NULL)
		return OK;
	if (!arena_fits(arena, value_total_size(*body) * sizeof(*body)))
		return err_set(diag, ERR_LIMIT, "the body is too large");
	value_to_json(*body, JSON_HTML_ESCAPE, &text);
	ret->body = buf_move(arena, &text);
	return OK;
}

[[nodiscard]] static enum err
read_caching(struct value from, struct request *ret, struct diag *diag)
{
	const struct value *mode = value_object_get_c(from, "caching_mode");
	const struct value *s = value_object_get_c(from, "force_cache_duration_seconds");
	bool forced = false;
	enum err e = read_bool(from, "cache", &ret->cached, diag);

	if (e == OK)
		e = read_bool(from, "force_cache", &forced, diag);
	if (e != OK)
		return e;
	/* Both caching modes behave identically here. */
	if (mode != NULL &&
	    (mode->tag != VALUE_STRING ||
		(!str_eq_c(value_str(*mode), "serialized") &&
		    !str_eq_c(value_str(*mode), "deserialized"))))
		return err_set(diag, ERR_EVAL,
		    "\"caching_mode\" must be \"serialized\" or \"deserialized\"");
	if (!forced)
		return OK;
	if (s == NULL)
		return err_set(diag, ERR_EVAL,
		    "'force_cache' set but 'force_cache_duration_seconds' parameter is missing");
	if (!value_to_int64(*s, &ret->cached_s) || ret->cached_s > INT32_MAX ||
	    ret->cached_s < INT32_MIN)
		return err_set(diag, ERR_EVAL,
		    "\"force_cache_duration_seconds"
		    "\" must be a whole number");
	ret->cached = true;
	ret->cached_s = MAX(ret->cached_s, 0);
	return OK;
}

enum err
http_send_request_parse(struct arena *arena, struct value from, struct request *ret,
    struct diag *diag)
{
	bool ignored;
	enum err e;

	*ret = (struct request){ .url = "" };
	e = read_method(arena, from, ret, diag);
	if (e == OK)
		e = read_c_string(arena, from, "url", &ret->url, diag);
	if (e == OK)
		e = read_body(arena, from, ret, diag);
	if (e == OK)
		e = read_headers(arena, from, ret, diag);
	if (e == OK)
		e = read_c_string(arena, from, "tls_server_name", &ret->server_name, diag);
	if (e == OK)
		e = read_certificates(arena, from, ret, diag);
	if (e == OK)
		e = read_flag(from, "tls_insecure_skip_verify", &ret->insecure, diag);
	if (e == OK)
		e = read_flag(from, "enable_redirect", &ret->redirects, diag);
	if (e == OK)
		e = read_bool(from, "force_json_decode", &ignored, diag);
	if (e == OK)
		e = read_bool(from, "force_yaml_decode", &ignored, diag);
	if (e == OK)
		e = read_count(from, "max_retry_attempts", &ret->retries, diag);
	if (e == OK)
		e = read_timeout(arena, from, &ret->timeout_ms, diag);
	if (e == OK)
		e = read_caching(from, ret, diag);
	return e;
}
