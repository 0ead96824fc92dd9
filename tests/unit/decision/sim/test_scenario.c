/* Tests of scenario parsing. */
#include "api/wire/wire.h"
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

TEST(services_take_their_defaults_from_the_scenario)
{
	struct arena *arena = arena_new();
	struct sim_scenario s = scenario_of(arena,
	    "workers: 4, tries: 2, services: {"
	    "web: {load: 40, calls: {db: 0.5}, events: [{fan_out: 3}], target: {}}, "
	    "db: {workers: 9}}");
	const struct sim_scenario *db = &s.services[0], *web = &s.services[1];

	assert_int_equal(s.n_services, 2);
	assert_true(str_eq_c(db->name, "db") && !value_defined(db->target));
	assert_true(db->workers == 9 && db->tries == 2 && db->load == 0 && db->n_events == 0);
	assert_true(web->workers == 4 && web->load == 40 && web->events[0].fan_out == 3);
	assert_int_equal(web->n_calls, 1);
	assert_true(web->calls[0].service == 0 && web->calls[0].ratio == 0.5);
	arena_free(arena);
}

TEST(depends_on_defaults_to_the_calls)
{
	static const char *const cases[][2] = {
		{ "", "[\"eu/loop/deployment/b\"]" },
		{ "depends_on: [c]", "[\"eu/loop/deployment/c\"]" },
		{ "depends_on: []", "[]" },
	};
	struct arena *arena = arena_new();

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct sim_scenario s = scenario_of(arena,
		    arena_printf(arena,
			"workers: 1, services: {a: {calls: {b: 1}, target: {%s}}, b: {}, c: {}}",
			cases[i][0]));
		struct buf json = { 0 };

		value_to_json(wire_get(s.services[0].target, "depends_on"), JSON_COMPACT, &json);
		assert_string_equal(buf_cstr(&json), cases[i][1]);
		buf_fini(&json);
	}
	arena_free(arena);
}

TEST(errors_of_a_call_graph_name_the_key)
{
	static const char *const cases[][2] = {
		{ "services: {}", ".services: must be an object of 1 to 32 services" },
		{ "services: [a]", ".services: must be an object of 1 to 32 services" },
		{ "load: 5, services: {a: {}}",
		    ": in a call graph, load, events and target belong to a service" },
		{ "services: {a: 1}", ".services.a: must be an object" },
		{ "services: {a/b: {}}", ".services.a/b: is not a valid name for a target" },
		{ "services: {a: {workers: 0}}",
		    ".services.a: a service needs the key workers, and has no circuit" },
		{ "services: {a: {circuit: {}}}",
		    ".services.a: a service needs the key workers, and has no circuit" },
		{ "services: {a: {to: 5s}}", ".services.a.to: belongs to the whole scenario" },
		{ "cpu: 1, services: {a: {}}",
		    ".services.a: cpu does not apply to the services of a call graph" },
		{ "services: {a: {events: [{hangs: 1}]}}",
		    ".services.a.events[0]: hangs does not apply to the services of a call graph" },
		{ "services: {a: {events: [{load: 3}]}}",
		    ".services.a.events[0]: `load` multiplies the service's own `load`, which is 0" },
		{ "services: {a: {calls: [a]}}",
		    ".services.a.calls: must be an object, such as {catalog: 1, cart: 0.5}" },
		{ "services: {a: {calls: {b: 1}}}",
		    ".services.a.calls.b: the scenario has no service b" },
		{ "services: {a: {calls: {a: 101}}}",
		    ".services.a.calls.a: must be a number of calls from 0 to 100" },
		{ "services: {a: {calls: {a: often}}}",
		    ".services.a.calls.a: must be a number of calls from 0 to 100" },
		{ "services: {a: {target: {depends_on: [b]}}}",
		    ".services.a.target.depends_on: the scenario has no service b" },
		{ "services: {a: {target: {depends_on: [1]}}}",
		    ".services.a.target.depends_on: must have names of services" },
		{ "services: {a: {target: 1}}", ".services.a.target: must be an object" },
		{ "duration: 60s, services: {a: {}}",
		    ": expected from < to <= duration, got 60s, 660s and 60s" },
	};
	struct arena *arena = arena_new();
	struct sim_scenarios all;
	struct diag diag;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		const char *text = arena_printf(arena, "scenarios: {s: {workers: 1, %s}}",
		    cases[i][0]);

		assert_int_equal(reads(arena, text, &all, &diag), ERR_INVAL);
		assert_string_equal(diag.text, arena_printf(arena, "scenarios.s%s", cases[i][1]));
	}
	assert_int_equal(reads(arena, "all: {services: {a: {}}}\nscenarios: {s: {}}", &all, &diag),
	    ERR_INVAL);
	assert_string_equal(diag.text, "all.services: belongs in a scenario");
	arena_free(arena);
}

TEST(calls_that_multiply_without_bound_end_the_run)
{
	struct arena *arena = arena_new();
	struct sim_scenario s = scenario_of(arena,
	    "workers: 1, services: {b: {}, a: {load: 100, parallel: 1, workers: 100, calls: {b: 100}, "
	    "events: [{fan_out: 100}, {fan_out: 100}, {fan_out: 100}, {fan_out: 100}]}}");
	const struct sim_run_options options = { .seed = 1 };
	struct sim_run_result result;
	struct diag diag = { 0 };

	assert_int_equal(sim_run_scenario(&s, &options, &result, &diag), ERR_LIMIT);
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
		{ "scenarios:\n  a:\n    services:\n      b:\n        calls:\n          c: 1\n",
		    6 },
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
