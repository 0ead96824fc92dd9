/* A region's share of the time: see share.h. */
#include "controller/evaluator/cpu_budget.h"

#include "base/resource_limits.h"

enum {
	SHARE_REST = 4, /* times what it took */
	SHARE_OBJECT_US = 500, /* more for each object: ten times the usual */
};

static void
share_begin(struct share *share, uint64_t tick, int64_t now_ns)
{
	struct buf from = share->from;

	share->tick = tick;
	share->spent_ns = 0;
	share->n = 0;
	share->rests = now_ns < share->rests_until_ns;
	if (share->rests)
		return;
	share->from = share->after;
	share->after = from;
	buf_clear(&share->after);
}

/* As the store has them: part by part, so that `eu/shop` is before `eu/shop-2`. */
static int
key_cmp(struct str a, struct str b)
{
	size_t i = 0;

	while (i < a.len && i < b.len && a.p[i] == b.p[i])
		i++;
	if (i == a.len || i == b.len)
		return (a.len > i) - (b.len > i);
	if (a.p[i] == '/' || b.p[i] == '/')
		return a.p[i] == '/' ? -1 : 1;
	return (unsigned char)a.p[i] < (unsigned char)b.p[i] ? -1 : 1;
}

bool
share_allows(struct share *share, uint64_t tick, struct str key, int64_t now_ns)
{
	if (share->tick != tick)
		share_begin(share, tick, now_ns);
	return !share->rests && key_cmp(key, buf_str(&share->from)) > 0;
}

bool
share_spend(struct share *share, struct str key, int64_t took_ns,
    int64_t now_ns)
{
	share->spent_ns += took_ns;
	share->n++;
	if (share->spent_ns <= LIMIT_REGION_CPU_MS * NS_PER_MS +
	    share->n * SHARE_OBJECT_US * NS_PER_US)
		return false;
	share->rests = true;
	share->rests_until_ns = now_ns + SHARE_REST * share->spent_ns;
	buf_add_str(&share->after, key);
	return true;
}

void
share_fini(struct share *share)
{
	buf_fini(&share->from);
	buf_fini(&share->after);
}
