/* CPU throttling of regions and namespaces, with round-robin resumption over their objects. */
#include "controller/evaluator/cpu_budget.h"

#include "base/resource_limits.h"

enum {
	SUSPEND_FACTOR = 4, /* multiple of the time used */
	OBJECT_ALLOWANCE_US = 500, /* allowance per object, ten times the typical cost */
};

static void
begin_tick(struct cpu_budget *budget, uint64_t tick, int64_t now_ns)
{
	struct buf from = budget->from;

	budget->tick = tick;
	budget->spent_ns = 0;
	budget->n = 0;
	budget->suspended = now_ns < budget->suspended_until_ns;
	if (budget->suspended)
		return;
	budget->from = budget->after;
	budget->after = from;
	buf_clear(&budget->after);
}

/* Compares keys in store order, segment by segment, so that `eu/shop` precedes
 * `eu/shop-2`. */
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
cpu_budget_allows(struct cpu_budget *budget, uint64_t tick, struct str key, int64_t now_ns)
{
	if (budget->tick != tick)
		begin_tick(budget, tick, now_ns);
	return !budget->suspended && key_cmp(key, buf_str(&budget->from)) > 0;
}

bool
cpu_budget_charge(struct cpu_budget *budget, struct str key, int64_t elapsed_ns, int64_t now_ns)
{
	int64_t allowance_ns = (int64_t)++budget->n * OBJECT_ALLOWANCE_US * NS_PER_US;

	if (budget->allowance_max_ns != 0)
		allowance_ns = MIN(allowance_ns, budget->allowance_max_ns);
	budget->spent_ns += elapsed_ns;
	if (budget->spent_ns <= LIMIT_REGION_CPU_MS * NS_PER_MS + allowance_ns)
		return false;
	budget->suspended = true;
	budget->suspended_until_ns = now_ns + SUSPEND_FACTOR * budget->spent_ns;
	buf_add_str(&budget->after, key);
	return true;
}

void
cpu_budget_fini(struct cpu_budget *budget)
{
	buf_fini(&budget->from);
	buf_fini(&budget->after);
}
