/* Publishes applied changes to agents (publish-subscribe, pub/sub), with
 * batching (write coalescing).
 *
 * Sending a publication costs more than applying its changes. The first change
 * therefore goes out at once, and those of the next BATCH_MS go out together,
 * covering the revisions from before the first to after the last. Nothing is
 * encoded while no agent is subscribed.
 *
 * Each stream goes to two feeds. The summary feed omits most decisions about targets. Its
 * batch covers their revisions, and waits for the next heartbeat while it is empty. */
#include "controller/agents/server_internal.h"

enum {
	BATCH_MS = 2,
	BATCH_CHANGES_MAX = 64, /* changes that fit into one message */
};

struct publish_batch { /* the pending changes of one feed */
	struct publish_batch *next;
	struct arena *arena;
	char feed[SP_FEED_NAME_SIZE];
	uint64_t timeline, previous, revision;
	int64_t time;
	VEC(struct value) changes;
};

static void
publish_bytes(struct agent_server *server, struct str feed, struct str bytes)
{
	if (sp_publish(server->sockets, feed, bytes) != OK)
		log_warn_ratelimited(&server->dropped_warning,
		    "dropped a publication because too many are queued, so agents will catch up: "
		    "feed=" STR_FMT,
		    STR_ARG(feed));
}

void
publisher_send(struct agent_server *server, struct str feed, enum wire_type type,
    const struct wire_field fields[])
{
	struct buf bytes = { 0 };
	struct diag diag = { 0 };
	const char *other;

	if (wire_encode_fields(type, fields, str_from("", 0), &bytes, &diag) != OK) {
		/* The message is too large. Agents detect the gap and fetch the changes
		 * in pages. */
		log_info("skipped publication: error=%s", diag.text);
		buf_fini(&bytes);
		return;
	}
	if (!str_eq_c(sp_feed_region(feed), "*"))
		publish_bytes(server, feed, buf_str(&bytes));
	else
		for (size_t i = 0; (other = sp_server_next_feed(server->sockets, &i));)
			if (sp_feed_is_summary(str_from_c(other)) == sp_feed_is_summary(feed))
				publish_bytes(server, str_from_c(other), buf_str(&bytes));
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
	struct str feed = str_from_c(batch->feed);

	publisher_send(server, feed, WIRE_PUBLISH,
	    WIRE_FIELDS(publish, .cluster = value_string_c(server->cluster_id),
		.timeline = wire_u64(batch->arena, batch->timeline),
		.region = value_string(sp_feed_region(feed)),
		.revision = wire_u64(batch->arena, batch->revision),
		.previous = wire_u64(batch->arena, batch->previous),
		.changes = value_array(batch->changes.items, (uint32_t)batch->changes.n),
		.time = value_int(batch->time),
		.summary = sp_feed_is_summary(feed) ? value_bool(true) : VALUE_UNDEF));
	batch_free(batch);
}

static void
flush(struct agent_server *server, bool also_empty)
{
	struct publish_batch *batch, **link = &server->batches;

	while ((batch = *link) != NULL) {
		if (batch->changes.n == 0 && !also_empty) {
			link = &batch->next;
			continue;
		}
		*link = batch->next;
		batch_publish(server, batch);
		server->last_published_ns = clock_mono_ns();
	}
	server->flush_is_scheduled = false;
}

void
publisher_flush(void *data)
{
	flush(data, false);
}

void
publisher_flush_all(struct agent_server *server)
{
	flush(server, true);
}

/* Returns the batch for `n` changes of a feed. Publishes the pending batch first
 * if they do not continue it or do not fit. */
static struct publish_batch *
get_batch(struct agent_server *server, struct str feed, uint64_t timeline, uint64_t previous,
    size_t n)
{
	struct arena *arena;
	struct publish_batch *batch, **link = &server->batches;

	while ((batch = *link) != NULL && !str_eq_c(feed, batch->feed))
		link = &batch->next;
	if (batch != NULL && batch->timeline == timeline && batch->revision == previous &&
	    batch->changes.n + n <= BATCH_CHANGES_MAX)
		return batch;
	if (batch != NULL) {
		*link = batch->next;
		batch_publish(server, batch);
	}
	arena = arena_new();
	batch = arena_zalloc(arena, sizeof(*batch));
	*batch = (struct publish_batch){
		.next = server->batches, .arena = arena, .timeline = timeline, .previous = previous
	};
	memcpy(batch->feed, feed.p, feed.len);
	return server->batches = batch;
}

static bool
has_subscribers(const struct agent_server *server, struct str feed)
{
	const char *other;

	for (size_t i = 0; (other = sp_server_next_feed(server->sockets, &i)) != NULL;)
		if (str_eq_c(feed, other) ||
		    (str_eq_c(sp_feed_region(feed), "*") &&
			sp_feed_is_summary(feed) == sp_feed_is_summary(str_from_c(other))))
			return true;
	return false;
}

static void
add_changes(struct agent_server *server, const struct state_results *results,
    const struct state_stream_change *s, bool summary)
{
	char name[SP_FEED_NAME_SIZE];
	struct str feed = sp_feed_name(name, s->region, summary);
	struct value changes = summary ? s->summary : s->changes;
	struct publish_batch *batch;

	if (!has_subscribers(server, feed))
		return;
	batch = get_batch(server, feed, results->timeline, s->previous, changes.len);
	for (uint32_t i = 0; i < changes.len; i++)
		vec_push(&batch->changes, value_copy(batch->arena, changes.items[i]));
	batch->revision = results->revision;
	batch->time = results->time;
}

void
publisher_on_applied(void *data, const struct state_results *results)
{
	struct agent_server *server = data;

	/* During shutdown, entries are still applied after the socket has closed. */
	if (server->sockets == NULL || !agent_server_has_cluster_id(server))
		return;
	for (size_t i = 0; i < results->n_streams; i++) {
		add_changes(server, results, &results->streams[i], false);
		add_changes(server, results, &results->streams[i], true);
	}
	if (clock_mono_ns() - server->last_published_ns >= BATCH_MS * NS_PER_MS) {
		publisher_flush(server);
	} else if (!server->flush_is_scheduled) {
		server->flush_is_scheduled = true;
		net_timer_start(server->flush_timer, BATCH_MS, 0);
	}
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
