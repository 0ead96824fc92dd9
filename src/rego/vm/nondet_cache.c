/* The non-deterministic builtin cache: records the results of such builtins,
 * and replays them in a later evaluation. */
#include "rego/vm/internal.h"

struct nondet_result {
	const struct nondet_result *before;
	struct value_pair pair; /* The operand array and the result. */
};

/* The recorded results of one builtin. */
struct nondet {
	struct nondet *next;
	const struct builtin *builtin;
	const struct nondet_result *last;
	size_t n;
};

static struct value
operands(struct vm *vm, const struct builtin *builtin, const struct value *args)
{
	size_t n = builtin->arity;

	if (n == 0)
		return value_array(NULL, 0);
	return value_array(arena_memdup(vm->arena, args, n * sizeof(*args)), n);
}

bool
nondet_find(struct vm *vm, const struct builtin *builtin, const struct value *args,
    struct value *ret)
{
	const struct value *known;

	if (vm->eval->nondet.tag != VALUE_OBJECT)
		return false;
	known = value_object_get_c(vm->eval->nondet, builtin->name);
	if (known == NULL || known->tag != VALUE_OBJECT)
		return false;
	known = value_object_get(*known, operands(vm, builtin, args));
	if (known == NULL)
		return false;
	*ret = *known;
	return true;
}

void
nondet_record(struct vm *vm, const struct builtin *builtin, const struct value *args,
    struct value result)
{
	struct nondet_result *one;
	struct nondet *record = vm->nondet;

	if (vm->eval->nondet_used == NULL)
		return;
	while (record != NULL && record->builtin != builtin)
		record = record->next;
	if (record == NULL) {
		record = arena_zalloc(vm->arena, sizeof(*record));
		record->builtin = builtin;
		record->next = vm->nondet;
		vm->nondet = record;
	}
	one = arena_alloc(vm->arena, sizeof(*one));
	*one = (struct nondet_result){ record->last, { operands(vm, builtin, args), result } };
	record->last = one;
	record->n++;
}

static struct value
results_to_object(struct vm *vm, const struct nondet *record)
{
	struct value_pair *pairs = arena_array(vm->arena, record->n, sizeof(*pairs));
	size_t n = 0;

	for (const struct nondet_result *at = record->last; at != NULL; at = at->before)
		pairs[n++] = at->pair;
	return value_object_from(pairs, n);
}

void
nondet_export(struct vm *vm)
{
	struct value_pair *names;
	size_t n = 0;

	for (const struct nondet *record = vm->nondet; record != NULL; record = record->next)
		n++;
	names = arena_array(vm->arena, n, sizeof(*names));
	n = 0;
	for (const struct nondet *record = vm->nondet; record != NULL; record = record->next)
		names[n++] = (struct value_pair){ value_string_c(record->builtin->name),
			results_to_object(vm, record) };
	*vm->eval->nondet_used = value_object_from(names, n);
}
