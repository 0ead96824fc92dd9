/* regent cluster audit list: prints the audit log. Derives a field-by-field diff for each
 * put from the previous put of the same object. */
#include "api/row/row.h"
#include "cli/admin/manifests.h"
#include "cli/client/client.h"

struct audit_options {
	struct client_options client;
	uint64_t limit;
};

#define AT(field) offsetof(struct audit_options, field)
/* clang-format off */
#define OPTION_LIMIT \
	{ "limit", 'l', OPTION_NUMBER, AT(limit), "N", \
	    "Show at most N rows (default 100)", NULL }
/* clang-format on */

enum { DEFAULT_LIMIT = 100 }; /* rows shown without --limit */

static const struct option audit_table[] = { CLIENT_OPTIONS, OPTION_LIMIT, CLIENT_OPTION_STALE,
	{ 0 } };

/* The previous put of an object can be much older than the first entry shown,
 * so this many extra entries are read. */
enum { AUDIT_LOOKBACK = 1000 };

#define PUT(FIELD) FIELD(spec, ANY, OPTIONAL, "omitted if too long")
WIRE_STRUCT(put, PUT)

/* Adds the changed fields to the entry of a put, if both specs are known. */
static struct value
with_changes(const struct call *call, struct value row, struct value before, struct value after)
{
	const struct audit_options *options = call->options;
	struct object_change change = { .before = before, .after = after };
	struct buf text = { 0 };

	if (!value_defined(before) || !value_defined(after))
		return row;
	change_find_fields(&change, call->arena);
	if (options->client.json)
		return value_object_with(call->arena, row, value_string_c("changes"),
		    change_fields_value(&change, call->arena));
	for (size_t i = 0; i < change.fields.n; i++) {
		buf_add_c(&text, i == 0 ? "" : ", ");
		change_write_field(&change, i, &text);
	}
	row = value_object_with(call->arena, row, value_string_c("args"),
	    value_string_c(change.fields.n == 0 ? "no changes" :
						  arena_strdup(call->arena, buf_cstr(&text))));
	buf_fini(&text);
	return row;
}

#define OVERRIDE(FIELD) \
	FIELD(for_ns, U64, OPTIONAL, "absent if the override does not expire") \
	FIELD(replicas, ANY, OPTIONAL, "targets only") \
	FIELD(state, ANY, OPTIONAL, "circuits only")
WIRE_STRUCT(override, OVERRIDE)

/* Replaces the arguments of an override entry with a summary such as "6 for 2h 30m". */
static struct value
with_override(const struct call *call, struct value row, struct value args)
{
	static const struct {
		uint64_t ns;
		char name;
	} units[] = { { 3600 * NS_PER_S, 'h' }, { 60 * NS_PER_S, 'm' }, { NS_PER_S, 's' } };
	const struct audit_options *options = call->options;
	struct buf text = { 0 };
	struct override override;

	override_read(args, &override);
	if (options->client.json)
		return row;
	if (value_defined(override.replicas))
		show_text(override.replicas, &text);
	else if (value_defined(override.state))
		show_text(override.state, &text);
	if (override.for_ns != 0)
		buf_add_c(&text, text.len == 0 ? "for" : " for");
	for (size_t i = 0; i < ARRAY_LEN(units); i++) {
		if (override.for_ns >= units[i].ns)
			buf_printf(&text, " %llu%c",
			    (unsigned long long)(override.for_ns / units[i].ns), units[i].name);
		override.for_ns %= units[i].ns;
	}
	row = value_object_with(call->arena, row, value_string_c("args"),
	    value_string_c(text.len == 0 ? "-" : arena_strdup(call->arena, buf_cstr(&text))));
	buf_fini(&text);
	return row;
}

/* Annotates the entries from oldest to newest, tracking each object's last spec. */
static struct value
annotate_entries(const struct call *call, struct value rows)
{
	struct value *items = arena_array(call->arena, rows.len, sizeof(*items));
	struct map specs = { 0 }; /* struct put by object key */

	for (uint32_t i = rows.len; i-- > 0;) {
		struct put *put = arena_zalloc(call->arena, sizeof(*put));
		const struct put *before;
		struct row_audit row;

		items[i] = rows.items[i];
		row_audit_read(items[i], &row);
		if (str_starts_with(row.command, STR("override_")))
			items[i] = with_override(call, items[i], row.args);
		if (str_eq_c(row.command, "restore_backup")) {
			map_fini(&specs);
			specs = (struct map){ 0 };
		} else if (str_starts_with(row.command, STR("delete_"))) {
			(void)map_delete(&specs, row.key);
		} else if (str_starts_with(row.command, STR("put_"))) {
			put_read(row.args, put);
			before = map_put(&specs, row.key, put);
			items[i] = with_changes(call, items[i],
			    before == NULL ? VALUE_UNDEF : before->spec, put->spec);
		}
	}
	map_fini(&specs);
	return value_array(items, rows.len);
}

static enum exit_code
run_audit_list(const struct call *call)
{
	static const struct show_column columns[] = {
		{ "NUMBER", "number", false },
		{ "TIME", "time", true },
		{ "USER", "user", false },
		{ "COMMAND", "command", false },
		{ "OBJECT", "key", false },
		{ "DETAILS", "args", false },
		{ "NOTE", "note", false },
		{ "MESSAGE", "text", false },
		{ NULL, NULL, false },
	};
	const struct audit_options *options = call->options;
	uint64_t limit = options->limit == 0 ? DEFAULT_LIMIT : options->limit;
	struct client_rows rows;
	enum exit_code code = client_list(&options->client, call->arena, "audit list",
	    value_object_from(NULL, 0), MIN(limit, (uint64_t)UINT32_MAX) + AUDIT_LOOKBACK, &rows);

	if (code != EXIT_OK)
		return code;
	show_rows(&options->client,
	    value_array(annotate_entries(call, rows.all).items, MIN(limit, (uint64_t)rows.all.len)),
	    columns);
	if (rows.all.len > limit && options->limit == 0)
		show_truncated(&options->client, DEFAULT_LIMIT);
	return EXIT_OK;
}

const struct command command_cluster_audit_list = {
	.name = "cluster audit list",
	.arguments = "",
	.summary = "List audit log entries, newest first",
	.options = audit_table,
	.options_size = sizeof(struct audit_options),
	.run = run_audit_list,
};
