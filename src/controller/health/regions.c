/* Health checks of regions: quotas, held changes, polled sources and rollouts. */
#include "api/rollout_state.h"
#include "base/redact.h"
#include "controller/health/internal.h"
#include "controller/runtime/region_limits.h"
#include "storage/state/data_history.h"
#include "storage/state/region_quota.h"

enum { LIMIT_RECENT_S = 120 }; /* a limit counts as reached this long after a drop */

static const struct limit {
	enum problem_type type;
	const char *resource, *label, *cause, *remedy;
} limits[] = {
	{ PROBLEM_QUOTA_REACHED, REGION_LIMIT_QUERIES, "Prometheus queries",
	    "Some queries are not sent, so their targets lack metrics.",
	    "Use fewer or faster queries." },
	{ PROBLEM_QUOTA_REACHED, REGION_LIMIT_WINDOWS, "metric windows",
	    "New series are dropped.", "Report on fewer objects, and only on ones that exist." },
	{ PROBLEM_QUOTA_REACHED, REGION_LIMIT_STORAGE, "storage", "A write was refused.",
	    "Delete unused bundle versions, objects or documents." },
	{ PROBLEM_QUOTA_REACHED, REGION_LIMIT_CPU, "CPU time",
	    "Its objects are evaluated in turns, so their decisions are late.",
	    "Make the policy faster, roll it back, or delete unused objects." },
	{ PROBLEM_AGENT_LIMIT_REACHED, REGION_LIMIT_LEASES, "leases per agent",
	    "Some targets are not scaled.",
	    "Add an agent with their labels, or select their actuator by ID." },
	{ PROBLEM_AGENT_LIMIT_REACHED, WIRE_LIMIT_SCALE_RUNS, "scale runs per agent",
	    "Targets wait too long to be scaled.",
	    "Make scaling faster, or spread the targets over more agents." },
	{ PROBLEM_AGENT_LIMIT_REACHED, WIRE_LIMIT_OBSERVERS, "observers per agent",
	    "Replica counts go stale.",
	    "Make observe-command faster, raise observe-interval, or add agents." },
	{ PROBLEM_AGENT_LIMIT_REACHED, WIRE_LIMIT_METRIC_KEYS, "metric keys per agent",
	    "An agent drops the metrics of further objects.",
	    "Spread their sources over more agents." },
};

static void
add_limit(struct health_scan *scan, struct str region, struct str scope, const struct limit *limit)
{
	struct arena *arena = scan->arena;
	struct str space = region_key_name(scope);
	bool whole = scope.len == region.len;

	problem_add(scan, &(struct problem){ .type = limit->type, .region = region, .scope = scope,
	    .instance = str_from_c(whole ? limit->resource :
		arena_printf(arena, STR_FMT "/%s", STR_ARG(space), limit->resource)),
	    .summary = arena_printf(arena, "%s " STR_FMT " exceeds its quota of %s",
		whole ? "Region" : arena_printf(arena, "Namespace " STR_FMT " of region",
		    STR_ARG(space)), STR_ARG(region), limit->label),
	    .cause = limit->cause, .remedy = limit->remedy, .command = "regent help limits" });
}

/* Adds the limits that the region or its namespaces have exceeded recently. */
static void
check_limits(struct health_scan *scan, struct str region)
{
	const size_t skip = strlen("scope=\"");
	struct metric_iter at = { .id = METRIC_REGION_LIMITED_AT };
	struct metric_series series;

	while (metric_next(scan->sources->rt->metrics, &at, &series) &&
	    at.id == METRIC_REGION_LIMITED_AT) {
		struct str scope = str_from(series.labels.p + skip,
		    (size_t)str_find(series.labels, STR("\""), skip) - skip);

		if (series.value < (double)(scan->now_s - LIMIT_RECENT_S) ||
		    !str_eq(state_path_scope(scope).region, region))
			continue;
		for (size_t i = 0; i < ARRAY_LEN(limits); i++)
			if (str_ends_with(series.labels,
			    str_from_c(arena_printf(scan->arena, "\"%s\"", limits[i].resource))))
				add_limit(scan, region, scope, &limits[i]);
	}
}

static void
add_row_quota(void *data, struct str region, const char *label, uint64_t quota)
{
	struct health_scan *scan = data;

	problem_add(scan, &(struct problem){ .type = PROBLEM_QUOTA_REACHED, .region = region,
	    .instance = str_from_c(label),
	    .summary = arena_printf(scan->arena, "%s has reached its quota of %llu %s",
		str_eq_c(region, "*") ? "The cluster" :
		    arena_printf(scan->arena, "Region " STR_FMT, STR_ARG(region)),
		(unsigned long long)quota, label),
	    .cause = "Creating another one fails. The existing ones keep working.",
	    .remedy = arena_printf(scan->arena, "Delete unused %s.", label),
	    .command = "regent help limits" });
}

/* Returns "the bundle" or "document PATH". */
static const char *
describe_content(struct arena *arena, const struct row_document *row)
{
	return row->path.len == 0 ? "the bundle" :
	    arena_printf(arena, "document " STR_FMT, STR_ARG(row->path));
}

static void
check_held_change(struct health_scan *scan, struct value value)
{
	struct arena *arena = scan->arena;
	struct row_document row;
	struct held_change held;
	unsigned long long version;

	row_document_read(value, &row);
	held_change_read(row.held, &held);
	version = held.version;
	problem_add(scan, &(struct problem){ .type = PROBLEM_CHANGE_HELD,
	    .region = row.region, .instance = row.path, .since_s = held.time / NS_PER_S,
	    .summary = arena_printf(arena, "Version %llu of %s in region " STR_FMT " is held",
		version, describe_content(arena, &row), STR_ARG(row.region)),
	    .cause = arena_strndup(arena, held.reason.p, held.reason.len),
	    .remedy = "Publish a corrected version, or approve this one if it is intended.",
	    .command = row.path.len == 0 ?
		arena_printf(arena, "regent bundle activate --region '" STR_FMT
		    "' --version %llu --approve TEXT", STR_ARG(row.region), version) :
		arena_printf(arena, "regent data approve " STR_FMT " --region '" STR_FMT
		    "' --version %llu --reason TEXT", STR_ARG(row.path), STR_ARG(row.region),
		    version) });
}

static void
check_source(struct health_scan *scan, struct value value)
{
	struct row_document row;
	char *cause;

	row_document_read(value, &row);
	if (!row.error.known)
		return;
	cause = arena_printf(scan->arena, STR_FMT ": " STR_FMT, STR_ARG(row.source.url),
	    STR_ARG(row.error.text));
	IGNORE_RESULT(redact_urls(cause));
	problem_add(scan, &(struct problem){ .type = PROBLEM_SOURCE_FAILING,
	    .region = row.region, .instance = row.path,
	    .summary = arena_printf(scan->arena, "Cannot fetch source of %s in region " STR_FMT,
		describe_content(scan->arena, &row), STR_ARG(row.region)),
	    .cause = cause,
	    .remedy = "Fix the server, its content or the URL. The last good version stays active.",
	    .command = row.path.len == 0 ? "regent bundle source list" : "regent data list" });
}

static void
check_rollout(struct health_scan *scan, struct value row)
{
	struct arena *arena = scan->arena;
	struct row_active active;
	const struct row_rollout *rollout = &active.rollout;
	struct problem problem = { .type = PROBLEM_ROLLOUT_STOPPED };
	const char *step;

	row_active_read(row, &active);
	step = row_enum_name(ROW_ENUM_step, (int)rollout->step);
	if (rollout_needs_attention(rollout)) {
		struct str reason = rollout_state_reason(rollout);

		problem.since_s = rollout->phase_changed / NS_PER_S;
		problem.summary = arena_printf(arena, "The rollout of version %llu in " STR_FMT
		    " %s", (unsigned long long)rollout->version, STR_ARG(active.region),
		    rollout->rolled_back ? "was rolled back" :
		    rollout->phase == ROW_STOPPED ? "has stopped" : "is inconclusive");
		problem.cause = rollout->rolled_back ?
		    arena_printf(arena, "After promotion: " STR_FMT, STR_ARG(reason)) :
		    arena_printf(arena, "At %s: " STR_FMT, step, STR_ARG(reason));
		problem.remedy = "Push a corrected bundle, or end the rollout with regent "
		    "rollout abort.";
	} else if (state_rollout_in_progress(rollout) && rollout->step != ROW_STEP_REPLAY) {
		bool shadow = rollout->step == ROW_STEP_SHADOW;

		problem.type = PROBLEM_ROLLOUT_IN_PROGRESS;
		problem.label = shadow ? "shadow" : "canary";
		problem.since_s = rollout->since / NS_PER_S;
		problem.summary = arena_printf(arena, "Version %llu of " STR_FMT " runs %s",
		    (unsigned long long)rollout->version, STR_ARG(active.region),
		    shadow ? "in shadow mode" : "as a canary");
		problem.cause = arena_printf(arena, "Its %s are compared with version %llu.",
		    shadow ? "shadow results" : "decisions", (unsigned long long)active.version);
		problem.remedy = "Wait for its verdict.";
	} else {
		return;
	}
	problem.region = active.region;
	problem.instance = str_from_c(arena_printf(arena, "%llu",
	    (unsigned long long)rollout->version));
	problem.command = arena_printf(arena, "regent rollout status --region " STR_FMT,
	    STR_ARG(active.region));
	problem_add(scan, &problem);
}

void
health_check_table(struct health_scan *scan, enum state_table table,
    void (*check)(struct health_scan *, struct value))
{
	struct state_list_query query = { .limit = 0 };
	struct state_page page;

	do {
		if (state_list_page(scan->view, table, &query, scan->arena, &page, NULL) != OK)
			return;
		for (uint32_t i = 0; i < page.rows.len; i++)
			check(scan, page.rows.items[i]);
		scan->n_objects += page.rows.len;
		query.after = page.next;
	} while (page.next.len != 0);
}

void
health_check_regions(struct health_scan *scan)
{
	struct value regions = value_array(NULL, 0), held = regions;

	IGNORE_RESULT(state_regions(scan->view, scan->arena, &regions, NULL));
	for (uint32_t i = 0; i < regions.len; i++)
		check_limits(scan, value_str(regions.items[i]));
	scan->n_objects += region_quota_find_reached(scan->view, regions, scan->arena,
	    add_row_quota, scan);
	IGNORE_RESULT(state_held_changes(scan->view, scan->arena, &held, NULL));
	for (uint32_t i = 0; i < held.len; i++)
		check_held_change(scan, held.items[i]);
	health_check_table(scan, STATE_TABLE_PULL, check_source);
	health_check_table(scan, STATE_TABLE_DATA, check_source);
	health_check_table(scan, STATE_TABLE_ACTIVE, check_rollout);
}
