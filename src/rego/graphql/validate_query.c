/* Validates a GraphQL query against a schema (section 5 of the specification),
 * reporting errors in the order of OPA's gqlparser. */
#include "rego/graphql/graphql.h"

#define NAME(v) STR_ARG(value_str(v))

enum { NODE_WORK = 64, INTROSPECTION_MAX = 3 };

void
gql_error(struct gql_check *c, struct value node, const char *fmt, ...)
{
	struct value at = gql_get(node, "Position");
	va_list ap;

	if (c->errors.len > GQL_ERRORS_BYTES_MAX)
		return;
	if (c->errors.len == 0)
		c->first = at;
	else if (at.tag == VALUE_ARRAY)
		buf_printf(&c->errors, "input:%lld:%lld: ", (long long)at.items[0].i,
		    (long long)at.items[1].i);
	else
		buf_add_c(&c->errors, "input: ");
	va_start(ap, fmt);
	buf_vprintf(&c->errors, fmt, ap);
	va_end(ap);
	buf_add_byte(&c->errors, '\n');
}

/* Indexes a list's nodes by their `key` field. The first node of each name wins. */
static void
index_nodes(struct value list, const char *key, struct map *ret)
{
	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len; i++) {
		struct str name = value_str(gql_get(list.items[i], key));

		if (!map_has(ret, name))
			(void)map_put(ret, name, (void *)(uintptr_t)&list.items[i]);
	}
}

const struct value *
gql_fragment(const struct gql_check *c, struct value name)
{
	return map_get(&c->by_name, value_str(name));
}

/* -- nodes ----------------------------------------------------------------- */

enum gql_selection
gql_selection(const struct gql_check *c, struct value node)
{
	/* OPA treats every selection in an AST object as a field. */
	if (!c->parsed || gql_get(node, "Alias").tag == VALUE_STRING)
		return GQL_FIELD;
	return gql_get(node, "Name").tag == VALUE_STRING ? GQL_FRAGMENT_SPREAD : GQL_INLINE;
}

const struct value *
gql_find_field(const struct gql_check *c, const struct gql_type *type, struct value name)
{
	static const struct value_pair type_name[] = {
		{ { .tag = VALUE_STRING, .len = 9, .text = "NamedType" },
		    { .tag = VALUE_STRING, .len = 6, .text = "String" } }
	};
	static const struct value_pair pairs[] = {
		{ { .tag = VALUE_STRING, .len = 4, .text = "Type" },
		    { .tag = VALUE_OBJECT, .len = 1, .pairs = type_name } }
	};
	static const struct value meta = { .tag = VALUE_OBJECT, .len = 1, .pairs = pairs };

	if (gql_is(name, "__typename"))
		return &meta;
	return type == NULL ? NULL : gql_find_by_name(c->ctx, list_value(&type->fields), name);
}

static const struct gql_type *
field_type(const struct gql_check *c, const struct value *field)
{
	return field == NULL ? NULL :
			       gql_type_find(c->schema, gql_type_name(gql_get(*field, "Type")));
}

static bool
is_composite(const struct gql_type *type)
{
	return gql_kind_in(type, "OFU");
}

/* -- arguments and directives ---------------------------------------------- */

/* Reports unknown and missing arguments. `on` and `owner` describe the field or
 * directive in messages. */
static void
check_arguments(struct gql_check *c, struct value node, const struct value *definition,
    const char *on, const char *owner)
{
	struct value args = gql_get(node, "Arguments"), wanted;

	if (definition == NULL)
		return;
	wanted = gql_get(*definition, "Arguments");
	for (uint32_t i = 0; args.tag == VALUE_ARRAY && i < args.len; i++)
		if (gql_find_by_name(c->ctx, wanted, gql_get(args.items[i], "Name")) == NULL)
			gql_error(c, node, "Unknown argument \"" STR_FMT "\" on %s.",
			    NAME(gql_get(args.items[i], "Name")), on);
	for (uint32_t i = 0; wanted.tag == VALUE_ARRAY && i < wanted.len; i++) {
		struct value type = gql_get(wanted.items[i], "Type");
		struct value name = gql_get(wanted.items[i], "Name");

		if (gql_is_required(type) &&
		    gql_get(wanted.items[i], "DefaultValue").tag == VALUE_NULL &&
		    gql_find_by_name(c->ctx, args, name) == NULL)
			gql_error(c, node,
			    "%s argument \"" STR_FMT "\" of type \"" STR_FMT
			    "\" is required, but it was not provided.",
			    owner, NAME(name), NAME(gql_type_text(c->ctx, type)));
	}
}

static void
check_unique(struct gql_check *c, struct value list, const char *noun)
{
	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len; i++) {
		struct value name = gql_get(list.items[i], "Name");

		if (gql_find_by_name(c->ctx, list, name) != &list.items[i])
			gql_error(c, list.items[i],
			    "There can be only one %s named \"" STR_FMT "\".", noun, NAME(name));
	}
}

static void
walk_arguments(struct gql_check *c, struct value node, const struct value *definition)
{
	struct value args = gql_get(node, "Arguments");

	for (uint32_t i = 0; args.tag == VALUE_ARRAY && i < args.len; i++) {
		const struct value *arg = definition == NULL ?
		    NULL :
		    gql_find_by_name(c->ctx, gql_get(*definition, "Arguments"),
			gql_get(args.items[i], "Name"));

		gql_check_value(c, gql_get(args.items[i], "Value"),
		    (struct gql_expected_type){
			.type = arg == NULL ? VALUE_NIL : gql_get(*arg, "Type"),
			.named_type = field_type(c, arg),
			.has_default = arg != NULL && gql_has_default(*arg) });
	}
}

static void
walk_directives(struct gql_check *c, struct value list, const char *location)
{
	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len; i++) {
		struct value node = list.items[i], name = gql_get(node, "Name");
		const struct value *definition = gql_directive_find(c->schema, name);
		const char *on = arena_printf(c->ctx->arena, "directive \"@" STR_FMT "\"",
		    NAME(name));
		const char *owner = arena_printf(c->ctx->arena, "Directive \"@" STR_FMT "\"",
		    NAME(name));

		walk_arguments(c, node, definition);
		if (definition == NULL) {
			gql_error(c, node, "Unknown directive \"@" STR_FMT "\".", NAME(name));
			continue;
		}
		if (!gql_has(c->ctx, gql_get(*definition, "Locations"), value_string_c(location)))
			gql_error(c, node, "Directive \"@" STR_FMT "\" may not be used on %s.",
			    NAME(name), location);
		check_arguments(c, node, definition, on, owner);
		check_unique(c, gql_get(node, "Arguments"), "argument");
	}
	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len; i++) {
		struct value name = gql_get(list.items[i], "Name");
		const struct value *definition = gql_directive_find(c->schema, name);

		if (gql_find_by_name(c->ctx, list, name) != &list.items[i] &&
		    (definition == NULL || gql_get(*definition, "IsRepeatable").tag != VALUE_TRUE))
			gql_error(c, list.items[i],
			    "The directive \"@" STR_FMT
			    "\" can only be used once at this location.",
			    NAME(name));
	}
}

/* -- selections ------------------------------------------------------------ */

static void walk_selections(struct gql_check *c, const struct gql_type *parent, struct value list);

/* Limits nested introspection lists, whose results grow exponentially. */
static bool
is_too_deep(const struct gql_check *c, struct value list, unsigned lists, unsigned depth)
{
	static const char *const names[] = { "fields", "interfaces", "possibleTypes",
		"inputFields" };

	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len; i++) {
		struct value node = list.items[i], name = gql_get(node, "Name");
		enum gql_selection kind = gql_selection(c, node);
		const struct value *fragment;
		unsigned more = 0;

		for (size_t k = 0; kind == GQL_FIELD && k < ARRAY_LEN(names); k++)
			more |= gql_is(name, names[k]);
		fragment = kind == GQL_FRAGMENT_SPREAD ? gql_fragment(c, name) : &node;
		if (lists + more >= INTROSPECTION_MAX || depth == 0 ||
		    !builtin_charge_steps(c->ctx, NODE_WORK) ||
		    (fragment != NULL &&
			is_too_deep(c, gql_get(*fragment, "SelectionSet"), lists + more,
			    depth - 1)))
			return true;
	}
	return false;
}

static void
check_leaf(struct gql_check *c, struct value node, struct value type,
    const struct gql_type *named_type)
{
	struct value name = gql_get(node, "Name");
	bool has = gql_get(node, "SelectionSet").tag == VALUE_ARRAY;

	if (named_type == NULL || gql_kind_in(named_type, "ES") != has)
		return;
	if (has)
		gql_error(c, node,
		    "Field \"" STR_FMT "\" must not have a selection since type \"" STR_FMT
		    "\" has no subfields.",
		    NAME(name), NAME(named_type->name));
	else
		gql_error(c, node,
		    "Field \"" STR_FMT "\" of type \"" STR_FMT
		    "\" must have a selection of subfields. Did you mean \"" STR_FMT " { ... }\"?",
		    NAME(name), NAME(gql_type_text(c->ctx, type)), NAME(name));
}

static void
walk_field(struct gql_check *c, const struct gql_type *parent, struct value node)
{
	struct value name = gql_get(node, "Name");
	const struct value *definition = gql_find_field(c, parent, name);
	const struct gql_type *named_type = field_type(c, definition);
	struct value selections = gql_get(node, "SelectionSet");
	const char *on, *owner;

	walk_arguments(c, node, definition);
	walk_directives(c, gql_get(node, "Directives"), "FIELD");
	walk_selections(c, named_type, selections);
	if (parent != NULL && definition == NULL)
		gql_error(c, node, "Cannot query field \"" STR_FMT "\" on type \"" STR_FMT "\".",
		    NAME(name), NAME(parent->name));
	if ((gql_is(name, "__schema") || gql_is(name, "__type")) &&
	    is_too_deep(c, selections, 0, GQL_WALK_MAX))
		gql_error(c, node, "Maximum introspection depth exceeded");
	gql_check_overlap(c, named_type, selections);
	if (definition != NULL && parent != NULL) {
		on = arena_printf(c->ctx->arena, "field \"" STR_FMT "." STR_FMT "\"",
		    NAME(parent->name), NAME(name));
		owner = arena_printf(c->ctx->arena, "Field \"" STR_FMT "\"", NAME(name));
		check_arguments(c, node, definition, on, owner);
	}
	if (definition != NULL)
		check_leaf(c, node, gql_get(*definition, "Type"), named_type);
	check_unique(c, gql_get(node, "Arguments"), "argument");
}

/* Returns true if some object can have both types. */
static bool
types_overlap(const struct gql_check *c, const struct gql_type *parent, const struct gql_type *type)
{
	if (parent == NULL || type == NULL || !is_composite(parent) || !is_composite(type) ||
	    !builtin_charge_steps(c->ctx, (uint64_t)type->possible.n * (1 + parent->possible.n)))
		return true;
	for (size_t i = 0; i < type->possible.n; i++) {
		if (type->possible.items[i] == parent)
			return true;
		for (size_t k = 0; k < parent->possible.n; k++)
			if (parent->possible.items[k] == type->possible.items[i])
				return true;
	}
	return false;
}

static void
walk_inline(struct gql_check *c, const struct gql_type *parent, struct value node)
{
	struct value name = gql_get(node, "TypeCondition");
	bool has_condition = !gql_is(name, "");
	const struct gql_type *type = has_condition ? gql_type_find(c->schema, name) : parent;

	walk_directives(c, gql_get(node, "Directives"), "INLINE_FRAGMENT");
	walk_selections(c, type, gql_get(node, "SelectionSet"));
	if (has_condition && type != NULL && !is_composite(type))
		gql_error(c, node,
		    "Fragment cannot condition on non composite type \"" STR_FMT "\".", NAME(name));
	if (has_condition && type == NULL)
		gql_error(c, node, "Unknown type \"" STR_FMT "\".", NAME(name));
	gql_check_overlap(c, type, gql_get(node, "SelectionSet"));
	if (has_condition && !types_overlap(c, parent, type))
		gql_error(c, node,
		    "Fragment cannot be spread here as objects of type \"" STR_FMT
		    "\" can never be of type \"" STR_FMT "\".",
		    NAME(parent->name), NAME(name));
}

static void
walk_spread(struct gql_check *c, const struct gql_type *parent, struct value node)
{
	struct value name = gql_get(node, "Name"), on;
	const struct value *fragment = gql_fragment(c, name);
	const struct gql_type *type;

	if (!c->past_first_fragment)
		(void)map_put(&c->used_fragments, value_str(name), c);
	walk_directives(c, gql_get(node, "Directives"), "FRAGMENT_SPREAD");
	if (fragment == NULL) {
		gql_error(c, node, "Unknown fragment \"" STR_FMT "\".", NAME(name));
		return;
	}
	on = gql_get(*fragment, "TypeCondition");
	type = gql_type_find(c->schema, on);
	if (map_put(&c->visited, value_str(name), c) == NULL) {
		walk_directives(c, gql_get(*fragment, "Directives"), "FRAGMENT_DEFINITION");
		walk_selections(c, type, gql_get(*fragment, "SelectionSet"));
	}
	if (!types_overlap(c, parent, type))
		gql_error(c, node,
		    "Fragment \"" STR_FMT "\" cannot be spread here as objects of type \"" STR_FMT
		    "\" can never be of type \"" STR_FMT "\".",
		    NAME(name), NAME(parent->name), NAME(on));
}

static void
walk_selections(struct gql_check *c, const struct gql_type *parent, struct value list)
{
	static void (*const walkers[])(struct gql_check *, const struct gql_type *,
	    struct value) = { [GQL_FIELD] = walk_field,
		[GQL_INLINE] = walk_inline,
		[GQL_FRAGMENT_SPREAD] = walk_spread };

	if (c->depth == GQL_WALK_MAX)
		gql_error(c, VALUE_NIL, "more than %d levels of selections", GQL_WALK_MAX);
	for (uint32_t i = 0;
	    c->depth < GQL_WALK_MAX && !c->halted && list.tag == VALUE_ARRAY && i < list.len; i++) {
		c->halted = !builtin_charge_steps(c->ctx, NODE_WORK) || arena_over(c->ctx->arena);
		c->depth++;
		if (!c->halted)
			walkers[gql_selection(c, list.items[i])](c, parent, list.items[i]);
		c->depth--;
	}
}

/* -- operations ------------------------------------------------------------ */

/* Collects the top-level fields. Returns false at an unknown fragment. */
static bool
top_fields(struct gql_check *c, struct value list, unsigned depth, struct list *ret)
{
	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len && depth > 0; i++) {
		struct value node = list.items[i], name = gql_get(node, "Name");
		enum gql_selection kind = gql_selection(c, node);
		const struct value *source = kind == GQL_FRAGMENT_SPREAD ? gql_fragment(c, name) :
									   &node;

		if (source == NULL || !builtin_charge_steps(c->ctx, NODE_WORK))
			return false;
		if (kind != GQL_FIELD)
			(void)top_fields(c, gql_get(*source, "SelectionSet"), depth - 1, ret);
		else if (gql_find_by_name(c->ctx, list_value(ret), name) == NULL)
			list_add(c->ctx, ret, node);
	}
	return true;
}

static void
check_subscription(struct gql_check *c, struct value node)
{
	struct value name = gql_get(node, "Name");
	struct list fields = { 0 };
	const char *subject = gql_is(name, "") ?
	    "Anonymous Subscription" :
	    arena_printf(c->ctx->arena, "Subscription \"" STR_FMT "\"", NAME(name));

	/* Fragment cycles are reported separately. */
	(void)top_fields(c, gql_get(node, "SelectionSet"), 32, &fields);
	if (fields.n > 1)
		gql_error(c, fields.items[1], "%s must select only one top level field.", subject);
	for (size_t i = 0; i < fields.n; i++)
		if (str_starts_with(value_str(gql_get(fields.items[i], "Name")), STR("__")))
			gql_error(c, fields.items[i],
			    "%s must not select an introspection top level field.", subject);
}

static void
check_variables(struct gql_check *c, bool used)
{
	struct value list = c->variables, name = gql_get(c->operation, "Name");
	const char *in = gql_is(name, "") ?
	    "" :
	    arena_printf(c->ctx->arena, " in operation \"" STR_FMT "\"", NAME(name));

	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len; i++) {
		struct value node = list.items[i];
		struct value variable = gql_get(node, "Variable");
		struct value type = gql_get(node, "Type");
		const struct gql_type *named_type = field_type(c, &node);

		if (!used && !c->used[i])
			gql_error(c, node, "Variable \"$" STR_FMT "\" is never used%s.",
			    NAME(variable), in);
		if (used && map_get(&c->declared, value_str(variable)) != &list.items[i])
			gql_error(c, node, "There can be only one variable named \"$" STR_FMT "\".",
			    NAME(variable));
		if (used && named_type != NULL && !gql_kind_in(named_type, "SEI"))
			gql_error(c, node,
			    "Variable \"$" STR_FMT "\" cannot be non-input type \"" STR_FMT "\".",
			    NAME(variable), NAME(gql_type_text(c->ctx, type)));
	}
}

static void
walk_variables(struct gql_check *c)
{
	struct value list = c->variables;

	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len; i++)
		if (field_type(c, &list.items[i]) == NULL)
			gql_error(c, list.items[i], "Unknown type \"" STR_FMT "\".",
			    NAME(gql_type_name(gql_get(list.items[i], "Type"))));
	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len; i++) {
		struct value node = list.items[i];
		struct value v = gql_get(node, "DefaultValue");

		if (v.tag == VALUE_OBJECT)
			gql_check_value(c, v,
			    (struct gql_expected_type){
				gql_get(node, "Type"), field_type(c, &node), false });
		walk_directives(c, gql_get(node, "Directives"), "VARIABLE_DEFINITION");
	}
}

static void
walk_operation(struct gql_check *c, uint32_t at)
{
	static const char *const locations[] = { "QUERY", "MUTATION", "SUBSCRIPTION", "QUERY" };
	struct value node = c->operations.items[at];
	struct value name = gql_get(node, "Name");
	struct value operation = gql_get(node, "Operation");
	unsigned root = gql_root(operation);
	const struct gql_type *type = root == 3 ? NULL : c->schema->roots[root];

	c->operation = node;
	c->variables = gql_get(node, "VariableDefinitions");
	c->used = mem_zalloc(c->variables.len + 1);
	index_nodes(c->variables, "Variable", &c->declared);
	walk_variables(c);
	walk_directives(c, gql_get(node, "Directives"), locations[root]);
	walk_selections(c, type, gql_get(node, "SelectionSet"));
	if (type == NULL)
		gql_error(c, node, "Schema does not support operation type \"" STR_FMT "\"",
		    NAME(operation));
	if (gql_is(name, "") && c->operations.len > 1)
		gql_error(c, node, "This anonymous operation must be the only defined operation.");
	check_variables(c, false);
	gql_check_overlap(c, type, gql_get(node, "SelectionSet"));
	if (root == 2 && type != NULL)
		check_subscription(c, node);
	if (!gql_is(name, "") &&
	    gql_find_by_name(c->ctx, c->operations, name) != &c->operations.items[at])
		gql_error(c, node, "There can be only one operation named \"" STR_FMT "\".",
		    NAME(name));
	check_variables(c, true);
	mem_free(c->used);
	c->used = NULL;
	map_fini(&c->declared);
	c->declared = (struct map){ 0 };
	c->operation = c->variables = VALUE_NIL;
}

/* -- fragments ------------------------------------------------------------- */

/* The current path of the depth-first search for fragment cycles. */
struct spread_path {
	struct str names[GQL_WALK_MAX + 1];
	unsigned n;
	struct map seen; /* fragments visited on any path */
};

static void find_cycles(struct gql_check *c, struct value list, unsigned depth,
    struct spread_path *path);

static void
report_cycle(struct gql_check *c, struct value spread, const struct spread_path *path, unsigned at)
{
	struct buf via = { 0 };

	for (unsigned i = at + 1; i < path->n; i++)
		buf_printf(&via, "%s\"" STR_FMT "\"", i == at + 1 ? " via " : ", ",
		    STR_ARG(path->names[i]));
	gql_error(c, spread, "Cannot spread fragment \"" STR_FMT "\" within itself" STR_FMT ".",
	    STR_ARG(path->names[at]), STR_ARG(buf_str(&via)));
	buf_fini(&via);
}

static void
follow_spread(struct gql_check *c, struct value spread, unsigned depth, struct spread_path *path)
{
	const struct value name = gql_get(spread, "Name");
	const struct value *fragment = gql_fragment(c, name);

	for (unsigned i = 0; i < path->n; i++)
		if (str_eq(path->names[i], value_str(name))) {
			report_cycle(c, spread, path, i);
			return;
		}
	if (fragment == NULL || map_put(&path->seen, value_str(name), c) != NULL)
		return;
	path->names[path->n++] = value_str(name);
	find_cycles(c, gql_get(*fragment, "SelectionSet"), depth, path);
	path->n--;
}

static void
find_cycles(struct gql_check *c, struct value list, unsigned depth, struct spread_path *path)
{
	if (depth == GQL_WALK_MAX) {
		gql_error(c, VALUE_NIL, "more than %d levels of selections", GQL_WALK_MAX);
		return;
	}
	for (uint32_t i = 0; !c->halted && list.tag == VALUE_ARRAY && i < list.len; i++) {
		struct value node = list.items[i];

		c->halted = !builtin_charge_steps(c->ctx, NODE_WORK + path->n);
		if (c->halted)
			return;
		if (gql_selection(c, node) == GQL_FRAGMENT_SPREAD)
			follow_spread(c, node, depth + 1, path);
		else
			find_cycles(c, gql_get(node, "SelectionSet"), depth + 1, path);
	}
}

/* Returns true if a fragment spreads itself, directly or indirectly. */
static bool
has_cycles(struct gql_check *c)
{
	struct spread_path path = { .n = 0 };

	for (uint32_t i = 0; c->fragments.tag == VALUE_ARRAY && i < c->fragments.len; i++)
		follow_spread(c, c->fragments.items[i], 0, &path);
	map_fini(&path.seen);
	return c->errors.len > 0;
}

static void
walk_fragment(struct gql_check *c, uint32_t at)
{
	struct value node = c->fragments.items[at];
	struct value name = gql_get(node, "Name");
	struct value on = gql_get(node, "TypeCondition");
	const struct gql_type *type = gql_type_find(c->schema, on);

	walk_directives(c, gql_get(node, "Directives"), "FRAGMENT_DEFINITION");
	walk_selections(c, type, gql_get(node, "SelectionSet"));
	c->past_first_fragment = true;
	if (type != NULL && !is_composite(type))
		gql_error(c, node,
		    "Fragment \"" STR_FMT "\" cannot condition on non composite type \"" STR_FMT
		    "\".",
		    NAME(name), NAME(on));
	if (type == NULL)
		gql_error(c, node, "Unknown type \"" STR_FMT "\".", NAME(on));
	if (map_get(&c->used_fragments, value_str(name)) == NULL)
		gql_error(c, node, "Fragment \"" STR_FMT "\" is never used.", NAME(name));
	gql_check_overlap(c, type, gql_get(node, "SelectionSet"));
	if (gql_fragment(c, name) != &c->fragments.items[at])
		gql_error(c, node, "There can be only one fragment named \"" STR_FMT "\".",
		    NAME(name));
}

/* -- documents -- */

/* Reports the errors in OPA's format, which appends the first error's location. */
static enum builtin_status
report_errors(struct gql_check *c)
{
	struct str text = buf_str(&c->errors);

	if (text.len == 0)
		return BUILTIN_OK;
	if (c->first.tag != VALUE_ARRAY)
		return builtin_fail(c->ctx, "GraphQL parse error: input: " STR_FMT, STR_ARG(text));
	if (str_ends_with(text, STR(".\n")))
		text.len -= 2;
	return builtin_fail(c->ctx, STR_FMT " in GraphQL string at location %lld:%lld",
	    STR_ARG(text), (long long)c->first.items[0].i, (long long)c->first.items[1].i);
}

enum builtin_status
gql_check(const struct gql_schema *schema, struct value document, bool parsed)
{
	struct gql_check c = { .ctx = schema->ctx,
		.schema = schema,
		.parsed = parsed,
		.operation = VALUE_NIL,
		.variables = VALUE_NIL,
		.operations = gql_get(document, "Operations"),
		.fragments = gql_get(document, "Fragments") };
	enum builtin_status status;
	bool acyclic;

	index_nodes(c.fragments, "Name", &c.by_name);
	acyclic = !has_cycles(&c); /* later checks assume no cycles */
	for (uint32_t i = 0;
	    acyclic && !c.halted && c.operations.tag == VALUE_ARRAY && i < c.operations.len; i++) {
		walk_operation(&c, i);
		map_fini(&c.visited);
		c.visited = (struct map){ 0 };
	}
	for (uint32_t i = 0;
	    acyclic && !c.halted && c.fragments.tag == VALUE_ARRAY && i < c.fragments.len; i++) {
		walk_fragment(&c, i);
		map_fini(&c.visited);
		c.visited = (struct map){ 0 };
	}
	status = c.halted ? BUILTIN_HALT : report_errors(&c);
	map_fini(&c.used_fragments);
	map_fini(&c.by_name);
	buf_fini(&c.errors);
	return status;
}
