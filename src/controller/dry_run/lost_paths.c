/* A recursive merge of two JSON values. The parser has bounded their depth. */
#include "controller/dry_run/lost_paths.h"

/* The search for an item's earlier version covers this many positions to each side of the previous
 * item's, because a full one would be quadratic. */
enum { PAIRING_DISTANCE = 128 };

enum {
	REPLACEMENTS_MAX = 64, /* different new strings for one old string */
	SCANNED_ROWS_MAX = 1 << 22, /* for the strings that dangle in lists */
};

struct replacement { /* of a string */
	struct value after;
	bool dangles;
	const struct value *searched; /* the items of the list that was searched last */
};
typedef VEC(struct replacement) replacement_list;

struct merge {
	struct arena *arena;
	struct string_check strings;
	struct lost_paths *result;
	struct buf path;
	size_t n_listed[2]; /* by is_string() */
	struct map replacements; /* an old string -> replacement_list */
	size_t n_scanned_rows, n_added;
};

static struct value restore(struct merge *merge, struct lost_path at);

static bool
is_string(const struct lost_path *path)
{
	return path->before.tag == VALUE_STRING && path->after.tag == VALUE_STRING;
}

static struct value
record_loss(struct merge *merge, struct lost_path at)
{
	if (merge->n_listed[is_string(&at)]++ < LOST_PATHS_MAX) {
		at.text = arena_strdup(merge->arena, buf_cstr(&merge->path));
		avec_push(merge->arena, &merge->result->list, at);
	}
	return at.before;
}

static struct value
restore_object(struct merge *merge, struct lost_path at)
{
	const uint32_t n_after = value_defined(at.after) ? at.after.len : 0;
	struct value_pair *pairs = arena_array(merge->arena, at.before.len + n_after + 1,
	    sizeof(*pairs));
	const size_t path_len = merge->path.len;
	const bool is_root = path_len == 0 || str_eq_c(buf_str(&merge->path), "external");
	size_t n = 0;

	for (uint32_t i = 0; i < n_after; i++)
		if (value_object_get(at.before, at.after.pairs[i].key) == NULL)
			pairs[n++] = at.after.pairs[i];
	for (uint32_t i = 0; i < at.before.len; i++) {
		const struct value key = at.before.pairs[i].key;
		const struct lost_path member = { .first = is_root ? value_str(key) : at.first,
			.last = value_str(key),
			.before = at.before.pairs[i].val,
			.after = value_get(at.after, key) };

		buf_printf(&merge->path, "%s" STR_FMT, path_len == 0 ? "" : ".",
		    STR_ARG(member.last));
		pairs[n++] = (struct value_pair){ key, restore(merge, member) };
		merge->path.len = path_len;
	}
	return value_object_from(pairs, n);
}

/* Returns the number of members that two items share, or UINT32_MAX if they are equal. */
static uint32_t
similarity(struct value a, struct value b)
{
	uint32_t n = 0;

	if (value_eq(a, b))
		return UINT32_MAX;
	for (uint32_t i = 0; a.tag == VALUE_OBJECT && b.tag == VALUE_OBJECT && i < a.len; i++)
		n += value_eq(a.pairs[i].val, value_get(b, a.pairs[i].key));
	return n;
}

/* Returns the position in `before` of the unpaired item that resembles `item` most, if their
 * similarity is at least `least`, and otherwise before.len. */
static uint32_t
find_origin(struct value before, const bool *is_paired, uint32_t near, struct value item,
    uint32_t least)
{
	const uint32_t end = MIN(near + PAIRING_DISTANCE, before.len);
	uint32_t best = before.len;

	for (uint32_t i = near - MIN(near, (uint32_t)PAIRING_DISTANCE); i < end; i++) {
		uint32_t score = is_paired[i] ? 0 : similarity(before.items[i], item);

		if (is_paired[i] || score < least)
			continue;
		if (score == UINT32_MAX)
			return i;
		best = i;
		least = score + 1;
	}
	return best;
}

/* Returns, for each item of `after`, the position of its earlier version, or before.len. The items
 * that have not changed choose first. */
static uint32_t *
pair_items(struct arena *arena, struct value before, struct value after, bool *is_paired)
{
	static const uint32_t least[] = { UINT32_MAX, 1, 0 };
	uint32_t *origins = arena_array(arena, after.len + 1, sizeof(*origins));

	for (size_t pass = 0; pass < ARRAY_LEN(least); pass++)
		for (uint32_t i = 0, near = 0; i < after.len; i++) {
			if (pass == 0 || origins[i] == before.len)
				origins[i] = find_origin(before, is_paired, near, after.items[i],
				    least[pass]);
			is_paired[origins[i]] = true;
			near = origins[i] == before.len ? MIN(near + 1, before.len) : origins[i];
		}
	return origins;
}

static struct value
restore_item(struct merge *merge, struct lost_path list, uint32_t origin, struct value after)
{
	const size_t path_len = merge->path.len;
	struct value item;

	buf_printf(&merge->path, "[%u]", origin);
	item = restore(merge,
	    (struct lost_path){
		NULL, list.first, list.last, list.before.items[origin], after, true });
	merge->path.len = path_len;
	return item;
}

static struct value
restore_array(struct merge *merge, struct lost_path at)
{
	bool *is_paired = arena_zalloc(merge->arena, at.before.len + 1);
	const uint32_t *origins = pair_items(merge->arena, at.before, at.after, is_paired);
	struct value *items = arena_array(merge->arena, at.before.len + at.after.len + 1,
	    sizeof(*items));
	bool has_only_names = true;
	size_t n = 0;

	for (uint32_t i = 0; i < at.before.len; i++)
		has_only_names &= at.before.items[i].tag == VALUE_STRING;
	for (uint32_t i = 0; i < at.after.len; i++)
		items[n++] = origins[i] == at.before.len ?
		    at.after.items[i] :
		    restore_item(merge, at, origins[i], at.after.items[i]);
	/* A list of names is a set, which says who is no longer in it. Any other item is an entry
	 * of a table, like a member of an object. */
	for (uint32_t i = 0; i < at.before.len; i++)
		if (!is_paired[i] && !has_only_names)
			items[n++] = restore_item(merge, at, i, VALUE_UNDEF);
	return value_array(items, n);
}

/* Returns true if the change only removes the quotes of a number or a boolean. */
static bool
is_unquoted(struct arena *arena, struct value before, struct value after)
{
	struct value parsed;

	return before.tag == VALUE_STRING && (value_is_number(after) || value_is_bool(after)) &&
	    value_from_json(arena, value_str(before), NULL, &parsed, NULL) == OK &&
	    value_eq(parsed, after);
}

/* Returns the entry for the change of a string, or NULL if there are too many. */
static struct replacement *
get_replacement(struct merge *merge, struct value before, struct value after)
{
	replacement_list *list = map_get(&merge->replacements, value_str(before));

	if (list == NULL) {
		list = arena_zalloc(merge->arena, sizeof(*list));
		map_put(&merge->replacements, value_str(before), list);
	}
	for (size_t i = 0; i < list->n; i++)
		if (value_eq(list->items[i].after, after))
			return &list->items[i];
	if (list->n == REPLACEMENTS_MAX)
		return NULL;
	avec_push(merge->arena, list, (struct replacement){ after });
	return &vec_last(list);
}

static struct value
restore_string(struct merge *merge, struct lost_path at)
{
	const struct replacement *replacement;

	if (merge->strings.is_lost(merge->strings.ctx, value_str(at.before), value_str(at.after)))
		return record_loss(merge, at);
	replacement = get_replacement(merge, at.before, at.after);
	return replacement != NULL && replacement->dangles ? record_loss(merge, at) : at.after;
}

static struct value
restore(struct merge *merge, struct lost_path at)
{
	if (!value_defined(at.after))
		return record_loss(merge, at);
	if (at.before.tag == VALUE_NULL || value_eq(at.before, at.after) ||
	    is_unquoted(merge->arena, at.before, at.after))
		return at.after;
	if (strcmp(value_type_name(at.before), value_type_name(at.after)) != 0)
		return record_loss(merge, at);
	if (at.before.tag == VALUE_STRING)
		return restore_string(merge, at);
	if (at.before.tag == VALUE_OBJECT)
		return restore_object(merge, at);
	return at.before.tag == VALUE_ARRAY ? restore_array(merge, at) : at.after;
}

/* Dangling strings */

static struct value extend(struct merge *merge, struct value v);

static replacement_list
find_replacements(const struct merge *merge, struct value v)
{
	const replacement_list *list = v.tag == VALUE_STRING ?
	    map_get(&merge->replacements, value_str(v)) :
	    NULL;

	return list == NULL ? (replacement_list){ 0 } : *list;
}

/* An object of booleans is a set, which says who is not in it. */
static struct value
extend_object(struct merge *merge, struct value table)
{
	VEC(struct value_pair) pairs = { 0 };

	for (uint32_t i = 0; i < table.len; i++) {
		const replacement_list list = find_replacements(merge, table.pairs[i].key);
		const struct value entry = extend(merge, table.pairs[i].val);

		avec_push(merge->arena, &pairs, ((struct value_pair){ table.pairs[i].key, entry }));
		for (size_t k = 0; !value_is_bool(entry) && k < list.n; k++) {
			if (value_object_get(table, list.items[k].after) != NULL)
				continue;
			avec_push(merge->arena, &pairs,
			    ((struct value_pair){ list.items[k].after, entry }));
			list.items[k].dangles = true;
			merge->n_added++;
		}
	}
	return value_object_from(pairs.items, pairs.n);
}

/* Returns true, once for each list, if none of its rows has the new string in `column`. */
static bool
lacks_row(struct merge *merge, struct value rows, struct value column,
    struct replacement *replacement)
{
	if (replacement->searched == rows.items || merge->n_scanned_rows > SCANNED_ROWS_MAX)
		return false;
	replacement->searched = rows.items;
	merge->n_scanned_rows += rows.len;
	for (uint32_t i = 0; i < rows.len; i++)
		if (value_eq(value_get(rows.items[i], column), replacement->after))
			return false;
	return true;
}

/* A list of objects is a table that any of their members may index. */
static struct value
extend_array(struct merge *merge, struct value rows)
{
	VEC(struct value) items = { 0 };

	for (uint32_t i = 0; i < rows.len; i++) {
		const struct value row = extend(merge, rows.items[i]);

		avec_push(merge->arena, &items, row);
	}
	for (uint32_t i = 0; i < rows.len; i++) {
		const struct value row = rows.items[i];

		for (uint32_t c = 0; row.tag == VALUE_OBJECT && c < row.len; c++) {
			const replacement_list list = find_replacements(merge, row.pairs[c].val);

			for (size_t k = 0; k < list.n; k++) {
				if (!lacks_row(merge, rows, row.pairs[c].key, &list.items[k]))
					continue;
				avec_push(merge->arena, &items,
				    value_object_with(merge->arena, row, row.pairs[c].key,
					list.items[k].after));
				list.items[k].dangles = true;
				merge->n_added++;
			}
		}
	}
	return value_array(items.items, items.n);
}

/* Returns `v` with a copy of the old string's entry in each table that lacks the new string. */
static struct value
extend(struct merge *merge, struct value v)
{
	if (v.tag == VALUE_OBJECT)
		return extend_object(merge, v);
	return v.tag == VALUE_ARRAY ? extend_array(merge, v) : v;
}

struct lost_paths
lost_paths_find(struct arena *arena, struct value before, struct value after,
    struct string_check strings)
{
	const struct lost_path root = { .before = before, .after = after };
	struct lost_paths result = { .restored = after };
	struct merge merge = { arena, strings, &result };
	struct value extended = VALUE_UNDEF;

	if (before.tag == VALUE_OBJECT)
		result.restored = restore_object(&merge, root);
	if (strings.follows_tables && merge.replacements.n != 0)
		extended = extend(&merge, result.restored);
	/* The second pass knows which strings dangle. */
	if (merge.n_added != 0) {
		result = (struct lost_paths){ .extended = extended };
		memset(merge.n_listed, 0, sizeof(merge.n_listed));
		result.restored = restore_object(&merge, root);
	}
	map_fini(&merge.replacements);
	buf_fini(&merge.path);
	return result;
}

const char *
lost_path_text(struct arena *arena, const struct lost_path *path)
{
	if (!value_defined(path->after))
		return arena_printf(arena, "%s is missing", path->text);
	/* The text is logged and stored, so it quotes no value. */
	if (is_string(path))
		return arena_printf(arena, "%s changes to an unknown name", path->text);
	return arena_printf(arena, "%s changes from %s to %s", path->text,
	    value_type_name(path->before), value_type_name(path->after));
}
