/* Tests of reading and packing bundles, including malformed and malicious ones. */
#include <archive.h>
#include <archive_entry.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "opa/bundle/bundle.h"
#include "opa/bundle/files.h"
#include "unit/harness.h"

struct fixture {
	struct arena *arena;
	char dir[64];
	struct buf tar; /* A hand-built, uncompressed archive. */
	struct bundle bundle;
	struct diag diag;
};

static int
setup(void **state)
{
	struct fixture *f = mem_zalloc(sizeof(*f));

	f->arena = arena_new();
	strcpy(f->dir, "/tmp/regent-bundle-XXXXXX");
	assert_non_null(mkdtemp(f->dir));
	*state = f;
	return 0;
}

static int
teardown(void **state)
{
	struct fixture *f = *state;

	(void)file_remove_tree(f->dir, NULL);
	buf_fini(&f->tar);
	arena_free(f->arena);
	mem_free(f);
	return 0;
}

TEST_FIXTURE(setup, teardown);

static void
put(struct fixture *f, const char *path, const char *text)
{
	char *full = arena_printf(f->arena, "%s/%s", f->dir, path);
	char *slash = strrchr(full, '/');

	*slash = '\0';
	assert_int_equal(file_make_dirs(full, NULL), OK);
	*slash = '/';
	assert_int_equal(file_write_atomic(full, text, strlen(text), NULL), OK);
}

/* Appends an entry in ustar form; `type` is '0' for a file. */
static void
tar_add(struct fixture *f, const char *name, char type, const char *content, size_t len)
{
	char header[512] = { 0 };
	unsigned sum = 0;

	memcpy(header, name, MIN(strlen(name), (size_t)99));
	strcpy(header + 100, "0000644");
	strcpy(header + 108, "0000000");
	strcpy(header + 116, "0000000");
	snprintf(header + 124, 12, "%011o", (unsigned)len & 0xffffffffu);
	snprintf(header + 136, 12, "%011o", 0u);
	memset(header + 148, ' ', 8);
	header[156] = type;
	if (type == '1' || type == '2')
		strcpy(header + 157, "x.rego");
	memcpy(header + 257, "ustar\00000", 8);
	for (size_t i = 0; i < sizeof(header); i++)
		sum += (unsigned char)header[i];
	snprintf(header + 148, 7, "%06o", sum);
	buf_add(&f->tar, header, sizeof(header));
	buf_add(&f->tar, content, len);
	while (f->tar.len % 512 != 0)
		buf_add_byte(&f->tar, '\0');
}

static void
tar_add_c(struct fixture *f, const char *name, const char *content)
{
	tar_add(f, name, '0', content, strlen(content));
}

static enum err
read_tar(struct fixture *f)
{
	char end[1024] = { 0 };

	buf_add(&f->tar, end, sizeof(end));
	return bundle_read_archive(f->arena, buf_str(&f->tar), &f->bundle, &f->diag);
}

static enum err
read_dir(struct fixture *f)
{
	return bundle_read_dir(f->arena, f->dir, &f->bundle, &f->diag);
}

static void
expect_data(const struct bundle *bundle, const char *json)
{
	struct buf out = { 0 };

	value_to_json(bundle->data, JSON_COMPACT, &out);
	assert_string_equal(buf_cstr(&out), json);
	buf_fini(&out);
}

static void
put_a_bundle(struct fixture *f)
{
	put(f, "b/x.rego", "package b\n");
	put(f, "a.rego", "package a\n");
	put(f, "a_test.rego", "package a_test\n");
	put(f, "data.json", "{\"top\": 1.0}");
	put(f, "eu/west/data.yaml", "max: 5\n");
	put(f, "README.md", "not part of it");
	put(f, ".git/data.json", "{\"hidden\": 1}");
	put(f, ".manifest", "{\"revision\": \"r1\", \"future\": [1]}");
}

static void
expect_the_bundle(const struct bundle *b)
{
	assert_int_equal(b->n_sources, 3);
	assert_int_equal(b->n_policies, 2);
	assert_string_equal(b->sources[0].file, "a.rego");
	assert_string_equal(b->sources[1].file, "b/x.rego");
	assert_string_equal(b->sources[2].file, "a_test.rego");
	assert_true(str_eq_c(b->sources[1].text, "package b\n"));
	assert_int_equal(b->sources[0].version, REGO_V1);
	assert_string_equal(b->revision, "r1");
	assert_string_equal(b->scaling, "data.scaling");
	assert_string_equal(b->circuit, "data.circuit_breaker");
	assert_non_null(value_object_get_c(b->manifest, "future"));
	expect_data(b, "{\"eu\":{\"west\":{\"max\":5}},\"top\":1.0}");
}

TEST(a_directory_is_a_bundle)
{
	struct fixture *f = *state;

	put_a_bundle(f);
	assert_int_equal(read_dir(f), OK);
	expect_the_bundle(&f->bundle);
}

TEST(packing_gives_the_same_bytes_and_the_same_bundle)
{
	struct fixture *f = *state;
	const struct bundle_options options = { .unverified = true };
	struct buf out[2] = { { 0 }, { 0 } };

	put_a_bundle(f);
	for (int i = 0; i < 2; i++) {
		assert_int_equal(bundle_pack_path(f->dir, &options, &out[i], &f->diag), OK);
		put(f, "README.md", "changed");
		put(f, "a.rego", "package a\n"); /* Changes the mtime and inode. */
	}
	assert_true(str_eq(buf_str(&out[0]), buf_str(&out[1])));
	assert_int_equal(bundle_read_archive(f->arena, buf_str(&out[0]), &f->bundle, &f->diag), OK);
	expect_the_bundle(&f->bundle);
	assert_int_equal(file_write_atomic(arena_printf(f->arena, "%s/b.tar.gz", f->dir),
			     out[0].data, out[0].len, NULL),
	    OK);
	assert_int_equal(bundle_read_path(f->arena, arena_printf(f->arena, "%s/b.tar.gz", f->dir),
			     &f->bundle, &f->diag),
	    OK);
	expect_the_bundle(&f->bundle);
	buf_fini(&out[0]);
	buf_fini(&out[1]);
}

TEST(the_folder_with_the_manifest_is_the_root)
{
	const struct bundle_options options = { 0 };
	struct fixture *f = *state;
	const char *root, *const *above;

	put(f, "other.rego", "package other\n");
	put(f, "data.json", "{\"above\": 1}");
	put(f, "z/y.rego", "package z\n");
	put(f, "a/b/.manifest", "{\"revision\": \"r1\"}");
	put(f, "a/b/data.json", "{\"top\": 1}");
	put(f, "a/b/c/data.json", "2");
	put(f, "a/b/p.rego", "package p\n");
	assert_int_equal(read_dir(f), OK);
	assert_string_equal(f->bundle.folder, "a/b");
	assert_string_equal(f->bundle.revision, "r1");
	assert_int_equal(f->bundle.n_sources, 1);
	assert_string_equal(f->bundle.sources[0].file, "p.rego");
	expect_data(&f->bundle, "{\"c\":2,\"top\":1}");
	assert_int_equal(bundle_list_outside_root(f->arena, f->dir, &options, &root, &above), 3);
	assert_true(str_ends_with(str_from_c(root), STR("/a/b")));
	assert_true(str_ends_with(str_from_c(above[0]), STR("/data.json")));
	assert_true(str_ends_with(str_from_c(above[2]), STR("/z/y.rego")));

	/* Two manifests make the root ambiguous. */
	put(f, "z/.manifest", "{}");
	assert_int_equal(read_dir(f), ERR_REFUSED);
	assert_non_null(strstr(f->diag.text, "in multiple directories"));
	assert_non_null(strstr(f->diag.text, "/a/b/.manifest\" and \""));
}

TEST(the_manifest_of_an_archive_is_at_its_top)
{
	static const char *const names[] = { "b/.manifest", "b/patch.json" };
	struct fixture *f = *state;

	for (size_t i = 0; i < ARRAY_LEN(names); i++) {
		buf_clear(&f->tar);
		tar_add_c(f, names[i], "{}");
		tar_add_c(f, "b/p.rego", "package p\n");
		assert_int_equal(read_tar(f), ERR_REFUSED);
		assert_string_equal(f->diag.text,
		    arena_printf(f->arena, "bundle file \"%s\" must be at the bundle root",
			names[i]));
	}
}

/* Go's gzip reader would parse trailing padding as another stream and fail. */
TEST(archive_has_no_trailing_padding)
{
	const struct bundle_options options = { .unverified = true };
	struct fixture *f = *state;
	struct buf out = { 0 };

	put(f, "p.rego", "package p\n");
	assert_int_equal(bundle_pack_path(f->dir, &options, &out, &f->diag), OK);
	assert_in_range(out.len, 50, 500);
	/* The last four bytes are the uncompressed size, a multiple of the tar
	 * block size. */
	assert_int_equal(out.data[out.len - 4] & 0xff, 0);
	assert_int_not_equal(out.data[out.len - 3], 0);
	buf_fini(&out);
}

/* A reader that stops after the first archive would miss the second. */
TEST(concatenated_archives_are_read)
{
	const struct bundle_options options = { .unverified = true };
	struct fixture *f = *state;
	struct buf out = { 0 };

	put(f, "p.rego", "package p\n");
	assert_int_equal(bundle_pack_path(f->dir, &options, &out, &f->diag), OK);
	assert_int_equal(bundle_pack_path(f->dir, &options, &out, &f->diag), OK);
	assert_int_equal(bundle_read_archive(f->arena, buf_str(&out), &f->bundle, &f->diag),
	    ERR_REFUSED);
	assert_string_equal(f->diag.text, "duplicate path in the bundle");
	buf_fini(&out);
}

TEST(paths_of_other_tools_are_understood)
{
	struct fixture *f = *state;

	tar_add(f, "./", '5', "", 0);
	tar_add_c(f, "./a.rego", "package a");
	tar_add_c(f, "/b.rego", "package b"); /* As `opa build` writes it. */
	assert_int_equal(read_tar(f), OK);
	assert_int_equal(f->bundle.n_sources, 2);
	assert_string_equal(f->bundle.sources[0].file, "a.rego");
	assert_string_equal(f->bundle.sources[1].file, "b.rego");
}

TEST(paths_that_leave_the_bundle_are_refused)
{
	static const char *const paths[] = {
		"../x.rego",
		"a/../../x.rego",
		"a/..",
		"//etc/x.rego",
		"a//b.rego",
		"a/./b.rego",
		"..",
		"a\\b.rego",
		"a\nb.rego",
		"/../x.rego",
		"1/2/3/4/5/6/7/8/9/0/1/2/3/4/5/6/7/8/9/0/1/2/3/4/5/6/7/8/9/0/1/2/x",
	};
	struct fixture *f = *state;

	for (size_t i = 0; i < ARRAY_LEN(paths); i++) {
		buf_clear(&f->tar);
		tar_add_c(f, paths[i], "package a");
		if (read_tar(f) != ERR_REFUSED)
			fail_msg("accepted: %s", paths[i]);
	}
}

static void
link_to(struct fixture *f, const char *target, const char *name)
{
	assert_int_equal(symlink(target, arena_printf(f->arena, "%s/%s", f->dir, name)), 0);
}

TEST(links_and_devices_are_refused)
{
	struct fixture *f = *state;

	for (const char *type = "12346"; *type != '\0'; type++) {
		buf_clear(&f->tar);
		tar_add_c(f, "x.rego", "package x");
		tar_add(f, "y.rego", *type, "", 0);
		if (read_tar(f) != ERR_REFUSED)
			fail_msg("type %c was accepted", *type);
		assert_string_equal(f->diag.file, "y.rego");
	}
	put(f, "x.rego", "package x");
	link_to(f, "x.rego", "README.md");
	assert_int_equal(read_dir(f), OK);
	link_to(f, "x.rego", "inside.rego");
	assert_int_equal(read_dir(f), OK);
	link_to(f, "/etc/passwd", "y.rego");
	assert_int_equal(read_dir(f), ERR_REFUSED);
	assert_string_equal(f->diag.file, "y.rego");
}

TEST(file_links_are_followed_only_on_request)
{
	const struct bundle_options options = { .unverified = true, .links = true };
	struct fixture *f = *state;

	put(f, "x.rego", "package x");
	put(f, ".hidden", "package y");
	link_to(f, ".hidden", "y.rego");
	assert_int_equal(read_dir(f), ERR_REFUSED);
	f->diag = (struct diag){ 0 };
	assert_int_equal(bundle_read_with(f->arena, f->dir, &options, &f->bundle, &f->diag), OK);
	assert_int_equal(f->bundle.n_sources, 2);
	link_to(f, ".", "more");
	assert_int_equal(bundle_read_with(f->arena, f->dir, &options, &f->bundle, &f->diag),
	    ERR_REFUSED);
	assert_string_equal(f->diag.file, "more");
}

TEST(a_link_to_a_folder_is_refused)
{
	struct fixture *f = *state;

	put(f, "x.rego", "package x");
	link_to(f, ".", "more");
	assert_int_equal(read_dir(f), ERR_REFUSED);
	assert_string_equal(f->diag.file, "more");
}

TEST(duplicate_path_is_refused)
{
	struct fixture *f = *state;

	tar_add_c(f, "a.rego", "package a");
	tar_add_c(f, "./a.rego", "package b");
	assert_int_equal(read_tar(f), ERR_REFUSED);
	assert_string_equal(f->diag.text, "duplicate path in the bundle");
}

TEST(a_hundred_thousand_files_are_too_many)
{
	struct fixture *f = *state;
	char name[32];

	for (int i = 0; i < 100000; i++) {
		snprintf(name, sizeof(name), "%d.txt", i);
		tar_add(f, name, '0', "", 0);
	}
	assert_int_equal(read_tar(f), ERR_LIMIT);
	assert_string_equal(f->diag.text, "the bundle has more than 10000 files");
	buf_clear(&f->tar);
	for (int i = 0; i <= BUNDLE_ENTRIES_MAX; i++)
		tar_add(f, "d/", '5', "", 0);
	assert_int_equal(read_tar(f), ERR_LIMIT);
}

TEST(decompression_bomb_hits_the_limit)
{
	struct fixture *f = *state;
	struct bundle_files files = { .arena = f->arena };
	size_t len = BUNDLE_FILE_BYTES_MAX;
	char *zeros = arena_zalloc(f->arena, len + 1);
	struct buf out = { 0 };

	bundle_files_add(&files, "big.rego", str_from(zeros, len + 1));
	assert_int_equal(bundle_pack(&files, &out, &f->diag), OK);
	assert_true(out.len < 100000);
	assert_int_equal(bundle_read_archive(f->arena, buf_str(&out), &f->bundle, &f->diag),
	    ERR_LIMIT);
	assert_string_equal(f->diag.file, "big.rego");

	files.list.n = 0;
	for (int i = 0; i < 5; i++)
		bundle_files_add(&files, arena_printf(f->arena, "%d.rego", i),
		    str_from(zeros, len));
	buf_clear(&out);
	assert_int_equal(bundle_pack(&files, &out, &f->diag), OK);
	assert_int_equal(bundle_read_archive(f->arena, buf_str(&out), &f->bundle, &f->diag),
	    ERR_LIMIT);
	assert_string_equal(f->diag.text,
	    "the bundle's files are larger than 67108864 bytes in total");
	buf_fini(&out);
}

TEST(invalid_archive_is_refused)
{
	struct fixture *f = *state;

	assert_int_equal(bundle_read_archive(f->arena, STR("garbage"), &f->bundle, &f->diag),
	    ERR_SYNTAX);
	assert_int_equal(bundle_read_archive(f->arena, STR("\x1f\x8b\x08"), &f->bundle, &f->diag),
	    ERR_SYNTAX);
	tar_add_c(f, "a.txt", "nothing of a bundle");
	assert_int_equal(read_tar(f), ERR_REFUSED);
}

/* Reads a one-file archive that is gzipped `times` times. */
static enum err
read_packed(struct fixture *f, unsigned times)
{
	struct archive *a = archive_write_new();
	struct archive_entry *entry = archive_entry_new();
	char bytes[20000];
	size_t len = 0;

	for (unsigned i = 0; i < times; i++)
		assert_int_equal(archive_write_add_filter_gzip(a), ARCHIVE_OK);
	assert_int_equal(archive_write_set_format_ustar(a), ARCHIVE_OK);
	assert_int_equal(archive_write_open_memory(a, bytes, sizeof(bytes), &len), ARCHIVE_OK);
	archive_entry_set_pathname(entry, "data.json");
	archive_entry_set_filetype(entry, AE_IFREG);
	archive_entry_set_size(entry, 2);
	assert_int_equal(archive_write_header(a, entry), ARCHIVE_OK);
	assert_int_equal(archive_write_data(a, "{}", 2), 2);
	assert_int_equal(archive_write_close(a), ARCHIVE_OK);
	archive_entry_free(entry);
	archive_write_free(a);
	return bundle_read_archive(f->arena, str_from(bytes, len), &f->bundle, &f->diag);
}

TEST(nested_gzip_is_refused)
{
	assert_int_equal(read_packed(*state, 0), OK);
	assert_int_equal(read_packed(*state, 1), OK);
	assert_int_equal(read_packed(*state, 2), ERR_SYNTAX);
}

TEST(data_errors_name_file_and_position)
{
	struct fixture *f = *state;

	put(f, "a/data.json", "{\n \"x\": }");
	assert_int_equal(read_dir(f), ERR_SYNTAX);
	assert_string_equal(f->diag.file, "a/data.json");
	assert_int_equal(f->diag.row, 2);
	put(f, "a/data.json", "{}");
	put(f, "data.yaml", "a: *x\n");
	assert_int_equal(read_dir(f), ERR_SYNTAX);
	assert_string_equal(f->diag.file, "data.yaml");
	put(f, "data.yaml", "[1]\n");
	assert_int_equal(read_dir(f), ERR_REFUSED);
}

TEST(conflicting_data_is_refused)
{
	struct fixture *f = *state;

	put(f, "data.json", "{\"a\": {\"x\": 1}}");
	put(f, "a/data.json", "{\"y\": 2}");
	assert_int_equal(read_dir(f), OK);
	expect_data(&f->bundle, "{\"a\":{\"x\":1,\"y\":2}}");
	put(f, "a/data.yaml", "x: 2\n");
	assert_int_equal(read_dir(f), ERR_REFUSED);
	assert_string_equal(f->diag.text, "data/a/x has conflicting values");
}

TEST(data_outside_the_roots_is_refused)
{
	struct fixture *f = *state;

	put(f, ".manifest", "{\"roots\": [\"a/b\", \"/c/\"]}");
	put(f, "data.json", "{\"a\": {\"b\": 1}, \"c\": {\"d\": 2}}");
	assert_int_equal(read_dir(f), OK);
	assert_true(bundle_covers(&f->bundle, "a/b/c"));
	assert_false(bundle_covers(&f->bundle, "a/bc"));
	assert_false(bundle_covers(&f->bundle, "a"));
	put(f, "data.json", "{\"a\": {\"b\": 1, \"z\": 3}}");
	assert_int_equal(read_dir(f), ERR_REFUSED);
	assert_string_equal(f->diag.text, "data/a/z is outside the manifest's roots");
}

TEST(the_manifest_is_checked)
{
	static const struct {
		const char *text;
		enum err e;
	} cases[] = {
		{ "{\"a\": }", ERR_SYNTAX },
		{ "[]", ERR_REFUSED },
		{ "{\"revision\": 1}", ERR_REFUSED },
		{ "{\"roots\": \"a\"}", ERR_REFUSED },
		{ "{\"roots\": [1]}", ERR_REFUSED },
		{ "{\"roots\": [\"a\", \"a/b\"]}", ERR_REFUSED },
		{ "{\"roots\": [\"\", \"b\"]}", ERR_REFUSED },
		{ "{\"rego_version\": 3}", ERR_REFUSED },
		{ "{\"rego_version\": \"1\"}", ERR_REFUSED },
		{ "{\"file_rego_versions\": {\"/a\": 3}}", ERR_REFUSED },
		{ "{\"metadata\": []}", ERR_REFUSED },
		{ "{\"metadata\": {\"regent\": 1}}", ERR_REFUSED },
		{ "{\"metadata\": {\"regent\": {\"scaling\": \"a b\"}}}", ERR_REFUSED },
		{ "{\"metadata\": {\"regent\": {\"circuit\": \"a..b\"}}}", ERR_REFUSED },
		{ "{\"metadata\": {\"regent\": {\"circuit\": 7}}}", ERR_REFUSED },
	};
	struct fixture *f = *state;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		put(f, ".manifest", cases[i].text);
		if (read_dir(f) != cases[i].e)
			fail_msg("wrong outcome: %s", cases[i].text);
		assert_string_equal(f->diag.file, ".manifest");
		assert_true(f->diag.text[0] != '\0');
	}
}

TEST(entry_points_and_versions_come_from_the_manifest)
{
	struct fixture *f = *state;

	put(f, "a.rego", "package a");
	put(f, "lib/old.rego", "package old");
	put(f, "lib/deep/new.rego", "package new");
	put(f, ".manifest",
	    "{\"rego_version\": 1, \"file_rego_versions\": {\"/lib/*.rego\": 0}, \"metadata\": "
	    "{\"regent\": {\"scaling\": \"data.my.scale_1\", \"circuit\": \"my/circuit\"}}}");
	assert_int_equal(read_dir(f), OK);
	assert_string_equal(f->bundle.scaling, "data.my.scale_1");
	assert_string_equal(f->bundle.circuit, "data.my.circuit");
	assert_string_equal(f->bundle.sources[1].file, "lib/deep/new.rego");
	assert_int_equal(f->bundle.sources[0].version, REGO_V1);
	assert_int_equal(f->bundle.sources[1].version, REGO_V0);
	assert_int_equal(f->bundle.sources[2].version, REGO_V0);
}

/* As in OPA, the first matching pattern in sorted order wins, and `*` also
 * matches slashes. */
TEST(patterns_select_rego_versions)
{
	static const struct {
		const char *manifest;
		enum rego_version a, deep;
		bool a_stated, deep_stated;
	} cases[] = {
		{ "{}", REGO_V1, REGO_V1, false, false },
		{ "{\"rego_version\": 2}", REGO_V2, REGO_V2, true, true },
		{ "{\"rego_version\": 2, \"file_rego_versions\": {\"/lib/*\": 0}}", REGO_V2,
		    REGO_V0, true, true },
		{ "{\"file_rego_versions\": {\"*new.rego\": 2}}", REGO_V1, REGO_V2, false, true },
		{ "{\"file_rego_versions\": {\"a.rego\": 0, \"lib/**\": 0}}", REGO_V1, REGO_V1,
		    false, false },
		{ "{\"file_rego_versions\": {\"/?.rego\": 0, \"/{lib,x}/deep/[m-o]e*\": 2, "
		  "\"/lib/**\": 0, \"/*\": 1}}",
		    REGO_V1, REGO_V1, true, true },
		{ "{\"file_rego_versions\": {\"/?.rego\": 0, \"/{lib,x}/deep/[m-o]e*\": 2}}",
		    REGO_V0, REGO_V2, true, true },
	};
	struct fixture *f = *state;

	put(f, "a.rego", "package a");
	put(f, "lib/deep/new.rego", "package new");
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		put(f, ".manifest", cases[i].manifest);
		assert_int_equal(read_dir(f), OK);
		assert_int_equal(f->bundle.sources[0].version, cases[i].a);
		assert_int_equal(f->bundle.sources[1].version, cases[i].deep);
		assert_int_equal(f->bundle.version_stated[0], cases[i].a_stated);
		assert_int_equal(f->bundle.version_stated[1], cases[i].deep_stated);
	}
	put(f, ".manifest", "{\"file_rego_versions\": {\"/a/[\": 1}}");
	assert_int_equal(read_dir(f), ERR_REFUSED);
	assert_string_equal(f->diag.file, ".manifest");
}
