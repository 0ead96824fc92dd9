/* Implements ?rule_labels, which returns the annotation labels of the rules
 * that succeeded. It uses tracing, so other requests pay nothing for it. */
#include "opa/server/internal.h"

static void
record_rule(struct labels *labels, const struct ast_rule *rule)
{
	struct value rule_labels;

	if (map_get(&labels->seen, str_from((const char *)&rule, sizeof(rule))) != NULL)
		return;
	(void)map_put(&labels->seen,
	    str_from(arena_memdup(labels->arena, &rule, sizeof(rule)), sizeof(rule)), labels);
	rule_labels = rego_query_labels(labels->query, rule, labels->arena);
	if (!value_defined(rule_labels))
		return;
	for (size_t i = 0; i < labels->list.n; i++)
		if (value_eq(labels->list.items[i], rule_labels))
			return;
	avec_push(labels->arena, &labels->list, rule_labels);
}

static void
on_event(void *ctx, const struct trace_event *event)
{
	struct labels *labels = ctx;

	if (event->op == TRACE_EXIT && event->rule != NULL)
		record_rule(labels, event->rule);
	if (labels->next != NULL)
		labels->next->event(labels->next->ctx, event);
}

void
labels_init(struct labels *labels, struct arena *arena, const struct rego_query *query,
    struct rego_eval *eval)
{
	*labels = (struct labels){ .arena = arena, .query = query, .next = eval->trace };
	if (eval->trace != NULL)
		labels->sink = *eval->trace;
	labels->sink.event = on_event;
	labels->sink.ctx = labels;
	eval->trace = &labels->sink;
}

void
labels_fini(struct labels *labels)
{
	map_fini(&labels->seen);
}

void
reply_labels(struct exchange *x, const struct labels *labels)
{
	if (labels->list.n > 0)
		reply_value(x, "rule_labels", value_array(labels->list.items, labels->list.n));
}
