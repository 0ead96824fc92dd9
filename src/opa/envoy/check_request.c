/* Protobuf codec for Envoy's CheckRequest (envoy.service.auth.v3). These
 * fields are used for routing:
 *
 *   CheckRequest { AttributeContext attributes = 1; }
 *   AttributeContext { Request request = 4; map context_extensions = 10; }
 *   Request { HttpRequest http = 2; }
 *   HttpRequest { string method = 2; map headers = 3; string path = 4; string host = 5; }
 *
 * A request holds all of the client's headers, including secrets, so this file
 * logs none of it. */
#include <math.h>
#include <strings.h>

#include "base/protobuf.h"
#include "base/str_split.h"
#include "opa/envoy/internal.h"

enum { METADATA_DEPTH_MAX = 16 };

/* -- Routing fields --------------------------------------------------------- */

static bool
read_http(struct str message, struct opa_envoy_route *ret)
{
	struct proto in = proto_from(message);
	struct proto_field f;
	struct str name, value;

	while (proto_next(&in, &f))
		if (f.tag == PROTO_BYTES(2))
			ret->method = f.bytes;
		else if (f.tag == PROTO_BYTES(3) && proto_pair(f.bytes, &name, &value))
			ret->has_idempotency_key |= value.len != 0 &&
			    str_eq_c(name, "idempotency-key");
		else if (f.tag == PROTO_BYTES(4))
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
opa_envoy_decode_route(struct str message, struct opa_envoy_route *ret, struct diag *diag)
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
	if (envoy_contains(request.host, ",") || envoy_contains(request.circuit, ","))
		return err_set(diag, ERR_SYNTAX, "request has more than one host or circuit");
	*ret = request;
	return OK;
}

/* -- Attributes as JSON ----------------------------------------------------- */

/* Descriptors of the messages in an AttributeContext, with their JSON field names. */
enum type {
	TEXT,
	NUMBER,
	MESSAGE,
	TEXTS,
	STRUCTS, /* Maps. */
	TARGET,
	HOST,
	BODY,
	HEADERS, /* These are also stored in the envoy_request. */
};

struct field {
	unsigned number;
	const char *name;
	enum type type;
	const struct field *inner; /* Fields of a nested message. */
};

static const struct field socket_address[] = {
	{ 1, "protocol", NUMBER },
	{ 2, "address", TEXT },
	{ 3, "portValue", NUMBER },
	{ 4, "namedPort", TEXT },
	{ 5, "resolverName", TEXT },
	{ 6, "ipv4Compat", NUMBER },
	{ 0 },
};
static const struct field pipe_address[] = {
	{ 1, "path", TEXT },
	{ 2, "mode", NUMBER },
	{ 0 },
};
static const struct field any_address[] = {
	{ 1, "socketAddress", MESSAGE, socket_address },
	{ 2, "pipe", MESSAGE, pipe_address },
	{ 0 },
};
static const struct field peer[] = {
	{ 1, "address", MESSAGE, any_address },
	{ 2, "service", TEXT },
	{ 3, "labels", TEXTS },
	{ 4, "principal", TEXT },
	{ 5, "certificate", TEXT },
	{ 0 },
};
static const struct field timestamp[] = {
	{ 1, "seconds", NUMBER },
	{ 2, "nanos", NUMBER },
	{ 0 },
};
static const struct field http[] = {
	{ 1, "id", TEXT },
	{ 2, "method", TEXT },
	{ 3, "headers", HEADERS },
	{ 4, "path", TARGET },
	{ 5, "host", HOST },
	{ 6, "scheme", TEXT },
	{ 7, "query", TEXT },
	{ 8, "fragment", TEXT },
	{ 9, "size", NUMBER },
	{ 10, "protocol", TEXT },
	{ 11, "body", BODY },
	/* With pack_as_bytes, raw_body is presented as "body" too. */
	{ 12, "body", BODY },
	{ 0 },
};
static const struct field request[] = {
	{ 1, "time", MESSAGE, timestamp },
	{ 2, "http", MESSAGE, http },
	{ 0 },
};
static const struct field metadata[] = {
	{ 1, "filterMetadata", STRUCTS },
	{ 0 },
};
static const struct field tls_session[] = { { 1, "sni", TEXT }, { 0 } };
static const struct field attributes[] = {
	{ 1, "source", MESSAGE, peer },
	{ 2, "destination", MESSAGE, peer },
	{ 4, "request", MESSAGE, request },
	{ 10, "contextExtensions", TEXTS },
	{ 11, "metadataContext", MESSAGE, metadata },
	{ 12, "tlsSession", MESSAGE, tls_session },
	{ 13, "routeMetadataContext", MESSAGE, metadata },
	{ 0 },
};

struct decoder {
	struct arena *arena;
	struct envoy_request request;
	size_t n_fields;
	enum err e; /* The first error, after which decoding stops. */
	struct diag *diag;
};

static void
malformed(struct decoder *d, const char *reason)
{
	if (d->e == OK)
		d->e = err_set(d->diag, ERR_SYNTAX, "invalid CheckRequest: %s", reason);
}

/* Reads the next field and counts it, because a field of two bytes can take a hundred
 * when it is decoded. */
static bool
next_field(struct decoder *d, struct proto *in, struct proto_field *ret)
{
	bool found = d->e == OK && proto_next(in, ret);

	if (in->malformed)
		malformed(d, "malformed protobuf");
	else if (found && ++d->n_fields > ENVOY_FIELDS_MAX)
		d->e = err_set(d->diag, ERR_LIMIT, "CheckRequest has more than %d fields",
		    ENVOY_FIELDS_MAX);
	return found && d->e == OK;
}

static struct value
read_text(struct decoder *d, struct str bytes)
{
	return value_string(utf8_to_valid(d->arena, bytes));
}

/* Returns the key of a map entry, and stores its encoded value. */
static struct value
read_entry(struct decoder *d, struct str message, struct str *ret_value)
{
	struct str name;

	if (!proto_pair(message, &name, ret_value))
		malformed(d, "malformed map entry");
	return read_text(d, name);
}

static struct value read_struct(struct decoder *d, struct str message, unsigned depth);

/* Decodes a google.protobuf.Value. */
static struct value
read_value(struct decoder *d, struct str message, unsigned depth)
{
	struct proto in = proto_from(message), list;
	struct value v = VALUE_NIL;
	struct proto_field f, item;

	if (depth == METADATA_DEPTH_MAX && d->e == OK)
		d->e = err_set(d->diag, ERR_LIMIT, "metadata is nested more than %d deep",
		    METADATA_DEPTH_MAX);
	while (next_field(d, &in, &f)) {
		VEC(struct value) items = { 0 };

		if (f.tag == PROTO_DOUBLE(2) && isfinite(proto_double(&f)))
			v = value_number_from_double(d->arena, proto_double(&f));
		else if (f.tag == PROTO_BYTES(3))
			v = read_text(d, f.bytes);
		else if (f.tag == PROTO_NUMBER(4))
			v = value_bool(f.n != 0);
		else if (f.tag == PROTO_BYTES(5))
			v = read_struct(d, f.bytes, depth + 1);
		if (f.tag != PROTO_BYTES(6))
			continue;
		for (list = proto_from(f.bytes); next_field(d, &list, &item);)
			if (item.tag == PROTO_BYTES(1))
				avec_push(d->arena, &items, read_value(d, item.bytes, depth + 1));
		v = value_array(items.items, items.n);
	}
	return v;
}

/* Decodes a google.protobuf.Struct. */
static struct value
read_struct(struct decoder *d, struct str message, unsigned depth)
{
	struct proto in = proto_from(message);
	struct envoy_fields pairs = { 0 };
	struct value_pair pair;
	struct proto_field f;
	struct str value;

	while (next_field(d, &in, &f))
		if (f.tag == PROTO_BYTES(1)) {
			pair.key = read_entry(d, f.bytes, &value);
			pair.val = read_value(d, value, depth);
			avec_push(d->arena, &pairs, pair);
		}
	return value_object_from(pairs.items, pairs.n);
}

/* Decodes a map entry or a HeaderValue: 1 name, and 2 value or 3 raw value. */
static void
read_header(struct decoder *d, struct str message, struct envoy_fields *headers)
{
	struct proto in = proto_from(message);
	struct str name = STR(""), value = STR("");
	struct value_pair pair;
	struct proto_field f;

	while (next_field(d, &in, &f))
		if (f.tag == PROTO_BYTES(1))
			name = f.bytes;
		else if ((f.tag == PROTO_BYTES(2) || f.tag == PROTO_BYTES(3)) && f.bytes.len != 0)
			value = f.bytes;
	if (d->e == OK && headers->n == ENVOY_HEADERS_MAX)
		d->e = err_set(d->diag, ERR_LIMIT, "request has more than %d headers",
		    ENVOY_HEADERS_MAX);
	if (envoy_has_control(name) || envoy_has_control(value) || envoy_contains(name, " ") ||
	    envoy_contains(name, "\t"))
		malformed(d, "a header contains an invalid character");
	/* Surrounding whitespace is not part of the value (RFC 9110, section 5.5). */
	pair.key = read_text(d, envoy_lowercase(d->arena, name));
	pair.val = read_text(d, str_trim(value));
	avec_push(d->arena, headers, pair);
}

/* Joins the values of repeated headers with commas, as Envoy does. */
static struct value
join_headers(struct arena *arena, const struct envoy_fields *headers)
{
	struct value_pair *pairs = arena_memdup(arena, headers->items, headers->n * sizeof(*pairs));
	struct value object = value_object_from(pairs, headers->n);
	struct buf text = { 0 };

	if (object.len == headers->n)
		return object;
	object = envoy_fields_group(arena, headers);
	for (size_t i = 0; i < object.len; i++) {
		buf_clear(&text);
		for (size_t k = 0; k < object.pairs[i].val.len; k++) {
			buf_add_str(&text, value_str(object.pairs[i].val.items[k]));
			buf_add_byte(&text, ',');
		}
		pairs[i].val = value_string(str_from(arena_memdup(arena, text.data, text.len),
		    text.len - 1));
	}
	buf_fini(&text);
	return value_object_sorted(pairs, object.len);
}

/* Decodes the headers of an HttpRequest. With encode_raw_headers, Envoy sends them in
 * header_map (13) instead of headers (3). */
static struct value
read_headers(struct decoder *d, struct str message)
{
	struct proto in = proto_from(message), map;
	struct envoy_fields headers = { 0 };
	struct proto_field f, entry;

	while (d->e == OK && proto_next(&in, &f)) {
		if (f.tag == PROTO_BYTES(3))
			read_header(d, f.bytes, &headers);
		if (f.tag != PROTO_BYTES(13))
			continue;
		for (map = proto_from(f.bytes); next_field(d, &map, &entry);)
			if (entry.tag == PROTO_BYTES(1))
				read_header(d, entry.bytes, &headers);
	}
	return headers.n == 0 ? VALUE_UNDEF : join_headers(d->arena, &headers);
}

static struct value read_message(struct decoder *d, const struct field *fields, struct str message);

/* Returns the field's value, or undefined if the message lacks it. */
static struct value
read_field(struct decoder *d, const struct field *field, struct str message)
{
	struct proto in = proto_from(message);
	struct envoy_fields pairs = { 0 };
	struct value v = VALUE_UNDEF;
	struct value_pair pair;
	struct proto_field f;
	struct str value;

	if (field->type == HEADERS)
		return d->request.headers = read_headers(d, message);
	while (d->e == OK && proto_next(&in, &f)) {
		if (f.tag !=
		    (field->type == NUMBER ? PROTO_NUMBER(field->number) :
					     PROTO_BYTES(field->number)))
			continue;
		if (field->type == NUMBER) {
			v = value_int((int64_t)f.n);
		} else if (field->type == MESSAGE) {
			if (value_defined(v))
				malformed(d, "a singular message is repeated");
			v = read_message(d, field->inner, f.bytes);
		} else if (field->type == TEXTS || field->type == STRUCTS) {
			pair.key = read_entry(d, f.bytes, &value);
			pair.val = field->type == TEXTS ? read_text(d, value) :
							  read_struct(d, value, 0);
			avec_push(d->arena, &pairs, pair);
		} else if (field->type != BODY || f.bytes.len != 0) {
			v = read_text(d, f.bytes);
			if (field->type == TARGET)
				d->request.target = f.bytes;
			else if (field->type == HOST)
				d->request.host = f.bytes;
			else if (field->type == BODY)
				d->request.body = f.bytes;
		}
	}
	return pairs.n == 0 ? v : value_object_from(pairs.items, pairs.n);
}

static struct value
read_message(struct decoder *d, const struct field *fields, struct str message)
{
	struct proto in = proto_from(message);
	struct envoy_fields pairs = { 0 };
	struct proto_field f;

	/* Validate and count the fields once, because read_field() scans them repeatedly. */
	while (next_field(d, &in, &f))
		continue;
	for (; fields->name != NULL; fields++) {
		const struct value_pair pair = { value_string_c(fields->name),
			read_field(d, fields, message) };

		if (value_defined(pair.val))
			avec_push(d->arena, &pairs, pair);
	}
	return value_object_from(pairs.items, pairs.n);
}

enum err
envoy_decode_request(struct arena *arena, struct str message, struct envoy_request *ret,
    struct diag *diag)
{
	static const struct field check[] = {
		{ 1, "attributes", MESSAGE, attributes },
		{ 0 },
	};
	struct decoder d = { .arena = arena,
		.diag = diag,
		.request = { VALUE_UNDEF, VALUE_UNDEF, STR(""), STR(""), STR("") } };
	struct value decoded = read_message(&d, check, message);

	d.request.attributes = wire_get(decoded, "attributes");
	if (d.e == OK)
		*ret = d.request;
	return d.e;
}

/* -- Requests over HTTP ----------------------------------------------------- */

struct transcoder {
	struct buf *out;
	struct buf host, circuit; /* Each value is followed by a comma. */
};

static void
write_entry(struct buf *out, unsigned field, const char *name, struct str value)
{
	size_t entry = proto_begin(out, field);

	proto_add_bytes(out, 1, str_from_c(name));
	proto_add_bytes(out, 2, value);
	proto_end(out, entry);
}

static void
write_header(void *ctx, const char *name, const char *text)
{
	struct transcoder *t = ctx;
	struct str value = str_trim(str_from_c(text));

	write_entry(t->out, 3, name, value);
	if (strcasecmp(name, "host") == 0)
		buf_printf(&t->host, STR_FMT ",", STR_ARG(value));
	else if (strcasecmp(name, "x-regent-circuit") == 0)
		buf_printf(&t->circuit, STR_FMT ",", STR_ARG(value));
}

struct str
opa_envoy_encode_request(struct arena *arena, const struct http_request *from, struct str target)
{
	struct buf out = { 0 };
	struct transcoder t = { .out = &out };
	size_t attributes_mark = proto_begin(&out, 1);
	size_t request_mark = proto_begin(&out, 4);
	size_t http_mark = proto_begin(&out, 2);
	struct str message;

	proto_add_bytes(&out, 2, str_from_c(from->method));
	http_headers(from, write_header, &t);
	proto_add_bytes(&out, 4, target);
	if (t.host.len != 0)
		proto_add_bytes(&out, 5, str_from(t.host.data, t.host.len - 1));
	proto_add_bytes(&out, 12, from->body);
	proto_end(&out, http_mark);
	proto_end(&out, request_mark);
	if (t.circuit.len != 0)
		write_entry(&out, 10, "circuit", str_from(t.circuit.data, t.circuit.len - 1));
	proto_end(&out, attributes_mark);
	message = str_from(arena_memdup(arena, out.data, out.len), out.len);
	buf_fini(&t.host);
	buf_fini(&t.circuit);
	buf_fini(&out);
	return message;
}
