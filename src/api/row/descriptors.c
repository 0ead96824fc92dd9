/* Enum name tables and field descriptors, generated from row.h and the KIND.def
 * files. */
#include "api/row/field_index.h"

/* Enumerations */

#define X(ident, text) text,
#define W(list, LIST) static const char *const list##_texts[] = { LIST(X) };
ROW_ENUMS(W)
#undef W
#undef X

static const struct {
	const char *const *texts;
	size_t n;
} enum_tables[] = {
#define W(list, LIST) { list##_texts, ARRAY_LEN(list##_texts) },
	ROW_ENUMS(W)
#undef W
};

const char *
row_enum_name(enum row_enum_id list, int value)
{
	return enum_tables[list].texts[value];
}

bool
row_enum_parse(enum row_enum_id list, struct str text, int *ret)
{
	for (size_t i = 0; i < enum_tables[list].n; i++)
		if (str_eq_c(text, enum_tables[list].texts[i])) {
			*ret = (int)i;
			return true;
		}
	return false;
}

/* Field descriptors */

/* clang-format off */
#define ROW_FIELD(name, key, help, c_type, ...) \
	{ key, help, sizeof(key) - 1, .offset = offsetof(struct ROW, name), \
	    __VA_ARGS__ },
/* clang-format on */
#define ROW_BEGIN(kind) static const struct row_field row_##kind##_fields[] = {
#define ROW_END \
	} \
	;
#include "api/row/all_kinds.def"
#undef ROW_FIELD
#undef ROW_BEGIN
#undef ROW_END

#define K(kind, help) \
	static struct row_##kind row_##kind##_defaults; \
	static uint8_t row_##kind##_next[ARRAY_LEN(row_##kind##_fields)]; \
	static struct row_field_index row_##kind##_index = { &row_##kind##_defaults, { 0 }, \
		row_##kind##_next }; \
	const struct row_table row_##kind##_table = { #kind, help, sizeof(struct row_##kind), \
		row_##kind##_fields, ARRAY_LEN(row_##kind##_fields), &row_##kind##_index };
ROW_KINDS(K)
#undef K

const struct row_table *const row_tables[] = {
#define K(kind, help) &row_##kind##_table,
	ROW_KINDS(K)
#undef K
	    NULL,
};
