/* Prints responses as aligned tables, YAML-like text or JSON. */
#include "cli/client/client.h"

struct value
show_value_at(struct value row, const char *path)
{
	while (*path != '\0' && value_defined(row)) {
		size_t len = strcspn(path, ".");
		const struct value *found = NULL;

		if (row.tag == VALUE_OBJECT)
			found = value_object_get(row, value_string(str_from(path, len)));
		row = found == NULL ? VALUE_UNDEF : *found;
		path += len + (path[len] == '.');
	}
	return row;
}

void
show_duration(int64_t ns, struct buf *out)
{
	long long s = MAX(ns, (int64_t)0) / NS_PER_S;

	if (s < 60)
		buf_printf(out, "%llds", s);
	else if (s < 3600)
		buf_printf(out, "%lldm%llds", s / 60, s % 60);
	else if (s < 86400)
		buf_printf(out, "%lldh%lldm", s / 3600, s / 60 % 60);
	else
		buf_printf(out, "%lldd%lldh", s / 86400, s / 3600 % 24);
}

void
show_time(struct value value, struct buf *out)
{
	char time[RFC3339_MAX];
	int64_t ns;

	if (!value_is_number(value) || !value_to_int64(value, &ns) || ns <= 0) {
		show_text(value, out);
		return;
	}
	clock_format_rfc3339(ns / NS_PER_S * NS_PER_S, time);
	buf_add_c(out, time);
}

const char *
show_time_string(struct arena *arena, int64_t ns)
{
	struct buf text = { 0 };

	show_time(value_int(ns), &text);
	return buf_move(arena, &text).p;
}

/* Returns true for keys whose values are Unix nanoseconds, at any depth. */
static bool
is_time(struct value key)
{
	static const char *const names[] = { "time", "until", "since", "open_until", "tick",
		"first", "last" };

	for (size_t i = 0; key.tag == VALUE_STRING && i < ARRAY_LEN(names); i++)
		if (str_eq_c(value_str(key), names[i]))
			return true;
	return false;
}

static void
show_cell(struct value row, const struct show_column *column, struct buf *out)
{
	struct value value = show_value_at(row, column->path);
	size_t from = out->len;

	if (column->time)
		show_time(value, out);
	else
		show_text(value, out);
	for (; from < out->len; from++) /* keep each row on one line */
		if (out->data[from] == '\n')
			out->data[from] = ' ';
}

static void
show_json(const struct client_options *options, struct value value)
{
	struct buf out = { 0 };

	if (options->json_out != NULL) {
		*options->json_out = value;
		return;
	}
	value_to_json(value, JSON_INDENT, &out);
	buf_add_byte(&out, '\n');
	command_print(&out);
	buf_fini(&out);
}

enum { SHOW_COLUMNS_MAX = 16 };

static void
end_row(struct buf *out)
{
	while (out->len > 0 && out->data[out->len - 1] == ' ')
		out->len--;
	buf_add_byte(out, '\n');
}

void
show_table_text(struct value rows, const struct show_column columns[], struct buf *out)
{
	size_t widths[SHOW_COLUMNS_MAX] = { 0 }, c;
	struct buf cell = { 0 };
	uint32_t i;

	for (c = 0; columns[c].head != NULL; c++) {
		widths[c] = strlen(columns[c].head);
		for (i = 0; i < rows.len; i++) {
			buf_clear(&cell);
			show_cell(rows.items[i], &columns[c], &cell);
			widths[c] = MAX(widths[c], utf8_count(buf_str(&cell)));
		}
	}
	for (c = 0; columns[c].head != NULL; c++)
		buf_printf(out, "%-*s  ", (int)widths[c], columns[c].head);
	end_row(out);
	for (i = 0; i < rows.len; i++) {
		for (c = 0; columns[c].head != NULL; c++) {
			buf_clear(&cell);
			show_cell(rows.items[i], &columns[c], &cell);
			buf_printf(out, "%s%*s  ", buf_cstr(&cell),
			    (int)(widths[c] - utf8_count(buf_str(&cell))), "");
		}
		end_row(out);
	}
	buf_fini(&cell);
}

void
show_rows(const struct client_options *options, struct value rows,
    const struct show_column columns[])
{
	struct buf out = { 0 };

	if (options->json) {
		show_json(options, rows);
		return;
	}
	show_table_text(rows, columns, &out);
	command_print(&out);
	buf_fini(&out);
}

enum { SHOW_DEPTH_MAX = 16 };

static void show_lines(struct value value, unsigned depth, struct buf *out);

/* Appends list items, each after a dash as in YAML. */
static void
show_items(struct value list, unsigned depth, struct buf *out)
{
	uint32_t i;

	for (i = 0; i < list.len; i++) {
		struct value item = list.items[i];
		size_t begin = out->len;

		if (item.tag == VALUE_OBJECT && item.len != 0) {
			show_lines(item, depth + 1, out);
			out->data[begin + 2 * (size_t)depth] = '-';
			continue;
		}
		buf_printf(out, "%*s- ", (int)(2 * depth), "");
		show_text(item, out);
		buf_add_byte(out, '\n');
	}
}

/* Appends "key: value" lines and indents nested values. */
static void
show_lines(struct value value, unsigned depth, struct buf *out)
{
	uint32_t i;

	for (i = 0; i < value.len; i++) {
		struct value v = value.pairs[i].val;

		buf_printf(out, "%*s", (int)(2 * depth), "");
		show_text(value.pairs[i].key, out);
		buf_add_byte(out, ':');
		if ((v.tag == VALUE_OBJECT || v.tag == VALUE_ARRAY) && v.len != 0 &&
		    depth < SHOW_DEPTH_MAX) {
			buf_add_byte(out, '\n');
			if (v.tag == VALUE_OBJECT)
				show_lines(v, depth + 1, out);
			else
				show_items(v, depth + 1, out);
			continue;
		}
		buf_add_byte(out, ' ');
		if (is_time(value.pairs[i].key))
			show_time(v, out);
		else
			show_text(v, out);
		buf_add_byte(out, '\n');
	}
}

void
show_value(const struct client_options *options, struct value value)
{
	struct buf out = { 0 };

	if (options->json || value.tag != VALUE_OBJECT) {
		if (value_defined(value))
			show_json(options, value);
		return;
	}
	show_lines(value, 0, &out);
	command_print(&out);
	buf_fini(&out);
}

void
show_truncated(const struct client_options *options, int n_rows)
{
	if (!options->json)
		(void)client_error(EXIT_OK,
		    "showing the newest %d entries; use --limit to see more", n_rows);
}
