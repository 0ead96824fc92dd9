/* Assigns input JSON Schemas to policy packages, and extends them with the
 * custom metrics of a region's targets. */
#include "api/row/scaling_spec.h"
#include "cli/rego/input_schemas.h"

#include <unistd.h>

#include "cli/manual/topics.h"
#include "api/row/row.h"
#include "decision/pipeline/pipeline.h"

enum { ERRORS_MAX = 10 }; /* errors reported per bundle */

static struct value
schema_read(struct arena *arena, const char *file)
{
	struct value schema;

	MUST(value_from_json(arena, topic_file_text(file), NULL, &schema, NULL) == OK);
	return schema;
}

/* -- Region metrics ------------------------------------------------------- */

static void
add_names(struct arena *arena, struct value names, struct value *properties)
{
	static const struct value any = { .tag = VALUE_TRUE };

	for (uint32_t i = 0; value_defined(names) && i < names.len; i++)
		*properties = value_object_with(arena, *properties, names.pairs[i].key, any);
}

/* Returns a copy of `v` with the value at `path` replaced by `to`. */
static struct value
put_at(struct arena *arena, struct value v, const char *const *path, struct value to)
{
	struct value key = value_string_c(path[0] == NULL ? "" : path[0]);

	return path[0] == NULL ?
	    to :
	    value_object_with(arena, v, key, put_at(arena, value_get(v, key), path + 1, to));
}

/* Returns the schema restricted to the standard metrics and those of the
 * targets in `rows`. */
static struct value
with_metrics(struct arena *arena, struct value schema, struct value rows)
{
	static const char *const metric_paths[][7] = {
		{ "properties", "metrics", NULL },
		{ "properties", "window", "properties", "short", "properties", "metrics", NULL },
	};
	static const char *const any_of[] = { "properties", "metrics", "anyOf", NULL };
	static const char *const inner[] = { "properties", NULL };
	struct value known = value_path_c(schema, any_of).items[0];
	struct value names = value_path_c(known, inner);

	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_target target;

		row_target_read(rows.items[i], &target);
		add_names(arena, scaling_spec_gauges(arena, &target.spec), &names);
		add_names(arena, scaling_spec_queries(arena, &target.spec), &names);
	}
	known = put_at(arena, known, inner, names);
	for (size_t i = 0; i < ARRAY_LEN(metric_paths); i++)
		schema = put_at(arena, schema, metric_paths[i], known);
	return schema;
}

/* Restricts the schema to the region's metrics. A region without targets leaves
 * it unchanged. */
static enum exit_code
fetch_region_metrics(struct arena *arena, const struct client_options *options, const char *region,
    struct value *schema)
{
	struct wire_field args[] = { { "region", value_string_c(region) }, { 0 } };
	struct client_rows rows;
	enum exit_code code = client_list(options, arena, "target list", wire_object(arena, args),
	    0, &rows);

	if (code == EXIT_OK && rows.all.len != 0)
		*schema = with_metrics(arena, *schema, rows.all);
	return code;
}

/* -- Packages ------------------------------------------------------------- */

struct inputs {
	VEC(struct rego_input) list;
	struct value scaling, circuit;
};

/* Assigns a schema to a package. A package that serves both targets and
 * circuits gets the empty schema. */
static void
add_input(struct arena *arena, struct inputs *inputs, const char *package, struct value schema)
{
	for (size_t i = 0; i < inputs->list.n; i++) {
		struct rego_input *other = &inputs->list.items[i];

		if (strcmp(other->package, package) != 0)
			continue;
		if (!value_eq(other->schema, schema))
			other->schema = value_object_from(NULL, 0);
		return;
	}
	avec_push(arena, &inputs->list, ((struct rego_input){ package, schema }));
}

static void
add_bundle(struct arena *arena, struct inputs *inputs, const struct bundle *bundle)
{
	add_input(arena, inputs, bundle->scaling, inputs->scaling);
	add_input(arena, inputs, bundle->circuit, inputs->circuit);
	add_input(arena, inputs, bundle->request, inputs->circuit);
}

/* Adds the packages named in a directory's manifest, even without --bundle.
 * Errors in the bundle are ignored here. */
static void
add_dir(struct arena *arena, struct inputs *inputs, const char *path)
{
	const struct bundle_options opts = { .unverified = true, .empty = true };
	struct bundle bundle;

	if (access(arena_printf(arena, "%s/.manifest", path), R_OK) == 0 &&
	    bundle_read_with(arena, path, &opts, &bundle, NULL) == OK)
		add_bundle(arena, inputs, &bundle);
}

/* Loads the schemas. If `region` is not NULL, contacts the controller that
 * `options` selects. */
static enum exit_code
inputs_init(struct inputs *inputs, struct arena *arena, const struct client_options *options,
    const char *region)
{
	*inputs = (struct inputs){
		.scaling = schema_read(arena, "scaling-input.json"),
		.circuit = schema_read(arena, "circuit-input.json"),
	};
	return region == NULL ? EXIT_OK :
				fetch_region_metrics(arena, options, region, &inputs->scaling);
}

enum exit_code
input_schemas_add(struct arena *arena, const struct policy_paths *paths, const char *region,
    struct rego_options *opts)
{
	const struct client_options options = { .region = region };
	struct inputs inputs;
	enum exit_code code = inputs_init(&inputs, arena, &options, region);

	for (size_t i = 0; i < paths->loaded_bundles->list.n; i++)
		add_bundle(arena, &inputs, &paths->loaded_bundles->list.items[i]);
	for (size_t i = 0; i < paths->n_data; i++)
		add_dir(arena, &inputs, paths->data[i]);
	if (inputs.list.n == 0) {
		add_input(arena, &inputs, "data.scaling", inputs.scaling);
		add_input(arena, &inputs, "data.circuit_breaker", inputs.circuit);
	}
	opts->inputs = inputs.list.items;
	opts->n_inputs = inputs.list.n;
	return code;
}

enum exit_code
input_schemas_check_bundle(struct arena *arena, const struct client_options *options,
    const char *region, const struct bundle *bundle, struct buf *out)
{
	struct rego_options opts = { .print = true, .host = true, .data = bundle->data };
	struct rego_errors errors = { .arena = arena, .limit = ERRORS_MAX };
	struct rego_errors plain_errors = errors;
	struct rego_policy *policy = NULL;
	struct inputs inputs;
	enum exit_code code = inputs_init(&inputs, arena, options, region);

	if (code != EXIT_OK)
		return code;
	add_bundle(arena, &inputs, bundle);
	opts.inputs = inputs.list.items;
	opts.n_inputs = inputs.list.n;
	if (rego_compile(bundle->sources, bundle->n_policies, &opts, &policy, &errors) != OK) {
		opts.n_inputs = 0;
		if (rego_compile(bundle->sources, bundle->n_policies, &opts, &policy,
			&plain_errors) == OK) {
			buf_add_c(out,
			    "Warning: the policies refer to unknown input fields, which are always "
			    "undefined:\n");
			policy_format_errors(&errors, true, out);
		}
	}
	if (policy != NULL)
		policy_warn_circuit_rules(policy, bundle->circuit, out);
	rego_policy_unref(policy);
	return EXIT_OK;
}
