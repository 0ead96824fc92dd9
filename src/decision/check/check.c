/* Finds the rules that Regent evaluates, and judges their input and their results. Also finds the
 * rules that look as if Regent evaluated them, but have the wrong name or the wrong package. */
#include "api/wire/wire.h"
#include "base/typo_suggest.h"
#include "decision/check/internal.h"
#include "rego/syntax/parse.h"

enum { ENTRY_SCALING, ENTRY_CIRCUIT, ENTRY_REQUEST, ENTRY__COUNT };

struct entry { /* A package that the manifest can name. */
	const char *name; /* Without "data.". */
	struct name_node *node; /* NULL if the bundle lacks it. */
	struct value outputs; /* Maps the names of its rules to their schemas. */
	enum input_kind input;
};

struct bundle_check {
	struct analysis analysis;
	struct entry entries[ENTRY__COUNT];
	bool has_rules; /* Regent evaluates a rule under `rules`. */
};

/* Names that authors expect to have an effect, and the rules that have it. */
static const struct {
	const char *name, *instead;
} alternatives[] = {
	{ "desired_replicas", "needs[\"a reason\"] := REPLICAS" },
	{ "proposals", "needs[\"a reason\"] := REPLICAS" },
	{ "ratio", "needs[\"a reason\"] := input.current_replicas * RATIO" },
	{ "min_replicas", "at_least[\"a reason\"] := REPLICAS" },
	{ "max_replicas", "at_most[\"a reason\"] := REPLICAS" },
	{ "open", "trip contains \"a reason\" if ..." },
	{ "deny", "trip contains \"a reason\" if ..." },
	{ "allow", "exempt contains \"a reason\" if ..." },
};

/* Names */

static const struct rule_kind_info *
find_kind(struct str name)
{
	for (int kind = 0; kind < RULE__COUNT; kind++)
		if (str_eq_c(name, rule_kinds[kind].name))
			return &rule_kinds[kind];
	return NULL;
}

static bool
is_composable(const struct definition *d)
{
	return rule_module_is_composable(d->ast->module);
}

static bool
has_output(const struct entry *entry, struct str name)
{
	return value_object_get(entry->outputs, value_string(name)) != NULL;
}

/* Returns the entry point whose package has the definition, or NULL. If a package serves as
 * several, the one that evaluates the definition takes precedence. */
static const struct entry *
find_entry(const struct bundle_check *c, const struct definition *d)
{
	const struct entry *found = NULL;

	for (const struct entry *entry = c->entries; entry < c->entries + ENTRY__COUNT; entry++)
		if (entry->node == d->name->parent &&
		    (found == NULL || has_output(entry, d->name->word)))
			found = entry;
	return found;
}

static bool
is_typo(struct str word, const char *known)
{
	return word.len <= CHECK_NAME_MAX &&
	    name_match(word, str_from_c(known), NULL) >= MATCH_TYPO;
}

/* Returns advice for a name that resembles a composable rule, or stands for one; or else NULL. */
static const char *
composable_hint(struct analysis *a, struct str name)
{
	struct nearest nearest;

	for (size_t i = 0; i < ARRAY_LEN(alternatives); i++)
		if (str_eq_c(name, alternatives[i].name))
			return arena_printf(a->arena, "write `%s` in a package rules.NAME",
			    alternatives[i].instead);
	nearest_init(&nearest, name);
	for (int kind = 0; kind < RULE__COUNT; kind++)
		nearest_try(&nearest, str_from_c(rule_kinds[kind].name));
	return is_typo(name, nearest.best.p) ? analysis_suggest(a, nearest.best) : NULL;
}

static struct finding
no_effect(struct analysis *a, const struct definition *d, const char *hint)
{
	return (struct finding){ &d->ast->loc,
		arena_printf(a->arena,
		    "`" STR_FMT "` has no effect: Regent does not evaluate it in this package, and "
		    "no policy refers to it",
		    STR_ARG(d->name->word)),
		hint };
}

/* Returns advice for a rule of an entry point. A team's bundle cannot have that package, and the
 * check outside a cluster does not know whose bundle it reads. */
static const char *
entry_hint(struct analysis *a, const struct entry *entry)
{
	const char *instead = entry->input == INPUT_SCALING ? "`needs[\"a reason\"] := REPLICAS`" :
							      "`trip contains \"a reason\" if ...`";

	if (a->options.is_for_namespace)
		return arena_printf(a->arena,
		    "the bundle of a namespace cannot have this rule: remove it, or write %s",
		    instead);
	return arena_printf(a->arena,
	    "move it to package %s; in the bundle of a namespace, write %s instead", entry->name,
	    instead);
}

/* Judges a rule under `rules` that neither Regent nor a policy uses. */
static void
check_unused_composable(struct bundle_check *c, const struct definition *d)
{
	struct analysis *a = &c->analysis;
	const char *hint = composable_hint(a, d->name->word);
	struct buf names = { 0 };

	if (find_kind(d->name->word) != NULL)
		hint = "a rule takes no arguments";
	for (int i = 0; i < ENTRY__COUNT && hint == NULL; i++)
		if (has_output(&c->entries[i], d->name->word))
			hint = entry_hint(a, &c->entries[i]);
	if (hint != NULL) {
		analysis_refuse(a, no_effect(a, d, hint));
		return;
	}
	/* A test may have helpers of its own. */
	if (name_uses(d->name) == USED_BY_TEST)
		return;
	buf_add_c(&names, "remove it, or use one of the names ");
	for (int kind = 0; kind < RULE__COUNT; kind++)
		buf_printf(&names, "%s%s", kind == 0 ? "" : ", ", rule_kinds[kind].name);
	analysis_refuse(a, no_effect(a, d, buf_move(a->arena, &names).p));
}

#define MOVE_HINT "move it to a package rules.NAME"
#define TEAM_HINT \
	"a team's rules are a bundle of their own: " MOVE_HINT \
	", and push that with `regent bundle push --region REGION --namespace NAMESPACE`"

/* Judges such a rule in the package of an entry point. */
static void
check_unused_in_entry(struct analysis *a, const struct entry *entry, const struct definition *d)
{
	struct str name = d->name->word;

	if (find_kind(name) != NULL)
		analysis_refuse(a, no_effect(a, d, MOVE_HINT));
	if (entry->input == INPUT_SCALING &&
	    (str_eq_c(name, "ratio") || str_eq_c(name, "proposals")))
		analysis_refuse(a, no_effect(a, d, composable_hint(a, name)));
	for (uint32_t i = 0; i < entry->outputs.len; i++) {
		struct str output = value_str(entry->outputs.pairs[i].key);

		if (name_match(name, output, NULL) == MATCH_TYPO)
			analysis_warn(a, no_effect(a, d, analysis_suggest(a, output)));
	}
}

/* Judges such a rule in any other package. Those may serve other programs through OPA's API, where
 * names such as `warn` and `allow` are common, so an error needs more evidence. */
static void
check_unused_elsewhere(struct bundle_check *c, const struct definition *d)
{
	struct analysis *a = &c->analysis;
	const struct ast_head *head = &d->ast->head;
	const struct ast_list *package = &d->ast->module->package->list;
	struct str root = policy_ref_part(package, 1), name = d->name->word;
	const struct rule_kind_info *kind = find_kind(name);

	if (kind != NULL && str_eq_c(root, "teams")) {
		analysis_refuse(a,
		    (struct finding){ &d->ast->loc, "rules under `teams` are retired", TEAM_HINT });
	} else if (kind != NULL && (head->contains || head->ref->list.n > 1)) {
		bool is_common = kind == &rule_kinds[RULE_WARN] ||
		    kind == &rule_kinds[RULE_EXEMPT] || kind == &rule_kinds[RULE_NEEDS] ||
		    kind == &rule_kinds[RULE_SETTINGS] || kind == &rule_kinds[RULE_BUDGET];

		if (!is_common || is_typo(root, "rules"))
			analysis_refuse(a, no_effect(a, d, MOVE_HINT));
		else if (!a->options.may_be_foreign || c->has_rules)
			analysis_warn(a, no_effect(a, d, MOVE_HINT));
	}
	for (const struct entry *entry = c->entries; entry < c->entries + ENTRY__COUNT; entry++)
		if (entry->node == NULL && package->n == 2 && has_output(entry, name) &&
		    is_typo(root, entry->name))
			analysis_refuse(a,
			    no_effect(a, d,
				arena_printf(a->arena, "did you mean `package %s`?", entry->name)));
}

/* Results */

/* Refuses a result that is outside its domain. `hint` applies unless there is a better one. */
static void
check_result(struct analysis *a, const struct definition *d, const char *what,
    const struct domain *domain, const struct fact *fact, const char *hint)
{
	const char *better = NULL;

	if (domain_admits(domain, fact) || (fact->is_named && d->summary->is_guarded))
		return;
	/* A reason of the wrong type comes from the wrong form, as in `at_least[6]`. */
	if (hint == NULL || domain->types == TYPE_BIT(TYPE_NUMBER))
		better = domain_hint(a, domain, fact);
	analysis_refuse(a,
	    (struct finding){ &d->ast->loc,
		arena_printf(a->arena, "%s of `" STR_FMT "` must be %s, but is %s", what,
		    STR_ARG(d->name->word), domain_text(a->arena, domain),
		    fact_text(a->arena, fact)),
		better != NULL ? better : hint });
}

static const char *
form_hint(struct analysis *a, const struct rule_kind_info *kind)
{
	if (kind == &rule_kinds[RULE_HEADROOM])
		return "for 40% more than the load, write `headroom[\"a reason\"] := 1.4`";
	if (kind == &rule_kinds[RULE_BUDGET])
		return "write `budget[\"a reason\"] := {\"max\": 12} if ...`";
	return arena_printf(a->arena, "write `%s%s if ...`", kind->name,
	    kind->type == RULE_TYPE_NUMBERS ? "[\"a reason\"] := REPLICAS" :
					      " contains \"a reason\"");
}

static void
check_member(struct analysis *a, const struct definition *d, const struct rule_kind_info *kind,
    struct fact reason, struct fact value)
{
	struct domain reasons = domain_from_types(TYPE_BIT(TYPE_STRING));
	struct domain values = domain_from_types(TYPE_BIT(TYPE_BOOLEAN));

	if (kind->type == RULE_TYPE_NUMBERS)
		values = (struct domain){ TYPE_BIT(TYPE_NUMBER), kind->least, kind->most };
	if (kind->type == RULE_TYPE_BUDGETS)
		values = domain_from_types(TYPE_BIT(TYPE_OBJECT));
	check_result(a, d, "the reason", &reasons, &reason, form_hint(a, kind));
	check_result(a, d, "the value", &values, &value, form_hint(a, kind));
	if (kind == &rule_kinds[RULE_AT_LEAST] && value.exceeds_size)
		analysis_warn(a,
		    (struct finding){ &d->ast->loc,
			"this floor is above the present size, so it keeps rising while it matches",
			"for spare replicas, add to input.need; for a step, write `needs` with a "
			"condition, so that the guards pace the growth" });
}

/* Refuses two different numbers for one reason, if both are literals without a condition. */
static void
check_conflicts(struct analysis *a, const struct name_node *name)
{
	struct map by_reason = { 0 };

	for (size_t i = 0; i < name->definitions.n; i++) {
		struct definition *d = name->definitions.items[i], *other;
		const struct ast_head *head = &d->ast->head;
		struct str reason;

		if (!d->ast->generated_body || d->ast->is_default || head->ref->list.n != 2 ||
		    head->ref->list.items[1]->kind != TERM_SCALAR || head->value == NULL ||
		    head->value->kind != TERM_SCALAR || !value_is_number(head->value->scalar))
			continue;
		reason = policy_ref_part(&head->ref->list, 1);
		other = reason.len == 0 ? NULL : map_put(&by_reason, reason, d);
		if (other != NULL && !value_eq(other->ast->head.value->scalar, head->value->scalar))
			analysis_refuse(a,
			    (struct finding){ &d->ast->loc,
				arena_printf(a->arena,
				    "the rule always fails: %s:%u gives another value",
				    other->ast->loc.file, other->ast->loc.row),
				"give each value its own reason" });
	}
	map_fini(&by_reason);
}

static void
check_composable_result(struct analysis *a, const struct definition *d,
    const struct rule_kind_info *kind)
{
	const struct ast_head *head = &d->ast->head;
	const struct summary *summary = d->summary;
	struct value whole = summary->value.constant;
	struct fact present = fact_from_value(value_bool(true));
	struct domain forms = domain_from_types(TYPE_BIT(TYPE_OBJECT));
	size_t parts = head->ref->list.n;

	if (d == d->name->definitions.items[0])
		check_conflicts(a, d->name);
	if (kind->type == RULE_TYPE_BUDGETS)
		check_budget(a, d);
	if (kind->type == RULE_TYPE_REASONS)
		forms.types |= TYPE_BIT(TYPE_SET);
	if (parts > 1) {
		check_member(a, d, kind, summary->key,
		    parts == 2 ? summary->value : (struct fact){ .types = TYPE_BIT(TYPE_OBJECT) });
	} else if (!domain_admits(&forms, &summary->value)) {
		check_result(a, d, "the result", &forms, &summary->value, form_hint(a, kind));
	} else if (head->value == NULL) {
		check_member(a, d, kind, summary->key, present);
	} else if (whole.tag == VALUE_SET) {
		for (uint32_t i = 0; i < whole.len && analysis_step(a); i++)
			check_member(a, d, kind, fact_from_value(whole.items[i]), present);
	} else if (whole.tag == VALUE_OBJECT) {
		for (uint32_t i = 0; i < whole.len && analysis_step(a); i++)
			check_member(a, d, kind, fact_from_value(whole.pairs[i].key),
			    fact_from_value(whole.pairs[i].val));
	}
}

static void
check_output_result(struct analysis *a, const struct definition *d, struct value schema)
{
	struct domain domain = domain_from_schema(schema);
	struct fact result = d->summary->value;

	/* A default of null stands for no result, and `strategy` has a warning of its own. */
	if ((d->ast->is_default && result.constant.tag == VALUE_NULL) ||
	    str_eq_c(d->name->word, "strategy"))
		return;
	if (d->ast->head.ref->list.n > 1)
		result = (struct fact){ .types = TYPE_BIT(TYPE_OBJECT) };
	/* JSON Schema describes a set as an array. */
	if ((domain.types & TYPE_BIT(TYPE_ARRAY)) != 0)
		domain.types |= TYPE_BIT(TYPE_SET);
	check_result(a, d, "the result", &domain, &result, NULL);
}

static void
check_call_settings(struct analysis *a, const struct definition *d)
{
	const struct ast_list path = { d->ast->path.items, d->ast->module->package->list.n + 1 };
	struct diag diag = { 0 };

	if (d == d->name->definitions.items[0] && check_settings_rule(a, &path, &diag) != OK)
		analysis_refuse(a,
		    (struct finding){ &(struct ast_loc){ diag.file, diag.row }, diag.text });
}

/* Inputs */

/* Returns the kinds of input with which Regent evaluates a definition, or 0 if it does not. */
static unsigned
evaluated_with(const struct bundle_check *c, const struct definition *d)
{
	struct str name = d->name->word;
	const struct rule_kind_info *kind = find_kind(name);
	const struct entry *entry = find_entry(c, d);

	if (d->ast->head.args.n != 0)
		return 0;
	if (entry != NULL && has_output(entry, name)) {
		if (str_eq_c(name, "open") || str_eq_c(name, "admit") || str_eq_c(name, "settings"))
			return INPUT_BIT(INPUT_CIRCUIT);
		return INPUT_BIT(entry->input);
	}
	if (!is_composable(d) || kind == NULL)
		return 0;
	if (kind == &rule_kinds[RULE_EXEMPT])
		return INPUT_BIT(INPUT_REQUEST);
	return ((kind->objects & RULE_FOR_TARGETS) != 0 ? INPUT_BIT(INPUT_TARGET) : 0) |
	    ((kind->objects & RULE_FOR_CIRCUITS) != 0 ? INPUT_BIT(INPUT_CIRCUIT) : 0);
}

/* Refuses a definition that suits none of `inputs`. */
static void
check_inputs(struct analysis *a, const struct summary *summary, unsigned inputs)
{
	if (summary->custom_metric != NULL && (inputs & ~INPUTS_OF_CIRCUITS) == 0)
		analysis_warn(a, *summary->custom_metric);
	for (int kind = 0; kind < INPUT__COUNT; kind++)
		if ((inputs & INPUT_BIT(kind)) != 0 && summary->misfits[kind] == NULL)
			return;
	for (int kind = 0; kind < INPUT__COUNT; kind++)
		if ((inputs & INPUT_BIT(kind)) != 0)
			analysis_refuse(a, *summary->misfits[kind]);
}

/* Refuses input.need in the rules from which Regent computes it. */
static void
check_need_readers(struct bundle_check *c)
{
	struct analysis *a = &c->analysis;

	for (size_t i = 0; i < rego_policy_n_rules(a->rego); i++) {
		const struct definition *d = a->by_index[i];
		struct rule_metrics metrics;
		bool is_headroom;

		if (d == NULL || definition_is_built_in(d) || evaluated_with(c, d) == 0)
			continue;
		is_headroom = find_kind(d->name->word) == &rule_kinds[RULE_HEADROOM];
		if (!is_headroom && !str_eq_c(d->name->word, "desired_replicas"))
			continue;
		metrics = rule_metrics_find(a->arena, a->rego, i);
		if (rule_metrics_has_need(&metrics))
			analysis_refuse(a,
			    (struct finding){ &d->ast->loc,
				arena_printf(a->arena,
				    "`" STR_FMT "` cannot read input.need, not even through a "
				    "helper, because the need is computed from its result",
				    STR_ARG(d->name->word)),
				"to add replicas, write `needs[\"a reason\"] := input.need + 2` in "
				"a package rules.NAME" });
	}
}

/* Definitions */

/* `trip` runs for an instance only once that is an outlier (decision/circuit/outlier.c). */
static void
check_instance_trips(struct analysis *a)
{
	static const char *const outlier_metrics[] = { "consecutive_failures", "error_rate",
		"slow_rate", RULE_ANY_METRIC };

	for (size_t i = 0; i < rego_policy_n_rules(a->rego); i++) {
		const struct definition *d = a->by_index[i];
		struct rule_metrics metrics;
		bool selects_outliers = false;

		if (d == NULL || d->summary == NULL || !d->summary->needs_instance ||
		    !is_composable(d) || find_kind(d->name->word) != &rule_kinds[RULE_TRIP])
			continue;
		metrics = rule_metrics_find(a->arena, a->rego, i);
		for (size_t k = 0; k < metrics.names.n; k++)
			for (size_t m = 0; m < ARRAY_LEN(outlier_metrics); m++)
				selects_outliers |= str_eq_c(metrics.names.items[k],
				    outlier_metrics[m]);
		if (!selects_outliers)
			analysis_warn(a,
			    (struct finding){ &d->ast->loc,
				"this `trip` cannot single out an instance: it runs only for an "
				"outlier, which has more failed or slow calls than the others",
				"to eject a slow instance, remove the rule, and set "
				"settings.slow_call_duration in the circuit's spec" });
	}
}

static void
check_evaluated(struct bundle_check *c, struct definition *d)
{
	struct analysis *a = &c->analysis;
	struct str name = d->name->word;

	a->inputs = evaluated_with(c, d);
	check_inputs(a, infer_definition(a, d), a->inputs);
	a->inputs = 0;
	if (d->summary == NULL) /* The analysis has reached a limit. */
		return;
	if (d->summary->never != NULL && !a->has_error)
		analysis_warn(a, *d->summary->never);
	if (str_eq_c(name, "settings"))
		check_call_settings(a, d);
	else if (find_kind(name) != NULL)
		check_composable_result(a, d, find_kind(name));
	else
		check_output_result(a, d, value_get(find_entry(c, d)->outputs, value_string(name)));
}

static void
check_unused(struct bundle_check *c, struct definition *d)
{
	const struct entry *entry = find_entry(c, d);

	/* It may be meant for queries, which get the same input. */
	if (entry != NULL && name_uses(d->name) == 0)
		infer_definition(&c->analysis, d);
	if (d != d->name->definitions.items[0])
		return;
	if (entry != NULL)
		check_unused_in_entry(&c->analysis, entry, d);
	else if (is_composable(d))
		check_unused_composable(c, d);
	else
		check_unused_elsewhere(c, d);
}

static void
check_definitions(struct bundle_check *c)
{
	struct analysis *a = &c->analysis;
	struct definition **all = a->definitions.items;

	for (size_t i = 0; i < a->definitions.n; i++) {
		unsigned inputs = evaluated_with(c, all[i]);

		all[i]->name->parent->inputs |= inputs;
		c->has_rules |= inputs != 0 && is_composable(all[i]);
	}
	for (size_t i = 0; i < a->definitions.n && !a->options.errors->limit_reached; i++) {
		if (definition_is_built_in(all[i]))
			continue;
		if (evaluated_with(c, all[i]) != 0)
			check_evaluated(c, all[i]);
		else if ((name_uses(all[i]->name) & USED_BY_POLICY) == 0)
			check_unused(c, all[i]);
	}
	/* Each definition of a package's own helper must suit some rule of that package. */
	for (size_t i = 0; i < a->definitions.n; i++) {
		const struct name_node *package = all[i]->name->parent;

		if (all[i]->summary != NULL && package->inputs != 0 && !package->is_shared)
			check_inputs(a, all[i]->summary, package->inputs);
	}
}

/* Entry points */

static struct entry
entry_find(struct analysis *a, const char *path, const char *schema, enum input_kind input)
{
	struct entry entry = { .name = path + strlen("data."),
		.outputs = wire_get(check_schema_read(a->arena, schema), "properties"),
		.input = input };
	struct rego_errors errors = { .arena = a->arena };
	struct name_node *node;
	struct ast_term *ref;
	size_t used;

	if (parse_term_text(a->arena, str_from_c(path), &ref, &errors) != OK ||
	    ref->kind != TERM_REF)
		return entry;
	node = analysis_find_name(a, &ref->list, &used);
	if (used == ref->list.n || node->definitions.n != 0) {
		entry.node = node;
		node->inputs |= INPUT_BIT(input);
	}
	return entry;
}

/* Refuses an entry point that would silently change nothing. */
static void
check_entry_decides(struct bundle_check *c, const struct entry *entry, const char *key)
{
	static const struct {
		const char *key, *name;
	} deciding[] = {
#define X(ident, entry, rule) { #entry, rule },
		BUNDLE_DECIDING_RULES(X)
#undef X
		    { "circuit", "settings" },
	};
	struct analysis *a = &c->analysis;
	const struct name_node *package = entry->node;
	struct finding finding = { .hint = "define one of the rules" };
	const char *separator = " ";
	/* A foreign policy, or a single file of helpers, may have such a package. */
	bool is_certain = !a->options.may_be_foreign;

	/* The manifest may also name a rule whose value is an object of decisions. */
	if (package == NULL || package->definitions.n != 0 ||
	    (c->has_rules && (package->is_shared || !package->is_package)))
		return;
	for (size_t i = 0; i < package->children.n; i++) {
		const struct name_node *rule = package->children.items[i];

		/* Rules such as `strategy` and `reason` also apply to composable rules. */
		if (c->has_rules && has_output(entry, rule->word))
			return;
		for (size_t k = 0; k < ARRAY_LEN(deciding); k++) {
			if (strcmp(deciding[k].key, key) != 0)
				continue;
			if (str_eq_c(rule->word, deciding[k].name))
				return;
			is_certain |= is_typo(rule->word, deciding[k].name);
		}
		if (finding.loc == NULL && rule->definitions.n != 0)
			finding.loc = &rule->definitions.items[0]->ast->module->package_loc;
	}
	for (size_t k = 0; k < ARRAY_LEN(deciding); k++)
		if (strcmp(deciding[k].key, key) == 0) {
			finding.hint = arena_printf(a->arena, "%s%s%s", finding.hint, separator,
			    deciding[k].name);
			separator = ", ";
		}
	finding.text = arena_printf(a->arena, "data.%s cannot decide anything", entry->name);
	if (is_certain)
		analysis_refuse(a, finding);
	else
		analysis_warn(a, finding);
}

static void
check_entries(struct bundle_check *c, const struct bundle *bundle)
{
	struct analysis *a = &c->analysis;
	const struct entry *scaling = &c->entries[ENTRY_SCALING];
	const struct entry *circuit = &c->entries[ENTRY_CIRCUIT];
	/* Settings alone configure the default behavior, and `deny` alone guards rollouts. */
	bool only_configures = rego_policy_has_path(a->rego, POLICY_ROLLOUT ".deny") ||
	    (a->definitions.n == 0 && value_defined(wire_get(a->data, "regent")));
	/* The deletion of a RuleSet may leave only helpers, or nothing (agent/operator). */
	bool may_lack_entry = a->options.may_be_foreign ||
	    wire_bool_or(wire_get(bundle->manifest, "metadata"), "is_remainder", false);

	check_entry_decides(c, scaling, "scaling");
	check_entry_decides(c, circuit, "circuit");
	if (may_lack_entry || only_configures || c->has_rules || scaling->node != NULL ||
	    circuit->node != NULL)
		return;
	analysis_refuse(a,
	    (struct finding){ NULL, "the bundle has no entry point",
		a->options.is_for_namespace ?
		    "add a rule in a package rules.NAME" :
		    arena_printf(a->arena, "add a rule in a package rules.NAME, %s or %s",
			scaling->name, circuit->name) });
}

/* Warns of rules that do less than they appear to. */
static void
warn_of_circuit_rules(struct analysis *a, const char *package)
{
	struct circuit_rules rules = circuit_rules_analyze(a->rego, package);

	if (rules.request_deny != NULL)
		analysis_warn(a,
		    (struct finding){ &rules.request_deny->loc,
			"this `deny` rejects no call that the circuit admits; it only overrules an "
			"`allow` for a rejected call (see `regent help circuit-details`)" });
	if (rules.allow_decides && !rules.can_deny && !rules.has_admit)
		analysis_warn(a,
		    (struct finding){ NULL,
			arena_printf(a->arena,
			    "%s.allow is never false, so it opens no circuit; "
			    "add `deny if not allow`",
			    package) });
	if (rules.bad_strategy != NULL)
		analysis_warn(a,
		    (struct finding){ &rules.bad_strategy->loc,
			"only `strategy := \"adaptive\"` without a condition has an effect; "
			"set other strategies in a circuit's spec" });
}

enum err
policy_check_compiled(const struct rego_policy *rego, const struct bundle *bundle,
    const struct policy_check *check)
{
	struct bundle_check c = { .has_rules = false };
	struct analysis *a = &c.analysis;
	const char *request = bundle->request != NULL ? bundle->request : bundle->circuit;
	enum err e;

	analysis_init(a, rego);
	a->options = *check;
	a->data = bundle->data;
	c.entries[ENTRY_SCALING] = entry_find(a, bundle->scaling, "scaling-answer", INPUT_SCALING);
	c.entries[ENTRY_CIRCUIT] = entry_find(a, bundle->circuit, "circuit-answer", INPUT_REQUEST);
	c.entries[ENTRY_REQUEST] = entry_find(a, request, "circuit-answer", INPUT_REQUEST);
	analysis_find_uses(a);
	check_definitions(&c);
	check_need_readers(&c);
	check_instance_trips(a);
	/* A misplaced rule is the better explanation of a missing entry point. */
	if (!a->has_error)
		check_entries(&c, bundle);
	if (check->warnings != NULL)
		warn_of_circuit_rules(a, bundle->circuit);
	if (a->is_incomplete)
		analysis_warn(a,
		    (struct finding){
			.text = "the policies are too large or too deeply nested to be "
				"checked completely" });
	e = a->has_error ? ERR_REFUSED : OK;
	analysis_fini(a);
	return e;
}

enum err
policy_check_sources(const struct bundle *bundle, const struct policy_check *check)
{
	const struct rego_options options = {
		.only_check = true, .host = true, .data = bundle->data
	};
	struct rego_policy *rego;
	struct diag diag = { 0 };
	enum err e = rego_compile(bundle->sources, bundle->n_sources, &options, &rego,
	    check->errors);

	if (e != OK)
		return e;
	e = bundle_check_entries(bundle, rego, &diag);
	if (e == OK)
		e = policy_check_compiled(rego, bundle, check);
	else
		rego_error_add(check->errors, REGO_OK, NULL, "%s: %s", diag.file, diag.text);
	rego_policy_unref(rego);
	return e;
}
