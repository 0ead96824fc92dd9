/* Evaluates single layers and single definitions outside a tick. */
#include "controller/dry_run/rule_probe.h"

#include <ctype.h>
#include <math.h>

#include "api/wire/wire.h"
#include "base/str_split.h"
#include "rego/syntax/visit.h"

/* The fields of the input of a target or a circuit that change without an edit. */
static const char *const volatile_fields[] = { "arrivals", "capacity", "circuit", "circuits",
	"cpu_surge", "current_replicas", "existing_replicas", "forecast", "history", "hpa_replicas",
	"instance", "metric_status", "metrics", "need", "ready_replicas", "request",
	"requested_replicas", "time", "window", "zone", "zones" };

/* The source of a rule */

struct source_scan {
	struct arena *arena;
	struct probed_rule *rule;
};

static bool
visit_term(struct ast_visitor *visitor, struct ast_term *term)
{
	const struct source_scan *scan = visitor->ctx;

	if (term->kind == TERM_SCALAR && term->scalar.tag == VALUE_STRING)
		avec_push(scan->arena, &scan->rule->strings, value_str(term->scalar));
	if (term->kind == TERM_OBJECT)
		avec_push(scan->arena, &scan->rule->tables, term);
	if (term->kind == TERM_REF && ast_is_var(term->list.items[0], "input"))
		scan->rule->reads_whole_input |= term->list.n == 1 ||
		    term->list.items[1]->kind != TERM_SCALAR;
	return false;
}

bool
probed_rule_names(const struct probed_rule *rule, struct str name)
{
	for (size_t i = 0; i < rule->strings.n; i++)
		if (str_eq(rule->strings.items[i], name))
			return true;
	return false;
}

struct probed_rule *
rule_probe_get(struct rule_probe *probe, const struct policy *policy, const struct rule *rule)
{
	struct probed_rule *probed = map_get(&probe->rules,
	    str_from((const char *)&rule, sizeof(rule)));
	struct source_scan scan = { probe->arena };

	if (probed != NULL)
		return probed;
	scan.rule = probed = arena_zalloc(probe->arena, sizeof(*probed));
	map_put(&probe->rules,
	    str_from(arena_memdup(probe->arena, &rule, sizeof(rule)), sizeof(rule)), probed);
	rego_policy_walk_dependencies(policy_layer(policy, rule->origin.level)->rego,
	    rule->rego_index, &(struct ast_visitor){ .term = visit_term, .ctx = &scan });
	probed->is_volatile = probed_rule_names(probed, STR("now_ns"));
	for (size_t i = 0; i < ARRAY_LEN(volatile_fields); i++)
		probed->is_volatile |= probed_rule_names(probed, str_from_c(volatile_fields[i]));
	return probed;
}

const char *
rule_describe(struct arena *arena, const struct rule *rule, const char *reason)
{
	const struct str text = reason != NULL ? str_from_c(reason) : rule->reason;
	const char *quoted = text.len == 0 ? "" :
					     arena_printf(arena, " \"" STR_FMT "\"", STR_ARG(text));

	return arena_printf(arena, "%s%s (" ORIGIN_FMT ")", rule_kinds[rule->kind].name, quoted,
	    ORIGIN_ARG(rule->origin));
}

/* Evaluation */

struct probed_object
probed_side(const struct rule_comparison *object, int side)
{
	return (struct probed_object){ object->sides[side].policy, object->kind, object->key,
		object->sides[side].input, VALUE_UNDEF };
}

static struct rego_eval
build_eval(const struct rule_probe *probe, const struct probed_object *object,
    enum scope_level level)
{
	const struct tick *tick = probe->tick;

	return (struct rego_eval){ .input = object->input,
		.data = value_defined(object->data) ? object->data :
						      policy_layer(object->policy, level)->data,
		.now_ns = tick->tick_ns,
		.seed = policy_seed(object->key, tick->tick_ns),
		.limits = { .fuel = tick->fuel != 0 ? tick->fuel : POLICY_FUEL,
		    .memory = POLICY_MEMORY_MAX },
		.fuel_used = probe->fuel_used };
}

struct rule_results
rule_probe_evaluate(struct rule_probe *probe, const struct probed_object *object,
    enum scope_level level, unsigned kinds, struct arena *arena)
{
	const struct rule_set *all = policy_rule_set(object->policy);
	struct rule_request request = { .object = object->kind,
		.kinds = kinds,
		.least_level = level,
		.eval = build_eval(probe, object, level),
		.scratch = arena_new() };
	struct rule_results results = { 0 };
	struct rule_set set = *all;
	size_t first = 0;

	/* The rules of outer layers come first. Without a layer, a rule reads eval.data. */
	while (first < all->rules.n && all->rules.items[first].origin.level > level)
		first++;
	if (first < all->rules.n) {
		set.rules.items += first;
		set.rules.n -= first;
		if (value_defined(object->data))
			set.layers[level] = NULL;
		rules_evaluate(&set, &request, arena, &results);
	}
	for (size_t i = 0; i < results.matches.n; i++)
		results.matches.items[i].rule += first;
	arena_free(request.scratch);
	return results;
}

struct rego_errors
rule_probe_errors(struct rule_probe *probe, const struct probed_object *object,
    const struct rule *rule, struct arena *arena)
{
	struct rego_eval eval = build_eval(probe, object, rule->origin.level);

	eval.limits.fuel = POLICY_FUEL;
	return rule_builtin_errors(rule, eval, arena);
}

bool
rule_probe_set_load(struct probed_object *object, enum scope_level level, enum probed_load load,
    struct arena *arena)
{
	const struct rule_set *set = policy_rule_set(object->policy);
	const struct value number = value_int(load == LOAD_HIGH ? INT32_MAX : 0);
	struct value metrics = wire_get(object->input, "metrics");
	bool names_metric = false;

	if (load == LOAD_PRESENT)
		return true;
	if (metrics.tag != VALUE_OBJECT)
		metrics = value_object_from(NULL, 0);
	for (size_t i = 0; i < set->rules.n; i++) {
		const struct rule *rule = &set->rules.items[i];

		if (rule->origin.level != level ||
		    (rule->kind != RULE_AT_MOST && rule->kind != RULE_BUDGET))
			continue;
		for (size_t k = 0; k < rule->metrics.names.n; k++) {
			const struct value name = value_string(rule->metrics.names.items[k]);

			if (!value_eq(value_get(metrics, name), number))
				metrics = value_object_with(arena, metrics, name, number);
			names_metric = true;
		}
	}
	if (names_metric)
		object->input = value_object_with(arena, object->input, value_string_c("metrics"),
		    metrics);
	return names_metric;
}

/* Partial evaluation */

#define VALUE REGO_DEFINITION_VALUE

/* Returns a query for the usable members of one definition, or NULL. */
static struct rego_query *
prepare_query(const struct policy *policy, const struct rule *rule, struct arena *arena)
{
	struct rego_policy *rego = policy_layer(policy, rule->origin.level)->rego;
	struct rego_errors errors = { .arena = arena };
	struct rego_query *query = NULL;
	const char *is_usable = "";
	struct buf text = { 0 };

	if (rule_kinds[rule->kind].type == RULE_TYPE_NUMBERS)
		is_usable = "is_number(" VALUE ")";
	if (rule->kind == RULE_BUDGET)
		is_usable = "__max__ = " VALUE ".max; is_number(__max__); object.get(" VALUE
			    ", \"weight\", 1, __weight__); is_number(__weight__); __weight__ > 0";
	if (!rule->is_document) {
		(void)rego_prepare_partial_definition(rego, rule->rego_index, is_usable, &query,
		    &errors);
		return query;
	}
	/* A definition with `else` or a default exists only as a part of its document. */
	buf_printf(&text, VALUE " = data.%s.%s[", rule->origin.package,
	    rule_kinds[rule->kind].name);
	if (rule->reason.len == 0)
		buf_add_c(&text, "_");
	else
		value_to_json(value_string(rule->reason), JSON_COMPACT, &text);
	buf_printf(&text, "]\n%s", is_usable);
	(void)rego_prepare(rego, buf_move(arena, &text),
	    &(struct rego_options){ .partial_query = true }, &query, &errors);
	return query;
}

struct unknowns {
	struct arena *arena;
	VEC(struct ast_list) refs;
};

/* Adds the reference of `n` parts, of which the first is a variable. */
static void
add_unknown(struct unknowns *unknowns, const struct str names[], size_t n)
{
	struct ast_term **parts = arena_array(unknowns->arena, n, sizeof(*parts));

	parts[0] = ast_new_term(unknowns->arena, TERM_VAR);
	parts[0]->var = names[0];
	for (size_t i = 1; i < n; i++) {
		parts[i] = ast_new_term(unknowns->arena, TERM_SCALAR);
		parts[i]->scalar = value_string(names[i]);
	}
	avec_push(unknowns->arena, &unknowns->refs, ((struct ast_list){ parts, n }));
}

/* Returns false if the evaluation fails. Otherwise call partial_result_fini(). */
static bool
evaluate_partially(struct rule_probe *probe, const struct probed_object *object,
    const struct rule *rule, const struct unknowns *unknowns, struct partial_result *ret)
{
	struct probed_rule *probed = rule_probe_get(probe, object->policy, rule);
	const struct partial_options options = { .unknowns = unknowns->refs.items,
		.n_unknowns = unknowns->refs.n,
		.eval = build_eval(probe, object, rule->origin.level),
		.inlines = true,
		.enumerates = true };

	if (probed->query == NULL)
		probed->query = prepare_query(object->policy, rule, probe->arena);
	return probed->query != NULL &&
	    rego_query_partial_eval(probed->query, &options, unknowns->arena, ret,
		&(struct rego_errors){ .arena = unknowns->arena }) == OK;
}

/* Returns the constant number that a residual query gives the rule's value, or NAN. */
static double
find_constant(struct arena *arena, struct str query)
{
	while (query.len != 0) {
		struct str line = str_take_until(&query, "\n");
		struct value number;

		if (str_eq_c(str_take_until(&line, " = "), VALUE) &&
		    value_from_json(arena, line, NULL, &number, NULL) == OK &&
		    value_is_number(number))
			return value_to_double(number);
	}
	return NAN;
}

struct rule_outlook
rule_probe_outlook(struct rule_probe *probe, const struct probed_object *object,
    const struct rule *rule)
{
	struct rule_outlook outlook = { false, NAN };
	struct partial_result residual = { 0 };
	struct unknowns unknowns = { 0 };

	if (rule->team.len != 0 &&
	    !value_eq(wire_get(object->input, "namespace"), value_string(rule->team)))
		return outlook;
	unknowns.arena = arena_new();
	for (size_t i = 0; i < ARRAY_LEN(volatile_fields); i++)
		add_unknown(&unknowns,
		    (struct str[]){ STR("input"), str_from_c(volatile_fields[i]) }, 2);
	if (object->documents_may_change)
		add_unknown(&unknowns, (struct str[]){ STR("data"), STR("external") }, 2);
	outlook.may_match = !evaluate_partially(probe, object, rule, &unknowns, &residual) ||
	    residual.queries.n != 0;
	for (size_t i = 0; rule->kind == RULE_AT_MOST && i < residual.queries.n; i++)
		outlook.ceiling = fmin(outlook.ceiling,
		    find_constant(unknowns.arena, residual.queries.items[i]));
	partial_result_fini(&residual);
	arena_free(unknowns.arena);
	return outlook;
}

bool
rule_probe_may_match(struct rule_probe *probe, const struct probed_object *object,
    const struct rule *rule)
{
	return rule_probe_outlook(probe, object, rule).may_match;
}

/* Returns true if a residual may refer to more than its support rules and the unknown documents.
 * That happens for a large value, or under `with`. */
static bool
reads_known_data(struct str text, struct str document)
{
	const struct str external = STR(".external.");

	for ((void)str_take_until(&text, "data"); text.len != 0;
	    (void)str_take_until(&text, "data")) {
		struct str name = { text.p + MIN(external.len, text.len), 0 };

		if ((text.p[0] != '.' && text.p[0] != '[') ||
		    str_starts_with(text, STR(".partial.")))
			continue;
		if (!str_starts_with(text, external))
			return true;
		while (external.len + name.len < text.len &&
		    (isalnum((unsigned char)name.p[name.len]) || name.p[name.len] == '_'))
			name.len++;
		if (str_eq(name, document))
			return true;
	}
	return false;
}

const char *
rule_probe_specialize(struct rule_probe *probe, const struct probed_object *object,
    const struct rule *rule, struct str document, struct arena *arena)
{
	const struct probed_rule *probed = rule_probe_get(probe, object->policy, rule);
	struct unknowns unknowns = { arena_new() };
	struct partial_result residual = { 0 };
	struct buf text = { 0 };
	struct str result;
	bool is_ok;

	add_unknown(&unknowns, &STR("input"), 1);
	for (size_t i = 0; i < probed->strings.n; i++)
		if (!str_eq(probed->strings.items[i], document))
			add_unknown(&unknowns,
			    (struct str[]){
				STR("data"), STR("external"), probed->strings.items[i] },
			    3);
	is_ok = evaluate_partially(probe, object, rule, &unknowns, &residual);
	for (size_t i = 0; i < residual.queries.n; i++)
		buf_printf(&text, STR_FMT "\n\n", STR_ARG(residual.queries.items[i]));
	for (size_t i = 0; residual.queries.n != 0 && i < residual.modules.n; i++)
		buf_add_c(&text, buf_cstr(&residual.modules.items[i].text));
	partial_result_fini(&residual);
	arena_free(unknowns.arena);
	result = buf_move(arena, &text);
	return is_ok && !reads_known_data(result, document) ? result.p : NULL;
}
