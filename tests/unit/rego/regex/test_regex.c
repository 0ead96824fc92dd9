/* The engine of regular expressions below the builtins: places, limits, and
 * that a search takes time linear in the text. */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include "rego/regex/regex.h"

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
rich(void **state)
{
	UNUSED(state);
	owner = (struct owner){ .fuel = UINT64_MAX, .bytes = SIZE_MAX };
	return 0;
}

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
search(struct regex *regex, const char *text, size_t from, uint32_t *places,
    size_t n)
{
	bool found;

	assert_int_equal(regex_search(regex, str_from_c(text), from, &budget,
	    places, n, &found), OK);
	return found;
}

static void
groups_have_places_and_names(void **state)
{
	struct regex *regex = compiled("(?P<y>\\d+)-(?<m>\\d+)|(x)");
	uint32_t places[8];

	UNUSED(state);
	assert_int_equal(regex_n_groups(regex), 4);
	assert_true(str_eq_c(regex_group_name(regex, 1), "y"));
	assert_true(str_eq_c(regex_group_name(regex, 2), "m"));
	assert_int_equal(regex_group_name(regex, 3).len, 0);
	assert_true(search(regex, "in 1999-12", 0, places, 8));
	assert_int_equal(places[0], 3);
	assert_int_equal(places[1], 10);
	assert_int_equal(places[4], 8);
	assert_int_equal(places[6], (uint32_t)REGEX_NONE);
	assert_false(search(regex, "in 1999-12", 9, places, 8));
	regex_free(regex);
}

static void
what_stands_before_the_start_counts(void **state)
{
	struct regex *begin = compiled("^b"), *word = compiled("\\bb");
	uint32_t places[2];

	UNUSED(state);
	assert_false(search(begin, "ab", 1, places, 2));
	assert_false(search(word, "ab", 1, places, 2));
	assert_true(search(word, "a b", 1, places, 2));
	assert_int_equal(places[0], 2);
	regex_free(begin);
	regex_free(word);
}

static void
all_matches_leave_out_empty_ones_that_touch(void **state)
{
	struct regex *regex = compiled("a*");
	struct regex_walk walk = { .regex = regex, .text = STR("baac"),
		.budget = &budget };
	static const uint32_t want[][2] = { { 0, 0 }, { 1, 3 }, { 4, 4 } };
	uint32_t places[2];
	bool found;
	size_t i;

	UNUSED(state);
	for (i = 0; i < ARRAY_LEN(want); i++) {
		assert_int_equal(regex_next(&walk, places, 2, &found), OK);
		assert_true(found);
		assert_int_equal(places[0], want[i][0]);
		assert_int_equal(places[1], want[i][1]);
	}
	assert_int_equal(regex_next(&walk, places, 2, &found), OK);
	assert_false(found);
	regex_free(regex);
}

/* Steps that a search in `n` times "x" takes. */
static uint64_t
steps(struct regex *regex, size_t n)
{
	char *text = mem_alloc(n);
	uint64_t before = owner.spent;
	bool found;

	memset(text, 'x', n);
	assert_int_equal(regex_search(regex, str_from(text, n), 0, &budget,
	    NULL, 0, &found), OK);
	assert_false(found);
	mem_free(text);
	return owner.spent - before;
}

static void
the_work_grows_with_the_text_only(void **state)
{
	static const char *const patterns[] = { "(x+x+)+y", "(x|x|x)*y",
		"(?:x*)*y", "(x?){50}x{50}y" };
	size_t i;

	UNUSED(state);
	for (i = 0; i < ARRAY_LEN(patterns); i++) {
		struct regex *regex = compiled(patterns[i]);
		uint64_t small = steps(regex, 4096);

		assert_true(small > 0);
		assert_true(steps(regex, 40960) <= 12 * small);
		regex_free(regex);
	}
}

static void
a_spent_budget_ends_a_search(void **state)
{
	struct regex *regex = compiled("(a|b)*c");
	char text[20000];
	bool found;

	UNUSED(state);
	memset(text, 'a', sizeof(text));
	owner.fuel = owner.spent + 1000;
	assert_int_equal(regex_search(regex, str_from(text, sizeof(text)), 0,
	    &budget, NULL, 0, &found), ERR_LIMIT);
	regex_free(regex);
}

static void
a_spent_budget_ends_a_compilation(void **state)
{
	static const char pattern[] = "(?:\\pL\\pN){500}";
	struct regex *regex;
	struct diag diag = { 0 };

	UNUSED(state);
	owner.bytes = 4096;
	assert_int_equal(regex_compile(str_from_c(pattern), &budget, &regex,
	    &diag), ERR_LIMIT);
	owner.bytes = SIZE_MAX;
	owner.fuel = 100;
	assert_int_equal(regex_compile(str_from_c(pattern), &budget, &regex,
	    &diag), ERR_LIMIT);
}

/* What Go refuses because of its size, with Go's words. */
static void
refused(const char *head, const char *part, size_t n, const char *tail,
    const char *why)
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
	if (why == NULL) {
		regex_free(compiled(buf_cstr(&pattern)));
	} else {
		assert_int_equal(regex_compile(buf_str(&pattern), &budget,
		    &regex, &diag), ERR_SYNTAX);
		assert_non_null(strstr(diag.text, why));
	}
	buf_fini(&pattern);
}

static void
the_limits_are_those_of_go(void **state)
{
	UNUSED(state);
	refused("(", "a", 999, ")", NULL);
	refused("(", "a", 1000, ")", "expression nests too deeply");
	refused("(?:", "ab", 999, ")*", NULL);
	refused("(?:", "ab", 1000, ")*", "expression nests too deeply");
	refused("(xx){1000}", "", 800, "", NULL);
	refused("(xx){1000}", "", 900, "", "expression too large");
	refused("", "(?:(?:x{10}){10}){10}", 1, "", NULL);
	refused("", "(?:(?:x{10}){10}){11}", 1, "", "invalid repeat count");
}

int
main(void)
{
#define TEST(name) cmocka_unit_test_setup(name, rich)
	const struct CMUnitTest tests[] = {
		TEST(groups_have_places_and_names),
		TEST(what_stands_before_the_start_counts),
		TEST(all_matches_leave_out_empty_ones_that_touch),
		TEST(the_work_grows_with_the_text_only),
		TEST(a_spent_budget_ends_a_search),
		TEST(a_spent_budget_ends_a_compilation),
		TEST(the_limits_are_those_of_go),
	};
#undef TEST

	return cmocka_run_group_tests(tests, NULL, NULL);
}
