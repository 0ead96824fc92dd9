/* Who may do what: each command that there is, against each role. */
#include "unit/controller/fixture.h"
#include "controller/rpc/rbac.h"

/* What each command needs, once more: who changes the table means to. */
static const struct due {
	enum row_role role;
	const char *commands[40];
} dues[] = {
	{ ROW_VIEWER, { "status", "cluster status", "member status",
	    "bundle list", "bundle show", "bundle pull list", "target list",
	    "target show", "target find",
	    "circuit list", "circuit show", "data list", "data show",
	    "decisions", "audit list", "explain", "agent list",
	    "region list", "role list", "key list", "read", "watch",
	    "history", "history named", "history signals", "rollout list",
	    "board now", "board alone", "board objects", "board history",
	    "board agents", "board bundles", "board files" } },
	{ ROW_OPERATOR, { "bundle rollback", "rollout pause", "rollout abort",
	    "target pause", "target set",
	    "target resume", "circuit force", "circuit release" } },
	{ ROW_AUTHOR, { "bundle push", "rollout start", "rollout resume",
	    "bundle pull", "bundle pull stop", "bundle activate", "target put",
	    "target delete", "circuit put", "circuit delete", "data put",
	    "data pull", "data delete", "bundle delete" } },
	{ ROW_ADMIN, { "role grant", "role revoke", "key put", "key delete",
	    "region delete", "agent delete", "agent lease",
	    "agent register", "backup", "backup read", "restore put",
	    "restore", "cluster add", "cluster remove",
	    "cluster transfer", "cluster recover", "agent token",
	    "agent enrol" } },
};

static int
role_due(const char *name)
{
	for (size_t i = 0; i < ARRAY_LEN(dues); i++)
		for (size_t k = 0; dues[i].commands[k] != NULL; k++)
			if (strcmp(dues[i].commands[k], name) == 0)
				return (int)dues[i].role;
	fail_msg("this test does not know what %s needs", name);
	return -1;
}

static enum err
authorize(struct fixture *f, const struct rpc_command *command, const char *who,
    const char *args)
{
	struct request request = { .replica = &m.replica, .arena = f->arena,
		.command = command, .principal = str_from_c(who),
		.rbac_enforced = true };

	request_routing_read(json(f, "%s", args), &request.routing);
	f->diag = (struct diag){ 0 };
	return rbac_authorize(&request, &f->diag);
}

static const struct rpc_command *
find_command(const char *name)
{
	size_t i = 0;

	while (strcmp(rpc_command_at(m.rpc, i)->name, name) != 0)
		i++;
	return rpc_command_at(m.rpc, i);
}

static void
grant(struct fixture *f, const char *who, const char *region, int role)
{
	does(f, STATE_GRANT, json(f, "{\"who\":\"%s\",\"region\":\"%s\","
	    "\"role\":\"%s\"}", who, region, row_word(ROW_WORDS_role, role)));
}

#define IN_EU "{\"key\":\"eu/shop/deployment/web\",\"region\":\"eu\"," \
	"\"target\":\"eu/shop/deployment/web\"}"

static void
check(struct fixture *f, const struct rpc_command *command, const char *who,
    const char *args, bool may)
{
	enum err e = authorize(f, command, who, args);

	if (e != (may ? OK : ERR_DENIED))
		fail_msg("%s, %s %s: %s", who, command->name, args,
		    e == OK ? "allowed" : f->diag.text);
}

static void
each_command_needs_its_role(void **state)
{
	struct fixture *f = *state;
	const struct rpc_command *c;
	char here[16], all[16], away[16];

	for (int role = ROW_VIEWER; role <= ROW_ADMIN; role++) {
		snprintf(here, sizeof(here), "here%d", role);
		snprintf(all, sizeof(all), "all%d", role);
		snprintf(away, sizeof(away), "away%d", role);
		grant(f, here, "eu", role);
		grant(f, all, "*", role);
		grant(f, away, "us", role);
		for (size_t i = 0; (c = rpc_command_at(m.rpc, i)) != NULL;
		     i++) {
			bool enough = role >= role_due(c->name);
			bool any = c->scope == SCOPE_ANY_REGION;

			check(f, c, all, IN_EU, enough);
			check(f, c, all, "{}", enough);
			check(f, c, here, IN_EU,
			    enough && c->scope != SCOPE_ALL_REGIONS);
			check(f, c, here, "{}", enough && any);
			check(f, c, away, IN_EU, enough && any);
		}
	}
	for (size_t i = 0; (c = rpc_command_at(m.rpc, i)) != NULL; i++)
		check(f, c, "nobody", IN_EU, false);
}

/* Arguments that a command does not use open no door. */
static void
only_the_region_that_it_is_about_counts(void **state)
{
	struct fixture *f = *state;
	const struct rpc_command *c;

	grant(f, "ann", "eu", ROW_ADMIN);
	for (size_t i = 0; (c = rpc_command_at(m.rpc, i)) != NULL; i++) {
		if (c->scope == SCOPE_KEY)
			check(f, c, "ann", "{\"key\":\"us/a/b/c\","
			    "\"region\":\"eu\"}", false);
		if (c->scope == SCOPE_REGION)
			check(f, c, "ann", "{\"region\":\"*\","
			    "\"key\":\"eu/a/b/c\"}", false);
	}
}

static void
the_error_names_the_role(void **state)
{
	struct fixture *f = *state;
	const struct rpc_command *c = find_command("bundle push");

	check(f, c, "ann", IN_EU, false);
	assert_string_equal(f->diag.text, "bundle push needs the role author "
	    "in region eu; ann has none there");
	grant(f, "ann", "*", ROW_OPERATOR);
	check(f, c, "ann", IN_EU, false);
	assert_string_equal(f->diag.text, "bundle push needs the role author "
	    "in region eu; ann is operator there");
}

static void
what_was_revoked_is_gone(void **state)
{
	struct fixture *f = *state;

	grant(f, "ann", "eu", ROW_ADMIN);
	grant(f, "ann", "us", ROW_VIEWER);
	grant(f, "ann@1", "*", ROW_VIEWER);
	does(f, STATE_REVOKE, json(f, "{\"who\":\"ann\"}"));
	check(f, find_command("status"), "ann", "{}", false);
	check(f, find_command("status"), "ann@1", "{}", true);
	assert_int_equal(apply(f, STATE_REVOKE,
	    json(f, "{\"who\":\"ann\"}"))->code, ERR_NOTFOUND);
}

/* Lists of the whole cluster have what one may see. */
static void
who_sees_one_region_sees_its_rows(void **state)
{
	static const struct {
		const char *row;
		bool seen;
	} rows[] = {
		{ "{\"key\":\"eu/a/b/c\"}", true },
		{ "{\"key\":\"us/a/b/c\"}", false },
		{ "{\"region\":\"eu\",\"agent\":\"n1\"}", true },
		{ "{\"region\":\"us\",\"agent\":\"n1\"}", false },
		{ "{\"region\":\"*\"}", false },
		{ "{\"agent\":\"n1\"}", false },
	};
	struct fixture *f = *state;
	struct request request = { .replica = &m.replica, .arena = f->arena,
		.principal = STR("ann"), .rbac_enforced = true };
	struct value all[ARRAY_LEN(rows)], seen;

	grant(f, "ann", "eu", ROW_VIEWER);
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		all[i] = json(f, "%s", rows[i].row);
		if (rbac_row_is_visible(&request, all[i]) != rows[i].seen)
			fail_msg("%s", rows[i].row);
	}
	seen = rbac_filter_rows(&request, value_array(all, ARRAY_LEN(all)));
	assert_int_equal(seen.len, 2);
	assert_true(value_eq(seen.items[1], all[2]));
	request.rbac_enforced = false;
	seen = rbac_filter_rows(&request, value_array(all, ARRAY_LEN(all)));
	assert_int_equal(seen.len, ARRAY_LEN(all));
	request.rbac_enforced = true;
	grant(f, "ann", "*", ROW_VIEWER);
	seen = rbac_filter_rows(&request, value_array(all, ARRAY_LEN(all)));
	assert_int_equal(seen.len, ARRAY_LEN(all));
}

static void
the_owner_of_the_socket_is_admin_whatever_rows_say(void **state)
{
	struct fixture *f = *state;
	struct rpc_principal person = { .name = "root@1", .owner = true };

	grant(f, "root@1", "*", ROW_VIEWER);
	assert_string_equal(rbac_highest_role(&m.replica, &person), "admin");
	person.owner = false; /* the same name without the socket */
	assert_string_equal(rbac_highest_role(&m.replica, &person), "viewer");
	does(f, STATE_REVOKE, json(f, "{\"who\":\"root@1\"}"));
	assert_null(rbac_highest_role(&m.replica, &person));
	grant(f, "root@1", "eu", ROW_OPERATOR);
	grant(f, "root@1", "us", ROW_AUTHOR);
	assert_string_equal(rbac_highest_role(&m.replica, &person), "author");
}

/* What somebody had there before is no longer what he has. */
static void
the_last_grant_in_a_region_counts(void **state)
{
	struct fixture *f = *state;
	struct value row;

	grant(f, "ann", "eu", ROW_ADMIN);
	grant(f, "ann", "eu", ROW_VIEWER);
	row = row_of(f, STATE_TABLE_GRANT, "ann/eu");
	assert_text(row, "role", "viewer");
	assert_text(row, "by", "1000@1");
	does(f, STATE_REVOKE, json(f, "{\"who\":\"ann\",\"region\":\"eu\"}"));
	assert_false(value_defined(row_of(f, STATE_TABLE_GRANT, "ann/eu")));
}

static void
a_person_is_named_as_by_names_him(void **state)
{
	static const struct {
		const char *who;
		enum err e;
	} cases[] = { { "ann", OK }, { "ann.b-c_1", OK }, { "root@1", OK },
		{ "", ERR_INVAL }, { "operator/ann", ERR_INVAL },
		{ "ann@", ERR_INVAL }, { "@1", ERR_INVAL },
		{ "ann@x", ERR_INVAL }, { "ann b", ERR_INVAL } };
	struct diag diag;

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(cases); i++)
		assert_int_equal(state_who_check(str_from_c(cases[i].who),
		    &diag), cases[i].e);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		WITH_COMMANDS(each_command_needs_its_role),
		WITH_COMMANDS(only_the_region_that_it_is_about_counts),
		WITH_COMMANDS(the_error_names_the_role),
		WITH_COMMANDS(what_was_revoked_is_gone),
		WITH_COMMANDS(who_sees_one_region_sees_its_rows),
		WITH_COMMANDS(
		    the_owner_of_the_socket_is_admin_whatever_rows_say),
		WITH_COMMANDS(the_last_grant_in_a_region_counts),
		WITH_COMMANDS(a_person_is_named_as_by_names_him),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
