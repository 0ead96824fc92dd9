/* Tests the if_revision precondition on every mutating command. */
#include "common.h"

TEST_FIXTURE(setup, teardown);

#define A "eu/p/d/a"
#define C "eu/p/circuit/c"
#define KEY "\"pem\":\"-----BEGIN PUBLIC KEY-----\",\"alg\":\"ES256\""

/* Creates one object of each kind, all at nonzero revisions. */
static void
make_all(struct fixture *f)
{
	put_target(f, A, 1, 9);
	put_circuit(f, C);
	push(f, "eu", 'a', true);
	push(f, "eu", 'b', true);
	puts_document(f, "eu", "x", "{}");
	does(f, STATE_GRANT_ROLE,
	    json(f,
		"{\"principal\":\"ann\",\"region\":\"eu\","
		"\"role\":\"viewer\"}"));
	does(f, STATE_ADD_SIGNING_KEY, json(f, "{\"name\":\"k\",\"region\":\"eu\"," KEY "}"));
	does(f, STATE_SET_BUNDLE_SOURCE,
	    json(f,
		"{\"region\":\"eu\",\"url\":"
		"\"http://a/\",\"every_ns\":60000000000}"));
	does(f, STATE_REGISTER_AGENT, json(f, "{\"agent\":\"n\",\"region\":\"eu\"}"));
}

static uint64_t
at(struct fixture *f, enum state_table table, const char *key)
{
	return number_of(f, table, key, "revision");
}

/* Each command is refused for an older revision and accepted for the current one. */
TEST(every_command_checks_revision)
{
	static const struct {
		enum state_command_kind kind;
		enum state_table table;
		const char *key, *args;
	} rows[] = {
		{ STATE_PUT_TARGET, STATE_TABLE_TARGET, A,
		    "\"key\":\"" A "\",\"spec\":{\"min\":1,\"max\":9}" },
		{ STATE_OVERRIDE_TARGET, STATE_TABLE_TARGET, A,
		    "\"key\":\"" A "\",\"replicas\":3" },
		{ STATE_RELEASE_TARGET, STATE_TABLE_TARGET, A, "\"key\":\"" A "\"" },
		{ STATE_DELETE_TARGET, STATE_TABLE_TARGET, A, "\"key\":\"" A "\"" },
		{ STATE_PUT_CIRCUIT, STATE_TABLE_CIRCUIT, C,
		    "\"key\":\"" C "\",\"spec\":{\"service\":\"s\"}" },
		{ STATE_OVERRIDE_CIRCUIT, STATE_TABLE_CIRCUIT, C,
		    "\"key\":\"" C "\",\"state\":\"open\"" },
		{ STATE_RELEASE_CIRCUIT, STATE_TABLE_CIRCUIT, C, "\"key\":\"" C "\"" },
		{ STATE_DELETE_CIRCUIT, STATE_TABLE_CIRCUIT, C, "\"key\":\"" C "\"" },
		{ STATE_ROLLBACK_BUNDLE, STATE_TABLE_ACTIVE, "eu", "\"region\":\"eu\"" },
		{ STATE_ACTIVATE_BUNDLE, STATE_TABLE_ACTIVE, "eu",
		    "\"region\":\"eu\",\"version\":2" },
		{ STATE_SET_BUNDLE_SOURCE, STATE_TABLE_PULL, "eu",
		    "\"region\":"
		    "\"eu\",\"url\":\"http://a/\",\"every_ns\":60000000000" },
		{ STATE_DELETE_BUNDLE_SOURCE, STATE_TABLE_PULL, "eu", "\"region\":\"eu\"" },
		{ STATE_DELETE_BUNDLE, STATE_TABLE_ACTIVE, "eu", "\"region\":\"eu\"" },
		{ STATE_SET_DATA_SOURCE, STATE_TABLE_DATA, "eu/x",
		    "\"region\":"
		    "\"eu\",\"path\":\"x\",\"url\":\"http://a/\",\"every_ns\":"
		    "60000000000" },
		{ STATE_DELETE_DATA, STATE_TABLE_DATA, "eu/x", "\"region\":\"eu\",\"path\":\"x\"" },
		{ STATE_GRANT_ROLE, STATE_TABLE_GRANT, "ann/eu",
		    "\"principal\":\"ann\","
		    "\"region\":\"eu\",\"role\":\"admin\"" },
		{ STATE_REVOKE_ROLE, STATE_TABLE_GRANT, "ann/eu",
		    "\"principal\":\"ann\",\"region\":\"eu\"" },
		{ STATE_ADD_SIGNING_KEY, STATE_TABLE_KEY, "eu/k",
		    "\"region\":\"eu\",\"name\":\"k\"," KEY },
		{ STATE_DELETE_SIGNING_KEY, STATE_TABLE_KEY, "eu/k",
		    "\"region\":\"eu\",\"name\":\"k\"" },
		{ STATE_DELETE_AGENT, STATE_TABLE_AGENT, "n", "\"agent\":\"n\"" },
	};
	struct fixture *f = *state;

	make_all(f);
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		uint64_t revision = at(f, rows[i].table, rows[i].key);
		const struct state_result *r = apply(f, rows[i].kind,
		    json(f, "{%s,\"if_revision\":%llu}", rows[i].args,
			(unsigned long long)revision - 1));
		char want[64];

		snprintf(want, sizeof(want), "is at revision %llu, not %llu",
		    (unsigned long long)revision, (unsigned long long)revision - 1);
		if (r->code != ERR_CONFLICT || strstr(r->text, want) == NULL)
			fail_msg("%s: %s", state_command_name(rows[i].kind), r->text);
		assert_int_equal(at(f, rows[i].table, rows[i].key), revision);
		does(f, rows[i].kind,
		    json(f, "{%s,\"if_revision\":%llu}", rows[i].args,
			(unsigned long long)revision));
	}
}

/* A missing object is at revision 0, also for chunked uploads. */
TEST(revision_zero_means_absent)
{
	struct fixture *f = *state;
	const char *bundle = upload(f, 'a', 1000);
	struct value args = json(f,
	    "{\"region\":\"eu\",\"sha256\":\"%s\","
	    "\"size\":1000,\"activate\":true,\"if_revision\":0}",
	    bundle);

	does(f, STATE_PUSH_BUNDLE, args);
	assert_false(value_defined(wire_get(row_of(f, STATE_TABLE_VERSION, "eu/1"),
	    "if_revision")));
	assert_int_equal(apply(f, STATE_PUSH_BUNDLE, args)->code, ERR_CONFLICT);
	assert_int_equal(put_document(f, "eu", "x", "{}", ",\"if_revision\":0")->code, OK);
	assert_int_equal(put_document(f, "eu", "x", "[]", ",\"if_revision\":0")->code,
	    ERR_CONFLICT);
}
