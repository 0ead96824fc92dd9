/* Regex life cycle: compiles a pattern, shares a compiled program and frees it. */
#include "rego/regex/internal.h"

#include <assert.h>

static enum err
compile(struct regex *regex, struct parser *p)
{
	struct node *tree;
	size_t i;

	if (!parser_run(p, &tree))
		return p->failure;
	if (!program_build(regex, tree, p->budget)) {
		IGNORE_RESULT(parser_budget_exceeded(p));
		return p->failure;
	}
	regex->n_groups = p->names.n;
	regex->names = arena_array(regex->arena, p->names.n, sizeof(*regex->names));
	for (i = 0; i < p->names.n; i++)
		regex->names[i] = str_from(arena_memdup(regex->arena, p->names.items[i].p,
					       p->names.items[i].len),
		    p->names.items[i].len);
	return OK;
}

enum err
regex_compile(struct str pattern, const struct regex_budget *budget, struct regex **ret,
    struct diag *diag)
{
	struct regex *regex = mem_zalloc(sizeof(*regex));
	struct parser p = {
		.arena = arena_new(), .budget = budget, .diag = diag, .pattern = pattern
	};
	enum err e;

	regex->arena = arena_new();
	e = compile(regex, &p);
	arena_free(p.arena);
	if (e == OK)
		*ret = regex;
	else
		regex_free(regex);
	return e;
}

void
regex_free(struct regex *regex)
{
	if (regex == NULL)
		return;
	arena_free(regex->arena);
	mem_free(regex);
}

struct regex *
regex_share(const struct regex *original)
{
	struct regex *regex = mem_alloc(sizeof(*regex));

	assert(original->stack == NULL);
	*regex = *original;
	regex->arena = arena_new(); /* for the VM's memory */
	return regex;
}

size_t
regex_bytes(const struct regex *regex)
{
	return arena_bytes(regex->arena);
}

size_t
regex_n_groups(const struct regex *regex)
{
	return regex->n_groups;
}

struct str
regex_group_name(const struct regex *regex, size_t i)
{
	return regex->names[i];
}
