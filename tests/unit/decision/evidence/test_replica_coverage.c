/* Tests decisions on targets whose replicas report their own calls. The fixture
 * replays every recorded decision. */
#include "unit/decision/pipeline/fixture.h"

#define KEY "eu/shop/deployment/web"
#define SERVICE "eu/shop/service/shop"
#define ROW(desired, spec) \
	"{\"key\": \"" KEY "\", \"revision\": 7, \"desired\": " desired \
	", \"spec\": {\"min\": 1, \"max\": 100" spec "}}"
#define POLICY "package scaling\ndesired_replicas := ceil(input.metrics.request_rate / 10)"
#define NO_DELAYS \
	"{\"regent\": {\"targets\": {\"*\": {\"scale_down\": {\"stabilization\": 0}, " \
	"\"cooldown\": 0, \"traffic_drop_cooldown\": 0}}}}"

struct node {
	const char *agent;
	const char *replicas; /* One letter for each. NULL stands for a proxy. */
	uint64_t calls; /* Per second. */
	bool may_be_workers;
	const char *provider; /* If set, they are this target's replicas, and report for SERVICE. */
};
#define NODES(...) ((const struct node[]){ __VA_ARGS__, { NULL } })

static void
report(struct fixture *w, const struct node *node, int64_t at_s)
{
	struct str target = str_from_c(node->provider != NULL ? node->provider : KEY);
	uint64_t ids[26];
	struct metric_bucket bucket = { .key = node->provider != NULL ? STR(SERVICE) : STR(KEY),
		.start_s = at_s,
		.sums.requests = node->calls,
		.lists_replicas = node->replicas != NULL,
		.replicas = ids };

	for (const char *name = node->replicas; name != NULL && *name != '\0'; name++)
		ids[bucket.n_replicas++] = metric_replica_id(target,
		    metric_replica_hash(str_from(name, 1), node->may_be_workers));
	fixture_report(w, node->agent, &bucket);
}

static void
report_before_tick(struct fixture *w, int seconds, const struct node *nodes)
{
	for (int s = seconds; s > 0; s--)
		for (const struct node *node = nodes; node->agent != NULL; node++)
			report(w, node, fixture_now(w) - s);
}

/* Fills the window of a target that has `ready` replicas. */
static void
begin(struct fixture *w, const char *row, uint32_t ready, const struct node *nodes)
{
	fixture_init(w, POLICY, NO_DELAYS, row);
	report_before_tick(w, 70, nodes);
	w->observed = (struct pipeline_observed){
		.known = true, .replicas = ready, .ready_known = true, .ready = ready
	};
}

static uint32_t
decide(struct fixture *w)
{
	w->observed.at_ns = w->tick.tick_ns;
	fixture_target(w);
	return w->result.desired;
}

/* Runs ticks of ten seconds, and returns the last decision. */
static uint32_t
run(struct fixture *w, int ticks, const struct node *nodes)
{
	while (ticks-- > 0) {
		report_before_tick(w, 10, nodes);
		decide(w);
	}
	return w->result.desired;
}

static uint32_t
decide_once(const char *row, uint32_t ready, const struct node *nodes)
{
	struct fixture w;
	uint32_t desired;

	begin(&w, row, ready, nodes);
	desired = decide(&w);
	fixture_fini(&w);
	return desired;
}

TEST(unheard_replicas_block_only_a_scale_in)
{
	assert_int_equal(decide_once(ROW("6", ""), 6, NODES({ "n1", "abcdef", 30 })), 3);
	assert_int_equal(decide_once(ROW("6", ""), 6, NODES({ "n1", "abc", 30 })), 6);
	assert_int_equal(decide_once(ROW("6", ""), 6, NODES({ "n1", "ab", 80 })), 8);
}

TEST(replica_that_reaches_two_agents_counts_once)
{
	assert_int_equal(decide_once(ROW("6", ""), 6,
			     NODES({ "n1", "abc", 15 }, { "n2", "abc", 15 })),
	    6);
	assert_int_equal(decide_once(ROW("6", ""), 6,
			     NODES({ "n1", "abc", 15 }, { "n2", "def", 15 })),
	    3);
}

TEST(silent_replicas_are_not_idle)
{
	assert_int_equal(decide_once(ROW("2", ""), 2, NODES({ "n1", "ab", 0 })), 1);
	assert_int_equal(decide_once(ROW("2", ""), 2, NODES({ "n1", "", 0 })), 2);
}

TEST(one_unheard_replica_of_many_keeps_its_share)
{
	struct fixture w;

	begin(&w, ROW("12", ""), 12, NODES({ "n1", "abcdefghijk", 110 }));
	assert_int_equal(decide(&w), 12);
	assert_string_equal(w.result.evidence.unheard_replicas,
	    "request_rate covers 11 of 12 replicas");
	fixture_fini(&w);
	assert_int_equal(decide_once(ROW("12", ""), 12, NODES({ "n1", "abcdefghijk", 80 })), 9);
}

TEST(returning_replicas_must_fill_the_window)
{
	struct fixture w;

	begin(&w, ROW("6", ""), 6, NODES({ "n1", "abc", 20 }));
	decide(&w);
	assert_int_equal(run(&w, 4, NODES({ "n1", "abcdef", 40 })), 6);
	assert_null(w.result.evidence.unheard_replicas);
	assert_int_equal(run(&w, 2, NODES({ "n1", "abcdef", 40 })), 4);
	fixture_fini(&w);
}

TEST(terminating_replicas_of_an_update_do_not_end_a_hold)
{
	struct fixture w;

	begin(&w, ROW("6", ""), 6, NODES({ "n1", "abc", 30 }));
	decide(&w);
	w.observed.rolling = true;
	w.observed.since_ns = w.tick.tick_ns;
	assert_int_equal(run(&w, 3, NODES({ "n1", "abcxyz", 30 })), 6);
	assert_int_equal(run(&w, 6, NODES({ "n1", "xyz", 30 })), 6);
	fixture_fini(&w);
}

/* Returns the decision while 10 of 12 replicas are ready. */
static uint32_t
with_two_unready(const char *row, const char *heard, uint64_t calls)
{
	struct fixture w;
	uint32_t desired;

	begin(&w, row, 10, NODES({ "n1", heard, calls }));
	w.observed.replicas = 12;
	desired = decide(&w);
	assert_null(w.result.evidence.unheard_replicas);
	fixture_fini(&w);
	return desired;
}

TEST(unready_replicas_do_not_hide_unheard_ones)
{
	assert_int_equal(with_two_unready(ROW("12", ""), "abcdefghij", 80), 10);
	assert_int_equal(with_two_unready(ROW("12", ""), "abcdefghijk", 80), 9);
	assert_int_equal(with_two_unready(ROW("12", ""), "abcdefghijkl", 80), 8);
}

TEST(silent_unready_replicas_do_not_block_a_scale_in)
{
	assert_int_equal(with_two_unready(ROW("12", ""), "abcdefghij", 90), 10);
	assert_int_equal(with_two_unready(ROW("12", ""), "abcdefghij", 60), 8);
}

TEST(unobserved_target_expects_its_desired_replicas)
{
	for (int is_heard = 0; is_heard < 2; is_heard++) {
		struct fixture w;

		begin(&w, ROW("6", ""), 0, NODES({ "n1", is_heard ? "abcdef" : "abc", 30 }));
		w.observed.known = false;
		assert_int_equal(decide(&w), is_heard ? 3 : 6);
		fixture_fini(&w);
	}
}

/* Returns the size 70 s after the loss of a node, when the other one has `replicas`. */
static uint32_t
after_loss(struct node lost, const char *replicas)
{
	struct fixture w;
	uint32_t desired;

	begin(&w, ROW("6", ""), 6, NODES({ "n1", "abc", 30 }, lost));
	assert_int_equal(decide(&w), 6);
	desired = run(&w, 7, NODES({ "n1", replicas, 50 }));
	fixture_fini(&w);
	return desired;
}

TEST(lost_agent_holds_only_until_all_replicas_report)
{
	assert_int_equal(after_loss((struct node){ "n2", "def", 30 }, "abc"), 6);
	assert_int_equal(after_loss((struct node){ "n2", "def", 30 }, "abcxyz"), 5);
	assert_int_equal(after_loss((struct node){ "n2", "def", 30 }, "abcdef"), 5);
}

TEST(lost_agent_of_a_proxy_or_of_workers_still_holds)
{
	assert_int_equal(after_loss((struct node){ "n2", NULL, 30 }, "abcxyz"), 6);
	assert_int_equal(after_loss((struct node){ "n2", "def", 30, true }, "abcxyz"), 6);
}

TEST(proxies_are_not_counted_as_replicas)
{
	struct fixture w;

	assert_int_equal(decide_once(ROW("6", ""), 6, NODES({ "n1", NULL, 30 })), 3);
	assert_int_equal(decide_once(ROW("6", ", \"dialect\": {\"proxy\": true}"), 6,
			     NODES({ "n1", "a", 30 })),
	    3);
	/* A proxy replaces the middleware. */
	begin(&w, ROW("6", ""), 6, NODES({ "n1", "abcdef", 60 }));
	decide(&w);
	assert_int_equal(run(&w, 7, NODES({ "n1", "", 0 }, { "n2", NULL, 50 })), 5);
	fixture_fini(&w);
}

TEST(target_of_a_service_counts_only_its_own_replicas)
{
	const char *row = ROW("6", ", \"service\": \"shop\"");
	const struct node canary = { "n2", "xyz", 30, .provider = KEY "-canary" };

	assert_int_equal(decide_once(row, 6, NODES({ "n1", "abc", 10, .provider = KEY }, canary)),
	    6);
	assert_int_equal(decide_once(row, 6,
			     NODES({ "n1", "abcdef", 10, .provider = KEY }, canary)),
	    4);
	assert_int_equal(decide_once(row, 6, NODES(canary)), 3);
}
