/* A streaming filter for lists and watches. The API cannot select fields, and JSON
 * escapes make an object of 1.5 MB in etcd up to 9 MB. The filter splits a response into
 * its objects, and drops the unneeded members as they arrive, so that it never holds more
 * than the needed part of one object. Private to this folder. */
#pragma once

#include "kubernetes/client/client.h"

enum {
	K8S_FILTER_PATHS_MAX = 64, /* the bits of a mask */
	K8S_FILTER_LEVELS_MAX = 16, /* Deeper collections are kept whole. */
};

struct k8s_filter_level { /* an open collection of which only parts may be needed */
	uint64_t paths, member_paths; /* masks: those through it, and through its member */
	size_t offset, member_offset; /* where these continue, within each path */
	size_t member_at; /* where the current member starts in `out` */
	bool is_object, in_key;
};

struct k8s_filter {
	char *paths[K8S_FILTER_PATHS_MAX]; /* from the root of a page or an event */
	size_t n_paths, bytes_max;
	bool watch;

	struct buf out;
	struct k8s_filter_level levels[K8S_FILTER_LEVELS_MAX];
	size_t depth, n_levels;
	size_t item_at; /* where the current object starts in `out` */
	bool in_string, escaped;
	bool dropping; /* the current member of the innermost level */
	bool too_large; /* Only the identity of the current object is kept. */
	bool complete; /* `out` ends with an object that was returned. */
};

/* Initializes the filter of a list or watch request, whose fields it copies. */
void k8s_filter_init(struct k8s_filter *filter, const struct k8s_request *request);
/* Frees the filter's memory. Accepts a zeroed filter. */
void k8s_filter_fini(struct k8s_filter *filter);
/* Prepares for a new response. */
void k8s_filter_reset(struct k8s_filter *filter);

/* Consumes `*data` up to the end of the next list item or watch event, whose filtered JSON
 * it stores in `*ret` until the next call. That is empty if all data is consumed first.
 * After a whole page, `out` has the page without its items. Returns ERR_SYNTAX or
 * ERR_LIMIT only for a response that no API server sends. */
[[nodiscard]] enum err k8s_filter_next(struct k8s_filter *filter, struct str *data, struct str *ret,
    struct diag *diag);
