/* Who may do what: each command that there is, against each role. */
#include "unit/storage/state/common.h"

#include "controller/internal.h"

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
asks(struct fixture *f, const struct admin_command *command, const char *who,
    const char *args)
{
	struct controller c = { .state = f->state };
	struct request request = { .c = &c, .arena = f->arena,
		.command = command, .principal = str_from_c(who),
		.ruled = true };

	asked_read(json(f, "%s", args), &request.asked);
	f->diag = (struct diag){ 0 };
	return people_may(&request, &f->diag);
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
check(struct fixture *f, const struct admin_command *command, const char *who,
    const char *args, bool may)
{
	enum err e = asks(f, command, who, args);

	if (e != (may ? OK : ERR_DENIED))
		fail_msg("%s, %s %s: %s", who, command->name, args,
		    e == OK ? "allowed" : f->diag.text);
}

static void
each_command_needs_its_role(void **state)
{
	struct fixture *f = *state;
	const struct admin_command *c;
	char here[16], all[16], away[16];

	for (int role = ROW_VIEWER; role <= ROW_ADMIN; role++) {
		snprintf(here, sizeof(here), "here%d", role);
		snprintf(all, sizeof(all), "all%d", role);
		snprintf(away, sizeof(away), "away%d", role);
		grant(f, here, "eu", role);
		grant(f, all, "*", role);
		grant(f, away, "us", role);
		for (c = admin_commands; c->name != NULL; c++) {
			bool enough = role >= role_due(c->name);
			bool any = c->about == ABOUT_CLUSTER;

			check(f, c, all, IN_EU, enough);
			check(f, c, all, "{}", enough);
			check(f, c, here, IN_EU,
			    enough && c->about != ABOUT_ALL);
			check(f, c, here, "{}", enough && any);
			check(f, c, away, IN_EU, enough && any);
		}
	}
	for (c = admin_commands; c->name != NULL; c++)
		check(f, c, "nobody", IN_EU, false);
}

/* Arguments that a command does not use open no door. */
static void
only_the_region_that_it_is_about_counts(void **state)
{
	struct fixture *f = *state;
	const struct admin_command *c;

	grant(f, "ann", "eu", ROW_ADMIN);
	for (c = admin_commands; c->name != NULL; c++) {
		if (c->about == ABOUT_KEY)
			check(f, c, "ann", "{\"key\":\"us/a/b/c\","
			    "\"region\":\"eu\"}", false);
		if (c->about == ABOUT_REGION)
			check(f, c, "ann", "{\"region\":\"*\","
			    "\"key\":\"eu/a/b/c\"}", false);
	}
}

static void
the_error_names_the_role(void **state)
{
	struct fixture *f = *state;
	const struct admin_command *c = admin_commands;

	while (strcmp(c->name, "bundle push") != 0)
		c++;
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
	check(f, admin_commands, "ann", "{}", false);
	check(f, admin_commands, "ann@1", "{}", true);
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
	struct controller c = { .state = f->state };
	struct request request = { .c = &c, .arena = f->arena,
		.principal = STR("ann"), .ruled = true };
	struct value all[ARRAY_LEN(rows)], seen;

	grant(f, "ann", "eu", ROW_VIEWER);
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		all[i] = json(f, "%s", rows[i].row);
		if (people_see(&request, all[i]) != rows[i].seen)
			fail_msg("%s", rows[i].row);
	}
	seen = people_seen(&request, value_array(all, ARRAY_LEN(all)));
	assert_int_equal(seen.len, 2);
	assert_true(value_eq(seen.items[1], all[2]));
	request.ruled = false;
	seen = people_seen(&request, value_array(all, ARRAY_LEN(all)));
	assert_int_equal(seen.len, ARRAY_LEN(all));
	request.ruled = true;
	grant(f, "ann", "*", ROW_VIEWER);
	seen = people_seen(&request, value_array(all, ARRAY_LEN(all)));
	assert_int_equal(seen.len, ARRAY_LEN(all));
}

static void
the_owner_of_the_socket_is_admin_whatever_rows_say(void **state)
{
	struct fixture *f = *state;
	struct controller c = { .state = f->state };
	struct person person = { .name = "root@1", .owner = true };

	grant(f, "root@1", "*", ROW_VIEWER);
	assert_string_equal(people_role(&c, &person), "admin");
	person.owner = false; /* the same name without the socket */
	assert_string_equal(people_role(&c, &person), "viewer");
	does(f, STATE_REVOKE, json(f, "{\"who\":\"root@1\"}"));
	assert_null(people_role(&c, &person));
	grant(f, "root@1", "eu", ROW_OPERATOR);
	grant(f, "root@1", "us", ROW_AUTHOR);
	assert_string_equal(people_role(&c, &person), "author");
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

#define WITH(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		WITH(each_command_needs_its_role),
		WITH(only_the_region_that_it_is_about_counts),
		WITH(the_error_names_the_role),
		WITH(what_was_revoked_is_gone),
		WITH(who_sees_one_region_sees_its_rows),
		WITH(the_owner_of_the_socket_is_admin_whatever_rows_say),
		WITH(the_last_grant_in_a_region_counts),
		WITH(a_person_is_named_as_by_names_him),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
