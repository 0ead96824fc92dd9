/* Fuzzes the handling of Kubernetes API responses while scaling a workload. The
 * first byte selects the operation, the second four status codes, and the rest
 * is the body. No response may cause more than two rounds of requests. */
#include <stdlib.h>

#include "agent/actuator/kubernetes_scale.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { REQUESTS_MAX = 4 }; /* two reads and two patches */

static void
must(bool condition)
{
	if (!condition)
		abort();
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const unsigned statuses[] = { 200, 403, 409, 503 };
	struct buf path = { 0 }, patch = { 0 };
	struct diag diag = { 0 };
	struct workload workload;
	enum workload_step next = WORKLOAD_CONTINUE;
	unsigned n = 0;

	if (size < 2)
		return 0;
	must(workload_init(&workload, data[0] % (WORKLOAD_OBSERVE + 1),
	    STR("eu/shop/deployment/web"), 3, &diag) == OK);
	for (; next == WORKLOAD_CONTINUE; n++) {
		buf_clear(&path);
		buf_clear(&patch);
		must(workload_next_request(&workload, &path, &patch) != NULL);
		next = workload_handle_response(&workload,
		    statuses[(data[1] >> (2 * n)) % ARRAY_LEN(statuses)],
		    str_from((const char *)data + 2, size - 2), &diag);
		must(n < REQUESTS_MAX);
	}
	must(next != WORKLOAD_FAILED || diag.text[0] != '\0');
	buf_fini(&path);
	buf_fini(&patch);
	return 0;
}
