/* The built-in scaling policy, and the detection of modules that import it. */
#include "rego/default_policy.h"

#include "base/embed.h"

/* The build generates the text from policies/scaling/scaling.rego. */
static const unsigned char policy_text[] = {
#embed "src/rego/default_policy.rego" suffix(, 0)
};

const struct rego_source rego_default_policy = {
	.file = REGO_DEFAULT_POLICY_FILE,
	.text = { (const char *)policy_text, sizeof(policy_text) - 1 },
	.version = REGO_V1,
};

/* Returns the start of the line that contains offset `at`, up to that offset. */
static struct str
line_before(struct str text, size_t at)
{
	size_t start = at;

	while (start > 0 && text.p[start - 1] != '\n')
		start--;
	return str_from(text.p + start, at - start);
}

bool
default_policy_is_needed(const struct rego_source *sources, size_t n)
{
	enum { MENTIONS_MAX = 64 }; /* Mentions examined per module. */
	bool needed = false;

	for (size_t i = 0; i < n; i++) {
		ptrdiff_t at = -1;

		for (unsigned k = 0; k < MENTIONS_MAX; k++) {
			struct str line;

			at = str_find(sources[i].text, STR(REGO_DEFAULT_POLICY_PACKAGE),
			    (size_t)(at + 1));
			if (at < 0)
				break;
			line = line_before(sources[i].text, (size_t)at);
			if (str_eq_c(line, "package "))
				return false;
			needed |= !str_starts_with(line, STR("#"));
		}
	}
	return needed;
}
