/* The parsed request object of http.send. Internal to this folder. */
#pragma once

#include "rego/rego.h"

struct request {
	const char *method; /* upper case, such as "GET" */
	const char *url;
	struct str body;
	const struct rego_header *headers;
	size_t n_headers;
	const char *host; /* the Host header, or NULL */
	const char *server_name; /* expected in the certificate; NULL = the URL's host */
	struct str authorities; /* CA certificates in PEM; empty = the system's only */
	struct str certificate, key; /* PEM; empty = no client certificate */
	bool system_authorities; /* trust the system's CAs in addition */
	bool insecure; /* skip certificate verification */
	bool redirects; /* follow redirects */
	uint64_t retries;
	int64_t timeout_ms; /* 0 = no timeout */
	bool cached; /* use the inter-query cache */
	int64_t cached_s; /* forced lifetime; 0 = follow the response headers */
};

/* Parses and validates a request object. The result is allocated in the arena
 * or borrows from `from`. Returns ERR_EVAL, naming the invalid parameter, or
 * ERR_LIMIT if the body is too large. */
[[nodiscard]] enum err http_send_request_parse(struct arena *arena, struct value from,
    struct request *ret, struct diag *diag);
