/* Files of topic/ in their three forms, one by one or all as a page. */
#include "cli/manual/topics.h"

#include <assert.h>

#include "regent/version.h"

#define ENDING ".md"

static bool
is_topic(const struct topic_file *file, struct str name)
{
	struct str whole = str_from_c(file->name);

	return whole.len == name.len + strlen(ENDING) &&
	    str_starts_with(whole, name) && str_ends_with(whole, STR(ENDING));
}

/* The topic's name; empty for a file that is none. */
static struct str
topic_name(const struct topic_file *file)
{
	struct str name = str_from_c(file->name);

	return str_ends_with(name, STR(ENDING)) ?
	    str_from(name.p, name.len - strlen(ENDING)) : STR("");
}

/* Its first line, without the sign. */
static struct str
title(const struct topic_file *file)
{
	assert(str_starts_with(str_from_c(file->text), STR("# ")));
	return str_from(file->text + 2, strcspn(file->text, "\n") - 2);
}

struct str
topic_file_text(const char *name)
{
	const struct topic_file *file = topic_files;

	while (strcmp(file->name, name) != 0)
		file++;
	return str_from_c(file->text);
}

/* The text with its name, and with what its tables say. */
static void
expand(const struct topic_file *file, struct buf *out)
{
	const char *text = file->text + strlen("# ");

	buf_printf(out, "# " STR_FMT ": ", STR_ARG(topic_name(file)));
	while (*text != '\0') {
		size_t len = strcspn(text, "\n");

		if (strncmp(text, "{{", 2) == 0)
			MUST(table_add(str_from(text + 2, len - 4), out));
		else
			buf_add(out, text, len);
		buf_add_byte(out, '\n');
		text += len + (text[len] != '\0');
	}
}

static void
add_manual_head(const struct topic_file *file, struct buf *out)
{
	struct str name = topic_name(file);

	buf_printf(out, ".TH regent\\-" STR_FMT " 7 \"\" \"Regent %s\"\n"
	    ".SH NAME\nregent\\-" STR_FMT " \\- ", STR_ARG(name),
	    REGENT_VERSION, STR_ARG(name));
	markup_escape(title(file), MARKUP_MAN, out);
	buf_add_c(out, "\n.SH DESCRIPTION\n");
}

static void
add_file(const struct topic_file *file, enum markup_form form, struct buf *out)
{
	struct buf text = { 0 };

	expand(file, &text);
	if (form == MARKUP_MAN)
		add_manual_head(file, out);
	markup_add(buf_str(&text), form, out);
	if (form == MARKUP_MAN)
		buf_add_c(out, ".SH SEE ALSO\n.BR regent (1)\n");
	buf_fini(&text);
}

bool
topic_add(struct str name, enum markup_form form, struct buf *out)
{
	for (const struct topic_file *file = topic_files; file->name != NULL;
	     file++)
		if (is_topic(file, name)) {
			add_file(file, form, out);
			return true;
		}
	return false;
}

void
topic_list(struct buf *out)
{
	for (const struct topic_file *file = topic_files; file->name != NULL;
	     file++)
		if (topic_name(file).len > 0)
			buf_printf(out, "  %-20.*s " STR_FMT "\n",
			    (int)topic_name(file).len, file->name,
			    STR_ARG(title(file)));
}

static const char page_head[] =
    "<!DOCTYPE html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n"
    "<meta name=\"viewport\" content=\"width=device-width\">\n"
    "<title>Regent " REGENT_VERSION ": reference</title>\n"
    "<style>\n"
    ":root { color-scheme: light dark; }\n"
    "body { font: 16px/1.5 sans-serif; max-width: 50em; margin: 2em auto; "
    "padding: 0 1em; }\n"
    "h2 { margin-top: 3em; border-top: 1px solid; padding-top: .5em; }\n"
    "pre { overflow-x: auto; border-left: 3px solid; padding-left: 1em; }\n"
    "code { font-size: 95%; overflow-wrap: anywhere; }\n"
    "</style>\n"
    "<h1>Regent " REGENT_VERSION ": reference</h1>\n"
    "<p><code>regent help TOPIC</code> says the same in a terminal, and so "
    "does <code>man regent-TOPIC</code>.</p>\n<ul>\n";

void
topic_add_page(struct buf *out)
{
	const struct topic_file *file;

	buf_add_c(out, page_head);
	for (file = topic_files; file->name != NULL; file++) {
		struct str name = topic_name(file);

		if (name.len == 0)
			continue;
		buf_printf(out, "<li><a href=\"#" STR_FMT "\">" STR_FMT "</a>: ",
		    STR_ARG(name), STR_ARG(name));
		markup_escape(title(file), MARKUP_HTML, out);
		buf_add_c(out, "</li>\n");
	}
	buf_add_c(out, "</ul>\n");
	for (file = topic_files; file->name != NULL; file++) {
		if (topic_name(file).len == 0)
			continue;
		buf_printf(out, "<section id=\"" STR_FMT "\">\n",
		    STR_ARG(topic_name(file)));
		add_file(file, MARKUP_HTML, out);
		buf_add_c(out, "</section>\n");
	}
}
