/* Tests the agent on a disk that does not respond. The linker redirects file_write_atomic(),
 * which then blocks until the test releases it. */
#include "unit/agent/fixture.h"

#include <pthread.h>
#include <unistd.h>

#include "api/node_status.h"

#define TARGET(revision, desired) \
	"[{\"kind\":\"target\",\"key\":\"eu/shop/deployment/web\",\"value\":{\"revision\":" #revision \
	",\"desired\":" #desired ",\"spec\":{\"actuator\":{\"agent\":\"a1\"}}}}]"

enum err __real_file_write_atomic(const char *path, const void *p, size_t len, struct diag *diag);
enum err __wrap_file_write_atomic(const char *path, const void *p, size_t len, struct diag *diag);

static pthread_t loop_thread;
static atomic_bool stalled, blocked_the_loop;

enum err
__wrap_file_write_atomic(const char *path, const void *p, size_t len, struct diag *diag)
{
	if (stalled && pthread_equal(pthread_self(), loop_thread))
		blocked_the_loop = true;
	while (stalled && !blocked_the_loop)
		usleep(1000);
	return __real_file_write_atomic(path, p, len, diag);
}

static const char *
in_directory(struct fixture *fixture, const char *name)
{
	return arena_printf(fixture->arena, "%s/%s", fixture->config.data_dir, name);
}

static bool
file_has(const char *path, const char *part)
{
	struct buf text = { 0 };
	bool found = file_read(path, 1 << 16, &text, NULL) == OK &&
	    strstr(buf_cstr(&text), part) != NULL;

	buf_fini(&text);
	return found;
}

static bool
has_scaled(struct fixture *fixture)
{
	return metric_value(fixture->runtime->metrics, METRIC_HOOK_RUNS, "eu/shop/deployment/web",
		   "ok") >= 1;
}

static bool
reports_a_wait(struct fixture *fixture)
{
	return node_status_parse(agent_state_host_status(fixture->state, fixture->arena))
		   .disk_wait_s >= 1;
}

TEST(scaling_continues_and_files_catch_up)
{
	static const char *command[] = { "true", NULL };
	struct fixture fixture;

	fixture_start(&fixture, 0);
	fixture_directory(&fixture);
	fixture.config.scale_command = (struct config_list){ command, 1 };
	fixture_open(&fixture);
	stalled = true;
	fixture_set_state(&fixture, 4, TARGET(4, 7));
	actuator_refresh(fixture.actuator);
	/* A request from the future makes the lease outlast the test. */
	actuator_confirm_leases(fixture.actuator,
	    fixture_json(&fixture, "[{\"key\":\"eu/shop/deployment/web\",\"token\":0}]"),
	    clock_boot_ns() + 3600 * NS_PER_S);
	assert_false(blocked_the_loop);
	fixture_run_until(&fixture, has_scaled);
	fixture_run_until(&fixture, reports_a_wait);
	fixture_set_state(&fixture, 5, TARGET(5, 7));
	agent_state_save(fixture.state);
	assert_false(blocked_the_loop);
	stalled = false;
	fixture_close(&fixture);
	fixture_open(&fixture);
	assert_int_equal(state_cache_revision(fixture.cache), 5);
	/* The journal has the revision that ran. */
	assert_true(actuator_record_replicas(fixture.actuator, STR("eu/shop/deployment/web"), 7, 7,
	    7));
	assert_int_equal(wire_u64_or(actuator_observations(fixture.actuator, fixture.arena)
					 .items[0],
			     "revision", 0),
	    4);
	fixture_stop(&fixture);
}

TEST(policy_is_activated_before_it_is_stored)
{
	struct fixture fixture;
	const char *digest;

	fixture_start(&fixture, 1);
	fixture_directory(&fixture);
	digest = fixture_bundle(&fixture, "package request\nallow := true\n");
	fixture.rows = arena_printf(fixture.arena,
	    "[{\"kind\":\"bundle\",\"key\":\"eu\",\"value\":{\"sha256\":\"%s\"}}]", digest);
	stalled = true;
	fixture_open(&fixture);
	fixture_run_until(&fixture, fixture_has_policy);
	assert_false(blocked_the_loop);
	stalled = false;
	fixture_close(&fixture);
	assert_int_equal(access(in_directory(&fixture,
				    arena_printf(fixture.arena, "bundle-%s", digest)),
			     F_OK),
	    0);
	fixture_stop(&fixture);
}

static char results[16];

/* Records the first letter of `owner`, or '?' for a request that failed. */
static void
record(void *owner, const struct diag *error)
{
	results[strlen(results)] = error == NULL ? *(const char *)owner : '?';
}

static void
submit(struct file_writer *writer, const char *path, const char *text)
{
	struct file_write request = {
		.path = path, .done = record, .owner = (void *)(uintptr_t)text
	};

	buf_add_c(&request.content, text);
	file_writer_submit(writer, request);
}

TEST(writer_keeps_order_and_drops_replaced_requests)
{
	struct file_writer *writer;
	struct fixture fixture;
	const char *one, *two, *detached;

	fixture_start(&fixture, 0);
	fixture_directory(&fixture);
	one = in_directory(&fixture, "one");
	two = in_directory(&fixture, "two");
	detached = in_directory(&fixture, "detached");
	writer = file_writer_new(&fixture.loop);
	submit(writer, one, "a"); /* The others wait until the loop sees its end. */
	submit(writer, one, "b");
	submit(writer, two, "c");
	submit(writer, detached, "e");
	submit(writer, one, "f");
	file_writer_detach(writer, detached);
	assert_true(file_writer_is_pending(writer, two));
	file_writer_close(writer);
	assert_string_equal(results, "acf");
	assert_true(file_has(one, "f") && file_has(detached, "e"));
	fixture_stop(&fixture);
}

TEST(long_wait_is_a_problem)
{
	struct node_problems found = { .arena = arena_new() };

	node_check_all(&(struct node){ .region = STR("eu"),
			   .agent = STR("a1"),
			   .status.disk_wait_s = 29 },
	    0, &found);
	assert_int_equal(found.list.n, 0);
	node_check_all(&(struct node){ .region = STR("eu"),
			   .agent = STR("a1"),
			   .status.disk_wait_s = 30 },
	    0, &found);
	assert_int_equal(found.list.n, 1);
	assert_int_equal(found.list.items[0].type, PROBLEM_AGENT_DISK_STALLED);
	arena_free(found.arena);
}

int
main(void)
{
	loop_thread = pthread_self();
	return harness_run();
}
