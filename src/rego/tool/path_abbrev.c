/* Abbreviates file paths with OPA's longest common substring algorithm. */
#include "rego/tool/path_abbrev.h"

enum { DOTS = 3 }; /* length of "..."; a substring must be longer to be replaced */

/* Returns the directory part of the path without its first directory, unless
 * that is the only one. */
static struct str
inner_dirs(const char *path)
{
	struct str dirs = str_from_c(path);
	ptrdiff_t slash;

	while (dirs.len > 0 && dirs.p[dirs.len - 1] != '/')
		dirs.len--;
	while (dirs.len > 0 && dirs.p[dirs.len - 1] == '/')
		dirs.len--;
	if (dirs.len > 0 && dirs.p[0] == '/')
		dirs.p++, dirs.len--;
	slash = str_find(dirs, STR("/"), 0);
	return slash <= 0 ? dirs : str_from(dirs.p + slash + 1, dirs.len - (size_t)slash - 1);
}

static bool
all_contain(const struct str *dirs, size_t n, struct str part)
{
	for (size_t i = 0; i < n; i++)
		if (str_find(dirs[i], part, 0) < 0)
			return false;
	return true;
}

/* Returns the longest common substring, choosing the bytewise smallest in a
 * tie. Returns an empty string if it is not longer than "...". */
static struct str
longest_common(const struct str *dirs, size_t n)
{
	struct str shortest = dirs[0], best = { "", 0 };

	for (size_t i = 1; i < n; i++)
		if (dirs[i].len < shortest.len)
			shortest = dirs[i];
	for (size_t len = shortest.len; len > DOTS && best.len == 0; len--) {
		for (size_t at = 0; at + len <= shortest.len; at++) {
			struct str part = str_from(shortest.p + at, len);

			if (all_contain(dirs, n, part) &&
			    (best.len == 0 || str_cmp(part, best) < 0))
				best = part;
		}
	}
	return best;
}

void
path_shorten(struct arena *arena, const char **paths, size_t n, size_t ideal, size_t widest)
{
	struct str *dirs = arena_array(arena, n, sizeof(*dirs)), common;

	if (n == 0)
		return;
	for (size_t i = 0; i < n; i++)
		dirs[i] = inner_dirs(paths[i]);
	common = longest_common(dirs, n);
	/* Remove no more than necessary, and keep the end, which is more
	 * informative. */
	if (ideal + common.len > widest + DOTS) {
		size_t spare = ideal + common.len - widest - DOTS;

		common.len = spare > common.len ? 0 : common.len - spare;
	}
	if (common.len <= DOTS)
		return;
	for (size_t i = 0; i < n; i++) {
		ptrdiff_t at = str_find(str_from_c(paths[i]), common, 0);

		paths[i] = arena_printf(arena, "%.*s...%s", (int)at, paths[i],
		    paths[i] + (size_t)at + common.len);
	}
}
