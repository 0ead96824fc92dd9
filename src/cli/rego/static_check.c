/* Supplies the static check with the metrics of a region, and prints its findings. */
#include "cli/rego/static_check.h"

#include "api/row/scaling_spec.h"
#include "cli/rego/loader.h"

static void
add_names(struct arena *arena, struct value names, struct value *all)
{
	for (uint32_t i = 0; value_defined(names) && i < names.len; i++)
		if (value_object_get(*all, names.pairs[i].key) == NULL)
			*all = value_object_with(arena, *all, names.pairs[i].key, value_bool(true));
}

enum exit_code
static_check_fetch_metrics(struct arena *arena, const struct client_options *options,
    struct scope scope, struct value *ret)
{
	struct wire_field args[] = { { "region", value_string(scope.region) },
		{ "namespace", wire_text(scope.namespace) }, { 0 } };
	struct client_rows rows;
	enum exit_code code = client_list(options, arena, "target list", wire_object(arena, args),
	    0, &rows);

	if (code != EXIT_OK)
		return code;
	*ret = rows.all.len == 0 ? VALUE_UNDEF : value_object_from(NULL, 0);
	for (uint32_t i = 0; i < rows.all.len; i++) {
		struct row_target target;
		struct metric_entry entry;

		row_target_read(rows.all.items[i], &target);
		add_names(arena, scaling_spec_gauges(arena, &target.spec), ret);
		add_names(arena, scaling_spec_queries(arena, &target.spec), ret);
		/* These include the metrics from Kubernetes and from plugins. */
		for (uint32_t k = 0; metric_entry_at(target.spec.metrics, k, &entry); k++) {
			struct value_pair name = { value_string(metric_entry_name(arena, &entry)),
				value_bool(true) };

			add_names(arena, value_object_from(&name, 1), ret);
		}
	}
	return EXIT_OK;
}

void
static_check_print_warnings(const struct rego_errors *warnings)
{
	struct buf out = { 0 };

	for (size_t i = 0; i < warnings->list.n; i++) {
		struct rego_errors one = { .list = { .items = &warnings->list.items[i], .n = 1 } };

		buf_add_c(&out, "Warning: ");
		rego_errors_format(&one, &out);
		buf_add_byte(&out, '\n');
	}
	command_print_error(&out);
	buf_fini(&out);
}

bool
static_check_passes(struct arena *arena, const struct bundle *bundle)
{
	struct rego_errors errors = { .arena = arena }, warnings = { .arena = arena };
	const struct policy_check check = { .errors = &errors, .warnings = &warnings };
	struct buf out = { 0 };

	if (policy_check_sources(bundle, &check) == OK) {
		static_check_print_warnings(&warnings);
		return true;
	}
	policy_format_errors(&errors, true, &out);
	command_print_error(&out);
	buf_fini(&out);
	return false;
}
