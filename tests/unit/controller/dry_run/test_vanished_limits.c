/* Tests that no ceiling or budget ends through an absence. The roles, admission, the state machine
 * and the decisions are real. LIMIT_SEEDS sets the number of random histories. */
#include "unit/controller/bundle_helpers.h"

#include "base/rng.h"
#include "controller/replica/eval_inputs.h"
#include "decision/budget/division.h"
#include "decision/pipeline/pipeline.h"

TEST_FIXTURE(member_open_with_commands, member_close);

#define WEB "eu/shop/deployment/web"
#define APPROVE ",\"approve\":\"intended\""
#define BUDGET "budget[\"connections\"] := {\"max\": 200, \"weight\": input.spec.parameters.pool}"
#define POOL "'parameters':{'pool':20}"
#define POOL_CEILING "at_most[\"c\"] := input.spec.parameters.pool * 2"
#define TEST_STAGE "'labels':{'stage':'test'}"
#define IF_TEST " if input.labels.stage == \"test\""
#define IN_2100 "startswith(input.time, \"2100\")"

enum { SEEDS = 1, STEPS = 30, MAX_SIZE = 40, PERIOD_S = 10 };

/* The author of each scope, by enum scope_level. */
enum author { TEAM, REGION, COMPANY };
static const struct {
	struct rpc_principal principal;
	const char *scope;
} authors[SCOPE_LEVELS] = {
	{ { .name = "team" }, "\"region\":\"eu\",\"namespace\":\"shop\"" },
	{ { .name = "region" }, "\"region\":\"eu\"" },
	{ { .name = "company" }, "\"region\":\"*\"" },
};

/* Commands */

/* Returns `text` with double quotes for single ones. */
static const char *
quoted(const char *text)
{
	char *copy = arena_strdup(m.f->arena, text);

	for (char *p = copy; (p = strchr(p, '\'')) != NULL;)
		*p = '"';
	return copy;
}

static enum err
run(enum author author, const char *cmd, const char *args, struct str body)
{
	struct request *request = request_new(m.rpc);
	struct wire_message message = { .type = WIRE_REQUEST,
		.fields = json(m.f, "{\"cmd\":\"%s\",\"timeout_ms\":600000,\"args\":{%s}}", cmd,
		    args),
		.body = body };

	/* Admission compares the time of the previous edit with the wall clock. */
	m.f->now = clock_wall_ns();
	m.response = (struct response){ 0 };
	request->respond = record_response;
	request_set_principal(request, &authors[author].principal);
	request_start(request, &message);
	while (m.response.n == 0) {
		assert_true(m.n_jobs != 0 || m.n_done < m.n_log);
		run_jobs();
		log_apply_all();
	}
	m.n_log = m.n_done = 0;
	return m.response.code;
}

static enum err
send_spec(enum author author, const char *key, const char *fields, const char *flags)
{
	return run(author, "target put",
	    arena_printf(m.f->arena,
		"\"key\":\"%s\",\"create_region\":true,\"spec\":{\"min\":1,\"max\":%d%s%s}%s", key,
		MAX_SIZE, fields[0] == '\0' ? "" : ",", quoted(fields), flags),
	    STR(""));
}

/* `document` is NULL for a deletion. */
static enum err
send_document(enum author author, const char *path, const char *document, const char *flags)
{
	return run(author, document == NULL ? "data delete" : "data put",
	    arena_printf(m.f->arena, "%s,\"path\":\"%s\"%s", authors[author].scope, path, flags),
	    str_from_c(document == NULL ? "" : quoted(document)));
}

static struct str
build_archive(const char *rules, const char *data)
{
	return bundle_of_file("a.rego", arena_printf(m.f->arena, "package rules.a\n%s\n", rules),
	    json(m.f, "%s", quoted(data)));
}

/* `rules` is NULL for a deletion. */
static enum err
send_bundle_with(enum author author, const char *rules, const char *data, const char *flags)
{
	const char *args = arena_printf(m.f->arena, "%s%s", authors[author].scope, flags);

	if (rules == NULL)
		return run(author, "bundle delete", args, STR(""));
	return run(author, "bundle push", args, build_archive(rules, data));
}

static enum err
send_bundle(enum author author, const char *rules, const char *flags)
{
	return send_bundle_with(author, rules, "{}", flags);
}

/* Activates a bundle past admission. The tables start this way, because a sandbox is expensive. */
static void
store_bundle(enum author author, const char *rules, const char *data)
{
	const struct str archive = build_archive(rules, data);

	does(m.f, STATE_PUSH_BUNDLE,
	    json(m.f, "{%s,\"sha256\":\"%s\",\"size\":%zu,\"activate\":true}",
		authors[author].scope, upload_bundle(archive), archive.len));
}

static void
must(enum err e)
{
	UNUSED(e);
	expect_outcome(OK, NULL);
}

static void
grant_roles(void)
{
	for (size_t i = 0; i < ARRAY_LEN(authors); i++)
		does(m.f, STATE_GRANT_ROLE,
		    json(m.f, "{\"principal\":\"%s\",%s,\"role\":\"author\"}",
			authors[i].principal.name, authors[i].scope));
}

static void
expect_row(size_t row, enum err code, const char *text)
{
	const bool has_text = text == NULL ? m.response.text.len == 0 :
					     str_find(m.response.text, str_from_c(text), 0) >= 0;

	if (m.response.code != code || !has_text)
		fail_msg("row %zu: %s: " STR_FMT, row, err_name(m.response.code),
		    STR_ARG(m.response.text));
}

/* Specs */

struct edit_case {
	const char *rules, *before, *after;
	enum err code;
	const char *text; /* of the refusal or the note; NULL if there must be none */
};

#define BY_STAGE \
	"budget[\"b\"] := {\"max\": 200, \"weight\": object.get({\"test\": 20}, " \
	"input.labels.stage, 1)}"
#define BY_SIZE \
	"budget[\"b\"] := {\"max\": 900, \"weight\": object.get({\"large\": 10, \"xlarge\": 20}, " \
	"input.spec.parameters.size, 1)}"
/* A definition of the ceiling "c", which selects a stage and waits for a condition. */
#define STAGE_CEILING(stage, n, condition) \
	"at_most[\"c\"] := " n " if { input.labels.stage == \"" stage "\"; " condition " }\n"
#define CEILING_BY_STAGE "at_most[\"c\"] := {\"test\": 5, \"prod\": 30}[input.labels.stage]"
#define BUSY "input.metrics.jobs > 100"
#define AT_THE_PEAK "at_most[\"c\"] := 10 if input.metrics.jobs > 100000"

/* clang-format off */
static const struct edit_case spec_edits[] = {
	{ BUDGET, POOL, "'parameters':{'pools':20}", ERR_HELD, "did you mean `pool`" },
	{ BUDGET, POOL, "", ERR_HELD, "the region's rule budget \"connections\" (eu: a.rego:2)" },
	{ BUDGET, POOL, "'parameters':{'pool':0}", ERR_HELD, "leaves" },
	{ BUDGET, POOL, "'mode':'observe'", ERR_HELD, "leaves" },
	{ BUDGET, POOL, "'parameters':{'pool':10}", OK, NULL },
	{ "budget[input.labels.stage] := {\"max\": 9}", TEST_STAGE, "'labels':{'stage':'x'}", ERR_HELD, "\"test\"" },
	{ "budget[\"b\"] := {\"max\": 200, \"weight\": object.get(input.spec.parameters, \"pool\", 1)}",
	  POOL, "'parameters':{'a':1}", ERR_HELD, "loosens" },
	{ "at_most[\"c\"] := 5" IF_TEST, TEST_STAGE, "'labels':{'stage':'tset'}", ERR_HELD, "did you mean `test`" },
	{ "at_most[\"c\"] := 200 / input.spec.parameters.pool", POOL, "'parameters':{'pool':10}", OK, NULL },
	{ "at_most[\"c\"] := 200 / input.spec.parameters.pool", POOL, "'parameters':{'pool':'20'}", ERR_HELD, "leaves" },
	{ CEILING_BY_STAGE, TEST_STAGE, "'labels':{'stage':'prod'}", ERR_HELD, "loosens" },
	{ "at_most[\"c\"] := 5 if not input.labels.free", "", "'labels':{'free':'yes'}", ERR_HELD, "leaves" },
	{ "at_most[\"c\"] := 5" IF_TEST "\nat_most[\"d\"] := 9 if not input.labels.stage", "", TEST_STAGE, OK, "leaves the rule at_most \"d\"" },
	/* These ceilings do not match now. */
	{ "l := input.labels\nat_most[\"c\"] := 5 if { l.stage == \"test\"; " IN_2100 " }", TEST_STAGE, "", ERR_HELD, "leaves" },
	{ "at_most[\"c\"] := 200 / input.spec.parameters.pool if input.metrics.jobs > 900", POOL, "", ERR_HELD, "leaves" },
	{ "at_most[\"c\"] := 5 if { input.labels.stage == \"dev\"; " IN_2100 " }", TEST_STAGE, "", OK, NULL },
	{ "at_most[\"c\"] := 9 if input.metrics.jobs > 900", "'metrics':[{'name':'jobs','per_replica':9}]", "", ERR_HELD, "leaves" },
	{ "at_most[\"c\"] := 9 if input.metrics.jobs > input.spec.parameters.pool", POOL, "'parameters':{'pool':'20'}", ERR_HELD, "leaves" },
	{ "at_most[\"c\"] := 9 if input.metrics.jobs > input.spec.parameters.pool", POOL, "'parameters':{'pool':900}", OK, NULL },
	{ "n := 5" IF_TEST " else := 30\nat_most[\"c\"] := n if input.metrics.jobs > 900", TEST_STAGE, "'labels':{'satge':'test'}", ERR_HELD, "loosens" },
	{ "at_most[\"c\"] := 5 if { input.labels.stage == \"test\"; data.external.incident.active }", TEST_STAGE, "", ERR_HELD, "leaves" },
	{ "at_most[\"c\"] := 5 if { input.labels.stage == \"dev\"; data.external.incident.active }", TEST_STAGE, "", OK, NULL },
	{ BY_STAGE, TEST_STAGE, "'labels':{'stage':'Test'}", ERR_HELD, "loosens" },
	{ BY_STAGE, TEST_STAGE, "'labels':{'stage':'production'}", OK, NULL },
	{ BY_STAGE, TEST_STAGE, "'labels':{'stage':''}", ERR_HELD, "loosens" },
	{ BY_SIZE, "'parameters':{'size':'large'}", "'parameters':{'size':'LARGE'}", ERR_HELD, "loosens" },
	{ BY_SIZE, "'parameters':{'size':'xlarge'}", "'parameters':{'size':'large'}", OK, NULL },
	{ CEILING_BY_STAGE " if " IN_2100, TEST_STAGE, "'labels':{'stage':'prod'}", ERR_HELD, "loosens" },
	{ "at_most[\"c\"] := 200 / input.spec.parameters.pool if " IN_2100, POOL, "'parameters':{'pool':10}", OK, NULL },
	/* Two definitions share a reason. */
	{ STAGE_CEILING("test", "10", BUSY) AT_THE_PEAK, TEST_STAGE, "'labels':{'satge':'test'}", ERR_HELD, "a.rego:2); check the label `satge`" },
	{ "at_most[\"c\"] := 10" IF_TEST "\nat_most[\"c\"] := 10 if input.time < \"2100\"", TEST_STAGE, "", ERR_HELD, "a.rego:2" },
	{ "at_most[\"c\"] := input.spec.parameters.pool if " IN_2100 "\nat_most[\"c\"] := 9 if input.time > \"2200\"", POOL, "'parameters':{'pool':'20'}", ERR_HELD, "a.rego:2" },
	{ STAGE_CEILING("test", "10", IN_2100) STAGE_CEILING("prod", "30", IN_2100), TEST_STAGE, "'labels':{'stage':'prod'}", ERR_HELD, "a.rego:2" },
	{ STAGE_CEILING("test", "10", BUSY) STAGE_CEILING("dev", "10", BUSY), TEST_STAGE, "'labels':{'stage':'dev'}", OK, "leaves the rule" },
	{ STAGE_CEILING("test", "10", BUSY) "at_most[\"c\"] := 10", TEST_STAGE, "", OK, "leaves the rule" },
	/* Other rules are only named. */
	{ "at_least[\"f\"] := 1" IF_TEST, TEST_STAGE, "", OK, "leaves the rule at_least \"f\" (eu: a.rego:2)" },
	{ "no_scale_in contains \"h\" if { input.labels.stage; input.metrics.error_rate > 0.5 }", TEST_STAGE, "", OK, "no_scale_in \"h\"" },
};
/* clang-format on */

TEST(spec_that_leaves_an_outer_limit_needs_the_approval_of_its_scope)
{
	grant_roles();
	for (size_t i = 0; i < ARRAY_LEN(spec_edits); i++) {
		const struct edit_case *c = &spec_edits[i];

		(void)run(REGION, "target delete", "\"key\":\"" WEB "\"", STR(""));
		must(send_spec(COMPANY, WEB, c->before, APPROVE));
		store_bundle(REGION, c->rules, "{}");
		send_spec(TEAM, WEB, c->after, "");
		expect_row(i, c->code, c->text);
		if (c->code == OK)
			continue;
		assert_int_equal(send_spec(TEAM, WEB, c->after, APPROVE), ERR_HELD);
		assert_int_equal(send_spec(REGION, WEB, c->after, ""), ERR_HELD);
		must(send_spec(REGION, WEB, c->after, APPROVE));
	}
}

TEST(only_a_rollback_of_the_teams_own_edit_may_leave_a_limit)
{
	grant_roles();
	must(send_spec(TEAM, WEB, "", ""));
	must(send_bundle(COMPANY, BUDGET, ""));
	must(send_spec(TEAM, WEB, POOL, ""));
	must(send_spec(TEAM, WEB, "", ""));
	must(send_spec(TEAM, WEB, TEST_STAGE, ""));
	must(send_spec(COMPANY, WEB, POOL, ""));
	assert_int_equal(send_spec(REGION, WEB, TEST_STAGE, APPROVE), ERR_HELD);
	must(send_spec(COMPANY, WEB, TEST_STAGE, ""));
}

TEST(limit_of_the_own_namespace_is_only_named)
{
	grant_roles();
	must(send_spec(TEAM, WEB, POOL, ""));
	must(send_bundle(TEAM, BUDGET, ""));
	send_spec(REGION, WEB, "", "");
	expect_outcome(OK, "leaves the rule budget \"connections\" (eu/shop: a.rego:2)");
}

TEST(spec_cannot_leave_a_limit_that_is_being_rolled_out)
{
	grant_roles();
	must(send_spec(TEAM, WEB, POOL, ""));
	must(send_bundle(REGION, BUDGET, ",\"rules\":{\"canary\":\"1h\"}"));
	assert_int_equal(active(), 0);
	send_spec(TEAM, WEB, "", "");
	expect_outcome(ERR_HELD, "budget \"connections\"");
}

/* clang-format off */
static const struct edit_case new_targets[] = {
	{ BUDGET, NULL, "'parameters':{'pools':20}", OK, "parameter `pools`: did you mean `pool`, which budget" },
	{ BUDGET, NULL, "'parameters':{'pool':20,'pools':2}", OK, NULL },
	{ BUDGET, NULL, "'parameters':{'weights':2}", OK, NULL },
	{ POOL_CEILING, NULL, "'parameters':{'pool':'5'}", OK, "*: a.rego:2: a built-in function fails" },
	{ POOL_CEILING " if " BUSY, NULL, "'parameters':{'pool':'5'}", OK, "a built-in function fails" },
	{ POOL_CEILING, NULL, "'parameters':{'pool':5}", OK, NULL },
	{ "p := input.spec.parameters\nneeds[\"n\"] := p.spare", NULL, "'parameters':{'Spare':2}", OK, "`spare`" },
	{ "at_least[\"f\"] := 1" IF_TEST, NULL, "'labels':{'stgae':'test'}", OK, "label `stgae`: did you mean `stage`" },
	{ "at_least[\"f\"] := 1" IF_TEST, NULL, "'labels':{'stage':'tests'}", OK, "did you mean `test`" },
	{ "at_least[\"f\"] := 1 if input.labels.zone == \"eu-1\"", NULL, "'labels':{'zone':'eu-2'}", OK, NULL },
	{ "at_least[\"f\"] := 1 if { input.labels.a; input.namespace == \"secret\" }", NULL, "'labels':{'a':'secrets'}", OK, NULL },
};
/* clang-format on */

TEST(new_target_gets_a_hint_for_a_near_miss_or_an_error)
{
	grant_roles();
	for (size_t i = 0; i < ARRAY_LEN(new_targets); i++) {
		store_bundle(COMPANY, new_targets[i].rules, "{}");
		send_spec(TEAM, arena_printf(m.f->arena, WEB "%zu", i), new_targets[i].after, "");
		expect_row(i, OK, new_targets[i].text);
	}
}

TEST(cause_of_an_error_is_named_only_to_those_who_may_read_the_rule)
{
	grant_roles();
	must(send_bundle(REGION, POOL_CEILING, ""));
	send_spec(REGION, WEB, "'parameters':{'pool':'5'}", "");
	expect_outcome(OK, "eu: a.rego:2: mul: operand 1 must be number");
	must(send_spec(REGION, WEB, "'parameters':{'pool':4}", ""));
	send_spec(REGION, WEB, "'parameters':{'pool':'4'}", "");
	expect_outcome(ERR_HELD, "an error would end at_most \"c\": eu: a.rego:2: mul:");
	must(send_bundle(REGION, "at_most[\"c\"] := input.spec.parameters.pool", ""));
	send_spec(REGION, WEB, "'parameters':{'pool':'6'}", "");
	expect_outcome(ERR_HELD, "at_most has a value of type string");
	assert_true(str_find(m.response.text, STR("it has failed"), 0) < 0);
	send_spec(TEAM, WEB, "'parameters':{'pool':'6'}", "");
	expect_outcome(ERR_HELD, "a.rego:2: it has failed");
	assert_true(str_find(m.response.text, STR("type string"), 0) < 0);
}

/* Documents */

#define CEILING "at_most[\"c\"] := "
#define FREEZE "no_scale_in contains \"freeze\" if data.external.d.active == true"
#define BY_ENTRY CEILING "e.max if { some e in data.external.d; e.team == input.namespace }"
#define BY_TIER CEILING "data.external.d.sizes[data.external.d.tier]"
#define BY_CLASS \
	CEILING "c.max if { some c in data.external.d.all; c.name == data.external.d.tier }"
#define SIZES(tier) "{'sizes':{'small':9,'large':20,'xlarge':30},'tier':'" tier "'}"
#define CLASSES(tier) \
	"{'all':[{'name':'small','max':9},{'name':'large','max':20}],'tier':'" tier "'}"
#define ENTRIES "[{'team':'ml','max':5},{'team':'shop','max':9}]"

/* clang-format off */
static const struct edit_case document_edits[] = {
	{ CEILING "data.external.d.max", "{'max':9}", "{'mx':9}", ERR_HELD, "at_most \"c\" (eu: a.rego:2) would end or loosen, because data.external.d.max is missing" },
	{ CEILING "data.external.d.max", "{'max':9}", "{'error':'timeout'}", ERR_HELD, "d.max is missing" },
	{ CEILING "data.external.d / 1", "9", "'many'", ERR_HELD, "an error would end at_most \"c\": eu: a.rego:2: div:" },
	{ CEILING "data.external.d.max", "{'max':9}", "[]", ERR_HELD, "d changes from object to array" },
	{ CEILING "data.external.d.max", "{'max':9}", NULL, ERR_HELD, "d is missing" },
	{ CEILING "data.external.d.max", "{'max':9,'a':1}", "{'max':30}", OK, NULL },
	{ CEILING "data.external.d[input.namespace]", "{'shop':9,'ml':5}", "{'ml':5}", ERR_HELD, "d.shop" },
	{ CEILING "data.external.d[input.namespace]", "{'shop':9,'ml':5}", "{'shop':9}", OK, NULL },
	{ "d := data.external.d\n" CEILING "d.a.max", "{'a':{'max':9}}", "{'a':{}}", ERR_HELD, "d.a.max" },
	{ CEILING "object.get(data.external.d, \"max\", 30)", "{'max':9}", "{}", ERR_HELD, "d.max" },
	{ BY_ENTRY, ENTRIES, "[{'team':'shop','limit':9}]", ERR_HELD, "d[1].max is missing" },
	{ BY_ENTRY, ENTRIES, "[{'team':'ml','max':5}]", ERR_HELD, "d[1] is missing" },
	{ BY_ENTRY, ENTRIES, "[{'team':'shop','max':12}]", OK, NULL },
	{ CEILING "9 if input.namespace in data.external.d", "['shop']", "[]", OK, NULL },
	{ CEILING "9 if not data.external.d.waived", "{'waived':true}", "{}", OK, NULL },
	{ "budget[\"b\"] := {\"max\": data.external.d.max}", "{'max':9}", "{'max':null}", ERR_HELD, "" },
	{ "at_least[\"f\"] := data.external.d.min", "{'min':1}", "{}", ERR_HELD, "at_least" },
	{ "headroom[\"h\"] := data.external.d.factor", "{'factor':1.1}", "{}", OK, NULL },
	{ FREEZE, "{'active':true,'by':'ann'}", "{'active':false}", OK, NULL },
	{ FREEZE, "{'active':true}", "{'active':'true'}", ERR_HELD, "from boolean to string" },
	{ "no_scale_in contains \"f\" if data.external.d.active", "{'active':'false'}", "{'active':false}", OK, NULL },
	{ FREEZE, "{'active':false}", NULL, OK, NULL },
	{ CEILING "data.external.d[1]", "[2,9]", "[2]", ERR_HELD, "d[1] is missing" },
	{ CEILING "to_number(data.external.d[1])", "[1,'9']", "[]", ERR_HELD, "is missing" },
	{ CEILING "min(data.external.d)", "[9,12]", "[15,12]", OK, NULL },
	/* A string selects the limit. */
	{ BY_TIER, SIZES("small"), SIZES("smal"), ERR_HELD, "d.tier changes to an unknown name" },
	{ BY_TIER " if " IN_2100, SIZES("small"), SIZES("medium"), ERR_HELD, "d.tier" },
	{ BY_TIER, SIZES("large"), SIZES("xlarge"), OK, NULL },
	{ BY_CLASS, CLASSES("small"), CLASSES(""), ERR_HELD, "d.tier" },
	{ BY_CLASS, CLASSES("small"), CLASSES("large"), OK, NULL },
	{ CEILING "object.get({\"small\": 9}, data.external.d, 30)", "'small'", "'tiny'", ERR_HELD, "external.d changes" },
	{ BY_ENTRY, ENTRIES, "[{'team':'ml','max':5},{'team':'shpo','max':9}]", ERR_HELD, "d[1].team" },
	{ CEILING "data.external.d.sizes.small if data.external.d.tier == \"small\"", SIZES("small"), SIZES("off"), OK, NULL },
	{ "at_most[k] := n if some k, n in data.external.d.sizes", SIZES("small"), SIZES("off"), OK, NULL },
	{ CEILING "9 if data.external.d == \"active\"", "'active'", "'inactive'", OK, NULL },
	{ CEILING "9 if data.external.d == \"zone-a\"", "'zone-a'", "'zone-b'", OK, NULL },
	{ "at_least[\"f\"] := data.external.d.floors[data.external.d.event]", "{'floors':{'sale':1},'event':'sale'}", "{'floors':{'sale':1},'event':'none'}", OK, NULL },
	{ "at_least[\"f\"] := {\"sale\": 1}[data.external.d]", "'sale'", "'none'", OK, NULL },
	{ "at_least[\"f\"] := {\"sale\": 1}[data.external.d]", "'sale'", "'slae'", ERR_HELD, "unknown name" },
	{ CEILING "9 if data.external.d.on", "{'on':true}", "{'on':false}", OK, NULL },
	/* These limits do not match now. */
	{ CEILING "object.get(data.external.d, input.namespace, 30) if " IN_2100, "{'shop':9}", "{'shpo':9}", ERR_HELD, "d.shop" },
	{ CEILING "object.get(data.external.d, input.namespace, 5) if " IN_2100, "{'shop':9}", "{}", OK, NULL },
	{ CEILING "to_number(data.external.d.max)" IF_TEST, "{'max':9}", "{'max':'9'}", OK, NULL },
	{ CEILING "to_number(data.external.d.max) if data.external.incident.on", "{'max':9}", "{'max':'9'}", OK, NULL },
	{ CEILING "data.external.d.max if data.external.incident.on", "{'max':9}", "{'max':'9'}", ERR_HELD, "d.max" },
	{ CEILING "data.external.d.max if data.external.d.on", "{'max':9,'on':false}", "{'on':false}", ERR_HELD, "d.max" },
	{ CEILING "object.get(data.external.d, \"max\", 30)" IF_TEST, "{'max':9}", "{}", ERR_HELD, "d.max" },
	{ CEILING "object.get(data.external.d, input.namespace, 30) if input.metrics.jobs > 900", "{'shop':9}", "{'shpo':9}", ERR_HELD, "d.shop" },
	{ CEILING "data.external.d.a.max" IF_TEST, "{'a':{'max':9}}", "{}", ERR_HELD, "d.a is missing" },
	{ CEILING "data.external.d[input.namespace].max" IF_TEST, "{'ml':{'max':9}}", "{}", OK, NULL },
	{ CEILING "data.external.d.max if " IN_2100, "{'max':9}", "{'max':'9'}", ERR_HELD, "number to string" },
	{ "budget[\"b\"] := {\"max\": data.external.d.max} if " IN_2100, "{'max':9}", "{'max':[]}", ERR_HELD, "d.max" },
	{ "at_least[\"f\"] := data.external.d.min if " IN_2100, "{'min':1}", "{}", ERR_HELD, "d.min" },
	{ "at_least[\"f\"] := e.min if { some e in data.external.d; input.time < e.until }",
	  "[{'min':1,'until':'2001'}]", "[]", OK, NULL },
	{ "d := data.external.d\n" CEILING "d[input.namespace] if " IN_2100, "{'shop':9}", "{'shp':9}", ERR_HELD, "d.shop" },
	{ CEILING "data.external.d[input.namespace] if " IN_2100, "{'shop':9,'ml':5}", "{'shop':9}", OK, NULL },
	{ CEILING "30 if input.metrics.jobs > data.external.d.jobs", "{'jobs':900}", "{}", ERR_HELD, "d.jobs" },
};
/* clang-format on */

TEST(document_that_loses_the_path_of_a_limit_is_held)
{
	grant_roles();
	must(send_spec(TEAM, WEB, "", ""));
	for (size_t i = 0; i < ARRAY_LEN(document_edits); i++) {
		const struct edit_case *c = &document_edits[i];

		assert_int_equal(put_document(m.f, "*", "d", quoted(c->before), "")->code, OK);
		store_bundle(REGION, c->rules, "{}");
		send_document(COMPANY, "d", c->after, "");
		expect_row(i, c->code, c->text);
	}
}

TEST(hold_names_only_the_targets_that_the_rule_selects)
{
	grant_roles();
	must(send_spec(TEAM, "eu/shop/deployment/api", "", ""));
	must(send_document(REGION, "d", "{'max':9}", ""));
	must(send_bundle(REGION, CEILING "data.external.d.max if input.deployment == \"web\"", ""));
	send_document(REGION, "d", "{}", "");
	expect_outcome(ERR_HELD, "no effect yet: at_most \"c\" (eu: a.rego:2) would end");
	must(send_spec(TEAM, WEB, "", ""));
	send_document(REGION, "d", "{'mx':9}", "");
	expect_outcome(ERR_HELD, WEB ": at_most \"c\"");
	assert_true(str_find(m.response.text, STR("deployment/api"), 0) < 0);
}

static const char *
long_table(bool has_shop)
{
	struct buf text = { 0 };

	for (int i = 0; i < 400; i++)
		buf_printf(&text, "%s{'team':'t%d','max':9}%s", i == 0 ? "[" : ",", i,
		    has_shop && i == 300 ? ",{'team':'shop','max':9}" : "");
	buf_add_c(&text, "]");
	return buf_move(m.f->arena, &text).p;
}

TEST(long_table_that_loses_a_row_is_held)
{
	grant_roles();
	must(send_spec(TEAM, WEB, "", ""));
	must(send_document(COMPANY, "d", long_table(true), APPROVE));
	must(send_bundle(REGION, BY_ENTRY, APPROVE));
	send_document(COMPANY, "d", long_table(false), "");
	expect_outcome(ERR_HELD, "d[301] is missing");
}

TEST(teams_rules_neither_hold_nor_release_an_outer_document)
{
	grant_roles();
	must(send_spec(TEAM, WEB, "", ""));
	must(send_document(REGION, "shared/d", "{'team':9,'region':20}", ""));
	must(send_bundle(TEAM, CEILING "data.external.shared.d.team", ""));
	must(send_bundle(REGION, CEILING "data.external.shared.d.region if " IN_2100, ""));
	send_document(REGION, "shared/d", "{'team':9}", "");
	expect_outcome(ERR_HELD, "d.region is missing");
	send_document(REGION, "shared/d", "{'region':20}", "");
	expect_outcome(OK, "which cannot hold it");
	must(run(REGION, "data rollback", "\"region\":\"eu\",\"path\":\"shared/d\"", STR("")));
}

/* Bundles */

#define FLOOR "at_least[\"f\"] := 1"

/* clang-format off */
static const struct edit_case pushes[] = {
	{ "", CEILING "9", FLOOR, ERR_HELD, "at_most \"c\" (" },
	{ "", CEILING "9", NULL, ERR_HELD, "binds it now" },
	{ "", CEILING "9" IF_TEST, CEILING "9 if input.labels.stag == \"test\"", ERR_HELD, "binds it now" },
	{ "", CEILING "9\nat_most[\"d\"] := 20", "at_most[\"d\"] := 20", ERR_HELD, "\"c\"" },
	{ "", BUDGET, FLOOR, ERR_HELD, "budget \"connections\"" },
	{ "", CEILING "9", CEILING "30", OK, NULL },
	{ "", CEILING "9", "at_most[\"renamed\"] := 9", OK, NULL },
	{ "", CEILING "9", "at_most[\"another\"] := 30", ERR_HELD, "binds it now" },
	{ "", BUDGET, "budget[\"renamed\"] := {\"max\": 200, \"weight\": 20}", OK, NULL },
	{ "", CEILING "9\nat_most[\"d\"] := 20", CEILING "9", OK, NULL },
	{ "", CEILING "40", FLOOR, OK, NULL },
	{ "", CEILING "9 if input.labels.stage == \"dev\"", FLOOR, OK, NULL },
	{ "", FLOOR, NULL, OK, NULL },
};
/* clang-format on */

TEST(push_that_drops_a_binding_limit_is_held_in_every_scope)
{
	grant_roles();
	must(send_spec(TEAM, WEB, POOL "," TEST_STAGE, ""));
	for (size_t i = 0; i < ARRAY_LEN(pushes); i++) {
		const struct edit_case *c = &pushes[i];

		for (enum author author = TEAM; author <= COMPANY; author++) {
			if (c->after != NULL && author != i % SCOPE_LEVELS)
				continue;
			store_bundle(author, c->before, "{}");
			send_bundle(author, c->after, "");
			expect_row(i, c->code, c->text);
			store_bundle(author, "", "{}");
		}
	}
}

#define BY_TEAM CEILING "object.get(data.limits, input.namespace, 1000)"
#define LIMITS "{'limits':{'shop':10,'ml':5}}"

/* clang-format off */
static const struct {
	const char *rules, *data, *new_rules, *new_data; /* `new_rules` is NULL if they stay. */
	const char *hold; /* NULL if the push passes */
} data_pushes[] = {
	{ BY_TEAM, LIMITS, NULL, "{'limits':{'shpo':10}}", "would end or loosen, because data.limits.shop is missing" },
	{ BY_TEAM " if " BUSY, LIMITS, NULL, "{'limits':{}}", "data.limits.shop" },
	{ CEILING "data.max if " IN_2100, "{'max':9}", NULL, "{'mx':9}", "data.max" },
	{ CEILING "object.get(data.sizes, data.tier, 99)", SIZES("small"), NULL, SIZES("tiny"), "data.tier" },
	{ BY_TEAM, LIMITS, NULL, "{'limits':{'shop':30}}", NULL },
	{ BY_TEAM, LIMITS, CEILING "data.teams[input.namespace].max", "{'teams':{'shop':{'max':30}}}", NULL },
	{ FLOOR, LIMITS, BY_TEAM, "{'limits':{}}", NULL },
	{ CEILING "data.max" IF_TEST, "{'max':9}", CEILING "data.max.n" IF_TEST, "{'max':{'n':9}}", NULL },
	{ CEILING "data.rules.a.n", "{'rules':{'a':{'n':9}}}", "n := 30\n" CEILING "n", "{}", NULL },
	{ "at_least[\"f\"] := data.min", "{'min':1}", NULL, "{}", NULL },
};
/* clang-format on */

TEST(push_whose_data_loses_the_path_of_a_ceiling_is_held)
{
	grant_roles();
	must(send_spec(TEAM, WEB, "", ""));
	for (size_t i = 0; i < ARRAY_LEN(data_pushes); i++) {
		auto c = &data_pushes[i];

		store_bundle(REGION, c->rules, c->data);
		send_bundle_with(REGION, c->new_rules != NULL ? c->new_rules : c->rules,
		    c->new_data, "");
		expect_row(i, c->hold != NULL ? ERR_HELD : OK, c->hold);
	}
}

#define CANARY ",\"rules\":{\"canary\":\"1h\"}"
#define RUNS_20 "'replicas':20"
#define SHARED(max) "budget[\"b\"] := {\"max\": " max "}"

/* A budget does not cut the initial size of a target that has had no decision yet. */
static void
run_20_replicas(const char *key)
{
	const int64_t tick_ns = clock_wall_ns() - PERIOD_S * NS_PER_S;
	const struct pipeline_observed observed = {
		.known = true, .at_ns = tick_ns, .replicas = 20
	};
	const struct policy_active active = policy_as_active(NULL);
	struct tick tick;
	struct tick_result result;

	must(send_spec(TEAM, key, "", ""));
	tick = tick_init(windows_store(m.windows), tick_ns, PERIOD_S * NS_PER_S, &active);
	pipeline_target(&tick, row_of(m.f, STATE_TABLE_TARGET, key), &observed, m.f->arena,
	    &result);
	does(m.f, STATE_DECIDE, OBJECT(m.f->arena, { "rows", value_array(&result.row, 1) }));
}

/* The active version divides the budgets in every live step, so none of them shows the cut. */
TEST(rollout_does_not_excuse_a_budget_that_collapses_its_members)
{
	grant_roles();
	run_20_replicas(WEB);
	run_20_replicas(WEB "-2");
	store_bundle(REGION, SHARED("40"), "{}");
	send_bundle(REGION, SHARED("20"), CANARY);
	expect_outcome(ERR_HELD, "20 -> 10 replicas");
	must(send_bundle(REGION, SHARED("36"), CANARY));
	must(send_bundle(REGION, SHARED("40") "\n" CEILING "5", CANARY));
	must(send_bundle(REGION, SHARED("20"), CANARY APPROVE));
}

TEST(pushes_that_collapse_a_target_together_are_held)
{
	grant_roles();
	must(send_spec(TEAM, WEB, RUNS_20, ""));
	must(send_bundle(TEAM, CEILING "18", ""));
	must(send_bundle(REGION, CEILING "14", ",\"dry_run\":true"));
	must(send_bundle(REGION, CEILING "14", ""));
	must(send_bundle(REGION, CEILING "14\n" FLOOR, ""));
	send_bundle(REGION, CEILING "11", "");
	expect_outcome(ERR_HELD, "20 -> 11 replicas with the other changes");
	must(send_bundle(REGION, CEILING "11", APPROVE));
	must(send_bundle(REGION, CEILING "9", ""));
}

TEST(rollout_does_not_erase_the_earlier_pushes)
{
	grant_roles();
	must(send_spec(TEAM, WEB, RUNS_20, ""));
	must(send_bundle(TEAM, CEILING "18", ""));
	must(send_bundle(REGION, CEILING "14",
	    ",\"rules\":{\"replay\":\"0s\",\"shadow\":\"0s\",\"canary\":\"0s\",\"watch\":\"1m\"}"));
	assert_int_equal(send_bundle(REGION, CEILING "11", ""), ERR_HELD);
	must(send_bundle(REGION, CEILING "13", ",\"rules\":{\"shadow\":\"10m\"}"));
	must(run(REGION, "rollout abort", "\"region\":\"eu\"", STR("")));
	assert_int_equal(send_bundle(REGION, CEILING "11", ""), ERR_HELD);
}

TEST(size_before_an_edit_of_the_spec_is_forgotten)
{
	grant_roles();
	must(send_spec(TEAM, WEB, RUNS_20, ""));
	must(send_bundle(TEAM, CEILING "18", ""));
	must(send_bundle(REGION, CEILING "14", ""));
	must(run(TEAM, "target delete", "\"key\":\"" WEB "\"", STR("")));
	must(send_spec(TEAM, WEB, "'replicas':10", ""));
	must(send_bundle(REGION, CEILING "9", ""));
}

#define IF_LARGE " if input.spec.max > 30"
#define IN_2100_MAX(max) "'schedule':[{'from':'2100-01-01','to':'2100-02-01','max':" max "}]"

TEST(later_period_of_a_teams_schedule_cannot_end_an_outer_limit)
{
	grant_roles();
	must(send_spec(TEAM, WEB, "", ""));
	store_bundle(REGION, CEILING "5" IF_LARGE, "{}");
	send_spec(TEAM, WEB, "'settings':{" IN_2100_MAX("30") "}", APPROVE);
	expect_outcome(ERR_HELD, "at_most \"c\" (eu: a.rego:2) at 2100-01-01");
	send_bundle_with(TEAM, FLOOR, "{'regent':{'targets':{'*':{" IN_2100_MAX("30") "}}}}",
	    APPROVE);
	expect_outcome(ERR_REFUSED, "at_most \"c\" (eu: a.rego:2) at 2100-01-01");
	/* These periods keep the ceiling, or are stricter. */
	must(send_spec(TEAM, WEB, "'settings':{" IN_2100_MAX("35") "}", ""));
	must(send_spec(TEAM, WEB, "'settings':{" IN_2100_MAX("4") "}", ""));
	must(send_spec(REGION, WEB, "'settings':{" IN_2100_MAX("30") "}", APPROVE));
	must(send_spec(TEAM, WEB, TEST_STAGE ",'settings':{" IN_2100_MAX("30") "}", ""));
}

TEST(team_can_cancel_a_period_that_alone_has_brought_in_an_outer_limit)
{
	grant_roles();
	must(send_spec(TEAM, WEB, "", ""));
	store_bundle(REGION, CEILING "5 if input.spec.max > 60", "{}");
	must(send_spec(TEAM, WEB, "'settings':{" IN_2100_MAX("70") "}", ""));
	must(send_spec(TEAM, WEB, "'settings':{" IN_2100_MAX("55") "}", ""));
	must(send_spec(TEAM, WEB, "'settings':{" IN_2100_MAX("70") "}", ""));
	must(send_spec(TEAM, WEB, "", ""));
}

TEST(rollout_does_not_excuse_a_dropped_limit_but_a_rollback_does)
{
	grant_roles();
	must(send_spec(TEAM, WEB, POOL, ""));
	must(send_bundle(REGION, FLOOR, ""));
	must(send_bundle(REGION, BUDGET, ""));
	assert_int_equal(send_bundle(REGION, FLOOR, ",\"rules\":{\"canary\":\"1h\"}"), ERR_HELD);
	assert_int_equal(run(REGION, "bundle activate", "\"region\":\"eu\",\"version\":1", STR("")),
	    ERR_HELD);
	must(run(REGION, "bundle rollback", "\"region\":\"eu\"", STR("")));
	assert_int_equal(active(), 1);
}

/* Random edits */

enum subject { SPEC, DOCUMENT, BUNDLE, SUBJECTS };

static const char *const random_keys[] = { WEB, "eu/shop/deployment/api" };
static const char *const correct_specs[] = {
	"{'labels':{'stage':'test','class':'small'},'parameters':{'pool':20}}",
	"{'labels':{'stage':'night'},'parameters':{'pool':10}}",
};
static const char *const correct_documents[SCOPE_LEVELS] = {
	"{'floor':1}",
	"{'connections':240,'stages':{'test':8,'night':6}}",
	"{'teams':{'shop':30,'ml':5},'classes':[{'name':'large','max':25},{'name':'small','max':15}]}",
};
/* clang-format off */
static const char *const correct_rules[SCOPE_LEVELS][4] = {
	{ "at_least[\"floor\"] := data.external.d0.floor" },
	{ "budget[\"connections\"] := {\"max\": data.external.d1.connections, \"weight\": input.spec.parameters.pool}",
	  "at_most[\"test\"] := n if { s := data.external.d1.stages; n := s.test; input.labels.stage == \"test\" }",
	  "at_most[\"night\"] := data.external.d1.stages.night if { input.labels.stage == \"night\"; " IN_2100 " }" },
	{ "at_most[\"team\"] := data.external.d2.teams[input.namespace]",
	  "at_most[\"class\"] := c.max if { some c in data.external.d2.classes; c.name == input.labels.class }" },
};
/* clang-format on */

/* Returns `v` with one misspelled key, one value of another type, or one member less. With
 * `misspells_values`, a string may also be misspelled. */
static struct value
with_accident(struct rng *rng, struct value v, bool misspells_values)
{
	struct arena *arena = m.f->arena;
	struct value_pair member;
	struct value *items;
	uint32_t i;

	if (v.tag == VALUE_STRING)
		return misspells_values ?
		    value_string_c(arena_printf(arena, STR_FMT "s", STR_ARG(value_str(v)))) :
		    value_int(1);
	if (value_is_number(v))
		return rng_below(rng, 2) == 0 ? value_string_c("7") : value_object_from(NULL, 0);
	i = (uint32_t)rng_below(rng, v.len);
	if (v.tag == VALUE_ARRAY) {
		items = arena_memdup(arena, v.items, v.len * sizeof(*items));
		if (rng_below(rng, 2) == 0)
			return value_array(items + 1 - i, 1);
		items[i] = with_accident(rng, items[i], misspells_values);
		return value_array(items, v.len);
	}
	member = v.pairs[i];
	v = value_object_without(arena, v, member.key);
	switch (rng_below(rng, 4)) {
	case 0:
		return v;
	case 1:
		return value_object_with(arena, v, with_accident(rng, member.key, true),
		    member.val);
	default:
		return value_object_with(arena, v, member.key,
		    with_accident(rng, member.val, misspells_values));
	}
}

static char *
json_text(struct value v)
{
	struct buf text = { 0 };

	value_to_json(v, JSON_COMPACT, &text);
	return (char *)buf_move(m.f->arena, &text).p;
}

/* An accident drops one rule, or misspells a name in it. */
static const char *
random_rules(struct rng *rng, enum author author, bool is_accident)
{
	static const char *const names[] = { "input.labels.", "parameters.", "data.external." };
	const uint64_t broken = is_accident ? rng_below(rng, 3) : UINT64_MAX;
	const char *text = "warn contains \"large\" if input.current_replicas > 1000";

	for (size_t i = 0; correct_rules[author][i] != NULL; i++) {
		const char *rule = correct_rules[author][i];
		const char *name = names[rng_below(rng, ARRAY_LEN(names))],
			   *at = strstr(rule, name);

		if (i != broken)
			text = arena_printf(m.f->arena, "%s\n%s", text, rule);
		else if (at != NULL)
			text = arena_printf(m.f->arena, "%s\n%.*sx%s", text,
			    (int)(at - rule + strlen(name)), rule, at + strlen(name));
	}
	return text;
}

struct random_edit {
	enum subject subject;
	enum author author;
	size_t target;
	bool is_accident, approves;
	const char *content; /* NULL for a deletion */
};

static enum err
send_edit(struct rng *rng, struct random_edit *edit)
{
	static unsigned n_specs;
	const char *flags = edit->approves ? APPROVE : "";
	const bool deletes = edit->is_accident && rng_below(rng, 6) == 0;
	struct value v;

	if (edit->subject == BUNDLE) {
		edit->content = deletes ? NULL : random_rules(rng, edit->author, edit->is_accident);
		return send_bundle(edit->author, edit->content, flags);
	}
	v = json(m.f, "%s",
	    quoted(edit->subject == SPEC ? correct_specs[edit->target] :
					   correct_documents[edit->author]));
	if (edit->is_accident)
		v = with_accident(rng, v, edit->subject == SPEC);
	edit->content = json_text(v);
	if (edit->subject == DOCUMENT) {
		edit->content = deletes ? NULL : edit->content;
		return send_document(edit->author,
		    arena_printf(m.f->arena, "d%d", (int)edit->author), edit->content, flags);
	}
	/* No two specs are equal, because a rollback is never held. */
	return send_spec(edit->author, random_keys[edit->target],
	    arena_printf(m.f->arena, "'hook_timeout':'%ums',%.*s", 10000 + n_specs++,
		(int)strlen(edit->content) - 2, edit->content + 1),
	    flags);
}

/* Returns the size to which the rules of `level` and beyond cut a target at its `max`. */
static uint32_t
allowed_size(const struct policy *policy, const char *key, int64_t at_ns)
{
	const struct policy_active active = policy_as_active(policy);
	const struct pipeline_observed observed = {
		.known = true, .at_ns = at_ns, .replicas = MAX_SIZE
	};
	const struct value row = ROW_WRITE(m.f->arena, target, .key = value_string_c(key),
	    .spec = wire_get(row_of(m.f, STATE_TABLE_TARGET, key), "spec"),
	    .desired = value_int(MAX_SIZE));
	struct tick tick = tick_init(windows_store(m.windows), at_ns, PERIOD_S * NS_PER_S, &active);
	struct budget_division division = { .arena = m.f->arena };
	const struct budget_member *member;
	struct tick_result result;

	pipeline_target(&tick, row, &observed, m.f->arena, &result);
	member = budget_division_add(&division, str_from_c(key), &result.claim);
	budget_division_run(&division);
	return member == NULL ? result.desired : MIN(result.desired, budget_member_room(member));
}

enum { NOW, LATER, TIMES };

struct sizes {
	uint32_t of[SCOPE_LEVELS][ARRAY_LEN(random_keys)][TIMES];
};

static struct sizes
allowed_sizes(void)
{
	const int64_t times_ns[TIMES] = { clock_wall_ns(), INT64_C(4110000000) * NS_PER_S };
	struct policy_cache *cache = policy_cache_new();
	struct state_view *view = view_of(m.f);
	struct policy *policies[SCOPE_LEVELS] = { NULL };
	struct sizes sizes = { 0 };

	for (int level = LEVEL_REGION; level <= LEVEL_GLOBAL; level++) {
		const struct scope scope = scope_outer(scope_parse(STR(WEB)),
		    (enum scope_level)level);
		struct catalog catalog;

		assert_int_equal(state_catalog(view, scope, m.f->arena, &catalog, NULL), OK);
		policies[level] = policy_cache_get(cache, &catalog, scope,
		    stored_blob_reader(view));
	}
	state_view_close(view);
	for (int level = LEVEL_REGION; level <= LEVEL_GLOBAL; level++) {
		for (size_t i = 0; i < ARRAY_LEN(random_keys); i++)
			for (int t = 0; t < TIMES; t++)
				sizes.of[level][i][t] = allowed_size(policies[level],
				    random_keys[i], times_ns[t]);
		policy_free(policies[level]);
	}
	policy_cache_free(cache);
	return sizes;
}

/* Returns true if a size has risen without the consent of the scope that had limited it. */
static bool
has_escaped(const struct random_edit *edit, const struct sizes *before, const struct sizes *after)
{
	/* The author of a bundle may remove a rule that does not bind now. */
	const int n_times = edit->subject == BUNDLE && edit->author != TEAM ? LATER : TIMES;

	for (int level = LEVEL_REGION; level <= LEVEL_GLOBAL; level++) {
		if (edit->approves && (int)edit->author >= level)
			continue;
		for (size_t i = 0; i < ARRAY_LEN(random_keys); i++)
			for (int t = 0; t < n_times; t++)
				if (after->of[level][i][t] > before->of[level][i][t])
					return true;
	}
	return false;
}

static void
store_correct_versions(struct rng *rng)
{
	for (enum subject subject = SPEC; subject < SUBJECTS; subject++)
		for (size_t i = 0; i < (subject == SPEC ? ARRAY_LEN(random_keys) : SCOPE_LEVELS);
		    i++)
			must(send_edit(rng,
			    &(struct random_edit){ subject,
				subject == SPEC ? COMPANY : (enum author)i, i, .approves = true }));
}

/* Returns the number of edits that were held. */
static unsigned
play_history(unsigned seed)
{
	const char *history = "";
	struct sizes before;
	unsigned n_held = 0;
	struct rng rng;

	rng_seed(&rng, seed);
	store_correct_versions(&rng);
	before = allowed_sizes();
	assert_int_equal(before.of[LEVEL_GLOBAL][0][NOW], 15);
	assert_int_equal(before.of[LEVEL_REGION][1][NOW], 24);
	assert_int_equal(before.of[LEVEL_REGION][1][LATER], 6);
	for (unsigned step = 0; step < STEPS; step++) {
		struct random_edit edit = { 0 };
		struct sizes after;
		enum err e;

		edit.subject = (enum subject)rng_below(&rng, SUBJECTS);
		edit.author = (enum author)rng_below(&rng, SCOPE_LEVELS);
		edit.target = rng_below(&rng, ARRAY_LEN(random_keys));
		edit.is_accident = rng_below(&rng, 4) != 0;
		edit.approves = rng_below(&rng, 5) == 0;
		e = send_edit(&rng, &edit);
		history = arena_printf(m.f->arena, "%s\n%s%s, target %zu: %s\n=> %s " STR_FMT,
		    history, authors[edit.author].principal.name, edit.approves ? " approves" : "",
		    edit.target, edit.content == NULL ? "(deletion)" : edit.content, err_name(e),
		    STR_ARG(m.response.text));
		after = allowed_sizes();
		if (has_escaped(&edit, &before, &after)) {
			(void)fprintf(stderr, "%s\n", history);
			fail_msg("seed %u: a limit has vanished", seed);
		}
		n_held += e == ERR_HELD;
		before = after;
	}
	return n_held;
}

TEST(no_size_passes_a_limit_without_the_consent_of_its_scope)
{
	const char *setting = getenv("LIMIT_SEEDS");
	const unsigned n_seeds = setting == NULL ? SEEDS : (unsigned)strtoul(setting, NULL, 10);
	unsigned n_held = 0;

	grant_roles();
	for (unsigned seed = 1; seed <= n_seeds; seed++)
		n_held += play_history(seed);
	assert_true(n_held >= n_seeds);
}
