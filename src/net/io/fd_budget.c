/* Weighted shares of RLIMIT_NOFILE. */
#include "net/io/fd_budget.h"

#include <sys/resource.h>

#include "base/base.h"

enum {
	RESERVE_BASE = 80, /* An idle daemon has about half as many open. */
	RESERVE_DIVISOR = 16, /* This fraction of the limit is reserved in addition. */
	SHARE_MIN = 4,
};

/* With the limits that the daemons ask for, every consumer reaches its maximum. */
static const unsigned weights[FD_CONSUMER__COUNT] = {
	[FD_AGENT_PORT] = 70,
	[FD_AGENT_PORT_CLOSING] = 3,
	[FD_HTTP_SERVER] = 12,
	[FD_STREAMING_SERVER] = 24,
	[FD_GRPC_SERVER] = 6,
	[FD_ADMIN_LISTENER] = 6,
	[FD_PEER_LISTENER] = 4,
	[FD_HTTP_CLIENT] = 6,
	[FD_HOOKS] = 24,
};

static unsigned total_weight = 100;

void
fd_budget_init(unsigned wanted, const unsigned counts[FD_CONSUMER__COUNT])
{
	struct rlimit files;

	if (getrlimit(RLIMIT_NOFILE, &files) == 0 && files.rlim_cur < wanted) {
		files.rlim_cur = MIN(files.rlim_max, (rlim_t)wanted);
		(void)setrlimit(RLIMIT_NOFILE, &files);
	}
	total_weight = 0;
	for (size_t i = 0; i < FD_CONSUMER__COUNT; i++)
		total_weight += counts[i] * weights[i];
}

unsigned
fd_budget_share(enum fd_consumer consumer, unsigned max)
{
	struct rlimit files;
	uint64_t n;

	if (getrlimit(RLIMIT_NOFILE, &files) != 0 || files.rlim_cur == RLIM_INFINITY)
		return max;
	n = files.rlim_cur;
	n -= MIN(n, RESERVE_BASE + n / RESERVE_DIVISOR);
	n = MAX(n * weights[consumer] / total_weight, (uint64_t)SHARE_MIN);
	return (unsigned)MIN(n, (uint64_t)max);
}
