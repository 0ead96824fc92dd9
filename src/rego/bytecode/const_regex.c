/* Precompiles constant regular expressions once per policy instead of in each
 * evaluation. */
#include "rego/bytecode/const_regex.h"

#include "rego/regex/regex.h"

enum {
	PATTERNS_MAX = 250, /* Per policy. */
	PATTERN_STEPS = 20000, /* Compilation steps per pattern. */
	PATTERN_BYTES = 1 << 15, /* Memory per pattern. */
};

static bool
spend(void *owner, uint64_t n)
{
	uint64_t *left = owner;

	*left -= MIN(*left, n);
	return *left > 0;
}

static bool
allow_bytes(void *owner, size_t bytes)
{
	UNUSED(owner);
	return bytes <= PATTERN_BYTES;
}

/* Adds a pattern. An invalid or oversized one maps to NULL, and is left to the
 * evaluation. */
static void
add(struct map *patterns, struct str text)
{
	uint64_t left = PATTERN_STEPS;
	const struct regex_budget budget = { &left, spend, allow_bytes };
	struct regex *regex = NULL;

	if (patterns->n == PATTERNS_MAX || map_has(patterns, text))
		return;
	if (regex_compile(text, &budget, &regex, NULL) == OK &&
	    regex_bytes(regex) > PATTERN_BYTES) {
		regex_free(regex);
		regex = NULL;
	}
	map_put(patterns, text, regex);
}

void
patterns_add(struct map *patterns, const struct ir_func *func, const struct ir_stmt *call)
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
			add(patterns, value_str(pattern));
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
