/* Builds and validates a GraphQL schema (section 3 of the specification) as
 * OPA's gqlparser does. It stops at the first error. */
#include "rego/graphql/graphql.h"

#include <stdlib.h>

enum { FIND_WORK = 16 }; /* steps per list element searched */

/* The built-in scalars, directives and introspection types. */
static const char prelude[] =
    "scalar Int scalar Float scalar String scalar Boolean scalar ID directive @defer(if: Boolean = "
    "true, label: String) on FRAGMENT_SPREAD | INLINE_FRAGMENT directive @include(if: Boolean!) on "
    "FIELD | FRAGMENT_SPREAD | INLINE_FRAGMENT directive @skip(if: Boolean!) on FIELD | "
    "FRAGMENT_SPREAD | INLINE_FRAGMENT directive @deprecated(reason: String = \"No longer "
    "supported\") on FIELD_DEFINITION | ARGUMENT_DEFINITION | INPUT_FIELD_DEFINITION | ENUM_VALUE "
    "| DIRECTIVE_DEFINITION directive @specifiedBy(url: String!) on SCALAR directive @oneOf on "
    "INPUT_OBJECT type __Schema { description: String types: [__Type!]! queryType: __Type! "
    "mutationType: __Type subscriptionType: __Type directives: [__Directive!]! } type __Type { "
    "kind: __TypeKind! name: String description: String specifiedByURL: String "
    "fields(includeDeprecated: Boolean = false): [__Field!] interfaces: [__Type!] possibleTypes: "
    "[__Type!] enumValues(includeDeprecated: Boolean = false): [__EnumValue!] "
    "inputFields(includeDeprecated: Boolean = false): [__InputValue!] ofType: __Type isOneOf: "
    "Boolean } enum __TypeKind { SCALAR OBJECT INTERFACE UNION ENUM INPUT_OBJECT LIST NON_NULL } "
    "type __Field { name: String! description: String args(includeDeprecated: Boolean = false): "
    "[__InputValue!]! type: __Type! isDeprecated: Boolean! deprecationReason: String } type "
    "__InputValue { name: String! description: String type: __Type! defaultValue: String "
    "isDeprecated: Boolean! deprecationReason: String } type __EnumValue { name: String! "
    "description: String isDeprecated: Boolean! deprecationReason: String } type __Directive { "
    "name: String! description: String locations: [__DirectiveLocation!]! args(includeDeprecated: "
    "Boolean = false): [__InputValue!]! isRepeatable: Boolean! } enum __DirectiveLocation { QUERY "
    "MUTATION SUBSCRIPTION FIELD FRAGMENT_DEFINITION FRAGMENT_SPREAD INLINE_FRAGMENT "
    "VARIABLE_DEFINITION SCHEMA SCALAR OBJECT FIELD_DEFINITION ARGUMENT_DEFINITION INTERFACE UNION "
    "ENUM ENUM_VALUE INPUT_OBJECT INPUT_FIELD_DEFINITION } "
    /* The implicit fields of the query root. */
    "type __Query { __schema: __Schema! __type(name: String!): __Type }";

/* -- nodes ----------------------------------------------------------------- */

struct value
gql_get(struct value node, const char *name)
{
	const struct value *v = node.tag != VALUE_OBJECT ? NULL : value_object_get_c(node, name);

	return v == NULL ? VALUE_NIL : *v;
}

bool
gql_is(struct value text, const char *expected)
{
	return text.tag == VALUE_STRING && str_eq_c(value_str(text), expected);
}

const struct value *
gql_find_by_name(struct builtin_ctx *ctx, struct value list, struct value name)
{
	if (list.tag != VALUE_ARRAY || !builtin_charge_steps(ctx, (uint64_t)list.len * FIND_WORK))
		return NULL;
	for (uint32_t i = 0; i < list.len; i++)
		if (value_eq(gql_get(list.items[i], "Name"), name))
			return &list.items[i];
	return NULL;
}

bool
gql_has(struct builtin_ctx *ctx, struct value list, struct value text)
{
	if (list.tag != VALUE_ARRAY || !builtin_charge_steps(ctx, (uint64_t)list.len * FIND_WORK))
		return false;
	for (uint32_t i = 0; i < list.len; i++)
		if (value_eq(list.items[i], text))
			return true;
	return false;
}

bool
gql_kind_in(const struct gql_type *type, const char *kinds)
{
	char c = type->kind.len == 0 ? ' ' : type->kind.text[0];

	if (gql_is(type->kind, "INTERFACE"))
		c = 'F';
	return strchr(kinds, c) != NULL;
}

struct value
gql_type_name(struct value type)
{
	while (gql_get(type, "Elem").tag == VALUE_OBJECT)
		type = gql_get(type, "Elem");
	return gql_get(type, "NamedType");
}

bool
gql_is_required(struct value type)
{
	return gql_get(type, "NonNull").tag == VALUE_TRUE;
}

struct value
gql_type_text(struct builtin_ctx *ctx, struct value type)
{
	struct buf out = { 0 }, end = { 0 };
	char *text;

	for (; gql_get(type, "Elem").tag == VALUE_OBJECT; type = gql_get(type, "Elem")) {
		buf_add_byte(&out, '[');
		if (gql_is_required(type))
			buf_add_byte(&end, '!');
		buf_add_byte(&end, ']');
	}
	buf_add_str(&out, value_str(gql_get(type, "NamedType")));
	if (gql_is_required(type))
		buf_add_byte(&out, '!');
	for (size_t i = end.len; i-- > 0;)
		buf_add_byte(&out, end.data[i]);
	text = arena_strndup(ctx->arena, buf_str(&out).p, out.len);
	buf_fini(&out);
	buf_fini(&end);
	return value_string_c(text);
}

bool
gql_has_default(struct value definition)
{
	struct value v = gql_get(definition, "DefaultValue");

	return v.tag == VALUE_OBJECT && !value_eq(gql_get(v, "Kind"), value_int(6));
}

bool
gql_types_compatible(struct value type, struct value wanted, bool required)
{
	for (;;) {
		struct value elem = gql_get(wanted, "Elem");

		if (!value_eq(gql_get(type, "NamedType"), gql_get(wanted, "NamedType")) ||
		    (required && !gql_is_required(type)))
			return false;
		type = gql_get(type, "Elem");
		if (type.tag != VALUE_OBJECT)
			return true;
		if (elem.tag != VALUE_OBJECT)
			return false;
		wanted = elem;
		required = gql_is_required(wanted);
	}
}

unsigned
gql_root(struct value operation)
{
	return gql_is(operation, "query") || gql_is(operation, "") ? 0 :
	    gql_is(operation, "mutation")			   ? 1 :
	    gql_is(operation, "subscription")			   ? 2 :
								     3;
}

struct gql_type *
gql_type_find(const struct gql_schema *s, struct value name)
{
	return name.tag != VALUE_STRING ? NULL : map_get(&s->types, value_str(name));
}

const struct value *
gql_directive_find(const struct gql_schema *s, struct value name)
{
	return name.tag != VALUE_STRING ? NULL : map_get(&s->directives, value_str(name));
}

/* -- errors ---------------------------------------------------------------- */

static void fail(struct gql_schema *s, struct value position, const char *fmt, ...)
    PRINTF_LIKE(3, 4);

static void
fail(struct gql_schema *s, struct value position, const char *fmt, ...)
{
	struct buf text = { 0 };
	va_list ap;

	if (s->failed)
		return;
	s->failed = true;
	buf_add_c(&text, "Error in gqlparser SchemaDocument to Schema conversion: input:");
	if (position.tag == VALUE_ARRAY)
		buf_printf(&text, "%lld:%lld:", (long long)position.items[0].i,
		    (long long)position.items[1].i);
	buf_add_byte(&text, ' ');
	va_start(ap, fmt);
	buf_vprintf(&text, fmt, ap);
	va_end(ap);
	(void)builtin_fail(s->ctx, "%s", buf_cstr(&text));
	buf_fini(&text);
}

#define NAME(v) STR_ARG(value_str(v))
#define AT(node) gql_get(node, "Position")

/* -- types ----------------------------------------------------------------- */

static void
add_type(struct gql_schema *s, struct gql_types *to, struct gql_type *type)
{
	avec_push(s->ctx->arena, to, type);
}

static void
add_all(struct gql_schema *s, struct list *to, struct value from)
{
	for (uint32_t i = 0; from.tag == VALUE_ARRAY && i < from.len; i++)
		list_add(s->ctx, to, from.items[i]);
}

static struct gql_type *
new_type(struct gql_schema *s, struct value node)
{
	struct gql_type *type = arena_zalloc(s->ctx->arena, sizeof(*type));

	type->name = gql_get(node, "Name");
	type->kind = gql_get(node, "Kind");
	type->position = AT(node);
	(void)map_put(&s->types, value_str(type->name), type);
	add_type(s, &s->sorted, type);
	return type;
}

static void
extend_type(struct gql_schema *s, struct gql_type *type, struct value node)
{
	add_all(s, &type->directives, gql_get(node, "Directives"));
	add_all(s, &type->interfaces, gql_get(node, "Interfaces"));
	add_all(s, &type->fields, gql_get(node, "Fields"));
	add_all(s, &type->types, gql_get(node, "Types"));
	add_all(s, &type->values, gql_get(node, "EnumValues"));
}

static void
read_types(struct gql_schema *s, struct value document, bool builtin)
{
	struct value types = gql_get(document, "Definitions");
	struct value extensions = gql_get(document, "Extensions");

	for (uint32_t i = 0; types.tag == VALUE_ARRAY && i < types.len; i++) {
		struct value name = gql_get(types.items[i], "Name");
		struct gql_type *type;

		if (gql_type_find(s, name) != NULL) {
			fail(s, AT(types.items[i]), "Cannot redeclare type " STR_FMT ".",
			    NAME(name));
			return;
		}
		type = new_type(s, types.items[i]);
		type->builtin = builtin;
		extend_type(s, type, types.items[i]);
	}
	for (uint32_t i = 0; extensions.tag == VALUE_ARRAY && i < extensions.len; i++) {
		struct value kind = gql_get(extensions.items[i], "Kind");
		struct gql_type *type = gql_type_find(s, gql_get(extensions.items[i], "Name"));

		if (type == NULL)
			type = new_type(s, extensions.items[i]);
		if (!value_eq(type->kind, kind))
			fail(s, AT(extensions.items[i]),
			    "Cannot extend type " STR_FMT " because the base type is a " STR_FMT
			    ", not " STR_FMT ".",
			    NAME(type->name), NAME(type->kind), NAME(kind));
		extend_type(s, type, extensions.items[i]);
	}
}

/* Computes the possible concrete types of each type. */
static void
find_possible(struct gql_schema *s)
{
	for (size_t i = 0; i < s->sorted.n; i++) {
		struct gql_type *type = s->sorted.items[i], *other;

		for (size_t k = 0; k < type->types.n; k++) {
			other = gql_type_find(s, type->types.items[k]);
			if (other != NULL)
				add_type(s, &type->possible, other);
		}
		for (size_t k = 0; k < type->interfaces.n; k++) {
			other = gql_type_find(s, type->interfaces.items[k]);
			if (other != NULL)
				add_type(s, &other->possible, type);
		}
		if (gql_kind_in(type, "OI"))
			add_type(s, &type->possible, type);
	}
}

/* -- directives ------------------------------------------------------------ */

static void
read_directives(struct gql_schema *s, struct value document, bool builtin)
{
	static const char *const predefined[] = { "defer", "deprecated", "include", "oneOf", "skip",
		"specifiedBy" };
	struct value list = gql_get(document, "Directives");
	struct value extensions = gql_get(document, "DirectiveExtensions");

	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len; i++) {
		struct value name = gql_get(list.items[i], "Name");
		bool duplicate = gql_directive_find(s, name) != NULL && !builtin;

		for (size_t k = 0; k < ARRAY_LEN(predefined); k++)
			duplicate = duplicate && !gql_is(name, predefined[k]);
		if (duplicate)
			fail(s, AT(list.items[i]), "Cannot redeclare directive " STR_FMT ".",
			    NAME(name));
		(void)map_put(&s->directives, value_str(name), (void *)(uintptr_t)&list.items[i]);
	}
	for (uint32_t i = 0; extensions.tag == VALUE_ARRAY && i < extensions.len; i++)
		if (gql_directive_find(s, gql_get(extensions.items[i], "Name")) == NULL)
			fail(s, AT(extensions.items[i]),
			    "Cannot extend directive @" STR_FMT " because it is not defined.",
			    NAME(gql_get(extensions.items[i], "Name")));
}

/* -- checks ---------------------------------------------------------------- */

static void
check_name(struct gql_schema *s, struct value node)
{
	struct value name = gql_get(node, "Name");

	if (str_starts_with(value_str(name), STR("__")))
		fail(s, AT(node),
		    "Name \"" STR_FMT
		    "\" must not begin with \"__\", which is reserved by GraphQL introspection.",
		    NAME(name));
}

/* Rejects duplicate object fields. The nesting of values bounds the recursion. */
static void
check_value(struct gql_schema *s, struct value v)
{
	struct value children = gql_get(v, "Children");
	bool object = value_eq(gql_get(v, "Kind"), value_int(9));

	if (!builtin_charge_steps(s->ctx, 16))
		s->failed = s->halted = true;
	for (uint32_t i = 0; children.tag == VALUE_ARRAY && !s->failed && i < children.len; i++) {
		struct value name = gql_get(children.items[i], "Name");

		if (object && gql_find_by_name(s->ctx, children, name) != &children.items[i])
			fail(s, AT(children.items[i]),
			    "There can be only one input field named \"" STR_FMT "\".", NAME(name));
		check_value(s, gql_get(children.items[i], "Value"));
	}
}

static void
check_directive_arguments(struct gql_schema *s, struct value use, struct value definition)
{
	struct value args = gql_get(use, "Arguments");
	struct value wanted = gql_get(definition, "Arguments");
	struct value name = gql_get(use, "Name");

	for (uint32_t i = 0; args.tag == VALUE_ARRAY && i < args.len; i++) {
		struct value arg = gql_get(args.items[i], "Name");

		if (gql_find_by_name(s->ctx, wanted, arg) == NULL)
			fail(s, AT(args.items[i]),
			    "Undefined argument " STR_FMT " for directive " STR_FMT ".", NAME(arg),
			    NAME(name));
		if (gql_find_by_name(s->ctx, args, arg) != &args.items[i])
			fail(s, AT(args.items[i]),
			    "There can be only one argument named " STR_FMT ".", NAME(arg));
	}
	for (uint32_t i = 0; wanted.tag == VALUE_ARRAY && i < wanted.len; i++) {
		struct value arg = gql_get(wanted.items[i], "Name");
		const struct value *given = gql_find_by_name(s->ctx, args, arg);

		if (gql_is_required(gql_get(wanted.items[i], "Type")) &&
		    gql_get(wanted.items[i], "DefaultValue").tag == VALUE_NULL &&
		    (given == NULL ||
			value_eq(gql_get(gql_get(*given, "Value"), "Kind"), value_int(6))))
			fail(s, AT(use),
			    "Argument " STR_FMT " for directive " STR_FMT " cannot be null.",
			    NAME(arg), NAME(name));
	}
	for (uint32_t i = 0; args.tag == VALUE_ARRAY && i < args.len; i++)
		check_value(s, gql_get(args.items[i], "Value"));
}

/* Checks the directives applied to one definition. `self` is the directive
 * being defined, or null. `once` rejects repeats of a non-repeatable directive;
 * it is false only for types. */
static void
check_directives(struct gql_schema *s, struct value list, const char *location, struct value self,
    bool once)
{
	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len && !s->failed; i++) {
		struct value use = list.items[i], name = gql_get(use, "Name");
		const struct value *definition = gql_directive_find(s, name);

		check_name(s, use);
		if (self.tag == VALUE_STRING && value_eq(self, name))
			fail(s, AT(use), "Directive " STR_FMT " cannot refer to itself.",
			    NAME(name));
		if (definition == NULL) {
			fail(s, AT(use), "Undefined directive " STR_FMT ".", NAME(name));
			return;
		}
		if (once && gql_find_by_name(s->ctx, list, name) != &list.items[i] &&
		    gql_get(*definition, "IsRepeatable").tag != VALUE_TRUE)
			fail(s, AT(use),
			    "The directive " STR_FMT " can only be used once at this location.",
			    NAME(name));
		if (!gql_has(s->ctx, gql_get(*definition, "Locations"), value_string_c(location)))
			fail(s, AT(use), "Directive " STR_FMT " is not applicable on %s.",
			    NAME(name), location);
		check_directive_arguments(s, use, *definition);
	}
}

static void
check_type_reference(struct gql_schema *s, struct value node)
{
	struct value type = gql_get(node, "Type"), name = gql_type_name(type);

	if (gql_type_find(s, name) == NULL)
		fail(s, AT(type), "Undefined type " STR_FMT ".",
		    NAME(name.tag == VALUE_STRING ? name : value_string_c("")));
}

static void
check_arguments(struct gql_schema *s, struct value args, struct value self)
{
	for (uint32_t i = 0; args.tag == VALUE_ARRAY && i < args.len && !s->failed; i++) {
		struct value arg = args.items[i], type = gql_get(arg, "Type");
		const struct gql_type *named_type = gql_type_find(s, gql_type_name(type));

		check_name(s, arg);
		check_type_reference(s, arg);
		check_value(s, gql_get(arg, "DefaultValue"));
		if (named_type != NULL && !gql_kind_in(named_type, "SEI"))
			fail(s, AT(arg),
			    "cannot use " STR_FMT " as argument " STR_FMT " because " STR_FMT
			    " is not a valid input type",
			    NAME(gql_type_text(s->ctx, type)), NAME(gql_get(arg, "Name")),
			    NAME(named_type->kind));
		check_directives(s, gql_get(arg, "Directives"), "ARGUMENT_DEFINITION", self, true);
	}
}

/* Returns the first node that repeats an earlier name, or NULL. */
static const struct value *
find_duplicate(const struct gql_schema *s, struct value list)
{
	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len; i++)
		if (gql_find_by_name(s->ctx, list, gql_get(list.items[i], "Name")) !=
		    &list.items[i])
			return &list.items[i];
	return NULL;
}

static void
check_fields(struct gql_schema *s, const struct gql_type *type)
{
	bool input = gql_is(type->kind, "INPUT_OBJECT");

	for (size_t i = 0; i < type->fields.n && !s->failed; i++) {
		struct value field = type->fields.items[i];
		struct value args = gql_get(field, "Arguments");
		const struct value *duplicate = find_duplicate(s, args);

		check_name(s, field);
		check_type_reference(s, field);
		check_value(s, gql_get(field, "DefaultValue"));
		if (duplicate != NULL)
			fail(s, AT(*duplicate),
			    "Argument " STR_FMT "." STR_FMT "(" STR_FMT
			    ":) can only be defined once.",
			    NAME(type->name), NAME(gql_get(field, "Name")),
			    NAME(gql_get(*duplicate, "Name")));
		check_arguments(s, args, VALUE_NIL);
		check_directives(s, gql_get(field, "Directives"),
		    input ? "INPUT_FIELD_DEFINITION" : "FIELD_DEFINITION", VALUE_NIL, true);
	}
}

/* Returns true if the field's type is a subtype of the type in the interface. */
static bool
is_covariant(const struct gql_schema *s, struct value wanted, struct value type)
{
	for (;;) {
		struct value name = gql_get(wanted, "NamedType");
		const struct gql_type *named_type = gql_type_find(s, name);

		if (gql_is_required(wanted) && !gql_is_required(type))
			return false;
		if (!gql_is(name, "")) {
			struct value own = gql_get(type, "NamedType");

			if (named_type != NULL &&
			    !builtin_charge_steps(s->ctx, FIND_WORK * named_type->possible.n))
				return false;
			for (size_t i = 0; named_type != NULL && i < named_type->possible.n; i++)
				if (value_eq(named_type->possible.items[i]->name, own))
					return true;
			return value_eq(name, own);
		}
		wanted = gql_get(wanted, "Elem");
		type = gql_get(type, "Elem");
		if (wanted.tag != VALUE_OBJECT || type.tag != VALUE_OBJECT)
			return false;
	}
}

/* Checks a field's arguments against those in the interface. */
static void
check_signature(struct gql_schema *s, const struct gql_type *type, const struct gql_type *iface,
    struct value wanted, struct value found)
{
	struct value args = gql_get(wanted, "Arguments");
	struct value own = gql_get(found, "Arguments");
	struct value field = gql_get(wanted, "Name");

	for (uint32_t i = 0; args.tag == VALUE_ARRAY && i < args.len; i++) {
		struct value name = gql_get(args.items[i], "Name");
		struct value a = gql_get(args.items[i], "Type");
		const struct value *arg = gql_find_by_name(s->ctx, own, name);

		if (arg == NULL)
			fail(s, AT(found),
			    "For " STR_FMT " to implement " STR_FMT " the field " STR_FMT
			    " must have the same arguments but it is missing " STR_FMT ".",
			    NAME(type->name), NAME(iface->name), NAME(field), NAME(name));
		else if (!gql_types_compatible(a, gql_get(*arg, "Type"),
			     gql_is_required(gql_get(*arg, "Type"))))
			fail(s, AT(*arg),
			    "For " STR_FMT " to implement " STR_FMT " the field " STR_FMT
			    " must have the same arguments but " STR_FMT " has the wrong type.",
			    NAME(type->name), NAME(iface->name), NAME(field), NAME(name));
	}
	for (uint32_t i = 0; own.tag == VALUE_ARRAY && i < own.len; i++) {
		struct value name = gql_get(own.items[i], "Name");

		if (gql_find_by_name(s->ctx, args, name) == NULL &&
		    gql_is_required(gql_get(own.items[i], "Type")) &&
		    gql_get(own.items[i], "DefaultValue").tag == VALUE_NULL)
			fail(s, AT(own.items[i]),
			    "For " STR_FMT " to implement " STR_FMT
			    " any additional arguments on " STR_FMT
			    " must be optional or have a default value but " STR_FMT
			    " is required.",
			    NAME(type->name), NAME(iface->name), NAME(field), NAME(name));
	}
}

static void
check_interface(struct gql_schema *s, const struct gql_type *type, const struct gql_type *iface)
{
	struct value own = list_value(&type->fields);

	for (size_t i = 0; i < iface->fields.n && !s->failed; i++) {
		struct value wanted = iface->fields.items[i];
		struct value name = gql_get(wanted, "Name");
		const struct value *found = gql_find_by_name(s->ctx, own, name);

		if (found == NULL) {
			fail(s, type->position,
			    "For " STR_FMT " to implement " STR_FMT
			    " it must have a field called " STR_FMT ".",
			    NAME(type->name), NAME(iface->name), NAME(name));
			return;
		}
		if (!is_covariant(s, gql_get(wanted, "Type"), gql_get(*found, "Type")))
			fail(s, AT(*found),
			    "For " STR_FMT " to implement " STR_FMT " the field " STR_FMT
			    " must have type " STR_FMT ".",
			    NAME(type->name), NAME(iface->name), NAME(name),
			    NAME(gql_type_text(s->ctx, gql_get(wanted, "Type"))));
		check_signature(s, type, iface, wanted, *found);
	}
}

static void
check_interfaces(struct gql_schema *s, const struct gql_type *type)
{
	for (size_t i = 0; i < type->interfaces.n && !s->failed; i++) {
		struct value name = type->interfaces.items[i];
		const struct gql_type *iface = gql_type_find(s, name);

		if (gql_has(s->ctx, value_array(type->interfaces.items, (uint32_t)i), name))
			fail(s, type->position,
			    "Type " STR_FMT " can only implement " STR_FMT " once.",
			    NAME(type->name), NAME(name));
		if (iface == NULL) {
			fail(s, type->position, "Undefined type \"" STR_FMT "\".", NAME(name));
			return;
		}
		if (!gql_kind_in(iface, "F"))
			fail(s, type->position,
			    "\"" STR_FMT "\" is a non interface type " STR_FMT ".", NAME(name),
			    NAME(iface->kind));
		if (iface == type)
			fail(s, type->position,
			    "Type " STR_FMT
			    " cannot implement itself because it would create a circular "
			    "reference.",
			    NAME(name));
		check_interface(s, type, iface);
		for (size_t k = 0; k < iface->interfaces.n; k++) {
			struct value above = iface->interfaces.items[k];

			if (gql_has(s->ctx, list_value(&type->interfaces), above))
				continue;
			if (value_eq(above, type->name))
				fail(s, type->position,
				    "Type " STR_FMT " cannot implement " STR_FMT
				    " because it would create a circular reference.",
				    NAME(type->name), NAME(name));
			fail(s, type->position,
			    "Type " STR_FMT " must implement " STR_FMT
			    " because it is implemented by " STR_FMT ".",
			    NAME(type->name), NAME(above), NAME(name));
		}
	}
}

/* Checks that a type has members and that their kinds are valid. */
static void
check_content(struct gql_schema *s, const struct gql_type *type)
{
	static const char *const wanted[] = { "fields", "unique enum values", "input fields",
		"member types" };
	const struct list *lists[] = { &type->fields, &type->values, &type->fields, &type->types };
	bool input = gql_kind_in(type, "I");
	size_t i = gql_kind_in(type, "OF") ? 0 : gql_kind_in(type, "E") ? 1 : input ? 2 : 3;

	if (!gql_kind_in(type, "S") && lists[i]->n == 0)
		fail(s, type->position, STR_FMT " " STR_FMT ": must define one or more %s.",
		    NAME(type->kind), NAME(type->name), wanted[i]);
	for (size_t k = 0; i % 2 == 0 && k < type->fields.n; k++) {
		struct value field = type->fields.items[k];
		const struct gql_type *named_type = gql_type_find(s,
		    gql_type_name(gql_get(field, "Type")));

		if (named_type != NULL && !gql_kind_in(named_type, input ? "SEI" : "SOFUE"))
			fail(s, AT(field), STR_FMT " " STR_FMT ": field must be one of %s.",
			    NAME(input ? named_type->kind : type->kind),
			    NAME(input ? gql_get(field, "Name") : type->name),
			    input ? "SCALAR, ENUM, INPUT_OBJECT" :
				    "SCALAR, OBJECT, INTERFACE, UNION, ENUM");
	}
	for (size_t k = 0; i == 1 && k < type->values.n; k++) {
		struct value v = type->values.items[k];
		struct value name = gql_get(v, "Name");

		check_name(s, v);
		if (gql_is(name, "true") || gql_is(name, "false") || gql_is(name, "null"))
			fail(s, AT(v), STR_FMT " " STR_FMT ": non-enum value " STR_FMT ".",
			    NAME(type->kind), NAME(type->name), NAME(name));
		check_directives(s, gql_get(v, "Directives"), "ENUM_VALUE", VALUE_NIL, true);
	}
}

static void
check_type(struct gql_schema *s, const struct gql_type *type)
{
	const struct value *duplicate;
	char kind[32];

	if (!builtin_charge_steps(s->ctx, 64))
		s->failed = s->halted = true;
	check_fields(s, type);
	for (size_t i = 0; i < type->types.n && !s->failed; i++) {
		const struct gql_type *named_type = gql_type_find(s, type->types.items[i]);

		if (named_type == NULL)
			fail(s, type->position, "Undefined type \"" STR_FMT "\".",
			    NAME(type->types.items[i]));
		else if (!gql_kind_in(named_type, "O"))
			fail(s, type->position, STR_FMT " type \"" STR_FMT "\" must be OBJECT.",
			    NAME(type->kind), NAME(type->types.items[i]));
	}
	check_interfaces(s, type);
	check_content(s, type);
	duplicate = find_duplicate(s, list_value(&type->fields));
	if (duplicate != NULL)
		fail(s, AT(*duplicate), "Field " STR_FMT "." STR_FMT " can only be defined once.",
		    NAME(type->name), NAME(gql_get(*duplicate, "Name")));
	duplicate = find_duplicate(s, list_value(&type->values));
	if (duplicate != NULL)
		fail(s, AT(*duplicate),
		    "Enum value " STR_FMT "." STR_FMT " can only be defined once.",
		    NAME(type->name), NAME(gql_get(*duplicate, "Name")));
	for (size_t i = 0; i < type->types.n; i++)
		if (gql_has(s->ctx, value_array(type->types.items, (uint32_t)i),
			type->types.items[i]))
			fail(s, type->position,
			    "Union type " STR_FMT " can only include type " STR_FMT " once.",
			    NAME(type->name), NAME(type->types.items[i]));
	if (!type->builtin && str_starts_with(value_str(type->name), STR("__")))
		fail(s, type->position,
		    "Name \"" STR_FMT
		    "\" must not begin with \"__\", which is reserved by GraphQL introspection.",
		    NAME(type->name));
	snprintf(kind, sizeof(kind), STR_FMT, NAME(type->kind));
	check_directives(s, list_value(&type->directives), kind, VALUE_NIL, false);
}

/* Returns true if all required input object fields of the type are known to be
 * finite. */
static bool
input_is_finite(const struct gql_schema *s, const struct gql_type *type)
{
	for (size_t i = 0; gql_kind_in(type, "I") && i < type->fields.n; i++) {
		struct value named_type = gql_get(type->fields.items[i], "Type");
		const struct gql_type *inner = gql_type_find(s, gql_get(named_type, "NamedType"));

		if (gql_is_required(named_type) && inner != NULL && !inner->is_finite &&
		    gql_kind_in(inner, "I"))
			return false;
	}
	return true;
}

/* Rejects cycles of required input fields, by computing the finite types as a
 * fixed point. */
static void
check_inputs(struct gql_schema *s)
{
	bool changed = true;

	while (changed && !s->failed) {
		changed = false;
		for (size_t i = 0; i < s->sorted.n && !s->failed; i++) {
			struct gql_type *type = s->sorted.items[i];

			if (type->is_finite)
				continue;
			if (!builtin_charge_steps(s->ctx, FIND_WORK * (1 + type->fields.n)))
				s->failed = s->halted = true;
			type->is_finite = input_is_finite(s, type);
			changed |= type->is_finite;
		}
	}
	for (size_t i = 0; i < s->sorted.n; i++)
		if (!s->sorted.items[i]->is_finite)
			fail(s, s->sorted.items[i]->position,
			    "Cannot reference Input Object \"" STR_FMT
			    "\" within itself through a series of non-null fields",
			    NAME(s->sorted.items[i]->name));
}

static void
check_directive_definitions(struct gql_schema *s, struct value list)
{
	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len && !s->failed; i++) {
		struct value node = list.items[i], name = gql_get(node, "Name");
		const struct value *duplicate = find_duplicate(s, gql_get(node, "Arguments"));

		check_name(s, node);
		if (duplicate != NULL)
			fail(s, AT(*duplicate),
			    "Argument @" STR_FMT "(" STR_FMT ":) can only be defined once.",
			    NAME(name), NAME(gql_get(*duplicate, "Name")));
		check_directives(s, gql_get(node, "Directives"), "DIRECTIVE_DEFINITION", name,
		    true);
		check_arguments(s, gql_get(node, "Arguments"), name);
	}
}

/* -- root operation types -- */

static void
read_roots(struct gql_schema *s, struct value list, bool given[3])
{
	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len; i++) {
		struct value roots = gql_get(list.items[i], "OperationTypes");

		for (uint32_t k = 0; roots.tag == VALUE_ARRAY && k < roots.len; k++) {
			struct value node = roots.items[k];
			struct value operation = gql_get(node, "Operation");
			struct value name = gql_get(node, "Type");
			struct gql_type *type = gql_type_find(s, name);
			unsigned root = gql_root(operation);

			if (root < 3 && given[root])
				fail(s, AT(node),
				    "There can be only one " STR_FMT " type in schema.",
				    NAME(operation));
			if (type == NULL)
				fail(s, AT(node),
				    "Schema root " STR_FMT " refers to a type " STR_FMT
				    " that does not exist.",
				    NAME(operation), NAME(name));
			if (root < 3) {
				given[root] = true;
				s->roots[root] = type;
			}
		}
		check_directives(s, gql_get(list.items[i], "Directives"), "SCHEMA", VALUE_NIL,
		    true);
	}
}

static void
check_roots(struct gql_schema *s)
{
	static const char *const names[] = { "Query", "Mutation", "Subscription" };
	struct gql_type *own = gql_type_find(s, value_string_c("__Query"));

	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		if (s->roots[i] != NULL && !gql_kind_in(s->roots[i], "O"))
			fail(s, s->roots[i]->position,
			    "%s root type must be Object type%s, it cannot be " STR_FMT ".",
			    names[i], i == 0 ? "" : " if provided", NAME(s->roots[i]->name));
	if (s->roots[0] != NULL && own != NULL)
		for (size_t i = 0; i < own->fields.n; i++)
			list_add(s->ctx, &s->roots[0]->fields, own->fields.items[i]);
	(void)map_delete(&s->types, STR("__Query"));
}

/* -- entry points -- */

static int
by_name(const void *a, const void *b)
{
	const struct gql_type *const *x = a, *const *y = b;

	return value_cmp((*x)->name, (*y)->name);
}

enum builtin_status
gql_schema_build(struct gql_schema *s, struct value document)
{
	static const char *const names[] = { "Query", "Mutation", "Subscription" };
	struct value own, schemas = gql_get(document, "Schema");
	bool given[3] = { false };
	enum builtin_status status;

	status = gql_parse_schema(s->ctx, str_from(prelude, sizeof(prelude) - 1), &own);
	if (status != BUILTIN_OK)
		return status;
	read_types(s, own, true);
	read_types(s, document, false);
	find_possible(s);
	read_directives(s, own, true);
	read_directives(s, document, false);
	if (schemas.len > 1 && schemas.tag == VALUE_ARRAY)
		fail(s, AT(schemas.items[1]),
		    "Cannot have multiple schema entry points, consider schema extensions "
		    "instead.");
	read_roots(s, schemas, given);
	read_roots(s, gql_get(document, "SchemaExtension"), given);
	qsort(s->sorted.items, s->sorted.n, sizeof(*s->sorted.items), by_name);
	for (size_t i = 0; i < s->sorted.n && !s->failed; i++)
		if (!s->sorted.items[i]->builtin)
			check_type(s, s->sorted.items[i]);
	if (!s->failed)
		check_inputs(s);
	check_directive_definitions(s, gql_get(document, "Directives"));
	for (size_t i = 0; i < ARRAY_LEN(names) && schemas.tag == VALUE_NULL; i++)
		if (s->roots[i] == NULL)
			s->roots[i] = gql_type_find(s, value_string_c(names[i]));
	if (!s->failed)
		check_roots(s);
	return s->halted ? BUILTIN_HALT : s->failed ? BUILTIN_ERROR : BUILTIN_OK;
}

void
gql_schema_fini(struct gql_schema *s)
{
	map_fini(&s->types);
	map_fini(&s->directives);
}
