/* Matches abbreviated keys by suffix and misspelled keys by edit distance. */
#include "cli/client/key_match.h"

#include <string.h>

#include "api/row/row.h"
#include "base/region_key.h"
#include "base/typo_suggest.h"

enum {
	SUGGESTIONS_MAX = 5,
	EDITS_MAX = 2, /* maximum edit distance */
	KEY_SLASHES = 3, /* in REGION/NAMESPACE/KIND/NAME */
};

bool
key_is_complete(const char *text)
{
	unsigned slashes = 0;

	for (; *text != '\0'; text++)
		slashes += *text == '/';
	return slashes >= KEY_SLASHES;
}

const char *
key_list_request(const struct command *command)
{
	return strstr(command->name, "circuit") != NULL ? "circuit list" : "target list";
}

static struct str
last_segment(struct str key)
{
	const char *slash = memrchr(key.p, '/', key.len);

	return slash == NULL ? key : str_from(slash + 1, key.len - (size_t)(slash + 1 - key.p));
}

/* Returns true if `key` ends with the path segments in `text`, or, with
 * `fuzzy`, if it is within the maximum edit distance. */
static bool
key_matches(struct str key, const char *text, bool fuzzy)
{
	struct str typed = str_from_c(text);

	if (fuzzy)
		return str_distance(last_segment(key), last_segment(typed)) <= EDITS_MAX &&
		    (!key_is_complete(text) || str_distance(key, typed) <= EDITS_MAX);
	return key.len > typed.len && str_ends_with(key, typed) &&
	    key.p[key.len - typed.len - 1] == '/';
}

/* Finds up to SUGGESTIONS_MAX keys that match by suffix, or else by edit
 * distance. The search stops at a key that equals `text`. */
static enum exit_code
find_matches(const struct client_options *options, struct arena *arena, const char *text,
    const char *list, struct str ret[SUGGESTIONS_MAX], unsigned *ret_n)
{
	struct client_rows rows;
	enum exit_code code = client_list(options, arena, list, value_object_from(NULL, 0), 0,
	    &rows);
	unsigned n = 0;

	for (int fuzzy = 0; fuzzy < 2 && n == 0; fuzzy++)
		for (uint32_t i = 0; code == EXIT_OK && i < rows.all.len && n < SUGGESTIONS_MAX;
		    i++) {
			struct row_object_ref row;

			row_object_ref_read(rows.all.items[i], &row);
			if (str_eq_c(row.key, text))
				goto out;
			if (key_matches(row.key, text, fuzzy != 0))
				ret[n++] = row.key;
		}
out:
	*ret_n = n;
	return code;
}

void
key_print_suggestions(const struct client_options *options, struct arena *arena, const char *text,
    const char *list)
{
	struct buf out = { 0 };
	struct str keys[SUGGESTIONS_MAX];
	unsigned n = 0;

	if (find_matches(options, arena, text, list, keys, &n) != EXIT_OK)
		return;
	for (unsigned i = 0; i < n; i++)
		buf_printf(&out, "Did you mean " STR_FMT "?\n", STR_ARG(keys[i]));
	if (n == 0 && !key_is_complete(text))
		buf_printf(&out, "Nothing has that name; see regent %s.\n", list);
	command_print_error(&out);
	buf_fini(&out);
}

/* Suggests a value for `flag`, which selects the `part` of the keys in `rows`. */
static void
suggest_part(struct value rows, struct str key, struct str (*part)(struct str), const char *flag,
    struct buf *out)
{
	struct nearest nearest;

	if (rows.len == 0 || str_eq_c(part(key), "*"))
		return;
	nearest_init(&nearest, part(key));
	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_object_ref row;

		row_object_ref_read(rows.items[i], &row);
		if (str_eq(part(row.key), part(key)))
			return;
		nearest_try(&nearest, part(row.key));
	}
	buf_printf(out, "Did you mean %s " STR_FMT "?\n", flag, STR_ARG(nearest.best));
}

void
key_print_nearest_scope(const struct client_options *options, struct arena *arena, struct str key,
    const char *list)
{
	struct client_rows rows;
	struct buf out = { 0 };

	if (client_list(options, arena, list, value_object_from(NULL, 0), 0, &rows) != EXIT_OK)
		return;
	suggest_part(rows.all, key, region_key_region, "--region", &out);
	suggest_part(rows.all, key, region_key_namespace, "--namespace", &out);
	command_print_error(&out);
	buf_fini(&out);
}

enum exit_code
key_expand(const struct client_options *options, struct arena *arena, const char *text,
    const char *list, const char **ret)
{
	struct str keys[SUGGESTIONS_MAX];
	unsigned n = 0;
	enum exit_code code = key_is_complete(text) ?
	    EXIT_OK :
	    find_matches(options, arena, text, list, keys, &n);

	*ret = n == 1 && key_matches(keys[0], text, false) ?
	    arena_strndup(arena, keys[0].p, keys[0].len) :
	    text;
	return code;
}
