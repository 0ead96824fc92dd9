/* Tests of bundle signatures and delta bundles. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "opa/bundle/bundle.h"
#include "base/jws.h"
#include "unit/harness.h"

/* -- JWS -- */

TEST_WITH(base64url_round_trips, NULL, NULL)
{
	struct buf text = { 0 }, back = { 0 };
	char bytes[64];

	for (size_t len = 0; len <= sizeof(bytes); len++) {
		for (size_t i = 0; i < len; i++)
			bytes[i] = (char)(i * 37 + len);
		buf_clear(&text);
		buf_clear(&back);
		jws_encode(str_from(bytes, len), &text);
		assert_null(memchr(text.data == NULL ? "" : text.data, '=', text.len));
		assert_int_equal(jws_decode(buf_str(&text), &back), OK);
		assert_true(str_eq(buf_str(&back), str_from(bytes, len)));
	}
	assert_int_equal(jws_decode(STR("a"), &back), ERR_SYNTAX);
	assert_int_equal(jws_decode(STR("a+bc"), &back), ERR_SYNTAX);
	assert_int_equal(jws_decode(STR("ab=="), &back), ERR_SYNTAX);
	buf_fini(&text);
	buf_fini(&back);
}

TEST_WITH(hmac_matches_rfc_7515, NULL, NULL)
{
	/* Appendix A.1, with the key as bytes. */
	static const char input[] =
	    "eyJ0eXAiOiJKV1QiLA0KICJhbGciOiJIUzI1NiJ9."
	    "eyJpc3MiOiJqb2UiLA0KICJleHAiOjEzMDA4MTkzODAsDQogImh0dHA6Ly9leGFt"
	    "cGxlLmNvbS9pc19yb290Ijp0cnVlfQ";
	struct buf key = { 0 }, mac = { 0 }, text = { 0 };

	assert_int_equal(jws_decode(STR("AyM1SysPpbyDfgZld3umj1qzKObwVMkoqQ-"
					"EstJQLr_T-1qS0gZH75aKtMN3Yj0iPS4hcgUuTwjAzZr1Z9CAow"),
			     &key),
	    OK);
	assert_int_equal(jws_sign(jws_alg_find(STR("HS256")), buf_str(&key), str_from_c(input),
			     &mac, NULL),
	    OK);
	jws_encode(buf_str(&mac), &text);
	assert_string_equal(buf_cstr(&text), "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk");
	buf_fini(&key);
	buf_fini(&mac);
	buf_fini(&text);
}

TEST_WITH(a_key_of_another_kind_is_refused, NULL, NULL)
{
	/* The Ed25519 example key from RFC 8410. */
	static const char ed25519[] =
	    "-----BEGIN PRIVATE KEY-----\n"
	    "MC4CAQAwBQYDK2VwBCIEINTuctv5E1hK1bbY8fdp+K06/nwoy/HU++CXqI9EdVhC\n"
	    "-----END PRIVATE KEY-----\n";
	static const char *const others[] = { "RS256", "PS512", "ES256", "ES512" };
	struct buf sig = { 0 };
	struct diag diag;

	for (size_t i = 0; i < ARRAY_LEN(others); i++) {
		assert_int_equal(jws_sign(jws_alg_find(str_from_c(others[i])), str_from_c(ed25519),
				     STR("text"), &sig, &diag),
		    ERR_REFUSED);
		assert_non_null(strstr(diag.text, others[i]));
	}
	assert_int_equal(jws_sign(jws_alg_find(STR("EdDSA")), STR("no key"), STR("text"), &sig,
			     &diag),
	    ERR_REFUSED);
	assert_int_equal(jws_sign(jws_alg_find(STR("EdDSA")), str_from_c(ed25519), STR("text"),
			     &sig, &diag),
	    OK);
	assert_int_equal(jws_verify(jws_alg_find(STR("EdDSA")), str_from_c(ed25519), STR("text"),
			     buf_str(&sig), &diag),
	    OK);
	assert_int_equal(jws_verify(jws_alg_find(STR("EdDSA")), str_from_c(ed25519), STR("Text"),
			     buf_str(&sig), &diag),
	    ERR_REFUSED);
	assert_null(jws_alg_find(STR("none")));
	buf_fini(&sig);
}

/* -- Signed bundles -- */

struct fixture {
	struct arena *arena;
	char dir[64];
	struct diag diag;
};

static int
setup(void **state)
{
	struct fixture *f = mem_zalloc(sizeof(*f));

	f->arena = arena_new();
	strcpy(f->dir, "/tmp/regent-signature-XXXXXX");
	assert_non_null(mkdtemp(f->dir));
	*state = f;
	return 0;
}

static int
teardown(void **state)
{
	struct fixture *f = *state;

	(void)file_remove_tree(f->dir, NULL);
	arena_free(f->arena);
	mem_free(f);
	return 0;
}

TEST_FIXTURE(setup, teardown);

static const char *
at(struct fixture *f, const char *path)
{
	return arena_printf(f->arena, "%s/%s", f->dir, path);
}

static void
put(struct fixture *f, const char *path, struct str text)
{
	assert_int_equal(file_write_atomic(at(f, path), text.p, text.len, NULL), OK);
}

static const struct bundle_signer signer = {
	.alg = "HS256", .key = { "secret", 6 }, .claims = { .tag = VALUE_UNDEFINED }
};
static const struct bundle_verifier verifier = { .alg = "HS256", .key = { "secret", 6 } };

static void
sign(struct fixture *f)
{
	const char *path = f->dir;
	struct buf out = { 0 };

	assert_int_equal(bundle_sign_paths(&path, 1, &signer, &out, &f->diag), OK);
	put(f, ".signatures.json", buf_str(&out));
	buf_fini(&out);
}

static enum err
read_as(struct fixture *f, const struct bundle_verifier *v)
{
	const struct bundle_options options = { .verifier = v };
	struct bundle bundle;

	return bundle_read_with(f->arena, f->dir, &options, &bundle, &f->diag);
}

TEST(tampered_bundle_is_refused)
{
	struct fixture *f = *state;

	put(f, "p.rego", STR("package p\nx := 1\n"));
	put(f, "data.json", STR("{\"b\": [1.0, \"<\"], \"a\": {}}"));
	put(f, "note.txt", STR("anything"));
	assert_int_equal(read_as(f, &verifier), ERR_REFUSED);
	assert_non_null(strstr(f->diag.text, "missing .signatures.json"));
	sign(f);
	assert_int_equal(read_as(f, &verifier), OK);
	assert_int_equal(read_as(f, NULL), ERR_REFUSED);
	assert_string_equal(f->diag.text, "verification key not provided");

	/* Reformatting a document does not change its digest. */
	put(f, "data.json", STR("{\"a\":{},\n\"b\":[1.0,\"\\u003c\"]}\n"));
	assert_int_equal(read_as(f, &verifier), OK);
	put(f, "data.json", STR("{\"a\":{},\"b\":[1,\"<\"]}"));
	assert_int_equal(read_as(f, &verifier), ERR_REFUSED);
	assert_non_null(strstr(f->diag.text, "data.json: digest mismatch"));
	sign(f);
	put(f, "new.rego", STR("package q\n"));
	assert_int_equal(read_as(f, &verifier), ERR_REFUSED);
	assert_non_null(strstr(f->diag.text, "not included in bundle"));
	assert_int_equal(unlink(at(f, "new.rego")), 0);
	assert_int_equal(unlink(at(f, "note.txt")), 0);
	assert_int_equal(read_as(f, &verifier), ERR_REFUSED);
	assert_non_null(strstr(f->diag.text, "not found in the target"));
}

TEST(wrong_key_scope_or_algorithm_is_refused)
{
	struct fixture *f = *state;
	const struct bundle_verifier wrong[] = {
		{ .alg = "HS256", .key = STR("Secret") },
		{ .alg = "HS512", .key = STR("secret") },
		{ .alg = "RS256", .key = STR("secret") },
		{ .alg = "none", .key = STR("secret") },
		{ .alg = "HS256", .key = STR("secret"), .scope = "write" },
	};

	put(f, "p.rego", STR("package p\n"));
	sign(f);
	for (size_t i = 0; i < ARRAY_LEN(wrong); i++)
		assert_int_equal(read_as(f, &wrong[i]), ERR_REFUSED);
	assert_string_equal(f->diag.text, "scope mismatch");
}

TEST(files_may_be_excluded_from_verification)
{
	struct fixture *f = *state;
	const char *pattern = "*.txt";
	struct bundle_verifier some = verifier;

	put(f, "p.rego", STR("package p\n"));
	put(f, "note.txt", STR("old"));
	sign(f);
	put(f, "note.txt", STR("new"));
	assert_int_equal(read_as(f, &some), ERR_REFUSED);
	some.exclude = &pattern;
	some.n_exclude = 1;
	assert_int_equal(read_as(f, &some), OK);
}

/* A signature does not depend on the bundle's location. */
TEST(a_signed_folder_may_be_moved)
{
	struct fixture *f = *state;
	const struct bundle_options options = { .verifier = &verifier };
	struct bundle bundle;

	assert_int_equal(mkdir(at(f, "a"), 0755), 0);
	assert_int_equal(mkdir(at(f, "a/sub"), 0755), 0);
	put(f, "a/sub/p.rego", STR("package p\n"));
	put(f, "a/.manifest", STR("{}"));
	sign(f); /* Signs the bundle rooted at a/. */
	assert_int_equal(rename(at(f, ".signatures.json"), at(f, "a/.signatures.json")), 0);
	assert_int_equal(read_as(f, &verifier), OK);
	assert_int_equal(rename(at(f, "a"), at(f, "b")), 0);
	assert_int_equal(bundle_read_with(f->arena, at(f, "b"), &options, &bundle, &f->diag), OK);
	put(f, "b/sub/p.rego", STR("package q\n"));
	assert_int_equal(read_as(f, &verifier), ERR_REFUSED);
}

/* Packing drops the files that are signed but not part of the bundle. */
TEST(packing_uses_the_verified_files)
{
	struct fixture *f = *state;
	const struct bundle_options options = { .verifier = &verifier };
	struct buf out = { 0 };
	struct bundle bundle;

	put(f, "p.rego", STR("package p\n"));
	put(f, ".hidden.rego", STR("package hidden\n"));
	put(f, "note.txt", STR("anything"));
	assert_int_equal(bundle_pack_path(f->dir, &options, &out, &f->diag), ERR_REFUSED);
	assert_int_equal(out.len, 0);
	sign(f);
	assert_int_equal(bundle_pack_path(f->dir, &options, &out, &f->diag), OK);
	assert_int_equal(bundle_read_archive(f->arena, buf_str(&out), &bundle, &f->diag), OK);
	assert_int_equal(bundle.n_sources, 1);
	assert_string_equal(bundle.sources[0].file, "p.rego");
	assert_false(value_defined(bundle.signatures));
	put(f, "more.rego", STR("package p\n"));
	buf_clear(&out);
	assert_int_equal(bundle_pack_path(f->dir, &options, &out, &f->diag), ERR_REFUSED);
	buf_fini(&out);
}

TEST(several_bundles_are_placed_below_their_paths)
{
	static const struct {
		const char *path, *place;
	} cases[] = {
		{ "./a//b/", "a/b" },
		{ "/tmp/a", "/tmp/a" },
		{ ".", "." },
	};
	struct fixture *f = *state;
	struct bundle_prefixes prefixes = { 0 };
	const char *place;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		assert_int_equal(bundle_assign_prefix(f->arena, &prefixes, cases[i].path, &place,
				     &f->diag),
		    OK);
		assert_string_equal(place, cases[i].place);
	}
	assert_string_equal(bundle_path_in(f->arena, "/tmp/a", "p.rego"), "tmp/a/p.rego");
	assert_int_equal(bundle_assign_prefix(f->arena, &prefixes, "a/b", &place, &f->diag),
	    ERR_REFUSED);
	assert_string_equal(f->diag.text,
	    "bundles \"./a//b/\" and \"a/b\" would both be placed under \"a/b\"");
	assert_int_equal(bundle_assign_prefix(f->arena, &prefixes, "../x", &place, &f->diag), OK);
	assert_null(strstr(place, ".."));
	assert_true(str_ends_with(str_from_c(place), STR("/x")));
}

TEST(malformed_signature_is_refused)
{
	static const char *const texts[] = {
		"",
		"[]",
		"{}",
		"{\"signatures\": []}",
		"{\"signatures\": [1]}",
		"{\"signatures\": [\"a.b\"]}",
		"{\"signatures\": [\"a.b.c\", \"a.b.c\"]}",
		"{\"signatures\": [\"a.b.c.d\"]}",
		"{\"signatures\": [\"..\"]}",
		"{\"signatures\": [\"!.!.!\"]}",
		"{\"signatures\": [\"e30.e30.e30\"], \"plugin\": \"other\"}",
	};
	struct fixture *f = *state;

	put(f, "p.rego", STR("package p\n"));
	for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
		put(f, ".signatures.json", str_from_c(texts[i]));
		assert_int_not_equal(read_as(f, &verifier), OK);
	}
}

TEST(a_bundle_that_is_written_twice_has_the_same_bytes)
{
	struct fixture *f = *state;
	const struct rego_source sources[] = {
		{ "b/q.rego", STR("package q\n"), REGO_V1 },
		{ "a/p.rego", STR("package p\n"), REGO_V1 },
	};
	const struct bundle_parts parts = { .sources = sources,
		.n_sources = ARRAY_LEN(sources),
		.data = value_object_from(NULL, 0),
		.manifest = value_object_from(NULL, 0),
		.signer = &signer };
	const struct bundle_options options = { .verifier = &verifier };
	struct buf one = { 0 }, two = { 0 };
	struct bundle bundle;

	assert_int_equal(bundle_write(&parts, &one, &f->diag), OK);
	assert_int_equal(bundle_write(&parts, &two, &f->diag), OK);
	assert_true(str_eq(buf_str(&one), buf_str(&two)));
	put(f, "x.tar.gz", buf_str(&one));
	assert_int_equal(bundle_read_with(f->arena, at(f, "x.tar.gz"), &options, &bundle, &f->diag),
	    OK);
	assert_int_equal(bundle.n_sources, 2);
	assert_string_equal(bundle.sources[0].file, "a/p.rego");
	buf_fini(&one);
	buf_fini(&two);
}

/* -- Delta bundles -- */

static struct value
json(struct fixture *f, const char *text)
{
	struct value v;

	assert_int_equal(value_from_json(f->arena, str_from_c(text), NULL, &v, NULL), OK);
	return v;
}

static enum err
patch(struct fixture *f, const char *before, const char *operations, struct buf *out)
{
	const struct bundle_options options = { .unverified = true, .delta = true };
	struct value data = json(f, before);
	struct bundle bundle;
	enum err e;

	put(f, "patch.json", str_from_c(arena_printf(f->arena, "{\"data\": [%s]}", operations)));
	e = bundle_read_with(f->arena, f->dir, &options, &bundle, &f->diag);
	if (e == OK)
		e = bundle_patch(f->arena, bundle.patch, &data, &f->diag);
	buf_clear(out);
	value_to_json(data, 0, out);
	return e;
}

TEST(operations_apply_in_order)
{
	static const struct {
		const char *before, *operations, *after;
	} cases[] = {
		{ "{}", "{\"op\":\"upsert\",\"path\":\"/a/b\",\"value\":1}", "{\"a\":{\"b\":1}}" },
		{ "{\"a\":{\"b\":1}}",
		    "{\"op\":\"replace\",\"path\":\"a/b\",\"value\":[2]},"
		    "{\"op\":\"upsert\",\"path\":\"a/b/-\",\"value\":3},"
		    "{\"op\":\"upsert\",\"path\":\"a/b/0\",\"value\":1}",
		    "{\"a\":{\"b\":[1,2,3]}}" },
		{ "{\"a\":{\"b\":1,\"c\":2}}", "{\"op\":\"remove\",\"path\":\"/a/b\"}",
		    "{\"a\":{\"c\":2}}" },
		{ "{\"a\":[1,{\"x\":2},3]}",
		    "{\"op\":\"remove\",\"path\":\"/a/0\"},"
		    "{\"op\":\"replace\",\"path\":\"/a/0/x\",\"value\":9}",
		    "{\"a\":[{\"x\":9},3]}" },
		{ "{}", "{\"op\":\"upsert\",\"path\":\"/a~1b~0\",\"value\":1}", "{\"a/b~\":1}" },
	};
	struct fixture *f = *state;
	struct buf out = { 0 };

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		assert_int_equal(patch(f, cases[i].before, cases[i].operations, &out), OK);
		assert_string_equal(buf_cstr(&out), cases[i].after);
	}
	buf_fini(&out);
}

TEST(missing_path_leaves_data_unchanged)
{
	static const char *const operations[] = {
		"{\"op\":\"remove\",\"path\":\"/x\"}",
		"{\"op\":\"replace\",\"path\":\"/x\",\"value\":1}",
		"{\"op\":\"upsert\",\"path\":\"/n/x\",\"value\":1}",
		"{\"op\":\"upsert\",\"path\":\"/l/9\",\"value\":1}",
		"{\"op\":\"remove\",\"path\":\"/l/-\"}",
		"{\"op\":\"remove\",\"path\":\"/l/01x\"}",
		("{\"op\":\"upsert\",\"path\":\"/a\",\"value\":1},"
		 "{\"op\":\"remove\",\"path\":\"/b\"}"),
	};
	struct fixture *f = *state;
	struct buf out = { 0 };

	for (size_t i = 0; i < ARRAY_LEN(operations); i++) {
		assert_int_equal(patch(f, "{\"l\":[1],\"n\":5}", operations[i], &out),
		    ERR_NOTFOUND);
		assert_string_equal(buf_cstr(&out), "{\"l\":[1],\"n\":5}");
	}
	buf_fini(&out);
}

TEST(invalid_patch_is_refused)
{
	static const char *const operations[] = {
		"1",
		"{}",
		"{\"op\":\"move\",\"path\":\"/a\"}",
		"{\"op\":\"remove\"}",
		"{\"op\":\"remove\",\"path\":\"/\"}",
		"{\"op\":\"remove\",\"path\":1}",
		"{\"op\":\"remove\",\"path\":\"/elsewhere/b\"}",
	};
	struct fixture *f = *state;
	struct bundle bundle;
	struct buf out = { 0 };

	put(f, ".manifest", STR("{\"roots\": [\"a\"]}"));
	for (size_t i = 0; i < ARRAY_LEN(operations); i++)
		assert_int_equal(patch(f, "{\"a\":{\"b\":1}}", operations[i], &out), ERR_REFUSED);
	assert_int_equal(patch(f, "{\"a\":{\"b\":1}}", "{\"op\":\"remove\",\"path\":\"/a/b\"}",
			     &out),
	    OK);
	/* A caller that expects a snapshot bundle rejects a delta. */
	assert_int_equal(bundle_read_dir(f->arena, f->dir, &bundle, &f->diag), ERR_REFUSED);
	put(f, "p.rego", STR("package a\n"));
	assert_int_equal(patch(f, "{}", "{\"op\":\"upsert\",\"path\":\"/a/b\",\"value\":1}", &out),
	    ERR_REFUSED);
	buf_fini(&out);
}
