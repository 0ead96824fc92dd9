/* Tests of scenario parsing. */
#include "fixture.h"

static enum err
reads(struct arena *arena, const char *text, struct sim_scenarios *ret, struct diag *diag)
{
	*diag = (struct diag){ 0 };
	return sim_scenarios_read(arena, str_from_c(text), "s.yaml", ret, diag);
}

TEST(all_section_provides_defaults)
{
	struct arena *arena = arena_new();
	struct sim_scenarios all;
	struct diag diag;

	assert_int_equal(reads(arena,
			     "all: {load: 20, tries: 3}\n"
			     "scenarios:\n"
			     "  b: {about: a flood, load: 30, events: [{from: 5s, load: 2}]}\n"
			     "  a: {}\n",
			     &all, &diag),
	    OK);
	assert_int_equal(all.n, 2);
	assert_true(str_eq_c(all.items[0].name, "a"));
	assert_true(all.items[0].load == 20 && all.items[0].tries == 3);
	assert_true(all.items[1].load == 30 && all.items[1].tries == 3);
	assert_true(str_eq_c(all.items[1].about, "a flood"));
	/* The table's defaults apply last. */
	assert_true(all.items[0].timeout_s == 1);
	assert_int_equal(all.items[1].n_events, 1);
	assert_true(all.items[1].events[0].load == 2);
	assert_true(all.items[1].events[0].capacity == 1);
	arena_free(arena);
}

TEST(json_and_booleans_are_accepted)
{
	struct arena *arena = arena_new();
	struct sim_scenarios all;
	struct diag diag;

	assert_int_equal(
	    reads(arena,
		"{\"scenarios\": {\"a\": {\"retry_rejected\": true, \"events\": [{\"hangs\": "
		"true}, {\"refuses\": 1}]}}}",
		&all, &diag),
	    OK);
	assert_true(all.items[0].retry_rejected == 1);
	assert_true(all.items[0].events[0].hangs == 1);
	assert_true(all.items[0].events[1].refuses == 1);
	arena_free(arena);
}

TEST(errors_name_the_key)
{
	static const char *const cases[][2] = {
		{ "scenarios: {a: {lod: 1}}", "scenarios.a.lod: unknown key; did you mean load?" },
		{ "all: {load: fast}\nscenarios: {a: {}}", "all.load: must be a number" },
		{ "scenarios: {a: {agents: 0}}",
		    "scenarios.a.agents: must be an integer from 1 to 1000" },
		{ "scenarios: {a: {agents: 2.5}}",
		    "scenarios.a.agents: must be an integer from 1 to 1000" },
		{ "scenarios: {a: {timeout: 61s}}",
		    "scenarios.a: a load above 100000, or a timeout or added_latency above 60s, "
		    "needs the key workers" },
		{ "scenarios: {a: {timeout: 3601s}}",
		    "scenarios.a.timeout: 3601s is not between 50ms and 1h" },
		{ "scenarios: {a: {timeout: 5}}",
		    "scenarios.a.timeout: 5 needs a unit: ms, s, m, h or d" },
		{ "scenarios: {a: {load: true}}", "scenarios.a.load: must be a number" },
		{ "scenarios: {a: {events: [{}, {hang: 1}]}}",
		    "scenarios.a.events[1].hang: unknown key; did you mean hangs?" },
		{ "scenarios: {a: {events: [{from: 9s, to: 9s}]}}",
		    "scenarios.a.events[0]: `to` must be after `from`" },
		{ "scenarios: {a: {events: 1}}",
		    "scenarios.a.events: must be an array of at most 32 events" },
		{ "scenarios: {a: {duration: 60s}}",
		    "scenarios.a: expected from < to <= duration, got 60s, 660s and 60s" },
		{ "scenarios: {a: 1}", "scenarios.a: must be an object" },
		{ "scenarios: {a: {about: 1}}", "scenarios.a.about: must be a string" },
		{ "scenarios: {a: {circuit: {settings: {window: 1s}}}}",
		    "scenarios.a.circuit: window: 1s is not between 10s and 1h" },
		{ "scenarios: {a: {target: 1}}", "scenarios.a.target: must be an object" },
		{ "scenario: {}", "scenario: unknown key; expected all or scenarios" },
		{ "scenarios: {}", "scenarios: must be an object of 1 to 1000 scenarios" },
		{ "", "scenarios: must be an object of 1 to 1000 scenarios" },
	};
	struct arena *arena = arena_new();
	struct sim_scenarios all;
	struct diag diag;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		assert_int_equal(reads(arena, cases[i][0], &all, &diag), ERR_INVAL);
		assert_string_equal(diag.text, cases[i][1]);
		assert_string_equal(diag.file, "s.yaml");
	}
	assert_int_equal(reads(arena, "a: [", &all, &diag), ERR_SYNTAX);
	arena_free(arena);
}

TEST(errors_give_the_line)
{
	static const struct {
		const char *text;
		unsigned row;
	} cases[] = {
		{ "scenarios:\n  a:\n    load: 1\n    lod: 1\n", 4 },
		{ "all:\n  load: fast\nscenarios: {a: {}}\n", 2 },
		/* Errors inside a list report its first line. */
		{ "scenarios:\n  a:\n    events:\n      - {}\n      - {x: 1}\n", 3 },
	};
	struct arena *arena = arena_new();
	struct sim_scenarios all;
	struct diag diag;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		assert_int_equal(reads(arena, cases[i].text, &all, &diag), ERR_INVAL);
		assert_int_equal(diag.row, cases[i].row);
	}
	arena_free(arena);
}

TEST(a_file_has_a_limit)
{
	struct arena *arena = arena_new();
	char *text = arena_alloc(arena, SIM_FILE_MAX + 2);
	struct sim_scenarios all;
	struct diag diag;

	memset(text, ' ', SIM_FILE_MAX + 1);
	text[SIM_FILE_MAX + 1] = '\0';
	assert_int_equal(reads(arena, text, &all, &diag), ERR_LIMIT);
	arena_free(arena);
}
