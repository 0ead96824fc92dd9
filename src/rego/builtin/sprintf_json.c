/* sprintf verbs for Go values decoded from JSON: nil, bool, json.Number,
 * string, slices and maps. The verb and its flags apply to each element. */
#include "rego/builtin/sprintf.h"

const char *
format_json_type(struct value v)
{
	switch (v.tag) {
	case VALUE_FALSE:
	case VALUE_TRUE:
		return "bool";
	case VALUE_INT:
	case VALUE_NUM:
		return "json.Number";
	case VALUE_STRING:
		return "string";
	case VALUE_OBJECT:
		return "map[string]interface {}";
	case VALUE_ARRAY:
	case VALUE_SET:
		return "[]interface {}";
	default:
		return "<nil>";
	}
}

static bool
is_nil(struct value v)
{
	return !value_defined(v) || v.tag == VALUE_NULL;
}

static void
bad_verb(struct format *f, struct value v, uint32_t verb)
{
	char rune[UTF8_MAX];

	sink_c(f->out, "%!");
	sink_add(f->out, rune, utf8_encode(verb, rune));
	sink_byte(f->out, '(');
	sink_c(f->out, format_json_type(v));
	if (!is_nil(v)) {
		sink_byte(f->out, '=');
		format_json(f, v, 'v');
	}
	sink_byte(f->out, ')');
}

/* JSON_DEPTH_MAX bounds the recursion. */
static void
format_element(struct format *f, struct value v, uint32_t verb)
{
	if (is_nil(v))
		sink_c(f->out, f->sharp_v ? "interface {}(nil)" : "<nil>");
	else
		format_json(f, v, verb);
}

static void
format_collection(struct format *f, struct value v, uint32_t verb)
{
	bool map = v.tag == VALUE_OBJECT;

	if (f->sharp_v) {
		sink_c(f->out, format_json_type(v));
		sink_byte(f->out, '{');
	} else {
		sink_c(f->out, map ? "map[" : "[");
	}
	for (size_t i = 0; i < v.len && !f->out->full; i++) {
		if (i > 0)
			sink_c(f->out, f->sharp_v ? ", " : " ");
		if (map) {
			format_element(f, v.pairs[i].key, verb);
			sink_byte(f->out, ':');
		}
		format_element(f, map ? v.pairs[i].val : v.items[i], verb);
	}
	sink_byte(f->out, f->sharp_v ? '}' : ']');
}

void
format_json(struct format *f, struct value v, uint32_t verb)
{
	bool is_bool = v.tag == VALUE_TRUE || v.tag == VALUE_FALSE;
	char digits[VALUE_NUMBER_TEXT];

	if (verb == 'T' || (is_nil(v) && verb == 'v'))
		format_pad(f, str_from_c(format_json_type(v)));
	else if (is_bool && (verb == 'v' || verb == 't'))
		format_pad(f, v.tag == VALUE_TRUE ? STR("true") : STR("false"));
	else if (value_is_collection(v))
		format_collection(f, v, verb);
	else if (is_nil(v) || is_bool ||
	    !format_string(f, v.tag == VALUE_STRING ? value_str(v) : value_number_text(v, digits),
		verb))
		bad_verb(f, v, verb);
}
