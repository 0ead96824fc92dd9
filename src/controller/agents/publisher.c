/* What was applied is published to agents, and nothing else ever is.
 *
 * A publication is signed once for all who hear it, and that costs more than to
 * apply what it tells. So the first goes out at once, and what is applied in the
 * next GATHER_MS goes out as one: from the stream's revision before the first change
 * to that after the last. Where nobody listens nothing is made. */
#include "controller/agents/server_internal.h"

enum {
	GATHER_MS = 2,
	GATHER_MAX = 64, /* changes: their message has room for them */
};

struct publish_batch { /* of one stream, that wait */
	struct publish_batch *next;
	struct arena *arena;
	struct str region;
	uint64_t timeline, previous, revision;
	int64_t time;
	VEC(struct value) changes;
};

void
publisher_send(struct agent_server *server, struct str region,
    enum wire_type type, const struct wire_field fields[])
{
	struct buf bytes = { 0 };
	struct diag diag = { 0 };

	if (wire_encode_fields(type, fields, str_from("", 0), &bytes, &diag) ==
	    OK) {
		agent_sessions_publish(server, region, buf_str(&bytes));
		metric_add(server->rt->metrics, METRIC_PUBLISHED, NULL, NULL,
		    1);
	} else {
		/* Too large for one message: agents will see the gap, ask,
		 * and get it in parts. */
		log_info("publication: %s", diag.text);
	}
	buf_fini(&bytes);
}

static void
gathered_free(struct publish_batch *g)
{
	vec_fini(&g->changes);
	arena_free(g->arena);
}

static void
gathered_tell(struct agent_server *server, struct publish_batch *g)
{
	publisher_send(server, g->region, WIRE_PUBLISH,
	    WIRE_FIELDS(publish, .cluster = value_string_c(server->cluster_id),
		.timeline = wire_u64(g->arena, g->timeline),
		.region = value_string(g->region),
		.revision = wire_u64(g->arena, g->revision),
		.previous = wire_u64(g->arena, g->previous),
		.changes = value_array(g->changes.items,
		    (uint32_t)g->changes.n),
		.time = value_int(g->time)));
	gathered_free(g);
}

void
publisher_flush(void *data)
{
	struct agent_server *server = data;
	struct publish_batch *g;

	while ((g = server->batches) != NULL) {
		server->batches = g->next;
		gathered_tell(server, g);
		server->last_published_ns = clock_mono_ns();
	}
}

/* Where changes of this stream go: behind those that wait, if they continue them. */
static struct publish_batch *
gathered_of(struct agent_server *server, const struct state_results *results,
    const struct state_stream_change *s)
{
	struct arena *arena;
	struct publish_batch *g, **link = &server->batches;

	while ((g = *link) != NULL && !str_eq(g->region, s->region))
		link = &g->next;
	if (g != NULL && g->timeline == results->timeline &&
	    g->revision == s->previous &&
	    g->changes.n + s->changes.len <= GATHER_MAX)
		return g;
	if (g != NULL) {
		*link = g->next;
		gathered_tell(server, g);
	}
	arena = arena_new();
	g = arena_zalloc(arena, sizeof(*g));
	*g = (struct publish_batch){ .next = server->batches,
		.arena = arena,
		.region = str_from(arena_memdup(arena, s->region.p,
				       s->region.len),
		    s->region.len),
		.timeline = results->timeline,
		.previous = s->previous };
	return server->batches = g;
}

void
publisher_on_applied(void *data, const struct state_results *results)
{
	struct agent_server *server = data;
	bool wait;

	/* While the controller stops, entries are applied to the end of the
	 * queue, and nobody listens any more. */
	if ( server->pub == NULL || !bus_is_heard(server->pub) ||
	    !agent_server_has_cluster_id(server))
		return;
	wait = server->batches != NULL;
	for (size_t i = 0; i < results->n_streams; i++) {
		const struct state_stream_change *s = &results->streams[i];
		struct publish_batch *g = gathered_of(server, results, s);

		for (uint32_t k = 0; k < s->changes.len; k++)
			vec_push(&g->changes,
			    value_copy(g->arena, s->changes.items[k]));
		g->revision = results->revision;
		g->time = results->time;
	}
	if (clock_mono_ns() - server->last_published_ns >=
	    GATHER_MS * NS_PER_MS)
		publisher_flush(server);
	else if (!wait)
		net_timer_start(server->flush_timer, GATHER_MS, 0);
}

/* What waits is not told any more: agents ask for it. */
void
publisher_close(struct agent_server *server)
{
	struct publish_batch *g;

	net_timer_free(server->flush_timer);
	server->flush_timer = NULL;
	while ((g = server->batches) != NULL) {
		server->batches = g->next;
		gathered_free(g);
	}
}
