/* Computes the status of a custom resource, with Kubernetes conditions.
 *
 * Explanations contain measurements that change at every tick. They are written along
 * with other changes, but do not cause a write. */
#include "agent/operator/status.h"

#include <ctype.h>

#include "agent/kubernetes/workloads.h"
#include "agent/operator/authority.h"
#include "agent/operator/claims.h"
#include "api/row/stop.h"
#include "decision/pipeline/pipeline.h"

enum { CONDITIONS_MAX = 4 };

#define REASON_OUTAGE "ControllersUnreachable"

struct status_ctx {
	const struct resource *r;
	const struct kube_operator *op;
	struct arena *arena;
	struct value old;
	struct value conditions[CONDITIONS_MAX];
	size_t n_conditions;
	const char *headline; /* Replaces the reason of the last decision, or NULL. */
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
	const struct cause *causes[] = { &r->excluded, &r->rejected, &r->signals, &r->limit,
		&r->scale_failure, &r->progress.state, &r->rules.failure, &op->refusal };
	uint64_t numbers[] = { state_cache_timeline(op->cache),
		r->type->kind == KIND_TARGET ? state_cache_target(op->cache, key)->revision :
					       state_cache_circuit(op->cache, key)->revision,
		/* An emergency stop changes no circuit's revision. */
		r->type->kind == KIND_CIRCUIT && state_cache_circuit(op->cache, key)->stop.known,
		r->elected, (uint64_t)r->scaled_ns, connectivity_is_disconnected(op->connectivity),
		operator_may_write(op), w != NULL && w->observed, w == NULL ? 0 : w->requested,
		w == NULL ? 0 : w->ready, r->progress.version, r->rules.is_in_effect };
	uint64_t hash = hash_bytes(numbers, sizeof(numbers));

	for (size_t i = 0; i < ARRAY_LEN(causes); i++)
		hash = mix(mix(hash, causes[i]->reason), causes[i]->message);
	if (w != NULL)
		hash = mix(mix(hash, w->reason), w->message);
	return mix(hash, r->progress.verdict);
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

	if (value_defined(old))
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
	if (!connectivity_is_disconnected(c->op->connectivity))
		return false;
	add_notable(c, "Ready", "Unknown", REASON_OUTAGE,
	    "the agent cannot reach a controller that has a leader, so no decisions are made and "
	    "changes wait");
	return true;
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
		add_condition(c, "Ready", "True", "Synced", "the spec is in effect");
}

static void
add_target_conditions(struct status_ctx *c, const struct row_target *row, const struct workload *w)
{
	const struct resource *r = c->r;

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

	if (r->signals.reason == NULL)
		keep_condition(c, "SignalsAvailable");
	else if (strcmp(r->signals.reason, "Available") == 0)
		add_condition(c, "SignalsAvailable", "True", "Available", "no metric is missing");
	else
		add_notable(c, "SignalsAvailable", "False", r->signals.reason, r->signals.message);

	if (has_problem(w, "Limited"))
		add_notable(c, "Limited", "True", w->reason, w->message);
	else if (r->signals.reason == NULL)
		keep_condition(c, "Limited");
	else if (r->limit.reason != NULL)
		add_condition(c, "Limited",
		    strcmp(r->limit.reason, REASON_SET_BY_RULE) == 0 ? "False" : "True",
		    r->limit.reason, r->limit.message);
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
	    { "reason", row_text(row->reason) },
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
		add_condition(c, "Ready", "True", "Synced", "the spec is in effect");
	if (row->stop.known)
		add_stop(c, &row->stop);
	else if (row->override.known)
		add_override(c, &row->override, "forced", "circuit release");
	else
		add_condition(c, "Paused", "False", "Active", "the policy decides");
	return OBJECT(c->arena, { "key", value_string_c(c->r->key) },
	    { "reason", row_text(row->reason) },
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
	if (rules->failure.reason == NULL)
		add_condition(c, "Failing", "False", "NoFailure", "no rule fails at run time");
	else
		add_condition(c, "Failing", "True", rules->failure.reason, rules->failure.message);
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

/* Returns the parts of a status whose change is worth a write. */
static struct value
significant_parts(struct arena *arena, struct value status)
{
	struct value conditions = k8s_array(status, "conditions");
	struct value *items = arena_array(arena, conditions.len, sizeof(*items));

	for (uint32_t i = 0; i < conditions.len; i++) {
		struct str message = k8s_string(conditions.items[i], "message");
		char *words = arena_alloc(arena, message.len + 1);
		size_t n = 0;

		for (size_t k = 0; k < message.len; k++)
			if (strchr("0123456789.", message.p[k]) == NULL)
				words[n++] = message.p[k];
		items[i] = conditions.items[i];
		if (n != 0 && !str_eq_c(k8s_string(items[i], "type"), "Ready"))
			items[i] = value_object_with(arena, items[i], value_string_c("message"),
			    value_string(str_from(words, n)));
	}
	return value_merge(arena,
	    OBJECT(arena, { "conditions", value_set_from(items, conditions.len) },
		{ "reason", value_bool(k8s_string(status, "reason").len != 0) }),
	    status);
}

struct value
status_build(const struct resource *r, struct value old, struct arena *arena)
{
	struct status_ctx c = { .r = r, .op = r->type->op, .arena = arena, .old = old };
	struct value status = value_object_from(NULL, 0);
	bool failed = add_sync_failure(&c);
	struct str reason;

	if (!operator_may_write(c.op) && c.op->refusal.reason == NULL &&
	    !connectivity_is_disconnected(c.op->connectivity))
		return VALUE_UNDEF;
	if (r == c.op->bundle.owner)
		status = bundle_fields(&c);
	else if (r->type->kind == KIND_RULE_SET)
		status = rule_set_fields(&c);
	else if (r->excluded.reason == NULL &&
	    (failed ? resource_owns_row(r) : resource_is_synced(r)))
		status = r->type->kind == KIND_TARGET ? target_fields(&c) : circuit_fields(&c);
	if (!value_defined(status) || c.n_conditions == 0)
		return VALUE_UNDEF;
	reason = c.headline != NULL ? str_from_c(c.headline) : k8s_string(status, "reason");
	status = value_merge(arena,
	    OBJECT(arena, { "observedGeneration", wire_u64(arena, r->generation) },
		{ "reason", reason.len == 0 ? VALUE_UNDEF : message_value(arena, reason) },
		{ "lastScaleTime",
		    r->scaled_ns == 0 ? k8s_field(old, "lastScaleTime") :
					status_time(arena, r->scaled_ns) },
		{ "conditions",
		    value_array(arena_memdup(arena, c.conditions, sizeof(c.conditions)),
			c.n_conditions) }),
	    status);
	return old.tag == VALUE_OBJECT &&
		value_eq(significant_parts(arena, status), significant_parts(arena, old)) ?
	    VALUE_UNDEF :
	    status;
}
