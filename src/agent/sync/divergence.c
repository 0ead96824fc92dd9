/* Detects that the cached state is not part of the cluster's history, from the heartbeats
 * of controllers that have a leader and have applied what it committed.
 *
 * The cache has diverged if its digest differed from the controller's at the same
 * revision, or if it stays ahead. Being ahead briefly is normal after a failover. */
#include "agent/sync/internal.h"

enum {
	AHEAD_MS = 5000, /* Well above the lag of a controller that sends a digest. */
	/* Leaves time to find a controller that is on the cache's timeline. */
	AHEAD_TIMELINE_MS = 15000,
	RELOAD_PAUSE_MS = 20000, /* Limits the load if a reload does not end the difference. */
};

static struct feed_position
cache_position(const struct state_cache *cache)
{
	return (struct feed_position){ state_cache_timeline(cache), state_cache_revision(cache) };
}

static bool
is_before(struct feed_position a, struct feed_position b)
{
	return a.timeline < b.timeline || (a.timeline == b.timeline && a.revision < b.revision);
}

static bool
is_same(struct feed_position a, struct feed_position b)
{
	return a.timeline == b.timeline && a.revision == b.revision;
}

static void
check_ahead(struct divergence *self, struct feed_position own, struct feed_position theirs,
    int64_t now_ns)
{
	int64_t wait_ms = own.timeline == theirs.timeline ? AHEAD_MS : AHEAD_TIMELINE_MS;

	if (self->ahead_ns == 0 || !is_same(own, self->ahead_at)) {
		self->ahead_ns = now_ns;
		self->ahead_at = own;
		self->ahead = false;
	}
	self->controller_at = theirs;
	if (self->ahead || now_ns - self->ahead_ns < wait_ms * NS_PER_MS)
		return;
	self->ahead = true;
	log_warn(
	    "the cached state is ahead of the cluster's, reloading it: timeline=%llu revision=%llu "
	    "cluster_timeline=%llu cluster_revision=%llu",
	    (unsigned long long)own.timeline, (unsigned long long)own.revision,
	    (unsigned long long)theirs.timeline, (unsigned long long)theirs.revision);
}

void
divergence_on_heartbeat(struct divergence *self, const struct state_cache *cache,
    const struct wire_tick *tick, int64_t now_ns)
{
	const struct feed_position own = cache_position(cache),
				   theirs = { tick->timeline, tick->revision };
	uint64_t digest;

	if (tick->digest_revision == UINT64_MAX)
		return;
	if (is_before(theirs, own)) {
		check_ahead(self, own, theirs, now_ns);
	} else {
		self->ahead_ns = 0;
		self->ahead = false;
	}
	if (self->differs || own.timeline != theirs.timeline ||
	    !state_cache_digest_at(cache, tick->digest_revision, &digest) ||
	    digest == tick->digest || now_ns < self->next_compare_ns)
		return;
	self->differs = true;
	log_warn(
	    "the cached state differs from the cluster's, reloading it: revision=%llu member=%llu",
	    (unsigned long long)tick->digest_revision, (unsigned long long)tick->member);
}

bool
divergence_needs_snapshot(const struct divergence *self, const struct state_cache *cache)
{
	return self->differs || (self->ahead && is_same(cache_position(cache), self->ahead_at));
}

bool
divergence_accepts(const struct divergence *self, const struct state_cache *cache,
    struct feed_position snapshot)
{
	struct feed_position own = cache_position(cache);

	if (self->ahead && is_same(own, self->ahead_at))
		return !is_before(snapshot, self->controller_at);
	return self->differs && !is_before(snapshot, own);
}

void
divergence_on_snapshot(struct divergence *self, int64_t now_ns)
{
	*self = (struct divergence){ .next_compare_ns = now_ns + RELOAD_PAUSE_MS * NS_PER_MS };
}
