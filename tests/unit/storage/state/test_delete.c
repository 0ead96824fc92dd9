/* Tests the deletion of bundles, regions and agents. */
#include "common.h"

TEST_FIXTURE(setup, teardown);

TEST(deleting_all_bundles_leaves_other_scopes_alone)
{
	struct fixture *f = *state;

	push(f, "*", 'a', true);
	push(f, "eu", 'b', true);
	push(f, "eu", 'c', false);
	does(f, STATE_DELETE_BUNDLE, json(f, "{\"region\":\"eu\"}"));
	assert_int_equal(wire_u64_or(f->results->items[0].value, "removed", 0), 2);
	assert_int_equal(f->results->n_streams, 1);
	assert_false(value_defined(row_of(f, STATE_TABLE_VERSION, "eu/1")));
	assert_false(value_defined(row_of(f, STATE_TABLE_ACTIVE, "eu")));
	assert_true(value_defined(row_of(f, STATE_TABLE_ACTIVE, "*")));
	assert_int_equal(apply(f, STATE_DELETE_BUNDLE, json(f, "{\"region\":\"eu\"}"))->code,
	    ERR_NOTFOUND);
}

TEST(active_version_cannot_be_deleted)
{
	struct fixture *f = *state;
	const struct state_result *r;

	push(f, "eu", 'a', true);
	push(f, "eu", 'b', true);
	push(f, "eu", 'c', false);
	r = apply(f, STATE_DELETE_BUNDLE, json(f, "{\"region\":\"eu\",\"version\":2}"));
	assert_int_equal(r->code, ERR_REFUSED);
	assert_non_null(strstr(r->text, "activate another version first"));
	assert_int_equal(apply(f, STATE_DELETE_BUNDLE, json(f, "{\"region\":\"eu\",\"version\":9}"))
			     ->code,
	    ERR_NOTFOUND);
	does(f, STATE_DELETE_BUNDLE, json(f, "{\"region\":\"eu\",\"version\":3}"));
	assert_false(value_defined(row_of(f, STATE_TABLE_VERSION, "eu/3")));
	assert_true(value_defined(row_of(f, STATE_TABLE_VERSION, "eu/1")));
	/* The version number is not reused, because decisions refer to it. */
	push(f, "eu", 'd', false);
	assert_true(value_defined(row_of(f, STATE_TABLE_VERSION, "eu/4")));
	put_target(f, "eu/shop/deployment/web", 1, 2);
	push(f, "eu", 'e', false);
	assert_true(value_defined(row_of(f, STATE_TABLE_VERSION, "eu/5")));
}

TEST(only_empty_region_can_be_deleted)
{
	struct fixture *f = *state;
	const struct state_result *r;

	put_target(f, "eu/shop/deployment/web", 1, 2);
	push(f, "eu", 'a', true);
	r = apply(f, STATE_DELETE_REGION, json(f, "{\"region\":\"eu\"}"));
	assert_int_equal(r->code, ERR_REFUSED);
	assert_non_null(strstr(r->text, "regent target delete"));
	does(f, STATE_DELETE_TARGET, json(f, "{\"key\":\"eu/shop/deployment/web\"}"));
	r = apply(f, STATE_DELETE_REGION, json(f, "{\"region\":\"eu\"}"));
	assert_non_null(strstr(r->text, "regent bundle delete"));
	does(f, STATE_DELETE_BUNDLE, json(f, "{\"region\":\"eu\"}"));
	does(f, STATE_DELETE_REGION, json(f, "{\"region\":\"eu\"}"));
	assert_int_equal(apply(f, STATE_DELETE_REGION, json(f, "{\"region\":\"eu\"}"))->code,
	    ERR_NOTFOUND);
	put_target(f, "eu/shop/deployment/web", 1, 2); /* the region can be recreated */
}

TEST(agents_do_not_create_regions)
{
	struct fixture *f = *state;
	struct state_view *view;
	struct value regions;

	for (int i = 0; i < STATE_REGIONS_MAX + 5; i++)
		does(f, STATE_REGISTER_AGENT,
		    json(f, "{\"agent\":\"a%d\",\"region\":\"r%d\"}", i, i));
	put_target(f, "eu/shop/deployment/web", 1, 2);
	view = view_of(f);
	assert_int_equal(state_regions(view, f->arena, &regions, NULL), OK);
	assert_int_equal(regions.len, 1);
	state_view_close(view);
}

TEST(reregistered_agent_is_not_deleted)
{
	struct fixture *f = *state;
	uint64_t last;

	does(f, STATE_REGISTER_AGENT, json(f, "{\"agent\":\"n1\",\"region\":\"eu\"}"));
	last = number_of(f, STATE_TABLE_AGENT, "n1", "last");
	does(f, STATE_REGISTER_AGENT, json(f, "{\"agent\":\"n1\",\"region\":\"eu\"}"));
	assert_int_equal(apply(f, STATE_DELETE_AGENT,
			     json(f, "{\"agent\":\"n1\",\"last\":%llu}", (unsigned long long)last))
			     ->code,
	    ERR_CONFLICT);
	does(f, STATE_DELETE_AGENT, json(f, "{\"agent\":\"n1\"}"));
	assert_false(value_defined(row_of(f, STATE_TABLE_AGENT, "n1")));
	assert_int_equal(apply(f, STATE_DELETE_AGENT, json(f, "{\"agent\":\"n1\"}"))->code,
	    ERR_NOTFOUND);
}

TEST(revoking_agent_deletes_its_token)
{
	struct fixture *f = *state;
	const char *agent = "\"agent\":\"a1\",\"region\":\"eu\"";

	does(f, STATE_CREATE_JOIN_TOKEN,
	    json(f,
		"{%s,\"proof\":\"%064d\","
		"\"for_ns\":3600000000000}",
		agent, 1));
	/* Garbage collection does not set `revoke`. */
	for (int revoke = 0; revoke < 2; revoke++) {
		does(f, STATE_REGISTER_AGENT, json(f, "{%s}", agent));
		does(f, STATE_DELETE_AGENT,
		    json(f, "{%s%s}", agent, revoke ? ",\"revoke\":true" : ""));
		assert_int_equal(apply(f, STATE_USE_JOIN_TOKEN,
				     json(f,
					 "{%s,\"proof\":"
					 "\"%064d\",\"used\":\"%064d\"}",
					 agent, 1, 2))
				     ->code,
		    revoke ? ERR_DENIED : OK);
		assert_int_equal(apply(f, STATE_DELETE_REVOCATION,
				     json(f, "{\"key\":\"agent/eu/a1\"}"))
				     ->code,
		    revoke ? OK : ERR_NOTFOUND);
	}
}

TEST(one_region_cannot_fill_deny_list)
{
	struct fixture *f = *state;

	for (int i = 0; i <= STATE_REVOCATIONS_MAX; i++)
		assert_int_equal(apply(f, STATE_REVOKE_CERTIFICATE,
				     json(f, "{\"key\":\"agent/eu/a%d\"}", i))
				     ->code,
		    i < STATE_REVOCATIONS_MAX ? OK : ERR_LIMIT);
	does(f, STATE_REVOKE_CERTIFICATE, json(f, "{\"key\":\"agent/eu/a1\"}"));
	does(f, STATE_REVOKE_CERTIFICATE, json(f, "{\"key\":\"agent/us/a1\"}"));
	does(f, STATE_REVOKE_CERTIFICATE, json(f, "{\"key\":\"member/3\"}"));
}

TEST(registration_size_is_limited)
{
	struct fixture *f = *state;
	struct buf name = { 0 }, bytes = { 0 };
	struct state_command c = { .kind = STATE_REGISTER_AGENT };

	while (name.len < 5000)
		buf_add_byte(&name, 'x');
	c.args = json(f,
	    "{\"agent\":\"n1\",\"region\":\"eu\",\"labels\":"
	    "{\"l\":\"%s\"}}",
	    buf_cstr(&name));
	assert_int_equal(state_command_encode(&c, &bytes, &f->diag), ERR_LIMIT);
	buf_fini(&name);
	buf_fini(&bytes);
}

/* The state is so full that all other commands are refused. */
TEST(deletes_run_in_full_state)
{
	static const struct {
		enum state_command_kind kind;
		const char *args;
	} made[] = {
		{ STATE_REGISTER_AGENT, "{\"agent\":\"n1\",\"region\":\"eu\"}" },
		{ STATE_GRANT_ROLE, "{\"principal\":\"ann\",\"region\":\"eu\","
		    "\"role\":\"viewer\"}" },
		{ STATE_ADD_SIGNING_KEY, "{\"region\":\"eu\",\"name\":\"k\","
		    "\"alg\":\"RS256\",\"pem\":"
		    "\"-----BEGIN PUBLIC KEY-----\"}" },
	}, gone[] = {
		{ STATE_DELETE_AGENT, "{\"agent\":\"n1\"}" },
		{ STATE_REVOKE_ROLE, "{\"principal\":\"ann\"}" },
		{ STATE_DELETE_SIGNING_KEY, "{\"region\":\"eu\",\"name\":\"k\"}" },
		{ STATE_DELETE_BUNDLE, "{\"region\":\"eu\"}" },
		{ STATE_DELETE_REGION, "{\"region\":\"eu\"}" },
	};
	struct state_batch batch = { 0 };
	struct fixture *f = *state;
	struct buf bytes = { 0 };

	push(f, "eu", 'a', true);
	for (size_t i = 0; i < ARRAY_LEN(made); i++)
		does(f, made[i].kind, json(f, "%s", made[i].args));
	assert_true(state_batch_add(&batch,
	    command(f, made[0].kind, json(f, "%s", made[0].args), STR(""), "", 0)));
	for (size_t i = 0; i < ARRAY_LEN(gone); i++)
		assert_true(state_batch_add(&batch,
		    command(f, gone[i].kind, json(f, "%s", gone[i].args), STR(""), "", 0)));
	state_batch_finish(&batch, f->now, 1, &bytes);
	apply_entry(f, buf_str(&bytes));
	assert_int_equal(f->results->items[0].code, ERR_LIMIT);
	for (size_t i = 0; i < ARRAY_LEN(gone); i++)
		assert_int_equal(f->results->items[1 + i].code, OK);
	state_batch_fini(&batch);
	buf_fini(&bytes);
}
