/* What is remembered of ticks for people who look. */
#include "controller/evaluator/status_cache.h"

#include "unit/controller/common.h"

#define WEB "eu/shop/deployment/web"
#define PAY "eu/shop/circuit/pay"
#define FAR "us/mail/deployment/far"

enum { BEGIN_S = 1800000000 }; /* a whole minute */

struct world {
	struct seen *seen;
	struct arena *arena;
};

static int
begin(void **state)
{
	struct world *w = mem_zalloc(sizeof(*w));

	w->seen = seen_new();
	w->arena = arena_new();
	*state = w;
	return 0;
}

static int
end(void **state)
{
	struct world *w = *state;

	seen_free(w->seen);
	arena_free(w->arena);
	mem_free(w);
	return 0;
}

static void
target(struct world *w, const char *key, int64_t after_s, uint32_t desired,
    bool stuck)
{
	const struct seen_object *object = seen_find(w->seen,
	    str_from_c(key));
	const struct pipeline_result result = { .proposed = 7,
		.desired = desired,
		.before = object == NULL ? 0 : vec_last(&object->steps).desired,
		.guard = "rates",
		.stuck = stuck,
		.input = json(w->arena,
		    "{\"metrics\": {\"error_rate\": 0.25, "
		    "\"p99_latency_ms\": %lld}}",
		    (long long)after_s) };

	seen_target(w->seen, str_from_c(key), BEGIN_S + after_s, &result,
	    &(struct pipeline_observed){ .known = true, .replicas = 3 });
}

static void
circuit(struct world *w, int64_t after_s, enum row_state state)
{
	const struct pipeline_result result = { .state = state };
	const struct signal_sums sums = { .requests = 600, .errors = 60 };

	seen_circuit(w->seen, STR(PAY), BEGIN_S + after_s, &result, &sums);
}

static bool
everywhere(void *ctx, struct str region)
{
	return ctx == NULL || str_eq_c(region, ctx);
}

static void
is(struct world *w, struct value value, const char *expected)
{
	struct buf text = { 0 };

	UNUSED(w);
	value_to_json(value, JSON_COMPACT, &text);
	assert_string_equal(buf_cstr(&text), expected);
	buf_fini(&text);
}

static void
only_what_changed_is_a_step(void **state)
{
	struct world *w = *state;
	struct seen_span span = { BEGIN_S, BEGIN_S + 100, 10 };

	for (int i = 0; i < 5; i++)
		target(w, WEB, i * 10, i < 3 ? 4 : 5, false);
	is(w, seen_steps(seen_find(w->seen, STR(WEB)), &span, w->arena),
	    "[[0,7,4,3,\"rates\"],[30,7,5,3,\"rates\"]]");
	span.from_s += 20; /* what stood then is the first */
	is(w, seen_steps(seen_find(w->seen, STR(WEB)), &span, w->arena),
	    "[[0,7,4,3,\"rates\"],[10,7,5,3,\"rates\"]]");
}

/* Somebody set 6, and let go of it, between two ticks: no guard is why there are 6. */
static void
what_an_operator_said_meanwhile_is_a_step(void **state)
{
	struct world *w = *state;
	const struct seen_span span = { BEGIN_S, BEGIN_S + 100, 10 };
	struct pipeline_result result = { .proposed = 7, .desired = 6,
		.before = 6, .guard = "in_progress", .input = VALUE_UNDEF };

	target(w, WEB, 0, 4, false);
	seen_target(w->seen, STR(WEB), BEGIN_S + 10, &result,
	    &(struct pipeline_observed){ .known = true, .replicas = 6 });
	result.desired = result.before = 5;
	result.guard = "override"; /* that is why, and still there */
	seen_target(w->seen, STR(WEB), BEGIN_S + 20, &result,
	    &(struct pipeline_observed){ .known = true, .replicas = 5 });
	is(w, seen_steps(seen_find(w->seen, STR(WEB)), &span, w->arena),
	    "[[0,7,4,3,\"rates\"],[10,6,6,3,\"\"],[10,7,6,6,\"converging\"],"
	    "[20,7,5,5,\"pin\"]]");
}

static void
an_object_has_so_many_steps_at_most(void **state)
{
	struct world *w = *state;
	const struct seen_object *object;

	for (uint32_t i = 0; i < 1000; i++)
		target(w, WEB, i * 10, i, false);
	object = seen_find(w->seen, STR(WEB));
	assert_true(object->steps.n <= SEEN_STEPS_MAX);
	assert_int_equal(vec_last(&object->steps).desired, 999);
}

/* Three minutes, of which nothing is known of the second. */
static void
what_is_not_known_is_no_zero(void **state)
{
	struct world *w = *state;
	const struct seen_span span = { BEGIN_S, BEGIN_S + 180, 3 };

	target(w, WEB, 10, 4, false);
	target(w, WEB, 20, 4, false);
	target(w, WEB, 130, 4, false);
	is(w, seen_signals(seen_find(w->seen, STR(WEB)), &span, NULL, w->arena),
	    "{\"error_rate\":[0.25,null,0.25],"
	    "\"p99_latency_ms\":[20,null,130]}");
	is(w,
	    seen_signals(seen_find(w->seen, STR(WEB)), &span, "error_rate",
		w->arena),
	    "{\"error_rate\":[0.25,null,0.25]}");
}

static void
the_worst_comes_first_and_is_gone_when_it_ends(void **state)
{
	struct world *w = *state;
	const struct seen_object **list;

	seen_show(w->seen, everywhere, NULL);
	target(w, WEB, 0, 4, false);
	circuit(w, 0, ROW_CLOSED);
	assert_int_equal(seen_well_since(w->seen), BEGIN_S);
	target(w, WEB, 10, 4, true);
	circuit(w, 11, ROW_OPEN);
	seen_show(w->seen, everywhere, NULL);
	assert_int_equal(seen_needs(w->seen, w->arena, &list), 2);
	assert_string_equal(list[0]->key, PAY);
	assert_int_equal(list[0]->since_s, BEGIN_S + 11);
	assert_string_equal(seen_need_word(list[1]->need), "stuck");
	assert_int_equal(seen_well_since(w->seen), 0);
	/* Who does not see them is not to wonder what it is. */
	seen_show(w->seen, everywhere, (char[]){ "far" });
	assert_int_equal(seen_well_since(w->seen), BEGIN_S);
	circuit(w, 12, ROW_CLOSED);
	seen_show(w->seen, everywhere, NULL);
	seen_sweep(w->seen, ROW_TARGET, BEGIN_S + 20); /* it was deleted */
	assert_int_equal(seen_needs(w->seen, w->arena, &list), 0);
	assert_true(seen_well_since(w->seen) != 0);
	seen_show(w->seen, everywhere, NULL);
	is(w, seen_groups(w->seen, w->arena),
	    "[{\"circuits\":1,\"name\":"
	    "\"eu/shop\",\"needs\":0,\"targets\":0}]");
}

/* Of a target that nobody calls all is known that there is. */
static void
an_idle_target_is_not_blind(void **state)
{
	static const struct {
		const char *line;
		bool warm;
		enum seen_need need;
	} rows[] = {
		{ "freshness 4 (no agent reports metrics)", true, SEEN_BLIND },
		{ "freshness 4 (3 samples, 20 are enough)", true, SEEN_WELL },
		{ "freshness 4 (the metric windows are not full yet)", false,
		    SEEN_WELL },
		{ "freshness 4 (", true, SEEN_BLIND },
	};
	struct world *w = *state;

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		const struct pipeline_result result = { .guard = "freshness",
			.trace = &rows[i].line, .n_trace = 1,
			.evidence.warm = rows[i].warm, .input = VALUE_UNDEF };

		seen_target(w->seen, STR(WEB), BEGIN_S + (int64_t)i, &result,
		    &(struct pipeline_observed){ .known = false });
		assert_int_equal(seen_find(w->seen, STR(WEB))->need,
		    rows[i].need);
		if (i == 0)
			assert_string_equal(seen_find(w->seen, STR(WEB))->why,
			    "no agent reports");
	}
}

static void
who_may_see_one_region_sees_no_other(void **state)
{
	struct world *w = *state;
	const struct seen_object **list;
	const struct seen_query query = { .limit = 10 };
	char region[] = "us";
	struct str next;

	target(w, WEB, 0, 4, true);
	target(w, FAR, 0, 4, true);
	seen_show(w->seen, everywhere, region);
	assert_int_equal(seen_needs(w->seen, w->arena, &list), 1);
	assert_string_equal(list[0]->key, FAR);
	assert_int_equal(seen_page(w->seen, &query, w->arena, &list, &next), 1);
	assert_string_equal(list[0]->key, FAR);
	assert_int_equal(seen_groups(w->seen, w->arena).len, 1);
}

/* Page after page gives each object once, those that need a look first. */
static void
pages_follow_each_other(void **state)
{
	struct world *w = *state;
	struct seen_query query = { .limit = 7 };
	const struct seen_object **list;
	size_t all = 0, pages = 0;
	struct str next;

	for (int i = 0; i < 50; i++)
		target(w,
		    arena_printf(w->arena, "eu/n%d/deployment/web-%02d", i % 3,
			i),
		    0, 4, i % 5 == 0);
	seen_show(w->seen, everywhere, NULL);
	do {
		size_t n = seen_page(w->seen, &query, w->arena, &list, &next);

		for (size_t i = 0; i < n; i++)
			assert_int_equal(list[i]->need == SEEN_STUCK,
			    all + i < 10);
		all += n;
		pages++;
		query.after = next;
	} while (next.len != 0);
	assert_int_equal(all, 50);
	assert_int_equal(pages, 8);
	query = (struct seen_query){ .limit = 50,
		.group = STR("eu/n1"),
		.filter = STR(" STUCK  n1/ ") };
	assert_int_equal(seen_page(w->seen, &query, w->arena, &list, &next), 3);
}

int
main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)
	const struct CMUnitTest tests[] = {
		TEST(only_what_changed_is_a_step),
		TEST(what_an_operator_said_meanwhile_is_a_step),
		TEST(an_object_has_so_many_steps_at_most),
		TEST(what_is_not_known_is_no_zero),
		TEST(the_worst_comes_first_and_is_gone_when_it_ends),
		TEST(an_idle_target_is_not_blind),
		TEST(who_may_see_one_region_sees_no_other),
		TEST(pages_follow_each_other),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
