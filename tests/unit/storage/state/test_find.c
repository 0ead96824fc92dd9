/* Tests the lookup of objects by partial key. */
#include "common.h"

TEST_FIXTURE(setup, teardown);

static enum err
find(struct fixture *f, const char *pattern, struct str *ret)
{
	struct state_view *view = view_of(f);
	enum err e;

	f->diag = (struct diag){ 0 };
	e = state_find(view, STATE_TABLE_TARGET, str_from_c(pattern), f->arena, ret, &f->diag);
	state_view_close(view);
	return e;
}

static void
expect_found(struct fixture *f, const char *pattern, const char *key)
{
	struct str found = { 0 };

	if (find(f, pattern, &found) != OK || !str_eq_c(found, key))
		fail_msg("%s: " STR_FMT " %s", pattern, STR_ARG(found), f->diag.text);
}

static void
expect_error(struct fixture *f, const char *pattern, enum err code, const char *text)
{
	struct str found;

	assert_int_equal(find(f, pattern, &found), code);
	assert_string_equal(f->diag.text, text);
}

static void
fill(struct fixture *f)
{
	put_target(f, "eu/shop/deployment/checkout", 1, 9);
	put_target(f, "eu/shop/statefulset/cart", 1, 9);
	put_target(f, "eu/test/deployment/cart", 1, 9);
	put_target(f, "us/shop/deployment/checkout", 1, 9);
}

TEST(unique_partial_key_matches)
{
	struct fixture *f = *state;

	fill(f);
	expect_found(f, "eu/shop/deployment/checkout", "eu/shop/deployment/checkout");
	expect_found(f, "eu/*/*/checkout", "eu/shop/deployment/checkout");
	expect_found(f, "eu/shop/*/cart", "eu/shop/statefulset/cart");
	expect_found(f, "*/*/statefulset/cart", "eu/shop/statefulset/cart");
	expect_error(f, "*/shop/*/checkout", ERR_CONFLICT,
	    "*/shop/*/checkout matches both eu/shop/deployment/checkout and "
	    "us/shop/deployment/checkout: specify more of the key");
	assert_int_equal(find(f, "eu/*/*/*", NULL), ERR_INVAL);
	assert_int_equal(find(f, "eu/*/cart", NULL), ERR_INVAL);
}

TEST(misspelled_key_gets_suggestion)
{
	struct fixture *f = *state;

	fill(f);
	expect_error(f, "eu/shop/*/chekout", ERR_NOTFOUND,
	    "there is no target eu/shop/*/chekout: did you mean eu/shop/deployment/checkout?");
	expect_error(f, "eu/shop/*/search", ERR_NOTFOUND, "there is no target eu/shop/*/search");
	expect_error(f, "ue/shop/*/checkout", ERR_NOTFOUND, "region ue has no target");
}
