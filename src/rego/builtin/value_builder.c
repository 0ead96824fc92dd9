/* Incremental builders for object and array values. */
#include "rego/builtin/value_builder.h"

bool
record_new(struct builtin_ctx *ctx, size_t max, struct record *ret)
{
	*ret = (struct record){ .pairs = builtin_pairs(ctx, max), .max = max };
	return ret->pairs != NULL;
}

void
record_set(struct record *record, const char *name, struct value v)
{
	size_t i = 0;

	while (i < record->n && !str_eq_c(value_str(record->pairs[i].key), name))
		i++;
	if (i == record->n) {
		MUST(record->n < record->max);
		record->pairs[record->n++].key = value_string_c(name);
	}
	record->pairs[i].val = v;
}

void
list_add(struct builtin_ctx *ctx, struct list *list, struct value v)
{
	avec_push(ctx->arena, list, v);
}
