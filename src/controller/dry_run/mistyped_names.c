/* Compares a new string with the old one, and with the names in a layer's rules and data. */
#include "controller/dry_run/mistyped_names.h"

#include <ctype.h>
#include <strings.h>

#include "base/str_split.h"
#include "base/typo_suggest.h"

enum { SLIP_BYTES_MIN = 3 }; /* Shorter names, such as those of countries, lie too close. */

/* Spelling */

static bool
differs_only_in_case(struct str a, struct str b)
{
	a = str_trim(a);
	b = str_trim(b);
	return a.len == b.len && strncasecmp(a.p, b.p, a.len) == 0;
}

static struct str
skip(struct str text, size_t n)
{
	return str_from(text.p + n, text.len - n);
}

/* Returns true if one letter is added, dropped or swapped with the next. Another letter or digit is
 * no slip, because zone-a and zone-b are two zones. */
static bool
is_slip(struct str a, struct str b)
{
	size_t i = 0;

	if (a.len < b.len)
		return is_slip(b, a);
	while (i < b.len && a.p[i] == b.p[i])
		i++;
	if (b.len < SLIP_BYTES_MIN || i == a.len || !isalpha((unsigned char)a.p[i]))
		return false;
	if (a.len != b.len)
		return str_eq(skip(a, i + 1), skip(b, i));
	return i + 1 < a.len && a.p[i] == b.p[i + 1] && a.p[i + 1] == b.p[i] &&
	    str_eq(skip(a, i + 2), skip(b, i + 2));
}

/* The names of a layer */

static void
count_names(struct layer_names *names, struct value v)
{
	if (v.tag == VALUE_STRING) {
		size_t *count = map_get(&names->counts, value_str(v));

		if (count == NULL) {
			count = arena_zalloc(names->probe->arena, sizeof(*count));
			map_put(&names->counts, value_str(v), count);
		}
		(*count)++;
	}
	for (uint32_t i = 0; v.tag == VALUE_ARRAY && i < v.len; i++)
		count_names(names, v.items[i]);
	for (uint32_t i = 0; v.tag == VALUE_OBJECT && i < v.len; i++) {
		count_names(names, v.pairs[i].key);
		count_names(names, v.pairs[i].val);
	}
}

/* Returns how often the layer's data has `name`, as a key or as a value. */
static size_t
count_in_data(struct layer_names *names, struct str name)
{
	const size_t *count;

	if (!names->is_counted)
		count_names(names, policy_layer(names->policy, names->level)->data);
	names->is_counted = true;
	count = map_get(&names->counts, name);
	return count == NULL ? 0 : *count;
}

/* Returns true if the rule has `name`, and only as the key of entries in object literals. An object
 * of booleans is a set, which says who is not in it. */
static bool
has_only_entries_for(const struct probed_rule *rule, struct str name)
{
	size_t n_uses = 0, n_entries = 0;

	for (size_t i = 0; i < rule->strings.n; i++)
		n_uses += str_eq(rule->strings.items[i], name);
	for (size_t i = 0; n_uses != 0 && i < rule->tables.n; i++)
		for (size_t k = 0; k < rule->tables.items[i]->object.n; k++) {
			const struct ast_pair *pair = &rule->tables.items[i]->object.pairs[k];

			n_entries += pair->key->kind == TERM_SCALAR &&
			    value_eq(pair->key->scalar, value_string(name)) &&
			    !(pair->val->kind == TERM_SCALAR && value_is_bool(pair->val->scalar));
		}
	return n_uses != 0 && n_uses == n_entries;
}

/* Returns true if `test` holds for a limit of the layer. */
static bool
any_limit(const struct layer_names *names, bool (*test)(const struct probed_rule *, struct str),
    struct str name)
{
	const struct rule_set *set = policy_rule_set(names->policy);

	for (size_t i = 0; i < set->rules.n; i++) {
		const struct rule *rule = &set->rules.items[i];

		if (rule->origin.level == names->level &&
		    (RULE_BIT(rule->kind) & RULE_LIMITS) != 0 &&
		    test(rule_probe_get(names->probe, names->policy, rule), name))
			return true;
	}
	return false;
}

/* The checks */

static bool
is_lost_in_spec(void *ctx, struct str before, struct str after)
{
	if (str_trim(after).len == 0 || differs_only_in_case(before, after))
		return true;
	return name_match(after, before, NULL) >= MATCH_TYPO &&
	    !any_limit(ctx, probed_rule_names, after) && count_in_data(ctx, after) == 0;
}

static bool
is_slip_in_data(void *ctx, struct str before, struct str after)
{
	/* The data has the new string at least once. */
	return (differs_only_in_case(before, after) ||
		   (is_slip(before, after) && count_in_data(ctx, after) <= 1)) &&
	    !any_limit(ctx, probed_rule_names, after);
}

static bool
is_lost_in_data(void *ctx, struct str before, struct str after)
{
	return is_slip_in_data(ctx, before, after) ||
	    (any_limit(ctx, has_only_entries_for, before) &&
		!any_limit(ctx, probed_rule_names, after));
}

struct string_check
mistyped_in_spec(struct layer_names *names)
{
	return (struct string_check){ is_lost_in_spec, names };
}

struct string_check
mistyped_in_data(struct layer_names *names, bool follows_tables)
{
	return (struct string_check){ follows_tables ? is_lost_in_data : is_slip_in_data, names,
		follows_tables };
}
