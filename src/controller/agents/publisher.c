/* What was applied is published to agents, and nothing else ever is.
 *
 * A publication is signed once for all who hear it, and that costs more than to
 * apply what it tells. So the first goes out at once, and what is applied in the
 * next GATHER_MS goes out as one: from the stream's revision before the first change
 * to that after the last. Where nobody listens nothing is made. */
#include "controller/agents/server.h"

enum {
	GATHER_MS = 2,
	GATHER_MAX = 64, /* changes: their message has room for them */
};

struct gathered { /* of one stream, that wait */
	struct gathered *next;
	struct arena *arena;
	struct str region;
	uint64_t timeline, previous, revision;
	int64_t time;
	VEC(struct value) changes;
};

void
feed_publish(struct feed *feed, struct str region, enum wire_type type,
    const struct wire_field fields[])
{
	struct buf bytes = { 0 };
	struct diag diag = { 0 };

	if (wire_encode_fields(type, fields, str_from("", 0), &bytes, &diag) ==
	    OK) {
		sessions_publish(feed, region, buf_str(&bytes));
		metric_add(feed->c->metrics, METRIC_PUBLISHED, NULL, NULL, 1);
	} else {
		/* Too large for one message: agents will see the gap, ask,
		 * and get it in parts. */
		log_info("publication: %s", diag.text);
	}
	buf_fini(&bytes);
}

static void
gathered_free(struct gathered *g)
{
	vec_fini(&g->changes);
	arena_free(g->arena);
}

static void
gathered_tell(struct feed *feed, struct gathered *g)
{
	feed_publish(feed, g->region, WIRE_PUBLISH,
	    WIRE_FIELDS(publish, .cluster = value_string_c(feed->cluster_id),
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
feed_tell(void *data)
{
	struct feed *feed = data;
	struct gathered *g;

	while ((g = feed->gathered) != NULL) {
		feed->gathered = g->next;
		gathered_tell(feed, g);
		feed->told_ns = clock_mono_ns();
	}
}

/* Where changes of this stream go: behind those that wait, if they continue them. */
static struct gathered *
gathered_of(struct feed *feed, const struct state_results *results,
    const struct state_stream_change *s)
{
	struct arena *arena;
	struct gathered *g, **link = &feed->gathered;

	while ((g = *link) != NULL && !str_eq(g->region, s->region))
		link = &g->next;
	if (g != NULL && g->timeline == results->timeline &&
	    g->revision == s->previous &&
	    g->changes.n + s->changes.len <= GATHER_MAX)
		return g;
	if (g != NULL) {
		*link = g->next;
		gathered_tell(feed, g);
	}
	arena = arena_new();
	g = arena_zalloc(arena, sizeof(*g));
	*g = (struct gathered){ .next = feed->gathered,
		.arena = arena,
		.region = str_from(arena_memdup(arena, s->region.p,
				       s->region.len),
		    s->region.len),
		.timeline = results->timeline,
		.previous = s->previous };
	return feed->gathered = g;
}

void
feed_applied(struct controller *c, const struct state_results *results)
{
	struct feed *feed = c->feed;
	bool wait;

	/* While the controller stops, entries are applied to the end of the
	 * queue, and nobody listens any more. */
	if (feed == NULL || feed->pub == NULL || !bus_is_heard(feed->pub) ||
	    !feed_knows_cluster(feed))
		return;
	wait = feed->gathered != NULL;
	for (size_t i = 0; i < results->n_streams; i++) {
		const struct state_stream_change *s = &results->streams[i];
		struct gathered *g = gathered_of(feed, results, s);

		for (uint32_t k = 0; k < s->changes.len; k++)
			vec_push(&g->changes,
			    value_copy(g->arena, s->changes.items[k]));
		g->revision = results->revision;
		g->time = results->time;
	}
	if (clock_mono_ns() - feed->told_ns >= GATHER_MS * NS_PER_MS)
		feed_tell(feed);
	else if (!wait)
		net_timer_start(feed->gather_timer, GATHER_MS, 0);
}

/* What waits is not told any more: agents ask for it. */
void
publish_close(struct feed *feed)
{
	struct gathered *g;

	net_timer_free(feed->gather_timer);
	feed->gather_timer = NULL;
	while ((g = feed->gathered) != NULL) {
		feed->gathered = g->next;
		gathered_free(g);
	}
}
