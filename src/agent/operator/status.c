/* Computes the status of a custom resource, with Kubernetes conditions. */
#include "agent/operator/status.h"

#include <ctype.h>

#include "agent/kubernetes/workloads.h"
#include "agent/operator/authority.h"
#include "agent/operator/claims.h"
#include "agent/operator/health.h"
#include "api/row/stop.h"
#include "decision/pipeline/pipeline.h"

enum {
	CONDITIONS_MAX = 4,
	RECENT_DECISION_S = 15, /* The leader renews a reason this often. */
};

#define REASON_OUTAGE "ControllersUnreachable"

struct status_ctx {
	const struct resource *r;
	const struct kube_operator *op;
	struct arena *arena;
	struct value old;
	struct value conditions[CONDITIONS_MAX];
	size_t n_conditions;
	const char *headline; /* Replaces the reason of the latest tick, or NULL. */
	const char *staleness; /* The reason why the leader's results are not current, or NULL. */
};

static uint64_t
mix(uint64_t hash, const char *text)
{
	return hash * 31 + (text == NULL ? 0 : hash_bytes(text, strlen(text)));
}

uint64_t
status_inputs(const struct resource *r)
{
	const struct kube_operator *op = r->type->op;
	struct str key = str_from_c(r->key == NULL ? "" : r->key);
	const struct workload *w = workloads_get(op->workloads, key);
	const struct cause *causes[] = { &r->excluded, &r->rejected, &r->tick.limit,
		&r->scale_failure, &r->progress.state, &r->rules.failure, &op->refusal,
		&op->stall };
	uint64_t numbers[] = { state_cache_timeline(op->cache),
		r->type->kind == KIND_TARGET ? state_cache_target(op->cache, key)->revision :
					       state_cache_circuit(op->cache, key)->revision,
		/* An emergency stop changes no circuit's revision. */
		r->type->kind == KIND_CIRCUIT && state_cache_circuit(op->cache, key)->stop.known,
		r->elected, (uint64_t)r->scaled_ns, connectivity_is_disconnected(op->connectivity),
		operator_may_write(op), w != NULL && w->observed, w == NULL ? 0 : w->requested,
		w == NULL ? 0 : w->ready, r->progress.version, r->rules.is_in_effect, r->tick.known,
		r->tick.decided };
	uint64_t hash = hash_bytes(numbers, sizeof(numbers));

	for (size_t i = 0; i < ARRAY_LEN(causes); i++)
		hash = mix(mix(hash, causes[i]->reason), causes[i]->message);
	if (w != NULL)
		hash = mix(mix(hash, w->reason), w->message);
	return mix(mix(mix(hash, r->progress.verdict), r->tick.reason), r->health);
}

/* -- Conditions ------------------------------------------------------------- */

struct value
status_find_condition(struct value status, struct str type)
{
	struct value conditions = k8s_array(status, "conditions");

	for (uint32_t i = 0; i < conditions.len; i++)
		if (str_eq(k8s_string(conditions.items[i], "type"), type))
			return conditions.items[i];
	return VALUE_UNDEF;
}

bool
status_shows_outage(struct value status)
{
	return str_eq_c(k8s_string(status_find_condition(status, STR("Ready")), "reason"),
	    REASON_OUTAGE);
}

struct value
status_time(struct arena *arena, int64_t wall_ns)
{
	char *text = arena_alloc(arena, RFC3339_MAX);

	clock_format_rfc3339(wall_ns - wall_ns % NS_PER_S, text);
	return value_string_c(text);
}

static struct value
message_value(struct arena *arena, struct str text)
{
	text.len = MIN(text.len, (size_t)RESOURCE_MESSAGE_MAX);
	return value_string(utf8_to_valid(arena, text));
}

static void
add_condition(struct status_ctx *c, const char *type, const char *status, const char *reason,
    const char *message)
{
	struct value old = status_find_condition(c->old, str_from_c(type));

	if (c->staleness != NULL && strcmp(type, "Ready") != 0) {
		status = "Unknown";
		reason = c->staleness;
		message = "the agent has no current result from the controllers";
	}
	MUST(c->n_conditions < CONDITIONS_MAX);
	c->conditions[c->n_conditions++] = OBJECT(c->arena, { "type", value_string_c(type) },
	    { "status", value_string_c(status) }, { "reason", value_string_c(reason) },
	    { "message", message_value(c->arena, str_from_c(message)) },
	    { "observedGeneration", wire_u64(c->arena, c->r->generation) },
	    { "lastTransitionTime",
		str_eq_c(k8s_string(old, "status"), status) ?
		    k8s_field(old, "lastTransitionTime") :
		    status_time(c->arena, clock_wall_ns()) });
}

/* Adds a condition that needs attention. The first one explains the whole status. */
static void
add_notable(struct status_ctx *c, const char *type, const char *status, const char *reason,
    const char *message)
{
	add_condition(c, type, status, reason, message);
	if (c->headline == NULL)
		c->headline = message;
}

/* Keeps a condition about which nothing is known yet, as after a restart. */
static void
keep_condition(struct status_ctx *c, const char *type)
{
	struct value old = status_find_condition(c->old, str_from_c(type));

	if (c->staleness != NULL)
		add_condition(c, type, "Unknown", c->staleness, "");
	else if (value_defined(old))
		c->conditions[c->n_conditions++] = old;
}

/* Adds Ready and returns true if something keeps the spec from the controllers. */
static bool
add_sync_failure(struct status_ctx *c)
{
	const struct cause *causes[] = { &c->r->invalid, &c->r->excluded, &c->r->rejected,
		&c->op->refusal };
	bool has_accepted_spec = c->r->rules.is_in_effect ||
	    (c->r->elected && resource_owns_row(c->r));

	for (size_t i = 0; i < ARRAY_LEN(causes); i++) {
		if (causes[i]->reason == NULL)
			continue;
		add_notable(c, "Ready", "False", causes[i]->reason,
		    arena_printf(c->arena, "%s%s", causes[i]->message,
			has_accepted_spec ? "; the last accepted spec stays in effect" : ""));
		return true;
	}
	if (connectivity_is_disconnected(c->op->connectivity))
		add_notable(c, "Ready", "Unknown", REASON_OUTAGE,
		    "the agent cannot reach a controller that has a leader, so no decisions are "
		    "made and changes wait");
	else if (c->op->stall.reason != NULL)
		add_notable(c, "Ready", "Unknown", c->op->stall.reason, c->op->stall.message);
	return c->n_conditions != 0;
}

static const char *
find_staleness(const struct kube_operator *op)
{
	if (connectivity_is_disconnected(op->connectivity))
		return REASON_OUTAGE;
	return op->refusal.reason != NULL ? op->refusal.reason : op->stall.reason;
}

static void
add_synced(struct status_ctx *c)
{
	const char *overridden = c->r->overridden_labels.message;

	add_condition(c, "Ready", "True", "Synced",
	    overridden != NULL ? overridden : "the spec is in effect");
}

/* Adds the condition Healthy, and returns the fields about problems and rules. */
static struct value
add_health(struct status_ctx *c)
{
	struct value fields = resource_health_fields(c->r, c->old, c->arena);
	struct value problems = k8s_array(fields, "problems");

	if (c->r->health == NULL)
		keep_condition(c, "Healthy");
	else if (problems.len != 0 && problem_needs_attention(problems.items[0]))
		add_condition(c, "Healthy", "False", problem_reason(problems.items[0], c->arena),
		    problem_message(problems.items[0], c->arena));
	else
		add_condition(c, "Healthy", "True", "NoProblem", "no problem needs attention");
	return c->staleness != NULL ? value_object_from(NULL, 0) : fields;
}

/* A row has the reason of the last decision, which may be days old. It is the latest one only if no
 * tick has given another since, so an old one is not used before the leader has answered. */
static struct value
current_reason(const struct status_ctx *c, const struct row_last_decision *decided,
    struct str of_decision)
{
	const struct tick_report *tick = &c->r->tick;

	if (!tick->known && clock_wall_ns() - decided->time > RECENT_DECISION_S * NS_PER_S)
		return VALUE_UNDEF;
	if (tick->reason != NULL && decided->known && tick->decided >= decided->revision)
		return value_string_c(tick->reason);
	return row_text(of_decision);
}

static void
add_override(struct status_ctx *c, const struct row_override *override, const char *action,
    const char *undo)
{
	add_notable(c, "Paused", "True", "Override",
	    arena_printf(c->arena, "%s by " STR_FMT "%s" STR_FMT "; `regent %s %s` ends this",
		action, STR_ARG(override->user), override->note.len == 0 ? "" : ": ",
		STR_ARG(override->note), undo, c->r->key));
}

static void
add_stop(struct status_ctx *c, const struct row_override *stop)
{
	if (stop->key.len == 0) { /* The state cache has made the object passive. */
		add_notable(c, "Paused", "True", "UnknownValue",
		    arena_printf(c->arena, STR_FMT "; upgrade the agent", STR_ARG(stop->note)));
		return;
	}
	add_notable(c, "Paused", "True", "Override",
	    arena_printf(c->arena, "emergency stop by " STR_FMT "%s" STR_FMT "; `%s` ends this",
		STR_ARG(stop->user), stop->note.len == 0 ? "" : ": ", STR_ARG(stop->note),
		stop_end_command(c->arena, stop->key)));
}

/* -- Kinds ------------------------------------------------------------------ */

/* Returns true if the workload has a problem that belongs in the condition `type`. */
static bool
has_problem(const struct workload *w, const char *type)
{
	static const char *const types[][2] = { { "ScalingDisabled", "Paused" },
		{ "NoAutoscaler", "Paused" }, { "ReplicaFailure", "Limited" },
		{ "Unschedulable", "Limited" }, { "ProgressDeadlineExceeded", "Limited" },
		{ "FailedPodDeletionCost", "Limited" } };

	for (size_t i = 0; i < ARRAY_LEN(types); i++)
		if (strcmp(w->reason, types[i][0]) == 0)
			return strcmp(type, types[i][1]) == 0;
	return w->reason[0] != '\0' && strcmp(type, "Ready") == 0;
}

static void
add_target_ready(struct status_ctx *c, const struct row_target *row, const struct workload *w)
{
	const struct cause *failure = &c->r->scale_failure;

	if (has_problem(w, "Ready"))
		add_notable(c, "Ready", "False", w->reason, w->message);
	else if (failure->reason != NULL && !c->r->passive && w->requested != row->desired)
		add_notable(c, "Ready", "False", failure->reason, failure->message);
	else
		add_synced(c);
}

static void
add_target_conditions(struct status_ctx *c, const struct row_target *row, const struct workload *w)
{
	const struct tick_report *tick = &c->r->tick;
	const char *limit = tick->limit.message;

	if (row->stop.known)
		add_stop(c, &row->stop);
	else if (scaling_spec_is_paused(&row->spec))
		add_notable(c, "Paused", "True", "Spec", "paused by the spec");
	else if (row->override.known)
		add_override(c, &row->override,
		    row->override.kind == ROW_OVERRIDE_SET ? "set" : "paused", "target release");
	else if (has_problem(w, "Paused"))
		add_notable(c, "Paused", "True", w->reason, w->message);
	else
		add_condition(c, "Paused", "False", "Active", "the policy decides");

	/* The count is the row's. The poll's would arrive later, and then be no change. */
	if (limit != NULL && tick->is_limited_by_rule)
		limit = arena_printf(c->arena, "%llu replica%s: %s",
		    (unsigned long long)row->desired, row->desired == 1 ? "" : "s", limit);
	if (has_problem(w, "Limited"))
		add_notable(c, "Limited", "True", w->reason, w->message);
	else if (!tick->known)
		keep_condition(c, "Limited");
	else if (limit != NULL)
		add_condition(c, "Limited",
		    strcmp(tick->limit.reason, REASON_SET_BY_RULE) == 0 ? "False" : "True",
		    tick->limit.reason, limit);
	else
		add_condition(c, "Limited", "False", "WithinLimits", "no lasting limit applies");
}

static struct value
count_if(const struct status_ctx *c, bool known, uint64_t n)
{
	return known && n != UINT64_MAX ? wire_u64(c->arena, n) : VALUE_UNDEF;
}

static struct value
target_fields(struct status_ctx *c)
{
	const struct row_target *row = state_cache_target(c->op->cache, str_from_c(c->r->key));
	const struct workload *w = workloads_get(c->op->workloads, str_from_c(c->r->key));

	if (w == NULL || (!w->observed && w->reason[0] == '\0'))
		return VALUE_UNDEF;
	if (c->n_conditions == 0)
		add_target_ready(c, row, w);
	add_target_conditions(c, row, w);
	return OBJECT(c->arena, { "key", value_string_c(c->r->key) },
	    { "reason", current_reason(c, &row->decided, row->reason) },
	    { "bundleVersion", count_if(c, row->version != 0, row->version) },
	    { "currentReplicas", count_if(c, w->observed, w->requested) },
	    { "readyReplicas", count_if(c, w->observed, w->ready) },
	    { "desiredReplicas", count_if(c, !row_size_is_placeholder(row->size), row->desired) });
}

static struct value
circuit_fields(struct status_ctx *c)
{
	const struct row_circuit *row = state_cache_circuit(c->op->cache, str_from_c(c->r->key));

	if (c->n_conditions == 0)
		add_synced(c);
	if (row->stop.known)
		add_stop(c, &row->stop);
	else if (row->override.known)
		add_override(c, &row->override, "forced", "circuit release");
	else
		add_condition(c, "Paused", "False", "Active", "the policy decides");
	return OBJECT(c->arena, { "key", value_string_c(c->r->key) },
	    { "reason", current_reason(c, &row->decided, row->reason) },
	    { "bundleVersion", count_if(c, row->version != 0, row->version) },
	    { "state", k8s_field(pipeline_circuit_for_display(c->arena, row->raw), "state") });
}

static struct value
bundle_fields(struct status_ctx *c)
{
	const struct bundle_progress *b = &c->r->progress;

	if (c->n_conditions == 0 && b->state.reason == NULL)
		return VALUE_UNDEF;
	if (c->n_conditions == 0)
		add_notable(c, "Ready", b->ready, b->state.reason, b->state.message);
	return OBJECT(c->arena, { "version", count_if(c, b->version != 0, b->version) },
	    { "digest", row_text(str_from_c(b->digest)) }, { "step", wire_text_c(b->step) },
	    { "verdict", wire_text_c(b->verdict) });
}

/* Returns `text` in one line, because kubectl prints only the first one in a column. */
static const char *
single_line(struct arena *arena, const char *text)
{
	char *line = arena_alloc(arena, strlen(text) + 1);
	size_t n = 0;

	for (const char *c = text; *c != '\0'; c++)
		if (!isspace((unsigned char)*c))
			line[n++] = *c;
		else if (n != 0 && line[n - 1] != ' ')
			line[n++] = ' ';
	line[n] = '\0';
	return line;
}

static struct value
rule_set_fields(struct status_ctx *c)
{
	const struct bundle_member *rules = &c->r->rules;
	bool is_ready = c->n_conditions == 0 && c->r->progress.state.reason != NULL &&
	    strcmp(c->r->progress.ready, "True") == 0;
	struct value fields = bundle_fields(c);

	/* An invalid RuleSet, too, waits for the state of its namespace. */
	if (!value_defined(fields) || (c->r->progress.ready == NULL && operator_may_write(c->op)))
		return VALUE_UNDEF;
	if (is_ready && rules->failure.reason != NULL)
		c->headline = rules->failure.message;
	c->headline = single_line(c->arena, c->headline);
	return value_merge(c->arena, fields,
	    OBJECT(c->arena,
		{ "acceptedGeneration",
		    rules->is_delivered ? wire_u64(c->arena, c->r->generation) :
					  k8s_field(c->old, "acceptedGeneration") }));
}

/* -- The whole status ------------------------------------------------------- */

/* Returns the headline of an active bundle. It names the first rule that matches nothing, because
 * a misspelled label causes no error. */
static const char *
with_unmatched_rule(const struct status_ctx *c, struct value status)
{
	struct value rules = k8s_array(status, "rules");
	struct str reason;
	uint32_t n = 0;

	if (value_defined(k8s_field(status, "emptyScope")))
		return arena_printf(c->arena, "%s; it has no target or circuit to match",
		    c->headline);
	while (n < rules.len && k8s_u64(rules.items[n], "matches") == 0)
		n++;
	if (n == 0)
		return c->headline;
	reason = k8s_string(rules.items[0], "reason");
	return arena_printf(c->arena,
	    "%s; \"" STR_FMT "\" (" STR_FMT ":%llu) matches 0 of %llu objects%s", c->headline,
	    STR_ARG(reason.len != 0 ? reason : k8s_string(rules.items[0], "rule")),
	    STR_ARG(k8s_string(rules.items[0], "file")),
	    (unsigned long long)k8s_u64(rules.items[0], "line"),
	    (unsigned long long)k8s_u64(rules.items[0], "evaluated"),
	    n == 1 ? "" : ", and other rules match none");
}

/* Returns the fields of the resource's kind. They are empty if it manages nothing, and undefined
 * while a result is pending. */
static struct value
kind_fields(struct status_ctx *c, bool has_failed)
{
	const struct resource *r = c->r;
	struct value fields;

	if (r == c->op->bundle.owner)
		fields = bundle_fields(c);
	else if (r->type->kind == KIND_RULE_SET)
		fields = rule_set_fields(c);
	else if (r->excluded.reason == NULL &&
	    (has_failed ? resource_owns_row(r) : resource_is_synced(r)))
		fields = r->type->kind == KIND_TARGET ? target_fields(c) : circuit_fields(c);
	else
		return value_object_from(NULL, 0);
	if (!value_defined(fields))
		return VALUE_UNDEF;
	fields = value_merge(c->arena, fields, add_health(c));
	if (r->type->is_bundle && !has_failed && strcmp(r->progress.ready, "True") == 0 &&
	    r->rules.failure.reason == NULL)
		c->headline = with_unmatched_rule(c, fields);
	return fields;
}

struct value
status_build(const struct resource *r, struct value old, struct arena *arena)
{
	struct status_ctx c = { .r = r,
		.op = r->type->op,
		.arena = arena,
		.old = old,
		.staleness = find_staleness(r->type->op) };
	struct value status;
	struct str reason;

	if (!operator_may_write(c.op) && c.op->refusal.reason == NULL &&
	    !connectivity_is_disconnected(c.op->connectivity))
		return VALUE_UNDEF;
	status = kind_fields(&c, add_sync_failure(&c));
	if (!value_defined(status) || c.n_conditions == 0)
		return VALUE_UNDEF;
	reason = c.headline != NULL ? str_from_c(c.headline) : k8s_string(status, "reason");
	return value_merge(arena,
	    OBJECT(arena, { "observedGeneration", wire_u64(arena, r->generation) },
		{ "reason", reason.len == 0 ? VALUE_UNDEF : message_value(arena, reason) },
		{ "lastScaleTime",
		    r->scaled_ns == 0 ? k8s_field(old, "lastScaleTime") :
					status_time(arena, r->scaled_ns) },
		{ "conditions",
		    value_array(arena_memdup(arena, c.conditions, sizeof(c.conditions)),
			c.n_conditions) }),
	    status);
}
