/* Keys of targets and circuits as people write them: their end, or nearly so. */
#include "cli/client/key_match.h"

#include <string.h>

#include "api/row/row.h"

enum {
	MEANT_MAX = 5, /* keys that are proposed */
	MEANT_EDITS_MAX = 2, /* of a name that is written nearly so */
	KEY_SLASHES = 3, /* of REGION/NAMESPACE/KIND/NAME */
};

bool
keys_is_whole(const char *text)
{
	unsigned slashes = 0;

	for (; *text != '\0'; text++)
		slashes += *text == '/';
	return slashes >= KEY_SLASHES;
}

const char *
keys_list(const struct command *command)
{
	return strstr(command->name, "circuit") != NULL ? "circuit list" :
							  "target list";
}

static struct str
name_of(struct str key)
{
	const char *slash = memrchr(key.p, '/', key.len);

	return slash == NULL ?
	    key :
	    str_from(slash + 1, key.len - (size_t)(slash + 1 - key.p));
}

/* Does the key end so, or is it nearly what was written? */
static bool
is_meant(struct str key, const char *text, bool near)
{
	struct str said = str_from_c(text);

	if (near)
		return str_distance(name_of(key), name_of(said)) <=
		    MEANT_EDITS_MAX &&
		    (!keys_is_whole(text) ||
			str_distance(key, said) <= MEANT_EDITS_MAX);
	return key.len > said.len && str_ends_with(key, said) &&
	    key.p[key.len - said.len - 1] == '/';
}

/* Of the keys that the command `list` tells, MEANT_MAX at most; none where the text is
 * one of them. */
static enum exit_code
meant_keys(const struct client_options *options, struct arena *arena,
    const char *text, const char *list, struct str ret[MEANT_MAX],
    unsigned *ret_n)
{
	struct client_rows rows;
	enum exit_code code = client_list(options, arena, list,
	    value_object_from(NULL, 0), 0, &rows);
	unsigned n = 0;

	for (int near = 0; near < 2 && n == 0; near++)
		for (uint32_t i = 0;
		     code == EXIT_OK && i < rows.all.len && n < MEANT_MAX;
		     i++) {
			struct row_object_ref row;

			row_object_ref_read(rows.all.items[i], &row);
			if (str_eq_c(row.key, text))
				goto out;
			if (is_meant(row.key, text, near != 0))
				ret[n++] = row.key;
		}
out:
	*ret_n = n;
	return code;
}

void
keys_propose(const struct client_options *options, struct arena *arena,
    const char *text, const char *list)
{
	struct buf out = { 0 };
	struct str keys[MEANT_MAX];
	unsigned n = 0;

	if (meant_keys(options, arena, text, list, keys, &n) != EXIT_OK)
		return;
	for (unsigned i = 0; i < n; i++)
		buf_printf(&out, "Did you mean " STR_FMT "?\n",
		    STR_ARG(keys[i]));
	command_complain(&out);
	buf_fini(&out);
}

enum exit_code
keys_whole(const struct client_options *options, struct arena *arena,
    const char *text, const char *list, const char **ret)
{
	struct str keys[MEANT_MAX];
	unsigned n = 0;
	enum exit_code code = keys_is_whole(text) ?
	    EXIT_OK :
	    meant_keys(options, arena, text, list, keys, &n);

	*ret = n == 1 && is_meant(keys[0], text, false) ?
	    arena_strndup(arena, keys[0].p, keys[0].len) :
	    text;
	return code;
}
