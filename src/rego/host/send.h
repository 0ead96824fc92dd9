/* Sending a request of http.send: an inner header of this folder. */
#pragma once

#include "base/libcurl_init.h"
#include "rego/host/request.h"

/* Connections that may be used again: one thread's at a time. */
struct lines;
struct lines *lines_new(void);
void lines_free(struct lines *lines);

struct sending {
	struct lines *lines;
	const struct rego_host_call *call;
	struct value hosts; /* that may be asked, see fetch_new */
	const struct request *request;
	const char *if_none_match,
	    *if_modified_since; /* NULL = no such header */
};

/* Sends it, again after errors of the network and where the answer says so. The reply
 * lives in the call's arena. ERR_EVAL, ERR_IO, ERR_TIMEOUT, ERR_LIMIT, ERR_CANCELLED. */
MUST_CHECK enum err send_request(const struct sending *sending,
    struct rego_reply *ret, struct diag *diag);
/* Is the host one of `hosts`? ERR_EVAL. */
MUST_CHECK enum err send_check_host(struct value hosts, struct str host,
    struct diag *diag);
/* The first of that name, or "". */
struct str reply_header(const struct rego_reply *reply, const char *name);
