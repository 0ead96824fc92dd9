/* regent status: prints the cluster's health, its problems, overrides and active bundles.
 *
 * The problems come from the leader's health model, and the rest from the contacted
 * member's state. */
#include <inttypes.h>

#include "api/problem.h"
#include "api/row/row.h"
#include "base/scope.h"
#include "cli/explain/explain.h"
#include "cli/admin/resource.h"

struct status_options {
	struct client_options client;
};

#define MEMBER_STATUS(FIELD) \
	FIELD(id, U64, REQUIRED, "ID of the responding member") \
	FIELD(leader, U64, OPTIONAL, "member ID; 0 if there is no leader") \
	FIELD(version, STR, REQUIRED, "its program version") \
	FIELD(history, MAP, OPTIONAL, "extent of its decision history") \
	FIELD(certificate_until, ANY, OPTIONAL, "absent without a certificate") \
	FIELD(active, ANY, REQUIRED, "active bundles") \
	FIELD(stops, LIST, OPTIONAL, "emergency stops") \
	FIELD(overrides, ANY, REQUIRED, "objects with an override") \
	FIELD(overrides_truncated, BOOL, OPTIONAL, "the list of overrides is truncated")
WIRE_STRUCT(member_status, MEMBER_STATUS)
#define REPORT(FIELD) \
	FIELD(health, STR, REQUIRED, "healthy, degraded, critical or unknown") \
	FIELD(problems, LIST, REQUIRED, "most severe first") \
	FIELD(problems_omitted, U64, OPTIONAL, "problems that are not listed") \
	FIELD(versions, MAP, OPTIONAL, "VERSIONS") \
	FIELD(healthy_since, I64, OPTIONAL, "Unix seconds") \
	FIELD(leader, U64, OPTIONAL, "member ID; 0 if there is no leader") \
	FIELD(members, U64, OPTIONAL, "number of members") \
	FIELD(members_down, U64, OPTIONAL, "number of members that are down") \
	FIELD(agents, U64, OPTIONAL, "number of registered agents") \
	FIELD(reporting, U64, OPTIONAL, "number of agents that report")
WIRE_STRUCT(report, REPORT)
#define OVERRIDDEN(FIELD) \
	FIELD(key, STR, REQUIRED, "the object's key") \
	FIELD(mode, ANY, OPTIONAL, "circuits only") \
	FIELD(override, ANY, REQUIRED, "its override")
WIRE_STRUCT(overridden, OVERRIDDEN)

static void
add_detail(struct str text, struct buf *out)
{
	buf_add_c(out, "    ");
	show_text(value_string(text), out);
	buf_add_byte(out, '\n');
}

static void
add_problems(const struct report *report, struct buf *out)
{
	for (uint32_t i = 0; i < report->problems.len; i++) {
		struct wire_problem problem;

		wire_problem_read(report->problems.items[i], &problem);
		if (str_eq_c(problem.type, problem_types[PROBLEM_OVERRIDE].name))
			continue; /* add_overrides() has more detail. */
		buf_add_c(out,
		    str_eq_c(problem.severity, "critical") ? "! " :
			str_eq_c(problem.severity, "info") ? "= " :
							     "? ");
		show_text(value_string(problem.summary), out);
		buf_add_c(out, ", since ");
		show_time(value_int(problem.since), out);
		buf_add_byte(out, '\n');
		add_detail(problem.cause, out);
		add_detail(problem.remedy, out);
		add_detail(problem.command, out);
	}
	if (report->problems_omitted != 0)
		buf_printf(out, "and %" PRIu64 " more problems\n", report->problems_omitted);
}

static void
add_overrides(const struct member_status *status, struct buf *out)
{
	for (uint32_t i = 0; i < status->overrides.len; i++) {
		struct overridden object;
		struct row_override override;

		overridden_read(status->overrides.items[i], &object);
		buf_add_c(out, "= ");
		override_line(status->overrides.items[i], out);
		row_override_read(object.override, &override);
		if (override.from_spec)
			buf_add_c(out, "    To resume, remove paused from the spec.\n");
		else
			buf_printf(out, "    regent %s " STR_FMT "\n",
			    !value_defined(object.mode) ? "target release" : "circuit release",
			    STR_ARG(object.key));
	}
	if (status->overrides_truncated)
		buf_printf(out,
		    "  showing the first %u overrides; see regent target list and regent circuit "
		    "list\n",
		    status->overrides.len);
}

#define HISTORY_STATUS(FIELD) \
	FIELD(days, ANY, REQUIRED, "age of the oldest record") \
	FIELD(retention_days, U64, REQUIRED, "age at which records expire") \
	FIELD(bytes, U64, REQUIRED, "size on disk")
WIRE_STRUCT(history_status, HISTORY_STATUS)

static void
add_history(struct value value, struct buf *out)
{
	struct history_status history;

	history_status_read(value, &history);
	if (value_is_number(history.days))
		buf_printf(out, "\nHistory: %.1f of %" PRIu64 " days, %.1f MiB",
		    value_to_double(history.days), history.retention_days,
		    (double)history.bytes / (1 << 20));
}

#define VERSIONS(FIELD) \
	FIELD(members, MAP, REQUIRED, "member ID -> version") \
	FIELD(agents, MAP, REQUIRED, "version -> number of reporting agents") \
	FIELD(cluster_format, U64, REQUIRED, "the replicated format") \
	FIELD(supported_format, U64, REQUIRED, "the newest format that all members support")
WIRE_STRUCT(versions, VERSIONS)

/* Returns true if every controller and agent runs `version`. */
static bool
all_run(const struct versions *versions, struct str version)
{
	for (uint32_t i = 0; i < versions->members.len; i++)
		if (!value_eq(versions->members.pairs[i].val, value_string(version)))
			return false;
	for (uint32_t i = 0; i < versions->agents.len; i++)
		if (!value_eq(versions->agents.pairs[i].key, value_string(version)))
			return false;
	return true;
}

/* Describes an upgrade that is not finished. Otherwise the last line has the only version. */
static void
add_versions(const struct member_status *status, struct value value, struct buf *out)
{
	struct versions versions;

	versions_read(value, &versions);
	if (versions.members.tag != VALUE_OBJECT || versions.agents.tag != VALUE_OBJECT)
		return;
	if (!all_run(&versions, status->version)) {
		buf_add_c(out, "\nVersions:");
		for (uint32_t i = 0; i < versions.members.len; i++) {
			buf_add_c(out, i == 0 ? " member " : ", member ");
			show_text(versions.members.pairs[i].key, out);
			buf_add_c(out, " runs ");
			show_text(versions.members.pairs[i].val, out);
		}
		for (uint32_t i = 0; i < versions.agents.len; i++) {
			struct value count = versions.agents.pairs[i].val;

			buf_add_c(out, i == 0 ? "; " : ", ");
			show_text(count, out);
			buf_add_c(out,
			    value_eq(count, value_int(1)) ? " agent runs " : " agents run ");
			show_text(versions.agents.pairs[i].key, out);
		}
	}
	if (versions.supported_format > versions.cluster_format)
		buf_printf(out,
		    "\nCluster format: %" PRIu64
		    "; regent cluster raise-format enables format %" PRIu64
		    " (see regent help upgrades)",
		    versions.cluster_format, versions.supported_format);
}

/* Appends the table of active bundles. Many namespaces are only counted. */
static void
add_bundles(struct value active, struct buf *out)
{
	enum { NAMESPACES_LISTED_MAX = 10 };
	static const struct show_column columns[] = {
		{ "SCOPE", "scope", false },
		{ "BUNDLE", "version", false },
		{ "SINCE", "time", true },
		{ "USER", "user", false },
		{ "NOTE", "note", false },
		{ NULL, NULL, false },
	};
	struct arena *arena = arena_new();
	VEC(struct value) rows = { 0 };
	size_t n_namespaces = 0;

	for (uint32_t i = 0; i < active.len; i++)
		n_namespaces += value_defined(wire_get(active.items[i], "namespace"));
	for (uint32_t i = 0; i < active.len; i++) {
		struct row_object_ref ref;

		row_object_ref_read(active.items[i], &ref);
		if (ref.namespace.len == 0 || n_namespaces <= NAMESPACES_LISTED_MAX)
			avec_push(arena, &rows,
			    value_object_with(arena, ref.raw, value_string_c("scope"),
				value_string_c(scope_text(arena, SCOPE_OF(ref)))));
	}
	if (rows.n != 0)
		show_table_text(value_array(rows.items, rows.n), columns, out);
	if (n_namespaces > NAMESPACES_LISTED_MAX)
		buf_printf(out, "%zu namespaces have bundles; see regent bundle list.\n",
		    n_namespaces);
	arena_free(arena);
}

static void
add_bundles_and_member(const struct member_status *status, const struct report *report,
    struct buf *out)
{
	buf_add_byte(out, '\n');
	if (status->active.len != 0)
		add_bundles(status->active, out);
	else
		buf_add_c(out,
		    "No bundle is active: the built-in policy scales targets and opens "
		    "circuits.\n");
	add_history(status->history, out);
	add_versions(status, report->versions, out);
	buf_printf(out, "\nConnected to member %" PRIu64 ", version " STR_FMT, status->id,
	    STR_ARG(status->version));
	if (value_defined(status->certificate_until)) {
		buf_add_c(out, ", certificate expires ");
		show_time(status->certificate_until, out);
	}
	buf_add_byte(out, '\n');
}

/* Appends the leader and the numbers of members and agents, such as "leader 1, 3/3 members up,
 * 5/5 agents reporting". */
static void
add_counts(const struct report *report, struct buf *out)
{
	if (report->leader == 0)
		buf_add_c(out, "no leader");
	else
		buf_printf(out, "leader %" PRIu64, report->leader);
	buf_printf(out, ", %" PRIu64 "/%" PRIu64 " members up",
	    report->members - MIN(report->members_down, report->members), report->members);
	/* A user with a role in only a namespace cannot see agents. */
	if (report->agents != 0)
		buf_printf(out, ", %" PRIu64 "/%" PRIu64 " agents reporting", report->reporting,
		    report->agents);
}

static void
print_text(const struct member_status *status, const struct report *report, bool has_report)
{
	struct buf out = { 0 };

	if (str_eq_c(report->health, "healthy")) {
		buf_add_c(&out, "Healthy since ");
		show_time(value_int(report->healthy_since * NS_PER_S), &out);
	} else if (report->health.len == 0 || str_eq_c(report->health, "unknown")) {
		buf_add_c(&out, "Unknown (no evaluation yet)");
	} else {
		buf_add_str(&out,
		    str_eq_c(report->health, "critical")     ? STR("Critical") :
			str_eq_c(report->health, "degraded") ? STR("Degraded") :
							       report->health);
	}
	if (has_report) {
		buf_add_c(&out, ": ");
		add_counts(report, &out);
	}
	buf_add_byte(&out, '\n');
	for (uint32_t i = 0; value_defined(status->stops) && i < status->stops.len; i++) {
		buf_add_c(&out, "= ");
		stop_lines(status->stops.items[i], "    ", &out);
	}
	add_problems(report, &out);
	add_overrides(status, &out);
	add_bundles_and_member(status, report, &out);
	command_print(&out);
	buf_fini(&out);
}

static struct value
with_report(struct arena *arena, struct value status, const struct report *report)
{
	status = value_object_with(arena, status, value_string_c("health"),
	    value_string(report->health));
	status = value_object_with(arena, status, value_string_c("problems"), report->problems);
	if (value_defined(report->versions))
		status = value_object_with(arena, status, value_string_c("versions"),
		    report->versions);
	return value_object_with(arena, status, value_string_c("problems_omitted"),
	    wire_u64(arena, report->problems_omitted));
}

static enum exit_code
fetch(const struct call *call, const char *command, struct value *ret)
{
	const struct status_options *options = call->options;

	return client_call(&options->client, call->arena, command, value_object_from(NULL, 0),
	    STR(""), ret);
}

static enum exit_code
run_status(const struct call *call)
{
	const struct status_options *options = call->options;
	struct value result, response;
	struct member_status status;
	struct report report;
	enum exit_code code = fetch(call, "status", &result);

	if (code != EXIT_OK)
		return code;
	member_status_read(result, &status);
	code = status.leader == 0 ? EXIT_NOLEADER : fetch(call, "health", &response);
	if (code != EXIT_OK && fetch(call, "health local", &response) != EXIT_OK)
		response = VALUE_UNDEF;
	report_read(response, &report);
	if (!value_defined(response))
		report.problems = value_array(NULL, 0);
	/* A leader that was cut off may not have noticed yet. */
	if (code != EXIT_OK && (report.health.len == 0 || str_eq_c(report.health, "healthy")))
		report.health = STR("unknown");
	if (options->client.json) {
		show_value(&options->client, with_report(call->arena, result, &report));
	} else {
		print_text(&status, &report, value_defined(response));
		resource_warn_no_leader(&options->client, status.leader);
	}
	if (code == EXIT_OK &&
	    (str_eq_c(report.health, "critical") || str_eq_c(report.health, "degraded")))
		return EXIT_FAILED;
	return code;
}

static const struct option status_table[] = { CLIENT_OPTIONS, { 0 } };

const struct command command_status = {
	.name = "status",
	.arguments = "",
	.summary = "Show cluster health, problems and active overrides",
	.about =
	    "Critical problems are marked with !, warnings with ? and intended states with =. Each "
	    "problem has a cause, a remedy and a command. The exit status is 1 if there is a "
	    "critical problem or a warning. To wait until a cluster is up, use regent cluster "
	    "status.",
	.options = status_table,
	.options_size = sizeof(struct status_options),
	.run = run_status,
};
