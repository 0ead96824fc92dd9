/* Converts JSON Schemas to Rego types for the type checker.
 *
 * A type keeps only the structure of a schema and drops constraints on values.
 * A schema that refers to itself becomes a recursive type. */
#include "rego/schema/internal.h"
#include "rego/schema/schema.h"

enum { SCHEMA_TYPE_FUEL = 1 << 20 }; /* fuel per schema document, in nodes */

/* The conversion state of a reference target. */
struct definition {
	const struct type *type; /* set when the conversion is complete */
	struct type *recursive; /* placeholder for references in the meantime, or NULL */
	bool open; /* conversion in progress */
};

struct type_converter {
	struct arena *arena;
	struct map definitions; /* by reference */
	const char *error; /* NULL if none */
	unsigned depth;
};

static const struct type *convert(struct type_converter *t, const struct schema *s);

static const struct type *
conversion_error(struct type_converter *t, const char *text)
{
	if (t->error == NULL)
		t->error = text;
	return NULL;
}

static const struct type *
convert_ref(struct type_converter *t, const struct schema *s)
{
	struct definition *def = map_get(&t->definitions, s->ref_name);
	const struct type *type;

	if (def != NULL && !def->open)
		return def->type;
	if (def != NULL) {
		if (def->recursive == NULL) {
			def->recursive = arena_zalloc(t->arena, sizeof(*def->recursive));
			def->recursive->kind = TYPE_RECURSIVE;
			def->recursive->depth = def->recursive->size = 1;
			def->recursive->recursive.name = s->ref_name;
		}
		return def->recursive;
	}
	def = arena_zalloc(t->arena, sizeof(*def));
	def->open = true;
	(void)map_put(&t->definitions, s->ref_name, def);
	type = convert(t, s->ref);
	def->open = false;
	def->type = type;
	if (def->recursive != NULL)
		def->recursive->recursive.type = type;
	return type;
}

/* -- anyOf ---------------------------------------------------------------- */

static const struct type *
convert_any_of(struct type_converter *t, const struct schema *s)
{
	const struct type *all = NULL, *type;
	struct schema core = *s;

	if (s->types != 0) {
		core.any_of.all.n = 0;
		type = convert(t, &core);
		if (type == NULL)
			return NULL;
		if (type->kind == TYPE_OBJECT && type->object.n > 0 && !type->object.open)
			all = type;
	}
	for (size_t i = 0; i < s->any_of.all.n; i++) {
		type = convert(t, s->any_of.all.items[i].schema);
		if (type == NULL)
			return NULL;
		all = type_or(t->arena, type, all);
	}
	return all;
}

/* -- allOf ---------------------------------------------------------------- */

static void
add_schema_type(struct type_converter *t, struct schema *s, unsigned bit, const char *name)
{
	struct str text = s->types_text;

	if ((s->types & bit) != 0)
		return;
	if (s->types == 0)
		s->types_text = str_from_c(name);
	else
		s->types_text = str_from_c(text.p[0] == '[' ?
			arena_printf(t->arena, STR_FMT ",%s]", (int)text.len - 1, text.p, name) :
			arena_printf(t->arena, "[" STR_FMT ",%s]", STR_ARG(text), name));
	s->types |= bit;
}

/* Infers the type "object" from properties and "array" from items. */
static void
infer_type(struct type_converter *t, struct schema *s)
{
	if (s->properties.all.n > 0)
		add_schema_type(t, s, SCHEMA_OBJECT, "object");
	else if (s->items.all.n > 0)
		add_schema_type(t, s, SCHEMA_ARRAY, "array");
}

static struct str
types_text(const struct schema *s)
{
	return s->types == 0 ? STR("undefined") : s->types_text;
}

static void
append(struct type_converter *t, struct schema_list *to, const struct schema_list *from, size_t i)
{
	struct schema_list all = { 0 };

	/* Copy the list, because it is shared with the original schema. */
	for (size_t k = 0; k < to->all.n; k++)
		avec_push(t->arena, &all.all, to->all.items[k]);
	for (; i < from->all.n; i++)
		avec_push(t->arena, &all.all, from->all.items[i]);
	*to = all;
}

static bool
merge_items(struct type_converter *t, struct schema *a, const struct schema *b)
{
	size_t n = a->items.all.n;

	append(t, &a->items, &b->items, n);
	for (size_t i = 0; i < b->items.all.n; i++) {
		if (!str_eq(types_text(a->items.all.items[i].schema),
			types_text(b->items.all.items[i].schema))) {
			(void)conversion_error(t, "unable to merge these schemas");
			return false;
		}
	}
	return true;
}

static bool
merge(struct type_converter *t, struct schema *a, struct schema b)
{
	infer_type(t, a);
	infer_type(t, &b);
	if (!str_eq(types_text(a), types_text(&b))) {
		(void)conversion_error(t,
		    arena_printf(t->arena,
			"unable to merge these schemas: type mismatch: " STR_FMT " and " STR_FMT,
			STR_ARG(types_text(a)), STR_ARG(types_text(&b))));
		return false;
	}
	if ((a->types & SCHEMA_OBJECT) != 0 && a->properties.all.n > 0 && b.properties.all.n > 0)
		append(t, &a->properties, &b.properties, 0);
	else if ((a->types & SCHEMA_ARRAY) != 0 && a->items.all.n > 0 && b.items.all.n > 0)
		return merge_items(t, a, &b);
	return true;
}

/* Returns true for a schema that has only anyOf, which does not determine a type. */
static bool
is_only_any(const struct schema *s)
{
	return s->types == 0 && s->any_of.all.n > 0 && s->properties.all.n == 0 &&
	    s->items.all.n == 0;
}

static const struct type *
convert_all_of(struct type_converter *t, const struct schema *s)
{
	struct schema all = { 0 };
	bool any = false;

	for (size_t i = 0; i < s->all_of.all.n; i++) {
		const struct schema *part = s->all_of.all.items[i].schema;
		unsigned hops = 0;

		while (part->ref != NULL && hops++ < SCHEMA_DEPTH_MAX)
			part = part->ref;
		if (is_only_any(part))
			continue;
		if (!any)
			all = *part;
		else if (!merge(t, &all, *part))
			return NULL;
		if (!any)
			infer_type(t, &all);
		any = true;
	}
	if (!any)
		return &type_any;
	if (s->types != 0) {
		unsigned shared = s->types & all.types;
		struct schema own = *s;

		own.all_of.all.n = 0;
		if ((shared & (SCHEMA_OBJECT | SCHEMA_ARRAY)) != 0) {
			if (!merge(t, &all, own))
				return NULL;
		} else if (!str_eq(types_text(s), types_text(&all))) {
			return conversion_error(t, "unable to merge these schemas");
		}
	}
	return convert(t, &all);
}

/* -- objects, arrays and scalars -- */

static const struct type *
convert_object(struct type_converter *t, const struct schema *s)
{
	size_t n = s->properties.all.n;
	struct type_prop *props = arena_array(t->arena, n, sizeof(*props));

	if (n == 0)
		return type_object_open(t->arena, NULL, 0, &type_any, &type_any);
	for (size_t i = 0; i < n; i++) {
		const struct schema_child *child = &s->properties.all.items[i];

		props[i].key = value_string(child->key);
		props[i].type = convert(t, child->schema);
		if (props[i].type == NULL)
			return NULL;
	}
	return type_object(t->arena, props, n);
}

static const struct type *
convert_array(struct type_converter *t, const struct schema *s)
{
	size_t n = s->items.all.n;
	const struct type **items = arena_array(t->arena, n, sizeof(*items));

	if (n == 0)
		return type_array(t->arena, NULL, 0, &type_any);
	for (size_t i = 0; i < n; i++) {
		items[i] = convert(t, s->items.all.items[i].schema);
		if (items[i] == NULL)
			return NULL;
	}
	return s->single_items_schema ? type_array(t->arena, NULL, 0, items[0]) :
					type_array(t->arena, items, n, NULL);
}

static const struct type *
convert_plain(struct type_converter *t, const struct schema *s)
{
	if ((s->types & SCHEMA_BOOLEAN) != 0)
		return &type_boolean;
	if ((s->types & SCHEMA_STRING) != 0)
		return &type_string;
	if ((s->types & (SCHEMA_INTEGER | SCHEMA_NUMBER)) != 0)
		return &type_number;
	if ((s->types & SCHEMA_OBJECT) != 0)
		return convert_object(t, s);
	if ((s->types & SCHEMA_ARRAY) != 0)
		return convert_array(t, s);
	if (s->properties.all.n > 0)
		return convert_object(t, s);
	return s->items.all.n > 0 ? convert_array(t, s) : &type_any;
}

static const struct type *
convert(struct type_converter *t, const struct schema *s)
{
	const struct type *type;

	if (t->depth >= SCHEMA_DEPTH_MAX)
		return &type_any;
	t->depth++;
	if (s->ref != NULL)
		type = convert_ref(t, s);
	else if (s->any_of.all.n > 0)
		type = convert_any_of(t, s);
	else if (s->all_of.all.n > 0)
		type = convert_all_of(t, s);
	else
		type = convert_plain(t, s);
	t->depth--;
	return type;
}

/* A minimal builtin context, which the schema parser requires. */
struct parse_context {
	struct builtin_ctx ctx;
	uint64_t fuel;
};

static bool
spend(struct builtin_ctx *ctx, uint64_t n)
{
	struct parse_context *context = (struct parse_context *)ctx;

	if (context->fuel < n)
		return false;
	context->fuel -= n;
	return true;
}

enum err
schema_to_type(struct arena *arena, struct value schema, const struct type **ret, struct diag *diag)
{
	struct parse_context context = {
		.ctx = { .arena = arena, .spend = spend },
		.fuel = SCHEMA_TYPE_FUEL * (uint64_t)SCHEMA_NODE_WORK,
	};
	struct schema_reader reader = { .ctx = &context.ctx, .skip_patterns = true };
	struct type_converter converter = { .arena = arena };
	const struct schema *read;
	const struct type *type;
	bool ok = schema_read(&reader, schema, &read);
	bool halted = !ok && reader.status == BUILTIN_HALT;

	schema_reader_fini(&reader);
	builtin_cache_free(context.ctx.cache);
	if (halted)
		return err_set(diag, ERR_LIMIT, "schema is too large");
	if (!ok)
		return err_set(diag, ERR_SYNTAX, "unable to compile the schema: %s",
		    context.ctx.diag.text);
	type = convert(&converter, read);
	map_fini(&converter.definitions);
	if (type == NULL)
		return err_set(diag, ERR_SYNTAX, "type checking: %s",
		    converter.error != NULL ? converter.error : "unknown schema");
	*ret = type;
	return OK;
}
