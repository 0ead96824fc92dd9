/* Ticks as the leader runs them: whose policy has to share the time, and what becomes of
 * versions that go out in steps. */
#include "unit/controller/bundle_helpers.h"

#include "controller/server/opa_api.h"
#include "controller/evaluator/status_cache.h"
#include "controller/evaluator/cpu_budget.h"
#include "controller/evaluator/evaluator.h"
#include "controller/replica/eval_inputs.h"

static int64_t now_ns;

/* The linker puts these in place of the clocks (module.mk). */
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

/* -- in place of what ticks ask ------------------------------------------------- */

static unsigned shared; /* objects that were decided in their region's turn */
static unsigned ticks; /* of targets */

bool
share_allows(struct share *share, uint64_t tick, struct str key, int64_t at_ns)
{
	UNUSED(share);
	UNUSED(tick);
	UNUSED(key);
	UNUSED(at_ns);
	shared++;
	return true;
}

bool
share_spend(struct share *share, struct str key, int64_t took_ns, int64_t at_ns)
{
	UNUSED(share);
	UNUSED(key);
	UNUSED(took_ns);
	UNUSED(at_ns);
	return false;
}

void
share_fini(struct share *share)
{
	UNUSED(share);
}

bool
prometheus_poll(struct prometheus *prometheus, int64_t tick_ns)
{
	UNUSED(prometheus);
	UNUSED(tick_ns);
	ticks++;
	return true;
}

struct value
prometheus_results(struct prometheus *prometheus, int64_t tick_ns,
    struct arena *arena)
{
	UNUSED(prometheus);
	UNUSED(tick_ns);
	UNUSED(arena);
	return VALUE_UNDEF;
}

/* -- the member ----------------------------------------------------------------- */

static const struct controller_config config = {
	.id = 1, .circuit_ms = 1000, .scale_ms = 10000
};

static int
begin(void **state)
{
	member_open(state);
	now_ns = 1000000 * NS_PER_S;
	m.rt.config = &config;
	start_windows();
	m.seen = evaluator_status_cache(keep_alive(evaluator_start(&m.rt,
	    &m.replica, m.windows, NULL,
	    &(struct tick_logger){ .log = NULL })));
	return 0;
}

/* Half a minute goes by. */
static void
goes_on(void)
{
	m.replica.revision = status_of(m.f).revision;
	shared = ticks = 0;
	for (int i = 0; i < 150; i++) {
		now_ns += 200 * NS_PER_MS;
		ring();
		work();
		log_apply_all();
		m.n_log = m.n_done = 0;
	}
	assert_in_range(ticks, 2, 4);
}

static void
who_is_alone_again_shares_with_nobody(void **state)
{
	UNUSED(state);
	put_target(m.f, "eu/a/deployment/x", 1, 9);
	goes_on();
	assert_int_equal(shared, 0);
	put_target(m.f, "us/a/deployment/x", 1, 9);
	goes_on();
	assert_true(shared > 0);
	does(m.f, STATE_DELETE_TARGET,
	    json(m.f, "{\"key\":\"us/a/deployment/x\"}"));
	goes_on();
	goes_on();
	assert_int_equal(shared, 0);
}

/* -- many targets ------------------------------------------------------------------ */

enum { MANY = 400, LABELS = 20, ROOM = 1 << 20 };

struct reading {
	unsigned n;
	size_t most; /* bytes in the arena */
};

static void
read_one(void *data, struct value row, struct arena *arena)
{
	struct reading *reading = data;
	struct row_target target;

	row_target_read(row, &target);
	reading->n += target.spec.labels.len == LABELS;
	reading->most = MAX(reading->most, arena_bytes(arena));
}

static void
many_targets_are_decided_in_little_memory(void **state)
{
	struct reading reading = { .n = 0 };
	struct buf labels = { 0 };
	struct state_view *view;

	UNUSED(state);
	for (int i = 0; i < LABELS; i++)
		buf_printf(&labels, "%s\"l%d\":\"%060d\"", i == 0 ? "" : ",", i,
		    i);
	for (int i = 0; i < MANY; i++)
		does(m.f, STATE_PUT_TARGET,
		    json(m.f,
			"{\"key\":\"eu/many/deployment/t%d\",\"spec\":{"
			"\"min\":1,\"max\":9,\"labels\":{%s}}}",
			i, buf_cstr(&labels)));
	goes_on();
	assert_int_equal(state_view_open(m.f->state, &view, &m.f->diag), OK);
	assert_int_equal(table_scan(view, STATE_TABLE_TARGET, read_one,
			     &reading, &m.f->diag),
	    OK);
	state_view_close(view);
	assert_int_equal(reading.n, MANY);
	assert_true(reading.most < ROOM);
	for (int i = 0; i < MANY; i++) {
		const char *key = arena_printf(m.f->arena,
		    "eu/many/deployment/t%d", i);
		const struct seen_object *seen = seen_find(m.seen,
		    str_from_c(key));

		if (seen == NULL || seen->steps.n == 0)
			fail_msg("%s was not decided", key);
		does(m.f, STATE_DELETE_TARGET,
		    json(m.f, "{\"key\":\"%s\"}", key));
	}
	buf_fini(&labels);
}

/* -- versions that go out in steps ------------------------------------------------ */

enum { SEEDS = 100, TARGETS = 20 };

/* Of one seed: each has its own targets. */
struct play {
	unsigned seed;
	const char *keys[TARGETS];
	uint64_t sizes[TARGETS]; /* that the first version asks for */
};

static const char *
bundle_pushed(struct str archive)
{
	char *hex = arena_alloc(m.f->arena, SHA256_HEX_SIZE);

	sha256_hex(archive.p, archive.len, hex);
	if (apply_body(m.f, STATE_PUT_CHUNK,
		json(m.f, "{\"sha256\":\"%s\",\"chunk\":0}", hex), archive)
		->code != OK)
		fail_msg("%s", m.f->results->items[0].text);
	return hex;
}

/* The new version asks for `replicas`, where the old one asks for `size`. */
static void
rolls_out(struct play *p, struct rng *rng, const char *replicas,
    const char *release)
{
	struct buf sizes = { 0 };
	struct value data;
	struct str old, new;

	for (size_t i = 0; i < TARGETS; i++) {
		p->sizes[i] = 2 + rng_below(rng, 19);
		p->keys[i] = arena_printf(m.f->arena,
		    "eu/shop/deployment/t%u-%zu", p->seed, i);
		buf_printf(&sizes, "%s\"t%u-%zu\":%d", i == 0 ? "" : ",",
		    p->seed, i, (int)p->sizes[i]);
		does(m.f, STATE_PUT_TARGET,
		    json(m.f,
			"{\"key\":\"%s\",\"spec\":"
			"{\"min\":1,\"max\":40,\"replicas\":%d}}",
			p->keys[i], (int)p->sizes[i]));
	}
	/* Guards that would let it act at once. */
	data = json(m.f,
	    "{\"sizes\":{%s},\"regent\":{\"release\":%s,\"targets\":"
	    "{\"*\":{\"scale_down_stabilization_s\":0,\"cooldown_s\":0,\"down_votes\":1}}}}",
	    buf_cstr(&sizes), release);
	buf_fini(&sizes);
	old = bundle_with("data.sizes[input.deployment]", data);
	new = bundle_with(replicas, data);
	does(m.f, STATE_PUT_BUNDLE,
	    json(m.f,
		"{\"region\":\"eu\",\"sha256\":"
		"\"%s\",\"size\":%zu,\"activate\":true}",
		bundle_pushed(old), old.len));
	does(m.f, STATE_PUT_BUNDLE,
	    json(m.f,
		"{\"region\":\"eu\",\"sha256\":"
		"\"%s\",\"size\":%zu,\"activate\":true,\"release\":%s}",
		bundle_pushed(new), new.len, release));
}

/* Each target is called ten times in a second, which goes by. */
static void
second_goes_by(const struct play *p)
{
	struct signal_bucket buckets[TARGETS];
	int64_t now_s = now_ns / NS_PER_S;
	const struct signal_report report = { .epoch = 1,
		.agent = str_from_c(p->keys[0]), /* no agent calls thousands */
		.seq = (uint64_t)now_s,
		.buckets = buckets,
		.n_buckets = TARGETS };

	for (size_t i = 0; i < TARGETS; i++)
		buckets[i] = (struct signal_bucket){ .start_s = now_s,
			.key = str_from_c(p->keys[i]),
			.sums = { .requests = 10 } };
	assert_int_equal(fleet_add(windows_store(m.windows), &report,
			     now_s + 1),
	    SIGNAL_TAKEN);
	for (int i = 0; i < 2;
	     i++) { /* a tick of circuits, and one of targets */
		now_ns += NS_PER_S / 2;
		ring();
		work();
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

/* How many targets have another size than by the old version? Those that do are of the
 * canary. */
static size_t
moved(const struct play *p)
{
	struct row_rollout now = rollout();
	size_t n = 0;

	for (size_t i = 0; i < TARGETS; i++) {
		if (number_of(m.f, STATE_TABLE_TARGET, p->keys[i], "desired") ==
		    p->sizes[i])
			continue;
		if (!state_rollout_has(&now, str_from_c(p->keys[i]),
			VALUE_UNDEF))
			fail_msg("seed %u: %s is not of the canary", p->seed,
			    p->keys[i]);
		n++;
	}
	return n;
}

static void
forget(const struct play *p)
{
	for (size_t i = 0; i < TARGETS; i++)
		does(m.f, STATE_DELETE_TARGET,
		    json(m.f, "{\"key\":\"%s\"}", p->keys[i]));
}

/* Until the version stops. Gives how many targets it decided otherwise. */
static size_t
halves(struct play *p, struct rng *rng, const char *release)
{
	size_t most = 0;
	int s = 0;

	rolls_out(p, rng, "ceil(data.sizes[input.deployment] / 2)", release);
	for (; rollout().course == ROW_GOING; s++) {
		assert_true(s < 600);
		second_goes_by(p);
		if (rollout().course == ROW_GOING)
			most = MAX(most, moved(p));
	}
	assert_int_equal(rollout().course, ROW_STOPPED);
	assert_true(rollout().reason.len > 0);
	/* All comes back to what it was. */
	for (s = 0; s < 60; s++)
		second_goes_by(p);
	assert_int_equal(moved(p), 0);
	forget(p);
	return most;
}

static void
a_version_that_halves_all_targets_never_decides_for_all(void **state)
{
	struct play p = { .seed = 0 };
	size_t canaries = 0;

	UNUSED(state);
	for (; p.seed < SEEDS; p.seed++) {
		struct rng rng;

		rng_seed(&rng, p.seed);
		/* By the default rules it does not even come to the canary, though
		 * nobody knows the past. */
		if (p.seed % 2 == 0)
			assert_int_equal(halves(&p, &rng, "{\"replay_s\":0}"),
			    0);
		else
			canaries += halves(&p, &rng,
			    "{\"replay_s\":0,\"shadow_s\":0}");
	}
	assert_true(canaries > 0);
}

static void
a_version_that_decides_alike_comes_to_decide_for_all(void **state)
{
	struct play p = { .seed = SEEDS };
	struct rng rng;
	uint64_t old;

	UNUSED(state);
	rng_seed(&rng, 1);
	rolls_out(&p, &rng, "data.sizes[input.deployment] + 0",
	    "{\"replay_s\":0,\"shadow_s\":60,\"canary_s\":60}");
	old = active();
	for (int s = 0; s < 60; s++)
		second_goes_by(&p);
	assert_int_equal(active(), old);
	for (int s = 0; s < 90; s++)
		second_goes_by(&p);
	assert_int_equal(active(), old + 1);
	assert_int_equal(rollout().course, ROW_DONE);
	assert_int_equal(moved(&p), 0);
}

/* The first time that it decides it knows all that it wants to see. */
static void
windows_of_a_version_on_its_way_are_kept(void **state)
{
	struct str old = bundle_with("2", json(m.f, "{}"));
	struct str new = bundle_with("2",
	    json(m.f,
		"{\"regent\":{\"targets\":{\"*\":{\"window_s\":1800}}}}"));

	UNUSED(state);
	put_target(m.f, "eu/a/deployment/kept", 1, 9);
	for (int i = 0; i < 2; i++) {
		struct str archive = i == 0 ? old : new;

		does(m.f, STATE_PUT_BUNDLE,
		    json(m.f,
			"{\"region\":\"eu\",\"sha256\":\"%s\",\"size\":%zu,"
			"\"activate\":true%s}",
			bundle_pushed(archive), archive.len,
			i == 0 ? "" : ",\"release\":{\"replay_s\":0}"));
		goes_on();
		assert_int_equal(fleet_keeps(windows_store(m.windows)) >= 1800,
		    i);
	}
	does(m.f, STATE_DELETE_TARGET,
	    json(m.f, "{\"key\":\"eu/a/deployment/kept\"}"));
}

static void
a_canary_of_nobody_is_none(void **state)
{
	struct play p = { .seed = SEEDS + 1 };
	struct rng rng;

	UNUSED(state);
	rng_seed(&rng, 1);
	rolls_out(&p, &rng, "data.sizes[input.deployment] + 0",
	    "{\"replay_s\":0,\"shadow_s\":0,\"canary\":[\"shop/deployment/none\"]}");
	for (int s = 0; s < 60; s++)
		second_goes_by(&p);
	assert_int_equal(rollout().course, ROW_STOPPED);
	assert_non_null(strstr(arena_strndup(m.f->arena, rollout().reason.p,
				   rollout().reason.len),
	    "no target or circuit"));
}

int
main(void)
{
	/* One member for all: its ticker lives as long as the program. */
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(who_is_alone_again_shares_with_nobody),
		cmocka_unit_test(many_targets_are_decided_in_little_memory),
		cmocka_unit_test(
		    a_version_that_halves_all_targets_never_decides_for_all),
		cmocka_unit_test(
		    a_version_that_decides_alike_comes_to_decide_for_all),
		cmocka_unit_test(windows_of_a_version_on_its_way_are_kept),
		cmocka_unit_test(a_canary_of_nobody_is_none),
	};

	return cmocka_run_group_tests(tests, begin, member_close);
}
