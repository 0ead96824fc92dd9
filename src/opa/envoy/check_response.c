/* Converts a policy's result to Envoy's CheckResponse:
 *
 *   CheckResponse { Status status = 1; Denied denied_response = 2;
 *       Ok ok_response = 3; Struct dynamic_metadata = 4; }
 *   Denied { HttpStatus status = 1; repeated HeaderValueOption headers = 2;
 *       string body = 3; }
 *   Ok { the fields in `encodings` }
 *
 * Envoy treats an empty response as an approval, so every response states its result.
 * It treats an invalid or oversized one as a failure, which a client could provoke
 * through data that the policy copies from the request. */
#include "base/protobuf.h"
#include "opa/envoy/internal.h"

enum {
	CODE_PERMISSION_DENIED = 7, /* From google.rpc.Code. */
	RESPONSE_BYTES_HINT = 256, /* Initial size of the response buffer. */
	METADATA_DEPTH_MAX = 16,
	ENVOY_LIST_MAX = 1000, /* Entries per list in a result. */
	RESPONSE_MAX = 256 << 10, /* Bytes. */
};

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
is_field_text(struct value v)
{
	return v.tag == VALUE_STRING && utf8_valid(value_str(v)) &&
	    !envoy_has_control(value_str(v));
}

/* Returns true if `v` can be encoded as a google.protobuf.Value. */
static bool
is_metadata(struct value v, unsigned depth)
{
	bool ok = v.tag != VALUE_STRING || utf8_valid(value_str(v));

	if (depth > METADATA_DEPTH_MAX)
		return true; /* It is encoded as null. */
	for (size_t i = 0; ok && v.tag == VALUE_OBJECT && i < v.len; i++)
		ok = is_field_text(v.pairs[i].key) && is_metadata(v.pairs[i].val, depth + 1);
	for (size_t i = 0; ok && (v.tag == VALUE_ARRAY || v.tag == VALUE_SET) && i < v.len; i++)
		ok = is_metadata(v.items[i], depth + 1);
	return ok;
}

static bool
add_field(struct arena *arena, struct opa_fields *fields, struct value name, struct value value)
{
	struct http_field field = { NULL, "" };

	if (!is_field_text(name) || !is_field_text(value) || fields->n == ENVOY_LIST_MAX)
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
read_list(struct arena *arena, struct value v, bool names, struct opa_fields *fields)
{
	bool ok = true;

	if (v.tag != VALUE_ARRAY)
		return !names && read_fields(arena, v, fields);
	for (size_t i = 0; ok && i < v.len; i++)
		ok = names ? add_field(arena, fields, v.items[i], value_string_c("")) :
			     read_fields(arena, v.items[i], fields);
	return ok;
}

static enum err
invalid_field(const char *name, struct diag *diag)
{
	return err_set(diag, ERR_INVAL, "the policy's %s has a wrong type or value", name);
}

enum err
opa_envoy_parse_result(struct arena *arena, struct value decision, struct opa_authz_result *ret,
    struct diag *diag)
{
	struct value allowed = value_is_bool(decision) ? decision : wire_get(decision, "allowed");
	struct value status = wire_get(decision, "http_status");
	struct value body = wire_get(decision, "body");
	struct value metadata = wire_get(decision, "dynamic_metadata");
	struct opa_authz_result result = { .status = 403, .metadata = metadata };
	int64_t n = result.status;

	if (!value_is_bool(allowed))
		return err_set(diag, ERR_INVAL,
		    "the policy's result must be true, false or {\"allowed\": ...}");
	result.denied = allowed.tag == VALUE_FALSE;
	if (value_defined(status) && (!value_to_int64(status, &n) || n < 100 || n > 599))
		return invalid_field("http_status", diag);
	result.status = (unsigned)n;
	if (value_defined(body) && body.tag != VALUE_STRING)
		return invalid_field("body", diag);
	result.body = value_defined(body) ? utf8_to_valid(arena, value_str(body)) : STR("");
	if (value_defined(metadata) && (metadata.tag != VALUE_OBJECT || !is_metadata(metadata, 0)))
		return invalid_field("dynamic_metadata", diag);
	for (size_t i = 0; i < ARRAY_LEN(lists); i++) {
		struct value v = wire_get(decision, lists[i].name);

		if (value_defined(v) && !read_list(arena, v, lists[i].names, &result.lists[i]))
			return invalid_field(lists[i].name, diag);
	}
	*ret = result;
	return OK;
}

struct opa_authz_result
opa_envoy_denial(enum err e)
{
	return (struct opa_authz_result){ .denied = true,
		.status = e == ERR_SYNTAX ? 400 :
		    e == ERR_LIMIT	  ? 413 :
		    e == ERR_BUSY	  ? 429 :
					    403 };
}

/* -- Responses -------------------------------------------------------------- */

/* For each list in a ruling, its field number in OkHttpResponse and its element
 * type. */
static const struct {
	unsigned field;
	enum { HEADER, NAME, PARAMETER } kind;
} encodings[] = {
	[OPA_HEADERS] = { 2, HEADER },
	[OPA_CLIENT_HEADERS] = { 6, HEADER },
	[OPA_REMOVED_HEADERS] = { 5, NAME },
	[OPA_PARAMETERS] = { 7, PARAMETER },
	[OPA_REMOVED_PARAMETERS] = { 8, NAME },
};

static void
write_list(const struct opa_authz_result *ruling, enum opa_list list_id, struct buf *out)
{
	const struct opa_fields *fields = &ruling->lists[list_id];

	for (size_t i = 0; i < fields->n; i++) {
		struct str name = str_from_c(fields->items[i].name);
		size_t item, header = 0;

		if (encodings[list_id].kind == NAME) {
			proto_add_bytes(out, encodings[list_id].field, name);
			continue;
		}
		item = proto_begin(out, encodings[list_id].field);
		if (encodings[list_id].kind == HEADER)
			header = proto_begin(out, 1);
		proto_add_bytes(out, 1, name);
		proto_add_bytes(out, 2, str_from_c(fields->items[i].value));
		if (encodings[list_id].kind == HEADER)
			proto_end(out, header);
		proto_end(out, item);
	}
}

static void write_struct(struct value object, unsigned depth, struct buf *out);

/* Encodes a google.protobuf.Value. */
static void
write_value(struct value v, unsigned depth, struct buf *out)
{
	double d = value_to_double(v);
	size_t list;
	uint64_t bits;

	if (depth == METADATA_DEPTH_MAX || v.tag == VALUE_NULL) {
		proto_put_number(out, 1, 0);
	} else if (value_is_number(v)) {
		memcpy(&bits, &d, sizeof(bits));
		proto_add_number(out, PROTO_DOUBLE(2));
		proto_add_fixed64(out, bits);
	} else if (v.tag == VALUE_STRING) {
		proto_add_bytes(out, 3, value_str(v));
	} else if (value_is_bool(v)) {
		proto_put_number(out, 4, v.tag == VALUE_TRUE);
	} else if (v.tag == VALUE_OBJECT) {
		list = proto_begin(out, 5);
		write_struct(v, depth + 1, out);
		proto_end(out, list);
	} else {
		list = proto_begin(out, 6);
		for (size_t i = 0; i < v.len; i++) {
			size_t item = proto_begin(out, 1);

			write_value(v.items[i], depth + 1, out);
			proto_end(out, item);
		}
		proto_end(out, list);
	}
}

/* Encodes an object with string keys as a google.protobuf.Struct. */
static void
write_struct(struct value object, unsigned depth, struct buf *out)
{
	for (size_t i = 0; i < object.len; i++) {
		size_t pair = proto_begin(out, 1), value;

		proto_add_bytes(out, 1, value_str(object.pairs[i].key));
		value = proto_begin(out, 2);
		write_value(object.pairs[i].val, depth, out);
		proto_end(out, value);
		proto_end(out, pair);
	}
}

void
opa_envoy_encode_response(const struct opa_authz_result *ruling, struct buf *out)
{
	size_t status = proto_begin(out, 1), response;

	if (ruling->denied)
		proto_put_number(out, 1, CODE_PERMISSION_DENIED);
	proto_end(out, status);
	response = proto_begin(out, ruling->denied ? 2 : 3);
	if (ruling->denied) {
		status = proto_begin(out, 1);
		proto_put_number(out, 1, ruling->status);
		proto_end(out, status);
		write_list(ruling, OPA_HEADERS, out);
		proto_add_bytes(out, 3, ruling->body);
	} else {
		for (size_t i = 0; i < OPA_LIST__COUNT; i++)
			write_list(ruling, (enum opa_list)i, out);
	}
	proto_end(out, response);
	if (ruling->metadata.tag == VALUE_OBJECT) {
		size_t metadata_mark = proto_begin(out, 4);

		write_struct(ruling->metadata, 0, out);
		proto_end(out, metadata_mark);
	}
}

void
opa_envoy_respond(struct grpc_call *call, const struct opa_authz_result *ruling)
{
	struct buf out = { 0 };

	buf_reserve(&out, RESPONSE_BYTES_HINT);
	opa_envoy_encode_response(ruling, &out);
	if (out.len > RESPONSE_MAX) {
		const struct opa_authz_result denial = opa_envoy_denial(ERR_LIMIT);

		buf_clear(&out);
		opa_envoy_encode_response(&denial, &out);
	}
	grpc_respond(call, buf_str(&out));
	buf_fini(&out);
}

void
opa_envoy_deny_oversized(struct grpc_call *call)
{
	const struct opa_authz_result denial = opa_envoy_denial(ERR_LIMIT);

	opa_envoy_respond(call, &denial);
}

uint64_t
opa_envoy_timeout_ms(int64_t deadline_ns)
{
	enum { DEADLINE_PERCENT = 75 };

	return (uint64_t)MAX(deadline_ns - clock_mono_ns(), 0) / NS_PER_MS * DEADLINE_PERCENT / 100;
}
