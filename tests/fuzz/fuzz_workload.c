/* Answers of the API server of Kubernetes: a byte for the job, one for four statuses,
 * and the body behind them. No bytes may do harm, and no answer makes more than two
 * rounds of requests. */
#include <stdlib.h>

#include "agent/actuator/kubernetes_scale.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { REQUESTS_MAX = 4 }; /* two readings and two patches */

static void
must(bool holds)
{
	if (!holds)
		abort();
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const unsigned statuses[] = { 200, 403, 409, 503 };
	struct buf path = { 0 }, patch = { 0 };
	struct diag why = { 0 };
	struct workload workload;
	enum workload_step next = WORKLOAD_CONTINUE;
	unsigned n = 0;

	if (size < 2)
		return 0;
	must(workload_init(&workload, data[0] % (WORKLOAD_OBSERVE + 1),
	    STR("eu/shop/deployment/web"), 3, &why) == OK);
	for (; next == WORKLOAD_CONTINUE; n++) {
		buf_clear(&path);
		buf_clear(&patch);
		must(workload_next_request(&workload, &path, &patch) != NULL);
		next = workload_handle_response(&workload,
		    statuses[(data[1] >> (2 * n)) % ARRAY_LEN(statuses)],
		    str_from((const char *)data + 2, size - 2), &why);
		must(n < REQUESTS_MAX);
	}
	must(next != WORKLOAD_FAILED || why.text[0] != '\0');
	buf_fini(&path);
	buf_fini(&patch);
	return 0;
}
