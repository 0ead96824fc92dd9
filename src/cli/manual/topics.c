/* Loads the manual's topics from its table of contents, expands their generated tables,
 * and frames them as plain text, man pages or one HTML page. */
#include "cli/manual/topics.h"

#include <assert.h>

#include "cli/manual/markdown.h"
#include "regent/version.h"

#define TEST_PREFIX "<!-- test: "
#define TOPIC_PREFIX "<!-- topic: "
#define TABLE_PREFIX "<!-- table: "
#define COMMENT_SUFFIX " -->"
#define TABLE_END "<!-- end of table -->"

/* Other names of topics: common synonyms. */
static const struct {
	const char *alias, *name;
} aliases[] = {
	{ "pki", "tls" },
	{ "role", "rbac" },
	{ "upgrade", "upgrades" },
};

struct str
topic_file_text(const char *name)
{
	const struct topic_file *file = topic_files;

	while (file->name != NULL && strcmp(file->name, name) != 0)
		file++;
	assert(file->name != NULL);
	return str_from_c(file->text);
}

/* Parses an item "- [Title](folder/name.md): summary" of the table of contents. */
static struct topic
parse_entry(struct arena *arena, struct str line, const char *group)
{
	char *title = arena_strndup(arena, line.p + 3, line.len - 3);
	char *title_end = strstr(title, "]("), *name_end = strstr(title, ".md): ");
	char *name = name_end;

	assert(title_end != NULL);
	assert(name_end != NULL);
	while (name[-1] != '/' && name[-1] != '(')
		name--;
	*title_end = *name_end = '\0';
	return (struct topic){
		.name = name, .group = group, .title = title, .summary = name_end + strlen(".md): ")
	};
}

/* Returns the topics without their text. */
static struct manual *
load_contents(struct arena *arena)
{
	struct manual *manual = arena_zalloc(arena, sizeof(*manual));
	struct str text = topic_file_text("README.md");
	const char *group = "";

	while (text.len > 0) {
		struct str line = markdown_next_line(&text);
		struct topic topic;

		if (str_starts_with(line, STR("## ")))
			group = arena_strndup(arena, line.p + 3, line.len - 3);
		if (!str_starts_with(line, STR("- [")))
			continue;
		while (str_starts_with(text, STR("  "))) { /* The item is wrapped. */
			struct str rest = markdown_next_line(&text);

			line = str_from_c(arena_printf(arena, STR_FMT "%.*s", STR_ARG(line),
			    (int)rest.len - 1, rest.p + 1));
		}
		topic = parse_entry(arena, line, group);
		avec_push(arena, &manual->topics, topic);
	}
	return manual;
}

/* Returns true for a comment that names the test of a statement. It may be part of a list item. */
static bool
is_test_reference(struct str line)
{
	return str_starts_with(line, STR(TEST_PREFIX)) ||
	    str_starts_with(line, STR("  " TEST_PREFIX));
}

bool
manual_add_table(struct str name, struct str command_reference, struct buf *out)
{
	if (!str_eq_c(name, "commands"))
		return reference_table_add(name, out);
	buf_add_str(out, command_reference);
	return true;
}

/* Returns NAME from a line that consists of `prefix`, NAME and the end of a comment. */
static struct str
comment_name(struct str line, const char *prefix)
{
	return str_from(line.p + strlen(prefix),
	    line.len - strlen(prefix) - strlen(COMMENT_SUFFIX));
}

struct section_mark {
	struct str name;
	size_t offset; /* in the preprocessed text */
};

struct section_marks {
	VEC(struct section_mark) list;
};

/* Replaces the committed copy of each table with the generated one, which is never out of date and
 * has one row on each line, as the search needs. Also drops the comments, which a search must not
 * find, and collects those that mark topics. */
static void
preprocess(struct str text, struct str command_reference, struct section_marks *marks,
    struct buf *out)
{
	while (text.len > 0) {
		struct str line = markdown_next_line(&text);

		if (is_test_reference(line))
			continue;
		if (str_starts_with(line, STR(TOPIC_PREFIX))) {
			struct section_mark mark = { comment_name(line, TOPIC_PREFIX), out->len };

			vec_push(&marks->list, mark);
			continue;
		}
		if (!str_starts_with(line, STR(TABLE_PREFIX))) {
			buf_printf(out, STR_FMT "\n", STR_ARG(line));
			continue;
		}
		MUST(manual_add_table(comment_name(line, TABLE_PREFIX), command_reference, out));
		while (text.len > 0 && !str_eq_c(line, TABLE_END))
			line = markdown_next_line(&text);
	}
}

/* Returns the topic from the heading after `mark` to the next one of its level or above. */
static struct topic
find_section(struct arena *arena, const struct topic *page, struct section_mark mark)
{
	struct str text = str_from_c(page->markdown.p + mark.offset +
	    strspn(page->markdown.p + mark.offset, "\n"));
	struct topic section = { .name = arena_strndup(arena, mark.name.p, mark.name.len),
		.group = page->group,
		.page = page->name,
		.markdown = text };
	struct str line = markdown_next_line(&text);
	const size_t level = strspn(line.p, "#");
	bool in_fence = false;

	assert(level > 0);
	section.title = section.summary = arena_strndup(arena, line.p + level + 1,
	    line.len - level - 1);
	while (text.len > 0) {
		line = markdown_next_line(&text);
		in_fence ^= str_starts_with(line, STR("```"));
		if (!in_fence && line.p[0] == '#' && strspn(line.p, "#") <= level) {
			section.markdown.len = (size_t)(line.p - section.markdown.p);
			break;
		}
	}
	return section;
}

const struct manual *
manual_load(struct arena *arena, struct str command_reference)
{
	const struct manual *contents = load_contents(arena);
	struct manual *manual = arena_zalloc(arena, sizeof(*manual));

	for (size_t i = 0; i < contents->topics.n; i++) {
		struct topic page = contents->topics.items[i];
		struct section_marks marks = { 0 };
		struct buf text = { 0 };

		preprocess(topic_file_text(arena_printf(arena, "%s.md", page.name)),
		    command_reference, &marks, &text);
		page.markdown = str_from_c(arena_strdup(arena, buf_cstr(&text)));
		avec_push(arena, &manual->topics, page);
		for (size_t k = 0; k < marks.list.n; k++)
			avec_push(arena, &manual->topics,
			    find_section(arena, &page, marks.list.items[k]));
		vec_fini(&marks.list);
		buf_fini(&text);
	}
	return manual;
}

const struct topic *
manual_find(const struct manual *manual, const char *name)
{
	for (size_t i = 0; i < ARRAY_LEN(aliases); i++)
		if (strcmp(aliases[i].alias, name) == 0)
			name = aliases[i].name;
	for (size_t i = 0; i < manual->topics.n; i++)
		if (strcmp(manual->topics.items[i].name, name) == 0)
			return &manual->topics.items[i];
	return NULL;
}

void
manual_add_topic_list(const struct manual *manual, struct buf *out)
{
	const char *group = NULL;

	buf_add_c(out, "Usage: regent help TOPIC\n");
	for (size_t i = 0; i < manual->topics.n; i++) {
		const struct topic *topic = &manual->topics.items[i];

		if (topic->group != group)
			buf_printf(out, "\n%s:\n", topic->group);
		group = topic->group;
		buf_printf(out, topic->page == NULL ? "  %-20s  %s\n" : "    %-18s  %s\n",
		    topic->name, topic->summary);
	}
}

void
manual_add_text(const struct manual *manual, const struct topic *topic, struct buf *out)
{
	markdown_render(manual, topic, topic->markdown, MARKUP_TEXT, out);
	if (topic->page != NULL)
		buf_printf(out, "\nThis is a section of: regent help %s\n", topic->page);
}

void
manual_add_man(const struct manual *manual, const struct topic *topic, struct buf *out)
{
	struct str body = topic->markdown;

	markdown_next_line(&body); /* The title goes into the page header. */
	buf_printf(out,
	    ".TH regent\\-%s 7 \"\" \"Regent %s\" \"%s\"\n"
	    ".SH NAME\nregent\\-%s \\- ",
	    topic->name, REGENT_VERSION, topic->title, topic->name);
	markup_escape(str_from_c(topic->summary), MARKUP_MAN, out);
	buf_add_c(out, "\n.SH DESCRIPTION\n");
	markdown_render(manual, topic, body, MARKUP_MAN, out);
	buf_add_c(out, ".SH SEE ALSO\n");
	if (topic->page != NULL)
		buf_printf(out, ".BR regent\\-%s (7),\n", topic->page);
	buf_add_c(out, ".BR regent (1)\n");
}

static void
add_navigation(const struct manual *manual, struct buf *out)
{
	const char *group = NULL;

	buf_add_c(out,
	    "<nav>\n<strong>Regent " REGENT_VERSION " manual</strong>\n"
	    "<input type=\"search\" id=\"query\" placeholder=\"Search (press /)\" "
	    "aria-label=\"Search the manual\">\n");
	for (size_t i = 0; i < manual->topics.n; i++) {
		const struct topic *topic = &manual->topics.items[i];

		if (topic->page != NULL)
			continue;
		if (topic->group != group)
			buf_printf(out, "<p>%s</p>\n", topic->group);
		group = topic->group;
		buf_printf(out, "<a href=\"#%s\">", topic->name);
		markup_escape(str_from_c(topic->title), MARKUP_HTML, out);
		buf_add_c(out, "</a>\n");
	}
	buf_add_c(out, "</nav>\n");
}

void
manual_add_html(const struct manual *manual, struct buf *out)
{
	buf_add_c(out,
	    "<!DOCTYPE html>\n<html lang=\"en\">\n"
	    "<meta charset=\"utf-8\">\n"
	    "<meta name=\"viewport\" content=\"width=device-width\">\n"
	    "<title>Regent manual</title>\n<style>\n");
	buf_add_str(out, topic_file_text("manual.css"));
	buf_add_c(out, "</style>\n");
	add_navigation(manual, out);
	buf_add_c(out, "<main>\n<div id=\"results\" hidden></div>\n");
	for (size_t i = 0; i < manual->topics.n; i++) {
		const struct topic *topic = &manual->topics.items[i];

		if (topic->page != NULL)
			continue;
		buf_printf(out, "<section id=\"%s\">\n", topic->name);
		markdown_render(manual, topic, topic->markdown, MARKUP_HTML, out);
		buf_add_c(out, "</section>\n");
	}
	buf_add_c(out, "</main>\n<script>\n");
	buf_add_str(out, topic_file_text("manual.js"));
	buf_add_c(out, "</script>\n");
}

void
template_substitute(struct buf *text, const char *name, const char *suffix, struct str value)
{
	struct buf marker = { 0 }, out = { 0 };
	size_t from = 0;
	ptrdiff_t at;

	buf_printf(&marker, "@%s%s@", name, suffix);
	while ((at = str_find(buf_str(text), buf_str(&marker), from)) >= 0) {
		buf_add(&out, text->data + from, (size_t)at - from);
		buf_add_str(&out, value);
		from = (size_t)at + marker.len;
	}
	buf_add(&out, text->data + from, text->len - from);
	buf_fini(&marker);
	buf_fini(text);
	*text = out;
}
