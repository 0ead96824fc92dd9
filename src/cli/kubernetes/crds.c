/* regent cluster crds: generates the CustomResourceDefinitions. The JSON Schemas of target and
 * circuit specs are reduced to the structural schemas that Kubernetes requires, and
 * merged with crd_parts.yaml. All input is compiled in, and therefore trusted. */
#include "api/row/scaling_spec.h"
#include "cli/core/command.h"
#include "api/wire/wire.h"
#include "cli/kubernetes/yaml_output.h"
#include "cli/manual/topics.h"
#include "kubernetes/resources/convert.h"
#include "value/duration.h"
#include "value/yaml/yaml.h"

static struct value structural(struct arena *arena, struct value schema);

static struct value
with(struct arena *arena, struct value object, const char *key, struct value v)
{
	return value_object_with(arena, object, value_string_c(key), v);
}

static struct value
list_of(struct arena *arena, struct value item)
{
	return value_array(arena_memdup(arena, &item, sizeof(item)), 1);
}

static struct value
field_name(struct arena *arena, struct value name)
{
	return value_string(custom_resource_field_name(arena, value_str(name)));
}

/* Lists the fields of a metric that have `role` and that one of `sources` allows: as
 * names, or with `cel` as a CEL expression that counts those that are set. */
static const char *
metric_field_list(struct arena *arena, unsigned role, unsigned sources, bool cel)
{
	const char *list = "";

	for (const struct spec_field *f = spec_metric_fields; f->name != NULL; f++) {
		struct str name = custom_resource_field_name(arena, str_from_c(f->name));

		if (f->role == role && (f->sources & sources) != 0)
			list = arena_printf(arena,
			    cel ? "%s%shas(self." STR_FMT ")" : "%s%s" STR_FMT, list,
			    list[0] == '\0' ? "" : ", ", STR_ARG(name));
	}
	return cel ? arena_printf(arena, "[%s].filter(x, x).size()", list) : list;
}

/* clang-format off */
#define RULE(rule, ...) OBJECT(arena, { "rule", value_string_c(rule) }, \
	{ "message", value_string_c(arena_printf(arena, __VA_ARGS__)) })
/* clang-format on */

/* Returns the rule that ties a field of a metric to the sources that allow it. */
static struct value
metric_field_rule(struct arena *arena, const struct spec_field *field)
{
	struct str name = custom_resource_field_name(arena, str_from_c(field->name));
	bool needs_source = (field->sources & 1u << METRIC_FROM_AGENTS) == 0;
	unsigned sources = needs_source ? field->sources : ~field->sources;

	return RULE(arena_printf(arena, "!has(self." STR_FMT ") || %s %s 0", STR_ARG(name),
			metric_field_list(arena, SPEC_SOURCE, sources, true),
			needs_source ? ">" : "=="),
	    STR_FMT " is %s with: %s", STR_ARG(name), needs_source ? "only valid" : "not valid",
	    metric_field_list(arena, SPEC_SOURCE, sources, false));
}

/* Returns the schema of `metrics` with CEL rules, whose errors are clearer than those
 * of the JSON Schema's `oneOf`. */
static struct value
metrics_schema(struct arena *arena, struct value schema)
{
	VEC(struct value) rules = { 0 };

	avec_push(arena, &rules,
	    RULE("has(self.resource) != has(self.name)", "specify either resource or name"));
	for (unsigned role = SPEC_SOURCE; role <= SPEC_GOAL; role++)
		avec_push(arena, &rules,
		    RULE(arena_printf(arena, "%s <= 1", metric_field_list(arena, role, ~0u, true)),
			"specify at most one of: %s", metric_field_list(arena, role, ~0u, false)));
	for (const struct spec_field *f = spec_metric_fields; f->name != NULL; f++)
		if (f->sources != 0 && f->role != SPEC_SOURCE)
			avec_push(arena, &rules, metric_field_rule(arena, f));
	return value_merge(arena, schema,
	    value_nest(arena, STR("items/x-kubernetes-validations"),
		value_array(rules.items, rules.n)));
}

static struct value
structural_properties(struct arena *arena, struct value properties)
{
	struct value result = value_object_from(NULL, 0);

	for (uint32_t i = 0; i < properties.len; i++) {
		struct value name = field_name(arena, properties.pairs[i].key);
		struct value schema = structural(arena, properties.pairs[i].val);

		if (str_eq_c(value_str(name), "metrics"))
			schema = metrics_schema(arena, schema);
		/* The agent that syncs a resource also scales it. */
		if (!str_eq_c(value_str(name), "actuator"))
			result = value_object_with(arena, result, name, schema);
	}
	return result;
}

/* Returns the keywords that constrain a value itself. A default becomes part of the
 * description: the API server would store it, where it would override the bundle. */
static struct value
structural_constraints(struct arena *arena, struct value schema)
{
	static const char *const keywords[] = { "description", "type", "enum", "pattern", "minimum",
		"maximum", "minLength", "maxLength", "minItems", "maxItems", "minProperties",
		"maxProperties" };
	struct value result = wire_select_fields(arena, schema, keywords, ARRAY_LEN(keywords));
	struct value above = wire_get(schema, "exclusiveMinimum");
	struct buf text = { 0 };

	if (value_defined(wire_get(schema, "enum")))
		result = with(arena, result, "type", value_string_c("string"));
	if (value_defined(above))
		result = value_merge(arena, result,
		    OBJECT(arena, { "minimum", above }, { "exclusiveMinimum", value_bool(true) }));
	if (value_defined(wire_get(schema, "default"))) {
		buf_add_str(&text, wire_str_or(schema, "description", STR("")));
		buf_add_c(&text, "; default ");
		value_to_json(wire_get(schema, "default"), JSON_COMPACT, &text);
		result = with(arena, result, "description",
		    value_copy(arena, value_string(buf_str(&text))));
	}
	buf_fini(&text);
	return result;
}

static struct value
structural(struct arena *arena, struct value schema)
{
	const char *const any_value = "x-kubernetes-preserve-unknown-fields";
	struct value result = structural_constraints(arena, schema);
	struct value type = wire_get(result, "type");
	struct value properties = wire_get(schema, "properties");
	struct value values = wire_get(schema, "additionalProperties");
	struct value required = wire_get(schema, "required");
	struct value *names = arena_array(arena, required.len, sizeof(*names));

	/* A duration is a string or 0. */
	if (type.tag == VALUE_ARRAY &&
	    str_ends_with(wire_str_or(schema, "pattern", STR("")), STR(DURATION_PATTERN)))
		return OBJECT(arena, { "description", wire_get(result, "description") },
		    { "pattern", wire_get(schema, "pattern") },
		    { "x-kubernetes-int-or-string", value_bool(true) });
	/* Kubernetes has no other union types. The controllers validate such a field. */
	if (type.tag != VALUE_STRING)
		return OBJECT(arena, { "description", wire_get(result, "description") },
		    { any_value, value_bool(true) });
	for (uint32_t i = 0; i < required.len; i++)
		names[i] = field_name(arena, required.items[i]);
	if (required.len != 0)
		result = with(arena, result, "required", value_array(names, required.len));
	if (str_eq_c(value_str(type), "array"))
		return with(arena, result, "items", structural(arena, wire_get(schema, "items")));
	if (value_defined(properties))
		return with(arena, result, "properties", structural_properties(arena, properties));
	if (values.tag == VALUE_OBJECT)
		return with(arena, result, "additionalProperties", structural(arena, values));
	return str_eq_c(value_str(type), "object") ?
	    with(arena, result, any_value, value_bool(true)) :
	    result;
}

static struct value
resource_schema(struct arena *arena, struct value parts)
{
	struct value object = value_string_c("object"), spec = wire_get(parts, "spec");
	struct value generated = spec_schema(arena, wire_str_or(parts, "generated", STR("")), true);
	struct value status = OBJECT(arena, { "type", object },
	    { "description", value_string_c("state that the agent last observed") },
	    { "properties", wire_get(parts, "status") });

	if (value_defined(generated))
		spec = value_merge(arena, spec, structural(arena, generated));
	return OBJECT(arena, { "type", object }, { "description", wire_get(parts, "description") },
	    { "required", list_of(arena, value_string_c("spec")) },
	    { "properties", OBJECT(arena, { "spec", spec }, { "status", status }) });
}

static struct value
definition(struct arena *arena, struct value parts)
{
	struct str plural = value_str(wire_get(wire_get(parts, "names"), "plural"));
	struct value version = OBJECT(arena, { "name", value_string_c(CUSTOM_RESOURCE_VERSION) },
	    { "served", value_bool(true) }, { "storage", value_bool(true) },
	    { "subresources", OBJECT(arena, { "status", value_object_from(NULL, 0) }) },
	    { "additionalPrinterColumns", wire_get(parts, "columns") },
	    { "schema", OBJECT(arena, { "openAPIV3Schema", resource_schema(arena, parts) }) });
	/* Deleting a definition would delete all of its resources. */
	struct value annotations = OBJECT(arena,
	    { "helm.sh/resource-policy", value_string_c("keep") });

	return OBJECT(arena, { "apiVersion", value_string_c("apiextensions.k8s.io/v1") },
	    { "kind", value_string_c("CustomResourceDefinition") },
	    { "metadata",
		OBJECT(arena, { "annotations", annotations },
		    { "name",
			value_string_c(arena_printf(arena, STR_FMT "." CUSTOM_RESOURCE_GROUP,
			    STR_ARG(plural))) }) },
	    { "spec",
		OBJECT(arena, { "group", value_string_c(CUSTOM_RESOURCE_GROUP) },
		    { "scope", wire_get(parts, "scope") }, { "names", wire_get(parts, "names") },
		    { "versions", list_of(arena, version) }) });
}

static enum exit_code
crds_run(const struct call *call)
{
	struct buf out = { 0 };
	struct value kinds;

	MUST(yaml_to_data(call->arena, topic_file_text("crd_parts.yaml"), &kinds, NULL) == OK);
	buf_add_c(&out, "# Generated by `regent cluster crds`. Do not edit.\n");
	for (uint32_t i = 0; i < kinds.len; i++) {
		buf_add_c(&out, i == 0 ? "" : "---\n");
		yaml_output_add(definition(call->arena, kinds.items[i]), 0, &out);
	}
	command_print(&out);
	buf_fini(&out);
	return EXIT_OK;
}

static const struct option crds_table[] = { { 0 } };

const struct command command_cluster_crds = {
	.name = "cluster crds",
	.arguments = "",
	.summary = "Print the Kubernetes CustomResourceDefinitions",
	.about =
	    "Prints the definitions of ScalingTarget, Circuit, RuleSet and PolicyBundle for this "
	    "version of Regent. The Helm chart installs the same definitions; use this command if "
	    "you manage CRDs separately.",
	.options = crds_table,
	.run = crds_run,
};
