/* Sets of values for the static check: those that a JSON Schema or a type of the type checker
 * allows, and their descriptions. */
#include <math.h>

#include "api/wire/wire.h"
#include "base/embed.h"
#include "base/typo_suggest.h"
#include "decision/check/internal.h"

static const unsigned char circuit_answer[] = {
#embed "src/decision/policy/schema/circuit-answer.min.json"
};
static const unsigned char circuit_input[] = {
#embed "src/decision/policy/schema/circuit-input.min.json"
};
static const unsigned char scaling_answer[] = {
#embed "src/decision/policy/schema/scaling-answer.min.json"
};
static const unsigned char scaling_input[] = {
#embed "src/decision/policy/schema/scaling-input.min.json"
};

static const struct {
	const char *name;
	struct str text;
} schemas[] = {
	{ "circuit-answer", { (const char *)circuit_answer, sizeof(circuit_answer) } },
	{ "circuit-input", { (const char *)circuit_input, sizeof(circuit_input) } },
	{ "scaling-answer", { (const char *)scaling_answer, sizeof(scaling_answer) } },
	{ "scaling-input", { (const char *)scaling_input, sizeof(scaling_input) } },
};

struct value
check_schema_read(struct arena *arena, const char *name)
{
	struct value schema = VALUE_UNDEF;

	for (size_t i = 0; i < ARRAY_LEN(schemas); i++)
		if (strcmp(schemas[i].name, name) == 0)
			MUST(value_from_json(arena, schemas[i].text, NULL, &schema, NULL) == OK);
	return schema;
}

/* Types */

static const struct {
	const char *name, *text;
} type_names[] = {
	[TYPE_NULL] = { "null", "null" },
	[TYPE_BOOLEAN] = { "boolean", "a boolean" },
	[TYPE_NUMBER] = { "number", "a number" },
	[TYPE_STRING] = { "string", "a string" },
	[TYPE_ARRAY] = { "array", "an array" },
	[TYPE_OBJECT] = { "object", "an object" },
	[TYPE_SET] = { "set", "a set" },
};

static unsigned
types_from_name(struct str name)
{
	for (size_t kind = 0; kind < ARRAY_LEN(type_names); kind++)
		if (str_eq_c(name, type_names[kind].name))
			return TYPE_BIT(kind);
	return str_eq_c(name, "integer") ? TYPE_BIT(TYPE_NUMBER) : 0;
}

unsigned
types_from_type(const struct type *type)
{
	unsigned types = 0;

	if (type == NULL || type->kind > TYPE_UNION)
		return 0;
	if (type->kind != TYPE_UNION)
		return TYPE_BIT(type->kind);
	for (size_t i = 0; i < type->members.n; i++) {
		unsigned member = types_from_type(type->members.items[i]);

		if (member == 0)
			return 0;
		types |= member;
	}
	return types;
}

const char *
types_text(struct arena *arena, unsigned types)
{
	struct buf text = { 0 };

	for (size_t kind = 0; kind < ARRAY_LEN(type_names); kind++)
		if ((types & TYPE_BIT(kind)) != 0)
			buf_printf(&text, "%s%s", text.len == 0 ? "" : " or ",
			    type_names[kind].text);
	return text.len == 0 ? "any value" : buf_move(arena, &text).p;
}

/* Facts */

struct fact
fact_from_value(struct value v)
{
	return (struct fact){ .types = types_from_name(str_from_c(value_type_name(v))),
		.constant = v };
}

const char *
fact_text(struct arena *arena, const struct fact *fact)
{
	struct value v = fact->constant;
	struct buf text = { 0 };

	if (fact->field != NULL)
		return arena_printf(arena, "%s (%s)", fact->field, types_text(arena, fact->types));
	if (value_is_number(v))
		return arena_printf(arena, "%.10g", value_to_double(v));
	if (!value_is_bool(v) && (v.tag != VALUE_STRING || v.len > CHECK_NAME_MAX))
		return types_text(arena, fact->types);
	value_to_rego(v, &text);
	return buf_move(arena, &text).p;
}

/* Domains */

struct domain
domain_from_types(unsigned types)
{
	return (struct domain){ .types = types, .least = -INFINITY, .most = INFINITY };
}

struct domain
domain_from_schema(struct value schema)
{
	struct value type = wire_get(schema, "type");
	struct value least = wire_get(schema, "minimum"), most = wire_get(schema, "maximum");
	struct domain domain = { .least = value_defined(least) ? value_to_double(least) : -INFINITY,
		.most = value_defined(most) ? value_to_double(most) : INFINITY,
		.choices = wire_get(schema, "enum") };

	if (value_defined(domain.choices))
		domain.types = TYPE_BIT(TYPE_STRING);
	if (type.tag == VALUE_STRING)
		domain.types = types_from_name(value_str(type));
	for (uint32_t i = 0; type.tag == VALUE_ARRAY && i < type.len; i++)
		domain.types |= types_from_name(value_str(type.items[i]));
	return domain;
}

bool
domain_admits(const struct domain *domain, const struct fact *fact)
{
	struct value v = fact->constant;

	if (domain->types != 0 && fact->types != 0 && (domain->types & fact->types) == 0)
		return false;
	if (value_is_number(v))
		return value_to_double(v) >= domain->least && value_to_double(v) <= domain->most;
	if (!value_defined(v) || !value_defined(domain->choices))
		return true;
	for (uint32_t i = 0; i < domain->choices.len; i++)
		if (value_eq(domain->choices.items[i], v))
			return true;
	return false;
}

const char *
domain_text(struct arena *arena, const struct domain *domain)
{
	struct buf text = { 0 };

	if (isfinite(domain->most))
		return arena_printf(arena, "a number from %g to %g", domain->least, domain->most);
	if (isfinite(domain->least))
		return arena_printf(arena, "a number of at least %g", domain->least);
	if (!value_defined(domain->choices))
		return types_text(arena, domain->types);
	for (uint32_t i = 0; i < domain->choices.len; i++) {
		if (i != 0)
			buf_add_c(&text, i + 1 == domain->choices.len ? " or " : ", ");
		value_to_rego(domain->choices.items[i], &text);
	}
	return buf_move(arena, &text).p;
}

const char *
domain_hint(struct analysis *a, const struct domain *domain, const struct fact *fact)
{
	struct value v = fact->constant;
	double number = value_is_number(v) ? value_to_double(v) : 0;
	struct nearest nearest;

	if (value_defined(domain->choices)) {
		if (v.tag != VALUE_STRING || v.len > CHECK_NAME_MAX)
			return NULL;
		nearest_init(&nearest, value_str(v));
		for (uint32_t i = 0; i < domain->choices.len; i++)
			nearest_try(&nearest, value_str(domain->choices.items[i]));
		return nearest_is_related(&nearest) ? analysis_suggest(a, nearest.best) : NULL;
	}
	if (domain->most == 1 && number >= 1 && number <= 100)
		return arena_printf(a->arena, "it is a fraction: for %g%%, write %g", number,
		    number / 100);
	if (domain->types == TYPE_BIT(TYPE_NUMBER) && v.tag == VALUE_STRING)
		return "write a number, without quotes or a unit";
	if ((domain->types | fact->types) == (TYPE_BIT(TYPE_NUMBER) | TYPE_BIT(TYPE_STRING)))
		return "convert the string with to_number(), "
		       "or a time with time.parse_rfc3339_ns()";
	if ((domain->types | fact->types) == (TYPE_BIT(TYPE_BOOLEAN) | TYPE_BIT(TYPE_STRING)))
		return "the string \"true\" differs from the boolean true";
	return NULL;
}
