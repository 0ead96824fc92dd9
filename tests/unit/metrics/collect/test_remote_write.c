/* Prometheus' remote write, with requests made here. */
#include "fixture.h"

#include <math.h>
#include <snappy-c.h>

#include "protobuf_builder.h"
#include "metrics/collect/push_receiver.h"
#include "metrics/collect/remote_write.h"

#define T0 INT64_C(1700000000000) /* ms */

struct world {
	struct arena *arena;
	struct gather gather;
	struct remote *remote;
	struct buf request;
	int64_t now_ms;
};

static struct world *
world_new(const char *rules)
{
	struct world *world = mem_zalloc(sizeof(*world));
	struct diag diag = { 0 };

	world->arena = arena_new();
	world->now_ms = T0;
	gather_init(&world->gather);
	if (remote_open(world->arena, gather_yaml(world->arena, arena_printf(
	    world->arena, "rules:\n%s", rules)), &world->gather.owner,
	    &world->remote, &diag) != OK)
		fail_msg("%s", diag.text);
	return world;
}

static void
world_free(struct world *world)
{
	remote_close(world->remote);
	buf_fini(&world->request);
	arena_free(world->arena);
	mem_free(world);
}

/* Adds a series with one sample; `labels` is "name=value,...". */
static void
add(struct world *world, const char *labels, double value, int64_t time_ms)
{
	struct buf series = { 0 }, part = { 0 };
	char *text = arena_strdup(world->arena, labels), *rest = text, *label;

	while ((label = strsep(&rest, ",")) != NULL) {
		char *name = strsep(&label, "=");

		proto_add_bytes(&part, 1, str_from_c(name));
		proto_add_bytes(&part, 2, str_from_c(label));
		put_message(&series, 1, &part);
	}
	put_double(&part, 1, value);
	put_number(&part, 2, (uint64_t)time_ms);
	put_message(&series, 2, &part);
	put_message(&world->request, 1, &series);
}

static enum err
post(struct world *world)
{
	size_t len = snappy_max_compressed_length(world->request.len);
	char *body = mem_alloc(len);
	struct diag diag = { 0 };
	enum err e;

	assert_int_equal(snappy_compress(buf_cstr(&world->request),
	    world->request.len, body, &len), SNAPPY_OK);
	e = remote_take(world->remote, str_from(body, len), world->now_ms,
	    &diag);
	mem_free(body);
	return e;
}

static void
flush(struct world *world)
{
	assert_int_equal(post(world), OK);
	buf_clear(&world->request);
}

static void
pass(struct world *world, unsigned seconds)
{
	while (seconds-- > 0) {
		world->now_ms += 1000;
		remote_poll(world->remote, world->now_ms);
	}
}

/* One sample of now. */
static void
say(struct world *world, const char *labels, double value)
{
	add(world, labels, value, world->now_ms);
	flush(world);
}

static const char *const counting =
    "- {match: r_total, target: '${job}', signal: requests}\n";

static void
a_counter_counts_what_it_grew_by_over_as_long(void **state)
{
	struct world *world = world_new(counting);
	const struct signal_sums *a;

	UNUSED(state);
	say(world, "__name__=r_total,job=a,pod=1", 1000);
	say(world, "__name__=r_total,job=a,pod=2", 10);
	pass(world, 15);
	say(world, "__name__=r_total,job=a,pod=1", 1015);
	say(world, "__name__=r_total,job=a,pod=2", 25);
	pass(world, 5);
	a = &gather_get(&world->gather, "a")->sums;
	assert_int_equal(a->requests, 10);
	pass(world, 20);
	assert_int_equal(a->requests, 30);
	/* It was reset. */
	say(world, "__name__=r_total,job=a,pod=1", 4);
	pass(world, 30);
	assert_int_equal(a->requests, 34);
	world_free(world);
}

static void
a_counter_starts_anew_after_what_is_no_number(void **state)
{
	const double wrong[] = { INFINITY, NAN, -1 };
	struct world *world = world_new(counting);
	size_t i;

	UNUSED(state);
	for (i = 0; i < ARRAY_LEN(wrong); i++) {
		say(world, "__name__=r_total,job=a", wrong[i]);
		pass(world, 15);
		say(world, "__name__=r_total,job=a", 1000);
		pass(world, 15);
		say(world, "__name__=r_total,job=a", 1010);
		pass(world, 15);
	}
	assert_int_equal(gather_get(&world->gather, "a")->sums.requests, 30);
	assert_int_equal(world->gather.fates[SOURCE_BAD], 3);
	world_free(world);
}

static void
what_is_sent_again_counts_once(void **state)
{
	struct world *world = world_new(counting);

	UNUSED(state);
	say(world, "__name__=r_total,job=a", 1);
	pass(world, 15);
	add(world, "__name__=r_total,job=a", 8, world->now_ms);
	assert_int_equal(post(world), OK);
	assert_int_equal(post(world), OK);
	pass(world, 1);
	assert_int_equal(post(world), OK);
	pass(world, 30);
	assert_int_equal(gather_get(&world->gather, "a")->sums.requests, 7);
	world_free(world);
}

static void
what_waited_for_an_hour_is_not_counted_in_a_moment(void **state)
{
	struct world *world = world_new(counting);
	int64_t time_ms;

	UNUSED(state);
	say(world, "__name__=r_total,job=a", 0);
	world->now_ms += 3600 * 1000;
	for (time_ms = T0; time_ms <= world->now_ms; time_ms += 15000)
		add(world, "__name__=r_total,job=a",
		    (double)(time_ms - T0) / 1000, time_ms);
	flush(world);
	pass(world, 200);
	assert_in_range(gather_get(&world->gather, "a")->sums.requests, 15, 75);
	assert_in_range(world->gather.fates[SOURCE_LATE], 230, 240);
	world_free(world);
}

static void
buckets_may_come_in_any_order_and_apart(void **state)
{
	struct world *world = world_new(
	    "- {match: lat, target: a, signal: calls, slow_ms: 100}\n");
	const struct gather_name *a;
	double round;

	UNUSED(state);
	for (round = 1; round <= 3; round++) {
		int64_t time_ms = world->now_ms;

		add(world, "__name__=lat_bucket,le=+Inf", 10 * round, time_ms);
		add(world, "__name__=lat_bucket,le=0.1", 6 * round, time_ms);
		flush(world);
		pass(world, 2);
		add(world, "__name__=lat_bucket,le=1", 9 * round, time_ms);
		add(world, "__name__=lat_sum", 1, time_ms);
		flush(world);
		pass(world, 13);
	}
	pass(world, 15);
	a = gather_get(&world->gather, "a");
	assert_int_equal(a->sums.requests, 20);
	assert_int_equal(a->sums.slow, 8);
	assert_int_equal(a->latency.total, 20);
	assert_int_equal(world->gather.fates[SOURCE_UNUSED], 3);
	assert_int_equal(world->gather.fates[SOURCE_BAD], 0);
	world_free(world);
}

static void
gauges_are_one_sum_whenever_their_parts_come(void **state)
{
	struct world *world = world_new(
	    "- {match: depth, target: a, signal: gauge, name: depth}\n"
	    "- {match: cpu_total, target: a, signal: cpu}\n");
	const struct gather_name *a;
	uint64_t stale = UINT64_C(0x7ff0000000000002);
	size_t told;

	UNUSED(state);
	say(world, "__name__=depth,pod=1", 3);
	say(world, "__name__=cpu_total", 100);
	pass(world, 7);
	say(world, "__name__=depth,pod=2", 4);
	pass(world, 3);
	a = gather_get(&world->gather, "a");
	assert_true(a->gauge == 7);
	say(world, "__name__=cpu_total", 105);
	pass(world, 5);
	assert_true(a->gauge == 7);
	assert_int_equal(a->sums.cpu_n, 5);
	assert_true(fabs(a->sums.cpu_sum - 2.5) < 1e-9);
	say(world, "__name__=depth,pod=1", proto_as_double(stale));
	pass(world, 1);
	assert_true(a->gauge == 4);
	/* Nobody says it any more. */
	pass(world, 200);
	told = a->n_gauges;
	pass(world, 5);
	assert_int_equal(a->n_gauges, told);
	world_free(world);
}

/* "x_bucket" without a bound is called as the whole histogram is. */
static void
a_series_is_a_histogram_or_a_number_and_stays_that(void **state)
{
	static const char *const labels[] = { "__name__=x_bucket,le=1",
		"__name__=x_bucket" };
	size_t first, i;

	UNUSED(state);
	for (first = 0; first < ARRAY_LEN(labels); first++) {
		struct world *world = world_new(
		    "- {match: x, target: a, signal: calls}\n"
		    "- {match: x_bucket, target: a, signal: requests}\n");

		for (i = 1; i <= 3; i++) {
			say(world, labels[first], 10 * (double)i);
			pass(world, 1);
			say(world, labels[1 - first], 100 * (double)i);
			pass(world, 14);
		}
		pass(world, 15);
		assert_int_equal(gather_get(&world->gather, "a")->sums.requests,
		    20);
		assert_int_equal(world->gather.fates[SOURCE_BAD], 3);
		world_free(world);
	}
}

static void
names_and_labels_have_a_limit(void **state)
{
	static char long_name[PUSH_KEY_MAX + 1];
	struct world *world = world_new("- {match: r_total, tags: {job: '*'}, "
	    "target: a, signal: requests}\n");
	const char *labels;

	UNUSED(state);
	memset(long_name, 'x', sizeof(long_name) - 1);
	labels = arena_printf(world->arena, "__name__=r_total,job=%s",
	    long_name);
	say(world, labels, 1);
	pass(world, 15);
	say(world, labels, 16);
	pass(world, 15);
	assert_int_equal(world->gather.n_names, 0);
	assert_int_equal(world->gather.fates[SOURCE_BAD], 2);
	world_free(world);
}

/* Each sample looks for its series. */
static void
long_names_leave_room_for_fewer_samples(void **state)
{
	enum { LABEL = PUSH_KEY_MAX - 100 };
	static char value[LABEL + 1];
	struct world *world = world_new(counting);
	struct buf series = { 0 }, part = { 0 };
	size_t i;

	UNUSED(state);
	memset(value, 'x', LABEL);
	proto_add_bytes(&part, 1, STR("__name__"));
	proto_add_bytes(&part, 2, str_from_c(value));
	put_message(&series, 1, &part);
	for (i = 0; i < PUSH_KEYS_MAX / LABEL + 2; i++) {
		put_number(&part, 2, (uint64_t)T0 + i);
		put_message(&series, 2, &part);
	}
	put_message(&world->request, 1, &series);
	assert_int_equal(post(world), ERR_LIMIT);
	buf_clear(&world->request);
	say(world, "__name__=r_total,job=a", 1);
	world_free(world);
}

static void
wrong_requests_are_refused(void **state)
{
	struct world *world = world_new(counting);
	struct diag diag = { 0 };
	size_t i;

	UNUSED(state);
	assert_int_equal(remote_take(world->remote, STR("{\"a\": 1}"), T0,
	    &diag), ERR_SYNTAX);
	buf_add_c(&world->request, "\x0a\x05zz");
	assert_int_equal(post(world), ERR_SYNTAX);
	buf_clear(&world->request);
	flush(world); /* that with what metrics are has no series */
	for (i = 0; i <= PUSH_SAMPLES_MAX; i++)
		add(world, "__name__=x", 1, T0);
	assert_int_equal(post(world), ERR_LIMIT);
	world_free(world);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_counter_counts_what_it_grew_by_over_as_long),
		cmocka_unit_test(a_counter_starts_anew_after_what_is_no_number),
		cmocka_unit_test(what_is_sent_again_counts_once),
		cmocka_unit_test(
		    what_waited_for_an_hour_is_not_counted_in_a_moment),
		cmocka_unit_test(buckets_may_come_in_any_order_and_apart),
		cmocka_unit_test(gauges_are_one_sum_whenever_their_parts_come),
		cmocka_unit_test(
		    a_series_is_a_histogram_or_a_number_and_stays_that),
		cmocka_unit_test(names_and_labels_have_a_limit),
		cmocka_unit_test(long_names_leave_room_for_fewer_samples),
		cmocka_unit_test(wrong_requests_are_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
