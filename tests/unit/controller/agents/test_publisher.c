/* Tests the batching of publications, with a fake clock. */
#include "unit/controller/json_helpers.h"

#include "controller/agents/server_internal.h"

static struct env {
	uv_loop_t loop;
	struct runtime rt;
	struct agent_server server;
	struct arena *arena;
	int64_t now_ns;
	bool subscribed, summary;
	unsigned n_published;
	struct wire_publish last;
} w;

int64_t __wrap_clock_mono_ns(void);
const char *__wrap_sp_server_next_feed(const struct sp_server *server, size_t *cursor);
enum err __wrap_sp_publish(struct sp_server *server, struct str region, struct str bytes);

int64_t
__wrap_clock_mono_ns(void)
{
	return w.now_ns;
}

const char *
__wrap_sp_server_next_feed(const struct sp_server *server, size_t *cursor)
{
	static const char *const feeds[] = { "eu", "us", NULL };

	UNUSED(server);
	if (w.summary)
		return (*cursor)++ == 0 ? "eu/summary" : NULL;
	return w.subscribed ? feeds[(*cursor)++] : NULL;
}

enum err
__wrap_sp_publish(struct sp_server *server, struct str region, struct str bytes)
{
	struct wire_message message;
	struct str kept = str_from(arena_memdup(w.arena, bytes.p, bytes.len), bytes.len);

	UNUSED(server);
	UNUSED(region);
	assert_int_equal(wire_decode(w.arena, kept, WIRE_CHANNEL_FEED, &message, NULL), OK);
	wire_publish_read(message.fields, &w.last);
	w.n_published++;
	return OK;
}

static int
begin(void **state)
{
	UNUSED(state);
	w = (struct env){ .now_ns = NS_PER_S, .subscribed = true, .arena = arena_new() };
	assert_int_equal(uv_loop_init(&w.loop), 0);
	w.rt.metrics = metrics_new();
	w.server.rt = &w.rt;
	w.server.sockets = (struct sp_server *)&w; /* never dereferenced */
	memcpy(w.server.cluster_id, "c0ffee", sizeof("c0ffee"));
	w.server.flush_timer = net_timer_new(&w.loop, publisher_flush, &w.server);
	return 0;
}

static int
end(void **state)
{
	UNUSED(state);
	publisher_close(&w.server);
	uv_run(&w.loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&w.loop), 0);
	metrics_free(w.rt.metrics);
	arena_free(w.arena);
	return 0;
}

TEST_FIXTURE(begin, end);

/* Applies an entry that changes `n` rows of a region, and the summaries of all but one. */
static void
applied(const char *region, uint64_t timeline, uint64_t previous, uint64_t revision, uint32_t n)
{
	struct value changes[100];
	const struct state_stream_change stream = { .region = str_from_c(region),
		.previous = previous,
		.changes = value_array(changes, n),
		.summary = value_array(changes, n - 1) };
	const struct state_results results = {
		.timeline = timeline, .revision = revision, .n_streams = 1, .streams = &stream
	};

	for (uint32_t i = 0; i < n; i++)
		changes[i] = value_int((int64_t)revision);
	publisher_on_applied(&w.server, &results);
}

TEST(first_change_is_immediate_and_later_ones_batch)
{
	applied("eu", 1, 4, 5, 1);
	assert_int_equal(w.n_published, 1);
	applied("eu", 1, 5, 7, 2);
	applied("us", 1, 2, 8, 1);
	applied("eu", 1, 7, 9, 1);
	assert_int_equal(w.n_published, 1);
	uv_run(&w.loop, UV_RUN_DEFAULT); /* fires the flush timer */
	assert_int_equal(w.n_published, 3);
	assert_string_equal(arena_strndup(w.arena, w.last.region.p, w.last.region.len), "eu");
	assert_int_equal(w.last.previous, 5);
	assert_int_equal(w.last.revision, 9);
	assert_int_equal(w.last.changes.len, 3);
	assert_int_equal(value_cmp(w.last.changes.items[2], value_int(9)), 0);
}

TEST(discontinuous_change_starts_a_new_batch)
{
	applied("eu", 1, 4, 5, 1);
	applied("eu", 1, 5, 6, 1);
	applied("eu", 2, 6, 7, 1); /* another timeline */
	assert_int_equal(w.n_published, 2);
	assert_int_equal(w.last.revision, 6);
	applied("eu", 2, 7, 8, 64); /* too many for one batch */
	assert_int_equal(w.n_published, 3);
	assert_int_equal(w.last.revision, 7);
	w.now_ns += NS_PER_S;
	applied("us", 2, 0, 9, 1);
	assert_int_equal(w.n_published, 5); /* also flushes the pending batch */
}

TEST(shared_change_goes_to_every_feed)
{
	applied("*", 1, 4, 5, 1);
	assert_int_equal(w.n_published, 2);
	assert_true(str_eq_c(w.last.region, "*"));
}

TEST(omitted_changes_wait_for_a_heartbeat_or_another_change)
{
	w.summary = true;
	applied("eu", 1, 4, 5, 1);
	applied("eu", 1, 5, 6, 1);
	assert_int_equal(w.n_published, 0);
	applied("eu", 1, 6, 7, 2);
	assert_int_equal(w.n_published, 1);
	assert_true(w.last.summary && str_eq_c(w.last.region, "eu"));
	assert_true(w.last.previous == 4 && w.last.revision == 7 && w.last.changes.len == 1);
	applied("eu", 1, 7, 8, 1);
	uv_run(&w.loop, UV_RUN_DEFAULT);
	assert_int_equal(w.n_published, 1);
	publisher_flush_all(&w.server);
	assert_true(w.last.previous == 7 && w.last.revision == 8 && w.last.changes.len == 0);
}

TEST(nothing_is_published_without_subscribers)
{
	w.subscribed = false;
	applied("eu", 1, 4, 5, 1);
	assert_int_equal(w.n_published, 0);
	assert_null(w.server.batches);
}
