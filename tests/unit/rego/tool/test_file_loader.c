/* Tests loading of policy and data files from directories. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "rego/tool.h"
#include "unit/harness.h"

struct fixture {
	struct arena *arena;
	struct rego_errors errors;
	char dir[64]; /* temporary directory, removed by tear_down() */
	struct load load;
};

static int
set_up(void **state)
{
	struct fixture *f = mem_zalloc(sizeof(*f));

	f->arena = arena_new();
	f->errors.arena = f->arena;
	(void)snprintf(f->dir, sizeof(f->dir), "/tmp/test_loader_XXXXXX");
	assert_non_null(mkdtemp(f->dir));
	*state = f;
	return 0;
}

static int
tear_down(void **state)
{
	struct fixture *f = *state;
	struct diag diag;

	assert_int_equal(file_remove_tree(f->dir, &diag), OK);
	arena_free(f->arena);
	mem_free(f);
	return 0;
}

TEST_FIXTURE(set_up, tear_down);

static const char *
fixture_path(struct fixture *f, const char *name)
{
	return arena_printf(f->arena, "%s/%s", f->dir, name);
}

/* Creates a file and its parent directories in the fixture's directory. */
static void
put(struct fixture *f, const char *name, const char *text)
{
	struct diag diag;
	char *path = arena_printf(f->arena, "%s/%s", f->dir, name);
	char *slash = strrchr(path, '/');

	*slash = '\0';
	assert_int_equal(file_make_dirs(path, &diag), OK);
	*slash = '/';
	assert_int_equal(file_write_atomic(path, text, strlen(text), &diag), OK);
}

static const char *
json(struct fixture *f, struct value v)
{
	struct buf out = { 0 };
	const char *text;

	value_to_json(v, JSON_COMPACT, &out);
	text = arena_strndup(f->arena, out.data, out.len);
	buf_fini(&out);
	return text;
}

static enum err
load(struct fixture *f, const char *path)
{
	return load_path(f->arena, path, REGO_V1, &f->load, &f->errors);
}

TEST(directory_loads_policies_and_nested_data)
{
	struct fixture *f = *state;

	put(f, "b.rego", "package b");
	put(f, "a/z.rego", "package a");
	put(f, "a/x/data.json", "{\"k\": [1, 2.50]}");
	put(f, "a/more.yaml", "v: yes");
	put(f, "top.yml", "t: 1");
	put(f, "notes.txt", "not data");
	assert_int_equal(load(f, f->dir), OK);
	assert_int_equal(f->load.sources.n, 2);
	assert_string_equal(f->load.sources.items[0].file, fixture_path(f, "a/z.rego"));
	assert_string_equal(f->load.sources.items[1].file, fixture_path(f, "b.rego"));
	assert_string_equal(json(f, f->load.data),
	    "{\"a\":{\"v\":\"yes\",\"x\":{\"k\":[1,2.50]}},\"t\":1}");
}

TEST(prefix_sets_the_data_path)
{
	struct fixture *f = *state;

	put(f, "d.json", "{\"k\": 1}");
	assert_int_equal(load(f, arena_printf(f->arena, "p.q:%s", fixture_path(f, "d.json"))), OK);
	assert_string_equal(json(f, f->load.data), "{\"p\":{\"q\":{\"k\":1}}}");
}

TEST(a_file_named_twice_is_read_once)
{
	struct fixture *f = *state;

	put(f, "d.json", "{\"k\": 1}");
	assert_int_equal(load(f, f->dir), OK);
	assert_int_equal(load(f, fixture_path(f, "d.json")), OK);
	assert_int_equal(f->load.docs.n, 1);
}

TEST(data_conflict_error_names_both_files)
{
	struct fixture *f = *state;

	put(f, "a.json", "{\"x\": {\"y\": 1, \"z\": 1}}");
	put(f, "b.json", "{\"x\": {\"y\": 1}}");
	assert_int_equal(load(f, f->dir), ERR_SYNTAX);
	assert_int_equal(f->errors.list.n, 1);
	assert_string_equal(f->errors.list.items[0].text,
	    arena_printf(f->arena,
		"%s: merge error: conflicting values at data.x.y, also defined in %s",
		fixture_path(f, "b.json"), fixture_path(f, "a.json")));
}

TEST(every_unreadable_file_is_reported)
{
	struct fixture *f = *state;
	struct buf out = { 0 };

	put(f, "a.json", "[1]");
	put(f, "b.json", "{\n  1}");
	put(f, "c.yaml", "a: 1\nb: *x\n");
	assert_int_equal(load(f, f->dir), ERR_SYNTAX);
	assert_int_equal(load(f, fixture_path(f, "none")), ERR_SYNTAX);
	put(f, "t.txt", "x");
	assert_int_equal(load(f, fixture_path(f, "t.txt")), ERR_SYNTAX);
	assert_int_equal(f->errors.list.n, 5);
	report_errors(&f->errors, report_is_loading(&f->errors), &out);
	assert_true(str_starts_with(buf_str(&out), STR("5 errors occurred during loading:\n")));
	assert_non_null(strstr(buf_cstr(&out), "a.json: document must be of type object\n"));
	assert_non_null(strstr(buf_cstr(&out), "b.json:2:"));
	assert_non_null(strstr(buf_cstr(&out), "/none: no such file or directory\n"));
	buf_fini(&out);
}

TEST(directory_depth_is_limited)
{
	struct fixture *f = *state;
	struct buf name = { 0 };

	for (int i = 0; i <= LOAD_DEPTH_MAX; i++)
		buf_add_c(&name, "d/");
	buf_add_c(&name, "x.json");
	put(f, buf_cstr(&name), "{}");
	assert_int_equal(load(f, f->dir), ERR_SYNTAX);
	assert_non_null(strstr(f->errors.list.items[0].text, "levels deep"));
	buf_fini(&name);
}
