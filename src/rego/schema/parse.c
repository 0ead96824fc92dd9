/* Parses a JSON Schema into a tree, keyword by keyword. The keyword order
 * determines which error is reported first. */
#include "rego/builtin/regex_cache.h"
#include "rego/schema/internal.h"

#define VALID_SCHEMA "Valid Schema"

static bool read_schema(struct schema_reader *r, struct value v, unsigned draft, struct schema *s);

/* Fails with "Invalid type. Expected: <want>, given: <key>". */
static bool
wrong_type(struct schema_reader *r, const char *want, const char *key)
{
	return schema_fail(r, "Invalid type. Expected: %s, given: %s", want, key);
}

static struct value
field(struct value v, const char *key)
{
	const struct value *found = value_object_get_c(v, key);

	return found == NULL ? VALUE_UNDEF : *found;
}

static bool
is_schema(struct value v)
{
	return v.tag == VALUE_OBJECT || value_is_bool(v);
}

/* Parses a subschema, which inherits its parent's draft. */
static bool
read_child(struct schema_reader *r, struct value v, const struct schema *parent,
    const struct schema **ret)
{
	struct schema *child = arena_zalloc(r->ctx->arena, sizeof(*child));

	*ret = child;
	return read_schema(r, v, parent->draft, child);
}

static bool
add_child(struct schema_reader *r, struct schema_list *list, struct str key, struct value v,
    const struct schema *parent)
{
	struct schema_child child = { .key = key };

	if (!read_child(r, v, parent, &child.schema))
		return false;
	avec_push(r->ctx->arena, &list->all, child);
	return true;
}

/* -- simple keywords ------------------------------------------------------- */

/* Reads an optional string keyword. */
static bool
read_string(struct schema_reader *r, struct value v, const char *key, struct value *ret)
{
	*ret = field(v, key);
	if (value_defined(*ret) && ret->tag != VALUE_STRING)
		return wrong_type(r, "string", key);
	return true;
}

static bool
read_array(struct schema_reader *r, struct value v, const char *key, struct value *ret)
{
	*ret = field(v, key);
	if (value_defined(*ret) && ret->tag != VALUE_ARRAY)
		return schema_fail(r, "%s must be of an array", key);
	return true;
}

static const struct {
	const char *name;
	unsigned type;
} type_names[] = {
	{ "array", SCHEMA_ARRAY },
	{ "boolean", SCHEMA_BOOLEAN },
	{ "integer", SCHEMA_INTEGER },
	{ "number", SCHEMA_NUMBER },
	{ "null", SCHEMA_NULL },
	{ "object", SCHEMA_OBJECT },
	{ "string", SCHEMA_STRING },
};

static bool
add_type(struct schema_reader *r, struct schema *s, struct value v)
{
	size_t i;

	for (i = 0; i < ARRAY_LEN(type_names); i++)
		if (str_eq_c(value_str(v), type_names[i].name))
			break;
	if (i == ARRAY_LEN(type_names))
		return schema_fail(r,
		    "has a primitive type that is NOT VALID -- given: /" STR_FMT
		    "/ Expected valid values are:"
		    "[array boolean integer number null object string]",
		    STR_ARG(value_str(v)));
	if ((s->types & type_names[i].type) != 0)
		return schema_fail(r, "%s type is duplicated", type_names[i].name);
	s->types |= type_names[i].type;
	return true;
}

static bool
read_types(struct schema_reader *r, struct value v, struct schema *s)
{
	struct value types = field(v, "type");
	struct buf text = { 0 };
	bool ok = true;
	size_t i;

	if (!value_defined(types))
		return true;
	if (types.tag == VALUE_STRING) {
		s->types_text = value_str(types);
		return add_type(r, s, types);
	}
	if (types.tag != VALUE_ARRAY)
		return wrong_type(r, "type", "string/Array Of Strings");
	for (i = 0; ok && i < types.len; i++) {
		ok = types.items[i].tag == VALUE_STRING ?
		    add_type(r, s, types.items[i]) :
		    wrong_type(r, "type", "string/Array Of Strings");
		if (ok) {
			buf_add_c(&text, i == 0 ? "" : ",");
			buf_add_str(&text, value_str(types.items[i]));
		}
	}
	s->types_text = str_from_c(arena_printf(r->ctx->arena, types.len > 1 ? "[%s]" : "%s",
	    buf_cstr(&text)));
	buf_fini(&text);
	return ok;
}

/* Reads an optional non-negative integer keyword. */
static bool
read_count(struct schema_reader *r, struct value v, const char *key, struct value *ret)
{
	struct value n = field(v, key);

	if (!value_defined(n))
		return true;
	if (n.tag != VALUE_INT)
		return schema_fail(r, "%s must be of an integer", key);
	if (n.i < 0)
		return schema_fail(r, "%s must be greater than or equal to 0", key);
	*ret = n;
	return true;
}

static bool
in_order(struct value a, struct value b)
{
	return !value_defined(a) || !value_defined(b) || value_cmp(a, b) <= 0;
}

static bool
read_string_keywords(struct schema_reader *r, struct value v, struct schema *s)
{
	struct regex *regex;

	if (!read_count(r, v, "minLength", &s->min_length) ||
	    !read_count(r, v, "maxLength", &s->max_length))
		return false;
	if (!in_order(s->min_length, s->max_length))
		return schema_fail(r, "minLength cannot be greater than maxLength");
	if (!read_string(r, v, "pattern", &s->pattern))
		return false;
	if (value_defined(s->pattern) && !r->skip_patterns) {
		r->status = pattern_regex(r->ctx, value_str(s->pattern), &regex);
		if (r->status == BUILTIN_ERROR)
			return schema_fail(r, "pattern must be a valid regex");
		if (r->status != BUILTIN_OK)
			return false;
	}
	return read_string(r, v, "format", &s->format);
}

/* Reads a bound and its exclusive variant. The latter is a number, or in draft
 * 4 a boolean that modifies the bound. */
static bool
read_bound(struct schema_reader *r, struct value v, unsigned draft, const char *key,
    const char *exclusive_key, struct value *bound, struct value *exclusive)
{
	struct value e = field(v, exclusive_key);

	*bound = field(v, key);
	if (value_defined(*bound) && !value_is_number(*bound))
		return schema_fail(r, "%s must be of a Number", key);
	if (!value_defined(e))
		return true;
	if (value_is_number(e) && draft != DRAFT_4) {
		*exclusive = e;
		return true;
	}
	if (!value_is_bool(e) || (draft != DRAFT_4 && draft != DRAFT_MIXED))
		return wrong_type(r,
		    draft == DRAFT_4	     ? "boolean" :
			draft == DRAFT_MIXED ? "boolean/number" :
					       "number",
		    exclusive_key);
	if (!value_defined(*bound))
		return schema_fail(r, "%s cannot be used without %s", exclusive_key, key);
	if (e.tag == VALUE_TRUE) {
		*exclusive = *bound;
		*bound = VALUE_UNDEF;
	}
	return true;
}

static bool
read_number_keywords(struct schema_reader *r, struct value v, struct schema *s)
{
	struct value n = field(v, "multipleOf");

	if (value_defined(n)) {
		if (!value_is_number(n))
			return wrong_type(r, "Number", "multipleOf");
		if (value_cmp(n, value_int(0)) <= 0)
			return schema_fail(r, "multipleOf must be strictly greater than 0");
		s->multiple_of = n;
	}
	return read_bound(r, v, s->draft, "minimum", "exclusiveMinimum", &s->minimum,
		   &s->exclusive_minimum) &&
	    read_bound(r, v, s->draft, "maximum", "exclusiveMaximum", &s->maximum,
		&s->exclusive_maximum);
}

/* -- objects --------------------------------------------------------------- */

static bool
read_properties(struct schema_reader *r, struct value v, struct schema *s)
{
	struct value properties = field(v, "properties");
	bool ok = true;
	size_t i;

	if (!value_defined(properties))
		return true;
	if (properties.tag != VALUE_OBJECT)
		return schema_fail(r, "Properties must be of type object");
	for (i = 0; ok && i < properties.len; i++)
		ok = add_child(r, &s->properties, value_str(properties.pairs[i].key),
		    properties.pairs[i].val, s);
	return ok;
}

/* Reads a keyword that takes a schema or, in every draft, a boolean. */
static bool
read_additional(struct schema_reader *r, struct value v, const char *key, const struct schema *s,
    const struct schema **ret)
{
	struct value additional = field(v, key);
	struct schema *child;

	if (!value_defined(additional))
		return true;
	if (additional.tag == VALUE_OBJECT)
		return read_child(r, additional, s, ret);
	if (!value_is_bool(additional))
		return wrong_type(r, "boolean/" VALID_SCHEMA, key);
	child = arena_zalloc(r->ctx->arena, sizeof(*child));
	child->is_bool = true;
	child->pass = additional.tag == VALUE_TRUE;
	*ret = child;
	return true;
}

static bool
read_pattern_properties(struct schema_reader *r, struct value v, struct schema *s)
{
	struct value all = field(v, "patternProperties");
	struct regex *regex;
	size_t i;

	if (!value_defined(all))
		return true;
	if (all.tag != VALUE_OBJECT)
		return wrong_type(r, VALID_SCHEMA, "patternProperties");
	for (i = 0; i < all.len; i++) {
		struct str key = value_str(all.pairs[i].key);

		r->status = pattern_regex(r->ctx, key, &regex);
		if (r->status == BUILTIN_ERROR)
			return schema_fail(r, "Invalid regex pattern '" STR_FMT "'", STR_ARG(key));
		if (r->status != BUILTIN_OK ||
		    !add_child(r, &s->pattern_properties, key, all.pairs[i].val, s))
			return false;
	}
	return true;
}

static bool
read_dependency(struct schema_reader *r, struct schema *s, struct str key, struct value v)
{
	struct schema_child child = { .key = key, .names = v };
	bool ok = v.tag == VALUE_ARRAY || is_schema(v);
	size_t i;

	if (is_schema(v))
		return add_child(r, &s->dependencies, key, v, s);
	for (i = 0; ok && i < v.len; i++)
		ok = v.items[i].tag == VALUE_STRING;
	if (!ok)
		return schema_fail(r, "Dependency must be of type Schema Or Array Of Strings");
	avec_push(r->ctx->arena, &s->dependencies.all, child);
	return true;
}

static bool
read_dependencies(struct schema_reader *r, struct value v, struct schema *s)
{
	struct value all = field(v, "dependencies");
	bool ok = true;
	size_t i;

	if (!value_defined(all))
		return true;
	if (all.tag != VALUE_OBJECT)
		return schema_fail(r, "dependencies must be of type object");
	for (i = 0; ok && i < all.len; i++)
		ok = read_dependency(r, s, value_str(all.pairs[i].key), all.pairs[i].val);
	return ok;
}

static bool
read_object_keywords(struct schema_reader *r, struct value v, struct schema *s)
{
	struct value names = field(v, "propertyNames");

	if (!read_properties(r, v, s) ||
	    !read_additional(r, v, "additionalProperties", s, &s->additional_properties) ||
	    !read_pattern_properties(r, v, s))
		return false;
	if (value_defined(names) && s->draft >= DRAFT_6) {
		if (!is_schema(names)) /* OPA's message names the wrong keyword */
			return wrong_type(r, VALID_SCHEMA, "patternProperties");
		if (!read_child(r, names, s, &s->property_names))
			return false;
	}
	return read_dependencies(r, v, s);
}

static bool
read_required(struct schema_reader *r, struct value v, struct schema *s)
{
	struct value *sorted;
	size_t i, n;

	if (!read_count(r, v, "minProperties", &s->min_properties) ||
	    !read_count(r, v, "maxProperties", &s->max_properties))
		return false;
	if (!in_order(s->min_properties, s->max_properties))
		return schema_fail(r, "minProperties cannot be greater than maxProperties");
	if (!read_array(r, v, "required", &s->required))
		return false;
	n = s->required.len;
	for (i = 0; i < n; i++)
		if (s->required.items[i].tag != VALUE_STRING)
			return wrong_type(r, "string", "required");
	sorted = builtin_items(r->ctx, n);
	if (sorted == NULL) {
		r->status = BUILTIN_HALT;
		return false;
	}
	for (i = 0; i < n; i++)
		sorted[i] = s->required.items[i];
	if (value_set_from(sorted, n).len != n)
		return schema_fail(r, "required items must be unique");
	return true;
}

/* -- arrays ---------------------------------------------------------------- */

static bool
read_items(struct schema_reader *r, struct value v, struct schema *s)
{
	static const char want[] = VALID_SCHEMA "/Array Of Schemas";
	struct value items = field(v, "items");
	size_t i;

	if (!value_defined(items))
		return true;
	if (is_schema(items)) {
		s->single_items_schema = true;
		return add_child(r, &s->items, STR("items"), items, s);
	}
	if (items.tag != VALUE_ARRAY)
		return wrong_type(r, want, "items");
	for (i = 0; i < items.len; i++) {
		if (!is_schema(items.items[i]))
			return wrong_type(r, want, "items");
		if (!add_child(r, &s->items, STR("items"), items.items[i], s))
			return false;
	}
	return true;
}

static bool
read_array_keywords(struct schema_reader *r, struct value v, struct schema *s)
{
	struct value unique = field(v, "uniqueItems");
	struct value contains = field(v, "contains");

	if (!read_count(r, v, "minItems", &s->min_items) ||
	    !read_count(r, v, "maxItems", &s->max_items))
		return false;
	if (value_defined(unique) && !value_is_bool(unique))
		return schema_fail(r, "uniqueItems must be of a boolean");
	s->unique_items = unique.tag == VALUE_TRUE;
	return !value_defined(contains) || s->draft < DRAFT_6 ||
	    read_child(r, contains, s, &s->contains);
}

/* -- combinators -- */

static bool
read_const_and_enum(struct schema_reader *r, struct value v, struct schema *s)
{
	struct value constant = field(v, "const"), all, *texts, *sorted;
	size_t i, n;

	if (value_defined(constant) && s->draft >= DRAFT_6)
		s->constant = schema_canonical(r->ctx, constant);
	if (!read_array(r, v, "enum", &all))
		return false;
	if (!value_defined(all))
		return true;
	n = all.len;
	texts = builtin_items(r->ctx, n);
	sorted = texts == NULL ? NULL : builtin_items(r->ctx, n);
	if (sorted == NULL) {
		r->status = BUILTIN_HALT;
		return false;
	}
	for (i = 0; i < n; i++)
		sorted[i] = texts[i] = schema_canonical(r->ctx, all.items[i]);
	if (value_set_from(sorted, n).len != n)
		return schema_fail(r, "enum items must be unique");
	s->enum_values = value_array(texts, n);
	return true;
}

static bool
read_list(struct schema_reader *r, struct value v, const char *key, struct schema *s,
    struct schema_list *list)
{
	struct value all;
	bool ok = read_array(r, v, key, &all);
	size_t i;

	if (!ok || !value_defined(all))
		return ok;
	for (i = 0; ok && i < all.len; i++)
		ok = add_child(r, list, str_from_c(key), all.items[i], s);
	return ok;
}

static bool
read_one(struct schema_reader *r, struct value v, const char *key, const struct schema *s,
    const struct schema **ret)
{
	struct value child = field(v, key);

	if (!value_defined(child))
		return true;
	if (!is_schema(child))
		return schema_fail(r, "%s must be of an object", key);
	return read_child(r, child, s, ret);
}

static bool
read_combinators(struct schema_reader *r, struct value v, struct schema *s)
{
	return read_const_and_enum(r, v, s) && read_list(r, v, "oneOf", s, &s->one_of) &&
	    read_list(r, v, "anyOf", s, &s->any_of) && read_list(r, v, "allOf", s, &s->all_of) &&
	    read_one(r, v, "not", s, &s->negated) &&
	    (s->draft < DRAFT_7 ||
		(read_one(r, v, "if", s, &s->condition) && read_one(r, v, "then", s, &s->then) &&
		    read_one(r, v, "else", s, &s->otherwise)));
}

/* -- schemas -- */

static bool
read_definitions(struct schema_reader *r, struct value v, const struct schema *s)
{
	struct value all = field(v, "definitions");
	const struct schema *child;
	size_t i;

	if (!value_defined(all))
		return true;
	for (i = 0; all.tag == VALUE_OBJECT && i < all.len; i++) {
		if (!is_schema(all.pairs[i].val))
			break;
		if (!read_child(r, all.pairs[i].val, s, &child))
			return false;
	}
	if (all.tag != VALUE_OBJECT || i < all.len)
		return wrong_type(r, "Array Of Schemas", "definitions");
	return true;
}

/* Reads "$ref". Sets `*ret_done` if the remaining keywords are to be skipped. */
static bool
read_reference(struct schema_reader *r, struct value v, struct schema *s, bool *ret_done)
{
	struct schema_document document;
	struct schema *target;
	struct value text;
	struct str ref;

	*ret_done = false;
	if (!read_string(r, v, "$ref", &text))
		return false;
	if (!value_defined(text))
		return true;
	ref = schema_reference(r, v, value_str(text));
	s->ref_name = ref;
	target = map_get(&r->read, ref);
	if (target != NULL) {
		s->ref = target;
		return true;
	}
	target = arena_zalloc(r->ctx->arena, sizeof(*target));
	(void)map_put(&r->read, ref, target);
	*ret_done = true;
	s->ref = target;
	if (!schema_resolve(r, ref, &document))
		return false;
	if (!is_schema(document.value))
		return schema_fail(r, "Valid Schema must be of type object");
	return read_schema(r, document.value, document.draft != 0 ? document.draft : s->draft,
	    target);
}

static bool
read_keywords(struct schema_reader *r, struct value v, struct schema *s)
{
	struct value ignored;
	bool done;

	if (!read_string(r, v,
		s->draft == DRAFT_4 || (s->draft == DRAFT_MIXED && value_defined(field(v, "id"))) ?
		    "id" :
		    "$id",
		&ignored) ||
	    !read_definitions(r, v, s) || !read_string(r, v, "title", &ignored) ||
	    !read_string(r, v, "description", &ignored) || !read_reference(r, v, s, &done))
		return false;
	return done ||
	    (read_types(r, v, s) && read_object_keywords(r, v, s) && read_items(r, v, s) &&
		read_additional(r, v, "additionalItems", s, &s->additional_items) &&
		read_number_keywords(r, v, s) && read_string_keywords(r, v, s) &&
		read_required(r, v, s) && read_array_keywords(r, v, s) &&
		read_combinators(r, v, s));
}

static bool
read_schema(struct schema_reader *r, struct value v, unsigned draft, struct schema *s)
{
	bool ok;

	if (!schema_enter(r))
		return false;
	s->draft = draft;
	if (value_is_bool(v) && draft >= DRAFT_6) {
		s->is_bool = true;
		s->pass = v.tag == VALUE_TRUE;
		ok = true;
	} else if (v.tag != VALUE_OBJECT) {
		ok = schema_fail(r, "Expected: " VALID_SCHEMA ", given: Invalid JSON");
	} else {
		ok = read_keywords(r, v, s);
	}
	r->depth--;
	return ok;
}

bool
schema_read(struct schema_reader *r, struct value document, const struct schema **ret)
{
	struct schema *root = arena_zalloc(r->ctx->arena, sizeof(*root));
	unsigned draft;

	*ret = root;
	return schema_register(r, document, STR("")) && schema_draft(r, document, &draft) &&
	    read_schema(r, document, draft != 0 ? draft : DRAFT_MIXED, root);
}

void
schema_reader_fini(struct schema_reader *r)
{
	map_fini(&r->documents);
	map_fini(&r->absolute);
	map_fini(&r->read);
}
