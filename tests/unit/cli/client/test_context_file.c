/* Tests parsing and writing of the context file, and endpoint precedence. */
#include <stdlib.h>

#include "cli/client/context_file.h"
#include "unit/harness.h"

static struct arena *arena;
static struct contexts contexts;
static struct diag diag;

static enum err
parse(const char *text)
{
	diag = (struct diag){ 0 };
	return contexts_parse(arena, str_from_c(text), "f.yaml", &contexts, &diag);
}

TEST(valid_file_is_parsed)
{
	const struct context *c;

	assert_int_equal(parse("current: prod\n"
			       "contexts:\n"
			       "  prod:\n"
			       "    servers: [10.0.0.1:7415, '[::1]:7415']\n"
			       "    pki: /home/ann/prod\n"
			       "  here:\n"
			       "    socket: /run/admin.sock\n"),
	    OK);
	assert_int_equal(contexts.n, 2);
	assert_string_equal(contexts.current, "prod");
	c = contexts_find(&contexts, "prod");
	assert_non_null(c);
	assert_int_equal(c->n_servers, 2);
	assert_string_equal(c->servers[1], "[::1]:7415");
	assert_string_equal(c->pki, "/home/ann/prod");
	assert_null(c->socket);
	assert_string_equal(contexts_find(&contexts, "here")->socket, "/run/admin.sock");
	assert_null(contexts_find(&contexts, "her"));
}

TEST(empty_file_has_no_contexts)
{
	assert_int_equal(parse(""), OK);
	assert_int_equal(contexts.n, 0);
	assert_null(contexts.current);
	assert_int_equal(parse("# nothing yet\n"), OK);
	assert_int_equal(contexts.n, 0);
}

/* Uses names that YAML would parse as other types, and paths with special
 * characters. */
TEST(formatted_file_round_trips)
{
	static const char *const servers[] = { "a:1", "b" };
	struct buf text = { 0 };

	contexts = (struct contexts){ .current = "null", .n = 2 };
	contexts.items[0] = (struct context){
		.name = "null", .servers = servers, .n_servers = 2, .pki = "/a b/\"c\": #d"
	};
	contexts.items[1] = (struct context){ .name = "1.0", .socket = "/run/x" };
	contexts_format(&contexts, &text);
	assert_int_equal(parse(buf_cstr(&text)), OK);
	buf_fini(&text);
	assert_int_equal(contexts.n, 2);
	assert_string_equal(contexts.current, "null");
	assert_string_equal(contexts_find(&contexts, "null")->pki, "/a b/\"c\": #d");
	assert_string_equal(contexts_find(&contexts, "1.0")->socket, "/run/x");
}

TEST(errors_name_file_and_field)
{
	static const struct {
		const char *text, *expected;
	} cases[] = {
		{ "contexts: [a]", "expected a map of context" },
		{ "contexts: {a: {}}", "a: exactly one of" },
		{ "contexts: {a: {socket: /s, servers: [b]}}", "a: exactly one of" },
		{ "contexts: {a: {server: b}}", "a: server: unknown field" },
		{ "contexts: {a: {servers: b}}", "a: servers: expected a list" },
		{ "contexts: {a: {servers: [1]}}", "a: servers: expected a non-empty" },
		{ "contexts: {a: {socket: /s, regions: eu}}", "a: regions: expected a list" },
		{ "contexts: {a/b: {socket: /s}}", "context name" },
		{ "contexts: {all: {socket: /s}}", "is reserved" },
		{ "current: b", "current: context not found" },
		{ "curent: b", "curent: unknown field" },
		{ "- a", "expected a map" },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		assert_int_equal(parse(cases[i].text), ERR_INVAL);
		if (strstr(diag.text, cases[i].expected) == NULL)
			fail_msg("%s: %s", cases[i].text, diag.text);
	}
	assert_string_equal(diag.file, "f.yaml");
	assert_int_not_equal(parse("a: [b"), OK);
}

/* The precedence is flags, environment, context file, default. */
TEST(flags_take_precedence_over_environment)
{
	static const char *const servers[] = { "a:1" };
	const struct context nothing = { NULL };
	const struct context options = { .servers = servers, .n_servers = 1, .pki = "/p" };
	const struct context socket = { .socket = "/s", .servers = servers, .n_servers = 1 };
	const struct context named = { .name = "x" };
	struct context where;

	setenv("REGENT_CONTEXTS", "/no/such/file", 1);
	unsetenv("REGENT_SERVER");
	unsetenv("REGENT_SOCKET");
	unsetenv("REGENT_CONTEXT");
	unsetenv("REGENT_PKI");
	assert_int_equal(contexts_resolve(arena, &nothing, &where, &diag), OK);
	assert_string_equal(where.socket, CONTEXT_SOCKET_DEFAULT);
	setenv("REGENT_SOCKET", "/e", 1);
	assert_int_equal(contexts_resolve(arena, &nothing, &where, &diag), OK);
	assert_string_equal(where.socket, "/e");
	setenv("REGENT_SERVER", "b:1,,c:2", 1);
	assert_int_equal(contexts_resolve(arena, &nothing, &where, &diag),
	    ERR_INVAL); /* no certificate is set */
	setenv("REGENT_PKI", "/q", 1);
	assert_int_equal(contexts_resolve(arena, &nothing, &where, &diag), OK);
	assert_int_equal(where.n_servers, 2);
	assert_string_equal(where.servers[1], "c:2");
	assert_string_equal(where.pki, "/q");
	assert_int_equal(contexts_resolve(arena, &options, &where, &diag), OK);
	assert_string_equal(where.servers[0], "a:1");
	assert_string_equal(where.pki, "/p");
	assert_int_equal(contexts_resolve(arena, &socket, &where, &diag), OK);
	assert_string_equal(where.socket, "/s");
	assert_int_equal(contexts_resolve(arena, &named, &where, &diag), ERR_NOTFOUND);
}

/* "all" follows the same precedence as a context name. */
TEST(all_selects_every_context)
{
	const struct context nothing = { NULL };
	const struct context all = { .name = CONTEXT_ALL };
	const struct context one = { .name = "x" };
	const struct context socket = { .name = CONTEXT_ALL, .socket = "/s" };
	struct context where;

	unsetenv("REGENT_SERVER");
	unsetenv("REGENT_SOCKET");
	unsetenv("REGENT_CONTEXT");
	assert_false(contexts_selects_all(&nothing));
	assert_true(contexts_selects_all(&all));
	assert_false(contexts_selects_all(&socket));
	assert_int_equal(contexts_resolve(arena, &all, &where, &diag), ERR_INVAL);
	setenv("REGENT_CONTEXT", CONTEXT_ALL, 1);
	assert_true(contexts_selects_all(&nothing));
	assert_false(contexts_selects_all(&one));
	setenv("REGENT_SOCKET", "/e", 1);
	assert_false(contexts_selects_all(&nothing));
	assert_true(contexts_selects_all(&all));
}

static int
open_arena(void **state)
{
	UNUSED(state);
	arena = arena_new();
	return 0;
}

static int
free_arena(void **state)
{
	UNUSED(state);
	arena_free(arena);
	return 0;
}

TEST_GROUP_FIXTURE(open_arena, free_arena);
