/* Publishes applied changes to agents (publish-subscribe, pub/sub), with
 * batching (write coalescing).
 *
 * Sending a publication costs more than applying its changes. The first change
 * therefore goes out at once, and those of the next BATCH_MS go out together,
 * covering the revisions from before the first to after the last. Nothing is
 * encoded while no agent is subscribed. */
#include "controller/agents/server_internal.h"

enum {
	BATCH_MS = 2,
	BATCH_CHANGES_MAX = 64, /* changes that fit into one message */
};

struct publish_batch { /* the pending changes of one region's stream */
	struct publish_batch *next;
	struct arena *arena;
	struct str region;
	uint64_t timeline, previous, revision;
	int64_t time;
	VEC(struct value) changes;
};

static void
publish_bytes(struct agent_server *server, struct str region, struct str bytes)
{
	if (sp_publish(server->sockets, region, bytes) != OK)
		log_warn_ratelimited(&server->dropped_warning,
		    "dropped a publication because too many are queued, so agents "
		    "will catch up: region=" STR_FMT, STR_ARG(region));
}

void
publisher_send(struct agent_server *server, struct str region,
    enum wire_type type, const struct wire_field fields[])
{
	struct buf bytes = { 0 };
	struct diag diag = { 0 };
	const char *feed;

	if (wire_encode_fields(type, fields, str_from("", 0), &bytes, &diag) !=
	    OK) {
		/* The message is too large. Agents detect the gap and fetch the changes
		 * in pages. */
		log_info("skipped publication: error=%s", diag.text);
		buf_fini(&bytes);
		return;
	}
	if (!str_eq_c(region, "*"))
		publish_bytes(server, region, buf_str(&bytes));
	else
		for (size_t i = 0; (feed = sp_server_next_feed(server->sockets, &i));)
			publish_bytes(server, str_from_c(feed), buf_str(&bytes));
	metric_add(server->rt->metrics, METRIC_PUBLISHED, NULL, NULL, 1);
	buf_fini(&bytes);
}

static void
batch_free(struct publish_batch *batch)
{
	vec_fini(&batch->changes);
	arena_free(batch->arena);
}

static void
batch_publish(struct agent_server *server, struct publish_batch *batch)
{
	publisher_send(server, batch->region, WIRE_PUBLISH,
	    WIRE_FIELDS(publish, .cluster = value_string_c(server->cluster_id),
		.timeline = wire_u64(batch->arena, batch->timeline),
		.region = value_string(batch->region),
		.revision = wire_u64(batch->arena, batch->revision),
		.previous = wire_u64(batch->arena, batch->previous),
		.changes = value_array(batch->changes.items,
		    (uint32_t)batch->changes.n),
		.time = value_int(batch->time)));
	batch_free(batch);
}

void
publisher_flush(void *data)
{
	struct agent_server *server = data;
	struct publish_batch *batch;

	while ((batch = server->batches) != NULL) {
		server->batches = batch->next;
		batch_publish(server, batch);
		server->last_published_ns = clock_mono_ns();
	}
}

/* Returns the batch for a stream's changes. Publishes the pending batch first
 * if they do not continue it or do not fit. */
static struct publish_batch *
get_batch(struct agent_server *server, const struct state_results *results,
    const struct state_stream_change *s)
{
	struct arena *arena;
	struct publish_batch *batch, **link = &server->batches;

	while ((batch = *link) != NULL && !str_eq(batch->region, s->region))
		link = &batch->next;
	if (batch != NULL && batch->timeline == results->timeline &&
	    batch->revision == s->previous &&
	    batch->changes.n + s->changes.len <= BATCH_CHANGES_MAX)
		return batch;
	if (batch != NULL) {
		*link = batch->next;
		batch_publish(server, batch);
	}
	arena = arena_new();
	batch = arena_zalloc(arena, sizeof(*batch));
	*batch = (struct publish_batch){ .next = server->batches,
		.arena = arena,
		.region = str_from(arena_memdup(arena, s->region.p,
				       s->region.len),
		    s->region.len),
		.timeline = results->timeline,
		.previous = s->previous };
	return server->batches = batch;
}

void
publisher_on_applied(void *data, const struct state_results *results)
{
	struct agent_server *server = data;
	bool had_batches;

	/* During shutdown, entries are still applied after the socket has closed. */
	if (server->sockets == NULL ||
	    sp_server_next_feed(server->sockets, &(size_t){ 0 }) == NULL ||
	    !agent_server_has_cluster_id(server))
		return;
	had_batches = server->batches != NULL;
	for (size_t i = 0; i < results->n_streams; i++) {
		const struct state_stream_change *s = &results->streams[i];
		struct publish_batch *batch = get_batch(server, results, s);

		for (uint32_t k = 0; k < s->changes.len; k++)
			vec_push(&batch->changes,
			    value_copy(batch->arena, s->changes.items[k]));
		batch->revision = results->revision;
		batch->time = results->time;
	}
	if (clock_mono_ns() - server->last_published_ns >=
	    BATCH_MS * NS_PER_MS)
		publisher_flush(server);
	else if (!had_batches)
		net_timer_start(server->flush_timer, BATCH_MS, 0);
}

void
publisher_close(struct agent_server *server)
{
	struct publish_batch *batch;

	net_timer_free(server->flush_timer);
	server->flush_timer = NULL;
	while ((batch = server->batches) != NULL) {
		server->batches = batch->next;
		batch_free(batch);
	}
}
