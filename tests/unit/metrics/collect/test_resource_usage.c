/* Tests of the cgroup, process and machine collectors, with fake and real
 * kernel files. */
#include "fixture.h"

#include <math.h>
#include <stdlib.h>
#include <unistd.h>

#include "metrics/collect/procfs.h"

struct fixture {
	struct arena *arena;
	struct recorder recorder;
	struct groups *groups;
	char dir[32];
};

static void
put(struct fixture *f, const char *name, const char *text)
{
	struct diag diag = { 0 };

	assert_int_equal(file_write_atomic(arena_printf(f->arena, "%s/%s", f->dir, name), text,
			     strlen(text), &diag),
	    OK);
}

static struct fixture *
fixture_new(void)
{
	struct fixture *f = mem_zalloc(sizeof(*f));

	f->arena = arena_new();
	recorder_init(&f->recorder);
	log_init("test", LOG_TEXT, LOG_ERROR);
	memcpy(f->dir, "/tmp/regent-group-XXXXXX", 25);
	assert_non_null(mkdtemp(f->dir));
	return f;
}

static void
fixture_free(struct fixture *f)
{
	struct diag diag = { 0 };

	groups_close(f->groups);
	assert_int_equal(file_remove_tree(f->dir, &diag), OK);
	arena_free(f->arena);
	mem_free(f);
}

/* Opens one collector of kind `key`, with the extra YAML fields `rest`. */
static void
open_groups(struct fixture *f, const char *key, const char *rest)
{
	struct diag diag = { 0 };
	const char *yaml = arena_printf(f->arena, "%s: [{interval: 1s, target: a, %s}]", key, rest);

	if (groups_open(f->arena, fixture_yaml(f->arena, yaml), &f->recorder.owner, &f->groups,
		&diag) != OK)
		fail_msg("%s", diag.text);
}

static const struct metric_sums *
sums(const struct fixture *f)
{
	return &recorder_get(&f->recorder, "a")->sums;
}

static void
put_cgroup(struct fixture *f, const char *cpu_stat)
{
	put(f, "cpu.stat", cpu_stat);
	put(f, "cpu.max", "150000 100000\n");
	put(f, "memory.current", "268435456\n");
	put(f, "memory.max", "1073741824\n");
	put(f, "cpu.pressure",
	    "some avg10=12.50 avg60=0.00 avg300=0.00 total=1\nfull avg10=0.00 avg60=0.00 "
	    "avg300=0.00 total=0\n");
	put(f, "memory.pressure", "some avg10=0.10 avg60=0.00 avg300=0.00 total=0\n");
}

TEST(cgroup_files_are_parsed)
{
	struct fixture *f = fixture_new();
	struct resource_usage usage;
	struct diag diag = { 0 };

	put_cgroup(f,
	    "usage_usec 2500000\nuser_usec 1\nsystem_usec 1\n"
	    "nr_periods 10\nnr_throttled 4\nthrottled_usec 100\n");
	assert_int_equal(group_read_cgroup(f->dir, &usage, &diag), OK);
	assert_true(usage.cpu_s == 2.5 && usage.cpus == 1.5);
	assert_true(usage.memory == 268435456 && usage.memory_max == 1073741824);
	assert_true(usage.periods == 10 && usage.throttled == 4);
	assert_true(usage.cpu_pressure == 0.125 && usage.memory_pressure == 0.001);
	put(f, "cpu.max", "max 100000\n");
	put(f, "memory.max", "max\n");
	assert_int_equal(group_read_cgroup(f->dir, &usage, &diag), OK);
	assert_true(usage.cpus >= 1 && usage.memory_max > 0);
	put(f, "cpu.stat", "nonsense\n");
	assert_int_equal(group_read_cgroup(f->dir, &usage, &diag), ERR_SYNTAX);
	fixture_free(f);
}

TEST(usage_is_a_fraction_of_the_limit)
{
	struct fixture *f = fixture_new();

	put_cgroup(f,
	    "usage_usec 1000000\nnr_periods 10\n"
	    "nr_throttled 0\n");
	open_groups(f, "cgroup",
	    arena_printf(f->arena, "path: %s, memory_bytes: 536870912", f->dir));
	groups_poll(f->groups);
	assert_int_equal(sums(f)->cpu_n, 0); /* The first reading is the baseline. */
	assert_true(sums(f)->memory_sum == 0.5);
	usleep(20000);
	put_cgroup(f,
	    "usage_usec 1001000\nnr_periods 20\n"
	    "nr_throttled 5\n");
	groups_poll(f->groups);
	assert_int_equal(sums(f)->cpu_n, 1);
	assert_true(sums(f)->cpu_sum > 0 && sums(f)->cpu_sum < 0.034);
	assert_true(recorder_metric(&f->recorder, "throttled") == 0.5);
	assert_true(recorder_metric(&f->recorder, "cpu_pressure") == 0.125);
	fixture_free(f);
}

TEST(throttling_and_pressure_can_be_selected)
{
	struct fixture *f = fixture_new();

	put_cgroup(f, "usage_usec 1\nnr_periods 10\nnr_throttled 0\n");
	open_groups(f, "cgroup",
	    arena_printf(f->arena, "path: %s, cpu: throttled, memory: pressure", f->dir));
	groups_poll(f->groups);
	put_cgroup(f, "usage_usec 2\nnr_periods 14\nnr_throttled 1\n");
	groups_poll(f->groups);
	assert_true(sums(f)->cpu_sum == 0.25);
	assert_int_equal(sums(f)->memory_n, 2);
	assert_true(fabs(sums(f)->memory_sum - 0.002) < 1e-12);
	fixture_free(f);
}

TEST(counter_decrease_resets_the_baseline)
{
	struct fixture *f = fixture_new();

	put_cgroup(f, "usage_usec 5000000\n");
	open_groups(f, "cgroup", arena_printf(f->arena, "path: %s", f->dir));
	groups_poll(f->groups);
	put_cgroup(f, "usage_usec 1000\n");
	groups_poll(f->groups);
	assert_int_equal(sums(f)->cpu_n, 0);
	fixture_free(f);
}

TEST(missing_cgroup_is_down_until_it_appears)
{
	struct fixture *f = fixture_new();

	open_groups(f, "cgroup", arena_printf(f->arena, "path: %s/late", f->dir));
	groups_poll(f->groups);
	assert_true(recorder_metric(&f->recorder, "up") == 0);
	assert_int_equal(recorder_get(&f->recorder, "a")->n_updates, 0);
	assert_int_equal(file_make_dirs(arena_printf(f->arena, "%s/late", f->dir), NULL), OK);
	put(f, "late/cpu.stat", "usage_usec 1\n");
	groups_poll(f->groups);
	assert_true(recorder_metric(&f->recorder, "up") == 1);
	fixture_free(f);
}

TEST(a_process_is_found_by_its_pid_file)
{
	struct fixture *f = fixture_new();
	struct resource_usage usage;
	struct diag diag = { 0 };
	const char *path = arena_printf(f->arena, "%s/pid", f->dir);
	volatile double x = 1;
	int i;

	put(f, "pid", arena_printf(f->arena, "%d\n", (int)getpid()));
	for (i = 0; i < 20000000; i++)
		x = x * 1.0000001;
	assert_int_equal(group_read_process(path, &usage, &diag), OK);
	assert_true(usage.cpu_s >= 0 && usage.start_time > 0 && usage.cpus >= 1);
	assert_true(usage.memory > 100000 && usage.memory < usage.memory_max);
	open_groups(f, "process", arena_printf(f->arena, "pid_file: %s", path));
	groups_poll(f->groups);
	groups_poll(f->groups);
	assert_int_equal(sums(f)->memory_n, 2);
	assert_int_equal(sums(f)->cpu_n, 1);
	put(f, "pid", "0\n");
	assert_int_equal(group_read_process(path, &usage, &diag), ERR_SYNTAX);
	put(f, "pid", "4194999\n"); /* Above the kernel's maximum PID. */
	assert_int_equal(group_read_process(path, &usage, &diag), ERR_NOTFOUND);
	fixture_free(f);
}

TEST(machine_reports_load_and_memory)
{
	struct fixture *f = fixture_new();

	open_groups(f, "machine", "cpu: usage");
	groups_poll(f->groups);
	assert_int_equal(sums(f)->cpu_n, 1);
	assert_int_equal(sums(f)->memory_n, 1);
	assert_true(sums(f)->memory_sum > 0 && sums(f)->memory_sum < 1);
	fixture_free(f);
}

/* Reads the real cgroup v2 root, if it is mounted. */
TEST(a_real_cgroup_is_read)
{
	struct resource_usage usage;
	struct diag diag = { 0 };

	if (access("/sys/fs/cgroup/cpu.stat", R_OK) != 0) {
		print_message("skipped: cgroup v2 is not mounted\n");
		skip();
	}
	assert_int_equal(group_read_cgroup("/sys/fs/cgroup", &usage, &diag), OK);
	assert_true(usage.cpu_s > 0);
}

TEST(invalid_config_error_names_the_field)
{
	static const struct {
		const char *yaml, *text;
	} cases[] = {
		{ "cgroup: [{target: a}]", "\"path\" is missing" },
		{ "cgroup: [{path: /x, pid_file: /y, target: a}]",
		    "\"pid_file\" is not allowed here" },
		{ "process: [{pid_file: /x}]", "\"target\" is missing" },
		{ "process: [{pid_file: /x, target: a, cpu: throttled}]",
		    "throttled is not one of" },
		{ "machine: [{target: a, cpus: 0}]", "\"cpus\"" },
		{ "machine: [{target: a}, {target: a, interval: 0s}]",
		    "machine[1]: interval: 0s is not between" },
	};
	struct arena *arena = arena_new();
	struct recorder recorder;
	size_t i;

	recorder_init(&recorder);
	for (i = 0; i < ARRAY_LEN(cases); i++) {
		struct groups *groups;
		struct diag diag = { 0 };

		assert_int_not_equal(groups_open(arena, fixture_yaml(arena, cases[i].yaml),
					 &recorder.owner, &groups, &diag),
		    OK);
		if (strstr(diag.text, cases[i].text) == NULL)
			fail_msg("%s: %s", cases[i].yaml, diag.text);
	}
	arena_free(arena);
}
