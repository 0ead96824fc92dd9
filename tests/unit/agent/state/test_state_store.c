/* Tests the state cache and its file against the real state machine, with random changes,
 * moves, lost publications, restarts and torn files. */
#include "unit/storage/state/random.h"

#include <fcntl.h>

#include "agent/state/state_cache_internal.h"
#include "agent/sync/internal.h"
#include "api/row/summary.h"

TEST_FIXTURE(setup, teardown);

struct node {
	struct agent_config config;
	struct state_cache *cache;
	/* fingerprint() at the last two saves, and the size of the last if it was appended. */
	uint64_t saved, saved_before;
	size_t appended, written;
	unsigned n_torn, n_whole;
};

/* Returns a hash of what must survive a restart. */
static uint64_t
fingerprint(struct fixture *f, const struct node *node)
{
	struct map_entry *e;
	uint64_t sum = 0;

	for (size_t i = 0; (e = map_next(&node->cache->rows, &i)) != NULL;) {
		struct value row = ((const struct row *)e->data)->value;

		if (row_is_summary(row))
			row = ROW_REWRITE(f->arena, row, target, .desired = VALUE_NIL);
		sum += wire_change_digest(STR(""), e->key, row);
	}
	return sum;
}

static void
start(struct fixture *f, struct node *node)
{
	struct diag diag = { 0 };

	state_cache_close(node->cache);
	assert_int_equal(state_cache_open(arena_printf(f->arena, "%s/%s", f->dir, node->config.id),
			     "eu", &node->cache, &diag),
	    OK);
	assert_int_equal(diag.code, OK);
	assert_int_equal(fingerprint(f, node), node->saved);
	state_cache_set_agent(node->cache, node->config.id, false);
	state_cache_set_feed(node->cache, !feed_needs_decisions(&node->config, node->cache));
}

static void
save(struct fixture *f, struct node *node)
{
	struct buf content = { 0 };
	enum state_cache_write how = state_cache_encode(node->cache, &content);
	int fd = how == STATE_CACHE_UNCHANGED ?
	    -1 :
	    open(state_cache_path(node->cache),
		O_WRONLY | (how == STATE_CACHE_APPEND ? O_APPEND : O_CREAT | O_TRUNC), 0600);

	if (fd >= 0) {
		assert_int_equal(file_write_all(fd, content.data, content.len, NULL), OK);
		assert_int_equal(close(fd), 0);
		node->saved_before = node->saved;
		node->saved = fingerprint(f, node);
		node->appended = how == STATE_CACHE_APPEND ? content.len : 0;
		node->written += content.len;
	}
	assert_int_equal(fingerprint(f, node), node->saved);
	buf_fini(&content);
}

/* Cuts or damages the last record, as a crash during its write would. */
static void
tear(struct node *node, struct rng *rng)
{
	const char *path = state_cache_path(node->cache);
	struct buf file = { 0 };
	size_t at;

	assert_int_equal(file_read(path, 1 << 24, &file, NULL), OK);
	at = file.len - 1 - rng_below(rng, node->appended);
	if (rng_below(rng, 2) == 0)
		file.len = at;
	else
		file.data[at] ^= 1;
	assert_int_equal(file_write(path, file.data, file.len, NULL), OK);
	node->saved = node->saved_before;
	node->appended = 0;
	node->n_torn++;
	buf_fini(&file);
}

static struct state_feed
read_feed(struct fixture *f, struct state_feed_query query)
{
	struct state_view *view = view_of(f);
	struct state_feed feed;

	query.region = STR("eu");
	query.cursor = VALUE_UNDEF;
	query.bytes = 1 << 24;
	assert_int_equal(state_feed(view, &query, f->arena, &feed, NULL), OK);
	state_view_close(view);
	return feed;
}

static void
choose_feed(struct node *node)
{
	if (feed_needs_decisions(&node->config, node->cache))
		state_cache_set_feed(node->cache, false);
}

static void
catch_up(struct fixture *f, struct node *node)
{
	struct state_cache *cache = node->cache;

	do {
		struct state_feed feed = read_feed(f,
		    (struct state_feed_query){ .timeline = state_cache_timeline(cache),
			.revision = state_cache_needs_snapshot(cache) ? 0 :
									state_cache_revision(cache),
			.summary = state_cache_is_summary(cache) });

		if (feed.revision < state_cache_revision(cache))
			state_cache_rewind(cache); /* The region was deleted. */
		assert_int_equal(state_cache_apply_catch_up(cache, STR("c0ffee"), feed.timeline,
				     feed.revision, feed.snapshot, feed.changes, NULL),
		    STATE_CACHE_APPLIED);
		choose_feed(node);
	} while (state_cache_needs_snapshot(cache));
}

/* Delivers the publication of the last entry. */
static void
deliver(struct fixture *f, struct node *node)
{
	const struct state_results *r = f->results;

	for (size_t i = 0; i < r->n_streams; i++) {
		const struct state_stream_change *s = &r->streams[i];

		if (str_eq_c(s->region, "eu"))
			assert_int_not_equal(state_cache_apply_changes(node->cache, r->timeline,
						 s->previous, r->revision,
						 state_cache_is_summary(node->cache) ? s->summary :
										       s->changes,
						 NULL),
			    STATE_CACHE_REJECTED);
	}
	choose_feed(node);
}

static void
assert_committed(struct fixture *f, struct node *node)
{
	struct state_feed all = read_feed(f, (struct state_feed_query){ .summary = false });
	struct state_view *view = view_of(f);
	struct state_feed_digest want;
	struct map ids = { 0 };
	uint64_t digest;

	for (uint32_t i = 0; i < all.changes.len; i++) {
		struct row_target target;
		struct wire_change c;
		const struct row *row;
		struct str id;
		bool is_unaware;

		wire_change_read(all.changes.items[i], &c);
		id = str_from_c(arena_printf(f->arena, STR_FMT " " STR_FMT, STR_ARG(c.kind),
		    STR_ARG(c.key)));
		(void)map_put(&ids, id, node);
		row = map_get(&node->cache->rows, id);
		assert_non_null(row);
		row_target_read(c.value, &target);
		/* Unlike a leader, the random commands also elect agents that have no labels.
		 * The summary feed does not tell those of their lease. */
		is_unaware = value_defined(target.spec.actuator.labels) &&
		    node->config.labels.n == 0 && state_cache_is_summary(node->cache);
		if (str_eq_c(row_target_lease(&target).agent, node->config.id) && !is_unaware)
			node->n_whole++;
		else if (str_eq_c(c.kind, "target"))
			c.value = row_target_summary(f->arena, c.value);
		assert_int_equal(wire_change_digest(c.kind, c.key, row->value),
		    wire_change_digest(c.kind, c.key, c.value));
	}
	assert_int_equal(state_cache_size(node->cache), ids.n);
	assert_int_equal(state_feed_digest(view, STR("eu"), state_cache_is_summary(node->cache),
			     &want, NULL),
	    OK);
	assert_true(state_cache_digest_at(node->cache, want.revision, &digest));
	assert_int_equal(digest, want.digest);
	state_view_close(view);
	map_fini(&ids);
}

/* Moves a target, grants its lease, decides, or applies any other commands. */
static void
change(struct fixture *f, struct rng *rng)
{
	static const char *const actuators[] = { "\"agent\":\"a1\"", "\"agent\":\"a2\"",
		"\"labels\":{\"role\":\"x\"}" };
	const char *key = random_key(f, rng, false);
	uint64_t choice = rng_below(rng, 8);
	struct str one;

	if (choice == 0)
		one = command(f, STATE_PUT_TARGET,
		    json(f,
			"{\"key\":\"%s\",\"spec\":{\"min\":0,"
			"\"max\":12,\"actuator\":{%s}}}",
			key, actuators[rng_below(rng, 3)]),
		    STR(""), "", 0);
	else if (choice == 1)
		one = command(f, STATE_GRANT_LEASE, random_lease(f, rng, STATE_GRANT_LEASE, key),
		    STR(""), "", 0);
	else
		one = random_decide(f, rng);
	apply_entry(f, choice < 5 ? entry(f, &one, 1) : random_entry(f, rng));
}

static void
step(struct fixture *f, struct node *node, struct rng *rng)
{
	if (rng_below(rng, 8) != 0)
		deliver(f, node);
	if (rng_below(rng, 2) == 0 && (state_cache_is_dirty(node->cache) || rng_below(rng, 4) == 0))
		save(f, node);
	if (rng_below(rng, 16) == 0) {
		if (node->appended != 0 && rng_below(rng, 2) == 0)
			tear(node, rng);
		start(f, node);
	}
	if (rng_below(rng, 4) == 0) {
		catch_up(f, node);
		assert_committed(f, node);
	}
}

TEST(agents_have_what_they_use_of_the_committed_state)
{
	const char *labels[] = { "role=x" };
	struct node nodes[] = { { .config = { .id = "a0", .labels = { labels, 1 } } },
		{ .config.id = "a1" }, { .config.id = "bystander" } };
	struct fixture *f = *state;
	struct rng rng;

	rng_seed(&rng, 46);
	for (size_t k = 0; k < ARRAY_LEN(nodes); k++)
		start(f, &nodes[k]);
	for (int i = 0; i < 1500; i++) {
		if (i % 50 == 0)
			(void)apply(f, STATE_REGISTER_AGENT,
			    json(f,
				"{\"agent\":\"a0\","
				"\"region\":\"eu\",\"labels\":{\"role\":\"x\"},\"actuates\":[\"*\"]}"));
		change(f, &rng);
		for (size_t k = 0; k < ARRAY_LEN(nodes); k++)
			step(f, &nodes[k], &rng);
	}
	assert_true(state_cache_is_summary(nodes[2].cache));
	for (size_t k = 0; k < ARRAY_LEN(nodes); k++) {
		assert_true(nodes[k].n_torn > 5);
		assert_true((nodes[k].n_whole != 0) == (k != 2));
		state_cache_close(nodes[k].cache);
	}
}

static void
decide(struct fixture *f, const char *key, int desired)
{
	does(f, STATE_DECIDE,
	    json(f,
		"{\"rows\":[{\"kind\":\"target\",\"key\":\"%s\","
		"\"revision\":%llu,\"activation\":0,\"version\":0,\"tick\":%lld,\"reason\":\"r\","
		"\"desired\":%d}]}",
		key, (unsigned long long)number_of(f, STATE_TABLE_TARGET, key, "revision"),
		(long long)f->now, desired));
	assert_int_equal(number_of(f, STATE_TABLE_TARGET, key, "desired"), desired);
}

TEST(writes_follow_the_agents_own_targets)
{
	enum { TARGETS = 100, DECISIONS = 400, RECORD_BYTES_MAX = 800 };
	struct node nodes[] = { { .config.id = "a0" }, { .config.id = "a1" },
		{ .config.id = "bystander" } };
	struct fixture *f = *state;
	struct buf file = { 0 };

	for (int i = 0; i < TARGETS; i++)
		does(f, STATE_PUT_TARGET,
		    json(f,
			"{\"key\":\"eu/p/deployment/t%d\",\"spec\":"
			"{\"min\":0,\"max\":9,\"actuator\":{\"agent\":\"a%d\"}}}",
			i, MIN(i, 2)));
	for (size_t k = 0; k < ARRAY_LEN(nodes); k++) {
		start(f, &nodes[k]);
		catch_up(f, &nodes[k]);
		save(f, &nodes[k]);
		nodes[k].written = 0;
	}
	for (int i = 0; i < DECISIONS; i++) {
		decide(f, "eu/p/deployment/t0", i % 4);
		if (i % 4 > 1) /* Neither to nor from zero. */
			assert_int_equal(f->results->streams[0].summary.len, 0);
		for (size_t k = 0; k < ARRAY_LEN(nodes); k++) {
			deliver(f, &nodes[k]);
			if (state_cache_is_dirty(nodes[k].cache))
				save(f, &nodes[k]);
		}
	}
	assert_in_range(nodes[0].written, DECISIONS, 2 * DECISIONS * RECORD_BYTES_MAX);
	assert_int_equal(nodes[1].written + nodes[2].written, 0);
	assert_int_equal(file_read(state_cache_path(nodes[0].cache), 1 << 24, &file, NULL), OK);
	assert_true(file.len < nodes[0].written); /* It was compacted. */
	buf_fini(&file);
	for (size_t k = 0; k < ARRAY_LEN(nodes); k++) {
		assert_committed(f, &nodes[k]);
		start(f, &nodes[k]);
		state_cache_close(nodes[k].cache);
	}
}

int
main(void)
{
	log_init("test", LOG_TEXT, LOG_ERROR);
	return harness_run();
}
