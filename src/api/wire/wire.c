/* MessagePack encoding and decoding of the messages in message.def. */
#include "api/wire/wire.h"

#include <assert.h>
#include <stdio.h>

#include "api/wire/parse.h"

/* The fields of all messages in one array. An entry without a name starts the
 * next message. */
static const struct wire_spec specs[] = {
#define MESSAGE(ident, name, channel, description) { 0 },
#define FIELD WIRE_SPEC
#define END
#include "api/wire/message.def"
#undef MESSAGE
#undef FIELD
#undef END
};

static const struct {
	const char *name;
	enum wire_channel channel;
} messages[WIRE__COUNT] = {
#define MESSAGE(ident, name, channel, description) \
	[WIRE_##ident] = { #name, WIRE_CHANNEL_##channel },
#define FIELD(name, type, need, description)
#define END
#include "api/wire/message.def"
#undef MESSAGE
#undef FIELD
#undef END
};

#define MESSAGE(ident, name, channel, context) const char *const wire_##name##_names[] = {
#define ITEM(name, context) const char *const wire_##name##_names[] = {
#define FIELD(name, type, need, context) #name,
#define END \
	NULL \
	} \
	;
#include "api/wire/nested_map.def"
#include "api/wire/message.def"
#undef MESSAGE
#undef ITEM
#undef FIELD
#undef END

static const size_t channel_max[] = {
	[WIRE_CHANNEL_ADMIN] = WIRE_ADMIN_MAX,
	[WIRE_CHANNEL_PEER] = WIRE_PEER_MAX,
	[WIRE_CHANNEL_FEED] = WIRE_AGENT_MAX,
	[WIRE_CHANNEL_AGENT] = WIRE_AGENT_MAX,
	[WIRE_CHANNEL_REPORT] = WIRE_AGENT_MAX,
};

const char *
wire_type_name(enum wire_type type)
{
	assert((unsigned)type < WIRE__COUNT);
	return messages[type].name;
}

enum wire_channel
wire_type_channel(enum wire_type type)
{
	assert((unsigned)type < WIRE__COUNT);
	return messages[type].channel;
}

static const struct wire_spec *
type_specs(enum wire_type type, size_t *ret_n)
{
	size_t i = 0, n = 0, left = (size_t)type;

	while (specs[i].name != NULL || left-- > 0)
		i++;
	for (i++; i + n < ARRAY_LEN(specs) && specs[i + n].name != NULL; n++)
		;
	*ret_n = n;
	return &specs[i];
}

static enum err
check_fields(enum wire_type type, struct value fields, struct diag *diag)
{
	const struct wire_spec *field_specs;
	char context[64];
	size_t n;

	field_specs = type_specs(type, &n);
	snprintf(context, sizeof(context), "message %s", messages[type].name);
	return wire_check(fields, field_specs, n, context, diag);
}

/* The feed is bare MessagePack, so that any client can read it. */
static bool
has_header(enum wire_channel channel)
{
	return channel != WIRE_CHANNEL_FEED;
}

/* Encoding */

const struct wire_field *
wire_fields(const char *const names[], const void *values,
    struct wire_field ret[WIRE_FIELDS_MAX + 1])
{
	const struct value *v = values; /* the struct contains only values */
	size_t n = 0;

	for (; names[n] != NULL; n++) {
		assert(n < WIRE_FIELDS_MAX);
		ret[n] = (struct wire_field){ names[n], v[n] };
	}
	ret[n] = (struct wire_field){ 0 };
	return ret;
}

enum err
wire_encode(const struct wire_message *message, struct buf *out, struct diag *diag)
{
	struct value_pair pairs[WIRE_FIELDS_MAX + 1];
	size_t begin = out->len, header, max, map_len;
	uint32_t n = message->fields.len;
	enum err e;

	e = check_fields(message->type, message->fields, diag);
	if (e != OK)
		return e;
	assert(n <= WIRE_FIELDS_MAX); /* guaranteed by the schema */
	memcpy(pairs, message->fields.pairs, n * sizeof(pairs[0]));
	pairs[n].key = value_string(STR("t"));
	pairs[n].val = value_string_c(messages[message->type].name);
	header = has_header(messages[message->type].channel) ? WIRE_HEADER : 0;
	assert(header != 0 || message->body.len == 0);
	buf_add(out, "\1\0\0\0\0", header);
	value_to_msgpack(value_object_from(pairs, n + 1), out);
	map_len = out->len - begin - header;
	max = channel_max[messages[message->type].channel];
	if (map_len > max || message->body.len > max ||
	    header + map_len + message->body.len > max) {
		size_t total = header + map_len + message->body.len;

		out->len = begin;
		return err_set(diag, ERR_LIMIT, "message %s is too large: %zu bytes, limit %zu",
		    messages[message->type].name, total, max);
	}
	for (unsigned i = 0; header != 0 && i < 4; i++)
		out->data[begin + 1 + i] = (char)(map_len >> (8 * (3 - i)));
	buf_add_str(out, message->body);
	return OK;
}

enum err
wire_encode_fields(enum wire_type type, const struct wire_field fields[], struct str body,
    struct buf *out, struct diag *diag)
{
	struct value_pair pairs[WIRE_FIELDS_MAX];
	struct wire_message message = { .type = type, .body = body };
	size_t n = 0;

	for (size_t i = 0; fields[i].name != NULL; i++) {
		if (!value_defined(fields[i].value))
			continue;
		assert(n < WIRE_FIELDS_MAX);
		pairs[n].key = value_string_c(fields[i].name);
		pairs[n++].val = fields[i].value;
	}
	message.fields = value_object_from(pairs, n);
	return wire_encode(&message, out, diag);
}

/* Decoding */

static enum err
find_type(struct str name, enum wire_channel channel, enum wire_type *ret, struct diag *diag)
{
	for (int i = 0; i < WIRE__COUNT; i++) {
		if (!str_eq_c(name, messages[i].name))
			continue;
		if (messages[i].channel != channel)
			return err_set(diag, ERR_INVAL, "message %s is not allowed on this channel",
			    messages[i].name);
		*ret = (enum wire_type)i;
		return OK;
	}
	return err_set(diag, ERR_VERSION, "unknown message \"%.*s\"",
	    (int)MIN(name.len, (size_t)WIRE_TEXT_MAX / 4), name.p);
}

/* Returns the fields of `map` that the type declares. Some receivers read a message as another
 * type, or pass its fields on, so an unknown field must not reach them. */
static struct value
known_fields(struct arena *arena, enum wire_type type, struct value map)
{
	size_t n_specs, n = 0;
	const struct wire_spec *field_specs = type_specs(type, &n_specs);
	struct value_pair *pairs = arena_array(arena, n_specs, sizeof(*pairs));

	for (uint32_t i = 0; i < map.len; i++)
		for (size_t k = 0; map.pairs[i].key.tag == VALUE_STRING && k < n_specs; k++)
			if (str_eq_c(value_str(map.pairs[i].key), field_specs[k].name)) {
				assert(n < n_specs); /* The keys of a map are unique. */
				pairs[n++] = map.pairs[i];
			}
	return value_object_from(pairs, n);
}

/* Checks the header and splits the message into map and body. */
static enum err
split(struct str bytes, enum wire_channel channel, struct str *ret_map, struct str *ret_body,
    struct diag *diag)
{
	size_t len = 0;

	if (bytes.len > channel_max[channel])
		return err_set(diag, ERR_LIMIT, "message is too large: %zu bytes, limit %zu",
		    bytes.len, channel_max[channel]);
	if (bytes.len == 0)
		return err_set(diag, ERR_INVAL, "message is empty");
	if (!has_header(channel)) {
		*ret_map = bytes;
		*ret_body = str_from(bytes.p + bytes.len, 0);
		return OK;
	}
	if (bytes.p[0] != WIRE_FORMAT)
		return err_set(diag, ERR_VERSION,
		    "message has format %u, but this version supports %d",
		    (unsigned char)bytes.p[0], WIRE_FORMAT);
	if (bytes.len < WIRE_HEADER)
		return err_set(diag, ERR_INVAL, "message is truncated");
	for (unsigned i = 1; i < WIRE_HEADER; i++)
		len = len << 8 | (unsigned char)bytes.p[i];
	if (len > bytes.len - WIRE_HEADER)
		return err_set(diag, ERR_INVAL, "message of %zu bytes declares a map of %zu bytes",
		    bytes.len, len);
	*ret_map = str_from(bytes.p + WIRE_HEADER, len);
	*ret_body = str_from(bytes.p + WIRE_HEADER + len, bytes.len - WIRE_HEADER - len);
	return OK;
}

enum err
wire_parse(struct arena *arena, struct str bytes, enum wire_channel channel, struct value *ret_map,
    struct str *ret_body, struct diag *diag)
{
	const struct msgpack_limits limits = {
		.bytes = channel_max[channel], .depth = WIRE_DEPTH_MAX, .items = WIRE_ITEMS_MAX
	};
	struct str text, body;
	enum err e = split(bytes, channel, &text, &body, diag);

	if (e == OK)
		e = value_from_msgpack(arena, text, &limits, ret_map, diag);
	if (e == OK)
		*ret_body = body;
	return e;
}

enum err
wire_decode(struct arena *arena, struct str bytes, enum wire_channel channel,
    struct wire_message *ret, struct diag *diag)
{
	struct wire_message message;
	struct value map;
	struct str name;
	enum err e = wire_parse(arena, bytes, channel, &map, &message.body, diag);

	if (e != OK)
		return e;
	if (wire_get_str(map, "t", &name, NULL) != OK)
		return err_set(diag, ERR_INVAL, "message has no type");
	e = find_type(name, channel, &message.type, diag);
	if (e != OK)
		return e;
	message.fields = message.type == WIRE_REQUEST ?
	    value_object_without(arena, map, value_string_c("t")) :
	    known_fields(arena, message.type, map);
	e = check_fields(message.type, message.fields, diag);
	if (e != OK)
		return e;
	*ret = message;
	return OK;
}
