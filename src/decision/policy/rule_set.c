/* Finds the composable rules of a bundle, and prepares one query for each definition. */
#include <stdlib.h>

#include "decision/check/internal.h"

const struct rule_kind_info rule_kinds[RULE__COUNT] = {
#define RULE(id, name, objects, type, least, most, meaning) \
	{ name, RULE_FOR_##objects, RULE_TYPE_##type, least, most, meaning },
#include "decision/policy/rule_kinds.def"
};

bool
rule_module_is_composable(const struct ast_module *module)
{
	const struct ast_list *package = &module->package->list; /* It begins with `data`. */

	return str_eq_c(policy_ref_part(package, 1), "rules");
}

/* Returns NAME for a package under `teams.NAME`, and otherwise "". */
static struct str
get_team(const struct ast_module *module)
{
	const struct ast_list *package = &module->package->list;

	return package->n > 2 && str_eq_c(policy_ref_part(package, 1), "teams") ?
	    policy_ref_part(package, 2) :
	    STR("");
}

static bool
find_kind(const struct ast_rule *ast, enum rule_kind *ret)
{
	struct str name = policy_ref_part(&ast->head.ref->list, 0);

	for (int kind = 0; kind < RULE__COUNT && !ast->head.has_args; kind++)
		if (str_eq_c(name, rule_kinds[kind].name)) {
			*ret = (enum rule_kind)kind;
			return true;
		}
	return false;
}

/* Returns true for a stored bundle from the time when the rules under `teams.NAME` applied to that
 * namespace. Admission now accepts such a rule only as a helper that another rule uses. */
static bool
has_team_rules(struct rego_policy *rego)
{
	struct analysis analysis;
	bool is_found = false;
	enum rule_kind kind;

	if (!rego_policy_has_path(rego, "data.teams"))
		return false;
	analysis_init(&analysis, rego);
	analysis_find_uses(&analysis);
	for (size_t i = 0; i < analysis.definitions.n; i++) {
		const struct definition *d = analysis.definitions.items[i];

		is_found |= get_team(d->ast->module).len != 0 && find_kind(d->ast, &kind) &&
		    (name_uses(d->name) & USED_BY_POLICY) == 0;
	}
	analysis_fini(&analysis);
	return is_found;
}

/* Returns the reason in a rule's head, or "" if the rule computes it. */
static struct str
constant_reason(const struct ast_head *head)
{
	if (head->ref->list.n > 1)
		return policy_ref_part(&head->ref->list, 1);
	if (head->contains && head->key->kind == TERM_SCALAR &&
	    head->key->scalar.tag == VALUE_STRING)
		return value_str(head->key->scalar);
	return STR("");
}

/* Returns true for `name[key] := value`, `name contains key` and `settings := value`. Other
 * definitions, such as a default or one with `else`, can only be evaluated as a part of the
 * document. */
static bool
stands_alone(const struct ast_rule *ast, enum rule_kind kind)
{
	return !ast->is_default && ast->else_rule == NULL &&
	    (kind == RULE_SETTINGS || ast->head.ref->list.n == (ast->head.contains ? 1 : 2));
}

/* Prepares a query for the rule's document. With `reason`, that has only this member, so that the
 * failure of another one does not affect it. */
static enum err
prepare_document(struct arena *arena, struct rego_policy *rego, const struct rule *rule,
    struct str reason, struct rego_query **ret, struct rego_errors *errors)
{
	const char *text = arena_printf(arena, "data.%s.%s", rule->origin.package,
	    rule_kinds[rule->kind].name);
	struct buf key = { 0 };

	if (reason.len != 0) {
		value_to_json(value_string(reason), JSON_COMPACT, &key);
		text = arena_printf(arena, "{%s: %s[%s]}", buf_cstr(&key), text, buf_cstr(&key));
		buf_fini(&key);
	}
	return rego_prepare(rego, str_from_c(text), &(const struct rego_options){ 0 }, ret, errors);
}

static void
free_queries(struct rule *rule)
{
	rego_query_free(rule->query);
	rego_query_free(rule->settings);
	rego_query_free(rule->field);
}

static enum err
prepare_queries(struct rule_set *set, struct rego_policy *rego, struct rule *rule,
    struct rego_errors *errors)
{
	enum err e;

	rule->is_document = !stands_alone(rego_policy_rule_ast(rego, rule->rego_index), rule->kind);
	if (rule->is_document)
		e = prepare_document(set->arena, rego, rule, rule->reason, &rule->query, errors);
	else
		e = rego_prepare_definition(rego, rule->rego_index, &rule->query, errors);
	if (e == OK && rule->kind == RULE_SETTINGS)
		e = prepare_document(set->arena, rego, rule, STR(""), &rule->settings, errors);
	if (e == OK && rule->kind == RULE_SETTINGS && rule->reason.len != 0)
		e = prepare_document(set->arena, rego, rule, rule->reason, &rule->field, errors);
	if (e != OK)
		free_queries(rule);
	return e;
}

/* Adds rule `i` of `rego` to the set if it is a composable rule. */
static enum err
add_rule(struct rule_set *set, struct rego_policy *rego, size_t i, bool with_teams,
    struct rego_errors *errors)
{
	const struct ast_rule *ast = rego_policy_rule_ast(rego, i);
	struct rego_rule_info info = rego_policy_rule(rego, i);
	struct rule rule = { .rego_index = i,
		.team = with_teams ? get_team(ast->module) : STR("") };
	enum err e;

	if ((!rule_module_is_composable(ast->module) && rule.team.len == 0) ||
	    !find_kind(ast, &rule.kind))
		return OK;
	if (set->rules.n == RULES_MAX) {
		rego_error_add(errors, REGO_COMPILE, &ast->loc,
		    "the bundle has more than %d rules; let one rule read a table from data",
		    RULES_MAX);
		return ERR_SYNTAX;
	}
	rule.objects = rule_kinds[rule.kind].objects;
	rule.origin = (struct rule_origin){ .package = info.package + strlen("data."),
		.file = info.file,
		.line = info.row,
		.level = LEVEL_REGION,
		.scope = "" };
	rule.reason = constant_reason(&ast->head);
	rule.metrics = rule_metrics_find(set->arena, rego, i);
	if (rule.kind == RULE_TRIP)
		rule_documents_add(set->arena, &rule.documents, rego, i);
	e = prepare_queries(set, rego, &rule, errors);
	if (e != OK)
		return e;
	avec_push(set->arena, &set->rules, rule);
	set->kinds |= RULE_BIT(rule.kind);
	if (rule.metrics.may_read_need && (rule.objects & RULE_FOR_TARGETS) != 0 &&
	    rule.kind != RULE_HEADROOM)
		set->need_readers |= RULE_BIT(rule.kind);
	return OK;
}

/* The engine numbers its rules by file name and line. */
static int
by_package(const void *a, const void *b)
{
	const struct rule *x = a, *y = b;
	int order = strcmp(x->origin.package, y->origin.package);

	if (order != 0)
		return order;
	return (x->rego_index > y->rego_index) - (x->rego_index < y->rego_index);
}

/* Gives each definition the ID of its rule, which depends on neither files nor lines. Those that
 * compute their reasons are told apart by their order, unless they give the same document. */
static void
assign_ids(struct rule_set *set)
{
	struct rule *rules = set->rules.items;
	int64_t n_computed[RULE__COUNT] = { 0 };

	for (size_t i = 0, first = 0; i < set->rules.n; i++) {
		struct rule *rule = &rules[i];
		uint64_t hash = policy_seed(str_from_c(rule->origin.package), 0);

		if (!rule_origin_same_package(&rules[first].origin, &rule->origin)) {
			first = i;
			memset(n_computed, 0, sizeof(n_computed));
		}
		hash = policy_seed(str_from_c(rule_kinds[rule->kind].name), (int64_t)hash);
		if (rule->reason.len == 0 && !rule->is_document)
			hash += (uint64_t)++n_computed[rule->kind];
		rule->origin.id = (uint32_t)policy_seed(rule->reason, (int64_t)hash) | 1;
		for (size_t k = first; k < i; k++)
			rule->ordinal += rules[k].origin.id == rule->origin.id;
	}
}

/* Restricts each `warn` to the objects whose input it reads. Otherwise a condition such as
 * `not input.spec.slo` would hold for every circuit. */
static void
assign_warnings(struct rule_set *set, const struct rego_policy *rego)
{
	struct analysis analysis;

	analysis_init(&analysis, rego);
	for (size_t i = 0; i < set->rules.n; i++) {
		struct rule *rule = &set->rules.items[i];

		if (rule->kind == RULE_WARN)
			rule->objects = infer_rule_objects(&analysis, rule->rego_index);
	}
	analysis_fini(&analysis);
}

/* Returns the first definition with the ID of `rule` that is evaluated as a document, or NULL. The
 * package of `rule` begins at `first`. */
static struct rule *
find_document(const struct rule_set *set, struct rule *first, const struct rule *rule)
{
	for (struct rule *other = first; other < set->rules.items + set->rules.n &&
	    rule_origin_same_package(&other->origin, &rule->origin);
	    other++)
		if (other->is_document && other->origin.id == rule->origin.id)
			return other;
	return NULL;
}

/* A definition such as `default trip := set()` is evaluated as a document. The first such
 * definition of a rule gets the matches of the others (rules.c), so it reads whatever they read. */
static void
share_reads(struct rule_set *set, const struct rego_policy *rego)
{
	struct rule *rules = set->rules.items, *first = rules;
	bool has_document = false;

	for (size_t i = 0; i < set->rules.n; i++)
		has_document |= rules[i].is_document;
	for (struct rule *rule = rules; has_document && rule < rules + set->rules.n; rule++) {
		struct rule *whole;

		if (!rule_origin_same_package(&first->origin, &rule->origin))
			first = rule;
		whole = find_document(set, first, rule);
		if (whole == NULL || whole == rule)
			continue;
		rule_metrics_add(set->arena, &whole->metrics, &rule->metrics);
		if (rule->kind == RULE_TRIP)
			rule_documents_add(set->arena, &whole->documents, rego, rule->rego_index);
	}
}

bool
rule_set_trips_without_calls(const struct rule_set *set)
{
	for (size_t i = 0; (set->kinds & RULE_BIT(RULE_TRIP)) != 0 && i < set->rules.n; i++)
		if (set->rules.items[i].kind == RULE_TRIP &&
		    set->rules.items[i].metrics.names.n == 0)
			return true;
	return false;
}

static size_t
count_packages(const struct rego_policy *rego)
{
	struct map packages = { 0 };
	size_t n;

	for (size_t i = 0; i < rego_policy_n_rules(rego); i++)
		if (rule_module_is_composable(rego_policy_rule_ast(rego, i)->module))
			map_put(&packages, str_from_c(rego_policy_rule(rego, i).package), NULL);
	n = packages.n;
	map_fini(&packages);
	return n;
}

uint64_t
rule_set_fuel(const struct rule_set *set, enum scope_level level, uint64_t fuel)
{
	size_t shares = level == LEVEL_NAMESPACE ? 1 : RULE_FUEL_SHARES;

	if (fuel == 0 || set->n_packages[level] <= shares)
		return fuel;
	return MAX(fuel * shares / set->n_packages[level], (uint64_t)1);
}

void
rule_set_add_layer(struct rule_set *all, const struct rule_set *rules,
    const struct policy_layer *layer)
{
	enum scope_level level = scope_level(layer->scope);

	all->layers[level] = layer;
	all->n_packages[level] = rules->n_packages[LEVEL_REGION];
	all->kinds |= rules->kinds;
	all->need_readers |= rules->need_readers;
	for (size_t i = 0; i < rules->rules.n; i++) {
		struct rule rule = rules->rules.items[i];

		rule.origin.level = level;
		rule.origin.scope = layer->name;
		avec_push(all->arena, &all->rules, rule);
	}
}

enum err
rule_set_init(struct rule_set *set, struct rego_policy *rego, struct rego_errors *errors)
{
	const bool with_teams = has_team_rules(rego);
	enum err e = OK;

	*set = (struct rule_set){ .arena = arena_new() };
	set->n_packages[LEVEL_REGION] = count_packages(rego);
	for (size_t i = 0; e == OK && i < rego_policy_n_rules(rego); i++)
		e = add_rule(set, rego, i, with_teams, errors);
	if ((set->kinds & RULE_BIT(RULE_WARN)) != 0)
		assign_warnings(set, rego);
	if (set->rules.n != 0) {
		qsort(set->rules.items, set->rules.n, sizeof(*set->rules.items), by_package);
		assign_ids(set);
		share_reads(set, rego);
	}
	return e;
}

void
rule_set_fini(struct rule_set *set)
{
	for (size_t i = 0; i < set->rules.n; i++)
		free_queries(&set->rules.items[i]);
	arena_free(set->arena);
	*set = (struct rule_set){ 0 };
}
