/* From a source to the report that a controller gets. */
#include "unit/agent/fixture.h"

#include <arpa/inet.h>
#include <sys/socket.h>
#include <unistd.h>

#include "rego/tool.h"
#include "metrics/collect/collect.h"

static const char *const rows = "["
    "{\"kind\":\"circuit\",\"key\":\"eu/shop/circuit/payments\",\"value\":"
    "{\"state\":\"closed\",\"mode\":\"auto\",\"generation\":3}},"
    "{\"kind\":\"target\",\"key\":\"eu/shop/deployment/web\",\"value\":{"
    "\"desired\":4,\"revision\":5,\"spec\":{\"service\":\"shop\","
    "\"actuator\":{\"agent\":\"a1\"}}}}]";

static const char *const yaml =
    "statsd: {address: '127.0.0.1:0', rules: ["
    "{match: '*.ok', target: $1, signal: requests},"
    "{match: '*.err', target: $1, signal: errors},"
    "{match: '*.cpu', target: $1, signal: cpu},"
    "{match: '*.n', target: $1, signal: replicas},"
    "{match: '*.call', circuit: $1, signal: calls}]}";

static void
start(struct world *world)
{
	struct diag diag = { 0 };

	world_start(world, 1);
	world->rows = rows;
	world->revision = 5;
	if (yaml_to_value(world->arena, str_from_c(yaml), NULL,
	    &world->config.sources, &diag) != OK)
		fail_msg("%s", diag.text);
	world_open(world);
	world_run(world, world_caught_up);
}

static void
say(struct world *world, const char *packet)
{
	struct sockaddr_in address = { .sin_family = AF_INET,
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK),
		.sin_port = htons((uint16_t)sources_statsd_port(
		    agent_ingest_collectors(world->ingest))) };
	int fd = socket(AF_INET, SOCK_DGRAM, 0);

	assert_int_equal(sendto(fd, packet, strlen(packet), 0,
	    (struct sockaddr *)&address, sizeof(address)), strlen(packet));
	close(fd);
}

/* What the controller was told of a key in all. */
static int64_t
reported(struct world *world, const char *key, const char *field)
{
	int64_t sum = 0;
	size_t i;
	uint32_t k;

	for (i = 0; i < world->n_reports; i++) {
		struct value buckets = wire_get(world->reports[i], "buckets");

		for (k = 0; k < buckets.len; k++)
			if (str_eq_c(wire_str_or(buckets.items[k], "key",
			    STR("")), key))
				sum += wire_i64_or(buckets.items[k], field, 0);
	}
	return sum;
}

static bool
everything_came(struct world *world)
{
	return reported(world, "eu/shop/service/shop", "errors") == 4 &&
	    reported(world, "eu/shop/circuit/payments", "requests") == 1;
}

static void
a_packet_becomes_a_report(void **state)
{
	struct world world;

	UNUSED(state);
	start(&world);
	say(&world, "web.ok:10|c\nweb.err:4|c\npayments.call:7|ms\n"
	    "web.cpu:0.5|g\nweb.n:3|g\nnobody.ok:1|c");
	world_run(&world, everything_came);
	assert_int_equal(reported(&world, "eu/shop/service/shop", "requests"),
	    10);
	assert_true(metric_value(world.runtime->metrics, METRIC_SOURCE_SAMPLES,
	    "statsd", "unknown") == 1);
	assert_int_equal(value_path_c(actuator_observations(world.actuator,
	    world.arena).items[0], (const char *const[]){ "replicas",
	    NULL }).i, 3);
	world_end(&world);
}

/* Until the second after `second_s` has begun, and is young. */
static void
pause_beyond(struct world *world, int64_t second_s)
{
	while (clock_wall_ns() / NS_PER_S <= second_s ||
	    clock_wall_ns() % NS_PER_S > NS_PER_S / 4)
		world_pause(world, 10);
}

/* A controller would refuse the whole report. */
static void
errors_are_never_more_than_requests(void **state)
{
	struct world world;
	int64_t second_s;

	UNUSED(state);
	start(&world);
	pause_beyond(&world, 0);
	second_s = clock_wall_ns() / NS_PER_S;
	say(&world, "web.err:4|c");
	pause_beyond(&world, second_s);
	say(&world, "web.ok:10|c\npayments.call:1|ms");
	world_run(&world, everything_came);
	assert_int_equal(reported(&world, "eu/shop/service/shop", "requests"),
	    10);
	world_end(&world);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_packet_becomes_a_report),
		cmocka_unit_test(errors_are_never_more_than_requests),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
