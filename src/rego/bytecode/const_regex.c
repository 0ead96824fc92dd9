/* Precompiles constant regular expressions once per policy instead of in each
 * evaluation. */
#include "rego/bytecode/const_regex.h"

#include "rego/regex/regex.h"

/* The limits of one policy. Patterns beyond them are compiled by the evaluations that use them. */
enum {
	PATTERNS_MAX = 250,
	/* About four seconds, of which three quarters are only spent if searches need it. */
	PATTERN_STEPS_MAX = 1000 * 1000 * 1000,
	PATTERN_BYTES_MAX = 256 << 20, /* Only hostile texts make the caches grow this far. */
};

static bool
spend(void *owner, uint64_t n)
{
	struct pattern_set *set = owner;

	if (n > PATTERN_STEPS_MAX - set->steps)
		return false;
	set->steps += n;
	return true;
}

static bool
allow_bytes(void *owner, size_t bytes)
{
	const struct pattern_set *set = owner;

	return bytes <= PATTERN_BYTES_MAX - set->bytes;
}

/* Adds a pattern. An invalid or oversized one maps to NULL, and is left to the
 * evaluation. */
static void
add(struct pattern_set *set, struct str text)
{
	const struct regex_budget budget = { set, spend, allow_bytes };
	struct regex *regex = NULL;

	if (set->patterns->n == PATTERNS_MAX || map_has(set->patterns, text))
		return;
	if (regex_compile(text, &budget, &regex, NULL) == OK && regex_share(regex, &budget) != OK) {
		regex_free(regex);
		regex = NULL;
	}
	if (regex != NULL)
		set->bytes += regex_bytes(regex);
	map_put(set->patterns, text, regex);
}

void
patterns_add(struct pattern_set *set, const struct ir_func *func, const struct ir_stmt *call)
{
	static const struct {
		const char *name;
		unsigned arg;
	} builtins[] = {
		{ "regex.find_all_string_submatch_n", 0 },
		{ "regex.find_n", 0 },
		{ "regex.match", 0 },
		{ "regex.replace", 1 },
		{ "regex.split", 0 },
	};

	for (size_t i = 0; i < ARRAY_LEN(builtins); i++) {
		struct value pattern;

		if (strcmp(call->builtin->name, builtins[i].name) != 0 ||
		    !ir_is_constant(call->args[builtins[i].arg]))
			continue;
		pattern = func->constants[~call->args[builtins[i].arg]];
		if (pattern.tag == VALUE_STRING)
			add(set, value_str(pattern));
	}
}

void
patterns_free(struct map *patterns)
{
	const struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(patterns, &i)) != NULL;)
		regex_free(entry->data);
	map_fini(patterns);
}
