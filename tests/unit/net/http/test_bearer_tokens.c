/* Tests bearer token files and the DNS rebinding check. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "net/http/origin_check.h"
#include "net/http/bearer_tokens.h"
#include "unit/harness.h"

#define VIEWER_LINE "viewer 0123456789abcdef\n"

static enum http_role
get_role(const struct tokens *tokens, struct str secret)
{
	struct http_principal principal = { 0 };

	tokens_identify(tokens, secret, &principal);
	assert_int_equal(principal.token_line != 0, principal.token != HTTP_ANONYMOUS);
	return principal.token;
}

static int
setup(void **state)
{
	static char path[] = "/tmp/regent-tokens-XXXXXX";
	int fd = mkstemp(path);

	assert_true(fd >= 0);
	close(fd);
	*state = path;
	return 0;
}

static int
teardown(void **state)
{
	return unlink(*state);
}

TEST_GROUP_FIXTURE(setup, teardown);

static void
write_tokens(const char *path, const char *text)
{
	struct diag diag = { 0 };

	assert_int_equal(file_write_atomic(path, text, strlen(text), &diag), OK);
	assert_int_equal(chmod(path, 0600), 0);
}

TEST(token_maps_to_its_role)
{
	struct tokens *tokens;
	struct diag diag = { 0 };

	write_tokens(*state,
	    "# of the fleet\n\n" VIEWER_LINE
	    "  caller\tfedcba9876543210  \r\nviewer fedcba9876543210");
	assert_int_equal(tokens_open(*state, &tokens, &diag), OK);
	assert_int_equal(get_role(tokens, STR("0123456789abcdef")), HTTP_VIEWER);
	assert_int_equal(get_role(tokens, STR("fedcba9876543210")), HTTP_CALLER);
	assert_int_equal(get_role(tokens, STR("0123456789abcdeF")), HTTP_ANONYMOUS);
	assert_int_equal(get_role(tokens, STR("0123456789abcde")), HTTP_ANONYMOUS);
	assert_int_equal(get_role(tokens, STR("")), HTTP_ANONYMOUS);
	tokens_free(tokens);
}

TEST(parse_error_has_line_but_no_token)
{
	static const char *const wrong[] = {
		VIEWER_LINE "admin 0123456789abcdef",
		VIEWER_LINE "viewer short",
		VIEWER_LINE "viewer",
		VIEWER_LINE "viewer 0123456789abcdef shop", /* It has another scope above. */
		VIEWER_LINE "viewer 0123456789abcdeg shop blog",
		VIEWER_LINE "viewer 0123456789abcdeg eu/shop",
		VIEWER_LINE "viewer 0123456789abcdeg *",
		VIEWER_LINE "user 0123456789abcdeg",
		VIEWER_LINE "user 0123456789abcdeg root@1",
		VIEWER_LINE "user 0123456789abcdeg oidc:ann",
		"viewer 0123456789abcdef ann\nuser 0123456789abcdef ann",
		"user 0123456789abcdef ann\nuser 0123456789abcdef bob",
	};
	struct tokens *tokens;

	for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
		struct diag diag = { 0 };

		write_tokens(*state, wrong[i]);
		assert_int_equal(tokens_open(*state, &tokens, &diag), ERR_INVAL);
		assert_int_equal(diag.row, 2);
		assert_null(strstr(diag.text, "0123"));
		assert_null(strstr(diag.text, "short"));
	}
}

TEST(too_many_tokens_are_refused)
{
	struct buf text = { 0 };
	struct tokens *tokens;

	for (int i = 0; i <= TOKENS_MAX; i++)
		buf_printf(&text, "viewer %032d\n", i);
	write_tokens(*state, buf_cstr(&text));
	assert_int_equal(tokens_open(*state, &tokens, NULL), ERR_LIMIT);
	buf_fini(&text);
}

TEST(world_readable_file_is_rejected)
{
	struct tokens *tokens;

	write_tokens(*state, VIEWER_LINE);
	assert_int_equal(chmod(*state, 0644), 0);
	assert_int_equal(tokens_open(*state, &tokens, NULL), ERR_DENIED);
}

TEST(reload_accepts_only_valid_file)
{
	struct tokens *tokens;
	struct diag diag = { 0 };

	write_tokens(*state, VIEWER_LINE);
	assert_int_equal(tokens_open(*state, &tokens, &diag), OK);
	write_tokens(*state, "caller aaaaaaaaaaaaaaaaaaaa\n");
	assert_int_equal(tokens_prepare_reload(tokens, &diag), OK);
	assert_false(tokens_commit_reload(tokens)); /* The file is not yet known to be stable. */
	assert_int_equal(tokens_prepare_reload(tokens, &diag), OK);
	assert_true(tokens_commit_reload(tokens));
	assert_int_equal(get_role(tokens, STR("0123456789abcdef")), HTTP_ANONYMOUS);
	write_tokens(*state, "nonsense\n");
	assert_int_equal(tokens_prepare_reload(tokens, &diag), OK);
	assert_int_equal(tokens_prepare_reload(tokens, &diag), ERR_INVAL);
	assert_int_equal(tokens_prepare_reload(tokens, &diag), OK);
	assert_int_equal(get_role(tokens, STR("aaaaaaaaaaaaaaaaaaaa")), HTTP_CALLER);
	tokens_free(tokens);
}

TEST(dotted_names_are_not_rebinding_safe)
{
	static const struct {
		const char *host;
		bool plain;
	} rows[] = {
		{ "10.0.0.1:7413", true },
		{ "10.0.0.1", true },
		{ "[fd00::1]:7413", true },
		{ "[fd00::1]", true },
		{ "node-1:7413", true },
		{ "[fd00::1].evil.example", false },
		{ "10.0.0.1.evil.example", false },
		{ "evil.example:80", false },
		{ "", false },
		{ ":80", false },
		{ "[]", false },
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++)
		assert_int_equal(origin_is_rebinding_safe(str_from_c(rows[i].host)), rows[i].plain);
	assert_true(origin_url_matches(STR("https://n1:80"), STR("n1:80")));
	assert_false(origin_url_matches(STR("https://n2:80"), STR("n1:80")));
	assert_false(origin_url_matches(STR("null"), STR("n1:80")));
}
