/* The region's policy, compiled: for questions about single requests, and for
 * this agent's own breaker. */
#pragma once

#include <stdatomic.h>

#include "agent/internal.h"
#include "opa/server/opa.h"
#include "decision/pipeline/pipeline.h"

/* Bytes of all documents that it may see as data.external. */
enum { POLICY_EXTERNAL_MAX = 16 << 20 };

enum policy_query {
	POLICY_ALLOW, /* boolean */
	POLICY_DENY, /* boolean, and stronger */
	POLICY_REASON, /* text, for a denied request */
	POLICY_AUTHZ, /* what authz-decision names; NULL without it */
	POLICY_QUERY__COUNT
};

/* Immutable but for `refs`, which any thread may take and give back. */
struct compiled {
	atomic_uint refs;
	struct arena *arena; /* of `rest` */
	struct opa_parts rest; /* what OPA's clients see of it */
	struct pipeline_policy *policy;
	struct rego_query *queries[POLICY_QUERY__COUNT];
};

struct policy_ask {
	struct value input;
	int64_t now_ns;
	const atomic_bool *cancel; /* or NULL */
	bool quick; /* within OPA_QUICK_FUEL and _MEMORY */
};

/* Evaluates one of its queries, on any thread and within its limits. The result lives in
 * the arena, and as long as the policy; it may be undefined. The diag may be NULL. */
MUST_CHECK enum err compiled_ask(const struct compiled *compiled,
    enum policy_query query, const struct policy_ask *ask, struct arena *arena,
    struct value *ret, struct diag *diag);

/* The last good one, or NULL; whoever keeps it takes a reference. */
struct compiled *policy_now(const struct agent *agent);
struct compiled *compiled_ref(struct compiled *compiled);
void compiled_unref(struct compiled *compiled); /* NULL is fine */
