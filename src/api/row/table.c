/* The tables of words and fields, made of the lists in row.h and KIND.def. */
#include "api/row/finder.h"

/* -- words ---------------------------------------------------------------- */

#define X(ident, text) text,
#define W(words, LIST) static const char *const words##_texts[] = { LIST(X) };
ROW_WORDS(W)
#undef W
#undef X

static const struct {
	const char *const *texts;
	size_t n;
} words_table[] = {
#define W(words, LIST) { words##_texts, ARRAY_LEN(words##_texts) },
	ROW_WORDS(W)
#undef W
};

const char *
row_word(enum row_words words, int word)
{
	return words_table[words].texts[word];
}

bool
row_word_read(enum row_words words, struct str text, int *ret)
{
	for (size_t i = 0; i < words_table[words].n; i++)
		if (str_eq_c(text, words_table[words].texts[i])) {
			*ret = (int)i;
			return true;
		}
	return false;
}

/* -- fields --------------------------------------------------------------- */

#define FIELD_AS(name, key, what, ...) \
	{ key, what, sizeof(key) - 1, .offset = offsetof(struct ROW, name), \
	    __VA_ARGS__ },
#define FIELD(name, what, ...) FIELD_AS(name, #name, what, __VA_ARGS__)
#define TEXT(name, what) FIELD(name, what, .type = ROW_TEXT)
#define COUNT(name, fallback, what) \
	FIELD(name, what, .type = ROW_COUNT, .count = fallback)
#define NUMBER(name, fallback, what) \
	FIELD(name, what, .type = ROW_NUMBER, .number = fallback)
#define FLAG(name, what) FIELD(name, what, .type = ROW_FLAG)
#define WORD(name, list, what) \
	FIELD(name, what, .type = ROW_WORD, .words = ROW_WORDS_##list)
#define PART(name, kind, what) \
	FIELD(name, what, .type = ROW_PART, .part = &row_##kind##_table)
#define ANY(name, what) FIELD(name, what, .type = ROW_ANY)
#define HOLD(key, what) \
	FIELD_AS(hold, key, what, .type = ROW_PART, .part = &row_override_table)
#define ANY_AS(name, key, what) FIELD_AS(name, key, what, .type = ROW_ANY)

#define ROW_BEGIN(kind) static const struct row_field row_##kind##_fields[] = {
#define ROW_END };
#include "api/row/each.def"
#undef ROW_BEGIN
#undef ROW_END

#define K(kind, what) \
	static struct row_##kind row_##kind##_absent; \
	static uint8_t row_##kind##_next[ARRAY_LEN(row_##kind##_fields)]; \
	static struct row_finder row_##kind##_finder = { &row_##kind##_absent, \
		{ 0 }, row_##kind##_next }; \
	const struct row_table row_##kind##_table = { #kind, what, \
		sizeof(struct row_##kind), row_##kind##_fields, \
		ARRAY_LEN(row_##kind##_fields), &row_##kind##_finder };
ROW_KINDS(K)
#undef K

const struct row_table *const row_tables[] = {
#define K(kind, what) &row_##kind##_table,
	ROW_KINDS(K)
#undef K
	    NULL,
};
