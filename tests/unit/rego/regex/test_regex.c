/* Tests regular expressions directly: capture offsets, the translation for RE2, budgets and
 * limits. */
#include <stdio.h>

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
		uint64_t small;

		assert_int_equal(regex_share(regex, &budget), OK);
		small = steps(regex, 4096);
		assert_true(small > 0);
		assert_true(steps(regex, 40960) <= 12 * small);
		regex_free(regex);
	}
}

/* Finds all matches in `n` copies of `part`, and returns the steps that this takes. */
static uint64_t
steps_of_all_matches(const char *pattern, const char *part, size_t n, size_t n_matches)
{
	struct regex_iterator walk = { .regex = compiled(pattern), .budget = &budget };
	uint64_t before = owner.spent;
	struct buf text = { 0 };
	uint32_t captures[2];
	bool found = true;

	for (size_t i = 0; i < n; i++)
		buf_add_c(&text, part);
	walk.text = buf_str(&text);
	for (size_t i = 0; i <= n_matches; i++) {
		assert_int_equal(regex_next(&walk, captures, 2, &found), OK);
		assert_int_equal(found, i < n_matches);
	}
	regex_free(walk.regex);
	buf_fini(&text);
	return owner.spent - before;
}

TEST(search_is_charged_only_for_the_text_that_it_needs)
{
	uint64_t small = steps_of_all_matches("\\s+", "word ", 1000, 1000);

	assert_true(steps_of_all_matches("\\s+", "word ", 10000, 10000) <= 12 * small);
	assert_int_equal(steps_of_all_matches("^b", "a", 100000, 0),
	    steps_of_all_matches("^b", "a", 1000, 0));
}

TEST(search_is_charged_for_the_text_beyond_its_match)
{
	/* Each search reads to the end, to learn that the first alternative does not match. */
	assert_true(steps_of_all_matches("a*b|a", "a", 1000, 1000) >= 1000 * 1000 / 2);
}

static uint64_t
steps_per_byte(const char *pattern)
{
	struct regex *regex = compiled(pattern);
	uint64_t n;

	assert_int_equal(regex_share(regex, &budget), OK);
	n = steps(regex, 1000);
	regex_free(regex);
	return n / 1000;
}

/* The lower bounds are the measured worst cases, at 10 ns for a step. */
TEST(search_is_charged_for_its_time_without_a_dfa)
{
	assert_true(steps_per_byte("x[xy]{800}!") >= 1200);
	assert_true(steps_per_byte("x\\pL{100}!") >= 1800);
	assert_true(steps_per_byte("(x?){500}x{500}!") >= 4200);
	assert_in_range(steps_per_byte("checkout-(eu|us)-\\d+"), 1, 30);
}

TEST(lazy_programs_are_charged_once_or_when_shared)
{
	struct regex *own = compiled("\\pL{9}!"), *shared = compiled("\\pL{9}!");
	uint64_t first = steps(own, 1000), later = steps(own, 1000);

	assert_true(first > later + 1000000);
	assert_int_equal(regex_share(shared, &budget), OK);
	assert_int_equal(steps(shared, 1000), later);
	regex_free(own);
	regex_free(shared);
}

TEST(match_is_found_across_the_end_of_any_window)
{
	static const struct {
		const char *pattern, *tail;
		uint32_t start, end; /* in the tail */
	} cases[] = {
		{ "abcd|ab", "abcd", 0, 4 },
		{ "a+", "aaaaaaaa", 0, 8 },
		{ "ab\\b", "abc ab", 4, 6 },
		{ "(?m)a$", "ab a\n", 3, 4 },
		{ "(?m)a\n^b", "a\nb", 0, 3 },
		{ "\\Qa.\\E{2}", "a..", 0, 3 },
		{ "\\pL\\pL", "äß", 0, 4 },
		{ "(?:a*?)*b|a", "aab", 0, 3 },
	};
	char text[2000];

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct regex *regex = compiled(cases[i].pattern);
		uint32_t captures[2];

		for (int at = 0; at < 300; at++) {
			snprintf(text, sizeof(text), "%*s%s%1500s", at, "", cases[i].tail, "");
			assert_true(search(regex, text, 0, captures, 2));
			assert_int_equal(captures[0], (uint32_t)at + cases[i].start);
			assert_int_equal(captures[1], (uint32_t)at + cases[i].end);
		}
		regex_free(regex);
	}
}

TEST(alternatives_keep_their_case_variants)
{
	static const char *const patterns[] = { "a|[Aa]", "^a|^[aA]", "^(?:a|(?i:a))$",
		"[a-z]|[aA]" };
	struct regex *regex;

	for (size_t i = 0; i < ARRAY_LEN(patterns); i++) {
		regex = compiled(patterns[i]);
		assert_true(search(regex, "A", 0, NULL, 0));
		regex_free(regex);
	}
	regex = compiled("[Ss]|x");
	assert_false(search(regex, "ſ", 0, NULL, 0));
	regex_free(regex);
}

TEST(pattern_for_a_long_unicode_name_fits_the_memory_of_a_decision)
{
	struct regex *regex;

	owner.bytes = 64 << 20;
	regex = compiled("^[\\p{L}\\p{Z}\\p{N}_.:/=+\\-@]{1,256}$");
	assert_true(search(regex, "Größe 1", 0, NULL, 0));
	regex_free(regex);
}

TEST(no_match_starts_inside_a_character)
{
	struct regex *regex = compiled("\\B");

	assert_false(search(regex, "aéb", 0, NULL, 0));
	assert_true(search(regex, "aébc", 0, NULL, 0));
	regex_free(regex);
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
	static const char pattern[] = "(?:\\pL\\pN){50}";
	struct regex *regex;
	struct diag diag = { 0 };

	owner.bytes = 4096;
	assert_int_equal(regex_compile(str_from_c(pattern), &budget, &regex, &diag), ERR_LIMIT);
	owner.bytes = SIZE_MAX;
	owner.fuel = 100;
	assert_int_equal(regex_compile(str_from_c(pattern), &budget, &regex, &diag), ERR_LIMIT);
}

/* Compiles a generated pattern and expects the error `error`, or success if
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
		/* Regent's own limits end the evaluation, because Go accepts such a pattern. */
		bool is_own = strstr(error, "too large") != NULL ||
		    strstr(error, "supported") != NULL;

		assert_int_equal(regex_compile(buf_str(&pattern), &budget, &regex, &diag),
		    is_own ? ERR_LIMIT : ERR_SYNTAX);
		assert_non_null(strstr(diag.text, error));
	}
	buf_fini(&pattern);
}

TEST(size_limits_do_not_depend_on_re2)
{
	check_limit("(", "a", 999, ")", NULL);
	check_limit("(", "a", 1000, ")", "expression nests too deeply");
	check_limit("(?:", "ab", 999, ")*", NULL);
	check_limit("(?:", "ab", 1000, ")*", "not supported");
	check_limit("(xx){1000}", "", 50, "", NULL);
	check_limit("(xx){1000}", "", 51, "", "too large");
	check_limit("\\pL{1000}", "", 3, "", "too large");
	check_limit("a{0,1000}b", "", 19, "", NULL);
	check_limit("a{0,1000}b", "", 21, "", "too large");
	check_limit("(?i)", "", REGEX_PATTERN_BYTES_MAX / 4 + 1, "", "too large");
	check_limit("", "(?:(?:x{10}){10}){10}", 1, "", NULL);
	check_limit("", "(?:(?:x{10}){10}){11}", 1, "", "invalid repeat count");
}

TEST(syntax_is_that_of_go_with_every_release_of_re2)
{
	check_limit("", "(?<a>x)(?P<a>y)", 1, "", NULL);
	check_limit("", "[\\p{^Decimal_Number}]", 1, "", NULL);
	check_limit("", "(?<a>?)", 1, "", "missing argument to repetition operator");
	check_limit("", "(?P<ä>x)", 1, "", "invalid named capture");
	check_limit("", "\\C", 1, "", "invalid escape sequence");
	check_limit("", "\\p{Kawi}", 1, "", "not supported");
	check_limit("", "\\p{Unassigned}", 1, "", "not supported");
	check_limit("", "\\pl\\p{greek}\\p{digit}\\p{L-u}\\p{Combining Mark}", 1, "", NULL);
	check_limit("", "\\p{A_SCII}", 1, "", "not supported");
}

TEST(brackets_hide_no_repetition_from_the_limits)
{
	/* The class ends at the first "]", because the "[" before it ends a range. */
	check_limit("", "[!-[:](?:\\pL\\pL\\pL){1000}:]", 1, "", "too large");
	check_limit("", "[](?:\\pL\\pL\\pL){1000}]", 1, "", NULL);
}
