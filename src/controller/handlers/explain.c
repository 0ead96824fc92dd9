/* The explain command: shows an object's override, its latest decision with the
 * guard trace, and which rule conditions held for the latest recorded input.
 *
 * A worker evaluates the rules again. A decision is a deterministic function of
 * its recorded layers, the input and the tick time, so the result is the original one.
 * Only the object's own layers are compiled. explain_rules.h says what a caller sees of each.
 *
 * A stable target may not have changed for hours, and inputs are stored only
 * for changes. The response therefore also has a what-if evaluation for the
 * current moment, which is never proposed. Only the leader has the query results and
 * the forecasts for it, so followers relay its answer. */
#include <stdio.h>

#include "controller/admission/validate.h"
#include "controller/evaluator/evaluator.h"
#include "controller/handlers/explain_budgets.h"
#include "controller/handlers/explain_rules.h"
#include "controller/handlers/internal.h"
#include "controller/replica/eval_inputs.h"
#include "controller/replica/history_writer.h"
#include "controller/rollout/driver.h"
#include "decision/pipeline/pipeline.h"

enum { RECENT_DECISIONS = 100 }; /* that are searched for the last change */

#define EXPLAIN_ARGS(FIELD) \
	FIELD(at, U64, OPTIONAL, "point in time, in Unix seconds") \
	FIELD(revision, U64, NO_DEFAULT, "latest revision, to tell apart the decisions of a second")
RPC_ARGS(explain_args, EXPLAIN_ARGS)

struct explain {
	struct request *request;
	enum row_object kind;
	struct value object; /* this and the next values are in the request's arena */
	struct row_object_ref ref;
	struct value recent; /* the latest decisions, newest first */
	struct value newest; /* the latest decision, if `decision` is an older one */
	/* the latest decision with an input, or else the latest */
	struct row_decision decision;
	struct value rules; /* undefined if the evaluation failed */
	struct value rule_results; /* the composable rules that match its input */
	struct value reasons; /* rule name -> explanation text */
	const char *missing; /* the actuator, if it is not registered */
	struct policy_cache *policies; /* for both evaluations, while the worker runs */
	char rules_error[DIAG_TEXT_MAX];
	/* The evaluation for the current moment. */
	struct value now;
	struct value budgets; /* as of the last tick */
	bool own_policy; /* a bundle may give the need, so the spec needs no goal */
	/* The latest Prometheus results, if this member leads. */
	bool has_queried;
	struct value queried;
	int64_t queried_ns;
	char now_error[DIAG_TEXT_MAX];
	enum err e; /* result of the worker */
	struct diag diag;
};

static void
explain_fail(struct explain *explain, const char *error)
{
	(void)snprintf(explain->rules_error, sizeof(explain->rules_error), "%s", error);
}

static struct explain_viewer
viewer_of(const struct explain *explain)
{
	return (struct explain_viewer){ explain->request->access, explain->ref.key };
}

/* The stored decision, on a worker */

struct recorded_blobs {
	struct explain *explain;
	struct blob_set lists; /* the current document lists, for a member without a history */
};

/* Opens a view for each blob, because an open view can block writes, and compiling takes long. */
static enum err
read_recorded_blob(void *data, struct str sha256, struct buf *out, struct diag *diag)
{
	struct recorded_blobs *blobs = data;
	struct replica *replica = blobs->explain->request->replica;
	struct blob_reader reader = blob_set_reader(&blobs->lists);
	struct state_view *view;
	enum err e;

	if (replica_history(replica) != NULL)
		return history_writer_read_blob(replica_history(replica), sha256, out, diag);
	if (reader.read(reader.data, sha256, out, NULL) == OK)
		return OK;
	e = replica_open_view(replica, &view, diag);
	if (e != OK)
		return e;
	reader = stored_blob_reader(view);
	e = reader.read(reader.data, sha256, out, diag);
	state_view_close(view);
	return e;
}

static void
add_current_lists(const struct explain *explain, struct blob_set *lists)
{
	struct scope scope = scope_parse(explain->ref.key);
	struct catalog catalog = { 0 };
	struct state_view *view;

	if (replica_open_view(explain->request->replica, &view, NULL) != OK)
		return;
	(void)state_catalog(view, scope, lists->arena, &catalog, NULL);
	state_view_close(view);
	for (int level = 0; level < SCOPE_LEVELS; level++) {
		struct str list = catalog_document_list(lists->arena, &catalog,
		    scope_outer(scope, (enum scope_level)level));
		char digest[SHA256_HEX_SIZE];

		sha256_hex(list.p, list.len, digest);
		blob_set_add(lists, str_from_c(digest), list);
	}
}

/* Returns the policy of the stored decision's layers, or NULL. The caller frees it. */
static struct policy *
recorded_policy(struct explain *explain, struct arena *arena)
{
	struct recorded_blobs blobs = { .explain = explain, .lists.arena = arena };
	struct policy *policy;

	if (replica_history(explain->request->replica) == NULL)
		add_current_lists(explain, &blobs.lists);
	policy = policy_cache_get_recorded(explain->policies, explain->decision.layers,
	    (struct blob_reader){ read_recorded_blob, &blobs });
	blob_set_fini(&blobs.lists);
	return policy;
}

/* Returns a layer that could not be loaded, or NULL. */
static const struct policy_layer *
find_failed_layer(const struct policy *policy)
{
	for (int level = 0; level < SCOPE_LEVELS; level++) {
		const struct policy_layer *layer = policy_layer(policy, (enum scope_level)level);

		if (layer != NULL && layer->error != NULL)
			return layer;
	}
	return NULL;
}

static const struct policy_layer *
default_layer(void)
{
	return policy_scaling_layer(policy_default());
}

/* Returns the layer with the entry point for the object's kind, or NULL if there is none, or the
 * caller may not see it. */
static const struct policy_layer *
visible_entry_layer(const struct explain *explain, const struct policy *policy)
{
	const struct policy_layer *layer = explain->kind == ROW_CIRCUIT ?
	    policy_circuit_layer(policy) :
	    policy_scaling_layer(policy);

	if (layer == NULL)
		return explain->kind == ROW_CIRCUIT ? NULL : default_layer();
	if (layer->error != NULL ||
	    !explain_may_read(viewer_of(explain), scope_level(layer->scope)))
		return NULL;
	return layer;
}

static const char *
entry_package(const struct explain *explain, const struct policy_layer *layer)
{
	return explain->kind == ROW_CIRCUIT ? layer->circuit : layer->scaling;
}

static enum err
evaluate(struct explain *explain, struct arena *arena, const struct rego_eval *eval,
    const struct rego_query *query, struct rego_errors *errors)
{
	struct value rules;
	enum err e = rego_eval_value(query, eval, arena, &rules, errors);

	if (e == OK && value_defined(rules))
		explain->rules = value_copy(explain->request->arena,
		    value_to_json_value(arena, rules));
	return e;
}

/* Explains each entry point rule of the object's kind. The built-in policy lacks a result only
 * if metrics are missing, which a trace of its failed conditions would obscure. */
static struct value
explain_entry_rules(struct explain *explain, struct rego_eval eval,
    const struct policy_layer *layer, bool has_result)
{
	static const char *const entry_rules[2][4] = {
		{ "desired_replicas", NULL },
		{ "decision", "open", "allow", NULL },
	};
	struct arena *arena = explain->request->arena;
	struct wire_field fields[ARRAY_LEN(entry_rules[0])] = { 0 };
	size_t n = 0;

	if (layer == NULL || (layer == default_layer() && !has_result))
		return wire_object(arena, fields);
	eval.data = layer->data;
	for (const char *const *name = entry_rules[explain->kind]; *name != NULL; name++) {
		const char *path = arena_printf(arena, "%s.%s", entry_package(explain, layer),
		    *name);

		if (rego_policy_has_path(layer->rego, path))
			fields[n++] = (struct wire_field){ *name,
				explain_conditions_at(arena, layer, &eval, path) };
	}
	return wire_object(arena, fields);
}

/* Adds the conditions of the default policy, which has run because the bundle's had no size. */
static struct value
with_default_conditions(struct explain *explain, struct value all, struct rego_eval eval)
{
	struct value conditions = explain_entry_rules(explain, eval, default_layer(), true);

	return value_merge(explain->request->arena, all,
	    OBJECT(explain->request->arena,
		{ "desired_replicas of the default", wire_get(conditions, "desired_replicas") }));
}

/* Selects the composable rules that a tick evaluates. They do not see input.rules. */
static struct rule_request
select_rules(const struct explain *explain, struct rego_eval eval)
{
	if (eval.input.tag == VALUE_OBJECT)
		eval.input = value_object_without(explain->request->arena, eval.input,
		    value_string_c("rules"));
	return (struct rule_request){
		.object = explain->kind == ROW_CIRCUIT ? RULE_FOR_CIRCUITS : RULE_FOR_TARGETS,
		.kinds = ~RULE_BIT(RULE_EXEMPT),
		.eval = eval,
	};
}

/* Returns the evaluation context of a tick, without the data. */
static struct rego_eval
tick_eval(struct str key, int64_t tick_ns, struct value input)
{
	return (struct rego_eval){
		.input = input,
		.now_ns = tick_ns,
		.seed = policy_seed(key, tick_ns),
		.limits = { .fuel = POLICY_FUEL, .memory = POLICY_MEMORY_MAX },
	};
}

/* Evaluates the entry point in `layer` again for the stored input. */
static enum err
explain_stored_entry(struct explain *explain, const struct policy_layer *layer,
    struct rego_errors *errors)
{
	const struct rego_options options = { 0 };
	struct rego_eval eval = tick_eval(explain->decision.key, explain->decision.tick,
	    explain->decision.input);
	const char *package = entry_package(explain, layer);
	bool has_size = explain->kind == ROW_TARGET && value_is_number(explain->decision.proposed);
	struct rego_query *query = NULL;
	enum err e = rego_prepare(layer->rego, str_from_c(package), &options, &query, errors);

	eval.data = layer->data;
	if (e == OK)
		e = evaluate(explain, errors->arena, &eval, query, errors);
	if (e == OK)
		explain->reasons = explain_entry_rules(explain, eval, layer, has_size);
	if (e == OK && has_size && layer != default_layer() &&
	    !value_defined(wire_get(explain->rules, "desired_replicas")))
		explain->reasons = with_default_conditions(explain, explain->reasons, eval);
	rego_query_free(query);
	return e;
}

/* A layer that does not load now may have worked at the time, before its files were pruned. It is
 * therefore no failure of the decision, and `rules_error` reports it instead. */
static void
remove_load_failures(const struct policy *policy, struct rule_results *results)
{
	size_t n = 0;

	for (size_t i = 0; i < results->failures.n; i++)
		if (policy_layer(policy, results->failures.items[i].origin.level)->error == NULL)
			results->failures.items[n++] = results->failures.items[i];
	results->failures.n = n;
}

/* Evaluates the composable rules of `policy` again for the stored input. */
static void
explain_stored_rules(struct explain *explain, const struct policy *policy)
{
	const struct row_decision *decision = &explain->decision;
	struct rule_request request = select_rules(explain,
	    tick_eval(decision->key, decision->tick, decision->input));
	struct arena *arena = explain->request->arena;
	struct rule_results results = { 0 };

	request.scratch = arena_new();
	rules_evaluate(policy_rule_set(policy), &request, arena, &results);
	arena_free(request.scratch);
	remove_load_failures(policy, &results);
	explain->rule_results = value_copy(arena,
	    explain_rule_results(arena, viewer_of(explain), &results, false));
	explain->reasons = value_merge(arena, explain->reasons,
	    explain_rule_conditions(arena, viewer_of(explain), policy, &request, &results));
}

/* Compiles the layers that made the stored decision, and explains their rules. */
static void
explain_stored(struct explain *explain)
{
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct policy *policy = recorded_policy(explain, arena);
	const struct policy_layer *failed = find_failed_layer(policy);
	const struct policy_layer *entry = visible_entry_layer(explain, policy);
	struct buf text = { 0 };

	explain->reasons = value_object_from(NULL, 0);
	if (failed != NULL)
		buf_printf(&text, "cannot load version %llu of %s with the decision's documents",
		    (unsigned long long)failed->version, failed->name);
	if (failed != NULL && explain_may_read(viewer_of(explain), scope_level(failed->scope)))
		buf_printf(&text, ": %s", failed->error);
	if (entry != NULL && explain_stored_entry(explain, entry, &errors) != OK && text.len == 0)
		rego_errors_format(&errors, &text);
	if (policy != NULL)
		explain_stored_rules(explain, policy);
	explain_fail(explain, buf_cstr(&text));
	policy_free(policy);
	buf_fini(&text);
	arena_free(arena);
}

/* The current moment, on a worker */

/* Returns the limit that the target's budgets put on it at the last tick. */
static struct row_allowance
last_allowance(struct value row)
{
	struct row_object_common object;
	struct row_status status;

	row_object_common_read(row, &object);
	row_status_read(object.status, &status);
	return status.allowance;
}

/* Returns the budgets that the active version gave a target in the canary at the last tick. */
static struct budget_source
last_budgets(struct value row, struct arena *arena)
{
	struct budget_claim claim = budget_claim_parse(arena,
	    wire_get(wire_get(row, "status"), "claim"));

	return (struct budget_source){ true, NULL, budget_memberships_value(arena, &claim) };
}

/* Gives a target's tick its query results, its allowance and the circuits. */
static enum err
add_target_inputs(const struct explain *explain, struct state_view *view, struct arena *arena,
    struct tick *tick, struct diag *diag)
{
	struct value circuits;
	enum err e = table_read_all(view, STATE_TABLE_CIRCUIT, STR(""), arena, &circuits, diag);

	tick->period_ns = (int64_t)get_handlers(explain->request)->rt->config->scale_ms * NS_PER_MS;
	tick->queried = explain->queried;
	tick->allowance = last_allowance(explain->object);
	if (e == OK)
		pipeline_tick_circuits(tick, arena, circuits);
	return e;
}

/* Prepares a tick for the object in `arena`. The caller frees `*ret_policy`, which
 * stays NULL if no bundle is active. */
static enum err
now_tick(struct explain *explain, struct policy **ret_policy, struct arena *arena,
    struct tick *tick, struct diag *diag)
{
	struct scope scope = scope_parse(explain->ref.key);
	struct blob_set blobs = { .arena = arena };
	struct state_view *view;
	struct catalog catalog;
	enum err e = replica_open_view(explain->request->replica, &view, diag);

	if (e != OK)
		return e;
	*tick = tick_init(windows_store(get_handlers(explain->request)->windows),
	    latest_tick_ns(explain->ref.tick), NS_PER_S, NULL);
	tick->explain = true;
	if (explain->kind == ROW_TARGET)
		e = add_target_inputs(explain, view, arena, tick, diag);
	if (e == OK)
		e = state_catalog(view, scope, arena, &catalog, diag);
	if (e == OK) {
		if (rollout_apply_canary(view, explain->ref.key, explain->object, arena, &catalog))
			tick->budgets = last_budgets(explain->object, arena);
		e = blob_set_fill(&blobs, &catalog, scope, stored_blob_reader(view), diag);
	}
	/* An open view can block the writes of all regions, and compiling takes long. */
	state_view_close(view);
	if (e == OK) {
		*ret_policy = policy_cache_get(explain->policies, &catalog, scope,
		    blob_set_reader(&blobs));
		tick->active = policy_as_active(*ret_policy);
	}
	blob_set_fini(&blobs);
	return e;
}

static struct value
now_trace(const struct tick_result *result, struct arena *arena)
{
	struct value *lines = arena_array(arena, result->n_trace, sizeof(*lines));

	for (size_t i = 0; i < result->n_trace; i++)
		lines[i] = value_string_c(result->trace[i]);
	return value_array(lines, result->n_trace);
}

/* Returns the time since which `guard` has appeared in every decision, or undefined. */
static struct value
limited_since(const struct explain *explain, const char *guard, struct arena *arena)
{
	struct str prefix = str_from_c(arena_printf(arena, "%s ", guard));
	struct value since = VALUE_UNDEF;

	for (uint32_t i = 0; i < explain->recent.len; i++) {
		struct row_decision decision;
		bool limited = false;

		row_decision_read(explain->recent.items[i], &decision);
		for (uint32_t k = 0; decision.trace.tag == VALUE_ARRAY && k < decision.trace.len;
		    k++)
			limited |= decision.trace.items[k].tag == VALUE_STRING &&
			    str_starts_with(value_str(decision.trace.items[k]), prefix);
		if (!limited)
			break;
		since = value_int(decision.time);
	}
	return since;
}

/* Explains the conditions of the policy that gives the need, and of the composable rules. */
static struct value
now_conditions(struct explain *explain, const struct tick *tick, const struct tick_result *result,
    struct arena *arena)
{
	const struct policy_layer *scaling = visible_entry_layer(explain, tick->active.policy);
	struct rego_eval eval = tick_eval(explain->ref.key, tick->tick_ns, result->input);
	bool has_size = result->failure == TICK_OK;
	struct value all = explain_entry_rules(explain, eval, scaling, has_size);
	struct rule_request request;

	if (tick->active.policy == NULL)
		return all;
	if (has_size && scaling != NULL && scaling != default_layer() && !result->spec.has_own_need)
		all = with_default_conditions(explain, all, eval);
	request = select_rules(explain, eval);
	return value_merge(arena, all,
	    explain_rule_conditions(arena, viewer_of(explain), tick->active.policy, &request,
		&result->rules));
}

/* Returns true if the default policy alone has found the need. */
static bool
is_default_need(const struct tick_result *result)
{
	for (size_t i = 0; i < result->rules.matches.n; i++)
		if (result->rules.matches.items[i].kind == RULE_NEEDS)
			return false;
	return !result->spec.has_own_need;
}

static struct value
now_value(struct explain *explain, const struct tick *tick, const struct tick_result *result,
    uint32_t stopping, struct arena *arena)
{
	const struct policy *policy = policy_for_scaling(&tick->active);
	struct value headline = wire_get(result->explanation, "headline");
	struct row_input input;
	bool ok = result->failure == TICK_OK;
	struct value reason = value_get(result->explanation, value_string_c("reason"));

	row_input_read(result->input, &input);
	if (policy == policy_default() && result->failure == TICK_UNDEFINED &&
	    !value_defined(headline))
		reason = value_string_c("too few metrics to recommend a size");
	return OBJECT(arena, { "time", value_int(tick->tick_ns) },
	    { "size", row_size_value(result->size) }, { "requested", input.requested_replicas },
	    { "observed",
		value_defined(input.existing_replicas) ? input.existing_replicas :
							 input.current_replicas },
	    { "ready", input.ready_replicas },
	    { "stopping", stopping != 0 ? value_int(stopping) : VALUE_UNDEF },
	    { "proposed", ok ? value_int(result->proposed) : VALUE_UNDEF },
	    { "desired", value_int(result->desired) },
	    { "failure", ok ? VALUE_UNDEF : value_string_c(tick_failure_name(result->failure)) },
	    { "text", ok ? VALUE_UNDEF : value_string_c(result->text) }, { "reason", reason },
	    { "headline", headline }, { "reaction", wire_get(result->explanation, "reaction") },
	    { "missed_cpu_surge", wire_get(result->explanation, "missed_cpu_surge") },
	    { "surges_paused_until", wire_get(result->explanation, "surges_paused_until") },
	    { "rule_results",
		explain_rule_results(arena, viewer_of(explain), &result->rules, true) },
	    { "scheduled_min", value_get(result->explanation, value_string_c("scheduled_min")) },
	    { "scheduled_max", value_get(result->explanation, value_string_c("scheduled_max")) },
	    { "limit", value_get(result->explanation, value_string_c("limit")) },
	    { "limit_until", value_get(result->explanation, value_string_c("limit_until")) },
	    { "limit_since",
		result->guard == NULL ? VALUE_UNDEF :
					limited_since(explain, result->guard, arena) },
	    { "missing_metrics", wire_text_c(result->evidence.missing_metrics) },
	    { "queried_at", value_int(explain->queried_ns) }, { "trace", now_trace(result, arena) },
	    { "input", result->input },
	    { "explanation", now_conditions(explain, tick, result, arena) });
}

static void
explain_circuit_now(struct explain *explain)
{
	struct windows *windows = get_handlers(explain->request)->windows;
	struct arena *arena = arena_new();
	struct policy *policy = NULL;
	struct tick_result result = { .explanation = VALUE_UNDEF };
	struct diag diag = { 0 };
	struct tick tick;

	if (now_tick(explain, &policy, arena, &tick, &diag) == OK) {
		windows_lock_for_request(windows);
		pipeline_circuit(&tick, explain->object, arena, &result);
		windows_unlock_for_request(windows);
	}
	if (value_defined(result.explanation))
		explain->now = value_copy(explain->request->arena,
		    value_merge(arena, result.explanation,
			OBJECT(arena,
			    { "rule_results",
				explain_rule_results(arena, viewer_of(explain), &result.rules,
				    true) })));
	policy_free(policy);
	arena_free(arena);
}

static void
add_budgets(struct explain *explain, const struct rule_results *rules, struct arena *arena)
{
	struct value budgets;

	explain->e = explain_budgets(arena, explain->request->replica, viewer_of(explain),
	    explain->object, rules, &budgets, &explain->diag);
	if (explain->e == OK)
		explain->budgets = value_copy(explain->request->arena, budgets);
}

static void
explain_target_now(struct explain *explain)
{
	struct windows *windows = get_handlers(explain->request)->windows;
	struct arena *arena = arena_new();
	struct policy *policy = NULL;
	struct tick tick;
	struct pipeline_observed observed;
	struct tick_result result;
	struct diag diag = { 0 };
	enum err e = now_tick(explain, &policy, arena, &tick, &diag);

	explain->own_policy = e == OK && policy_for_scaling(&tick.active) != policy_default();
	if (e == OK && !explain->has_queried)
		e = err_set(&diag, ERR_BUSY, "waiting for the leader's first Prometheus results");
	if (e == OK) {
		windows_lock_for_request(windows);
		observed = windows_get_observed(windows, explain->ref.key);
		pipeline_target(&tick, explain->object, &observed, arena, &result);
		windows_unlock_for_request(windows);
		if (result.failure == TICK_OK)
			explain->own_policy = !is_default_need(&result);
		explain->now = value_copy(explain->request->arena,
		    now_value(explain, &tick, &result, observed.stopping, arena));
	} else {
		memcpy(explain->now_error, diag.text, sizeof(diag.text));
	}
	add_budgets(explain, e == OK ? &result.rules : NULL, arena);
	policy_free(policy);
	arena_free(arena);
}

/* Returns the last decision before `until_ns` from the history, or undefined. */
static struct value
find_in_history(struct explain *explain, int64_t until_ns)
{
	struct history_writer *writer = replica_history(explain->request->replica);
	const struct history_query query = { .key = explain->ref.key,
		.kinds = 1u << HISTORY_DECISION,
		.to_ns = until_ns,
		.newest_first = true };
	struct value body = VALUE_UNDEF;
	struct history_reader *reader;
	struct history_record record;
	struct row_history_entry row;
	struct value found = VALUE_UNDEF;

	if (writer == NULL)
		return VALUE_UNDEF;
	reader = history_read(history_writer_store(writer), &query);
	while (!value_defined(found) && history_next(reader, &record) &&
	    value_from_msgpack(explain->request->arena, record.body, &msgpack_limits_default, &body,
		NULL) == OK) {
		row_history_entry_read(body, &row);
		if (wire_u64_or(row.decision, "revision", 0) <=
		    get_explain_args(explain->request).revision)
			found = row.decision;
		else if (record.time_ns < until_ns - NS_PER_S)
			break;
	}
	history_reader_free(reader);
	return found;
}

/* Finds the decision that was in effect at the requested time. It reads page by
 * page, because thousands of newer decisions with large inputs may come first. */
static enum err
find_at_time(struct explain *explain, struct diag *diag)
{
	struct state_decision_query query = { .key = explain->ref.key };
	int64_t until_ns = ((int64_t)MIN(get_explain_args(explain->request).at,
				(uint64_t)INT64_MAX / NS_PER_S - 1) +
			       1) *
	    NS_PER_S;
	struct arena *arena = NULL; /* holds one page */
	struct state_page page = { .next = STR("") };
	struct value found = VALUE_UNDEF;
	struct state_view *view;
	enum err e = replica_open_view(explain->request->replica, &view, diag);

	if (e != OK)
		return e;
	do {
		struct arena *last = arena;

		query.cursor = page.next;
		arena = arena_new();
		e = state_decisions_page(view, &query, arena, &page, diag);
		arena_free(last);
		for (uint32_t i = 0; e == OK && i < page.rows.len && !value_defined(found); i++) {
			row_decision_read(page.rows.items[i], &explain->decision);
			if (explain->decision.time < until_ns &&
			    explain->decision.revision <=
				get_explain_args(explain->request).revision)
				found = value_copy(explain->request->arena, page.rows.items[i]);
		}
	} while (e == OK && !value_defined(found) && page.next.len != 0);
	state_view_close(view);
	arena_free(arena);
	if (e == OK && !value_defined(found))
		found = find_in_history(explain, until_ns);
	row_decision_read(found, &explain->decision);
	return e != OK || value_defined(found) ?
	    e :
	    err_set(diag, ERR_NOTFOUND, "no decision from that time is retained");
}

static void
explain_run(void *data)
{
	struct explain *explain = data;
	bool wants_now = get_explain_args(explain->request).at == 0;

	if (!wants_now)
		explain->e = find_at_time(explain, &explain->diag);
	explain->policies = policy_cache_new();
	if (value_defined(explain->decision.input) &&
	    (explain->kind == ROW_TARGET || value_defined(explain->decision.layers)))
		explain_stored(explain);
	if (wants_now && explain->kind == ROW_CIRCUIT)
		explain_circuit_now(explain);
	else if (wants_now)
		explain_target_now(explain);
	policy_cache_free(explain->policies);
}

/* On the event loop */

/* Returns the latest decision that changed the size or the state, apart from probes. */
static struct value
last_change(const struct explain *explain)
{
	for (uint32_t i = 0; i < explain->recent.len; i++) {
		struct row_decision decision;
		struct row_status status;

		row_decision_read(explain->recent.items[i], &decision);
		row_status_read(decision.status, &status);
		if (explain->kind == ROW_CIRCUIT ?
			!status.probing :
			!value_eq(decision.before, value_int((int64_t)decision.desired)))
			return decision.raw;
	}
	return VALUE_UNDEF;
}

/* Returns the edges to a target's callees as of the leader's last tick, or undefined. */
static struct value
list_edges(const struct explain *explain)
{
	static const char *const states[] = {
#define EDGE_STATE(id, name, description) [CALL_EDGE_##id] = name,
#include "decision/graph/edge_state.def"
	};
	const struct status_object *object =
	    status_cache_find(get_handlers(explain->request)->status_cache, explain->ref.key);
	struct arena *arena = explain->request->arena;
	struct value *items;

	if (object == NULL || object->graph.n_edges == 0)
		return VALUE_UNDEF;
	items = arena_array(arena, object->graph.n_edges, sizeof(*items));
	for (size_t i = 0; i < object->graph.n_edges; i++) {
		const struct call_edge *edge = &object->graph.edges[i];

		items[i] = OBJECT(arena, { "callee", value_string(str_copy(arena, edge->callee)) },
		    { "state", value_string_c(states[edge->state]) });
	}
	return value_array(items, object->graph.n_edges);
}

/* Returns the object's problems as `regent status` words them, or undefined for a past time. */
static struct value
list_problems(const struct explain *explain)
{
	struct request *request = explain->request;
	struct health_report report;
	struct value *items;

	if (get_explain_args(request).at != 0)
		return VALUE_UNDEF;
	report = health_report_for_key(get_handlers(request)->health, request->access,
	    explain->ref.key, request->arena);
	items = arena_array(request->arena, report.n, sizeof(*items));
	for (size_t i = 0; i < report.n; i++)
		items[i] = problem_to_value(report.problems[i], request->arena);
	return value_array(items, report.n);
}

static void
explain_done(void *data)
{
	struct explain *explain = data;

	if (explain->e != OK) {
		request_fail_diag(explain->request, &explain->diag);
		return;
	}
	request_done(explain->request,
	    OBJECT(explain->request->arena,
		{ "object",
		    explain->kind == ROW_CIRCUIT ?
			pipeline_circuit_for_display(explain->request->arena, explain->object) :
			explain->object },
		{ "hook",
		    explain->kind == ROW_CIRCUIT ?
			VALUE_UNDEF :
			actuation_status_get(get_handlers(explain->request)->registry,
			    explain->request->arena, explain->ref.key) },
		{ "local_breakers",
		    explain->kind == ROW_TARGET ?
			VALUE_UNDEF :
			local_breakers_get(get_handlers(explain->request)->registry,
			    explain->request->arena, explain->ref.key) },
		{ "problems", list_problems(explain) }, { "edges", list_edges(explain) },
		{ "missing", wire_text_c(explain->missing) }, { "now", explain->now },
		{ "budgets", explain->budgets },
		{ "now_error",
		    explain->now_error[0] == '\0' ? VALUE_UNDEF :
						    value_string_c(explain->now_error) },
		{ "time", value_int(clock_wall_ns()) }, { "last_change", last_change(explain) },
		{ "newest", explain->newest }, { "decision", explain->decision.raw },
		{ "rules", explain->rules }, { "rule_results", explain->rule_results },
		{ "explanation", explain->reasons },
		{ "rules_error", row_text(str_from_c(explain->rules_error)) },
		{ "own_policy", explain->own_policy ? value_bool(true) : VALUE_UNDEF }),
	    0);
}

/* Finds the latest decision and the latest one with an input. Decisions that
 * changed nothing store no input. */
static enum err
find_decision(struct explain *explain, struct state_view *view, struct str key, struct diag *diag)
{
	struct state_decision_query query = { .key = key, .limit = RECENT_DECISIONS };
	struct value list;
	uint32_t i;
	enum err e;

	e = state_decisions(view, &query, explain->request->arena, &list, diag);
	for (i = 0; e == OK && i < list.len; i++) {
		row_decision_read(list.items[i], &explain->decision);
		if (value_defined(explain->decision.input))
			break;
	}
	if (e == OK)
		explain->recent = list;
	if (e == OK && i == list.len && list.len != 0)
		row_decision_read(list.items[0], &explain->decision);
	if (e == OK && i != 0 && i < list.len)
		explain->newest = list.items[0];
	return e;
}

/* Notes an unregistered actuator, because a typo there looks like a target that
 * never scales. */
static void
find_actuator(struct explain *explain, struct state_view *view, struct str name)
{
	struct arena *arena = explain->request->arena;
	struct value row;

	if (name.len != 0 &&
	    state_get(view, STATE_TABLE_AGENT,
		OBJECT_AGENT_KEY(explain->request->routing.key, name), arena, &row,
		NULL) == ERR_NOTFOUND)
		explain->missing = arena_strndup(arena, name.p, name.len);
}

/* Relays the request to the leader, and returns true, unless this member must answer. */
static bool
relay_to_leader(struct request *request)
{
	struct cluster *cluster = replica_cluster(request->replica);

	if (cluster_is_leader(cluster) || cluster_leader(cluster) == 0 ||
	    request->forwarding.forwarded || request->routing.stale ||
	    value_defined(request->stale_ms) || get_explain_args(request).at != 0)
		return false;
	request_proxy(request, cluster_leader(cluster), request->args);
	return true;
}

static void
run_explain(struct request *request)
{
	struct explain *explain = arena_zalloc(request->arena, sizeof(*explain));
	struct state_view *view;
	struct state_key parts;
	struct diag diag = { 0 };
	struct row_target target;
	struct str key = request->routing.key;
	enum err e;

	if (relay_to_leader(request))
		return;
	explain->request = request;
	e = request_require(key, "key", &diag);
	if (e == OK)
		e = state_key_parse(key, &parts, &diag);
	if (e == OK)
		e = replica_open_view(request->replica, &view, &diag);
	if (e != OK) {
		request_fail_diag(request, &diag);
		return;
	}
	explain->kind = str_eq_c(parts.kind, "circuit") ? ROW_CIRCUIT : ROW_TARGET;
	e = state_get(view, explain->kind == ROW_CIRCUIT ? STATE_TABLE_CIRCUIT : STATE_TABLE_TARGET,
	    key, request->arena, &explain->object, &diag);
	row_object_ref_read(explain->object, &explain->ref);
	row_target_read(explain->kind == ROW_CIRCUIT ? VALUE_UNDEF : explain->object, &target);
	if (e == OK)
		find_actuator(explain, view, target.spec.actuator.agent);
	if (e == OK && get_explain_args(request).at == 0)
		e = find_decision(explain, view, key, &diag);
	state_view_close(view);
	if (e != OK) {
		request_fail_diag(request, &diag);
		return;
	}
	explain->has_queried = prometheus_latest(get_handlers(request)->prometheus, request->arena,
				   &explain->queried) ||
	    !value_defined(scaling_spec_queries(request->arena, &target.spec));
	explain->queried_ns = prometheus_latest_ns(get_handlers(request)->prometheus);
	request_submit_read(request, get_handlers(request)->rt->background_pool, explain_run,
	    explain_done, explain);
}

const struct rpc_command explain_commands[] = {
	{ "explain", ROW_VIEWER, SCOPE_KEY, ROUTE_READ_OR_PEER, run_explain, explain_args_specs },
	{ NULL },
};
