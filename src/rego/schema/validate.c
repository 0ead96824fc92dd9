/* Validates a document against a JSON Schema, with the errors of OPA's
 * gojsonschema.
 *
 * If all alternatives fail, the errors of the closest one are reported. Each
 * checked part scores one point and each error costs two. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "rego/builtin/decimal.h"
#include "rego/builtin/regex_cache.h"
#include "rego/schema/internal.h"

/* A path into the document, linked from the innermost segment outward. */
struct doc_path {
	struct str head;
	const struct doc_path *outer;
};

struct result {
	VEC(struct value) errors;
	int64_t score;
};

struct checker {
	struct builtin_ctx *ctx;
	unsigned depth;
	enum builtin_status status; /* BUILTIN_OK unless validation was aborted */
};

static void check(struct checker *c, const struct schema *s, struct value v,
    const struct doc_path *path, struct result *result);

static bool
record_status(struct checker *c, enum builtin_status status)
{
	if (status != BUILTIN_OK && c->status == BUILTIN_OK)
		c->status = status;
	return c->status != BUILTIN_OK;
}

/* -- errors ---------------------------------------------------------------- */

static void
add_path(struct sink *sink, const struct doc_path *path)
{
	if (path->outer != NULL && path->outer->outer != NULL) {
		add_path(sink, path->outer);
		sink_byte(sink, '.');
	}
	sink_str(sink, path->head);
}

/* Formats a message. %s is a C string, %S a struct str, %d a long long and %p
 * the path. */
static void
add_text(struct sink *sink, const struct doc_path *path, const char *fmt, va_list ap)
{
	char number[24];

	for (; *fmt != '\0'; fmt++) {
		if (fmt[0] != '%') {
			sink_byte(sink, *fmt);
			continue;
		}
		switch (*++fmt) {
		case 's':
			sink_c(sink, va_arg(ap, const char *));
			break;
		case 'S':
			sink_str(sink, va_arg(ap, struct str));
			break;
		case 'd':
			(void)snprintf(number, sizeof(number), "%lld", va_arg(ap, long long));
			sink_c(sink, number);
			break;
		default:
			add_path(sink, path);
			break;
		}
	}
}

static void
add_error(struct checker *c, struct result *result, const struct doc_path *path, const char *type,
    const char *fmt, ...)
{
	struct sink field, text, whole;
	struct value_pair *pairs;
	struct value parts[3];
	va_list ap;

	result->score -= 2;
	sink_init(&field, c->ctx);
	sink_init(&text, c->ctx);
	sink_init(&whole, c->ctx);
	add_path(&field, path);
	va_start(ap, fmt);
	add_text(&text, path, fmt, ap);
	va_end(ap);
	sink_str(&whole, buf_str(&field.buf));
	sink_c(&whole, ": ");
	sink_str(&whole, buf_str(&text.buf));
	(void)record_status(c, sink_end(&field, &parts[0]));
	(void)record_status(c, sink_end(&text, &parts[1]));
	(void)record_status(c, sink_end(&whole, &parts[2]));
	pairs = builtin_pairs(c->ctx, 4);
	if (pairs == NULL)
		(void)record_status(c, BUILTIN_HALT);
	if (pairs == NULL || c->status != BUILTIN_OK)
		return;
	pairs[0] = (struct value_pair){ value_string_c("field"), parts[0] };
	pairs[1] = (struct value_pair){ value_string_c("desc"), parts[1] };
	pairs[2] = (struct value_pair){ value_string_c("error"), parts[2] };
	pairs[3] = (struct value_pair){ value_string_c("type"), value_string_c(type) };
	avec_push(c->ctx->arena, &result->errors, value_object_from(pairs, 4));
}

static void
merge(struct checker *c, struct result *result, const struct result *from)
{
	size_t i;

	for (i = 0; i < from->errors.n; i++) {
		if (!arena_room(c->ctx->arena,
			(result->errors.cap + 8) * 2 * sizeof(struct value))) {
			(void)record_status(c, builtin_memory_exceeded(c->ctx));
			return;
		}
		avec_push(c->ctx->arena, &result->errors, from->errors.items[i]);
	}
	result->score += from->score;
}

/* Returns the failure with the higher score. `best` may be NULL. */
static const struct result *
better(const struct result *best, const struct result *other)
{
	return best == NULL || other->score > best->score ? other : best;
}

static struct result *
validate(struct checker *c, const struct schema *s, struct value v, const struct doc_path *path)
{
	struct result *result = arena_zalloc(c->ctx->arena, sizeof(*result));

	check(c, s, v, path, result);
	return result;
}

static bool
is_valid(const struct result *result)
{
	return result->errors.n == 0;
}

/* Returns true if `v` is valid. Otherwise updates `*best`, the closest failure
 * so far. */
static bool
try_alternative(struct checker *c, const struct schema *s, struct value v,
    const struct doc_path *path, const struct result **best)
{
	const struct result *one = validate(c, s, v, path);

	if (is_valid(one))
		return true;
	*best = better(*best, one);
	return false;
}

/* Merges the closest failure, if there is one. */
static void
merge_best(struct checker *c, struct result *result, const struct result *best)
{
	if (best != NULL)
		merge(c, result, best);
}

/* -- numbers --------------------------------------------------------------- */

static void
check_number(struct checker *c, const struct schema *s, struct value v, const struct doc_path *path,
    struct result *result)
{
	bool multiple = true;

	if (value_defined(s->multiple_of))
		(void)record_status(c, schema_is_multiple(c->ctx, v, s->multiple_of, &multiple));
	if (!multiple)
		add_error(c, result, path, "multiple_of", "Must be a multiple of %S",
		    decimal_float_text(c->ctx, s->multiple_of));
	if (value_defined(s->maximum) && value_cmp(v, s->maximum) > 0)
		add_error(c, result, path, "number_lte", "Must be less than or equal to %S",
		    decimal_float_text(c->ctx, s->maximum));
	if (value_defined(s->exclusive_maximum) && value_cmp(v, s->exclusive_maximum) >= 0)
		add_error(c, result, path, "number_lt", "Must be less than %S",
		    decimal_float_text(c->ctx, s->exclusive_maximum));
	if (value_defined(s->minimum) && value_cmp(v, s->minimum) < 0)
		add_error(c, result, path, "number_gte", "Must be greater than or equal to %S",
		    decimal_float_text(c->ctx, s->minimum));
	if (value_defined(s->exclusive_minimum) && value_cmp(v, s->exclusive_minimum) <= 0)
		add_error(c, result, path, "number_gt", "Must be greater than %S",
		    decimal_float_text(c->ctx, s->exclusive_minimum));
	result->score++;
}

/* -- strings, const, enum and format -- */

static bool
below(size_t n, struct value bound)
{
	return value_defined(bound) && (int64_t)n < bound.i;
}

static bool
above(size_t n, struct value bound)
{
	return value_defined(bound) && (int64_t)n > bound.i;
}

/* Returns true if the pattern matches anywhere in the text. */
static bool
matches(struct checker *c, struct str pattern, struct str text)
{
	struct regex *regex;
	struct value v = value_bool(false);
	enum builtin_status status;

	status = pattern_regex(c->ctx, pattern, &regex);
	if (status == BUILTIN_OK)
		status = pattern_match(c->ctx, regex, text, &v);
	(void)record_status(c, status);
	return v.tag == VALUE_TRUE;
}

static void
check_string(struct checker *c, const struct schema *s, struct value v, const struct doc_path *path,
    struct result *result)
{
	size_t n = utf8_count(value_str(v));

	if (below(n, s->min_length))
		add_error(c, result, path, "string_gte",
		    "String length must be greater than or equal to %d",
		    (long long)s->min_length.i);
	if (above(n, s->max_length))
		add_error(c, result, path, "string_lte",
		    "String length must be less than or equal to %d", (long long)s->max_length.i);
	if (value_defined(s->pattern) && !matches(c, value_str(s->pattern), value_str(v)))
		add_error(c, result, path, "pattern", "Does not match pattern '%S'",
		    value_str(s->pattern));
	result->score++;
}

static void
check_enum(struct checker *c, const struct schema *s, struct value text,
    const struct doc_path *path, struct result *result)
{
	struct buf all = { 0 };
	size_t i;

	for (i = 0; i < s->enum_values.len; i++) {
		if (value_eq(s->enum_values.items[i], text))
			break;
		buf_add_c(&all, i == 0 ? "" : ", ");
		buf_add_str(&all, value_str(s->enum_values.items[i]));
	}
	if (i == s->enum_values.len)
		add_error(c, result, path, "enum", "%p must be one of the following: %S",
		    buf_str(&all));
	buf_fini(&all);
}

static void
check_common(struct checker *c, const struct schema *s, struct value v, const struct doc_path *path,
    struct result *result)
{
	struct value text;
	bool ok;

	if (value_defined(s->constant) || value_defined(s->enum_values)) {
		text = schema_canonical(c->ctx, v);
		if (value_defined(s->constant) && !value_eq(text, s->constant))
			add_error(c, result, path, "const", "%p does not match: %S",
			    value_str(s->constant));
		if (value_defined(s->enum_values))
			check_enum(c, s, text, path, result);
	}
	if (value_defined(s->format) && v.tag == VALUE_STRING) {
		(void)record_status(c,
		    schema_format(c->ctx, value_str(s->format), value_str(v), &ok));
		if (!ok)
			add_error(c, result, path, "format", "Does not match format '%S'",
			    value_str(s->format));
	}
	result->score++;
}

/* -- arrays ---------------------------------------------------------------- */

static struct doc_path
index_path(struct checker *c, size_t i, const struct doc_path *outer)
{
	return (struct doc_path){ str_from_c(arena_printf(c->ctx->arena, "%zu", i)), outer };
}

static void
check_item(struct checker *c, const struct schema *s, struct value v, size_t i,
    const struct doc_path *path, struct result *result)
{
	struct doc_path inner = index_path(c, i, path);

	merge(c, result, validate(c, s, v.items[i], &inner));
}

static void
check_items(struct checker *c, const struct schema *s, struct value v, const struct doc_path *path,
    struct result *result)
{
	const struct schema *additional = s->additional_items;
	size_t n = s->items.all.n, i;

	for (i = 0; i < v.len && c->status == BUILTIN_OK; i++) {
		if (s->single_items_schema)
			check_item(c, s->items.all.items[0].schema, v, i, path, result);
		else if (i < n)
			check_item(c, s->items.all.items[i].schema, v, i, path, result);
		else if (n > 0 && additional != NULL && !additional->is_bool)
			check_item(c, additional, v, i, path, result);
	}
	if (!s->single_items_schema && n > 0 && n < v.len && additional != NULL &&
	    additional->is_bool && !additional->pass)
		add_error(c, result, path, "array_no_additional_items",
		    "No additional items allowed on array");
}

/* An array item's canonical text and index. */
struct position {
	struct value text;
	size_t i;
};

static int
compare_positions(const void *a, const void *b)
{
	const struct position *x = a, *y = b;
	int cmp = value_cmp(x->text, y->text);

	return cmp != 0 ? cmp : (x->i > y->i) - (x->i < y->i);
}

static void
check_unique(struct checker *c, struct value v, const struct doc_path *path, struct result *result)
{
	struct position *all;
	size_t i;

	if (!arena_room(c->ctx->arena, v.len * sizeof(*all))) {
		(void)record_status(c, builtin_memory_exceeded(c->ctx));
		return;
	}
	all = arena_array(c->ctx->arena, v.len, sizeof(*all));
	for (i = 0; i < v.len; i++)
		all[i] = (struct position){ schema_canonical(c->ctx, v.items[i]), i };
	qsort(all, v.len, sizeof(*all), compare_positions);
	for (i = 1; i < v.len; i++)
		if (value_eq(all[i].text, all[i - 1].text))
			add_error(c, result, path, "unique", "array items[%d,%d] must be unique",
			    (long long)all[i - 1].i, (long long)all[i].i);
}

static void
check_contains(struct checker *c, const struct schema *s, struct value v,
    const struct doc_path *path, struct result *result)
{
	const struct result *best = NULL;
	struct doc_path inner;
	size_t i;

	for (i = 0; i < v.len && c->status == BUILTIN_OK; i++) {
		inner = index_path(c, i, path);
		if (try_alternative(c, s->contains, v.items[i], &inner, &best))
			return;
	}
	add_error(c, result, path, "contains", "At least one of the items must match");
	merge_best(c, result, best);
}

static void
check_array(struct checker *c, const struct schema *s, struct value v, const struct doc_path *path,
    struct result *result)
{
	check_items(c, s, v, path, result);
	if (below(v.len, s->min_items))
		add_error(c, result, path, "array_min_items", "Array must have at least %d items",
		    (long long)s->min_items.i);
	if (above(v.len, s->max_items))
		add_error(c, result, path, "array_max_items", "Array must have at most %d items",
		    (long long)s->max_items.i);
	if (s->unique_items && v.len > 1)
		check_unique(c, v, path, result);
	if (s->contains != NULL)
		check_contains(c, s, v, path, result);
	result->score++;
}

/* -- objects --------------------------------------------------------------- */

static bool
has_property(const struct schema *s, struct str key)
{
	size_t lo = 0, hi = s->properties.all.n, mid;
	int cmp;

	while (lo < hi) { /* the properties are sorted by key */
		mid = lo + (hi - lo) / 2;
		cmp = str_cmp(s->properties.all.items[mid].key, key);
		if (cmp == 0)
			return true;
		if (cmp < 0)
			lo = mid + 1;
		else
			hi = mid;
	}
	return false;
}

static bool
check_patterns(struct checker *c, const struct schema *s, const struct value_pair *pair,
    const struct doc_path *inner, struct result *result)
{
	bool any = false;
	size_t i;

	for (i = 0; i < s->pattern_properties.all.n; i++) {
		const struct schema_child *p = &s->pattern_properties.all.items[i];

		if (!matches(c, p->key, value_str(pair->key)))
			continue;
		any = true;
		merge(c, result, validate(c, p->schema, pair->val, inner));
	}
	result->score += any;
	return any;
}

static void
check_members(struct checker *c, const struct schema *s, struct value v,
    const struct doc_path *path, struct result *result)
{
	const struct schema *additional = s->additional_properties;
	size_t i;

	for (i = 0; i < v.len && c->status == BUILTIN_OK; i++) {
		const struct value_pair *pair = &v.pairs[i];
		struct doc_path inner = { value_str(pair->key), path };

		if (check_patterns(c, s, pair, &inner, result) || additional == NULL ||
		    has_property(s, inner.head))
			continue;
		if (!additional->is_bool)
			merge(c, result, validate(c, additional, pair->val, &inner));
		else if (!additional->pass)
			add_error(c, result, path, "additional_property_not_allowed",
			    "Additional property %S is not allowed", inner.head);
	}
}

static void
check_names(struct checker *c, const struct schema *s, struct value v, const struct doc_path *path,
    struct result *result)
{
	const struct result *one;
	size_t i;

	for (i = 0; i < v.len && c->status == BUILTIN_OK; i++) {
		one = validate(c, s->property_names, v.pairs[i].key, path);
		if (is_valid(one))
			continue;
		add_error(c, result, path, "invalid_property_name",
		    "Property name of \"%S\" does not match", value_str(v.pairs[i].key));
		merge(c, result, one);
	}
}

static void
check_object(struct checker *c, const struct schema *s, struct value v, const struct doc_path *path,
    struct result *result)
{
	size_t i;

	if (below(v.len, s->min_properties))
		add_error(c, result, path, "array_min_properties",
		    "Must have at least %d properties", (long long)s->min_properties.i);
	if (above(v.len, s->max_properties))
		add_error(c, result, path, "array_max_properties",
		    "Must have at most %d properties", (long long)s->max_properties.i);
	for (i = 0; value_defined(s->required) && i < s->required.len; i++) {
		if (value_object_get(v, s->required.items[i]) != NULL)
			result->score++;
		else
			add_error(c, result, path, "required", "%S is required",
			    value_str(s->required.items[i]));
	}
	check_members(c, s, v, path, result);
	if (s->property_names != NULL)
		check_names(c, s, v, path, result);
	result->score++;
}

static void
check_properties(struct checker *c, const struct schema *s, struct value v,
    const struct doc_path *path, struct result *result)
{
	const struct value *member;
	size_t i;

	for (i = 0; i < s->properties.all.n && c->status == BUILTIN_OK; i++) {
		const struct schema_child *p = &s->properties.all.items[i];
		struct doc_path inner = { p->key, path };

		member = value_object_get(v, value_string(p->key));
		if (member != NULL)
			check(c, p->schema, *member, &inner, result);
	}
}

/* -- combinators -- */

static void
check_any_of(struct checker *c, const struct schema *s, struct value v, const struct doc_path *path,
    struct result *result)
{
	const struct result *best = NULL;
	size_t i;

	for (i = 0; i < s->any_of.all.n && c->status == BUILTIN_OK; i++)
		if (try_alternative(c, s->any_of.all.items[i].schema, v, path, &best))
			return;
	add_error(c, result, path, "number_any_of", "Must validate at least one schema (anyOf)");
	merge_best(c, result, best);
}

static void
check_one_of(struct checker *c, const struct schema *s, struct value v, const struct doc_path *path,
    struct result *result)
{
	const struct result *best = NULL, *one;
	size_t i, n = 0;

	for (i = 0; i < s->one_of.all.n && c->status == BUILTIN_OK; i++) {
		one = validate(c, s->one_of.all.items[i].schema, v, path);
		if (is_valid(one))
			n++;
		else if (n == 0)
			best = better(best, one);
	}
	if (n == 1)
		return;
	add_error(c, result, path, "number_one_of",
	    "Must validate one and only one schema (oneOf)");
	if (n == 0 && best != NULL)
		merge(c, result, best);
}

static void
check_all_of(struct checker *c, const struct schema *s, struct value v, const struct doc_path *path,
    struct result *result)
{
	const struct result *one;
	bool all = true;
	size_t i;

	for (i = 0; i < s->all_of.all.n && c->status == BUILTIN_OK; i++) {
		one = validate(c, s->all_of.all.items[i].schema, v, path);
		all = all && is_valid(one);
		merge(c, result, one);
	}
	if (!all)
		add_error(c, result, path, "number_all_of",
		    "Must validate all the schemas (allOf)");
}

static void
check_dependencies(struct checker *c, const struct schema *s, struct value v,
    const struct doc_path *path, struct result *result)
{
	size_t i, k;

	for (i = 0; i < s->dependencies.all.n; i++) {
		const struct schema_child *d = &s->dependencies.all.items[i];

		if (value_object_get(v, value_string(d->key)) == NULL)
			continue;
		if (d->schema != NULL) {
			check(c, d->schema, v, path, result);
			continue;
		}
		for (k = 0; k < d->names.len; k++)
			if (value_object_get(v, d->names.items[k]) == NULL)
				add_error(c, result, path, "missing_dependency",
				    "Has a dependency on %S", value_str(d->names.items[k]));
	}
}

static void
check_condition(struct checker *c, const struct schema *s, struct value v,
    const struct doc_path *path, struct result *result)
{
	bool condition_holds = is_valid(validate(c, s->condition, v, path));
	const struct schema *then = condition_holds ? s->then : s->otherwise;
	const struct result *one;

	if (then == NULL)
		return;
	one = validate(c, then, v, path);
	if (is_valid(one))
		return;
	if (condition_holds)
		add_error(c, result, path, "condition_then",
		    "Must validate \"then\" as \"if\" was valid");
	else
		add_error(c, result, path, "condition_else",
		    "Must validate \"else\" as \"if\" was not valid");
	merge(c, result, one);
}

static void
check_combinators(struct checker *c, const struct schema *s, struct value v,
    const struct doc_path *path, struct result *result)
{
	if (s->any_of.all.n > 0)
		check_any_of(c, s, v, path, result);
	if (s->one_of.all.n > 0)
		check_one_of(c, s, v, path, result);
	if (s->all_of.all.n > 0)
		check_all_of(c, s, v, path, result);
	if (s->negated != NULL && is_valid(validate(c, s->negated, v, path)))
		add_error(c, result, path, "number_not", "Must not validate the schema (not)");
	if (v.tag == VALUE_OBJECT)
		check_dependencies(c, s, v, path, result);
	if (s->condition != NULL)
		check_condition(c, s, v, path, result);
	result->score++;
}

/* -- values -- */

static unsigned
schema_types(struct value v)
{
	switch (v.tag) {
	case VALUE_NULL:
		return SCHEMA_NULL;
	case VALUE_FALSE:
	case VALUE_TRUE:
		return SCHEMA_BOOLEAN;
	case VALUE_STRING:
		return SCHEMA_STRING;
	case VALUE_ARRAY:
		return SCHEMA_ARRAY;
	case VALUE_OBJECT:
		return SCHEMA_OBJECT;
	default:
		return value_is_integral(v) ? SCHEMA_INTEGER | SCHEMA_NUMBER : SCHEMA_NUMBER;
	}
}

static void
check_parts(struct checker *c, const struct schema *s, struct value v, const struct doc_path *path,
    struct result *result)
{
	unsigned types = schema_types(v);

	if (s->types != 0 && (s->types & types) == 0) {
		add_error(c, result, path, "invalid_type", "Invalid type. Expected: %S, given: %s",
		    s->types_text, (types & SCHEMA_INTEGER) != 0 ? "integer" : value_type_name(v));
		return;
	}
	check_combinators(c, s, v, path, result);
	if (v.tag == VALUE_OBJECT)
		check_object(c, s, v, path, result);
	if (v.tag == VALUE_ARRAY)
		check_array(c, s, v, path, result);
	if (value_is_number(v))
		check_number(c, s, v, path, result);
	check_common(c, s, v, path, result);
	if (v.tag == VALUE_STRING)
		check_string(c, s, v, path, result);
	if (v.tag == VALUE_OBJECT)
		check_properties(c, s, v, path, result);
	result->score++;
}

static void
check(struct checker *c, const struct schema *s, struct value v, const struct doc_path *path,
    struct result *result)
{
	if (c->status != BUILTIN_OK)
		return;
	if (c->depth >= SCHEMA_DEPTH_MAX) {
		(void)record_status(c, schema_too_deep(c->ctx));
		return;
	}
	if (!arena_room(c->ctx->arena, sizeof(struct result))) {
		(void)record_status(c, builtin_memory_exceeded(c->ctx));
		return;
	}
	if (!builtin_charge_steps(c->ctx, SCHEMA_NODE_WORK)) {
		(void)record_status(c, BUILTIN_HALT);
		return;
	}
	c->depth++;
	if (s->is_bool) {
		if (!s->pass)
			add_error(c, result, path, "false", "False always fails validation");
	} else if (s->ref != NULL) {
		check(c, s->ref, v, path, result);
	} else {
		check_parts(c, s, v, path, result);
	}
	c->depth--;
}

enum builtin_status
schema_check(struct builtin_ctx *ctx, const struct schema *schema, struct value document,
    struct value *ret_errors)
{
	struct checker c = { .ctx = ctx };
	struct doc_path root = { STR("(Root)"), NULL };
	struct result result = { 0 };

	check(&c, schema, document, &root, &result);
	if (c.status == BUILTIN_OK)
		*ret_errors = value_array(result.errors.items, result.errors.n);
	return c.status;
}
