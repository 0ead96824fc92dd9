/* Gives duplicate test rules unique names, and adds a rule that enumerates the
 * cases of each parameterized test. */
#include "rego/compile/test_rules.h"

#include <string.h>

#include "rego/syntax/print.h"
#include "rego/syntax/visit.h"

bool
test_rules_is_todo(struct str name)
{
	return str_starts_with(name, STR("todo_test_"));
}

bool
test_rules_is_test(struct str name)
{
	return str_starts_with(name, STR("test_")) || test_rules_is_todo(name);
}

/* Renaming */

static struct str
part_name(const struct ast_term *part)
{
	if (part->kind == TERM_VAR)
		return part->var;
	if (part->kind == TERM_SCALAR && part->scalar.tag == VALUE_STRING)
		return value_str(part->scalar);
	return STR("");
}

/* Returns the number of ref parts up to and including the test name, or 0 if
 * the rule is not a test. */
static size_t
name_length(const struct ast_head *head)
{
	for (size_t i = 0; i < head->ref->list.n; i++)
		if (test_rules_is_test(part_name(head->ref->list.items[i])))
			return i + 1;
	return 0;
}

/* Returns a copy of the first `n` parts of the ref, with part `at` renamed. */
static struct ast_term *
copy_renamed_ref(struct arena *arena, const struct ast_term *ref, size_t at, size_t n,
    const char *name)
{
	struct ast_term *copy = ast_copy_term(arena, ref);
	struct ast_term *part = copy->list.items[at];

	copy->list.n = n;
	if (part->kind == TERM_VAR)
		part->var = str_from_c(name);
	else
		part->scalar = value_string_c(name);
	return copy;
}

static void
set_ref(struct ast_head *head, struct ast_term *ref)
{
	head->ref = ref;
	head->name = ref->list.n == 1 ? ref->list.items[0]->var : STR("");
}

static void
rename_rule(struct arena *arena, struct ast_rule *rule, size_t at, size_t number)
{
	const char *name = arena_printf(arena, STR_FMT "#%02zu",
	    STR_ARG(part_name(rule->head.ref->list.items[at])), number);

	for (; rule != NULL; rule = rule->else_rule)
		set_ref(&rule->head,
		    copy_renamed_ref(arena, rule->head.ref, at, rule->head.ref->list.n, name));
}

/* Parameterized tests */

/* State of a search for one variable. */
struct search {
	struct str var;
	bool found;
};

static bool
search_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct search *search = visitor->ctx;

	if (term->kind == TERM_VAR && str_eq(term->var, search->var))
		search->found = true;
	return search->found;
}

/* Returns the length of the body up to and including the first expression that
 * uses `var`. Returns 0 if none does; `var` then names a rule. */
static size_t
body_until(const struct ast_body *body, struct str var)
{
	struct search search = { .var = var };
	struct ast_visitor visitor = { .term = search_term, .ctx = &search };

	for (size_t i = 0; i < body->n; i++) {
		ast_walk_expr(&visitor, body->exprs[i]);
		if (search.found)
			return i + 1;
	}
	return 0;
}

/* The length of the body prefix that binds the variables of a test's key. */
struct body_prefix {
	const struct ast_body *body;
	size_t n;
};

/* Visits the arguments only, because the function name is not a variable. */
static void
extend_args(struct ast_visitor *visitor, const struct ast_list *call)
{
	for (size_t i = 1; i < call->n; i++)
		ast_walk_term(visitor, call->items[i]);
}

static bool
extend_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct body_prefix *extent = visitor->ctx;

	if (term->kind == TERM_VAR)
		extent->n = MAX(extent->n, body_until(extent->body, term->var));
	if (term->kind == TERM_CALL)
		extend_args(visitor, &term->list);
	return term->kind == TERM_CALL;
}

static bool
extend_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	if (expr->kind != EXPR_CALL)
		return false;
	extend_args(visitor, &expr->call);
	ast_walk_withs(visitor, expr);
	return true;
}

/* Builds the rule that enumerates the cases of `rule`. The first `n` parts of
 * its ref name the test. */
static struct ast_rule *
cases_rule(struct arena *arena, const struct ast_rule *rule, size_t n)
{
	const struct ast_list *ref = &rule->head.ref->list;
	struct ast_rule *cases = arena_memdup(arena, rule, sizeof(*rule));
	struct ast_term *key = ast_new_term(arena, TERM_ARRAY);
	struct body_prefix extent = { .body = &rule->body };
	struct ast_visitor visitor = { .term = extend_term, .expr = extend_expr, .ctx = &extent };

	key->loc = &rule->head.loc;
	key->list.n = ref->n - n;
	key->list.items = arena_array(arena, key->list.n, sizeof(*key->list.items));
	for (size_t i = n; i < ref->n; i++) {
		ast_walk_term(&visitor, ref->items[i]);
		key->list.items[i - n] = ast_copy_term(arena, ref->items[i]);
	}
	cases->head = (struct ast_head){
		.loc = rule->head.loc, .key = key, .contains = true, .has_contains_keyword = true
	};
	set_ref(&cases->head,
	    copy_renamed_ref(arena, rule->head.ref, n - 1, n,
		arena_printf(arena, CASES_PREFIX STR_FMT, STR_ARG(part_name(ref->items[n - 1])))));
	cases->synthetic = true;
	cases->body = ast_copy_body(arena, &rule->body);
	cases->body.n = MAX(MIN(extent.n, cases->body.n), 1);
	return cases;
}

static bool
is_keyed(const struct ast_rule *rule, size_t n)
{
	const struct ast_list *ref = &rule->head.ref->list;

	if (rule->head.has_args || rule->head.contains)
		return false;
	for (size_t i = n; i < ref->n; i++)
		if (ref->items[i]->kind != TERM_SCALAR)
			return true;
	return false;
}

/* Modules */

/* Counts an occurrence of a test path in `seen`, and returns the number of
 * earlier ones. */
static size_t
count_path(struct arena *arena, struct map *seen, const struct ast_module *module,
    const struct ast_head *head, size_t n)
{
	struct buf path = { 0 };
	size_t *number;

	print_key(&module->package->list, &path);
	print_key(&(struct ast_list){ head->ref->list.items, n }, &path);
	number = map_get(seen, buf_str(&path));
	if (number == NULL) {
		number = arena_zalloc(arena, sizeof(*number));
		(void)map_put(seen, str_from(arena_strndup(arena, path.data, path.len), path.len),
		    number);
	}
	buf_fini(&path);
	return (*number)++;
}

static void
prepare_module(struct arena *arena, struct map *seen, struct ast_module *module)
{
	VEC(struct ast_rule *) rules = { 0 };

	for (size_t i = 0; i < module->n_rules; i++) {
		struct ast_rule *rule = module->rules[i];
		size_t n = name_length(&rule->head), number;

		avec_push(arena, &rules, rule);
		if (n == 0 || rule->is_default)
			continue;
		number = count_path(arena, seen, module, &rule->head, n);
		if (number > 0)
			rename_rule(arena, rule, n - 1, number);
		if (is_keyed(rule, n))
			avec_push(arena, &rules, cases_rule(arena, rule, n));
	}
	module->rules = rules.items;
	module->n_rules = rules.n;
}

void
test_rules_rewrite(struct arena *arena, struct ast_module *const *modules, size_t n)
{
	struct map seen = { 0 };

	for (size_t i = 0; i < n; i++)
		prepare_module(arena, &seen, modules[i]);
	map_fini(&seen);
}
