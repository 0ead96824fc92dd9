/* Formats evaluation results and errors as JSON, tables or plain text. JSON is
 * first written compactly, with OPA's key order, and then indented. */
#include "rego/tool/result_format.h"

#include <stdlib.h>

#include "rego/tool/text_table.h"

/* -- JSON ----------------------------------------------------------------- */

void
report_indent_within(struct str json, size_t max, struct buf *out)
{
	size_t level = 0, begin = out->len;
	bool quoted = false;

	for (size_t i = 0; i < json.len && out->len - begin <= max; i++) {
		char c = json.p[i];
		bool opens = c == '{' || c == '[', closes = c == '}' || c == ']';
		bool empty = opens && i + 1 < json.len &&
		    (json.p[i + 1] == '}' || json.p[i + 1] == ']');
		bool line = opens || c == ',';

		if (quoted || c == '"') {
			buf_add_byte(out, c);
			if (c == '\\')
				buf_add_byte(out, json.p[++i]);
			else if (c == '"')
				quoted = !quoted;
			continue;
		}
		if (empty) {
			buf_add(out, json.p + i++, 2);
			continue;
		}
		level = opens ? level + 1 : closes ? level - 1 : level;
		if (closes)
			buf_printf(out, "\n%*s", (int)level * 2, "");
		buf_add_byte(out, c);
		if (line)
			buf_printf(out, "\n%*s", (int)level * 2, "");
		else if (c == ':')
			buf_add_byte(out, ' ');
	}
	if (out->len - begin > max) {
		out->len = begin;
		buf_add_str(out, json);
	}
}

void
report_indent(struct str json, struct buf *out)
{
	report_indent_within(json, SIZE_MAX, out);
}

static void
add_line(const struct buf *json, struct buf *out)
{
	report_indent(buf_str(json), out);
	buf_add_byte(out, '\n');
}

static void
add_string(struct str s, struct buf *out)
{
	value_to_json(value_string(s), JSON_HTML_ESCAPE, out);
}

static void
add_value(struct value v, struct buf *out)
{
	value_to_json(v, JSON_HTML_ESCAPE, out);
}

/* -- errors --------------------------------------------------------------- */

static void
add_location(const struct ast_loc *loc, struct buf *out)
{
	buf_add_c(out, ",\"location\":{\"file\":");
	add_string(str_from_c(loc->file != NULL ? loc->file : ""), out);
	buf_printf(out, ",\"row\":%u,\"col\":%u}", loc->row, loc->col);
}

static void
add_stack(const struct rego_error *error, struct buf *out)
{
	buf_add_c(out, ",\"stack_trace\":");
	for (size_t i = 0; i < error->n_stack; i++) {
		const struct rego_frame *frame = &error->stack[i];

		buf_printf(out, "%s{\"query_id\":%llu", i == 0 ? "[" : ",",
		    (unsigned long long)frame->query);
		if (frame->loc.file != NULL)
			add_location(&frame->loc, out);
		buf_add_byte(out, '}');
	}
	buf_add_byte(out, ']');
}

void
report_error_json(const struct rego_error *error, bool standalone, struct buf *out)
{
	bool coded = error->code != REGO_OK;

	buf_add_byte(out, '{');
	if (coded && standalone)
		buf_printf(out, "\"code\":\"%s\",", rego_code_text(error->code));
	buf_add_c(out, "\"message\":");
	add_string(str_from_c(error->text), out);
	if (coded && !standalone)
		buf_printf(out, ",\"code\":\"%s\"", rego_code_text(error->code));
	if (error->loc.row > 0 || error->loc.file != NULL)
		add_location(&error->loc, out);
	if (error->line.p != NULL) {
		buf_add_c(out, ",\"details\":{\"line\":");
		add_string(error->line, out);
		buf_printf(out, ",\"idx\":%zu}", error->line_offset);
	}
	if (error->details_json != NULL)
		buf_printf(out, ",\"details\":%s", error->details_json);
	if (error->n_stack > 0)
		add_stack(error, out);
	if (error->hint != NULL) {
		buf_add_c(out, ",\"hint\":");
		add_string(str_from_c(error->hint), out);
	}
	buf_add_byte(out, '}');
}

static void
add_errors_json(const struct rego_errors *errors, struct buf *out)
{
	buf_add_c(out, "\"errors\":[");
	for (size_t i = 0; i < errors->list.n; i++) {
		if (i > 0)
			buf_add_byte(out, ',');
		report_error_json(&errors->list.items[i], false, out);
	}
	buf_add_byte(out, ']');
}

void
report_errors_json(const struct rego_errors *errors, struct buf *out)
{
	struct buf json = { 0 };

	buf_add_byte(&json, '{');
	add_errors_json(errors, &json);
	buf_add_byte(&json, '}');
	add_line(&json, out);
	buf_fini(&json);
}

bool
report_is_loading(const struct rego_errors *errors)
{
	const struct rego_error *first = errors->list.items;

	return errors->list.n > 0 && (first->code == REGO_OK || first->code == REGO_PARSE);
}

void
report_errors(const struct rego_errors *errors, bool loading, struct buf *out)
{
	static const char several[] = " errors occurred";
	struct buf text = { 0 };
	struct str list;

	rego_errors_format(errors, &text);
	list = buf_str(&text);
	if (errors->list.n == 1) {
		buf_printf(out, "1 error occurred%s: ", loading ? " during loading" : "");
	} else {
		size_t skip = (size_t)str_find(list, STR(":\n"), 0);

		buf_printf(out, "%zu%s%s", errors->list.n, several,
		    loading ? " during loading" : "");
		list = str_from(list.p + skip, list.len - skip);
	}
	buf_add_str(out, list);
	buf_add_byte(out, '\n');
	buf_fini(&text);
}

/* -- results -------------------------------------------------------------- */

static void
add_result_json(const struct rego_query *query, const struct rego_result *result, struct buf *out)
{
	buf_add_c(out, "{\"expressions\":[");
	for (size_t i = 0; i < result->n_exprs; i++) {
		struct ast_loc loc = rego_query_expr(query, i);

		buf_add_c(out, i > 0 ? ",{\"value\":" : "{\"value\":");
		add_value(result->exprs[i], out);
		buf_add_c(out, ",\"text\":");
		add_string(loc.text, out);
		buf_printf(out, ",\"location\":{\"row\":%u,\"col\":%u}}", loc.row, loc.col);
	}
	buf_add_byte(out, ']');
	if (result->bindings.len > 0) {
		buf_add_c(out, ",\"bindings\":");
		add_value(result->bindings, out);
	}
	buf_add_byte(out, '}');
}

/* Appends a comma unless the object is still empty. */
static void
add_comma(struct buf *out)
{
	if (out->data[out->len - 1] != '{')
		buf_add_byte(out, ',');
}

static void
add_part_json(const struct report_part *part, struct buf *out)
{
	add_comma(out);
	buf_printf(out, "\"%s\":", part->name);
	buf_add_str(out, part->json);
}

static void
report_json(const struct report *report, struct buf *out)
{
	struct buf json = { 0 };

	buf_add_byte(&json, '{');
	if (report->errors->list.n > 0)
		add_errors_json(report->errors, &json);
	for (size_t i = 0; i < report->results.n; i++) {
		add_comma(&json);
		if (i == 0)
			buf_add_c(&json, "\"result\":[");
		add_result_json(report->query, &report->results.list[i], &json);
	}
	if (report->results.n > 0)
		buf_add_byte(&json, ']');
	if (report->replacement.name != NULL)
		add_part_json(&report->replacement, &json);
	for (size_t i = 0; i < report->n_parts; i++)
		add_part_json(&report->parts[i], &json);
	buf_add_byte(&json, '}');
	add_line(&json, out);
	buf_fini(&json);
}

/* Writes the discard format, which sorts all keys and shows only whether there
 * was a result. */
static void
report_discard(const struct report *report, struct buf *out)
{
	struct buf json = { 0 };
	struct value v;

	buf_add_byte(&json, '{');
	if (report->errors->list.n > 0)
		add_errors_json(report->errors, &json);
	for (size_t i = 0; i < report->n_parts; i++)
		add_part_json(&report->parts[i], &json);
	if (report->results.n > 0)
		add_part_json(&(struct report_part){ .name = "result",
				  .json = STR("\"discarded\"") },
		    &json);
	buf_add_byte(&json, '}');
	if (value_from_json(report->arena, buf_str(&json), &json_limits_default, &v, NULL) == OK) {
		buf_clear(&json);
		value_to_json(v, JSON_HTML_ESCAPE, &json);
	}
	add_line(&json, out);
	buf_fini(&json);
}

static void
results_raw(const struct rego_results *results, struct buf *out)
{
	for (size_t i = 0; i < results->n; i++) {
		const struct rego_result *result = &results->list[i];

		for (size_t k = 0; k < result->n_exprs; k++) {
			struct value v = result->exprs[k];

			if (v.tag == VALUE_STRING)
				buf_add_str(out, value_str(v));
			else
				add_value(v, out);
			buf_add_byte(out, k + 1 < result->n_exprs ? ' ' : '\n');
		}
	}
}

/* Appends a value as indented JSON with a trailing newline. */
static void
add_document(struct value v, struct buf *out)
{
	struct buf json = { 0 };

	add_value(v, &json);
	add_line(&json, out);
	buf_fini(&json);
}

static bool
all_booleans(const struct rego_result *result)
{
	for (size_t i = 0; i < result->n_exprs; i++)
		if (!value_is_bool(result->exprs[i]))
			return false;
	return true;
}

/* Writes a table with one column per expression and per variable. Boolean
 * expressions are omitted if there are variables. As in OPA, the first result
 * determines the columns. */
static void
results_table(const struct report *report, struct buf *out)
{
	const struct rego_results *results = &report->results;
	const struct rego_result *first = &results->list[0];
	struct table table = { .arena = report->arena, .limit = report->limit };

	for (size_t i = 0; i < first->n_exprs; i++) {
		if (value_is_bool(first->exprs[i]) && first->bindings.len > 0)
			continue;
		table_column(&table, rego_query_expr(report->query, i).text);
		for (size_t k = 0; k < results->n; k++)
			table_json(&table, results->list[k].exprs[i]);
	}
	for (uint32_t i = 0; i < first->bindings.len; i++) {
		struct value name = first->bindings.pairs[i].key;

		table_column(&table, value_str(name));
		for (size_t k = 0; k < results->n; k++)
			table_json(&table, value_get(results->list[k].bindings, name));
	}
	table_print(&table, out);
}

static void
results_pretty(const struct report *report, struct buf *out)
{
	const struct rego_results *results = &report->results;
	const struct rego_result *first = results->list;

	if (results->n == 0)
		buf_add_c(out, "undefined\n");
	else if (results->n == 1 && first->bindings.len == 0 &&
	    (first->n_exprs == 1 || all_booleans(first)))
		add_document(first->exprs[0], out);
	else
		results_table(report, out);
}

static void
add_parts(const struct report *report, bool first, struct buf *out)
{
	for (size_t i = 0; i < report->n_parts; i++)
		if (report->parts[i].first == first)
			buf_add_str(out, report->parts[i].pretty);
}

static void
report_pretty(const struct report *report, struct buf *out, struct buf *err)
{
	add_parts(report, true, out);
	if (report->errors->list.n > 0)
		report_errors(report->errors, false, err);
	else if (report->replacement.name != NULL)
		buf_add_str(out, report->replacement.pretty);
	else
		results_pretty(report, out);
	add_parts(report, false, out);
}

void
report_write(const struct report *report, enum report_format format, struct buf *out,
    struct buf *err)
{
	const struct rego_results *results = &report->results;
	bool plain = format == REPORT_RAW || format == REPORT_VALUES || format == REPORT_BINDINGS;

	if (plain && report->errors->list.n > 0) {
		report_errors(report->errors, false, err);
		return;
	}
	switch (format) {
	case REPORT_JSON:
		report_json(report, out);
		break;
	case REPORT_PRETTY:
		report_pretty(report, out, err);
		break;
	case REPORT_RAW:
		results_raw(results, out);
		break;
	case REPORT_VALUES:
		for (size_t i = 0; i < results->n; i++)
			add_document(value_array(results->list[i].exprs, results->list[i].n_exprs),
			    out);
		break;
	case REPORT_BINDINGS:
		for (size_t i = 0; i < results->n; i++)
			add_document(results->list[i].bindings, out);
		break;
	case REPORT_DISCARD:
		report_discard(report, out);
		break;
	}
}

struct report_part
report_part_new(struct arena *arena, const char *name, struct buf *json, struct buf *pretty)
{
	return (struct report_part){
		.name = name, .json = buf_move(arena, json), .pretty = buf_move(arena, pretty)
	};
}

/* -- durations ------------------------------------------------------------ */

void
report_duration(uint64_t ns, struct buf *out)
{
	static const struct {
		uint64_t ns;
		int digits;
		const char *name;
	} units[] = { { 1000000000, 9, "s" }, { 1000000, 6, "ms" }, { 1000, 3, "\302\265s" } };
	size_t from;

	if (ns >= 3600 * units[0].ns)
		buf_printf(out, "%lluh", (unsigned long long)(ns / (3600 * units[0].ns)));
	if (ns >= 60 * units[0].ns)
		buf_printf(out, "%llum", (unsigned long long)(ns / (60 * units[0].ns) % 60));
	for (size_t i = 0; i < ARRAY_LEN(units); i++) {
		uint64_t whole = ns / units[i].ns;

		if (whole == 0)
			continue;
		from = out->len;
		if (i == 0)
			whole %= 60;
		buf_printf(out, "%llu.%0*llu", (unsigned long long)whole, units[i].digits,
		    (unsigned long long)(ns % units[i].ns));
		while (out->len > from && out->data[out->len - 1] == '0')
			out->len--;
		if (out->data[out->len - 1] == '.')
			out->len--;
		buf_add_c(out, units[i].name);
		return;
	}
	buf_printf(out, ns == 0 ? "%llus" : "%lluns", (unsigned long long)ns);
}
