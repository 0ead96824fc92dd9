/* ?rule_labels: what annotations say of the rules that held in an evaluation. Only a traced
 * one tells which these are, so the others pay nothing for it. */
#include "opa/server/internal.h"

static void
note_rule(struct labels *labels, const struct ast_rule *rule)
{
	struct value said;

	if (map_get(&labels->seen,
		str_from((const char *)&rule, sizeof(rule))) != NULL)
		return;
	IGNORE_RESULT(map_put(&labels->seen, str_from(arena_memdup(labels->arena, &rule,
	    sizeof(rule)), sizeof(rule)), labels));
	said = rego_query_labels(labels->query, rule, labels->arena);
	if (!value_defined(said))
		return;
	for (size_t i = 0; i < labels->list.n; i++)
		if (value_eq(labels->list.items[i], said))
			return;
	avec_push(labels->arena, &labels->list, said);
}

static void
on_event(void *ctx, const struct trace_event *event)
{
	struct labels *labels = ctx;

	if (event->op == TRACE_EXIT && event->rule != NULL)
		note_rule(labels, event->rule);
	if (labels->next != NULL)
		labels->next->event(labels->next->ctx, event);
}

void
labels_init(struct labels *labels, struct arena *arena,
    const struct rego_query *query, struct rego_eval *eval)
{
	*labels = (struct labels){ .arena = arena, .query = query,
		.next = eval->trace };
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
labels_tell(struct exchange *x, const struct labels *labels)
{
	if (labels->list.n > 0)
		reply_value(x, "rule_labels",
		    value_array(labels->list.items, labels->list.n));
}
