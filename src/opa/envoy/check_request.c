/* Protobuf codec for Envoy's ext_authz messages (envoy.service.auth.v3). These
 * fields are used for routing and responses:
 *
 *   CheckRequest { AttributeContext attributes = 1; }
 *   AttributeContext { Request request = 4; map context_extensions = 10; }
 *   Request { HttpRequest http = 2; }
 *   HttpRequest { string path = 4; string host = 5; }
 *   CheckResponse { Status status = 1; Denied denied_response = 2;
 *       Ok ok_response = 3; Struct dynamic_metadata = 4; }
 *   Denied { HttpStatus status = 1; repeated HeaderValueOption headers = 2;
 *       string body = 3; }
 *   Ok { the fields in `lists` }
 *
 * A request holds all of the client's headers, including secrets, so this file
 * logs none of it. Envoy treats an empty response as an approval, so every
 * response states its result explicitly. */
#include <math.h>

#include "base/protobuf.h"
#include "opa/envoy/envoy.h"

enum {
	CODE_PERMISSION_DENIED = 7, /* From google.rpc.Code. */
	RESPONSE_BYTES_HINT = 256, /* Initial size of the response buffer. */
	METADATA_DEPTH_MAX = 16,
};

/* -- Routing fields --------------------------------------------------------- */

static bool
read_http(struct str message, struct opa_envoy_route *ret)
{
	struct proto in = proto_from(message);
	struct proto_field f;

	while (proto_next(&in, &f))
		if (f.tag == PROTO_BYTES(4))
			ret->path = f.bytes;
		else if (f.tag == PROTO_BYTES(5))
			ret->host = f.bytes;
	return !in.malformed;
}

/* Decodes one entry of the route's context_extensions. */
static bool
read_extension(struct str message, struct opa_envoy_route *ret)
{
	struct str name, value;
	bool valid = proto_pair(message, &name, &value);

	if (str_eq_c(name, "circuit"))
		ret->circuit = value;
	return valid;
}

static bool
read_attributes(struct str message, struct opa_envoy_route *ret)
{
	struct proto in = proto_from(message), request;
	struct proto_field f, http;
	bool valid = true;

	while (valid && proto_next(&in, &f)) {
		if (f.tag == PROTO_BYTES(10))
			valid = read_extension(f.bytes, ret);
		if (f.tag != PROTO_BYTES(4))
			continue;
		request = proto_from(f.bytes);
		while (valid && proto_next(&request, &http))
			if (http.tag == PROTO_BYTES(2))
				valid = read_http(http.bytes, ret);
		valid = valid && !request.malformed;
	}
	return valid && !in.malformed;
}

enum err
opa_envoy_decode_route(struct str message, struct opa_envoy_route *ret,
    struct diag *diag)
{
	struct opa_envoy_route request = { { 0 } };
	struct proto in = proto_from(message);
	struct proto_field f;
	bool valid = true;

	while (valid && proto_next(&in, &f))
		if (f.tag == PROTO_BYTES(1))
			valid = read_attributes(f.bytes, &request);
	if (!valid || in.malformed)
		return err_set(diag, ERR_SYNTAX, "invalid CheckRequest");
	*ret = request;
	return OK;
}

/* -- Attributes as JSON ----------------------------------------------------- */

/* Descriptors of the messages in an AttributeContext, with their JSON field names. */
enum type { TEXT, NUMBER, MESSAGE, TEXTS, STRUCTS }; /* The last two are maps. */

struct field {
	unsigned number;
	const char *name;
	enum type type;
	const struct field *inner; /* Fields of a nested message. */
};

static const struct field socket_address[] = {
	{ 1, "protocol", NUMBER }, { 2, "address", TEXT },
	{ 3, "portValue", NUMBER }, { 4, "namedPort", TEXT },
	{ 5, "resolverName", TEXT }, { 6, "ipv4Compat", NUMBER }, { 0 },
};
static const struct field pipe_address[] = {
	{ 1, "path", TEXT }, { 2, "mode", NUMBER }, { 0 },
};
static const struct field any_address[] = {
	{ 1, "socketAddress", MESSAGE, socket_address },
	{ 2, "pipe", MESSAGE, pipe_address }, { 0 },
};
static const struct field peer[] = {
	{ 1, "address", MESSAGE, any_address }, { 2, "service", TEXT },
	{ 3, "labels", TEXTS }, { 4, "principal", TEXT },
	{ 5, "certificate", TEXT }, { 0 },
};
static const struct field timestamp[] = {
	{ 1, "seconds", NUMBER }, { 2, "nanos", NUMBER }, { 0 },
};
static const struct field http[] = {
	{ 1, "id", TEXT }, { 2, "method", TEXT }, { 3, "headers", TEXTS },
	{ 4, "path", TEXT }, { 5, "host", TEXT }, { 6, "scheme", TEXT },
	{ 7, "query", TEXT }, { 8, "fragment", TEXT }, { 9, "size", NUMBER },
	{ 10, "protocol", TEXT }, { 11, "body", TEXT },
	/* With pack_as_bytes, raw_body is presented as "body" too. */
	{ 12, "body", TEXT }, { 0 },
};
static const struct field request[] = {
	{ 1, "time", MESSAGE, timestamp }, { 2, "http", MESSAGE, http }, { 0 },
};
static const struct field metadata[] = {
	{ 1, "filterMetadata", STRUCTS }, { 0 },
};
static const struct field tls_session[] = { { 1, "sni", TEXT }, { 0 } };
static const struct field attributes[] = {
	{ 1, "source", MESSAGE, peer }, { 2, "destination", MESSAGE, peer },
	{ 4, "request", MESSAGE, request }, { 10, "contextExtensions", TEXTS },
	{ 11, "metadataContext", MESSAGE, metadata },
	{ 12, "tlsSession", MESSAGE, tls_session },
	{ 13, "routeMetadataContext", MESSAGE, metadata }, { 0 },
};

static struct value read_struct(struct str message, struct arena *arena,
    unsigned depth);

/* Decodes a google.protobuf.Value. */
static struct value
read_value(struct str message, struct arena *arena, unsigned depth)
{
	struct proto in = proto_from(message), list;
	struct value v = VALUE_NIL;
	VEC(struct value) items = { 0 };
	struct proto_field f, item;

	while (depth < METADATA_DEPTH_MAX && proto_next(&in, &f)) {
		if (f.tag == PROTO_DOUBLE(2) && isfinite(proto_double(&f)))
			v = value_number_from_double(arena, proto_double(&f));
		else if (f.tag == PROTO_BYTES(3))
			v = value_string(utf8_to_valid(arena, f.bytes));
		else if (f.tag == PROTO_NUMBER(4))
			v = value_bool(f.n != 0);
		else if (f.tag == PROTO_BYTES(5))
			v = read_struct(f.bytes, arena, depth + 1);
		if (f.tag != PROTO_BYTES(6))
			continue;
		for (list = proto_from(f.bytes); proto_next(&list, &item);)
			if (item.tag == PROTO_BYTES(1))
				avec_push(arena, &items, read_value(item.bytes,
				    arena, depth + 1));
		v = value_array(items.items, items.n);
	}
	return v;
}

/* Decodes a map entry as two strings, and stores the raw value in `*ret_value`. */
static struct value_pair
read_pair(struct str message, struct arena *arena, struct str *ret_value)
{
	struct str name;

	IGNORE_RESULT(proto_pair(message, &name, ret_value));
	return (struct value_pair){ value_string(utf8_to_valid(arena, name)),
		value_string(utf8_to_valid(arena, *ret_value)) };
}

/* Decodes a google.protobuf.Struct. */
static struct value
read_struct(struct str message, struct arena *arena, unsigned depth)
{
	struct proto in = proto_from(message);
	VEC(struct value_pair) pairs = { 0 };
	struct proto_field f;
	struct str value;

	while (proto_next(&in, &f))
		if (f.tag == PROTO_BYTES(1)) {
			struct value_pair pair = read_pair(f.bytes, arena,
			    &value);

			pair.val = read_value(value, arena, depth);
			avec_push(arena, &pairs, pair);
		}
	return value_object_from(pairs.items, pairs.n);
}

static struct value read_message(const struct field *fields, struct str message,
    struct arena *arena);

/* Returns the field's value, or undefined if the message lacks it. */
static struct value
read_field(const struct field *field, struct str message, struct arena *arena)
{
	struct proto in = proto_from(message);
	VEC(struct value_pair) pairs = { 0 };
	struct value v = VALUE_UNDEF;
	struct value_pair pair;
	struct proto_field f;
	struct str value;

	while (proto_next(&in, &f)) {
		if (f.tag != (field->type == NUMBER ?
		    PROTO_NUMBER(field->number) : PROTO_BYTES(field->number)))
			continue;
		if (field->type == NUMBER) {
			v = value_int((int64_t)f.n);
		} else if (field->type == TEXT) {
			v = value_string(utf8_to_valid(arena, f.bytes));
		} else if (field->type == MESSAGE) {
			v = read_message(field->inner, f.bytes, arena);
		} else {
			pair = read_pair(f.bytes, arena, &value);
			if (field->type == STRUCTS)
				pair.val = read_struct(value, arena, 0);
			avec_push(arena, &pairs, pair);
		}
	}
	return pairs.n == 0 ? v : value_object_from(pairs.items, pairs.n);
}

static struct value
read_message(const struct field *fields, struct str message,
    struct arena *arena)
{
	VEC(struct value_pair) pairs = { 0 };

	for (; fields->name != NULL; fields++) {
		const struct value_pair pair = { value_string_c(fields->name),
			read_field(fields, message, arena) };

		if (value_defined(pair.val))
			avec_push(arena, &pairs, pair);
	}
	return value_object_from(pairs.items, pairs.n);
}

struct value
opa_envoy_decode_attributes(struct arena *arena, struct str message)
{
	static const struct field check[] = {
		{ 1, "attributes", MESSAGE, attributes }, { 0 },
	};

	return read_field(check, message, arena);
}

/* -- Responses -------------------------------------------------------------- */

/* For each list in a ruling, its field number in OkHttpResponse and its element
 * type. */
static const struct {
	unsigned field;
	enum { HEADER, NAME, PARAMETER } kind;
} lists[] = {
	[OPA_HEADERS] = { 2, HEADER },
	[OPA_CLIENT_HEADERS] = { 6, HEADER },
	[OPA_REMOVED_HEADERS] = { 5, NAME },
	[OPA_PARAMETERS] = { 7, PARAMETER },
	[OPA_REMOVED_PARAMETERS] = { 8, NAME },
};

static void
write_list(const struct opa_authz_result *ruling, enum opa_list list_id,
    struct buf *out)
{
	const struct opa_fields *fields = &ruling->lists[list_id];

	for (size_t i = 0; i < fields->n; i++) {
		struct str name = str_from_c(fields->items[i].name);
		size_t item, header = 0;

		if (lists[list_id].kind == NAME) {
			proto_add_bytes(out, lists[list_id].field, name);
			continue;
		}
		item = proto_begin(out, lists[list_id].field);
		if (lists[list_id].kind == HEADER)
			header = proto_begin(out, 1);
		proto_add_bytes(out, 1, name);
		proto_add_bytes(out, 2, str_from_c(fields->items[i].value));
		if (lists[list_id].kind == HEADER)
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
	grpc_respond(call, buf_str(&out));
	buf_fini(&out);
}

void
opa_envoy_deny_oversized(struct grpc_call *call)
{
	const struct opa_authz_result denial = opa_envoy_denial(ERR_LIMIT);

	opa_envoy_respond(call, &denial);
}
