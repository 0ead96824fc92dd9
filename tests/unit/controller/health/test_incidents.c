/* Tests the cause that an incident names, its notification, and the folding of many problems, on an
 * injected clock. tests/bench/harm/bench_causes.c does the first two for random services. */
#include "unit/controller/fixture.h"

#include "controller/notify/outbox.h"

#define WEB "eu/shop/deployment/web"

static struct tick_result web; /* the result of every tick, for each of the targets */
static struct pipeline_observed observed;
static const char *waits_for;
static int n_targets, per_namespace, concurrency;
static struct outbox outbox;
static struct receiver_row receiver;
static const char *messages; /* "+TYPE" for each start and "-TYPE" for each end */
static int64_t now_s = 1800000000;

int64_t __wrap_clock_mono_ns(void);
int64_t __wrap_clock_wall_ns(void);

int64_t
__wrap_clock_mono_ns(void)
{
	return now_s * NS_PER_S;
}

int64_t
__wrap_clock_wall_ns(void)
{
	return now_s * NS_PER_S;
}

static void
get_status(struct cluster_status *ret)
{
	*ret = (struct cluster_status){ .id = 1,
		.leader_id = 1,
		.n_members = 1,
		.is_elected = true,
		.members = { { .id = 1,
		    .connected = true,
		    .clock_ms = (clock_wall_ns() - clock_system_ns()) / NS_PER_MS } } };
}

static const char *
target_key(int i)
{
	return i == 0 ? WEB :
			arena_printf(m.f->arena, "eu/%s/deployment/s%d",
			    i < per_namespace ? "shop" : "mail", i);
}

static void
tick(void)
{
	const struct tick_calls *r = &web.reading;

	web.input = json(m.f,
	    "{\"metrics\":{\"request_rate\":%g,\"error_rate\":%g,\"p99_latency_ms\":%g,"
	    "\"slow_rate\":%g},\"capacity\":{\"waits_for\":%s},\"forecast\":{\"horizon_s\":60},"
	    "\"spec\":{\"concurrency\":%d}}",
	    r->rate, r->failed_share, 2000 * r->latency_s, r->slow_share, waits_for, concurrency);
	if (strcmp(waits_for, "null") == 0)
		web.input = value_object_without(m.f->arena, web.input, value_string_c("capacity"));
	for (int i = 0; i < n_targets; i++)
		status_cache_update_target(m.seen, str_from_c(target_key(i)), now_s, &web,
		    &observed);
	web.before = web.desired;
	status_cache_sweep(m.seen, ROW_TARGET, now_s);
	status_cache_sweep(m.seen, ROW_CIRCUIT, now_s);
}

static void
deliver(void)
{
	struct outbox_batch batch = { 0 };

	outbox_update(&outbox, &receiver,
	    &(struct outbox_input){ health_folded_problems(m.health), m.health, true,
		clock_mono_ns(), clock_wall_ns() });
	outbox_take_changes(&outbox, m.f->arena);
	if (!outbox_next(&outbox, false, 0, &batch))
		return;
	for (size_t i = 0; i < batch.n; i++)
		messages = arena_printf(m.f->arena, "%s%s" STR_FMT, messages,
		    batch.kind == BATCH_FIRING ? "+" : "-", STR_ARG(batch.items[i]->problem.type));
	outbox_acknowledge(&batch, 0);
}

/* Lets the time pass, and returns all texts of the problems at its end, one problem in each line. */
static const char *
after(int seconds)
{
	struct problem_list list;
	const char *text = "";

	for (; seconds > 0; seconds -= 5) {
		now_s += 5;
		m.f->now = now_s * NS_PER_S;
		if (now_s % 10 == 0)
			tick();
		deliver();
	}
	list = health_folded_problems(m.health);
	for (const struct problem *p = list.items; list.n-- > 0; p++)
		text = arena_printf(m.f->arena, "%s%s%s: %s. %s %s", text, text[0] ? "\n" : "",
		    problem_types[p->type].name, p->summary, p->cause, p->remedy);
	return text;
}

/* Asserts that there is one problem, which has all of the texts, up to a NULL. */
static void
expect_one(const char *text, ...)
{
	va_list args;

	if (strchr(text, '\n') != NULL)
		fail_msg("there are several problems: %s", text);
	va_start(args, text);
	for (const char *part; (part = va_arg(args, const char *)) != NULL;)
		if (strstr(text, part) == NULL)
			fail_msg("\"%s\" is not in: %s", part, text);
	va_end(args);
}

static void
set_calls(double rate, double failed_share, double latency_s)
{
	web.reading = (struct tick_calls){
		.is_known = true, .rate = rate, .failed_share = failed_share, .latency_s = latency_s
	};
	web.symptom = failed_share > 0 || latency_s > 1 ? SYMPTOM_AT_LIMIT : SYMPTOM_NONE;
}

static void
set_size(uint32_t proposed, uint32_t desired, uint32_t existing, uint32_t ready)
{
	web.proposed = proposed;
	web.desired = desired;
	observed = (struct pipeline_observed){
		.known = true, .replicas = existing, .ready_known = true, .ready = ready
	};
}

static int
open_all(void **state)
{
	member_open_with_commands(state);
	m.get_status = get_status;
	web = (struct tick_result){ .before = 4,
		.guard = "",
		.evidence.warm = true,
		.spec = { .min = 1,
		    .max = 20,
		    .version = 1,
		    .enforcing = true,
		    .self_tuning = true,
		    .states_capacity = true } };
	set_calls(40, 0, 0.2);
	set_size(4, 4, 4, 4);
	waits_for = "null";
	concurrency = 3;
	n_targets = per_namespace = 1;
	outbox = (struct outbox){ 0 };
	receiver = (struct receiver_row){ .region = STR("eu") };
	messages = "";
	put_target(m.f, WEB, 1, 20);
	assert_string_equal(after(200), "");
	return 0;
}

static int
close_all(void **state)
{
	outbox_fini(&outbox);
	return member_close(state);
}

TEST_FIXTURE(open_all, close_all);

static void
begin_surge(void)
{
	set_calls(120, 0.5, 2);
	set_size(12, 12, 12, 4);
}

/* Causes */

TEST(surge_that_replicas_cure_is_one_problem_and_no_notification)
{
	begin_surge();
	web.evidence.n_missing_metrics = 1;
	web.evidence.missing_metrics = "p99_latency_ms is missing";
	expect_one(after(20), "high_error_rate: web fails 50% of its calls",
	    "more calls: at least 60 per second instead of 40", "from 4 to 12, and 4 are ready",
	    "metrics are missing meanwhile", NULL);
	(void)after(90);
	set_size(12, 12, 12, 12);
	(void)after(50);
	set_calls(120, 0, 0.2);
	web.evidence = (struct decision_evidence){ .warm = true };
	assert_string_equal(after(200), "");
	assert_string_equal(messages, "");
}

TEST(surge_that_replicas_do_not_cure_is_sent)
{
	begin_surge();
	set_size(12, 12, 12, 12);
	(void)after(130);
	assert_string_equal(messages, "+high_error_rate");
}

TEST(slower_calls_at_the_maximum_get_no_advice_to_raise_it)
{
	const char *text;

	set_calls(30, 0, 2);
	(void)after(10);
	set_calls(110, 0.7, 3); /* The retries are no load. */
	set_size(40, 20, 20, 20);
	text = after(30);
	expect_one(text, "target_at_max: web fails 70%", "slower: 2 s instead of 200 ms",
	    "max of 20", "such as a database", NULL);
	assert_true(strstr(text, "aise") == NULL && strstr(text, "more calls") == NULL);
}

TEST(release_is_named_only_if_it_came_first)
{
	observed.rolling = true;
	(void)after(30);
	observed.rolling = false;
	set_calls(30, 0, 2);
	expect_one(after(20), "web is slow", "A release began at 2027-", "Roll back", NULL);
	set_calls(40, 0, 0.2);
	assert_string_equal(after(1000), "");
	set_calls(30, 0, 2);
	(void)after(60);
	observed.rolling = true; /* This one is the attempt at a repair. */
	assert_null(strstr(after(20), "release"));
}

TEST(retries_alone_name_no_cause_but_what_has_changed)
{
	set_calls(120, 0.9, 2);
	expect_one(after(20), "Regent cannot tell why",
	    "120 calls/s of 2 s on 4 replicas, and had 40 calls/s of 200 ms on 4 replicas", NULL);
}

TEST(more_calls_for_idle_replicas_do_not_explain_errors)
{
	concurrency = 30;
	set_calls(80, 0.2, 0.2);
	expect_one(after(60), "cannot tell why", NULL);
}

TEST(slower_calls_that_are_fast_again_have_ended)
{
	set_calls(30, 0.5, 2);
	(void)after(60);
	set_calls(40, 0.2, 0.2);
	expect_one(after(20), "have become slower", "That has ended", NULL);
}

TEST(limit_that_has_ended_is_not_quoted)
{
	set_calls(40, 0.3, 0.2);
	set_size(30, 20, 20, 20);
	expect_one(after(40), "max of 20", NULL);
	set_size(8, 8, 8, 8);
	assert_null(strstr(after(10), "max of 20"));
}

TEST(cold_replicas_after_plain_errors_are_no_slower_calls)
{
	set_calls(40, 0.5, 0.2);
	(void)after(20);
	set_size(8, 8, 8, 8);
	set_calls(40, 0.5, 0.6);
	expect_one(after(100), "cannot tell why", NULL);
}

TEST(new_leader_says_that_it_cannot_compare)
{
	status_cache_clear(m.seen);
	begin_surge();
	expect_one(after(20), "cannot tell why", "no earlier measurement", NULL);
}

TEST(broken_replica_is_an_incident_even_below_the_error_threshold)
{
	set_calls(40, 0.03, 0.2);
	web.symptom = SYMPTOM_NONE;
	web.replacement.replica = "One replica, web-7, fails all of its calls.";
	web.replacement.action = "Regent has started a replacement.";
	web.replacement.is_replacing = true;
	expect_one(after(200),
	    "web fails 3% of its calls. One replica, web-7, fails all of its "
	    "calls. Regent has started a replacement.",
	    NULL);
	assert_string_equal(messages, "");
	web.replacement.is_replacing = false;
	(void)after(20);
	assert_string_equal(messages, "+target_overloaded");
}

TEST(suspected_replica_is_not_taken_for_slower_calls)
{
	set_calls(40, 0, 2);
	web.replacement.has_suspect = true;
	expect_one(after(30), "cannot tell why", "Regent keeps it at 4 replicas", NULL);
	web.replacement.has_suspect = false;
	expect_one(after(10), "have become slower", NULL);
}

TEST(replica_stays_the_cause_while_the_metrics_lag)
{
	set_calls(40, 0.25, 0.2);
	web.replacement.replica = "One replica, web-7, fails all of its calls.";
	(void)after(60);
	web.replacement.replica = NULL;
	expect_one(after(30), "web-7, fails all of its calls. That has ended", NULL);
	expect_one(after(30), "cannot tell why", NULL); /* The failures have not fallen. */
}

TEST(caller_at_its_maximum_is_not_told_to_raise_it)
{
	set_calls(30, 0, 2);
	set_size(40, 20, 20, 20);
	waits_for = "\"eu/shop/database/db\"";
	expect_one(after(30), "eu/shop/database/db, which is in trouble", "Repair that service",
	    NULL);
}

TEST(limit_is_the_cause_if_more_calls_press_against_it)
{
	web.spec.max = 4;
	set_calls(120, 0.5, 2);
	set_size(12, 4, 4, 4);
	expect_one(after(30), "target_at_max: web fails 50%", "more calls", "max of 4", "raise max",
	    NULL);
}

/* Its problem stays for three more ticks, in which the diagnosis has no cause. */
TEST(limit_that_lets_go_stays_the_cause_of_a_target_without_trouble)
{
	const char *capped;

	web.spec.max = 4;
	web.guard = "bounds";
	web.reading = (struct tick_calls){ 0 };
	set_size(8, 4, 4, 4);
	capped = after(60);
	expect_one(capped, "capped at its max of 4 replicas. The policy recommends 8", NULL);
	web.guard = "";
	set_size(4, 4, 4, 4);
	assert_string_equal(after(20), capped);
	assert_string_equal(after(40), "");
}

/* A floor or a guard can ask for more replicas than the policy's proposal. */
TEST(budget_is_the_cause_even_if_the_proposal_fits_into_it)
{
	struct diagnosis diagnosis = { 0 };

	web.guard = "budget";
	set_size(13, 13, 13, 13);
	diagnosis_update(&diagnosis, &web,
	    &(struct diagnosis_input){ .tick_s = now_s, .ready = 13, .existing = 13 });
	assert_int_equal(diagnosis.cause, CAUSE_LIMIT);
}

TEST(platform_and_replicas_that_do_not_start_are_told_apart)
{
	begin_surge();
	observed.replicas = 4;
	expect_one(after(150), "runs only 4 of the 12 replicas", "quotas", NULL);
	observed.replicas = 12;
	expect_one(after(20), "more calls", "4 are ready", NULL);
	expect_one(after(200), "8 of 12 are not ready", NULL);
	web.stuck = true;
	expect_one(after(20), "target_stuck: web fails 50%", "not coming up", NULL);
	assert_string_equal(messages, "+high_error_rate+target_stuck");
}

TEST(slow_calls_beside_free_workers_are_not_healthy)
{
	web.spec.slo_ms = 500;
	set_calls(40, 0, 0.9);
	web.reading.slow_share = 0.93;
	expect_one(after(30), "web misses its SLO of 500 ms", "900 ms instead of 200 ms", NULL);
}

/* Changes */

/* Lets a change that was just made cut the size to 1. */
static const char *
after_cut(void)
{
	web.spec.version += 2;
	web.guard = "at_most";
	set_size(4, 1, 1, 1);
	(void)after(10);
	set_calls(40, 0.6, 2);
	return after(20);
}

static void
become_viewer_of(const char *space)
{
	m.rbac_enforced = true;
	does(m.f, STATE_GRANT_ROLE,
	    json(m.f,
		"{\"principal\":\"1000@1\",\"region\":\"eu\",\"namespace\":\"%s\","
		"\"role\":\"viewer\"}",
		space));
}

TEST(author_of_a_rollout_is_who_has_started_it)
{
	push(m.f, "eu", 'a', true);
	push(m.f, "eu", 'b', false);
	does(m.f, STATE_START_ROLLOUT, json(m.f, "{\"region\":\"eu\",\"version\":2}"));
	m.f->principal = "regentd@1";
	does(m.f, STATE_PROMOTE_ROLLOUT, json(m.f, "{\"region\":\"eu\",\"note\":\"passed\"}"));
	expect_one(after_cut(), "version 2 of the bundle", "made by 1000@1", NULL);
}

TEST(bundle_is_named_with_its_author_but_not_to_a_team)
{
	push(m.f, "eu", 'a', true);
	expect_one(after_cut(),
	    "fallen from 4, because version 1 of the bundle of eu was activated", "made by ",
	    "regent bundle rollback --region eu", NULL);
	become_viewer_of("shop");
	assert_true(report_has("bundle of eu") && !report_has("made by"));
}

TEST(change_that_is_undone_stays_the_cause_and_is_not_sent)
{
	push(m.f, "eu", 'a', true);
	(void)after_cut();
	(void)after(50);
	web.spec.version += 2;
	web.guard = "";
	set_size(4, 4, 4, 1);
	(void)after(20);
	set_size(4, 4, 4, 4);
	expect_one(after(40), "bundle of eu", "That has ended", "Wait for", NULL);
	set_calls(40, 0, 0.2);
	assert_string_equal(after(200), "");
	assert_string_equal(messages, "");
}

TEST(change_just_after_a_cured_surge_is_a_new_cause)
{
	begin_surge();
	(void)after(30);
	set_size(12, 12, 12, 12);
	set_calls(120, 0, 0.2);
	(void)after(40);
	push(m.f, "eu", 'a', true);
	web.spec.version += 2;
	web.guard = "at_most";
	set_size(12, 1, 1, 1);
	(void)after(10);
	set_calls(120, 0.9, 2);
	expect_one(after(20), "fallen from 12, because version 1 of the bundle", NULL);
}

TEST(later_override_does_not_take_the_blame)
{
	put_target(m.f, WEB, 1, 1);
	(void)after_cut();
	(void)after(20);
	does(m.f, STATE_OVERRIDE_TARGET, json(m.f, "{\"key\":\"" WEB "\",\"replicas\":1}"));
	web.spec.overridden = true;
	assert_non_null(strstr(after(10), "fallen from 4, because its spec was changed"));
}

TEST(document_is_named)
{
	assert_int_equal(put_document(m.f, "eu", "limits", "{}", "")->code, OK);
	expect_one(after_cut(), "a document of eu was changed", "data rollback limits --region eu",
	    NULL);
	become_viewer_of("shop");
	assert_true(report_has("a document of eu") && !report_has("limits"));
}

TEST(spec_is_named)
{
	put_target(m.f, WEB, 1, 1);
	expect_one(after_cut(), "its spec was changed at 2027-", " by ", NULL);
}

TEST(override_is_named)
{
	does(m.f, STATE_OVERRIDE_TARGET, json(m.f, "{\"key\":\"" WEB "\",\"replicas\":1}"));
	web.spec.overridden = true;
	assert_non_null(strstr(after_cut(), "because it was overridden at"));
	assert_true(report_has("End the override with regent target release " WEB));
}

TEST(two_changes_at_once_are_both_named)
{
	push(m.f, "eu", 'a', true);
	put_target(m.f, WEB, 1, 19);
	expect_one(after_cut(), "bundle of eu was activated", ", or because its spec was changed",
	    NULL);
}

TEST(change_that_leaves_the_size_alone_is_not_blamed)
{
	push(m.f, "eu", 'a', true);
	web.spec.version += 2;
	(void)after(30);
	set_size(3, 3, 3, 3);
	(void)after(30);
	set_calls(40, 0.6, 0.2);
	expect_one(after(20), "cannot tell why", NULL);
}

/* Notifications */

TEST(incident_is_sent_once_after_two_minutes_whatever_its_type_becomes)
{
	set_calls(30, 0, 2);
	expect_one(after(110), "target_overloaded", NULL);
	assert_string_equal(messages, "");
	set_calls(30, 0.5, 2);
	expect_one(after(20), "high_error_rate", NULL);
	assert_string_equal(messages, "+high_error_rate");
	web.has_failed_trial = true;
	expect_one(after(300), "scale_out_ineffective", "did not help", NULL);
	web.has_failed_trial = false;
	set_calls(40, 0, 0.2);
	assert_string_equal(after(100), "");
	assert_string_equal(messages, "+high_error_rate-high_error_rate");
}

TEST(receiver_gets_the_incident_that_hides_a_problem_of_its_category)
{
	receiver.on = json(m.f, "[\"scaling\"]");
	set_calls(30, 0.5, 2);
	set_size(40, 20, 20, 20);
	(void)after(150);
	assert_string_equal(messages, "");
	web.has_failed_trial = true;
	(void)after(20);
	assert_string_equal(messages, "+target_at_max");
}

/* Folding */

static void
lose_agent(int count, int in_shop)
{
	n_targets = count;
	per_namespace = in_shop;
	web.actuator = value_string_c("n1");
}

TEST(one_cause_for_many_targets_is_one_problem_and_one_notification)
{
	lose_agent(60, 3);
	expect_one(after(200), "actuator_missing", "like 59 other targets", "No agent n1",
	    "Affected: mail/s10, ", "and 50 more.", NULL);
	assert_true(report_has("\"count\":60") && report_has("\"eu/mail/deployment/s59\""));
	assert_int_equal(outbox.incidents.items[0]->problem.key.len, 0);
	assert_true(metric_value(m.rt.metrics, METRIC_PROBLEMS, "actuator_missing", "warning") ==
	    60);
	assert_string_equal(health_report_for_key(m.health, NULL, STR(WEB), m.f->arena)
				.problems[0]
				->summary,
	    "web has no actuator");
	n_targets = 2;
	(void)after(100);
	assert_string_equal(messages, "+actuator_missing");
	web.actuator = VALUE_UNDEF;
	assert_string_equal(after(30), "");
	assert_string_equal(messages, "+actuator_missing-actuator_missing");
}

TEST(target_that_joins_a_fold_after_its_notification_gets_its_own)
{
	lose_agent(6, 6);
	(void)after(200);
	n_targets = 7;
	expect_one(after(200), "like 6 other targets", NULL);
	assert_string_equal(messages, "+actuator_missing+actuator_missing");
	assert_true(str_eq_c(outbox.incidents.items[1]->problem.key, "eu/mail/deployment/s6"));
}

TEST(stopped_agent_stands_for_the_metrics_that_it_reported)
{
	does(m.f, STATE_REGISTER_AGENT, json(m.f, "{\"agent\":\"n1\",\"region\":\"eu\"}"));
	receiver.on = json(m.f, "[\"metrics-lost\"]");
	lose_agent(1, 1);
	web.evidence.n_missing_metrics = 1;
	web.evidence.missing_metrics = "request_rate is stale";
	assert_null(strstr(after(200), "metrics_lost"));
	assert_string_equal(messages, "+actuator_missing");
	web.evidence.lacks_query_result = true;
	assert_non_null(strstr(after(20), "metrics_lost"));
}

TEST(team_sees_only_its_part_of_a_fold)
{
	lose_agent(20, 3);
	(void)after(20);
	become_viewer_of("shop");
	assert_true(report_has("s2 has no actuator\"") && report_has("web has no actuator\""));
	assert_false(report_has("mail") || report_has("s3") || report_has("\"count\""));
	per_namespace = 6;
	(void)after(20);
	assert_true(report_has("\"count\":6") && report_has("\"key\":\"eu/shop/"));
	assert_false(report_has("mail") || report_has("s7"));
}

TEST(causes_fold_despite_their_measurements_but_not_across_agents)
{
	n_targets = 0;
	now_s += 10;
	for (int i = 0; i < 12; i++) {
		web.actuator = value_string_c(i % 2 == 0 ? "n1" : "n2");
		web.evidence.n_missing_metrics = 1;
		web.evidence.missing_metrics = arena_printf(m.f->arena, "jobs of %s is %d s old",
		    strrchr(target_key(i), '/') + 1, 90 + i);
		web.has_source_error = true;
		status_cache_update_target(m.seen, str_from_c(target_key(i)), now_s, &web,
		    &observed);
	}
	assert_true(report_has("\"count\":12"));
	assert_true(report_has("\"count\":6"));
	assert_false(report_has("has no actuator, like 11"));
}

TEST(one_bad_bundle_for_many_targets_is_one_incident)
{
	n_targets = 8;
	(void)after(200);
	push(m.f, "eu", 'a', true);
	expect_one(after_cut(), "like 7 other targets", "bundle of eu", NULL);
}

TEST(new_leader_does_not_resolve_a_fold)
{
	lose_agent(10, 10);
	(void)after(200);
	status_cache_clear(m.seen);
	(void)health_problems(m.health);
	web.spec.changed_s = now_s + 100; /* The problems are found, but not listed yet. */
	assert_string_equal(after(60), "");
	assert_string_equal(messages, "+actuator_missing");
}
