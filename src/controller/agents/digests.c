/* Periodically computes a digest of each region's state for the heartbeat, against which
 * agents verify their copies (anti-entropy).
 *
 * A digest takes a pass over the region, so a worker computes it, and it names the
 * revision that it describes. A sum that the state machine maintains would be cheaper,
 * but would not show what a snapshot from this member contains. */
#include "controller/agents/server_internal.h"

enum {
	PAUSE_MIN_MS = 2000, /* between two passes over all feeds */
	PAUSE_MAX_MS = 15000,
	PAUSE_FACTOR = 50, /* Within these bounds, the passes use 2% of a core. */
	CURRENT_MS = 2000, /* A state that may be older than this is not offered. */
};

struct region_digest {
	struct str feed;
	struct state_feed_digest value;
	bool valid;
};

struct digest_pass {
	struct agent_server *server;
	struct arena *arena; /* holds the pass itself */
	VEC(struct region_digest) regions; /* at most one for each feed */
	int64_t duration_ns;
};

static void
pass_free(struct digest_pass *pass)
{
	if (pass != NULL)
		arena_free(pass->arena);
}

/* Runs on a worker. Each region has its own view, because views can delay writes. */
static void
pass_run(void *data)
{
	struct digest_pass *pass = data;
	int64_t start_ns = clock_mono_ns();

	for (size_t i = 0; i < pass->regions.n; i++) {
		struct region_digest *digest = &pass->regions.items[i];
		struct state_view *view = NULL;
		struct diag diag = { 0 };

		digest->valid = replica_open_view(pass->server->replica, &view, &diag) == OK &&
		    state_feed_digest(view, sp_feed_region(digest->feed),
			sp_feed_is_summary(digest->feed), &digest->value, &diag) == OK;
		state_view_close(view);
	}
	pass->duration_ns = clock_mono_ns() - start_ns;
}

static void
pass_done(void *data)
{
	struct digest_pass *pass = data;
	struct agent_server *server = pass->server;

	pass_free(server->digests);
	server->digests = pass;
	server->digests_due_ns = clock_mono_ns() +
	    MIN(MAX(PAUSE_FACTOR * pass->duration_ns, PAUSE_MIN_MS * NS_PER_MS),
		PAUSE_MAX_MS * NS_PER_MS);
}

void
digests_poll(struct agent_server *server)
{
	struct digest_pass *pass;
	struct arena *arena;
	const char *feed;

	if (clock_mono_ns() < server->digests_due_ns)
		return;
	arena = arena_new();
	pass = arena_zalloc(arena, sizeof(*pass));
	pass->server = server;
	pass->arena = arena;
	for (size_t i = 0; (feed = sp_server_next_feed(server->sockets, &i)) != NULL;)
		avec_push(arena, &pass->regions,
		    ((struct region_digest){ .feed = str_from_c(arena_strdup(arena, feed)) }));
	if (pass->regions.n != 0 &&
	    net_pool_submit_for(server->rt->background_pool, STR("/digests"), pass_run, pass_done,
		pass) == OK)
		server->digests_due_ns = INT64_MAX;
	else
		pass_free(pass);
}

const struct state_feed_digest *
digests_get(const struct agent_server *server, struct str feed)
{
	int64_t stale_ms = cluster_staleness_ms(replica_cluster(server->replica));

	if (server->digests == NULL || !replica_is_healthy(server->replica) || stale_ms < 0 ||
	    stale_ms > CURRENT_MS)
		return NULL;
	for (size_t i = 0; i < server->digests->regions.n; i++) {
		const struct region_digest *digest = &server->digests->regions.items[i];

		if (digest->valid && str_eq(digest->feed, feed) &&
		    digest->value.timeline == replica_timeline(server->replica))
			return &digest->value;
	}
	return NULL;
}
