/* Timeline annotations from the audit log. They mark recent operator changes on
 * the charts, because most incidents start with one. */
#include "api/row/stop.h"
#include "controller/dashboard/internal.h"
#include "controller/evaluator/status_cache.h"

enum { ANNOTATIONS_MAX = 40 };

#define AUDIT_ARGS(FIELD) \
	FIELD(version, U64, OPTIONAL, "bundle version") \
	FIELD(replicas, U64, NO_DEFAULT, "replicas of a target override") \
	FIELD(state, STR, OPTIONAL, "state of a circuit override")
WIRE_STRUCT(audit_args, AUDIT_ARGS)

static const struct {
	enum state_command_kind command;
	const char *kind, *label;
} annotations[] = {
	{ STATE_PUSH_BUNDLE, "bundle", "policy pushed" },
	{ STATE_ACTIVATE_BUNDLE, "bundle", "policy set" },
	{ STATE_ROLLBACK_BUNDLE, "bundle", "policy rolled back" },
	{ STATE_PUT_DATA, "data", "document changed" },
	{ STATE_DELETE_DATA, "data", "document deleted" },
	{ STATE_APPROVE_DATA, "data", "document approved" },
	{ STATE_ROLLBACK_DATA, "data", "document rolled back" },
	{ STATE_PUT_TARGET, "operator", "configured" },
	{ STATE_DELETE_TARGET, "operator", "deleted" },
	{ STATE_OVERRIDE_TARGET, "operator", "overridden" },
	{ STATE_RELEASE_TARGET, "operator", "released" },
	{ STATE_PUT_CIRCUIT, "operator", "configured" },
	{ STATE_DELETE_CIRCUIT, "operator", "deleted" },
	{ STATE_OVERRIDE_CIRCUIT, "operator", "overridden" },
	{ STATE_RELEASE_CIRCUIT, "operator", "released" },
};

static bool
is_about_object(size_t i)
{
	return strcmp(annotations[i].kind, "operator") == 0;
}

/* Returns the scope of a bundle or a document. The key of a document is REGION/PATH, or
 * REGION/NAMESPACE:PATH. */
static struct str
scope_name(const struct row_audit *row, size_t i)
{
	ptrdiff_t colon = str_find(row->key, STR(":"), 0);

	if (strcmp(annotations[i].kind, "bundle") == 0)
		return row->key;
	return colon < 0 ? state_path_scope(row->key).region : str_from(row->key.p, (size_t)colon);
}

/* Returns a label such as "checkout overridden to 12" or "eu policy set to version 14". */
static const char *
short_text(struct arena *arena, struct str key, const char *label, struct value args)
{
	struct audit_args audit_args;
	size_t name = key.len;

	audit_args_read(args, &audit_args);
	while (name > 0 && key.p[name - 1] != '/')
		name--;
	key = stop_is_key(key) ? str_from_c(stop_scope_text(arena, key)) :
				 str_from(key.p + name, key.len - name);
	if (audit_args.version != 0)
		return arena_printf(arena, STR_FMT " %s to version %llu", STR_ARG(key), label,
		    (unsigned long long)audit_args.version);
	if (audit_args.replicas != UINT64_MAX)
		return arena_printf(arena, STR_FMT " %s to %llu", STR_ARG(key), label,
		    (unsigned long long)audit_args.replicas);
	return arena_printf(arena, STR_FMT " %s%s" STR_FMT, STR_ARG(key), label,
	    audit_args.state.len != 0 ? " to " : "", STR_ARG(audit_args.state));
}

static struct value
annotation_value(struct arena *arena, const struct row_audit *row, size_t i)
{
	bool object = is_about_object(i);

	return OBJECT(arena, { "time", value_int(row->time / NS_PER_S) },
	    { "kind", value_string_c(annotations[i].kind) },
	    { "key", object ? value_string(row->key) : VALUE_UNDEF },
	    { "region", value_string(state_path_scope(row->key).region) },
	    { "scope", object ? VALUE_UNDEF : value_string(scope_name(row, i)) },
	    { "user", row_text(row->user) }, { "note", row_text(row->note) },
	    { "label",
		value_string_c(short_text(arena, row->key, annotations[i].label, row->args)) });
}

enum err
timeline_annotations_read(struct region_filter *filter, struct arena *arena, uint64_t first,
    struct value *ret, uint64_t *ret_next, struct diag *diag)
{
	const struct state_list_query query = { .newest_first = true,
		.limit = 3 * ANNOTATIONS_MAX };
	int64_t oldest_ns = clock_wall_ns() - CHART_SPAN_S * NS_PER_S;
	struct value rows, *list = arena_array(arena, ANNOTATIONS_MAX, sizeof(*list));
	enum err e = state_list(filter->view, STATE_TABLE_AUDIT, &query, arena, &rows, diag);
	size_t n = 0;

	*ret_next = first;
	for (uint32_t i = 0; e == OK && i < rows.len && n < ANNOTATIONS_MAX; i++) {
		struct row_audit row;
		size_t k = 0;

		row_audit_read(rows.items[i], &row);
		*ret_next = MAX(*ret_next, row.number + 1);
		if (row.number < first || row.time < oldest_ns)
			break;
		while (k < ARRAY_LEN(annotations) &&
		    !str_eq_c(row.command, state_command_name(annotations[k].command)))
			k++;
		if (k < ARRAY_LEN(annotations) &&
		    region_filter_allows(filter,
			is_about_object(k) ? row.key : scope_name(&row, k)))
			list[n++] = annotation_value(arena, &row, k);
	}
	*ret = value_array(list, n);
	return e;
}
