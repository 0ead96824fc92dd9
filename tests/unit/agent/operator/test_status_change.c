/* Tests which differences between the statuses of a custom resource are written, and how often. */
#include "agent/operator/status_change.h"
#include "base/clock.h"
#include "unit/harness.h"

static enum status_change
compare(const char *format, const char *before, const char *after)
{
	const char *slot = strstr(format, "%s"), *texts[] = { before, after };
	struct arena *arena = arena_new();
	struct value statuses[2];
	enum status_change change;

	for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
		char *json = arena_printf(arena, "%.*s%s%s", (int)(slot - format), format, texts[i],
		    slot + 2);

		for (char *c = json; (c = strchr(c, '\'')) != NULL;)
			*c = '"';
		assert_int_equal(value_from_json(arena, str_from_c(json), NULL, &statuses[i], NULL),
		    OK);
	}
	change = status_change_find(arena, statuses[0], statuses[1]);
	arena_free(arena);
	return change;
}

#define REASON "{'reason':'%s'}"
#define CONDITION(type) "{'conditions':[{'type':'" type "','message':'%s'}]}"
#define PROBLEM(type, field) "{'problems':[{'type':'" type "','" field "':'%s'}]}"

TEST(other_measurements_are_no_change)
{
	static const char *const rows[][3] = {
		{ REASON, "needs 1 replica (8 calls/s x 0.5 s)",
		    "needs 12 replicas (9.5 calls/s x 2 s)" },
		{ REASON, "latency is 900 ms.", "latency is 1.1 s." },
		{ REASON, "lag is -3, at 70%", "lag is 1.5e+06, at 9%" },
		{ CONDITION("Limited"), "load 5 (a.rego:3)", "load 71 (a.rego:3)" },
		{ PROBLEM("high_error_rate", "cause"), "6% failed", "50% failed" },
		{ PROBLEM("policy_warning", "summary"), "web: 5 jobs", "web: 1 job" },
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++)
		assert_int_equal(compare(rows[i][0], rows[i][1], rows[i][2]), STATUS_UNCHANGED);
}

TEST(other_words_rules_and_problems_are_new_details)
{
	static const char *const rows[][3] = {
		{ REASON, "the target receives no calls", "the load needs 2 replicas" },
		{ REASON, "a rule (a.rego:3)", "a rule (a.rego:31)" },
		{ REASON, "tier 1 gold", "tier 1 silver" },
		{ CONDITION("Healthy"), "no problem", "web has no metrics" },
		{ PROBLEM("target_at_max", "summary"), "capped at 4", "capped at 5" },
		{ "{%s}", "", "'problems':[{'type':'policy_warning'}]" },
		{ "{'rules':[{'matches':%s}]}", "0", "1" },
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++)
		assert_int_equal(compare(rows[i][0], rows[i][1], rows[i][2]), STATUS_NEW_DETAILS);
}

TEST(counts_and_readiness_are_a_new_state)
{
	assert_int_equal(compare("{'desiredReplicas':%s}", "2", "3"), STATUS_NEW_STATE);
	assert_int_equal(compare(CONDITION("Ready"), "version 1", "version 2"), STATUS_NEW_STATE);
	assert_int_equal(compare(CONDITION("Paused"), "by ann", "by bob"), STATUS_NEW_STATE);
}

/* The reference promises a write within a minute, and after three at once one in 45 s. */
TEST(details_that_flap_are_written_at_a_limited_pace)
{
	struct details_pace pace = { 0 };
	int64_t last_s = 0;
	unsigned n_writes = 0;

	for (int64_t now_s = 0; now_s < 3600; now_s++) {
		assert_true(now_s - last_s <= 45);
		if (!details_pace_allows(&pace, now_s * NS_PER_S))
			continue;
		details_pace_charge(&pace, now_s * NS_PER_S);
		last_s = now_s;
		n_writes++;
	}
	assert_in_range(n_writes, 3600 / 45, 3600 / 45 + 3);
}
