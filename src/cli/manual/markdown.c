/* Markdown rendering with libcmark-gfm. The library parses and renders; this file only
 * adapts the syntax tree to the output form in between: it resolves links, embeds or
 * omits pictures, adds heading anchors, and turns tables into lists where lines must wrap. */
#include "cli/manual/markdown.h"

#include <cmark-gfm-core-extensions.h>
#include <cmark-gfm.h>
#include <ctype.h>

#define IMAGE_FOLDER "images/"

struct renderer {
	struct arena *arena;
	const struct manual *manual;
	const struct topic *topic;
	enum markup_form form;
};

struct str
markdown_next_line(struct str *text)
{
	const char *end = memchr(text->p, '\n', text->len);
	struct str line = str_from(text->p, end == NULL ? text->len : (size_t)(end - text->p));
	size_t used = line.len + (end != NULL);

	*text = str_from(text->p + used, text->len - used);
	return line;
}

static cmark_node *
new_leaf(cmark_node_type type, const char *literal)
{
	cmark_node *node = cmark_node_new(type);

	MUST(cmark_node_set_literal(node, literal));
	return node;
}

static cmark_node *
append(cmark_node *parent, cmark_node *child)
{
	MUST(cmark_node_append_child(parent, child));
	return child;
}

/* Returns the text of an inline container without formatting. */
static char *
plain_text(struct arena *arena, cmark_node *node)
{
	const char *literal = cmark_node_get_literal(node);
	char *text = arena_strdup(arena, literal != NULL ? literal : "");

	for (node = cmark_node_first_child(node); node != NULL; node = cmark_node_next(node))
		text = arena_printf(arena, "%s%s", text, plain_text(arena, node));
	return text;
}

/* Converts a heading in place to the anchor that GitHub gives it. */
static const char *
slugify(char *text)
{
	char *end = text;

	for (const char *p = text; *p != '\0'; p++)
		if (isalnum((unsigned char)*p) || strchr(" -_", *p) != NULL)
			*end++ = *p == ' ' ? '-' : (char)tolower((unsigned char)*p);
	*end = '\0';
	return text;
}

static bool
has_heading(struct arena *arena, struct str markdown, const char *anchor)
{
	while (markdown.len > 0) {
		struct str line = markdown_next_line(&markdown);
		char *text = arena_strndup(arena, line.p, line.len);

		if (text[0] == '#' && strcmp(slugify(text + strspn(text, "# ")), anchor) == 0)
			return true;
	}
	return false;
}

/* Returns the topic that a relative URL such as "../guides/rbac.md#roles" points to,
 * or NULL if it points outside the manual. */
static const struct topic *
link_target(const struct renderer *r, const char *url)
{
	char *path = arena_strndup(r->arena, url, strcspn(url, "#"));
	char *slash = strrchr(path, '/');

	if (url[0] == '#' && r->topic->page != NULL &&
	    !has_heading(r->arena, r->topic->markdown, url + 1))
		return manual_find(r->manual, r->topic->page);
	if (path[0] == '\0')
		return r->topic;
	if (!str_ends_with(str_from_c(path), STR(".md")))
		return NULL;
	path[strlen(path) - strlen(".md")] = '\0';
	return manual_find(r->manual, slash != NULL ? slash + 1 : path);
}

static void
adapt_link(const struct renderer *r, cmark_node *link)
{
	const char *url = cmark_node_get_url(link);
	const char *fragment = strchr(url, '#');
	const struct topic *target = link_target(r, url);
	cmark_node *child;

	if (strstr(url, "://") != NULL)
		return;
	if (r->form == MARKUP_HTML && target != NULL) {
		MUST(cmark_node_set_url(link,
		    arena_printf(r->arena, "#%s%s%s", target->name, fragment != NULL ? "/" : "",
			fragment != NULL ? fragment + 1 : "")));
		return;
	}
	while ((child = cmark_node_first_child(link)) != NULL)
		MUST(cmark_node_insert_before(link, child));
	if (target != NULL && target != r->topic)
		MUST(cmark_node_insert_before(link,
		    new_leaf(CMARK_NODE_TEXT,
			r->form == MARKUP_MAN ?
			    arena_printf(r->arena, " (regent-%s(7))", target->name) :
			    arena_printf(r->arena, " (regent help %s)", target->name))));
	cmark_node_free(link);
}

/* Embeds a picture of src/docs/images in HTML as a data URL, which keeps the manual in one
 * file and the picture's styles out of the page. Frees the node in all other cases. */
static void
adapt_image(const struct renderer *r, cmark_node *image)
{
	const char *path = strstr(cmark_node_get_url(image), IMAGE_FOLDER);
	struct buf url = { 0 };
	struct str svg;

	if (r->form != MARKUP_HTML || path == NULL) {
		cmark_node_free(image);
		return;
	}
	svg = topic_file_text(path + strlen(IMAGE_FOLDER));
	buf_add_c(&url, "data:image/svg+xml,");
	for (size_t i = 0; i < svg.len; i++) {
		/* The library escapes all other bytes that a URL cannot contain. */
		if (svg.p[i] == '#' || svg.p[i] == '%')
			buf_printf(&url, "%%%02X", (unsigned)svg.p[i]);
		else
			buf_add_byte(&url, svg.p[i]);
	}
	MUST(cmark_node_set_url(image, buf_cstr(&url)));
	buf_fini(&url);
}

/* Gives the heading of a section that is a topic the anchor of that topic, too. */
static void
add_topic_anchor(const struct renderer *r, cmark_node *heading, const char *slug)
{
	for (size_t i = 0; i < r->manual->topics.n; i++) {
		const struct topic *topic = &r->manual->topics.items[i];

		if (topic->page == r->topic->name &&
		    strcmp(slugify(arena_strdup(r->arena, topic->title)), slug) == 0)
			append(heading,
			    new_leaf(CMARK_NODE_HTML_INLINE,
				arena_printf(r->arena, "<a id=\"%s\"></a>", topic->name)));
	}
}

static void
adapt_heading(const struct renderer *r, cmark_node *heading)
{
	int level = cmark_node_get_heading_level(heading);
	char *text = plain_text(r->arena, heading);

	if (r->form == MARKUP_HTML) {
		MUST(cmark_node_prepend_child(heading,
		    new_leaf(CMARK_NODE_HTML_INLINE,
			arena_printf(r->arena, "<a id=\"%s/%s\"></a>", r->topic->name,
			    slugify(text)))));
		add_topic_anchor(r, heading, text);
	} else if (r->form == MARKUP_MAN) {
		/* The title is in NAME, so second-level headings are sections. */
		MUST(cmark_node_set_heading_level(heading, MAX(level - 1, 1)));
	} else {
		bool is_title = level == 1 || strcmp(text, r->topic->title) == 0;

		memset(text, is_title ? '=' : '-', strlen(text));
		append(heading, cmark_node_new(CMARK_NODE_LINEBREAK));
		append(heading, new_leaf(CMARK_NODE_TEXT, text));
	}
}

static void
indent_code_block(cmark_node *block)
{
	struct str text = str_from_c(cmark_node_get_literal(block));
	struct buf indented = { 0 };

	while (text.len > 0) {
		struct str line = markdown_next_line(&text);

		buf_printf(&indented, "%s" STR_FMT "\n", line.len > 0 ? "    " : "", STR_ARG(line));
	}
	MUST(cmark_node_set_literal(block, buf_cstr(&indented)));
	buf_fini(&indented);
}

/* Moves the cells of a table row into a paragraph: "first: second" for two columns,
 * otherwise one "Heading: cell" line for each column after the first. */
static void
row_to_paragraph(const struct renderer *r, cmark_node *header, cmark_node *row,
    cmark_node *paragraph)
{
	bool labeled = cmark_gfm_extensions_get_table_columns(cmark_node_parent(row)) > 2;
	cmark_node *label = cmark_node_first_child(header), *child;

	for (cmark_node *cell = cmark_node_first_child(row); cell != NULL;
	    cell = cmark_node_next(cell), label = cmark_node_next(label)) {
		if (cmark_node_first_child(cell) == NULL)
			continue;
		if (cmark_node_previous(cell) != NULL && labeled)
			append(paragraph, cmark_node_new(CMARK_NODE_LINEBREAK));
		if (cmark_node_previous(cell) != NULL)
			append(paragraph,
			    new_leaf(CMARK_NODE_TEXT,
				arena_printf(r->arena,
				    "%s: ", labeled ? plain_text(r->arena, label) : "")));
		while ((child = cmark_node_first_child(cell)) != NULL)
			append(paragraph, child);
	}
}

/* Replaces a table by a list, because the library does not wrap table cells. */
static void
table_to_list(const struct renderer *r, cmark_node *table)
{
	cmark_node *list = cmark_node_new(CMARK_NODE_LIST);
	cmark_node *header = cmark_node_first_child(table);

	cmark_node_own(table); /* Text nodes borrow from the cells, freed below. */
	MUST(cmark_node_set_list_tight(list, 1));
	for (cmark_node *row = cmark_node_next(header); row != NULL; row = cmark_node_next(row))
		row_to_paragraph(r, header, row,
		    append(append(list, cmark_node_new(CMARK_NODE_ITEM)),
			cmark_node_new(CMARK_NODE_PARAGRAPH)));
	MUST(cmark_node_replace(table, list));
	cmark_node_free(table);
}

/* Adapts a subtree bottom-up. May replace and free `node`. */
static void
adapt(const struct renderer *r, cmark_node *node)
{
	cmark_node_type type = cmark_node_get_type(node);
	cmark_node *next;

	for (cmark_node *child = cmark_node_first_child(node); child != NULL; child = next) {
		next = cmark_node_next(child);
		adapt(r, child);
	}
	if (type == CMARK_NODE_LINK)
		adapt_link(r, node);
	else if (type == CMARK_NODE_IMAGE)
		adapt_image(r, node);
	else if (type == CMARK_NODE_PARAGRAPH && cmark_node_first_child(node) == NULL)
		cmark_node_free(node); /* It held only a picture. */
	else if (type == CMARK_NODE_HEADING)
		adapt_heading(r, node);
	else if (type == CMARK_NODE_CODE_BLOCK && r->form == MARKUP_TEXT)
		indent_code_block(node);
	else if (r->form != MARKUP_HTML && strcmp(cmark_node_get_type_string(node), "table") == 0)
		table_to_list(r, node);
}

/* Appends cmark's roff with two corrections: groff 1.23 has no font "C", and cmark does
 * not protect a line of code that starts like a request. */
static void
add_roff(struct buf *out, const char *text)
{
	bool in_code = false;

	for (const char *at = text; *at != '\0'; at++) {
		bool line_start = at == text || at[-1] == '\n';

		if (line_start && (strncmp(at, ".nf\n", 4) == 0 || strncmp(at, ".fi\n", 4) == 0))
			in_code = at[1] == 'n';
		else if (line_start && in_code && (*at == '.' || *at == '\''))
			buf_add_c(out, "\\&");
		if (strncmp(at, "\\f[C]", 5) == 0) {
			buf_add_c(out, "\\f[CR]");
			at += 4;
		} else {
			buf_add_byte(out, *at);
		}
	}
}

void
markdown_render(const struct manual *manual, const struct topic *topic, struct str markdown,
    enum markup_form form, struct buf *out)
{
	struct renderer r = { arena_new(), manual, topic, form };
	cmark_parser *parser = cmark_parser_new(CMARK_OPT_DEFAULT);
	cmark_node *document;
	char *text;

	cmark_gfm_core_extensions_ensure_registered();
	MUST(cmark_parser_attach_syntax_extension(parser, cmark_find_syntax_extension("table")));
	cmark_parser_feed(parser, markdown.p, markdown.len);
	document = cmark_parser_finish(parser);
	adapt(&r, document);
	if (form == MARKUP_HTML) /* The heading anchors are raw HTML. */
		text = cmark_render_html(document, CMARK_OPT_UNSAFE, NULL);
	else if (form == MARKUP_MAN)
		text = cmark_render_man(document, CMARK_OPT_DEFAULT, 0);
	else
		text = cmark_render_plaintext(document, CMARK_OPT_DEFAULT, MARKUP_COLUMNS);
	if (form == MARKUP_MAN)
		add_roff(out, text);
	else
		buf_add_c(out, text);
	cmark_get_default_mem_allocator()->free(text);
	cmark_node_free(document);
	cmark_parser_free(parser);
	arena_free(r.arena);
}
