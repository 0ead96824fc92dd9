/* The checks of regent doctor on controllers and agents. A fleet is summarized by its
 * worst values. */
#include <inttypes.h>

#include "cli/doctor/internal.h"
#include "net/http/client.h"

#define LOCAL_AGENT_URL "http://localhost:7420"

enum { AGENT_TIMEOUT_MS = 5000 };

#define CLUSTER_VIEW(FIELD) \
	FIELD(leader, U64, REQUIRED, "member ID") \
	FIELD(members, LIST, REQUIRED, "NODE_VIEW items")
WIRE_STRUCT(cluster_view, CLUSTER_VIEW)

/* The fields of a row of "cluster status", of `liveness` in "agent list", or of /health. */
#define NODE_VIEW(FIELD) \
	FIELD(id, U64, OPTIONAL, "member ID") \
	FIELD(role, STR, OPTIONAL, "a member's role, or unreachable") \
	FIELD(clock_ms, I64, OPTIONAL, "a member's clock offset") \
	FIELD(agent, STR, OPTIONAL, "agent ID") \
	FIELD(region, STR, OPTIONAL, "the agent's region") \
	FIELD(last_seen_ms, U64, NO_DEFAULT, "time since the agent's last message") \
	FIELD(stopped, BOOL, OPTIONAL, "the agent has shut down") \
	FIELD(node, MAP, OPTIONAL, "its NODE_STATUS")
WIRE_STRUCT(node_view, NODE_VIEW)

struct worst { /* The nodes with the earliest expiry and with the least space. */
	struct node certificate, disk;
};

static void
track_worst(struct worst *worst, const struct node *node)
{
	int64_t until = worst->certificate.status.certificate_until;

	if (node->status.certificate_until != 0 &&
	    (until == 0 || node->status.certificate_until < until))
		worst->certificate = *node;
	if (node->status.disk_size != 0 &&
	    (worst->disk.status.disk_size == 0 ||
		node->status.disk_free < worst->disk.status.disk_free))
		worst->disk = *node;
}

static void
check_members(struct doctor *doctor, struct value status, struct worst *worst)
{
	int64_t slowest_ms = 0, fastest_ms = 0;
	struct cluster_view cluster;
	uint32_t n_up = 0;

	cluster_view_read(status, &cluster);
	for (uint32_t i = 0; cluster.members.tag == VALUE_ARRAY && i < cluster.members.len; i++) {
		struct node_view member;

		node_view_read(cluster.members.items[i], &member);
		if (str_eq_c(member.role, "unreachable"))
			continue;
		n_up++;
		slowest_ms = MIN(slowest_ms, member.clock_ms);
		fastest_ms = MAX(fastest_ms, member.clock_ms);
		track_worst(worst,
		    &(struct node){
			.member = member.id, .status = node_status_parse(member.node) });
	}
	if (n_up == cluster.members.len)
		doctor_ok(doctor, SECTION_CLUSTER,
		    "%u of %u controllers up; the leader is controller %" PRIu64, n_up, n_up,
		    cluster.leader);
	else if (doctor_section_is_ok(doctor, SECTION_CLUSTER))
		doctor_add(doctor, SECTION_CLUSTER, CHECK_WARN, "Run regent cluster status.",
		    "Only %u of %u controllers respond to this one", n_up, cluster.members.len);
	if (doctor_section_is_ok(doctor, SECTION_CLOCK))
		doctor_ok(doctor, SECTION_CLOCK, "in sync; controllers differ by %" PRId64 " ms",
		    fastest_ms - slowest_ms);
}

static void
add_working_sources(struct doctor *doctor, const struct node *node)
{
	for (uint32_t i = 0; i < node->status.sources.len; i++) {
		struct node_check source;

		node_check_read(node->status.sources.items[i], &source);
		if (source.error.len == 0 && source.name.len != 0)
			doctor_ok(doctor, SECTION_SOURCE, "%s reads " STR_FMT,
			    node_name(node, doctor->arena), STR_ARG(source.name));
	}
	if (node->status.omitted != 0)
		doctor_add(doctor, SECTION_SOURCE, CHECK_WARN,
		    "See its metric regent_agent_source_up.",
		    "The status of %s omits %" PRIu64 " sources", node_name(node, doctor->arena),
		    node->status.omitted);
}

static void
check_host_names(struct doctor *doctor, const struct node *node)
{
	if (node->status.unverifiable)
		doctor_add(doctor, SECTION_CERTIFICATE, CHECK_WARN,
		    arena_printf(doctor->arena,
			"Run regent auth cert issue CA_DIR agent/" STR_FMT "/" STR_FMT
			" DIR --host HOST, and install the files as described in regent "
			"help tls.",
			STR_ARG(node->region), STR_ARG(node->agent)),
		    "Applications cannot verify %s, because its certificate has no host name",
		    node_name(node, doctor->arena));
}

bool
doctor_agent_is_reporting(struct value row)
{
	struct node_view heard;

	node_view_read(show_value_at(row, "liveness"), &heard);
	return !heard.stopped && heard.last_seen_ms < NODE_UNREACHED_S * 1000;
}

static bool
reads_source(struct value row, const char *name)
{
	struct value sources = show_value_at(row, "liveness.node.sources");

	for (uint32_t i = 0; sources.tag == VALUE_ARRAY && i < sources.len; i++) {
		struct node_check source;

		node_check_read(sources.items[i], &source);
		if (source.error.len == 0 && str_eq_c(source.name, name))
			return true;
	}
	return false;
}

bool
doctor_has_node_counters(const struct doctor *doctor, struct str region)
{
	for (uint32_t i = 0; i < doctor->agents.len; i++) {
		struct value row = doctor->agents.items[i];

		if (str_eq(wire_str_or(row, "region", STR("")), region) &&
		    doctor_agent_is_reporting(row) && reads_source(row, "host-root"))
			return true;
	}
	return false;
}

static void
check_agents(struct doctor *doctor, struct worst *worst)
{
	size_t n = 0;

	for (uint32_t i = 0; i < doctor->agents.len; i++) {
		struct value row = doctor->agents.items[i];
		struct node_view agent;
		struct node node;

		node_view_read(row, &agent);
		if (!doctor_covers(doctor, agent.region) || !doctor_agent_is_reporting(row))
			continue;
		n++;
		node = (struct node){ .region = agent.region,
			.agent = agent.agent,
			.status = node_status_parse(show_value_at(row, "liveness.node")) };
		track_worst(worst, &node);
		add_working_sources(doctor, &node);
		check_host_names(doctor, &node);
		doctor_ok(doctor, SECTION_AGENT, STR_FMT "/" STR_FMT " is connected",
		    STR_ARG(agent.region), STR_ARG(agent.agent));
	}
	if (n == 0 && doctor_section_is_ok(doctor, SECTION_AGENT))
		doctor_add(doctor, SECTION_AGENT, CHECK_WARN,
		    "A namespace role sees no agents, so ask a viewer of the region. Otherwise "
		    "start regent-agent, or if it runs, run regent doctor on its host.",
		    "No agent that you may see is connected");
}

void
doctor_check_nodes(struct doctor *doctor, struct value cluster)
{
	struct arena *arena = doctor->arena;
	struct worst worst = { 0 };

	check_members(doctor, cluster, &worst);
	check_agents(doctor, &worst);
	if (worst.certificate.status.certificate_until == 0)
		doctor_ok(doctor, SECTION_CERTIFICATE, "none: the cluster runs without TLS");
	else if (doctor_section_is_ok(doctor, SECTION_CERTIFICATE))
		doctor_ok(doctor, SECTION_CERTIFICATE, "all valid until %s (%s) or later",
		    show_time_string(arena, worst.certificate.status.certificate_until),
		    node_name(&worst.certificate, arena));
	if (worst.disk.status.disk_size != 0 && doctor_section_is_ok(doctor, SECTION_DISK))
		doctor_ok(doctor, SECTION_DISK, "at least %.1f GiB free (%s)",
		    (double)worst.disk.status.disk_free / (1 << 30), node_name(&worst.disk, arena));
}

/* The local agent */

/* The controller may have reported some of them already. */
static void
add_local_problems(struct doctor *doctor, const struct node_problems *found)
{
	const struct doctor before = *doctor;

	for (size_t i = 0; i < found->list.n; i++) {
		const struct node_problem *p = &found->list.items[i];

		if (!doctor_has_summary(&before, p->summary))
			doctor_add_problem(doctor,
			    &(struct wire_problem){ .type = str_from_c(problem_types[p->type].name),
				.summary = str_from_c(p->summary),
				.cause = str_from_c(p->cause),
				.remedy = str_from_c(p->remedy),
				.command = str_from_c(p->command) });
	}
}

static void
check_local_status(struct doctor *doctor, const char *url, struct value health)
{
	struct node_problems found = { .arena = doctor->arena };
	struct node_view view;
	struct node node;

	node_view_read(health, &view);
	if (doctor->options->agent == NULL && !doctor_covers(doctor, view.region))
		return;
	node = (struct node){
		.region = view.region, .agent = view.agent, .status = node_status_parse(view.node)
	};
	node_check_controllers(&node, node.status.controllers.len, 0, &found);
	if (found.list.n == 0 && wire_bool_or(show_value_at(health, "feed"), "in_sync", false))
		doctor_ok(doctor, SECTION_AGENT, "%s is %s, and reaches its controllers", url,
		    node_name(&node, doctor->arena));
	else if (found.list.n == 0)
		doctor_add(doctor, SECTION_AGENT, CHECK_WARN,
		    "Try again in 10 seconds, or read its log.", "%s is %s, and is not in sync yet",
		    url, node_name(&node, doctor->arena));
	node_check_all(&node, clock_wall_ns(), &found);
	add_local_problems(doctor, &found);
}

void
doctor_check_local_agent(struct doctor *doctor)
{
	const char *url = doctor->options->agent != NULL ? doctor->options->agent : LOCAL_AGENT_URL;
	struct value health = VALUE_UNDEF;
	struct http_reply reply =
	    http_call_blocking(&(struct http_call_options){ .url = arena_printf(doctor->arena,
								"%s%s%shealth",
								strstr(url, "://") == NULL ?
								    "http://" :
								    "",
								url,
								str_ends_with(str_from_c(url),
								    STR("/")) ?
								    "" :
								    "/"),
				   .timeout_ms = AGENT_TIMEOUT_MS },
		doctor->arena);

	if (reply.e == OK)
		(void)value_from_json(doctor->arena, reply.body, NULL, &health, NULL);
	if (value_defined(show_value_at(health, "node")))
		check_local_status(doctor, url, health);
	else if (doctor->options->agent != NULL)
		doctor_add(doctor, SECTION_AGENT, CHECK_FAIL,
		    "Start regent-agent, and run this command on its host with its http-address.",
		    "Cannot ask the agent at %s: %s", url,
		    reply.e != OK ? reply.text : "the response has no agent status");
}
