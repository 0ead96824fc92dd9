/* Tests the path from a StatsD collector to the report that a controller receives. */
#include "unit/agent/fixture.h"

#include <arpa/inet.h>
#include <sys/socket.h>
#include <unistd.h>

#include "agent/ingest/push_api.h"
#include "rego/tool.h"
#include "metrics/collect/collect.h"

static const char *const rows =
    "["
    "{\"kind\":\"circuit\",\"key\":\"eu/shop/circuit/payments\",\"value\":"
    "{\"state\":\"closed\",\"mode\":\"auto\",\"generation\":3}},"
    "{\"kind\":\"target\",\"key\":\"eu/shop/deployment/web\",\"value\":{"
    "\"desired\":4,\"revision\":5,\"spec\":{\"service\":\"shop\","
    "\"actuator\":{\"agent\":\"a1\"}}}}]";

static const char *const yaml = "statsd: {address: '127.0.0.1:0', rules: ["
				"{match: '*.ok', target: $1, signal: requests},"
				"{match: '*.err', target: $1, signal: errors},"
				"{match: '*.cpu', target: $1, signal: cpu},"
				"{match: '*.n', target: $1, signal: replicas},"
				"{match: '*.call', circuit: $1, signal: calls}]}";

static void
start(struct fixture *fixture)
{
	struct diag diag = { 0 };

	fixture_start(fixture, 1);
	fixture->rows = rows;
	fixture->revision = 5;
	if (yaml_to_value(fixture->arena, str_from_c(yaml), NULL, &fixture->config.sources,
		&diag) != OK)
		fail_msg("%s", diag.text);
	fixture_open(fixture);
	fixture_run_until(fixture, fixture_caught_up);
}

static void
send_statsd(struct fixture *fixture, const char *packet)
{
	struct sockaddr_in address = { .sin_family = AF_INET,
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK),
		.sin_port = htons((uint16_t)
			collector_set_statsd_port(agent_ingest_collectors(fixture->ingest))) };
	int fd = socket(AF_INET, SOCK_DGRAM, 0);

	assert_int_equal(sendto(fd, packet, strlen(packet), 0, (struct sockaddr *)&address,
			     sizeof(address)),
	    strlen(packet));
	close(fd);
}

/* Sums a field of a key over all reports. */
static int64_t
reported(struct fixture *fixture, const char *key, const char *field)
{
	int64_t sum = 0;
	size_t i;
	uint32_t k;

	for (i = 0; i < fixture->n_reports; i++) {
		struct value buckets = wire_get(fixture->reports[i], "buckets");

		for (k = 0; k < buckets.len; k++)
			if (str_eq_c(wire_str_or(buckets.items[k], "key", STR("")), key))
				sum += wire_i64_or(buckets.items[k], field, 0);
	}
	return sum;
}

static bool
all_reported(struct fixture *fixture)
{
	return reported(fixture, "eu/shop/service/shop", "errors") == 4 &&
	    reported(fixture, "eu/shop/circuit/payments", "requests") == 1;
}

TEST(a_packet_becomes_a_report)
{
	struct fixture fixture;

	start(&fixture);
	send_statsd(&fixture,
	    "web.ok:10|c\nweb.err:4|c\npayments.call:7|ms\n"
	    "web.cpu:0.5|g\nweb.n:3|g\nnobody.ok:1|c");
	fixture_run_until(&fixture, all_reported);
	assert_int_equal(reported(&fixture, "eu/shop/service/shop", "requests"), 10);
	assert_true(metric_value(fixture.runtime->metrics, METRIC_SOURCE_SAMPLES, "statsd",
			"unknown") == 1);
	assert_int_equal(value_path_c(actuator_observations(fixture.actuator, fixture.arena)
					  .items[0],
			     (const char *const[]){ "replicas", NULL })
			     .i,
	    3);
	fixture_stop(&fixture);
}

static void
wait_for_next_second(struct fixture *fixture)
{
	int64_t second_s = clock_wall_ns() / NS_PER_S;

	while (clock_wall_ns() / NS_PER_S == second_s)
		fixture_run_for(fixture, 10);
}

/* A controller would reject a report with more errors than requests. */
TEST(errors_are_never_more_than_requests)
{
	struct fixture fixture;

	start(&fixture);
	wait_for_next_second(&fixture);
	send_statsd(&fixture, "web.err:4|c");
	/* The agent keeps the errors only until the next second. */
	wait_for_next_second(&fixture);
	send_statsd(&fixture, "web.ok:10|c\npayments.call:1|ms");
	fixture_run_until(&fixture, all_reported);
	assert_int_equal(reported(&fixture, "eu/shop/service/shop", "requests"), 10);
	fixture_stop(&fixture);
}

TEST(pushed_requested_count_is_observed)
{
	struct fixture fixture;
	struct diag diag = { 0 };
	struct value response, observed;

	start(&fixture);
	assert_int_equal(push_api_handle_signals(fixture.ingest, fixture.arena, STR(""),
			     STR("{\"target\":\"web\",\"requested\":6,\"replicas\":5}"),
			     clock_wall_ns(), &response, &diag),
	    OK);
	observed = actuator_observations(fixture.actuator, fixture.arena).items[0];
	assert_int_equal(wire_u64_or(observed, "requested", 0), 6);
	assert_int_equal(wire_u64_or(observed, "replicas", 0), 5);
	fixture_stop(&fixture);
}
