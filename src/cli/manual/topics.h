/* The reference: `regent help TOPIC`, manual pages, and one page of HTML.
 *
 * A topic is a file topic/NAME.md, as markup.h has it, whose title is one line on
 * what it is about. A line {{TABLE}} in it is made of the table that the code itself
 * reads, or of a schema that is checked against the code, so that it says nothing
 * else. What stands below a heading "Example" is run by
 * tests/system/test_reference.py. */
#pragma once

#include "cli/core/markup.h"
#include "value/value.h"

/* The files of topic/ and the JSON Schemas, as the Makefile puts them into the
 * program. The last one has no name. */
struct topic_file {
	const char *name, *text;
};
extern const struct topic_file topic_files[];
/* The text of a file that there is. */
struct str topic_file_text(const char *name);

/* Appends the topic; false where there is none of this name. */
bool topic_add(struct str name, enum markup_form form, struct buf *out);
/* Appends all of them as one page of HTML. */
void topic_add_page(struct buf *out);
/* Appends a line for each, in plain text. */
void topic_list(struct buf *out);

/* Appends what a table says, as markup; false where there is no such table. */
bool table_add(struct str name, struct buf *out);

/* The JSON Schema of what operators put: of "target" or "circuit", undefined for
 * anything else. `whole`: with all that `settings` may say. */
struct value spec_schema(struct arena *arena, struct str kind, bool whole);
