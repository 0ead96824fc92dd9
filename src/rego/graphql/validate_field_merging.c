/* The "overlapping fields can be merged" rule (GraphQL section 5.3.2). Fields
 * with one response name must have compatible types. Unless their parent types
 * are disjoint, they must also be the same field with the same arguments.
 * Subselections are compared recursively.
 *
 * The caller has ruled out fragment cycles. Fuel limits the number of
 * comparisons. */
#include <stdlib.h>

#include "rego/graphql/graphql.h"

#define NAME(v) STR_ARG(value_str(v))

enum { PAIR_WORK = 32 };

struct fields {
	struct selected_field *items;
	size_t n, cap;
};

/* A selected field, with the data for pairwise comparisons computed once. */
struct selected_field {
	struct value node, name; /* `name` is the response name (alias) */
	struct value field; /* the field name in the schema */
	struct str arguments; /* canonical text, for equality tests */
	const struct gql_type *parent;
	const struct value *definition; /* or NULL */
	struct fields *below; /* subfields; computed on demand */
};

static void
add(struct gql_check *c, struct fields *fields, struct selected_field field)
{
	avec_push(c->ctx->arena, fields, field);
}

static bool
charge_step(struct gql_check *c)
{
	c->halted = c->halted || !builtin_charge_steps(c->ctx, PAIR_WORK) ||
	    arena_over(c->ctx->arena);
	return !c->halted;
}

static struct str
get_string(struct value node, const char *name)
{
	struct value v = gql_get(node, name);

	return v.tag == VALUE_STRING ? value_str(v) : STR("");
}

static int
by_name(const void *a, const void *b)
{
	return str_cmp(get_string(*(const struct value *)a, "Name"),
	    get_string(*(const struct value *)b, "Name"));
}

/* Appends a canonical text of arguments, object fields or list elements. The
 * nesting of values bounds the recursion. */
static void
write_values(struct gql_check *c, struct value list, struct buf *ret)
{
	struct value *sorted;

	if (list.tag != VALUE_ARRAY || list.len == 0 || !charge_step(c))
		return;
	sorted = arena_array(c->ctx->arena, list.len, sizeof(*sorted));
	memcpy(sorted, list.items, list.len * sizeof(*sorted));
	if (get_string(sorted[0], "Name").len > 0)
		qsort(sorted, list.len, sizeof(*sorted), by_name);
	for (uint32_t i = 0; i < list.len && charge_step(c); i++) {
		struct value v = gql_get(sorted[i], "Value");
		struct str name = get_string(sorted[i], "Name");
		struct str raw = get_string(v, "Raw");

		buf_printf(ret, "%zu:%zu:%lld(", name.len, raw.len,
		    (long long)gql_get(v, "Kind").i);
		buf_add_str(ret, name);
		buf_add_str(ret, raw);
		write_values(c, gql_get(v, "Children"), ret);
		buf_add_byte(ret, ')');
	}
}

static struct selected_field
select_field(struct gql_check *c, const struct gql_type *parent, struct value node)
{
	struct selected_field ret = { .node = node,
		.parent = parent,
		.name = gql_get(node, "Alias"),
		.field = gql_get(node, "Name") };
	struct buf text = { 0 };

	if (gql_is(ret.name, ""))
		ret.name = ret.field;
	ret.definition = gql_find_field(c, parent, ret.field);
	write_values(c, gql_get(node, "Arguments"), &text);
	ret.arguments = buf_move(c->ctx->arena, &text);
	return ret;
}

/* Collects all fields of a selection set, expanding fragments. `seen` holds the
 * fragments already expanded. */
static void
collect(struct gql_check *c, const struct gql_type *parent, struct value list, struct map *seen,
    unsigned depth, struct fields *ret)
{
	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len && depth > 0 && charge_step(c);
	    i++) {
		struct value node = list.items[i], name = gql_get(node, "Name");
		enum gql_selection kind = gql_selection(c, node);
		struct value on;
		const struct value *source = &node;

		if (kind == GQL_FIELD) {
			add(c, ret, select_field(c, parent, node));
			continue;
		}
		if (kind == GQL_FRAGMENT_SPREAD)
			source = map_put(seen, value_str(name), c) != NULL ? NULL :
									     gql_fragment(c, name);
		if (source == NULL)
			continue;
		on = gql_get(*source, "TypeCondition");
		collect(c, gql_is(on, "") ? parent : gql_type_find(c->schema, on),
		    gql_get(*source, "SelectionSet"), seen, depth - 1, ret);
	}
}

static struct fields
collect_fields(struct gql_check *c, const struct gql_type *parent, struct value selections)
{
	struct fields ret = { 0 };
	struct map seen = { 0 };

	collect(c, parent, selections, &seen, GQL_WALK_MAX, &ret);
	map_fini(&seen);
	return ret;
}

static struct fields *
below(struct gql_check *c, struct selected_field *field)
{
	if (field->below == NULL) {
		field->below = arena_array(c->ctx->arena, 1, sizeof(*field->below));
		*field->below = collect_fields(c,
		    gql_type_find(c->schema, gql_type_name(gql_get(*field->definition, "Type"))),
		    gql_get(field->node, "SelectionSet"));
	}
	return field->below;
}

/* Returns true if the two types have incompatible response shapes. */
static bool
types_conflict(const struct gql_check *c, struct value a, struct value b)
{
	const struct gql_type *x, *y;

	for (;;) {
		struct value inner = gql_get(a, "Elem");
		struct value other = gql_get(b, "Elem");

		if (gql_is_required(a) != gql_is_required(b) || inner.tag != other.tag)
			return true;
		if (inner.tag != VALUE_OBJECT)
			break;
		a = inner;
		b = other;
	}
	x = gql_type_find(c->schema, gql_get(a, "NamedType"));
	y = gql_type_find(c->schema, gql_get(b, "NamedType"));
	return x != NULL && y != NULL && x != y && (gql_kind_in(x, "ES") || gql_kind_in(y, "ES"));
}

/* Returns the reason that two fields with one response name cannot be merged,
 * or NULL. `exclusive` is set if no object can have both. */
static const char *
find_conflict(struct gql_check *c, struct selected_field *a, struct selected_field *b,
    bool exclusive, unsigned depth)
{
	const struct value *f = a->definition, *g = b->definition;
	const struct fields *x, *y;
	const char *reason = NULL;

	if (a->parent == NULL || b->parent == NULL || depth == 0 || !charge_step(c))
		return NULL;
	exclusive = exclusive ||
	    (a->parent != b->parent && f != NULL && g != NULL && gql_kind_in(a->parent, "O") &&
		gql_kind_in(b->parent, "O"));
	if (!exclusive && !value_eq(a->field, b->field))
		return arena_printf(c->ctx->arena,
		    "\"" STR_FMT "\" and \"" STR_FMT "\" are different fields", NAME(a->field),
		    NAME(b->field));
	if (!exclusive && !str_eq(a->arguments, b->arguments))
		return "they have differing arguments";
	if (f == NULL || g == NULL)
		return NULL;
	if (f != g && types_conflict(c, gql_get(*f, "Type"), gql_get(*g, "Type")))
		return arena_printf(c->ctx->arena,
		    "they return conflicting types \"" STR_FMT "\" and \"" STR_FMT "\"",
		    NAME(gql_type_text(c->ctx, gql_get(*f, "Type"))),
		    NAME(gql_type_text(c->ctx, gql_get(*g, "Type"))));
	x = below(c, a);
	y = below(c, b);
	for (size_t i = 0; i < x->n; i++)
		for (size_t k = 0; k < y->n && charge_step(c); k++) {
			if (value_eq(x->items[i].name, y->items[k].name))
				reason = find_conflict(c, &x->items[i], &y->items[k], exclusive,
				    depth - 1);
			if (reason != NULL)
				return arena_printf(c->ctx->arena,
				    "subfields \"" STR_FMT "\" conflict because %s",
				    NAME(x->items[i].name), reason);
		}
	return NULL;
}

void
gql_check_overlap(struct gql_check *c, const struct gql_type *parent, struct value selections)
{
	struct fields fields = collect_fields(c, parent, selections);

	for (size_t i = 0; i < fields.n; i++)
		for (size_t k = i + 1; k < fields.n && charge_step(c); k++) {
			struct selected_field *a = &fields.items[i];
			struct selected_field *b = &fields.items[k];
			const char *reason = !value_eq(a->name, b->name) ?
			    NULL :
			    find_conflict(c, a, b, false, GQL_DEPTH_MAX);

			if (reason != NULL)
				gql_error(c, b->node,
				    "Fields \"" STR_FMT
				    "\" conflict because %s. Use different aliases on the fields "
				    "to fetch both if this was intentional.",
				    NAME(a->name), reason);
		}
}
