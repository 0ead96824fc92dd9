/* Leases: who gets one, how long it is safe, and whose an id is. */
#include "unit/controller/common.h"

#include "controller/agents/lessor.h"

enum { TARGETS = 400, HOOK_MS = 2000 };
/* From the last yes until the holder must have ended by itself. */
enum {
	OVER_MS = WIRE_LEASE_GIVE_UP_MS + HOOK_MS + WIRE_LEASE_SLACK_MS +
	    2 * ELECTION_MS,
};
#define WALL_NS (1700000000 * NS_PER_S) /* where the other clock is at 0 */
#define PAY "eu/shop/deployment/pay"

struct world {
	struct lessor lessor;
	struct arena *arena;
	int64_t now_ns;
	bool leads;
	uint64_t term;
	uint64_t revision; /* of the state */
	struct row_target rows[TARGETS];
	size_t n_rows;
	struct lessor_grant grants[LESSOR_AT_ONCE];
	unsigned gone;
};

static void
target_gone(const char *key, void *data)
{
	struct world *w = data;

	assert_non_null(strchr(key, '/'));
	w->gone++;
}

/* Time goes on; the leader's timer with it. */
static void
pass(struct world *w, int64_t ms)
{
	for (; ms > 0; ms -= 500) {
		w->now_ns += MIN(ms, 500) * NS_PER_MS;
		lessor_poll(&w->lessor, w->leads ? w->term : 0, w->now_ns,
		    WALL_NS + w->now_ns);
	}
}

static void
target_put(struct world *w, const char *key, const char *labels)
{
	assert_true(w->n_rows < TARGETS);
	row_target_read(json(w->arena, "{\"key\":\"%s\",\"spec\":{\"actuator\":"
	    "{\"labels\":%s}}}", key, labels), &w->rows[w->n_rows++]);
	w->revision++;
}

static void
scan(struct world *w)
{
	lessor_scan_begin(&w->lessor, w->now_ns, w->revision, 1);
	lessor_scan_end(&w->lessor, w->lessor.scans, w->lessor.epoch, w->rows,
	    w->n_rows, w->now_ns);
}

static void
lead(struct world *w, bool leads)
{
	w->leads = leads;
	w->term++;
	pass(w, 500);
	scan(w);
}

static int
setup(void **state)
{
	struct world *w = mem_zalloc(sizeof(*w));

	w->arena = arena_new();
	w->now_ns = 1000 * NS_PER_S;
	lessor_init(&w->lessor, ELECTION_MS, w->now_ns, target_gone, w);
	target_put(w, PAY, "{\"role\":\"scaler\"}");
	lead(w, true);
	pass(w, LESSOR_ID_MS + 500); /* ids are free */
	*state = w;
	return 0;
}

static int
teardown(void **state)
{
	struct world *w = *state;

	lessor_fini(&w->lessor);
	arena_free(w->arena);
	mem_free(w);
	return 0;
}

static struct lessee *
agent_with(struct world *w, const char *name, const char *row)
{
	struct lessee *lessee = lessor_agent(&w->lessor, str_from_c(name));

	assert_non_null(lessee);
	row_agent_read(json(lessee->arena, "%s", row), &lessee->row);
	lessee->hook_ms = HOOK_MS;
	return lessee;
}

static struct lessee *
agent(struct world *w, const char *name)
{
	return agent_with(w, name, "{\"region\":\"eu\",\"labels\":{\"role\":"
	    "\"scaler\",\"zone\":\"a\"},\"actuates\":[\"*\"]}");
}

/* The agent's process speaks. */
static enum lessor_id
ask(struct world *w, const char *name, uint64_t epoch)
{
	return lessor_take_id(&w->lessor, agent(w, name), epoch, false,
	    w->now_ns);
}

static size_t
grants(struct world *w)
{
	return lessor_grants(&w->lessor, w->now_ns, w->grants);
}

static struct leased *
leased(struct world *w, const char *key)
{
	return lessor_target(&w->lessor, w->lessor.epoch, str_from_c(key));
}

/* The log takes the grant, and the row is as it says. */
static void
commit(struct world *w, const struct lessor_grant *grant)
{
	char *agent_id = arena_strdup(w->arena, grant->lessee->agent);
	uint64_t token = ++w->revision;

	for (size_t i = 0; i < w->n_rows; i++)
		if (str_eq_c(w->rows[i].key, grant->leased->key))
			w->rows[i].lease = (struct row_lease){ .known = true,
				.agent = str_from_c(agent_id), .token = token,
				.hold_ms = grant->hold_ms };
	lessor_proposed(grant->leased);
	lessor_granted(&w->lessor, grant->leased, agent_id, token,
	    grant->hold_ms, w->now_ns);
}

/* `name` holds the lease of PAY; returns its token. */
static uint64_t
hold(struct world *w, const char *name)
{
	assert_int_equal(ask(w, name, 1), LESSOR_OURS);
	assert_int_equal(grants(w), 1);
	assert_string_equal(w->grants[0].lessee->agent, name);
	commit(w, &w->grants[0]);
	return w->revision;
}

static bool
confirm(struct world *w, const char *name, uint64_t token)
{
	return lessor_confirm(&w->lessor, agent(w, name), STR(PAY), token,
	    w->now_ns) != NULL;
}

/* -- who gets one -------------------------------------------------------------- */

static void
an_agent_that_fits_gets_the_lease(void **state)
{
	struct world *w = *state;

	assert_int_equal(grants(w), 0); /* there is nobody */
	ask(w, "a", 1);
	assert_int_equal(grants(w), 1);
	assert_string_equal(w->grants[0].leased->key, PAY);
	assert_int_equal(w->grants[0].hold_ms, WIRE_LEASE_GIVE_UP_MS + HOOK_MS);
}

static void
an_agent_of_other_labels_region_or_hook_gets_none(void **state)
{
	static const char *const rows[] = {
		"{\"region\":\"eu\",\"labels\":{\"role\":\"web\"},"
		"\"actuates\":[\"*\"]}",
		"{\"region\":\"eu\",\"actuates\":[\"*\"]}",
		"{\"region\":\"us\",\"labels\":{\"role\":\"scaler\"},"
		"\"actuates\":[\"*\"]}",
		"{\"region\":\"eu\",\"labels\":{\"role\":\"scaler\"}}",
		"{\"region\":\"eu\",\"labels\":{\"role\":\"scaler\"},"
		"\"actuates\":[\"eu/shop/deployment/other\"]}",
	};
	struct world *w = *state;

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		assert_int_equal(lessor_take_id(&w->lessor, agent_with(w, "a",
		    rows[i]), 1, false, w->now_ns), LESSOR_OURS);
		assert_int_equal(grants(w), 0);
	}
}

static void
an_agent_that_was_silent_for_a_while_gets_none(void **state)
{
	struct world *w = *state;

	ask(w, "a", 1);
	pass(w, LESSOR_LIVE_MS - 1);
	assert_int_equal(grants(w), 1);
	pass(w, 1);
	assert_int_equal(grants(w), 0);
}

static void
an_agent_that_is_gone_is_forgotten(void **state)
{
	struct world *w = *state;

	ask(w, "a", 1);
	pass(w, LESSOR_GONE_MS);
	grants(w);
	assert_int_equal(w->lessor.lessees.n, 1);
	pass(w, 1);
	grants(w);
	assert_int_equal(w->lessor.lessees.n, 0);
}

static void
one_grant_is_on_its_way_at_a_time(void **state)
{
	struct world *w = *state;

	ask(w, "a", 1);
	assert_int_equal(grants(w), 1);
	lessor_proposed(w->grants[0].leased);
	assert_int_equal(grants(w), 0);
	lessor_granted(&w->lessor, w->grants[0].leased, NULL, 0, 0, w->now_ns);
	assert_int_equal(grants(w), 1); /* it was refused: once more */
}

static void
no_agent_gets_more_leases_than_it_may_have(void **state)
{
	struct world *w = *state;

	for (int i = 0; i < WIRE_LEASES_MAX + 10; i++)
		target_put(w,
		    arena_printf(w->arena, "eu/shop/deployment/n%d", i), "{}");
	scan(w);
	ask(w, "a", 1);
	assert_int_equal(grants(w), WIRE_LEASES_MAX);
	for (size_t i = 0; i < WIRE_LEASES_MAX; i++)
		commit(w, &w->grants[i]);
	assert_int_equal(grants(w), 0); /* those it has count */
	ask(w, "b", 1);
	assert_int_equal(grants(w), 11);
	assert_string_equal(w->grants[0].lessee->agent, "b");
}

static void
leases_are_spread_over_agents_and_few_at_once(void **state)
{
	struct world *w = *state;
	unsigned of[10] = { 0 };

	for (int i = 0; i < TARGETS - 1; i++)
		target_put(w,
		    arena_printf(w->arena, "eu/shop/deployment/n%d", i), "{}");
	scan(w);
	for (unsigned i = 0; i < 10; i++)
		ask(w, arena_printf(w->arena, "a%u", i), 1);
	assert_int_equal(grants(w), LESSOR_AT_ONCE);
	for (size_t i = 0; i < LESSOR_AT_ONCE; i++)
		of[w->grants[i].lessee->agent[1] - '0']++;
	for (unsigned i = 0; i < 10; i++)
		assert_in_range(of[i], 10, 45);
}

static void
the_same_agent_is_chosen_whoever_spoke_first(void **state)
{
	struct world *w = *state;
	const char *first;

	ask(w, "a", 1);
	ask(w, "b", 1);
	ask(w, "c", 1);
	assert_int_equal(grants(w), 1);
	first = arena_strdup(w->arena, w->grants[0].lessee->agent);
	lead(w, false);
	lead(w, true);
	pass(w, LESSOR_ID_MS + 500);
	ask(w, "c", 1);
	ask(w, "b", 1);
	ask(w, "a", 1);
	assert_int_equal(grants(w), 1);
	assert_string_equal(w->grants[0].lessee->agent, first);
}

/* -- how long it is safe --------------------------------------------------------- */

static void
another_gets_it_only_when_the_holder_must_have_ended(void **state)
{
	struct world *w = *state;
	uint64_t token = hold(w, "a");

	pass(w, 2000);
	assert_true(confirm(w, "a", token));
	pass(w, OVER_MS);
	ask(w, "b", 1);
	assert_int_equal(grants(w), 0);
	pass(w, 1);
	assert_int_equal(grants(w), 1);
	assert_string_equal(w->grants[0].lessee->agent, "b");
}

static void
a_lease_is_confirmed_to_its_holder_under_its_token_alone(void **state)
{
	struct world *w = *state;
	uint64_t token = hold(w, "a");

	assert_true(confirm(w, "a", token));
	assert_false(confirm(w, "a", token - 1));
	assert_false(confirm(w, "a", 0));
	assert_false(confirm(w, "b", token));
	assert_null(lessor_confirm(&w->lessor, agent(w, "a"),
	    STR("eu/shop/deployment/none"), token, w->now_ns));
}

static void
a_target_without_a_holder_is_confirmed_to_nobody(void **state)
{
	struct world *w = *state;

	assert_false(confirm(w, "", 0));
	assert_false(confirm(w, "a", 0));
}

static void
a_holder_whose_labels_changed_is_not_confirmed(void **state)
{
	struct world *w = *state;
	uint64_t token = hold(w, "a");
	struct lessee *changed = agent_with(w, "a", "{\"region\":\"eu\","
	    "\"labels\":{\"role\":\"web\"},\"actuates\":[\"*\"]}");

	assert_null(lessor_confirm(&w->lessor, changed, STR(PAY), token,
	    w->now_ns));
	assert_true(confirm(w, "a", token));
}

/* Invariant 1. */
static void
once_another_was_proposed_the_holder_is_never_confirmed(void **state)
{
	struct world *w = *state;
	uint64_t token = hold(w, "a");

	pass(w, OVER_MS + 1);
	ask(w, "b", 1);
	assert_int_equal(grants(w), 1);
	lessor_proposed(w->grants[0].leased);
	assert_false(confirm(w, "a", token));
	/* Nobody knows whether it was made: it may be in the log yet. */
	lessor_granted(&w->lessor, leased(w, PAY), NULL, 0, 0, w->now_ns);
	assert_false(confirm(w, "a", token));
	scan(w);
	assert_false(confirm(w, "a", token));
}

static void
a_grant_that_was_made_after_all_is_read_from_the_row(void **state)
{
	struct world *w = *state;

	ask(w, "a", 1);
	assert_int_equal(grants(w), 1);
	lessor_proposed(w->grants[0].leased);
	lessor_granted(&w->lessor, w->grants[0].leased, NULL, 0, 0,
	    w->now_ns); /* timed out */
	w->rows[0].lease = (struct row_lease){ .known = true,
		.agent = STR("a"), .token = 77, .hold_ms = 6000 };
	scan(w);
	assert_true(confirm(w, "a", 77));
	assert_int_equal(grants(w), 0);
}

static void
a_reading_begun_before_a_grant_does_not_undo_it(void **state)
{
	struct world *w = *state;
	struct row_target before = w->rows[0];
	uint64_t token, number;

	lessor_scan_begin(&w->lessor, w->now_ns, w->revision, 1);
	number = w->lessor.scans;
	token = hold(w, "a");
	lessor_scan_end(&w->lessor, number, w->lessor.epoch, &before, 1,
	    w->now_ns);
	assert_true(confirm(w, "a", token));
	assert_int_equal(grants(w), 0);
}

static void
a_target_is_held_while_its_holder_may_act(void **state)
{
	struct world *w = *state;

	assert_false(lessor_is_confirmed(leased(w, PAY), w->now_ns));
	hold(w, "a");
	pass(w, WIRE_LEASE_GIVE_UP_MS - 1);
	assert_true(lessor_is_confirmed(leased(w, PAY), w->now_ns));
	pass(w, 1);
	assert_false(lessor_is_confirmed(leased(w, PAY), w->now_ns));
}

static void
how_long_a_hook_may_run_says_the_operator(void **state)
{
	struct world *w = *state;

	ask(w, "a", 1);
	agent(w, "a")->hook_ms = UINT32_MAX;
	assert_int_equal(grants(w), 1);
	assert_int_equal(w->grants[0].hold_ms,
	    WIRE_LEASE_GIVE_UP_MS + LESSOR_HOOK_MS);
}

/* -- who leads --------------------------------------------------------------------- */

/* Invariant 2. */
static void
a_new_leader_waits_as_if_the_holder_had_just_been_confirmed(void **state)
{
	struct world *w = *state;

	hold(w, "a");
	pass(w, OVER_MS * 2);
	lead(w, false);
	pass(w, OVER_MS * 2);
	lead(w, true);
	pass(w, OVER_MS);
	ask(w, "b", 1);
	assert_int_equal(grants(w), 0);
	pass(w, 1);
	assert_int_equal(grants(w), 1);
}

static void
who_was_deposed_and_elected_between_two_polls_is_a_new_leader(void **state)
{
	struct world *w = *state;

	hold(w, "a");
	w->now_ns += OVER_MS * NS_PER_MS; /* another confirmed it until now */
	lead(w, true);
	ask(w, "b", 1);
	assert_int_equal(grants(w), 0);
	pass(w, OVER_MS + 1);
	ask(w, "b", 1);
	assert_int_equal(grants(w), 1);
}

static void
who_does_not_lead_or_has_not_read_grants_nothing(void **state)
{
	struct world *w = *state;

	lead(w, false);
	ask(w, "a", 1);
	assert_int_equal(grants(w), 0);
	assert_false(lessor_is_sure(&w->lessor, w->now_ns));
	w->leads = true;
	pass(w, 500);
	ask(w, "a", 1);
	assert_int_equal(grants(w), 0);
	assert_false(lessor_is_sure(&w->lessor, w->now_ns));
	scan(w);
	assert_true(lessor_is_sure(&w->lessor, w->now_ns));
}

/* Invariant 3. */
static void
who_stood_still_is_unsure_for_two_elections(void **state)
{
	struct world *w = *state;

	assert_true(lessor_is_sure(&w->lessor, w->now_ns));
	w->now_ns += (LESSOR_PAUSE_MS + 1) * NS_PER_MS;
	assert_false(lessor_is_sure(&w->lessor, w->now_ns)); /* no poll yet */
	pass(w, 1);
	assert_false(lessor_is_sure(&w->lessor, w->now_ns));
	pass(w, 2 * ELECTION_MS - 1);
	assert_false(lessor_is_sure(&w->lessor, w->now_ns));
	pass(w, 1);
	assert_true(lessor_is_sure(&w->lessor, w->now_ns));
}

static void
answers_and_readings_of_another_term_are_dropped(void **state)
{
	struct world *w = *state;
	uint64_t epoch = w->lessor.epoch, number;

	lessor_scan_begin(&w->lessor, w->now_ns, w->revision, 1);
	number = w->lessor.scans;
	w->leads = false;
	pass(w, 500);
	w->leads = true;
	w->term++;
	pass(w, 500);
	assert_int_equal(w->gone, 1);
	assert_null(lessor_target(&w->lessor, epoch, STR(PAY)));
	lessor_scan_end(&w->lessor, number, epoch, w->rows, 1, w->now_ns);
	assert_null(leased(w, PAY));
	assert_false(lessor_is_sure(&w->lessor, w->now_ns));
	scan(w);
	assert_non_null(leased(w, PAY));
	assert_null(lessor_target(&w->lessor, epoch, STR(PAY)));
}

/* -- whose an id is -------------------------------------------------------------- */

/* Invariant 4. */
static void
the_second_process_with_an_id_is_turned_away(void **state)
{
	struct world *w = *state;

	assert_int_equal(ask(w, "a", 1), LESSOR_OURS);
	pass(w, 100);
	assert_int_equal(ask(w, "a", 2), LESSOR_WAITS);
	for (int i = 0; i < 20; i++) {
		pass(w, 900);
		assert_int_equal(ask(w, "a", 1), LESSOR_OURS);
		pass(w, 100);
		assert_int_equal(ask(w, "a", 2), LESSOR_TAKEN);
	}
}

static void
a_start_that_follows_another_is_no_second_process(void **state)
{
	struct world *w = *state;

	assert_int_equal(ask(w, "a", 1), LESSOR_OURS);
	pass(w, 200);
	assert_int_equal(ask(w, "a", 2), LESSOR_WAITS);
	/* What the first had said before it was killed. */
	assert_int_equal(ask(w, "a", 1), LESSOR_OURS);
	for (int i = 0; i < LESSOR_ID_MS / 1000; i++) {
		pass(w, 1000);
		/* It may be killed again, too. */
		assert_int_equal(ask(w, "a", i < 2 ? 2 : 3), LESSOR_WAITS);
	}
	pass(w, 1000);
	assert_int_equal(ask(w, "a", 3), LESSOR_OURS);
}

static void
an_id_is_free_when_its_process_was_silent(void **state)
{
	struct world *w = *state;

	ask(w, "a", 1);
	pass(w, LESSOR_ID_MS);
	assert_int_equal(ask(w, "a", 2), LESSOR_WAITS);
	pass(w, 1);
	assert_int_equal(ask(w, "a", 2), LESSOR_OURS);
	assert_int_equal(ask(w, "a", 1), LESSOR_WAITS);
}

static void
who_says_goodbye_leaves_its_id_to_the_next_start(void **state)
{
	struct world *w = *state;

	ask(w, "a", 1);
	lessor_bye(&w->lessor, STR("a"), 2); /* another's goodbye */
	lessor_bye(&w->lessor, STR("a"), 0);
	lessor_bye(&w->lessor, STR("nobody"), 1);
	assert_int_equal(ask(w, "a", 2), LESSOR_WAITS);
	lessor_bye(&w->lessor, STR("a"), 1);
	assert_int_equal(grants(w), 0); /* and gets no lease */
	assert_int_equal(ask(w, "a", 2), LESSOR_OURS);
}

static void
a_new_leader_gives_an_id_to_whom_it_surely_belongs(void **state)
{
	struct world *w = *state;
	struct lessee *fresh;

	lead(w, false);
	lead(w, true);
	assert_int_equal(ask(w, "a", 1), LESSOR_UNSURE);
	/* It had the id under the leader before, and says so. */
	assert_int_equal(lessor_take_id(&w->lessor, agent(w, "a"), 1, true,
	    w->now_ns), LESSOR_OURS);
	/* It enrolled since. */
	fresh = agent_with(w, "b", "{}");
	fresh->row.first = WALL_NS + w->now_ns;
	assert_int_equal(lessor_take_id(&w->lessor, fresh, 1, false, w->now_ns),
	    LESSOR_OURS);
	pass(w, LESSOR_ID_MS + 500);
	assert_int_equal(ask(w, "c", 1), LESSOR_OURS);
}

static void
agents_beyond_the_limit_are_not_remembered(void **state)
{
	struct world *w = *state;
	char name[16];

	for (int i = 0; i < LESSOR_AGENTS_MAX; i++) {
		IGNORE_RESULT(snprintf(name, sizeof(name), "a%d", i));
		assert_non_null(lessor_agent(&w->lessor, str_from_c(name)));
	}
	assert_null(lessor_agent(&w->lessor, STR("one more")));
	assert_non_null(lessor_agent(&w->lessor, STR("a7")));
}

/* -- what was done --------------------------------------------------------------- */

static bool
is_news(struct world *w, uint64_t revision, bool lost, bool *ret_lost)
{
	*ret_lost = lost;
	return lessor_is_news(leased(w, PAY), revision, ret_lost);
}

static void
what_was_done_is_told_once(void **state)
{
	struct world *w = *state;
	bool lost;

	hold(w, "a");
	assert_true(is_news(w, 5, false, &lost));
	lessor_told(leased(w, PAY), 5, false);
	assert_false(is_news(w, 5, false, &lost));
	assert_false(is_news(w, 4, false, &lost));
	assert_true(is_news(w, 6, false, &lost));
	lessor_untold(leased(w, PAY)); /* the log did not take it */
	assert_true(is_news(w, 5, false, &lost));
}

static void
what_did_not_last_is_told_once_as_lost(void **state)
{
	struct world *w = *state;
	bool lost;

	hold(w, "a");
	lessor_told(leased(w, PAY), 5, false);
	assert_false(is_news(w, 4, true, &lost)); /* not what stands */
	assert_true(is_news(w, 5, true, &lost));
	assert_true(lost);
	lessor_told(leased(w, PAY), 5, true);
	assert_false(is_news(w, 5, true, &lost));
	/* What is new is told as done, not as lost. */
	assert_true(is_news(w, 6, true, &lost));
	assert_false(lost);
}

static void
who_loses_its_lease_has_no_news(void **state)
{
	struct world *w = *state;
	bool lost;

	hold(w, "a");
	lessor_proposed(leased(w, PAY));
	assert_false(is_news(w, 9, false, &lost));
}

static void
what_the_row_says_was_done_is_no_news(void **state)
{
	struct world *w = *state;
	bool lost;

	hold(w, "a");
	w->rows[0].done.revision = 8;
	scan(w);
	assert_false(is_news(w, 8, false, &lost));
	assert_true(is_news(w, 9, false, &lost));
}

/* -- reading the state --------------------------------------------------------------- */

static void
the_rows_are_read_when_the_state_went_on_but_not_too_often(void **state)
{
	struct world *w = *state;
	const struct lessor *lessor = &w->lessor;

	scan(w);
	w->now_ns += LESSOR_SCAN_MS * NS_PER_MS;
	assert_false(lessor_scan_due(lessor, w->now_ns, w->revision, 1));
	assert_true(lessor_scan_due(lessor, w->now_ns, w->revision + 1, 1));
	assert_true(lessor_scan_due(lessor, w->now_ns, w->revision, 2));
	assert_false(lessor_scan_due(lessor, w->now_ns - 1, w->revision + 1,
	    1));
	lead(w, false);
	w->now_ns += (LESSOR_SCAN_HERE_MS - 1) * NS_PER_MS;
	assert_false(lessor_scan_due(lessor, w->now_ns, w->revision + 1, 1));
	w->now_ns += NS_PER_MS;
	assert_true(lessor_scan_due(lessor, w->now_ns, w->revision + 1, 1));
}

static void
who_begins_to_lead_reads_at_once(void **state)
{
	struct world *w = *state;

	scan(w);
	w->leads = false;
	pass(w, 1);
	assert_true(lessor_scan_due(&w->lessor, w->now_ns, w->revision, 1));
}

static void
a_target_that_was_removed_is_forgotten_after_its_grant(void **state)
{
	struct world *w = *state;

	ask(w, "a", 1);
	assert_int_equal(grants(w), 1);
	lessor_proposed(leased(w, PAY));
	w->n_rows = 0;
	scan(w);
	assert_non_null(leased(w, PAY)); /* the answer comes yet */
	lessor_granted(&w->lessor, leased(w, PAY), NULL, 0, 0, w->now_ns);
	scan(w);
	assert_null(leased(w, PAY));
	assert_int_equal(w->gone, 1);
}

#define WITH_WORLD(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		WITH_WORLD(an_agent_that_fits_gets_the_lease),
		WITH_WORLD(an_agent_of_other_labels_region_or_hook_gets_none),
		WITH_WORLD(an_agent_that_was_silent_for_a_while_gets_none),
		WITH_WORLD(an_agent_that_is_gone_is_forgotten),
		WITH_WORLD(one_grant_is_on_its_way_at_a_time),
		WITH_WORLD(no_agent_gets_more_leases_than_it_may_have),
		WITH_WORLD(leases_are_spread_over_agents_and_few_at_once),
		WITH_WORLD(the_same_agent_is_chosen_whoever_spoke_first),
		WITH_WORLD(
		    another_gets_it_only_when_the_holder_must_have_ended),
		WITH_WORLD(
		    a_lease_is_confirmed_to_its_holder_under_its_token_alone),
		WITH_WORLD(a_target_without_a_holder_is_confirmed_to_nobody),
		WITH_WORLD(a_holder_whose_labels_changed_is_not_confirmed),
		WITH_WORLD(
		    once_another_was_proposed_the_holder_is_never_confirmed),
		WITH_WORLD(
		    a_grant_that_was_made_after_all_is_read_from_the_row),
		WITH_WORLD(a_reading_begun_before_a_grant_does_not_undo_it),
		WITH_WORLD(a_target_is_held_while_its_holder_may_act),
		WITH_WORLD(how_long_a_hook_may_run_says_the_operator),
		WITH_WORLD(
		    a_new_leader_waits_as_if_the_holder_had_just_been_confirmed),
		WITH_WORLD(
		    who_was_deposed_and_elected_between_two_polls_is_a_new_leader),
		WITH_WORLD(who_does_not_lead_or_has_not_read_grants_nothing),
		WITH_WORLD(who_stood_still_is_unsure_for_two_elections),
		WITH_WORLD(answers_and_readings_of_another_term_are_dropped),
		WITH_WORLD(the_second_process_with_an_id_is_turned_away),
		WITH_WORLD(a_start_that_follows_another_is_no_second_process),
		WITH_WORLD(an_id_is_free_when_its_process_was_silent),
		WITH_WORLD(who_says_goodbye_leaves_its_id_to_the_next_start),
		WITH_WORLD(a_new_leader_gives_an_id_to_whom_it_surely_belongs),
		WITH_WORLD(agents_beyond_the_limit_are_not_remembered),
		WITH_WORLD(what_was_done_is_told_once),
		WITH_WORLD(what_did_not_last_is_told_once_as_lost),
		WITH_WORLD(who_loses_its_lease_has_no_news),
		WITH_WORLD(what_the_row_says_was_done_is_no_news),
		WITH_WORLD(
		    the_rows_are_read_when_the_state_went_on_but_not_too_often),
		WITH_WORLD(who_begins_to_lead_reads_at_once),
		WITH_WORLD(
		    a_target_that_was_removed_is_forgotten_after_its_grant),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
