/* Makes a daemon send what a later version may send: an unknown field in every message and in
 * every nested map, and an unknown notification now and then. The linker's --wrap puts these
 * functions in place of the real ones. */
#include <stdatomic.h>

#include "api/wire/wire.h"
#include "net/http/gzip.h"
#include "net/sp/server.h"

enum { NOTIFICATION_PERIOD = 4 }; /* Reports or publications for each unknown notification. */

#define ADDED "added_later"

enum err __real_wire_encode_fields(enum wire_type type, const struct wire_field fields[],
    struct str body, struct buf *out, struct diag *diag);
enum err __wrap_wire_encode_fields(enum wire_type type, const struct wire_field fields[],
    struct str body, struct buf *out, struct diag *diag);
enum err __real_sp_publish(struct sp_server *server, struct str name, struct str bytes);
enum err __wrap_sp_publish(struct sp_server *server, struct str name, struct str bytes);

/* The fields that hold data, such as labels, rows and the arguments of commands. Every other map
 * has a schema, to which a later version may add. */
static const char *const data_fields[] = { "args", "gauges", "labels", "result", "revoked",
	"value" };

static bool
is_data(struct value name)
{
	for (size_t i = 0; i < ARRAY_LEN(data_fields); i++)
		if (value_eq(name, value_string_c(data_fields[i])))
			return true;
	return false;
}

/* Adds the field to a map and to its nested maps, or to each map of a list. The first `levels`
 * of maps are indexed by names, and get no field. */
static struct value
extend(struct arena *arena, struct value v, unsigned levels)
{
	struct value result = v;

	if (v.tag == VALUE_ARRAY) {
		struct value *items = arena_array(arena, v.len, sizeof(*items));

		for (uint32_t i = 0; i < v.len; i++)
			items[i] = extend(arena, v.items[i], levels);
		return value_array(items, v.len);
	}
	if (v.tag != VALUE_OBJECT)
		return v;
	for (uint32_t i = 0; i < v.len; i++) {
		struct value name = v.pairs[i].key, inner = v.pairs[i].val;

		if (levels != 0)
			inner = extend(arena, inner, levels - 1);
		else if (value_eq(name, value_string_c("samples")))
			inner = extend(arena, inner, 2);
		else if (!is_data(name))
			inner = extend(arena, inner, 0);
		else
			continue;
		result = value_object_with(arena, result, name, inner);
	}
	return levels != 0 ? result :
			     value_object_with(arena, result, value_string_c(ADDED), value_int(1));
}

/* Extends the changes that a catch-up response has as its body. */
static struct str
extend_compressed(struct arena *arena, struct str body)
{
	struct buf bytes = { 0 };
	struct value changes;

	MUST(gzip_decompress(body, WIRE_AGENT_MAX, &bytes, NULL) == OK);
	MUST(value_from_msgpack(arena, buf_move(arena, &bytes), NULL, &changes, NULL) == OK);
	value_to_msgpack(extend(arena, changes, 0), &bytes);
	gzip_compress(&bytes);
	return buf_move(arena, &bytes);
}

static void
write_message(enum wire_channel channel, struct value map, struct buf *out)
{
	struct buf bytes = { 0 };

	value_to_msgpack(map, &bytes);
	if (channel != WIRE_CHANNEL_FEED) {
		buf_add_byte(out, WIRE_FORMAT);
		for (int shift = 24; shift >= 0; shift -= 8)
			buf_add_byte(out, (char)(bytes.len >> shift));
	}
	buf_add_str(out, buf_str(&bytes));
	buf_fini(&bytes);
}

static void
write_notification(enum wire_channel channel, struct buf *out)
{
	struct arena *arena = arena_new();

	write_message(channel, OBJECT(arena, { "t", value_string_c(ADDED) }), out);
	arena_free(arena);
}

static bool
notification_is_due(void)
{
	static atomic_uint n;

	return atomic_fetch_add(&n, 1) % NOTIFICATION_PERIOD == 0;
}

enum err
__wrap_wire_encode_fields(enum wire_type type, const struct wire_field fields[], struct str body,
    struct buf *out, struct diag *diag)
{
	enum wire_channel channel = wire_type_channel(type);
	size_t begin = out->len;
	enum err e = __real_wire_encode_fields(type, fields, body, out, diag);
	struct arena *arena;
	struct value map;

	if (e != OK)
		return e;
	out->len = begin;
	arena = arena_new();
	map = value_object_with(arena, wire_object(arena, fields), value_string_c("t"),
	    value_string_c(wire_type_name(type)));
	if (type == WIRE_CAUGHT_UP && body.len != 0)
		body = extend_compressed(arena, body);
	if (type == WIRE_REPORT && notification_is_due())
		write_notification(channel, out); /* The report is its body. */
	write_message(channel, extend(arena, map, 0), out);
	buf_add_str(out, body);
	arena_free(arena);
	return OK;
}

enum err
__wrap_sp_publish(struct sp_server *server, struct str name, struct str bytes)
{
	struct buf notification = { 0 };

	if (notification_is_due()) {
		write_notification(WIRE_CHANNEL_FEED, &notification);
		(void)__real_sp_publish(server, name, buf_str(&notification));
		buf_fini(&notification);
	}
	return __real_sp_publish(server, name, bytes);
}
