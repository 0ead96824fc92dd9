/* json.marshal, json.marshal_with_options, json.unmarshal, yaml.unmarshal and
 * the is_valid builtins of both formats. */
#include "rego/builtin/helpers.h"
#include "value/yaml/yaml.h"

/* Writes compact JSON and escapes <, > and & as Go does. */
static void
marshal(struct builtin_ctx *ctx, struct value v, struct buf *out)
{
	value_to_json(value_to_json_value(ctx->arena, v), JSON_HTML_ESCAPE, out);
}

enum builtin_status
builtin_json_marshal(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct sink sink;

	if (!builtin_charge_value(ctx, args[0]))
		return builtin_memory_exceeded(ctx);
	sink_init(&sink, ctx);
	marshal(ctx, args[0], &sink.buf);
	return sink_end(&sink, ret);
}

/* The options of json.marshal_with_options. */
struct layout {
	struct str prefix, indent;
	bool pretty;
};

static enum builtin_status
read_option(struct builtin_ctx *ctx, struct value options, size_t i, struct layout *layout,
    bool *ret_explicit)
{
	const struct value_pair *pair = &options.pairs[i];
	struct str key = value_str(pair->key);
	bool prefix = str_eq(key, STR("prefix"));

	if (str_eq(key, STR("pretty"))) {
		if (!value_is_bool(pair->val))
			return builtin_type_fail(ctx,
			    "operand 2 key \"pretty\" failed cast to bool");
		layout->pretty = pair->val.tag == VALUE_TRUE;
		*ret_explicit = true;
		return BUILTIN_OK;
	}
	if (!prefix && !str_eq(key, STR("indent")))
		return builtin_type_fail(ctx,
		    "operand 2 object contained unknown key \"" STR_FMT "\"", STR_ARG(key));
	if (pair->val.tag != VALUE_STRING)
		return builtin_type_fail(ctx,
		    "operand 2 key \"" STR_FMT
		    "\" failed cast to string: operand %zu must be string but got %s",
		    STR_ARG(key), i, value_type_name(pair->val));
	*(prefix ? &layout->prefix : &layout->indent) = value_str(pair->val);
	if (!*ret_explicit)
		layout->pretty = true;
	return BUILTIN_OK;
}

static enum builtin_status
read_options(struct builtin_ctx *ctx, struct value options, struct layout *ret)
{
	struct layout layout = { .indent = STR("\t") };
	enum builtin_status status;
	bool explicit = false;
	size_t i;

	for (i = 0; i < options.len; i++) {
		if (options.pairs[i].key.tag != VALUE_STRING)
			return builtin_type_fail(ctx,
			    "operand 2 failed to stringify key at index %zu", i);
		status = read_option(ctx, options, i, &layout, &explicit);
		if (status != BUILTIN_OK)
			return status;
	}
	*ret = layout;
	return BUILTIN_OK;
}

static void
new_line(struct sink *sink, const struct layout *layout, size_t depth)
{
	sink_byte(sink, '\n');
	sink_str(sink, layout->prefix);
	while (depth-- > 0)
		sink_str(sink, layout->indent);
}

/* Indents compact JSON. Empty collections stay on one line. */
static void
indent(struct sink *sink, const struct layout *layout, struct str json)
{
	bool in_string = false;
	size_t depth = 0, i;

	sink_str(sink, layout->prefix);
	for (i = 0; i < json.len && !sink->full; i++) {
		char c = json.p[i];

		if (in_string || c == '"') {
			sink_byte(sink, c);
			if (in_string && c == '\\')
				sink_byte(sink, json.p[++i]);
			else if (c == '"')
				in_string = !in_string;
			continue;
		}
		if (c == '}' || c == ']') {
			depth--;
			if (json.p[i - 1] != '{' && json.p[i - 1] != '[')
				new_line(sink, layout, depth);
		}
		sink_byte(sink, c);
		if (c == '{' || c == '[') {
			depth++;
			if (json.p[i + 1] != '}' && json.p[i + 1] != ']')
				new_line(sink, layout, depth);
		} else if (c == ',') {
			new_line(sink, layout, depth);
		} else if (c == ':') {
			sink_byte(sink, ' ');
		}
	}
}

enum builtin_status
builtin_json_marshal_with_options(struct builtin_ctx *ctx, const struct value *args,
    struct value *ret)
{
	enum builtin_status status;
	struct layout layout = { 0 };
	struct buf json = { 0 };
	struct sink sink;

	status = read_options(ctx, args[1], &layout);
	if (status != BUILTIN_OK)
		return status;
	if (!layout.pretty)
		return builtin_json_marshal(ctx, args, ret);
	if (!builtin_charge_value(ctx, args[0]))
		return builtin_memory_exceeded(ctx);
	marshal(ctx, args[0], &json);
	sink_init(&sink, ctx);
	indent(&sink, &layout, buf_str(&json));
	buf_fini(&json);
	return sink_end(&sink, ret);
}

enum { JSON_BYTE_STEPS = 1, YAML_BYTE_STEPS = 32 };

/* Checks the memory budget for the parsed form of `text` and spends fuel for it. */
static bool
charge_parse(struct builtin_ctx *ctx, struct value text, uint64_t byte_steps)
{
	return arena_room(ctx->arena, (size_t)text.len * 16) &&
	    builtin_charge_steps(ctx, byte_steps * text.len);
}

enum builtin_status
builtin_read_json(struct builtin_ctx *ctx, struct str text, struct value *ret)
{
	enum err e = value_from_json(ctx->arena, text, &json_limits_default, ret, &ctx->diag);

	if (e == ERR_SYNTAX)
		builtin_json_error(text, &ctx->diag);
	return builtin_status_from_err(ctx, e);
}

enum builtin_status
builtin_json_unmarshal(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return charge_parse(ctx, args[0], JSON_BYTE_STEPS) ?
	    builtin_read_json(ctx, value_str(args[0]), ret) :
	    builtin_memory_exceeded(ctx);
}

/* At a resource limit the validity is unknown, so the evaluation halts instead
 * of returning false. */
static enum builtin_status
is_valid(enum err e, struct value *ret)
{
	return e == ERR_LIMIT ? BUILTIN_HALT : builtin_bool(e == OK, ret);
}

enum builtin_status
builtin_json_is_valid(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct json_limits limits = json_limits_default;
	struct value ignored;

	if (args[0].tag != VALUE_STRING)
		return builtin_bool(false, ret);
	if (!charge_parse(ctx, args[0], JSON_BYTE_STEPS))
		return builtin_memory_exceeded(ctx);
	limits.any_number = true;
	return is_valid(value_from_json(ctx->arena, value_str(args[0]), &limits, &ignored,
			    &ctx->diag),
	    ret);
}

enum builtin_status
builtin_yaml_unmarshal(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	enum err e;

	if (!charge_parse(ctx, args[0], YAML_BYTE_STEPS))
		return builtin_memory_exceeded(ctx);
	e = yaml_to_data(ctx->arena, value_str(args[0]), ret, &ctx->diag);
	return e == OK ? BUILTIN_OK : builtin_status_from_err(ctx, e);
}

enum builtin_status
builtin_yaml_is_valid(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value ignored;

	if (args[0].tag != VALUE_STRING)
		return builtin_bool(false, ret);
	if (!charge_parse(ctx, args[0], YAML_BYTE_STEPS))
		return builtin_memory_exceeded(ctx);
	return is_valid(yaml_to_data(ctx->arena, value_str(args[0]), &ignored, &ctx->diag), ret);
}
