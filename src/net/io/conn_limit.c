/* Total, per-host and unauthenticated connection limits, with oldest-first eviction. */
#include "net/io/conn_limit.h"

#include "base/fair_share.h"

struct conn_host { /* Connection count of one source host. */
	char *name;
	unsigned n;
};

void
conn_limit_fini(struct conn_limit *limit)
{
	map_fini(&limit->hosts);
}

static void
unauthenticated_add(struct conn_limit *limit, struct conn_slot *slot)
{
	slot->unauthenticated = true;
	slot->older = limit->newest;
	if (limit->newest != NULL)
		limit->newest->newer = slot;
	else
		limit->oldest = slot;
	limit->newest = slot;
	limit->n_unauthenticated++;
}

void
conn_limit_mark_authenticated(struct conn_limit *limit, struct conn_slot *slot)
{
	if (!slot->unauthenticated)
		return;
	slot->unauthenticated = false;
	*(slot->newer != NULL ? &slot->newer->older : &limit->newest) = slot->older;
	*(slot->older != NULL ? &slot->older->newer : &limit->oldest) = slot->newer;
	limit->n_unauthenticated--;
}

void
conn_limit_add(struct conn_limit *limit, struct conn_slot *slot, struct str host_name)
{
	struct conn_host *host = map_get(&limit->hosts, host_name);

	if (host == NULL) {
		host = mem_zalloc(sizeof(*host));
		host->name = mem_memdup0(host_name.p, host_name.len);
		(void)map_put(&limit->hosts, str_from(host->name, host_name.len), host);
	}
	host->n++;
	limit->n_all++;
	slot->host = host;
	if (limit->unauthenticated_max != 0)
		unauthenticated_add(limit, slot);
}

void
conn_limit_remove(struct conn_limit *limit, struct conn_slot *slot)
{
	struct conn_host *host = slot->host;

	if (host == NULL)
		return;
	conn_limit_mark_authenticated(limit, slot);
	conn_limit_set_partial(limit, slot, 0);
	limit->n_all--;
	slot->host = NULL;
	if (--host->n != 0)
		return;
	(void)map_delete(&limit->hosts, str_from_c(host->name));
	mem_free(host->name);
	mem_free(host);
}

void
conn_limit_set_partial(struct conn_limit *limit, struct conn_slot *slot, size_t partial)
{
	limit->partial += partial - slot->partial;
	slot->partial = partial;
}

bool
conn_limit_exceeds_share(const struct conn_limit *limit, const struct conn_slot *slot,
    unsigned capacity)
{
	return slot->host->n > fair_share(capacity, limit->n_all - slot->host->n, limit->hosts.n);
}

static bool
is_above(unsigned n, unsigned max)
{
	return max != 0 && n > max;
}

/* The victim is the oldest unauthenticated connection, preferring one that has
 * sent nothing. A host over its share can only evict its own. */
struct conn_slot *
conn_limit_pick_victim(const struct conn_limit *limit, struct conn_slot *slot)
{
	bool host_full = is_above(slot->host->n, limit->host_max);
	struct conn_slot *first = NULL, *p;

	if (!host_full && !is_above(limit->n_unauthenticated, limit->unauthenticated_max) &&
	    !is_above(limit->n_all, limit->all_max))
		return NULL;
	for (p = limit->oldest; p != NULL; p = p->newer) {
		if (p == slot || (host_full && p->host != slot->host))
			continue;
		if (!p->received)
			return p;
		if (first == NULL)
			first = p;
	}
	return first != NULL ? first : slot;
}

static void
keep_better_victim(struct idle_conn *best, struct idle_conn idle)
{
	if (best->conn == NULL ||
	    (idle.established == best->established ? idle.rank < best->rank : best->established))
		*best = idle;
}

void
eviction_add(struct eviction *eviction, struct idle_conn idle, bool same_host)
{
	keep_better_victim(&eviction->any, idle);
	if (same_host)
		keep_better_victim(&eviction->of_host, idle);
	if (idle.established) {
		keep_better_victim(&eviction->established, idle);
		return;
	}
	eviction->n_new++;
	eviction->n_answered += idle.answered;
	if (!idle.answered)
		keep_better_victim(&eviction->unanswered, idle);
	if (!idle.answered && same_host)
		keep_better_victim(&eviction->unanswered_of_host, idle);
}

static void *
prefer_unanswered(const struct eviction *eviction, void *unanswered, void *other)
{
	return unanswered != NULL && eviction->n_answered <= eviction->n_new / 2 ? unanswered :
										   other;
}

void *
eviction_choose(const struct eviction *eviction, bool host_full, unsigned capacity)
{
	if (host_full || (eviction->of_host.conn != NULL && !eviction->of_host.established))
		return prefer_unanswered(eviction, eviction->unanswered_of_host.conn,
		    eviction->of_host.conn);
	if (eviction->established.conn != NULL && eviction->n_new < capacity / 4)
		return eviction->established.conn;
	return prefer_unanswered(eviction, eviction->unanswered.conn, eviction->any.conn);
}
