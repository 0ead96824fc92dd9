/* Fuzzes regular expressions. The input is a pattern, a newline and a
 * subject. Compilation must stay within its budget, searches with and without
 * captures must agree, and matches must be ordered and in bounds. */
#include <assert.h>

#include "rego/regex/regex.h"

enum { BUDGET = 8 << 20, FUEL = 4000000 };

static uint64_t fuel;

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool
spend(void *owner, uint64_t n)
{
	UNUSED(owner);
	if (n > fuel)
		return false;
	fuel -= n;
	return true;
}

static bool
allow_bytes(void *owner, size_t bytes)
{
	UNUSED(owner);
	return bytes <= BUDGET;
}

static const struct regex_budget budget = { NULL, spend, allow_bytes };

static void
check_captures(struct str text, const uint32_t *captures, size_t n)
{
	size_t i;

	for (i = 0; i < n; i += 2) {
		if (captures[i] == REGEX_NONE || captures[i + 1] == REGEX_NONE)
			continue;
		assert(captures[i] <= captures[i + 1]);
		assert(captures[i + 1] <= text.len);
		assert(captures[i] >= captures[0] && captures[i + 1] <= captures[1]);
	}
}

static void
search(struct regex *regex, struct str text)
{
	struct regex_iterator walk = { .regex = regex, .text = text, .budget = &budget };
	size_t n = 2 * regex_n_groups(regex), after = 0;
	uint32_t *captures = mem_calloc(n, sizeof(*captures));
	bool found, first = true, any;

	if (regex_search(regex, text, 0, &budget, NULL, 0, &any) == OK)
		while (regex_next(&walk, captures, n, &found) == OK) {
			assert(!first || found == any);
			if (!found)
				break;
			assert(captures[0] >= after);
			check_captures(text, captures, n);
			after = captures[1];
			first = false;
		}
	mem_free(captures);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct str input = str_from((const char *)data, size);
	ptrdiff_t cut = size == 0 ? -1 : str_find(input, STR("\n"), 0);
	struct diag diag = { 0 };
	struct regex *regex;
	enum err e;

	if (cut < 0 || !utf8_valid(input))
		return 0;
	fuel = FUEL;
	e = regex_compile(str_from(input.p, (size_t)cut), &budget, &regex, &diag);
	if (e != OK) {
		assert(diag.text[0] != '\0');
		return 0;
	}
	search(regex, str_from(input.p + cut + 1, size - (size_t)cut - 1));
	regex_free(regex);
	return 0;
}
