/* How many replicas a target is to have, for the scalers of others: Kubernetes'
 * HorizontalPodAutoscaler and KEDA. */
#pragma once

#include "controller/rpc/http_bridge.h"

enum {
	DESIRED_LABELS_MAX = 8, /* of a metric's selector */
	/* KEDA waits for 3 s: an answer that says why is better than none. */
	DESIRED_ANSWER_MS = 2000,
};

/* A pattern for state_find; what is not said is "*". */
const char *desired_pattern(struct arena *arena, const struct state_key *said);
/* The same of the end of a key: "deployment/checkout". */
const char *desired_path(struct arena *arena, const char *said);
/* Reads a selector of labels, "region=eu,target=checkout", also kind; the namespace stays
 * as it is. ERR_INVAL. */
MUST_CHECK enum err desired_selector(struct str selector,
    struct state_key *ret, struct diag *diag);
/* The number that stands in a target's row; ERR_REFUSED, ERR_NOLEADER tell why nobody is
 * to follow it. */
MUST_CHECK enum err desired_read(struct value row, uint64_t *ret,
    struct diag *diag);

/* The row of the one target that is like the argument key, which desired_args() makes. */
#define DESIRED_FIND "target find"
struct value desired_args(struct arena *arena, const char *pattern);

/* People have roles by region; whoever else came so far may read everything: NULL. */
const struct rpc_principal *desired_who(const struct runtime *rt,
    const struct http_who *who, struct rpc_principal *person);

/* The same of how "target find" ended. Gives the status of HTTP; with 200 there is a
 * number, else the diag says why not. */
unsigned desired_judge(enum err code, const char *text, struct value row,
    uint64_t *ret, struct diag *diag);

/* Answers that come of it; `data` is not used. */
http_bridge_done_fn desired_tell_kube, desired_tell_keda;

/* Handlers of http: external.metrics.k8s.io, and what KEDA's metrics-api asks. */
http_fn desired_serve_group, desired_serve_resources, desired_serve_metric,
    desired_serve_keda;
