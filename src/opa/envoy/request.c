/* The input and result formats of the OPA-Envoy plugin, so that policies
 * written for it run unchanged. */
#include <strings.h>

#include "opa/envoy/envoy.h"
#include "opa/server/opa.h"
#include "api/wire/wire.h"

enum {
	ENVOY_DEPTH_MAX = 100, /* Nesting of a JSON body. */
	ENVOY_LIST_MAX = 1000, /* Entries per list in a result. */
};

/* -- Input -- */

static struct str
text_at(struct value object, const char *name)
{
	const struct value *v = value_object_find(object, name);

	return v == NULL || v->tag != VALUE_STRING ? STR("") : value_str(*v);
}

static struct value
member(struct value object, const char *name)
{
	const struct value *v = value_object_find(object, name);

	return v == NULL ? VALUE_UNDEF : *v;
}

typedef VEC(struct value) values;

/* Parses a query string or form body: "a=1&a=2&b" is {"a": ["1", "2"], "b": [""]}.
 * Returns false if a parameter has an invalid percent escape or a semicolon, which
 * some servers treat as a separator. Skipping such a parameter would hide it from
 * the policy although the upstream service may still read it. */
static bool
read_form(struct arena *arena, struct str text, struct value *ret)
{
	VEC(struct value_pair) pairs = { 0 };
	struct map names = { 0 };
	struct map_entry *e;
	bool valid = str_find(text, STR(";"), 0) < 0;

	while (valid && text.len > 0) {
		struct str value = opa_cut(&text, '&');
		bool empty = value.len == 0;
		struct str name = opa_cut(&value, '=');
		values *list;

		valid = opa_url_decode(arena, name, true, &name) &&
		    opa_url_decode(arena, value, true, &value);
		if (empty || !valid)
			continue;
		list = map_get(&names, name);
		if (list == NULL) {
			list = arena_zalloc(arena, sizeof(*list));
			IGNORE_RESULT(map_put(&names, name, list));
		}
		avec_push(arena, list, value_string(value));
	}
	for (size_t i = 0; (e = map_next(&names, &i)) != NULL;) {
		const values *list = e->data;
		const struct value_pair pair = { value_string(e->key),
			value_array(list->items, list->n) };

		avec_push(arena, &pairs, pair);
	}
	map_fini(&names);
	*ret = value_object_from(pairs.items, pairs.n);
	return valid;
}

static bool
has_control_character(struct str text)
{
	for (size_t i = 0; i < text.len; i++)
		if ((unsigned char)text.p[i] < ' ' || text.p[i] == 0x7f)
			return true;
	return false;
}

/* Splits a request target such as "/a/b%2Fc?x=1" into path segments and query
 * parameters. The path is percent-decoded before it is split.
 *
 * The target is never parsed as a URL with an authority: "//admin/users" yields
 * ["admin", "users"], because many servers merge the slashes (CVE-2026-26205 in
 * OPA's Envoy plugin). A fragment is not valid in a request target (RFC 9112, section
 * 3.2), and servers disagree on whether it belongs to the path. */
static enum err
read_path(struct arena *arena, struct str target, struct value *ret_path,
    struct value *ret_query, struct diag *diag)
{
	struct str query = target, path = opa_cut(&query, '?');
	values parts = { 0 };

	if (has_control_character(target) || str_find(target, STR("#"), 0) >= 0)
		return err_set(diag, ERR_SYNTAX,
		    "request target contains a control character or a fragment");
	if (!opa_url_decode(arena, path, false, &path) ||
	    str_find(path, str_from("", 1), 0) >= 0)
		return err_set(diag, ERR_SYNTAX,
		    "request path contains an invalid percent escape or %%00");
	if (!read_form(arena, query, ret_query))
		return err_set(diag, ERR_SYNTAX,
		    "query contains an invalid percent escape or a semicolon");
	while (path.len > 0 && path.p[0] == '/')
		path = str_from(path.p + 1, path.len - 1);
	for (bool more = true; more;) {
		more = path.len > 0 && memchr(path.p, '/', path.len) != NULL;
		avec_push(arena, &parts, value_string(opa_cut(&path, '/')));
	}
	*ret_path = value_array(parts.items, parts.n);
	return OK;
}

/* Returns true if a Content-Type header contains the lowercase media type `name`.
 * Case and parameters are ignored (RFC 9110, section 8.3.1), so that a client cannot
 * make the agent and the upstream service parse a body differently. */
static bool
has_media_type(struct str header, struct str name)
{
	struct str type = opa_cut(&header, ';');

	for (size_t i = 0; i + name.len <= type.len; i++)
		if (strncasecmp(type.p + i, name.p, name.len) == 0)
			return true;
	return false;
}

static enum err
read_body(struct arena *arena, struct value http, struct value *ret,
    bool *ret_truncated, struct diag *diag)
{
	const struct json_limits limits = { OPA_BODY_MAX, ENVOY_DEPTH_MAX };
	struct value headers = member(http, "headers");
	struct str type = text_at(headers, "content-type");
	struct str body = text_at(http, "body"), len;
	bool form = has_media_type(type, STR("application/x-www-form-urlencoded"));
	bool json = has_media_type(type, STR("application/json"));
	uint64_t content_length = 0;

	*ret = VALUE_NIL;
	*ret_truncated = false;
	if (body.len == 0 || (!form && !json))
		return OK;
	len = text_at(headers, "content-length");
	for (size_t i = 0; i < len.len && i < 18; i++)
		content_length = content_length * 10 + (uint64_t)(len.p[i] - '0');
	*ret_truncated = content_length > body.len;
	if (*ret_truncated)
		return OK;
	if (json)
		return value_from_json(arena, body, &limits, ret, diag);
	if (!read_form(arena, body, ret))
		return err_set(diag, ERR_SYNTAX,
		    "form body contains an invalid percent escape or a semicolon");
	return OK;
}

struct header_reader {
	struct arena *arena;
	VEC(struct value_pair) pairs;
};

/* Adds a header with its name in lowercase, as in HTTP/2. */
static void
read_header(void *ctx, const char *name, const char *value)
{
	struct header_reader *reader = ctx;
	char *lower = arena_strdup(reader->arena, name);
	struct value_pair pair;

	for (char *c = lower; *c != '\0'; c++)
		if (*c >= 'A' && *c <= 'Z')
			*c = (char)(*c - 'A' + 'a');
	pair.key = value_string(utf8_to_valid(reader->arena, str_from_c(lower)));
	pair.val = value_string(utf8_to_valid(reader->arena,
	    str_from_c(arena_strdup(reader->arena, value))));
	avec_push(reader->arena, &reader->pairs, pair);
}

struct value
opa_envoy_attributes(struct arena *arena, const struct http_request *request,
    struct str path)
{
	struct header_reader headers = { .arena = arena };
	struct str body = str_from(arena_strndup(arena, request->body.p,
	    request->body.len), request->body.len);
	const char *host = arena_strdup(arena, http_header(request, "Host"));
	struct value http;

	http_headers(request, read_header, &headers);
	http = wire_object(arena, (struct wire_field[]){
	    { "method", value_string_c(arena_strdup(arena, request->method)) },
	    { "path", value_string(utf8_to_valid(arena, path)) },
	    { "host", value_string(utf8_to_valid(arena, str_from_c(host))) },
	    { "headers", value_object_from(headers.pairs.items,
		headers.pairs.n) },
	    { body.len == 0 ? NULL : "body",
		value_string(utf8_to_valid(arena, body)) },
	    { NULL, VALUE_UNDEF } });
	return value_nest(arena, STR("request/http"), http);
}

enum err
opa_envoy_input(struct arena *arena, struct value attributes, struct value *ret,
    struct diag *diag)
{
	struct value http = member(member(attributes, "request"), "http");
	struct value version = wire_object(arena, (struct wire_field[]){
	    { "encoding", value_string_c("protojson") },
	    { "ext_authz", value_string_c("v3") }, { NULL, VALUE_UNDEF } });
	struct value path, query, body;
	bool truncated;
	enum err e = read_path(arena, text_at(http, "path"), &path, &query,
	    diag);

	if (e == OK)
		e = read_body(arena, http, &body, &truncated, diag);
	if (e == OK)
		*ret = wire_object(arena, (struct wire_field[]){
		    { "attributes", attributes }, { "parsed_path", path },
		    { "parsed_query", query }, { "parsed_body", body },
		    { "truncated_body", value_bool(truncated) },
		    { "version", version }, { NULL, VALUE_UNDEF } });
	return e;
}

/* -- Result -- */

static const struct {
	const char *name;
	bool names; /* The list has names without values. */
} lists[] = {
	[OPA_HEADERS] = { "headers" },
	[OPA_CLIENT_HEADERS] = { "response_headers_to_add" },
	[OPA_REMOVED_HEADERS] = { "request_headers_to_remove", true },
	[OPA_PARAMETERS] = { "query_parameters_to_set" },
	[OPA_REMOVED_PARAMETERS] = { "query_parameters_to_remove", true },
};

static bool
add_field(struct arena *arena, struct opa_fields *fields, struct value name,
    struct value value)
{
	struct http_field field = { NULL, "" };

	if (name.tag != VALUE_STRING || value.tag != VALUE_STRING ||
	    fields->n == ENVOY_LIST_MAX)
		return false;
	field.name = arena_strndup(arena, name.text, name.len);
	field.value = arena_strndup(arena, value.text, value.len);
	avec_push(arena, fields, field);
	return true;
}

/* Reads {"name": "value", "other": ["one", "two"]}. */
static bool
read_fields(struct arena *arena, struct value v, struct opa_fields *fields)
{
	bool ok = v.tag == VALUE_OBJECT;

	for (size_t i = 0; ok && i < v.len; i++) {
		struct value name = v.pairs[i].key, value = v.pairs[i].val;

		if (value.tag != VALUE_ARRAY) {
			ok = add_field(arena, fields, name, value);
			continue;
		}
		for (size_t k = 0; ok && k < value.len; k++)
			ok = add_field(arena, fields, name, value.items[k]);
	}
	return ok;
}

/* Reads an array of names, or fields given as an object or an array of objects. */
static bool
read_list(struct arena *arena, struct value v, bool names,
    struct opa_fields *fields)
{
	bool ok = true;

	if (v.tag != VALUE_ARRAY)
		return !names && read_fields(arena, v, fields);
	for (size_t i = 0; ok && i < v.len; i++)
		ok = names ? add_field(arena, fields, v.items[i],
		    value_string_c("")) : read_fields(arena, v.items[i], fields);
	return ok;
}

static enum err
invalid_field(const char *name, struct diag *diag)
{
	return err_set(diag, ERR_INVAL, "the policy's %s has a wrong type or "
	    "value", name);
}

enum err
opa_envoy_parse_result(struct arena *arena, struct value decision,
    struct opa_authz_result *ret, struct diag *diag)
{
	struct value allowed = value_is_bool(decision) ? decision :
	    member(decision, "allowed");
	struct value status = member(decision, "http_status");
	struct value body = member(decision, "body");
	struct value metadata = member(decision, "dynamic_metadata");
	struct opa_authz_result result = { .status = 403, .metadata = metadata };
	int64_t n = result.status;

	if (!value_is_bool(allowed))
		return err_set(diag, ERR_INVAL, "the policy's result must be "
		    "true, false or {\"allowed\": ...}");
	result.denied = allowed.tag == VALUE_FALSE;
	if (value_defined(status) && (!value_to_int64(status, &n) || n < 100 ||
	    n > 599))
		return invalid_field("http_status", diag);
	result.status = (unsigned)n;
	if (value_defined(body) && body.tag != VALUE_STRING)
		return invalid_field("body", diag);
	result.body = value_defined(body) ? value_str(body) : STR("");
	if (value_defined(metadata) && metadata.tag != VALUE_OBJECT)
		return invalid_field("dynamic_metadata", diag);
	for (size_t i = 0; i < ARRAY_LEN(lists); i++) {
		struct value v = member(decision, lists[i].name);

		if (value_defined(v) && !read_list(arena, v, lists[i].names,
		    &result.lists[i]))
			return invalid_field(lists[i].name, diag);
	}
	*ret = result;
	return OK;
}

enum err
opa_envoy_parse_request(struct arena *arena, struct str message, struct value *ret,
    struct diag *diag)
{
	return opa_envoy_input(arena, opa_envoy_decode_attributes(arena, message), ret, diag);
}

struct opa_authz_result
opa_envoy_denial(enum err e)
{
	return (struct opa_authz_result){ .denied = true,
		.status = e == ERR_SYNTAX ? 400 : e == ERR_LIMIT ? 413 : e == ERR_BUSY ? 429 : 403 };
}
