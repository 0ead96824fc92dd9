/* Enum name tables and field descriptors, generated from row.h and the KIND.def
 * files. */
#include "api/row/field_index.h"

/* Enumerations */

#define X(ident, text) text,
#define W(words, LIST) static const char *const words##_texts[] = { LIST(X) };
ROW_WORDS(W)
#undef W
#undef X

static const struct {
	const char *const *texts;
	size_t n;
} enum_tables[] = {
#define W(words, LIST) { words##_texts, ARRAY_LEN(words##_texts) },
	ROW_WORDS(W)
#undef W
};

const char *
row_enum_name(enum row_enum_id words, int word)
{
	return enum_tables[words].texts[word];
}

bool
row_enum_parse(enum row_enum_id words, struct str text, int *ret)
{
	for (size_t i = 0; i < enum_tables[words].n; i++)
		if (str_eq_c(text, enum_tables[words].texts[i])) {
			*ret = (int)i;
			return true;
		}
	return false;
}

/* Field descriptors */

#define FIELD_AS(name, key, help, ...) \
	{ key, help, sizeof(key) - 1, .offset = offsetof(struct ROW, name), \
	    __VA_ARGS__ },
#define FIELD(name, help, ...) FIELD_AS(name, #name, help, __VA_ARGS__)
#define TEXT(name, help) FIELD(name, help, .type = ROW_TEXT)
#define COUNT(name, fallback, help) \
	FIELD(name, help, .type = ROW_COUNT, .count = fallback)
#define NUMBER(name, fallback, help) \
	FIELD(name, help, .type = ROW_NUMBER, .number = fallback)
#define FLAG(name, help) FIELD(name, help, .type = ROW_FLAG)
#define ENUM(name, list, help) \
	FIELD(name, help, .type = ROW_WORD, .enum_id = ROW_WORDS_##list)
#define PART(name, kind, help) \
	FIELD(name, help, .type = ROW_PART, .part = &row_##kind##_table)
#define ANY(name, help) FIELD(name, help, .type = ROW_ANY)
#define OVERRIDE(key, help) \
	FIELD_AS(hold, key, help, .type = ROW_PART, .part = &row_override_table)
#define ANY_AS(name, key, help) FIELD_AS(name, key, help, .type = ROW_ANY)

#define ROW_BEGIN(kind) static const struct row_field row_##kind##_fields[] = {
#define ROW_END };
#include "api/row/all_kinds.def"
#undef ROW_BEGIN
#undef ROW_END

#define K(kind, help) \
	static struct row_##kind row_##kind##_absent; \
	static uint8_t row_##kind##_next[ARRAY_LEN(row_##kind##_fields)]; \
	static struct row_field_index row_##kind##_finder = { &row_##kind##_absent, \
		{ 0 }, row_##kind##_next }; \
	const struct row_table row_##kind##_table = { #kind, help, \
		sizeof(struct row_##kind), row_##kind##_fields, \
		ARRAY_LEN(row_##kind##_fields), &row_##kind##_finder };
ROW_KINDS(K)
#undef K

const struct row_table *const row_tables[] = {
#define K(kind, help) &row_##kind##_table,
	ROW_KINDS(K)
#undef K
	    NULL,
};
