/* Tests command-line flag parsing. */
#include "cli/core/options.h"
#include "unit/harness.h"

struct values {
	bool loud, quick;
	const char *name, *region;
	struct option_list paths;
	uint64_t count, version;
	int64_t wait;
	unsigned color;
};

static const char *const colors[] = { "red", "green", NULL };

#define AT(field) offsetof(struct values, field)
static const struct option table[] = {
	{ "loud", 'l', OPTION_FLAG, AT(loud), NULL, "", NULL },
	{ "quick", 'q', OPTION_FLAG, AT(quick), NULL, "", NULL },
	{ "name", 'n', OPTION_TEXT, AT(name), "NAME", "", NULL },
	{ "region", 0, OPTION_TEXT, AT(region), "REGION", "", NULL },
	{ "path", 'p', OPTION_LIST, AT(paths), "PATH", "", NULL },
	{ "count", 0, OPTION_NUMBER, AT(count), "N", "", NULL },
	{ "version", 0, OPTION_ORDINAL, AT(version), "N", "", NULL },
	{ "wait", 0, OPTION_DURATION, AT(wait), "TIME", "", NULL },
	{ "until", 0, OPTION_UNTIL, AT(wait), "TIME", "", NULL },
	{ "color", 'c', OPTION_CHOICE, AT(color), "COLOR", "", colors },
	{ 0 },
};
#undef AT

struct fixture {
	struct arena *arena;
	struct values values;
	struct parsed_args line;
	struct diag diag;
};

static int
set_up(void **state)
{
	struct fixture *f = mem_zalloc(sizeof(*f));

	f->arena = arena_new();
	*state = f;
	return 0;
}

static int
tear_down(void **state)
{
	struct fixture *f = *state;

	arena_free(f->arena);
	mem_free(f);
	return 0;
}

TEST_GROUP_FIXTURE(set_up, tear_down);

/* Parses a NULL-terminated argument list. */
static enum err
read_words(struct fixture *f, const char *const *words)
{
	size_t n = 0;

	while (words[n] != NULL)
		n++;
	f->values = (struct values){ 0 };
	return options_parse(f->arena, table, words, n, &f->values, &f->line, &f->diag);
}

#define READ(f, ...) read_words(f, (const char *const[]){ __VA_ARGS__, NULL })

TEST(options_and_arguments_come_in_any_order)
{
	struct fixture *f = *state;

	assert_int_equal(READ(f, "a", "--name", "x", "b", "-l", "-"), OK);
	assert_int_equal(f->line.n_args, 3);
	assert_string_equal(f->line.args[0], "a");
	assert_string_equal(f->line.args[1], "b");
	assert_string_equal(f->line.args[2], "-");
	assert_string_equal(f->values.name, "x");
	assert_true(f->values.loud);
}

TEST(values_can_be_attached_to_flags)
{
	struct fixture *f = *state;

	assert_int_equal(READ(f, "--name=a=b", "-px", "-p=y", "-lqp", "z"), OK);
	assert_string_equal(f->values.name, "a=b");
	assert_int_equal(f->values.paths.n, 3);
	assert_string_equal(f->values.paths.items[0], "x");
	assert_string_equal(f->values.paths.items[1], "y");
	assert_string_equal(f->values.paths.items[2], "z");
	assert_true(f->values.loud && f->values.quick);
}

TEST(double_dash_ends_flag_parsing)
{
	struct fixture *f = *state;

	assert_int_equal(READ(f, "-l", "--", "-q", "--name"), OK);
	assert_int_equal(f->line.n_args, 2);
	assert_false(f->values.quick);
}

TEST(boolean_flag_accepts_false)
{
	struct fixture *f = *state;

	assert_int_equal(READ(f, "-l", "--loud=false", "--quick=true"), OK);
	assert_false(f->values.loud);
	assert_true(f->values.quick);
	assert_int_equal(READ(f, "--loud=maybe"), ERR_INVAL);
}

TEST(durations_are_sums_of_units)
{
	struct fixture *f = *state;

	assert_int_equal(READ(f, "--wait", "1m30.5s"), OK);
	assert_int_equal(f->values.wait, INT64_C(90500000000));
	assert_int_equal(READ(f, "--wait", "250ms"), OK);
	assert_int_equal(f->values.wait, 250000000);
	assert_int_equal(READ(f, "--wait", "5"), ERR_INVAL);
	assert_int_equal(READ(f, "--wait", "s"), ERR_INVAL);
	assert_int_equal(READ(f, "--wait", "-1s"), ERR_INVAL);
	assert_int_equal(READ(f, "--wait", "9999999999h"), ERR_INVAL);
}

TEST(time_of_day_means_next_occurrence)
{
	struct fixture *f = *state;
	int64_t day = INT64_C(86400) * NS_PER_S, before = clock_wall_ns(), at;

	assert_int_equal(READ(f, "--until", "18:00"), OK);
	at = before + f->values.wait;
	assert_in_range(f->values.wait, 0, day);
	assert_in_range(at % day, 18 * 3600 * NS_PER_S - NS_PER_S, 18 * 3600 * NS_PER_S);
	assert_int_equal(READ(f, "--until", "2999-01-31T18:00:00+01:00"), ERR_INVAL);
	assert_int_equal(READ(f, "--until", "2199-01-31T18:00:00+01:00"), OK);
	assert_int_equal(READ(f, "--until", "2001-01-31T18:00:00Z"), ERR_INVAL);
	assert_int_equal(READ(f, "--until", "24:00"), ERR_INVAL);
	assert_int_equal(READ(f, "--until", "18:00h"), ERR_INVAL);
	assert_int_equal(READ(f, "--until", "2h"), ERR_INVAL);
}

TEST(alternatives_and_scopes_do_not_replace_each_other)
{
	struct fixture *f = *state;

	assert_int_equal(READ(f, "--wait", "1h", "--loud", "--until", "18:00"), ERR_INVAL);
	assert_int_equal(READ(f, "--until", "18:00", "--wait", "1h"), ERR_INVAL);
	assert_int_equal(READ(f, "--region", "eu", "--region", "us"), ERR_INVAL);
	assert_int_equal(READ(f, "--region", "eu", "--region", "eu"), OK);
	assert_int_equal(READ(f, "--wait", "1h", "--wait", "2s"), OK);
	assert_int_equal(f->values.wait, 2 * NS_PER_S);
}

TEST(invalid_value_error_names_the_flag)
{
	static const struct {
		const char *words[3], *text;
	} cases[] = {
		{ { "--color", "blue" }, "--color must be one of red, green, not blue" },
		{ { "--count", "-1" }, "--count must be a non-negative integer, not -1" },
		{ { "--count=99999999999999999999" },
		    "--count must be a non-negative integer, not 99999999999999999999" },
		{ { "--count=18446744073709551615" },
		    "--count must be a non-negative integer, not 18446744073709551615" },
		{ { "--version", "0" }, "--version must be at least 1" },
		{ { "--name" }, "--name requires a value" },
		{ { "--name", "--name=x" }, "--name requires a value" },
		{ { "--nam", "x" }, "unknown option --nam; did you mean --name?" },
		{ { "-lx" }, "unknown option -x" },
	};
	struct fixture *f = *state;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		assert_int_equal(read_words(f, cases[i].words), ERR_INVAL);
		assert_string_equal(f->diag.text, cases[i].text);
	}
}

TEST(help_flag_is_always_accepted)
{
	struct fixture *f = *state;

	assert_int_equal(READ(f, "-lh"), OK);
	assert_true(f->line.help);
	assert_int_equal(options_parse(f->arena, NULL, (const char *const[]){ "--help" }, 1,
			     &f->values, &f->line, &f->diag),
	    OK);
	assert_true(f->line.help);
}

TEST(leading_flags_are_counted_with_values)
{
#define LEADING(...) \
	options_leading(table, (const char *const[]){ __VA_ARGS__ }, \
	    sizeof((const char *const[]){ __VA_ARGS__ }) / sizeof(char *))
	assert_int_equal(LEADING("a", "-l"), 0);
	assert_int_equal(LEADING("-l", "a"), 1);
	assert_int_equal(LEADING("-n", "x", "--loud", "a"), 3);
	assert_int_equal(LEADING("--name=x", "-nx", "a", "b"), 2);
	assert_int_equal(LEADING("--name"), 1);
	assert_int_equal(LEADING("-l", "--help", "a"), 1);
	assert_int_equal(LEADING("--other", "a"), 0);
	assert_int_equal(LEADING("--", "-l"), 0);
#undef LEADING
}
