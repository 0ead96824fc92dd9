/* What builtins answered that may answer otherwise another time: taken from an
 * evaluation, and given to a later one that shall repeat it. */
#include "rego/vm/internal.h"

struct nondet_result {
	const struct nondet_result *before;
	struct value_pair pair; /* the operands, an array, and the result */
};

/* One builtin's. */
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
nondet_find(struct vm *vm, const struct builtin *builtin,
    const struct value *args, struct value *ret)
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
nondet_note(struct vm *vm, const struct builtin *builtin,
    const struct value *args, struct value result)
{
	struct nondet_result *one;
	struct nondet *of = vm->nondet;

	if (vm->eval->nondet_used == NULL)
		return;
	while (of != NULL && of->builtin != builtin)
		of = of->next;
	if (of == NULL) {
		of = arena_zalloc(vm->arena, sizeof(*of));
		of->builtin = builtin;
		of->next = vm->nondet;
		vm->nondet = of;
	}
	one = arena_alloc(vm->arena, sizeof(*one));
	*one = (struct nondet_result){ of->last,
		{ operands(vm, builtin, args), result } };
	of->last = one;
	of->n++;
}

static struct value
results_of(struct vm *vm, const struct nondet *of)
{
	struct value_pair *pairs = arena_array(vm->arena, of->n,
	    sizeof(*pairs));
	size_t n = 0;

	for (const struct nondet_result *at = of->last; at != NULL;
	    at = at->before)
		pairs[n++] = at->pair;
	return value_object_from(pairs, n);
}

void
nondet_export(struct vm *vm)
{
	struct value_pair *names;
	size_t n = 0;

	for (const struct nondet *of = vm->nondet; of != NULL; of = of->next)
		n++;
	names = arena_array(vm->arena, n, sizeof(*names));
	n = 0;
	for (const struct nondet *of = vm->nondet; of != NULL; of = of->next)
		names[n++] = (struct value_pair){
			value_string_c(of->builtin->name), results_of(vm, of)
		};
	*vm->eval->nondet_used = value_object_from(names, n);
}
