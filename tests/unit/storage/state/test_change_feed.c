/* Tests that change feed subscribers converge on the committed state despite gaps. */
#include "random.h"

TEST_FIXTURE(setup, teardown);

/* A subscriber to a region's stream, like an agent. */
struct follower {
	const char *region;
	uint64_t timeline, revision;
	struct value all; /* {"kind key": value} */
	unsigned gaps, wholes;
};

static void
apply_changes(struct fixture *f, struct follower *follower, struct value changes)
{
	for (uint32_t i = 0; i < changes.len; i++) {
		struct value change = changes.items[i];
		struct str kind = wire_str_or(change, "kind", STR(""));
		struct str key = wire_str_or(change, "key", STR(""));
		const char *name = arena_printf(f->arena, STR_FMT " " STR_FMT, STR_ARG(kind),
		    STR_ARG(key));
		struct value value = wire_get(change, "value");

		assert_true(value_defined(value));
		follower->all = value_object_with(f->arena, follower->all, value_string_c(name),
		    value);
	}
}

/* Applies one page and returns the next cursor, or undefined after the last. */
static struct value
apply_page(struct fixture *f, struct follower *follower, struct value place, size_t bytes)
{
	const struct state_feed_query query = {
		.region = str_from_c(follower->region),
		.timeline = follower->timeline,
		.revision = follower->revision,
		.cursor = place,
		.bytes = bytes,
	};
	struct state_view *view = view_of(f);
	struct state_feed feed;

	if (state_feed(view, &query, f->arena, &feed, &f->diag) != OK)
		fail_msg("%s", f->diag.text);
	state_view_close(view);
	if (feed.snapshot && !value_defined(place)) {
		follower->all = value_object_from(NULL, 0);
		follower->wholes++;
	}
	apply_changes(f, follower, feed.changes);
	if (!value_defined(feed.cursor)) {
		follower->timeline = feed.timeline;
		follower->revision = feed.revision;
	}
	return feed.cursor;
}

static void
catch_up(struct fixture *f, struct follower *follower)
{
	assert_false(value_defined(apply_page(f, follower, VALUE_UNDEF, 1 << 20)));
}

/* Returns the subscriber's objects without the deleted ones. */
static struct value
present(struct fixture *f, struct value all)
{
	struct value_pair *pairs = arena_array(f->arena, all.len, sizeof(*pairs));
	size_t n = 0;

	for (uint32_t i = 0; i < all.len; i++)
		if (all.pairs[i].val.tag != VALUE_NULL)
			pairs[n++] = all.pairs[i];
	return value_object_from(pairs, n);
}

static void
assert_same_digest(struct fixture *f, const struct follower *follower)
{
	struct value rows = present(f, follower->all);
	struct state_view *view = view_of(f);
	struct state_feed_digest want;
	uint64_t sum = 0;

	for (uint32_t i = 0; i < rows.len; i++) {
		struct str name = value_str(rows.pairs[i].key);
		size_t space = (size_t)str_find(name, STR(" "), 0);

		sum += wire_change_digest(str_from(name.p, space),
		    str_from(name.p + space + 1, name.len - space - 1), rows.pairs[i].val);
	}
	assert_int_equal(state_feed_digest(view, str_from_c(follower->region), false, &want, NULL),
	    OK);
	state_view_close(view);
	assert_int_equal(want.revision, follower->revision);
	assert_int_equal(want.digest, sum);
}

static void
assert_up_to_date(struct fixture *f, const struct follower *follower)
{
	struct follower fresh = { .region = follower->region };
	struct buf have = { 0 }, want = { 0 };

	catch_up(f, &fresh);
	assert_int_equal(fresh.revision, follower->revision);
	value_to_json(present(f, follower->all), 0, &have);
	value_to_json(present(f, fresh.all), 0, &want);
	assert_string_equal(buf_cstr(&have), buf_cstr(&want));
	buf_fini(&have);
	buf_fini(&want);
	assert_same_digest(f, follower);
}

static void
follow(struct fixture *f, struct follower *follower, struct rng *rng)
{
	const struct state_results *r = f->results;

	if (rng_below(rng, 5) == 0)
		return; /* the publication was lost */
	for (size_t i = 0; i < r->n_streams; i++) {
		if (!str_eq_c(r->streams[i].region, follower->region))
			continue;
		if (r->streams[i].previous != follower->revision) {
			follower->gaps++;
			catch_up(f, follower);
			return;
		}
		apply_changes(f, follower, value_copy(f->arena, r->streams[i].changes));
		follower->revision = r->revision;
	}
}

TEST(subscriber_with_gaps_converges)
{
	struct fixture *f = *state;
	struct follower followers[2] = { { .region = "eu" }, { .region = "us" } };
	struct rng rng;

	rng_seed(&rng, 31);
	for (int i = 0; i < 1600; i++) {
		apply_entry(f, random_entry(f, &rng));
		for (size_t k = 0; k < ARRAY_LEN(followers); k++) {
			follow(f, &followers[k], &rng);
			if (rng_below(&rng, 10) > 0)
				continue;
			catch_up(f, &followers[k]); /* a tick showed a gap */
			assert_up_to_date(f, &followers[k]);
		}
	}
	for (size_t k = 0; k < ARRAY_LEN(followers); k++) {
		assert_true(followers[k].gaps > 10);
		/* Snapshots were sent only at the start and after restores. */
		assert_true(followers[k].wholes <= 12 + status_of(f).timeline);
	}
}

/* Creates, changes or deletes a target. */
static void
write_one(struct fixture *f, struct rng *rng)
{
	bool goes = rng_below(rng, 3) == 0;
	struct state_batch batch = { 0 };
	struct buf bytes = { 0 };
	const char *key = random_key(f, rng, false);
	struct value args = goes ? json(f, "{\"key\":\"%s\"}", key) :
				   json(f, "{\"key\":\"%s\",\"spec\":{\"min\":1,\"max\":%d}}", key,
				       2 + (int)rng_below(rng, 9));

	assert_true(state_batch_add(&batch,
	    command(f, goes ? STATE_DELETE_TARGET : STATE_PUT_TARGET, args, STR(""), "", 0)));
	state_batch_finish(&batch, f->now, TEST_QUOTA, &bytes);
	apply_entry(f, buf_str(&bytes));
	state_batch_fini(&batch);
	buf_fini(&bytes);
}

/* Each page comes from a later state. Concurrent writes arrive in the last
 * pages, without a restart. */
TEST(writes_between_pages_arrive_last)
{
	enum { WRITES = 40 };
	struct fixture *f = *state;
	struct follower old = { .region = "eu" };
	struct rng rng;

	rng_seed(&rng, 32);
	for (int i = 0; i < 40; i++) {
		struct follower fresh = { .region = i % 2 == 0 ? "eu" : "us" };
		struct follower *follower = i % 4 == 0 ? &old : &fresh;
		struct value place = VALUE_UNDEF;
		unsigned parts = 0;

		for (int k = 0; k < 10; k++)
			apply_entry(f, random_entry(f, &rng));
		do {
			place = apply_page(f, follower, place, 1 + rng_below(&rng, 3) * 500);
			if (++parts < WRITES)
				write_one(f, &rng);
			assert_true(parts < 1000);
		} while (value_defined(place));
		/* A region without changes always gets another snapshot. */
		if (follower->revision == 0)
			follower->wholes = 0;
		if (parts < WRITES) /* a write followed the last page */
			catch_up(f, follower);
		assert_up_to_date(f, follower);
		assert_true(follower == &old || fresh.wholes == 1);
	}
}

static enum err
query_after(struct fixture *f, const char *region, unsigned long long timeline, int at,
    const char *key, struct state_feed *ret)
{
	const struct state_feed_query query = { .bytes = 1,
		.region = str_from_c(region),
		.cursor = json(f,
		    "{\"timeline\":%llu,\"at\":%d,\"since\":0,"
		    "\"kind\":\"target\",\"key\":\"%s\"}",
		    timeline, at, key) };
	struct state_view *view = view_of(f);
	enum err e = state_feed(view, &query, f->arena, ret, &f->diag);

	state_view_close(view);
	return e;
}

/* The first pages came from one member, and a lagging member gets the cursor. */
TEST(cursor_from_newer_state_conflicts)
{
	struct fixture *f = *state;
	uint64_t timeline;
	struct state_feed feed;

	put_target(f, CHECKOUT, 1, 9);
	timeline = f->results->timeline;
	assert_int_equal(query_after(f, "eu", timeline, 2, "", &feed), ERR_CONFLICT);
	assert_int_equal(query_after(f, "eu", timeline + 1, 1, "", &feed), ERR_CONFLICT);
	assert_int_equal(query_after(f, "eu", timeline, 1, "", &feed), OK);
	assert_int_equal(feed.changes.len, 1);
	/* A cursor at another region's object is invalid. */
	assert_int_equal(query_after(f, "us", timeline, 0, "eu/a/deployment/a", &feed), OK);
	assert_int_equal(feed.changes.len, 0);
	assert_int_equal(query_after(f, "eu", timeline, 1, "/", &feed), ERR_INVAL);
}

TEST(stream_excludes_other_regions)
{
	struct fixture *f = *state;
	struct follower us = { .region = "us" };

	put_target(f, "us/p/d/a", 1, 2);
	catch_up(f, &us);
	assert_int_equal(us.revision, 1);
	put_target(f, "eu/p/d/a", 1, 2);
	assert_int_equal(f->results->n_streams, 1);
	assert_true(str_eq_c(f->results->streams[0].region, "eu"));
	put_target(f, "us/p/d/a", 1, 3);
	assert_int_equal(f->results->streams[0].previous, 1);
	assert_int_equal(f->results->revision, 3);
	catch_up(f, &us);
	assert_int_equal(us.wholes, 1);
	assert_int_equal(us.revision, 3);
	assert_up_to_date(f, &us);
}

TEST(global_bundle_appears_in_every_region)
{
	struct fixture *f = *state;
	struct follower us = { .region = "us" }, eu = { .region = "eu" };
	struct follower xx = { .region = "xx" };

	push(f, "eu", 'a', true);
	put_target(f, "us/p/d/a", 1, 2);
	catch_up(f, &us);
	catch_up(f, &eu);
	push(f, "*", 'b', true);
	assert_int_equal(f->results->n_streams, 3);
	catch_up(f, &us);
	assert_int_equal(us.wholes, 1);
	assert_text(wire_get(us.all, "bundle *"), "region", "*");
	catch_up(f, &eu);
	assert_text(wire_get(eu.all, "bundle eu"), "region", "eu");
	assert_text(wire_get(eu.all, "bundle *"), "region", "*");
	/* An unknown region follows the stream of "*". */
	catch_up(f, &xx);
	assert_int_equal(xx.revision, f->results->revision);
	does(f, STATE_REGISTER_AGENT, json(f, "{\"agent\":\"a\",\"region\":\"xx\"}"));
	put_target(f, "xx/p/d/a", 1, 2);
	assert_int_equal(f->results->streams[0].previous, xx.revision);
	catch_up(f, &xx);
	assert_int_equal(xx.wholes, 1);
	assert_up_to_date(f, &xx);
}

static uint64_t
size_of(const struct follower *follower, const char *name)
{
	return wire_u64_or(wire_get(follower->all, name), "size", 0);
}

/* Agents get digests and fetch the content separately. */
TEST(stream_has_the_documents_of_each_scope_as_stored)
{
	struct fixture *f = *state;
	struct follower eu = { .region = "eu" }, us = { .region = "us" };

	put_target(f, "us/p/d/a", 1, 2);
	put_target(f, "eu/p/d/a", 1, 2);
	catch_up(f, &eu);
	puts_document(f, "*", "days/off", "[1]");
	assert_int_equal(f->results->n_streams, 3);
	puts_document(f, "eu", "days/off", "[1,2]");
	puts_document(f, "eu/shop", "days/off", "[1,2,3]");
	assert_int_equal(f->results->n_streams, 1);
	catch_up(f, &eu);
	assert_int_equal(size_of(&eu, "data *:days/off"), 3);
	assert_int_equal(size_of(&eu, "data eu:days/off"), 5);
	assert_int_equal(size_of(&eu, "data eu/shop:days/off"), 7);
	catch_up(f, &us);
	assert_int_equal(us.all.len, 2);
	does(f, STATE_DELETE_DATA, json(f, "{\"region\":\"eu\",\"path\":\"days/off\"}"));
	catch_up(f, &eu);
	assert_int_equal(wire_get(eu.all, "data eu:days/off").tag, VALUE_NULL);
	assert_int_equal(eu.wholes, 1);
	assert_up_to_date(f, &eu);
}

TEST(snapshot_pages_bundles_and_documents)
{
	static const char *const scopes[] = { "*", "eu", "eu/a", "eu/a-b", "eu/b", "eu-west",
		"eu2/a" };
	struct fixture *f = *state;
	struct follower eu = { .region = "eu" };
	struct value place = VALUE_UNDEF;

	for (size_t i = 0; i < ARRAY_LEN(scopes); i++) {
		push(f, scopes[i], 'a', true);
		puts_document(f, scopes[i], "x", "{}");
		puts_document(f, scopes[i], "y/z", "{}");
	}
	for (uint32_t n = 1; n <= 15; n++) {
		place = apply_page(f, &eu, place, 1);
		assert_int_equal(eu.all.len, n);
	}
	assert_false(value_defined(apply_page(f, &eu, place, 1)));
	assert_int_equal(eu.all.len, 15);
	assert_up_to_date(f, &eu);
}

/* Two users change the documents in one entry. */
TEST(regions_may_share_document_path)
{
	static const char *const regions[] = { "eu", "us" };
	struct fixture *f = *state;
	struct str commands[ARRAY_LEN(regions)];

	for (size_t i = 0; i < ARRAY_LEN(regions); i++) {
		put_target(f, i == 0 ? "eu/p/d/a" : "us/p/d/a", 1, 2);
		puts_document(f, regions[i], "days/off", "[1]");
		commands[i] = command(f, STATE_DELETE_DATA,
		    json(f, "{\"region\":\"%s\",\"path\":\"days/off\"}", regions[i]), STR(""), "",
		    0);
	}
	apply_entry(f, entry(f, commands, ARRAY_LEN(commands)));
	assert_int_equal(f->results->n_streams, 2);
	for (size_t i = 0; i < ARRAY_LEN(regions); i++)
		assert_int_equal(f->results->items[i].code, OK);
}

TEST(feed_omits_guard_memory)
{
	struct fixture *f = *state;
	struct follower eu = { .region = "eu" };
	struct value target;

	put_target(f, CHECKOUT, 1, 9);
	does(f, STATE_DECIDE,
	    json(f,
		"{\"rows\":[{\"kind\":\"target\","
		"\"key\":\"" CHECKOUT "\",\"revision\":1,\"activation\":0,"
		"\"version\":0,\"tick\":5,\"desired\":4,\"reason\":\"load\","
		"\"memory\":{\"x\":1},\"status\":{\"observed\":3},"
		"\"baseline\":\"1 !!\"}]}"));
	catch_up(f, &eu);
	target = wire_get(eu.all, "target " CHECKOUT);
	assert_int_equal(wire_u64_or(target, "desired", 0), 4);
	assert_int_equal(wire_u64_or(target, "revision", 0), 2);
	assert_text(target, "reason", "load");
	assert_false(value_defined(wire_get(target, "memory")));
	assert_false(value_defined(wire_get(target, "baseline")));
	assert_false(value_defined(wire_get(target, "status")));
	assert_true(value_defined(wire_get(target, "spec")));
}

/* An agent must apply an unchanged count again when a user sets it, so the feed
 * has the change's revision but not its author. */
TEST(feed_has_revision_of_user_change)
{
	struct fixture *f = *state;
	struct follower eu = { .region = "eu" };
	struct value changed;

	put_target(f, CHECKOUT, 1, 9);
	for (uint64_t revision = 2; revision < 4; revision++) {
		does(f, STATE_OVERRIDE_TARGET,
		    json(f, "{\"key\":\"" CHECKOUT "\",\"replicas\":4}"));
		catch_up(f, &eu);
		changed = wire_get(wire_get(eu.all, "target " CHECKOUT), "changed");
		assert_int_equal(wire_u64_or(changed, "revision", 0), revision);
		assert_false(value_defined(wire_get(changed, "user")));
	}
}

TEST(unknown_position_gets_snapshot)
{
	struct fixture *f = *state;
	struct follower eu = { .region = "eu" };

	put_target(f, CHECKOUT, 1, 9);
	put_circuit(f, PAYMENTS);
	catch_up(f, &eu);
	assert_int_equal(eu.wholes, 1);
	catch_up(f, &eu);
	assert_int_equal(eu.wholes, 1);
	eu.timeline = 7;
	catch_up(f, &eu);
	assert_int_equal(eu.wholes, 2);
	eu.revision = 1000;
	catch_up(f, &eu);
	assert_int_equal(eu.wholes, 3);
	assert_up_to_date(f, &eu);
}

/* The feed is bounded, so a subscriber that was away too long gets a snapshot. */
TEST(old_revisions_are_compacted)
{
	enum { BATCHES = STATE_FEED_REVISIONS_MAX + 200 };
	struct fixture *f = *state;
	struct follower away = { .region = "eu" };
	struct str puts[2];
	uint64_t rows;

	put_target(f, CHECKOUT, 1, 9);
	catch_up(f, &away);
	for (int k = 0; k < 2; k++)
		puts[k] = command(f, STATE_PUT_TARGET,
		    json(f,
			"{\"key\":"
			"\"eu/p/d/%c\",\"spec\":{\"min\":1,\"max\":3}}",
			'a' + k),
		    STR(""), "", 0);
	for (int i = 0; i < BATCHES; i++) {
		struct state_batch batch = { 0 };
		struct buf bytes = { 0 };

		assert_true(state_batch_add(&batch, puts[i % 2]));
		state_batch_finish(&batch, f->now, TEST_QUOTA, &bytes);
		apply_entry(f, buf_str(&bytes));
		state_batch_fini(&batch);
		buf_fini(&bytes);
		if (i == BATCHES - 1 - 2 * STATE_DROP_ROWS)
			rows = status_of(f).rows;
	}
	assert_int_equal(status_of(f).rows, rows); /* audit and feed are full */
	catch_up(f, &away);
	assert_int_equal(away.wholes, 2);
	assert_up_to_date(f, &away);
}

TEST(digest_covers_all_pages_and_each_document_once)
{
	struct fixture *f = *state;
	struct follower follower = { .region = "eu" };

	for (int i = 0; i < 1200; i++)
		put_target(f, arena_printf(f->arena, "eu/a/deployment/%060d", i), 1, 9);
	puts_document(f, "*", "limits", "1");
	puts_document(f, "eu", "limits", "2");
	assert_true(value_defined(apply_page(f, &follower, VALUE_UNDEF, 256 << 10)));
	catch_up(f, &follower);
	assert_same_digest(f, &follower);
}
