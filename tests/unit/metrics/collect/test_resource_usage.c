/* What the kernel tells: files as it writes them, and its own where they are. */
#include "fixture.h"

#include <math.h>
#include <stdlib.h>
#include <unistd.h>

#include "metrics/collect/procfs.h"

struct scene {
	struct arena *arena;
	struct gather gather;
	struct groups *groups;
	char dir[32];
};

static void
put(struct scene *scene, const char *name, const char *text)
{
	struct diag diag = { 0 };

	assert_int_equal(file_write_atomic(arena_printf(scene->arena, "%s/%s",
	    scene->dir, name), text, strlen(text), &diag), OK);
}

static struct scene *
scene_new(void)
{
	struct scene *scene = mem_zalloc(sizeof(*scene));

	scene->arena = arena_new();
	gather_init(&scene->gather);
	log_init("test", LOG_TEXT, LOG_ERROR);
	memcpy(scene->dir, "/tmp/regent-group-XXXXXX", 25);
	assert_non_null(mkdtemp(scene->dir));
	return scene;
}

static void
scene_free(struct scene *scene)
{
	struct diag diag = { 0 };

	groups_close(scene->groups);
	assert_int_equal(file_remove_tree(scene->dir, &diag), OK);
	arena_free(scene->arena);
	mem_free(scene);
}

/* `yaml` may have one %s: the scene's directory. */
static void
open_groups(struct scene *scene, const char *key, const char *rest)
{
	struct diag diag = { 0 };
	const char *yaml = arena_printf(scene->arena, "%s: [{interval_s: 1, "
	    "target: a, %s}]", key, rest);

	if (groups_open(scene->arena, gather_yaml(scene->arena, yaml),
	    &scene->gather.owner, &scene->groups, &diag) != OK)
		fail_msg("%s", diag.text);
}

static const struct signal_sums *
sums(const struct scene *scene)
{
	return &gather_get(&scene->gather, "a")->sums;
}

static void
put_cgroup(struct scene *scene, const char *cpu_stat)
{
	put(scene, "cpu.stat", cpu_stat);
	put(scene, "cpu.max", "150000 100000\n");
	put(scene, "memory.current", "268435456\n");
	put(scene, "memory.max", "1073741824\n");
	put(scene, "cpu.pressure", "some avg10=12.50 avg60=0.00 avg300=0.00 "
	    "total=1\nfull avg10=0.00 avg60=0.00 avg300=0.00 total=0\n");
	put(scene, "memory.pressure", "some avg10=0.10 avg60=0.00 "
	    "avg300=0.00 total=0\n");
}

static void
a_cgroup_is_read(void **state)
{
	struct scene *scene = scene_new();
	struct group_seen seen;
	struct diag diag = { 0 };

	UNUSED(state);
	put_cgroup(scene, "usage_usec 2500000\nuser_usec 1\nsystem_usec 1\n"
	    "nr_periods 10\nnr_throttled 4\nthrottled_usec 100\n");
	assert_int_equal(group_read_cgroup(scene->dir, &seen, &diag), OK);
	assert_true(seen.cpu_s == 2.5 && seen.cpus == 1.5);
	assert_true(seen.memory == 268435456 && seen.memory_max == 1073741824);
	assert_true(seen.periods == 10 && seen.throttled == 4);
	assert_true(seen.cpu_pressure == 0.125 &&
	    seen.memory_pressure == 0.001);
	put(scene, "cpu.max", "max 100000\n");
	put(scene, "memory.max", "max\n");
	assert_int_equal(group_read_cgroup(scene->dir, &seen, &diag), OK);
	assert_true(seen.cpus >= 1 && seen.memory_max > 0);
	put(scene, "cpu.stat", "nonsense\n");
	assert_int_equal(group_read_cgroup(scene->dir, &seen, &diag),
	    ERR_SYNTAX);
	scene_free(scene);
}

static void
usage_is_a_share_of_what_it_may_use(void **state)
{
	struct scene *scene = scene_new();

	UNUSED(state);
	put_cgroup(scene, "usage_usec 1000000\nnr_periods 10\n"
	    "nr_throttled 0\n");
	open_groups(scene, "cgroup", arena_printf(scene->arena,
	    "path: %s, memory_bytes: 536870912", scene->dir));
	groups_poll(scene->groups);
	assert_int_equal(sums(scene)->cpu_n, 0); /* where it starts */
	assert_true(sums(scene)->memory_sum == 0.5);
	usleep(20000);
	put_cgroup(scene, "usage_usec 1001000\nnr_periods 20\n"
	    "nr_throttled 5\n");
	groups_poll(scene->groups);
	assert_int_equal(sums(scene)->cpu_n, 1);
	assert_true(sums(scene)->cpu_sum > 0 && sums(scene)->cpu_sum < 0.034);
	assert_true(gather_fact(&scene->gather, "throttled") == 0.5);
	assert_true(gather_fact(&scene->gather, "cpu_pressure") == 0.125);
	scene_free(scene);
}

static void
a_share_may_be_throttling_or_pressure(void **state)
{
	struct scene *scene = scene_new();

	UNUSED(state);
	put_cgroup(scene, "usage_usec 1\nnr_periods 10\nnr_throttled 0\n");
	open_groups(scene, "cgroup", arena_printf(scene->arena,
	    "path: %s, cpu: throttled, memory: pressure", scene->dir));
	groups_poll(scene->groups);
	put_cgroup(scene, "usage_usec 2\nnr_periods 14\nnr_throttled 1\n");
	groups_poll(scene->groups);
	assert_true(sums(scene)->cpu_sum == 0.25);
	assert_int_equal(sums(scene)->memory_n, 2);
	assert_true(fabs(sums(scene)->memory_sum - 0.002) < 1e-12);
	scene_free(scene);
}

static void
a_total_that_went_back_starts_anew(void **state)
{
	struct scene *scene = scene_new();

	UNUSED(state);
	put_cgroup(scene, "usage_usec 5000000\n");
	open_groups(scene, "cgroup",
	    arena_printf(scene->arena, "path: %s", scene->dir));
	groups_poll(scene->groups);
	put_cgroup(scene, "usage_usec 1000\n");
	groups_poll(scene->groups);
	assert_int_equal(sums(scene)->cpu_n, 0);
	scene_free(scene);
}

static void
what_is_gone_says_nothing_and_may_come_back(void **state)
{
	struct scene *scene = scene_new();

	UNUSED(state);
	open_groups(scene, "cgroup",
	    arena_printf(scene->arena, "path: %s/late", scene->dir));
	groups_poll(scene->groups);
	assert_true(gather_fact(&scene->gather, "up") == 0);
	assert_int_equal(gather_get(&scene->gather, "a")->takes, 0);
	assert_int_equal(file_make_dirs(arena_printf(scene->arena, "%s/late",
	    scene->dir), NULL), OK);
	put(scene, "late/cpu.stat", "usage_usec 1\n");
	groups_poll(scene->groups);
	assert_true(gather_fact(&scene->gather, "up") == 1);
	scene_free(scene);
}

static void
a_process_is_found_by_its_pid_file(void **state)
{
	struct scene *scene = scene_new();
	struct group_seen seen;
	struct diag diag = { 0 };
	const char *path = arena_printf(scene->arena, "%s/pid", scene->dir);
	volatile double x = 1;
	int i;

	UNUSED(state);
	put(scene, "pid", arena_printf(scene->arena, "%d\n", (int)getpid()));
	for (i = 0; i < 20000000; i++)
		x = x * 1.0000001;
	assert_int_equal(group_read_process(path, &seen, &diag), OK);
	assert_true(seen.cpu_s >= 0 && seen.born > 0 && seen.cpus >= 1);
	assert_true(seen.memory > 100000 && seen.memory < seen.memory_max);
	open_groups(scene, "process",
	    arena_printf(scene->arena, "pid_file: %s", path));
	groups_poll(scene->groups);
	groups_poll(scene->groups);
	assert_int_equal(sums(scene)->memory_n, 2);
	assert_int_equal(sums(scene)->cpu_n, 1);
	put(scene, "pid", "0\n");
	assert_int_equal(group_read_process(path, &seen, &diag), ERR_SYNTAX);
	put(scene, "pid", "4194999\n"); /* beyond the kernel's largest */
	assert_int_equal(group_read_process(path, &seen, &diag), ERR_NOTFOUND);
	scene_free(scene);
}

static void
the_machine_tells_its_load(void **state)
{
	struct scene *scene = scene_new();

	UNUSED(state);
	open_groups(scene, "machine", "cpu: usage");
	groups_poll(scene->groups);
	assert_int_equal(sums(scene)->cpu_n, 1);
	assert_int_equal(sums(scene)->memory_n, 1);
	assert_true(sums(scene)->memory_sum > 0 && sums(scene)->memory_sum < 1);
	scene_free(scene);
}

/* The real thing, where this machine has it. */
static void
a_real_cgroup_is_read(void **state)
{
	struct group_seen seen;
	struct diag diag = { 0 };

	UNUSED(state);
	if (access("/sys/fs/cgroup/cpu.stat", R_OK) != 0) {
		print_message("skipped: cgroup v2 is not mounted\n");
		skip();
	}
	assert_int_equal(group_read_cgroup("/sys/fs/cgroup", &seen, &diag), OK);
	assert_true(seen.cpu_s > 0);
}

static void
wrong_groups_are_refused_with_their_field(void **state)
{
	static const struct {
		const char *yaml, *text;
	} cases[] = {
		{ "cgroup: [{target: a}]", "\"path\" is missing" },
		{ "cgroup: [{path: /x, pid_file: /y, target: a}]",
		    "\"pid_file\" is not for here" },
		{ "process: [{pid_file: /x}]", "\"target\" is missing" },
		{ "process: [{pid_file: /x, target: a, cpu: throttled}]",
		    "throttled is none of" },
		{ "machine: [{target: a, cpus: 0}]", "\"cpus\"" },
		{ "machine: [{target: a}, {target: a, interval_s: 0}]",
		    "machine[1]: \"interval_s\"" },
	};
	struct arena *arena = arena_new();
	struct gather gather;
	size_t i;

	UNUSED(state);
	gather_init(&gather);
	for (i = 0; i < ARRAY_LEN(cases); i++) {
		struct groups *groups;
		struct diag diag = { 0 };

		assert_int_not_equal(groups_open(arena, gather_yaml(arena,
		    cases[i].yaml), &gather.owner, &groups, &diag), OK);
		if (strstr(diag.text, cases[i].text) == NULL)
			fail_msg("%s: %s", cases[i].yaml, diag.text);
	}
	arena_free(arena);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_cgroup_is_read),
		cmocka_unit_test(usage_is_a_share_of_what_it_may_use),
		cmocka_unit_test(a_share_may_be_throttling_or_pressure),
		cmocka_unit_test(a_total_that_went_back_starts_anew),
		cmocka_unit_test(what_is_gone_says_nothing_and_may_come_back),
		cmocka_unit_test(a_process_is_found_by_its_pid_file),
		cmocka_unit_test(the_machine_tells_its_load),
		cmocka_unit_test(a_real_cgroup_is_read),
		cmocka_unit_test(wrong_groups_are_refused_with_their_field),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
