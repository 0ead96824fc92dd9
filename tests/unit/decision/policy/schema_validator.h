/* A minimal JSON Schema validator for tests. It fails on any keyword that our
 * schemas do not use. */
#pragma once

#include <regex.h>

#include "unit/decision/pipeline/fixture.h"

static inline bool
schema_is_type(struct value v, struct str type)
{
	if (str_eq_c(type, "integer"))
		return value_is_number(v) && value_is_integral(v);
	return str_eq_c(type, value_type_name(v));
}

static inline bool schema_accepts(struct value schema, struct value v, struct buf *why);

static inline bool
schema_error(struct buf *why, const char *keyword, struct value v)
{
	buf_printf(why, "%s: ", keyword);
	value_to_json(v, JSON_COMPACT, why);
	return false;
}

/* Returns true if there is no pattern, or the text matches it. */
static inline bool
schema_has(struct value pattern, struct value text, bool without)
{
	char name[256], expression[128];
	regex_t regex;
	bool has;

	if (pattern.tag != VALUE_STRING)
		return without;
	assert_true(text.len < sizeof(name) && pattern.len < sizeof(expression));
	*(char *)mempcpy(name, text.text, text.len) = '\0';
	*(char *)mempcpy(expression, pattern.text, pattern.len) = '\0';
	assert_int_equal(regcomp(&regex, expression, REG_EXTENDED | REG_NOSUB), 0);
	has = regexec(&regex, name, 0, NULL, 0) == 0;
	regfree(&regex);
	return has;
}

/* Checks propertyNames: a required pattern and a forbidden one. */
static inline bool
schema_name(struct value names, struct value name)
{
	return schema_has(fixture_get(names, "pattern"), name, true) &&
	    !schema_has(fixture_get(fixture_get(names, "not"), "pattern"), name, false);
}

static inline bool
schema_object(struct value schema, struct value v, struct buf *why)
{
	struct value properties = fixture_get(schema, "properties");
	struct value more = fixture_get(schema, "additionalProperties");
	struct value required = fixture_get(schema, "required");

	for (uint32_t i = 0; required.tag == VALUE_ARRAY && i < required.len; i++)
		if (value_object_get(v, required.items[i]) == NULL)
			return schema_error(why, "required", required.items[i]);
	for (uint32_t i = 0; i < v.len; i++) {
		const struct value *known = properties.tag != VALUE_OBJECT ?
		    NULL :
		    value_object_get(properties, v.pairs[i].key);

		if (!schema_name(fixture_get(schema, "propertyNames"), v.pairs[i].key))
			return schema_error(why, "propertyNames", v.pairs[i].key);
		if (known == NULL && more.tag == VALUE_FALSE)
			return schema_error(why, "additionalProperties", v.pairs[i].key);
		if (known == NULL && more.tag != VALUE_OBJECT)
			continue;
		if (!schema_accepts(known != NULL ? *known : more, v.pairs[i].val, why))
			return false;
	}
	return true;
}

/* Checks one keyword; schema_object() checks those of objects. */
static inline bool
schema_keyword(struct value schema, const char *keyword, struct value is, struct value v)
{
	static const char *const silent[] = { "$schema", "title", "description", "default",
		"properties", "required", "additionalProperties", "propertyNames", "format",
		"anyOf" };

	for (size_t i = 0; i < ARRAY_LEN(silent); i++)
		if (strcmp(keyword, silent[i]) == 0)
			return true;
	if (strcmp(keyword, "type") == 0) {
		for (uint32_t i = 0; is.tag == VALUE_ARRAY && i < is.len; i++)
			if (schema_is_type(v, value_str(is.items[i])))
				return true;
		return is.tag == VALUE_STRING && schema_is_type(v, value_str(is));
	}
	if (strcmp(keyword, "pattern") == 0)
		return v.tag != VALUE_STRING || schema_has(is, v, true);
	if (strcmp(keyword, "enum") == 0) {
		for (uint32_t i = 0; i < is.len; i++)
			if (value_eq(is.items[i], v))
				return true;
		return false;
	}
	if (strcmp(keyword, "minimum") == 0)
		return !value_is_number(v) || value_cmp(v, is) >= 0;
	if (strcmp(keyword, "maximum") == 0)
		return !value_is_number(v) || value_cmp(v, is) <= 0;
	if (strcmp(keyword, "maxItems") == 0 || strcmp(keyword, "maxLength") == 0 ||
	    strcmp(keyword, "maxProperties") == 0)
		return (int64_t)v.len <= is.i;
	if (strcmp(keyword, "minLength") == 0)
		return (int64_t)v.len >= is.i;
	if (strcmp(keyword, "items") != 0)
		fail_msg("unsupported schema keyword %s (schema has %u keys)", keyword, schema.len);
	return true;
}

static inline bool schema_accepts(struct value schema, struct value v, struct buf *why);

/* If no alternative matches, `why` holds the last one's error. */
static inline bool
schema_any_of(struct value schemas, struct value v, struct buf *why)
{
	for (uint32_t i = 0; schemas.tag == VALUE_ARRAY && i < schemas.len; i++) {
		struct buf one = { 0 };
		bool accepted = schema_accepts(schemas.items[i], v, &one);

		if (!accepted && i + 1 == schemas.len)
			buf_add_str(why, buf_str(&one));
		buf_fini(&one);
		if (accepted)
			return true;
	}
	return schemas.tag != VALUE_ARRAY;
}

static inline bool
schema_accepts(struct value schema, struct value v, struct buf *why)
{
	struct value items = fixture_get(schema, "items");

	if (!schema_any_of(fixture_get(schema, "anyOf"), v, why))
		return false;

	for (uint32_t i = 0; i < schema.len; i++) {
		char keyword[64];
		struct str key = value_str(schema.pairs[i].key);

		assert_true(key.len < sizeof(keyword));
		memcpy(keyword, key.p, key.len);
		keyword[key.len] = '\0';
		if (!schema_keyword(schema, keyword, schema.pairs[i].val, v))
			return schema_error(why, keyword, v);
	}
	for (uint32_t i = 0; items.tag == VALUE_OBJECT && v.tag == VALUE_ARRAY && i < v.len; i++)
		if (!schema_accepts(items, v.items[i], why))
			return false;
	return v.tag != VALUE_OBJECT || schema_object(schema, v, why);
}
