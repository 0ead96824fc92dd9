/* The user manual: the Markdown files of src/docs, embedded in `regent` at build time
 * and rendered as plain text, man pages and HTML.
 *
 * 1. src/docs/README.md is the table of contents. Each "- [Title](path): summary" item
 *    is a topic, named after its file; each "## " heading starts a group.
 * 2. The lines from "<!-- table: NAME -->" to "<!-- end of table -->" are replaced by a table
 *    generated from the code, so that the reference cannot drift from the programs. They
 *    hold a copy for readers of the repository, which `make update-tables` writes.
 * 3. A line "<!-- topic: NAME -->" makes the section under the next heading a topic too.
 * 4. tests/system/test_reference.py checks the links and runs the examples.
 *
 * The embedded files are trusted: a malformed one is a bug and aborts. Functions named
 * *_add* append to the caller's buffer. Call them from one thread only. */
#pragma once

#include "cli/core/markup.h"
#include "value/value.h"

enum { MANUAL_QUERY_WORDS_MAX = 16 };

/* An embedded file, by base name: a topic, a JSON Schema or an asset of the HTML page. */
struct topic_file {
	const char *name, *text;
};
extern const struct topic_file topic_files[]; /* generated; ends with a NULL name */

/* Returns the text of an embedded file, which must exist. */
struct str topic_file_text(const char *name);
/* Replaces each @NAMESUFFIX@ in `text`. */
void template_substitute(struct buf *text, const char *name, const char *suffix, struct str value);

struct topic {
	const char *name; /* the argument of `regent help` */
	const char *group, *title,
	    *summary; /* from the table of contents, or a section's heading */
	const char *page; /* the topic that contains this section, or NULL for a page */
	struct str markdown; /* with the generated tables expanded */
};

struct manual {
	VEC(struct topic) topics; /* in reading order, so each page precedes its sections */
};

/* Loads all topics into `arena`. `command_reference` is the Markdown for the table
 * "commands"; it is copied. */
const struct manual *manual_load(struct arena *arena, struct str command_reference);

/* Returns the topic with this name or alias, or NULL. */
const struct topic *manual_find(const struct manual *manual, const char *name);

/* Appends the name and summary of each topic, under the headings of their groups. */
void manual_add_topic_list(const struct manual *manual, struct buf *out);

/* Appends a topic as wrapped plain text. */
void manual_add_text(const struct manual *manual, const struct topic *topic, struct buf *out);

/* Appends a topic as the man page regent-NAME(7). */
void manual_add_man(const struct manual *manual, const struct topic *topic, struct buf *out);

/* Appends the whole manual as a self-contained HTML file with navigation and search. */
void manual_add_html(const struct manual *manual, struct buf *out);

/* Appends the sections that best match the words of `query`, as plain text, and lists
 * further matches. Returns false, appending nothing, if no section matches. */
bool manual_search(const struct manual *manual, const char *query, struct buf *out);

/* Appends a generated table as Markdown: `command_reference` for the table "commands", or else one
 * of reference_table_add(). Returns false for an unknown name. */
bool manual_add_table(struct str name, struct str command_reference, struct buf *out);

/* Appends a generated table as a Markdown list. Returns false for an unknown name. */
bool reference_table_add(struct str name, struct buf *out);

/* Returns the JSON Schema of a "target" or "circuit" spec, allocated in `arena`, or
 * undefined for any other kind. `with_settings` also describes the keys of `settings`. */
struct value spec_schema(struct arena *arena, struct str kind, bool with_settings);
/* Returns the schema of a spec's file, in which numbers may have units. A custom resource has no
 * such unions of types. */
struct value spec_schema_with_units(struct arena *arena, struct value schema);
