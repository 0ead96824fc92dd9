/* Compares call settings by a table of risks, and per-request rules by partial evaluation. */
#include "decision/rollout/outage_risk.h"

#include <ctype.h>

#include "api/wire/wire.h"
#include "decision/policy/internal.h"
#include "rego/syntax/parse.h"

enum {
	LOOSER_FACTOR = 4, /* A limit that grows by more than this counts as removed. */
	SLOW_CALL_MS = 5000, /* By default, the breaker sees a call as slow from here on. */
	OUTAGE_CALLS = 1000, /* Failed calls in the window; ten times the default `min_volume`. */
};

/* Call settings */

#define AT(member) offsetof(struct call_settings, member)

static const struct risk {
	size_t offset; /* As in struct call_field. */
	enum { MORE, LOOSER, SHORTER, ENABLED, NEW_ITEM } harm;
	double harmless; /* A limit may always grow to this. */
} risks[] = {
	{ AT(timeout_ms), LOOSER, SLOW_CALL_MS },
	{ AT(retries.max), MORE },
	{ AT(retries.backoff_ms), SHORTER },
	{ AT(retries.max_backoff_ms), SHORTER },
	{ AT(retries.per_try_timeout_ms), LOOSER, SLOW_CALL_MS },
	{ AT(retries.on), NEW_ITEM },
	{ AT(retries.non_idempotent), ENABLED },
	{ AT(retry_budget.ratio), MORE },
	{ AT(retry_budget.min_per_second), MORE },
	{ AT(max_concurrency), LOOSER },
};

static double
number_or_zero(struct value v)
{
	return value_is_number(v) ? value_to_double(v) : 0;
}

static bool
has_new_item(struct value before, struct value after)
{
	for (uint32_t i = 0; after.tag == VALUE_ARRAY && i < after.len; i++) {
		bool is_known = false;

		for (uint32_t k = 0; before.tag == VALUE_ARRAY && k < before.len; k++)
			is_known |= value_eq(before.items[k], after.items[i]);
		if (!is_known)
			return true;
	}
	return false;
}

static bool
is_harmful(const struct risk *risk, struct value before, struct value after)
{
	double a = number_or_zero(before), b = number_or_zero(after);

	switch (risk->harm) {
	case MORE:
		return b > a;
	case LOOSER:
		return a != 0 && (b == 0 || b > MAX(LOOSER_FACTOR * a, risk->harmless));
	case SHORTER:
		return LOOSER_FACTOR * b < a;
	case ENABLED:
		return after.tag == VALUE_TRUE && before.tag != VALUE_TRUE;
	case NEW_ITEM:
		break;
	}
	return has_new_item(before, after);
}

const char *
outage_risk_of_call_settings(struct value before, struct value after, struct arena *arena)
{
	bool retries = number_or_zero(wire_get(wire_get(after, "retries"), "max")) != 0;
	struct buf list = { 0 };
	const char *text;

	for (const struct call_field *field = call_fields; field->name != NULL; field++) {
		/* Both groups configure retries. */
		if (field->group[0] != '\0' && !retries)
			continue;
		for (const struct risk *risk = risks; risk < risks + ARRAY_LEN(risks); risk++)
			if (risk->offset == field->offset &&
			    is_harmful(risk, call_field_value(before, field),
				call_field_value(after, field)))
				setting_changes_add_call_field(field, before, after, &list);
	}
	text = list.len == 0 ? NULL : arena_strdup(arena, buf_cstr(&list));
	buf_fini(&list);
	return text;
}

/* Per-request rules */

static size_t
name_length(struct str text)
{
	size_t n = 0;

	while (n < text.len && (isalnum((unsigned char)text.p[n]) || text.p[n] == '_'))
		n++;
	return n;
}

/* Returns the base document that a path such as ".a.b" at the start of `text` names. */
static struct value
find_document(struct value document, struct str text)
{
	while (text.len > 1 && text.p[0] == '.') {
		size_t n = name_length(str_from(text.p + 1, text.len - 1));

		document = value_get(document, value_string(str_from(text.p + 1, n)));
		text = str_from(text.p + 1 + n, text.len - 1 - n);
	}
	return document;
}

/* Returns a residual rule or query in a comparable form. Generated variables lose their
 * numbers, which depend on unrelated rules. Documents that were not inlined are added. */
static struct value
normalize(struct str text, struct value data, struct arena *arena)
{
	struct buf out = { 0 };

	while (text.len != 0) {
		struct str word = str_from(text.p, MAX(name_length(text), (size_t)1));
		struct value document = VALUE_UNDEF;

		text = str_from(text.p + word.len, text.len - word.len);
		buf_add_str(&out, str_starts_with(word, STR("__")) ? STR("_") : word);
		if (str_eq_c(word, "data") && str_starts_with(text, STR(".")))
			document = find_document(data, text);
		if (value_defined(document))
			value_to_json(document, JSON_COMPACT, &out);
	}
	return value_string_c(buf_move(arena, &out).p);
}

/* Returns the queries and support rules as a set, because their order has no meaning. */
static struct value
residual_value(const struct partial_result *residual, struct value data, struct arena *arena)
{
	VEC(struct value) parts = { 0 };

	if (residual->queries.n == 0)
		return value_bool(false);
	for (size_t i = 0; i < residual->queries.n; i++)
		avec_push(arena, &parts, normalize(residual->queries.items[i], data, arena));
	for (size_t i = 0; i < residual->modules.n; i++) {
		struct str rest = buf_str(&residual->modules.items[i].text);

		while (rest.len != 0) {
			ptrdiff_t end = str_find(rest, STR("\n\n"), 0);
			struct str rule = str_from(rest.p, end < 0 ? rest.len : (size_t)end + 1);

			avec_push(arena, &parts, normalize(rule, data, arena));
			rest = end < 0 ? STR("") :
					 str_from(rest.p + rule.len + 1, rest.len - rule.len - 1);
		}
	}
	return value_set_from(parts.items, parts.n);
}

/* Returns the query that holds for a request which passes an open circuit. */
static const char *
exception_query(const struct policy_layer *layer, struct arena *arena)
{
	struct circuit_rules rules = circuit_rules_analyze(layer->rego, layer->request);
	const char *not_denied = arena_printf(arena,
	    rules.deny_is_set ? "count(%s.deny) == 0" : "not %s.deny", layer->request);

	if (rules.deny_exempts && !rules.has_exceptions)
		return not_denied;
	return arena_printf(arena, "%s.allow; %s", layer->request, not_denied);
}

struct layer_query {
	const struct policy_layer *layer;
	const char *text;
};

/* Returns the conditions on input.request under which `wanted` holds while all calls
 * fail. Returns false if it never does, and undefined if the rules exceed a limit. */
static struct value
request_conditions(const struct tick *tick, struct str key, const struct object_version *version,
    struct layer_query wanted, struct arena *arena)
{
	const struct policy *policy = version->policy;
	struct pipeline_local local = {
		.key = key, .spec = version->spec, .breaker.state = ROW_OPEN, .errors = OUTAGE_CALLS
	};
	struct rego_errors errors = { .arena = arena };
	struct partial_result residual = { 0 };
	struct value result = value_bool(false);
	struct breaker_settings settings;
	struct rego_query *query = NULL;
	struct ast_term *unknown;
	enum err e = parse_term_text(arena, STR("input.request"), &unknown, &errors);

	policy_breaker_settings(policy, key, version->spec, &settings);
	(void)pipeline_local_allows_trip(policy, &local, &settings, tick->tick_ns, arena);
	if (e == OK)
		e = rego_prepare(wanted.layer->rego, str_from_c(wanted.text),
		    &(struct rego_options){ .partial_query = true }, &query, &errors);
	if (e == OK)
		e = rego_query_partial_eval(query,
		    &(struct partial_options){ .unknowns = &unknown->list,
			.n_unknowns = 1,
			.inlines = true,
			.eval = { .input = local.input,
			    .data = wanted.layer->data,
			    .now_ns = tick->tick_ns,
			    .limits = { .fuel = POLICY_FUEL, .memory = POLICY_MEMORY_MAX },
			    .cancel = tick->cancel,
			    .fuel_used = tick->fuel_used } },
		    arena, &residual, &errors);
	if (e == OK)
		result = residual_value(&residual, wanted.layer->data, arena);
	partial_result_fini(&residual);
	rego_query_free(query);
	return e == ERR_LIMIT ? VALUE_UNDEF : result;
}

struct compared_rules {
	bool entry_point;
	bool exemptions[SCOPE_LEVELS]; /* The `exempt` rules of each layer. */
};

static bool
is_same_layer(const struct policy_layer *a, const struct policy_layer *b)
{
	if (a == NULL || b == NULL || a->name[0] == '\0')
		return a == b;
	return strcmp(a->name, b->name) == 0 && strcmp(a->sha256, b->sha256) == 0 &&
	    strcmp(a->documents, b->documents) == 0;
}

static bool
has_circuit_rules(const struct policy *policy, enum scope_level level)
{
	const struct policy_layer *layer = policy_layer(policy, level);
	const struct rule_set *set = policy_rule_set(policy);

	for (size_t i = 0; i < set->rules.n; i++) {
		const struct rule *rule = &set->rules.items[i];

		if (rule->origin.level == level &&
		    (rule->kind == RULE_TRIP || rule->kind == RULE_EXEMPT))
			return true;
	}
	return layer != NULL &&
	    (layer == policy_circuit_layer(policy) || layer == policy_request_layer(policy));
}

/* Selects the rules that have changed, so that those of another scope can hold up nothing. If none
 * have, the spec has changed, which any rule can read. A scope's first rules for circuits are meant
 * to differ from what applied before. */
static struct compared_rules
select_rules(const struct policy *before, const struct policy *after)
{
	struct compared_rules selected;
	bool is_same[SCOPE_LEVELS], all_same = true;

	for (enum scope_level level = 0; (int)level < SCOPE_LEVELS; level++) {
		is_same[level] = is_same_layer(policy_layer(before, level),
		    policy_layer(after, level));
		all_same &= is_same[level];
	}
	for (enum scope_level level = 0; (int)level < SCOPE_LEVELS; level++)
		selected.exemptions[level] = (all_same || !is_same[level]) &&
		    has_circuit_rules(before, level);
	selected.entry_point = all_same ||
	    !is_same_layer(policy_request_layer(before), policy_request_layer(after));
	return selected;
}

/* Returns the set of conditions under which an agent admits a call while all calls fail, or
 * undefined if the rules exceed a limit. */
static struct value
admitted_requests(const struct tick *tick, struct str key, const struct object_version *version,
    const struct compared_rules *selected, struct arena *arena)
{
	const struct rule_set *set = policy_rule_set(version->policy);
	const struct policy_layer *entry = policy_request_layer(version->policy);
	const struct rule_origin *package = NULL;
	VEC(struct layer_query) queries = { 0 };
	VEC(struct value) all = { 0 };

	if (selected->entry_point && entry != NULL && entry->error == NULL)
		avec_push(arena, &queries,
		    ((struct layer_query){ entry, exception_query(entry, arena) }));
	for (size_t i = 0; i < set->rules.n; i++) {
		const struct rule *rule = &set->rules.items[i];

		if (rule->kind != RULE_EXEMPT || !selected->exemptions[rule->origin.level] ||
		    (package != NULL && rule_origin_same_package(&rule->origin, package)))
			continue;
		package = &rule->origin;
		avec_push(arena, &queries,
		    ((struct layer_query){ set->layers[package->level],
			arena_printf(arena, "data.%s.exempt[_]", package->package) }));
	}
	for (size_t i = 0; i < queries.n; i++) {
		struct value conditions = request_conditions(tick, key, version, queries.items[i],
		    arena);

		if (!value_defined(conditions))
			return VALUE_UNDEF;
		for (uint32_t k = 0; conditions.tag == VALUE_SET && k < conditions.len; k++)
			avec_push(arena, &all, conditions.items[k]);
	}
	return value_set_from(all.items, all.n);
}

const char *
outage_risk_of_request_rules(const struct tick *tick, struct str key,
    const struct object_version *before, const struct object_version *after, struct arena *arena)
{
	struct compared_rules selected;
	struct value a, b;

	/* The first rules for circuits are meant to differ from the built-in thresholds. */
	if (before->policy == NULL || !policy_has_circuits(before->policy))
		return NULL;
	selected = select_rules(before->policy, after->policy);
	a = admitted_requests(tick, key, before, &selected, arena);
	b = admitted_requests(tick, key, after, &selected, arena);
	if (!value_defined(b))
		return "the per-request rules need too many evaluation steps to be compared";
	return value_eq(a, b) ? NULL :
				"the per-request rules change which calls pass an open circuit";
}
