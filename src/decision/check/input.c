/* Follows references into the input through the schemas of all kinds of input at once. A field that
 * no kind has is an error anywhere. One that only some have depends on the rule that reads it. */
#include <ctype.h>

#include "api/wire/wire.h"
#include "base/typo_suggest.h"
#include "decision/check/internal.h"

/* Schemas */

static struct value
without_field(struct arena *arena, struct value schema, const char *name)
{
	return value_object_with(arena, schema, value_string_c("properties"),
	    value_object_without(arena, wire_get(schema, "properties"), value_string_c(name)));
}

struct fact
input_fact(struct arena *arena)
{
	struct fact input = { .types = TYPE_BIT(TYPE_OBJECT), .field = "input" };

	input.schemas[INPUT_SCALING] = check_schema_read(arena, "scaling-input");
	input.schemas[INPUT_TARGET] = without_field(arena, input.schemas[INPUT_SCALING], "rules");
	input.schemas[INPUT_REQUEST] = check_schema_read(arena, "circuit-input");
	input.schemas[INPUT_CIRCUIT] = without_field(arena, input.schemas[INPUT_REQUEST],
	    "request");
	return input;
}

/* Returns a keyword of an object's schema. The first alternative of `anyOf` describes the whole
 * object; the second only makes OPA's type checker accept custom metrics. */
static struct value
object_keyword(struct value schema, const char *keyword)
{
	struct value alternatives = wire_get(schema, "anyOf");

	return wire_get(value_defined(alternatives) ? alternatives.items[0] : schema, keyword);
}

static struct value
declared_fields(struct value schema)
{
	struct value fields = object_keyword(schema, "properties");

	return value_defined(fields) ? fields : value_object_from(NULL, 0);
}

/* Returns the schema of the member `key`, or undefined if there can be no such member. */
static struct value
member_schema(struct value schema, struct value key)
{
	struct value any = value_object_from(NULL, 0), fields = declared_fields(schema);
	struct value others = object_keyword(schema, "additionalProperties");
	unsigned types = domain_from_schema(schema).types;

	if (types == TYPE_BIT(TYPE_ARRAY))
		return key.tag == VALUE_STRING ? VALUE_UNDEF : wire_get(schema, "items");
	if (types != 0 && types != TYPE_BIT(TYPE_OBJECT))
		return VALUE_UNDEF;
	if (value_defined(key) && value_object_get(fields, key) != NULL)
		return value_get(fields, key);
	if (others.tag == VALUE_OBJECT)
		return others;
	return fields.len == 0 || !value_defined(key) ? any : VALUE_UNDEF;
}

/* Follows a `$ref`. In these schemas, it always names a field at the top of the input. */
static struct value
resolve_ref(struct value input, struct value schema)
{
	struct value ref = wire_get(schema, "$ref");
	size_t skip = strlen("#/properties/");

	if (!value_defined(ref))
		return schema;
	return value_get(declared_fields(input),
	    value_string(str_from(ref.text + skip, ref.len - skip)));
}

/* Returns the kinds of input that have a field. */
static unsigned
inputs_with(const struct fact *field)
{
	unsigned inputs = 0;

	for (int kind = 0; kind < INPUT__COUNT; kind++)
		if (value_defined(field->schemas[kind]))
			inputs |= INPUT_BIT(kind);
	return inputs;
}

void
input_misfit(struct frame *f, const struct fact *field, unsigned wrong, struct finding finding)
{
	struct summary *summary = &f->summary;

	if (wrong == inputs_with(field)) {
		analysis_refuse(f->analysis, finding);
		return;
	}
	summary->unlikely_for |= wrong;
	if (f->has_fallback)
		return;
	if (!f->is_optional)
		summary->undefined_for |= wrong;
	for (int kind = 0; kind < INPUT__COUNT; kind++)
		if ((wrong & INPUT_BIT(kind)) != 0 && summary->misfits[kind] == NULL)
			summary->misfits[kind] = arena_memdup(f->analysis->arena, &finding,
			    sizeof(finding));
}

/* Suggestions */

/* Returns the path of a field named `key` at the top of the input or one level down, or NULL. */
static const char *
find_elsewhere(struct arena *arena, struct value schema, struct value key)
{
	struct value fields = declared_fields(schema);
	const struct value *metrics = value_object_get(fields, value_string_c("metrics"));

	if (value_object_get(fields, key) != NULL)
		return arena_printf(arena, "input." STR_FMT, STR_ARG(value_str(key)));
	/* Other objects repeat the names of metrics, but exist only at some evaluations. */
	if (metrics != NULL && value_object_get(declared_fields(*metrics), key) != NULL)
		return arena_printf(arena, "input.metrics." STR_FMT, STR_ARG(value_str(key)));
	for (uint32_t i = 0; i < fields.len; i++)
		if (value_object_get(declared_fields(fields.pairs[i].val), key) != NULL)
			return arena_printf(arena, "input." STR_FMT "." STR_FMT,
			    STR_ARG(value_str(fields.pairs[i].key)), STR_ARG(value_str(key)));
	return NULL;
}

/* Returns the hint for a field that no kind of input has. */
static const char *
unknown_field_hint(struct analysis *a, const struct fact *parent, struct value key)
{
	struct nearest nearest;

	if (key.tag != VALUE_STRING || parent->types != TYPE_BIT(TYPE_OBJECT))
		return arena_printf(a->arena, "%s is %s", parent->field,
		    types_text(a->arena, parent->types));
	nearest_init(&nearest, value_str(key));
	for (int kind = 0; kind < INPUT__COUNT; kind++) {
		struct value fields = declared_fields(parent->schemas[kind]);
		const char *path = find_elsewhere(a->arena, a->input.schemas[kind], key);

		/* A field of another kind of input would be refused too. */
		if (a->inputs != 0 && (a->inputs & INPUT_BIT(kind)) == 0)
			continue;
		if (path != NULL && fields.len != 0)
			return analysis_suggest(a, str_from_c(path));
		for (uint32_t i = 0; i < fields.len; i++)
			nearest_try(&nearest, value_str(fields.pairs[i].key));
	}
	return nearest_is_related(&nearest) ? analysis_suggest(a, nearest.best) :
					      "`regent help input` lists the fields";
}

/* Returns the hint for a field that only the kinds `inputs` have. */
static const char *
foreign_field_hint(unsigned inputs)
{
	if (inputs == INPUT_BIT(INPUT_REQUEST))
		return "only `exempt`, `allow`, `deny` and `reason` see a single request";
	if (inputs == INPUT_BIT(INPUT_SCALING))
		return "only package scaling sees the results of the rules";
	if ((inputs & INPUTS_OF_CIRCUITS) != 0)
		return "only circuits have this field; a target has input.deployment and "
		       "input.circuits.NAME";
	return "only targets have this field; a circuit has input.name, input.labels and "
	       "input.circuit";
}

/* Custom metrics */

/* Returns true if `name` begins `known`, or is within two edits of it. A different digit is no
 * typo: p95_latency_ms is a metric of its own. */
static bool
is_near_miss(struct str name, struct str known)
{
	enum { EDITS_MAX = 2, PREFIX_MIN = 3 };
	size_t i = 0;

	while (i < MIN(name.len, known.len) && name.p[i] == known.p[i])
		i++;
	if (i == name.len)
		return i >= PREFIX_MIN;
	if (i < known.len && isdigit((unsigned char)name.p[i]) &&
	    isdigit((unsigned char)known.p[i]))
		return false;
	return str_distance(name, known) <= EDITS_MAX;
}

/* Returns a hint if `name` resembles a key of the object `known`, or else NULL. */
static const char *
near_miss_hint(struct analysis *a, struct value name, struct value known)
{
	for (uint32_t i = 0; known.tag == VALUE_OBJECT && i < known.len; i++)
		if (is_near_miss(value_str(name), value_str(known.pairs[i].key)))
			return analysis_suggest(a, value_str(known.pairs[i].key));
	return NULL;
}

/* Judges the name of a metric. A target may have any metric, so that gives at most a warning. A
 * circuit declares none, and sees only the gauges of a target with the same service. */
static void
check_metric_name(struct frame *f, const struct fact *metric, const struct fact *parent,
    struct value name)
{
	struct analysis *a = f->analysis;
	struct value of_targets = declared_fields(parent->schemas[INPUT_TARGET]);
	struct value of_circuits = declared_fields(parent->schemas[INPUT_CIRCUIT]);
	struct value custom = a->options.custom_metrics;
	struct finding finding = { .loc = f->loc };

	if (value_object_get(of_targets, name) != NULL ||
	    value_object_get(of_circuits, name) != NULL)
		return;
	finding.text = arena_printf(a->arena, "%s is no metric of a circuit", metric->field);
	finding.hint = near_miss_hint(a, name, of_circuits);
	f->summary.unlikely_for |= INPUTS_OF_CIRCUITS;
	if (finding.hint != NULL)
		input_misfit(f, metric, INPUTS_OF_CIRCUITS, finding);
	if (value_defined(value_get(custom, name)))
		return;
	if (finding.hint == NULL && !value_defined(custom))
		f->summary.custom_metric = arena_memdup(a->arena, &finding, sizeof(finding));

	finding.hint = near_miss_hint(a, name, of_targets);
	if (finding.hint == NULL)
		finding.hint = near_miss_hint(a, name, custom);
	finding.text = arena_printf(a->arena, "%s is no built-in metric%s", metric->field,
	    value_defined(custom) ? ", and no target of the region declares it" : "");
	if (finding.hint != NULL || value_defined(custom))
		analysis_warn(a, finding);
}

/* Selecting a member */

struct fact
input_select(struct frame *f, const struct fact *parent, struct value key)
{
	struct analysis *a = f->analysis;
	struct fact member = { 0 };
	unsigned inputs;

	/* The schemas say nothing about the inside of a parameter or a request. */
	if (parent->types == 0 || (key.tag == VALUE_STRING && key.len > CHECK_NAME_MAX))
		return member;
	member.field = key.tag == VALUE_STRING ?
	    arena_printf(a->arena, "%s." STR_FMT, parent->field, STR_ARG(value_str(key))) :
	    arena_printf(a->arena, "%s[_]", parent->field);
	for (int kind = 0; kind < INPUT__COUNT; kind++)
		if (value_defined(parent->schemas[kind])) {
			member.schemas[kind] = resolve_ref(a->input.schemas[kind],
			    member_schema(parent->schemas[kind], key));
			member.types |= domain_from_schema(member.schemas[kind]).types;
		}
	inputs = inputs_with(&member);
	if (inputs != inputs_with(parent))
		input_misfit(f, parent, inputs_with(parent) & ~inputs,
		    (struct finding){ f->loc,
			arena_printf(a->arena, "undefined ref: %s", member.field),
			inputs == 0 ? unknown_field_hint(a, parent, key) :
				      foreign_field_hint(inputs) });
	if (inputs == 0)
		return (struct fact){ 0 };
	if (key.tag == VALUE_STRING &&
	    (strcmp(parent->field, "input.metrics") == 0 ||
		strcmp(parent->field, "input.window.short.metrics") == 0))
		check_metric_name(f, &member, parent, key);
	return member;
}
