/* Tests the evaluator's loop on a leader: CPU budgets, memory use, shared budgets and rollouts. */
#include "unit/controller/bundle_helpers.h"

#include "controller/agents/registry.h"
#include "controller/server/opa_api.h"
#include "controller/evaluator/status_cache.h"
#include "controller/evaluator/cpu_budget.h"
#include "controller/evaluator/evaluator.h"
#include "controller/evaluator/event_queue.h"
#include "controller/replica/eval_inputs.h"

static int64_t now_ns;

/* The linker substitutes these for the clocks (see module.mk). */
int64_t __wrap_clock_wall_ns(void);
int64_t __wrap_clock_mono_ns(void);

int64_t
__wrap_clock_wall_ns(void)
{
	return now_ns;
}

int64_t
__wrap_clock_mono_ns(void)
{
	return now_ns;
}

/* Fake CPU budget and Prometheus */

static unsigned n_budgeted; /* objects checked against a CPU budget */
static int64_t object_cost_ns; /* by which each of them advances the clock */
static unsigned ticks; /* scaling ticks */

bool
cpu_budget_allows(struct cpu_budget *budget, uint64_t tick, struct str key, int64_t at_ns)
{
	UNUSED(budget);
	UNUSED(tick);
	UNUSED(key);
	UNUSED(at_ns);
	n_budgeted++;
	now_ns += object_cost_ns;
	return true;
}

bool
cpu_budget_charge(struct cpu_budget *budget, struct str key, int64_t elapsed_ns, int64_t at_ns)
{
	UNUSED(budget);
	UNUSED(key);
	UNUSED(elapsed_ns);
	UNUSED(at_ns);
	return false;
}

void
cpu_budget_fini(struct cpu_budget *budget)
{
	UNUSED(budget);
}

static struct {
	int64_t duration_ns; /* 0 for results at once */
	int64_t tick_ns, end_ns, latest_ns;
	bool only_blog; /* the other namespaces have their results at once */
	int64_t released_ns;
} queries;

bool
prometheus_latest(struct prometheus *prometheus, struct arena *arena, struct value *ret)
{
	UNUSED(prometheus);
	UNUSED(arena);
	*ret = VALUE_UNDEF;
	return false;
}

int64_t
prometheus_latest_ns(const struct prometheus *prometheus)
{
	UNUSED(prometheus);
	if (now_ns >= queries.end_ns)
		queries.latest_ns = queries.tick_ns;
	return queries.latest_ns;
}

bool
prometheus_poll(struct prometheus *prometheus, int64_t tick_ns)
{
	UNUSED(prometheus);
	if (now_ns >= queries.end_ns && tick_ns != queries.tick_ns) {
		queries.tick_ns = tick_ns;
		queries.end_ns = now_ns + queries.duration_ns;
	}
	ticks += now_ns >= queries.end_ns;
	return now_ns >= queries.end_ns;
}

bool
prometheus_release(struct prometheus *prometheus, int64_t tick_ns)
{
	UNUSED(prometheus);
	if (!queries.only_blog || queries.released_ns == tick_ns)
		return false;
	queries.released_ns = tick_ns;
	return true;
}

struct value
prometheus_waiting(const struct prometheus *prometheus, struct arena *arena)
{
	UNUSED(prometheus);
	UNUSED(arena);
	return now_ns >= queries.end_ns ? VALUE_UNDEF : json(m.f, "{\"eu/blog\":true}");
}

struct value
prometheus_results(struct prometheus *prometheus, int64_t tick_ns, struct arena *arena)
{
	UNUSED(prometheus);
	UNUSED(tick_ns);
	UNUSED(arena);
	return VALUE_UNDEF;
}

bool
prometheus_poll_idle(struct prometheus *prometheus)
{
	UNUSED(prometheus);
	return false;
}

struct value
prometheus_take_idle(struct prometheus *prometheus, struct arena *arena)
{
	UNUSED(prometheus);
	UNUSED(arena);
	return value_object_from(NULL, 0);
}

/* Setup */

static const struct controller_config config = { .id = 1, .circuit_ms = 1000, .scale_ms = 10000 };

static int
begin(void **state)
{
	member_open(state);
	now_ns = 1000000 * NS_PER_S;
	m.rt.config = &config;
	start_windows();
	m.seen = evaluator_status_cache(keep_alive(evaluator_start(&m.rt, &m.replica, m.windows,
	    NULL, &(struct tick_logger){ .log = NULL })));
	return 0;
}

/* All tests share one member, because the evaluator lives until the
 * process exits. */
TEST_GROUP_FIXTURE(begin, member_close);

static void
advance_200_ms(void)
{
	now_ns += 200 * NS_PER_MS;
	fire_timer();
	run_jobs();
	log_apply_all();
	m.n_log = m.n_done = 0;
}

static void
advance_30_s(void)
{
	m.replica.revision = status_of(m.f).revision;
	n_budgeted = ticks = 0;
	for (int i = 0; i < 150; i++)
		advance_200_ms();
}

/* Runs the loop for 30 seconds, in which no tick may be missed. */
static void
run_30_s(void)
{
	advance_30_s();
	assert_in_range(ticks, 2, 4);
}

TEST(single_region_is_not_budgeted)
{
	put_target(m.f, "eu/a/deployment/x", 1, 9);
	run_30_s();
	assert_int_equal(n_budgeted, 0);
	put_target(m.f, "us/a/deployment/x", 1, 9);
	run_30_s();
	assert_true(n_budgeted > 0);
	does(m.f, STATE_DELETE_TARGET, json(m.f, "{\"key\":\"us/a/deployment/x\"}"));
	run_30_s();
	run_30_s();
	assert_int_equal(n_budgeted, 0);
}

static int64_t
evaluated_ns(const char *key)
{
	const struct status_object *object = status_cache_find(m.seen, str_from_c(key));

	return object == NULL ? 0 : object->tick_s * NS_PER_S;
}

TEST(namespace_waits_only_for_its_own_queries)
{
	static const char *const keys[] = { "eu/blog/deployment/x", "eu/shop/deployment/x" };
	unsigned n_early = 0;

	put_target(m.f, keys[0], 1, 9);
	put_target(m.f, keys[1], 1, 9);
	run_30_s();
	assert_true(n_budgeted > 0); /* The namespaces have CPU budgets, too. */
	queries.only_blog = true;
	queries.duration_ns = 3 * NS_PER_S;
	while (n_early < 30 || now_ns < queries.end_ns + NS_PER_S) {
		advance_200_ms();
		if (now_ns < queries.end_ns) {
			assert_int_equal(evaluated_ns(keys[1]), queries.tick_ns);
			assert_int_equal(evaluated_ns(keys[0]), queries.tick_ns - 10 * NS_PER_S);
			n_early++;
		}
	}
	for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
		assert_int_equal(evaluated_ns(keys[i]), queries.tick_ns);
		does(m.f, STATE_DELETE_TARGET, json(m.f, "{\"key\":\"%s\"}", keys[i]));
	}
	queries.only_blog = false;
	queries.duration_ns = 0;
}

static int64_t
last_tick_ns(enum row_object kind)
{
	return status_cache_last_tick(m.seen, kind) * NS_PER_S;
}

TEST(long_scaling_tick_yields_to_circuits)
{
	const char *keys[60];

	for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
		keys[i] = arena_printf(m.f->arena, "eu/n%zu/deployment/t%zu", i % 2, i);
		put_target(m.f, keys[i], 1, 9);
	}
	run_30_s();
	object_cost_ns = 35 * NS_PER_MS;
	for (int64_t end_ns = now_ns + 40 * NS_PER_S; now_ns < end_ns;) {
		int64_t before_ns = last_tick_ns(ROW_TARGET);

		advance_200_ms();
		assert_true(now_ns - last_tick_ns(ROW_CIRCUIT) < (TICK_LATE_S + 2) * NS_PER_S);
		if (last_tick_ns(ROW_TARGET) == before_ns)
			continue;
		assert_int_equal(last_tick_ns(ROW_TARGET), before_ns + 10 * NS_PER_S);
		for (size_t i = 0; i < ARRAY_LEN(keys); i++)
			assert_int_equal(evaluated_ns(keys[i]), last_tick_ns(ROW_TARGET));
	}
	assert_true(now_ns - last_tick_ns(ROW_TARGET) < 20 * NS_PER_S);
	object_cost_ns = 0;
	for (size_t i = 0; i < ARRAY_LEN(keys); i++)
		does(m.f, STATE_DELETE_TARGET, json(m.f, "{\"key\":\"%s\"}", keys[i]));
}

TEST(quiet_circuit_is_skipped_until_it_changes)
{
	static const char key[] = "eu/b/circuit/pay";

	for (int i = 0; i < 2; i++)
		does(m.f, STATE_PUT_CIRCUIT,
		    json(m.f, "{\"key\":\"eu/%c/circuit/pay\",\"spec\":{\"service\":\"pay\"}}",
			'a' + i));
	run_30_s();
	run_30_s();
	assert_in_range(n_budgeted, 0, 10); /* Without skipping, the circuits alone add 60. */
	assert_non_null(status_cache_find(m.seen, str_from_c(key)));
	does(m.f, STATE_PUT_CIRCUIT,
	    json(m.f, "{\"key\":\"%s\",\"spec\":{\"service\":\"pay\",\"mode\":\"observe\"}}", key));
	m.replica.revision = status_of(m.f).revision;
	for (int i = 0; i < 10; i++)
		advance_200_ms();
	assert_int_equal(status_cache_find(m.seen, str_from_c(key))->facts.mode, BREAKER_OBSERVE);
	for (int i = 0; i < 2; i++)
		does(m.f, STATE_DELETE_CIRCUIT,
		    json(m.f, "{\"key\":\"eu/%c/circuit/pay\"}", 'a' + i));
	run_30_s();
	assert_null(status_cache_find(m.seen, str_from_c(key)));
}

TEST(only_objects_of_custom_resources_get_a_current_reason)
{
	static const char owner[] = "\"managed_by\":{\"agent\":\"a\",\"resource\":\"r\","
				    "\"uid\":\"u\",\"generation\":1}";
	static const char *const keys[] = { "eu/b/deployment/web", "eu/b/circuit/pay" };
	uint64_t spec_hash = 0;

	for (int release = 0; release < 2; release++) {
		does(m.f, STATE_PUT_TARGET,
		    json(m.f, "{\"key\":\"%s\",%s,\"spec\":{\"min\":1,\"labels\":{\"v\":\"%d\"}}}",
			keys[0], owner, release));
		does(m.f, STATE_PUT_CIRCUIT,
		    json(m.f, "{\"key\":\"%s\",%s,\"spec\":{}}", keys[1], owner));
		run_30_s();
		run_30_s();
		/* A new label keeps the evidence of an oscillation. */
		assert_true(release == 0 ||
		    spec_hash == status_cache_find(m.seen, str_from_c(keys[0]))->sizing.spec_hash);
		spec_hash = status_cache_find(m.seen, str_from_c(keys[0]))->sizing.spec_hash;
	}
	for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
		assert_non_null(status_cache_find(m.seen, str_from_c(keys[i]))->reason);
		does(m.f, i == 0 ? STATE_DELETE_TARGET : STATE_DELETE_CIRCUIT,
		    json(m.f, "{\"key\":\"%s\",%s}", keys[i], owner));
	}
	assert_null(status_cache_find(m.seen, STR("eu/a/deployment/x"))->reason);
	run_30_s();
}

TEST(flood_of_events_leaves_other_namespaces_their_turn)
{
	struct event_queue *queue = keep_alive(event_queue_new());

	for (int i = 0; i < 300; i++)
		event_queue_push(queue,
		    str_from_c(arena_printf(m.f->arena, "eu/a/circuit/%d", i % 100)));
	event_queue_push(queue, STR("eu/b/circuit/pay"));
	for (int i = 0; i <= 100; i++)
		assert_int_equal(str_eq_c(event_queue_pop(queue, m.f->arena), "eu/b/circuit/pay"),
		    i == 1);
	assert_true(event_queue_is_empty(queue));
}

/* Many targets */

enum { MANY = 400, LABELS = 20, ROOM = 1 << 20 };

struct reading {
	unsigned n;
	size_t peak_bytes; /* peak size of the arena */
};

static void
read_one(void *data, struct value row, struct arena *arena)
{
	struct reading *reading = data;
	struct row_target target;

	row_target_read(row, &target);
	reading->n += target.spec.labels.len == LABELS;
	reading->peak_bytes = MAX(reading->peak_bytes, arena_bytes(arena));
}

TEST(many_targets_are_decided_in_little_memory)
{
	struct reading reading = { .n = 0 };
	struct buf labels = { 0 };
	struct state_view *view;

	for (int i = 0; i < LABELS; i++)
		buf_printf(&labels, "%s\"l%d\":\"%060d\"", i == 0 ? "" : ",", i, i);
	for (int i = 0; i < MANY; i++)
		does(m.f, STATE_PUT_TARGET,
		    json(m.f,
			"{\"key\":\"eu/many/deployment/t%d\",\"spec\":{"
			"\"min\":1,\"max\":9,\"labels\":{%s}}}",
			i, buf_cstr(&labels)));
	run_30_s();
	assert_int_equal(state_view_open(m.f->state, &view, &m.f->diag), OK);
	assert_int_equal(table_scan(view, STATE_TABLE_TARGET, read_one, &reading, &m.f->diag), OK);
	state_view_close(view);
	assert_int_equal(reading.n, MANY);
	assert_true(reading.peak_bytes < ROOM);
	for (int i = 0; i < MANY; i++) {
		const char *key = arena_printf(m.f->arena, "eu/many/deployment/t%d", i);
		const struct status_object *object = status_cache_find(m.seen, str_from_c(key));

		if (object == NULL || object->steps.n == 0)
			fail_msg("%s was not decided", key);
		does(m.f, STATE_DELETE_TARGET, json(m.f, "{\"key\":\"%s\"}", key));
	}
	buf_fini(&labels);
}

/* Shared budgets */

enum { MEMBERS = 8, GPUS = 40, CONNECTIONS = 120, CALLS_PER_REPLICA = 10 };

/* All members use one GPU for each replica, and every second one also uses 10 connections. */
#define BUDGET_RULES \
	"package rules.shared\n" \
	"priority := input.spec.parameters.priority\n" \
	"budget[\"GPUs\"] := {\"max\": 40, \"priority\": priority}\n" \
	"budget[\"db\"] := {\"max\": 120, \"weight\": input.spec.parameters.pool, " \
	"\"priority\": priority}\n"

struct shared_budgets {
	struct rng rng;
	const char *keys[MEMBERS];
	uint32_t needs[MEMBERS], running[MEMBERS];
	int64_t reported_s;
	bool has_faults;
};

static uint32_t
desired_of(const char *key)
{
	return (uint32_t)wire_u64_or(row_of(m.f, STATE_TABLE_TARGET, key), "desired", 0);
}

static bool
any_agent(void *arg, struct str key, struct str agent, uint64_t token)
{
	UNUSED(arg);
	UNUSED(key);
	UNUSED(agent);
	UNUSED(token);
	return true;
}

/* Reports the load and the sizes for each second that has passed. */
static void
report_members(struct shared_budgets *s)
{
	struct metric_bucket buckets[MEMBERS];

	while (s->reported_s < now_ns / NS_PER_S - 1) {
		const struct metric_report report = { .epoch = 1,
			.agent = STR("gpus"),
			.seq = (uint64_t)++s->reported_s,
			.buckets = buckets,
			.n_buckets = MEMBERS };

		for (size_t i = 0; i < MEMBERS; i++) {
			buckets[i] = (struct metric_bucket){ .start_s = s->reported_s,
				.key = str_from_c(s->keys[i]),
				.sums = { .requests = s->needs[i] * CALLS_PER_REPLICA } };
			windows_update_observed(m.windows, STR("gpus"),
			    json(m.f, "[{\"key\":\"%s\",\"replicas\":%u}]", s->keys[i],
				s->running[i]),
			    now_ns, any_agent, NULL);
		}
		(void)window_store_add(windows_store(m.windows), &report, s->reported_s + 1);
	}
}

/* Runs half a second, in which the leader may change, and its proposal may or may not be committed.
 * Replicas start at once, and take some seconds to stop. */
static void
step_members(struct shared_budgets *s)
{
	uint32_t gpus = 0, connections = 0;

	now_ns += NS_PER_S / 2;
	report_members(s);
	fire_timer();
	run_jobs();
	if (s->has_faults && m.n_done < m.n_log && rng_below(&s->rng, 10) == 0) {
		m.terms_ended++;
		while (m.n_done < m.n_log)
			log_fail(ERR_TIMEOUT, rng_below(&s->rng, 2) == 0);
	}
	log_apply_all();
	m.n_log = m.n_done = 0;
	for (size_t i = 0; i < MEMBERS; i++) {
		uint32_t desired = desired_of(s->keys[i]);

		if (desired > s->running[i] || rng_below(&s->rng, 20) == 0)
			s->running[i] = desired;
		gpus += s->running[i];
		connections += s->running[i] * 10 * (i % 2);
	}
	assert_in_range(gpus, 0, GPUS);
	assert_in_range(connections, 0, CONNECTIONS);
}

static void
run_members(struct shared_budgets *s, int64_t seconds)
{
	for (int64_t end_ns = now_ns + seconds * NS_PER_S; now_ns < end_ns;)
		step_members(s);
}

/* Checks that the sizes have settled, and that a member which lacks replicas finds no room. */
static void
check_settled(struct shared_budgets *s)
{
	uint32_t sizes[MEMBERS], gpus = 0, connections = 0;

	for (size_t i = 0; i < MEMBERS; i++) {
		sizes[i] = desired_of(s->keys[i]);
		gpus += sizes[i];
		connections += sizes[i] * 10 * (i % 2);
	}
	for (int step = 0; step < 100; step++) {
		step_members(s);
		for (size_t i = 0; i < MEMBERS; i++)
			assert_int_equal(desired_of(s->keys[i]), sizes[i]);
	}
	/* The default tolerance lets a member stay a tenth below its need. */
	for (size_t i = 0; i < MEMBERS; i++)
		assert_true(sizes[i] * 11 >= s->needs[i] * 10 || gpus == GPUS ||
		    (i % 2 == 1 && connections == CONNECTIONS));
}

/* Creates the members with two replicas each. Each three of them have the same priority. */
static void
start_members(struct shared_budgets *s)
{
	*s = (struct shared_budgets){ .reported_s = now_ns / NS_PER_S };
	rng_seed(&s->rng, 1);
	for (size_t i = 0; i < MEMBERS; i++) {
		s->keys[i] = arena_printf(m.f->arena, "ap/team%zu/deployment/t%zu", i % 3, i);
		s->needs[i] = s->running[i] = 2;
		does(m.f, STATE_PUT_TARGET,
		    json(m.f,
			"{\"key\":\"%s\",\"spec\":{\"min\":1,\"max\":30,\"replicas\":2,"
			"\"metrics\":[{\"name\":\"request_rate\",\"per_replica\":%d}],"
			"\"settings\":{\"scale_down\":{\"stabilization\":\"20s\"}},"
			"\"parameters\":{\"priority\":%zu,\"pool\":%zu}}}",
			s->keys[i], CALLS_PER_REPLICA, i / 3, 10 * (i % 2)));
	}
	activate_rules("ap", BUDGET_RULES);
	m.replica.revision = status_of(m.f).revision;
	run_members(s, 90);
}

static void
delete_members(const struct shared_budgets *s)
{
	for (size_t i = 0; i < MEMBERS; i++)
		does(m.f, STATE_DELETE_TARGET, json(m.f, "{\"key\":\"%s\"}", s->keys[i]));
	advance_30_s();
}

TEST(surge_takes_the_free_room_before_the_next_tick)
{
	struct shared_budgets s;
	int64_t tick_ns;

	start_members(&s);
	s.needs[2] = 24;
	run_members(&s, 300);
	assert_int_equal(desired_of(s.keys[2]), 24);
	for (tick_ns = last_tick_ns(ROW_TARGET); last_tick_ns(ROW_TARGET) == tick_ns;)
		step_members(&s);
	tick_ns = last_tick_ns(ROW_TARGET);
	s.needs[6] = 20;
	run_members(&s, 8);
	assert_int_equal(last_tick_ns(ROW_TARGET), tick_ns);
	assert_int_equal(desired_of(s.keys[6]), 4);
	assert_int_equal(desired_of(s.keys[2]), 24);
	/* Only the ticks preempt. */
	run_members(&s, 300);
	assert_int_equal(desired_of(s.keys[6]) + desired_of(s.keys[2]), GPUS - 2 * (MEMBERS - 2));
	assert_in_range(desired_of(s.keys[6]), 19, 22);
	delete_members(&s);
}

TEST(budgets_hold_under_random_needs_across_slices_and_leaders)
{
	struct shared_budgets s;

	start_members(&s);
	for (int phase = 0; phase < 6; phase++) {
		object_cost_ns = phase % 2 * 35 * NS_PER_MS; /* A slice then has three targets. */
		s.has_faults = true;
		for (int change = 0; change < 25; change++) {
			s.needs[rng_below(&s.rng, MEMBERS)] = 1 + (uint32_t)rng_below(&s.rng, 14);
			run_members(&s, (int64_t)rng_below(&s.rng, 12));
		}
		s.has_faults = false;
		run_members(&s, 240);
		check_settled(&s);
	}
	object_cost_ns = 0;
	delete_members(&s);
}

/* Rollouts */

enum { TARGETS = 20 };

/* A seed takes 2 s of CPU time under ASan, so all of them can exceed the test's timeout on a busy
 * machine. The optimized build runs them all. */
#ifdef __SANITIZE_ADDRESS__
enum { SEEDS = 10 };
#else
enum { SEEDS = 100 };
#endif

/* One randomized run, with its own targets. */
struct scenario {
	unsigned seed;
	const char *keys[TARGETS];
	uint64_t sizes[TARGETS]; /* replicas under the old version */
};

/* Starts a rollout from a version that returns `sizes` to one that returns
 * `replicas`. */
static void
start_rollout(struct scenario *p, struct rng *rng, const char *replicas, const char *release)
{
	struct buf sizes = { 0 };
	struct value data;
	struct str old, new;

	for (size_t i = 0; i < TARGETS; i++) {
		p->sizes[i] = 2 + rng_below(rng, 19);
		p->keys[i] = arena_printf(m.f->arena, "eu/shop/deployment/t%u-%zu", p->seed, i);
		buf_printf(&sizes, "%s\"t%u-%zu\":%d", i == 0 ? "" : ",", p->seed, i,
		    (int)p->sizes[i]);
		does(m.f, STATE_PUT_TARGET,
		    json(m.f,
			"{\"key\":\"%s\",\"spec\":"
			"{\"min\":1,\"max\":40,\"replicas\":%d}}",
			p->keys[i], (int)p->sizes[i]));
	}
	/* These settings let a change take effect at once. */
	data = json(m.f,
	    "{\"sizes\":{%s},\"regent\":{\"rollout\":%s,\"targets\":"
	    "{\"*\":{\"scale_down\":{\"stabilization\":0},\"cooldown\":0}}}}",
	    buf_cstr(&sizes), release);
	buf_fini(&sizes);
	old = bundle_with("data.sizes[input.deployment]", data);
	new = bundle_with(replicas, data);
	does(m.f, STATE_PUSH_BUNDLE,
	    json(m.f,
		"{\"region\":\"eu\",\"sha256\":"
		"\"%s\",\"size\":%zu,\"activate\":true}",
		upload_bundle(old), old.len));
	does(m.f, STATE_PUSH_BUNDLE,
	    json(m.f,
		"{\"region\":\"eu\",\"sha256\":"
		"\"%s\",\"size\":%zu,\"activate\":true,\"rules\":%s}",
		upload_bundle(new), new.len, release));
}

/* Advances one second, with ten requests per target. */
static void
run_1_s(const struct scenario *p)
{
	struct metric_bucket buckets[TARGETS];
	int64_t now_s = now_ns / NS_PER_S;
	const struct metric_report report = { .epoch = 1,
		/* one agent per run, to stay under its key limit */
		.agent = str_from_c(p->keys[0]),
		.seq = (uint64_t)now_s,
		.buckets = buckets,
		.n_buckets = TARGETS };

	for (size_t i = 0; i < TARGETS; i++)
		buckets[i] = (struct metric_bucket){
			.start_s = now_s, .key = str_from_c(p->keys[i]), .sums = { .requests = 10 }
		};
	assert_int_equal(window_store_add(windows_store(m.windows), &report, now_s + 1),
	    WINDOW_ACCEPTED);
	for (int i = 0; i < 2; i++) { /* one circuit tick and one scaling tick */
		now_ns += NS_PER_S / 2;
		fire_timer();
		run_jobs();
		log_apply_all();
		m.n_log = m.n_done = 0;
	}
}

static struct row_rollout
rollout(void)
{
	struct row_active row;

	row_active_read(row_of(m.f, STATE_TABLE_ACTIVE, "eu"), &row);
	return row.rollout;
}

/* Counts the targets that differ from the old version's result, and checks that
 * they are canaries. */
static size_t
count_changed(const struct scenario *p)
{
	struct row_rollout now = rollout();
	size_t n = 0;

	for (size_t i = 0; i < TARGETS; i++) {
		if (number_of(m.f, STATE_TABLE_TARGET, p->keys[i], "desired") == p->sizes[i])
			continue;
		if (!state_rollout_controls(&now, str_from_c(p->keys[i]), VALUE_UNDEF))
			fail_msg("seed %u: %s is not in the canary", p->seed, p->keys[i]);
		n++;
	}
	return n;
}

static void
delete_targets(const struct scenario *p)
{
	for (size_t i = 0; i < TARGETS; i++)
		does(m.f, STATE_DELETE_TARGET, json(m.f, "{\"key\":\"%s\"}", p->keys[i]));
}

/* Rolls out a version that halves all targets, until it is stopped. Returns the
 * peak number of changed targets. */
static size_t
roll_out_halving(struct scenario *p, struct rng *rng, const char *release)
{
	size_t peak = 0;
	int s = 0;

	start_rollout(p, rng, "ceil(data.sizes[input.deployment] / 2)", release);
	for (; rollout().phase == ROW_IN_PROGRESS; s++) {
		assert_true(s < 600);
		run_1_s(p);
		if (rollout().phase == ROW_IN_PROGRESS)
			peak = MAX(peak, count_changed(p));
	}
	assert_int_equal(rollout().phase, ROW_STOPPED);
	assert_true(rollout().reason.len > 0);
	/* All targets return to their previous size. */
	for (s = 0; s < 60; s++)
		run_1_s(p);
	assert_int_equal(count_changed(p), 0);
	delete_targets(p);
	return peak;
}

TEST(halving_version_is_never_promoted)
{
	struct scenario p = { .seed = 0 };
	size_t canaries = 0;

	for (; p.seed < SEEDS; p.seed++) {
		struct rng rng;

		rng_seed(&rng, p.seed);
		/* With the default rules, the shadow step stops it even without a
		 * backtest. */
		if (p.seed % 2 == 0)
			assert_int_equal(roll_out_halving(&p, &rng, "{\"replay\":0}"), 0);
		else
			canaries += roll_out_halving(&p, &rng,
			    arena_printf(m.f->arena,
				"{\"replay\":0,\"shadow\":0,"
				"\"canary_objects\":[\"shop/deployment/t%u-0\"]}",
				p.seed));
	}
	assert_true(canaries > 0);
}

TEST(equivalent_version_is_promoted)
{
	struct scenario p = { .seed = SEEDS };
	struct rng rng;
	uint64_t old;

	rng_seed(&rng, 1);
	start_rollout(&p, &rng, "data.sizes[input.deployment] + 0",
	    "{\"replay\":0,\"shadow\":\"1m\",\"canary\":\"1m\"}");
	old = active();
	for (int s = 0; s < 60; s++)
		run_1_s(&p);
	assert_int_equal(active(), old);
	for (int s = 0; s < 90; s++)
		run_1_s(&p);
	assert_int_equal(active(), old + 1);
	assert_int_equal(rollout().phase, ROW_DONE);
	assert_int_equal(count_changed(&p), 0);
}

/* The candidate's windows must be full when it first decides. */
TEST(candidate_windows_are_subscribed)
{
	struct str old = bundle_with("2", json(m.f, "{}"));
	struct str new = bundle_with("2",
	    json(m.f, "{\"regent\":{\"targets\":{\"*\":{\"window\":\"30m\"}}}}"));

	put_target(m.f, "eu/a/deployment/kept", 1, 9);
	for (int i = 0; i < 2; i++) {
		struct str archive = i == 0 ? old : new;

		does(m.f, STATE_PUSH_BUNDLE,
		    json(m.f,
			"{\"region\":\"eu\",\"sha256\":\"%s\",\"size\":%zu,"
			"\"activate\":true%s}",
			upload_bundle(archive), archive.len,
			i == 0 ? "" : ",\"rules\":{\"replay\":0}"));
		run_30_s();
		assert_int_equal(window_store_retention_s(windows_store(m.windows)) >= 1800, i);
	}
	does(m.f, STATE_DELETE_TARGET, json(m.f, "{\"key\":\"eu/a/deployment/kept\"}"));
}

TEST(empty_canary_holds_the_rollout)
{
	struct scenario p = { .seed = SEEDS + 1 };
	struct rng rng;

	rng_seed(&rng, 1);
	start_rollout(&p, &rng, "data.sizes[input.deployment] + 0",
	    "{\"replay\":0,\"shadow\":0,\"canary\":\"20s\","
	    "\"canary_objects\":[\"shop/deployment/none\"]}");
	for (int s = 0; s < 60; s++)
		run_1_s(&p);
	assert_int_equal(rollout().phase, ROW_WAITING);
	assert_non_null(strstr(arena_strndup(m.f->arena, rollout().reason.p, rollout().reason.len),
	    "no target or circuit"));
}

/* It leaves the ticks behind, and therefore runs last. */
TEST(queries_longer_than_the_interval_do_not_stop_ticks)
{
	now_ns += 2 * TICK_MISSED_S * NS_PER_S; /* The due tick now moves with the clock. */
	queries.duration_ns = 11 * NS_PER_S;
	advance_30_s();
	assert_true(ticks > 0);
}
