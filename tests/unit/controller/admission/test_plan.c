/* Tests the command "plan" and the previews of viewers. The roles, admission, the state machine,
 * the windows and the dry-run process are real. */
#include "unit/controller/bundle_helpers.h"

#include "api/change_set.h"
#include "api/plan.h"
#include "controller/replica/eval_inputs.h"

TEST_FIXTURE(member_open_with_commands, member_close);

#define WEB "eu/shop/deployment/web"
#define API "eu/shop/deployment/api"
#define REPORTS "eu/bi/deployment/reports"
#define SHOP "\"region\":\"eu\",\"namespace\":\"shop\""
#define GOAL(n) "'metrics':[{'name':'request_rate','per_replica':" #n "}]"
#define SALE "at_least[\"the sale\"] := 14 if input.labels.sale == \"yes\""

enum { CALLS_PER_REPLICA = 10, HISTORY_S = 80 };

static struct change_set set;
static size_t n_proposed;

int64_t __wrap_clock_wall_ns(void);

/* The metrics stay fresh, however slow the test is. */
int64_t
__wrap_clock_wall_ns(void)
{
	return INT64_C(1800000000) * NS_PER_S;
}

/* Commands */

static const char *
quoted(const char *text)
{
	char *copy = arena_strdup(m.f->arena, text);

	for (char *p = copy; (p = strchr(p, '\'')) != NULL;)
		*p = '"';
	return copy;
}

static void
start_request(const char *user, const char *cmd, const char *args, struct str body)
{
	struct request *request = request_new(m.rpc);
	struct rpc_principal principal = { .owner = strcmp(user, "root") == 0 };
	struct wire_message message = { WIRE_REQUEST,
		json(m.f, "{\"cmd\":\"%s\",\"timeout_ms\":600000,\"args\":{%s}}", cmd,
		    quoted(args)),
		body };

	snprintf(principal.name, sizeof(principal.name), "%s", user);
	m.f->now = clock_wall_ns();
	m.response = (struct response){ 0 };
	m.at_once = true;
	request->respond = record_response;
	request_set_principal(request, &principal);
	request_start(request, &message);
}

static enum err
run(const char *user, const char *cmd, const char *args, struct str body)
{
	start_request(user, cmd, args, body);
	while (m.response.n == 0) {
		if (m.n_jobs == 0 && m.n_done == m.n_log)
			fire_timer();
		run_jobs();
		log_apply_all();
	}
	n_proposed += m.n_log;
	m.n_log = m.n_done = 0;
	return m.response.code;
}

static void
as_root(const char *cmd, const char *args, struct str body)
{
	(void)run("root", cmd, args, body);
	expect_outcome(OK, NULL);
}

static void
grant(const char *user, const char *role, const char *scope)
{
	does(m.f, STATE_GRANT_ROLE,
	    json(m.f, "{\"principal\":\"%s\",\"role\":\"%s\",%s}", user, role, quoted(scope)));
}

static struct value
spec_with(const char *fields)
{
	return value_merge(m.f->arena, json(m.f, "{%s}", quoted(fields)),
	    json(m.f, "%s", quoted("{'min':1,'max':40," GOAL(10) "}")));
}

static struct str
rules_with(const char *rules, const char *data)
{
	return bundle_of_file("a.rego", arena_printf(m.f->arena, "package rules.a\n%s\n", rules),
	    json(m.f, "%s", quoted(data)));
}

static void
push_rules(const char *scope, const char *rules)
{
	as_root("bundle push", arena_printf(m.f->arena, "%s,'approve':'yes'", scope),
	    rules_with(rules, "{}"));
}

/* Workloads */

static bool
any_agent(void *arg, struct str key, struct str agent, uint64_t token)
{
	UNUSED(arg);
	UNUSED(key);
	UNUSED(agent);
	UNUSED(token);
	return true;
}

/* Commits a decision for the target, as if its budgets had room. */
static void
decide(const char *key)
{
	const struct pipeline_observed observed = windows_get_observed(m.windows, str_from_c(key));
	const struct value row = row_of(m.f, STATE_TABLE_TARGET, key);
	const struct scope scope = scope_parse(str_from_c(key));
	struct policy_cache *cache = policy_cache_new();
	struct state_view *view = view_of(m.f);
	struct policy_active active;
	struct tick_result result;
	struct catalog catalog;
	struct policy *policy;
	struct tick tick;

	assert_int_equal(state_catalog(view, scope, m.f->arena, &catalog, NULL), OK);
	policy = policy_cache_get(cache, &catalog, scope, stored_blob_reader(view));
	state_view_close(view);
	active = policy_as_active(policy);
	tick = tick_init(windows_store(m.windows), latest_tick_ns(wire_i64_or(row, "tick", 0)),
	    10 * NS_PER_S, &active);
	pipeline_target(&tick, row, &observed, m.f->arena, &result);
	if (value_defined(result.row))
		does(m.f, STATE_DECIDE,
		    OBJECT(m.f->arena, { "rows", value_array(&result.row, 1) }));
	policy_free(policy);
	policy_cache_free(cache);
}

/* Creates a target that runs `size` replicas, and has the calls for them. */
static void
start_workload(const char *key, unsigned size, const char *fields)
{
	const int64_t now_s = clock_wall_ns() / NS_PER_S;

	does(m.f, STATE_PUT_TARGET,
	    OBJECT(m.f->arena, { "key", value_string_c(key) }, { "spec", spec_with(fields) }));
	for (int64_t s = now_s - HISTORY_S; s < now_s; s++) {
		const struct metric_bucket bucket = { str_from_c(key), .start_s = s,
			.sums = { .requests = (uint64_t)size * CALLS_PER_REPLICA } };
		const struct metric_report report = { str_from_c(strrchr(key, '/') + 1), .epoch = 1,
			.seq = (uint64_t)s, .buckets = &bucket, .n_buckets = 1 };

		assert_int_equal(window_store_add(windows_store(m.windows), &report, s + 1),
		    WINDOW_ACCEPTED);
	}
	windows_update_observed(m.windows, STR("a"),
	    json(m.f, "[{\"key\":\"%s\",\"replicas\":%u,\"ready\":%u}]", key, size, size),
	    clock_wall_ns(), any_agent, NULL);
	decide(key);
}

/* Plans */

/* `fields` is NULL for a deletion. */
static void
change_spec(const char *key, const char *fields)
{
	avec_push(m.f->arena, &set.changes,
	    ((struct change){ CHANGE_TARGET, str_from_c(key), .deletes = fields == NULL,
		.spec = fields == NULL ? VALUE_UNDEF : spec_with(fields) }));
}

/* `rules` is NULL for a deletion. */
static void
change_rules(const char *scope, const char *rules)
{
	avec_push(m.f->arena, &set.changes,
	    ((struct change){ CHANGE_BUNDLE, .scope = scope_parse(str_from_c(scope)),
		.deletes = rules == NULL,
		.content = rules == NULL ? STR("") : rules_with(rules, "{}") }));
}

/* `text` is NULL for a deletion. */
static void
change_document(const char *scope, const char *path, const char *text)
{
	avec_push(m.f->arena, &set.changes,
	    ((struct change){ CHANGE_DOCUMENT, str_from_c(path), scope_parse(str_from_c(scope)),
		text == NULL, .content = str_from_c(text == NULL ? "" : quoted(text)) }));
}

/* Plans the changes since the last call, and checks that nothing is stored. */
static enum err
plan_with(const char *user, const char *args)
{
	const size_t n_before = n_proposed;
	struct buf body = { 0 };

	change_set_encode(&set, &body);
	set = (struct change_set){ 0 };
	(void)run(user, PLAN_COMMAND, args, buf_move(m.f->arena, &body));
	assert_int_equal(n_proposed, n_before);
	return m.response.code;
}

static const char *
as_json(struct value value)
{
	struct buf text = { 0 };

	value_to_json(value_defined(value) ? value : VALUE_NIL, JSON_COMPACT, &text);
	return buf_move(m.f->arena, &text).p;
}

static void
plan(const char *user, const char *verdict)
{
	(void)plan_with(user, "");
	expect_outcome(OK, NULL);
	if (!str_eq_c(wire_str_or(m.response.result, "verdict", STR("")), verdict))
		fail_msg("not %s: %s", verdict, as_json(m.response.result));
}

/* Expects an item in a list of the result that has `fields`, and returns it. */
static struct value
expect_item(const char *list, const char *fields)
{
	const struct value items = wire_get(m.response.result, list);
	const struct value wanted = json(m.f, "{%s}", quoted(fields));

	for (uint32_t i = 0; items.tag == VALUE_ARRAY && i < items.len; i++)
		if (value_eq(value_merge(m.f->arena, wanted, items.items[i]), items.items[i]))
			return items.items[i];
	fail_msg("%s lacks %s: %s", list, fields, as_json(m.response.result));
	return VALUE_UNDEF;
}

static void
expect_text(struct value item, const char *field, const char *text)
{
	if (strstr(as_json(wire_get(item, field)), text) == NULL)
		fail_msg("%s lacks \"%s\": %s", field, text, as_json(item));
}

static void
expect_silence_on(const char *text)
{
	if (strstr(as_json(m.response.result), text) != NULL ||
	    str_find(m.response.text, str_from_c(text), 0) >= 0)
		fail_msg("the response shows %s: %s", text, as_json(m.response.result));
}

/* Sizes */

TEST(label_and_its_rule_are_one_change_for_a_viewer)
{
	struct value target;

	start_workload(WEB, 4, "");
	start_workload(API, 3, "");
	grant("pr", "viewer", SHOP);
	change_spec(WEB, "'labels':{'sale':'yes'}");
	change_spec(API, "");
	change_rules("eu/shop", SALE);
	plan("pr", PLAN_PASSED);
	target = expect_item("targets",
	    "'key':'" WEB "','before':4,'after':14,'rule':'the sale','origin':'eu/shop: a.rego:2'");
	expect_text(target, "reason", "asks for at least 14");
	assert_int_equal(wire_get(m.response.result, "targets").len, 1);
	expect_item("limits", "'change':'begins','kind':'at_least','after':14,'keys':['" WEB "']");
	expect_item("changes", "'name':'" API "','action':'none'");
	expect_item("changes", "'kind':'bundle','action':'create','verdict':'passed'");
	assert_false(value_defined(wire_get(m.response.result, "unjudged")));
}

TEST(sizes_follow_goals_bounds_guards_and_overrides)
{
	start_workload(WEB, 8, "");
	start_workload(API, 3, "");
	change_spec(WEB, GOAL(16));
	change_spec(API, "'min':6");
	plan("root", PLAN_PASSED);
	expect_item("targets", "'key':'" WEB "','before':8,'after':8,'settled':5");
	expect_item("targets", "'key':'" API "','before':3,'after':6");
	expect_silence_on("was changed by");

	as_root("target override", "'key':'" WEB "','replicas':9,'for_ns':3600000000000", STR(""));
	change_spec(WEB, GOAL(5));
	change_spec(API, "'paused':{'replicas':5}");
	change_spec(REPORTS, "");
	plan("root", PLAN_PASSED);
	expect_item("targets", "'key':'" API "','after':5");
	assert_int_equal(wire_get(m.response.result, "targets").len, 1);
	expect_text(expect_item("unjudged", "'key':'" WEB "'"), "reason", "override");
	expect_text(expect_item("unjudged", "'key':'" REPORTS "'"), "reason", "new");
}

TEST(budget_shows_bystanders_only_to_those_who_may_read_them)
{
	start_workload(WEB, 4, "");
	start_workload(REPORTS, 6, "");
	push_rules("'region':'eu'",
	    "priority := 1 if input.namespace == \"shop\"\n else := 0\n"
	    "budget[\"db\"] := {\"max\": 12, \"priority\": priority}");
	decide(WEB);
	decide(REPORTS);
	grant("team", "viewer", SHOP);
	grant("region", "viewer", "'region':'eu'");

	change_spec(WEB, GOAL(5));
	plan("region", PLAN_PASSED);
	expect_item("targets", "'key':'" REPORTS "','before':6,'after':4,'rule':'db'");
	expect_item("targets", "'key':'" WEB "','before':4,'after':6,'settled':8");
	expect_item("budgets", "'name':'db','max_after':12,'used_before':10,'used_after':12");

	change_spec(WEB, GOAL(5));
	plan("team", PLAN_PASSED);
	expect_item("budgets", "'used_before':10,'used_after':12");
	expect_silence_on("reports");

	/* Each of these alone fits into the free room. */
	change_spec(WEB, "'min':6");
	change_spec(API, "'min':2");
	plan("team", PLAN_HELD);
	expect_item("changes", "'name':'" API "','verdict':'held','approver':'eu'");
	expect_silence_on("reports");
}

TEST(full_budget_shows_who_starves_and_who_gets_freed_room)
{
	start_workload(WEB, 4, "");
	start_workload(API, 6, "");
	push_rules(SHOP, "budget[\"db\"] := {\"max\": 10}");
	decide(WEB);
	decide(API);
	change_spec(WEB, GOAL(8));
	plan("root", PLAN_PASSED);
	expect_text(expect_item("targets", "'before':4,'after':4"), "reason", "it needs 5");
	change_spec(WEB, GOAL(8));
	change_spec(API, GOAL(12));
	plan("root", PLAN_PASSED);
	expect_item("targets", "'key':'" WEB "','after':4,'settled':5");
	expect_item("targets", "'key':'" API "','after':6,'settled':5");
}

TEST(effects_that_no_size_shows_are_named)
{
	start_workload(WEB, 4, "");
	start_workload(API, 3, "");
	change_rules("eu/shop", SALE);
	change_spec(WEB, "'mode':'observe'");
	change_spec(API, NULL);
	change_rules("eu/bi", "at_least[\"f\"] := 2");
	change_spec(REPORTS, "");
	plan("root", PLAN_PASSED);
	expect_text(m.response.result, "unjudged", "(eu/shop: a.rego:2) matches no target now");
	expect_silence_on("(eu/bi: a.rego:2) matches no");
	expect_silence_on("check the name");
	expect_text(expect_item("changes", "'name':'" WEB "'"), "notes", "stop scaling");
	expect_text(expect_item("changes", "'name':'" API "'"), "notes", "keep running");
	change_rules("eu/shop",
	    "at_least[\"f\"] := count(numbers.range(1, "
	    "100000000 * count(input.namespace)))");
	plan("root", PLAN_HELD);
	expect_text(expect_item("unjudged", "'key':'" WEB "'"), "reason", "fail");
}

TEST(circuit_shows_its_state_and_settings)
{
	const struct str key = STR("eu/shop/circuit/pay");

	start_workload(WEB, 4, "");
	does(m.f, STATE_PUT_CIRCUIT,
	    OBJECT(m.f->arena, { "key", value_string(key) },
		{ "spec", json(m.f, "{\"service\":\"pay\"}") }));
	change_rules("eu/shop", "trip contains \"maintenance\" if true");
	plan("root", PLAN_HELD);
	expect_item("circuits", "'before':'closed','after':'open'");
	avec_push(m.f->arena, &set.changes,
	    ((struct change){ CHANGE_CIRCUIT, key,
		.spec = json(m.f, "{\"service\":\"pay\",\"timeout\":\"5s\"}") }));
	plan("root", PLAN_PASSED);
	expect_text(expect_item("circuits", "'after':'closed'"), "settings", "5s");
	avec_push(m.f->arena, &set.changes,
	    ((struct change){ CHANGE_CIRCUIT, key,
		.spec = json(m.f, "{\"service\":\"pay\",\"mode\":\"observe\"}") }));
	plan("root", PLAN_PASSED);
	expect_item("circuits", "'before':'closed','after':'closed (observe mode)'");
}

/* Verdicts */

TEST(renamed_label_passes_together_and_its_writes_can_follow)
{
	const char *const renamed = "at_most[\"db\"] := 5 if input.labels.class == \"db\"";

	start_workload(WEB, 4, "'labels':{'tier':'db'}");
	push_rules("'region':'eu'", "at_most[\"db\"] := 5 if input.labels.tier == \"db\"");
	grant("ci", "author", "'region':'eu'");
	grant("team", "author", SHOP);
	change_rules("eu", renamed);
	plan("ci", PLAN_HELD);
	expect_item("limits", "'change':'ends','name':'db','before':5");
	change_spec(WEB, "'labels':{'class':'db'}");
	plan("team", PLAN_HELD);
	expect_item("changes", "'approver':'eu'");
	change_rules("eu", renamed);
	change_spec(WEB, "'labels':{'class':'db'}");
	plan("ci", PLAN_PASSED);
	assert_false(value_defined(wire_get(m.response.result, "limits")));

	/* `planned` lifts only what its sender could approve. */
	assert_int_equal(run("team", "target put",
			     "'key':'" WEB "','spec':{'min':1,'max':40},'planned':true", STR("")),
	    ERR_HELD);
	assert_int_equal(run("ci", "bundle push", "'region':'eu'", rules_with(renamed, "{}")),
	    ERR_HELD);
	assert_int_equal(run("ci", "bundle push", "'region':'eu','planned':true",
			     rules_with(renamed, "{}")),
	    OK);
	as_root("audit list", "", STR(""));
	expect_text(m.response.result.items[0], "note", "planned change");
}

TEST(bundle_is_tested_with_the_documents_of_its_change)
{
	const char *const rules = "at_least[\"f\"] := data.external.sale.floor\n"
				  "test_floor if data.external.sale.floor > 0";

	start_workload(WEB, 4, "");
	change_rules("eu", rules);
	change_spec(WEB, "'min':5");
	change_spec(API, "'min':'many'");
	plan("root", PLAN_REFUSED);
	expect_text(expect_item("changes", "'kind':'bundle','verdict':'refused'"), "reason",
	    "test_floor");
	expect_item("changes", "'name':'" API "','verdict':'refused'");
	expect_item("targets", "'after':5");
	change_rules("eu", rules);
	change_document("eu", "sale", "{'floor':9}");
	plan("root", PLAN_PASSED);
	expect_item("targets", "'after':9");
}

TEST(document_above_or_below_another_is_refused)
{
	start_workload(WEB, 4, "");
	as_root("data put", SHOP ",'path':'d'", STR("{}"));
	change_document("eu/shop", "d", NULL);
	change_document("eu/shop", "d/v", "9");
	change_document("eu/shop", "e/v", "9");
	change_document("eu/shop", "e", "{}");
	change_document("eu", "d/v", "9");
	plan("root", PLAN_REFUSED);
	expect_item("changes", "'scope':'eu/shop','name':'d/v','verdict':'refused'");
	expect_item("changes", "'name':'e','verdict':'refused'");
	expect_item("changes", "'scope':'eu','verdict':'passed'");
}

TEST(staged_bundle_is_named_and_shows_its_later_sizes)
{
	start_workload(WEB, 4, "'labels':{'sale':'yes'}");
	as_root("bundle push", "'region':'eu'",
	    rules_with("warn contains \"w\" if input.labels.w",
		"{'regent':{'rollout':{'shadow':'1m'}}}"));
	change_rules("eu/shop", SALE);
	plan("root", PLAN_PASSED);
	expect_item("changes", "'staged':true");
	expect_item("targets", "'after':14");
}

TEST(missing_signature_refuses_an_author_and_warns_a_viewer)
{
	start_workload(WEB, 4, "'labels':{'sale':'yes'}");
	does(m.f, STATE_ADD_SIGNING_KEY,
	    json(m.f, "{\"region\":\"eu\",\"name\":\"ci\",\"alg\":\"ES256\",\"pem\":\"%s\"}",
		"-----BEGIN PUBLIC KEY-----"));
	grant("pr", "viewer", SHOP);
	change_rules("eu/shop", SALE);
	plan("root", PLAN_REFUSED);
	expect_item("targets", "'after':14");
	change_rules("eu/shop", SALE);
	plan("pr", PLAN_PASSED);
	expect_text(expect_item("changes", "'kind':'bundle'"), "notes", "signature");
}

/* Roles */

TEST(plan_accepts_only_the_scopes_of_the_role)
{
	start_workload(WEB, 4, "");
	grant("pr", "viewer", SHOP);
	change_spec(WEB, "'min':2");
	change_spec(REPORTS, NULL);
	assert_int_equal(plan_with("pr", ""), ERR_DENIED);
	change_rules("eu", SALE);
	assert_int_equal(plan_with("pr", ""), ERR_DENIED);
	change_document("*", "shared/x", "1");
	assert_int_equal(plan_with("pr", ""), ERR_DENIED);
	change_spec(WEB, "'min':2");
	assert_int_equal(plan_with("pr", "'for_apply':true"), ERR_DENIED);
	change_spec(WEB, "'depends_on':['eu/bi/circuit/db']");
	plan("pr", PLAN_REFUSED);
	assert_int_equal(run("pr", PLAN_COMMAND, "", STR("junk")), ERR_INVAL);
}

TEST(submitted_rule_cannot_read_a_private_outer_document)
{
	const char *const leak = "at_least[data.external.secret.word] := 9";

	start_workload(WEB, 4, "");
	as_root("data put", "'region':'*','path':'secret'", STR("{\"word\":\"swordfish\"}"));
	grant("team", "viewer", SHOP);
	grant("region", "viewer", "'region':'eu'");
	change_rules("eu/shop", leak);
	plan("team", PLAN_PASSED);
	expect_silence_on("swordfish");
	change_rules("eu", leak);
	assert_int_equal(plan_with("region", ""), ERR_DENIED);
	assert_int_equal(run("region", "bundle push", "'region':'eu','dry_run':true",
			     rules_with(leak, "{}")),
	    ERR_DENIED);

	/* The region's own document covers it, but only if that is accepted. */
	change_rules("eu", leak);
	change_document("eu", "secret", "{'word':'own'}");
	plan("region", PLAN_PASSED);
	expect_item("targets", "'rule':'own'");
	change_rules("eu", leak);
	change_document("eu", "secret", arena_printf(m.f->arena, "'%0*d'", STATE_DATA_MAX, 0));
	assert_int_equal(plan_with("region", ""), ERR_DENIED);

	as_root("data put", "'region':'eu','path':'secret'", STR("{\"word\":\"own\"}"));
	push_rules("'region':'eu'", leak);
	change_document("eu", "secret", NULL);
	assert_int_equal(plan_with("region", ""), ERR_DENIED);
	assert_int_equal(run("region", "data delete",
			     "'region':'eu','path':'secret','dry_run':true", STR("")),
	    ERR_DENIED);
}

TEST(viewer_may_preview_each_write_but_not_make_it)
{
	const struct {
		const char *cmd, *args;
		struct str body;
	} writes[] = {
		{ "bundle push", SHOP, rules_with("at_least[\"f\"] := 9", "{}") },
		{ "bundle delete", SHOP },
		{ "data put", SHOP ",'path':'d'", STR("2") },
		{ "data delete", SHOP ",'path':'d'" },
		{ "target put", "'key':'" API "','spec':{'min':1,'max':2}" },
		{ "circuit put", "'key':'eu/shop/circuit/pay','spec':{'service':'pay'}" },
	};
	size_t n_before;

	start_workload(WEB, 4, "");
	push_rules(SHOP, SALE);
	as_root("data put", SHOP ",'path':'d'", STR("1"));
	grant("pr", "viewer", SHOP);
	grant("other", "viewer", "'region':'eu','namespace':'bi'");
	n_before = n_proposed;
	for (size_t i = 0; i < ARRAY_LEN(writes); i++) {
		const char *args = arena_printf(m.f->arena,
		    "%s,'dry_run':true,'planned':true,'approve':'x'", writes[i].args);

		(void)run("pr", writes[i].cmd, args, writes[i].body);
		expect_outcome(OK, NULL);
		assert_int_equal(run("other", writes[i].cmd, args, writes[i].body), ERR_DENIED);
	}
	assert_int_equal(n_proposed, n_before);
	for (size_t i = 0; i < ARRAY_LEN(writes); i++)
		assert_int_equal(run("pr", writes[i].cmd, writes[i].args, writes[i].body),
		    ERR_DENIED);
}

TEST(flood_of_plans_is_delayed)
{
	unsigned n = 0;

	grant("pr", "viewer", SHOP);
	for (; n < 1000; n++) {
		start_request("pr", PLAN_COMMAND, "", STR("junk"));
		if (m.n_jobs == 0)
			break;
		run_jobs();
	}
	assert_in_range(n, 20, 999);
	assert_int_equal(m.response.n, 0);
	fire_timer();
	run_jobs();
	expect_outcome(ERR_INVAL, "no change set");
}
