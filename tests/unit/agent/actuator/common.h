/* Helpers that publish decisions to the actuator, and read what its command received. */
#pragma once

#include "unit/agent/fixture.h"

#define KEY "eu/shop/deployment/checkout"

enum { FENCE = 1000 }; /* A fencing token is this much above its lease's token. */

static char *scale_argv[5], *observe_argv[5];

static inline struct config_list
shell(struct fixture *fixture, char *argv[5], const char *script)
{
	argv[0] = arena_strdup(fixture->arena, "sh");
	argv[1] = arena_strdup(fixture->arena, "-c");
	argv[2] = arena_strdup(fixture->arena, script);
	argv[3] = arena_strdup(fixture->arena, fixture->config.data_dir);
	argv[4] = NULL;
	return (struct config_list){ (const char **)(uintptr_t)argv, 4 };
}

/* Starts an agent whose scale-command appends its input to a file and then runs
 * `then`. */
static inline void
begin(struct fixture *fixture, const char *then)
{
	fixture_start(fixture, 0);
	fixture_directory(fixture);
	fixture->config.scale_command = shell(fixture, scale_argv,
	    arena_printf(fixture->arena, "cat >>%s/runs; %s", fixture->config.data_dir, then));
	fixture_open(fixture);
}

/* Confirms the lease for a request that was sent `ago_ms` ago. */
static inline void
confirm(struct fixture *fixture, uint64_t token, int64_t ago_ms)
{
	actuator_confirm_leases(fixture->actuator,
	    fixture_json(fixture,
		arena_printf(fixture->arena, "[{\"key\":\"" KEY "\",\"token\":%d,\"fence\":%d}]",
		    (int)token, (int)token + FENCE)),
	    clock_boot_ns() - ago_ms * NS_PER_MS);
}

/* Refreshes the actuator, and confirms the lease of a named agent for the rest of the test. */
static inline void
refresh_with_lease(struct fixture *fixture)
{
	actuator_refresh(fixture->actuator);
	confirm(fixture, 0, -3600 * 1000);
}

static inline void
publish(struct fixture *fixture, uint64_t revision, uint64_t desired, const char *spec)
{
	fixture_set_state(fixture, revision,
	    arena_printf(fixture->arena,
		"[{\"kind\":\"target\",\"key\":\"" KEY "\",\"value\":{"
		"\"desired\":%d,\"revision\":%d,\"reason\":\"busy\","
		"\"spec\":{\"actuator\":{\"agent\":\"a1\"}%s}}}]",
		(int)desired, (int)revision, spec));
	actuator_refresh(fixture->actuator);
}

static inline void
decide(struct fixture *fixture, uint64_t revision, uint64_t desired, const char *spec)
{
	publish(fixture, revision, desired, spec);
	refresh_with_lease(fixture);
}

/* Reads the documents that the command has received, and returns their number. */
static inline size_t
runs(struct fixture *fixture, struct value items[16])
{
	struct buf text = { 0 };
	const char *path = arena_printf(fixture->arena, "%s/runs", fixture->config.data_dir);
	size_t n = 0, from = 0;
	ptrdiff_t end;

	if (file_read(path, 1 << 16, &text, NULL) != OK)
		return 0;
	while ((end = str_find(buf_str(&text), STR("\n"), from)) >= 0) {
		text.data[end] = '\0';
		assert_true(n < 16);
		items[n++] = fixture_json(fixture, text.data + from);
		from = (size_t)end + 1;
	}
	buf_fini(&text);
	return n;
}

static size_t wanted;

static inline bool
has_wanted_runs(struct fixture *fixture)
{
	struct value items[16];

	return runs(fixture, items) >= wanted;
}

static inline bool
have_wanted_runs_ended(struct fixture *fixture)
{
	return has_wanted_runs(fixture) && !actuator_is_writing(fixture->actuator);
}

static inline void
wait_runs(struct fixture *fixture, size_t n, struct value items[16])
{
	wanted = n;
	fixture_run_until(fixture, have_wanted_runs_ended);
	fixture_run_for(fixture, 200); /* Catch unexpected further runs. */
	assert_int_equal(runs(fixture, items), n);
}

static inline uint64_t
claimed_revision(struct fixture *fixture)
{
	struct value list = actuator_lease_claims(fixture->actuator, false, fixture->arena);

	assert_int_equal(list.len, 1);
	return wire_u64_or(list.items[0], "revision", 99);
}

static inline bool
was_observed(struct fixture *fixture)
{
	return actuator_observations(fixture->actuator, fixture->arena).len == 1;
}
