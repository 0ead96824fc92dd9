/* Tests the regex engine directly: capture offsets, budgets, limits and linear
 * running time. */
#include "rego/regex/regex.h"
#include "unit/harness.h"

struct owner {
	uint64_t fuel, spent;
	size_t bytes;
};

static bool
spend(void *p, uint64_t n)
{
	struct owner *owner = p;

	owner->spent += n;
	return owner->spent <= owner->fuel;
}

static bool
room(void *p, size_t bytes)
{
	return bytes <= ((struct owner *)p)->bytes;
}

static struct owner owner;
static const struct regex_budget budget = { &owner, spend, room };

static int
setup_unlimited_budget(void **state)
{
	UNUSED(state);
	owner = (struct owner){ .fuel = UINT64_MAX, .bytes = SIZE_MAX };
	return 0;
}

TEST_FIXTURE(setup_unlimited_budget, NULL);

static struct regex *
compiled(const char *pattern)
{
	struct regex *regex;
	struct diag diag = { 0 };

	if (regex_compile(str_from_c(pattern), &budget, &regex, &diag) != OK)
		fail_msg("%s", diag.text);
	return regex;
}

static bool
search(struct regex *regex, const char *text, size_t from, uint32_t *captures, size_t n)
{
	bool found;

	assert_int_equal(regex_search(regex, str_from_c(text), from, &budget, captures, n, &found),
	    OK);
	return found;
}

TEST(groups_report_offsets_and_names)
{
	struct regex *regex = compiled("(?P<y>\\d+)-(?<m>\\d+)|(x)");
	uint32_t captures[8];

	assert_int_equal(regex_n_groups(regex), 4);
	assert_true(str_eq_c(regex_group_name(regex, 1), "y"));
	assert_true(str_eq_c(regex_group_name(regex, 2), "m"));
	assert_int_equal(regex_group_name(regex, 3).len, 0);
	assert_true(search(regex, "in 1999-12", 0, captures, 8));
	assert_int_equal(captures[0], 3);
	assert_int_equal(captures[1], 10);
	assert_int_equal(captures[4], 8);
	assert_int_equal(captures[6], (uint32_t)REGEX_NONE);
	assert_false(search(regex, "in 1999-12", 9, captures, 8));
	regex_free(regex);
}

TEST(assertions_see_text_before_start_offset)
{
	struct regex *begin = compiled("^b"), *word = compiled("\\bb");
	uint32_t captures[2];

	assert_false(search(begin, "ab", 1, captures, 2));
	assert_false(search(word, "ab", 1, captures, 2));
	assert_true(search(word, "a b", 1, captures, 2));
	assert_int_equal(captures[0], 2);
	regex_free(begin);
	regex_free(word);
}

TEST(iterator_skips_adjacent_empty_matches)
{
	struct regex *regex = compiled("a*");
	struct regex_iterator walk = { .regex = regex, .text = STR("baac"), .budget = &budget };
	static const uint32_t want[][2] = { { 0, 0 }, { 1, 3 }, { 4, 4 } };
	uint32_t captures[2];
	bool found;
	size_t i;

	for (i = 0; i < ARRAY_LEN(want); i++) {
		assert_int_equal(regex_next(&walk, captures, 2, &found), OK);
		assert_true(found);
		assert_int_equal(captures[0], want[i][0]);
		assert_int_equal(captures[1], want[i][1]);
	}
	assert_int_equal(regex_next(&walk, captures, 2, &found), OK);
	assert_false(found);
	regex_free(regex);
}

/* Returns the steps that a search in a string of `n` x characters takes. */
static uint64_t
steps(struct regex *regex, size_t n)
{
	char *text = mem_alloc(n);
	uint64_t before = owner.spent;
	bool found;

	memset(text, 'x', n);
	assert_int_equal(regex_search(regex, str_from(text, n), 0, &budget, NULL, 0, &found), OK);
	assert_false(found);
	mem_free(text);
	return owner.spent - before;
}

TEST(search_time_is_linear)
{
	static const char *const patterns[] = { "(x+x+)+y", "(x|x|x)*y", "(?:x*)*y",
		"(x?){50}x{50}y" };
	size_t i;

	for (i = 0; i < ARRAY_LEN(patterns); i++) {
		struct regex *regex = compiled(patterns[i]);
		uint64_t small = steps(regex, 4096);

		assert_true(small > 0);
		assert_true(steps(regex, 40960) <= 12 * small);
		regex_free(regex);
	}
}

TEST(exhausted_budget_stops_search)
{
	struct regex *regex = compiled("(a|b)*c");
	char text[20000];
	bool found;

	memset(text, 'a', sizeof(text));
	owner.fuel = owner.spent + 1000;
	assert_int_equal(regex_search(regex, str_from(text, sizeof(text)), 0, &budget, NULL, 0,
			     &found),
	    ERR_LIMIT);
	regex_free(regex);
}

TEST(exhausted_budget_stops_compilation)
{
	static const char pattern[] = "(?:\\pL\\pN){500}";
	struct regex *regex;
	struct diag diag = { 0 };

	owner.bytes = 4096;
	assert_int_equal(regex_compile(str_from_c(pattern), &budget, &regex, &diag), ERR_LIMIT);
	owner.bytes = SIZE_MAX;
	owner.fuel = 100;
	assert_int_equal(regex_compile(str_from_c(pattern), &budget, &regex, &diag), ERR_LIMIT);
}

/* Compiles a generated pattern and expects Go's error `error`, or success if
 * that is NULL. */
static void
check_limit(const char *head, const char *part, size_t n, const char *tail, const char *error)
{
	struct buf pattern = { 0 };
	struct diag diag = { 0 };
	struct regex *regex;
	size_t i;

	for (i = 0; i < n; i++)
		buf_add_c(&pattern, head);
	buf_add_c(&pattern, part);
	for (i = 0; i < n; i++)
		buf_add_c(&pattern, tail);
	if (error == NULL) {
		regex_free(compiled(buf_cstr(&pattern)));
	} else {
		assert_int_equal(regex_compile(buf_str(&pattern), &budget, &regex, &diag),
		    ERR_SYNTAX);
		assert_non_null(strstr(diag.text, error));
	}
	buf_fini(&pattern);
}

TEST(size_limits_match_go)
{
	check_limit("(", "a", 999, ")", NULL);
	check_limit("(", "a", 1000, ")", "expression nests too deeply");
	check_limit("(?:", "ab", 999, ")*", NULL);
	check_limit("(?:", "ab", 1000, ")*", "expression nests too deeply");
	check_limit("(xx){1000}", "", 800, "", NULL);
	check_limit("(xx){1000}", "", 900, "", "expression too large");
	check_limit("", "(?:(?:x{10}){10}){10}", 1, "", NULL);
	check_limit("", "(?:(?:x{10}){10}){11}", 1, "", "invalid repeat count");
}
