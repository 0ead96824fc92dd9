/* Rollout rules (data.regent.release): validates them, and evaluates the `deny` rule. */
#include "decision/pipeline/internal.h"

enum {
	STEP_S_MAX = 30 * 24 * 3600,
	PERCENT_MAX = 100000,
	CANARY_MAX = 64, /* Entries of the canary list. */
	CANARY_NAME_MAX = 200, /* Bytes per entry. */
	CANARY_LABELS_MAX = 16,
};

/* Validation */

static enum err
check_canary(struct value names, struct diag *diag)
{
	bool valid = names.tag == VALUE_ARRAY && names.len <= CANARY_MAX;

	for (uint32_t i = 0; valid && i < names.len; i++)
		valid = names.items[i].tag == VALUE_STRING &&
		    names.items[i].len <= CANARY_NAME_MAX &&
		    str_find(value_str(names.items[i]), STR("/"), 0) > 0;
	return valid ?
	    OK :
	    err_set(diag, ERR_INVAL,
		"data.regent.release.canary: expected a list of at most %d "
		"entries, each NAMESPACE/KIND/NAME or NAMESPACE/",
		CANARY_MAX);
}

static enum err
check_canary_labels(struct value labels, struct diag *diag)
{
	bool valid = labels.tag == VALUE_OBJECT &&
	    labels.len <= CANARY_LABELS_MAX;

	for (uint32_t i = 0; valid && i < labels.len; i++)
		valid = labels.pairs[i].key.tag == VALUE_STRING &&
		    labels.pairs[i].val.tag == VALUE_STRING;
	return valid ?
	    OK :
	    err_set(diag, ERR_INVAL,
		"data.regent.release.canary_labels: expected an object of at "
		"most %d strings, such as {zone: a}",
		CANARY_LABELS_MAX);
}

enum err
rollout_rules_validate(struct value release, struct diag *diag)
{
	if (!value_defined(release))
		return OK;
	if (release.tag != VALUE_OBJECT)
		return err_set(diag, ERR_INVAL,
		    "data.regent.release: expected an object, got %s",
		    value_type_name(release));
	for (uint32_t i = 0; i < release.len; i++) {
		struct value key = release.pairs[i].key;
		struct value value = release.pairs[i].val;
		struct str name = key.tag == VALUE_STRING ? value_str(key) :
							    STR("?");
		const char *nearest = key_nearest(&row_rollout_rules_table, name);
		int64_t max = str_ends_with(name, STR("_s")) ? STEP_S_MAX :
		    str_eq_c(name, "canary_percent")	     ? 100 :
							       PERCENT_MAX,
			n;

		if (!str_eq_c(name, nearest))
			return err_set(diag, ERR_INVAL,
			    "data.regent.release: "
			    "unknown key \"" STR_FMT
			    "\"; did you mean \"%s\"?",
			    STR_ARG(name), nearest);
		if (str_eq_c(name, "canary")) {
			if (check_canary(value, diag) != OK)
				return ERR_INVAL;
		} else if (str_eq_c(name, "canary_labels")) {
			if (check_canary_labels(value, diag) != OK)
				return ERR_INVAL;
		} else if (!value_is_number(value) ||
		    !value_to_int64(value, &n) || n < 0 || n > max) {
			return err_set(diag, ERR_INVAL,
			    "data.regent.release." STR_FMT
			    ": expected an integer from 0 to %lld",
			    STR_ARG(name), (long long)max);
		}
	}
	return OK;
}

/* The deny rule */

struct value
pipeline_comparison_value(struct arena *arena,
    const struct row_rollout_comparison *sums)
{
	const struct row_table *table = &row_rollout_comparison_table;
	struct value_pair *pairs = arena_array(arena, table->n_fields,
	    sizeof(*pairs));
	size_t n = 0;

	for (size_t i = 0; i < table->n_fields; i++) {
		const struct row_field *field = &table->fields[i];
		const char *at = (const char *)sums + field->offset;
		struct value v = field->type == ROW_ANY ?
		    *(const struct value *)(const void *)at :
		    value_number_from_u64(arena,
			*(const uint64_t *)(const void *)at);

		if (value_defined(v))
			pairs[n++] = (struct value_pair){
				value_string_c(field->name), v
			};
	}
	return value_object_from(pairs, n);
}

/* Evaluates the `deny` rule, whose input is the whole rollout. */
static const char *
check_deny_rule(const struct pipeline_policy *policy,
    const struct row_rollout *rollout, int64_t tick_ns, struct arena *arena)
{
	const struct rego_eval eval = { .data = policy->data,
		.precomputed = policy->precomputed,
		.now_ns = tick_ns,
		.limits = { .fuel = PIPELINE_FUEL,
		    .memory = PIPELINE_MEMORY_MAX },
		.input = ROW_REWRITE(arena, rollout->raw, rollout,
		    .comparison = pipeline_comparison_value(arena,
			&rollout->comparison)) };
	struct rego_errors errors = { .arena = arena_new() };
	struct buf text = { 0 };
	struct value deny = VALUE_UNDEF;
	const char *line;

	if (rego_eval_value(policy->queries[QUERY_RELEASE], &eval, errors.arena,
		&deny, &errors) != OK) {
		buf_add_c(&text, PIPELINE_RELEASE " failed: ");
		rego_errors_format(&errors, &text);
	}
	for (uint32_t i = 0;
	     (deny.tag == VALUE_SET || deny.tag == VALUE_ARRAY) && i < deny.len;
	     i++) {
		buf_add_c(&text, text.len == 0 ? "" : "; ");
		if (deny.items[i].tag == VALUE_STRING)
			buf_add_str(&text, value_str(deny.items[i]));
		else
			value_to_json(deny.items[i], JSON_COMPACT, &text);
	}
	line = text.len == 0 ? NULL : one_line(arena, buf_str(&text));
	buf_fini(&text);
	arena_free(errors.arena);
	return line;
}

const char *
pipeline_check_rollout(const struct pipeline_policy *policy,
    const struct row_rollout *rollout, int64_t tick_ns, struct arena *arena)
{
	if (rollout->comparison.ticks < ROLLOUT_TICKS_MIN || policy == NULL ||
	    !policy->has_rollout_rules)
		return NULL;
	return check_deny_rule(policy, rollout, tick_ns, arena);
}
