/* Applies today's admission rules to the stored specs, only in order to report the result. */
#include "controller/admission/stored_specs.h"

#include "api/row/spec.h"
#include "decision/pipeline/pipeline.h"

static enum state_table
get_table(enum row_object kind)
{
	return kind == ROW_CIRCUIT ? STATE_TABLE_CIRCUIT : STATE_TABLE_TARGET;
}

static void
check_row(struct refused_specs *specs, enum row_object kind, struct value row)
{
	const struct value spec = wire_get(row, "spec");
	struct refused_spec refused = { .kind = kind };
	struct diag diag = { 0 };

	if (policy_check_spec(kind, spec, &diag) == OK)
		return;
	refused.key = str_copy(specs->arena, value_str(wire_get(row, "key")));
	refused.error = arena_strdup(specs->arena, diag.text);
	refused.keeps_size = kind == ROW_TARGET && spec_retired_limit(spec) != NULL;
	avec_push(specs->arena, &specs->list, refused);
}

static enum err
check_table(struct refused_specs *specs, struct state_view *view, enum row_object kind)
{
	struct state_list_query query = { .with_namespaces = true };
	struct arena *scratch = arena_new();
	struct state_page page;
	enum err e;

	while ((e = state_list_page(view, get_table(kind), &query, scratch, &page, NULL)) == OK) {
		for (uint32_t i = 0; i < page.rows.len; i++)
			check_row(specs, kind, page.rows.items[i]);
		if (page.next.len == 0)
			break;
		query.after = str_copy(specs->arena, page.next);
		arena_reset(scratch);
	}
	arena_free(scratch);
	return e;
}

static void
check_again(struct refused_specs *specs, struct state_view *view,
    const struct refused_specs *earlier)
{
	struct arena *scratch = arena_new();
	struct value row;

	for (size_t i = 0; i < earlier->list.n; i++) {
		const struct refused_spec *spec = &earlier->list.items[i];

		if (state_get(view, get_table(spec->kind), spec->key, scratch, &row, NULL) == OK)
			check_row(specs, spec->kind, row);
		arena_reset(scratch);
	}
	arena_free(scratch);
}

struct refused_specs
refused_specs_find(struct state_view *view, const struct refused_specs *earlier)
{
	struct refused_specs specs = { .arena = arena_new() };
	struct state_status status;

	if (state_status(view, &status, NULL) != OK)
		return specs;
	if (status.timeline == earlier->timeline)
		check_again(&specs, view, earlier);
	else if (check_table(&specs, view, ROW_TARGET) != OK ||
	    check_table(&specs, view, ROW_CIRCUIT) != OK)
		return specs;
	specs.timeline = status.timeline;
	return specs;
}
