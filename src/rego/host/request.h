/* A request of http.send, read: an inner header of this folder. */
#pragma once

#include "rego/rego.h"

struct request {
	const char *method; /* "GET" */
	const char *url;
	struct str body;
	const struct rego_header *headers; /* to be sent */
	size_t n_headers;
	const char *host; /* the header of that name, or NULL */
	const char
	    *server_name; /* that its certificate has; NULL = the URL's */
	struct str authorities; /* PEM; "" = those of the system alone */
	struct str certificate, key; /* PEM; "" = none is shown */
	bool system_authorities; /* besides `authorities` */
	bool insecure; /* whatever certificate */
	bool redirects; /* are followed */
	uint64_t retries;
	int64_t timeout_ms; /* 0 = none */
	bool cached; /* its answer may be kept for other evaluations, */
	int64_t cached_s; /* for so long; 0 = as its headers say */
};

/* All of it lives in the arena, or borrows from the request. ERR_EVAL names the
 * parameter. */
MUST_CHECK enum err request_read(struct arena *arena, struct value from,
    struct request *ret, struct diag *diag);
