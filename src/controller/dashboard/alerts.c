/* Builds the dashboard alerts from tick results, cluster membership, rollouts
 * and operator overrides. Each alert has a severity, a description and a CLI
 * command to run next. */
#include "api/rollout_state.h"
#include "controller/dashboard/internal.h"
#include "controller/runtime/region_limits.h"
#include "storage/state/data_history.h"

enum { MEMBER_TIMEOUT_MS = 5000 }; /* silence until a member counts as down */
enum { REGION_LIMIT_ALERT_S = 120 }; /* after the last dropped metric */

struct alert {
	unsigned severity; /* 0 is critical, 1 is a warning, 2 is intentional */
	const char *status;
	struct str key; /* empty if the alert is not about an object */
	struct str region; /* set for an alert about a rollout */
	int64_t since_s, until_s; /* 0 if unknown */
	const char *title, *text, *command;
};

struct alert_list {
	struct response_ctx *ctx;
	struct value items[DASHBOARD_ALERTS_MAX];
	size_t n, more;
};

static void
alert_add(struct alert_list *alerts, const struct alert *alert)
{
	struct arena *arena = alerts->ctx->arena;

	if (alerts->n == DASHBOARD_ALERTS_MAX) {
		alerts->more++;
		return;
	}
	alerts->items[alerts->n++] = wire_object(arena, (struct wire_field[]){
	    { "level", value_int(alert->severity) },
	    { "word", value_string_c(alert->status) },
	    { "key", alert->key.len == 0 ? VALUE_UNDEF : value_string(
		str_from(arena_strndup(arena, alert->key.p, alert->key.len),
		alert->key.len)) },
	    { "region", value_copy(arena, wire_text(alert->region)) },
	    { "since", time_value(alert->since_s) },
	    { "until", time_value(alert->until_s) },
	    { "title", value_string_c(alert->title) },
	    { "text", value_string_c(alert->text) },
	    { "cmd", value_string_c(alert->command) },
	    { NULL, VALUE_UNDEF } });
}

static const char *
short_name(struct str key)
{
	const char *name = key.p;

	for (size_t i = 0; i < key.len; i++)
		if (key.p[i] == '/')
			name = key.p + i + 1;
	return name;
}

#define ACTUATION(FIELD) \
	FIELD(agent, STR, OPTIONAL, "agent that ran the scale command") \
	FIELD(result, STR, OPTIONAL, "ok, exit, killed, timeout or failed") \
	FIELD(reason, STR, OPTIONAL, "name of the workload's problem") \
	FIELD(message, STR, OPTIONAL, "its cause") \
	FIELD(status, U64, OPTIONAL, "exit status")
WIRE_STRUCT(actuation, ACTUATION)

static const char *
actuation_text(struct response_ctx *ctx, const struct status_object *object)
{
	struct arena *arena = ctx->arena;
	struct actuation hook;

	actuation_read(actuation_status_get(ctx->dashboard->registry, arena,
	    str_from_c(object->key)), &hook);
	if (hook.reason.len != 0)
		return arena_printf(arena, STR_FMT ": " STR_FMT, STR_ARG(hook.reason),
		    STR_ARG(hook.message));
	if (object->alert == STATUS_WORKLOAD)
		return "It has just been resolved.";
	if (hook.result.len == 0)
		return "No agent has reported scaling it recently.";
	if (str_eq_c(hook.result, "ok"))
		return "The scale command succeeded, but the replicas are not "
		    "coming up.";
	if (str_eq_c(hook.result, "exit"))
		return arena_printf(arena, STR_FMT ": the scale command fails "
		    "with exit status %llu.", STR_ARG(hook.agent),
		    (unsigned long long)hook.status);
	return arena_printf(arena,
	    STR_FMT ": the scale command fails (" STR_FMT ").",
	    STR_ARG(hook.agent), STR_ARG(hook.result));
}

static void
describe_target(struct response_ctx *ctx, const struct status_object *object,
    const struct row_target *row, struct alert *alert)
{
	const struct status_step *step = &vec_last(&object->steps);
	const char *name = short_name(str_from_c(object->key));
	struct arena *arena = ctx->arena;

	/* The latest decision may be much newer than the loss of a metric. */
	if (object->since_s == 0 && object->alert != STATUS_MISSING_METRICS)
		alert->since_s = row->decided.time / NS_PER_S;
	alert->command = arena_printf(arena, "regent explain target %s",
	    object->key);
	if (object->alert == STATUS_LOW_COVERAGE) {
		alert->title = arena_printf(arena, "Too few metrics for %s to "
		    "scale in", name);
		alert->text = arena_strdup(arena, object->detail);
	} else if (object->alert == STATUS_MISSING_METRICS) {
		alert->title = arena_printf(arena, "Metrics of %s are missing or "
		    "stale", name);
		alert->text = arena_printf(arena, "Scale-in is blocked: %s.",
		    object->detail);
	} else if (object->alert == STATUS_NO_RESULT) {
		alert->title = arena_printf(arena, "%s has no result for %s",
		    object->detail[0] == '\0' ? "Monitoring" : "The policy",
		    name);
		alert->text = object->detail[0] == '\0' ?
		    "One of its queries returned no result." :
		    arena_strdup(arena, object->detail);
	} else if (object->alert == STATUS_NO_HELP) {
		alert->title = arena_printf(arena, "Scaling out does not help "
		    "%s", name);
		alert->text = arena_printf(arena, "Stopped at %u replicas: %s. "
		    "Check its dependencies and its last release.",
		    step->desired, object->detail);
	} else if (object->alert == STATUS_BUDGET_UNMET) {
		alert->title = arena_printf(arena, "%s cannot meet its SLO budget",
		    name);
		alert->text = "More headroom does not help. Raise max, fix the cause "
		    "of the latency, or relax the SLO.";
	} else if (object->alert == STATUS_WORKLOAD) {
		alert->title = arena_printf(arena, "The workload %s has a problem", name);
		alert->text = actuation_text(ctx, object);
	} else if (object->alert == STATUS_ANOMALY) {
		alert->title = arena_printf(arena,
		    "%s has an unusual desired count of %u replicas",
		    name, step->desired);
		alert->text = arena_printf(arena, "The baseline is %s.",
		    object->detail);
	} else {
		alert->title = step->observed == UINT32_MAX ?
		    arena_printf(arena, "%s should have %u replicas", name,
			step->desired) :
		    arena_printf(arena, "%s has %u of %u replicas", name,
			step->observed, step->desired);
		alert->text = actuation_text(ctx, object);
	}
}

static void
add_object_alert(struct alert_list *alerts, const struct status_object *object)
{
	struct response_ctx *ctx = alerts->ctx;
	struct alert alert = { .severity = status_alert_severity(object->alert),
		.status = status_alert_name(object->alert),
		.key = str_from_c(object->key), .since_s = object->since_s };
	struct row_circuit circuit;
	struct row_target target;

	if (alerts->n == DASHBOARD_ALERTS_MAX) {
		alerts->more++; /* skip reading the row */
		return;
	}
	read_object_row(ctx, object, &target, &circuit);
	if (object->kind == ROW_TARGET) {
		describe_target(ctx, object, &target, &alert);
	} else if (object->alert == STATUS_BAD_SETTINGS) {
		struct row_status status;

		row_status_read(circuit.status, &status);
		alert.title = arena_printf(ctx->arena, "The call settings of %s are invalid",
		    short_name(alert.key));
		alert.text = arena_printf(ctx->arena, "The last valid ones apply. " STR_FMT,
		    STR_ARG(status.settings_error));
		alert.command = arena_printf(ctx->arena, "regent explain circuit %s", object->key);
	} else {
		struct row_status status;

		/* The alert stays the same across probes and changes of leader. */
		row_status_read(circuit.status, &status);
		if (status.incident.known && status.incident.end == 0)
			alert.since_s = status.incident.start / NS_PER_S;
		if (alert.since_s == 0)
			alert.since_s = circuit.since / NS_PER_S;
		alert.title = arena_printf(ctx->arena, "Calls to %s are %s "
		    "in " STR_FMT, short_name(alert.key),
		    vec_last(&object->steps).state == ROW_OPEN || status.probing ? "blocked" :
			"partly blocked",
		    STR_ARG(object->group->region));
		alert.text = circuit.reason.len == 0 ? "" : arena_strndup(
		    ctx->arena, circuit.reason.p, circuit.reason.len);
		alert.command = arena_printf(ctx->arena,
		    "regent explain circuit %s", object->key);
	}
	alert_add(alerts, &alert);
}

/* Adds the alert for a missing leader. A follower builds the overview only if
 * the leader is unreachable. */
static void
add_leader_alert(struct alert_list *alerts, uint64_t leader)
{
	alert_add(alerts,
	    &(struct alert){ .status = "missing",
		.title = leader == 0 ?
		    "The cluster has no leader" :
		    arena_printf(alerts->ctx->arena,
			"The leader, controller "
			"%llu, is unreachable from this member",
			(unsigned long long)leader),
		.text = leader == 0 ?
		    "Decisions and changes are suspended." :
		    "Only the leader knows the status of targets and circuits.",
		.command = "regent cluster status" });
}

size_t
count_unreachable_members(const struct cluster_status *status)
{
	size_t unreachable = 0;

	for (size_t i = 1; i < status->n_members; i++)
		unreachable += !status->members[i].connected ||
		    status->members[i].contact_ms < 0 ||
		    status->members[i].contact_ms > MEMBER_TIMEOUT_MS;
	return unreachable;
}

static void
add_member_alerts(struct alert_list *alerts)
{
	struct arena *arena = alerts->ctx->arena;
	struct cluster_status status;
	size_t unreachable;

	cluster_status(replica_cluster(alerts->ctx->dashboard->replica),
	    &status);
	unreachable = count_unreachable_members(&status);
	if (!cluster_is_leader(replica_cluster(alerts->ctx->dashboard->replica)))
		add_leader_alert(alerts, status.leader_id);
	for (size_t i = 1; i < status.n_members; i++) {
		const struct cluster_member *m = &status.members[i];

		if (m->contact_ms >= 0 && m->contact_ms <= MEMBER_TIMEOUT_MS)
			continue;
		alert_add(alerts,
		    &(struct alert){ .status = "missing",
			.since_s = m->contact_ms < 0 ?
			    0 :
			    (clock_wall_ns() / NS_PER_MS - m->contact_ms) /
				1000,
			.title = arena_printf(arena, "Controller %llu is down",
			    (unsigned long long)m->id),
			.text = arena_printf(arena,
			    "%zu of %zu controllers "
			    "are up.",
			    status.n_members - unreachable, status.n_members),
			.command = "regent cluster status" });
	}
}

#define CONFLICT(FIELD) \
	FIELD(region, STR, REQUIRED, "the agent's region") \
	FIELD(agent, STR, REQUIRED, "agent ID") \
	FIELD(text, STR, REQUIRED, "reason")
WIRE_STRUCT(conflict, CONFLICT)

static void
add_agent_alerts(struct alert_list *alerts)
{
	struct arena *arena = alerts->ctx->arena;
	struct value rows = agent_conflicts_list(alerts->ctx->dashboard->registry, arena);

	for (uint32_t i = 0; i < rows.len; i++) {
		struct conflict row;

		conflict_read(rows.items[i], &row);
		if (!region_filter_allows(&alerts->ctx->filter, row.region))
			continue;
		alert_add(alerts, &(struct alert){ .severity = 1, .status = "missing",
		    .title = arena_printf(arena, "Agent %s" STR_FMT
			" refuses a controller or follows another one",
			str_eq_c(row.region, "*") ? "at " :
			    arena_printf(arena, STR_FMT "/", STR_ARG(row.region)),
			STR_ARG(row.agent)),
		    .text = arena_strndup(arena, row.text.p, row.text.len),
		    .command = "regent agent list" });
	}
}

static void
add_region_limit_alerts(struct alert_list *alerts, int severity)
{
	static const struct {
		int severity;
		const char *resource, *label, *text;
	} limits[] = {
		{ 1, REGION_LIMIT_QUERIES, "Prometheus queries", "Some queries are not sent, "
		    "so their targets lack metrics. Use fewer or faster queries." },
		{ 1, REGION_LIMIT_WINDOWS, "metric windows", "New series are dropped. Report "
		    "on fewer objects, and only on ones that exist." },
		{ 0, REGION_LIMIT_LEASES, "leases per agent", "Some targets are not scaled. Add "
		    "an agent with their labels, or select their actuator by ID." },
		{ 0, WIRE_LIMIT_SCALE_RUNS, "scale runs per agent", "Targets wait too long to be "
		    "scaled. Make scaling faster, or spread them over more agents." },
		{ 0, WIRE_LIMIT_OBSERVERS, "observers per agent", "Replica counts go stale. Make "
		    "observe-command faster, raise observe-interval, or add agents." },
		{ 0, WIRE_LIMIT_METRIC_KEYS, "metric keys per agent", "An agent drops the metrics "
		    "of further objects. Spread their sources over more agents." },
	};
	struct response_ctx *ctx = alerts->ctx;
	int64_t recent_s = clock_wall_ns() / NS_PER_S - REGION_LIMIT_ALERT_S;
	struct value regions = value_array(NULL, 0);

	IGNORE_RESULT(state_regions(ctx->filter.view, ctx->arena, &regions, NULL));
	for (uint32_t i = 0; i < regions.len; i++) {
		struct str region = value_str(regions.items[i]);
		const char *name = arena_strndup(ctx->arena, region.p, region.len);

		for (size_t k = 0; k < ARRAY_LEN(limits); k++) {
			if (limits[k].severity != severity ||
			    !region_filter_allows(&ctx->filter, region) ||
			    metric_value(ctx->dashboard->rt->metrics, METRIC_REGION_LIMITED_AT,
			    name, limits[k].resource) < (double)recent_s)
				continue;
			alert_add(alerts, &(struct alert){ .severity = severity,
			    .status = "missing",
			    .title = arena_printf(ctx->arena, "Region %s exceeds its quota "
				"of %s", name, limits[k].label),
			    .text = limits[k].text, .command = "regent help limits" });
		}
	}
}

static void
add_held_changes(struct alert_list *alerts)
{
	struct arena *arena = alerts->ctx->arena;
	struct value rows = value_array(NULL, 0);

	IGNORE_RESULT(state_held_changes(alerts->ctx->filter.view, arena, &rows, NULL));
	for (uint32_t i = 0; i < rows.len; i++) {
		struct alert alert = { .severity = 1, .status = "stuck" };
		struct row_document row;
		struct held_change held;
		unsigned long long version;

		row_document_read(rows.items[i], &row);
		held_change_read(row.held, &held);
		if (!region_filter_allows(&alerts->ctx->filter, row.region))
			continue;
		version = held.version;
		alert.since_s = held.time / NS_PER_S;
		alert.title = arena_printf(arena, "Version %llu of %s" STR_FMT " in region "
		    STR_FMT " is held", version, row.path.len == 0 ? "the bundle" : "document ",
		    STR_ARG(row.path), STR_ARG(row.region));
		alert.text = arena_strndup(arena, held.reason.p, held.reason.len);
		alert.command = row.path.len == 0 ?
		    arena_printf(arena, "regent bundle activate --region '" STR_FMT
			"' --version %llu", STR_ARG(row.region), version) :
		    arena_printf(arena, "regent data approve " STR_FMT " --region '" STR_FMT
			"' --version %llu --reason TEXT", STR_ARG(row.path), STR_ARG(row.region),
			version);
		alert_add(alerts, &alert);
	}
}

static void
add_override_notice(struct alert_list *alerts, struct value row)
{
	struct arena *arena = alerts->ctx->arena;
	struct row_circuit circuit;
	struct row_target target;
	const struct row_override *override;
	struct alert alert = { .severity = 2, .status = "override" };
	const char *name;

	row_circuit_read(row, &circuit);
	row_target_read(row, &target);
	alert.key = target.key;
	if (!region_filter_allows(&alerts->ctx->filter, alert.key))
		return;
	name = arena_strndup(arena, alert.key.p, alert.key.len);
	name = short_name(str_from_c(name));
	override = circuit.mode == ROW_AUTO ? &target.override : &circuit.override;
	if (circuit.mode != ROW_AUTO)
		alert.title = arena_printf(arena, "%s is forced %s", name,
		    circuit.mode == ROW_FORCED_OPEN ? "open" : "closed");
	else
		alert.title = arena_printf(arena, "%s is %s %llu", name,
		    override->kind == ROW_OVERRIDE_PAUSE ? "paused at" : "set to",
		    (unsigned long long)target.desired);
	alert.text = arena_printf(arena, "By " STR_FMT "%s" STR_FMT,
	    STR_ARG(override->user), override->note.len == 0 ? "" : ": ",
	    STR_ARG(override->note));
	alert.since_s = override->time / NS_PER_S;
	alert.until_s = override->until == INT64_MAX ?
	    0 :
	    override->until / NS_PER_S;
	alert.command = arena_printf(arena, "regent %s " STR_FMT,
	    circuit.mode == ROW_AUTO ? "target resume" : "circuit release",
	    STR_ARG(alert.key));
	alert_add(alerts, &alert);
}

/* Adds a notice for a rollout in its shadow or canary step. */
static void
add_rollout_notice(struct alert_list *alerts, const struct row_active *active)
{
	struct arena *arena = alerts->ctx->arena;
	const struct row_rollout *rollout = &active->rollout;
	bool shadow = rollout->step == ROW_STEP_SHADOW;

	if (!state_rollout_in_progress(rollout) || rollout_needs_attention(rollout) ||
	    rollout->step == ROW_STEP_REPLAY ||
	    !region_filter_allows(&alerts->ctx->filter, active->region))
		return;
	alert_add(alerts,
	    &(struct alert){ .severity = 2,
		.status = shadow ? "shadow" : "canary",
		.region = active->region,
		.since_s = rollout->since / NS_PER_S,
		.title = arena_printf(arena, "Version %llu of " STR_FMT " %s",
		    (unsigned long long)rollout->version,
		    STR_ARG(active->region),
		    shadow ? "runs in shadow mode" : "runs as a canary"),
		.text = arena_printf(arena,
		    "Its %s are compared with version %llu.",
		    shadow ? "shadow results" : "decisions",
		    (unsigned long long)active->version),
		.command = arena_printf(arena,
		    "regent rollout status --region " STR_FMT,
		    STR_ARG(active->region)) });
}

/* Adds an alert for a rollout that failed, is inconclusive or was rolled back. */
static void
add_rollout_alert(struct alert_list *alerts, const struct row_active *active)
{
	struct arena *arena = alerts->ctx->arena;
	const struct row_rollout *rollout = &active->rollout;
	const char *event = rollout->rolled_back ? "was rolled back" :
	    rollout->phase == ROW_STOPPED ? "has stopped" : "is inconclusive";
	struct str reason = rollout_state_reason(rollout);

	if (!rollout_needs_attention(rollout) ||
	    !region_filter_allows(&alerts->ctx->filter, active->region))
		return;
	alert_add(alerts,
	    &(struct alert){ .severity = 1,
		.status = "stuck",
		.region = active->region,
		.since_s = rollout->phase_changed / NS_PER_S,
		.title = arena_printf(arena,
		    "The rollout of version %llu in " STR_FMT " %s",
		    (unsigned long long)rollout->version,
		    STR_ARG(active->region), event),
		.text = rollout->rolled_back ?
		    arena_printf(arena, "After promotion: " STR_FMT, STR_ARG(reason)) :
		    arena_printf(arena, "At %s: " STR_FMT,
			row_enum_name(ROW_ENUM_step, (int)rollout->step), STR_ARG(reason)),
		.command = arena_printf(arena,
		    "regent rollout status --region " STR_FMT,
		    STR_ARG(active->region)) });
}

static void
for_each_rollout(struct alert_list *alerts,
    void (*add)(struct alert_list *, const struct row_active *))
{
	const struct state_list_query all = { .limit = 0 };
	struct arena *arena = arena_new();
	struct value rows = value_array(NULL, 0);

	IGNORE_RESULT(state_list(alerts->ctx->filter.view, STATE_TABLE_ACTIVE,
	    &all, arena, &rows, NULL));
	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_active active;

		row_active_read(rows.items[i], &active);
		add(alerts, &active);
	}
	arena_free(arena);
}

/* Adds all alerts, most severe first. */
static void
collect_alerts(struct alert_list *alerts)
{
	const struct status_object **list;
	size_t n = status_cache_list_alerts(alerts->ctx->dashboard
						->status_cache,
		   alerts->ctx->arena, &list),
	       i = 0;
	struct value overrides = alerts->ctx->overrides;

	/* A limit comes first, because the alerts that it causes can fill the list. */
	add_region_limit_alerts(alerts, 0);
	for (; i < n && status_alert_severity(list[i]->alert) == 0; i++)
		add_object_alert(alerts, list[i]);
	add_member_alerts(alerts);
	add_held_changes(alerts);
	add_region_limit_alerts(alerts, 1);
	for_each_rollout(alerts, add_rollout_alert);
	for (; i < n; i++)
		add_object_alert(alerts, list[i]);
	add_agent_alerts(alerts);
	for (uint32_t k = 0; overrides.tag == VALUE_ARRAY && k < overrides.len; k++)
		add_override_notice(alerts, overrides.items[k]);
	for_each_rollout(alerts, add_rollout_notice);
}

struct value
alerts_build(struct response_ctx *ctx, size_t *ret_omitted)
{
	struct alert_list alerts = { .ctx = ctx };

	collect_alerts(&alerts);
	*ret_omitted = alerts.more;
	return value_array(arena_memdup(ctx->arena, alerts.items,
			       alerts.n * sizeof(*alerts.items)),
	    alerts.n);
}
