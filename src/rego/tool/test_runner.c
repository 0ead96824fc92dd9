/* Discovers and runs Rego unit tests, including parameterized (table-driven) ones. */
#include "rego/tool/test_runner.h"

#include "rego/regex/regex.h"
#include "rego/compile/test_rules.h"

enum err
test_compile(const struct rego_source *sources, size_t n, const struct rego_options *options,
    struct rego_policy **ret, struct rego_errors *errors)
{
	struct rego_options with_cases = *options;
	struct rego_errors first_errors = { .arena = errors->arena };

	with_cases.tests = true;
	if (rego_compile(sources, n, &with_cases, ret, &first_errors) == OK)
		return OK;
	/* The generated rules that enumerate cases may have caused the error. */
	return rego_compile(sources, n, options, ret, errors);
}

/* -- discovery -- */

/* Returns the last part of "data.pkg.a.test_x" or `data.pkg["test_x#01"]`. */
static struct str
last_part(const char *path)
{
	size_t to = strlen(path), from;

	if (to > 2 && path[to - 1] == ']' && path[to - 2] == '"')
		to -= 2;
	for (from = to; from > 0; from--)
		if (path[from - 1] == '.' || path[from - 1] == '"')
			break;
	return str_from(path + from, to - from);
}

/* Returns the length of the path up to and including the test's name, or 0 if
 * it has none. Keys may follow the name, as in data.a.test_x["one"]. */
static size_t
test_length(const char *path, size_t from)
{
	while (path[from] != '\0') {
		bool quoted = path[from] == '[';
		size_t begin = from + (quoted ? 2 : path[from] == '.');
		size_t len = strcspn(path + begin, quoted ? "\"" : ".[");

		from = begin + len;
		if (quoted && path[from] != '\0')
			from += 2;
		if (test_rules_is_test(str_from(path + begin, len)))
			return from;
	}
	return 0;
}

/* Removes the keys that follow the test's name from the rule's path and name. */
static void
strip_keys(struct arena *arena, struct rego_rule_info *rule)
{
	size_t len = strlen(rule->path), name = strlen(rule->name);
	size_t end = test_length(rule->path, strlen(rule->package));

	if (end == 0 || end == len || name < len - end)
		return;
	rule->path = arena_strndup(arena, rule->path, end);
	rule->name = arena_strndup(arena, rule->name, name - (len - end));
}

struct test_cases
test_find(struct arena *arena, const struct rego_policy *policy)
{
	VEC(struct test_case) tests = { 0 };
	struct map seen = { 0 };

	for (size_t i = 0; i < rego_policy_n_rules(policy); i++) {
		struct test_case test = { .rule = rego_policy_rule(policy, i), .number = i };
		struct str name, path;

		strip_keys(arena, &test.rule);
		name = last_part(test.rule.path);
		path = str_from_c(test.rule.path);
		if (!test_rules_is_test(name) || map_put(&seen, path, arena) != NULL)
			continue;
		test.skip = test_rules_is_todo(name);
		test.name = test.rule.name[0] == '[' ? arena_strndup(arena, name.p, name.len) :
						       test.rule.name;
		avec_push(arena, &tests, test);
	}
	map_fini(&seen);
	return (struct test_cases){ tests.items, tests.n };
}

/* -- parameterized cases -- */

size_t
test_count(struct value cases, bool pass)
{
	size_t n = 0;

	for (uint32_t i = 0; i < cases.len; i++) {
		struct value val = cases.pairs[i].val;

		/* TEST_CASES_DEPTH_MAX bounds the recursion. */
		n += val.tag == VALUE_OBJECT ? test_count(val, pass) :
					       (val.tag == VALUE_TRUE) == pass;
	}
	return n;
}

bool
test_all_pass(struct value cases)
{
	return test_count(cases, false) == 0;
}

/* Converts a test's value to a tree of booleans. Each leaf is a case, which
 * passes only if it is true. */
static struct value
normalize_cases(struct arena *arena, struct value v, unsigned depth)
{
	struct value_pair *pairs;

	if (v.tag != VALUE_OBJECT || depth >= TEST_CASES_DEPTH_MAX)
		return value_bool(v.tag == VALUE_TRUE);
	pairs = arena_array(arena, v.len, sizeof(*pairs));
	for (uint32_t i = 0; i < v.len; i++) {
		pairs[i].key = v.pairs[i].key;
		pairs[i].val = normalize_cases(arena, v.pairs[i].val, depth + 1);
	}
	return value_object_from(pairs, v.len);
}

/* Returns {"a": {"b": false}} for the path ["a", "b"]. */
static struct value
failed_case(struct arena *arena, struct value path)
{
	struct value tree = value_bool(false);

	for (uint32_t i = path.len; i > 0; i--) {
		struct value_pair *pair = arena_alloc(arena, sizeof(*pair));

		*pair = (struct value_pair){ path.items[i - 1], tree };
		tree = value_object_from(pair, 1);
	}
	return tree;
}

/* Merges the cases that produced a value with all other enumerated cases, which
 * count as failed. */
static struct value
all_cases(struct arena *arena, struct value passed, struct value paths)
{
	struct value cases = normalize_cases(arena, passed, 0);

	if (cases.tag != VALUE_OBJECT)
		cases = value_object_from(NULL, 0);
	for (uint32_t i = 0; paths.tag == VALUE_SET && i < paths.len; i++)
		cases = value_merge(arena, cases, failed_case(arena, paths.items[i]));
	return value_to_json_value(arena, cases);
}

/* -- running -------------------------------------------------------------- */

/* Evaluates `path`, which is the test's rule or another document. */
static enum err
value_at(struct arena *arena, struct rego_policy *policy, const struct test_case *test,
    const char *path, const struct rego_eval *eval, struct value *ret, struct rego_errors *errors)
{
	bool is_rule = test->number < rego_policy_n_rules(policy) &&
	    path == rego_policy_rule(policy, test->number).path;
	struct rego_query *query;
	enum err e;

	e = is_rule ? rego_prepare_rule(policy, test->number, &query, errors) :
		      rego_prepare(policy, str_from_c(path), NULL, &query, errors);
	if (e != OK)
		return e;
	e = rego_eval_value(query, eval, arena, ret, errors);
	rego_query_free(query);
	return e;
}

/* Returns the path of the generated rule data.pkg["cases#test_x"], or NULL if
 * there is none. */
static const char *
cases_path(struct arena *arena, struct rego_policy *policy, const struct test_case *test)
{
	struct str name = last_part(test->rule.path);
	size_t len = (size_t)(name.p - test->rule.path);
	const char *path;

	while (len > 0 &&
	    (test->rule.path[len - 1] == '.' || test->rule.path[len - 1] == '[' ||
		test->rule.path[len - 1] == '"'))
		len--;
	path = arena_printf(arena, "%.*s[\"" CASES_PREFIX STR_FMT "\"]", (int)len, test->rule.path,
	    STR_ARG(name));
	return rego_policy_has_path(policy, path) ? path : NULL;
}

static enum err
run_cases(struct arena *arena, struct rego_policy *policy, const struct test_case *test,
    const struct rego_eval *eval, struct value passed, struct test_result *result)
{
	const char *path = cases_path(arena, policy, test);
	struct rego_eval silent = *eval;
	struct value paths;
	enum err e;

	if (path == NULL) {
		rego_error_add(&result->errors, REGO_OK, NULL,
		    "cannot enumerate the cases of %s: bind its keys first, in expressions that do "
		    "not depend on later ones",
		    test->name);
		return ERR_EVAL;
	}
	silent.print = NULL;
	silent.trace = NULL;
	e = value_at(arena, policy, test, path, &silent, &paths, &result->errors);
	if (e == OK)
		result->cases = all_cases(arena, passed, paths);
	return e;
}

static enum test_outcome
evaluate_test(struct arena *arena, struct rego_policy *policy, const struct test_case *test,
    const struct rego_eval *eval, struct test_result *result)
{
	struct value value;

	if (value_at(arena, policy, test, test->rule.path, eval, &value, &result->errors) != OK)
		return TEST_ERROR;
	if (!test->rule.keyed)
		return value.tag == VALUE_TRUE ? TEST_PASS : TEST_FAIL;
	if (run_cases(arena, policy, test, eval, value, result) != OK)
		return TEST_ERROR;
	return test_all_pass(result->cases) ? TEST_PASS : TEST_FAIL;
}

struct test_result
test_run(struct arena *arena, struct rego_policy *policy, const struct test_case *test,
    const struct rego_eval *eval)
{
	struct test_result result = { .errors = { .arena = arena } };
	struct rego_errors builtin = { .arena = arena, .limit = SIZE_MAX };
	struct rego_eval test_eval = *eval;
	struct buf output = { 0 };
	struct arena *work;

	/* The first builtin error fails the test but does not stop it, so that
	 * the output and the trace are complete. */
	if (eval->strict_errors)
		test_eval.builtin_errors = &builtin;
	test_eval.strict_errors = false;
	if (test->skip) {
		result.outcome = TEST_SKIP;
		return result;
	}
	test_eval.print = &output;
	/* Results may be kept until the whole run ends. Free the evaluation's
	 * memory now, unless a trace refers to it. */
	work = eval->trace == NULL ? arena_new() : arena;
	result.outcome = evaluate_test(work, policy, test, &test_eval, &result);
	result.cases = value_copy(arena, result.cases);
	if (work != arena)
		arena_free(work);
	if (builtin.list.n > 0 && result.outcome != TEST_ERROR) {
		result.outcome = TEST_ERROR;
		result.cases = VALUE_UNDEF;
		avec_push(arena, &result.errors.list, builtin.list.items[0]);
	}
	result.output = output.len == 0 ?
	    STR("") :
	    str_from(arena_strndup(arena, output.data, output.len), output.len);
	buf_fini(&output);
	return result;
}

/* -- filtering -- */

/* Test paths are short, so matching has no step limit. */
struct test_filter {
	struct regex *regex;
};

static bool
allow_steps(void *owner, uint64_t n)
{
	UNUSED(owner);
	UNUSED(n);
	return true;
}

static bool
allow_bytes(void *owner, size_t bytes)
{
	UNUSED(owner);
	return bytes <= TEST_FILTER_BYTES_MAX;
}

static const struct regex_budget filter_budget = { .spend = allow_steps, .room = allow_bytes };

enum err
test_filter_new(const char *pattern, struct test_filter **ret, struct diag *diag)
{
	struct test_filter *filter = mem_alloc(sizeof(*filter));
	enum err e = regex_compile(str_from_c(pattern), &filter_budget, &filter->regex, diag);

	if (e == OK)
		*ret = filter;
	else
		mem_free(filter);
	return e;
}

void
test_filter_free(struct test_filter *filter)
{
	if (filter == NULL)
		return;
	regex_free(filter->regex);
	mem_free(filter);
}

bool
test_filter_matches(const struct test_filter *filter, const char *path)
{
	bool found = false;

	return regex_search(filter->regex, str_from_c(path), 0, &filter_budget, NULL, 0, &found) ==
	    OK &&
	    found;
}
