/* Creates the shared runtime of regentd: event loop, metrics registry, worker
 * thread pools and HTTP client. */
#include "controller/runtime/runtime.h"

#include "base/resource_limits.h"
#include "base/version.h"

enum {
	POOL_THREADS = 2,
	POOL_JOBS_MAX = 256,
	BACKGROUND_JOBS_MAX = 64,
	CATCH_UP_JOBS_MAX = 2 * LIMIT_PORT_REQUESTS, /* The port applies backpressure first. */
};

void
runtime_init(struct runtime *rt, const struct controller_config *config, uv_loop_t *loop)
{
	MUST(uv_loop_init(loop) == 0);
	*rt = (struct runtime){ .config = config, .loop = loop };
	rt->started_ns = clock_wall_ns();
	rt->metrics = metrics_new();
	metric_set(rt->metrics, METRIC_INFO, "regentd", program_version(), 1);
	metric_set(rt->metrics, METRIC_START_TIME, NULL, NULL,
	    (double)rt->started_ns / (double)NS_PER_S);
	rt->pool = net_pool_new(loop, POOL_THREADS, POOL_JOBS_MAX);
	rt->background_pool = net_pool_new(loop, LIMIT_BACKGROUND_JOBS, BACKGROUND_JOBS_MAX);
	rt->catch_up_pool = net_pool_new(loop, 1, CATCH_UP_JOBS_MAX);
	rt->http = http_client_new(loop);
}
