/* The parser of the plugin protocol (src/docs/reference/plugin.md). */
#include "api/wire/plugin_protocol.h"

#include "api/wire/wire.h"

enum { QUOTED_MAX = 80 }; /* Bytes of an invalid line that an error shows. */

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
	return copy_text(arena, wire_str_or(object, name, STR("")), PLUGIN_TEXT_MAX);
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

enum err
plugin_parse_response(struct arena *arena, struct str line, uint64_t *ret_id,
    struct plugin_response *ret, struct diag *diag)
{
	static const struct json_limits limits = { .bytes = PLUGIN_LINE_MAX,
		.depth = WIRE_DEPTH_MAX };
	struct value v;

	if (value_from_json(arena, line, &limits, &v, NULL) != OK || v.tag != VALUE_OBJECT ||
	    wire_get_u64(v, "id", ret_id, NULL) != OK)
		return err_set(diag, ERR_INVAL,
		    "printed a line that is not a JSON object with an id (logs belong on standard "
		    "error): %s",
		    copy_text(arena, line, QUOTED_MAX));
	*ret = classify(arena, v);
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
	if (!(interval_s >= 0 && interval_s <= PLUGIN_INTERVAL_MAX_S))
		return err_set(diag, ERR_INVAL,
		    "answered hello with an interval_s that is not from 0 to %d",
		    PLUGIN_INTERVAL_MAX_S);
	*ret = (struct plugin_hello){ methods, (uint64_t)(interval_s * 1000) };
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
