/* Fuzzes the Rego formatter. For source without comments, formatting must
 * preserve the syntax tree and be idempotent.
 *
 * Comments can make OPA's layout algorithm fall back to raw text, which may not
 * parse. For that reason `regent fmt` parses its own output. */
#include <assert.h>

#include "rego/format/format.h"
#include "rego/syntax/parse.h"
#include "rego/syntax/print.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Prints the rules in a form that ignores the formatter's rewrites of `=` to
 * `:=` and of f() to f. */
static void
print_rules(struct ast_module *module, struct buf *out)
{
	module->n_imports = 0;
	for (size_t i = 0; i < module->n_rules; i++) {
		struct ast_head *head = &module->rules[i]->head;

		head->assign = true;
		head->has_args = head->args.n > 0;
	}
	print_module(module, out);
}

/* Returns false if formatting may change the tree: constants in template
 * strings become text, and (a and b) and c loses its parentheses. */
static bool
keeps_tree(struct str text)
{
	return str_find(text, STR("$"), 0) < 0 && str_find(text, STR(" and "), 0) < 0 &&
	    str_find(text, STR(" or "), 0) < 0;
}

/* Checks that `formatted`, the output for `first`, is stable and has the same rules. */
static void
check_round_trip(struct arena *arena, struct ast_module *first, struct str formatted,
    const struct format_options *options)
{
	struct rego_errors errors = { .arena = arena };
	struct buf again = { 0 }, before = { 0 }, after = { 0 };
	bool comments = first->n_comments > 0;
	struct ast_module *second;
	enum err e = parse_module(arena, "again", formatted, options->oldest, &second, &errors);

	assert(e == OK || comments);
	if (e == OK)
		e = format_module(arena, second, options, &again, &errors);
	assert(e == OK || comments);
	if (!comments && options->oldest != REGO_V0)
		assert(str_eq(buf_str(&again), formatted));
	if (!comments && keeps_tree(formatted)) {
		print_rules(first, &before);
		print_rules(second, &after);
		assert(str_eq(buf_str(&before), buf_str(&after)));
	}
	buf_fini(&again);
	buf_fini(&before);
	buf_fini(&after);
}

static void
check(struct str text, enum rego_version oldest, enum rego_version newest, bool quote)
{
	struct format_options options = { oldest, newest, false, quote };
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct buf out = { 0 }, same = { 0 };
	struct ast_module *module;

	if (format_source(arena, "fuzz", text, oldest, &options, &out, &errors) != OK) {
		assert(errors.list.n > 0 && out.len == 0);
	} else if (oldest == newest) {
		assert(parse_module(arena, "fuzz", text, oldest, &module, &errors) == OK);
		assert(format_module(arena, module, &options, &same, &errors) == OK);
		assert(str_eq(buf_str(&same), buf_str(&out)));
		check_round_trip(arena, module, buf_str(&out), &options);
	}
	buf_fini(&out);
	buf_fini(&same);
	arena_free(arena);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct str text = str_from((const char *)data, size);

	check(text, REGO_V0, REGO_V0, false);
	check(text, REGO_V1, REGO_V1, false);
	check(text, REGO_V2, REGO_V2, true);
	check(text, REGO_V0, REGO_V1, false);
	check(text, REGO_V1, REGO_V2, false);
	return 0;
}
