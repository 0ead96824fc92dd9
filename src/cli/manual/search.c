/* Full-text search of the manual for `regent help WORD...`. A linear scan scores each
 * section by term frequency, with suffix stemming, stop words, and extra weight for
 * headings and for query terms that are adjacent in the text. */
#include <ctype.h>
#include <stdlib.h>
#include <strings.h>

#include "cli/manual/markdown.h"

enum {
	SECTIONS_SHOWN = 3,
	SECTIONS_LISTED = 8, /* by title, after those that are shown */
	STEM_MIN = 4, /* Shorter terms must match a whole word, or its plural. */
	FREQUENCY_MAX = 4, /* Further occurrences of a term add nothing. */
	WEIGHT_HEADING = 12,
	WEIGHT_TITLE = 5,
	WEIGHT_ADJACENT = 6,
	PHRASE_GAP_MAX = 12, /* bytes between two terms that count as adjacent */
	TABLE_ROWS_MAX = 12, /* Longer generated tables are filtered. */
};

struct query {
	struct str terms[MANUAL_QUERY_WORDS_MAX];
	size_t n;
};

struct section {
	const struct topic *topic;
	struct str heading, markdown;
	size_t n_terms; /* query terms that occur */
	size_t score;
};

struct sections {
	VEC(struct section) list;
};

static bool
is_stop_word(struct str word)
{
	static const char *const words[] = { "an", "and", "are", "can", "do", "does", "for", "how",
		"if", "in", "is", "it", "my", "of", "on", "or", "the", "to", "what", "when",
		"which", "why", "with" };

	for (size_t i = 0; i < ARRAY_LEN(words); i++)
		if (str_eq_c(word, words[i]))
			return true;
	return word.len < 2;
}

/* Strips one suffix, so that "rotate", "rotating" and "rotation" match each other. */
static struct str
stem(struct str word)
{
	static const char *const suffixes[] = { "ions", "ion", "ing", "ies", "ed", "es", "e", "s",
		"y" };

	for (size_t i = 0; i < ARRAY_LEN(suffixes); i++) {
		struct str suffix = str_from_c(suffixes[i]);

		if (word.len >= suffix.len + STEM_MIN && str_ends_with(word, suffix))
			return str_from(word.p, word.len - suffix.len);
	}
	return word;
}

static void
parse_query(const char *text, struct query *query)
{
	while (*text != '\0' && query->n < MANUAL_QUERY_WORDS_MAX) {
		struct str word = str_from(text, 0);

		while (isalnum((unsigned char)text[word.len]))
			word.len++;
		if (!is_stop_word(word))
			query->terms[query->n++] = stem(word);
		text += MAX(word.len, 1);
	}
}

static bool
is_word_byte(struct str text, size_t i)
{
	return i < text.len && isalnum((unsigned char)text.p[i]);
}

/* Returns the offset of the first word at or after `from` that matches `term`, ignoring
 * case, or text.len if there is none. */
static size_t
find_term(struct str text, struct str term, size_t from)
{
	for (size_t i = from; i + term.len <= text.len; i++) {
		size_t end = i + term.len;

		if ((i > 0 && is_word_byte(text, i - 1)) ||
		    strncasecmp(text.p + i, term.p, term.len) != 0)
			continue;
		if (end < text.len && text.p[end] == 's')
			end++;
		if (term.len >= STEM_MIN || !is_word_byte(text, end))
			return i;
	}
	return text.len;
}

static size_t
count_term(struct str text, struct str term, size_t max)
{
	size_t n = 0;

	for (size_t i = find_term(text, term, 0); i < text.len && n < max;
	    i = find_term(text, term, i + 1))
		n++;
	return n;
}

static bool
are_adjacent(struct str text, struct str first, struct str second)
{
	for (size_t i = find_term(text, first, 0); i < text.len;
	    i = find_term(text, first, i + 1)) {
		size_t end = i + first.len, next = find_term(text, second, end);

		if (next < text.len && next - end <= PHRASE_GAP_MAX)
			return true;
	}
	return false;
}

static void
score_section(const struct query *query, struct section *section)
{
	for (size_t i = 0; i < query->n; i++) {
		struct str term = query->terms[i];
		size_t frequency = count_term(section->markdown, term, FREQUENCY_MAX);
		size_t in_title = count_term(str_from_c(section->topic->title), term, 1);

		section->n_terms += frequency + in_title > 0;
		section->score += frequency + in_title * WEIGHT_TITLE +
		    count_term(section->heading, term, 1) * WEIGHT_HEADING;
		if (i > 0 && are_adjacent(section->markdown, query->terms[i - 1], term))
			section->score += WEIGHT_ADJACENT;
	}
	/* A guide explains more than the usage text of a command does. */
	if (strcmp(section->topic->name, "commands") == 0)
		section->score /= 2;
}

/* Returns the innermost topic that contains `line` of the page. */
static const struct topic *
topic_at(const struct manual *manual, const struct topic *page, struct str line)
{
	const struct topic *found = page, *end = manual->topics.items + manual->topics.n;

	for (const struct topic *t = page + 1; t < end && t->page != NULL; t++)
		if (line.p >= t->markdown.p && line.p < t->markdown.p + t->markdown.len)
			found = t;
	return found;
}

/* Splits a page at its headings. Lines inside fenced code blocks are not headings. */
static void
split_page(struct arena *arena, const struct manual *manual, const struct topic *page,
    struct sections *all)
{
	struct str text = page->markdown;
	bool in_fence = false;

	while (text.len > 0) {
		struct str line = markdown_next_line(&text);
		struct section *last;

		in_fence ^= str_starts_with(line, STR("```"));
		if (!in_fence && str_starts_with(line, STR("#"))) {
			size_t skip = strspn(line.p, "# ");
			struct section section = { .topic = topic_at(manual, page, line),
				.markdown = line,
				.heading = str_from(line.p + skip, line.len - skip) };

			avec_push(arena, &all->list, section);
		}
		last = &vec_last(&all->list);
		last->markdown.len = (size_t)(text.p - last->markdown.p);
	}
}

/* Orders by matched terms, then by score, then by position in the manual. */
static int
compare_sections(const void *left, const void *right)
{
	const struct section *a = left, *b = right;

	if (a->n_terms != b->n_terms)
		return a->n_terms > b->n_terms ? -1 : 1;
	if (a->score != b->score)
		return a->score > b->score ? -1 : 1;
	if (a->topic != b->topic)
		return a->topic < b->topic ? -1 : 1;
	return (a->markdown.p > b->markdown.p) - (a->markdown.p < b->markdown.p);
}

static bool
is_table_row(struct str line)
{
	return str_starts_with(line, STR("* `")) || str_starts_with(line, STR("| `"));
}

static bool
has_all_terms(struct str line, const struct query *query)
{
	for (size_t i = 0; i < query->n; i++)
		if (count_term(line, query->terms[i], 1) == 0)
			return false;
	return true;
}

/* Appends a section. Of a long table in which some rows match, only those are shown. */
static void
add_section(const struct manual *manual, const struct query *query, const struct section *section,
    struct buf *out)
{
	size_t n_rows = 0, n_matching = 0;
	struct buf markdown = { 0 };

	for (struct str text = section->markdown; text.len > 0;) {
		struct str line = markdown_next_line(&text);

		n_rows += is_table_row(line);
		n_matching += is_table_row(line) && has_all_terms(line, query);
	}
	for (struct str text = section->markdown; text.len > 0;) {
		struct str line = markdown_next_line(&text);

		if (n_rows <= TABLE_ROWS_MAX || n_matching == 0 || !is_table_row(line) ||
		    has_all_terms(line, query))
			buf_printf(&markdown, STR_FMT "\n", STR_ARG(line));
	}
	buf_printf(out, "[%s: regent help %s]\n", section->topic->title, section->topic->name);
	markdown_render(manual, section->topic, buf_str(&markdown), MARKUP_TEXT, out);
	buf_fini(&markdown);
}

bool
manual_search(const struct manual *manual, const char *text, struct buf *out)
{
	struct arena *arena = arena_new();
	struct sections all = { 0 };
	struct query query = { 0 };
	size_t i;

	parse_query(text, &query);
	for (i = 0; i < manual->topics.n; i++)
		if (manual->topics.items[i].page == NULL)
			split_page(arena, manual, &manual->topics.items[i], &all);
	for (i = 0; i < all.list.n; i++)
		score_section(&query, &all.list.items[i]);
	if (all.list.n > 0)
		qsort(all.list.items, all.list.n, sizeof(*all.list.items), compare_sections);
	for (i = 0; i < MIN(all.list.n, SECTIONS_SHOWN + SECTIONS_LISTED); i++) {
		const struct section *section = &all.list.items[i];

		if (2 * section->n_terms <= query.n)
			break; /* A match needs more than half of the terms. */
		if (i > 0 && i <= SECTIONS_SHOWN)
			buf_add_c(out, i < SECTIONS_SHOWN ? "\n" : "\nMore matches:\n");
		if (i < SECTIONS_SHOWN)
			add_section(manual, &query, section, out);
		else
			buf_printf(out, "  regent help %-19s  " STR_FMT "\n", section->topic->name,
			    STR_ARG(section->heading));
	}
	arena_free(arena);
	return i > 0;
}
