/* Evaluates data.regent.rollout.deny, the rule by which a policy stops a rollout. */
#include "decision/policy/internal.h"

struct value
policy_comparison_value(struct arena *arena, const struct row_rollout_comparison *sums)
{
	const struct row_table *table = &row_rollout_comparison_table;
	struct value_pair *pairs = arena_array(arena, table->n_fields, sizeof(*pairs));
	size_t n = 0;

	for (size_t i = 0; i < table->n_fields; i++) {
		const struct row_field *field = &table->fields[i];
		const char *at = (const char *)sums + field->offset;
		struct value v = field->type == ROW_ANY ?
		    *(const struct value *)(const void *)at :
		    value_number_from_u64(arena, *(const uint64_t *)(const void *)at);

		if (value_defined(v))
			pairs[n++] = (struct value_pair){ value_string_c(field->name), v };
	}
	return value_object_from(pairs, n);
}

/* Evaluates the `deny` rule, whose input is the whole rollout. An error quotes no source line,
 * because the rollout may be that of an inner scope. */
static const char *
check_deny_rule(const struct layer *layer, const struct row_rollout *rollout, int64_t tick_ns,
    struct arena *arena)
{
	struct rego_timer timer = namespace_timer();
	const struct rego_eval eval = { .data = layer->info.data,
		.timer = scope_level(layer->info.scope) == LEVEL_NAMESPACE ? &timer : NULL,
		.precomputed = layer->info.precomputed,
		.now_ns = tick_ns,
		.limits = { .fuel = POLICY_FUEL, .memory = POLICY_MEMORY_MAX },
		.input = ROW_REWRITE(arena, rollout->raw, rollout,
		    .comparison = policy_comparison_value(arena, &rollout->comparison)) };
	struct rego_errors errors = { .arena = arena_new() };
	struct buf text = { 0 };
	struct value deny = VALUE_UNDEF;
	const char *line;

	if (rego_eval_value(layer->queries[QUERY_ROLLOUT], &eval, errors.arena, &deny, &errors) !=
	    OK) {
		buf_add_c(&text, POLICY_ROLLOUT " failed: ");
		for (size_t i = 0; i < errors.list.n; i++)
			errors.list.items[i].line.p = NULL;
		rego_errors_format(&errors, &text);
	}
	for (uint32_t i = 0; (deny.tag == VALUE_SET || deny.tag == VALUE_ARRAY) && i < deny.len;
	    i++) {
		buf_add_c(&text, text.len == 0 ? "" : "; ");
		if (deny.items[i].tag == VALUE_STRING)
			buf_add_str(&text, value_str(deny.items[i]));
		else
			value_to_json(deny.items[i], JSON_COMPACT, &text);
	}
	if (text.len != 0 && layer->info.name[0] != '\0')
		buf_printf(&text, " (a rule of %s)", layer->info.name);
	line = text.len == 0 ? NULL : one_line(arena, buf_str(&text));
	buf_fini(&text);
	arena_free(errors.arena);
	return line;
}

const char *
policy_check_rollout(const struct policy *policy, const struct row_rollout *rollout,
    int64_t tick_ns, struct arena *arena)
{
	const char *reason = NULL;

	if (rollout->comparison.ticks < ROLLOUT_TICKS_MIN || policy == NULL)
		return NULL;
	for (int level = LEVEL_GLOBAL; reason == NULL && level >= 0; level--)
		if (policy->layers[level] != NULL && policy->layers[level]->has_rollout_rules)
			reason = check_deny_rule(policy->layers[level], rollout, tick_ns, arena);
	return reason;
}
