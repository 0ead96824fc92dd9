/* The parser of the plugin protocol (src/docs/guides/plugins.md). */
#include "api/wire/plugin_protocol.h"

#include "api/wire/wire.h"

enum { QUOTED_MAX = 80 }; /* Bytes of an invalid line that an error shows. */
#define COUNTER_MAX 0x1p64 /* The kernel's counters have 64 bits. */
#define LIMIT_MIN 0.001 /* Cores. The kernel grants no smaller quota. */

static const char *
copy_text(struct arena *arena, struct str text, size_t max)
{
	char *copy = arena_strndup(arena, text.len == 0 ? "" : text.p, MIN(text.len, max));

	utf8_sanitize(copy);
	return copy;
}

const char *
plugin_text(struct arena *arena, struct value object, const char *name)
{
	struct value v = wire_get(object, name);
	struct buf json = { 0 };

	if (v.tag == VALUE_STRING)
		return copy_text(arena, value_str(v), PLUGIN_TEXT_MAX);
	if (!value_defined(v) || v.tag == VALUE_NULL || v.tag == VALUE_FALSE)
		return "";
	value_to_json(v, JSON_COMPACT, &json);
	return copy_text(arena, buf_move(arena, &json), PLUGIN_TEXT_MAX);
}

/* An outcome of any type counts, so that a malformed error is never taken for a success. */
static struct plugin_response
classify(struct arena *arena, struct value object)
{
	static const struct {
		const char *name;
		enum err e;
	} outcomes[] = { { "error", ERR_REFUSED }, { "busy", ERR_BUSY } };

	for (size_t i = 0; i < ARRAY_LEN(outcomes); i++) {
		struct value outcome = wire_get(object, outcomes[i].name);
		const char *text;

		if (!value_defined(outcome) || outcome.tag == VALUE_NULL)
			continue;
		text = plugin_text(arena, object, outcomes[i].name);
		return (struct plugin_response){ .e = outcomes[i].e,
			.text = text[0] != '\0' ? text : "the plugin gave no reason" };
	}
	return (struct plugin_response){ .e = OK, .text = "", .body = object };
}

static struct str
refuse(struct arena *arena, struct value id)
{
	struct buf line = { 0 };

	value_to_json(OBJECT(arena, { "id", id }, { "error", value_string_c("unknown method") }),
	    JSON_COMPACT, &line);
	buf_add_byte(&line, '\n');
	return buf_move(arena, &line);
}

enum err
plugin_parse_message(struct arena *arena, struct str line, struct plugin_message *ret,
    struct diag *diag)
{
	static const struct json_limits limits = { .bytes = PLUGIN_LINE_MAX,
		.depth = WIRE_DEPTH_MAX };
	struct value v, id;
	uint64_t number;

	if (value_from_json(arena, line, &limits, &v, NULL) != OK || v.tag != VALUE_OBJECT)
		return err_set(diag, ERR_INVAL,
		    "printed a line that is not a JSON object (logs belong on standard error): %s",
		    copy_text(arena, line, QUOTED_MAX));
	id = wire_get(v, "id");
	if (!value_defined(id) || id.tag == VALUE_NULL)
		*ret = (struct plugin_message){ .is_response = false };
	else if (wire_get(v, "method").tag == VALUE_STRING)
		*ret = (struct plugin_message){ .refusal = refuse(arena, id) };
	else if (value_to_u64(id, &number))
		*ret = (struct plugin_message){ true, number, classify(arena, v) };
	else
		return err_set(diag, ERR_INVAL, "printed a response whose id is not an integer: %s",
		    copy_text(arena, line, QUOTED_MAX));
	return OK;
}

enum err
plugin_parse_hello(struct value body, struct plugin_hello *ret, struct diag *diag)
{
	struct value methods = wire_get(body, "methods"), interval = wire_get(body, "interval_s");
	double interval_s = value_is_number(interval)		  ? value_to_double(interval) :
	    value_defined(interval) && interval.tag != VALUE_NULL ? -1 :
								    0;

	if (wire_u64_or(body, "version", 0) != PLUGIN_PROTOCOL)
		return err_set(diag, ERR_VERSION,
		    "does not speak version %d of the protocol: install the release that matches "
		    "Regent's",
		    PLUGIN_PROTOCOL);
	if (methods.tag != VALUE_ARRAY)
		return err_set(diag, ERR_INVAL, "answered hello without a list of methods");
	if (!(interval_s >= 0))
		return err_set(diag, ERR_INVAL, "answered hello with an invalid interval_s");
	*ret = (struct plugin_hello){ methods,
		(uint64_t)(MIN(interval_s, (double)PLUGIN_INTERVAL_MAX_S) * 1000) };
	return OK;
}

bool
plugin_hello_has_method(const struct plugin_hello *hello, const char *method)
{
	for (uint32_t i = 0; i < hello->methods.len; i++)
		if (value_eq(hello->methods.items[i], value_string_c(method)))
			return true;
	return false;
}

struct plugin_response
plugin_result(struct arena *arena, const struct plugin_response *response, size_t index, size_t n)
{
	struct value results;

	if (response->e != OK)
		return *response;
	results = wire_get(response->body, "results");
	if (results.tag != VALUE_ARRAY || results.len != n ||
	    results.items[index].tag != VALUE_OBJECT)
		return (struct plugin_response){ .e = ERR_REFUSED,
			.text = "the plugin's results lack an object for each item" };
	return classify(arena, results.items[index]);
}

static bool
read_amount(struct value object, const char *name, double min, double *ret)
{
	struct value v = wire_get(object, name);

	if (!value_is_number(v))
		return false;
	*ret = value_to_double(v);
	return *ret >= min && *ret <= COUNTER_MAX;
}

static bool
read_reading(struct value item, struct plugin_reading *r)
{
	r->id = wire_str_or(item, "id", STR(""));
	return r->id.len != 0 && r->id.len <= PLUGIN_REPLICA_ID_MAX &&
	    read_amount(item, "time_s", 0, &r->time_s) &&
	    read_amount(item, "used_s", 0, &r->used_s) &&
	    read_amount(item, "received_bytes", 0, &r->received_bytes) &&
	    read_amount(item, "limit", LIMIT_MIN, &r->limit);
}

enum err
plugin_parse_cpu_counters(struct arena *arena, struct value result, struct plugin_cpu_counters *ret,
    struct diag *diag)
{
	struct value list = wire_get(result, "replicas");
	uint64_t ready = wire_u64_or(result, "ready", UINT64_MAX);
	struct plugin_reading *readings;
	struct map ids = { 0 };
	size_t n = 0;

	if (list.tag != VALUE_ARRAY || ready > INT32_MAX || list.len > ready)
		return err_set(diag, ERR_INVAL,
		    "replicas must be a list, and ready a count of at least its length");
	if (list.len > PLUGIN_REPLICAS_MAX)
		return err_set(diag, ERR_INVAL, "the result lists more than %d replicas",
		    PLUGIN_REPLICAS_MAX);
	readings = arena_array(arena, list.len, sizeof(*readings));
	for (; n < list.len && read_reading(list.items[n], &readings[n]) &&
	    !map_has(&ids, readings[n].id);
	    n++)
		(void)map_put(&ids, readings[n].id, &readings[n]);
	map_fini(&ids);
	if (n < list.len)
		return err_set(diag, ERR_INVAL,
		    "replica %zu has an invalid member, or the id of an earlier one", n + 1);
	*ret = (struct plugin_cpu_counters){ readings, n, ready };
	return OK;
}
