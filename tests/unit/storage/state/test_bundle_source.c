/* Tests polled bundle sources and their interaction with manual changes. */
#include "common.h"

TEST_FIXTURE(setup, teardown);

static uint64_t
pull(struct fixture *f, const char *url)
{
	does(f, STATE_SET_BUNDLE_SOURCE,
	    json(f,
		"{\"region\":\"eu\",\"url\":\"%s\","
		"\"every_ns\":60000000000}",
		url));
	return status_of(f).revision;
}

static struct value
row(struct fixture *f)
{
	return row_of(f, STATE_TABLE_PULL, "eu");
}

/* Pushes a bundle of bytes `c` as fetched from the source. */
static enum err
push_fetched(struct fixture *f, char c, uint64_t revision)
{
	return apply(f, STATE_PUSH_BUNDLE,
	    json(f,
		"{\"region\":\"eu\","
		"\"sha256\":\"%s\",\"size\":1000,\"activate\":true,\"source_revision\":%llu}",
		upload(f, c, 1000), (unsigned long long)revision))
	    ->code;
}

TEST(source_records_last_fetched_digest)
{
	struct fixture *f = *state;
	const char *a = upload(f, 'a', 1000), *b = upload(f, 'b', 1000);
	uint64_t revision;

	push(f, "eu", 'a', true);
	/* The active bundle is not fetched again. */
	revision = pull(f, "http://x/");
	assert_text(row(f), "sha256", a);
	does(f, STATE_RECORD_BUNDLE_ERROR,
	    json(f,
		"{\"region\":\"eu\",\"source_revision\":%llu,"
		"\"error\":\"404\"}",
		(unsigned long long)revision));
	assert_text(wire_get(row(f), "error"), "text", "404");
	assert_int_equal(push_fetched(f, 'b', revision), OK);
	assert_text(row(f), "sha256", b);
	assert_false(value_defined(wire_get(row(f), "error")));
	/* A manual rollback leaves the source's row unchanged. */
	does(f, STATE_ROLLBACK_BUNDLE, json(f, "{\"region\":\"eu\"}"));
	assert_text(row(f), "sha256", b);
	assert_text(row_of(f, STATE_TABLE_ACTIVE, "eu"), "sha256", a);
}

TEST(only_another_url_forgets_the_last_delivery)
{
	struct fixture *f = *state;
	const char *a = upload(f, 'a', 1000), *b = upload(f, 'b', 1000);

	assert_int_equal(push_fetched(f, 'a', pull(f, "http://x/")), OK);
	push(f, "eu", 'b', true);
	pull(f, "http://x/");
	assert_text(row(f), "sha256", a);
	does(f, STATE_DELETE_BUNDLE_SOURCE, json(f, "{\"region\":\"eu\"}"));
	pull(f, "http://x/");
	assert_text(row(f), "sha256", a);
	pull(f, "http://y/");
	assert_text(row(f), "sha256", b);
}

TEST(delivery_of_an_agent_outlives_its_version)
{
	struct fixture *f = *state;

	assert_int_equal(push_fetched(f, 'a', 0), OK);
	for (int i = 0; i <= STATE_VERSIONS_MAX; i++)
		push(f, "eu", 'h', true);
	assert_false(value_defined(row_of(f, STATE_TABLE_VERSION, "eu/1")));
	assert_int_equal(push_fetched(f, 'a', 0), ERR_CONFLICT);
	/* A source that changes back has changed twice. */
	assert_int_equal(push_fetched(f, 'b', 0), OK);
	assert_int_equal(push_fetched(f, 'a', 0), OK);
}

TEST(fetch_from_replaced_source_is_refused)
{
	struct fixture *f = *state;
	uint64_t first = pull(f, "http://x/"), second = pull(f, "http://y/");

	assert_int_equal(push_fetched(f, 'a', first), ERR_CONFLICT);
	assert_int_equal(push_fetched(f, 'a', second), OK);
	does(f, STATE_DELETE_BUNDLE_SOURCE, json(f, "{\"region\":\"eu\"}"));
	assert_int_equal(push_fetched(f, 'b', second), ERR_CONFLICT);
	assert_int_equal(apply(f, STATE_DELETE_BUNDLE_SOURCE, json(f, "{\"region\":\"eu\"}"))->code,
	    ERR_NOTFOUND);
	assert_int_equal(number_of(f, STATE_TABLE_ACTIVE, "eu", "version"), 1);
}

TEST(source_is_deleted_with_bundles)
{
	struct fixture *f = *state;

	assert_int_equal(push_fetched(f, 'a', pull(f, "http://x/")), OK);
	does(f, STATE_DELETE_BUNDLE, json(f, "{\"region\":\"eu\"}"));
	assert_false(value_defined(row(f)));
	pull(f, "http://x/");
	assert_int_equal(apply(f, STATE_DELETE_REGION, json(f, "{\"region\":\"eu\"}"))->code,
	    ERR_REFUSED);
}

TEST(backup_includes_source)
{
	struct fixture *f = *state;
	struct state_backup made;
	struct str file;
	char hex[SHA256_HEX_SIZE];

	pull(f, "http://x/");
	file = backup_of(f, &made);
	assert_true(file.len <= STATE_CHUNK_SIZE);
	sha256_hex(file.p, file.len, hex);
	does(f, STATE_DELETE_BUNDLE_SOURCE, json(f, "{\"region\":\"eu\"}"));
	assert_int_equal(apply_body(f, STATE_PUT_CHUNK,
			     json(f, "{\"sha256\":\"%s\",\"chunk\":0}", STATE_RESTORE_BLOB), file)
			     ->code,
	    OK);
	does(f, STATE_RESTORE_BACKUP, json(f, "{\"sha256\":\"%s\",\"size\":%zu}", hex, file.len));
	assert_text(wire_get(row(f), "source"), "url", "http://x/");
}
