/* Static analysis of a circuit policy: whether its rules give a verdict on the circuit, or
 * only make exceptions for single requests.
 *
 *   allow if input.metrics.error_rate < 0.1          a verdict
 *   allow if input.request.metadata.role == "admin"  an exception: it needs a request
 *   default allow := false                           neither: they only complete the others
 *   deny if not allow
 *
 * The result depends only on the source, so a circuit's strategy never changes with traffic. */
#include "decision/policy/internal.h"
#include "rego/syntax/visit.h"

/* A condition on the request beyond these limits is not found. */
enum { FOLLOW_DEPTH_MAX = 24, STEPS_MAX = 1000000 };

struct search {
	const struct rego_policy *rego;
	const char *package;
	size_t steps;
	unsigned depth;
	/* The rule, or one that it uses, has that word in a reference or as a string. */
	bool names_request, names_metrics;
};

/* What the body of one rule reads. */
struct reads {
	struct search *search;
	bool is_optional; /* The current expression can hold without its operands. */
	bool needs_request, allow, others;
};

static struct reads scan_rule(struct search *search, const struct ast_rule *rule);

static bool
is_named(const struct search *search, size_t i, const char *name)
{
	const char *path = rego_policy_rule(search->rego, i).path;
	size_t len = strlen(search->package);

	return strncmp(path, search->package, len) == 0 && path[len] == '.' &&
	    strcmp(path + len + 1, name) == 0;
}

/* Returns true if the rule has this value, and no condition. */
static bool
is_constant(const struct ast_rule *rule, struct value value)
{
	const struct ast_term *term = rule->head.value;

	return (rule->is_default || rule->generated_body) && term != NULL &&
	    term->kind == TERM_SCALAR && value_eq(term->scalar, value);
}

/* Follows a reference into `data`. It needs a request if all rules that define it do. */
static void
follow_ref(struct reads *reads, const struct ast_list *ref)
{
	struct search *search = reads->search;
	bool found = false, all = !reads->is_optional, is_allow = false;

	for (size_t i = 0; i < rego_policy_n_rules(search->rego); i++) {
		const struct ast_rule *rule = rego_policy_rule_ast(search->rego, i);

		if (search->steps++ >= STEPS_MAX) {
			all = false;
			break;
		}
		if (!policy_ref_starts_with(ref, &rule->path))
			continue;
		is_allow = is_named(search, i, "allow");
		found = true;
		/* A default other than false, or an empty set, is a value without any request. */
		if (rule->is_default)
			all = all && is_constant(rule, value_bool(false));
		else
			all &= scan_rule(search, rule).needs_request && !rule->head.contains;
	}
	reads->needs_request |= found && all;
	reads->allow |= is_allow;
	reads->others |= !is_allow;
}

static bool
visit_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct reads *reads = visitor->ctx;
	const struct ast_list *ref = &term->list;

	if (term->kind == TERM_SCALAR) {
		reads->search->names_request |= value_eq(term->scalar, value_string_c("request"));
		reads->search->names_metrics |= value_eq(term->scalar, value_string_c("metrics"));
	} else if (term->kind == TERM_REF && str_eq_c(policy_ref_part(ref, 0), "data")) {
		follow_ref(reads, ref);
	} else if (term->kind == TERM_REF && str_eq_c(policy_ref_part(ref, 0), "input")) {
		reads->others = true;
		reads->needs_request |= !reads->is_optional && ref->n > 1 &&
		    str_eq_c(policy_ref_part(ref, 1), "request");
	}
	return false;
}

/* A nested body, as in a comprehension, may fail although its rule holds. */
static bool
visit_nested_body(struct ast_visitor *visitor, struct ast_body *body)
{
	UNUSED(body);
	((struct reads *)visitor->ctx)->is_optional = true;
	return false;
}

static struct reads
scan_rule(struct search *search, const struct ast_rule *rule)
{
	struct reads reads = { .search = search };
	struct ast_visitor visitor = {
		.term = visit_term, .body = visit_nested_body, .ctx = &reads
	};

	if (search->depth == FOLLOW_DEPTH_MAX)
		return reads;
	search->depth++;
	for (size_t i = 0; i < rule->body.n; i++) {
		reads.is_optional = rule->body.exprs[i]->negated;
		ast_walk_expr(&visitor, rule->body.exprs[i]);
	}
	if (rule->else_rule != NULL && !is_constant(rule->else_rule, value_bool(false)))
		reads.needs_request &= scan_rule(search, rule->else_rule).needs_request;
	search->depth--;
	return reads;
}

/* Adds a definition of `allow` or `deny` to `rules`. */
static void
classify(struct search *search, const struct ast_rule *rule, bool is_deny,
    struct circuit_rules *rules)
{
	struct reads reads;

	search->names_request = search->names_metrics = false;
	reads = scan_rule(search, rule);
	/* With object.get(), `not` or a default, an exception also has a value without a request.
	 * As a verdict, that value would never change, and could keep a healthy circuit open. */
	if (!is_deny && search->names_request && !search->names_metrics)
		reads.needs_request = true;
	rules->deny_exempts |= is_deny && search->names_request && !reads.needs_request &&
	    !reads.allow;
	rules->deny_is_set |= is_deny && rule->head.contains;
	rules->can_deny |= is_deny || !rule->head.generated_value || rule->else_rule != NULL;
	if (rule->is_default || (reads.allow && !reads.others))
		return;
	if (reads.needs_request)
		rules->has_exceptions = true;
	else
		rules->allow_decides = true;
	if (is_deny && (reads.needs_request || rules->has_open))
		rules->request_deny = rule;
}

struct circuit_rules
circuit_rules_analyze(const struct rego_policy *rego, const char *package)
{
	struct search search = { .rego = rego, .package = package };
	struct circuit_rules rules = { .has_admit = false };
	size_t n = rego_policy_n_rules(rego);

	for (size_t i = 0; i < n; i++) {
		rules.has_open |= is_named(&search, i, "open") || is_named(&search, i, "decision");
		rules.has_admit |= is_named(&search, i, "admit");
	}
	for (size_t i = 0; i < n; i++) {
		const struct ast_rule *rule = rego_policy_rule_ast(rego, i);
		bool is_deny = is_named(&search, i, "deny");

		if (is_deny || is_named(&search, i, "allow"))
			classify(&search, rule, is_deny, &rules);
		if (is_named(&search, i, "strategy") &&
		    !is_constant(rule, value_string_c("adaptive")))
			rules.bad_strategy = rule;
		else if (is_named(&search, i, "strategy"))
			rules.is_adaptive = true;
	}
	/* Without any exception, a default is meant for the circuit. */
	rules.allow_decides = !rules.has_open &&
	    (rules.allow_decides || (rules.can_deny && !rules.has_exceptions));
	return rules;
}
