/* Optional language features, as listed in an OPA capabilities file. The parser
 * rejects features that are not enabled. */
#pragma once

#include "base/base.h"

/* X(name, text), sorted by text. */
#define FEATURES(X) \
	X(KEYWORDS_IN_REFS, "keywords_in_refs") \
	X(V1, "rego_v1") \
	X(V1_IMPORT, "rego_v1_import") \
	X(V2, "rego_v2") \
	X(V2_IMPORT, "rego_v2_import") \
	X(HEAD_STRINGS, "rule_head_ref_string_prefixes") \
	X(HEAD_REFS, "rule_head_refs") \
	X(TEMPLATES, "template_strings")

enum feature_bit {
#define X(name, text) FEATURE_BIT_##name,
	FEATURES(X)
#undef X
	    FEATURE_COUNT
};

enum feature {
#define X(name, text) FEATURE_##name = 1 << FEATURE_BIT_##name,
	FEATURES(X)
#undef X
};

struct features {
	unsigned list; /* FEATURE_* */
	/* LEX_* bits of the keywords that may be imported from `future`. The v1
	 * keywords are implied. */
	unsigned keywords;
	const char *unknown_keyword; /* an unknown keyword from the file, or NULL */
};

/* Returns the LEX_* bits of a future keyword such as "every", or 0 if it is unknown. */
unsigned future_keyword_bits(struct str name);
/* Returns true if the feature `which` is enabled. NULL enables all features.
 * Rego v2 implies keywords in refs and template strings. */
static inline bool
features_have(const struct features *features, unsigned which, bool v2)
{
	unsigned implied = FEATURE_KEYWORDS_IN_REFS | FEATURE_TEMPLATES;

	return features == NULL || (features->list & which) != 0 ||
	    (v2 && (features->list & FEATURE_V2) != 0 && (which & implied) != 0);
}
