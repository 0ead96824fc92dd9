/* Applies JSON Schemas to type checking: the input schema, and the schemas that
 * annotations assign to documents. */
#include "rego/compile/typecheck.h"
#include "rego/schema/schema.h"

/* Returns the type of schema `i` of the options, or NULL and fills `diag` if it
 * is invalid. */
static const struct type *
schema_type(struct typing *t, size_t i, struct diag *diag)
{
	const struct rego_options *options = t->c->options;

	if (t->schemas == NULL)
		t->schemas = arena_zalloc(t->arena, options->n_schemas * sizeof(*t->schemas));
	if (t->schemas[i] == NULL)
		(void)schema_to_type(t->arena, options->schemas[i].schema, &t->schemas[i], diag);
	return t->schemas[i];
}

/* Runs early, so that an invalid input schema is reported before other errors. */
void
stage_input_schema(struct compiler *c)
{
	const struct rego_options *options = c->options;
	const struct type *type;
	struct map copies = { 0 };
	struct diag diag = { 0 };
	struct arena *arena;
	size_t i = 0;

	while (i < options->n_schemas && options->schemas[i].path.len > 0)
		i++;
	if (i == options->n_schemas)
		return;
	arena = arena_new();
	if (schema_to_type(arena, options->schemas[i].schema, &type, &diag) == OK)
		c->compiled->input = type_copy(c->arena, &copies, type);
	else
		compile_error(c, REGO_TYPE, NULL, "%s", diag.text);
	map_fini(&copies);
	arena_free(arena);
}

/* Returns true if the ref, which starts with `schema`, names the path. */
static bool
ref_matches_path(const struct ast_list *ref, struct value path)
{
	if (ref->n != path.len + 1)
		return false;
	for (uint32_t i = 0; i < path.len; i++) {
		const struct ast_term *part = ref->items[i + 1];

		if (part->kind != TERM_SCALAR || !value_eq(part->scalar, path.items[i]))
			return false;
	}
	return true;
}

/* Returns the type of an annotation's schema, or NULL if it is ignored or
 * invalid. Sets `ret_error` if it is invalid. */
static const struct type *
annotated_type(struct typing *t, const struct ast_schema *schema, const char **ret_error)
{
	const struct rego_options *options = t->c->options;
	const struct type *type = NULL;
	struct diag diag = { 0 };

	*ret_error = NULL;
	if (schema->schema == NULL) {
		if (schema_to_type(t->arena, schema->definition, &type, &diag) == OK)
			return type;
		*ret_error = arena_strdup(t->arena, diag.text);
		return NULL;
	}
	if (options->n_schemas == 0)
		return NULL;
	for (size_t i = 0; i < options->n_schemas; i++) {
		if (!ref_matches_path(&schema->schema->list, options->schemas[i].path))
			continue;
		type = schema_type(t, i, &diag);
		if (type == NULL)
			*ret_error = arena_strdup(t->arena, diag.text);
		return type;
	}
	*ret_error = arena_printf(t->arena, "undefined schema: %s", ref_text(t->c, schema->schema));
	return NULL;
}

/* Wraps `type` in one single-property object per path part. The objects allow
 * the same dynamic properties as `like`. */
static const struct type *
wrap_in_objects(struct typing *t, struct ast_term *const *path, size_t n, const struct type *type,
    const struct type *like)
{
	while (n-- > 0) {
		struct type_prop *prop = arena_zalloc(t->arena, sizeof(*prop));

		if (!type_key_from_term(t, path[n], &prop->key))
			return like;
		prop->type = type;
		type = like->object.open ?
		    type_object_open(t->arena, prop, 1, like->object.key, like->object.val) :
		    type_object(t->arena, prop, 1);
	}
	return type;
}

/* Returns `type` with the type at the path replaced. */
static const struct type *
override(struct typing *t, const struct type *type, struct ast_term *const *path, size_t n,
    const struct type *replacement)
{
	struct type_prop *props, *at = NULL;
	const struct type *object = type_unwrap(type);
	struct value key;
	size_t n_props;

	if (!type_key_from_term(t, path[0], &key))
		return type;
	if (object == NULL || object->kind != TYPE_OBJECT)
		return wrap_in_objects(t, path, n, replacement,
		    type_object_open(t->arena, NULL, 0, &type_any, &type_any));
	n_props = object->object.n;
	props = arena_array(t->arena, n_props + 1, sizeof(*props));
	for (size_t i = 0; i < n_props; i++) {
		props[i] = object->object.props[i];
		if (value_eq(props[i].key, key))
			at = &props[i];
	}
	if (at != NULL && n > 1) {
		at->type = override(t, at->type, path + 1, n - 1, replacement);
	} else if (at != NULL) {
		at->type = replacement;
	} else {
		props[n_props].key = key;
		props[n_props++].type = wrap_in_objects(t, path + 1, n - 1, replacement, object);
	}
	return object->object.open ?
	    type_object_open(t->arena, props, n_props, object->object.key, object->object.val) :
	    type_object(t->arena, props, n_props);
}

static void
apply(struct typing *t, struct type_env *env, const struct ast_rule *rule,
    const struct ast_annotation *annotation, struct type_errors *errors)
{
	for (size_t i = 0; annotation != NULL && i < annotation->n_schemas; i++) {
		const struct ast_schema *schema = &annotation->schemas[i];
		const struct ast_list *path = &schema->path->list;
		struct type_error error = { .loc = &rule->loc };
		const struct type *type;

		type = annotated_type(t, schema, &error.text);
		if (error.text != NULL)
			avec_push(t->arena, &errors->list, error);
		if (type == NULL)
			continue;
		if (path->n > 1)
			type = override(t, type_of_ref(t, env, path, 1), path->items + 1,
			    path->n - 1, type);
		type_node_put(t->c->scratch, env->tree, path, 1, type);
	}
}

/* Returns true if the annotation has an effective schema. Named schemas count
 * only if the options provide schemas. */
static bool
has_schema(const struct compiler *c, const struct ast_annotation *annotation)
{
	for (size_t i = 0; i < annotation->n_schemas; i++)
		if (annotation->schemas[i].schema == NULL || c->options->n_schemas > 0)
			return true;
	return false;
}

unsigned
typing_scopes(const struct compiler *c)
{
	unsigned scopes = 0;

	for (size_t m = 0; m < c->compiled->n_modules; m++) {
		const struct ast_annotations *all = &c->compiled->modules[m]->annotations;

		for (size_t i = 0; i < all->n; i++)
			if (has_schema(c, all->items[i]))
				scopes |= 1u << all->items[i]->scope;
	}
	return scopes;
}

static void
load_package_annotations(struct typing *t, const struct ast_module *module)
{
	const struct annotation_set *set = &t->c->compiled->annotations;
	const struct ast_list *package = &module->package->list;
	struct ast_annotations outer;

	if (t->enclosing_module == module)
		return;
	t->enclosing_module = module;
	t->enclosing.n = 0;
	outer = annotation_find_subpackages(t->c->scratch, set, package);
	for (size_t i = 0; i < outer.n; i++)
		avec_push(t->arena, &t->enclosing, outer.items[i]);
	avec_push(t->arena, &t->enclosing, annotation_find_package(set, package));
}

void
typing_annotations(struct typing *t, struct type_env *env, const struct ast_rule *rule,
    struct type_errors *errors)
{
	const struct annotation_set *set = &t->c->compiled->annotations;
	struct ast_list path = { rule->path.items, ground_prefix(&rule->path) };

	load_package_annotations(t, rule->module);
	for (size_t i = 0; i < t->enclosing.n; i++)
		apply(t, env, rule, t->enclosing.items[i], errors);
	if ((t->scopes & ~(1u << SCOPE_RULE | 1u << SCOPE_PACKAGE)) != 0)
		apply(t, env, rule, annotation_find_document(set, &path), errors);
	for (size_t i = 0; i < rule->own_annotations.n; i++)
		apply(t, env, rule, rule->own_annotations.items[i], errors);
}
