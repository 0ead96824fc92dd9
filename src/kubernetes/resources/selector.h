/* Kubernetes label selectors, in the string syntax ("app=web,tier in (a,b),!x")
 * and as LabelSelector objects. */
#pragma once

#include "value/value.h"

enum { KUBE_SELECTOR_BYTES_MAX = 4096 };

/* One term of a selector. It holds if the label exists and, unless `values` is
 * empty, has one of them. `negated` inverts the result. */
struct kube_requirement {
	struct str key;
	VEC(struct str) values;
	bool negated;
};

/* A conjunction of requirements. A zeroed selector matches everything. */
struct kube_selector {
	VEC(struct kube_requirement) requirements;
};

/* Parses the string syntax into `arena`. The result borrows from `text`. Returns
 * ERR_SYNTAX, or ERR_LIMIT beyond KUBE_SELECTOR_BYTES_MAX. */
[[nodiscard]] enum err kube_selector_parse(struct arena *arena, struct str text,
    struct kube_selector *ret, struct diag *diag);

/* Returns true if `labels`, an object of strings, satisfies the selector. Any
 * other value counts as no labels. */
bool kube_selector_matches(const struct kube_selector *selector, struct value labels);

/* Appends a LabelSelector object (matchLabels, matchExpressions) in the string
 * syntax. An undefined, null or empty one appends nothing. Returns ERR_INVAL if
 * it is malformed, and then leaves `out` unchanged. */
[[nodiscard]] enum err kube_selector_format(struct value label_selector, struct buf *out,
    struct diag *diag);
