/* Looks up targets and circuits by wildcard key, with "did you mean"
 * suggestions by edit distance. Only keys are scanned, because there may be
 * thousands of rows. */
#include "storage/state/internal.h"

enum {
	SAME_NAME_SCAN_MAX = 500,
	NEAR_KEYS_MAX = 500, /* keys compared by edit distance */
	NEAR_MAX = 3, /* largest edit distance for a suggestion */
};

struct find {
	const struct state_access *access;
	struct store_cursor *cursor;
	struct state_key at; /* valid until the next find_next() */
};

/* Opens a scan over a region and namespace; "*" matches all. */
static enum err
find_open(struct find *find, struct state_view *view, enum state_table table,
    struct str region, struct str space, struct diag *diag)
{
	struct store_key prefix = { 0 };
	bool all = str_eq_c(region, "*");

	find->access = view->access;
	if (!all)
		store_key_add_str(&prefix, region);
	if (!all && !str_eq_c(space, "*"))
		store_key_add_str(&prefix, space);
	return store_cursor_open(view->txn, object_table(table ==
	    STATE_TABLE_CIRCUIT ? ROW_CIRCUIT : ROW_TARGET), all ? NULL :
	    &prefix, NULL, false, &find->cursor, diag);
}

static enum err
find_step(struct find *find, struct diag *diag)
{
	struct state_key *at = &find->at;
	struct str key, row;
	enum err e = store_cursor_next(find->cursor, &key, &row, diag);

	if (e == OK && (!store_key_read_str(&key, &at->region) ||
	    !store_key_read_str(&key, &at->space) ||
	    !store_key_read_str(&key, &at->kind) ||
	    !store_key_read_str(&key, &at->name)))
		return err_set(diag, ERR_CORRUPT, "corrupt object key");
	return e;
}

/* Advances to the next key that the view may see. */
static enum err
find_next(struct find *find, struct diag *diag)
{
	enum err e;

	do
		e = find_step(find, diag);
	while (e == OK && state_access_role(find->access, find->at.region,
	    find->at.space) == STATE_NO_ROLE);
	return e;
}

static struct str
find_text(const struct find *find, struct arena *arena)
{
	const struct state_key *at = &find->at;

	return str_from_c(arena_printf(arena,
	    STR_FMT "/" STR_FMT "/" STR_FMT "/" STR_FMT, STR_ARG(at->region),
	    STR_ARG(at->space), STR_ARG(at->kind), STR_ARG(at->name)));
}

enum err
state_find_same_name(struct state_view *view, enum state_table table,
    struct str text, struct arena *arena, struct str *ret, struct diag *diag)
{
	struct find find;
	struct state_key own;
	enum err e = state_key_parse(text, &own, diag);

	if (e == OK)
		e = find_open(&find, view, table, own.region, STR("*"), diag);
	if (e != OK)
		return e;
	for (int n = 0; (e = find_next(&find, diag)) == OK; n++) {
		if (n == SAME_NAME_SCAN_MAX) {
			e = ERR_NOTFOUND;
			break;
		}
		if (!str_eq(find.at.name, own.name) ||
		    (str_eq(find.at.space, own.space) &&
		    str_eq(find.at.kind, own.kind)))
			continue;
		*ret = find_text(&find, arena);
		break;
	}
	store_cursor_close(find.cursor);
	return e;
}

enum err
state_check_name_owner(struct state_view *view, enum state_table table,
    const struct state_key *key, const struct state_access *access,
    struct diag *diag)
{
	struct find find;
	enum err e = find_open(&find, view, table, key->region, STR("*"), diag);

	if (e != OK)
		return e;
	while (e == OK && (e = find_step(&find, diag)) == OK)
		if (str_eq(find.at.name, key->name) && state_access_role(access,
		    key->region, find.at.space) < (int)ROW_AUTHOR)
			e = ERR_EXISTS;
	store_cursor_close(find.cursor);
	return e == ERR_NOTFOUND ? OK : e;
}

/* Pattern search */

static bool
part_matches(struct str part, struct str pattern)
{
	return str_eq_c(pattern, "*") || str_eq(part, pattern);
}

static unsigned
part_distance(struct str part, struct str pattern)
{
	return part_matches(part, pattern) ? 0 : str_distance(part, pattern);
}

/* Returns ERR_NOTFOUND with a message that suggests the closest key in the region. */
static enum err
suggest_closest(struct state_view *view, enum state_table table, struct str text,
    const struct state_key *pattern, struct arena *arena, struct diag *diag)
{
	const char *kind_name = table == STATE_TABLE_CIRCUIT ? "circuit" : "target";
	unsigned best = NEAR_MAX + 1;
	struct str near = { 0 };
	struct find find;
	enum err e = find_open(&find, view, table, pattern->region, STR("*"),
	    diag);
	int n;

	if (e != OK)
		return e;
	for (n = 0; n < NEAR_KEYS_MAX && find_next(&find, NULL) == OK; n++) {
		unsigned d = part_distance(find.at.name, pattern->name) +
		    part_distance(find.at.kind, pattern->kind) +
		    part_distance(find.at.space, pattern->space);

		if (d >= best)
			continue;
		best = d;
		near = find_text(&find, arena);
	}
	store_cursor_close(find.cursor);
	if (n == 0 && !str_eq_c(pattern->region, "*"))
		return err_set(diag, ERR_NOTFOUND, "region " STR_FMT " has no "
		    "%s", STR_ARG(pattern->region), kind_name);
	return err_set(diag, ERR_NOTFOUND, "there is no %s " STR_FMT "%s" STR_FMT
	    "%s", kind_name, STR_ARG(text), near.len == 0 ? "" : ": did you mean ",
	    STR_ARG(near), near.len == 0 ? "" : "?");
}

struct search {
	struct state_view *view;
	enum state_table table;
	struct str text; /* the pattern before parsing */
	struct state_key pattern;
	struct arena *arena;
	struct str found; /* empty until a match is found */
};

/* Searches one region, or all for "*". */
static enum err
search_region(struct search *search, struct str region, struct diag *diag)
{
	const struct state_key *pattern = &search->pattern;
	struct find find;
	enum err e = find_open(&find, search->view, search->table, region,
	    pattern->space, diag);

	if (e != OK)
		return e;
	while ((e = find_next(&find, diag)) == OK) {
		if (!part_matches(find.at.space, pattern->space) ||
		    !part_matches(find.at.kind, pattern->kind) ||
		    !str_eq(find.at.name, pattern->name))
			continue;
		if (search->found.len != 0) {
			e = err_set(diag, ERR_CONFLICT, STR_FMT " matches both "
			    STR_FMT " and " STR_FMT ": specify more of the key",
			    STR_ARG(search->text), STR_ARG(search->found),
			    STR_ARG(find_text(&find, search->arena)));
			break;
		}
		search->found = find_text(&find, search->arena);
	}
	store_cursor_close(find.cursor);
	return e == ERR_NOTFOUND ? OK : e;
}

/* Autoscalers look up each target by namespace every few seconds. Scanning that
 * namespace in each region avoids a full table scan. */
enum err
state_find(struct state_view *view, enum state_table table, struct str text,
    struct arena *arena, struct str *ret, struct diag *diag)
{
	struct search search = { .view = view, .table = table, .text = text,
		.arena = arena };
	struct value one, regions;
	enum err e = state_pattern_parse(text, &search.pattern, diag);

	if (e != OK)
		return e;
	one = value_string(search.pattern.region);
	regions = value_array(&one, 1);
	if (str_eq_c(search.pattern.region, "*") &&
	    !str_eq_c(search.pattern.space, "*"))
		e = state_regions(view, arena, &regions, diag);
	for (uint32_t i = 0; e == OK && i < regions.len; i++)
		e = search_region(&search, value_str(regions.items[i]), diag);
	if (e == OK && search.found.len == 0)
		e = suggest_closest(view, table, text, &search.pattern, arena,
		    diag);
	if (e == OK)
		*ret = search.found;
	return e;
}
