/* regent status: prints a cluster health summary with alerts, overrides and
 * active bundles.
 *
 * Alerts come from the leader's dashboard overview. Overrides come from the
 * contacted member's state, so that they appear as soon as they are committed. */
#include <inttypes.h>

#include "cli/admin/explain.h"
#include "cli/admin/resource.h"
#include "cli/core/cluster_summary.h"

struct status_options {
	struct client_options client;
};

#define MEMBER_STATUS(FIELD) \
	FIELD(id, U64, REQUIRED, "ID of the responding member") \
	FIELD(leader, U64, OPTIONAL, "member ID; 0 if there is no leader") \
	FIELD(version, STR, REQUIRED, "its program version") \
	FIELD(certificate_until, ANY, OPTIONAL, "absent without a certificate") \
	FIELD(active, ANY, REQUIRED, "active bundles") \
	FIELD(pulls_failed, ANY, OPTIONAL, "bundle and data sources that fail") \
	FIELD##_AS(overrides, "held", ANY, REQUIRED, "objects with an override") \
	FIELD##_AS(overrides_truncated, "held_more", BOOL, OPTIONAL, \
	    "the list of overrides is truncated")
WIRE_STRUCT(member_status, MEMBER_STATUS)
#define OVERVIEW(FIELD) \
	FIELD##_AS(alerts, "needs", ANY, REQUIRED, "alerts, most severe first") \
	FIELD(more, U64, OPTIONAL, "alerts that are not listed") \
	FIELD##_AS(healthy_since, "well_since", I64, OPTIONAL, \
	    "Unix seconds; absent before the first tick") \
	FIELD##_AS(members_down, "away", U64, OPTIONAL, "members that are down") \
	FIELD(agents, U64, REQUIRED, "registered agents") \
	FIELD(reporting, U64, REQUIRED, "agents that report")
WIRE_STRUCT(overview, OVERVIEW)
#define ALERT(FIELD) \
	FIELD##_AS(severity, "level", U64, REQUIRED, "0 = critical, 1 = warning") \
	FIELD(since, I64, OPTIONAL, "Unix seconds") \
	FIELD(title, ANY, REQUIRED, "summary") \
	FIELD(text, ANY, REQUIRED, "details") \
	FIELD(cmd, ANY, REQUIRED, "suggested command")
WIRE_STRUCT(alert, ALERT)
#define OVERRIDDEN(FIELD) \
	FIELD(key, STR, REQUIRED, "the object's key") \
	FIELD##_AS(override, "pin", ANY, OPTIONAL, "targets only")
WIRE_STRUCT(overridden, OVERRIDDEN)

enum { SEVERITY_OVERRIDE = 2 }; /* severity of an operator override */

static void
add_line(const char *prefix, struct value text, struct buf *out)
{
	if (text.tag != VALUE_STRING || value_str(text).len == 0)
		return;
	buf_add_c(out, prefix);
	show_text(text, out);
	buf_add_byte(out, '\n');
}

/* Appends the alerts and returns their number. */
static uint64_t
add_alerts(const struct overview *overview, struct buf *out)
{
	uint64_t n = overview->more;

	for (uint32_t i = 0; i < overview->alerts.len; i++) {
		struct alert alert;

		alert_read(overview->alerts.items[i], &alert);
		if (alert.severity == SEVERITY_OVERRIDE)
			continue;
		n++;
		buf_add_c(out, alert.severity == 0 ? "! " : "? ");
		show_text(alert.title, out);
		if (alert.since != 0) {
			buf_add_c(out, ", since ");
			show_time(value_int(alert.since * NS_PER_S), out);
		}
		buf_add_byte(out, '\n');
		add_line("    ", alert.text, out);
		add_line("    ", alert.cmd, out);
	}
	if (overview->more != 0)
		buf_printf(out, "and %" PRIu64 " more; see regent top\n",
		    overview->more);
	if (n == 0 && overview->members_down != 0) { /* down too briefly to raise an alert */
		n++;
		buf_add_c(out,
		    "? A controller is unreachable\n    regent cluster status\n");
	}
	if (overview->reporting < overview->agents) {
		n++;
		buf_printf(out, "? %" PRIu64 " of %" PRIu64 " agents are not "
		    "reporting\n    regent agent list\n",
		    overview->agents - overview->reporting, overview->agents);
	}
	return n;
}

static uint64_t
add_source_errors(struct value failed, struct buf *out)
{
	for (uint32_t i = 0; value_defined(failed) && i < failed.len; i++) {
		buf_add_c(out, "? Cannot fetch source: ");
		show_text(failed.items[i], out);
		buf_add_c(out, "\n    regent bundle source list; regent data list\n");
	}
	return value_defined(failed) ? failed.len : 0;
}

static void
add_overrides(const struct member_status *status, struct buf *out)
{
	for (uint32_t i = 0; i < status->overrides.len; i++) {
		struct overridden object;

		overridden_read(status->overrides.items[i], &object);
		buf_add_c(out, "= ");
		override_line(status->overrides.items[i], out);
		buf_printf(out, "    regent %s " STR_FMT "\n",
		    value_defined(object.override) ? "target resume" :
						 "circuit release",
		    STR_ARG(object.key));
	}
	if (status->overrides_truncated)
		buf_printf(out, "  showing the first %u overrides; see regent "
		    "target list and regent circuit list\n", status->overrides.len);
}

static void
add_bundles_and_member(const struct member_status *status, struct buf *out)
{
	static const struct show_column columns[] = {
		{ "REGION", "region", false },
		{ "BUNDLE", "version", false },
		{ "SINCE", "time", true },
		{ "USER", "by", false },
		{ "NOTE", "note", false },
		{ NULL, NULL, false },
	};

	buf_add_byte(out, '\n');
	if (status->active.len != 0)
		show_table_text(status->active, columns, out);
	else
		buf_add_c(out, "No bundle is active: the built-in policy scales "
		    "targets and opens circuits.\n");
	buf_printf(out, "\nConnected to member %" PRIu64 ", version " STR_FMT,
	    status->id, STR_ARG(status->version));
	if (value_defined(status->certificate_until)) {
		buf_add_c(out, ", certificate expires ");
		show_time(status->certificate_until, out);
	}
	buf_add_byte(out, '\n');
}

/* Appends the overall status. A new leader has not evaluated anything yet, so
 * it reports unknown instead of healthy. */
static void
add_overall_status(const struct overview *overview, uint64_t n, bool has_bundle,
    struct buf *out)
{
	if (n != 0) {
		buf_add_c(out, "Degraded: ");
	} else if (overview->healthy_since != 0) {
		buf_add_c(out, "Healthy since ");
		show_time(value_int(overview->healthy_since * NS_PER_S), out);
		buf_add_c(out, ": ");
	} else {
		buf_add_c(out,
		    has_bundle ? "Unknown (no evaluation yet): " : "Healthy: ");
	}
}

static enum exit_code
fetch_overview(const struct call *call, bool has_leader, struct value *ret)
{
	const struct status_options *options = call->options;

	return client_call(&options->client, call->arena, has_leader ? "board now" :
	    "board alone", value_object_from(NULL, 0), STR(""), ret);
}

static enum exit_code
run_status(const struct call *call)
{
	const struct status_options *options = call->options;
	struct buf out = { 0 }, details = { 0 };
	struct value result, response;
	struct overview overview;
	struct member_status status;
	uint64_t n;
	enum exit_code code = client_call(&options->client, call->arena,
	    "status", value_object_from(NULL, 0), STR(""), &result);

	if (code != EXIT_OK)
		return code;
	member_status_read(result, &status);
	code = status.leader == 0 ? EXIT_NOLEADER : EXIT_OK;
	if (options->client.json) {
		show_value(&options->client, result);
		return code;
	}
	if ((status.leader == 0 ||
		fetch_overview(call, true, &response) != EXIT_OK) &&
	    fetch_overview(call, false, &response) != EXIT_OK)
		return EXIT_FAILED;
	overview_read(response, &overview);
	n = add_alerts(&overview, &details) +
	    add_source_errors(status.pulls_failed, &details);
	add_overrides(&status, &details);
	add_bundles_and_member(&status, &details);
	add_overall_status(&overview, n, status.active.len != 0, &out);
	cluster_summary_write(response, &out);
	buf_add_byte(&out, '\n');
	buf_add_str(&out, buf_str(&details));
	command_print(&out);
	buf_fini(&details);
	buf_fini(&out);
	resource_warn_no_leader(&options->client, status.leader);
	return code;
}

static const struct option status_table[] = { CLIENT_OPTIONS, { 0 } };

const struct command command_status = {
	.name = "status",
	.arguments = "",
	.summary = "Show cluster health, alerts and active overrides",
	.about = "Critical alerts are marked with !, warnings with ? and "
	    "operator overrides with =. Each is followed by a suggested "
	    "command. --json prints the status of the controller that "
	    "receives the request.",
	.options = status_table,
	.options_size = sizeof(struct status_options),
	.run = run_status,
};
